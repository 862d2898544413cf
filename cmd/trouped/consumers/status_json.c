/* status_json.c - converts the consumers of workers and of the node to one JSON form, for the
 * status and for `troupe projection`. */
#include <string.h>
#include <troupe/application.h>

#include "actors/consumer/feed/event.h"
#include "actors/consumer/process/gate.h"
#include "cmd/json_names.h"
#include "cmd/text.h"
#include "cmd/trouped/consumers/consumers_core.h"
#include "proto/status_fields.h"
#include "runtime/base/assert.h"

static void listing_set(json_t *object, const char *name, json_t *value)
{
	(void)json_object_set_new(object, name, value);
}

/* Copies a member of a JSON object, if the member exists. */
static void listing_copy(json_t *to, const char *to_name, const json_t *from, const char *name)
{
	(void)json_object_set(to, to_name, json_object_get(from, name));
}

/* Creates a consumer's JSON with the members that every consumer has. null means unknown. */
static json_t *listing_consumer_new(const char *name, const char *kind, const char *runs_in)
{
	return RT_MUST(json_pack("{s:s,s:s,s:s,s:[],s:s,s:i,s:s,s:n,s:[],s:n,s:n,s:n,s:i,s:i,s:s,"
				 "s:s,s:i,s:b}",
		PR_FIELD(name), name, PR_FIELD(kind), kind, PR_FIELD(runsIn), runs_in,
		PR_FIELD(types), PR_FIELD(tag), "", PR_FIELD(version), 1, PR_FIELD(state),
		"running", PR_FIELD(stateMs), PR_FIELD(owners), PR_FIELD(position),
		PR_FIELD(lagEvents), PR_FIELD(lagMs), PR_FIELD(done), 0, PR_FIELD(inFlight), 0,
		PR_FIELD(error), "", PR_FIELD(stoppedAt), "", PR_FIELD(parked), 0,
		PR_FIELD(rebuilding), false));
}

/* Sets the listed lag to null for a process manager that waits for the feature `runs` to be turned
 * on. Nothing reads its events meanwhile, so the lag is unknown. */
static void listing_drop_gated_lag(json_t *one)
{
	if (cmd_text_is(one, PR_FIELD(error), AC_GATE_WAITS)) {
		listing_set(one, PR_FIELD(lagEvents), json_null());
		listing_set(one, PR_FIELD(lagMs), json_null());
	}
}

/* ---- consumers in workers ---- */

static json_t *listing_of_worker(json_t *given, uint64_t fed_by, bool stale)
{
	json_t *one = listing_consumer_new("", "", "worker");
	(void)json_object_update_new(one, cmd_json_camel_case(given));
	const char *event = cmd_text_of(one, PR_FIELD(stoppedEvent)),
		   *error = cmd_text_of(one, PR_FIELD(error));
	size_t size = strlen(event);
	/* The event is shown beside the error, so strip the event's name from the error. */
	if (size > 0 && strncmp(error, event, size) == 0 && strncmp(error + size, ": ", 2) == 0) {
		listing_set(one, PR_FIELD(error), json_string(error + size + 2));
	}
	if (cmd_number_of(one, PR_FIELD(fedBy)) == 0) {
		listing_set(one, PR_FIELD(fedBy), json_integer((json_int_t)fed_by));
	}
	if (stale || cmd_text_is(one, PR_FIELD(state), "unknown")) {
		listing_set(one, PR_FIELD(state), json_string("unknown"));
		listing_set(one, PR_FIELD(stateMs), json_null());
		listing_set(one, PR_FIELD(lagEvents), json_null());
		listing_set(one, PR_FIELD(lagMs), json_null());
	}
	listing_drop_gated_lag(one);
	return one;
}

json_t *td_consumers_read(struct rt_bytes listing, uint64_t fed_by, bool stale)
{
	json_t *list = RT_MUST(json_array()), *given;
	json_t *parsed = cmd_json_parse(listing.data, listing.size);
	size_t i;
	json_array_foreach(json_object_get(parsed, PR_FIELD(consumers)), i, given)
	{
		(void)json_array_append_new(list, listing_of_worker(given, fed_by, stale));
	}
	json_decref(parsed);
	return list;
}

/* ---- consumers in the node ---- */

static void listing_follows(json_t *one, const char *const *types, const char *tag)
{
	const char *type;
	for (size_t i = 0; (type = ac_projection_types_at(types, i)) != NULL; i++) {
		(void)json_array_append_new(
			json_object_get(one, PR_FIELD(types)), json_string(type));
	}
	listing_set(one, PR_FIELD(tag), json_string(tag != NULL ? tag : ""));
}

/* Adds to the JSON object `one`, which describes a consumer that runs in this node, the aggregate
 * types and the tag that the consumer follows, and a projection's version. */
