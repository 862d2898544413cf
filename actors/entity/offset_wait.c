/* offset_wait.c - holds reads that name an offset (in.after) until that offset is committed on this
 * node. */
#include <inttypes.h>
#include <stdlib.h>

#include "actors/entity/shard.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

struct ac_offset_wait {
	struct ac_shard *shard;
	struct ac_call *call;
	bool stale; /* the call is a stale read, which came through ac_shard_read */
	struct rt_timer timer;
	TAILQ_ENTRY(ac_offset_wait) place;
};

static bool offset_wait_is_over(const struct ac_shard *shard, const struct ac_call *call)
{
	return call->in.after <= shard->committed;
}

/* Ends the wait and returns its call, which the caller then owns. */
static struct ac_call *offset_wait_end(struct ac_offset_wait *after)
{
	struct ac_call *call = after->call;
	TAILQ_REMOVE(&after->shard->offset_waits, after, place);
	rt_timer_stop(after->shard->host->thread, &after->timer);
	free(after);
	return call;
}

static void offset_wait_time_is_up(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_offset_wait *after = RT_CONTAINER(timer, struct ac_offset_wait, timer);
	struct ac_shard *shard = after->shard;
	struct ac_call *call = offset_wait_end(after);
	(void)thread;
	ac_call_fail(call, TROUPE__CODE__CODE_TIMEOUT,
		"offset %" PRIu64
		" of shard %u was not committed on this node in time (committed: %" PRIu64 ")",
		call->in.after, shard->index, shard->committed);
	ac_answer(shard->host, call);
}

bool ac_offset_wait_begin(struct ac_shard *shard, struct ac_call *call, bool stale)
{
	struct rt_thread *thread = shard->host->thread;
	if (offset_wait_is_over(shard, call) || call->in.kind == TROUPE__KIND__KIND_COMMAND) {
		return false;
	}
	struct ac_offset_wait *after = RT_MUST(calloc(1, sizeof(*after)));
	after->shard = shard;
	after->call = call;
	after->stale = stale;
	TAILQ_INSERT_TAIL(&shard->offset_waits, after, place);
	uint64_t now = rt_thread_now_ms(thread), wait_ms = AC_OFFSET_WAIT_MS;
	if (call->deadline_ms != 0 && call->deadline_ms < now + wait_ms) {
		wait_ms = call->deadline_ms > now ? call->deadline_ms - now : 0;
	}
	rt_timer_init(&after->timer, offset_wait_time_is_up);
	rt_timer_start(thread, &after->timer, wait_ms);
	return true;
}

/* Collects all ready calls before handling any, because handling a call may change the list. */
void ac_offset_wait_wake(struct ac_shard *shard)
{
	struct ac_calls stale = {0}, fresh = {0};
	struct ac_call *call;
	struct ac_offset_wait *after, *next;
	TAILQ_FOREACH_SAFE (after, &shard->offset_waits, place, next) {
		if (offset_wait_is_over(shard, after->call)) {
			struct ac_calls *ripe = after->stale ? &stale : &fresh;
			ac_calls_add(ripe, offset_wait_end(after));
		}
	}
	while ((call = ac_calls_take(&stale)) != NULL) {
		ac_shard_read(shard, call);
	}
	while ((call = ac_calls_take(&fresh)) != NULL) {
		ac_shard_call(shard, call);
	}
}

void ac_offset_wait_drop(struct ac_shard *shard, struct ac_calls *dropped)
{
	struct ac_offset_wait *after, *next;
	TAILQ_FOREACH_SAFE (after, &shard->offset_waits, place, next) {
		ac_calls_add(dropped, offset_wait_end(after));
	}
}
