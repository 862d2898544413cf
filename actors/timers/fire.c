/*
 * fire.c - turns a due timer into a command for its entity.
 *
 * The entity clears the timer in the same record as its decision, or sees that the timer is no
 * longer set (decide.c). So firing a timer more than once is harmless.
 */
#include <inttypes.h>
#include <stdio.h>

#include "actors/catalog/declared.h"
#include "actors/timers/timers_core.h"
#include "actors/work/sessions.h"
#include "runtime/base/assert.h"
#include "runtime/base/backoff.h"
#include "runtime/base/hash.h"
#include "runtime/base/log.h"

#define AGAIN_MS        50u  /* first retry backoff; doubles with each failure */
#define FAILING_MAX     256u /* most failing timers that a shard keeps in memory */
#define FAILURES_LOGGED 6u   /* log a warning at this many failures, after about 3 s */
#define CALL_MS         30000u

struct firing {
	struct ac_call call; /* must be first */
	struct ac_firing firing;
	struct ac_timers *timers;
	struct ac_timer *timer;
	char id[PR_COMMAND_ID_MAX];
};

/* Evicts a failing timer from memory because too many timers are failing. After a backoff, the
 * timer and all later timers are read from the store again. */
static void fire_put_off(struct ac_timers *timers, struct ac_timer *timer, uint64_t time_ms)
{
	struct ac_queue *queue = timer->queue;
	if (queue->again.ms == UINT64_MAX) {
		uint32_t last_ms =
			time_ms > queue->again_ms + AC_BACKOFF_MAX_MS ? 0 : queue->backoff_ms;
		queue->backoff_ms = rt_backoff_next_ms(last_ms, AGAIN_MS, AC_BACKOFF_MAX_MS);
		queue->again_ms = time_ms + queue->backoff_ms;
	}
	queue->again = ps_due_before(timer->due, queue->again) ? timer->due : queue->again;
	ac_timer_cache_remove(&timers->cache, timer);
}

static void fire_say_why(
	struct ac_timers *timers, const struct ac_timer *timer, struct rt_bytes why)
{
	struct rt_bytes type, id;
	char text[PS_PID_MAX + PS_TIMER_NAME_MAX + AC_TIMER_ERROR_MAX + 16];
	ac_pid_split(timer->pid, &type, &id);
	if (timer->queue->kind == AC_OF_SCHEDULES) {
		snprintf(text, sizeof(text), "schedule %.*s: %.*s", RT_BYTES_ARG(timer->name),
			RT_BYTES_ARG(why));
	} else {
		snprintf(text, sizeof(text), "%.*s/%.*s %.*s: %.*s", RT_BYTES_ARG(type),
			RT_BYTES_ARG(id), RT_BYTES_ARG(timer->name), RT_BYTES_ARG(why));
	}
	*rt_bytes_put(timers->error, ac_timers_truncate(rt_bytes_str(text), AC_TIMER_ERROR_MAX)) =
		'\0';
	if (timer->failures == FAILURES_LOGGED && ac_timers_may_warn(timers)) {
		rt_log(RT_LOG_WARN, "timers", "a timer keeps failing, and is being retried: %s",
			timers->error);
	}
}

void ac_fire_failed(struct ac_timers *timers, struct ac_timer *timer, struct rt_bytes why)
{
	uint64_t time_ms = ac_host_time(ac_timers_host(timers))->earliest_ms;
	if (timer->error == NULL && timers->cache.failing >= FAILING_MAX && !timer->unindexed) {
		fire_put_off(timers, timer, time_ms);
		return;
	}
	why = why.size > 0 ? ac_timers_truncate(why, AC_TIMER_ERROR_MAX)
			   : rt_bytes_str("no reason is given");
	timers->cache.failing += timer->error == NULL;
	free(timer->error);
	timer->error = RT_MUST(strndup((const char *)why.data, why.size));
	uint32_t wait_ms = rt_backoff_ms(timer->failures++, AGAIN_MS, AC_BACKOFF_MAX_MS);
	fire_say_why(timers, timer, why);
	if (timers->cache.failing > FAILING_MAX && !timer->unindexed) {
		fire_put_off(timers, timer, time_ms);
		return;
	}
	time_ms += wait_ms;
	ac_timer_cache_return(timer, time_ms > timer->due.ms ? time_ms : timer->due.ms);
}

