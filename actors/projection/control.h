/*
 * control.h - what the verbs of projections.h do, and how a projection stands, as JSON.
 *
 * Threads: any that may block.
 */
#ifndef ACTORS_PROJECTION_CONTROL_H
#define ACTORS_PROJECTION_CONTROL_H

#include <jansson.h>

#include "actors/projection/runner.h"
#include "proto/json.h"

/* A question to one projection. */
struct ac_projection_action {
	struct ac_projection_runner *runner;
	/* For calls to the feed on the caller's thread, with a client that is not the runner's. */
	struct ac_projection_source *source;
	const char *verb;
	json_t *args;
	struct pr_buffer *out;
};
/* RT_E_NOTFOUND: no such verb. */
RT_NODISCARD rt_err ac_projection_action_run(
	const struct ac_projection_action *action, struct rt_errinfo *info);

/* Appends {"name":...}. */
void ac_projection_print_status(struct ac_projection_runner *runner,
	struct ac_projection_source *source, struct pr_buffer *out);
/* Appends ,"lagEvents":N,"lagMs":N. known false: both null. UINT64_MAX ms: that one is null. */
void ac_projection_put_lag(struct pr_buffer *out, bool known, uint64_t events, uint64_t ms);
/* Appends {"name","state","lagEvents","lagMs","caughtUp"} without asking anybody;
 * head[shard_count]: where the feed's end was of late; NULL: not known. Returns the events it is
 * behind by. */
uint64_t ac_projection_summary(struct ac_projection_runner *runner, const uint64_t *head,
	uint32_t shard_count, struct pr_buffer *out);
/* Where each shard's first event of that wall time or later comes next: offsets[shard_count]. */
RT_NODISCARD rt_err ac_projection_position_at(struct ac_projection_source *source,
	uint32_t shard_count, uint64_t time_ms, uint64_t *offsets, struct rt_errinfo *info);

#endif
