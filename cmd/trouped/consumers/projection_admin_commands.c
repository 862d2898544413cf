/* projection_admin_commands.c - executes the verbs of `troupe projection`
 * (actors/consumer/projection/projections.h) for the projections of workers, and passes the others
 * on to the node's views. A worker's projection hides one of the same name in the node. */
#include <stdlib.h>
#include <string.h>

#include "actors/call/operations.h"
#include "cmd/text.h"
#include "cmd/trouped/consumers/consumers_core.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

/* The timeout for listing the consumers. After it the cached list is used, so that views can be
 * operated without a quorum. */
#define LIST_MS  1000u
#define RETRY_MS 100u
#define VERB_MS  60000u /* the timeout of a call without a deadline */

static const struct verb {
	const char *name;
	/* the command to send to the consumer service ($consumers); NULL if there is none */
	const char *command;
	/* respond with the worker's reply instead of the projection's status */
	bool replies;
} verbs[] = {{"status", NULL, false}, {"pause", "Pause", false}, {"resume", "Resume", false},
	{"skip", "Skip", false}, {"remove", "Remove", false}, {"rebuild", "Order", false},
	{"abort", "Order", false}, {"parked", "Order", true}, {"redrive", "Order", true},
	{"drop", "Order", true}, {"take-over", "Order", false}};

static uint64_t verbs_deadline_ms(const struct ac_call *call)
{
	return call->deadline_ms != 0 ? call->deadline_ms : rt_clock_now_ms() + VERB_MS;
}

/* Replaces the call's response with the JSON of `value`, which it frees. */
static void verbs_answer(struct ac_call *call, json_t *value)
{
	char *text = RT_MUST(json_dumps(value, JSON_COMPACT));
	ac_call_clear(call);
	call->out = (struct pr_answer){.call_id = call->in.call_id};
	ac_call_payload_take(call, (uint8_t *)text, strlen(text));
	json_decref(value);
}

/* Returns the workers' projections with this name, or all if it is NULL. The caller owns them. */
static json_t *verbs_projections(struct td_consumers *consumers, const char *name, bool fresh)
{
	if (fresh) {
		struct ac_call ignored = {0};
		td_consumers_call(
			consumers, "all", "List", "{}", rt_clock_now_ms() + LIST_MS, &ignored);
		ac_call_clear(&ignored);
	}
	json_t *list = td_consumers_of_workers(consumers);
	json_t *projections = td_consumers_projections(list, name);
	json_decref(list);
	return projections;
}

static void verbs_list(struct td_consumers *consumers, struct ac_call *call)
{
	json_t *all = verbs_projections(consumers, NULL, true);
	if (consumers->options.views != NULL) {
		td_consumers_call_views(consumers, verbs_deadline_ms(call), call);
	} else if (json_array_size(all) == 0) {
		td_consumers_fail_without_views(call);
	}
	if (call->out.code == TROUPE__CODE__CODE_OK && json_array_size(all) > 0) {
		json_t *own = cmd_json_parse(call->out.payload.data, call->out.payload.size);
		(void)json_array_extend(all, json_object_get(own, "projections"));
		json_decref(own);
		verbs_answer(call, json_pack("{s:O}", "projections", all));
	}
	json_decref(all);
}

/* Responds with the projection's status in the named database. If no database is named, reports the
 * first one in which the projection is not running or, if it runs in all, the last one. */
static void verbs_answer_status(struct td_consumers *consumers, const char *name,
	const char *database, struct ac_call *call)
{
	json_t *all = verbs_projections(consumers, name, true), *shown = NULL;
	for (size_t i = json_array_size(all); i > 0; i--) {
		json_t *one = json_array_get(all, i - 1);
		if (database[0] != '\0' ? cmd_text_is(one, "database", database)
					: shown == NULL || !cmd_text_is(one, "state", "running")) {
			shown = one;
		}
	}
	if (shown != NULL) {
		verbs_answer(call, json_incref(shown));
	} else {
		ac_call_clear(call);
		ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND,
			"no worker has the projection %s%s%.200s", name,
			database[0] != '\0' ? " for the database " : "", database);
	}
	json_decref(all);
}

static void verbs_answer_reply(struct ac_call *call)
{
	json_t *listing = cmd_json_parse(call->out.payload.data, call->out.payload.size);
	json_t *reply = json_loads(cmd_text_of(listing, "reply"), JSON_ALLOW_NUL, NULL);
	if (json_is_object(reply)) {
		verbs_answer(call, json_incref(reply));
	} else {
		ac_call_clear(call);
		ac_call_fail(call, TROUPE__CODE__CODE_INTERNAL,
			"the worker's response is not a JSON object");
	}
	json_decref(reply);
	json_decref(listing);
}

