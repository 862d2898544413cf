#include "cmd/troupe/projection/status.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"

static uint64_t standing_number(const json_t *object, const char *name)
{
	json_int_t value = json_integer_value(json_object_get(object, name));
	return value > 0 ? (uint64_t)value : 0;
}

/* One that has ended is shown so until the projection has cleared it away. */
static struct tr_rebuild read_rebuild(const json_t *json)
{
	const char *last = json_string_value(json);
	bool ended = strcmp(cmd_text_of(json, "state"), "ended") == 0;
	if (ended) {
		last = cmd_text_of(json, "error")[0] != '\0' ? cmd_text_of(json, "error") : "done";
	}
	return (struct tr_rebuild){.runs = json_is_object(json) && !ended,
		.failed = (ended && strcmp(last, "done") != 0) ||
			  (last != NULL && strncmp(last, "failed", strlen("failed")) == 0),
		.state = cmd_text_of(json, "state"),
		.error = cmd_text_of(json, "error"),
		.last = last != NULL ? last : "",
		.generation = standing_number(json, "generation"),
		.done = standing_number(json, "done"),
		.left = standing_number(json, "left"),
		.left_ms = standing_number(json, "leftMs"),
		.rate = json_number_value(json_object_get(json, "eventsPerSecond")),
		.rate_known = json_object_get(json, "eventsPerSecond") != NULL};
}

/* A node of another version may say more or less: what is missing is empty. */
static struct tr_standing read_standing(const json_t *json)
{
	return (struct tr_standing){.name = cmd_text_of(json, "name"),
		.state = cmd_text_of(json, "state"),
		.error = cmd_text_of(json, "error"),
		.instance = cmd_text_of(json, "instance"),
		.position = cmd_text_of(json, "position"),
		.version = standing_number(json, "version"),
		.generation = standing_number(json, "generation"),
		.instances = standing_number(json, "instances"),
		.shards = standing_number(json, "shards"),
		.shard_count = standing_number(json, "shardCount"),
		.lag_events = standing_number(json, "lagEvents"),
		.lag_ms = standing_number(json, "lagMs"),
		.applied = standing_number(json, "applied"),
		.parked = standing_number(json, "parked"),
		.slot = standing_number(json, "slot"),
		.bytes = standing_number(json, "bytes"),
		.old_bytes = standing_number(json, "oldBytes"),
		.rebuild_bytes = standing_number(json, "rebuildBytes"),
		.other_bytes = standing_number(json, "otherBytes"),
		.rate = json_number_value(json_object_get(json, "eventsPerSecond")),
		.lag_known = json_is_integer(json_object_get(json, "lagEvents")),
		.caught_up = json_is_true(json_object_get(json, "caughtUp")),
		.in_workers = strcmp(cmd_text_of(json, "runsIn"), "worker") == 0,
		.database = cmd_text_of(json, "database"),
		.stopped_event = cmd_text_of(json, "stoppedEvent"),
		.owners = json_object_get(json, "owners"),
		.rebuild = read_rebuild(json_object_get(json, "rebuild"))};
}

rt_err tr_standings_read(struct rt_bytes json, struct tr_standings *out, struct rt_errinfo *info)
{
	*out = (struct tr_standings){
		.root = json_loadb((const char *)json.data, json.size, JSON_ALLOW_NUL, NULL)};
	const json_t *list = json_object_get(out->root, "projections");
	bool one = json_is_string(json_object_get(out->root, "name"));
	if (!one && !json_is_array(list)) {
		tr_standings_done(out);
		return rt_errinfo_set(
			info, RT_E_PROTO, "how projections stand cannot be read from the answer");
	}
	size_t count = one ? 1 : json_array_size(list);
	out->items = calloc(count + 1, sizeof(*out->items));
	if (out->items == NULL) {
		tr_standings_done(out);
		return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
	for (; out->count < count; out->count++) {
		out->items[out->count] =
			read_standing(one ? out->root : json_array_get(list, out->count));
	}
	return RT_OK;
}

void tr_standings_done(struct tr_standings *standings)
{
	free(standings->items);
	json_decref(standings->root);
	*standings = (struct tr_standings){0};
}
