/* group.c - encodes, verifies and decodes the groups of the journal. */
#include "persistence/journal/group.h"

#include "persistence/key.h"
#include "proto/wire.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

#define HEAD_CHECK_AT 32u
#define META          0u
#define RUN_FLAGS     (PS_RUN | PS_RUN_WIPE | PS_RUN_ERASE | PS_RUN_VOID)

/* ---- the head ---- */

/* Returns the marker that starts a group. It is never 0, because unused files are full of zeros. */
static uint32_t group_marker(uint64_t salt)
{
	return (uint32_t)salt | 1u;
}

static uint64_t group_head_check(const uint8_t *head, uint64_t salt, uint64_t at)
{
	const uint64_t secret[2] = {salt, at};
	return rt_hash_keyed(secret, head, HEAD_CHECK_AT);
}

void ps_group_put_head(
	uint8_t out[PS_GROUP_HEAD], uint64_t salt, uint64_t at, const struct ps_group_head *head)
{
	uint8_t *to = ps_put_u32(ps_put_u32(out, group_marker(salt)), head->size);
	to = ps_put_u64(ps_put_u64(ps_put_u64(to, head->number), head->synced), head->sum);
	ps_put_u64(to, group_head_check(out, salt, at));
}

bool ps_group_get_head(
	const uint8_t bytes[PS_GROUP_HEAD], uint64_t salt, uint64_t at, struct ps_group_head *out)
{
	*out = (struct ps_group_head){.size = ps_get_u32(bytes + 4),
		.number = ps_get_u64(bytes + 8),
		.synced = ps_get_u64(bytes + 16),
		.sum = ps_get_u64(bytes + 24)};
	return ps_get_u64(bytes + HEAD_CHECK_AT) == group_head_check(bytes, salt, at);
}

size_t ps_group_find_head(struct rt_bytes bytes, uint64_t salt)
{
	uint8_t marker[4];
	ps_put_u32(marker, group_marker(salt));
	for (size_t at = 0; at + sizeof(marker) <= bytes.size; at += PS_GROUP_ALIGN) {
		if (memcmp(bytes.data + at, marker, sizeof(marker)) == 0) {
			return at;
		}
	}
	return bytes.size;
}

/* ---- entries ---- */

static uint64_t group_add_hash(uint64_t *sum, uint64_t hash)
{
	*sum = rt_hash_mix(*sum + hash) + 1;
	return hash;
}

static uint64_t group_add(uint64_t *sum, const uint8_t *bytes, size_t size)
{
	return group_add_hash(sum, rt_hash(bytes, size));
}

static uint32_t group_record_check(uint64_t hash, uint32_t shard, uint64_t offset)
{
	return (uint32_t)(rt_hash_mix(hash + (offset << 16) + shard) >> 32);
}

size_t ps_group_put_run(uint8_t out[PS_ENTRY_HEAD], uint64_t *sum, const struct ps_run *run)
{
	RT_ASSERT(run->from > 0 && run->committed < run->from + run->count);
	uint8_t *at = out;
	*at++ = (uint8_t)(run->flags | PS_RUN);
	at = pr_varint_put(pr_varint_put(pr_varint_put(at, run->shard), run->from), run->count);
	at = pr_varint_put(at, run->from + run->count - 1 - run->committed);
	group_add(sum, out, (size_t)(at - out));
	return (size_t)(at - out);
}

size_t ps_group_put_record(uint8_t out[PS_ENTRY_HEAD], uint64_t *sum, const struct ps_log_row *row)
{
	const struct rt_bytes record = row->record;
	RT_ASSERT(record.size > 0 && record.size <= PS_RECORD_MAX);
	const uint64_t hash = row->hash != 0 ? row->hash : rt_hash(record.data, record.size);
	const uint32_t check =
		group_record_check(group_add_hash(sum, hash), row->shard, row->offset);
	return (size_t)(ps_put_u32(pr_varint_put(out, record.size), check) - out);
}

size_t ps_group_put_meta(uint8_t out[PS_ENTRY_HEAD], uint64_t *sum, const struct ps_meta_row *row)
{
	out[0] = META;
	group_add(sum, row->key.data, row->key.size);
	group_add(sum, row->value.data, row->value.size);
	return (size_t)(pr_varint_put(pr_varint_put(out + 1, row->key.size), row->value.size) -
			out);
}