bool ac_fire_is_back(struct ac_timers *timers, struct ac_timer *timer)
{
	ac_timers_wake(timers);
	timer->firing = NULL;
	if (timer->state != AC_TIMER_REPLACED) {
		return true;
	}
	free(timer);
	return false;
}

static void fire_answered(struct ac_call *call)
{
	struct firing *firing = (struct firing *)call;
	struct ac_timers *timers = firing->timers;
	timers->firings--;
	timers->fired += call->out.code == TROUPE__CODE__CODE_OK ||
			 call->out.code == TROUPE__CODE__CODE_REFUSED;
	if (ac_fire_is_back(timers, firing->timer)) {
		ac_fire_failed(timers, firing->timer, call->out.error);
	}
	ac_call_clear(call);
	free(firing);
}

static bool fire_saw_worker(void *arg, const struct ac_type *type)
{
	(void)type;
	*(bool *)arg = true;
	return false;
}

/* Returns true if a module or a connected worker serves the type. Without this check, a call would
 * wait seconds for a worker, and delay the timers of other types. */
static bool fire_is_served(const struct ac_host *host, struct rt_bytes name)
{
	const struct ac_type *type = ac_registry_known(host->codec.registry, name);
	bool served = type != NULL && ac_type_declaration(type) == NULL;
	if (type != NULL && !served) {
		(void)ac_sessions_choose(host->proxies.sessions, name, fire_saw_worker, &served);
	}
	return served;
}

void ac_fire_timer(struct ac_timers *timers, struct ac_timer *timer)
{
	const struct ps_timer set = ac_timer_decode(timer);
	struct rt_bytes type, id;
	ac_pid_split(timer->pid, &type, &id);
	if (set.error.size > 0) {
		/* A restore from backup has put the timer on hold until an operator releases it. */
		ac_fire_failed(timers, timer, set.error);
		return;
	}
	if (!fire_is_served(ac_timers_host(timers), type)) {
		char why[PS_PID_MAX + 40];
		snprintf(why, sizeof(why), "no module or worker serves %.*s", RT_BYTES_ARG(type));
		ac_fire_failed(timers, timer, rt_bytes_str(why));
		return;
	}
	struct firing *firing = RT_MUST(malloc(sizeof(*firing)));
	*firing = (struct firing){.firing = {.name = timer->name, .due_ms = timer->due.ms},
		.timers = timers,
		.timer = timer};
	int size = snprintf(firing->id, sizeof(firing->id),
		"timer:%" PRIu32 ":%" PRIu64 ":%" PRIu64, timers->shard->index,
		ps_ticket_offset(timer->due.ticket), timer->due.ticket % PS_TIMERS_MAX);
	firing->call = (struct ac_call){.in = {.kind = TROUPE__KIND__KIND_COMMAND,
						.type = type,
						.id = id,
						.name = set.command,
						.payload = set.payload,
						.json = set.json,
						.command_id = rt_bytes_of(firing->id, (size_t)size),
						.by = set.by,
						.metadata = set.metadata,
						.settled = true,
						.trace.maker = PR_TRACE_NODE},
		.deadline_ms = ac_timers_now_ms(timers) + CALL_MS,
		.done = fire_answered,
		.firing = &firing->firing,
		.hash = rt_hash(timer->pid.data, timer->pid.size),
		.shard = timers->shard->index};
	timer->firing = &firing->firing;
	timers->firings++;
	ac_shard_call(timers->shard, &firing->call);
}
