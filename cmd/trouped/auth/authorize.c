/* authorize.c - decides which permission each call needs. A call that is not listed here needs the
 * preset `admin`, so a new kind of call, a new CLUSTER call or a new built-in entity is denied by
 * default. */
#include <jansson.h>
#include <stdio.h>

#include "actors/call/copy_command.h"
#include "actors/call/sweep_calls.h"
#include "actors/call/timer_calls.h"
#include "actors/call/together_calls.h"
#include "actors/catalog/catalog.h"
#include "actors/catalog/registry.h"
#include "actors/consumer/process/positional.h"
#include "actors/system/consumer_table.h"
#include "actors/system/progress.h"
#include "actors/system/removal_log.h"
#include "cmd/trouped/auth/auth_core.h"
#include "persistence/key.h"
#include "proto/call_kinds.h"
#include "proto/consumers.pb-c.h"
#include "proto/field.h"
#include "proto/runs.pb-c.h"
#include "proto/timers.pb-c.h"
#include "proto/validate.h"
#include "proto/work.pb-c.h"
#include "runtime/base/assert.h"
#include "sharding/cluster/cluster.h"
#include "sharding/find/find.h"
#include "sharding/region/log_calls.h"
#include "sharding/services/entities.h"

#define HELLO_TYPE 2u /* fields of work.proto */
#define TYPE_NAME  1u

#define SEARCH_SCOPE 1u /* a field of find.proto */

/* One permission check of a call against a principal. */
struct check {
	const struct td_principal *principal;
	const struct pr_call *in;
	char *missing; /* receives the missing permission; may be NULL */
};

bool td_principal_covers(const struct td_principal *principal, enum ac_verb verb,
	const struct rt_bytes *parts, uint32_t count)
{
	bool covers = td_principal_has(principal->all, verb);
	for (uint32_t i = 0; !covers && i < principal->right_count; i++) {
		const struct ac_permission *right = &principal->rights[i];
		covers = right->verb == verb;
		for (uint32_t k = 0; covers && k < count; k++) {
			covers = ac_pattern_covers(&right->parts[k], parts[k]);
		}
	}
	return covers;
}

static bool authorize_permission(
	const struct check *check, enum ac_verb verb, const struct rt_bytes *parts, uint32_t count)
{
	if (td_principal_covers(check->principal, verb, parts, count)) {
		return true;
	}
	if (check->missing != NULL) {
		struct ac_permission right = {.verb = verb};
		for (uint32_t i = 0; i < AC_PERMISSION_PARTS; i++) {
			right.parts[i].open = i >= count;
			if (i < count) {
				right.parts[i].text = parts[i];
			}
		}
		ac_permission_print(&right, check->missing);
	}
	return false;
}

/* Requires any permission with this verb. */
static bool authorize_verb(const struct check *check, enum ac_verb verb)
{
	return authorize_permission(check, verb, NULL, 0);
}

static bool authorize_admin(const struct check *check)
{
	if (check->missing != NULL) {
		(void)snprintf(check->missing, AC_PERMISSION_TEXT, "admin");
	}
	return check->principal->all == (1u << AC_VERBS) - 1;
}

/* Accepts any token except an invitation, which may only join the cluster. */
static bool authorize_token(const struct check *check)
{
	return check->principal->some != 1u << AC_MAY_JOIN || authorize_verb(check, AC_MAY_STATUS);
}

/* ---- entities ---- */

static enum ac_verb authorize_verb_of(const struct pr_call *in)
{
	return in->kind == TROUPE__KIND__KIND_COMMAND ? AC_MAY_COMMAND
	       : in->kind == TROUPE__KIND__KIND_QUERY ? AC_MAY_QUERY
						      : AC_MAY_EVENTS;
}

/* Returns true for Troupe's internal types, which a `*` in a permission does not cover. */
static bool authorize_is_own_type(struct rt_bytes type)
{
	return type.size > 0 &&
	       (rt_bytes_is(type, SH_CLUSTER_TYPE) || rt_bytes_is(type, AC_PROGRESS_TYPE) ||
		       type.data[0] == '$' || memchr(type.data, '.', type.size) != NULL);
}

/* Returns true if a permission names the type "process" explicitly, and covers the call. A module
 * may have its own aggregate with that name. */
