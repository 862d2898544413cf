/*
 * router.h - which route a request is for.
 *
 * A path is its segments; {name} stands for any one that is not empty. Where several routes fit,
 * the one with a word where the others have a {name} wins, from the left.
 *
 * Threads: filled before requests come, read afterwards.
 */
#ifndef CMD_TROUPED_HTTP_ROUTER_H
#define CMD_TROUPED_HTTP_ROUTER_H

#include <troupe/route.h>

#include "runtime/base/arena.h"
#include "runtime/base/err.h"

#define TD_PATH_NAMES    8u  /* {name}s of a path */
#define TD_PATH_SEGMENTS 16u /* longer ones are nobody's */

struct td_request;
struct td_upload_route;

/* A route of the gateway itself: what it does not get from an aggregate, or passes on as JSON. */
struct td_builtin_route {
	struct troupe_route route; /* handle is NULL */
	/* As a route's handle: once with step 0, and again after each call. */
	void (*handle)(struct td_request *request);
	const char *gives;   /* its answer's schema, in openapi.c; NULL: anything */
	const char *takes;   /* likewise of its body; NULL: none, or takes_fields */
	bool any_parameters; /* the aggregate or view checks them, or they are ignored */
	bool takes_fields;   /* of a command, as JSON */
	uint8_t group;       /* enum td_group */
	bool open;           /* needs no token */
	bool yields; /* to the same route of an application, which may be older than this one */
};

extern const struct td_builtin_route td_builtin_routes[]; /* ends with a method that is NULL */

struct td_route {
	/* Given. Where native and upload are NULL the route has a handle. */
	const char *application; /* NULL: the gateway's own */
	const struct troupe_route *route;
	const struct td_builtin_route *builtin;
	const struct td_upload_route *upload;
	/* Its path taken apart; a segment that is {name} is NULL. */
	const char *segments[TD_PATH_SEGMENTS];
	uint32_t segment_count;
};

struct td_router;
struct td_router *td_router_new(void);
void td_router_free(struct td_router *router);

/* RT_E_INVAL: no path or method of this kind. RT_E_EXISTS: a request could be for either. What it
 * points to outlives the router. */
RT_NODISCARD rt_err td_router_add(
	struct td_router *router, const struct td_route *given, struct rt_errinfo *info);

struct td_route_match {
	const struct td_route *route; /* NULL: none */
	const char *path[TD_PATH_NAMES];
	bool malformed; /* the path itself */
	char allow[48]; /* methods that the path has; "": there is no such path */
};
/* path: as it came, without what stands behind the ?. What stood for names is decoded into the
 * arena. HEAD is GET here. */
void td_router_find(const struct td_router *router, const char *method, const char *path,
	struct rt_arena *arena, struct td_route_match *out);

uint32_t td_router_count(const struct td_router *router);
const struct td_route *td_router_at(const struct td_router *router, uint32_t index);

/* The byte that %XX at the beginning of the text stands for; -1: there is none. */
int td_decode_byte(const char *text, size_t size);
/* Decodes %XX (and + as a blank where plus is set) into the arena; NULL: malformed, a zero byte,
 * not UTF-8, or no memory. */
const char *td_decode(struct rt_arena *arena, const char *text, size_t size, bool plus);

#endif
