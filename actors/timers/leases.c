/* leases.c - leases due effects (outgoing HTTP requests) to the nodes that send them, and records
 * the result of each reported attempt: a retry with backoff, an outcome, or parking (the
 * dead-letter queue). Leases live only in memory, so a new leader leases all effects again. */
#include <inttypes.h>
#include <stdio.h>

#include "actors/catalog/declared.h"
#include "actors/entity/reply.h"
#include "actors/timers/skips.h"
#include "actors/timers/timers_core.h"
#include "proto/buffer_fields.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/backoff.h"
#include "runtime/base/hash.h"

#define WAIT_MAX_MS  30000u
#define LEASE_MS     10000u
/* A node that sends effects counts as present for this long after its last poll. */
#define SERVED_MS    5000u
#define SENDERS_MAX  256u
#define TASKS_MAX    256u
#define TASKS_BYTES  (256u * 1024u)
#define TRIES_MAX    256u  /* most attempts in one Report */
#define PAUSE_MS     1000u /* first retry backoff; doubles with each attempt */
#define PAUSE_MAX_MS 600000u

#define STATUS_CONFLICT  409u
#define CONFLICT_RETRIES 8u /* retries after a 409; their backoffs add up to 3 minutes or more */

/* Field numbers of troupe.timers.Tasks, which is built task by task up to a size limit. */
#define TASKS_TASK   1u
#define TASKS_SHARDS 2u

/* A sender's long poll (Take) that waits for effects. */
struct ac_effect_sender {
	LIST_ENTRY(ac_effect_sender) place;
	struct ac_call *call;
	uint64_t id, until_ms;
	uint32_t most;
	struct ac_skips skips;
};

static void leases_remove_sender(struct ac_effect_sender *sender)
{
	LIST_REMOVE(sender, place);
	free(sender->skips.items);
	free(sender);
}

Troupe__Work__Effect *ac_leases_unpack_effect(const struct ps_timer *effect, struct rt_arena *arena)
{
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, arena};
	return pr_validate_unpack(&troupe__work__effect__descriptor, &allocator, effect->what);
}

bool ac_leases_have_sender(const struct ac_timers *timers)
{
	return !LIST_EMPTY(&timers->senders) ||
	       (timers->taken_ms != 0 && ac_timers_now_ms(timers) < timers->taken_ms + SERVED_MS);
}

/* ---- leasing effects to senders ---- */
static void leases_put_task(struct ac_timers *timers, const struct ac_timer *timer,
	uint64_t time_ms, struct pr_buffer *out)
{
	struct rt_arena *arena = &ac_timers_host(timers)->codec.arena;
	const struct ps_timer effect = ac_timer_decode(timer);
	Troupe__Timers__Task task = TROUPE__TIMERS__TASK__INIT;
	task.ticket = timer->due.ticket;
	task.key = RT_MUST(rt_arena_copy(arena, effect.name.data, effect.name.size));
	task.entity = ac_timers_entity(effect.to, arena);
	task.destination = RT_MUST(rt_arena_copy(arena, effect.queue.data, effect.queue.size));
	task.effect = ac_leases_unpack_effect(&effect, arena);
	task.tries = effect.tries;
	uint64_t end_ms = effect.since_ms + (task.effect != NULL ? task.effect->within_ms : 0);
	task.left_ms = end_ms > time_ms ? end_ms - time_ms : 0;
	task.traceparent =
		RT_MUST(rt_arena_copy(arena, effect.traceparent.data, effect.traceparent.size));
	pr_buffer_message(out, TASKS_TASK, &task.base);
	rt_arena_reset(arena);
}

