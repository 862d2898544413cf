/* report.c - prints the findings, progress and summary of a rehearsal. */
#include "cmd/troupe/rehearse/report.h"

#include <inttypes.h>
#include <stdarg.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/array.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"

#define BAR_EVERY_MS  100u
#define LINE_EVERY_MS 5000u
#define BAR_COLUMNS   20

void tr_report_init(struct tr_report *report, bool json)
{
	*report = (struct tr_report){.json = json, .terminal = isatty(STDERR_FILENO) != 0};
	tr_report_start_clock(report);
}

void tr_report_start_clock(struct tr_report *report)
{
	report->begun_ms = rt_clock_now_ms();
	report->progress_ms = report->terminal ? 0 : report->begun_ms;
}

void tr_report_done(struct tr_report *report)
{
	pr_buffer_clear(&report->line);
}

/* ---- progress ---- */
void tr_report_clear_progress(struct tr_report *report)
{
	if (report->bar_shown) {
		tr_terminal_clear_progress();
		report->bar_shown = false;
	}
}

static uint64_t report_rate(const struct tr_report *report)
{
	return report->totals.events * 1000 / (rt_clock_now_ms() - report->begun_ms + 1);
}

static void report_draw_bar(struct tr_report *report, uint64_t percent, const char *text)
{
	struct winsize window = {0};
	const int filled = (int)percent * BAR_COLUMNS / 100;
	(void)ioctl(STDERR_FILENO, TIOCGWINSZ, &window);
	const int capacity = (window.ws_col > 0 ? window.ws_col : 100) - BAR_COLUMNS - 4;
	tr_terminal_progress("[%.*s%*s] %.*s", filled, "####################", BAR_COLUMNS - filled,
		"", capacity > 0 ? capacity : 0, text);
	report->bar_shown = true;
}

void tr_report_progress(struct tr_report *report, const char *type)
{
	const struct tr_totals *totals = &report->totals;
	const uint64_t now_ms = rt_clock_now_ms();
	char text[200];
	if (now_ms - report->progress_ms < (report->terminal ? BAR_EVERY_MS : LINE_EVERY_MS)) {
		return;
	}
	report->progress_ms = now_ms;
	const uint64_t percent = type == NULL ? 0
				 : totals->entities < report->expected
					 ? totals->entities * 100 / report->expected
					 : 100;
	if (type == NULL) {
		snprintf(text, sizeof(text), "counting: %" PRIu64 " entities", report->expected);
	} else {
		snprintf(text, sizeof(text),
			"%" PRIu64 "%%, %" PRIu64 " of %" PRIu64 " entities, %" PRIu64
			" events/s, at %s",
			percent, totals->entities, report->expected, report_rate(report), type);
	}
	if (report->terminal) {
		report_draw_bar(report, percent, text);
	} else {
		tr_terminal_error("%s", text);
	}
}

/* ---- lines ---- */
static void report_print(struct tr_report *report)
{
	struct pr_buffer plain = {0};
	tr_report_clear_progress(report);
	tr_escape_add(&plain, rt_bytes_of(report->line.data, report->line.size));
	(void)tr_print_line(&plain);
	report->line.size = 0;
}

static void report_begin_json(
	struct tr_report *report, const char *kind, const char *type, const char *id)
{
	pr_buffer_printf(&report->line, "{\"kind\":\"%s\",\"type\":\"%s\"", kind, type);
	if (id != NULL) {
		pr_json_text(&report->line, "id", id);
	}
}

static void report_add_event(struct tr_report *report, const struct tr_event_ref *event)
{
	if (report->json) {
		pr_json_uint(&report->line, "seq", event->seq);
		pr_json_text(&report->line, "event", event->name);
	} else {
		pr_buffer_printf(&report->line, "event %" PRIu64 " (%s)", event->seq, event->name);
	}
}

/* Removes the "event 7: " with which the SDKs begin an error, since the line already names the
 * event. */
static struct rt_bytes error_without_seq(struct rt_bytes error, uint64_t seq)
{
	char prefix[32];
	const size_t size = (size_t)snprintf(prefix, sizeof(prefix), "event %" PRIu64 ": ", seq);
	return error.size > size && memcmp(error.data, prefix, size) == 0
		       ? rt_bytes_of(error.data + size, error.size - size)
		       : error;
}

void tr_report_unreadable(struct tr_report *report, const char *type, const char *id,
	const struct tr_event_ref *event, struct rt_bytes error)
{
	error = error_without_seq(error, event->seq);
	if (report->json) {
		report_begin_json(report, "unreadable", type, id);
		report_add_event(report, event);
		pr_json_bytes(&report->line, "error", error);
		pr_buffer_str(&report->line, "}");
	} else {
		pr_buffer_printf(&report->line, "%s/%s cannot be read at ", type, id);
		report_add_event(report, event);
		pr_buffer_printf(&report->line, ": %.*s", RT_BYTES_ARG(error));
	}
	report_print(report);
}

