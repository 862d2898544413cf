/* scans.c - runs reads of a shard's timer rows, one at a time. Each scan waits until the index has
 * everything that was committed when the scan was requested, and asks the indexer to catch up. */
#include "actors/timers/timers_core.h"
#include "persistence/sweep/sweep.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define PAGE_TIMERS  256u
#define PAGE_EFFECTS 32u
#define SCAN_BYTES   (256u * 1024u)
#define BACKOFF_MS   200u

struct page {
	struct rt_bytes queue;
	struct ps_due from, next;
	uint64_t until_ms;
};

struct ac_scan *ac_scan_new(
	struct ac_timers *timers, struct ac_call *call, Troupe__Timers__Ask *ask)
{
	struct ac_scan *scan = RT_MUST(malloc(sizeof(*scan)));
	*scan = (struct ac_scan){.timers = timers,
		.offset = timers->committed,
		.rows_end = &scan->rows,
		.most = UINT32_MAX,
		.call = call,
		.ask = ask};
	rt_arena_init(&scan->arena, 0, 0);
	return scan;
}

static void scan_forget_rows(struct ac_scan *scan)
{
	for (struct ac_timer *row = scan->rows, *next; row != NULL; row = next) {
		next = row->next;
		free(row);
	}
	scan->rows = NULL;
	scan->rows_end = &scan->rows;
	scan->count = 0;
	scan->size = 0;
	scan->more = false;
}

void ac_scan_free(struct ac_scan *scan)
{
	scan_forget_rows(scan);
	troupe__timers__ask__free_unpacked(scan->ask, NULL);
	rt_arena_done(&scan->arena);
	free(scan);
}

bool ac_scan_keep(void *arg, const struct ps_timer_row *row)
{
	struct ac_scan *scan = arg;
	scan->more = scan->count == scan->most || scan->size >= SCAN_BYTES;
	if (!scan->more) {
		*scan->rows_end = ac_timer_new(row);
		scan->rows_end = &(*scan->rows_end)->next;
		scan->count++;
		scan->size += row->packed.size;
	}
	return !scan->more;
}

void ac_scans_add(struct ac_scan *scan)
{
	TAILQ_INSERT_TAIL(&scan->timers->scans.waiting, scan, place);
	ac_timers_wake(scan->timers);
}

/* ---- running scans one at a time ---- */
static void scan_work(struct ps_job *job, struct ps_store *store)
{
	struct ac_scan *scan = (struct ac_scan *)job;
	struct ps_timer_walk walk = {store, scan->shard, ac_scan_keep, scan, &scan->info};
	scan->err = scan->read(scan, &walk);
}

static void scan_fail(struct ac_scan *scan)
{
	struct ac_timers *timers = scan->timers;
	if (scan->call != NULL) {
		bool typed = scan->err == RT_E_INVAL || scan->err == RT_E_NOTFOUND;
		ac_call_fail(scan->call,
			typed ? TROUPE__CODE__CODE_BAD_REQUEST : TROUPE__CODE__CODE_UNAVAILABLE,
			"%s", scan->info.text);
		ac_answer(ac_timers_host(timers), scan->call);
		ac_scan_free(scan);
		return;
	}
	if (ac_timers_may_warn(timers)) {
		rt_log(RT_LOG_ERROR, "timers", "shard %u: timers cannot be read: %s",
			timers->shard->index, scan->info.text);
	}
	timers->scans.backoff_until_ms = ac_timers_now_ms(timers) + BACKOFF_MS;
	scan_forget_rows(scan);
	ac_scans_add(scan);
}

static void scan_hand_back(struct ac_scan *scan)
{
	if (scan->call != NULL) {
		ac_hand_back(ac_timers_host(scan->timers), scan->call);
	}
	ac_scan_free(scan);
}

static uint64_t scans_swept(const struct ac_timers *timers)
{
	return ps_sweep_status_of(ac_timers_host(timers)->store, timers->shard->index).applied;
}

