/*
 * control.h - executes the operator's verbs listed in projections.h on one projection, and prints
 * the projection's status as JSON.
 *
 * Threads: any thread that may block.
 */
#ifndef ACTORS_CONSUMER_PROJECTION_CONTROL_H
#define ACTORS_CONSUMER_PROJECTION_CONTROL_H

#include <jansson.h>

#include "actors/consumer/projection/runner.h"
#include "proto/json.h"

/* An operator's verb for one projection, with its arguments and the buffer for its result. */
struct ac_projection_action {
	struct ac_projection_runner *runner;
	/* For blocking reads of the feed on the caller's thread. It has a client separate from the
	 * runner's. */
	struct ac_projection_source *source;
	const char *verb;
	json_t *args;
	struct pr_buffer *out;
	/* For reset, control.c derives the next two fields from `args`. */
	/* the feed position, one offset per shard, from which the projection is to continue */
	uint64_t *offsets;
	bool clear; /* true if the reset also empties the view's tables */
};
/* Executes the verb and appends its JSON result to action->out. Returns RT_E_NOTFOUND for an
 * unknown verb; projections.h lists the other errors. `info` must not be NULL. */
rt_err ac_projection_action_run(struct ac_projection_action *action, struct rt_errinfo *info);

/* These list, drop and retry parked events (redrive.c). They run on the runner's thread while its
 * view is open. */
rt_err ac_projection_verb_parked(
	const struct ac_projection_action *action, struct rt_errinfo *info);
rt_err ac_projection_verb_drop(const struct ac_projection_action *action, struct rt_errinfo *info);
rt_err ac_projection_verb_redrive(
	const struct ac_projection_action *action, struct rt_errinfo *info);

/* Appends the projection's full status as a JSON object. Reads the feed through `source` to measure
 * the lag. */
void ac_projection_print_status(struct ac_projection_runner *runner,
	struct ac_projection_source *source, struct pr_buffer *out);
/* Appends the sizes of a view's generations as JSON members. */
void ac_projection_put_sizes(struct pr_buffer *out, const struct ps_view_sizes *sizes);
/* Appends the JSON members ,"lagEvents":N,"lagMs":N. Both are null if `known` is false; lagMs alone
 * is null if ms is UINT64_MAX. */
void ac_projection_put_lag(struct pr_buffer *out, bool known, uint64_t events, uint64_t ms);
/* Appends the JSON members `forgets` (the projection handles $Deleted), `changes` (it handles
 * $Changed) and `types`. The first two are false if the view has skipped such an event, so that a
 * deletion or erasure reports the view as one that may still hold the data. */
void ac_projection_put_types(struct pr_buffer *out, const char *const *types, bool has_skipped);
/* Appends a short status ({"name","state","lagEvents","lagMs","caughtUp",...}) without making any
 * call. `head` is a recent position of the feed's end with shard_count offsets, or NULL if that is
 * not known. Returns the lag in events. */
uint64_t ac_projection_summary(struct ac_projection_runner *runner, const uint64_t *head,
	uint32_t shard_count, struct pr_buffer *out);

#endif
