/* status.c - parses the status of projections from JSON. */
#include "cmd/troupe/projection/status.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "proto/status_fields.h"

static uint64_t model_number(const json_t *object, const char *name)
{
	json_int_t value = json_integer_value(json_object_get(object, name));
	return value > 0 ? (uint64_t)value : 0;
}

/* One that has ended is shown so until the projection has cleared it away. */
static struct tr_rebuild read_rebuild(const json_t *json)
{
	const char *last = json_string_value(json);
	bool ended = strcmp(cmd_text_of(json, PR_FIELD(state)), "ended") == 0;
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
		.generation = model_number(json, PR_FIELD(generation)),
		.done = model_number(json, PR_FIELD(done)),
		.left = model_number(json, PR_FIELD(left)),
		.left_ms = model_number(json, PR_FIELD(leftMs)),
		.rate = json_number_value(json_object_get(json, PR_FIELD(eventsPerSecond))),
		.rate_known = json_object_get(json, PR_FIELD(eventsPerSecond)) != NULL};
}

/* A node of another version may say more or less: what is missing is empty. */
static struct tr_model_status read_model(const json_t *json)
{
	return (struct tr_model_status){.name = cmd_text_of(json, PR_FIELD(name)),
		.state = cmd_text_of(json, PR_FIELD(state)),
		.error = cmd_text_of(json, PR_FIELD(error)),
		.instance = cmd_text_of(json, PR_FIELD(instance)),
		.position = cmd_text_of(json, PR_FIELD(position)),
		.version = model_number(json, PR_FIELD(version)),
		.generation = model_number(json, PR_FIELD(generation)),
		.instances = model_number(json, PR_FIELD(instances)),
		.shards = model_number(json, PR_FIELD(shards)),
		.shard_count = model_number(json, PR_FIELD(shardCount)),
		.lag_events = model_number(json, PR_FIELD(lagEvents)),
		.lag_ms = model_number(json, PR_FIELD(lagMs)),
		.applied = model_number(json, PR_FIELD(applied)),
		.parked = model_number(json, PR_FIELD(parked)),
		.slot = model_number(json, PR_FIELD(slot)),
		.bytes = model_number(json, PR_FIELD(bytes)),
		.old_bytes = model_number(json, PR_FIELD(oldBytes)),
		.rebuild_bytes = model_number(json, PR_FIELD(rebuildBytes)),
		.other_bytes = model_number(json, PR_FIELD(otherBytes)),
		.rate = json_number_value(json_object_get(json, PR_FIELD(eventsPerSecond))),
		.lag_known = json_is_integer(json_object_get(json, PR_FIELD(lagEvents))),
		.caught_up = json_is_true(json_object_get(json, PR_FIELD(caughtUp))),
		.in_workers = strcmp(cmd_text_of(json, PR_FIELD(runsIn)), "worker") == 0,
		.database = cmd_text_of(json, PR_FIELD(database)),
		.stopped_event = cmd_text_of(json, PR_FIELD(stoppedEvent)),
		.owners = json_object_get(json, PR_FIELD(owners)),
		.rebuild = read_rebuild(json_object_get(json, PR_FIELD(rebuild)))};
}

rt_err tr_model_list_read(struct rt_bytes json, struct tr_model_list *out, struct rt_errinfo *info)
{
	*out = (struct tr_model_list){
		.root = json_loadb((const char *)json.data, json.size, JSON_ALLOW_NUL, NULL)};
	const json_t *list = json_object_get(out->root, PR_FIELD(projections));
	bool one = json_is_string(json_object_get(out->root, PR_FIELD(name)));
	if (!one && !json_is_array(list)) {
		tr_model_list_done(out);
		return rt_errinfo_set(
			info, RT_E_PROTO, "how projections stand cannot be read from the answer");
	}
	size_t count = one ? 1 : json_array_size(list);
	out->items = calloc(count + 1, sizeof(*out->items));
	if (out->items == NULL) {
		tr_model_list_done(out);
		return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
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