/* Leases effects to the sender, round-robin over the destinations. */
static void leases_grant(struct ac_timers *timers, const struct ac_effect_sender *sender,
	uint64_t time_ms, struct pr_buffer *out)
{
	struct ac_queue *queue;
	struct ac_timer *timer;
	uint32_t count = 0;
	TAILQ_FOREACH (queue, &timers->cache.queues, place) {
		queue->of_sender = 0;
	}
	LIST_FOREACH (timer, &timers->cache.leased, leased) {
		timer->queue->of_sender +=
			timer->sender == sender->id &&
			!ac_skips_cover_effect(ac_skips_of(sender->skips, timer->queue), timer);
	}
	for (uint32_t before = UINT32_MAX; before != count;) {
		before = count;
		TAILQ_FOREACH (queue, &timers->cache.queues, place) {
			if (queue->kind != AC_OF_EFFECTS || queue->count == 0 ||
				queue->of_sender >= sender->most ||
				!ac_skips_advance(ac_skips_of(sender->skips, queue), &timers->cache,
					queue, time_ms)) {
				continue;
			}
			if (count++ == TASKS_MAX || out->size >= TASKS_BYTES) {
				return;
			}
			timer = ac_timer_cache_take(&timers->cache, queue);
			queue->of_sender++;
			timer->sender = sender->id;
			timer->at_ms = ac_timers_now_ms(timers) + LEASE_MS;
			leases_put_task(timers, timer, time_ms, out);
		}
	}
}

/* Responds to the poll with `tasks`, and clears that buffer. */
static void leases_end_poll(
	struct ac_timers *timers, struct ac_effect_sender *sender, struct pr_buffer *tasks)
{
	struct ac_call *call = sender->call;
	leases_remove_sender(sender);
	timers->taken_ms = ac_timers_now_ms(timers);
	pr_buffer_varint(tasks, TASKS_SHARDS, timers->shard_count);
	call->out.code = TROUPE__CODE__CODE_OK;
	ac_reply_put(call, &troupe__timers__tasks__descriptor,
		rt_bytes_of(tasks->data, tasks->size), NULL);
	pr_buffer_clear(tasks);
	ac_answer(ac_timers_host(timers), call);
}

/* A node that polls for effects (a sender) lists the destinations for which it wants none at the
 * moment (skips.h). Evicts from memory each queue of effects that all polling senders decline. */
static void leases_apply_skips(struct ac_timers *timers, uint64_t time_ms)
{
	struct ac_queue *queue;
	TAILQ_FOREACH (queue, &timers->cache.queues, place) {
		bool wanted = false, skipped = false;
		for (const struct ac_effect_sender *sender = LIST_FIRST(&timers->senders);
			sender != NULL && queue->kind == AC_OF_EFFECTS;
			sender = LIST_NEXT(sender, place)) {
			const struct ac_skips skips = ac_skips_of(sender->skips, queue);
			if (sender->most == 0 || ac_skips_cover_queue(skips)) {
				skipped = true;
			} else {
				wanted = true;
				ac_skips_review(skips, queue, time_ms);
			}
		}
		if (wanted) {
			queue->skipped_until_ms = 0;
		} else if (skipped && !timers->scans.reading) {
			ac_skips_unload(&timers->cache, queue, time_ms);
		}
	}
}

/* Notes that the effect's sender is gone, and may have sent the effect without reporting it. */
static void leases_note_unreported(struct ac_timers *timers, const struct ac_timer *timer)
{
	if (timer->due.ticket >= timers->unreported) {
		timers->unreported = timer->due.ticket + 1;
	}
}

uint64_t ac_leases_run(struct ac_timers *timers, uint64_t time_ms)
{
	uint64_t now_ms = ac_timers_now_ms(timers), next_ms = UINT64_MAX;
	struct ac_timer *timer, *next_leased;
	LIST_FOREACH_SAFE (timer, &timers->cache.leased, leased, next_leased) {
		if (timer->at_ms <= now_ms) {
			leases_note_unreported(timers, timer);
			ac_timer_cache_return(timer, timer->due.ms);
		}
	}
	leases_apply_skips(timers, time_ms);
	struct ac_effect_sender *sender, *next;
	LIST_FOREACH_SAFE (sender, &timers->senders, place, next) {
		struct pr_buffer tasks = {0};
		leases_grant(timers, sender, time_ms, &tasks);
		if (tasks.size > 0 || sender->until_ms <= now_ms) {
			leases_end_poll(timers, sender, &tasks);
		} else if (sender->until_ms < next_ms) {
			next_ms = sender->until_ms;
		}
	}
	LIST_FOREACH (timer, &timers->cache.leased, leased) {
		next_ms = timer->at_ms < next_ms ? timer->at_ms : next_ms;
	}
	return next_ms == UINT64_MAX ? next_ms : next_ms - now_ms;
}

