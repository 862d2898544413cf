/* entities.c - asks the leaders of all shards for their entities, and merges one page. */
#include "sharding/services/entities.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/catalog/unknown_names.h"
#include "proto/json_load.h"
#include "proto/pack.h"
#include "runtime/base/assert.h"
#include "sharding/find/find.h"
#include "sharding/node/node_calls.h"

#define LIMIT_USUAL 100u
#define SHARE_SLACK 20u
#define RETRY_MS    200u

struct entities_page {
	struct sh_fanout shards; /* must be first: cast to the page */
	struct sh_node *node;
	struct ac_call *call;
	struct sh_entities_request request;
	uint32_t share; /* how many entities each shard is asked for */
};

/* ---- the request ---- */
static rt_err entities_read_id(
	const char *name, const json_t *value, char out[PR_ID_MAX + 1], struct rt_errinfo *info)
{
	struct rt_bytes text = rt_bytes_of(json_string_value(value), json_string_length(value));
	if (!json_is_string(value) || (text.size > 0 && !ac_id_is_good(text))) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"field %s: expected text of at most %u bytes without whitespace, control "
			"characters or '|'",
			name, PR_ID_MAX);
	}
	memcpy(out, text.data, text.size + 1);
	return RT_OK;
}

static rt_err entities_read_field(const char *name, const json_t *value,
	struct sh_entities_request *out, struct rt_errinfo *info)
{
	if (strcmp(name, "after") == 0) {
		return entities_read_id(name, value, out->after, info);
	}
	if (strcmp(name, "prefix") == 0) {
		return entities_read_id(name, value, out->prefix, info);
	}
	if (strcmp(name, "limit") != 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"field %.64s: no such field; there are after, limit, prefix", name);
	}
	json_int_t limit = json_integer_value(value);
	if (limit < 1 || limit > SH_FIND_LIST_HITS) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"field limit: expected a whole number from 1 to %u", SH_FIND_LIST_HITS);
	}
	out->limit = (uint32_t)limit;
	return RT_OK;
}

rt_err sh_entities_read(
	struct rt_bytes payload, struct sh_entities_request *out, struct rt_errinfo *info)
{
	json_t *fields = NULL;
	*out = (struct sh_entities_request){.limit = LIMIT_USUAL};
	if (payload.size == 0) {
		return RT_OK;
	}
	rt_err err = RT_OK;
	if (payload.size > 4096 || pr_json_load(payload, &fields, info) != RT_OK ||
		!json_is_object(fields)) {
		*info = (struct rt_errinfo){0};
		err = rt_errinfo_set(info, RT_E_INVAL,
			"field payload: expected a JSON object with after, limit or prefix");
	}
	for (void *at = json_object_iter(fields); at != NULL && err == RT_OK;
		at = json_object_iter_next(fields, at)) {
		err = entities_read_field(
			json_object_iter_key(at), json_object_iter_value(at), out, info);
	}
	json_decref(fields);
	return err;
}

/* ---- the response ---- */
/* Returns false, and fails the call, unless the shard has listed its entities. */
static bool entities_part_read(struct entities_page *page, struct sh_fanout_part *part)
{
	const struct pr_answer *out = &part->call.out;
	const Troupe__Find__Found *found = part->reply =
		sh_node_unpack_reply(&part->call, &troupe__find__found__descriptor);
	if (found != NULL && (found->n_hits == 0 || found->hits[0]->seq > 0)) {
		return true;
	}
	/* These codes mean that the leader runs an older Troupe, which has no searches (NOT_FOUND),
	 * has a lower limit (BAD_REQUEST), or returns no sequence numbers (OK). */
	bool older = out->code == TROUPE__CODE__CODE_OK ||
		     out->code == TROUPE__CODE__CODE_NOT_FOUND ||
		     out->code == TROUPE__CODE__CODE_BAD_REQUEST;
	struct rt_bytes why = older || out->error.size == 0
				      ? rt_bytes_str("its leader runs an older release of Troupe")
				      : out->error;
	ac_call_fail_retry(page->call, TROUPE__CODE__CODE_UNAVAILABLE, RETRY_MS,
		"cannot list the entities of shard %s: %.*s", part->id, RT_BYTES_ARG(why));
	return false;
}

/* Returns the shard's first hit that is not in the page yet, or NULL. */
static const Troupe__Find__Hit *entities_head(const struct sh_fanout_part *part)
{
	const Troupe__Find__Found *found = part->reply;
	return part->taken < found->n_hits ? found->hits[part->taken] : NULL;
}

/* Returns the shard's response (part) whose next hit, the first that is not in the page yet, has
 * the lowest entity id. Returns NULL if no hits are left. */
