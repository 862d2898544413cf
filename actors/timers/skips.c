/* skips.c - when a node polls for effects to send, passes over those whose destination or URL path
 * the node has asked to skip. */
#include "actors/timers/skips.h"

#include <stdlib.h>

#include "actors/call/timer_calls.h"
#include "proto/field.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

#define RECHECK_MS    1000u
#define RESCAN_MAX_MS 60000u

/* Field numbers of troupe.work.Effect. */
enum {
	EFFECT_URL = 2,
	EFFECT_WITHIN = 7
};

struct effect_facts {
	struct rt_bytes path;
	uint64_t since_ms, expires_ms;
};

/* Reads only an effect's URL path and times, because unpacking all of it would copy the body. */
static struct effect_facts skips_read_effect(const struct ac_timer *timer)
{
	struct ps_timer effect = ac_timer_decode(timer);
	struct effect_facts facts = {rt_bytes_str(""), effect.since_ms, effect.since_ms};
	for (struct pr_field field; pr_field_next(&effect.what, &field) == 1;) {
		if (field.number == EFFECT_URL) {
			facts.path = ac_effect_path(field.bytes);
		} else if (field.number == EFFECT_WITHIN) {
			facts.expires_ms = effect.since_ms + field.value;
		}
	}
	return facts;
}

static int skips_compare(const void *left, const void *right)
{
	const struct ac_skip *a = left, *b = right;
	int order = rt_bytes_compare(a->destination, b->destination);
	order = order != 0 ? order : rt_bytes_compare(a->path, b->path);
	return order != 0 ? order : a->exact - b->exact;
}

struct ac_skips ac_skips_copy(const Troupe__Timers__Take *take)
{
	size_t count = take->n_skips, size = count * sizeof(struct ac_skip);
	if (count == 0) {
		return (struct ac_skips){0};
	}
	for (size_t i = 0; i < count; i++) {
		size += strlen(take->skips[i]->destination) + strlen(take->skips[i]->path);
	}
	struct ac_skip *items = RT_MUST(malloc(size));
	uint8_t *texts = (uint8_t *)(items + count);
	for (size_t i = 0; i < count; i++) {
		items[i].destination =
			rt_bytes_append(&texts, rt_bytes_str(take->skips[i]->destination));
		items[i].path = rt_bytes_append(&texts, rt_bytes_str(take->skips[i]->path));
		items[i].exact = take->skips[i]->exact;
		items[i].breaker_open = take->skips[i]->breaker_open;
	}
	qsort(items, count, sizeof(*items), skips_compare);
	return (struct ac_skips){items, count};
}

struct ac_skips ac_skips_of(struct ac_skips all, const struct ac_queue *queue)
{
	size_t first = 0, end = all.count;
	while (first < end) {
		size_t middle = (first + end) / 2;
		if (rt_bytes_compare(all.items[middle].destination, queue->name) < 0) {
			first = middle + 1;
		} else {
			end = middle;
		}
	}
	while (end < all.count && rt_bytes_equal(all.items[end].destination, queue->name)) {
		end++;
	}
	return (struct ac_skips){end > first ? all.items + first : NULL, end - first};
}

bool ac_skips_cover_queue(struct ac_skips skips)
{
	return skips.count > 0 && skips.items[0].path.size == 0 && !skips.items[0].exact;
}

/* Returns an entry of `skips`, the URL paths for which the polling node wants no effects, that
 * matches `path`, or NULL. Prefers an entry whose circuit breaker is open. */
static const struct ac_skip *skips_find(struct ac_skips skips, struct rt_bytes path)
{
	const struct ac_skip *found = NULL;
	for (size_t i = 0; i < skips.count && (found == NULL || !found->breaker_open); i++) {
		const struct ac_skip *skip = &skips.items[i];
		if ((skip->exact ? path.size == skip->path.size : path.size >= skip->path.size) &&
			memcmp(path.data, skip->path.data, skip->path.size) == 0) {
			found = skip;
		}
	}
	return found;
}

