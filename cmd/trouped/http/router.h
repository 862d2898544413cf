/*
 * router.h - finds the route for the method and path of an HTTP request.
 *
 * Paths are matched segment by segment; {name} matches any non-empty segment. If several routes
 * match, the one with a literal segment where the others have a {name} wins, comparing from the
 * left.
 *
 * Threads: add all routes before the first request; the router is read-only afterwards.
 */
#ifndef CMD_TROUPED_HTTP_ROUTER_H
#define CMD_TROUPED_HTTP_ROUTER_H

#include <troupe/route.h>

#include "runtime/base/arena.h"
#include "runtime/base/err.h"

/* The most {name} placeholders in the path of a route. */
#define TD_PATH_NAMES    8u
/* The most segments in a path. A longer path matches no route. */
#define TD_PATH_SEGMENTS 16u

struct td_request;
struct td_upload_route;

/* A route that the HTTP server implements itself, unlike the routes of applications. Its handler
 * knows no aggregate's message types: it either calls no aggregate, or passes the JSON on
 * unchanged. */
struct td_builtin_route {
	/* Method, path and documentation. Its `handle` is NULL; the handler below is used
	 * instead. */
	struct troupe_route route;
	/* The handler. Like an application's handler it runs once with step 0, and again after each
	 * call that it makes has completed. */
	void (*handle)(struct td_request *request);
	/* The name of the response's schema in api/openapi.c, or NULL for any JSON. */
	const char *gives;
	/* The name of the request body's schema in api/openapi.c. NULL if the route has no body or
	 * sets takes_fields. */
	const char *takes;
	/* Undeclared query parameters are allowed: the aggregate or view checks them, or they are
	 * ignored. */
	bool any_parameters;
	bool any_content; /* The request body need not be JSON. */
	/* The request body is a JSON object with the fields of a command. */
	bool takes_fields;
	bool takes_parts; /* The request body is a list of commands (api/parts.c). */
	/* The enum td_group by which --routes enables this route. */
	uint8_t group;
	bool open; /* The route can be called without a token. */
	/* If true, an application's route with the same method and path replaces this built-in
	 * route, since the application may have used the path before Troupe did. */
	bool yields;
	/* With `yields`: a route that matches the path through a {name} replaces this one too. */
	bool yields_to_patterns;
	/* A newer route replaces this one, which is kept for existing clients. */
	bool deprecated;
};

/* All built-in routes. The array ends with an entry whose method is NULL. */
extern const struct td_builtin_route td_builtin_routes[];

struct td_route {
	/* The caller of td_router_add fills the next four fields. If `builtin` and `upload` are
	 * both NULL, route->handle serves the requests. */
	/* The name of the application that defines the route, or NULL for a route of the server
	 * itself. */
	const char *application;
	const struct troupe_route *route;
	const struct td_builtin_route *builtin;
	const struct td_upload_route *upload;
	/* The path split at its slashes, filled by td_router_add. A {name} placeholder is stored as
	 * NULL. */
	const char *segments[TD_PATH_SEGMENTS];
	uint32_t segment_count;
};

struct td_router;
struct td_router *td_router_new(void);
void td_router_free(struct td_router *router);

/* Adds a copy of *given; what it points to must outlive the router. Returns RT_E_INVAL if its
 * method or path is invalid, RT_E_EXISTS if another route matches the same requests, or RT_E_NOMEM
 * if the table is full. */
rt_err td_router_add(
	struct td_router *router, const struct td_route *given, struct rt_errinfo *info);

struct td_route_match {
	const struct td_route *route; /* the matching route, or NULL */
	const char *path[TD_PATH_NAMES];
	bool malformed; /* The request's path could not be decoded. */
	/* If `route` is NULL: the methods that this path supports, as the value of an Allow header.
	 * Empty if no route has this path. */
	char allow[48];
};
/* Finds the route for a request and fills *out. `path` is still percent-encoded and has no query
 * string. The values of the {name} placeholders are decoded into the arena. HEAD matches the GET
 * routes. If `after` is not NULL, only the routes that rank below it are searched. */
void td_router_find(const struct td_router *router, const struct td_route *after,
	const char *method, const char *path, struct rt_arena *arena, struct td_route_match *out);

uint32_t td_router_count(const struct td_router *router);
const struct td_route *td_router_at(const struct td_router *router, uint32_t index);

/* Returns the byte that the escape %XX at the start of `text` encodes, or -1 if `text` does not
 * start with such an escape. */
int td_decode_byte(const char *text, size_t size);
/* Percent-decodes `text` into a string in the arena; if `plus` is true, + becomes a space. Returns
 * NULL if an escape is malformed, the result contains a zero byte or is not UTF-8, or memory runs
 * out. */
const char *td_decode(struct rt_arena *arena, const char *text, size_t size, bool plus);

#endif