bool ps_group_record_is_good(uint32_t shard, uint64_t offset, struct rt_bytes record)
{
	return ps_get_u32(record.data - PS_RECORD_CHECK) ==
	       group_record_check(rt_hash(record.data, record.size), shard, offset);
}

/* ---- decoding: validates the entries without a visitor, or passes them to one ---- */

struct cursor {
	const uint8_t *at, *end; /* `at` becomes NULL after a read past `end` */
	uint64_t sum;
	uint32_t log_count;
	const struct ps_group_visitor *visitor;
};

static uint64_t group_number(struct cursor *cursor)
{
	uint64_t number = 0;
	cursor->at = cursor->at == NULL ? NULL : pr_varint_get(cursor->at, cursor->end, &number);
	return number;
}

static struct rt_bytes group_take(struct cursor *cursor, uint64_t size)
{
	const uint8_t *at = cursor->at;
	bool fits = at != NULL && size <= (uint64_t)(cursor->end - at);
	cursor->at = fits ? at + size : NULL;
	return rt_bytes_of(at, fits ? size : 0);
}

static bool group_meta(struct cursor *cursor)
{
	uint64_t key_size = group_number(cursor);
	uint64_t value_size = group_number(cursor);
	struct ps_meta_row row = {.key = group_take(cursor, key_size)};
	row.value = group_take(cursor, value_size);
	if (cursor->at == NULL || key_size == 0) {
		return false;
	}
	if (cursor->visitor != NULL) {
		cursor->visitor->meta(cursor->visitor->arg, &row);
	} else {
		group_add(&cursor->sum, row.key.data, row.key.size);
		group_add(&cursor->sum, row.value.data, row.value.size);
	}
	return true;
}

static bool group_record(struct cursor *cursor, uint32_t shard, uint64_t offset)
{
	uint64_t size = group_number(cursor);
	struct rt_bytes check = group_take(cursor, PS_RECORD_CHECK);
	struct rt_bytes record = group_take(cursor, size);
	if (cursor->at == NULL || size == 0 || size > PS_RECORD_MAX) {
		return false;
	}
	if (cursor->visitor != NULL) {
		cursor->visitor->record(cursor->visitor->arg, shard, record);
		return true;
	}
	uint64_t hash = group_add(&cursor->sum, record.data, record.size);
	return ps_get_u32(check.data) == group_record_check(hash, shard, offset);
}

static bool group_run(struct cursor *cursor, const uint8_t *begin)
{
	uint64_t shard = group_number(cursor);
	struct ps_run run = {.flags = *begin, .shard = (uint32_t)shard};
	run.from = group_number(cursor);
	run.count = group_number(cursor);
	uint64_t open = group_number(cursor);
	if (cursor->at == NULL || (run.flags & ~(uint32_t)RUN_FLAGS) != 0 ||
		shard >= cursor->log_count || run.from == 0 || run.count > UINT64_MAX - run.from ||
		open >= run.from + run.count) {
		return false;
	}
	run.committed = run.from + run.count - 1 - open;
	if (cursor->visitor != NULL) {
		cursor->visitor->run(cursor->visitor->arg, &run);
	} else {
		group_add(&cursor->sum, begin, (size_t)(cursor->at - begin));
	}
	for (uint64_t i = 0; i < run.count; i++) {
		if (!group_record(cursor, run.shard, run.from + i)) {
			return false;
		}
	}
	return true;
}

static bool group_entries(struct cursor *cursor)
{
	while (cursor->at != cursor->end) {
		const uint8_t *begin = cursor->at++;
		if (!(*begin == META ? group_meta(cursor) : group_run(cursor, begin))) {
			return false;
		}
	}
	return true;
}

bool ps_group_is_whole(struct rt_bytes entries, uint64_t sum, uint32_t log_count)
{
	struct cursor cursor = {entries.data, entries.data + entries.size, 0, log_count, NULL};
	return group_entries(&cursor) && cursor.sum == sum;
}

void ps_group_walk(struct rt_bytes entries, const struct ps_group_visitor *visitor)
{
	struct cursor cursor = {entries.data, entries.data + entries.size, 0, UINT32_MAX, visitor};
	bool whole = group_entries(&cursor);
	RT_ASSERT(whole);
}