static void scan_is_read(struct ps_job *job)
{
	struct ac_scan *scan = (struct ac_scan *)job;
	struct ac_timers *timers = scan->timers;
	timers->scans.reading = false;
	ac_timers_wake(timers);
	if (scan->term != timers->term) {
		scan_hand_back(scan);
	} else if (scan->err != RT_OK) {
		scan_fail(scan);
	} else if (scan->call == NULL && scan->swept != scans_swept(timers)) {
		/* A sweep was applied during the read, so the rows may be timers of entities that
		 * are gone. Read again. */
		scan_forget_rows(scan);
		ac_scans_add(scan);
	} else {
		scan->done(scan);
		ac_scan_free(scan);
	}
}

static void scans_unbar(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_timers *timers = RT_CONTAINER(post, struct ac_timers, scans.barrier.post);
	(void)thread;
	timers->scans.barred = false;
	ac_timers_wake(timers);
}

/* Returns the first queued scan whose log offset is already indexed, or NULL. A scan for a queue's
 * next page needs the index only as far as the first scan of this Raft term did, so it may overtake
 * scans that wait for the indexer. */
static struct ac_scan *scans_first_ready(struct ac_timers *timers)
{
	struct ac_scans *scans = &timers->scans;
	struct ac_host *host = ac_timers_host(timers);
	uint64_t watermark = ps_store_index_watermark(host->store, timers->shard->index);
	struct ac_scan *scan;
	TAILQ_FOREACH (scan, &scans->waiting, place) {
		if (scan->offset <= watermark) {
			return scan;
		}
		if (!scans->barred && scan->offset <= timers->committed) {
			scans->barred = true;
			scans->barrier = (struct ps_barrier){
				.post.run = scans_unbar, .thread = host->thread};
			ps_stage_barrier(host->stage, &scans->barrier);
		}
	}
	return NULL;
}

void ac_scans_run(struct ac_timers *timers)
{
	struct ac_scans *scans = &timers->scans;
	struct ac_scan *scan;
	if (scans->reading || scans->backoff_until_ms > ac_timers_now_ms(timers) ||
		(scan = scans_first_ready(timers)) == NULL) {
		return;
	}
	scan->job = (struct ps_job){
		.work = scan_work, .done = scan_is_read, .low_priority = scan->call != NULL};
	scan->term = timers->term;
	scan->swept = scans_swept(timers);
	scan->shard = timers->shard->index;
	scan->now_ms = ac_host_wall_ms(ac_timers_host(timers));
	scan->registry = ac_timers_host(timers)->codec.registry;
	if (scan->begin != NULL) {
		scan->begin(scan);
	}
	if (ac_host_read(ac_timers_host(timers), &scan->job) == RT_OK) {
		TAILQ_REMOVE(&scans->waiting, scan, place);
		scans->reading = true;
	} else {
		scans->backoff_until_ms = ac_timers_now_ms(timers) + BACKOFF_MS;
	}
}

void ac_scans_end(struct ac_timers *timers)
{
	struct ac_scans *scans = &timers->scans;
	struct ac_scan *scan = TAILQ_FIRST(&scans->waiting);
	TAILQ_INIT(&scans->waiting);
	scans->pages = scans->pages && timers->leading;
	for (struct ac_scan *next; scan != NULL; scan = next) {
		next = TAILQ_NEXT(scan, place);
		if (!timers->leading) {
			scan_hand_back(scan);
		} else if (scan->call != NULL && scan->call->deadline_ms != 0 &&
			   scan->call->deadline_ms < ac_timers_now_ms(timers)) {
			scan->err = rt_errinfo_set(&scan->info, RT_E_AGAIN,
				"the timer index did not catch up with the log in time; nothing "
				"was written");
			scan_fail(scan);
		} else {
			TAILQ_INSERT_TAIL(&scans->waiting, scan, place);
		}
	}
}

/* ---- the survey: finding the first row of each queue ---- */
struct front {
	struct front *next;
	struct rt_bytes queue;
	struct ps_due due;
};

static bool survey_visit(void *arg, const struct ps_timer_row *row)
{
	struct ac_scan *scan = arg;
	struct rt_bytes queue = row->timer.queue;
	struct front *front = RT_MUST(rt_arena_alloc(&scan->arena, sizeof(*front)));
	queue.data = RT_MUST(rt_arena_copy(&scan->arena, queue.data, queue.size));
	*front = (struct front){scan->result, queue, {row->timer.due_ms, row->ticket}};
	scan->result = front;
	return true;
}

