/* routes.c - learns which node leads each shard, and chooses the route of each call. */
#include "proto/client/routes.h"

#include <stdlib.h>
#include <strings.h>

#include "proto/client/monotonic.h"
#include "proto/field.h"
#include "runtime/base/backoff.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

/* Routing starts after this many forwarded calls, so a short program opens no more connections. */
#define FORWARDED_MIN 32u
#define REDIAL_MS     500u /* first redial backoff; doubles until a call uses the route */
#define REDIAL_MAX_MS 8000u
/* If the connection to a leader is down, its entry may be reused for another leader this long after
 * the last dial. The time must exceed REDIAL_MAX_MS and the timeout of a dial. */
#define REUSE_MS      10000u

void pr_routes_init(
	struct pr_routes *routes, struct pr_nodes *nodes, const char *token, const char *ca)
{
	const struct pr_call ping = {
		.call_id = 1, .kind = TROUPE_PING, .name = rt_bytes_str(PR_PING_ROUTE)};
	const struct rt_bytes setting =
		rt_text_unquote(rt_bytes_str(rt_text_getenv("TROUPE_ROUTING")));
	struct rt_errinfo ignored;
	routes->nodes = nodes;
	routes->off = setting.size == 3 && strncasecmp((const char *)setting.data, "off", 3) == 0;
	routes->plaintext_allowed =
		pr_credentials_check_url(token, ca, "tcp://elsewhere:1", &ignored) == RT_OK;
	/* A ping needs no token, and a JWT would expire in this message. */
	token = pr_jwt_is_meant(rt_bytes_str(token)) ? "" : token;
	uint8_t *at = pr_bytes_put(routes->ping, PR_BATCH_TOKEN, rt_bytes_str(token));
	routes->ping_size = (size_t)(pr_call_put(at, &ping) - routes->ping);
}

/* ---- choosing a route ---- */

uint64_t pr_routes_hash(const struct troupe_call *call)
{
	uint8_t pid[PR_TYPE_MAX + 1 + PR_ID_MAX];
	bool reads = call->kind == TROUPE_QUERY || call->kind == TROUPE_STATE;
	if ((call->kind != TROUPE_COMMAND && (!reads || call->stale)) || call->type == NULL ||
		call->id == NULL) {
		return 0;
	}
	uint8_t *at = rt_bytes_put(pid, rt_bytes_str(call->type));
	*at++ = '|';
	return rt_hash(pid, (size_t)(rt_bytes_put(at, rt_bytes_str(call->id)) - pid));
}

bool pr_route_usable(const struct pr_route *route)
{
	return pr_node_has_route(&route->node, route->key);
}

static struct pr_route *routes_for(const struct pr_routes *routes, uint64_t hash)
{
	const struct pr_pending *earlier;
	LIST_FOREACH (earlier, &routes->unanswered[hash % PR_ROUTES_BUCKETS], in_bucket) {
		if (earlier->hash == hash) {
			return earlier->route;
		}
	}
	struct pr_route *route = routes->of_shard[hash % routes->shard_count];
	return route != NULL && pr_route_usable(route) ? route : NULL;
}

void pr_routes_choose(struct pr_routes *routes, struct pr_pending *pending)
{
	if (pending->hash == 0 || routes->off) {
		return;
	}
	pending->route = routes->count > 0 ? routes_for(routes, pending->hash) : NULL;
	if (pending->route != NULL) {
		pending->route->pause_ms = 0;
	}
	pending->listed = true;
	LIST_INSERT_HEAD(
		&routes->unanswered[pending->hash % PR_ROUTES_BUCKETS], pending, in_bucket);
}

void pr_routes_end_attempt(struct pr_pending *pending)
{
	if (pending->listed) {
		LIST_REMOVE(pending, in_bucket);
	}
	pending->listed = false;
	pending->route = NULL;
}

