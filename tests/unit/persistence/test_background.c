/* Threads: one. */
#include <glob.h>
#include <sys/resource.h>

#include "persistence/background.h"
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
	assert_int_equal(threads_named("rocksdb:low", &niceness), 2);
	assert_int_equal(niceness, own + 5 < 19 ? own + 5 : 19);
	assert_int_equal(threads_named("rocksdb:high", &niceness), 1);
	assert_int_equal(niceness, own);
	world_free(world);
}

static void compactions_stop_resting_before_writes_are_slowed_down(void **state)
{
	(void)state;
	struct world *world = world_new();
	world_open(world);
	rocksdb_options_t *options = world->store->rocks.options[PS_DEDUPE];
	const int begin = rocksdb_options_get_level0_file_num_compaction_trigger(options);
	const int slowdown = rocksdb_options_get_level0_slowdown_writes_trigger(options);
	assert_true(ps_background_rest_percent((uint64_t)begin) >= 300);
	for (uint64_t files = 0; files < 200; files++) {
		assert_true(
			ps_background_rest_percent(files + 1) <= ps_background_rest_percent(files));
	}
	assert_int_equal(ps_background_rest_percent((uint64_t)slowdown - 2), 0);
	world_free(world);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(compactions_give_way_but_keep_a_share),
		cmocka_unit_test(compactions_stop_resting_before_writes_are_slowed_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
