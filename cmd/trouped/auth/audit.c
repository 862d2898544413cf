/* Entries of the audit trail wait here until the cluster has them. Refusals can be caused by anybody,
 * so they are written once a second, the same one once, and within a budget: the trail grows by four
 * entries a second at most in the long run. Strangers have a budget of their own, and cannot drown what
 * holders of tokens were refused. */
#include <ctype.h>
#include <jansson.h>
#include <stdio.h>
#include <strings.h>

#include "actors/contract/consumer_table.h"
#include "actors/contract/progress.h"
#include "actors/contract/timer_calls.h"
#include "cmd/trouped/auth/auth_core.h"
#include "proto/consumers.pb-c.h"
#include "proto/timers.pb-c.h"
#include "proto/utf8.h"
#include "runtime/base/array.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "sharding/cluster/cluster.h"

#define REFUSALS_MS  1000u
#define BUDGET_MAX   1000u /* entries; one more each second */
#define WAITING_MAX  100u  /* refusals of one sort */
#define DONE_MAX     4096u
#define DETAIL_TEXT  1024u
#define OUTCOME_TEXT 512u

/* ---- words ---- */

void td_notes_text(struct rt_bytes text, char *out, size_t room)
{
	const size_t prefix = sizeof(PR_TOKEN_PREFIX) - 1;
	const size_t shortest = prefix + 16; /* of what is taken for a token, or most of one */
	size_t at = 0;
	while (text.size > 0 && at + prefix + 4 < room) {
		size_t size = 0;
		if (text.size >= shortest &&
			strncasecmp((const char *)text.data, PR_TOKEN_PREFIX, prefix) == 0) {
			for (size = prefix; size < text.size && isxdigit(text.data[size]); size++) {
			}
		}
		if (size >= shortest) {
			at += (size_t)snprintf(out + at, room - at, PR_TOKEN_PREFIX "...");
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

static void notes_what(const struct pr_call *in, char out[TD_WHAT_TEXT])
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
			td_notes_text(parts[i], out + at, most[i]);
			at += strlen(out + at);
		}
	}
}

static void notes_outcome(const struct pr_answer *answer, char out[OUTCOME_TEXT])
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
	td_notes_text(answer->error, out + at, OUTCOME_TEXT - at);
}

static const ProtobufCMessageDescriptor *notes_message_of(const struct pr_call *in)
{
	const struct troupe_aggregate *all[] = {
		&ac_tokens_aggregate, &sh_cluster_aggregate, &ac_progress_aggregate};
	for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
		for (const struct troupe_command_type *command = all[i]->commands;
			command->name != NULL; command++) {
			if (rt_bytes_equal(in->type, rt_bytes_str(all[i]->name)) &&
				rt_bytes_equal(in->name, rt_bytes_str(command->name))) {
				return command->message;
			}
		}
	}
	return ac_timers_is_call(in)      ? &troupe__timers__ask__descriptor
	       : ac_consumers_is_call(in) ? &troupe__consumers__ask__descriptor
					  : NULL;
}

/* An order about timers or consumers has few of the fields of its message. */
static void notes_drop_defaults(struct pr_text *text)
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
		pr_text_str(text, shorter);
	}
	free(shorter);
	json_decref(fields);
}

/* What an operator said. Not of a node that joins, which says its key; of a new token what was made of
 * it, which is without the hash. */
static void notes_detail(const struct ac_call *call, char out[DETAIL_TEXT])
{
	const struct pr_call *in = &call->in;
	const ProtobufCMessageDescriptor *message = notes_message_of(in);
	bool adds = message == &troupe__access__add__descriptor;
	struct rt_bytes said = adds ? call->out.payload : in->payload;
	struct pr_text text = {0};
	struct rt_errinfo info = {0};
	if (in->kind == TROUPE__KIND__KIND_CLUSTER ||
		message == &troupe__cluster__join__descriptor ||
		message == &troupe__cluster__found__descriptor ||
		(message == NULL && in->kind == TROUPE__KIND__KIND_COMMAND)) {
		said = (struct rt_bytes){0};
	} else if (message != NULL && !in->json && said.size > 0) {
		bool printed = pr_json_print(adds ? &troupe__access__token__descriptor : message,
				       said, &text, &info) == RT_OK;
		if (printed && (ac_timers_is_call(in) || ac_consumers_is_call(in))) {
			notes_drop_defaults(&text);
		}
		said = rt_bytes_of(text.data, printed ? text.size : 0);
	}
	td_notes_text(said, out, DETAIL_TEXT);
	pr_text_clear(&text);
}

