/* Stores in places where others do not expect them: on disks that cannot be written to, behind a
 * lock that cannot be had. */
#include <sys/stat.h>

#include "persistence/repair/scratch.h"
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

/* Of a store that was not closed, so that there is something to replay. */
static void what_cannot_be_written_is_read_elsewhere(void **state)
{
	struct world *world = *state;
	char copy[80];
	char *scratch = NULL;
	char command[400];
	world_open(world);
	world_fill(world, 100);
	world_crash_copy(world, copy);
	snprintf(command, sizeof(command),
		"chmod -R a-w '%s' && ls -lRi --time-style=full-iso '%s' | sha256sum > '%s'/before",
		copy, copy, world->dir);
	assert_int_equal(system(command), 0);
	assert_err(ps_scratch_make(copy, &scratch, NULL), RT_OK);
	struct world there = {0};
	snprintf(there.dir, sizeof(there.dir), "%.63s", scratch);
	world_open(&there);
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		assert_int_equal(world_readable(&there, shard), 100);
	}
	ps_store_close(there.store);
	ps_scratch_remove(scratch);
	struct stat gone;
	assert_int_not_equal(stat(there.dir, &gone), 0);
	snprintf(command, sizeof(command),
		"ls -lRi --time-style=full-iso '%s' | sha256sum | cmp - '%s'/before && chmod -R "
		"u+w '%s'",
		copy, world->dir, copy);
	assert_int_equal(system(command), 0);
}

static void a_lock_that_cannot_be_had_is_told_from_one_that_is_held(void **state)
{
	struct world *world = *state;
	struct rt_errinfo info = {0};
	char command[400];
	world_open(world);
	ps_store_close(world->store);
	world->store = NULL;
	snprintf(command, sizeof(command), "rm '%s/db/LOCK' && mkdir '%s/db/LOCK'", world->dir,
		world->dir);
	assert_int_equal(system(command), 0);
	assert_err(world_try_open(world, &info), RT_E_IO);
	assert_non_null(strstr(info.text, "Is a directory"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(what_cannot_be_written_is_read_elsewhere),
		TEST(a_lock_that_cannot_be_had_is_told_from_one_that_is_held),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
