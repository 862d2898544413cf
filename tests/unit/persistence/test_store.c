/* Threads: one. */
#include "persistence/db.h"
#include "persistence/read/reader.h"
#include "persistence/sweep/sweep.h"
#include "runtime/base/hash.h"
#include "tests/unit/persistence/world.h"

static int setup(void **state)
{
	*state = world_new();
	return 0;
}

static int teardown(void **state)
{
	world_free(*state);
	return 0;
}

static void reads_back_what_was_appended(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 100);
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		assert_int_equal(world_readable(world, shard), 100);
		assert_int_equal(ps_store_last_offset(world->store, shard), 100);
		assert_int_equal(ps_store_durable_offset(world->store, shard), 100);
	}
	struct rt_bytes record;
	assert_err(ps_store_get(world->store, 2, 50, &record, NULL), RT_OK);
	struct rt_bytes expected = world_record(2, 50 % 8, 50, 0, 1);
	struct ps_record got;
	assert_err(ps_record_decode(record, &got), RT_OK);
	assert_true(rt_bytes_equal(got.command_id, rt_bytes_str("s2-o50")));
	rt_bytes_free(record);
	rt_bytes_free(expected);
	assert_err(ps_store_get(world->store, 2, 101, &record, NULL), RT_E_NOTFOUND);
}

static void a_clean_close_leaves_nothing_to_index(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 500);
	ps_store_close(world->store);
	world_open(world); /* indexes */
	ps_store_close(world->store);
	const struct ps_store_options options = {.dir = world->dir, .leave_tail = true};
	assert_err(ps_store_open(&options, &world->store, NULL), RT_OK);
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		assert_int_equal(ps_store_last_offset(world->store, shard), 500);
		assert_int_equal(ps_store_index_watermark(world->store, shard), 500);
		assert_int_equal(world_readable(world, shard), 500);
	}
}

/* It may be cut yet: a node of a cluster that was verified has to be able to go on. */
static void who_verifies_does_not_take_the_tail_for_committed(void **state)
{
	struct world *world = *state;
	struct ps_verify_report report;
	world_open(world);
	world_fill(world, 50);
	ps_store_close(world->store);
	assert_err(ps_store_verify(world->dir, NULL, NULL, &report, NULL), RT_OK);
	assert_int_equal(report.records, 50 * WORLD_LOGS);
	assert_int_equal(report.problems, 0);
	const struct ps_store_options options = {.dir = world->dir, .leave_tail = true};
	assert_err(ps_store_open(&options, &world->store, NULL), RT_OK);
	assert_err(world_cut(world, 1, 41), RT_OK);
}

static void meta_rows_come_back(void **state)
{
	struct world *world = *state;
	world_open(world);
	struct ps_meta_row row = {rt_bytes_str("vote/1"), rt_bytes_str("7 a")};
	assert_err(ps_store_append(world->store, NULL, 0, &row, 1, NULL), RT_OK);
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	ps_store_close(world->store);
	world_open(world);
	struct rt_bytes value;
	assert_err(ps_store_meta_get(world->store, row.key, &value, NULL), RT_OK);
	assert_true(rt_bytes_equal(value, row.value));
	rt_bytes_free(value);
	assert_err(ps_store_meta_get(world->store, rt_bytes_str("vote/2"), &value, NULL),
		RT_E_NOTFOUND);
}

static bool list_row(void *arg, struct rt_bytes key, struct rt_bytes value)
{
	char *list = arg;
	sprintf(list + strlen(list), "%.*s=%.*s ", (int)key.size, key.data, (int)value.size,
		value.data);
	return value.size > 0;
}

