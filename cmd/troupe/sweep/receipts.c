/* receipts.c - stores the receipt (the outcome) of an erasure or redaction, and lists the receipts
 * for given people. */
#include <inttypes.h>

#include "actors/call/owners.h"
#include "actors/call/sweep_calls.h"
#include "actors/system/removal_log.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/sweep/sweep.h"
#include "cmd/troupe/terminal.h"
#include "persistence/pid_table.h"
#include "proto/event_page.h"
#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/instant.h"

/* A node that does not keep receipts yet responds with BAD_REQUEST or NOT_FOUND. */
static bool receipts_are_off(int code)
{
	return code == TROUPE_BAD_REQUEST || code == TROUPE_NOT_FOUND;
}

bool tr_receipt_store(const struct tr_options *options, const Troupe__Sweeps__Outcome *outcome)
{
	const struct rt_bytes payload = pr_pack(&outcome->base);
	const struct troupe_call call = {.kind = TROUPE_COMMAND,
		.type = AC_SWEEPS_TYPE,
		.id = AC_SWEEPS_ALL,
		.name = "Conclude",
		.payload = payload.data,
		.payload_size = payload.size,
		.expected = -1};
	struct troupe_client *client = tr_client_open(options);
	struct troupe_answer answer = {0};
	const int code =
		client != NULL ? troupe_client_call(client, &call, &answer) : TROUPE_UNAVAILABLE;
	troupe_answer_free(&answer);
	troupe_client_close(client);
	rt_bytes_free(payload);
	return code == TROUPE_OK || receipts_are_off(code) ||
	       TR_FAIL(false,
		       "the receipt was not stored, without which a restore may not repeat all "
		       "of this: %s",
		       troupe_code_name(code));
}

/* ---- listing ---- */

struct receipt {
	Troupe__Sweeps__Erasure *erasure;
	Troupe__Sweeps__Outcome *outcome; /* NULL if no outcome was stored */
	uint64_t time_ms;
	struct rt_bytes by;
	/* the first of the people that the user asked about whom this erasure covers */
	const char *subject;
};

struct receipts {
	struct ps_pid_table subjects; /* of struct receipts_subject */
	struct receipt *at;
	size_t count, cap;
};

struct receipts_subject {
	struct rt_bytes key;
	const char *name;
};

static struct rt_bytes receipts_key(char out[64], struct rt_bytes kind, uint64_t id_hash)
{
	snprintf(out, 64, "%016" PRIx64 "%.*s", id_hash, RT_BYTES_ARG(kind));
	return rt_bytes_str(out);
}

static void receipts_take_erasure(struct receipts *receipts, const struct pr_event *event)
{
	Troupe__Sweeps__Erasure *erasure = pr_validate_unpack_large(
		&troupe__sweeps__erasure__descriptor, NULL, event->payload);
	const struct receipts_subject *found = NULL;
	for (size_t i = 0; erasure != NULL && i < erasure->n_subjects; i++) {
		const Troupe__Sweeps__Subjects *subjects = erasure->subjects[i];
		for (size_t k = 0; found == NULL && k < subjects->n_ids; k++) {
			char key[64];
			found = ps_pid_table_find(&receipts->subjects,
				receipts_key(key, rt_bytes_str(subjects->kind), subjects->ids[k]));
		}
	}
	if (found == NULL) {
		troupe__sweeps__erasure__free_unpacked(erasure, NULL);
		return;
	}
	RT_ARRAY_GROW(receipts->at, receipts->cap, receipts->count + 1);
	receipts->at[receipts->count++] = (struct receipt){
		erasure, NULL, event->time_ms, rt_bytes_dup(event->by), found->name};
}

static void receipts_take_outcome(struct receipts *receipts, const struct pr_event *event)
{
	Troupe__Sweeps__Outcome *outcome =
		pr_validate_unpack(&troupe__sweeps__outcome__descriptor, NULL, event->payload);
	for (size_t i = receipts->count; outcome != NULL && i-- > 0;) {
		if (receipts->at[i].erasure->id == outcome->id && receipts->at[i].outcome == NULL) {
			receipts->at[i].outcome = outcome;
			return;
		}
	}
	troupe__sweeps__outcome__free_unpacked(outcome, NULL);
}

