/* schedule.c - runs a due schedule: parses its rule, sends its command, and writes its next due
 * time. The command id is derived from the due time, so a run that is repeated after a crash takes
 * effect once. */
#include <inttypes.h>
#include <stdio.h>

#include "actors/call/content_hash.h"
#include "actors/timers/timers_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"
#include "runtime/calendar/rule.h"

/* The longest that a schedule's firing is deferred until the nodes' clocks agree. DEFER_MISSED_MS
 * applies if the firing already counts as missed. DEFER_DUE_MS applies if it is still on time, and
 * is shorter so that the wait does not make it missed. */
#define DEFER_MISSED_MS 600000u
#define DEFER_DUE_MS    45000u
#define DEFER_STEP_MS   1000u
#define CALL_MS         10000u
#define CAUSE_CHARS     32u

struct sending {
	struct ac_call call; /* must be first */
	struct ps_job job;
	struct ac_firing firing;
	struct ac_timers *timers;
	struct rt_thread *thread;
	struct ac_timer *timer;
	struct ps_timer set;
	uint64_t time_ms;
	/* the current time according to a node whose clock is ahead of the others but may be right;
	 * 0 if the clocks agree */
	uint64_t ahead_ms;
	/* true if the firing should wait, because ahead_ms and time_ms disagree on whether to send
	 * it or on when the next one is due */
	bool ambiguous;
	/* the first time at which the rule fires after set.due_ms (following_ms), and after time_ms
	 * (next_ms) */
	uint64_t following_ms, next_ms;
	rt_err err;
	struct rt_errinfo info;
	char id[PR_COMMAND_ID_MAX];
};

/* Stores the schedule's next due time, or clears the schedule if it has none. The new record names
 * as its cause the record of the command just sent, which is in another shard's log. Otherwise a
 * restore could include only the new record, and the command would never be sent. */
static void sending_write(struct sending *sending)
{
	const struct pr_answer *out = &sending->call.out;
	const struct ps_timer none = {.name = sending->set.name, .pid = sending->set.pid};
	char cause[CAUSE_CHARS] = "";
	sending->set.carried = false;
	if (out->offset != 0) {
		snprintf(cause, sizeof(cause), "%" PRIu32 ":%" PRIu64, out->shard, out->offset);
	}
	ac_timers_write_after(sending->timers, sending->set.due_ms != 0 ? &sending->set : &none, 1,
		rt_bytes_str(cause));
}

/* Ends one firing of a schedule. An empty `why` means success; sending->set, the updated schedule,
 * is then stored. */
static void sending_end(struct sending *sending, struct rt_bytes why)
{
	struct ac_timers *timers = sending->timers;
	timers->sendings--;
	if (why.size == 0 && !ac_timers_may_write(timers, NULL)) {
		why = rt_bytes_str("disk space is low");
	}
	if (!ac_fire_is_back(timers, sending->timer)) {
		/* Nothing to store: an operator has changed the schedule, or another node now leads
		 * the shard. */
	} else if (why.size > 0) {
		ac_fire_failed(timers, sending->timer, why);
	} else {
		sending_write(sending);
	}
	ac_call_clear(&sending->call);
	free(sending);
}

static void sending_take_answer(struct rt_thread *thread, struct rt_post *post)
{
	struct sending *sending = RT_CONTAINER(post, struct sending, call.post);
	const struct pr_answer *out = &sending->call.out;
	(void)thread;
	if (out->code != TROUPE__CODE__CODE_OK && out->code != TROUPE__CODE__CODE_REFUSED) {
		sending_end(sending, out->error.size > 0
					     ? out->error
					     : rt_bytes_str("the command got no response"));
		return;
	}
	sending->timers->fired += !out->repeated;
	sending->set.error = ac_timers_truncate(out->error, AC_TIMER_ERROR_MAX);
	sending->set.since_ms = out->repeated ? sending->set.due_ms : sending->time_ms;
	/* If the command was deduplicated, it took effect before an outage, and does not make up
	 * for the firings missed since then. So the firing that directly follows this one is due
	 * next, even if its time has passed. */
	sending->set.due_ms = out->repeated ? sending->following_ms : sending->next_ms;
	sending_end(sending, (struct rt_bytes){0});
}

/* Runs on any thread, and posts the response to the shard's thread. */
static void sending_answered(struct ac_call *call)
{
	call->post = (struct rt_post){.run = sending_take_answer};
	rt_thread_post(((struct sending *)call)->thread, &call->post);
}