static void meta_rows_are_scanned_by_key(void **state)
{
	struct world *world = *state;
	static const char *const puts[][2] = {{"b2", "x"}, {"a", "no"}, {"b10", "y"}, {"c", "no"},
		{"b", "z"}, {"b2", "new"}, {"b3", ""}, {"b4", "not seen"}};
	world_open(world);
	for (size_t i = 0; i < sizeof(puts) / sizeof(puts[0]); i++) {
		struct ps_meta_row row = {rt_bytes_str(puts[i][0]), rt_bytes_str(puts[i][1])};
		assert_err(ps_store_append(world->store, NULL, 0, &row, 1, NULL), RT_OK);
		assert_err(ps_store_sync(world->store, NULL), RT_OK);
		if (i == 3) {
			world_settle(world);
		}
	}
	for (int turn = 0; turn < 2; turn++) {
		char list[100] = "";
		assert_err(
			ps_store_meta_scan(world->store, rt_bytes_str("b"), list_row, list, NULL),
			RT_OK);
		assert_string_equal(list, "b=z b10=y b2=new b3= ");
		world_crash(world);
		world_open(world);
	}
}

static void reopen(struct world *world)
{
	ps_store_close(world->store);
	world->store = NULL;
	world_open(world);
}

static void an_entity_is_loaded_by_its_index_rows(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 400);
	reopen(world); /* indexes what was appended */
	world_settle(world);
	world_fill(world, 800); /* these stay in the journal */
	reopen(world);
	char pid[32];
	for (uint32_t entity = 0; entity < 8; entity++) {
		struct ps_load load = {.shard = 1,
			.pid = world_pid(pid, entity),
			.from_seq = 1,
			.upto_seq = UINT64_MAX};
		ps_load_run(&load, world->store);
		assert_string_equal(rt_err_name(load.err), "RT_OK");
		assert_int_equal(load.record_count, 150);
		assert_false(load.more);
		assert_int_equal(load.next_seq, world->seq[1][entity] + 1);
		ps_load_clear(&load);
	}
	struct ps_load none = {
		.shard = 1, .pid = rt_bytes_str("t|e"), .from_seq = 1, .upto_seq = UINT64_MAX};
	ps_load_run(&none, world->store);
	assert_err(none.err, RT_OK);
	assert_int_equal(none.record_count, 0);
	ps_load_clear(&none);
}

static void an_entity_is_loaded_in_pages_from_any_number(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 400);
	reopen(world);
	for (uint64_t from = 1; from <= world->seq[0][3]; from++) {
		uint64_t next = from;
		bool more = true;
		for (int page = 0; more; page++) {
			struct ps_load load = {.shard = 0,
				.pid = rt_bytes_str("t|e3"),
				.from_seq = next,
				.upto_seq = UINT64_MAX,
				.max_bytes = 3000};
			ps_load_run(&load, world->store);
			assert_err(load.err, RT_OK);
			struct ps_record first;
			assert_err(ps_record_decode(load.records[0], &first), RT_OK);
			assert_true(first.first_seq <= next);
			assert_true(first.first_seq + first.event_count > next);
			next = load.next_seq;
			more = load.more;
			ps_load_clear(&load);
			assert_true(page < 50);
		}
		assert_int_equal(next, world->seq[0][3] + 1);
	}
}

static void a_command_id_is_found_once_indexed(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 300);
	uint64_t offset = 0;
	assert_err(world_find_id(world->store, 3, "s3-o123", &offset), RT_E_NOTFOUND);
	reopen(world);
	assert_err(world_find_id(world->store, 3, "s3-o123", &offset), RT_OK);
	assert_int_equal(offset, 123);
	assert_err(world_find_id(world->store, 3, "s2-o123", &offset), RT_E_NOTFOUND);
	struct ps_lookup lookup = {.shard = 3, .pid = rt_bytes_str("t|e3"), .id_size = 7};
	memcpy(lookup.id, "s3-o299", 7);
	ps_lookup_run(&lookup, world->store);
	assert_err(lookup.err, RT_OK);
	assert_true(lookup.found);
	assert_int_equal(lookup.offset, 299);
	ps_lookup_clear(&lookup);
	lookup.offset = 0;
	lookup.pid = rt_bytes_str("t|e4"); /* another one's */
	ps_lookup_run(&lookup, world->store);
	assert_err(lookup.err, RT_OK);
	assert_false(lookup.found);
	lookup.pid = rt_bytes_str("t|e3");
	lookup.id[0] = 'x';
	ps_lookup_run(&lookup, world->store);
	assert_err(lookup.err, RT_OK);
	assert_false(lookup.found);
	ps_lookup_clear(&lookup);
}

