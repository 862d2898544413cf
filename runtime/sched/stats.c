#include "runtime/sched/stats.h"

#include "runtime/sched/core.h"

void rt_thread_stats(struct rt_thread *thread, struct rt_thread_stats *out)
{
	*out = thread->stats;
	out->actors = thread->cells.count;
	out->queued = thread->run.queued;
	out->pending = thread->asks.count;
}

/* Alarms and timeouts that find no actor are no loss to anybody. */
static bool is_silent(const struct rt_envelope *env)
{
	return (env->flags & RT_ENV_ALARM) != 0 || env->type == RT_MSG_TIMEOUT;
}

void rt_dead_letter(struct rt_thread *thread, struct rt_envelope *env, enum rt_dead kind)
{
	thread->stats.dead[kind] += is_silent(env) ? 0 : 1;
	bool answers_here = env->lane == RT_ANSWER && rt_ref_thread(env->to) == thread->index;
	if (env->lane == RT_REQUEST && env->ask != 0 && !rt_ref_is_none(env->from)) {
		rt_answer_send(thread, env, RT_MSG_GONE);
		return;
	}
	if (env->type == RT_MSG_REFUSED) {
		bool unread = kind == RT_DEAD_STOPPED && (env->flags & RT_ENV_SEEN) == 0;
		thread->lanes.refusals_unread -= unread ? 1 : 0;
	} else if (answers_here && env->ask != 0) {
		rt_pending_drop(thread, env);
	}
	rt_envelope_free(thread, env);
}
