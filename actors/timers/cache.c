/* cache.c - the hash table and the heaps that hold a shard's timers in memory. */
#include "actors/timers/cache.h"

#include "runtime/base/array.h"
#include "runtime/base/hash.h"

#define BUCKETS_LEAST 16u

enum ac_queue_kind ac_queue_kind_of(struct rt_bytes name)
{
	return name.size == 0                          ? AC_OF_TIMERS
	       : name.data[0] != '$'                   ? AC_OF_EFFECTS
	       : rt_bytes_is(name, AC_QUEUE_SCHEDULES) ? AC_OF_SCHEDULES
						       : AC_OF_INACTIVE;
}

static uint64_t cache_hash(struct rt_bytes pid, struct rt_bytes name)
{
	return rt_hash_mix(rt_hash(pid.data, pid.size)) + rt_hash(name.data, name.size);
}

struct ac_timer *ac_timer_new(const struct ps_timer_row *row)
{
	const struct rt_bytes pid = row->timer.pid, name = row->timer.name;
	struct ac_timer *timer = RT_MUST(malloc(sizeof(*timer) + pid.size + row->packed.size));
	uint8_t *packed = timer->bytes + pid.size;
	*timer = (struct ac_timer){.due = {row->timer.due_ms, row->ticket},
		.hash = cache_hash(pid, name),
		.at_ms = row->timer.due_ms,
		.pid = rt_bytes_of(timer->bytes, pid.size),
		.name = rt_bytes_of(packed + (name.data - row->packed.data), name.size),
		.packed = rt_bytes_of(packed, row->packed.size)};
	memcpy(timer->bytes, pid.data, pid.size);
	memcpy(packed, row->packed.data, row->packed.size);
	return timer;
}

struct ps_timer ac_timer_decode(const struct ac_timer *timer)
{
	struct ps_timer open;
	bool good = ps_timer_decode(timer->packed, &open);
	RT_ASSERT(good);
	open.pid = timer->pid;
	return open;
}

/* ---- a queue's heap ---- */
static bool heap_before(const struct ac_timer *a, const struct ac_timer *b)
{
	return ps_due_before(
		(struct ps_due){a->at_ms, a->due.ticket}, (struct ps_due){b->at_ms, b->due.ticket});
}

/* Sifts the timer up or down from the free position `at`. */
static void heap_sift(struct ac_queue *queue, uint32_t at, struct ac_timer *timer)
{
	struct ac_timer **heap = queue->heap;
	for (; at > 0 && heap_before(timer, heap[(at - 1) / 2]); at = (at - 1) / 2) {
		heap[at] = heap[(at - 1) / 2];
		heap[at]->index = at;
	}
	for (uint32_t child; (child = 2 * at + 1) < queue->count; at = child) {
		child += child + 1 < queue->count && heap_before(heap[child + 1], heap[child]);
		if (!heap_before(heap[child], timer)) {
			break;
		}
		heap[at] = heap[child];
		heap[at]->index = at;
	}
	heap[at] = timer;
	timer->index = at;
}

static void heap_add(struct ac_queue *queue, struct ac_timer *timer)
{
	RT_ARRAY_GROW(queue->heap, queue->cap, queue->count + 1);
	timer->queue = queue;
	timer->state = AC_TIMER_WAITING;
	heap_sift(queue, queue->count++, timer);
}

static void heap_remove(struct ac_queue *queue, const struct ac_timer *timer)
{
	RT_ASSERT(queue->heap[timer->index] == timer);
	if (timer->index < --queue->count) {
		heap_sift(queue, timer->index, queue->heap[queue->count]);
	}
}

struct ac_timer *ac_timer_cache_take(struct ac_timer_cache *cache, struct ac_queue *queue)
{
	struct ac_timer *timer = queue->heap[0];
	heap_remove(queue, timer);
	timer->state = AC_TIMER_IN_FLIGHT;
	queue->in_flight++;
	if (queue->kind == AC_OF_EFFECTS) {
		LIST_INSERT_HEAD(&cache->leased, timer, leased);
	}
	return timer;
}

static void cache_end_flight(struct ac_timer *timer)
{
	timer->queue->in_flight--;
	if (timer->queue->kind == AC_OF_EFFECTS) {
		LIST_REMOVE(timer, leased);
	}
}