/* A lookup reads one part of a file's filter; ids at the borders of the parts are found too. */
static void command_ids_are_found_in_every_part_of_a_filter(void **state)
{
	const uint32_t count = 12000;
	struct world *world = *state;
	world_open(world);
	assert_err(world_append(world, 1, count), RT_OK);
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	world_commit(world, 1, count);
	reopen(world);
	char *said = rocksdb_property_value_cf(world->store->rocks.db,
		world->store->rocks.family[PS_DEDUPE], "rocksdb.aggregated-table-properties");
	const char *parts = strstr(said, "# index partitions=");
	assert_non_null(parts);
	assert_in_range(strtoul(strchr(parts, '=') + 1, NULL, 10), 3, count);
	rocksdb_free(said);
	for (uint32_t i = 1; i <= count; i++) {
		char id[32];
		uint64_t offset = 0;
		snprintf(id, sizeof(id), "s1-o%u", i);
		assert_err(world_find_id(world->store, 1, id, &offset), RT_OK);
		assert_int_equal(offset, i);
	}
}

static bool visit_id(void *arg, uint64_t hash, uint64_t offset)
{
	uint64_t *sum = arg;
	sum[0]++;
	sum[1] += offset;
	sum[2] += hash;
	return true;
}

static void known_ids_can_be_scanned(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 300);
	reopen(world);
	uint64_t sum[3] = {0};
	uint64_t hashes = 0;
	char id[32];
	char name[32];
	for (int i = 1; i <= 300; i++) {
		snprintf(id, sizeof(id), "s1-o%d", i);
		struct rt_bytes pid = world_pid(name, (uint32_t)i % 8);
		hashes += ps_dedupe_hash(rt_hash(pid.data, pid.size), rt_bytes_str(id));
	}
	assert_err(ps_store_dedupe_scan(world->store, 1, 0, visit_id, sum, NULL), RT_OK);
	assert_int_equal(sum[0], 300);
	assert_int_equal(sum[1], 300 * 301 / 2);
	assert_int_equal(sum[2], hashes);
}

/* Deletes the rows of shard 1 in [from, end), as if they had never been written. */
static void delete_id_rows(struct ps_store *store, struct rt_bytes from, struct rt_bytes end)
{
	assert_err(ps_iter_delete_range(store, PS_DEDUPE, from, end, NULL), RT_OK);
}

static void delete_id_lists(struct ps_store *store, uint64_t from, uint64_t end)
{
	uint8_t low[PS_KEY_ID_LIST], high[PS_KEY_ID_LIST];
	delete_id_rows(store, ps_key_id_list(low, 1, from), ps_key_id_list(high, 1, end));
}

/* Each start indexes a chunk of its own: 1-100, 101-200 and 201-300. */
static void fill_three_chunks(struct world *world, uint64_t sum[3])
{
	world_open(world);
	for (int chunk = 0; chunk < 3; chunk++) {
		world_fill(world, 100);
		reopen(world);
	}
	assert_err(ps_store_dedupe_scan(world->store, 1, 0, visit_id, sum, NULL), RT_OK);
	assert_int_equal(sum[0], 300);
}

