/*
 * model.h - an in-memory read model and the thread that keeps it up to date.
 *
 * The thread replays the feed from the first event in large pages, and then follows new events.
 *
 *   starting -> running -> stopped
 *
 * The model stops at an event that it rejects or that this program cannot decode. Waiting for the
 * feed is not a separate state.
 *
 * If the store turns out to have another history (it was restored from a backup, recovered or
 * recreated), the model discards its state and replays from the beginning.
 *
 * Threads:  call open, stop and close from one thread; the other functions from any.
 * Order:    queries run between events, and never between the events of one command. A query sees
 *           at least the position that the model has reported. There is no order between shards.
 * Blocking: a query waits for at most AC_MODEL_BATCH_EVENTS events to be applied. print_status
 *           reads the feed. close joins the thread.
 */
#ifndef ACTORS_CONSUMER_PROJECTION_MODEL_H
#define ACTORS_CONSUMER_PROJECTION_MODEL_H

#include "actors/consumer/projection/options.h"
#include "actors/consumer/projection/query.h"

#define AC_MODEL_BATCH_EVENTS 256u
#define AC_MODEL_RESULT_MAX   (64u << 20)

struct ac_model;

/* Creates the model's state and starts its thread. `options` must outlive the model. Returns
 * RT_E_INVAL if `declared` lacks a required field, or RT_E_NOTFOUND if an aggregate type that it
 * follows is not loaded. */
rt_err ac_model_open(const struct ac_projections_options *options,
	const struct troupe_model *declared, struct ac_model **out, struct rt_errinfo *info);
/* Asks the model's thread to end, without waiting for it. */
void ac_model_stop(struct ac_model *model);
/* Stops the model, joins its thread and frees it. NULL is a no-op. */
void ac_model_close(struct ac_model *model);

/* ac_model_reached checks whether the model has reached a position, and ac_model_query runs a
 * query. They return the same errors as their counterparts in query.h, and also RT_E_UNAVAILABLE if
 * the model has stopped. */
rt_err ac_model_reached(struct ac_model *model, const char *position, struct rt_errinfo *info);
rt_err ac_model_query(struct ac_model *model, const struct ac_projection_query *question,
	struct pr_buffer *out, struct rt_errinfo *info);
/* Runs a query on a model state that the caller has built itself, without a thread or a feed.
 * question->position must be "". */
rt_err ac_model_query_state(const struct troupe_model *of, void *state,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info);

/* Appends the model's status as a JSON object, with those fields of a projection's status that
 * apply. Reads the feed through `source`, blocking, to measure the lag. */
void ac_model_print_status(
	struct ac_model *model, struct ac_projection_source *source, struct pr_buffer *out);
/* Appends a short status as JSON without making any call, and returns the lag in events. `head` is
 * a recent position of the feed's end, or NULL if that is not known. */
uint64_t ac_model_summary(
	struct ac_model *model, const uint64_t *head, uint32_t shard_count, struct pr_buffer *out);
/* Makes the model read the feed now instead of waiting for its long poll to return. */
void ac_model_nudge(struct ac_model *model);
/* Returns the cluster's number of shards, or 0 if the model has not learned it yet. */
uint32_t ac_model_shard_count(struct ac_model *model);
/* Returns true if the model has reached the position where the feed ended when the model started,
 * or if it has stopped. */
bool ac_model_caught_up(struct ac_model *model);

#endif