static rt_err survey_read(struct ac_scan *scan, struct ps_timer_walk *walk)
{
	scan->result = NULL;
	rt_arena_reset(&scan->arena);
	walk->visit = survey_visit;
	return ps_timers_fronts(walk);
}

static void survey_note_parked(struct ac_scan *scan)
{
	struct ac_timers *timers = scan->timers;
	timers->parked = timers->parked > scan->offset ? timers->parked : 0;
	for (const struct front *front = scan->result; front != NULL; front = front->next) {
		if (timers->parked == 0 && rt_bytes_is(front->queue, AC_QUEUE_PARKED)) {
			timers->parked = ps_ticket_offset(front->due.ticket);
		}
	}
}

static void scans_take_survey(struct ac_scan *scan)
{
	survey_note_parked(scan);
	for (const struct front *front = scan->result; front != NULL; front = front->next) {
		if (ac_queue_kind_of(front->queue) != AC_OF_INACTIVE) {
			struct ac_queue *queue =
				ac_timer_cache_queue(&scan->timers->cache, front->queue);
			queue->front =
				ps_due_before(front->due, queue->front) ? front->due : queue->front;
		}
	}
}

void ac_scans_survey(struct ac_timers *timers)
{
	struct ac_scan *scan = ac_scan_new(timers, NULL, NULL);
	scan->read = survey_read;
	scan->done = scans_take_survey;
	ac_scans_add(scan);
}

void ac_scans_recount(struct ac_timers *timers)
{
	struct ac_scan *scan = ac_scan_new(timers, NULL, NULL);
	scan->read = survey_read;
	scan->done = survey_note_parked;
	ac_scans_add(scan);
}

/* ---- reading a page of one queue ---- */
static bool scans_visit_page(void *arg, const struct ps_timer_row *row)
{
	struct ac_scan *scan = arg;
	struct page *page = scan->result;
	bool kept = row->timer.due_ms <= page->until_ms && ac_scan_keep(scan, row);
	page->next = kept ? AC_NOWHERE : (struct ps_due){row->timer.due_ms, row->ticket};
	return kept;
}

static rt_err scans_read_page(struct ac_scan *scan, struct ps_timer_walk *walk)
{
	struct page *page = scan->result;
	page->next = AC_NOWHERE;
	walk->visit = scans_visit_page;
	return ps_timers_due(walk, page->queue, page->from);
}

/* Sets the page's start to the queue's front just before the disk read. The front may have moved
 * since the page was requested, but does not move during the read. */
static void scans_begin_page(struct ac_scan *scan)
{
	struct page *page = scan->result;
	page->from = ac_timer_cache_queue(&scan->timers->cache, page->queue)->front;
}

static void scans_take_page(struct ac_scan *scan)
{
	struct ac_timer_cache *cache = &scan->timers->cache;
	const struct page *page = scan->result;
	struct ac_queue *queue = ac_timer_cache_queue(cache, page->queue);
	scan->timers->scans.pages = false;
	queue->front = page->next;
	for (struct ac_timer *row; (row = scan->rows) != NULL;) {
		scan->rows = row->next;
		ac_timer_cache_load(cache, queue, row);
	}
	/* Move the queue to the end, so that the other queues get their pages first. */
	TAILQ_REMOVE(&cache->queues, queue, place);
	TAILQ_INSERT_TAIL(&cache->queues, queue, place);
}

void ac_scans_page(struct ac_timers *timers, const struct ac_queue *queue, uint64_t until_ms)
{
	struct ac_scan *scan = ac_scan_new(timers, NULL, NULL);
	struct page *page = RT_MUST(rt_arena_alloc(&scan->arena, sizeof(*page)));
	const void *name = RT_MUST(rt_arena_copy(&scan->arena, queue->name.data, queue->name.size));
	*page = (struct page){.queue = rt_bytes_of(name, queue->name.size), .until_ms = until_ms};
	scan->result = page;
	scan->offset = timers->inherited;
	scan->most = queue->kind == AC_OF_EFFECTS ? PAGE_EFFECTS : PAGE_TIMERS;
	scan->begin = scans_begin_page;
	scan->read = scans_read_page;
	scan->done = scans_take_page;
	timers->scans.pages = true;
	TAILQ_INSERT_TAIL(&timers->scans.waiting, scan, place);
}