static void a_scan_of_ids_needs_only_their_lists(void **state)
{
	struct world *world = *state;
	uint64_t before[3] = {0}, after[3] = {0};
	uint8_t low[PS_KEY_DEDUPE], high[PS_KEY_ID_LIST];
	fill_three_chunks(world, before);
	delete_id_rows(world->store, ps_key_dedupe(low, 1, 0, 0), ps_key_id_list(high, 1, 0));
	assert_err(ps_store_dedupe_scan(world->store, 1, 0, visit_id, after, NULL), RT_OK);
	assert_memory_equal(after, before, sizeof(before));
}

/* An older version has run in between. */
static void a_gap_in_the_lists_loses_and_repeats_no_id(void **state)
{
	struct world *world = *state;
	uint64_t before[3] = {0};
	fill_three_chunks(world, before);
	static const uint64_t gaps[] = {200, 300, 100};
	for (size_t i = 0; i < 3; i++) {
		uint64_t after[3] = {0};
		delete_id_lists(world->store, gaps[i], gaps[i] + 1);
		assert_err(ps_store_dedupe_scan(world->store, 1, 0, visit_id, after, NULL), RT_OK);
		assert_memory_equal(after, before, sizeof(before));
	}
}

static bool count_plain(void *arg, uint64_t hash, uint64_t offset)
{
	(void)offset;
	*(uint64_t *)arg += (hash & PS_DEDUPE_PLAIN) != 0;
	return true;
}

/* As the first release wrote them: the hash of the id alone, no value. */
static void rows_of_earlier_versions_are_found(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 300);
	reopen(world);
	struct ps_store *store = world->store;
	uint64_t offset = 0;
	uint8_t key[PS_KEY_DEDUPE];
	struct rt_bytes pid = rt_bytes_str("t|e3");
	struct rt_bytes id = rt_bytes_str("s1-o123");
	char *message = NULL;
	delete_id_lists(store, 0, UINT64_MAX);
	ps_key_dedupe(key, 1, ps_dedupe_hash(rt_hash(pid.data, pid.size), id), 123);
	rocksdb_delete_cf(store->rocks.db, store->rocks.wal, store->rocks.family[PS_DEDUPE],
		(const char *)key, sizeof(key), &message);
	assert_null(message);
	assert_err(world_find_id(store, 1, "s1-o123", &offset), RT_E_NOTFOUND);
	ps_key_dedupe(key, 1, ps_dedupe_hash(0, id), 123);
	rocksdb_put_cf(store->rocks.db, store->rocks.wal, store->rocks.family[PS_DEDUPE],
		(const char *)key, sizeof(key), "", 0, &message);
	assert_null(message);
	assert_err(world_find_id(store, 1, "s1-o123", &offset), RT_OK);
	assert_int_equal(offset, 123);
	uint64_t plain = 0; /* the filter has to be told of them */
	assert_err(ps_store_dedupe_scan(store, 1, 0, count_plain, &plain, NULL), RT_OK);
	assert_int_equal(plain, 1);
}

static void append_entries_without_commands(struct world *world, uint32_t shard, uint64_t upto)
{
	enum {
		GROUP = 4096
	};
	static struct ps_log_row rows[GROUP];
	static const uint8_t noop[] = {0x08, 1, 0x10, PS_KIND_NOOP};
	while (world->offset[shard] < upto) {
		size_t count = 0;
		while (count < GROUP && world->offset[shard] < upto) {
			rows[count++] = (struct ps_log_row){.shard = shard,
				.offset = ++world->offset[shard],
				.record = rt_bytes_of(noop, sizeof(noop))};
		}
		assert_err(ps_store_append(world->store, rows, count, NULL, 0, NULL), RT_OK);
	}
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
}

