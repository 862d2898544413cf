/* state_log.c - encodes cached states, and loads and compacts their file. */
#include "persistence/cache/state_log.h"

#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

#define SPARSE_BYTES (64u * 1024u)  /* fewer cancelled bytes are not worth a compaction */
#define COPY_BYTES   (256u * 1024u) /* size of the blocks that a compaction writes */
#define BEHIND_MAX   524288u        /* a file that lacks more records is not worth an update */

/* A tombstone, or the start of an entry. `size` includes this struct. */
struct state_tag {
	uint32_t size, key;
};

/* The persistence id and the state follow. `check` covers all bytes from `version` on. */
struct state_head {
	struct state_tag tag;
	uint32_t check, version;
	uint64_t seq, offset;
	uint32_t events, pid_size;
};

static uint32_t state_check(struct rt_bytes entry)
{
	const size_t skipped = offsetof(struct state_head, version);
	return (uint32_t)rt_hash(entry.data + skipped, entry.size - skipped);
}

struct ps_state_slot ps_state_log_put(
	struct ps_block *block, struct rt_bytes pid, const struct ps_state *state)
{
	const struct ps_snapshot *snapshot = &state->snapshot;
	const size_t size = sizeof(struct state_head) + pid.size + snapshot->state.size;
	RT_ASSERT(size <= PS_STATE_ENTRY_BYTES);
	struct state_head head = {{(uint32_t)size, ps_state_key(rt_hash(pid.data, pid.size))}, 0,
		snapshot->version, snapshot->seq, snapshot->offset, state->events,
		(uint32_t)pid.size};
	uint8_t *entry = memcpy(ps_block_add(block, size), &head, sizeof(head));
	rt_bytes_put(rt_bytes_put(entry + sizeof(head), pid), snapshot->state);
	head.check = state_check(rt_bytes_of(entry, size));
	memcpy(entry, &head, sizeof(head));
	return (struct ps_state_slot){
		head.tag.key, (uint32_t)(entry - block->bytes), head.tag.size};
}

void ps_state_log_cancel(struct ps_block *block, uint32_t key)
{
	const struct state_tag tag = {sizeof(tag), key};
	memcpy(ps_block_add(block, sizeof(tag)), &tag, sizeof(tag));
}

bool ps_state_log_decode(struct rt_bytes entry, struct rt_bytes pid, struct ps_state *out)
{
	struct state_head head;
	const size_t start = sizeof(head) + pid.size;
	if (entry.size < start) {
		return false;
	}
	memcpy(&head, entry.data, sizeof(head));
	*out = (struct ps_state){{head.seq, head.offset, head.version,
					 rt_bytes_of(entry.data + start, entry.size - start)},
		head.events};
	return head.check == state_check(entry) && head.pid_size == pid.size &&
	       memcmp(entry.data + sizeof(head), pid.data, pid.size) == 0;
}

/* Reads the tag at byte `at` of the block. Returns false at the block's end. */
static bool state_tag_at(const struct ps_block *block, size_t at, struct state_tag *out)
{
	if (at + sizeof(*out) > block->size) {
		return false;
	}
	memcpy(out, block->bytes + at, sizeof(*out));
	return out->size >= sizeof(*out) && out->size <= PS_STATE_ENTRY_BYTES &&
	       out->size <= block->size - at;
}

/* Lets the cache misses of a block's lookups overlap. */
static void state_log_prefetch(const struct ps_state_index *index, const struct ps_block *block)
{
	struct state_tag tag;
	for (size_t i = PS_BLOCK_HEAD; state_tag_at(block, i, &tag); i += tag.size) {
		ps_state_index_prefetch(index, tag.key);
	}
}

void ps_state_log_index(struct ps_state_index *index, const struct ps_block *block, uint64_t at)
{
	struct state_tag tag;
	state_log_prefetch(index, block);
	for (size_t i = PS_BLOCK_HEAD; state_tag_at(block, i, &tag); i += tag.size) {
		if (tag.size == sizeof(tag)) {
			(void)ps_state_index_remove(index, tag.key);
		} else {
			ps_state_index_put(index,
				(struct ps_state_slot){tag.key, (uint32_t)(at + i), tag.size});
		}
	}
}

bool ps_state_log_is_sparse(const struct ps_state_index *index, uint64_t file_bytes)
{
	return file_bytes > 2 * index->entry_bytes + SPARSE_BYTES;
}

