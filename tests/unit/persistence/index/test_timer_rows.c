/* The rows of timers against a table, through crashes, a wipe, and the way from format 3. */
#include "persistence/index/timer_rows.h"
#include "runtime/base/random.h"
#include "tests/unit/persistence/world.h"

#define SHARD  1u
#define PIDS   3u
#define NAMES  5u
#define QUEUES 3u

static const char *const pids[PIDS] = {"t|a", "t|ab", "t|b"};
static const char *const names[NAMES] = {"n", "n1", "n10", "n2", "z"};
static const char *const queues[QUEUES] = {"", "$parked", "host:80"};

struct model {
	struct world *world;
	struct rt_random random;
	struct set {
		struct ps_due due;
		uint32_t queue;
	} sets[PIDS][NAMES];
	struct ps_due last; /* of a walk */
	uint32_t seen;
};

static uint32_t below(struct model *model, uint32_t bound)
{
	return (uint32_t)(rt_random_next(&model->random) % bound);
}

static void append(struct model *model, uint32_t records)
{
	for (; records > 0; records--) {
		uint8_t timers[400], bytes[500], *at = timers;
		uint64_t offset = ++model->world->offset[SHARD];
		uint32_t own = below(model, PIDS);
		for (uint32_t i = 0, count = 1 + below(model, 4); i < count; i++) {
			uint32_t pid = below(model, PIDS), name = below(model, NAMES);
			struct set *set = &model->sets[pid][name];
			const bool is_new = set->due.ms == 0;
			*set = (struct set){
				{below(model, 4), ps_ticket(offset, i)}, below(model, QUEUES)};
			at = ps_timer_put(
				at, &(struct ps_timer){.name = rt_bytes_str(names[name]),
					    .pid = rt_bytes_str(pid == own ? "" : pids[pid]),
					    .queue = rt_bytes_str(queues[set->queue]),
					    .due_ms = set->due.ms,
					    .is_new = is_new,
					    .tries = pid * NAMES + name});
		}
		const struct ps_record head = {.kind = PS_KIND_COMMAND,
			.pid = rt_bytes_str(pids[own]),
			.first_seq = 1,
			.timers = rt_bytes_of(timers, (size_t)(at - timers))};
		const struct ps_log_row row = {.shard = SHARD,
			.offset = offset,
			.record = rt_bytes_of(
				bytes, (size_t)(ps_record_encode(bytes, &head, NULL) - bytes))};
		assert_err(ps_store_append(model->world->store, &row, 1, NULL, 0, NULL), RT_OK);
	}
	assert_err(ps_store_sync(model->world->store, NULL), RT_OK);
}

static bool visit(void *arg, const struct ps_timer_row *row)
{
	struct model *model = arg;
	uint32_t pid = row->timer.tries / NAMES, name = row->timer.tries % NAMES;
	const struct set *set = &model->sets[pid][name];
	assert_true(rt_bytes_equal(row->timer.pid, rt_bytes_str(pids[pid])));
	assert_true(rt_bytes_equal(row->timer.queue, rt_bytes_str(queues[set->queue])));
	assert_int_equal(row->ticket, set->due.ticket);
	model->seen++;
	return true;
}

static bool visit_due(void *arg, const struct ps_timer_row *row)
{
	struct model *model = arg;
	assert_true(ps_due_before(model->last, (struct ps_due){row->timer.due_ms, row->ticket}));
	model->last = (struct ps_due){row->timer.due_ms, row->ticket};
	return visit(arg, row);
}

static void assert_rows(struct model *model)
{
	struct ps_timer_walk walk = {model->world->store, SHARD, visit, model, NULL};
	uint32_t all = 0, late[QUEUES] = {0}, used = 0;
	for (uint32_t pid = 0; pid < PIDS; pid++) {
		uint32_t behind_first = 0;
		for (uint32_t name = 0; name < NAMES; name++) {
			const struct set *set = &model->sets[pid][name];
			all += set->due.ms != 0;
			behind_first += set->due.ms != 0 && name > 0;
			late[set->queue] += set->due.ms >= 2;
			used |= (uint32_t)(set->due.ms != 0) << set->queue;
		}
		model->seen = 0;
		assert_err(
			ps_timers_named(&walk, rt_bytes_str(pids[pid]), rt_bytes_str("n1")), RT_OK);
		assert_int_equal(model->seen, behind_first);
	}
	assert_int_equal(world_rows(model->world, PS_TIMERS, SHARD), 2 * all);
	model->seen = 0;
	assert_err(ps_timers_fronts(&walk), RT_OK);
	assert_int_equal(model->seen, __builtin_popcount(used));
	walk.visit = visit_due;
	for (uint32_t queue = 0; queue < QUEUES; queue++) {
		model->seen = 0;
		model->last = (struct ps_due){2, 0};
		assert_err(ps_timers_due(&walk, rt_bytes_str(queues[queue]), model->last), RT_OK);
		assert_int_equal(model->seen, late[queue]);
	}
}

