/* timers.c - the loop that fires a shard's due timers and reads ahead. Also writes timer records,
 * dispatches calls, and handles changes of leadership. */
#include "actors/entity/reply.h"
#include "actors/system/run_rows.h"
#include "actors/timers/timers_core.h"
#include "persistence/together.h"
#include "proto/utf8.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock_skip.h"
#include "runtime/base/container.h"

#define RECORD_PID    AC_TIMERS_TYPE "|" AC_TIMERS_ALL
#define FIRINGS       4096u /* most timer commands in flight, for all shards together */
#define FIRINGS_LEAST 32u
/* Most timer commands in flight for one shard, because all may go to one entity's mailbox. */
#define FIRINGS_MOST  512u
#define SENDINGS_MOST 64u
#define STEPS         256u /* most timers fired per queue and pass, so that other work can run */
#define KEPT          256u /* indexed timers that each queue keeps in memory */
/* more timers are read from disk when a queue has fewer than this many in memory */
#define FEW           64u
#define FEW_EFFECTS   8u
/* How often to check again during a leadership transfer, or while the cluster's time is briefly
 * unknown. */
#define PAUSE_MS      20u
#define STEP_MS       100 /* a clock jump of more than this means that the clock was set */
#define UNSERVED_MS   30000u
#define WARN_MS       60000u

/* ---- the loop that fires timers and reads ahead ---- */
struct timers_turn {
	struct ac_timers *timers;
	uint64_t time_ms;  /* lower bound of the true time, given that clocks may differ */
	uint64_t after_ms; /* delay until the next pass; UINT64_MAX if none is needed */
};

static void timers_wake_at(struct timers_turn *turn, uint64_t time_ms)
{
	if (time_ms > turn->time_ms && time_ms - turn->time_ms < turn->after_ms) {
		turn->after_ms = time_ms - turn->time_ms;
	}
}

static void timers_fire_due(struct timers_turn *turn, struct ac_queue *queue)
{
	struct ac_timers *timers = turn->timers;
	bool schedules = queue->kind == AC_OF_SCHEDULES;
	for (uint32_t step = 0; queue->count > 0 && ac_queue_first(queue)->at_ms <= turn->time_ms;
		step++) {
		if (schedules ? timers->sendings >= SENDINGS_MOST
			      : timers->firings >= timers->firings_most) {
			return;
		}
		if (step == STEPS) {
			ac_timers_wake(timers);
			return;
		}
		(schedules ? ac_schedule_fire : ac_fire_timer)(
			timers, ac_timer_cache_take(&timers->cache, queue));
	}
}

/* Starts to read the queue's next page if it is needed soon. Timers that failed and were evicted
 * are read again only after all other due timers have been read. */
static void timers_read_ahead(struct timers_turn *turn, struct ac_queue *queue)
{
	struct ac_timers *timers = turn->timers;
	const struct ac_timer *first = ac_queue_first(queue);
	bool effects = queue->kind == AC_OF_EFFECTS;
	if (queue->again.ms != UINT64_MAX && !timers->scans.pages &&
		queue->front.ms > turn->time_ms && queue->again_ms <= turn->time_ms) {
		queue->front = queue->again;
		queue->again = AC_NOWHERE;
	}
	if (queue->again.ms != UINT64_MAX) {
		timers_wake_at(turn, queue->again_ms);
	}
	if (queue->front.ms == UINT64_MAX || queue->skipped_until_ms > turn->time_ms ||
		(effects && !ac_leases_have_sender(timers))) {
		return;
	}
	if (queue->front.ms > turn->time_ms + AC_AHEAD_MS / 2) {
		timers_wake_at(turn, queue->front.ms - AC_AHEAD_MS / 2);
	} else if (!timers->scans.pages && (queue->count < (effects ? FEW_EFFECTS : FEW) ||
						   queue->front.ms < first->at_ms)) {
		ac_scans_page(timers, queue, turn->time_ms + AC_AHEAD_MS);
	}
}

static void timers_age(struct ac_timers *timers)
{
	struct ac_host *host = ac_timers_host(timers);
	if (!timers->scans.reading) {
		ac_timer_cache_evict(&timers->cache,
			ps_store_index_watermark(host->store, timers->shard->index),
			ac_host_time(host)->earliest_ms + AC_AHEAD_MS, KEPT);
	}
}

/* Makes one pass over the shard's timer queues, and fires the due timers. A due timer that cannot
 * fire now waits for the next ac_timers_wake. */
