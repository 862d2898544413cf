/* Threads: one. */
/* How long a store counts as sick. */
#include <stdio.h>
#include <stdlib.h>

#include "persistence/db.h"
#include "persistence/repair/health.h"
#include "tests/support/test.h"

#define SECOND_MS UINT64_C(1000)

/* Returns when the store is well again after a symptom. */
static uint64_t fall_sick(struct ps_store *store, uint64_t now_ms)
{
	ps_health_note_symptom(store, PS_READS_FAIL, now_ms);
	while (ps_health_ailment(store, now_ms) == PS_READS_FAIL) {
		now_ms += SECOND_MS;
	}
	return now_ms;
}

static void each_relapse_doubles_the_recovery_up_to_a_limit(void **state)
{
	(void)state;
	static const uint64_t seconds[] = {10, 20, 40, 80, 160, 320, 640, 640};
	struct ps_store *store = calloc(1, sizeof(*store));
	uint64_t now_ms = SECOND_MS;
	assert_int_equal(ps_health_ailment(store, now_ms), PS_WELL);
	for (size_t i = 0; i < sizeof(seconds) / sizeof(seconds[0]); i++) {
		const uint64_t well_ms = fall_sick(store, now_ms);
		assert_int_equal(well_ms - now_ms, seconds[i] * SECOND_MS);
		now_ms = well_ms + SECOND_MS;
	}
	now_ms += 600 * SECOND_MS;
	ps_health_note_symptom(store, PS_READS_FAIL, now_ms);
	assert_true(ps_health_is_acute(store, now_ms + 4 * SECOND_MS));
	assert_false(ps_health_is_acute(store, now_ms + 5 * SECOND_MS));
	assert_int_equal(fall_sick(store, now_ms + SECOND_MS), now_ms + 11 * SECOND_MS);
	free(store);
}

static void only_a_failed_checksum_is_damage_and_stays_until_it_is_repaired(void **state)
{
	(void)state;
	struct ps_store *store = calloc(1, sizeof(*store));
	ps_health_note_read(store, 1, RT_E_NOMEM, "no memory");
	ps_health_note_read(store, 2, RT_E_IO, "no response");
	assert_int_equal(ps_health_failed_reads(store), 1);
	assert_string_equal(ps_health_damage(store), "");
	ps_health_note_read(store, 3, RT_E_CORRUPT, "7.sst");
	ps_health_note_read(store, 4, RT_E_CORRUPT, "8.sst");
	assert_string_equal(ps_health_damage(store), "shard 3: 7.sst");
	assert_int_equal(ps_health_ailment(store, UINT64_MAX), PS_DAMAGED);
	ps_health_note_read(store, 3, RT_E_CORRUPT, "tmp/1.sst, and again d/7.sst");
	ps_health_forget_damage(store, 0);
	assert_string_equal(ps_health_damage(store), "shard 4: 8.sst");
	ps_health_forget_damage(store, 0);
	assert_int_equal(ps_health_ailment(store, UINT64_MAX), PS_WELL);
	assert_int_equal(ps_health_io_errors(store), 1);
	free(store);
}

/* The repair of a file can need that of the next one first, so a short list would never shrink. */
static void each_of_hundreds_of_damaged_files_is_listed_with_its_shard(void **state)
{
	(void)state;
	struct ps_store *store = calloc(1, sizeof(*store));
	struct ps_damage damage;
	char file[PS_FILE_NAME_BYTES];
	for (uint32_t i = 0; i <= PS_DAMAGES_MAX; i++) {
		snprintf(file, sizeof(file), "%u.sst", i);
		ps_health_note_read(store, i, RT_E_CORRUPT, file);
		ps_health_note_read(store, PS_NO_SHARD, RT_E_CORRUPT, file);
	}
	assert_int_equal(ps_health_count_damage(store), PS_DAMAGES_MAX);
	assert_true(PS_DAMAGES_MAX >= 512);
	for (uint32_t i = 0; i < PS_DAMAGES_MAX; i++) {
		assert_true(ps_health_get_damage(store, i, &damage));
		assert_int_equal(damage.shard, i);
	}
	assert_true(ps_health_is_damaged(store, 0));
	assert_false(ps_health_is_damaged(store, PS_DAMAGES_MAX));
	ps_health_forget_damage(store, 0);
	ps_health_note_read(store, PS_DAMAGES_MAX, RT_E_CORRUPT, file);
	assert_false(ps_health_is_damaged(store, 0));
	assert_true(ps_health_is_damaged(store, PS_DAMAGES_MAX));
	free(store);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_relapse_doubles_the_recovery_up_to_a_limit),
		cmocka_unit_test(only_a_failed_checksum_is_damage_and_stays_until_it_is_repaired),
		cmocka_unit_test(each_of_hundreds_of_damaged_files_is_listed_with_its_shard),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
