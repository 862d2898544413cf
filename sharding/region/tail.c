/* tail.c - keeps each shard's newest committed records in a ring under a mutex, for feeds. */
#include "sharding/region/tail.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <uv.h>

#include "runtime/base/array.h"
#include "runtime/base/assert.h"

#define SHARD_LEAST (16u * 1024u)
#define SHARD_MOST  (1024u * 1024u)

/* One shard's tail. Consecutive records in the same chunk share one reference to that chunk. */
struct tail {
	_Alignas(RT_CACHELINE) uv_mutex_t lock;
	struct sh_shared *slots; /* ring buffer; its size is a power of two */
	const struct sh_chunk *newest;
	uint64_t first; /* offset of the oldest record; meaningless when count is 0 */
	/* total size of the records, and of the memory chunks that they keep alive */
	uint64_t bytes, held;
	uint32_t mask, head, count;
};

struct sh_tails {
	uint32_t shard_count, most; /* `most` is the limit in bytes for each shard */
	_Atomic bool wanted;
	struct tail *tails;
};

static struct sh_shared *tail_slot_at(const struct tail *tail, uint32_t i)
{
	return &tail->slots[(tail->head + i) & tail->mask];
}

static struct tail *tail_of(struct sh_tails *tails, uint32_t shard)
{
	RT_ASSERT(shard < tails->shard_count);
	return &tails->tails[shard];
}

static void tail_drop_oldest(struct tail *tail)
{
	struct sh_shared *slot = tail_slot_at(tail, 0);
	tail->bytes -= slot->bytes.size;
	if (tail->count == 1 || tail_slot_at(tail, 1)->chunk != slot->chunk) {
		tail->held -= sh_chunk_size(slot->chunk);
		sh_chunk_drop(slot->chunk);
	}
	tail->head = (tail->head + 1) & tail->mask;
	tail->first++;
	tail->count--;
}

static void tail_clear(struct tail *tail)
{
	while (tail->count > 0) {
		tail_drop_oldest(tail);
	}
	free(tail->slots);
	tail->slots = NULL;
	tail->mask = tail->head = 0;
}

/* Appends a record to the shard's ring of newest records. If memory runs out, empties the ring
 * instead, and readers then read from the log. */
static void tail_push(struct tail *tail, uint64_t offset, const struct sh_shared *record)
{
	if (tail->count > 0 && tail->first + tail->count != offset) {
		tail_clear(tail);
	}
	if ((tail->slots == NULL || tail->count > tail->mask) &&
		!RT_RING_GROW(tail->slots, tail->head, tail->mask)) {
		tail_clear(tail);
		return;
	}
	if (tail->count == 0) {
		tail->first = offset;
	}
	if (tail->count == 0 || tail->newest != record->chunk) {
		sh_chunk_hold(record->chunk);
		tail->newest = record->chunk;
		tail->held += sh_chunk_size(record->chunk);
	}
	*tail_slot_at(tail, tail->count++) = *record;
	tail->bytes += record->bytes.size;
}

/* Estimates the memory that the tail's records keep allocated. Records lie in shared buffers
 * (chunks), and in a quiet shard each record keeps a whole chunk of ten times its size alive. For
 * the first and last chunk only the records' bytes count, since a single chunk may exceed a shard's
 * limit. */
static uint64_t tail_memory(const struct tail *tail)
{
	uint64_t bytes = tail->bytes;
	if (tail->count > 0 && tail->held > 2 * bytes) {
		uint64_t ends =
			sh_chunk_size(tail->newest) + sh_chunk_size(tail_slot_at(tail, 0)->chunk);
		bytes = tail->held > ends + bytes ? tail->held - ends : bytes;
	}
	return bytes + tail->count * sizeof(*tail->slots);
}

void sh_tails_push(
	struct sh_tails *tails, uint32_t shard, uint64_t offset, const struct sh_shared *record)
{
	struct tail *tail = tail_of(tails, shard);
	uv_mutex_lock(&tail->lock);
	tail_push(tail, offset, record);
	/* Evict in batches: the oldest records are adjacent, and not in the CPU's cache. */
	uint32_t most = tails->most - (tail_memory(tail) > tails->most ? tails->most / 32 : 0);
	while (tail->count > 1 && tail_memory(tail) > most) {
		tail_drop_oldest(tail);
	}
	uv_mutex_unlock(&tail->lock);
}

