/* audit.c - queues entries for the audit log until the cluster has stored them. Anyone can cause
 * denials, so these are written once a second, deduplicated, and limited by a budget: in the long
 * run they add at most four entries a second. Unauthenticated clients have a separate budget, so
 * they cannot crowd out the denials of valid tokens. */
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

#include "actors/call/sweep_calls.h"
#include "actors/system/progress.h"
#include "cmd/trouped/auth/auth_core.h"
#include "proto/consumers.pb-c.h"
#include "proto/inlets.pb-c.h"
#include "proto/runs.pb-c.h"
#include "proto/timers.pb-c.h"
#include "proto/utf8.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "sharding/cluster/cluster.h"
#include "sharding/region/log_calls.h"

#define REFUSALS_MS  1000u
/* most denials that one queue accepts in a burst; this budget refills by one each second */
#define BUDGET_MAX   1000u
#define WAITING_MAX  100u /* the most denials that one queue holds */
#define DONE_MAX     4096u
#define DETAIL_TEXT  1024u
#define OUTCOME_TEXT 512u

/* ---- the text of entries ---- */

void td_audit_sanitize(struct rt_bytes text, char *out, size_t capacity)
{
	const size_t prefix = sizeof(PR_TOKEN_PREFIX) - 1;
	size_t at = 0;
	while (text.size > 0 && at + prefix + 4 < capacity) {
		size_t size = pr_token_length(text);
		if (size > 0) {
			at += (size_t)snprintf(out + at, capacity - at, PR_TOKEN_PREFIX "...");
		} else if ((size = pr_utf8_length(text)) == 0 || text.data[0] < ' ' ||
			   text.data[0] == 0x7f) {
			out[at++] = '?';
			size = 1;
		} else {
			memcpy(out + at, text.data, size);
			at += size;
		}
		text = rt_bytes_of(text.data + size, text.size - size);
	}
	out[at] = '\0';
}

static void audit_what(const struct pr_call *in, char out[TD_WHAT_TEXT])
{
	const ProtobufCEnumValue *kind =
		protobuf_c_enum_descriptor_get_value(&troupe__kind__descriptor, (int)in->kind);
	const struct rt_bytes parts[] = {in->type, in->id, in->name};
	static const size_t most[] = {48, 144, 80};
	size_t at = 0;
	for (const char *sign = kind != NULL ? kind->name + strlen("KIND_") : "CALL"; *sign != '\0';
		sign++) {
		out[at++] = (char)(*sign | 0x20);
	}
	out[at] = '\0';
	for (size_t i = 0; i < 3; i++) {
		if (parts[i].size > 0) {
			out[at++] = i == 1 ? '/' : ' ';
			td_audit_sanitize(parts[i], out + at, most[i]);
			at += strlen(out + at);
		}
	}
}

static void audit_outcome(const struct pr_answer *answer, char out[OUTCOME_TEXT])
{
	const ProtobufCEnumValue *code =
		protobuf_c_enum_descriptor_get_value(&troupe__code__descriptor, (int)answer->code);
	size_t at = 0;
	for (const char *sign = code != NULL ? code->name + strlen("CODE_") : "FAILED";
		*sign != '\0'; sign++) {
		out[at++] = (char)(*sign == '_' ? ' ' : *sign | 0x20);
	}
	at += (size_t)snprintf(
		out + at, OUTCOME_TEXT - at, "%s", answer->error.size > 0 ? ": " : "");
	td_audit_sanitize(answer->error, out + at, OUTCOME_TEXT - at);
}

