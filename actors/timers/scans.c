/* Reads of a shard's rows. Each waits until the rows have all that was committed when it was asked
 * for, and has the indexer hurry for that. */
#include "actors/timers/timers_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define PAGE_TIMERS  256u
#define PAGE_EFFECTS 32u
#define LOOK_BYTES   (256u * 1024u)
#define REST_MS      200u

struct page {
	struct rt_bytes queue;
	struct ps_due from, next;
	uint64_t until_ms;
};

struct ac_look *ac_look_new(
	struct ac_timers *timers, struct ac_call *call, Troupe__Timers__Ask *ask)
{
	struct ac_look *look = RT_MUST(malloc(sizeof(*look)));
	*look = (struct ac_look){.timers = timers,
		.offset = timers->committed,
		.rows_end = &look->rows,
		.most = UINT32_MAX,
		.call = call,
		.ask = ask};
	rt_arena_init(&look->arena, 0, 0);
	return look;
}

static void look_forget_rows(struct ac_look *look)
{
	for (struct ac_timer *row = look->rows, *next; row != NULL; row = next) {
		next = row->next;
		free(row);
	}
	look->rows = NULL;
	look->rows_end = &look->rows;
	look->count = 0;
	look->size = 0;
	look->more = false;
}

void ac_look_free(struct ac_look *look)
{
	look_forget_rows(look);
	troupe__timers__ask__free_unpacked(look->ask, NULL);
	rt_arena_done(&look->arena);
	free(look);
}

bool ac_look_keep(void *arg, const struct ps_timer_row *row)
{
	struct ac_look *look = arg;
	look->more = look->count == look->most || look->size >= LOOK_BYTES;
	if (!look->more) {
		*look->rows_end = ac_timer_new(row);
		look->rows_end = &(*look->rows_end)->next;
		look->count++;
		look->size += row->packed.size;
	}
	return !look->more;
}

void ac_looks_add(struct ac_look *look)
{
	TAILQ_INSERT_TAIL(&look->timers->looks.waiting, look, place);
	ac_timers_soon(look->timers);
}

/* ---- one after the other ---- */
static void look_work(struct ps_job *job, struct ps_store *store)
{
	struct ac_look *look = (struct ac_look *)job;
	struct ps_timer_walk walk = {store, look->shard, ac_look_keep, look, &look->info};
	look->err = look->read(look, &walk);
}

static void look_fail(struct ac_look *look)
{
	struct ac_timers *timers = look->timers;
	if (look->call != NULL) {
		bool typed = look->err == RT_E_INVAL || look->err == RT_E_NOTFOUND;
		ac_call_fail(look->call,
			typed ? TROUPE__CODE__CODE_BAD_REQUEST : TROUPE__CODE__CODE_UNAVAILABLE,
			"%s", look->info.text);
		ac_answer(ac_timers_host(timers), look->call);
		ac_look_free(look);
		return;
	}
	if (ac_timers_may_warn(timers)) {
		rt_log(RT_LOG_ERROR, "timers", "shard %u: timers cannot be read: %s",
			timers->shard->index, look->info.text);
	}
	timers->looks.rests_until_ms = ac_timers_now_ms(timers) + REST_MS;
	look_forget_rows(look);
	ac_looks_add(look);
}

static void look_hand_back(struct ac_look *look, const char *why)
{
	if (look->call != NULL) {
		ac_hand_back(ac_timers_host(look->timers), look->call,
			TROUPE__CODE__CODE_UNAVAILABLE, why);
	}
	ac_look_free(look);
}

static void look_is_read(struct ps_job *job)
{
	struct ac_look *look = (struct ac_look *)job;
	struct ac_timers *timers = look->timers;
	timers->looks.reading = false;
	ac_timers_soon(timers);
	if (look->term != timers->term) {
		look_hand_back(look, "the shard is no longer served here");
	} else if (look->err != RT_OK) {
		look_fail(look);
	} else {
		look->done(look);
		ac_look_free(look);
	}
}

static void looks_unbar(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_timers *timers = RT_CONTAINER(post, struct ac_timers, looks.barrier.post);
	(void)thread;
	timers->looks.barred = false;
	ac_timers_soon(timers);
}

/* A page needs no newer rows than the survey had, so it does not wait behind a look that does. */
static struct ac_look *looks_first_ready(struct ac_timers *timers)
{
	struct ac_looks *looks = &timers->looks;
	struct ac_host *host = ac_timers_host(timers);
	uint64_t watermark = ps_store_index_watermark(host->store, timers->shard->index);
	struct ac_look *look;
	TAILQ_FOREACH (look, &looks->waiting, place) {
		if (look->offset <= watermark) {
			return look;
		}
		if (!looks->barred && look->offset <= timers->committed) {
			looks->barred = true;
			looks->barrier = (struct ps_barrier){
				.post.run = looks_unbar, .worker = host->thread};
			ps_stage_barrier(host->stage, &looks->barrier);
		}
	}
	return NULL;
}

void ac_looks_run(struct ac_timers *timers)
{
	struct ac_looks *looks = &timers->looks;
	struct ac_look *look;
	if (looks->reading || looks->rests_until_ms > ac_timers_now_ms(timers) ||
		(look = looks_first_ready(timers)) == NULL) {
		return;
	}
	look->job = (struct ps_job){
		.work = look_work, .done = look_is_read, .low_priority = look->call != NULL};
	look->term = timers->term;
	look->shard = timers->shard->index;
	look->now_ms = ac_host_wall_ms(ac_timers_host(timers));
	look->registry = ac_timers_host(timers)->codec.registry;
	if (look->begin != NULL) {
		look->begin(look);
	}
	if (ac_host_read(ac_timers_host(timers), &look->job) == RT_OK) {
		TAILQ_REMOVE(&looks->waiting, look, place);
		looks->reading = true;
	} else {
		looks->rests_until_ms = ac_timers_now_ms(timers) + REST_MS;
	}
}

