/* Which right a call needs. What is not named here needs the role admin, so a new kind of call, a new
 * question to the cluster or a new entity of Troupe's own is shut until somebody opens it. */
#include <jansson.h>
#include <stdio.h>

#include "actors/contract/catalog.h"
#include "actors/contract/consumer_table.h"
#include "actors/contract/copy.h"
#include "actors/contract/progress.h"
#include "actors/contract/registry.h"
#include "actors/contract/timer_calls.h"
#include "actors/process/positional.h"
#include "cmd/trouped/auth/auth_core.h"
#include "persistence/key.h"
#include "proto/call_kinds.h"
#include "proto/consumers.pb-c.h"
#include "proto/field.h"
#include "proto/guard.h"
#include "proto/timers.pb-c.h"
#include "proto/work.pb-c.h"
#include "runtime/base/assert.h"
#include "sharding/cluster/cluster.h"
#include "sharding/find/find.h"
#include "sharding/region/log_calls.h"

#define HELLO_TYPE 2u /* fields of work.proto */
#define TYPE_NAME  1u

#define SEARCH_SCOPE 1u /* of find.proto */

#define need_is(bytes, word) rt_bytes_equal(bytes, rt_bytes_of(word, sizeof(word) - 1))

/* One question to a holder. */
struct asking {
	const struct td_holder *holder;
	const struct pr_call *in;
	char *lacks; /* NULL: nobody wants to know */
};

bool td_holder_covers(const struct td_holder *holder, enum ac_verb verb,
	const struct rt_bytes *parts, uint32_t count)
{
	bool covers = td_holder_has(holder->all, verb);
	for (uint32_t i = 0; !covers && i < holder->right_count; i++) {
		const struct ac_right *right = &holder->rights[i];
		covers = right->verb == verb;
		for (uint32_t k = 0; covers && k < count; k++) {
			covers = ac_pattern_covers(&right->parts[k], parts[k]);
		}
	}
	return covers;
}

static bool need_right(const struct asking *asking, enum ac_verb verb, const struct rt_bytes *parts,
	uint32_t count)
{
	if (td_holder_covers(asking->holder, verb, parts, count)) {
		return true;
	}
	if (asking->lacks != NULL) {
		struct ac_right right = {.verb = verb};
		for (uint32_t i = 0; i < AC_RIGHT_PARTS; i++) {
			right.parts[i].open = i >= count;
			if (i < count) {
				right.parts[i].text = parts[i];
			}
		}
		ac_right_print(&right, asking->lacks);
	}
	return false;
}

/* Any right with that verb. */
static bool need_verb(const struct asking *asking, enum ac_verb verb)
{
	return need_right(asking, verb, NULL, 0);
}

static bool need_admin(const struct asking *asking)
{
	if (asking->lacks != NULL) {
		(void)snprintf(asking->lacks, AC_RIGHT_TEXT, "admin");
	}
	return asking->holder->all == (1u << AC_VERBS) - 1;
}

/* Any token but an invitation. */
static bool need_token(const struct asking *asking)
{
	return asking->holder->some != 1u << AC_MAY_JOIN || need_verb(asking, AC_MAY_STATUS);
}

/* ---- entities ---- */

static enum ac_verb need_verb_of(const struct pr_call *in)
{
	return in->kind == TROUPE__KIND__KIND_COMMAND ? AC_MAY_COMMAND
	       : in->kind == TROUPE__KIND__KIND_QUERY ? AC_MAY_QUERY
						      : AC_MAY_EVENTS;
}

/* No `*` stands for these. */
static bool need_is_own_type(struct rt_bytes type)
{
	return type.size > 0 &&
	       (need_is(type, SH_CLUSTER_TYPE) || need_is(type, AC_PROGRESS_TYPE) ||
		       type.data[0] == '$' || memchr(type.data, '.', type.size) != NULL);
}