static const ProtobufCMessageDescriptor *audit_message_of(const struct ac_call *call)
{
	const struct pr_call *in = &call->in;
	const struct troupe_aggregate *all[] = {
		&ac_tokens_aggregate, &sh_cluster_aggregate, &ac_progress_aggregate};
	for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
		for (const struct troupe_command_type *command = all[i]->commands;
			command->name != NULL; command++) {
			if (rt_bytes_is(in->type, all[i]->name) &&
				rt_bytes_is(in->name, command->name)) {
				return command->message;
			}
		}
	}
	const enum ac_server server = ac_call_server(call);
	return call->operation == AC_OP_DELETE            ? &troupe__sweeps__delete__descriptor
	       : call->operation == AC_OP_SWEEPS_KEEP     ? &troupe__sweeps__rule__descriptor
	       : call->operation == AC_OP_SWEEPS_CONCLUDE ? &troupe__sweeps__outcome__descriptor
	       : server == AC_BY_SWEEPS                   ? &troupe__sweeps__start__descriptor
	       : server == AC_BY_INLETS                   ? &troupe__inlets__ask__descriptor
	       : server == AC_BY_TIMERS                   ? &troupe__timers__ask__descriptor
	       : server == AC_BY_CONSUMERS                ? &troupe__consumers__ask__descriptor
	       : server == AC_BY_RUNS && call->operation <= AC_OP_RUNS_CONTINUE
		       ? &troupe__runs__ask__descriptor
		       : NULL;
}

/* Removes the fields with default values, because an operator's command about timers or consumers
 * sets only a few fields. */
static void audit_drop_defaults(struct pr_buffer *text)
{
	json_t *fields = json_loadb(text->data, text->size, 0, NULL), *value;
	const char *name;
	void *next;
	json_object_foreach_safe(fields, next, name, value)
	{
		if (!json_is_true(value) && json_string_length(value) == 0 &&
			json_integer_value(value) == 0) {
			(void)json_object_del(fields, name);
		}
	}
	char *shorter = json_dumps(fields, JSON_COMPACT);
	if (shorter != NULL) {
		text->size = 0;
		pr_buffer_str(text, shorter);
	}
	free(shorter);
	json_decref(fields);
}

/* Describes an erasure or redaction. The audit log must not keep the ids of erased subjects, so the
 * entry has only a prefix of each id's SHA-256. It omits the values of a redaction too. */
static void audit_put_rewrite(const struct pr_call *in, struct pr_buffer *text)
{
	struct rt_bytes packed = {0};
	Troupe__Sweeps__Start *start = NULL;
	if (!in->json || pr_json_parse(&troupe__sweeps__start__descriptor, in->payload, &packed,
				 NULL) == RT_OK) {
		start = pr_validate_unpack_large(
			&troupe__sweeps__start__descriptor, NULL, in->json ? packed : in->payload);
	}
	rt_bytes_free(packed);
	if (start == NULL) {
		return;
	}
	pr_buffer_printf(text, "%s%.200s:", start->dry_run ? "dry run: " : "", start->why);
	if (start->redaction != NULL) {
		pr_buffer_printf(text, " %.32s/%.200s event %" PRIu64, start->redaction->type,
			start->redaction->id, start->redaction->seq);
	}
	for (size_t i = 0; i < start->n_subjects && text->size < DETAIL_TEXT; i++) {
		uint8_t hash[PR_TOKEN_HASH_BYTES];
		pr_sha256(rt_bytes_str(start->subjects[i]), hash);
		if (i == 0) {
			pr_buffer_printf(text, " %zu subjects, SHA-256", start->n_subjects);
		}
		for (size_t k = 0; k < 8; k++) {
			pr_buffer_printf(text, k == 0 ? " %02x" : "%02x", hash[k]);
		}
	}
	troupe__sweeps__start__free_unpacked(start, NULL);
}

/* Writes the arguments of an operator's command. Omits the arguments of a joining node, which
 * contain its key. For a new token, writes the response instead, which lacks the token's hash. */