void ac_looks_end(struct ac_timers *timers, const char *why)
{
	struct ac_looks *looks = &timers->looks;
	struct ac_look *look = TAILQ_FIRST(&looks->waiting);
	TAILQ_INIT(&looks->waiting);
	looks->pages = looks->pages && why == NULL;
	for (struct ac_look *next; look != NULL; look = next) {
		next = TAILQ_NEXT(look, place);
		if (why != NULL) {
			look_hand_back(look, why);
		} else if (look->call != NULL && look->call->deadline_ms != 0 &&
			   look->call->deadline_ms < ac_timers_now_ms(timers)) {
			look->err = rt_errinfo_set(&look->info, RT_E_AGAIN,
				"the index did not catch up in time; nothing was written");
			look_fail(look);
		} else {
			TAILQ_INSERT_TAIL(&looks->waiting, look, place);
		}
	}
}

/* ---- the fronts of all queues ---- */
struct front {
	struct front *next;
	struct rt_bytes queue;
	struct ps_due due;
};

static bool survey_visit(void *arg, const struct ps_timer_row *row)
{
	struct ac_look *look = arg;
	struct rt_bytes queue = row->timer.queue;
	struct front *front = RT_MUST(rt_arena_alloc(&look->arena, sizeof(*front)));
	queue.data = RT_MUST(rt_arena_copy(&look->arena, queue.data, queue.size));
	*front = (struct front){look->result, queue, {row->timer.due_ms, row->ticket}};
	look->result = front;
	return true;
}

static rt_err survey_read(struct ac_look *look, struct ps_timer_walk *walk)
{
	look->result = NULL;
	rt_arena_reset(&look->arena);
	walk->visit = survey_visit;
	return ps_timers_fronts(walk);
}

static void survey_note_parked(struct ac_look *look)
{
	struct ac_timers *timers = look->timers;
	timers->parked = timers->parked > look->offset ? timers->parked : 0;
	for (const struct front *front = look->result; front != NULL; front = front->next) {
		if (timers->parked == 0 &&
			rt_bytes_equal(front->queue, rt_bytes_str(AC_QUEUE_PARKED))) {
			timers->parked = ps_ticket_offset(front->due.ticket);
		}
	}
}

static void looks_take_survey(struct ac_look *look)
{
	survey_note_parked(look);
	for (const struct front *front = look->result; front != NULL; front = front->next) {
		if (ac_queue_kind_of(front->queue) != AC_OF_RESTING) {
			struct ac_queue *queue = ac_held_queue(&look->timers->held, front->queue);
			queue->front =
				ps_due_before(front->due, queue->front) ? front->due : queue->front;
		}
	}
}

void ac_looks_survey(struct ac_timers *timers)
{
	struct ac_look *look = ac_look_new(timers, NULL, NULL);
	look->read = survey_read;
	look->done = looks_take_survey;
	ac_looks_add(look);
}

void ac_looks_recount(struct ac_timers *timers)
{
	struct ac_look *look = ac_look_new(timers, NULL, NULL);
	look->read = survey_read;
	look->done = survey_note_parked;
	ac_looks_add(look);
}

/* ---- a page of one ---- */
static bool looks_visit_page(void *arg, const struct ps_timer_row *row)
{
	struct ac_look *look = arg;
	struct page *page = look->result;
	bool kept = row->timer.due_ms <= page->until_ms && ac_look_keep(look, row);
	page->next = kept ? AC_NOWHERE : (struct ps_due){row->timer.due_ms, row->ticket};
	return kept;
}

static rt_err looks_read_page(struct ac_look *look, struct ps_timer_walk *walk)
{
	struct page *page = look->result;
	page->next = AC_NOWHERE;
	walk->visit = looks_visit_page;
	return ps_timers_due(walk, page->queue, page->from);
}

/* The front may have moved since the page was asked for; it does not while that is read. */
static void looks_begin_page(struct ac_look *look)
{
	struct page *page = look->result;
	page->from = ac_held_queue(&look->timers->held, page->queue)->front;
}

static void looks_take_page(struct ac_look *look)
{
	struct ac_held *held = &look->timers->held;
	const struct page *page = look->result;
	struct ac_queue *queue = ac_held_queue(held, page->queue);
	look->timers->looks.pages = false;
	queue->front = page->next;
	for (struct ac_timer *row; (row = look->rows) != NULL;) {
		look->rows = row->next;
		ac_held_load(held, queue, row);
	}
	/* The others come first the next time. */
	TAILQ_REMOVE(&held->queues, queue, place);
	TAILQ_INSERT_TAIL(&held->queues, queue, place);
}

void ac_looks_page(struct ac_timers *timers, const struct ac_queue *queue, uint64_t until_ms)
{
	struct ac_look *look = ac_look_new(timers, NULL, NULL);
	struct page *page = RT_MUST(rt_arena_alloc(&look->arena, sizeof(*page)));
	const void *name = RT_MUST(rt_arena_copy(&look->arena, queue->name.data, queue->name.size));
	*page = (struct page){.queue = rt_bytes_of(name, queue->name.size), .until_ms = until_ms};
	look->result = page;
	look->offset = timers->inherited;
	look->most = queue->kind == AC_OF_EFFECTS ? PAGE_EFFECTS : PAGE_TIMERS;
	look->begin = looks_begin_page;
	look->read = looks_read_page;
	look->done = looks_take_page;
	timers->looks.pages = true;
	TAILQ_INSERT_TAIL(&timers->looks.waiting, look, place);
}
