/*
 * projections.c - finds the projections and outlets whose stores still have data which a sweep has
 * removed or changed.
 *
 * A node lists only its own projections and the projections in workers, so every member is asked.
 */
#include <uv.h>

#include "actors/call/inlet_calls.h"
#include "actors/system/consumer_table.h"
#include "cmd/text.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/sweep/sweep.h"
#include "cmd/troupe/terminal.h"
#include "proto/position.h"
#include "runtime/base/clock.h"
#include "runtime/base/shell.h"

#define REBUILD "run `troupe projection rebuild %s`"

/* Returns the node's projections, or NULL if they cannot be listed. If a node has no views and no
 * worker runs a projection, the call fails, which counts as an empty list. */
static json_t *projections_fetch(const struct tr_options *options)
{
	const struct troupe_call call =
		tr_json_call(TROUPE_PROJECTION, NULL, NULL, "list", rt_bytes_str("{}"));
	struct troupe_client *client = tr_client_open(options);
	struct troupe_answer answer = {0};
	const int code =
		client != NULL ? troupe_client_call(client, &call, &answer) : TROUPE_BAD_REQUEST;
	json_t *list =
		code == TROUPE_OK ? cmd_json_parse(answer.payload, answer.payload_size) : NULL;
	json_t *projections =
		code == TROUPE_UNAVAILABLE && strstr(answer.error, "the write role only") != NULL
			? json_array()
			: json_incref(json_object_get(list, "projections"));
	json_decref(list);
	troupe_answer_free(&answer);
	troupe_client_close(client);
	return projections;
}

/* Adds the projections of the other members. A member that does not respond is skipped here; the
 * check of the replicas reports it. */
static void projections_add_others(const struct tr_options *options, json_t *projections)
{
	const struct troupe_call call =
		tr_json_call(TROUPE_PROJECTION, NULL, NULL, "list", rt_bytes_str("{}"));
	struct tr_topology topology = {0};
	const bool has_others = projections != NULL &&
				tr_cluster_fetch(options, NULL, &topology) == TR_DONE &&
				topology.member_count > 1;
	const uint64_t own = has_others ? tr_cluster_own_node(options) : 0;
	for (size_t i = 0; has_others && i < topology.member_count; i++) {
		const struct tr_member *member = &topology.members[i];
		struct tr_options asked = *options;
		if (member->node == own || !member->reachable || tr_member_is(member, "left") ||
			member->rpc[0] == '\0') {
			continue;
		}
		asked.url = member->rpc;
		json_t *list = tr_client_try(&asked, &call), *one;
		for (size_t k = 0;
			(one = json_array_get(json_object_get(list, "projections"), k)) != NULL;
			k++) {
			(void)json_object_set_new(one, "member", json_string(member->name));
			(void)json_array_append(projections, one);
		}
		json_decref(list);
	}
	tr_topology_done(&topology);
}

static bool projection_follows(const json_t *projection, const char *type)
{
	const json_t *types = json_object_get(projection, "types");
	bool follows = json_array_size(types) == 0;
	for (size_t i = 0; i < json_array_size(types); i++) {
		follows = follows ||
			  strcmp(cmd_text_field(json_string_value(json_array_get(types, i))),
				  type) == 0;
	}
	return follows;
}

void tr_projections_name_unforgetting(const struct tr_options *options, const char *type)
{
	json_t *projections = projections_fetch(options);
	struct pr_buffer names = {0};
	for (size_t i = 0; i < json_array_size(projections); i++) {
		const json_t *projection = json_array_get(projections, i);
		if (!cmd_flag_of(projection, "forgets") && !cmd_flag_of(projection, "inMemory") &&
			!cmd_text_is(projection, "state", "no worker") &&
			projection_follows(projection, type)) {
			pr_buffer_printf(&names, "%s%s", names.size > 0 ? ", " : "",
				cmd_text_of(projection, "name"));
		}
	}
	if (names.size > 0) {
		tr_terminal_error(
			"these projections do not forget deleted entities: %.*s; after "
			"the sweep, run `troupe projection rebuild NAME` and then `troupe "
			"projection drop-old NAME`",
			(int)names.size, names.data);
	}
	pr_buffer_clear(&names);
	json_decref(projections);
}