static void listing_describe(const struct ac_registry *registry, json_t *one)
{
	const char *name = cmd_text_of(one, PR_FIELD(name));
	bool process = cmd_text_is(one, PR_FIELD(kind), "process");
	const struct troupe_projection *view =
		process ? NULL : ac_registry_projection(registry, name);
	if (view != NULL) {
		listing_follows(one, view->types, view->tag);
		listing_set(one, PR_FIELD(version), json_integer(view->version));
		return;
	}
	for (uint32_t i = 0; i < ac_registry_application_count(registry); i++) {
		const struct troupe_application *app = ac_registry_application_at(registry, i);
		for (size_t k = 0; process && app->processes != NULL && app->processes[k] != NULL;
			k++) {
			if (strcmp(app->processes[k]->name, name) == 0) {
				listing_follows(
					one, app->processes[k]->types, app->processes[k]->tag);
			}
		}
		for (size_t k = 0; !process && app->models != NULL && app->models[k] != NULL; k++) {
			if (strcmp(app->models[k]->name, name) == 0) {
				listing_follows(one, app->models[k]->types, NULL);
			}
		}
	}
}

static void listing_sum(json_t *one, const char *name, const json_t *part, const char *part_name)
{
	listing_set(
		one, name, json_integer(cmd_number_of(one, name) + cmd_number_of(part, part_name)));
}

/* Adds `part`, one shard thread's status of a process manager, to `one`, the total over all
 * threads. */
static void listing_add_part(json_t *one, const json_t *part)
{
	const json_t *halted = json_object_get(part, PR_FIELD(haltedAt));
	listing_copy(one, PR_FIELD(hasRuns), part, PR_FIELD(hasRuns));
	listing_sum(one, PR_FIELD(done), part, PR_FIELD(events));
	listing_sum(one, PR_FIELD(commands), part, PR_FIELD(orders));
	listing_sum(one, PR_FIELD(inFlight), part, PR_FIELD(underWay));
	if (cmd_number_of(part, PR_FIELD(behindMs)) >= cmd_number_of(one, PR_FIELD(lagMs))) {
		listing_copy(one, PR_FIELD(lagMs), part, PR_FIELD(behindMs));
	}
	if (json_array_size(halted) > 0 && !cmd_text_is(one, PR_FIELD(state), "stopped")) {
		listing_set(one, PR_FIELD(state), json_string("stopped"));
		listing_copy(one, PR_FIELD(error), part, PR_FIELD(halted));
		(void)json_object_set(one, PR_FIELD(stoppedAt), json_array_get(halted, 0));
	} else if (!cmd_text_is(part, PR_FIELD(triesAgain), "") &&
		   cmd_text_is(one, PR_FIELD(state), "running")) {
		listing_set(one, PR_FIELD(state), json_string("stalled"));
		listing_copy(one, PR_FIELD(error), part, PR_FIELD(triesAgain));
	}
}

static void listing_add_processes(const json_t *threads, json_t *list)
{
	json_t *by_name = RT_MUST(json_object()), *thread, *part;
	size_t i, k;
	json_array_foreach(threads, i, thread)
	{
		json_array_foreach(json_object_get(thread, PR_FIELD(processes)), k, part)
		{
			const char *name = cmd_text_of(part, PR_FIELD(name));
			json_t *one = json_object_get(by_name, name);
			if (one == NULL) {
				one = listing_consumer_new(name, "process", "node");
				listing_set(by_name, name, one);
				(void)json_array_append(list, one);
			}
			listing_add_part(one, part);
			listing_drop_gated_lag(one);
		}
	}
	json_decref(by_name);
}

static json_t *listing_of_view(const json_t *view)
{
	static const char *const same[] = {PR_FIELD(state), PR_FIELD(lagEvents), PR_FIELD(lagMs),
		PR_FIELD(parked), PR_FIELD(rebuilding), PR_FIELD(error)};
	const char *state = cmd_text_of(view, PR_FIELD(state));
	json_t *one = listing_consumer_new(cmd_text_of(view, PR_FIELD(name)), "projection", "node");
	for (size_t i = 0; i < sizeof(same) / sizeof(same[0]); i++) {
		listing_copy(one, same[i], view, same[i]);
	}
	listing_copy(one, PR_FIELD(done), view, PR_FIELD(applied));
	if (strncmp(state, "waiting for ", strlen("waiting for ")) == 0) {
		listing_set(one, PR_FIELD(state), json_string("stalled"));
		listing_copy(one, PR_FIELD(error), view,
			cmd_text_is(view, PR_FIELD(error), "") ? PR_FIELD(state) : PR_FIELD(error));
	} else if (!cmd_text_is(view, PR_FIELD(waits), "") &&
		   cmd_text_is(view, PR_FIELD(state), "running")) {
		listing_set(one, PR_FIELD(state), json_string("stalled"));
		listing_copy(one, PR_FIELD(error), view, PR_FIELD(waits));
	}
	return one;
}