/* Renews the sender's leases. If the poll does not list a leased effect, the sender never got the
 * response that leased it, so the effect goes back into its queue. */
static void leases_renew(struct ac_timers *timers, Troupe__Timers__Take *take)
{
	if (take->n_holds > 1) {
		qsort(take->holds, take->n_holds, sizeof(*take->holds), rt_compare_u64);
	}
	struct ac_timer *timer, *next;
	LIST_FOREACH_SAFE (timer, &timers->cache.leased, leased, next) {
		if (timer->sender != take->taker) {
			continue;
		}
		timer->at_ms = ac_timers_now_ms(timers) + LEASE_MS;
		/* A poll that takes no effects and does not wait means that the sending node is
		 * shutting down. */
		if (take->most == 0 && take->wait_ms == 0) {
			leases_note_unreported(timers, timer);
		}
		if (take->n_holds == 0 || bsearch(&timer->due.ticket, take->holds, take->n_holds,
						  sizeof(*take->holds), rt_compare_u64) == NULL) {
			ac_timer_cache_return(timer, timer->due.ms);
		}
	}
}

/* Registers the call as a sender's waiting poll. Returns false if the call has failed. */
static bool leases_admit(struct ac_timers *timers, struct ac_call *call, Troupe__Timers__Take *take)
{
	uint64_t now_ms = ac_timers_now_ms(timers);
	uint32_t others = 0;
	if (take->taker == 0 || take->wait_ms > WAIT_MAX_MS) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"a Take call must have a nonzero taker, and a wait_ms of at most %u",
			WAIT_MAX_MS);
		return false;
	}
	struct ac_effect_sender *sender, *next;
	LIST_FOREACH_SAFE (sender, &timers->senders, place, next) {
		others += sender->id != take->taker;
		if (sender->id == take->taker) {
			leases_end_poll(timers, sender, &(struct pr_buffer){0});
		}
	}
	if (timers->closing || others >= SENDERS_MAX) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, 1000, "%s",
			timers->closing ? "the node is shutting down"
					: "too many nodes are polling this shard for effects");
		return false;
	}
	leases_renew(timers, take);
	sender = RT_MUST(malloc(sizeof(*sender)));
	*sender = (struct ac_effect_sender){.call = call,
		.id = take->taker,
		.until_ms = now_ms + take->wait_ms,
		.most = take->most,
		.skips = ac_skips_copy(take)};
	if (call->deadline_ms != 0 && call->deadline_ms < sender->until_ms) {
		sender->until_ms = call->deadline_ms;
	}
	LIST_INSERT_HEAD(&timers->senders, sender, place);
	ac_timers_wake(timers);
	return true;
}

void ac_leases_take(struct ac_timers *timers, struct ac_call *call)
{
	struct ac_host *host = ac_timers_host(timers);
	void *take = ac_payload_read(&host->codec, call, &troupe__timers__take__descriptor);
	bool waits = take != NULL && leases_admit(timers, call, take);
	rt_arena_reset(&host->codec.arena);
	if (!waits) {
		ac_answer(host, call);
	}
}

void ac_leases_end(struct ac_timers *timers)
{
	struct ac_effect_sender *sender, *next;
	LIST_FOREACH_SAFE (sender, &timers->senders, place, next) {
		if (timers->leading) {
			leases_end_poll(timers, sender, &(struct pr_buffer){0});
			continue;
		}
		struct ac_call *call = sender->call;
		leases_remove_sender(sender);
		ac_hand_back(ac_timers_host(timers), call);
	}
}

