/*
 * redact_status.c - removes user data from the responses that describe a node: its status, and the
 * lists of projections, consumers and releases. Error texts quote entity ids, payloads, URLs and
 * passwords, and the permission `status` covers none of these.
 *
 * Redaction fails closed. Numbers and booleans pass. A string passes only if its key is listed
 * here, or if the caller has the permission for the section that contains it. So a field, section
 * or kind of alert that is added elsewhere stays hidden until it is listed in this file.
 */
#include <jansson.h>

#include "actors/system/consumer_table.h"
#include "cmd/text.h"
#include "cmd/trouped/auth/auth_core.h"
#include "proto/consumers.pb-c.h"
#include "proto/inlets.pb-c.h"
#include "proto/status_fields.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/search.h"

#define HIDDEN    "(hidden)"
#define DEPTH_MAX 16u

/* Keys whose strings are always shown, because they come from Troupe, from settings or from the
 * declarations of programs. */
static const char *const plain_keys[] = {PR_FIELD(name), PR_FIELD(state), PR_FIELD(kind),
	PR_FIELD(version), PR_FIELD(commit), PR_FIELD(cluster), PR_FIELD(roles), PR_FIELD(instance),
	PR_FIELD(commandsAt), PR_FIELD(fingerprint), PR_FIELD(expiring), PR_FIELD(renewalError),
	PR_FIELD(runsIn), "type", PR_FIELD(types), PR_FIELD(tag), PR_FIELD(position),
	PR_FIELD(stoppedAt), "stopped_at", PR_FIELD(haltedAt), PR_FIELD(label), PR_FIELD(code),
	PR_FIELD(worker), "source", PR_FIELD(off), PR_FIELD(fullest), PR_FIELD(otherCluster), NULL};
/* The only keys whose strings are always shown in a status section marked `strict`. In such a
 * section even the value of "name" is user data. */
static const char *const strict_keys[] = {
	PR_FIELD(state), PR_FIELD(verdict), PR_FIELD(breaker), NULL};

struct section {
	const char *key;
	enum ac_verb verb;
	bool by_name; /* an element is shown only if the permission covers its "name" */
	bool strict;
};

/* The permission that a caller needs to see each section of the status. To see the strings outside
 * these sections, it needs the permission `cluster`. */
static const struct section sections[] = {
	{PR_FIELD(timers), AC_MAY_TIMERS, false, true},
	{PR_FIELD(effects), AC_MAY_TIMERS, false, true},
	{PR_FIELD(quarantined), AC_MAY_EVENTS, false, true},
	{PR_FIELD(together), AC_MAY_EVENTS, false, true},
	{PR_FIELD(tokens), AC_MAY_TOKENS, false, true},
	{PR_FIELD(processes), AC_MAY_PROCESS, true, false},
	{PR_FIELD(projections), AC_MAY_PROJECTION, true, false},
	/* In this section, a process manager's entry needs the permission `process`, not
	 * `projection`. */
	{PR_FIELD(consumers), AC_MAY_PROJECTION, true, false},
	{PR_FIELD(inlets), AC_MAY_INLET, true, false},
	{PR_FIELD(workerTypes), AC_MAY_EVENTS, true, false},
	/* the section that `troupe release list` shows */
	{PR_FIELD(types), AC_MAY_EVENTS, true, false},
};

/* For each kind of alert: the permission that its sentence needs, and the summary that other
 * callers get instead. A kind without a summary contains no user data, and is always shown. */