/* A module may have an aggregate of that name. */
static bool need_names_process(const struct asking *asking)
{
	const struct pr_call *in = asking->in;
	for (uint32_t i = 0; i < asking->holder->right_count; i++) {
		const struct ac_right *right = &asking->holder->rights[i];
		if (right->verb == need_verb_of(in) && !right->parts[0].open &&
			need_is(right->parts[0].text, AC_PROGRESS_TYPE) &&
			ac_pattern_covers(&right->parts[1], in->id) &&
			ac_pattern_covers(&right->parts[2], in->name)) {
			return true;
		}
	}
	return false;
}

static bool need_of_process(const struct asking *asking, bool writes)
{
	const struct td_holder *holder = asking->holder;
	return (!writes && td_holder_has(holder->some, AC_MAY_STATUS)) ||
	       (td_holder_has(holder->all, AC_MAY_WORK) && !need_is(asking->in->name, "Skip")) ||
	       need_names_process(asking) || need_right(asking, AC_MAY_PROCESS, &asking->in->id, 1);
}

static bool need_of_tokens(const struct asking *asking, bool writes)
{
	struct rt_bytes name = asking->in->name;
	if (!writes) {
		return td_holder_has(asking->holder->some, AC_MAY_GATE) ||
		       need_verb(asking, AC_MAY_TOKENS);
	}
	return need_is(name, "Add") || need_is(name, "Revoke") ? need_verb(asking, AC_MAY_TOKENS)
	       : need_is(name, "Use")                          ? need_verb(asking, AC_MAY_GATE)
							       : need_admin(asking);
}

/* A search looks at its scopes and no further. A * in one is covered by that of a right only. */
static bool need_of_search(const struct asking *asking)
{
	struct rt_bytes search = asking->in->payload;
	struct rt_bytes scope;
	bool met = true;
	int got = 0;
	while (met && (got = pr_item_next(&search, SEARCH_SCOPE, &scope)) == 1) {
		const uint8_t *slash = scope.size == 0 ? NULL : memchr(scope.data, '/', scope.size);
		if (slash == NULL) {
			return need_admin(asking);
		}
		size_t size = (size_t)(slash - scope.data);
		const struct rt_bytes parts[] = {rt_bytes_of(scope.data, size),
			rt_bytes_of(slash + 1, scope.size - size - 1)};
		met = need_right(asking, AC_MAY_EVENTS, parts, 2);
	}
	return met && (got == 0 ? need_verb(asking, AC_MAY_EVENTS) : need_admin(asking));
}

/* The process manager in this node whose command ids hold the key, or NULL. */
static const char *need_process_in_node(const struct ac_registry *registry, uint32_t key)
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

/* The names of process managers that the right lets its token run; NULL: none. */
static const struct ac_pattern *need_process_pattern(const struct ac_right *right)
{
	bool names_progress = right->verb == AC_MAY_COMMAND && !right->parts[0].open &&
			      need_is(right->parts[0].text, AC_PROGRESS_TYPE);
	return right->verb == AC_MAY_PROCESS ? &right->parts[0]
	       : names_progress              ? &right->parts[1]
					     : NULL;
}

/* A process manager's command ids are for tokens that may run it. An id holds only a hash of the
 * name, so a pattern with a `*` covers every process manager that is not in this node. */
static bool need_of_process_id(const struct asking *asking, const struct pr_call *in)
{
	const struct td_holder *holder = asking->holder;
	uint32_t key = ps_get_u32(in->command_id.data);
	const char *name = need_process_in_node(holder->guard->options.registry, key);
	bool runs = name == NULL && td_holder_has(holder->all, AC_MAY_WORK);
	for (uint32_t i = 0; !runs && i < holder->right_count; i++) {
		const struct ac_pattern *pattern = need_process_pattern(&holder->rights[i]);
		runs = pattern != NULL &&
		       (name != NULL ? ac_pattern_covers(pattern, rt_bytes_str(name))
				     : pattern->open || ac_process_key_of(pattern->text) == key);
	}
	if (!runs && asking->lacks != NULL) {
		(void)snprintf(
			asking->lacks, AC_RIGHT_TEXT, "process %s", name != NULL ? name : "*");
	}
	return runs;
}