void sh_tails_clear(struct sh_tails *tails, uint32_t shard)
{
	struct tail *tail = tail_of(tails, shard);
	uv_mutex_lock(&tail->lock);
	tail_clear(tail);
	uv_mutex_unlock(&tail->lock);
}

static bool tail_holds(const struct tail *tail, uint64_t from)
{
	return tail->count > 0 && from >= tail->first && from - tail->first < tail->count;
}

static void tail_take(struct tail *tail, uint64_t upto, size_t max_bytes, struct sh_tail_view *out)
{
	size_t bytes = 0;
	for (uint32_t i = (uint32_t)(out->from - tail->first);
		i < tail->count && tail->first + i <= upto && out->count < SH_TAIL_VIEW &&
		(out->count == 0 || bytes < max_bytes);
		i++) {
		struct sh_shared *slot = tail_slot_at(tail, i);
		sh_chunk_hold(slot->chunk);
		bytes += slot->bytes.size;
		out->records[out->count++] = *slot;
	}
}

bool sh_tails_acquire(struct sh_tails *tails, uint32_t shard, uint64_t from, uint64_t upto,
	size_t max_bytes, struct sh_tail_view *out)
{
	struct tail *tail = tail_of(tails, shard);
	out->from = from;
	out->count = 0;
	uv_mutex_lock(&tail->lock);
	if (from <= upto && tail_holds(tail, from)) {
		tail_take(tail, upto, max_bytes, out);
	}
	uv_mutex_unlock(&tail->lock);
	return out->count > 0;
}

void sh_tails_release(struct sh_tail_view *view)
{
	for (uint32_t i = 0; i < view->count; i++) {
		sh_chunk_drop(view->records[i].chunk);
	}
	view->count = 0;
}

bool sh_tails_has(struct sh_tails *tails, uint32_t shard, uint64_t offset)
{
	struct tail *tail = tail_of(tails, shard);
	uv_mutex_lock(&tail->lock);
	bool here = tail_holds(tail, offset);
	uv_mutex_unlock(&tail->lock);
	return here;
}

bool sh_tails_bytes(struct sh_tails *tails, uint32_t shard, uint64_t from, uint64_t upto,
	size_t most, size_t *out_bytes)
{
	struct tail *tail = tail_of(tails, shard);
	size_t bytes = 0;
	uv_mutex_lock(&tail->lock);
	bool here = from <= upto && tail_holds(tail, from) && tail_holds(tail, upto);
	for (uint64_t at = from; here && at <= upto && bytes <= most; at++) {
		bytes += tail_slot_at(tail, (uint32_t)(at - tail->first))->bytes.size;
	}
	uv_mutex_unlock(&tail->lock);
	*out_bytes = bytes;
	return here && bytes <= most;
}

void sh_tails_want(struct sh_tails *tails, bool wanted)
{
	/* Relaxed order suffices: a thread that sees the flag late merely keeps a few records more
	 * or fewer. */
	atomic_store_explicit(&tails->wanted, wanted, memory_order_relaxed);
}

bool sh_tails_wanted(const struct sh_tails *tails)
{
	return atomic_load_explicit(&tails->wanted, memory_order_relaxed);
}

struct sh_tails *sh_tails_new(uint32_t shard_count)
{
	struct sh_tails *tails = RT_MUST(calloc(1, sizeof(*tails)));
	struct tail *list = RT_MUST(aligned_alloc(RT_CACHELINE, shard_count * sizeof(*list)));
	uint32_t most = SH_TAIL_BYTES / shard_count;
	*tails = (struct sh_tails){.shard_count = shard_count, .tails = list};
	tails->most = most < SHARD_LEAST ? SHARD_LEAST : most > SHARD_MOST ? SHARD_MOST : most;
	memset(list, 0, (size_t)shard_count * sizeof(struct tail));
	for (uint32_t i = 0; i < shard_count; i++) {
		int code = uv_mutex_init(&list[i].lock);
		RT_ASSERT(code == 0);
	}
	return tails;
}

void sh_tails_free(struct sh_tails *tails)
{
	if (tails == NULL) {
		return;
	}
	for (uint32_t i = 0; i < tails->shard_count; i++) {
		tail_clear(&tails->tails[i]);
		uv_mutex_destroy(&tails->tails[i].lock);
	}
	free(tails->tails);
	free(tails);
}
