/*
 * diagnostics.h - prints an import's problems, notices and progress bar on standard error.
 *
 * Threads: one at a time.
 */
#ifndef CMD_TROUPE_IMPORT_DIAGNOSTICS_H
#define CMD_TROUPE_IMPORT_DIAGNOSTICS_H

#include "proto/event_page.h"
#include "runtime/base/annot.h"
#include "runtime/base/bytes.h"

#define TR_PROBLEMS_SHOWN 20u

#define TR_NAMED_ONCE " (only the first such case is named)"

/* The notices that many lines may cause. */
enum tr_notice {
	TR_NOTICE_TIME,
	TR_NOTICE_DATA_TIME,
	TR_NOTICE_FLOAT,
	TR_NOTICE_NULL,
	TR_NOTICE_ID,
	TR_NOTICE_ORDER,
	TR_NOTICE_GAP
};

struct tr_diagnostics {
	const char *source; /* the name of the input; if NULL, no problem or notice is printed */
	bool is_terminal;
	uint64_t problems, left_out;
	uint32_t noticed;  /* a bit for each enum tr_notice that was printed */
	uint64_t drawn_ms; /* when the progress bar was drawn; 0 if it is not on the screen */
};

/* Counts a problem. The first TR_PROBLEMS_SHOWN are printed, as "SOURCE, line 7: TEXT". */
void tr_diagnostics_problem(struct tr_diagnostics *report, uint64_t line, const char *format, ...)
	RT_PRINTF(3, 4);
/* Prints a notice in the same format, without counting it as a problem. `line` may be 0. */
void tr_diagnostics_notice(struct tr_diagnostics *report, uint64_t line, const char *format, ...)
	RT_PRINTF(3, 4);
/* Returns true only the first time that it is called for a kind of notice. */
bool tr_diagnostics_is_first(struct tr_diagnostics *report, enum tr_notice kind);
/* Names the event's entity as deleted, unless TR_PROBLEMS_SHOWN entities have been named so. */
void tr_diagnostics_left_out(struct tr_diagnostics *report, const struct pr_event *event);
/* Shows on a terminal how many events a phase has handled, with a bar unless `share` is < 0. */
void tr_diagnostics_progress(
	struct tr_diagnostics *report, const char *phase, uint64_t events, double share);
void tr_diagnostics_clear_progress(struct tr_diagnostics *report);

/* An input value, truncated and quoted for an error message; "nothing" if the value is empty. */
struct tr_found {
	char text[72];
};
struct tr_found tr_found_of(struct rt_bytes value);

#endif
