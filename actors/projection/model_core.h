/* model_core.h - what the files of a model share: model.c follows the feed, model_query.c answers. */
#ifndef ACTORS_PROJECTION_MODEL_CORE_H
#define ACTORS_PROJECTION_MODEL_CORE_H

#include "actors/projection/model.h"

/* What others see of it; under its lock. */
struct ac_model_status {
	bool stopped, feed_waits, caught_up;
	bool more; /* the feed had more than was applied */
	char error[512];
	uint32_t shard_count;
	uint64_t *reached; /* position; NULL while the shards are not known */
	uint64_t applied, newest_ms;
	uint64_t started_ns;
};

struct ac_model {
	struct ac_model_options options;
	struct ac_projection_source *source;
	uv_thread_t thread;

	/* A thread holds the gate while it waits for state_lock. So new questions queue behind the
	 * model's thread, and questions without end do not hold it back. Before `lock` where both
	 * are taken. */
	uv_mutex_t gate;
	uv_rwlock_t state_lock;
	void *state;

	uv_mutex_t lock;
	uv_cond_t wakeup;  /* the thread waits for it */
	uv_cond_t changed; /* others wait: it has got on */
	bool closing, nudged;
	struct ac_model_status status;

	/* The thread's. */
	struct ac_codec codec;
	struct ac_projection_page page;
	uint64_t *at;    /* applied; events at or below it are repeats */
	uint64_t *next;  /* where to ask from */
	uint32_t *marks; /* of next */
	uint64_t *head;  /* the feed's end when it began */
	uint32_t backoff_ms;
	uint64_t retry_ns;
};

/* model_query.c, for model_status.c. The first takes the lock, the others need it. */
void ac_model_add_position(struct ac_model *model, struct pr_buffer *out);
uint64_t ac_model_lag_ms(const struct ac_model_status *status);
rt_err ac_model_wait_for(
	struct ac_model *model, const uint64_t *wants, uint64_t until_ns, struct rt_errinfo *info);

#endif