void td_consumers_add_own(const struct ac_registry *registry, const json_t *status, json_t *list)
{
	size_t first = json_array_size(list), i;
	json_t *view;
	listing_add_processes(json_object_get(status, PR_FIELD(threads)), list);
	json_array_foreach(json_object_get(status, PR_FIELD(projections)), i, view)
	{
		(void)json_array_append_new(list, listing_of_view(view));
	}
	for (i = first; i < json_array_size(list); i++) {
		listing_describe(registry, json_array_get(list, i));
	}
}

/* ---- the form that `troupe projection` shows ---- */

/* Returns the generation in `list` to show for the projection and database of `like`, among those
 * whose JSON field "rebuilding" equals `rebuilding`. Prefers a generation with workers, then the
 * newest. Returns NULL if none matches. */
static json_t *listing_generation(const json_t *list, const json_t *like, bool rebuilding)
{
	json_t *best = NULL, *one;
	json_int_t best_rank = -1;
	size_t i;
	json_array_foreach(list, i, one)
	{
		bool writes = json_array_size(json_object_get(one, PR_FIELD(owners))) > 0 &&
			      !cmd_text_is(one, PR_FIELD(state), "outdated");
		json_int_t rank =
			cmd_number_of(one, PR_FIELD(generation)) + (writes ? INT64_C(1) << 32 : 0);
		if (cmd_text_is(one, PR_FIELD(runsIn), "worker") &&
			cmd_text_is(one, PR_FIELD(kind), "projection") &&
			cmd_text_is(one, PR_FIELD(name), cmd_text_of(like, PR_FIELD(name))) &&
			cmd_text_is(
				one, PR_FIELD(database), cmd_text_of(like, PR_FIELD(database))) &&
			cmd_flag_of(one, PR_FIELD(rebuilding)) == rebuilding && rank > best_rank) {
			best = one;
			best_rank = rank;
		}
	}
	return best;
}

static json_t *listing_rebuild(const json_t *builder)
{
	static const char *const same[] = {PR_FIELD(generation), PR_FIELD(state), PR_FIELD(done),
		PR_FIELD(error), PR_FIELD(createdMs), PR_FIELD(types), PR_FIELD(forgets),
		PR_FIELD(changes), PR_FIELD(position), PR_FIELD(shardCount)};
	json_t *rebuild = RT_MUST(json_object());
	for (size_t i = 0; i < sizeof(same) / sizeof(same[0]); i++) {
		listing_copy(rebuild, same[i], builder, same[i]);
	}
	listing_copy(rebuild, PR_FIELD(left), builder, PR_FIELD(lagEvents));
	listing_copy(rebuild, PR_FIELD(applied), builder, PR_FIELD(done));
	return rebuild;
}

/* Merges the status of a projection's live generation with that of the generation being built.
 * `live` is NULL if the first generation is being built, or the old generation's workers are
 * gone. */
static json_t *listing_projection(json_t *live, json_t *builder)
{
	json_t *one = RT_MUST(json_copy(live != NULL ? live : builder));
	const json_t *owners = json_object_get(one, PR_FIELD(owners));
	const json_int_t shards = (json_int_t)cmd_sum_of(owners, PR_FIELD(shards));
	listing_set(one, PR_FIELD(instance),
		json_string(cmd_text_of(json_array_get(owners, 0), PR_FIELD(worker))));
	listing_set(one, PR_FIELD(instances), json_integer((json_int_t)json_array_size(owners)));
	listing_set(one, PR_FIELD(shards), json_integer(shards));
	listing_copy(one, PR_FIELD(applied), one, PR_FIELD(done));
	listing_set(one, PR_FIELD(caughtUp),
		json_boolean(live != NULL &&
			     json_is_integer(json_object_get(one, PR_FIELD(lagEvents))) &&
			     cmd_number_of(one, PR_FIELD(lagEvents)) == 0));
	listing_set(one, PR_FIELD(rebuilding), json_boolean(builder != NULL));
	listing_set(one, PR_FIELD(rebuild),
		builder != NULL ? listing_rebuild(builder) : json_string(""));
	if (live == NULL) {
		listing_set(one, PR_FIELD(generation), json_integer(0));
	}
	return one;
}

json_t *td_consumers_projections(const json_t *list, const char *name)
{
	json_t *projections = RT_MUST(json_array()), *one;
	size_t i;
	json_array_foreach(list, i, one)
	{
		if (!cmd_text_is(one, PR_FIELD(kind), "projection") ||
			!cmd_text_is(one, PR_FIELD(runsIn), "worker") ||
			(name != NULL && !cmd_text_is(one, PR_FIELD(name), name))) {
			continue;
		}
		json_t *live = listing_generation(list, one, false);
		json_t *builder = listing_generation(list, one, true);
		if (one == (live != NULL ? live : builder)) {
			(void)json_array_append_new(projections, listing_projection(live, builder));
		}
	}
	return projections;
}