/* ---- entries that wait ---- */

struct note {
	const char *token, *from, *what, *detail, *outcome;
};

static void entries_add(
	struct td_guard *guard, struct td_entries *entries, const struct note *note, uint32_t times)
{
	Troupe__Access__Entry *entry = RT_MUST(malloc(sizeof(*entry)));
	troupe__access__entry__init(entry);
	entry->token = RT_MUST(strdup(note->token));
	entry->from = RT_MUST(strdup(note->from));
	entry->node = RT_MUST(strdup(guard->options.node));
	entry->what = RT_MUST(strdup(note->what));
	entry->detail = RT_MUST(strdup(note->detail));
	entry->outcome = RT_MUST(strdup(note->outcome));
	entry->times = times;
	entry->at_ms = rt_clock_wall_ms();
	RT_ARRAY_GROW(entries->all, entries->cap,
		entries->count + 1); /* NOLINT(bugprone-sizeof-expression) */
	entries->all[entries->count++] = entry;
}

/* The oldest ones. */
static void entries_drop(struct td_entries *entries, size_t count)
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

static bool entries_repeat(struct td_entries *entries, const struct note *note)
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

void td_guard_note(struct td_guard *guard, const struct td_caller *caller, const char *what,
	const struct pr_answer *refusal)
{
	char from[64], said[TD_WHAT_TEXT], outcome[OUTCOME_TEXT];
	if (guard == NULL || (refusal->code != TROUPE__CODE__CODE_UNAUTHENTICATED &&
				     refusal->code != TROUPE__CODE__CODE_FORBIDDEN)) {
		return;
	}
	td_caller_address(caller, from, sizeof(from));
	td_notes_text(rt_bytes_str(what), said, sizeof(said));
	notes_outcome(refusal, outcome);
	const struct note note = {
		caller->holder != NULL ? td_caller_name(caller) : "", from, said, "", outcome};
	struct td_entries *entries =
		&guard->entries[caller->holder != NULL ? TD_OF_HOLDERS : TD_OF_STRANGERS];
	uv_mutex_lock(&guard->lock);
	bool repeats = entries_repeat(entries, &note);
	if (!repeats && entries->spent < BUDGET_MAX && entries->count < WAITING_MAX) {
		entries->spent++;
		entries_add(guard, entries, &note, 1);
	} else if (!repeats) {
		entries->left_out += entries->left_out < UINT32_MAX;
	}
	if (!guard->active) {
		guard->active = true;
		uv_cond_signal(&guard->news);
	}
	uv_mutex_unlock(&guard->lock);
}

void td_guard_note_call(struct td_guard *guard, const struct td_caller *caller,
	const struct pr_call *in, const struct pr_answer *refusal)
{
	char what[TD_WHAT_TEXT];
	notes_what(in, what);
	td_guard_note(guard, caller, what, refusal);
}

/* The log has it at once, also if the cluster takes nothing now or this node dies before. */
void td_notes_done(
	struct td_guard *guard, const struct td_caller *caller, const struct ac_call *call)
{
	char from[64], what[TD_WHAT_TEXT], detail[DETAIL_TEXT], outcome[OUTCOME_TEXT];
	if (call->out.repeated && call->out.code == TROUPE__CODE__CODE_OK) {
		(void)snprintf(outcome, sizeof(outcome), "ok: a repeat");
	} else {
		notes_outcome(&call->out, outcome);
	}
	td_caller_address(caller, from, sizeof(from));
	notes_what(&call->in, what);
	notes_detail(call, detail);
	const struct note note = {td_caller_name(caller), from, what, detail, outcome};
	struct td_entries *entries = &guard->entries[TD_DONE];
	rt_log(RT_LOG_INFO, "audit", "%s from %s: %s %s: %s", note.token, from, what, detail,
		outcome);
	uv_mutex_lock(&guard->lock);
	if (entries->count < DONE_MAX) {
		entries_add(guard, entries, &note, 1);
	} else {
		entries->left_out++;
	}
	guard->active = true;
	uv_cond_signal(&guard->news);
	uv_mutex_unlock(&guard->lock);
}