static const struct {
	const char *kind, *summary;
	enum ac_verb verb;
} alerts[] = {
	{"histories_diverged", NULL, AC_MAY_STATUS},
	{"majority_lost", NULL, AC_MAY_STATUS},
	{"disk_full", NULL, AC_MAY_STATUS},
	{"data_damaged", "Stored data or a message between nodes is damaged", AC_MAY_CLUSTER},
	{"node_down", NULL, AC_MAY_STATUS},
	{"redundancy_low", NULL, AC_MAY_STATUS},
	{"node_slow", NULL, AC_MAY_STATUS},
	{"overloaded", NULL, AC_MAY_STATUS},
	{"worker_missing", NULL, AC_MAY_STATUS},
	{"sweep_stuck", "A sweep is stalled, or has left data that is due to go", AC_MAY_ERASE},
	{"scrub_overdue", NULL, AC_MAY_STATUS},
	{"certificate_ending", NULL, AC_MAY_STATUS},
	{"clock_off", NULL, AC_MAY_STATUS},
	{"versions_differ", NULL, AC_MAY_STATUS},
	{"catalog_filling", NULL, AC_MAY_STATUS},
	{"backup_stalled", NULL, AC_MAY_STATUS},
	{"workers_saturated", NULL, AC_MAY_STATUS},
	{"calls_unserved", "Calls wait or fail, since no connected worker can read them",
		AC_MAY_EVENTS},
	{"states_differ", "A state in a worker has differed from a replay of its events",
		AC_MAY_EVENTS},
	{"process_stopped", "A process manager has stopped or is stalled", AC_MAY_PROCESS},
	{"projection_stuck", "A projection has stopped, is stalled or lacks events",
		AC_MAY_PROJECTION},
	{"outlet_stuck", "An outlet has stopped, is stalled or has no node", AC_MAY_PROJECTION},
	{"inlet_stuck", "An inlet takes no messages, or has parked some", AC_MAY_INLET},
	{"quarantined", "An entity is quarantined", AC_MAY_EVENTS},
	{"entities_locked", "Entities are locked by transactions that wait for another shard",
		AC_MAY_EVENTS},
	{"timers_stuck", "Timers or schedules fail or are late", AC_MAY_TIMERS},
	{"effects_unsent", "Effects are due and are not sent", AC_MAY_TIMERS},
	{"effects_parked", "Effects have failed for good and are parked", AC_MAY_TIMERS},
	{"issuer_unreachable", "A node cannot get the keys of an OpenID provider", AC_MAY_TOKENS},
	{"token_expiring", "A token expires soon, or has expired", AC_MAY_TOKENS},
};

/* Returns true if the principal has the permission `verb` for `name`, or for everything if `name`
 * is NULL. Operators have to know which entity, worker or token needs repair, so here the
 * permission `cluster` implies the permissions `events` and `tokens`. */
static bool redact_may_see(
	const struct td_principal *principal, enum ac_verb verb, const char *name)
{
	const struct rt_bytes parts[] = {
		rt_bytes_str(name != NULL ? name : "*"), rt_bytes_str("*")};
	if ((verb == AC_MAY_EVENTS || verb == AC_MAY_TOKENS) &&
		td_principal_has(principal->some, AC_MAY_CLUSTER)) {
		return true;
	}
	if (verb == AC_MAY_EVENTS && name != NULL &&
		td_principal_covers(principal, AC_MAY_WORK, parts, 1)) {
		return true;
	}
	return name == NULL
		       ? td_principal_has(principal->all, verb)
		       : td_principal_covers(principal, verb, parts, verb == AC_MAY_EVENTS ? 2 : 1);
}

static bool redact_may_see_consumer(
	const struct td_principal *principal, const char *kind, const char *name)
{
	return redact_may_see(
		principal, strcmp(kind, "process") == 0 ? AC_MAY_PROCESS : AC_MAY_PROJECTION, name);
}

/* ---- JSON ---- */

struct walk {
	const struct td_principal *principal;
	const struct section *section; /* NULL outside any section */
	bool permitted;
	uint32_t depth;
};

static struct walk redact_enter(struct walk walk, const char *key, const json_t *value)
{
	for (size_t i = 0; walk.section == NULL && i < sizeof(sections) / sizeof(sections[0]);
		i++) {
		if (strcmp(key, sections[i].key) == 0) {
			const char *name =
				sections[i].by_name ? cmd_text_of(value, PR_FIELD(name)) : NULL;
			walk.section = &sections[i];
			walk.permitted =
				strcmp(key, PR_FIELD(consumers)) == 0
					? redact_may_see_consumer(walk.principal,
						  cmd_text_of(value, PR_FIELD(kind)), name)
					: redact_may_see(walk.principal, sections[i].verb, name);
		}
	}
	return walk;
}

