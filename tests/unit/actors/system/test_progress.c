/* Threads: one. */
#include "actors/system/progress.h"
#include "actors/system/progress.pb-c.h"
#include "tests/support/given.h"

static struct troupe_test *t;

static void reach(uint32_t *shards, size_t shard_count, uint64_t *offsets, size_t offset_count)
{
	Troupe__Process__Reach command = TROUPE__PROCESS__REACH__INIT;
	command.shards = shards;
	command.n_shards = shard_count;
	command.offsets = offsets;
	command.n_offsets = offset_count;
	troupe_when(t, &command.base);
}

static void then_offsets(uint64_t *offsets, size_t count)
{
	Troupe__Process__Offsets query = TROUPE__PROCESS__OFFSETS__INIT;
	Troupe__Process__Progress progress = TROUPE__PROCESS__PROGRESS__INIT;
	troupe_when(t, &query.base);
	progress.offsets = offsets;
	progress.n_offsets = count;
	troupe_then_reply(t, &progress.base);
}

static void only_goes_forward(void **unused)
{
	(void)unused;
	uint32_t shards[] = {1, 3};
	t = troupe_test_aggregate(&ac_progress_aggregate, "transfers");
	reach(shards, 2, (uint64_t[]){10, 30}, 2);
	troupe_then_accepted(t, 1);
	then_offsets((uint64_t[]){0, 10, 0, 30}, 4);
	/* Of a node that led shard 3 before, and does not know it yet. */
	reach(shards, 2, (uint64_t[]){11, 20}, 2);
	troupe_then_accepted(t, 1);
	then_offsets((uint64_t[]){0, 11, 0, 30}, 4);
	reach(shards, 2, (uint64_t[]){11, 30}, 2);
	troupe_then_accepted(t, 0);
	troupe_when_replayed(t);
	troupe_when_restored(t);
	troupe_test_free(t);
}

static void refuses_what_is_no_place(void **unused)
{
	(void)unused;
	const char *why = "a checkpoint must have one offset for each shard, with the shards in "
			  "ascending order";
	t = troupe_test_aggregate(&ac_progress_aggregate, "transfers");
	reach((uint32_t[]){1, 2}, 2, (uint64_t[]){10}, 1);
	troupe_then_refused(t, why);
	reach((uint32_t[]){2, 1}, 2, (uint64_t[]){10, 10}, 2);
	troupe_then_refused(t, why);
	reach((uint32_t[]){AC_PROGRESS_SHARDS}, 1, (uint64_t[]){10}, 1);
	troupe_then_refused(t, why);
	troupe_test_free(t);
}

static void leave_out(uint32_t shard, uint64_t offset)
{
	Troupe__Process__Skip command = TROUPE__PROCESS__SKIP__INIT;
	command.shard = shard;
	command.offset = offset;
	troupe_when(t, &command.base);
}

static void then_skips(uint64_t *offsets, size_t count, uint32_t shard, uint64_t offset)
{
	Troupe__Process__Offsets query = TROUPE__PROCESS__OFFSETS__INIT;
	Troupe__Process__Progress progress = TROUPE__PROCESS__PROGRESS__INIT;
	Troupe__Process__Skipped skipped = TROUPE__PROCESS__SKIPPED__INIT;
	troupe_when(t, &query.base);
	progress.offsets = offsets;
	progress.n_offsets = count;
	skipped.shard = shard;
	skipped.offset = offset;
	progress.skipped = (Troupe__Process__Skipped *[]){&skipped};
	progress.n_skipped = 1;
	troupe_then_reply(t, &progress.base);
}

static void knows_what_to_skip_until_it_is_beyond(void **unused)
{
	(void)unused;
	t = troupe_test_aggregate(&ac_progress_aggregate, "transfers");
	reach((uint32_t[]){1}, 1, (uint64_t[]){10}, 1);
	leave_out(1, 12);
	troupe_then_accepted(t, 1);
	leave_out(1, 12);
	troupe_then_accepted(t, 0);
	leave_out(1, 10);
	troupe_then_refused(t, "cannot skip: the process manager is already past that event");
	leave_out(1, 0);
	troupe_then_refused(t, "cannot skip: expected the shard and the offset of an event");
	reach((uint32_t[]){1}, 1, (uint64_t[]){11}, 1);
	then_skips((uint64_t[]){0, 11}, 2, 1, 12);
	troupe_when_replayed(t);
	troupe_when_restored(t);
	then_skips((uint64_t[]){0, 11}, 2, 1, 12);
	reach((uint32_t[]){1}, 1, (uint64_t[]){12}, 1);
	then_offsets((uint64_t[]){0, 12}, 2);
	troupe_test_free(t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_goes_forward),
		cmocka_unit_test(refuses_what_is_no_place),
		cmocka_unit_test(knows_what_to_skip_until_it_is_beyond),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