static bool authorize_names_process(const struct check *check)
{
	const struct pr_call *in = check->in;
	for (uint32_t i = 0; i < check->principal->right_count; i++) {
		const struct ac_permission *right = &check->principal->rights[i];
		if (right->verb == authorize_verb_of(in) && !right->parts[0].open &&
			rt_bytes_is(right->parts[0].text, AC_PROGRESS_TYPE) &&
			ac_pattern_covers(&right->parts[1], in->id) &&
			ac_pattern_covers(&right->parts[2], in->name)) {
			return true;
		}
	}
	return false;
}

static bool authorize_process(const struct check *check, bool writes)
{
	const struct td_principal *principal = check->principal;
	return (!writes && td_principal_has(principal->some, AC_MAY_STATUS)) ||
	       (td_principal_has(principal->all, AC_MAY_WORK) &&
		       !rt_bytes_is(check->in->name, "Skip")) ||
	       authorize_names_process(check) ||
	       authorize_permission(check, AC_MAY_PROCESS, &check->in->id, 1);
}

static bool authorize_tokens(const struct check *check, bool writes)
{
	struct rt_bytes name = check->in->name;
	if (!writes) {
		return td_principal_has(check->principal->some, AC_MAY_GATE) ||
		       authorize_verb(check, AC_MAY_TOKENS);
	}
	return rt_bytes_is(name, "Add") || rt_bytes_is(name, "Revoke")
		       ? authorize_verb(check, AC_MAY_TOKENS)
	       : rt_bytes_is(name, "Use") ? authorize_verb(check, AC_MAY_GATE)
					  : authorize_admin(check);
}

/* A search reads only its scopes, so it needs the permission `events` for each scope. A `*` in a
 * scope is covered only by a `*` in a permission. */
static bool authorize_search(const struct check *check)
{
	struct rt_bytes search = check->in->payload;
	struct rt_bytes scope;
	bool met = true;
	int got = 0;
	while (met && (got = pr_item_next(&search, SEARCH_SCOPE, &scope)) == 1) {
		const uint8_t *slash = scope.size == 0 ? NULL : memchr(scope.data, '/', scope.size);
		if (slash == NULL) {
			return authorize_admin(check);
		}
		size_t size = (size_t)(slash - scope.data);
		const struct rt_bytes parts[] = {rt_bytes_of(scope.data, size),
			rt_bytes_of(slash + 1, scope.size - size - 1)};
		met = authorize_permission(check, AC_MAY_EVENTS, parts, 2);
	}
	return met && (got == 0 ? authorize_verb(check, AC_MAY_EVENTS) : authorize_admin(check));
}

/* Returns the name of this node's process manager whose command ids contain `key`, or NULL. */
static const char *authorize_process_in_node(const struct ac_registry *registry, uint32_t key)
{
	for (uint32_t i = 0; registry != NULL && i < ac_registry_application_count(registry); i++) {
		const struct troupe_process *const *process =
			ac_registry_application_at(registry, i)->processes;
		for (; process != NULL && *process != NULL; process++) {
			if (ac_process_key((*process)->name) == key) {
				return (*process)->name;
			}
		}
	}
	return NULL;
}

/* Returns the name pattern of the process managers that this permission lets a token run, or
 * NULL. */
static const struct ac_pattern *authorize_process_pattern(const struct ac_permission *right)
{
	bool names_progress = right->verb == AC_MAY_COMMAND && !right->parts[0].open &&
			      rt_bytes_is(right->parts[0].text, AC_PROGRESS_TYPE);
	return right->verb == AC_MAY_PROCESS ? &right->parts[0]
	       : names_progress              ? &right->parts[1]
					     : NULL;
}

/* Only a token that may run a process manager may use its command ids. An id holds only a hash of
 * the name, so a pattern with a `*` covers every process manager that is not in this node. */
static bool authorize_process_id(const struct check *check, const struct pr_call *in)
{
	const struct td_principal *principal = check->principal;
	uint32_t key = ps_get_u32(in->command_id.data);
	const char *name = authorize_process_in_node(principal->auth->options.registry, key);
	bool runs = name == NULL && td_principal_has(principal->all, AC_MAY_WORK);
	for (uint32_t i = 0; !runs && i < principal->right_count; i++) {
		const struct ac_pattern *pattern = authorize_process_pattern(&principal->rights[i]);
		runs = pattern != NULL &&
		       (name != NULL ? ac_pattern_covers(pattern, rt_bytes_str(name))
				     : pattern->open || ac_process_key_of(pattern->text) == key);
	}
	if (!runs && check->missing != NULL) {
		(void)snprintf(check->missing, AC_PERMISSION_TEXT, "process %s",
			name != NULL ? name : "*");
	}
	return runs;
}