/* ---- loading ---- */

struct state_load {
	struct ps_block_cursor *cursor;
	struct ps_state_index *index;
	struct ps_block block;
};

static bool state_load_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct state_load *load = arg;
	struct ps_record record;
	if (offset != load->cursor->upto + 1 || ps_record_decode(bytes, &record) != RT_OK ||
		ps_state_effect_of(&record) == PS_STATE_OUTDATES_ALL) {
		return false;
	}
	const uint32_t key = ps_state_key(rt_hash(record.pid.data, record.pid.size));
	if (ps_state_effect_of(&record) == PS_STATE_OUTDATES &&
		ps_state_index_remove(load->index, key)) {
		ps_state_log_cancel(&load->block, key);
	}
	load->cursor->upto = offset;
	return true;
}

/* Cancels the entries that the log's records up to `upto` have outdated, in load->block. */
static bool state_load_catch_up(struct state_load *load, uint64_t upto)
{
	struct ps_block_cursor *cursor = load->cursor;
	load->block.size = 0;
	(void)ps_block_add(&load->block, 0);
	if (cursor->upto < upto && upto - cursor->upto <= BEHIND_MAX) {
		const rt_err err = ps_store_read(cursor->name.store, cursor->name.shard,
			cursor->upto + 1, upto, state_load_record, load, NULL);
		RT_MAYBE(err != RT_OK); /* The cursor then stays behind. */
	}
	return cursor->upto == upto;
}

/* Copies the current entries of load->block, which was at byte `at` of the old file. */
static void state_load_copy(struct state_load *load, uint64_t at, struct ps_block *copy)
{
	struct state_tag tag;
	state_log_prefetch(load->index, &load->block);
	for (size_t i = PS_BLOCK_HEAD; state_tag_at(&load->block, i, &tag); i += tag.size) {
		const struct ps_state_slot *slot = ps_state_index_find(load->index, tag.key);
		if (slot != NULL && slot->at == at + i) {
			memcpy(ps_block_add(copy, tag.size), load->block.bytes + i, tag.size);
		}
	}
}

/* Replaces the file by one with only the current entries. */
static bool state_load_compact(struct state_load *load)
{
	struct ps_block_cursor *to = load->cursor, from = {.name = to->name, .file = to->file};
	struct ps_state_index index = {0};
	struct ps_block copy = {0};
	bool good = true;
	to->file = ps_cache_open(&to->name, true);
	to->at = 0;
	for (bool more = true; more && good;) {
		more = ps_block_read(&from, &load->block);
		if (more) {
			state_load_copy(load, from.at - load->block.size, &copy);
		}
		if (copy.size > (more ? COPY_BYTES : 0)) {
			ps_state_log_index(&index, &copy, to->at);
			good = ps_block_write(to, &copy);
			copy.size = 0;
		}
	}
	ps_block_clear(&copy);
	ps_cache_release(from.file);
	ps_state_index_clear(load->index);
	*load->index = index;
	return good;
}

void ps_state_log_load(
	struct ps_block_cursor *cursor, size_t index_bytes, struct ps_state_index *out)
{
	struct state_load load = {cursor, out, {0}};
	const uint64_t upto = cursor->upto;
	bool good = true;
	*out = (struct ps_state_index){0};
	cursor->file = ps_cache_open(&cursor->name, false);
	cursor->at = 0;
	while (good && ps_block_read(cursor, &load.block)) {
		ps_state_log_index(out, &load.block, cursor->at - load.block.size);
		good = out->capacity * sizeof(*out->slots) <= index_bytes;
	}
	good = good && out->count > 0 && ps_block_matches_log(cursor) &&
	       state_load_catch_up(&load, upto);
	/* A damaged block is never overwritten, or the old blocks after it might count again. */
	if (good && (ps_state_log_is_sparse(out, cursor->at) ||
			    ps_cache_size(cursor->file) != cursor->at)) {
		good = state_load_compact(&load);
	} else if (good) {
		good = ps_block_write(cursor, &load.block);
	}
	if (!good) {
		ps_cache_remove(&cursor->name);
		ps_cache_release(cursor->file);
		ps_state_index_clear(out);
		*cursor = (struct ps_block_cursor){.name = cursor->name, .upto = upto};
	}
	ps_block_clear(&load.block);
}