void ac_timer_cache_return(struct ac_timer *timer, uint64_t at_ms)
{
	RT_ASSERT(timer->state == AC_TIMER_IN_FLIGHT && timer->firing == NULL);
	cache_end_flight(timer);
	timer->at_ms = at_ms;
	if (at_ms > timer->due.ms && at_ms > timer->queue->retry_ms) {
		timer->queue->retry_ms = at_ms;
	}
	heap_add(timer->queue, timer);
}

void ac_queue_limit_backoffs(struct ac_queue *queue, uint64_t time_ms)
{
	/* Queues of effects are exempt: their again_ms is no backoff, but the expiry of an effect
	 * that was passed over because no sender wanted it (skips.h). */
	if (queue->kind != AC_OF_EFFECTS && queue->again_ms > time_ms + AC_BACKOFF_MAX_MS) {
		queue->again_ms = time_ms;
	}
	if (queue->retry_ms <= time_ms + AC_BACKOFF_MAX_MS) {
		return;
	}
	uint32_t count = queue->count;
	queue->retry_ms = 0;
	queue->count = 0;
	for (uint32_t i = 0; i < count; i++) {
		struct ac_timer *timer = queue->heap[i];
		timer->at_ms = timer->due.ms;
		heap_sift(queue, queue->count++, timer);
	}
}

/* ---- queues ---- */
struct ac_queue *ac_timer_cache_queue(struct ac_timer_cache *cache, struct rt_bytes name)
{
	struct ac_queue *queue;
	TAILQ_FOREACH (queue, &cache->queues, place) {
		if (rt_bytes_equal(queue->name, name)) {
			return queue;
		}
	}
	queue = RT_MUST(malloc(sizeof(*queue) + name.size));
	*queue = (struct ac_queue){.kind = ac_queue_kind_of(name),
		.front = AC_NOWHERE,
		.again = AC_NOWHERE,
		.name = rt_bytes_of(queue->bytes, name.size)};
	rt_bytes_put(queue->bytes, name);
	TAILQ_INSERT_TAIL(&cache->queues, queue, place);
	return queue;
}

void ac_timer_cache_tidy(struct ac_timer_cache *cache, struct ac_queue *queue)
{
	if (queue->count > 0) {
		return;
	}
	free(queue->heap);
	queue->heap = NULL;
	queue->cap = 0;
	if (queue->in_flight == 0 && queue->front.ms == UINT64_MAX &&
		queue->again.ms == UINT64_MAX) {
		TAILQ_REMOVE(&cache->queues, queue, place);
		free(queue);
	}
}

/* ---- by name ---- */
static void cache_resize(struct ac_timer_cache *cache, uint32_t size)
{
	struct ac_timer **buckets = RT_MUST(calloc(size, sizeof(struct ac_timer *)));
	for (uint32_t i = 0; cache->buckets != NULL && i <= cache->mask; i++) {
		for (struct ac_timer *timer = cache->buckets[i], *next; timer != NULL;
			timer = next) {
			next = timer->next;
			timer->next = buckets[timer->hash & (size - 1)];
			buckets[timer->hash & (size - 1)] = timer;
		}
	}
	free(cache->buckets);
	cache->buckets = buckets;
	cache->mask = size - 1;
}

static struct ac_timer *cache_lookup(const struct ac_timer_cache *cache, uint64_t hash,
	struct rt_bytes pid, struct rt_bytes name)
{
	struct ac_timer *timer = cache->buckets == NULL ? NULL : cache->buckets[hash & cache->mask];
	while (timer != NULL && (timer->hash != hash || !rt_bytes_equal(timer->name, name) ||
					!rt_bytes_equal(timer->pid, pid))) {
		timer = timer->next;
	}
	return timer;
}

struct ac_timer *ac_timer_cache_find(
	const struct ac_timer_cache *cache, struct rt_bytes pid, struct rt_bytes name)
{
	return cache_lookup(cache, cache_hash(pid, name), pid, name);
}

static void cache_link(struct ac_timer_cache *cache, struct ac_timer *timer)
{
	if (cache->buckets == NULL || cache->count > cache->mask) {
		cache_resize(cache, cache->buckets == NULL ? BUCKETS_LEAST : 2 * (cache->mask + 1));
	}
	timer->next = cache->buckets[timer->hash & cache->mask];
	cache->buckets[timer->hash & cache->mask] = timer;
	cache->count++;
}

static void cache_mark_indexed(struct ac_timer_cache *cache, struct ac_timer *timer)
{
	cache->open = cache->open == timer ? TAILQ_NEXT(timer, age) : cache->open;
	TAILQ_REMOVE(&cache->unindexed, timer, age);
	timer->unindexed = false;
}