/* Checks a call to an application's entity. A command that creates an effect also needs `work`,
 * because its sender decides where the cluster's data and secrets go, as a worker does. */
static bool authorize_application_entity(const struct check *check, const struct pr_call *in)
{
	const struct rt_bytes parts[] = {in->type, in->id, in->name};
	enum ac_verb verb = authorize_verb_of(in);
	if (ac_copy_is_command(in->name) || pr_together_is_call(in) || ac_part_is_call(in)) {
		return authorize_admin(check);
	}
	if (verb == AC_MAY_COMMAND && ac_delete_is_command(in->name)) {
		verb = AC_MAY_ERASE;
	}
	if (in->command_id.data != NULL && ac_positional_is_process_command(in) &&
		!authorize_process_id(check, in)) {
		return false;
	}
	return authorize_permission(
		       check, verb, parts, verb == AC_MAY_EVENTS || verb == AC_MAY_ERASE ? 2 : 3) &&
	       (verb != AC_MAY_COMMAND || !ac_effect_is_command(in->name) ||
		       authorize_verb(check, AC_MAY_WORK));
}

/* ---- timers, schedules and effects ---- */

/* Parses the payload as the node does. Returns NULL if it is invalid; the node then rejects it
 * too. */
static void *authorize_parse(const struct pr_call *in, const ProtobufCMessageDescriptor *message)
{
	struct rt_bytes parsed = {0};
	struct rt_errinfo info = {0};
	rt_err err = in->json ? pr_json_parse(message, in->payload, &parsed, &info) : RT_OK;
	struct rt_bytes packed = in->json ? parsed : in->payload;
	RT_ASSERT(err != RT_E_NOMEM);
	void *ask = err == RT_OK && pr_validate(message, packed, NULL) == RT_OK
			    ? RT_MUST(pr_validate_unpack(message, NULL, packed))
			    : NULL;
	rt_bytes_free(parsed);
	return ask;
}

/* Reads the entity and command that the Ask names, verbatim, as the node does. Returns false if the
 * Ask names no entity. */
static bool authorize_read_target(const Troupe__Timers__Ask *ask, struct pr_call *out)
{
	const char *slash = ask != NULL ? strchr(ask->entity, '/') : NULL;
	if (slash != NULL) {
		out->type = rt_bytes_of(ask->entity, (size_t)(slash - ask->entity));
		out->id = rt_bytes_str(slash + 1);
		out->name = rt_bytes_str(ask->command);
	}
	return slash != NULL;
}

static bool authorize_own_timers(const struct check *check)
{
	struct pr_call target = {.kind = TROUPE__KIND__KIND_EVENTS};
	Troupe__Timers__Ask *ask = authorize_parse(check->in, &troupe__timers__ask__descriptor);
	bool met = authorize_read_target(ask, &target) && !authorize_is_own_type(target.type)
			   ? authorize_application_entity(check, &target)
			   : authorize_verb(check, AC_MAY_TIMERS);
	troupe__timers__ask__free_unpacked(ask, NULL);
	return met;
}

/* A token may schedule only a command that it may send itself. A schedule without an entity passes
 * here, because the node rejects it. */
static bool authorize_new_schedule(const struct check *check)
{
	struct pr_call target = {.kind = TROUPE__KIND__KIND_COMMAND};
	Troupe__Timers__Ask *ask = authorize_parse(check->in, &troupe__timers__ask__descriptor);
	bool met =
		!authorize_read_target(ask, &target) ||
		(authorize_is_own_type(target.type) ? authorize_admin(check)
						    : authorize_application_entity(check, &target));
	troupe__timers__ask__free_unpacked(ask, NULL);
	return met;
}