static void an_id_older_than_the_window_is_forgotten(void **state)
{
	struct world *world = *state;
	world_open(world);
	assert_err(world_append(world, 0, 2), RT_OK);
	append_entries_without_commands(world, 0, PS_DEDUPE_WINDOW + 1);
	reopen(world);
	uint64_t offset = 0;
	assert_err(world_find_id(world->store, 0, "s0-o1", &offset), RT_E_NOTFOUND);
	assert_err(world_find_id(world->store, 0, "s0-o2", &offset), RT_OK);
	uint64_t sum[3] = {0};
	assert_err(ps_store_dedupe_scan(world->store, 0, 0, visit_id, sum, NULL), RT_OK);
	assert_int_equal(sum[0], 1);
	/* Its row goes when a compaction meets it. */
	uint64_t keys = 0;
	rocksdb_compactoptions_t *all = rocksdb_compactoptions_create();
	rocksdb_compactoptions_set_bottommost_level_compaction(all, 2);
	rocksdb_compact_range_cf_opt(world->store->rocks.db, world->store->rocks.family[PS_DEDUPE],
		all, NULL, 0, NULL, 0);
	rocksdb_compactoptions_destroy(all);
	rocksdb_iterator_t *iter = rocksdb_create_iterator_cf(world->store->rocks.db,
		world->store->rocks.point, world->store->rocks.family[PS_DEDUPE]);
	for (rocksdb_iter_seek_to_first(iter); rocksdb_iter_valid(iter); rocksdb_iter_next(iter)) {
		size_t size;
		(void)rocksdb_iter_key(iter, &size);
		keys += size == PS_KEY_DEDUPE;
	}
	rocksdb_iter_destroy(iter);
	assert_int_equal(keys, 1);
}

static void scan(struct world *world, struct ps_scan *scan, size_t expected)
{
	size_t count = 0;
	scan->next = scan->from;
	while (scan->next <= scan->upto) {
		scan->from = scan->next;
		ps_scan_run(scan, world->store);
		assert_err(scan->err, RT_OK);
		count += scan->record_count;
		ps_scan_clear(scan);
	}
	assert_int_equal(count, expected);
	assert_int_equal(scan->next, scan->upto + 1);
}

static bool count_record(void *arg, uint64_t offset, struct rt_bytes record)
{
	(void)offset, (void)record;
	++*(size_t *)arg;
	return true;
}

static size_t walk_count(struct world *world, struct ps_walk walk)
{
	size_t count = 0;
	assert_err(ps_walk_run(&walk, world->store, count_record, &count, NULL), RT_OK);
	assert_int_equal(walk.next, walk.upto + 1);
	return count;
}

static void a_feed_is_read_with_filters(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 300);
	reopen(world);
	world_settle(world);
	world_fill(world, 100); /* above the watermark, where a walk does not filter */
	struct ps_scan all = {.shard = 0, .from = 1, .upto = 400, .max_bytes = 5000};
	scan(world, &all, 400);
	struct ps_scan part = {.shard = 0, .from = 101, .upto = 150};
	scan(world, &part, 50);
	struct ps_walk walk = {.from = 1, .upto = 400, .tag = rt_bytes_str("even")};
	assert_int_equal(walk_count(world, walk), 150 + 100);
	walk.tag = rt_bytes_str("eve");
	assert_int_equal(walk_count(world, walk), 100);
	walk = (struct ps_walk){.from = 1, .upto = 296, .pid = rt_bytes_str("t|e3")};
	assert_int_equal(walk_count(world, walk), 296 / 8);
}

/* Offsets of an entity's records, as the log has them. */
struct mine {
	const char *pid;
	uint64_t at[2000];
	size_t count;
};

static bool note_mine(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct mine *mine = arg;
	struct ps_record record;
	assert_err(ps_record_decode(bytes, &record), RT_OK);
	if (rt_bytes_equal(record.pid, rt_bytes_str(mine->pid)) && record.event_count > 0) {
		mine->at[mine->count++] = offset;
	}
	return true;
}

