/* authorize.c - checks the permission that a call's row in actors/call/operations.def names. The
 * rules here are those that depend on the call's content. */
#include <jansson.h>
#include <stdio.h>

#include "actors/call/operations.h"
#include "actors/catalog/registry.h"
#include "actors/consumer/process/positional.h"
#include "actors/system/consumer_table.h"
#include "actors/system/progress.h"
#include "cmd/trouped/auth/auth_core.h"
#include "persistence/key.h"
#include "proto/consumers.pb-c.h"
#include "proto/field.h"
#include "proto/runs.pb-c.h"
#include "proto/timers.pb-c.h"
#include "proto/together.h"
#include "proto/validate.h"
#include "proto/work.pb-c.h"
#include "runtime/base/assert.h"
#include "sharding/services/entities.h"

#define HELLO_TYPE 2u /* fields of work.proto */
#define TYPE_NAME  1u

#define SEARCH_SCOPE 1u /* field number of a search's `scopes` in find.proto */

/* One permission check of a call against a principal. */
struct check {
	const struct td_principal *principal;
	const struct pr_call *in;
	char *missing; /* receives the missing permission; may be NULL */
	enum ac_operation_id operation;
	enum ac_verb verb; /* the permission that operations.def names for the operation */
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

static bool authorize_anybody(const struct check *check)
{
	(void)check;
	return true;
}

static bool authorize_id(const struct check *check)
{
	return authorize_permission(check, check->verb, &check->in->id, 1);
}

static bool authorize_all(const struct check *check)
{
	const struct rt_bytes all[] = {rt_bytes_str("*"), rt_bytes_str("*")};
	return authorize_permission(check, check->verb, all, 2);
}

/* ---- entities ---- */

/* Returns true if a permission names the type "process" without a wildcard, and covers the call.
 * That type normally stores process managers' progress, but a module may have its own aggregate
 * with that name. */
static bool authorize_names_process(const struct check *check)
{
	const struct pr_call *in = check->in;
	const enum ac_verb verb = in->kind == TROUPE__KIND__KIND_COMMAND ? AC_MAY_COMMAND
				  : in->kind == TROUPE__KIND__KIND_QUERY ? AC_MAY_QUERY
									 : AC_MAY_EVENTS;
	for (uint32_t i = 0; i < check->principal->right_count; i++) {
		const struct ac_permission *right = &check->principal->rights[i];
		if (right->verb == verb && !right->parts[0].open &&
			rt_bytes_is(right->parts[0].text, AC_PROGRESS_TYPE) &&
			ac_pattern_covers(&right->parts[1], in->id) &&
			ac_pattern_covers(&right->parts[2], in->name)) {
			return true;
		}
	}
	return false;
}

static bool authorize_process(const struct check *check)
{
	return (td_principal_has(check->principal->all, AC_MAY_WORK) &&
		       check->operation != AC_OP_PROCESS_SKIP) ||
	       authorize_names_process(check) ||
	       authorize_permission(check, AC_MAY_PROCESS, &check->in->id, 1);
}

/* A search reads only the entities that its scopes (TYPE/ID patterns) match, so it needs the
 * permission `events` for each scope. A wildcard `*` in a scope is covered only by a `*` in a
 * permission. */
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

/* Returns the name of this node's process manager whose name has the hash `key`, or NULL. A process
 * manager's command ids begin with that hash. */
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

/* Returns true if the token may run the process manager whose command id the call uses; no other
 * token may use such an id. The id holds only a hash of the process manager's name. Unless the
 * process manager runs in this node, its name is therefore unknown, and any permission pattern with
 * a `*` counts as a match. */
static bool authorize_process_id(const struct check *check)
{
	const struct td_principal *principal = check->principal;
	uint32_t key = ps_get_u32(check->in->command_id.data);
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

/* Only an admin may send a built-in command to one of Troupe's own entities. */
static bool authorize_entity(const struct check *check)
{
	const struct pr_call *in = check->in;
	const struct rt_bytes parts[] = {in->type, in->id, in->name};
	if (check->operation > AC_OP_STATE && ac_type_is_internal(in->type)) {
		return authorize_admin(check);
	}
	return authorize_permission(check, check->verb, parts,
		check->verb == AC_MAY_EVENTS || check->verb == AC_MAY_ERASE ? 2 : 3);
}

/* A command that requests an effect also needs the permission `work`, because its sender decides
 * where the cluster's data and secrets go, as a worker does. */
static bool authorize_effect(const struct check *check)
{
	return authorize_entity(check) && authorize_verb(check, AC_MAY_WORK);
}

/* Checks a call that another one contains: a part of a transaction, or what a schedule sends. */
static bool authorize_inner(const struct check *check, const struct pr_call *in)
{
	const enum ac_operation_id operation = ac_operation_find(in);
	return ac_type_is_internal(in->type) || operation == AC_OP_TOGETHER
		       ? authorize_admin(check)
		       : td_authorize_call(check->principal, operation, in, check->missing);
}

/* Each command of a transaction needs its own permission. The node rejects a transaction that
 * cannot be parsed here. */
static bool authorize_together(const struct check *check)
{
	struct pr_parts parts;
	struct rt_errinfo info;
	if (pr_parts_read(check->in->payload, 1, &parts, &info) != RT_OK) {
		return authorize_verb(check, AC_MAY_COMMAND);
	}
	bool met = true;
	for (uint32_t i = 0; met && i < parts.count; i++) {
		const struct pr_call part = pr_part_call(&parts.at[i]);
		met = authorize_inner(check, &part);
	}
	return met;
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

/* Copies the entity and command name from a request about timers (an Ask) to *out, without
 * normalizing them, just as the node reads them. Returns false if the request names no entity. */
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

/* A token that may read an entity's events may list its timers. */
static bool authorize_timers(const struct check *check)
{
	struct pr_call target = {.kind = TROUPE__KIND__KIND_EVENTS};
	Troupe__Timers__Ask *ask = authorize_parse(check->in, &troupe__timers__ask__descriptor);
	bool met = authorize_read_target(ask, &target) && !ac_type_is_internal(target.type)
			   ? authorize_inner(check, &target)
			   : authorize_verb(check, AC_MAY_TIMERS);
	troupe__timers__ask__free_unpacked(ask, NULL);
	return met;
}

/* A token may schedule only a command that it may send itself. A schedule without an entity passes
 * here, because the node rejects it. */
static bool authorize_schedule(const struct check *check)
{
	if (!authorize_verb(check, AC_MAY_TIMERS)) {
		return false;
	}
	struct pr_call target = {.kind = TROUPE__KIND__KIND_COMMAND};
	Troupe__Timers__Ask *ask = authorize_parse(check->in, &troupe__timers__ask__descriptor);
	bool met = !authorize_read_target(ask, &target) || authorize_inner(check, &target);
	troupe__timers__ask__free_unpacked(ask, NULL);
	return met;
}

/* ---- consumers ---- */

/* A Join, which opens a consumer's session, needs some `feed` permission for each type that it
 * follows. The session then gets only the events that these permissions cover. The node also
 * rejects a payload that cannot be parsed here. */
static bool authorize_join(const struct check *check)
{
	const bool is_process = check->operation == AC_OP_RUNS_OPEN;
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
		authorize_process(check);
	/* A registered consumer holds up sweeps, so an end user's `feed` is not enough for one. */
	if (met && check->principal->jwt != NULL &&
		(check->principal->some & (1u << AC_MAY_WORK | 1u << AC_MAY_PROCESS)) == 0) {
		met = authorize_permission(check, AC_MAY_PROJECTION, &check->in->id, 1);
	}
	for (size_t i = 0; met && join != NULL && i < join->n_types; i++) {
		const struct rt_bytes type = rt_bytes_str(join->types[i]);
		met = authorize_permission(check, AC_MAY_FEED, &type, 1);
	}
	troupe__consumers__join__free_unpacked(join, NULL);
	return met && authorize_verb(check, AC_MAY_FEED);
}

/* Describes the token of a worker that joins as a projection: returns a hash of its permissions,
 * with AC_RUNNER_* flags in the low bits, or 0 for any other call. AC_RUNNER_WORKS is set if the
 * token has the permission `work` for all types that the projection follows. Such a token decides
 * those types' commands, so letting it consume their events grants it no new power. */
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

/* Needs the permission `process` or `projection`, by the kind of consumer that the payload names.
 * If it names none, both are needed. */
static bool authorize_consumer(const struct check *check)
{
	const struct pr_call *in = check->in;
	Troupe__Consumers__Ask *ask = authorize_parse(in, &troupe__consumers__ask__descriptor);
	const char *kind = ask != NULL ? ask->kind : "";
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

/* ---- runs ---- */

/* An Open, which starts a worker's session for sagas' runs, needs the same permissions as the Join
 * request that it contains. A relayed Open needs `admin`, because only nodes relay for workers. */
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
	struct check inner = *check;
	inner.in = &join;
	const bool met = authorize_join(&inner);
	troupe__runs__open__free_unpacked(open, NULL);
	return met;
}

bool td_authorize_all_runs(const struct td_principal *principal, const struct pr_call *in,
	char missing[AC_PERMISSION_TEXT])
{
	Troupe__Runs__Ask *ask = authorize_parse(in, &troupe__runs__ask__descriptor);
	const struct rt_bytes name =
		rt_bytes_str(ask != NULL && ask->process[0] != '\0' ? ask->process : "*");
	const bool met =
		authorize_permission(&(struct check){.principal = principal, .missing = missing},
			AC_MAY_PROCESS, &name, 1);
	troupe__runs__ask__free_unpacked(ask, NULL);
	return met;
}

/* A query about one entity's saga runs passes with any permission `events`, as cancelling a run
 * does with any `command`. The shard makes the exact check, because only it knows which entity a
 * run belongs to. */
static bool authorize_runs(const struct check *check)
{
	const struct pr_call *in = check->in;
	Troupe__Runs__Ask *ask = authorize_parse(in, &troupe__runs__ask__descriptor);
	const bool is_of_entity =
		ask != NULL && in->kind == TROUPE__KIND__KIND_QUERY &&
		(ask->offset != 0 || (ask->type[0] != '\0' && ask->id[0] != '\0'));
	troupe__runs__ask__free_unpacked(ask, NULL);
	return (is_of_entity && td_principal_has(check->principal->some, AC_MAY_EVENTS)) ||
	       td_authorize_all_runs(check->principal, in, check->missing);
}

/* ---- other kinds ---- */

static bool authorize_feed(const struct check *check)
{
	return td_feed_filter_allows(check->principal, check->in->payload, check->missing);
}

static bool authorize_view(const struct check *check)
{
	const struct rt_bytes parts[] = {check->in->type, check->in->name};
	return authorize_permission(check, AC_MAY_VIEW, parts, 2);
}

/* Listing entities needs the permission `events` for every id with the requested prefix. If the
 * payload is invalid, only the type is checked here, and the node rejects the call later. */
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

/* A worker's Hello needs the permission `work` for each type that it declares. The node also
 * rejects a Hello that cannot be parsed here. */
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

static bool authorize_hello(const struct check *check)
{
	const struct pr_call *in = check->in;
	if (!td_principal_has(check->principal->some, AC_MAY_WORK)) {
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

/* ---- the column `permission` ---- */

#define PUBLIC           .rule = authorize_anybody, .is_public = true
#define INVITED          .rule = authorize_anybody
#define TOKEN            .rule = authorize_token
#define ADMIN            .rule = authorize_admin
#define MAY(word)        .verb = AC_MAY_##word, .other_verbs = 0
#define RULE(word, name) .rule = authorize_##name, .verb = AC_MAY_##word, .other_verbs = 0
#define OR(word)         | 1u << AC_MAY_##word

static const struct {
	bool (*rule)(const struct check *check); /* NULL for MAY */
	enum ac_verb verb;
	/* a bit for each verb, such as `work`; any permission with one of them allows the call
	 * too */
	uint32_t other_verbs;
	bool is_public;
} permissions[AC_OPERATIONS] = {
#define ROW(id, kinds, type, name, server, feature, flags, permission) {permission},
#include "actors/call/operations.def"
};

bool td_authorize_call(const struct td_principal *principal, enum ac_operation_id operation,
	const struct pr_call *in, char missing[AC_PERMISSION_TEXT])
{
	struct check check = {principal, in, NULL, operation, permissions[operation].verb};
	check.missing = missing;
	if (in->command_id.data != NULL && ac_positional_is_process_command(in) &&
		!authorize_process_id(&check)) {
		return false;
	}
	if ((ac_operations[operation].flags & AC_OP_IS_TO_ALL) != 0 &&
		!rt_bytes_is(in->id, "all")) {
		return authorize_admin(&check);
	}
	return (principal->some & permissions[operation].other_verbs) != 0 ||
	       (permissions[operation].rule != NULL ? permissions[operation].rule(&check)
						    : authorize_verb(&check, check.verb));
}

bool td_authorize_is_public(enum ac_operation_id operation)
{
	return permissions[operation].is_public;
}