static bool authorize_timers(const struct check *check)
{
	const struct pr_call *in = check->in;
	struct rt_bytes name = in->name;
	bool asks = in->kind == TROUPE__KIND__KIND_QUERY;
	bool orders = in->kind == TROUPE__KIND__KIND_COMMAND;
	if (!rt_bytes_is(in->id, AC_TIMERS_ALL)) {
		return (asks && rt_bytes_is(name, "Take")) ||
				       (orders && rt_bytes_is(name, "Report"))
			       ? authorize_verb(check, AC_MAY_EFFECTS)
			       : authorize_admin(check);
	}
	if (asks && rt_bytes_is(name, "Timers")) {
		return td_principal_has(check->principal->some, AC_MAY_TIMERS) ||
		       authorize_own_timers(check);
	}
	if (orders && rt_bytes_is(name, "Add")) {
		return authorize_verb(check, AC_MAY_TIMERS) && authorize_new_schedule(check);
	}
	bool known =
		asks ? rt_bytes_is(name, "Effects") || rt_bytes_is(name, "Schedules")
		     : orders && (rt_bytes_is(name, "Clear") || rt_bytes_is(name, "Retry") ||
					 rt_bytes_is(name, "Drop") || rt_bytes_is(name, "Pause") ||
					 rt_bytes_is(name, "Resume") || rt_bytes_is(name, "Run") ||
					 rt_bytes_is(name, "Remove"));
	return known ? authorize_verb(check, AC_MAY_TIMERS) : authorize_admin(check);
}

/* ---- consumers ---- */

/* A Join needs some `feed` permission for each of its types. The session then gets only the events
 * that these permissions cover. The node also rejects a payload that cannot be parsed here. */
static bool authorize_join(const struct check *check, bool is_process)
{
	Troupe__Consumers__Join *join =
		authorize_parse(check->in, &troupe__consumers__join__descriptor);
	if (join != NULL && is_process) {
		join->kind = TROUPE__CONSUMERS__KIND__KIND_PROCESS;
	}
	if (join != NULL && join->kind == TROUPE__CONSUMERS__KIND__KIND_OUTLET) {
		troupe__consumers__join__free_unpacked(join, NULL);
		return authorize_verb(check, AC_MAY_EFFECTS);
	}
	bool met =
		(!is_process &&
			(join == NULL || join->kind == TROUPE__CONSUMERS__KIND__KIND_PROJECTION)) ||
		authorize_process(check, true);
	for (size_t i = 0; met && join != NULL && i < join->n_types; i++) {
		const struct rt_bytes type = rt_bytes_str(join->types[i]);
		met = authorize_permission(check, AC_MAY_FEED, &type, 1);
	}
	troupe__consumers__join__free_unpacked(join, NULL);
	return met && authorize_verb(check, AC_MAY_FEED);
}

/* AC_RUNNER_WORKS is set if the token has `work` for all followed types. Such a token decides their
 * commands, so it can already do more harm than by taking their events. */
uint32_t td_authorize_runner(const struct td_principal *principal, const struct pr_call *in)
{
	Troupe__Consumers__Join *join = authorize_parse(in, &troupe__consumers__join__descriptor);
	if (join == NULL || join->kind != TROUPE__CONSUMERS__KIND__KIND_PROJECTION) {
		troupe__consumers__join__free_unpacked(join, NULL);
		return 0;
	}
	bool works = join->n_types > 0 || td_principal_has(principal->all, AC_MAY_WORK);
	for (size_t i = 0; works && i < join->n_types; i++) {
		const struct rt_bytes type = rt_bytes_str(join->types[i]);
		works = td_principal_covers(principal, AC_MAY_WORK, &type, 1);
	}
	troupe__consumers__join__free_unpacked(join, NULL);
	const bool is_named = td_principal_covers(principal, AC_MAY_PROJECTION, &in->id, 1);
	return (principal->permissions | 1) * (AC_RUNNER_FLAGS + 1) + works * AC_RUNNER_WORKS +
	       is_named * AC_RUNNER_IS_NAMED;
}

static bool authorize_consumer_command(const struct check *check)
{
	const struct pr_call *in = check->in;
	Troupe__Consumers__Ask *ask = authorize_parse(in, &troupe__consumers__ask__descriptor);
	const char *kind = ask != NULL ? ask->kind : "";
	if (rt_bytes_is(in->name, "Order")) {
		kind = "projection";
	} else if (rt_bytes_is(in->name, "Continue") || rt_bytes_is(in->name, "Start") ||
		   rt_bytes_is(in->name, AC_CONSUMERS_STORE_SKIP)) {
		kind = "process";
	}
	bool met = (strcmp(kind, "projection") == 0 || strcmp(kind, "outlet") == 0 ||
			   authorize_permission(check, AC_MAY_PROCESS, &in->id, 1)) &&
		   (strcmp(kind, "process") == 0 ||
			   authorize_permission(check, AC_MAY_PROJECTION, &in->id, 1));
	troupe__consumers__ask__free_unpacked(ask, NULL);
	return met;
}