static void audit_detail(const struct ac_call *call, char out[DETAIL_TEXT])
{
	const struct pr_call *in = &call->in;
	const ProtobufCMessageDescriptor *message = audit_message_of(call);
	bool adds = message == &troupe__access__add__descriptor;
	struct rt_bytes said = adds ? call->out.payload : in->payload;
	struct pr_buffer text = {0};
	struct rt_errinfo info = {0};
	if (call->operation == AC_OP_SWEEPS_REWRITE) {
		audit_put_rewrite(in, &text);
		said = rt_bytes_of(text.data, text.size);
	} else if (in->kind == TROUPE__KIND__KIND_CLUSTER ||
		   message == &troupe__cluster__join__descriptor ||
		   message == &troupe__cluster__found__descriptor ||
		   (message == NULL && in->kind == TROUPE__KIND__KIND_COMMAND)) {
		said = (struct rt_bytes){0};
	} else if (message != NULL && !in->json && said.size > 0) {
		bool printed = pr_json_print(adds ? &troupe__access__token__descriptor : message,
				       said, &text, &info) == RT_OK;
		const enum ac_server server = ac_call_server(call);
		if (printed && (server == AC_BY_TIMERS || server == AC_BY_CONSUMERS ||
				       server == AC_BY_RUNS || server == AC_BY_INLETS)) {
			audit_drop_defaults(&text);
		}
		said = rt_bytes_of(text.data, printed ? text.size : 0);
	}
	td_audit_sanitize(said, out, DETAIL_TEXT);
	pr_buffer_clear(&text);
}

/* ---- the queues ---- */

struct note {
	const char *token, *from, *what, *detail, *outcome;
};

static void audit_queue_add(struct td_auth *auth, struct td_audit_queue *entries,
	const struct note *note, uint32_t times)
{
	Troupe__Access__Entry *entry = RT_MUST(malloc(sizeof(*entry)));
	troupe__access__entry__init(entry);
	entry->token = RT_MUST(strdup(note->token));
	entry->from = RT_MUST(strdup(note->from));
	entry->node = RT_MUST(strdup(auth->options.node));
	entry->what = RT_MUST(strdup(note->what));
	entry->detail = RT_MUST(strdup(note->detail));
	entry->outcome = RT_MUST(strdup(note->outcome));
	entry->times = times;
	entry->at_ms = rt_clock_wall_ms();
	RT_ARRAY_GROW(entries->all, entries->cap,
		entries->count + 1); /* NOLINT(bugprone-sizeof-expression) */
	entries->all[entries->count++] = entry;
}

/* Frees the oldest `count` entries. */
static void audit_queue_drop(struct td_audit_queue *entries, size_t count)
{
	for (size_t i = 0; i < entries->count; i++) {
		if (i < count) {
			troupe__access__entry__free_unpacked(entries->all[i], NULL);
		} else {
			entries->all[i - count] = entries->all[i];
		}
	}
	entries->count -= count;
}

static bool audit_queue_repeat(struct td_audit_queue *entries, const struct note *note)
{
	for (size_t i = entries->count; i-- > 0;) {
		Troupe__Access__Entry *entry = entries->all[i];
		if (strcmp(entry->what, note->what) == 0 && strcmp(entry->from, note->from) == 0 &&
			strcmp(entry->token, note->token) == 0 &&
			strcmp(entry->outcome, note->outcome) == 0) {
			entry->times += entry->times < UINT32_MAX;
			return true;
		}
	}
	return false;
}

void td_auth_audit_denial(struct td_auth *auth, const struct td_caller *caller, const char *what,
	const struct pr_answer *refusal)
{
	char from[64], said[TD_WHAT_TEXT], outcome[OUTCOME_TEXT];
	if (auth == NULL || (refusal->code != TROUPE__CODE__CODE_UNAUTHENTICATED &&
				    refusal->code != TROUPE__CODE__CODE_FORBIDDEN)) {
		return;
	}
	td_caller_address(caller, from, sizeof(from));
	td_audit_sanitize(rt_bytes_str(what), said, sizeof(said));
	audit_outcome(refusal, outcome);
	const struct note note = {
		caller->principal != NULL ? td_caller_name(caller) : "", from, said, "", outcome};
	struct td_audit_queue *entries =
		&auth->entries[caller->principal != NULL ? TD_AUDIT_DENIED : TD_AUDIT_ANONYMOUS];
	uv_mutex_lock(&auth->thread.lock);
	bool repeats = audit_queue_repeat(entries, &note);
	if (!repeats && entries->spent < BUDGET_MAX && entries->count < WAITING_MAX) {
		entries->spent++;
		audit_queue_add(auth, entries, &note, 1);
	} else if (!repeats) {
		entries->left_out += entries->left_out < UINT32_MAX;
	}
	if (!auth->active) {
		auth->active = true;
		uv_cond_signal(&auth->thread.wake);
	}
	uv_mutex_unlock(&auth->thread.lock);
}

