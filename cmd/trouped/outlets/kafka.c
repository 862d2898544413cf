/* kafka.c - the sink for Kafka. Each sink runs its jobs on a dedicated thread, because librdkafka's
 * transaction functions block. */
#include <stdlib.h>
#include <sys/prctl.h>

#include "cmd/trouped/outlets/kafka_producer.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

struct kafka_sink {
	struct td_sink sink;
	struct td_secrets_file *secrets_file;
	struct td_kafka_producer producer; /* owned by the sink's thread */
	uv_thread_t thread;
	uv_sem_t started; /* posted for each job, and to close the sink */
	uv_async_t finished;
	/* The sink's thread owns the next two fields from the post of `started` until it sets
	 * `is_finished`. A NULL job tells the thread to exit. */
	struct td_sink_job *job;
	struct td_secrets *secrets;
	_Atomic bool is_finished;
};

static void kafka_sink_run(void *arg)
{
	struct kafka_sink *kafka = arg;
	(void)prctl(PR_SET_NAME, "outlet");
	for (bool ends = false; !ends;) {
		uv_sem_wait(&kafka->started);
		ends = kafka->job == NULL;
		if (ends) {
			td_kafka_producer_done(&kafka->producer);
		} else {
			td_kafka_producer_run(&kafka->producer, kafka->job, kafka->secrets);
		}
		kafka->is_finished = true;
		(void)uv_async_send(&kafka->finished);
	}
}

static void kafka_sink_on_finished(uv_async_t *handle)
{
	struct kafka_sink *kafka = handle->data;
	struct td_sink_job *job = kafka->job;
	if (!atomic_exchange(&kafka->is_finished, false)) {
		return;
	}
	if (job == NULL) {
		uv_thread_join(&kafka->thread);
		uv_sem_destroy(&kafka->started);
		td_handle_close_and_free(handle);
		return;
	}
	td_secrets_release(kafka->secrets);
	kafka->secrets = NULL;
	kafka->job = NULL;
	job->done(job);
}

static void kafka_sink_start(struct td_sink *sink, struct td_sink_job *job)
{
	struct kafka_sink *kafka = RT_CONTAINER(sink, struct kafka_sink, sink);
	kafka->secrets = td_kafka_access_secrets(&kafka->producer.access, kafka->secrets_file);
	kafka->job = job;
	kafka->producer.cancelled = false;
	uv_sem_post(&kafka->started);
}

static void kafka_sink_describe(struct td_sink *sink, char out[TD_SINK_ERROR_BYTES])
{
	td_kafka_last_error(&RT_CONTAINER(sink, struct kafka_sink, sink)->producer.access, out);
}

static void kafka_sink_cancel(struct td_sink *sink)
{
	RT_CONTAINER(sink, struct kafka_sink, sink)->producer.cancelled = true;
}

static void kafka_sink_close(struct td_sink *sink)
{
	uv_sem_post(&RT_CONTAINER(sink, struct kafka_sink, sink)->started);
}

struct td_sink *td_kafka_open(const struct td_sink_options *options)
{
	struct kafka_sink *kafka = RT_MUST(calloc(1, sizeof(*kafka)));
	kafka->sink = (struct td_sink){
		kafka_sink_start, kafka_sink_describe, kafka_sink_cancel, kafka_sink_close};
	kafka->secrets_file = &options->outlets->attempts->secrets;
	td_kafka_producer_init(&kafka->producer, options);
	bool made = uv_sem_init(&kafka->started, 0) == 0 &&
		    uv_async_init(
			    options->outlets->loop, &kafka->finished, kafka_sink_on_finished) == 0;
	RT_ASSERT(made);
	kafka->finished.data = kafka;
	if (uv_thread_create(&kafka->thread, kafka_sink_run, kafka) != 0) {
		td_kafka_producer_done(&kafka->producer);
		uv_sem_destroy(&kafka->started);
		td_handle_close_and_free(&kafka->finished);
		return NULL;
	}
	return &kafka->sink;
}
