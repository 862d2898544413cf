/* Threads: one. */
#include <glob.h>
#include <sys/resource.h>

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

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(compactions_give_way_but_keep_a_share)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