/* Of an application's entity. Who may have it make a request decides where the cluster's data and
 * secrets go, as a worker does. */
static bool need_of_business(const struct asking *asking, const struct pr_call *in)
{
	const struct rt_bytes parts[] = {in->type, in->id, in->name};
	enum ac_verb verb = need_verb_of(in);
	if (ac_copy_is_command(in->name)) {
		return need_admin(asking);
	}
	if (in->command_id.data != NULL && ac_positional_is_order(in) &&
		!need_of_process_id(asking, in)) {
		return false;
	}
	return need_right(asking, verb, parts, verb == AC_MAY_EVENTS ? 2 : 3) &&
	       (verb != AC_MAY_COMMAND || !ac_effect_is_command(in->name) ||
		       need_verb(asking, AC_MAY_WORK));
}

/* ---- timers, schedules and effects ---- */

/* As the node reads it; NULL: the node refuses it too. */
static void *need_read(const struct pr_call *in, const ProtobufCMessageDescriptor *message)
{
	struct rt_bytes parsed = {0};
	struct rt_errinfo info = {0};
	rt_err err = in->json ? pr_json_parse(message, in->payload, &parsed, &info) : RT_OK;
	struct rt_bytes packed = in->json ? parsed : in->payload;
	RT_ASSERT(err != RT_E_NOMEM);
	void *ask = err == RT_OK && pr_guard_check(message, packed, NULL) == RT_OK
			    ? RT_MUST(pr_guard_unpack(message, NULL, packed))
			    : NULL;
	rt_bytes_free(parsed);
	return ask;
}

/* The entity and command that it names, letter by letter as the node takes them. False: none. */
static bool need_read_target(const Troupe__Timers__Ask *ask, struct pr_call *out)
{
	const char *slash = ask != NULL ? strchr(ask->entity, '/') : NULL;
	if (slash != NULL) {
		out->type = rt_bytes_of(ask->entity, (size_t)(slash - ask->entity));
		out->id = rt_bytes_str(slash + 1);
		out->name = rt_bytes_str(ask->command);
	}
	return slash != NULL;
}

static bool need_of_own_timers(const struct asking *asking)
{
	struct pr_call target = {.kind = TROUPE__KIND__KIND_EVENTS};
	Troupe__Timers__Ask *ask = need_read(asking->in, &troupe__timers__ask__descriptor);
	bool met = need_read_target(ask, &target) && !need_is_own_type(target.type)
			   ? need_of_business(asking, &target)
			   : need_verb(asking, AC_MAY_TIMERS);
	troupe__timers__ask__free_unpacked(ask, NULL);
	return met;
}

/* A schedule sends nothing that its maker may not send. One without an entity the node refuses. */
static bool need_of_new_schedule(const struct asking *asking)
{
	struct pr_call target = {.kind = TROUPE__KIND__KIND_COMMAND};
	Troupe__Timers__Ask *ask = need_read(asking->in, &troupe__timers__ask__descriptor);
	bool met = !need_read_target(ask, &target) ||
		   (need_is_own_type(target.type) ? need_admin(asking)
						  : need_of_business(asking, &target));
	troupe__timers__ask__free_unpacked(ask, NULL);
	return met;
}