bool ac_skips_cover_effect(struct ac_skips skips, const struct ac_timer *effect)
{
	return skips.count > 0 && skips_find(skips, skips_read_effect(effect).path) != NULL;
}

static uint64_t skips_hash(struct ac_skips skips)
{
	uint64_t hash = 0;
	for (size_t i = 0; i < skips.count; i++) {
		const struct ac_skip *skip = &skips.items[i];
		hash += rt_hash_mix(rt_hash(skip->path.data, skip->path.size) + skip->exact +
				    2 * (uint64_t)skip->breaker_open);
	}
	return hash;
}

/* Evicts from memory an effect whose URL the sending node currently declines (skips.h). The queue
 * is read from the store again when the effect expires, so that the effect gets parked. For an old
 * effect that read is delayed by up to a minute; otherwise a backlog whose effects expire one after
 * another would be read continuously. */
static void skips_pass_over(struct ac_timer_cache *cache, struct ac_timer *timer,
	const struct effect_facts *facts, uint64_t time_ms)
{
	struct ac_queue *queue = timer->queue;
	if (timer->unindexed) { /* The effect has no stored row yet, so it must stay in memory. */
		ac_timer_cache_return(ac_timer_cache_take(cache, queue), time_ms + RECHECK_MS);
		return;
	}
	uint64_t late_ms = time_ms > facts->since_ms ? (time_ms - facts->since_ms) / 8 : 0;
	uint64_t again_ms =
		facts->expires_ms > time_ms
			? facts->expires_ms + (late_ms < RESCAN_MAX_MS ? late_ms : RESCAN_MAX_MS)
			: time_ms + RESCAN_MAX_MS;
	if (queue->again.ms == UINT64_MAX || again_ms < queue->again_ms) {
		queue->again_ms = again_ms;
	}
	queue->again = ps_due_before(timer->due, queue->again) ? timer->due : queue->again;
	ac_timer_cache_remove(cache, timer);
}

bool ac_skips_advance(struct ac_skips skips, struct ac_timer_cache *cache, struct ac_queue *queue,
	uint64_t time_ms)
{
	for (struct ac_timer *first;
		(first = ac_queue_first(queue)) != NULL && first->at_ms <= time_ms;) {
		if (skips.count == 0) {
			return true;
		}
		const struct effect_facts facts = skips_read_effect(first);
		const struct ac_skip *skip = skips_find(skips, facts.path);
		if (skip == NULL || (skip->breaker_open && facts.expires_ms <= time_ms)) {
			return true;
		}
		if (ac_skips_cover_queue(skips)) {
			return false;
		}
		if (queue->again.ms == UINT64_MAX) {
			queue->skips_hash = skips_hash(skips);
		}
		skips_pass_over(cache, first, &facts, time_ms);
	}
	return false;
}

void ac_skips_review(struct ac_skips skips, struct ac_queue *queue, uint64_t time_ms)
{
	if (queue->again.ms != UINT64_MAX && queue->again_ms > time_ms &&
		queue->rescanned_ms + RECHECK_MS <= time_ms && !ac_skips_cover_queue(skips) &&
		skips_hash(skips) != queue->skips_hash) {
		queue->again_ms = queue->rescanned_ms = time_ms;
	}
}

void ac_skips_unload(struct ac_timer_cache *cache, struct ac_queue *queue, uint64_t time_ms)
{
	const struct ac_timer *first = ac_queue_first(queue);
	if (first == NULL) {
		return;
	}
	uint64_t expires_ms = skips_read_effect(first).expires_ms;
	if (expires_ms <= time_ms) {
		return;
	}
	if (!ps_due_before(queue->front, first->due) || expires_ms < queue->skipped_until_ms) {
		queue->skipped_until_ms = expires_ms;
	}
	/* A removal reorders the heap, so this loop may miss an effect. The next pass evicts it. */
	for (uint32_t i = queue->count; i-- > 0;) {
		struct ac_timer *timer = queue->heap[i];
		if (!timer->unindexed) {
			queue->front =
				ps_due_before(timer->due, queue->front) ? timer->due : queue->front;
			ac_timer_cache_remove(cache, timer);
		}
	}
}