static void timers_turn_queues(struct timers_turn *turn)
{
	struct ac_timers *timers = turn->timers;
	uint64_t leases_ms = ac_leases_run(timers, turn->time_ms);
	turn->after_ms = leases_ms < turn->after_ms ? leases_ms : turn->after_ms;
	struct ac_queue *queue, *next;
	TAILQ_FOREACH_SAFE (queue, &timers->cache.queues, place, next) {
		ac_queue_limit_backoffs(queue, turn->time_ms);
		if (queue->kind != AC_OF_EFFECTS) {
			timers_fire_due(turn, queue);
		}
		timers_read_ahead(turn, queue);
		if (queue->count > 0) {
			timers_wake_at(turn, ac_queue_first(queue)->at_ms);
		}
		ac_timer_cache_tidy(&timers->cache, queue);
	}
}

static int64_t timers_lead_ms(const struct ac_timers *timers)
{
	return (int64_t)ac_host_time(ac_timers_host(timers))->earliest_ms -
	       (int64_t)ac_timers_now_ms(timers);
}

static void timers_turn_take(struct rt_thread *thread, struct rt_timer *wake)
{
	struct ac_timers *timers = RT_CONTAINER(wake, struct ac_timers, wake);
	struct timers_turn turn = {
		timers, ac_host_time(ac_timers_host(timers))->earliest_ms, UINT64_MAX};
	timers->soon = false;
	timers->lead_ms = timers_lead_ms(timers);
	timers_age(timers);
	if (turn.time_ms == 0 || !timers->port->is_open(timers->shard)) {
		turn.after_ms = PAUSE_MS;
	} else if (!timers->closing) {
		timers_turn_queues(&turn);
	}
	ac_scans_run(timers);
	if (timers->scans.backoff_until_ms > ac_timers_now_ms(timers)) {
		timers_wake_at(&turn,
			turn.time_ms + timers->scans.backoff_until_ms - ac_timers_now_ms(timers));
	}
	if (!timers->soon && turn.after_ms != UINT64_MAX) {
		rt_timer_start(thread, wake, turn.after_ms);
	}
}

void ac_timers_wake(struct ac_timers *timers)
{
	if (timers->leading && !timers->soon) {
		timers->soon = true;
		rt_timer_start(ac_timers_host(timers)->thread, &timers->wake, 0);
	}
}

void ac_timers_tick(struct ac_timers *timers)
{
	if (!timers->leading) {
		return;
	}
	ac_scans_end(timers);
	const struct ac_time *time = ac_host_time(ac_timers_host(timers));
	if (time->earliest_ms == 0 || ac_timers_ahead_ms(time) == 0) {
		timers->agreed_ms = ac_timers_now_ms(timers);
	}
	if (!TAILQ_EMPTY(&timers->cache.unindexed) ||
		(!TAILQ_EMPTY(&timers->cache.queues) &&
			llabs(timers_lead_ms(timers) - timers->lead_ms) > STEP_MS)) {
		ac_timers_wake(timers);
	}
}

/* ---- records ---- */
void ac_timers_note(struct ac_shard *shard, uint64_t offset, const struct ps_record *record)
{
	struct ac_timers *timers = shard->timers;
	struct rt_bytes rest = record->timers;
	struct ps_timer_row row;
	for (uint32_t i = 0;
		timers != NULL && timers->leading && ps_timers_next(&rest, &row.packed, &row.timer);
		i++) {
		if (rt_bytes_is(row.timer.pid, PS_TOGETHER_PID) ||
			ac_runs_own_row(row.timer.pid.size > 0 ? row.timer.pid : record->pid)) {
			continue;
		}
		row.ticket = ps_ticket(offset, i);
		row.timer.pid = row.timer.pid.size > 0 ? row.timer.pid : record->pid;
		ac_timer_cache_put(&timers->cache, ac_timer_new(&row));
		if (rt_bytes_is(row.timer.queue, AC_QUEUE_PARKED)) {
			timers->parked = offset;
		}
	}
}

void ac_timers_committed(struct ac_timers *timers, uint64_t upto)
{
	uint64_t last = timers->shard->timers_offset;
	if (timers->committed < last) {
		timers->committed = upto < last ? upto : last;
		ac_timer_cache_commit(&timers->cache, upto);
		ac_timers_wake(timers);
	}
	if (timers->recounts && timers->committed == last) {
		timers->recounts = false;
		ac_scans_recount(timers);
	}
}

