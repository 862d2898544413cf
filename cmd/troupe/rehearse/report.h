/*
 * report.h - what a rehearsal prints: findings and totals on standard output, as text or as lines
 * of JSON, and its progress on standard error.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_REHEARSE_REPORT_H
#define CMD_TROUPE_REHEARSE_REPORT_H

#include "cmd/troupe/rehearse/compare.h"
#include "proto/json.h"

#define TR_NOTES_MAX 256u

/* Each entity counts in one of the last four. */
struct tr_totals {
	uint64_t entities, events;
	uint64_t same, different, unreadable, not_compared;
};

/* An event of an entity. */
struct tr_event_ref {
	uint64_t seq;
	char name[PR_NAME_MAX + 1];
};

struct tr_report {
	bool json, terminal, bar_shown;
	uint64_t begun_ms, progress_ms;
	uint64_t expected;      /* entities, as they were counted before */
	uint64_t type_findings; /* those that are not about one entity */
	struct tr_totals totals;
	uint64_t notes[TR_NOTES_MAX]; /* hashes of those that were printed */
	uint32_t note_count;
	struct pr_buffer line;
};

void tr_report_init(struct tr_report *report, bool json);
/* Times and rates count from now, when the programs have connected. */
void tr_report_start_clock(struct tr_report *report);
void tr_report_done(struct tr_report *report);

void tr_report_unreadable(struct tr_report *report, const char *type, const char *id,
	const struct tr_event_ref *event, struct rt_bytes error);

struct tr_divergence {
	struct tr_event_ref event;
	struct tr_difference difference; /* after that event */
};
/* exact: the states are known to be the same before the event of `first`. */
void tr_report_different(struct tr_report *report, const char *type, const char *id,
	const struct tr_divergence *first, bool exact, const struct tr_divergence *last);

/* About a whole type, once for each text. A finding makes the exit code 1; a note does not. */
void tr_report_type(struct tr_report *report, bool finding, const char *type, const char *format,
	...) RT_PRINTF(4, 5);
/* The fields that only one release has. */
void tr_report_fields(
	struct tr_report *report, const char *type, const struct tr_comparer *comparer);

/* Prints the progress if that is due. type NULL: the entities are still being counted. */
void tr_report_progress(struct tr_report *report, const char *type);
void tr_report_clear_progress(struct tr_report *report);
bool tr_report_has_findings(const struct tr_report *report);
/* unlisted: entities with findings that were only counted. */
void tr_report_summary(struct tr_report *report, bool complete, uint64_t unlisted);

#endif