static void reopen(struct world *world)
{
	ps_store_close(world->store);
	world_open(world);
}

static int set_up(void **state)
{
	struct model *model = *state = calloc(1, sizeof(*model));
	rt_random_seed(&model->random, 26);
	model->world = world_new();
	world_open(model->world);
	return 0;
}

static int tear_down(void **state)
{
	world_free(((struct model *)*state)->world);
	free(*state);
	return 0;
}

/* An open indexes what is new. Rows that were flushed without their watermark are made again. */
static void rows_are_the_last_word_of_each_name_whatever_a_crash_keeps(void **state)
{
	struct model *model = *state;
	for (uint32_t round = 0; round < 18; round++) {
		append(model, 1 + below(model, 12));
		if (round % 3 == 1) {
			assert_err(ps_db_flush(model->world->store, PS_TIMERS, NULL), RT_OK);
		}
		if (round % 3 == 2) {
			reopen(model->world);
			reopen(model->world);
		}
		world_crash(model->world);
		world_open(model->world);
		assert_rows(model);
	}
	const struct ps_log_row wipe = {.shard = SHARD, .kind = PS_ROW_WIPE, .offset = 1};
	assert_err(ps_store_append(model->world->store, &wipe, 1, NULL, 0, NULL), RT_OK);
	reopen(model->world);
	assert_int_equal(world_rows(model->world, PS_TIMERS, SHARD), 0);
}

/* As a node of before leaves it that followed a newer one. */
static void a_store_of_format_3_gets_the_rows_that_it_did_not_make(void **state)
{
	struct model *model = *state;
	const struct rt_bytes key = rt_bytes_of(PS_META_STORE, sizeof(PS_META_STORE) - 1);
	struct rt_bytes row;
	append(model, 30);
	reopen(model->world);
	struct ps_store *store = model->world->store;
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	rocksdb_writebatch_delete_range_cf(batch, store->rocks.family[PS_TIMERS], "", 0, "\xff", 1);
	store->shards[SHARD].has_deletions = 1u << PS_TIMERS;
	assert_err(ps_store_meta_get(store, key, &row, NULL), RT_OK);
	ps_put_u32((uint8_t *)(uintptr_t)row.data, 3);
	ps_meta_put(store, &(struct ps_meta_row){key, row});
	ps_meta_take_new(store, batch);
	assert_err(ps_db_write(store, batch, NULL), RT_OK);
	rocksdb_writebatch_destroy(batch);
	rt_bytes_free(row);
	assert_int_equal(world_rows(model->world, PS_TIMERS, SHARD), 0);
	reopen(model->world);
	assert_rows(model);
	assert_err(ps_store_meta_get(model->world->store, key, &row, NULL), RT_OK);
	assert_int_equal(ps_get_u32(row.data), 4);
	rt_bytes_free(row);
}

/* It is the first field whose tag takes two bytes. */
static void conflict_retries_are_read_as_they_were_written(void **state)
{
	const struct ps_timer timer = {.name = rt_bytes_str("t"), .conflict_retries = 3};
	struct ps_timer read;
	struct rt_bytes packed;
	uint8_t bytes[32];
	(void)state;
	struct rt_bytes rest = rt_bytes_of(bytes, (size_t)(ps_timer_put(bytes, &timer) - bytes));
	assert_int_equal(rest.size, ps_timer_size(&timer));
	assert_true(ps_timers_check(rest));
	assert_true(ps_timers_next(&rest, &packed, &read));
	assert_int_equal(read.conflict_retries, 3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			rows_are_the_last_word_of_each_name_whatever_a_crash_keeps, set_up,
			tear_down),
		cmocka_unit_test_setup_teardown(
			a_store_of_format_3_gets_the_rows_that_it_did_not_make, set_up, tear_down),
		cmocka_unit_test(conflict_retries_are_read_as_they_were_written),
	};
	return cmocka_run_group_tests_name("persistence/timer_rows", tests, NULL, NULL);
}