/* ---- after a sweep ---- */

struct projections_check {
	const Troupe__Sweeps__Removals *removals;
	/* If set, the check looks only for erased values. If NULL, it also looks for deleted and
	 * expired data. */
	const struct tr_patched *patched;
	bool is_behind; /* a running projection is behind the erasure */
};

static bool projection_is_behind(const json_t *projection, const struct tr_patched *patched)
{
	uint64_t at[TR_SHARDS_MAX];
	const uint64_t shards = cmd_count_of(projection, "shardCount");
	bool is_behind =
		shards > TR_SHARDS_MAX ||
		!pr_position_parse(cmd_text_of(projection, "position"), at, (uint32_t)shards);
	for (size_t i = 0; !is_behind && i < shards; i++) {
		is_behind = at[i] < patched->offsets[i];
	}
	return is_behind;
}

/* Returns a text that says which of the removed data the projection may still have, or NULL. */
static json_t *projection_judge(struct projections_check *check, const json_t *projection,
	const Troupe__Sweeps__Removal *removal)
{
	const char *name = cmd_text_of(projection, "name");
	const char *what = removal->changed ? "erased or redacted values" : "deleted entities";
	const bool is_older = cmd_count_of(projection, "createdMs") <= removal->time_ms;
	if (is_older && cmd_flag_of(projection, "inMemory")) {
		return json_sprintf("may still have %s of the type %s in memory; restart its node",
			what, removal->type);
	}
	if (is_older && cmd_text_is(projection, "state", "no worker")) {
		return json_sprintf("may still have %s of the type %s, and has no worker; start "
				    "one, and if it is then still listed, " REBUILD,
			what, removal->type, RT_SHELL_QUOTE(name));
	}
	if (is_older && !cmd_flag_of(projection, removal->changed ? "changes" : "forgets")) {
		return json_sprintf("may still have %s of the type %s; " REBUILD, what,
			removal->type, RT_SHELL_QUOTE(name));
	}
	if (is_older && check->patched != NULL &&
		projection_is_behind(projection, check->patched)) {
		check->is_behind = check->is_behind || cmd_text_is(projection, "state", "running");
		return json_sprintf("has not come to the change yet; its state is %s",
			cmd_text_of(projection, "state"));
	}
	return cmd_count_of(projection, "oldBytes") == 0
		       ? NULL
		       : json_sprintf("has an old generation that may have %s; run `troupe "
				      "projection drop-old %s`",
				 what, name);
}

/* Like projection_judge, for the new tables of a worker's unfinished rebuild. Other rebuilds report
 * no `createdMs`. */
static json_t *projection_judge_rebuild(struct projections_check *check, const json_t *projection,
	const Troupe__Sweeps__Removal *removal)
{
	const json_t *rebuild = json_object_get(projection, "rebuild");
	const char *state = cmd_text_of(rebuild, "state");
	const uint64_t created_ms = cmd_count_of(rebuild, "createdMs");
	/* Of a rebuild that only another release's worker has reported, the types are not known. */
	const bool is_unknown = created_ms == 1 && strcmp(state, "no worker") == 0;
	if (created_ms == 0 || created_ms > removal->time_ms ||
		(!is_unknown && !projection_follows(rebuild, removal->type))) {
		return NULL;
	}
	const bool is_told = cmd_flag_of(rebuild, removal->changed ? "changes" : "forgets");
	if (is_told && (check->patched == NULL || !projection_is_behind(rebuild, check->patched))) {
		return NULL;
	}
	check->is_behind = check->is_behind || (is_told && strcmp(state, "running") == 0);
	return json_sprintf(
		"may still have %s of the type %s in an unfinished rebuild, whose state is \"%s\"; "
		"let a worker of its version finish it, or run `troupe projection abort %s`",
		removal->changed ? "erased or redacted values" : "deleted entities", removal->type,
		state, RT_SHELL_QUOTE(cmd_text_of(projection, "name")));
}