/* ---- writing ---- */

static void notes_count_the_rest(struct td_guard *guard, int sort)
{
	static const char *const words[TD_SORTS] = {
		[TD_OF_STRANGERS] = "other calls without a known token",
		[TD_OF_HOLDERS] = "other calls with a token",
		[TD_DONE] = "other commands of operators, which the node's log has"};
	struct td_entries *entries = &guard->entries[sort];
	if (entries->left_out > 0) {
		entries_add(guard, entries,
			&(struct note){"", "", words[sort], "", "too many to name each"},
			entries->left_out);
		entries->left_out = 0;
	}
}

static int notes_compare(const void *one, const void *other)
{
	uint64_t a = (*(Troupe__Access__Entry *const *)one)->at_ms;
	uint64_t b = (*(Troupe__Access__Entry *const *)other)->at_ms;
	return (a > b) - (a < b);
}

/* Refusals go along with a command of an operator, so that the trail has them in their order. */
static void notes_gather(struct td_guard *guard, uint64_t now_ms)
{
	Troupe__Access__Entry *refused[2 * (WAITING_MAX + 1)];
	Troupe__Access__Note note = TROUPE__ACCESS__NOTE__INIT;
	struct td_entries *done = &guard->entries[TD_DONE];
	uint64_t seconds = (now_ms - guard->refusals_ms) / REFUSALS_MS;
	if (seconds == 0 && done->count == 0 && !guard->stopping) {
		return;
	}
	guard->refusals_ms += seconds * REFUSALS_MS;
	for (int sort = 0; sort < TD_SORTS; sort++) {
		struct td_entries *entries = &guard->entries[sort];
		notes_count_the_rest(guard, sort);
		entries->spent -= (uint32_t)(seconds < entries->spent ? seconds : entries->spent);
		for (size_t i = 0; sort != TD_DONE && i < entries->count; i++) {
			refused[note.n_refused++] = entries->all[i];
		}
	}
	qsort(refused, note.n_refused, sizeof(void *), notes_compare);
	note.refused = refused;
	note.done = done->all;
	note.n_done = done->count < AC_TRAIL_ENTRIES - note.n_refused
			      ? done->count
			      : AC_TRAIL_ENTRIES - note.n_refused;
	/* A note has to be a payload. */
	while (note.n_done > 1 && troupe__access__note__get_packed_size(&note) > PR_PAYLOAD_MAX) {
		note.n_done /= 2;
	}
	if (note.n_refused + note.n_done > 0) {
		td_errand_load(&guard->noting, &note.base);
	}
	for (int sort = 0; sort < TD_SORTS; sort++) {
		entries_drop(&guard->entries[sort],
			sort == TD_DONE ? note.n_done : guard->entries[sort].count);
	}
}

bool td_notes_tend(struct td_guard *guard, uint64_t now_ms)
{
	struct td_errand *errand = &guard->noting;
	if (!td_errand_is_due(errand, now_ms) && errand->payload.data == NULL) {
		notes_gather(guard, now_ms);
	}
	if (td_errand_is_due(errand, now_ms)) {
		td_errand_send(
			errand, TROUPE__KIND__KIND_COMMAND, AC_TRAIL_TYPE, AC_TRAIL_ID, "Note");
	}
	return errand->payload.data != NULL;
}

void td_notes_free(struct td_guard *guard)
{
	for (int sort = 0; sort < TD_SORTS; sort++) {
		entries_drop(&guard->entries[sort], guard->entries[sort].count);
		free(guard->entries[sort].all);
	}
}