/* Redacts a value in place. The elements of an array count as values of the array's key. */
/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX bounds it */
static void redact_value(struct walk walk, const char *key, json_t *value)
{
	const char *inner_key;
	json_t *inner;
	size_t i;
	if (++walk.depth > DEPTH_MAX) {
		(void)json_array_clear(value);
		(void)json_object_clear(value);
	}
	json_array_foreach(value, i, inner)
	{
		redact_value(walk, key, inner);
	}
	if (json_is_array(value)) {
		return;
	}
	walk = redact_enter(walk, key, value);
	json_object_foreach(value, inner_key, inner)
	{
		/* The top-level "why" and the store's "id" are not redacted: the node writes them
		 * itself, although these keys hold user data elsewhere. */
		bool own =
			(walk.depth == 1 && strcmp(inner_key, PR_FIELD(why)) == 0 &&
				walk.section == NULL) ||
			(strcmp(key, PR_FIELD(store)) == 0 && strcmp(inner_key, PR_FIELD(id)) == 0);
		if (!own) {
			redact_value(walk, inner_key, inner);
		}
	}
	bool strict = walk.section != NULL && walk.section->strict;
	if (json_string_length(value) > 0 && !walk.permitted &&
		!rt_search_list(strict ? strict_keys : plain_keys, key)) {
		int failed = json_string_set(value, HIDDEN);
		RT_ASSERT(failed == 0);
	}
}

/* Returns the alert's text, or only a summary if the principal lacks the permission for the
 * details. The caller owns the result. */
static json_t *redact_sentence(const struct td_principal *principal, json_t *alert)
{
	const char *kind = cmd_text_of(alert, PR_FIELD(kind)), *summary = kind;
	enum ac_verb verb = AC_MAY_CLUSTER;
	for (size_t i = 0; i < sizeof(alerts) / sizeof(alerts[0]); i++) {
		if (strcmp(kind, alerts[i].kind) == 0) {
			summary = alerts[i].summary;
			verb = alerts[i].verb;
		}
	}
	if (summary == NULL || redact_may_see(principal, verb, NULL)) {
		return json_string(cmd_text_of(alert, PR_FIELD(text)));
	}
	return json_sprintf(
		"%s; for details, use a token with the preset operate: troupe status", summary);
}

/* Rebuilds "attention" and "troubles" from the redacted alerts, without duplicate sentences. */
static void redact_alerts(const struct td_principal *principal, const json_t *given, json_t *status)
{
	json_t *attention = RT_MUST(json_array()), *troubles = RT_MUST(json_array()), *alert;
	json_t *said = RT_MUST(json_object());
	size_t i;
	json_array_foreach(given, i, alert)
	{
		json_t *sentence = RT_MUST(redact_sentence(principal, alert));
		if (json_object_get(said, json_string_value(sentence)) == NULL) {
			(void)json_object_set_new(said, json_string_value(sentence), json_true());
			(void)json_array_append(attention, sentence);
			(void)json_array_append_new(
				troubles, json_pack("{s:s,s:O}", PR_FIELD(kind),
						  cmd_text_of(alert, PR_FIELD(kind)),
						  PR_FIELD(text), sentence));
		}
		json_decref(sentence);
	}
	json_decref(said);
	(void)json_object_set_new(status, PR_FIELD(attention), attention);
	(void)json_object_set_new(status, PR_FIELD(troubles), troubles);
}

/* Appends the redacted form of a JSON text, or {} if the text is not JSON. */
static void redact_json(
	const struct td_principal *principal, struct rt_bytes text, struct pr_buffer *out)
{
	json_t *root = json_loadb((const char *)text.data, text.size, JSON_ALLOW_NUL, NULL);
	json_t *given = json_deep_copy(json_object_get(root, PR_FIELD(troubles)));
	redact_value((struct walk){.principal = principal,
			     .permitted = td_principal_has(principal->some, AC_MAY_CLUSTER)},
		json_object_get(root, PR_FIELD(name)) != NULL
			? PR_FIELD(projections) /* one projection */
			: "",
		root);
	if (given != NULL) {
		redact_alerts(principal, given, root);
	}
	char *printed = json_dumps(root, JSON_COMPACT | JSON_REAL_PRECISION(15));
	pr_buffer_str(out, printed != NULL ? printed : "{}");
	free(printed);
	json_decref(given);
	json_decref(root);
}

/* ---- protobuf ---- */

/* Blanks each string field of a consumer, unless its name is in plain_keys, the list of fields that
 * every caller may see. The nested messages about the consumer's workers (`owners`) need no
 * blanking, since all their string fields are in that list. */