/* ---- recording the senders' reports ---- */
void ac_leases_conclude(struct ac_timers *timers, const struct ps_timer *effect,
	const struct ps_timer *becomes, const struct ac_outcome *outcome)
{
	struct ac_host *host = ac_timers_host(timers);
	struct ps_timer list[2] = {*becomes};
	struct rt_bytes type, id;
	char name[PS_TIMER_NAME_MAX + 1];
	if (effect->command.size > 0) {
		ac_pid_split(effect->to, &type, &id);
		/* A timer delivers the outcome. The log offset makes its name unique: an effect
		 * that is resent may get a second outcome before the first is delivered. */
		snprintf(name, sizeof(name), "$%.*s.%" PRIu64, RT_BYTES_ARG(effect->name),
			timers->shard->tail + 1);
		list[1] = (struct ps_timer){.name = rt_bytes_str(name),
			.pid = effect->to,
			.due_ms = ac_timers_due_now(timers),
			.command = effect->command,
			.payload = ac_outcome_payload(ac_registry_known(host->codec.registry, type),
				effect, outcome, &host->codec.arena),
			.json = effect->json,
			.by = effect->by,
			.metadata = effect->metadata};
	}
	ac_timers_write(timers, list, 1 + (effect->command.size > 0));
}

/* Returns the backoff before the next attempt, which is at least the receiver's Retry-After
 * (`asked_ms`). Jitter keeps effects that failed together from being retried together. */
static uint64_t leases_backoff_ms(const struct ps_timer *effect, uint64_t asked_ms)
{
	uint64_t pause_ms = rt_backoff_ms(effect->tries - 1, PAUSE_MS, PAUSE_MAX_MS);
	pause_ms -= rt_hash_mix(rt_hash(effect->name.data, effect->name.size) + effect->tries) %
		    (pause_ms / 4);
	return pause_ms > asked_ms         ? pause_ms
	       : asked_ms < AC_TIME_MAX_MS ? asked_ms
					   : AC_TIME_MAX_MS;
}

/* Decides whether an effect is retried after the reported attempt. If so, returns true, and
 * effect->due_ms is the time of the retry. */
static bool leases_schedule_retry(
	struct ac_timers *timers, struct ps_timer *effect, const Troupe__Timers__Try *attempt)
{
	struct ac_host *host = ac_timers_host(timers);
	const Troupe__Work__Effect *request = ac_leases_unpack_effect(effect, &host->codec.arena);
	if (attempt->verdict != TROUPE__TIMERS__VERDICT__VERDICT_AGAIN || request == NULL ||
		(request->tries != 0 && effect->tries >= request->tries)) {
		return false;
	}
	/* The nodes' clocks may differ. Use the latest possible time for the retry and the earliest
	 * for the deadline, so that the effect is neither retried nor given up too soon. */
	const struct ac_time *time = ac_host_time(host);
	uint64_t pause_ms = leases_backoff_ms(effect, attempt->retry_after_ms);
	effect->due_ms = time->latest_ms + pause_ms;
	return ac_timers_due_now(timers) + pause_ms <= effect->since_ms + request->within_ms;
}

/* Returns true if the effect lists this HTTP error status as one that its outcome command handles,
 * so that the effect is not parked. */
static bool leases_is_handled(
	struct ac_timers *timers, const struct ps_timer *effect, uint32_t status)
{
	const Troupe__Work__Effect *request =
		ac_leases_unpack_effect(effect, &ac_timers_host(timers)->codec.arena);
	for (size_t i = 0; request != NULL && i < request->n_handled; i++) {
		if (request->handled[i] == status) {
			return true;
		}
	}
	return false;
}

/* Returns true if the receiver may still be working on the request: it was sent, but no response
 * came, or a gateway says so. A 3xx status is from a redirect that preceded the failure. */
static bool leases_is_unanswered(const Troupe__Timers__Try *attempt)
{
	return attempt->verdict == TROUPE__TIMERS__VERDICT__VERDICT_AGAIN && !attempt->not_sent &&
	       (attempt->status < 400 || attempt->status == 502 || attempt->status == 504);
}

/* An effect's receiver responds with 409 while it still works on an earlier request with the same
 * Idempotency-Key. Returns true if this attempt got a 409 that may have this meaning, so that it is
 * retried. Updates effect->conflict_retries, the number of such retries that are left. */
