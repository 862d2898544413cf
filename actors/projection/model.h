/*
 * model.h - a read model in memory and the thread that keeps it up to date.
 *
 * The thread reads the feed from the first event in large pages, applies them, and then follows.
 *
 *   starting -> running -> stopped      At an event that the model or this program cannot take;
 *                                       waiting for the feed is no state of its own.
 *
 * When the store turns out to have another history (it was put back from a copy, recovered or made
 * anew) the model begins anew, as after a start.
 *
 * Threads:  open, stop and close from one; the others from any.
 * Order:    questions are answered between events, never in the middle of a command's. What they
 *           see is at least the position that was reached; order between shards is not kept.
 * Blocking: ask waits for the position it names, at most its time; status asks the feed; close
 *           joins the thread. Questions wait for at most AC_MODEL_BATCH_EVENTS events to be applied.
 */
#ifndef ACTORS_PROJECTION_MODEL_H
#define ACTORS_PROJECTION_MODEL_H

#include "actors/projection/query.h"

#define AC_MODEL_BATCH_EVENTS 256u
#define AC_MODEL_RESULT_MAX   (64u << 20)

struct ac_model;

struct ac_model_options {
	const struct ac_registry *registry; /* outlives it */
	const struct troupe_model *model;
	const char *feed_url, *instance; /* borrowed for its life */
	uint32_t shard_count;            /* 0: the feed's node is asked */
	void (*moved)(void *arg);        /* it has got on; on its thread, no lock; or NULL */
	void *arg;
};

/* RT_E_INVAL: its tables; RT_E_NOTFOUND: no such aggregate type here. */
RT_NODISCARD rt_err ac_model_open(
	const struct ac_model_options *options, struct ac_model **out, struct rt_errinfo *info);
void ac_model_stop(struct ac_model *model);  /* tells it to end; does not wait */
void ac_model_close(struct ac_model *model); /* NULL is a no-op */
const char *ac_model_name(const struct ac_model *model);

/* See query.h: the same codes. RT_E_UNAVAILABLE as well when it has stopped. */
RT_NODISCARD rt_err ac_model_reached(
	struct ac_model *model, const char *position, struct rt_errinfo *info);
RT_NODISCARD rt_err ac_model_query(struct ac_model *model,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info);
/* The same of a state that the caller has built, without a position. */
RT_NODISCARD rt_err ac_model_query_state(const struct troupe_model *of, void *state,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info);

/* In the words of a projection's status, as far as it has them. source: for blocking reads. */
void ac_model_print_status(
	struct ac_model *model, struct ac_projection_source *source, struct pr_buffer *out);
/* Like ac_projection_summary. */
uint64_t ac_model_summary(
	struct ac_model *model, const uint64_t *head, uint32_t shard_count, struct pr_buffer *out);
/* Makes the model look at once how far the feed is. */
void ac_model_nudge(struct ac_model *model);
uint32_t ac_model_shard_count(struct ac_model *model); /* 0: not known yet */
/* Has it been where the feed's end was when it started, or has it stopped? */
bool ac_model_caught_up(struct ac_model *model);

#endif