static bool need_of_timers(const struct asking *asking)
{
	const struct pr_call *in = asking->in;
	struct rt_bytes name = in->name;
	bool asks = in->kind == TROUPE__KIND__KIND_QUERY;
	bool orders = in->kind == TROUPE__KIND__KIND_COMMAND;
	if (!need_is(in->id, AC_TIMERS_ALL)) {
		return (asks && need_is(name, "Take")) || (orders && need_is(name, "Report"))
			       ? need_verb(asking, AC_MAY_EFFECTS)
			       : need_admin(asking);
	}
	if (asks && need_is(name, "Timers")) {
		return td_holder_has(asking->holder->some, AC_MAY_TIMERS) ||
		       need_of_own_timers(asking);
	}
	if (orders && need_is(name, "Add")) {
		return need_verb(asking, AC_MAY_TIMERS) && need_of_new_schedule(asking);
	}
	bool known = asks ? need_is(name, "Effects") || need_is(name, "Schedules")
			  : orders && (need_is(name, "Clear") || need_is(name, "Retry") ||
					      need_is(name, "Drop") || need_is(name, "Pause") ||
					      need_is(name, "Resume") || need_is(name, "Run") ||
					      need_is(name, "Remove"));
	return known ? need_verb(asking, AC_MAY_TIMERS) : need_admin(asking);
}

/* ---- consumers ---- */

/* Some feed right for each type; the session then gets only the events that these rights cover. A
 * payload that cannot be read here is rejected by the node too. */
static bool need_of_join(const struct asking *asking)
{
	Troupe__Consumers__Join *join = need_read(asking->in, &troupe__consumers__join__descriptor);
	bool met = join == NULL || join->kind == TROUPE__CONSUMERS__KIND__KIND_PROJECTION ||
		   need_of_process(asking, true);
	for (size_t i = 0; met && join != NULL && i < join->n_types; i++) {
		const struct rt_bytes type = rt_bytes_str(join->types[i]);
		met = need_right(asking, AC_MAY_FEED, &type, 1);
	}
	troupe__consumers__join__free_unpacked(join, NULL);
	return met && need_verb(asking, AC_MAY_FEED);
}

static bool need_of_consumer_command(const struct asking *asking)
{
	const struct pr_call *in = asking->in;
	Troupe__Consumers__Ask *ask = need_read(in, &troupe__consumers__ask__descriptor);
	const char *kind = ask != NULL ? ask->kind : "";
	if (need_is(in->name, "Order") || need_is(in->name, "Continue")) {
		kind = need_is(in->name, "Order") ? "projection" : "process";
	}
	bool met =
		(strcmp(kind, "projection") == 0 ||
			need_right(asking, AC_MAY_PROCESS, &in->id, 1)) &&
		(strcmp(kind, "process") == 0 || need_right(asking, AC_MAY_PROJECTION, &in->id, 1));
	troupe__consumers__ask__free_unpacked(ask, NULL);
	return met;
}

static bool need_of_consumers(const struct asking *asking)
{
	const struct pr_call *in = asking->in;
	uint32_t some = asking->holder->some;
	struct rt_bytes name = in->name;
	if (in->kind == TROUPE__KIND__KIND_COMMAND) {
		return need_of_consumer_command(asking);
	}
	if (need_is(name, "Join")) {
		return need_of_join(asking);
	}
	/* These reach only a session that the same token has opened. */
	if (need_is(name, "Poll") || need_is(name, "Report") || need_is(name, "Step") ||
		need_is(name, "Record")) {
		return need_verb(asking, AC_MAY_FEED);
	}
	if (need_is(name, "Wait")) {
		return td_holder_has(some, AC_MAY_COMMAND) || need_of_process(asking, false);
	}
	if (need_is(name, "List")) {
		return td_holder_has(some, AC_MAY_GATE) || td_holder_has(some, AC_MAY_PROCESS) ||
		       td_holder_has(some, AC_MAY_PROJECTION) || need_verb(asking, AC_MAY_STATUS);
	}
	return need_admin(asking);
}

/* ---- any entity ---- */

static bool need_of_catalog(const struct asking *asking, bool writes)
{
	if (writes) {
		return need_is(asking->in->name, "Drop") ? need_verb(asking, AC_MAY_CLUSTER)
							 : need_admin(asking);
	}
	return asking->in->kind == TROUPE__KIND__KIND_QUERY ? need_verb(asking, AC_MAY_STATUS)
							    : need_token(asking);
}