static bool leases_may_be_in_progress(const struct ac_timers *timers, const struct ac_timer *timer,
	const Troupe__Timers__Try *attempt, struct ps_timer *effect)
{
	if (timer->due.ticket < timers->unreported || leases_is_unanswered(attempt)) {
		effect->conflict_retries = CONFLICT_RETRIES;
	}
	if (attempt->status != STATUS_CONFLICT ||
		attempt->verdict != TROUPE__TIMERS__VERDICT__VERDICT_FAILED ||
		effect->conflict_retries == 0) {
		return false;
	}
	effect->conflict_retries -= attempt->retry_after_ms == 0;
	return true;
}

static void leases_write_attempt(
	struct ac_timers *timers, const struct ac_timer *timer, const Troupe__Timers__Try *reported)
{
	Troupe__Timers__Try judged = *reported;
	const Troupe__Timers__Try *attempt = &judged;
	const struct ps_timer effect = ac_timer_decode(timer);
	struct ps_timer becomes = effect;
	bool in_progress = leases_may_be_in_progress(timers, timer, attempt, &becomes);
	judged.verdict = in_progress ? TROUPE__TIMERS__VERDICT__VERDICT_AGAIN : attempt->verdict;
	bool untried = attempt->verdict == TROUPE__TIMERS__VERDICT__VERDICT_UNTRIED;
	struct rt_bytes said = ac_timers_truncate(rt_bytes_str(attempt->error), AC_TIMER_ERROR_MAX);
	struct rt_bytes before = ac_timers_truncate(effect.error, untried ? AC_TIMER_ERROR_MAX : 0);
	char error[2 * AC_TIMER_ERROR_MAX + 16];
	snprintf(error, sizeof(error), "%.*s%s%.*s", RT_BYTES_ARG(said),
		in_progress       ? "; an earlier attempt got no response and may still succeed"
		: before.size > 0 ? "; before that: "
				  : "",
		RT_BYTES_ARG(before));
	becomes.tries += !untried;
	becomes.error = rt_bytes_str(error);
	const struct ac_outcome outcome = {
		.ok = attempt->verdict == TROUPE__TIMERS__VERDICT__VERDICT_DONE,
		.status = attempt->status,
		.tries = becomes.tries,
		.body = ac_timers_truncate(rt_bytes_str(attempt->body), AC_ANSWER_BODY_MAX),
		.error = becomes.error};
	bool over =
		outcome.ok || (!in_progress && leases_is_handled(timers, &effect, attempt->status));
	if (!over && leases_schedule_retry(timers, &becomes, attempt)) {
		ac_timers_write(timers, &becomes, 1);
		return;
	}
	becomes.queue = rt_bytes_str(AC_QUEUE_PARKED);
	becomes.due_ms = ac_host_wall_ms(ac_timers_host(timers));
	if (over) {
		becomes = (struct ps_timer){.name = effect.name, .pid = effect.pid};
	}
	ac_leases_conclude(timers, &effect, &becomes, &outcome);
}

static void leases_take_report(struct ac_timers *timers, const Troupe__Timers__Report *report)
{
	for (size_t i = 0; i < report->n_tries; i++) {
		const struct ac_timer *timer = LIST_FIRST(&timers->cache.leased);
		while (timer != NULL && timer->due.ticket != report->tries[i]->ticket) {
			timer = LIST_NEXT(timer, leased);
		}
		if (timer != NULL) {
			leases_write_attempt(timers, timer, report->tries[i]);
		}
	}
}

void ac_leases_report(struct ac_timers *timers, struct ac_call *call)
{
	Troupe__Timers__Report *report =
		ac_payload_unpack(call, &troupe__timers__report__descriptor);
	if (report != NULL && report->n_tries > TRIES_MAX) {
		ac_call_fail(call, TROUPE__CODE__CODE_TOO_LARGE,
			"field tries: has %zu items, but the limit is %u", report->n_tries,
			TRIES_MAX);
	} else if (report != NULL && ac_timers_may_write(timers, call)) {
		leases_take_report(timers, report);
		troupe__timers__report__free_unpacked(report, NULL);
		call->out.code = TROUPE__CODE__CODE_OK;
		ac_timers_answer_later(timers, call);
		return;
	}
	troupe__timers__report__free_unpacked(report, NULL);
	ac_answer(ac_timers_host(timers), call);
}
