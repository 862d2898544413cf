/* dedupe.c - the hash table of recent command ids. */
#include "actors/entity/dedupe.h"

#include <stdlib.h>
#include <string.h>

#include "persistence/store.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

#define AHEAD 12u /* how many entries ahead pruning prefetches */

struct ac_key ac_key_of(uint64_t entity, struct rt_bytes id)
{
	struct ac_key key = {.hash = ps_dedupe_hash(entity, id), .id = id};
	uint64_t words[2] = {0};
	if (id.size == AC_KEY_BYTES) { /* the common size, for which memcpy is inlined */
		memcpy(words, id.data, AC_KEY_BYTES);
	} else if (id.size < AC_KEY_BYTES) {
		memcpy(words, id.data, id.size);
	} else {
		words[0] = rt_hash(id.data, id.size);
		words[1] = rt_hash(id.data + 1, id.size - 1) ^ rt_hash_mix(words[0] + id.size);
	}
	words[0] ^= rt_hash_mix(entity);
	words[1] ^= rt_hash_mix(~entity);
	memcpy(key.bytes, words, sizeof(words));
	return key;
}

static uint64_t dedupe_mix(const uint8_t key[AC_KEY_BYTES])
{
	uint64_t a, b;
	memcpy(&a, key, 8);
	memcpy(&b, key + 8, 8);
	return rt_hash_mix(a ^ (b << 32 | b >> 32));
}

void ac_dedupe_init(struct ac_dedupe *dedupe, uint64_t window)
{
	*dedupe = (struct ac_dedupe){.filters.window = window};
}

void ac_dedupe_done(struct ac_dedupe *dedupe)
{
	free(dedupe->slots);
	free(dedupe->order);
	ac_filters_clear(&dedupe->filters);
	*dedupe = (struct ac_dedupe){0};
}

static const struct ac_recent *at_slot(const struct ac_dedupe *dedupe, uint32_t slot)
{
	return &dedupe->order[dedupe->slots[slot] - 1];
}

static uint32_t dedupe_home(const struct ac_dedupe *dedupe, const uint8_t key[AC_KEY_BYTES])
{
	return (uint32_t)dedupe_mix(key) & dedupe->slot_mask;
}

/* Returns the index in `slots` that holds the key, or the free index where the key belongs. */
static uint32_t dedupe_place(const struct ac_dedupe *dedupe, const uint8_t key[AC_KEY_BYTES])
{
	uint32_t at = dedupe_home(dedupe, key);
	while (dedupe->slots[at] != 0 && memcmp(at_slot(dedupe, at)->key, key, AC_KEY_BYTES) != 0) {
		at = (at + 1) & dedupe->slot_mask;
	}
	return at;
}

void ac_dedupe_prefetch(const struct ac_dedupe *dedupe, const struct ac_key *key)
{
	if (dedupe->slots != NULL) {
		uint32_t next = (dedupe->order_head + dedupe->order_count) & dedupe->order_mask;
		__builtin_prefetch(&dedupe->slots[dedupe_home(dedupe, key->bytes)]);
		__builtin_prefetch(&dedupe->order[next]);
	}
	ac_filters_prefetch(&dedupe->filters, key->hash);
}

enum ac_seen ac_dedupe_find(
	const struct ac_dedupe *dedupe, const struct ac_key *key, uint64_t *out_offset)
{
	if (dedupe->slots != NULL) {
		uint32_t slot = dedupe_place(dedupe, key->bytes);
		if (dedupe->slots[slot] != 0) {
			*out_offset = at_slot(dedupe, slot)->offset;
			return AC_SEEN_RECENT;
		}
	}
	if (!dedupe->complete || ac_filters_have(&dedupe->filters, key->hash) ||
		(ac_filters_have_plain(&dedupe->filters) &&
			ac_filters_have(&dedupe->filters, ps_dedupe_hash(0, key->id)))) {
		return AC_SEEN_PERHAPS;
	}
	return AC_SEEN_NEVER;
}

uint64_t ac_dedupe_find_older(
	const struct ac_dedupe *dedupe, const struct ac_key *key, uint64_t below)
{
	for (uint32_t i = dedupe->order_count; i-- > 0;) {
		const struct ac_recent *recent =
			&dedupe->order[(dedupe->order_head + i) & dedupe->order_mask];
		if (recent->offset < below && memcmp(recent->key, key->bytes, AC_KEY_BYTES) == 0) {
			return recent->offset;
		}
	}
	return 0;
}