/* Adds a problem to `found`, and takes ownership of `problem`. Every node reports the projections
 * that run in workers, so another node's report of a projection that is already in `found` is
 * skipped. */
static void projections_add_problem(json_t *found, const json_t *projection, json_t *problem)
{
	const char *name = cmd_text_of(projection, "name"),
		   *member = cmd_text_of(projection, "member");
	bool is_known = false;
	for (size_t i = 0; i < json_array_size(found); i++) {
		is_known = is_known || cmd_text_is(json_array_get(found, i), "name", name);
	}
	if (!is_known || member[0] == '\0') {
		(void)json_array_append_new(
			found, json_pack("{ssso}", "name", name, "problem",
				       json_sprintf("%s%s%s", json_string_value(problem),
					       member[0] != '\0' ? ", at the node " : "", member)));
	}
	json_decref(problem);
}

static json_t *projections_judge(struct projections_check *check, const json_t *projections)
{
	json_t *found = json_array();
	check->is_behind = false;
	for (size_t i = 0; i < json_array_size(projections); i++) {
		const json_t *projection = json_array_get(projections, i);
		json_t *problem = NULL;
		for (size_t k = 0; problem == NULL && k < check->removals->n_removals; k++) {
			const Troupe__Sweeps__Removal *removal = check->removals->removals[k];
			if (!removal->changed && check->patched != NULL &&
				!check->patched->has_deleted) {
				continue;
			}
			if (projection_follows(projection, removal->type)) {
				problem = projection_judge(check, projection, removal);
			}
			if (problem == NULL) {
				problem = projection_judge_rebuild(check, projection, removal);
			}
		}
		if (problem != NULL) {
			projections_add_problem(found, projection, problem);
		}
	}
	return found;
}

json_t *tr_projections_with_data(const struct tr_options *options, const struct tr_patched *patched)
{
	const uint64_t until_ms = rt_clock_now_ms() + options->timeout_ms;
	struct troupe_client *client = tr_client_open(options);
	Troupe__Sweeps__Removals *removals = tr_sweep_removals(options, client);
	json_t *found = NULL;
	troupe_client_close(client);
	for (struct projections_check check = {removals, patched, removals != NULL};
		check.is_behind && rt_clock_now_ms() <= until_ms;) {
		json_t *projections = projections_fetch(options);
		if (removals->n_removals > 0) {
			projections_add_others(options, projections);
		}
		json_decref(found);
		found = projections_judge(&check, projections);
		if (projections == NULL && removals->n_removals > 0) {
			json_decref(found);
			found = NULL;
		}
		json_decref(projections);
		uv_sleep(check.is_behind ? TR_SWEEP_POLL_MS : 0);
	}
	troupe__sweeps__removals__free_unpacked(removals, NULL);
	if (found == NULL) {
		tr_terminal_error(
			"the projections could not be listed, which needs the permission `status`");
	}
	return found;
}

/* ---- events that were read ahead for consumers ---- */

static bool consumer_may_get_old_values(const json_t *consumer)
{
	return cmd_flag_of(consumer, "rereading") ||
	       (cmd_text_is(consumer, "state", "unknown") &&
		       !cmd_text_is(consumer, "kind", "process"));
}

static bool consumers_have_reread(const json_t *consumers)
{
	bool have = true;
	for (size_t i = 0; have && i < json_array_size(consumers); i++) {
		have = !consumer_may_get_old_values(json_array_get(consumers, i));
	}
	return have;
}

