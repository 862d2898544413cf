/* Counting the records of a store by type. */
#include "persistence/index/usage.h"
#include "runtime/base/random.h"
#include "tests/unit/persistence/world.h"

#define TYPES 7u

/* Some names are prefixes of others. They are in byte order. */
static const char *const names[TYPES] = {"$timers", "a", "ab", "abc", "b", "order", "orders"};

struct bed {
	struct world *world;
	struct ps_usage *usage;
	struct rt_random random;
	struct ps_type_usage written[WORLD_LOGS][TYPES];
};

static int setup(void **state)
{
	struct bed *bed = calloc(1, sizeof(*bed));
	assert_non_null(bed);
	bed->world = world_new();
	bed->world->journal_bytes = 16 * 1024;
	world_open(bed->world);
	bed->usage = ps_usage_new(bed->world->store);
	rt_random_seed(&bed->random, 39);
	*state = bed;
	return 0;
}

static int teardown(void **state)
{
	struct bed *bed = *state;
	ps_usage_free(bed->usage);
	world_free(bed->world);
	free(bed);
	return 0;
}

static void append(struct bed *bed, uint32_t shard, struct rt_bytes record)
{
	const struct ps_log_row row = {
		.shard = shard, .offset = ++bed->world->offset[shard], .record = record};
	assert_err(ps_store_append(bed->world->store, &row, 1, NULL, 0, NULL), RT_OK);
}

static void commit(struct bed *bed, uint32_t shard)
{
	assert_err(ps_store_sync(bed->world->store, NULL), RT_OK);
	world_commit(bed->world, shard, bed->world->offset[shard]);
}

/* Appends records of random types with up to two events, and commits them. */
static void write_records(struct bed *bed, uint32_t shard, uint32_t count)
{
	const struct ps_event_out event = {
		.manifest = rt_bytes_str("Happened"), .version = 1, .payload = rt_bytes_str("{}")};
	const struct ps_event_out events[] = {event, event};
	for (uint32_t i = 0; i < count; i++) {
		const uint64_t type = rt_random_next(&bed->random) % TYPES;
		char pid[32];
		uint8_t bytes[256];
		snprintf(pid, sizeof(pid), "%s|with|bars", names[type]);
		const struct ps_record head = {.term = 1,
			.kind = PS_KIND_COMMAND,
			.pid = rt_bytes_str(pid),
			.first_seq = 1 + rt_random_next(&bed->random) % 3,
			.command_id = rt_bytes_str("id"),
			.event_count = (uint32_t)(rt_random_next(&bed->random) % 3)};
		const size_t size = (size_t)(ps_record_encode(bytes, &head, events) - bytes);
		append(bed, shard, rt_bytes_of(bytes, size));
		struct ps_type_usage *written = &bed->written[shard][type];
		written->entities += head.first_seq == 1 && head.event_count > 0;
		written->events += head.event_count;
		written->records++;
		written->bytes += size;
	}
	commit(bed, shard);
}

static void wipe(struct bed *bed, uint32_t shard)
{
	const struct ps_log_row row = {.shard = shard, .kind = PS_ROW_WIPE, .offset = 1};
	assert_err(ps_store_append(bed->world->store, &row, 1, NULL, 0, NULL), RT_OK);
	bed->world->offset[shard] = 0;
	memset(bed->written[shard], 0, sizeof(bed->written[shard]));
}

static struct ps_usage_sum progress_of(const struct bed *bed)
{
	struct ps_usage_sum sum;
	ps_usage_sum(bed->usage, &sum);
	ps_type_usages_done(&sum.types);
	return sum;
}

/* Returns the number of slices that the rest of the pass takes. */
static uint32_t finish(struct bed *bed, size_t slice_bytes)
{
	uint32_t slices = 0;
	do {
		assert_err(ps_usage_count(bed->usage, slice_bytes, NULL), RT_OK);
		assert_in_range(++slices, 1, 10000);
	} while (progress_of(bed).counted < progress_of(bed).records);
	return slices;
}