static void compare_span(
	struct world *world, const struct mine *mine, const struct ps_entity_span *span, size_t max)
{
	struct ps_offsets found = {.max = max};
	assert_err(ps_store_index_span(world->store, span, &found, NULL), RT_OK);
	uint64_t mark = ps_store_index_watermark(world->store, span->shard);
	size_t next = 0;
	for (size_t i = 0; i < mine->count && next < max; i++) {
		uint64_t at = mine->at[i];
		if (at >= span->from && at <= span->upto && at <= mark) {
			assert_true(next < found.count);
			assert_int_equal(found.at[next++], at);
		}
	}
	assert_int_equal(found.count, next);
	free(found.at);
}

/* Many rows an entity, one a chunk, and from each offset. */
static void an_entity_is_found_from_any_offset(void **state)
{
	struct world *world = *state;
	static struct mine mine;
	world_open(world);
	for (uint32_t chunk = 0; chunk < 14; chunk++) {
		world_fill(world, 5 + chunk * 7 % 40);
		reopen(world);
	}
	world_fill(world, 30); /* has no rows yet */
	uint64_t last = ps_store_last_offset(world->store, 0);
	for (uint32_t entity = 0; entity < 9; entity++) {
		char pid[32];
		mine = (struct mine){.pid = (const char *)world_pid(pid, entity).data};
		assert_err(ps_store_read(world->store, 0, 1, last, note_mine, &mine, NULL), RT_OK);
		assert_true(entity == 8 ? mine.count == 0 : mine.count > 20);
		for (uint64_t from = 1; from <= last + 1; from++) {
			struct ps_entity_span span = {0, rt_bytes_str(pid), from,
				from % 3 == 0 ? last : from + from % 50};
			compare_span(world, &mine, &span, from % 5 == 0 ? 3 : 1000);
		}
	}
}

static void refuses_another_shard_count(void **state)
{
	struct world *world = *state;
	world_open(world);
	ps_store_close(world->store);
	world->store = NULL;
	struct rt_errinfo info = {0};
	struct ps_store_options options = {.dir = world->dir, .shard_count = 9};
	assert_err(ps_store_open(&options, &world->store, &info), RT_E_INVAL);
	assert_non_null(strstr(info.text, "created with 4 shards"));
	options.shard_count = 0;
	assert_err(ps_store_open(&options, &world->store, &info), RT_OK);
	assert_int_equal(ps_store_shard_count(world->store), 4);
}

static void makes_64_shards_when_nobody_says_how_many(void **state)
{
	struct world *world = *state;
	struct rt_errinfo info = {0};
	struct ps_store_options options = {.dir = world->dir, .create = true};
	assert_err(ps_store_open(&options, &world->store, &info), RT_OK);
	assert_int_equal(ps_store_shard_count(world->store), 64);
}

/* Every test here fills it too; this one looks at what only its place could break. */
static void the_log_of_the_cluster_is_one_more(void **state)
{
	struct world *world = *state;
	world_open(world);
	uint32_t cluster = ps_store_shard_count(world->store);
	assert_int_equal(ps_store_log_count(world->store), cluster + 1);
	world_fill(world, 20);
	char pid[32];
	struct ps_snapshot taken = {.seq = 3, .offset = 9, .state = rt_bytes_str("state")}, got;
	assert_err(ps_store_snapshot_put(world->store, cluster, world_pid(pid, 1), &taken, NULL),
		RT_OK);
	reopen(world);
	assert_int_equal(world_readable(world, cluster), 20);
	assert_int_equal(ps_store_index_watermark(world->store, cluster), 20);
	struct ps_id entity = {.shard = cluster, .pid = world_pid(pid, 1)};
	struct ps_offsets found = {.max = 100};
	assert_err(ps_store_index(world->store, &entity, 1, &found, NULL), RT_OK);
	assert_int_equal(found.count, 3);
	assert_int_equal(found.at[2], 17);
	free(found.at);
	uint64_t offset = 0;
	assert_err(world_find_id(world->store, cluster, "s4-o17", &offset), RT_OK);
	assert_int_equal(offset, 17);
	assert_err(ps_store_snapshot_get(
			   world->store, cluster, world_pid(pid, 1), UINT64_MAX, &got, NULL),
		RT_OK);
	rt_bytes_free(got.state);
	/* It is wiped like any other, and alone. */
	struct ps_log_row wipe = {.shard = cluster, .kind = PS_ROW_WIPE, .offset = 31};
	assert_err(ps_store_append(world->store, &wipe, 1, NULL, 0, NULL), RT_OK);
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	reopen(world);
	assert_int_equal(ps_store_first_offset(world->store, cluster), 31);
	assert_int_equal(ps_store_last_offset(world->store, cluster), 30);
	assert_err(ps_store_snapshot_get(
			   world->store, cluster, world_pid(pid, 1), UINT64_MAX, &got, NULL),
		RT_E_NOTFOUND);
	assert_int_equal(world_readable(world, cluster - 1), 20);
}

