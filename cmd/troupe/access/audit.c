/* audit.c - troupe audit: prints the audit log, which is the events of troupe.audit/trail. */
#include <inttypes.h>

#include "actors/access/access.h"
#include "cmd/event_json.h"
#include "cmd/text.h"
#include "cmd/troupe/access/date.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/table.h"
#include "proto/field.h"
#include "runtime/base/clock.h"

/* Appends one audit entry. "refused" or "done" is printed before any text that an unauthenticated
 * caller can choose. */
static void audit_add_line(
	const struct tr_options *options, const struct pr_event *event, struct pr_buffer *line)
{
	char time[RT_INSTANT_CHARS];
	if (options->json) {
		struct pr_buffer json = {0};
		cmd_event_add(&json, event);
		pr_buffer_str(&json, "}");
		tr_escape_add(line, rt_bytes_of(json.data, json.size));
		pr_buffer_clear(&json);
		return;
	}
	json_t *entry = cmd_json_parse(event->payload.data, event->payload.size);
	const uint64_t at_ms = cmd_count_of(entry, "at_ms"), times = cmd_count_of(entry, "times");
	pr_buffer_printf(line, "%" PRIu64 "  %s  %-7s  %s", event->seq,
		tr_date_format(at_ms > 0 ? at_ms : event->time_ms, time),
		rt_bytes_is(event->manifest, "Refused") ? "refused" : "done",
		cmd_text_of(entry, "token")[0] == '\0' ? "(no token)" : "");
	tr_escape_between(line, "", cmd_text_of(entry, "token"), "");
	tr_escape_between(line, " from ", cmd_text_of(entry, "from"), "");
	tr_escape_between(line, " at ", cmd_text_of(entry, "node"), "");
	if (times > 1) {
		pr_buffer_printf(line, ", %" PRIu64 " times", times);
	}
	tr_escape_between(line, ": ", cmd_text_of(entry, "what"), "");
	tr_escape_between(line, " ", cmd_text_of(entry, "detail"), "");
	tr_escape_between(line, " -> ", cmd_text_of(entry, "outcome"), "");
	json_decref(entry);
}

static void audit_add_row(struct tr_table *table, const struct pr_event *event)
{
	char time[RT_INSTANT_CHARS];
	json_t *entry = cmd_json_parse(event->payload.data, event->payload.size);
	const uint64_t at_ms = cmd_count_of(entry, "at_ms"), times = cmd_count_of(entry, "times");
	tr_table_count(table, event->seq);
	tr_table_text(table, tr_date_format(at_ms > 0 ? at_ms : event->time_ms, time));
	tr_table_text(table, rt_bytes_is(event->manifest, "Refused") ? "refused" : "done");
	tr_table_text(table, cmd_text_is(entry, "token", "") ? "-" : cmd_text_of(entry, "token"));
	struct pr_buffer *call = tr_table_text(table, cmd_text_of(entry, "what"));
	tr_escape_between(call, " ", cmd_text_of(entry, "detail"), "");
	tr_escape_between(call, " -> ", cmd_text_of(entry, "outcome"), "");
	tr_escape_between(call, ", from ", cmd_text_of(entry, "from"), "");
	tr_escape_between(call, " at ", cmd_text_of(entry, "node"), "");
	if (times > 1) {
		pr_buffer_printf(call, ", %" PRIu64 " times", times);
	}
	json_decref(entry);
}

/* Sets *out to true if the entry `seq` exists and was written before time_ms. */
static enum tr_exit audit_is_before(const struct tr_options *options, struct troupe_client *client,
	uint64_t seq, uint64_t time_ms, bool *out)
{
	uint8_t request[24]; /* a packed ReadEvents message */
	const struct troupe_call call = {.kind = TROUPE_EVENTS,
		.type = AC_AUDIT_LOG_TYPE,
		.id = AC_AUDIT_LOG_ID,
		.payload = request,
		.payload_size =
			(size_t)(pr_number_put(pr_number_put(request, 1, seq), 2, 1) - request),
		.expected = -1};
	struct troupe_answer answer;
	struct pr_event event;
	enum tr_exit code = tr_client_call(options, client, &call, &answer);
	struct rt_bytes page = tr_payload(&answer);
	*out = code == TR_DONE && pr_page_next(&page, &event) == 1 && event.time_ms < time_ms;
	troupe_answer_free(&answer);
	return code;
}

/* Finds the first entry written at or after time_ms, by exponential and then binary search. */
static enum tr_exit audit_find(
	const struct tr_options *options, uint64_t time_ms, uint64_t *out_seq)
{
	struct troupe_client *client = tr_client_open(options);
	enum tr_exit code = client != NULL ? TR_DONE : TR_USAGE;
	uint64_t last = 0; /* the last entry known to be older than time_ms */
	bool grows = true;
	for (uint64_t step = 1; code == TR_DONE && step > 0; step = grows ? 2 * step : step / 2) {
		bool before = false;
		code = audit_is_before(options, client, last + step, time_ms, &before);
		last += before ? step : 0;
		grows = grows && before;
	}
	troupe_client_close(client);
	*out_seq = last + 1;
	return code;
}

static enum tr_exit audit_read_from(const struct tr_options *options, uint64_t *out_seq)
{
	struct rt_errinfo info = {0};
	uint64_t ms = 0;
	if (tr_is_beginning(options->from) || cmd_text_number(options->from, out_seq)) {
		return TR_DONE;
	}
	if (tr_is_end(options->from)) {
		return audit_find(options, UINT64_MAX, out_seq);
	}
	if (tr_date_parse(options->from, &ms)) {
		return audit_find(options, ms, out_seq);
	}
	if (rt_duration_parse(rt_bytes_str(options->from), &rt_duration_long_ms, &ms, &info) !=
		RT_OK) {
		return TR_FAIL(TR_USAGE,
			"--from: %s; it also accepts a date such as 2027-01-31, an entry's number, "
			"or end",
			info.text);
	}
	const uint64_t now_ms = rt_clock_wall_ms();
	return audit_find(options, now_ms > ms ? now_ms - ms : 0, out_seq);
}

enum tr_exit tr_audit(const struct tr_options *options)
{
	static const struct tr_column columns[] = {{"ENTRY", 0, TR_COLUMN_RIGHT | TR_COLUMN_SPARE},
		{"TIME", 0, 0}, {"OUTCOME", 0, TR_COLUMN_STATE}, {"TOKEN", 0, 0},
		{"CALL", 0, TR_COLUMN_WRAP}, {0}};
	struct tr_table table = {.columns = columns, .noun = "audit log entries"};
	uint64_t seq = 1;
	enum tr_exit code = options->from != NULL ? audit_read_from(options, &seq) : TR_DONE;
	return code == TR_DONE
		       ? tr_read_events(options, AC_AUDIT_LOG_TYPE, AC_AUDIT_LOG_ID, seq,
				 (struct tr_event_form){audit_add_line, audit_add_row, &table})
		       : code;
}