static void consumers_name_unreached(const json_t *consumers)
{
	for (size_t i = 0; i < json_array_size(consumers); i++) {
		const json_t *one = json_array_get(consumers, i);
		if (consumer_may_get_old_values(one)) {
			tr_terminal_error("%s %s may still get the old values, because %s",
				cmd_text_of(one, "kind"), cmd_text_of(one, "name"),
				cmd_flag_of(one, "rereading") ? "a delivery has not ended"
							      : cmd_text_of(one, "error"));
		}
		if (cmd_text_is(one, "kind", "outlet")) {
			tr_terminal_error("outlet %s may have published the old values, which you "
					  "must remove at its destination",
				cmd_text_of(one, "name"));
		}
	}
}

static struct troupe_call consumers_reread_call(void)
{
	return tr_json_call(TROUPE_QUERY, AC_CONSUMERS_TYPE, "all", "List",
		rt_bytes_str("{\"verb\":\"" AC_CONSUMERS_REREAD "\"}"));
}

void tr_consumers_drop_read_ahead(const struct tr_options *options)
{
	const struct troupe_call call = consumers_reread_call();
	json_decref(tr_client_try(options, &call));
}

enum tr_exit tr_consumers_check_running(const struct tr_options *options, const char *type)
{
	const struct troupe_call call =
		tr_json_call(TROUPE_QUERY, AC_CONSUMERS_TYPE, "all", "List", rt_bytes_str("{}"));
	json_t *listing, *one;
	enum tr_exit code = tr_client_fetch(options, NULL, &call, &listing);
	size_t i;
	json_array_foreach(json_object_get(listing, "consumers"), i, one)
	{
		if (!cmd_text_is(one, "state", "running") && projection_follows(one, type) &&
			(!cmd_text_is(one, "kind", "projection") ||
				cmd_text_is(one, "database", "subscription"))) {
			code = TR_FAIL(TR_UNAVAILABLE,
				"%s must see the deletions, but its state is \"%s\"; see `troupe "
				"consumer list`",
				cmd_text_of(one, "name"), cmd_text_of(one, "state"));
		}
	}
	json_decref(listing);
	return code;
}

void tr_consumers_name_inlets(const struct tr_options *options)
{
	const struct troupe_call call =
		tr_json_call(TROUPE_QUERY, AC_INLETS_TYPE, "all", "List", rt_bytes_str("{}"));
	json_t *listing = tr_client_try(options, &call), *one;
	size_t i;
	json_array_foreach(json_object_get(listing, "inlets"), i, one)
	{
		if (strncmp(cmd_text_of(json_object_get(one, "inlet"), "from"), "kafka", 5) == 0) {
			tr_terminal_error("the topics of inlet %s may have the old values; repeat "
					  "this after a restore, which reads them again",
				cmd_text_of(one, "name"));
		}
		if (cmd_count_of(one, "parked") > 0) {
			tr_terminal_error("inlet %s has parked messages, which may have the old "
					  "values; see `troupe inlet parked %s --json`",
				cmd_text_of(one, "name"), cmd_text_of(one, "name"));
		}
	}
	json_decref(listing);
}

bool tr_consumers_reread(const struct tr_options *options)
{
	const struct troupe_call call = consumers_reread_call();
	const uint64_t until_ms = rt_clock_now_ms() + options->timeout_ms;
	json_t *listing = tr_client_try(options, &call);
	while (listing != NULL && !consumers_have_reread(json_object_get(listing, "consumers")) &&
		rt_clock_now_ms() <= until_ms) {
		json_decref(listing);
		uv_sleep(TR_SWEEP_POLL_MS);
		listing = tr_client_try(options, &call);
	}
	const bool have = listing != NULL
				  ? consumers_have_reread(json_object_get(listing, "consumers"))
				  : TR_FAIL(false, "the consumers could not be listed");
	consumers_name_unreached(json_object_get(listing, "consumers"));
	json_decref(listing);
	return have;
}