void ac_timers_each_owner(
	const struct ac_timers *timers, void (*each)(void *arg, struct rt_bytes pid), void *arg)
{
	const struct ac_timer_cache *cache = &timers->cache;
	for (uint32_t i = 0; cache->buckets != NULL && i <= cache->mask; i++) {
		for (const struct ac_timer *timer = cache->buckets[i]; timer != NULL;
			timer = timer->next) {
			if (timer->due.ms != 0) {
				each(arg, timer->pid);
			}
		}
	}
}

bool ac_timers_may_write(const struct ac_timers *timers, struct ac_call *call)
{
	struct ac_host *host = ac_timers_host(timers);
	if (host->read_only && call != NULL) {
		enum ac_operation_id verb = call->operation;
		bool stops = verb == AC_OP_TIMERS_CLEAR || verb == AC_OP_TIMERS_DROP ||
			     verb == AC_OP_TIMERS_PAUSE || verb == AC_OP_TIMERS_REMOVE;
		if (stops &&
			ac_reserve_take(&host->reserve, AC_RESERVE_TIMERS, call->in.payload.size)) {
			return true;
		}
		ac_reply_disk_full(call, host);
	}
	return !host->read_only;
}

void ac_timers_write(struct ac_timers *timers, const struct ps_timer *list, uint32_t count)
{
	ac_timers_write_after(timers, list, count, (struct rt_bytes){0});
}

void ac_timers_write_after(struct ac_timers *timers, const struct ps_timer *list, uint32_t count,
	struct rt_bytes cause)
{
	struct ac_host *host = ac_timers_host(timers);
	size_t size = 0;
	RT_ASSERT(timers->leading && timers->shard->leading);
	for (uint32_t i = 0; i < count; i++) {
		size += ps_timer_size(&list[i]);
	}
	uint8_t *at = RT_MUST(rt_arena_alloc(&host->codec.arena, size));
	const struct ps_record record = {.term = timers->shard->term,
		.kind = PS_KIND_COMMAND,
		.time_ms = ac_host_wall_ms(host),
		.pid = rt_bytes_str(RECORD_PID),
		.first_seq = 1,
		.depends_on = cause,
		.timers = rt_bytes_of(at, size)};
	for (uint32_t i = 0; i < count; i++) {
		at = ps_timer_put(at, &list[i]);
	}
	uint64_t offset = ac_shard_append(timers->shard, &record, NULL);
	RT_ASSERT(offset != 0);
	rt_arena_reset(&host->codec.arena);
}

void ac_timers_answer_later(struct ac_timers *timers, struct ac_call *call)
{
	struct ac_shard *shard = timers->shard;
	if (shard->timers_offset <= shard->committed) {
		ac_shard_answer(shard, call);
	} else {
		ac_shard_hold(shard, AC_PENDING_RECORD, shard->timers_offset, NULL, call);
	}
}

uint64_t ac_timers_due_now(const struct ac_timers *timers)
{
	const struct ac_time *time = ac_host_time(ac_timers_host(timers));
	return time->earliest_ms != 0 ? time->earliest_ms : time->wall_ms;
}

bool ac_timers_may_warn(struct ac_timers *timers)
{
	uint64_t now_ms = ac_timers_now_ms(timers);
	bool may = timers->warned_ms == 0 || now_ms >= timers->warned_ms + WARN_MS;
	timers->warned_ms = may ? now_ms : timers->warned_ms;
	return may;
}

char *ac_timers_entity(struct rt_bytes pid, struct rt_arena *arena)
{
	char *entity = RT_MUST(rt_arena_copy(arena, pid.data, pid.size));
	char *bar = strchr(entity, '|');
	if (bar != NULL) {
		*bar = '/';
	}
	return entity;
}

struct rt_bytes ac_timers_truncate(struct rt_bytes text, size_t most)
{
	size_t size = 0;
	for (size_t length; size < text.size; size += length) {
		length = pr_utf8_length(rt_bytes_of(text.data + size, text.size - size));
		if (length == 0 || size + length > most) {
			break;
		}
	}
	return rt_bytes_of(text.data, size);
}

/* ---- calls ---- */
/* Queues a scan for an operator's request. Returns false if it has failed the call instead. */
static bool timers_take_ask(struct ac_timers *timers, struct ac_call *call)
{
	enum ac_timers_reach reach;
	Troupe__Timers__Ask *ask = ac_timers_read_ask(call, &reach);
	if (ask == NULL) {
		return false;
	}
	struct ac_scan *scan = ac_scan_new(timers, call, ask);
	if (call->in.kind == TROUPE__KIND__KIND_QUERY) {
		ac_listing_begin(scan);
	} else if (reach != AC_REACH_SCHEDULES) {
		ac_edits_begin(scan);
	} else if (!ac_schedule_edits_begin(scan)) {
		ac_scan_free(scan);
		return false;
	}
	ac_scans_add(scan);
	return true;
}

