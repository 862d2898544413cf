/* router.c - the sorted table of routes, the matching of paths against it, and percent-decoding. */
#include "cmd/trouped/http/router.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/utf8.h"
#include "runtime/base/assert.h"
#include "runtime/base/search.h"

#define ROUTES_MAX 333u /* including the built-in routes */

/* The routes are sorted, more specific ones first. */
struct td_router {
	struct td_route routes[ROUTES_MAX];
	uint32_t count;
	/* For each number of segments, how many routes have fewer. A search skips those. */
	uint32_t shorter[TD_PATH_SEGMENTS + 2];
	/* copies of the routes' paths; each route's `segments` point into them */
	char *words[ROUTES_MAX];
};

struct td_router *td_router_new(void)
{
	return RT_MUST(calloc(1, sizeof(struct td_router)));
}

void td_router_free(struct td_router *router)
{
	for (uint32_t i = 0; i < router->count; i++) {
		free(router->words[i]);
	}
	free(router);
}

uint32_t td_router_count(const struct td_router *router)
{
	return router->count;
}

const struct td_route *td_router_at(const struct td_router *router, uint32_t index)
{
	return &router->routes[index];
}

/* ---- paths ---- */

/* Splits a route's path into route->segments, and overwrites the slashes in `words`: "/a/{b}"
 * becomes "a" and NULL. Returns false if the path is invalid. */
static bool router_take_apart(char *words, struct td_route *route)
{
	uint32_t names = 0;
	if (words[0] != '/') {
		return false;
	}
	for (char *at = words; at != NULL;) {
		char *segment = at + 1;
		at = strchr(segment, '/');
		if (at != NULL) {
			*at = '\0';
		}
		if (route->segment_count == TD_PATH_SEGMENTS) {
			return false;
		}
		bool name = segment[0] == '{';
		names += name ? 1 : 0;
		route->segments[route->segment_count++] = name ? NULL : segment;
	}
	return names <= TD_PATH_NAMES;
}

/* Returns a negative number if `a` is more specific, and 0 if both match the same requests. */
static int router_compare(const struct td_route *a, const struct td_route *b)
{
	if (a->segment_count != b->segment_count) {
		return a->segment_count < b->segment_count ? -1 : 1;
	}
	for (uint32_t i = 0; i < a->segment_count; i++) {
		const char *x = a->segments[i], *y = b->segments[i];
		if ((x == NULL) != (y == NULL)) {
			return x != NULL ? -1 : 1;
		}
		int order = x == NULL ? 0 : strcmp(x, y);
		if (order != 0) {
			return order;
		}
	}
	return strcmp(a->route->method, b->route->method);
}

static bool is_method(const char *method)
{
	static const char *const known[] = {"GET", "POST", "PUT", "DELETE", "PATCH", NULL};
	return rt_search_list(known, method);
}

rt_err td_router_add(
	struct td_router *router, const struct td_route *given, struct rt_errinfo *info)
{
	const struct troupe_route *route = given->route;
	const char *whose = given->application == NULL ? "the HTTP server" : given->application;
	struct td_route added = *given;
	added.segment_count = 0;
	char *words = router->count < ROUTES_MAX ? strdup(route->path) : NULL;
	struct td_route *routes = router->routes;
	if (words == NULL) {
		return rt_errinfo_set(
			info, RT_E_NOMEM, "too many HTTP routes: the limit is %u", ROUTES_MAX);
	}
	if (!is_method(route->method) || !router_take_apart(words, &added)) {
		free(words);
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s: the route %s %s has an unsupported method or an invalid path", whose,
			route->method, route->path);
	}
	uint32_t at = 0;
	int order = 1;
	while (at < router->count && (order = router_compare(&added, &routes[at])) > 0) {
		at++;
	}
	if (at < router->count && order == 0) {
		free(words);
		return rt_errinfo_set(info, RT_E_EXISTS, "%s: %s %s is a route of %s already (%s)",
			whose, route->method, route->path,
			routes[at].application == NULL ? "the HTTP server" : routes[at].application,
			routes[at].route->path);
	}
	memmove(&routes[at + 1], &routes[at], (router->count - at) * sizeof(*routes));
	routes[at] = added;
	for (uint32_t i = added.segment_count + 1; i < TD_PATH_SEGMENTS + 2; i++) {
		router->shorter[i]++;
	}
	router->words[router->count++] = words;
	return RT_OK;
}

