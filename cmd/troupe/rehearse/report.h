/*
 * report.h - prints the output of a rehearsal: findings and totals on standard output, as text or
 * JSON lines, and progress on standard error.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_REHEARSE_REPORT_H
#define CMD_TROUPE_REHEARSE_REPORT_H

#include "cmd/troupe/rehearse/compare.h"
#include "proto/json.h"

#define TR_NOTES_MAX 256u

/* The totals of a rehearsal. Each entity is counted in exactly one of the last four fields. */
struct tr_totals {
	uint64_t entities, events;
	uint64_t same, different, unreadable, not_compared;
};

/* Identifies one event of an entity. */
struct tr_event_ref {
	uint64_t seq;
	char name[PR_NAME_MAX + 1];
};

struct tr_report {
	bool json, terminal, bar_shown;
	uint64_t begun_ms, progress_ms;
	/* number of entities to replay, counted beforehand to show the progress */
	uint64_t expected;
	uint64_t type_findings; /* findings about a whole type, not one entity */
	struct tr_totals totals;
	/* hashes of the messages about whole types already printed, so that each is printed once */
	uint64_t notes[TR_NOTES_MAX];
	uint32_t note_count;
	struct pr_buffer line;
};

void tr_report_init(struct tr_report *report, bool json);
/* Starts measuring times and rates. Call it when the workers under rehearsal have connected. */
void tr_report_start_clock(struct tr_report *report);
void tr_report_done(struct tr_report *report);

void tr_report_unreadable(struct tr_report *report, const char *type, const char *id,
	const struct tr_event_ref *event, struct rt_bytes error);

struct tr_divergence {
	struct tr_event_ref event;
	struct tr_difference difference; /* how the states differ after that event */
};
/* Reports an entity whose states differ. `first` is the earliest difference found, and `last` the
 * difference at the end. `exact` is true if the states are known to be equal just before the event
 * of `first`. */
void tr_report_different(struct tr_report *report, const char *type, const char *id,
	const struct tr_divergence *first, bool exact, const struct tr_divergence *last);

/* Reports something about a whole type; each distinct text is printed once. If `finding` is true
 * the exit code becomes 1, otherwise the text is only a note. */
void tr_report_type(struct tr_report *report, bool finding, const char *type, const char *format,
	...) RT_PRINTF(4, 5);
/* Reports the state fields that only one of the two releases has. */
void tr_report_fields(
	struct tr_report *report, const char *type, const struct tr_comparer *comparer);

/* Prints the progress if an update is due. `type` is NULL while the entities are still being
 * counted. */
void tr_report_progress(struct tr_report *report, const char *type);
void tr_report_clear_progress(struct tr_report *report);
bool tr_report_has_findings(const struct tr_report *report);
/* Prints the totals. `unlisted` is the number of entities whose findings were only counted. */
void tr_report_summary(struct tr_report *report, bool complete, uint64_t unlisted);

#endif