static uint64_t hash_of(struct world *world, uint32_t shard, uint64_t upto, uint64_t last)
{
	struct ps_log_hash got;
	assert_err(ps_store_hash(world->store, shard, upto, &got, NULL), RT_OK);
	assert_int_equal(got.first, 1);
	assert_int_equal(got.last, last);
	return got.hash;
}

/* Records of the log of the other world's shard 0 into this one's shard 1: `swap` takes two of them
 * in the other order, `flip` changes one bit of one. */
static void copy_log(struct world *from, struct world *to, uint64_t swap, uint64_t flip)
{
	for (uint64_t offset = 1; offset <= 20; offset++) {
		struct ps_log_row row = {.shard = 1, .offset = offset};
		uint64_t source = offset == swap       ? offset + 1
				  : offset == swap + 1 ? offset - 1
						       : offset;
		assert_err(ps_store_get(from->store, 0, source, &row.record, NULL), RT_OK);
		if (offset == flip) {
			((uint8_t *)(uintptr_t)row.record.data)[row.record.size - 1] ^= 0x10;
		}
		assert_err(ps_store_append(to->store, &row, 1, NULL, 0, NULL), RT_OK);
		rt_bytes_free(row.record);
	}
	assert_err(ps_store_sync(to->store, NULL), RT_OK);
}

static void equal_logs_have_equal_hashes(void **state)
{
	struct world *world = *state;
	world_open(world);
	assert_err(world_append(world, 0, 20), RT_OK);
	assert_int_equal(hash_of(world, 0, UINT64_MAX, 0), hash_of(world, 1, UINT64_MAX, 0));
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	uint64_t whole = hash_of(world, 0, UINT64_MAX, 20), part = hash_of(world, 0, 19, 19);
	assert_int_not_equal(whole, part);
	static const struct {
		uint64_t swap, flip;
		bool equal;
	} copies[] = {{0, 0, true}, {7, 0, false}, {0, 1, false}, {0, 20, false}};
	for (size_t i = 0; i < sizeof(copies) / sizeof(copies[0]); i++) {
		struct world *other = world_new();
		world_open(other);
		copy_log(world, other, copies[i].swap == 0 ? UINT64_MAX - 1 : copies[i].swap,
			copies[i].flip);
		assert_int_equal(hash_of(other, 1, 100, 20) == whole, copies[i].equal);
		assert_int_equal(
			hash_of(other, 1, 19, 19) == part, copies[i].equal || copies[i].flip == 20);
		world_free(other);
	}
}

static void a_sweep_that_a_restore_has_lost_hinders_no_comparison(void **state)
{
	struct world *world = *state;
	struct ps_log_hash got;
	world_open(world);
	world->store->shards[0].sweep.needed = 30;
	for (int is_current = 0; is_current < 2; is_current++) {
		ps_sweep_set_current(world->store, 0, is_current);
		assert_err(ps_store_hash(world->store, 0, UINT64_MAX, &got, NULL), RT_OK);
		assert_int_equal(got.sweeping, !is_current);
	}
}