static void redact_consumer(ProtobufCMessage *consumer)
{
	const ProtobufCMessageDescriptor *type = consumer->descriptor;
	for (const ProtobufCFieldDescriptor *field = type->fields;
		field < type->fields + type->n_fields; field++) {
		if (field->type != PROTOBUF_C_TYPE_STRING ||
			rt_search_list(plain_keys, field->name)) {
			continue;
		}
		void *place = (char *)consumer + field->offset;
		bool repeated = field->label == PROTOBUF_C_LABEL_REPEATED;
		char **texts = repeated ? *(char ***)place : place;
		size_t count =
			repeated ? *(size_t *)(void *)((char *)consumer + field->quantifier_offset)
				 : 1;
		for (size_t i = 0; i < count; i++) {
			if (texts[i][0] != '\0') {
				texts[i][0] = '\0';
			}
		}
	}
}

static void redact_listing(const struct td_principal *principal, struct ac_call *call)
{
	Troupe__Consumers__Listing *listing = pr_validate_unpack(
		&troupe__consumers__listing__descriptor, NULL, call->out.payload);
	if (listing == NULL) {
		ac_call_fail(
			call, TROUPE__CODE__CODE_INTERNAL, "cannot decode the list of consumers");
		call->out.payload = (struct rt_bytes){0};
		return;
	}
	for (size_t i = 0; i < listing->n_consumers; i++) {
		Troupe__Consumers__Consumer *consumer = listing->consumers[i];
		if (!redact_may_see_consumer(principal, consumer->kind, consumer->name)) {
			redact_consumer(&consumer->base);
		}
	}
	ac_call_reply(call, &listing->base);
	troupe__consumers__listing__free_unpacked(listing, NULL);
}

static void redact_inlets(const struct td_principal *principal, struct ac_call *call)
{
	Troupe__Inlets__Listing *listing = pr_validate_unpack_large(
		&troupe__inlets__listing__descriptor, NULL, call->out.payload);
	if (listing == NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_INTERNAL, "cannot decode the list of inlets");
		call->out.payload = (struct rt_bytes){0};
		return;
	}
	for (size_t i = 0; i < listing->n_inlets; i++) {
		Troupe__Inlets__Status *one = listing->inlets[i];
		if (one->inlet != NULL && !redact_may_see(principal, AC_MAY_INLET, one->name)) {
			redact_consumer(&one->inlet->base);
			memset(one->error, 0, strlen(one->error));
		}
	}
	ac_call_reply(call, &listing->base);
	troupe__inlets__listing__free_unpacked(listing, NULL);
}

/* ---- calls ---- */

static bool redact_is_admin(const struct td_principal *principal)
{
	return principal == NULL || principal->all == (1u << AC_VERBS) - 1;
}

bool td_redact_applies(const struct td_principal *principal, const struct ac_call *call)
{
	/* A node without the write role (permission `gate`) gets the full list of consumers. It
	 * caches the list, and redacts it for its own callers. */
	const uint8_t operation = call->operation;
	return !redact_is_admin(principal) &&
	       (operation == AC_OP_PROJECTION_LIST || operation == AC_OP_PROJECTION_STATUS ||
		       operation == AC_OP_CATALOG_RELEASES || operation == AC_OP_INLETS_LIST ||
		       (operation == AC_OP_CONSUMERS_LIST &&
			       !td_principal_has(principal->some, AC_MAY_GATE)));
}

void td_redact_answer(const struct td_principal *principal, struct ac_call *call)
{
	struct pr_buffer text = {0};
	if (call->out.code != TROUPE__CODE__CODE_OK || !td_redact_applies(principal, call)) {
		return;
	}
	if (call->operation == AC_OP_CONSUMERS_LIST && !call->in.json) {
		redact_listing(principal, call);
		return;
	}
	if (call->operation == AC_OP_INLETS_LIST && !call->in.json) {
		redact_inlets(principal, call);
		return;
	}
	redact_json(principal, call->out.payload, &text);
	RT_ASSERT(!text.failed);
	ac_call_payload_take(call, (uint8_t *)text.data, text.size);
}

void td_auth_redact_status(const struct td_caller *caller, struct pr_buffer *status)
{
	if (!redact_is_admin(caller->principal) && !status->failed) {
		struct pr_buffer redacted = {0};
		redact_json(caller->principal, rt_bytes_of(status->data, status->size), &redacted);
		pr_buffer_clear(status);
		*status = redacted;
	}
}

bool td_auth_may_see_process(const struct td_caller *caller, const char *name)
{
	return caller->principal == NULL || redact_may_see(caller->principal, AC_MAY_PROCESS, name);
}