static bool need_of_own_entity(const struct asking *asking)
{
	const struct pr_call *in = asking->in;
	bool writes = in->kind == TROUPE__KIND__KIND_COMMAND;
	if (need_is(in->type, SH_CLUSTER_TYPE)) {
		bool operates = !writes || need_is(in->name, "Drain") ||
				need_is(in->name, "Move") || need_is(in->name, "Remove") ||
				need_is(in->name, "Configure") || need_is(in->name, "Upgrade");
		return operates ? need_verb(asking, AC_MAY_CLUSTER) : need_admin(asking);
	}
	if (need_is(in->type, AC_PROGRESS_TYPE)) {
		return need_of_process(asking, writes);
	}
	if (ac_timers_is_call(in)) {
		return need_of_timers(asking);
	}
	if (ac_consumers_is_call(in)) {
		return need_of_consumers(asking);
	}
	if (sh_find_is_call(in)) {
		return need_of_search(asking);
	}
	if (need_is(in->type, AC_TOKENS_TYPE)) {
		return need_of_tokens(asking, writes);
	}
	if (need_is(in->type, AC_TRAIL_TYPE)) {
		return need_verb(asking, writes ? AC_MAY_GATE : AC_MAY_AUDIT);
	}
	if (sh_log_is_call(in) || need_is(in->type, AC_BACKUPS_TYPE)) {
		return need_verb(asking, AC_MAY_BACKUP);
	}
	return need_is(in->type, AC_CATALOG_TYPE) ? need_of_catalog(asking, writes)
						  : need_admin(asking);
}

static bool need_of_entity(const struct asking *asking)
{
	const struct pr_call *in = asking->in;
	if (!need_is_own_type(in->type)) {
		return need_of_business(asking, in);
	}
	if (ac_positional_is_order(in) && !need_of_process_id(asking, in)) {
		return false;
	}
	return ac_copy_is_command(in->name) || ac_effect_is_command(in->name)
		       ? need_admin(asking)
		       : need_of_own_entity(asking);
}

/* ---- other kinds ---- */

static bool need_of_cluster(const struct asking *asking)
{
	struct rt_bytes name = asking->in->name;
	if (need_is(name, "presence") || need_is(name, "caller") || need_is(name, "authority")) {
		return true;
	}
	return need_is(name, "status") || need_is(name, "hash") ? need_verb(asking, AC_MAY_STATUS)
	       : need_is(name, "enter")                         ? need_verb(asking, AC_MAY_JOIN)
	       : need_is(name, "certify")                       ? need_verb(asking, AC_MAY_GATE)
								: need_admin(asking);
}

static bool need_only_looks(struct rt_bytes verb)
{
	return need_is(verb, "list") || need_is(verb, "status");
}

/* Its name is read as ac_projections_call reads it. */
static bool need_of_projection(const struct asking *asking)
{
	const struct pr_call *in = asking->in;
	if (need_only_looks(in->name)) {
		return td_holder_has(asking->holder->some, AC_MAY_PROJECTION) ||
		       need_verb(asking, AC_MAY_STATUS);
	}
	if (!td_holder_has(asking->holder->some, AC_MAY_PROJECTION) &&
		in->payload.size > PR_PAYLOAD_MAX) {
		return need_verb(asking, AC_MAY_PROJECTION);
	}
	json_t *args = json_loadb(
		(const char *)in->payload.data, in->payload.size, JSON_REJECT_DUPLICATES, NULL);
	const char *which = json_string_value(json_object_get(args, "projection"));
	const struct rt_bytes name = rt_bytes_str(which != NULL ? which : "*");
	bool met = need_right(asking, AC_MAY_PROJECTION, &name, 1);
	json_decref(args);
	return met;
}

