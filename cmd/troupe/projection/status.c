/* status.c - parses the status of projections from JSON. */
#include "cmd/troupe/projection/status.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "proto/status_fields.h"
#include "runtime/base/assert.h"

/* Parses the status of a rebuild. A finished rebuild is still reported, with the state "ended",
 * until the projection has cleaned it up. */
static struct tr_rebuild read_rebuild(const json_t *json)
{
	const char *last = json_string_value(json);
	bool ended = cmd_text_is(json, PR_FIELD(state), "ended");
	if (ended) {
		last = cmd_text_of(json, PR_FIELD(error))[0] != '\0'
			       ? cmd_text_of(json, PR_FIELD(error))
			       : "done";
	}
	return (struct tr_rebuild){.runs = json_is_object(json) && !ended,
		.failed = (ended && strcmp(last, "done") != 0) ||
			  (last != NULL && strncmp(last, "failed", strlen("failed")) == 0),
		.state = cmd_text_of(json, PR_FIELD(state)),
		.error = cmd_text_of(json, PR_FIELD(error)),
		.last = last != NULL ? last : "",
		.generation = cmd_count_of(json, PR_FIELD(generation)),
		.done = cmd_count_of(json, PR_FIELD(done)),
		.left = cmd_count_of(json, PR_FIELD(left)),
		.left_ms = cmd_count_of(json, PR_FIELD(leftMs)),
		.rate = json_number_value(json_object_get(json, PR_FIELD(eventsPerSecond))),
		.rate_known = json_object_get(json, PR_FIELD(eventsPerSecond)) != NULL};
}

/* A node of another version may send more or fewer fields; missing fields are empty. */
static struct tr_model_status read_model(const json_t *json)
{
	return (struct tr_model_status){.name = cmd_text_of(json, PR_FIELD(name)),
		.state = cmd_text_of(json, PR_FIELD(state)),
		.error = cmd_text_of(json, PR_FIELD(error)),
		.instance = cmd_text_of(json, PR_FIELD(instance)),
		.position = cmd_text_of(json, PR_FIELD(position)),
		.version = cmd_count_of(json, PR_FIELD(version)),
		.generation = cmd_count_of(json, PR_FIELD(generation)),
		.instances = cmd_count_of(json, PR_FIELD(instances)),
		.shards = cmd_count_of(json, PR_FIELD(shards)),
		.shard_count = cmd_count_of(json, PR_FIELD(shardCount)),
		.lag_events = cmd_count_of(json, PR_FIELD(lagEvents)),
		.lag_ms = cmd_count_of(json, PR_FIELD(lagMs)),
		.applied = cmd_count_of(json, PR_FIELD(applied)),
		.parked = cmd_count_of(json, PR_FIELD(parked)),
		.slot = cmd_count_of(json, PR_FIELD(slot)),
		.bytes = cmd_count_of(json, PR_FIELD(bytes)),
		.old_bytes = cmd_count_of(json, PR_FIELD(oldBytes)),
		.rebuild_bytes = cmd_count_of(json, PR_FIELD(rebuildBytes)),
		.other_bytes = cmd_count_of(json, PR_FIELD(otherBytes)),
		.rate = json_number_value(json_object_get(json, PR_FIELD(eventsPerSecond))),
		.lag_known = json_is_integer(json_object_get(json, PR_FIELD(lagEvents))),
		.caught_up = cmd_flag_of(json, PR_FIELD(caughtUp)),
		.in_workers = cmd_text_is(json, PR_FIELD(runsIn), "worker"),
		.database = cmd_text_of(json, PR_FIELD(database)),
		.stopped_event = cmd_text_of(json, PR_FIELD(stoppedEvent)),
		.owners = json_object_get(json, PR_FIELD(owners)),
		.rebuild = read_rebuild(json_object_get(json, PR_FIELD(rebuild)))};
}

rt_err tr_model_list_read(struct rt_bytes json, struct tr_model_list *out, struct rt_errinfo *info)
{
	*out = (struct tr_model_list){.root = cmd_json_parse(json.data, json.size)};
	const json_t *list = json_object_get(out->root, PR_FIELD(projections));
	bool one = json_is_string(json_object_get(out->root, PR_FIELD(name)));
	if (!one && !json_is_array(list)) {
		tr_model_list_done(out);
		return rt_errinfo_set(
			info, RT_E_PROTO, "the node's response is not a status of projections");
	}
	size_t count = one ? 1 : json_array_size(list);
	out->items = RT_MUST(calloc(count + 1, sizeof(*out->items)));
	for (; out->count < count; out->count++) {
		out->items[out->count] =
			read_model(one ? out->root : json_array_get(list, out->count));
	}
	return RT_OK;
}

void tr_model_list_done(struct tr_model_list *models)
{
	free(models->items);
	json_decref(models->root);
	*models = (struct tr_model_list){0};
}