void ac_timer_cache_remove(struct ac_timer_cache *cache, struct ac_timer *timer)
{
	struct ac_timer **link = &cache->buckets[timer->hash & cache->mask];
	while (*link != timer) {
		link = &(*link)->next;
	}
	*link = timer->next;
	cache->count--;
	cache->failing -= timer->error != NULL;
	free(timer->error);
	timer->error = NULL;
	if (timer->unindexed) {
		cache_mark_indexed(cache, timer);
	}
	if (timer->state == AC_TIMER_WAITING) {
		heap_remove(timer->queue, timer);
	} else if (timer->state == AC_TIMER_IN_FLIGHT) {
		cache_end_flight(timer);
	}
	if (timer->firing == NULL) {
		free(timer);
		return;
	}
	timer->firing->over = true;
	timer->state = AC_TIMER_REPLACED;
	timer->queue = NULL;
}

void ac_timer_cache_put(struct ac_timer_cache *cache, struct ac_timer *timer)
{
	struct ac_timer *before = cache_lookup(cache, timer->hash, timer->pid, timer->name);
	if (before != NULL) {
		ac_timer_cache_remove(cache, before);
	}
	cache_link(cache, timer);
	timer->state = AC_TIMER_UNCOMMITTED;
	timer->unindexed = true;
	TAILQ_INSERT_TAIL(&cache->unindexed, timer, age);
	cache->open = cache->open != NULL ? cache->open : timer;
}

void ac_timer_cache_load(
	struct ac_timer_cache *cache, struct ac_queue *queue, struct ac_timer *timer)
{
	if (cache_lookup(cache, timer->hash, timer->pid, timer->name) != NULL) {
		free(timer);
		return;
	}
	cache_link(cache, timer);
	heap_add(queue, timer);
}

/* ---- by age ---- */
void ac_timer_cache_commit(struct ac_timer_cache *cache, uint64_t upto)
{
	for (; cache->open != NULL && ps_ticket_offset(cache->open->due.ticket) <= upto;
		cache->open = TAILQ_NEXT(cache->open, age)) {
		struct ac_timer *timer = cache->open;
		timer->state = AC_TIMER_INACTIVE;
		if (timer->due.ms == 0) {
			continue;
		}
		struct rt_bytes queue = ac_timer_decode(timer).queue;
		if (ac_queue_kind_of(queue) != AC_OF_INACTIVE) {
			heap_add(ac_timer_cache_queue(cache, queue), timer);
		}
	}
}

void ac_timer_cache_evict(
	struct ac_timer_cache *cache, uint64_t watermark, uint64_t keep_ms, uint32_t most)
{
	for (struct ac_timer *timer = TAILQ_FIRST(&cache->unindexed), *next;
		timer != NULL && timer != cache->open &&
		ps_ticket_offset(timer->due.ticket) <= watermark;
		timer = next) {
		struct ac_queue *queue = timer->queue;
		next = TAILQ_NEXT(timer, age);
		cache_mark_indexed(cache, timer);
		if (timer->state == AC_TIMER_INACTIVE) {
			ac_timer_cache_remove(cache, timer);
		} else if (timer->state == AC_TIMER_WAITING && timer->error == NULL &&
			   (timer->due.ms > keep_ms || queue->count > most)) {
			queue->front =
				ps_due_before(timer->due, queue->front) ? timer->due : queue->front;
			ac_timer_cache_remove(cache, timer);
		}
	}
	if (cache->count == 0) {
		free(cache->buckets);
		cache->buckets = NULL;
	}
}

void ac_timer_cache_init(struct ac_timer_cache *cache)
{
	*cache = (struct ac_timer_cache){0};
	TAILQ_INIT(&cache->unindexed);
	TAILQ_INIT(&cache->queues);
}

void ac_timer_cache_clear(struct ac_timer_cache *cache)
{
	for (uint32_t i = 0; cache->buckets != NULL && i <= cache->mask; i++) {
		for (struct ac_timer *timer = cache->buckets[i], *next; timer != NULL;
			timer = next) {
			next = timer->next;
			ac_timer_cache_remove(cache, timer);
		}
	}
	struct ac_queue *queue, *next;
	TAILQ_FOREACH_SAFE (queue, &cache->queues, place, next) {
		free(queue->heap);
		free(queue);
	}
	free(cache->buckets);
	ac_timer_cache_init(cache);
}