static void refuses_a_second_owner(void **state)
{
	struct world *world = *state;
	world_open(world);
	struct ps_store *second = NULL;
	struct rt_errinfo info = {0};
	struct ps_store_options options = {.dir = world->dir};
	assert_err(ps_store_open(&options, &second, &info), RT_E_FENCED);
}

static void makes_no_store_unless_told(void **state)
{
	struct world *world = *state;
	struct rt_errinfo info = {0};
	struct ps_store_options options = {.dir = world->dir};
	assert_err(ps_store_open(&options, &world->store, &info), RT_E_NOTFOUND);
	assert_null(world->store);
}

static void counts_what_is_stored(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 300);
	ps_store_close(world->store);
	world->store = NULL;
	struct ps_verify_report report = {0};
	struct rt_errinfo info = {0};
	assert_err(ps_store_verify(world->dir, NULL, NULL, &report, &info), RT_OK);
	assert_int_equal(report.records, 300 * WORLD_LOGS);
	assert_int_equal(report.entities, 8 * WORLD_LOGS);
	assert_int_equal(report.events, 600 * WORLD_LOGS);
	assert_int_equal(report.problems, 0);
}

static void finds_records_that_contradict_each_other(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 30);
	world->seq[2][5] += 1; /* a hole in the numbers of one entity */
	world_fill(world, 30);
	ps_store_close(world->store);
	world->store = NULL;
	struct ps_verify_report report = {0};
	assert_err(ps_store_verify(world->dir, NULL, NULL, &report, NULL), RT_OK);
	assert_int_equal(report.problems, 1);
}

static void the_tail_can_be_cut_and_written_again(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 100);
	assert_err(world_cut(world, 1, 81), RT_OK);
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	assert_int_equal(ps_store_last_offset(world->store, 1), 80);
	reopen(world);
	assert_int_equal(world_readable(world, 1), 80);
	struct rt_bytes bytes = world_record(1, 3, 81, 1000, 1);
	struct ps_log_row row = {.shard = 1, .offset = 81, .record = bytes};
	assert_err(ps_store_append(world->store, &row, 1, NULL, 0, NULL), RT_OK);
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	rt_bytes_free(bytes);
	assert_int_equal(world_readable(world, 1), 81);
	/* What is indexed is committed and stays. */
	assert_err(world_cut(world, 1, 80), RT_E_INVAL);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(reads_back_what_was_appended),
		TEST(a_clean_close_leaves_nothing_to_index),
		TEST(who_verifies_does_not_take_the_tail_for_committed),
		TEST(meta_rows_come_back),
		TEST(meta_rows_are_scanned_by_key),
		TEST(an_entity_is_loaded_by_its_index_rows),
		TEST(an_entity_is_loaded_in_pages_from_any_number),
		TEST(a_command_id_is_found_once_indexed),
		TEST(command_ids_are_found_in_every_part_of_a_filter),
		TEST(known_ids_can_be_scanned),
		TEST(a_scan_of_ids_needs_only_their_lists),
		TEST(a_gap_in_the_lists_loses_and_repeats_no_id),
		TEST(rows_of_earlier_versions_are_found),
		TEST(an_id_older_than_the_window_is_forgotten),
		TEST(a_feed_is_read_with_filters),
		TEST(an_entity_is_found_from_any_offset),
		TEST(refuses_another_shard_count),
		TEST(makes_64_shards_when_nobody_says_how_many),
		TEST(the_log_of_the_cluster_is_one_more),
		TEST(equal_logs_have_equal_hashes),
		TEST(a_sweep_that_a_restore_has_lost_hinders_no_comparison),
		TEST(refuses_a_second_owner),
		TEST(makes_no_store_unless_told),
		TEST(counts_what_is_stored),
		TEST(finds_records_that_contradict_each_other),
		TEST(the_tail_can_be_cut_and_written_again),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