static void sending_send(struct sending *sending)
{
	struct ac_timers *timers = sending->timers;
	const struct ps_timer *set = &sending->set;
	struct ac_call *call = &sending->call;
	int size = snprintf(sending->id, sizeof(sending->id), "schedule:%016" PRIx64 ":%" PRIu64,
		rt_hash(set->name.data, set->name.size), set->what.size == 0 ? 0 : set->due_ms);
	call->in = (struct pr_call){.kind = TROUPE__KIND__KIND_COMMAND,
		.name = set->command,
		.payload = set->payload,
		.json = set->json,
		.command_id = rt_bytes_of(sending->id, (size_t)size),
		.by = set->by,
		.metadata = set->metadata,
		.settled = true,
		/* Use a constant instead of the payload's hash, so that a retry is recognized even
		 * if the schedule was added again with another payload. */
		.content = AC_CONTENT_GIVEN,
		.trace.maker = PR_TRACE_NODE};
	ac_pid_split(set->to, &call->in.type, &call->in.id);
	call->deadline_ms = ac_timers_now_ms(timers) + CALL_MS;
	call->done = sending_answered;
	timers->port->submit(timers->shard, call);
}

/* Returns true if this firing of the schedule should wait because the nodes' clocks disagree. After
 * an outage a leader may know only two nodes' clocks, one of which is not set yet. Trusting the
 * slow clock, a schedule would catch up twice, now and after that clock is corrected, or would send
 * a missed firing that it should skip. Trusting the fast clock could lose firings. So the firing
 * waits for a third clock or for the correction, unless the rule is so frequent that waiting would
 * itself miss firings. The same holds if the median of the clocks agrees with no other clock. */
static bool sending_is_ambiguous(const struct sending *sending, const struct rt_rule *rule)
{
	return sending->ahead_ms != 0 &&
	       rt_rule_next(rule, sending->next_ms) > sending->next_ms + AC_MISSED_MS &&
	       (sending->set.skips || sending->next_ms <= sending->ahead_ms);
}

static void sending_read_rule(struct ps_job *job, struct ps_store *store)
{
	struct sending *sending = RT_CONTAINER(job, struct sending, job);
	struct rt_rule *rule = NULL;
	(void)store;
	sending->err = ac_schedule_rule(&sending->set, &rule, &sending->info);
	if (sending->err == RT_OK) {
		sending->next_ms = rt_rule_next(rule, sending->time_ms);
		sending->following_ms = sending->set.carried
						? sending->next_ms
						: rt_rule_next(rule, sending->set.due_ms);
		sending->ambiguous = sending_is_ambiguous(sending, rule);
	}
	rt_rule_free(rule);
}

/* Postpones a schedule's command briefly if the nodes' clocks disagree enough to change the
 * decision about it. Returns true, and frees `sending`, if it has done so. */
static bool sending_defer(struct sending *sending, bool late)
{
	struct ac_timers *timers = sending->timers;
	uint64_t until_ms = timers->agreed_ms + (late ? DEFER_MISSED_MS : DEFER_DUE_MS);
	if (!sending->ambiguous || ac_timers_now_ms(timers) >= until_ms) {
		return false;
	}
	timers->sendings--;
	if (ac_fire_is_back(timers, sending->timer)) {
		ac_timer_cache_return(sending->timer, sending->time_ms + DEFER_STEP_MS);
	}
	free(sending);
	return true;
}

static void sending_has_rule(struct ps_job *job)
{
	struct sending *sending = RT_CONTAINER(job, struct sending, job);
	bool late = sending->time_ms > sending->set.due_ms + AC_MISSED_MS;
	bool several = sending->following_ms != sending->next_ms;
	if (sending->err != RT_OK) {
		sending_end(sending, rt_bytes_str(sending->info.text));
	} else if (sending->firing.over || ((late || several) && sending->set.skips)) {
		sending->set.due_ms = sending->next_ms;
		sending_end(sending, (struct rt_bytes){0});
	} else if (sending_defer(sending, late)) {
		return;
	} else if (late && several) {
		/* Several occurrences were missed, and one command is sent for all. Store its due
		 * time first, so that a new leader derives the same command id. */
		sending->set.due_ms = sending->time_ms;
		sending_end(sending, (struct rt_bytes){0});
	} else {
		sending_send(sending);
	}
}

rt_err ac_schedule_rule(
	const struct ps_timer *schedule, struct rt_rule **out, struct rt_errinfo *info)
{
	char text[RT_RULE_MAX + 1];
	snprintf(text, sizeof(text), "%.*s", RT_BYTES_ARG(schedule->what));
	return rt_rule_parse(text, out, info);
}

void ac_schedule_fire(struct ac_timers *timers, struct ac_timer *timer)
{
	struct ac_host *host = ac_timers_host(timers);
	const struct ac_time *time = ac_host_time(host);
	struct sending *sending = RT_MUST(malloc(sizeof(*sending)));
	*sending = (struct sending){.job = {.work = sending_read_rule, .done = sending_has_rule},
		.timers = timers,
		.thread = host->thread,
		.timer = timer,
		.set = ac_timer_decode(timer),
		.time_ms = time->earliest_ms,
		.ahead_ms = ac_timers_ahead_ms(time)};
	timer->firing = &sending->firing;
	timers->sendings++;
	if (sending->set.what.size == 0) {
		sending_send(sending);
	} else if (ac_host_read(host, &sending->job) != RT_OK) {
		sending_end(sending, rt_bytes_str("the queue of disk reads is full"));
	}
}
