/* Entries of a journal's group, from any bytes: nothing is read beyond them, and what is
 * written is whole until any bit of it is turned. */
#include "persistence/journal/group.h"
#include "runtime/base/assert.h"

#define LOGS 5u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void count_run(void *arg, const struct ps_run *run)
{
	RT_ASSERT(run->shard < LOGS);
	*(uint64_t *)arg += run->from;
}

static void count_record(void *arg, uint32_t shard, struct rt_bytes record)
{
	*(uint64_t *)arg += shard + record.size;
}

static void count_meta(void *arg, const struct ps_meta_row *row)
{
	*(uint64_t *)arg += row->key.size + row->value.size;
}

static void written_is_whole(struct rt_bytes bytes)
{
	uint8_t *entries = RT_MUST(malloc(3 * PS_ENTRY_HEAD + 2 * bytes.size));
	const struct ps_run run = {
		.shard = bytes.data[0] % LOGS, .from = 1 + bytes.size * bytes.data[0], .count = 1};
	const struct ps_meta_row row = {
		rt_bytes_of(bytes.data, 1), rt_bytes_of(bytes.data + 1, bytes.size - 1)};
	uint64_t sum = 0;
	size_t size = ps_group_put_run(entries, &sum, &run);
	size += ps_group_put_record(entries + size, &sum,
		&(struct ps_log_row){.shard = run.shard, .offset = run.from, .record = bytes});
	memcpy(entries + size, bytes.data, bytes.size);
	size += bytes.size;
	size += ps_group_put_meta(entries + size, &sum, &row);
	memcpy(entries + size, bytes.data, bytes.size);
	size += bytes.size;
	uint64_t seen = 0;
	RT_ASSERT(ps_group_is_whole(rt_bytes_of(entries, size), sum, LOGS));
	ps_group_walk(rt_bytes_of(entries, size),
		&(struct ps_group_visitor){count_run, count_record, count_meta, &seen});
	RT_ASSERT(seen == run.from + run.shard + 2 * bytes.size);
	size_t bit = (bytes.data[bytes.size - 1] * 257u + bytes.data[bytes.size / 2]) % (8 * size);
	entries[bit / 8] ^= (uint8_t)(1u << bit % 8);
	RT_ASSERT(!ps_group_is_whole(rt_bytes_of(entries, size), sum, LOGS));
	free(entries);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size > 0 && size <= PS_RECORD_MAX) {
		RT_ASSERT(!ps_group_is_whole(rt_bytes_of(data, size), 0, LOGS));
		written_is_whole(rt_bytes_of(data, size));
	}
	return 0;
}