static struct sh_fanout_part *entities_first(const struct entities_page *page)
{
	struct sh_fanout_part *first = NULL;
	for (uint32_t i = 0; i < page->shards.count; i++) {
		const Troupe__Find__Hit *hit = entities_head(&page->shards.parts[i]);
		if (hit != NULL &&
			(first == NULL || sh_find_compare(hit, entities_head(first)) < 0)) {
			first = &page->shards.parts[i];
		}
	}
	return first;
}

/* Merges the shards' hits into one page. A shard with more than page->share hits sends one extra
 * hit. The page ends before that hit, because the ids that follow it in its shard are unknown. */
static void entities_merge(struct entities_page *page)
{
	struct pr_buffer json = {0};
	struct sh_fanout_part *first = entities_first(page);
	const char *last = "";
	pr_buffer_str(&json, "{\"entities\":[");
	for (uint32_t i = 0; first != NULL && i < page->request.limit && first->taken < page->share;
		i++) {
		const Troupe__Find__Hit *hit = entities_head(first);
		first->taken++;
		pr_buffer_str(&json, i > 0 ? ",{" : "{");
		pr_json_text(&json, "id", hit->id);
		pr_json_uint(&json, "seq", hit->seq);
		pr_buffer_str(&json, "}");
		last = hit->id;
		first = entities_first(page);
	}
	pr_buffer_str(&json, "]");
	if (first != NULL) {
		pr_json_text(&json, "next", last);
	}
	pr_buffer_str(&json, "}");
	ac_call_payload_take(page->call, (uint8_t *)json.data, json.size);
}

static void entities_end(struct entities_page *page)
{
	sh_fanout_done(&page->shards);
	sh_node_answered(page->node, page->call);
	free(page);
}

/* ---- the shards ---- */
static void entities_answered(struct sh_fanout *shards)
{
	struct entities_page *page = (struct entities_page *)shards;
	bool complete = true;
	for (uint32_t i = 0; complete && i < shards->count; i++) {
		complete = entities_part_read(page, &shards->parts[i]);
	}
	if (complete) {
		entities_merge(page);
	}
	entities_end(page);
}

static struct rt_bytes entities_search(struct entities_page *page)
{
	const struct rt_bytes type = page->call->in.type;
	char scope[PS_PID_MAX], after[PS_PID_MAX + PR_ID_MAX] = "";
	char *scopes[] = {scope};
	Troupe__Find__Search search = TROUPE__FIND__SEARCH__INIT;
	(void)snprintf(scope, sizeof(scope), "%.*s/*", RT_BYTES_ARG(type));
	if (page->request.after[0] != '\0') {
		(void)snprintf(
			after, sizeof(after), "%.*s/%s", RT_BYTES_ARG(type), page->request.after);
	}
	search.scopes = scopes;
	search.n_scopes = 1;
	search.id = page->request.prefix;
	search.after = after;
	search.limit = page->share;
	return pr_pack(&search.base);
}

static void entities_begin(void *arg, bool sure)
{
	struct entities_page *page = arg;
	const struct rt_bytes type = page->call->in.type;
	const uint32_t shards = sh_node_shard_count(page->node);
	if (!ac_type_name_is_good(type) || ac_type_is_internal(type) ||
		!ac_registry_has_events(sh_node_registry(page->node), type)) {
		ac_unknown_type_fail(sh_node_registry(page->node), page->call, sure);
		entities_end(page);
		return;
	}
	/* A hash spreads the ids over the shards, so one shard hardly ever holds more of a page's
	 * ids than twice its even share plus some slack. */
	page->share = 2 * page->request.limit / shards + SHARE_SLACK;
	page->share = page->share < page->request.limit ? page->share : page->request.limit;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.type = rt_bytes_str(SH_FIND_TYPE),
		.name = rt_bytes_str(SH_FIND_LIST),
		.payload = entities_search(page)};
	page->shards = (struct sh_fanout){.count = shards, .done = entities_answered};
	sh_fanout_send(&page->shards, page->node, in, page->call->deadline_ms);
}

void sh_node_answer_entities(struct sh_node *node, struct ac_call *call)
{
	struct entities_page *page = RT_MUST(malloc(sizeof(*page)));
	struct rt_errinfo info = {0};
	*page = (struct entities_page){.node = node, .call = call};
	if (sh_entities_read(call->in.payload, &page->request, &info) != RT_OK) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", info.text);
		entities_end(page);
	} else if (ac_registry_has_events(sh_node_registry(node), call->in.type)) {
		entities_begin(page, true);
	} else {
		sh_catalog_refresh(node, entities_begin, page);
	}
}