static bool authorize_consumer_list(const struct check *check)
{
	const uint32_t some = check->principal->some;
	Troupe__Consumers__Ask *ask =
		authorize_parse(check->in, &troupe__consumers__ask__descriptor);
	const bool rereads = ask != NULL && strcmp(ask->verb, AC_CONSUMERS_REREAD) == 0;
	troupe__consumers__ask__free_unpacked(ask, NULL);
	return (!rereads || authorize_verb(check, AC_MAY_ERASE)) &&
	       (td_principal_has(some, AC_MAY_GATE) || td_principal_has(some, AC_MAY_PROCESS) ||
		       td_principal_has(some, AC_MAY_PROJECTION) ||
		       authorize_verb(check, AC_MAY_STATUS));
}

static bool authorize_consumers(const struct check *check)
{
	const struct pr_call *in = check->in;
	uint32_t some = check->principal->some;
	struct rt_bytes name = in->name;
	if (in->kind == TROUPE__KIND__KIND_COMMAND) {
		/* Adding an outlet needs `admin`, because an outlet can read any event, and sends
		 * it with the secrets of its destination. */
		return rt_bytes_is(name, "Add") ? authorize_admin(check)
						: authorize_consumer_command(check);
	}
	if (rt_bytes_is(name, "Join")) {
		return authorize_join(check, false);
	}
	/* These calls can reach only a session that the same token has opened. */
	if (rt_bytes_is(name, "Poll") || rt_bytes_is(name, "Report")) {
		return td_principal_has(some, AC_MAY_EFFECTS) || authorize_verb(check, AC_MAY_FEED);
	}
	if (rt_bytes_is(name, "Step") || rt_bytes_is(name, "Record")) {
		return authorize_verb(check, AC_MAY_FEED);
	}
	if (rt_bytes_is(name, "Wait")) {
		return td_principal_has(some, AC_MAY_COMMAND) || authorize_process(check, false);
	}
	return rt_bytes_is(name, "List") ? authorize_consumer_list(check) : authorize_admin(check);
}

/* ---- runs ---- */

/* An Open needs the same permissions as the Join that it contains. A relayed Open needs `admin`,
 * because only nodes relay for workers. */
static bool authorize_open(const struct check *check)
{
	Troupe__Runs__Open *open = authorize_parse(check->in, &troupe__runs__open__descriptor);
	if (open == NULL || open->relayed) {
		troupe__runs__open__free_unpacked(open, NULL);
		return authorize_admin(check);
	}
	const struct pr_call join = {.kind = TROUPE__KIND__KIND_QUERY,
		.id = rt_bytes_str(open->process),
		.name = rt_bytes_str("Join"),
		.payload = rt_bytes_of(open->join.data, open->join.len)};
	const bool met =
		authorize_join(&(struct check){check->principal, &join, check->missing}, true);
	troupe__runs__open__free_unpacked(open, NULL);
	return met;
}

bool td_authorize_all_runs(const struct td_principal *principal, const struct pr_call *in,
	char missing[AC_PERMISSION_TEXT])
{
	Troupe__Runs__Ask *ask = authorize_parse(in, &troupe__runs__ask__descriptor);
	const struct rt_bytes name =
		rt_bytes_str(ask != NULL && ask->process[0] != '\0' ? ask->process : "*");
	const bool met = authorize_permission(
		&(struct check){principal, in, missing}, AC_MAY_PROCESS, &name, 1);
	troupe__runs__ask__free_unpacked(ask, NULL);
	return met;
}

/* Lets a call about one entity's runs pass if the token has any permission of the needed kind. The
 * shard makes the exact check, because only the shard knows which entity it is. */
static bool authorize_runs_of_entity(const struct check *check)
{
	const struct pr_call *in = check->in;
	if (in->kind == TROUPE__KIND__KIND_COMMAND) {
		return rt_bytes_is(in->name, "Cancel") &&
		       td_principal_has(check->principal->some, AC_MAY_COMMAND);
	}
	Troupe__Runs__Ask *ask = authorize_parse(in, &troupe__runs__ask__descriptor);
	const bool met = ask != NULL &&
			 (ask->offset != 0 || (ask->type[0] != '\0' && ask->id[0] != '\0')) &&
			 td_principal_has(check->principal->some, AC_MAY_EVENTS);
	troupe__runs__ask__free_unpacked(ask, NULL);
	return met;
}

