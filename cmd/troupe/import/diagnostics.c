/* diagnostics.c - prints the problems and the progress of an import. */
#include "cmd/troupe/import/diagnostics.h"

#include <inttypes.h>
#include <stdlib.h>

#include "cmd/troupe/format.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/clock.h"
#include "runtime/base/text.h"

#define BAR_CHARS 30
#define REDRAW_MS 100u
#define FOUND_MAX 60u

RT_PRINTF(3, 0)
static void diagnostics_print_line(
	struct tr_diagnostics *report, uint64_t line, const char *format, va_list args)
{
	if (report->source == NULL) {
		return;
	}
	char *text = rt_text_vformat(format, args);
	tr_diagnostics_clear_progress(report);
	if (line > 0) {
		tr_terminal_error("%s, line %" PRIu64 ": %s", report->source, line, text);
	} else {
		tr_terminal_error("%s: %s", report->source, text);
	}
	free(text);
}

void tr_diagnostics_problem(struct tr_diagnostics *report, uint64_t line, const char *format, ...)
{
	if (report->problems++ < TR_PROBLEMS_SHOWN) {
		va_list args;
		va_start(args, format);
		diagnostics_print_line(report, line, format, args);
		va_end(args);
	}
}

void tr_diagnostics_notice(struct tr_diagnostics *report, uint64_t line, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	diagnostics_print_line(report, line, format, args);
	va_end(args);
}

bool tr_diagnostics_is_first(struct tr_diagnostics *report, enum tr_notice kind)
{
	const bool is_first = (report->noticed & 1u << kind) == 0;
	report->noticed |= 1u << kind;
	return is_first;
}

void tr_diagnostics_left_out(struct tr_diagnostics *report, const struct pr_event *event)
{
	if (report->left_out++ < TR_PROBLEMS_SHOWN) {
		tr_diagnostics_notice(report, event->offset,
			"%.*s/%.*s is left out, because it was deleted here%s",
			RT_BYTES_ARG(event->type), RT_BYTES_ARG(event->id),
			report->left_out == TR_PROBLEMS_SHOWN ? "; further ones are not named"
							      : "");
	}
}

void tr_diagnostics_progress(
	struct tr_diagnostics *report, const char *phase, uint64_t events, double share)
{
	static const char full[BAR_CHARS + 1] = "==============================";
	if (!report->is_terminal || rt_clock_now_ms() < report->drawn_ms + REDRAW_MS) {
		return;
	}
	report->drawn_ms = rt_clock_now_ms();
	share = share < 1 ? share : 1; /* The file may have grown while it was read. */
	if (share < 0) {
		tr_terminal_progress("%-9s %s events", phase, tr_format_integer(events).text);
	} else {
		tr_terminal_progress("%-9s [%-*.*s] %3d%%  %s events", phase, BAR_CHARS,
			(int)(share * BAR_CHARS), full, (int)(share * 100),
			tr_format_integer(events).text);
	}
}

void tr_diagnostics_clear_progress(struct tr_diagnostics *report)
{
	if (report->drawn_ms != 0) {
		tr_terminal_clear_progress();
		report->drawn_ms = 0;
	}
}

struct tr_found tr_found_of(struct rt_bytes value)
{
	struct tr_found found = {"nothing"};
	const struct rt_bytes shown = rt_text_truncate(value, FOUND_MAX);
	if (value.size > 0) {
		snprintf(found.text, sizeof(found.text), "\"%.*s%s\"", RT_BYTES_ARG(shown),
			shown.size < value.size ? "..." : "");
	}
	return found;
}