void td_auth_audit_denied_call(struct td_auth *auth, const struct td_caller *caller,
	const struct pr_call *in, const struct pr_answer *refusal)
{
	char what[TD_WHAT_TEXT];
	audit_what(in, what);
	td_auth_audit_denial(auth, caller, what, refusal);
}

/* Returns true if the call reports an incomplete erasure or redaction. */
static bool audit_is_incomplete(const struct ac_call *call)
{
	const struct pr_call *in = &call->in;
	Troupe__Sweeps__Outcome *outcome =
		call->operation == AC_OP_SWEEPS_CONCLUDE && !in->json
			? pr_validate_unpack(
				  &troupe__sweeps__outcome__descriptor, NULL, in->payload)
			: NULL;
	const bool is = outcome != NULL && outcome->n_left + outcome->unnamed > 0;
	troupe__sweeps__outcome__free_unpacked(outcome, NULL);
	return is;
}

/* A copy, an import and a backup each consist of many calls. Only the first is audited, because the
 * others would flood the audit log. An import begins each type with an empty call, and a backup
 * marks its later calls. */
bool td_audit_applies(const struct ac_call *call)
{
	const struct pr_call *in = &call->in;
	switch (call->operation) {
	case AC_OP_COPY:
		return in->expected <= 1;
	case AC_OP_IMPORT:
	case AC_OP_IMPORT_REACT:
		return in->payload.size == 0 && in->expected == 0;
	case AC_OP_RETRACT:
		return in->expected == 0;
	case AC_OP_LOG_END:
		return rt_bytes_is(in->id, SH_LOG_META) && !rt_bytes_is(in->payload, SH_LOG_AGAIN);
	default:
		return ac_call_has(call, AC_OP_IS_AUDITED);
	}
}

/* The entry also goes to the node's own log at once, in case the cluster accepts no writes now, or
 * this node dies before the entry is stored. */
void td_audit_operation(
	struct td_auth *auth, const struct td_caller *caller, const struct ac_call *call)
{
	char from[64], what[TD_WHAT_TEXT], detail[DETAIL_TEXT], outcome[OUTCOME_TEXT];
	/* An end user who cancels a run of their own is no administrator. Such entries would have no
	 * budget, and no erasure would reach them. */
	if (call->operation == AC_OP_RUNS_CANCEL && td_caller_subject(caller) != NULL &&
		!td_principal_has(caller->principal->some, AC_MAY_PROCESS)) {
		td_auth_audit_denied_call(auth, caller, &call->in, &call->out);
		return;
	}
	if (call->out.repeated && call->out.code == TROUPE__CODE__CODE_OK) {
		(void)snprintf(outcome, sizeof(outcome), "ok: a repeat");
	} else if (call->out.code == TROUPE__CODE__CODE_OK &&
		   call->operation == AC_OP_SWEEPS_REWRITE) {
		(void)snprintf(outcome, sizeof(outcome), "begun");
	} else if (call->out.code == TROUPE__CODE__CODE_OK && audit_is_incomplete(call)) {
		(void)snprintf(outcome, sizeof(outcome), "not complete");
	} else {
		audit_outcome(&call->out, outcome);
	}
	td_caller_address(caller, from, sizeof(from));
	audit_what(&call->in, what);
	audit_detail(call, detail);
	const char *name = td_caller_subject(caller) != NULL ? td_caller_subject(caller)
							     : td_caller_name(caller);
	const struct note note = {name != NULL ? name : "", from, what, detail, outcome};
	struct td_audit_queue *entries = &auth->entries[TD_AUDIT_OPERATIONS];
	rt_log(RT_LOG_INFO, "audit", "%s from %s: %s %s: %s", note.token, from, what, detail,
		outcome);
	uv_mutex_lock(&auth->thread.lock);
	if (entries->count < DONE_MAX) {
		audit_queue_add(auth, entries, &note, 1);
	} else {
		entries->left_out++;
	}
	auth->active = true;
	uv_cond_signal(&auth->thread.wake);
	uv_mutex_unlock(&auth->thread.lock);
}