static bool authorize_runs(const struct check *check)
{
	const struct pr_call *in = check->in;
	if (td_runs_is_ask(in)) {
		return authorize_runs_of_entity(check) ||
		       td_authorize_all_runs(check->principal, in, check->missing);
	}
	if (td_runs_is_query(in, "Open")) {
		return authorize_open(check);
	}
	/* These calls can reach only a session that the same token has opened. admit_runs.c checks
	 * the commands in a Send. */
	return td_runs_is_query(in, "Poll") || td_runs_is_query(in, "Send")
		       ? authorize_verb(check, AC_MAY_FEED)
		       : authorize_admin(check);
}

/* ---- any entity ---- */

static bool authorize_catalog(const struct check *check, bool writes)
{
	if (writes) {
		return rt_bytes_is(check->in->name, "Drop") ? authorize_verb(check, AC_MAY_CLUSTER)
							    : authorize_admin(check);
	}
	return check->in->kind == TROUPE__KIND__KIND_QUERY ? authorize_verb(check, AC_MAY_STATUS)
							   : authorize_token(check);
}

/* Sweeps need `erase` for all entities, because an erasure affects all types, and any sweep's
 * report names their entities. */
static bool authorize_sweeps(const struct check *check)
{
	const struct rt_bytes all[] = {rt_bytes_str("*"), rt_bytes_str("*")};
	if (!rt_bytes_is(check->in->id, AC_SWEEPS_ALL)) {
		return authorize_admin(check);
	}
	return (rt_bytes_is(check->in->name, "Rules") &&
		       td_principal_has(check->principal->some, AC_MAY_STATUS)) ||
	       authorize_permission(check, AC_MAY_ERASE, all, 2);
}

static bool authorize_own_entity(const struct check *check)
{
	const struct pr_call *in = check->in;
	bool writes = in->kind == TROUPE__KIND__KIND_COMMAND;
	if (rt_bytes_is(in->type, SH_CLUSTER_TYPE)) {
		bool operates = !writes || rt_bytes_is(in->name, "Drain") ||
				rt_bytes_is(in->name, "Move") || rt_bytes_is(in->name, "Remove") ||
				rt_bytes_is(in->name, "Configure") ||
				rt_bytes_is(in->name, "Upgrade");
		return operates ? authorize_verb(check, AC_MAY_CLUSTER) : authorize_admin(check);
	}
	if (rt_bytes_is(in->type, AC_PROGRESS_TYPE)) {
		return authorize_process(check, writes);
	}
	if (ac_timers_is_call(in)) {
		return authorize_timers(check);
	}
	if (ac_consumers_is_call(in)) {
		return authorize_consumers(check);
	}
	if (ac_runs_is_call(in)) {
		return authorize_runs(check);
	}
	if (ac_sweeps_is_call(in)) {
		return authorize_sweeps(check);
	}
	if (sh_find_is_call(in)) {
		return authorize_search(check);
	}
	if (rt_bytes_is(in->type, AC_TOKENS_TYPE)) {
		return authorize_tokens(check, writes);
	}
	if (rt_bytes_is(in->type, AC_AUDIT_LOG_TYPE)) {
		return authorize_verb(check, writes ? AC_MAY_GATE : AC_MAY_AUDIT);
	}
	if (rt_bytes_is(in->type, AC_ERASURES_TYPE) && !writes) {
		const struct rt_bytes all[] = {rt_bytes_str("*"), rt_bytes_str("*")};
		return authorize_permission(check, AC_MAY_ERASE, all, 2);
	}
	if (sh_log_is_call(in) || rt_bytes_is(in->type, AC_BACKUPS_TYPE)) {
		return authorize_verb(check, AC_MAY_BACKUP);
	}
	return rt_bytes_is(in->type, AC_CATALOG_TYPE) ? authorize_catalog(check, writes)
						      : authorize_admin(check);
}

/* Each command of a transaction needs its own permission. The node rejects a transaction that
 * cannot be parsed here. */
