/* id_filter.c - blocked Bloom filters, in which a lookup touches one cache line. */
#include "actors/entity/id_filter.h"

#include <stdatomic.h>

#include "runtime/base/assert.h"
#include "runtime/base/budget.h"
#include "runtime/base/hash.h"

#define BLOCK_WORDS 8u /* one cache line */
#define BLOCK_BYTES 64u
#define PROBES      5u

/* Precedes the bits of each saved filter. */
struct filter_head {
	uint64_t window, bytes, generation, plain;
};

static _Atomic uint32_t filter_blocks; /* blocks in each filter; 0 until ac_filter_fit */

uint32_t ac_filter_bytes(uint32_t shard_count)
{
	uint64_t fit = rt_budget(RT_BUDGET_IDS) / 2 / shard_count / BLOCK_BYTES * BLOCK_BYTES;
	return fit < AC_FILTER_BYTES ? (uint32_t)fit : AC_FILTER_BYTES;
}

void ac_filter_fit(uint32_t shard_count)
{
	uint32_t none = 0;
	(void)atomic_compare_exchange_strong(
		&filter_blocks, &none, ac_filter_bytes(shard_count) / BLOCK_BYTES);
}

/* A relaxed load suffices, because ac_filter_fit sets filter_blocks only once, before any filter's
 * bits are allocated. */
static uint64_t filter_block_count(void)
{
	return atomic_load_explicit(&filter_blocks, memory_order_relaxed);
}

size_t ac_filter_size(void)
{
	ac_filter_fit(1);
	return filter_block_count() * BLOCK_BYTES;
}

/* Aligns `bits` to a cache line. aligned_alloc would need a memset, which touches all pages. */
static uint64_t *filter_words(const struct ac_filter *filter)
{
	return filter->bits + -((uintptr_t)filter->bits / sizeof(uint64_t)) % BLOCK_WORDS;
}

static uint64_t *filter_block(const struct ac_filter *filter, uint64_t mixed)
{
	return filter_words(filter) + ((mixed >> 40) * filter_block_count() >> 24) * BLOCK_WORDS;
}

static void filter_clear(struct ac_filter *filter)
{
	free(filter->bits);
	*filter = (struct ac_filter){0};
}

/* Returns the generation's filter, which replaces that of an expired generation. */
static struct ac_filter *filters_reach(struct ac_filters *filters, uint64_t generation)
{
	struct ac_filter *filter = &filters->at[generation % 2];
	if (filter->bits == NULL || filter->generation < generation) {
		filter_clear(filter);
		filter->bits = RT_MUST(calloc(1, ac_filter_size() + BLOCK_BYTES));
		filter->generation = generation;
	}
	return filter;
}

void ac_filters_add(struct ac_filters *filters, uint64_t hash, uint64_t offset)
{
	struct ac_filter *filter = filters_reach(filters, offset / filters->window);
	uint64_t h = rt_hash_mix(hash);
	uint64_t *block = filter_block(filter, h);
	for (unsigned i = 0; i < PROBES; i++, h >>= 7) {
		block[(h >> 3) & 7] |= UINT64_C(1) << ((h * 0x9E3779B1u >> 20) & 63);
	}
	filter->plain = filter->plain || (hash & PS_DEDUPE_PLAIN) != 0;
}

static bool filter_has(const struct ac_filter *filter, uint64_t hash)
{
	if (filter->bits == NULL) {
		return false;
	}
	uint64_t h = rt_hash_mix(hash);
	const uint64_t *block = filter_block(filter, h);
	for (unsigned i = 0; i < PROBES; i++, h >>= 7) {
		if ((block[(h >> 3) & 7] & UINT64_C(1) << ((h * 0x9E3779B1u >> 20) & 63)) == 0) {
			return false;
		}
	}
	return true;
}

bool ac_filters_have(const struct ac_filters *filters, uint64_t hash)
{
	return filter_has(&filters->at[0], hash) || filter_has(&filters->at[1], hash);
}

void ac_filters_prefetch(const struct ac_filters *filters, uint64_t hash)
{
	for (size_t i = 0; i < 2; i++) {
		if (filters->at[i].bits != NULL) {
			__builtin_prefetch(filter_block(&filters->at[i], rt_hash_mix(hash)));
		}
	}
}

static void filter_merge(struct ac_filter *into, struct ac_filter *from)
{
	if (into->bits == NULL || into->generation < from->generation) {
		const struct ac_filter expired = *into;
		*into = *from;
		*from = expired;
	} else if (from->bits != NULL && into->generation == from->generation) {
		uint64_t *to = filter_words(into);
		const uint64_t *words = filter_words(from);
		for (size_t i = 0, count = filter_block_count() * BLOCK_WORDS; i < count; i++) {
			to[i] |= words[i];
		}
		into->plain = into->plain || from->plain;
	}
}

void ac_filters_merge(struct ac_filters *into, struct ac_filters *from)
{
	filter_merge(&into->at[0], &from->at[0]);
	filter_merge(&into->at[1], &from->at[1]);
	ac_filters_clear(from);
}

void ac_filters_clear(struct ac_filters *filters)
{
	filter_clear(&filters->at[0]);
	filter_clear(&filters->at[1]);
}

void ac_filters_encode(const struct ac_filters *filters, struct ps_block *out)
{
	(void)ps_block_add(out, 0);
	for (const struct ac_filter *filter = filters->at; filter < filters->at + 2; filter++) {
		const struct filter_head head = {
			filters->window, ac_filter_size(), filter->generation, filter->plain};
		if (filter->bits != NULL) {
			memcpy(ps_block_add(out, sizeof(head)), &head, sizeof(head));
			memcpy(ps_block_add(out, head.bytes), filter_words(filter), head.bytes);
		}
	}
}

bool ac_filters_decode(struct ac_filters *filters, const struct ps_block *block)
{
	struct filter_head head;
	const size_t bytes = ac_filter_size();
	size_t at = PS_BLOCK_HEAD;
	for (; at + sizeof(head) + bytes <= block->size; at += sizeof(head) + bytes) {
		memcpy(&head, block->bytes + at, sizeof(head));
		if (head.window != filters->window || head.bytes != bytes) {
			return false;
		}
		struct ac_filter *filter = filters_reach(filters, head.generation);
		memcpy(filter_words(filter), block->bytes + at + sizeof(head), bytes);
		filter->plain = head.plain != 0;
	}
	return at == block->size;
}