void pr_routes_drop(struct pr_routes *routes, struct pr_route *route, struct pr_queue *queue)
{
	for (uint32_t shard = 0; shard < routes->shard_count; shard++) {
		if (routes->of_shard[shard] == route) {
			routes->of_shard[shard] = NULL;
		}
	}
	while (route->queue.count > 0) {
		struct pr_pending *pending = TAILQ_FIRST(&route->queue.calls);
		pr_queue_remove(&route->queue, pending);
		pending->route = NULL;
		pr_queue_push(queue, pending);
	}
}

/* ---- learning routes ---- */

static bool routes_is_tcp(const char *url)
{
	return strncmp(url, "tcp", 3) == 0 || pr_url_is_tls(url);
}

/* Returns false if the message is malformed, or this client cannot or must not use its URL. */
static bool routes_read(
	const struct pr_routes *routes, struct rt_bytes message, char *url, uint32_t *shard_count)
{
	struct pr_route_fields fields;
	char why[RT_ERRINFO_TEXT];
	if (!pr_route_read(message, &fields) || fields.shards == 0 ||
		fields.shards > PR_ROUTES_SHARDS ||
		!pr_url_read(fields.url, url, why, sizeof(why)) || !routes_is_tcp(url)) {
		return false;
	}
	*shard_count = fields.shards;
	if (routes->nodes->tls) {
		pr_url_add_tls(url);
		return pr_url_is_tls(url);
	}
	return !pr_url_is_tls(url) && (routes->plaintext_allowed || pr_url_is_local(url));
}

static bool routes_is_down(const struct pr_route *route, uint64_t now_ms, uint32_t dialled_ago_ms)
{
	return !pr_node_connected(&route->node) && route->node.outstanding == 0 &&
	       route->queue.count == 0 && now_ms - route->dialled_ms >= dialled_ago_ms;
}

/* Returns a route for a newly learned leader: an existing one whose connection is down and unused,
 * or else a new one. Returns NULL if neither is available. */
static struct pr_route *routes_take(struct pr_routes *routes, uint64_t now_ms)
{
	for (uint32_t i = 0; i < routes->count; i++) {
		if (routes_is_down(routes->all[i], now_ms, REUSE_MS)) {
			pr_routes_drop(routes, routes->all[i], NULL);
			return routes->all[i];
		}
	}
	struct pr_route *route = routes->count < PR_ROUTES_MAX ? calloc(1, sizeof(*route)) : NULL;
	if (route == NULL) {
		return NULL;
	}
	if (!pr_node_open_direct(
		    &route->node, routes->nodes, rt_bytes_of(routes->ping, routes->ping_size))) {
		routes->off = true;
		free(route);
		return NULL;
	}
	TAILQ_INIT(&route->queue.calls);
	routes->all[routes->count++] = route;
	return route;
}

void pr_routes_learn(struct pr_routes *routes, const struct pr_node *from, uint64_t hash,
	struct rt_bytes message)
{
	/* Only clients on tcp learn the leaders' addresses. A client on the local socket may have
	 * no token, since it needs none there, and a client on ws:// does not want tcp. */
	if (routes->off || !routes_is_tcp(from->url) ||
		(routes->count == 0 && ++routes->forwarded < FORWARDED_MIN)) {
		return;
	}
	const uint64_t key = rt_hash(message.data, message.size), now_ms = pr_now_ms();
	struct pr_route *route = NULL;
	for (uint32_t i = 0; i < routes->count; i++) {
		route = routes->all[i]->key == key ? routes->all[i] : route;
	}
	char url[PR_URL_MAX];
	uint32_t shard_count;
	if ((route == NULL || routes_is_down(route, now_ms, route->pause_ms)) &&
		routes_read(routes, message, url, &shard_count)) {
		routes->shard_count = shard_count;
		route = route != NULL ? route : routes_take(routes, now_ms);
		if (route != NULL) {
			route->key = key;
			route->dialled_ms = now_ms;
			route->pause_ms =
				rt_backoff_next_ms(route->pause_ms, REDIAL_MS, REDIAL_MAX_MS);
			pr_node_dial_direct(&route->node, url);
		}
	}
	if (routes->count > 0) {
		routes->of_shard[hash % routes->shard_count] = route;
	}
}
