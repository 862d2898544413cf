/* model_core.h - the private state of a read model. model.c follows the feed, model_query.c runs
 * queries, and model_status.c prints the status. */
#ifndef ACTORS_CONSUMER_PROJECTION_MODEL_CORE_H
#define ACTORS_CONSUMER_PROJECTION_MODEL_CORE_H

#include "actors/consumer/projection/model.h"

/* The part of a model's state that other threads read. Guarded by model->lock. */
struct ac_model_status {
	bool stopped, feed_waits, caught_up;
	bool more; /* the feed had more events after the last page */
	char error[512];
	uint32_t shard_count;
	/* The position reached; NULL until the number of shards is known. Events at or below it are
	 * duplicates. Only the model's thread writes it, and so may read it without the lock. */
	uint64_t *reached;
	uint64_t applied, newest_ms;
	uint64_t started_ns;
};

struct ac_model {
	const struct ac_projections_options *options;
	const struct troupe_model *declared;
	struct ac_projection_source *source;
	uv_thread_t thread;
	uint64_t created_ms; /* wall-clock time */
	/* When the model was last catching up, in Unix ms. Sent as ReadFeed.since_ms, so a read
	 * fails if a later sweep has removed events that the model has not read. */
	uint64_t since_ms;

	/* A thread holds the gate while it waits for state_lock. New queries therefore queue behind
	 * the model's thread, and a stream of queries cannot starve it. Take the gate before `lock`
	 * if both are needed. */
	uv_mutex_t gate;
	uv_rwlock_t state_lock;
	void *state;

	uv_mutex_t lock;
	uv_cond_t wakeup;  /* wakes the model's thread */
	uv_cond_t changed; /* signalled when the model has advanced */
	bool closing, nudged;
	struct ac_model_status status;

	/* Only the model's thread uses the remaining fields. */
	struct ac_codec codec;
	struct ac_projection_page page;
	uint64_t *next;  /* the position to request the next page from */
	uint32_t *marks; /* for each offset in `next`, the mark that identifies the log's history */
	uint64_t *head;  /* the feed's end when the model started */
	uint32_t backoff_ms;
	uint64_t retry_ns;
};

/* Defined in model_query.c for model_status.c. ac_model_add_position takes model->lock itself; the
 * caller of the next two functions must hold it. */
void ac_model_add_position(struct ac_model *model, struct pr_buffer *out);
uint64_t ac_model_lag_ms(const struct ac_model_status *status);
/* Returns RT_OK if the model has reached the offsets `wants`, which may be NULL. If not, wakes the
 * model's thread and returns RT_E_AGAIN, or RT_E_UNAVAILABLE if the model has stopped. */
rt_err ac_model_check_reached(
	struct ac_model *model, const uint64_t *wants, struct rt_errinfo *info);

#endif