static void assert_counts_what_was_written(const struct bed *bed)
{
	struct ps_usage_sum sum;
	ps_usage_sum(bed->usage, &sum);
	assert_int_equal(sum.types.count, TYPES);
	for (uint32_t type = 0; type < TYPES; type++) {
		struct ps_type_usage left = sum.types.at[type];
		assert_true(rt_bytes_is(left.type, names[type]));
		for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
			left.entities -= bed->written[shard][type].entities;
			left.events -= bed->written[shard][type].events;
			left.records -= bed->written[shard][type].records;
			left.bytes -= bed->written[shard][type].bytes;
		}
		assert_int_equal(left.entities | left.events | left.records | left.bytes, 0);
	}
	ps_type_usages_done(&sum.types);
}

static void counts_table_files_and_journal_in_slices(void **state)
{
	struct bed *bed = *state;
	for (uint32_t round = 0; round < 2; round++) {
		world_settle(bed->world);
		for (uint32_t shard = 1; shard < WORLD_LOGS; shard++) {
			write_records(bed, shard, 100);
		}
	}
	assert_true(world_rows(bed->world, PS_LOG, 1) > 0);
	ps_usage_begin(bed->usage);
	assert_int_equal(finish(bed, 1), 200 * (WORLD_LOGS - 1));
	assert_int_equal(progress_of(bed).shards, WORLD_SHARDS - 1);
	assert_counts_what_was_written(bed);
}

static void a_pass_ends_although_the_logs_grow_and_the_next_reads_only_the_rest(void **state)
{
	struct bed *bed = *state;
	write_records(bed, 0, 100);
	ps_usage_begin(bed->usage);
	write_records(bed, 0, 30);
	assert_int_equal(finish(bed, 1), 100);
	ps_usage_begin(bed->usage);
	assert_int_equal(finish(bed, 1), 30);
	assert_counts_what_was_written(bed);
}

static void uncommitted_records_are_left_out(void **state)
{
	struct bed *bed = *state;
	write_records(bed, 0, 100);
	assert_err(world_append(bed->world, 0, 5), RT_OK);
	assert_err(ps_store_sync(bed->world->store, NULL), RT_OK);
	ps_usage_begin(bed->usage);
	finish(bed, SIZE_MAX);
	assert_counts_what_was_written(bed);
}

static void a_log_that_is_wiped_during_or_after_a_pass_is_counted_again(void **state)
{
	struct bed *bed = *state;
	write_records(bed, 0, 100);
	write_records(bed, 1, 100);
	ps_usage_begin(bed->usage);
	assert_err(ps_usage_count(bed->usage, 1000, NULL), RT_OK);
	wipe(bed, 0);
	write_records(bed, 0, 150);
	finish(bed, 1000);
	assert_counts_what_was_written(bed);

	wipe(bed, 1);
	ps_usage_begin(bed->usage);
	assert_int_equal(finish(bed, 1), 1);
	assert_int_equal(progress_of(bed).shards, 1);
	assert_counts_what_was_written(bed);
}

static void a_malformed_record_is_named_and_never_skipped(void **state)
{
	struct bed *bed = *state;
	write_records(bed, 2, 3);
	append(bed, 2, rt_bytes_str("\xff\xff"));
	write_records(bed, 2, 3);
	for (int pass = 0; pass < 2; pass++) {
		struct rt_errinfo info = {0};
		ps_usage_begin(bed->usage);
		assert_err(ps_usage_count(bed->usage, SIZE_MAX, &info), RT_E_CORRUPT);
		assert_string_equal(info.text, "shard 2: the record at offset 4 is malformed");
		assert_int_equal(progress_of(bed).counted, 3);
	}
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(counts_table_files_and_journal_in_slices),
		TEST(a_pass_ends_although_the_logs_grow_and_the_next_reads_only_the_rest),
		TEST(uncommitted_records_are_left_out),
		TEST(a_log_that_is_wiped_during_or_after_a_pass_is_counted_again),
		TEST(a_malformed_record_is_named_and_never_skipped),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
