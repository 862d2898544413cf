/* export.c - queues finished spans and sends them to the collector in batches, with backoff while
 * it fails. */
#include "cmd/trouped/traces/export.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>

#include "cmd/trouped/traces/otlp_encode.h"
#include "proto/status_fields.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define EVERY_MS     500u
#define PAUSE_MAX_MS 8000u
#define SAY_EVERY_MS 600000u
#define CLOSE_MS     1000u
#define DUE_BYTES    (TD_TRACES_BYTES / 4) /* this much is sent without waiting */
#define POST_BYTES   ((size_t)512 * 1024)  /* nginx's default body limit is 1 MiB */

void td_export_add(struct td_traces *traces, struct rt_bytes span)
{
	struct td_batch *waiting = &traces->waiting;
	bool due = false;
	uv_mutex_lock(&traces->lock);
	if (waiting->size + span.size > TD_TRACES_BYTES) {
		traces->dropped++;
	} else {
		memcpy(waiting->bytes + waiting->size, span.data, span.size);
		due = waiting->size < DUE_BYTES && waiting->size + span.size >= DUE_BYTES;
		waiting->size += (uint32_t)span.size;
		waiting->count++;
	}
	uv_mutex_unlock(&traces->lock);
	if (due) {
		td_collector_wake(&traces->collector);
	}
}

/* Counts the outcome of posting `count` spans. Logs when the collector starts to fail and when it
 * recovers, not at each POST. */
static void export_note(struct td_traces *traces, rt_err err, uint32_t count)
{
	const struct td_collector *collector = &traces->collector;
	const uint64_t rejected = collector->rejected < count ? collector->rejected : count;
	traces->rejected += rejected;
	if (rejected > 0 && rt_clock_now_ms() >= traces->say_rejected_ms) {
		traces->say_rejected_ms = rt_clock_now_ms() + SAY_EVERY_MS;
		rt_log(RT_LOG_WARN, "traces", "%s has rejected %" PRIu64 " spans so far: %s",
			collector->shown, traces->rejected, collector->why);
	}
	uv_mutex_lock(&traces->lock);
	traces->dropped += rejected;
	bool failed_before = traces->failing;
	traces->failing = err != RT_OK;
	if (err != RT_E_AGAIN) {
		*(err == RT_OK ? &traces->sent : &traces->dropped) += count - rejected;
		traces->sending.count -= count;
	}
	uint64_t dropped = traces->dropped;
	uv_mutex_unlock(&traces->lock);
	if (err != RT_OK && !failed_before) {
		rt_log(RT_LOG_WARN, "traces",
			"cannot send spans to %s: %s. Calls are not affected, but spans may be "
			"lost until the collector recovers",
			collector->shown, collector->why);
	} else if (err == RT_OK && failed_before) {
		rt_log(RT_LOG_INFO, "traces",
			"%s accepts spans again; %" PRIu64 " spans were lost so far",
			collector->shown, dropped);
	} else if (err == RT_OK && dropped > traces->rejected && !traces->said_full) {
		rt_log(RT_LOG_WARN, "traces",
			"spans are created faster than %s accepts them, so some are dropped; "
			"sample fewer requests",
			collector->shown);
	}
	traces->said_full = traces->said_full || dropped > traces->rejected;
}

/* Posts one batch of spans: the unsent rest of the previous batch, or else the queued spans. */
static rt_err export_once(struct td_traces *traces)
{
	struct td_batch *sending = &traces->sending;
	if (sending->count == 0) {
		struct td_batch empty = *sending;
		uv_mutex_lock(&traces->lock);
		empty.size = traces->sending_at = 0;
		*sending = traces->waiting;
		traces->waiting = empty;
		uv_mutex_unlock(&traces->lock);
	}
	rt_err err = RT_OK;
	while (sending->count > 0 && err != RT_E_AGAIN) {
		uint32_t count = 0;
		const struct rt_bytes part =
			td_otlp_first_spans(rt_bytes_of(sending->bytes + traces->sending_at,
						    sending->size - traces->sending_at),
				traces->post_bytes, &count);
		err = td_collector_post(&traces->collector, part);
		if (err == RT_E_TOOLARGE && count > 1) {
			traces->post_bytes = part.size / 2;
			continue;
		}
		export_note(traces, err, count);
		traces->sending_at += err != RT_E_AGAIN ? (uint32_t)part.size : 0;
		/* A single span was too large. Drops the batch, to avoid one POST for each span. */
		if (err == RT_E_TOOLARGE) {
			export_note(traces, err, sending->count);
			traces->post_bytes = POST_BYTES;
		}
	}
	return err;
}

