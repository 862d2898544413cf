/* block.c - writes, reads and verifies the blocks of cache files. */
#include "persistence/cache/block.h"

#include "runtime/base/array.h"
#include "runtime/base/hash.h"

/* Raise this number with any change to what cache files hold. Other files are then discarded. */
#define FORMAT    1u
#define BYTES_MAX (8u << 20)

struct block_head {
	uint64_t check, size, upto, record_hash;
};
_Static_assert(sizeof(struct block_head) == PS_BLOCK_HEAD, "the head has no padding");

uint8_t *ps_block_add(struct ps_block *block, size_t size)
{
	block->size = (block->size == 0 ? PS_BLOCK_HEAD : block->size) + size;
	RT_ARRAY_GROW(block->bytes, block->cap, block->size);
	return block->bytes + block->size - size;
}

void ps_block_clear(struct ps_block *block)
{
	free(block->bytes);
	*block = (struct ps_block){0};
}

/* The checksum also covers the block's store, file and position. */
static uint64_t block_check(const struct ps_block_cursor *cursor, const struct ps_block *block)
{
	const char *id = ps_store_id(cursor->name.store);
	const uint64_t parts[] = {FORMAT, rt_hash(id, strlen(id)), cursor->name.shard,
		cursor->name.kind, cursor->at,
		rt_hash(block->bytes + sizeof(uint64_t), block->size - sizeof(uint64_t))};
	return rt_hash(parts, sizeof(parts));
}

static bool block_hash_record(const struct ps_block_cursor *cursor, uint64_t *out)
{
	struct rt_bytes record;
	if (cursor->upto == 0 || ps_store_get(cursor->name.store, cursor->name.shard, cursor->upto,
					 &record, NULL) != RT_OK) {
		return false;
	}
	*out = rt_hash(record.data, record.size);
	rt_bytes_free(record);
	return true;
}

bool ps_block_write(struct ps_block_cursor *cursor, const struct ps_block *block)
{
	struct block_head head = {.size = block->size, .upto = cursor->upto};
	if (cursor->file == NULL || !block_hash_record(cursor, &head.record_hash)) {
		return false;
	}
	memcpy(block->bytes, &head, sizeof(head));
	head.check = block_check(cursor, block);
	memcpy(block->bytes, &head, sizeof(head));
	cursor->at += block->size;
	return ps_cache_write(
		cursor->file, cursor->at - block->size, rt_bytes_of(block->bytes, block->size));
}

bool ps_block_read(struct ps_block_cursor *cursor, struct ps_block *out)
{
	struct block_head head;
	if (cursor->file == NULL ||
		!ps_cache_read(cursor->file, cursor->at, &head, sizeof(head), true) ||
		head.size < PS_BLOCK_HEAD || head.size > BYTES_MAX) {
		return false;
	}
	out->size = 0;
	uint8_t *content = ps_block_add(out, head.size - PS_BLOCK_HEAD);
	memcpy(out->bytes, &head, sizeof(head));
	if (!ps_cache_read(cursor->file, cursor->at + PS_BLOCK_HEAD, content,
		    head.size - PS_BLOCK_HEAD, true) ||
		block_check(cursor, out) != head.check) {
		return false;
	}
	cursor->at += head.size;
	cursor->upto = head.upto;
	cursor->record_hash = head.record_hash;
	return true;
}

bool ps_block_matches_log(const struct ps_block_cursor *cursor)
{
	uint64_t hash;
	return block_hash_record(cursor, &hash) && hash == cursor->record_hash;
}
