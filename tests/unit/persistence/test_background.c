/* Threads: the test's, and RocksDB's compaction threads. */
#include <glob.h>
#include <sys/resource.h>

#include "persistence/background.h"
#include "persistence/table.h"
#include "runtime/base/clock.h"
#include "tests/unit/persistence/world.h"

/* Of the threads with that name: how many there are, and the niceness of the last. */
static int threads_named(const char *name, int *out_niceness)
{
	glob_t found;
	assert_int_equal(glob("/proc/self/task/*/comm", 0, NULL, &found), 0);
	int count = 0;
	for (size_t i = 0; i < found.gl_pathc; i++) {
		char text[32] = "";
		FILE *file = fopen(found.gl_pathv[i], "r");
		if (file != NULL && fgets(text, sizeof(text), file) != NULL &&
			strncmp(text, name, strlen(name)) == 0) {
			const char *id = found.gl_pathv[i] + strlen("/proc/self/task/");
			*out_niceness = getpriority(PRIO_PROCESS, (id_t)strtoul(id, NULL, 10));
			count++;
		}
		if (file != NULL) {
			fclose(file);
		}
	}
	globfree(&found);
	return count;
}

/* At the lowest priority, or behind one long merge, they starve until RocksDB takes no more files. */
static void compactions_give_way_but_keep_a_share(void **state)
{
	(void)state;
	struct world *world = world_new();
	world_open(world);
	int own = getpriority(PRIO_PROCESS, 0);
	int niceness = 0;
	assert_int_equal(threads_named("rocksdb:low", &niceness), PS_COMPACTIONS);
	assert_int_equal(niceness, own + 5 < 19 ? own + 5 : 19);
	assert_int_equal(threads_named("rocksdb:high", &niceness), 1);
	assert_int_equal(niceness, own);
	world_free(world);
}

static void a_compaction_stops_resting_before_a_second_one_is_due(void **state)
{
	(void)state;
	struct world *world = world_new();
	world_open(world);
	rocksdb_options_t *options = world->store->rocks.options[PS_DEDUPE];
	const int begin = rocksdb_options_get_level0_file_num_compaction_trigger(options);
	assert_true(ps_background_rest_percent((uint64_t)begin) >= 300);
	for (uint64_t files = 0; files < 200; files++) {
		assert_true(
			ps_background_rest_percent(files + 1) <= ps_background_rest_percent(files));
	}
	assert_int_equal(ps_background_rest_percent(2 * (uint64_t)begin), 0);
	world_free(world);
}

/* Holds the first compaction of command ids, as if it had gigabytes to rewrite. */
#define PATIENCE_NS (60000 * RT_NS_PER_MS)
static struct {
	uv_mutex_t lock;
	uv_cond_t released;
	bool wanted, taken, gave_up;
} hold;

void __wrap_ps_background_pace(uint32_t rest_percent);
void __wrap_ps_background_pace(uint32_t rest_percent)
{
	(void)rest_percent;
	uv_mutex_lock(&hold.lock);
	if (hold.wanted && !hold.taken) {
		hold.taken = true;
		while (hold.wanted && !hold.gave_up) {
			hold.gave_up =
				uv_cond_timedwait(&hold.released, &hold.lock, PATIENCE_NS) != 0;
		}
	}
	uv_mutex_unlock(&hold.lock);
}

/* Every file spans all others, so each stays in level 0. */
static void ingest_command_ids(struct ps_store *store, uint64_t offset)
{
	struct ps_table table;
	uint8_t key[PS_KEY_DEDUPE];
	ps_table_init(&table, store, PS_DEDUPE, 0);
	ps_table_put(&table, ps_key_dedupe(key, 0, 1, offset), rt_bytes_of("\1", 1));
	ps_table_put(&table, ps_key_dedupe(key, 0, UINT64_MAX - 1, offset), rt_bytes_of("\1", 1));
	assert_err(ps_table_ingest(&table, NULL), RT_OK);
}

/* Without a second compaction, this many files would pass the slowdown trigger. */
static void a_long_compaction_does_not_hold_up_new_files(void **state)
{
	(void)state;
	struct world *world = world_new();
	world_open(world);
	uv_mutex_lock(&hold.lock);
	hold.wanted = true;
	uv_mutex_unlock(&hold.lock);
	for (uint64_t offset = 1; offset <= 600; offset++) {
		ingest_command_ids(world->store, offset);
	}
	uv_mutex_lock(&hold.lock);
	const bool held_throughout = hold.taken && !hold.gave_up;
	hold.wanted = false;
	uv_cond_signal(&hold.released);
	uv_mutex_unlock(&hold.lock);
	world_free(world);
	assert_true(held_throughout);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(compactions_give_way_but_keep_a_share),
		cmocka_unit_test(a_compaction_stops_resting_before_a_second_one_is_due),
		cmocka_unit_test(a_long_compaction_does_not_hold_up_new_files),
	};
	if (uv_mutex_init(&hold.lock) != 0 || uv_cond_init(&hold.released) != 0) {
		return 1;
	}
	return cmocka_run_group_tests(tests, NULL, NULL);
}