static bool authorize_together(const struct check *check)
{
	const struct pr_call *in = check->in;
	struct pr_parts parts;
	struct rt_errinfo info;
	if (pr_parts_read(in->payload, 1, &parts, &info) != RT_OK) {
		return authorize_verb(check, AC_MAY_COMMAND);
	}
	bool met = !ac_positional_is_process_command(in) || authorize_process_id(check, in);
	for (uint32_t i = 0; met && i < parts.count; i++) {
		const struct pr_call part = pr_part_call(&parts.at[i]);
		met = authorize_is_own_type(part.type) ? authorize_admin(check)
						       : authorize_application_entity(check, &part);
	}
	return met;
}

static bool authorize_entity(const struct check *check)
{
	const struct pr_call *in = check->in;
	if (pr_together_is_call(in)) {
		return authorize_together(check);
	}
	if (!authorize_is_own_type(in->type)) {
		return authorize_application_entity(check, in);
	}
	if (ac_positional_is_process_command(in) && !authorize_process_id(check, in)) {
		return false;
	}
	return ac_copy_is_command(in->name) || ac_effect_is_command(in->name) ||
			       ac_delete_is_command(in->name)
		       ? authorize_admin(check)
		       : authorize_own_entity(check);
}

/* ---- other kinds ---- */

static bool authorize_cluster(const struct check *check)
{
	struct rt_bytes name = check->in->name;
	if (rt_bytes_is(name, "presence") || rt_bytes_is(name, "caller") ||
		rt_bytes_is(name, "authority")) {
		return true;
	}
	return rt_bytes_is(name, "status") || rt_bytes_is(name, "hash") ||
			       rt_bytes_is(name, "usage") || rt_bytes_is(name, "sweeps")
		       ? authorize_verb(check, AC_MAY_STATUS)
	       : rt_bytes_is(name, "scrub")   ? authorize_verb(check, AC_MAY_CLUSTER)
	       : rt_bytes_is(name, "enter")   ? authorize_verb(check, AC_MAY_JOIN)
	       : rt_bytes_is(name, "certify") ? authorize_verb(check, AC_MAY_GATE)
					      : authorize_admin(check);
}

static bool authorize_is_read_only(struct rt_bytes verb)
{
	return rt_bytes_is(verb, "list") || rt_bytes_is(verb, "status");
}

/* Listing entities needs the permission `events` for every id with the requested prefix. The node
 * rejects an invalid payload. */
static bool authorize_entities(const struct check *check)
{
	struct sh_entities_request request;
	struct rt_errinfo info = {0};
	char ids[PR_ID_MAX + 2];
	if (!td_principal_has(check->principal->some, AC_MAY_EVENTS) ||
		sh_entities_read(check->in->payload, &request, &info) != RT_OK) {
		return authorize_permission(check, AC_MAY_EVENTS, &check->in->type, 1);
	}
	(void)snprintf(ids, sizeof(ids), "%s*", request.prefix);
	const struct rt_bytes parts[] = {check->in->type, rt_bytes_str(ids)};
	return authorize_permission(check, AC_MAY_EVENTS, parts, 2);
}

/* The projection's name must be parsed here exactly as ac_projections_call parses it. */
static bool authorize_projection(const struct check *check)
{
	const struct pr_call *in = check->in;
	if (authorize_is_read_only(in->name)) {
		return td_principal_has(check->principal->some, AC_MAY_PROJECTION) ||
		       authorize_verb(check, AC_MAY_STATUS);
	}
	if (!td_principal_has(check->principal->some, AC_MAY_PROJECTION) &&
		in->payload.size > PR_PAYLOAD_MAX) {
		return authorize_verb(check, AC_MAY_PROJECTION);
	}
	json_t *args = json_loadb(
		(const char *)in->payload.data, in->payload.size, JSON_REJECT_DUPLICATES, NULL);
	const char *which = json_string_value(json_object_get(args, "projection"));
	const struct rt_bytes name = rt_bytes_str(which != NULL ? which : "*");
	bool met = authorize_permission(check, AC_MAY_PROJECTION, &name, 1);
	json_decref(args);
	return met;
}

/* A Hello needs the permission `work` for each type that it declares. The node also rejects a Hello
 * that cannot be parsed here. */
static bool authorize_types(const struct check *check, struct rt_bytes hello)
{
	struct rt_bytes type;
	struct rt_bytes name;
	bool met = true;
	while (met && pr_item_next(&hello, HELLO_TYPE, &type) == 1) {
		while (met && pr_item_next(&type, TYPE_NAME, &name) == 1) {
			met = authorize_permission(check, AC_MAY_WORK, &name, 1);
		}
	}
	return met;
}

