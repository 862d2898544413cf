/* timer.c - the hand-written protobuf codec for the timers in a record. */
#include "persistence/timer.h"

#include "persistence/record.h"
#include "proto/field.h"
#include "runtime/base/assert.h"

#define TIMERS_ITEM 1u

enum {
	TIMER_NAME = 1,
	TIMER_DUE,
	TIMER_QUEUE,
	TIMER_PID,
	TIMER_COMMAND,
	TIMER_PAYLOAD,
	TIMER_JSON,
	TIMER_BY,
	TIMER_TO,
	TIMER_WHAT,
	TIMER_TRIES,
	TIMER_ERROR,
	TIMER_SINCE,
	TIMER_TRACE,
	TIMER_SKIPS,
	TIMER_CONFLICT_RETRIES,
	TIMER_CARRIED,
	TIMER_METADATA,
	TIMER_IS_NEW
};

static bool timer_text(const struct pr_field *field, size_t most, struct rt_bytes *out)
{
	return pr_field_bytes(field, out) && out->size <= most &&
	       memchr(out->data, 0, out->size) == NULL;
}

static bool timer_field(struct ps_timer *timer, const struct pr_field *field)
{
	switch (field->number) {
	case TIMER_NAME:
		return timer_text(field, PS_TIMER_NAME_MAX, &timer->name);
	case TIMER_DUE:
		return pr_field_u64(field, &timer->due_ms) && timer->due_ms <= INT64_MAX;
	case TIMER_QUEUE:
		return timer_text(field, PS_QUEUE_MAX, &timer->queue);
	case TIMER_PID:
		return timer_text(field, PS_PID_MAX, &timer->pid);
	case TIMER_COMMAND:
		return timer_text(field, PR_NAME_MAX, &timer->command);
	case TIMER_PAYLOAD:
		return pr_field_bytes(field, &timer->payload);
	case TIMER_JSON:
		return pr_field_bool(field, &timer->json);
	case TIMER_BY:
		return timer_text(field, PS_BY_MAX, &timer->by);
	case TIMER_TO:
		return timer_text(field, PS_PID_MAX, &timer->to);
	case TIMER_WHAT:
		return pr_field_bytes(field, &timer->what);
	case TIMER_TRIES:
		return pr_field_u32(field, &timer->tries);
	case TIMER_ERROR:
		return timer_text(field, PS_REFUSAL_MAX, &timer->error);
	case TIMER_SINCE:
		return pr_field_u64(field, &timer->since_ms) && timer->since_ms <= INT64_MAX;
	case TIMER_TRACE:
		return timer_text(field, PS_TRACE_MAX, &timer->traceparent);
	case TIMER_SKIPS:
		return pr_field_bool(field, &timer->skips);
	case TIMER_CONFLICT_RETRIES:
		return pr_field_u32(field, &timer->conflict_retries);
	case TIMER_CARRIED:
		return pr_field_bool(field, &timer->carried);
	case TIMER_METADATA:
		return timer_text(field, PR_METADATA_MAX, &timer->metadata);
	case TIMER_IS_NEW:
		return pr_field_bool(field, &timer->is_new);
	default:
		return true;
	}
}

bool ps_timer_decode(struct rt_bytes packed, struct ps_timer *out)
{
	struct pr_field field;
	int got;
	*out = (struct ps_timer){0};
	while ((got = pr_field_next(&packed, &field)) == 1) {
		if (!timer_field(out, &field)) {
			return false;
		}
	}
	return got == 0 && out->name.size > 0;
}

bool ps_timers_check(struct rt_bytes timers)
{
	struct rt_bytes packed;
	struct ps_timer timer;
	int got;
	for (uint32_t count = 0; (got = pr_item_next(&timers, TIMERS_ITEM, &packed)) == 1;
		count++) {
		if (count == PS_TIMERS_MAX || !ps_timer_decode(packed, &timer)) {
			return false;
		}
	}
	return got == 0;
}

bool ps_timers_next(struct rt_bytes *cursor, struct rt_bytes *out_packed, struct ps_timer *out)
{
	if (pr_item_next(cursor, TIMERS_ITEM, out_packed) != 1) {
		return false;
	}
	bool good = ps_timer_decode(*out_packed, out);
	RT_ASSERT(good);
	return true;
}

static size_t timer_body_size(const struct ps_timer *timer)
{
	return pr_bytes_size(timer->name) + pr_number_size(timer->due_ms) +
	       pr_bytes_size(timer->queue) + pr_bytes_size(timer->pid) +
	       pr_bytes_size(timer->command) + pr_bytes_size(timer->payload) +
	       pr_number_size(timer->json) + pr_bytes_size(timer->by) + pr_bytes_size(timer->to) +
	       pr_bytes_size(timer->what) + pr_number_size(timer->tries) +
	       pr_bytes_size(timer->error) + pr_number_size(timer->since_ms) +
	       pr_bytes_size(timer->traceparent) + pr_number_size(timer->skips) +
	       pr_wide_number_size(timer->conflict_retries) + pr_wide_number_size(timer->carried) +
	       pr_wide_bytes_size(timer->metadata) + pr_wide_number_size(timer->is_new);
}

size_t ps_timer_size(const struct ps_timer *timer)
{
	size_t body = timer_body_size(timer);
	return 1 + pr_varint_size(body) + body;
}

uint8_t *ps_timer_put(uint8_t *at, const struct ps_timer *timer)
{
	at = pr_item_begin(at, TIMERS_ITEM, timer_body_size(timer));
	at = pr_bytes_put(at, TIMER_NAME, timer->name);
	at = pr_number_put(at, TIMER_DUE, timer->due_ms);
	at = pr_bytes_put(at, TIMER_QUEUE, timer->queue);
	at = pr_bytes_put(at, TIMER_PID, timer->pid);
	at = pr_bytes_put(at, TIMER_COMMAND, timer->command);
	at = pr_bytes_put(at, TIMER_PAYLOAD, timer->payload);
	at = pr_number_put(at, TIMER_JSON, timer->json);
	at = pr_bytes_put(at, TIMER_BY, timer->by);
	at = pr_bytes_put(at, TIMER_TO, timer->to);
	at = pr_bytes_put(at, TIMER_WHAT, timer->what);
	at = pr_number_put(at, TIMER_TRIES, timer->tries);
	at = pr_bytes_put(at, TIMER_ERROR, timer->error);
	at = pr_number_put(at, TIMER_SINCE, timer->since_ms);
	at = pr_bytes_put(at, TIMER_TRACE, timer->traceparent);
	at = pr_number_put(at, TIMER_SKIPS, timer->skips);
	at = pr_wide_number_put(at, TIMER_CONFLICT_RETRIES, timer->conflict_retries);
	at = pr_wide_number_put(at, TIMER_CARRIED, timer->carried);
	at = pr_wide_bytes_put(at, TIMER_METADATA, timer->metadata);
	return pr_wide_number_put(at, TIMER_IS_NEW, timer->is_new);
}