static enum tr_exit receipts_read(
	const struct tr_options *options, struct troupe_client *client, struct receipts *receipts)
{
	Troupe__ReadEvents read = TROUPE__READ_EVENTS__INIT;
	enum tr_exit code = TR_DONE;
	for (bool more = true; code == TR_DONE && more;) {
		uint8_t packed[32];
		const struct troupe_call call = {.kind = TROUPE_EVENTS,
			.type = AC_ERASURES_TYPE,
			.id = AC_ERASURES_ID,
			.payload = packed,
			.payload_size = troupe__read_events__pack(&read, packed),
			.expected = -1};
		struct troupe_answer answer;
		struct pr_page page = {0};
		struct pr_event event;
		const int result = troupe_client_call(client, &call, &answer);
		code = receipts_are_off(result) ? TR_DONE : tr_client_report(options, &answer);
		struct rt_bytes rest = tr_payload(&answer);
		more = result == TROUPE_OK && pr_page_read(rest, &page);
		while (more && pr_page_next(&rest, &event) == 1) {
			(rt_bytes_is(event.manifest, AC_ERASURE_BEGAN)
					? receipts_take_erasure
					: receipts_take_outcome)(receipts, &event);
			read.from_seq = event.seq + 1;
		}
		more = more && page.more;
		troupe_answer_free(&answer);
	}
	return code;
}

static void receipt_add(const struct receipt *receipt, bool json, struct pr_buffer *out)
{
	const Troupe__Sweeps__Outcome *outcome = receipt->outcome;
	const bool is_complete = outcome != NULL && outcome->n_left + outcome->unnamed == 0;
	char time[RT_INSTANT_CHARS];
	rt_instant_print(receipt->time_ms, time);
	if (json) {
		pr_buffer_str(out, out->data[out->size - 1] == '[' ? "{" : ",{");
		pr_json_text(out, "subject", receipt->subject);
		pr_json_text(out, "kind", receipt->erasure->redacts ? "redaction" : "erasure");
		pr_json_uint(out, "time_ms", receipt->time_ms);
		pr_json_bytes(out, "by", receipt->by);
		pr_json_text(out, "why", receipt->erasure->why);
		pr_json_bool(out, "complete", is_complete);
		pr_json_uint(out, "events", outcome != NULL ? outcome->events : 0);
		pr_json_uint(out, "unnamed", outcome != NULL ? outcome->unnamed : 0);
		pr_json_raw(out, "left", "[");
		for (size_t i = 0; outcome != NULL && i < outcome->n_left; i++) {
			pr_json_item(out, rt_bytes_str(outcome->left[i]));
		}
		pr_buffer_str(out, "]}");
		return;
	}
	tr_escape_printf(out,
		"%s of %s at %s%s%.*s (%s): ", receipt->erasure->redacts ? "redaction" : "erasure",
		receipt->subject, time, receipt->by.size > 0 ? " by " : "",
		RT_BYTES_ARG(receipt->by), receipt->erasure->why);
	if (outcome == NULL) {
		pr_buffer_str(out, "begun, but its end is not known");
	} else {
		pr_buffer_printf(out, "%" PRIu64 " events changed; %s", outcome->events,
			is_complete ? "complete" : "not complete");
	}
	for (size_t i = 0; outcome != NULL && i < outcome->n_left; i++) {
		tr_escape_printf(out, "%s%s", i == 0 ? ", left: " : ", ", outcome->left[i]);
	}
	if (outcome != NULL && outcome->unnamed > 0) {
		pr_buffer_printf(
			out, "; no event named %" PRIu64 " of its people", outcome->unnamed);
	}
	pr_buffer_str(out, "\n");
}

enum tr_exit tr_receipts_show(
	const struct tr_options *options, const Troupe__Sweeps__Start *start, struct pr_buffer *out)
{
	struct receipts receipts = {.subjects.entry_size = sizeof(struct receipts_subject)};
	for (size_t i = 0; i < start->n_subjects; i++) {
		struct rt_bytes kind, id;
		char key[64];
		(void)ac_subject_split(start->subjects[i], &kind, &id);
		struct receipts_subject *subject = ps_pid_table_put(
			&receipts.subjects, receipts_key(key, kind, ac_id_hash(id)));
		subject->name = start->subjects[i];
	}
	struct troupe_client *client = tr_client_open(options);
	const enum tr_exit code =
		client != NULL ? receipts_read(options, client, &receipts) : TR_USAGE;
	troupe_client_close(client);
	pr_buffer_str(out, options->json ? "[" : "");
	for (size_t i = 0; i < receipts.count; i++) {
		receipt_add(&receipts.at[i], options->json, out);
		troupe__sweeps__erasure__free_unpacked(receipts.at[i].erasure, NULL);
		troupe__sweeps__outcome__free_unpacked(receipts.at[i].outcome, NULL);
		rt_bytes_free(receipts.at[i].by);
	}
	pr_buffer_str(out, options->json ? "]" : "");
	free(receipts.at);
	ps_pid_table_clear(&receipts.subjects);
	return code;
}