/* ---- requests ---- */
static int router_hex(char c)
{
	return rt_hex_digit(c >= 'A' && c <= 'F' ? c - 'A' + 'a' : c);
}

int td_decode_byte(const char *text, size_t size)
{
	int high = size > 2 && *text == '%' ? router_hex(text[1]) : -1;
	int low = high >= 0 ? router_hex(text[2]) : -1;
	return low < 0 ? -1 : high << 4 | low;
}

const char *td_decode(struct rt_arena *arena, const char *text, size_t size, bool plus)
{
	char *out = rt_arena_copy(arena, text, size);
	size_t length = 0;
	for (size_t i = 0; out != NULL && i < size; i++) {
		char c = text[i];
		if (c == '%') {
			int byte = td_decode_byte(text + i, size - i);
			if (byte < 0) {
				return NULL;
			}
			c = (char)byte;
			i += 2;
		} else if (c == '+' && plus) {
			c = ' ';
		}
		out[length++] = c;
	}
	if (out == NULL || !pr_utf8_valid(rt_bytes_of(out, length))) {
		return NULL;
	}
	out[length] = '\0';
	return out;
}

/* Splits a request's path into percent-decoded segments. Returns false if it is malformed. */
static bool router_split(
	const char *path, struct rt_arena *arena, const char **segments, uint32_t *count)
{
	*count = 0;
	while (*path == '/' && *count < TD_PATH_SEGMENTS + 1) {
		size_t size = strcspn(path + 1, "/");
		const char *segment = td_decode(arena, path + 1, size, false);
		if (segment == NULL) {
			return false;
		}
		if (*count < TD_PATH_SEGMENTS) {
			segments[*count] = segment;
		}
		(*count)++;
		path += 1 + size;
	}
	return *count > 0;
}

static bool router_fits(const struct td_route *route, const char *const *segments, uint32_t count)
{
	if (route->segment_count != count) {
		return false;
	}
	for (uint32_t i = 0; i < count; i++) {
		const char *word = route->segments[i];
		if (word == NULL ? segments[i][0] == '\0'
				 : word[0] != segments[i][0] || strcmp(word, segments[i]) != 0) {
			return false;
		}
	}
	return true;
}

static void router_allow(struct td_route_match *out, const char *method)
{
	size_t at = strlen(out->allow);
	bool get = strcmp(method, "GET") == 0;
	if (strstr(out->allow, method) == NULL) {
		snprintf(out->allow + at, sizeof(out->allow) - at, "%s%s%s", at > 0 ? ", " : "",
			method, get ? ", HEAD" : "");
	}
}

void td_router_find(const struct td_router *router, const struct td_route *after,
	const char *method, const char *path, struct rt_arena *arena, struct td_route_match *out)
{
	const char *segments[TD_PATH_SEGMENTS];
	uint32_t count = 0;
	*out = (struct td_route_match){0};
	if (!router_split(path, arena, segments, &count)) {
		out->malformed = true;
		return;
	}
	method = strcmp(method, "HEAD") == 0 ? "GET" : method;
	uint32_t first =
		after == NULL ? router->shorter[count] : (uint32_t)(after - router->routes) + 1;
	for (uint32_t i = first; i < router->count && out->route == NULL; i++) {
		const struct td_route *route = &router->routes[i];
		if (router_fits(route, segments, count) &&
			strcmp(route->route->method, method) == 0) {
			out->route = route;
		}
	}
	for (uint32_t i = first; i < router->count && out->route == NULL; i++) {
		if (router_fits(&router->routes[i], segments, count)) {
			router_allow(out, router->routes[i].route->method);
		}
	}
	uint32_t names = 0;
	for (uint32_t i = 0; out->route != NULL && i < count; i++) {
		if (out->route->segments[i] == NULL) {
			out->path[names++] = segments[i];
		}
	}
}