/* ---- writing ---- */

static void audit_count_the_rest(struct td_auth *auth, int sort)
{
	static const char *const words[TD_AUDIT_QUEUES] = {
		[TD_AUDIT_ANONYMOUS] = "other calls without a known token",
		[TD_AUDIT_DENIED] = "other calls with a token",
		[TD_AUDIT_OPERATIONS] = "other commands of operators, which the node's log has"};
	struct td_audit_queue *entries = &auth->entries[sort];
	if (entries->left_out > 0) {
		audit_queue_add(auth, entries,
			&(struct note){"", "", words[sort], "", "too many to name each"},
			entries->left_out);
		entries->left_out = 0;
	}
}

static int audit_compare(const void *one, const void *other)
{
	uint64_t a = (*(Troupe__Access__Entry *const *)one)->at_ms;
	uint64_t b = (*(Troupe__Access__Entry *const *)other)->at_ms;
	return (a > b) - (a < b);
}

/* Packs the queued entries into one Note, the command that appends to the audit log. Queued denials
 * are sent along with any entry about an operator's command, so that the log has them in order. */
static void audit_gather(struct td_auth *auth, uint64_t now_ms)
{
	Troupe__Access__Entry *refused[2 * (WAITING_MAX + 1)];
	Troupe__Access__Note note = TROUPE__ACCESS__NOTE__INIT;
	struct td_audit_queue *done = &auth->entries[TD_AUDIT_OPERATIONS];
	uint64_t seconds = (now_ms - auth->refusals_ms) / REFUSALS_MS;
	if (seconds == 0 && done->count == 0 && !auth->thread.stopping) {
		return;
	}
	auth->refusals_ms += seconds * REFUSALS_MS;
	for (int sort = 0; sort < TD_AUDIT_QUEUES; sort++) {
		struct td_audit_queue *entries = &auth->entries[sort];
		audit_count_the_rest(auth, sort);
		entries->spent -= (uint32_t)(seconds < entries->spent ? seconds : entries->spent);
		for (size_t i = 0; sort != TD_AUDIT_OPERATIONS && i < entries->count; i++) {
			refused[note.n_refused++] = entries->all[i];
		}
	}
	qsort(refused, note.n_refused, sizeof(void *), audit_compare);
	note.refused = refused;
	note.done = done->all;
	note.n_done = done->count < AC_AUDIT_NOTE_ENTRIES_MAX - note.n_refused
			      ? done->count
			      : AC_AUDIT_NOTE_ENTRIES_MAX - note.n_refused;
	/* Halve the number of audit entries until the Note command fits into one payload. */
	while (note.n_done > 1 && troupe__access__note__get_packed_size(&note) > PR_PAYLOAD_MAX) {
		note.n_done /= 2;
	}
	if (note.n_refused + note.n_done > 0) {
		td_internal_call_load(&auth->audit_write, &note.base);
	}
	for (int sort = 0; sort < TD_AUDIT_QUEUES; sort++) {
		audit_queue_drop(&auth->entries[sort],
			sort == TD_AUDIT_OPERATIONS ? note.n_done : auth->entries[sort].count);
	}
}

bool td_audit_tick(struct td_auth *auth, uint64_t now_ms)
{
	struct td_internal_call *internal = &auth->audit_write;
	if (!td_internal_call_is_due(internal, now_ms) && internal->payload.data == NULL) {
		audit_gather(auth, now_ms);
	}
	if (td_internal_call_is_due(internal, now_ms)) {
		td_internal_call_send(internal, TROUPE__KIND__KIND_COMMAND, AC_AUDIT_LOG_TYPE,
			AC_AUDIT_LOG_ID, "Note");
	}
	return internal->payload.data != NULL;
}

void td_audit_free(struct td_auth *auth)
{
	for (int sort = 0; sort < TD_AUDIT_QUEUES; sort++) {
		audit_queue_drop(&auth->entries[sort], auth->entries[sort].count);
		free(auth->entries[sort].all);
	}
}