static bool export_closes(struct td_traces *traces)
{
	return atomic_load(&traces->collector.give_up_ms) != 0;
}

static bool export_is_due(struct td_traces *traces)
{
	uv_mutex_lock(&traces->lock);
	bool due = !traces->failing && traces->waiting.size >= DUE_BYTES;
	uv_mutex_unlock(&traces->lock);
	return due || export_closes(traces);
}

static void export_run(void *arg)
{
	struct td_traces *traces = arg;
	uint32_t pause_ms = EVERY_MS;
	(void)prctl(PR_SET_NAME, "traces");
	while (!export_closes(traces)) {
		uint32_t asked_ms = traces->collector.retry_after_ms;
		uint64_t end_ms = rt_clock_now_ms() + (pause_ms > asked_ms ? pause_ms : asked_ms);
		for (uint64_t now_ms;
			!export_is_due(traces) && (now_ms = rt_clock_now_ms()) < end_ms;) {
			td_collector_wait(&traces->collector, (uint32_t)(end_ms - now_ms));
		}
		if (export_closes(traces) && traces->collector.retry_after_ms > 0) {
			return;
		}
		if (export_once(traces) == RT_OK) {
			pause_ms = EVERY_MS;
		} else if (pause_ms < PAUSE_MAX_MS) {
			pause_ms *= 2;
		}
	}
	if (traces->sending.count == 0) {
		(void)export_once(traces); /* Sends the spans that ended during the last POST. */
	}
}

rt_err td_traces_open(
	const struct td_traces_options *options, struct td_traces **out, struct rt_errinfo *info)
{
	struct td_traces *traces = RT_MUST(calloc(1, sizeof(*traces)));
	int failed = uv_mutex_init(&traces->lock);
	RT_ASSERT(failed == 0);
	traces->sample = options->sample;
	traces->post_bytes = POST_BYTES;
	traces->waiting.bytes = RT_MUST(malloc(TD_TRACES_BYTES));
	traces->sending.bytes = RT_MUST(malloc(TD_TRACES_BYTES));
	rt_err err = td_collector_init(&traces->collector, options, info);
	if (err == RT_OK && uv_thread_create(&traces->thread, export_run, traces) != 0) {
		err = rt_errinfo_set(info, RT_E_NOMEM, "otlp: cannot start a thread");
	}
	if (err != RT_OK) {
		td_traces_close(traces);
		return err;
	}
	traces->started = true;
	*out = traces;
	return RT_OK;
}

void td_traces_close(struct td_traces *traces)
{
	if (traces == NULL) {
		return;
	}
	if (traces->started) {
		atomic_store(&traces->collector.give_up_ms, rt_clock_now_ms() + CLOSE_MS);
		td_collector_wake(&traces->collector);
		uv_thread_join(&traces->thread);
	}
	td_collector_done(&traces->collector);
	uv_mutex_destroy(&traces->lock);
	free(traces->waiting.bytes);
	free(traces->sending.bytes);
	free(traces);
}

void td_traces_status(struct td_traces *traces, struct pr_buffer *fields)
{
	if (traces == NULL) {
		return;
	}
	uv_mutex_lock(&traces->lock);
	pr_json_raw(fields, PR_FIELD(traces), "{");
	pr_json_uint(fields, PR_FIELD(sent), traces->sent);
	pr_json_uint(fields, PR_FIELD(dropped), traces->dropped);
	pr_json_bool(fields, PR_FIELD(failing), traces->failing);
	pr_buffer_str(fields, "},");
	uv_mutex_unlock(&traces->lock);
}