/* Fills the zeroed hash table from the ring. If a key occurs twice, the newer entry wins. */
static void place_all(struct ac_dedupe *dedupe)
{
	for (uint32_t i = 0; i < dedupe->order_count; i++) {
		uint32_t position = (dedupe->order_head + i) & dedupe->order_mask;
		dedupe->slots[dedupe_place(dedupe, dedupe->order[position].key)] = position + 1;
	}
}

/* Doubles the full ring, and rebuilds the hash table at four times the ring's size. */
static void dedupe_grow(struct ac_dedupe *dedupe)
{
	RT_ASSERT(RT_RING_GROW(dedupe->order, dedupe->order_head, dedupe->order_mask));
	uint32_t slot_count = (dedupe->order_mask + 1) * 4;
	free(dedupe->slots);
	dedupe->slots = RT_MUST(calloc(slot_count, sizeof(*dedupe->slots)));
	dedupe->slot_mask = slot_count - 1;
	place_all(dedupe);
}

static uint64_t dedupe_newest(const struct ac_dedupe *dedupe)
{
	uint32_t last = dedupe->order_head + dedupe->order_count - 1;
	return dedupe->order_count == 0 ? 0 : dedupe->order[last & dedupe->order_mask].offset;
}

void ac_dedupe_add(struct ac_dedupe *dedupe, const struct ac_key *key, uint64_t offset)
{
	RT_ASSERT(offset > dedupe_newest(dedupe));
	if (dedupe->order == NULL || dedupe->order_count > dedupe->order_mask) {
		dedupe_grow(dedupe);
	}
	uint32_t position = (dedupe->order_head + dedupe->order_count++) & dedupe->order_mask;
	dedupe->order[position].offset = offset;
	memcpy(dedupe->order[position].key, key->bytes, AC_KEY_BYTES);
	dedupe->slots[dedupe_place(dedupe, key->bytes)] = position + 1;
	ac_filters_add(&dedupe->filters, key->hash, offset);
}

/* Frees a hash table entry, and shifts later entries back so that no probe stops too early. */
static void dedupe_erase(struct ac_dedupe *dedupe, uint32_t at)
{
	uint32_t hole = at;
	for (uint32_t i = (at + 1) & dedupe->slot_mask; dedupe->slots[i] != 0;
		i = (i + 1) & dedupe->slot_mask) {
		uint32_t home = dedupe_home(dedupe, at_slot(dedupe, i)->key);
		if (((i - home) & dedupe->slot_mask) >= ((i - hole) & dedupe->slot_mask)) {
			dedupe->slots[hole] = dedupe->slots[i];
			hole = i;
		}
	}
	dedupe->slots[hole] = 0;
}

void ac_dedupe_prune(struct ac_dedupe *dedupe, uint64_t watermark)
{
	while (dedupe->order_count > 0) {
		const struct ac_recent *oldest = &dedupe->order[dedupe->order_head];
		if (oldest->offset > watermark) {
			return;
		}
		if (dedupe->order_count > AHEAD) {
			uint32_t later = (dedupe->order_head + AHEAD) & dedupe->order_mask;
			__builtin_prefetch(
				&dedupe->slots[dedupe_home(dedupe, dedupe->order[later].key)]);
		}
		uint32_t at = dedupe_place(dedupe, oldest->key);
		if (dedupe->slots[at] == dedupe->order_head + 1) {
			dedupe_erase(dedupe, at);
		}
		dedupe->order_head = (dedupe->order_head + 1) & dedupe->order_mask;
		dedupe->order_count--;
	}
}

void ac_dedupe_cut(struct ac_dedupe *dedupe, uint64_t offset)
{
	uint32_t before = dedupe->order_count;
	while (dedupe_newest(dedupe) >= offset && dedupe->order_count > 0) {
		dedupe->order_count--;
	}
	if (dedupe->order_count < before) {
		/* Rebuild the hash table: deleting single entries would lose older ones with the
		 * same key. */
		memset(dedupe->slots, 0, ((size_t)dedupe->slot_mask + 1) * sizeof(*dedupe->slots));
		place_all(dedupe);
	}
}

void ac_dedupe_reset(struct ac_dedupe *dedupe)
{
	uint64_t window = dedupe->filters.window;
	ac_dedupe_done(dedupe);
	ac_dedupe_init(dedupe, window);
}