static void verbs_command(struct td_consumers *consumers, const struct verb *verb, const char *name,
	const json_t *args, struct ac_call *call)
{
	char *arguments = RT_MUST(json_dumps(args, JSON_COMPACT));
	json_t *ask = json_pack("{s:s,s:s,s:s,s:s}", "kind", "projection", "database",
		cmd_text_of(args, "database"), "verb", verb->name, "arguments", arguments);
	char *text = RT_MUST(json_dumps(ask, JSON_COMPACT));
	td_consumers_call(consumers, name, verb->command, text, verbs_deadline_ms(call), call);
	free(text);
	json_decref(ask);
	free(arguments);
}

static void verbs_for_workers(
	struct td_consumers *consumers, const char *name, const json_t *args, struct ac_call *call)
{
	const struct verb *verb = verbs, *end = verbs + sizeof(verbs) / sizeof(verbs[0]);
	while (verb < end && !rt_bytes_is(call->in.name, verb->name)) {
		verb++;
	}
	if (verb == end) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"the projection %s runs in workers, which support only the operations "
			"status, pause, resume, skip, rebuild, abort, take-over, parked, redrive, "
			"drop and remove",
			name);
		return;
	}
	if (verb->command != NULL) {
		verbs_command(consumers, verb, name, args, call);
	}
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		return;
	}
	if (verb->replies) {
		verbs_answer_reply(call);
	} else if (call->operation == AC_OP_PROJECTION_REMOVE) {
		json_decref(verbs_projections(consumers, name, true)); /* updates the cache */
		verbs_answer(call, json_pack("{s:s}", "removed", name));
	} else {
		verbs_answer_status(consumers, name, cmd_text_of(args, "database"), call);
	}
}

static bool verbs_workers_have(struct td_consumers *consumers, const char *name, bool fresh)
{
	json_t *all = verbs_projections(consumers, name, fresh);
	bool have = json_array_size(all) > 0;
	json_decref(all);
	return have;
}

static bool verbs_views_have(const struct td_consumers *consumers, const char *name)
{
	struct pr_buffer text = {0};
	bool have = false;
	if (consumers->options.views != NULL) {
		td_views_status(consumers->options.views, &text);
	}
	json_t *views = cmd_json_parse(text.data, text.size);
	for (size_t i = 0; i < json_array_size(views); i++) {
		have = have || cmd_text_is(json_array_get(views, i), "name", name);
	}
	json_decref(views);
	pr_buffer_clear(&text);
	return have;
}

/* Returns true if workers run the projection. An unknown name refreshes the cached list, because it
 * may belong to a worker that has just joined. */
static bool verbs_is_for_workers(struct td_consumers *consumers, const char *name)
{
	return name != NULL && (verbs_workers_have(consumers, name, false) ||
				       (!verbs_views_have(consumers, name) &&
					       verbs_workers_have(consumers, name, true)));
}

enum td_served td_consumers_serve(void *arg, struct ac_call *call, bool late)
{
	struct td_consumers *consumers = arg;
	enum td_served served = TD_SERVED;
	/* Parse the projection's name exactly as the permission check did, so that both see the
	 * same name. */
	json_t *args = json_loadb((const char *)call->in.payload.data, call->in.payload.size,
		JSON_REJECT_DUPLICATES, NULL);
	const char *name = json_string_value(json_object_get(args, "projection"));
	ac_call_look_up(call);
	if (late) {
		ac_call_fail(call, TROUPE__CODE__CODE_TIMEOUT,
			"timed out while queued after other operations on projections");
	} else if (call->operation == AC_OP_PROJECTION_LIST) {
		verbs_list(consumers, call);
	} else if (verbs_is_for_workers(consumers, name)) {
		verbs_for_workers(consumers, name, args, call);
	} else if (consumers->options.views == NULL) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, RETRY_MS,
			"no worker has the projection \"%.200s\" (see troupe projection list); if "
			"it runs in nodes, use a node with the view role (--roles write,view): "
			"this node has the write role only",
			name != NULL ? name : "");
		call->out.lasting = true;
	} else if (call->operation == AC_OP_PROJECTION_REMOVE && name != NULL &&
		   verbs_views_have(consumers, name)) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"the projection %s runs in this node, and only a worker's projection can "
			"be "
			"removed; start the node with a --projection that does not name it",
			name);
	} else {
		td_views_submit(consumers->options.views, call);
		served = TD_PASSED_ON;
	}
	json_decref(args);
	return served;
}