static bool authorize_work(const struct check *check)
{
	const struct pr_call *in = check->in;
	if (!rt_bytes_is(in->name, "hello") ||
		!td_principal_has(check->principal->some, AC_MAY_WORK)) {
		return authorize_verb(check, AC_MAY_WORK);
	}
	struct rt_bytes packed = {0};
	struct rt_errinfo info = {0};
	bool met = !in->json ? authorize_types(check, in->payload)
			     : pr_json_parse(&troupe__work__hello__descriptor, in->payload, &packed,
				       &info) != RT_OK ||
				       authorize_types(check, packed);
	rt_bytes_free(packed);
	return met;
}

bool td_authorize_call(const struct td_principal *principal, const struct pr_call *in,
	char missing[AC_PERMISSION_TEXT])
{
	const struct check check = {principal, in, missing};
	switch (in->kind) {
	case TROUPE__KIND__KIND_COMMAND:
	case TROUPE__KIND__KIND_QUERY:
	case TROUPE__KIND__KIND_EVENTS:
	case TROUPE__KIND__KIND_STATE:
		return authorize_entity(&check);
	case TROUPE__KIND__KIND_FEED:
		return td_feed_filter_allows(principal, in->payload, missing);
	case TROUPE__KIND__KIND_TYPES:
		return authorize_token(&check);
	case TROUPE__KIND__KIND_STATUS:
		return authorize_verb(&check, AC_MAY_STATUS);
	case TROUPE__KIND__KIND_PING:
		return true;
	case TROUPE__KIND__KIND_CLUSTER:
		return authorize_cluster(&check);
	case TROUPE__KIND__KIND_PROJECTION:
		return authorize_projection(&check);
	case TROUPE__KIND__KIND_VIEW:
		return authorize_permission(
			&check, AC_MAY_VIEW, (const struct rt_bytes[]){in->type, in->name}, 2);
	case TROUPE__KIND__KIND_WORK:
		return authorize_work(&check);
	case TROUPE__KIND__KIND_ENTITIES:
		return authorize_entities(&check);
	default:
		return pr_kind_of(in->kind)->by == PR_BY_NOBODY || authorize_admin(&check);
	}
}

bool td_authorize_is_public(const struct pr_call *in)
{
	return in->kind == TROUPE__KIND__KIND_PING ||
	       (in->kind == TROUPE__KIND__KIND_CLUSTER && rt_bytes_is(in->name, "presence"));
}

/* Returns true for the first call of a copy, or the empty call with which an import begins each
 * type. Only these calls are audited; the others would flood the audit log. */
static bool authorize_begins_copy(const struct pr_call *in)
{
	return ac_import_is_command(in->name) ? in->payload.size == 0 && in->expected == 0
					      : ac_copy_is_command(in->name) && in->expected <= 1;
}

bool td_authorize_is_audited(const struct pr_call *in)
{
	switch (in->kind) {
	case TROUPE__KIND__KIND_COMMAND:
		return rt_bytes_is(in->type, SH_CLUSTER_TYPE) ||
		       rt_bytes_is(in->type, AC_CATALOG_TYPE) || ac_consumers_is_call(in) ||
		       (ac_timers_is_call(in) && !rt_bytes_is(in->name, "Report")) ||
		       ac_sweeps_is_call(in) || ac_runs_is_call(in) ||
		       ac_delete_is_command(in->name) || authorize_begins_copy(in) ||
		       (rt_bytes_is(in->type, AC_PROGRESS_TYPE) && rt_bytes_is(in->name, "Skip")) ||
		       (rt_bytes_is(in->type, AC_TOKENS_TYPE) && !rt_bytes_is(in->name, "Use"));
	case TROUPE__KIND__KIND_QUERY: /* only the query that begins a backup */
		return sh_log_is_call(in) && rt_bytes_is(in->id, SH_LOG_META) &&
		       rt_bytes_is(in->name, SH_LOG_END);
	case TROUPE__KIND__KIND_CLUSTER:
		return rt_bytes_is(in->name, "enter") || rt_bytes_is(in->name, "certify") ||
		       rt_bytes_is(in->name, "scrub");
	case TROUPE__KIND__KIND_PROJECTION:
		return !authorize_is_read_only(in->name) && !rt_bytes_is(in->name, "parked");
	default:
		return false;
	}
}