static void report_add_divergence(struct tr_report *report, const struct tr_divergence *divergence)
{
	const struct tr_difference *difference = &divergence->difference;
	const char *old = difference->values[TR_OLD], *new = difference->values[TR_NEW];
	report_add_event(report, &divergence->event);
	if (report->json) {
		pr_json_text(&report->line, "field", difference->path);
		pr_json_text(&report->line, "old", old);
		pr_json_text(&report->line, "new", new);
	} else {
		pr_buffer_printf(&report->line, ": %s was %s, and would be %s",
			difference->path[0] != '\0' ? difference->path : "the state",
			old[0] != '\0' ? old : "absent", new[0] != '\0' ? new : "absent");
	}
}

void tr_report_different(struct tr_report *report, const char *type, const char *id,
	const struct tr_divergence *first, bool exact, const struct tr_divergence *last)
{
	if (report->json) {
		report_begin_json(report, "different", type, id);
		pr_json_bool(&report->line, "exact", exact);
		report_add_divergence(report, first);
		pr_buffer_str(&report->line, ",\"last\":{");
		report_add_divergence(report, last);
		pr_buffer_str(&report->line, "}}");
	} else {
		pr_buffer_printf(&report->line, "%s/%s differs %s ", type, id,
			exact ? "from" : "at or before");
		report_add_divergence(report, first);
		if (last->event.seq != first->event.seq) {
			pr_buffer_str(&report->line, "; after the last, ");
			report_add_divergence(report, last);
		}
	}
	report_print(report);
}

/* Returns true if the text has not been printed for this type yet, and remembers its hash in
 * report->notes. If that array is full, its first entry is overwritten. */
static bool report_is_news(struct tr_report *report, const char *type, const char *text)
{
	const uint64_t hash =
		rt_hash_mix(rt_hash(type, strlen(type))) ^ rt_hash(text, strlen(text));
	if (rt_array_has_u64(report->notes, report->note_count, hash)) {
		return false;
	}
	report->notes[report->note_count < TR_NOTES_MAX ? report->note_count++ : 0] = hash;
	return true;
}

void tr_report_type(
	struct tr_report *report, bool finding, const char *type, const char *format, ...)
{
	char text[1024];
	va_list arguments;
	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	if (!report_is_news(report, type, text)) {
		return;
	}
	report->type_findings += finding ? 1 : 0;
	if (report->json) {
		report_begin_json(report, finding ? "type" : "note", type, NULL);
		pr_json_text(&report->line, "text", text);
		pr_buffer_str(&report->line, "}");
	} else {
		pr_buffer_printf(&report->line, "%s%s: %s", finding ? "" : "note: ", type, text);
	}
	report_print(report);
}

void tr_report_fields(
	struct tr_report *report, const char *type, const struct tr_comparer *comparer)
{
	for (uint32_t i = 0; i < comparer->field_count; i++) {
		const struct tr_state_field *field = &comparer->fields[i];
		if (field->lone > 0 && field->seen[TR_OLD] && field->seen[TR_NEW]) {
			tr_report_type(report, true, type,
				"both releases have the field %s, but only one sets it in %" PRIu64
				" entities, such as %s/%s",
				field->pattern, field->lone, type, field->example);
		} else if (field->lone > 0) {
			tr_report_type(report, false, type,
				"only the %s states have the field %s, so it is not compared",
				field->seen[TR_OLD] ? "old" : "new", field->pattern);
		}
	}
}

/* ---- the summary ---- */
bool tr_report_has_findings(const struct tr_report *report)
{
	return report->totals.different + report->totals.unreadable + report->type_findings > 0;
}

void tr_report_summary(struct tr_report *report, bool complete, uint64_t unlisted)
{
	const struct tr_totals *totals = &report->totals;
	const uint64_t ms = rt_clock_now_ms() - report->begun_ms;
	struct pr_buffer *line = &report->line;
	if (report->json) {
		pr_buffer_printf(line,
			"{\"kind\":\"summary\",\"ok\":%s,\"complete\":%s,\"entities\":%" PRIu64
			",\"events\":%" PRIu64 ",\"same\":%" PRIu64 ",\"different\":%" PRIu64
			",\"unreadable\":%" PRIu64 ",\"notCompared\":%" PRIu64
			",\"notListed\":%" PRIu64 ",\"ms\":%" PRIu64 "}",
			complete && !tr_report_has_findings(report) ? "true" : "false",
			complete ? "true" : "false", totals->entities, totals->events, totals->same,
			totals->different, totals->unreadable, totals->not_compared, unlisted, ms);
		report_print(report);
		return;
	}
	pr_buffer_printf(line,
		"%s%" PRIu64 " entities, %" PRIu64 " events in %.1f s: %" PRIu64 " cannot be read",
		complete ? "" : "incomplete: ", totals->entities, totals->events, (double)ms / 1000,
		totals->unreadable);
	if (totals->same + totals->different > 0) {
		pr_buffer_printf(line, ", %" PRIu64 " differ, %" PRIu64 " are the same",
			totals->different, totals->same);
	}
	if (totals->not_compared > 0) {
		pr_buffer_printf(
			line, ", %" PRIu64 " are read but not compared", totals->not_compared);
	}
	if (unlisted > 0) {
		pr_buffer_printf(line, "; %" PRIu64 " are not listed (--limit)", unlisted);
	}
	report_print(report);
}