void ac_timers_call(struct ac_timers *timers, struct ac_call *call)
{
	call->out.shard = timers->shard->index;
	if (rt_clock_skipped_ms() != 0 && llabs(timers_lead_ms(timers) - timers->lead_ms) > 1) {
		/* A test has moved the clock, and should not have to wait for the next tick. */
		ac_timers_wake(timers);
	}
	if (call->operation == AC_OP_TIMERS_TAKE) {
		ac_leases_take(timers, call);
	} else if (call->operation == AC_OP_TIMERS_REPORT) {
		ac_leases_report(timers, call);
	} else if (!timers_take_ask(timers, call)) {
		ac_answer(ac_timers_host(timers), call);
	}
}

void ac_timers_status(struct ac_timers *timers, struct ac_timers_status *sum)
{
	uint64_t time_ms = ac_host_time(ac_timers_host(timers))->earliest_ms;
	bool unsent = false;
	const struct ac_queue *queue;
	sum->fired += timers->fired;
	sum->failing += timers->cache.failing;
	sum->in_memory += timers->cache.count;
	sum->parked += timers->parked != 0;
	sum->error = timers->cache.failing > 0 ? timers->error : sum->error;
	TAILQ_FOREACH (queue, &timers->cache.queues, place) {
		const struct ac_timer *first = ac_queue_first(queue);
		uint64_t due_ms = first != NULL && first->at_ms < queue->front.ms ? first->at_ms
										  : queue->front.ms;
		uint64_t late_ms = due_ms < time_ms ? time_ms - due_ms : 0;
		if (queue->kind == AC_OF_EFFECTS) {
			unsent |= due_ms <= time_ms;
		} else if (late_ms > sum->late_ms && timers->cache.failing == 0) {
			sum->late_ms = late_ms;
		}
	}
	sum->unsent += unsent && !ac_leases_have_sender(timers) &&
		       ac_timers_now_ms(timers) >= timers->led_ms + UNSERVED_MS;
}

/* ---- life cycle ---- */
struct ac_timers *ac_timers_open(
	struct ac_shard *shard, uint32_t shard_count, const struct ac_timers_port *port)
{
	struct ac_timers *timers = RT_MUST(malloc(sizeof(*timers)));
	uint32_t share = FIRINGS / shard_count;
	*timers = (struct ac_timers){.shard = shard,
		.port = port,
		.shard_count = shard_count,
		.firings_most = share < FIRINGS_LEAST  ? FIRINGS_LEAST
				: share > FIRINGS_MOST ? FIRINGS_MOST
						       : share};
	ac_timer_cache_init(&timers->cache);
	TAILQ_INIT(&timers->scans.waiting);
	rt_timer_init(&timers->wake, timers_turn_take);
	return timers;
}

void ac_timers_free(struct ac_timers *timers)
{
	RT_ASSERT(timers == NULL || !timers->leading);
	free(timers);
}

void ac_timers_lead(struct ac_timers *timers)
{
	struct ac_shard *shard = timers->shard;
	RT_ASSERT(!timers->leading && shard->leading);
	timers->leading = true;
	timers->led_ms = timers->agreed_ms = ac_timers_now_ms(timers);
	timers->taken_ms = 0;
	timers->unreported = ps_ticket(shard->tail + 1, 0);
	/* Cap the offset of the last record with timers: that record may have been truncated since
	 * this node last led. */
	shard->timers_offset =
		shard->timers_offset < shard->tail ? shard->timers_offset : shard->tail;
	timers->inherited = timers->committed = shard->timers_offset;
	ac_scans_survey(timers);
}

void ac_timers_leave(struct ac_timers *timers)
{
	if (!timers->leading) {
		return;
	}
	timers->leading = timers->soon = timers->recounts = false;
	timers->term++;
	timers->parked = 0;
	rt_timer_stop(ac_timers_host(timers)->thread, &timers->wake);
	ac_timer_cache_clear(&timers->cache);
	ac_scans_end(timers);
	ac_leases_end(timers);
}

void ac_timers_close(struct ac_timers *timers)
{
	timers->closing = true;
	ac_leases_end(timers);
}