/* What cannot be read here the node refuses too. */
static bool need_of_types(const struct asking *asking, struct rt_bytes hello)
{
	struct rt_bytes type;
	struct rt_bytes name;
	bool met = true;
	while (met && pr_item_next(&hello, HELLO_TYPE, &type) == 1) {
		while (met && pr_item_next(&type, TYPE_NAME, &name) == 1) {
			met = need_right(asking, AC_MAY_WORK, &name, 1);
		}
	}
	return met;
}

static bool need_of_work(const struct asking *asking)
{
	const struct pr_call *in = asking->in;
	if (!need_is(in->name, "hello") || !td_holder_has(asking->holder->some, AC_MAY_WORK)) {
		return need_verb(asking, AC_MAY_WORK);
	}
	struct rt_bytes packed = {0};
	struct rt_errinfo info = {0};
	bool met = !in->json ? need_of_types(asking, in->payload)
			     : pr_json_parse(&troupe__work__hello__descriptor, in->payload, &packed,
				       &info) != RT_OK ||
				       need_of_types(asking, packed);
	rt_bytes_free(packed);
	return met;
}

bool td_need_met(
	const struct td_holder *holder, const struct pr_call *in, char lacks[AC_RIGHT_TEXT])
{
	const struct asking asking = {holder, in, lacks};
	switch (in->kind) {
	case TROUPE__KIND__KIND_COMMAND:
	case TROUPE__KIND__KIND_QUERY:
	case TROUPE__KIND__KIND_EVENTS:
	case TROUPE__KIND__KIND_STATE:
		return need_of_entity(&asking);
	case TROUPE__KIND__KIND_FEED:
		return td_sieve_allows(holder, in->payload, lacks);
	case TROUPE__KIND__KIND_TYPES:
		return need_token(&asking);
	case TROUPE__KIND__KIND_STATUS:
		return need_verb(&asking, AC_MAY_STATUS);
	case TROUPE__KIND__KIND_PING:
		return true;
	case TROUPE__KIND__KIND_CLUSTER:
		return need_of_cluster(&asking);
	case TROUPE__KIND__KIND_PROJECTION:
		return need_of_projection(&asking);
	case TROUPE__KIND__KIND_VIEW:
		return need_right(
			&asking, AC_MAY_VIEW, (const struct rt_bytes[]){in->type, in->name}, 2);
	case TROUPE__KIND__KIND_WORK:
		return need_of_work(&asking);
	default:
		return pr_kind_of(in->kind)->by == PR_BY_NOBODY || need_admin(&asking);
	}
}

bool td_need_none(const struct pr_call *in)
{
	return in->kind == TROUPE__KIND__KIND_PING ||
	       (in->kind == TROUPE__KIND__KIND_CLUSTER && need_is(in->name, "presence"));
}

bool td_need_is_audited(const struct pr_call *in)
{
	switch (in->kind) {
	case TROUPE__KIND__KIND_COMMAND:
		return need_is(in->type, SH_CLUSTER_TYPE) || need_is(in->type, AC_CATALOG_TYPE) ||
		       ac_consumers_is_call(in) ||
		       (ac_timers_is_call(in) && !need_is(in->name, "Report")) ||
		       (ac_copy_is_command(in->name) && in->expected <= 1) ||
		       (need_is(in->type, AC_PROGRESS_TYPE) && need_is(in->name, "Skip")) ||
		       (need_is(in->type, AC_TOKENS_TYPE) && !need_is(in->name, "Use"));
	case TROUPE__KIND__KIND_QUERY: /* a backup begins with it */
		return sh_log_is_call(in) && need_is(in->id, SH_LOG_META) &&
		       need_is(in->name, SH_LOG_END);
	case TROUPE__KIND__KIND_CLUSTER:
		return need_is(in->name, "enter") || need_is(in->name, "certify");
	case TROUPE__KIND__KIND_PROJECTION:
		return !need_only_looks(in->name) && !need_is(in->name, "parked");
	default:
		return false;
	}
}
