/* Which deleted entities a sweep takes if they do not all fit into its memory. */
#include "actors/catalog/registry.h"
#include "actors/sweep/plan.h"
#include "tests/unit/persistence/world.h"

#define ENTITIES    1000u
#define SMALL_BYTES (64u << 10) /* has room for some hundred entities */

static int setup(void **state)
{
	const struct ps_event_out event = {.manifest = rt_bytes_str("Closed"), .version = 1};
	struct world *world = *state = world_new();
	world_open(world);
	for (uint32_t i = 0; i < ENTITIES; i++) {
		char pid[32];
		uint8_t bytes[256];
		const struct ps_record tombstone = {.term = 1,
			.kind = PS_KIND_COMMAND,
			.time_ms = 1,
			.pid = world_pid(pid, i),
			.first_seq = 2,
			.event_count = 1,
			.boundary = PS_BOUNDARY_ENDS};
		const size_t size = (size_t)(ps_record_encode(bytes, &tombstone, &event) - bytes);
		const struct ps_log_row row = {.offset = i + 1, .record = rt_bytes_of(bytes, size)};
		assert_err(ps_store_append(world->store, &row, 1, NULL, 0, NULL), RT_OK);
	}
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	world_commit(world, 0, ENTITIES);
	return 0;
}

static int teardown(void **state)
{
	world_free(*state);
	return 0;
}

/* Counts in `taken` the entities whose history the sweep removes. Returns the number of parts. */
static uint64_t survey(struct world *world, Troupe__Sweeps__Start request, size_t bytes_max,
	uint32_t taken[ENTITIES])
{
	struct ac_registry *registry = ac_registry_new();
	struct ac_plan plan = {.store = world->store,
		.registry = registry,
		.shard_count = WORLD_SHARDS,
		.request = &request,
		.now_ms = 2,
		.committed = ENTITIES,
		.bytes_max = bytes_max};
	char pid[32];
	request.now = true;
	assert_err(ac_plan_survey(&plan), RT_OK);
	for (uint32_t i = 0; i < ENTITIES; i++) {
		taken[i] += ac_plan_ends_history(&plan, world_pid(pid, i));
	}
	const uint64_t parts = plan.mask + 1;
	assert_int_equal(plan.is_partial, parts > 1);
	ac_plan_done(&plan);
	ac_registry_free(registry);
	return parts;
}

static void one_sweep_takes_all_entities_that_fit(void **state)
{
	const Troupe__Sweeps__Start request = TROUPE__SWEEPS__START__INIT;
	uint32_t taken[ENTITIES] = {0};
	assert_int_equal(survey(*state, request, 0, taken), 1);
	for (uint32_t i = 0; i < ENTITIES; i++) {
		assert_int_equal(taken[i], 1);
	}
}

/* The id of the daily sweep is the number of the day. */
static void the_sweeps_of_consecutive_days_take_the_parts_in_turn(void **state)
{
	Troupe__Sweeps__Start request = TROUPE__SWEEPS__START__INIT;
	uint32_t taken[ENTITIES] = {0};
	uint64_t most = 1;
	for (uint64_t day = 0; day < most; day++) {
		request.id = 20000 + day;
		const uint64_t parts = survey(*state, request, SMALL_BYTES, taken);
		assert_in_range(parts, 2, 32);
		most = parts > most ? parts : most;
	}
	for (uint32_t i = 0; i < ENTITIES; i++) {
		assert_int_not_equal(taken[i], 0);
	}
}

/* `troupe delete --now` and `troupe sweep --free` name their entity. */
static void every_part_has_the_entity_that_the_sweep_is_for(void **state)
{
	Troupe__Sweeps__Start request = TROUPE__SWEEPS__START__INIT;
	uint32_t taken[ENTITIES] = {0};
	char pid[32];
	(void)world_pid(pid, 7);
	request.entity = pid;
	for (request.id = 1; request.id <= 4; request.id++) {
		assert_in_range(survey(*state, request, SMALL_BYTES, taken), 2, 32);
	}
	assert_int_equal(taken[7], 4);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(one_sweep_takes_all_entities_that_fit),
		cmocka_unit_test(the_sweeps_of_consecutive_days_take_the_parts_in_turn),
		cmocka_unit_test(every_part_has_the_entity_that_the_sweep_is_for),
	};
	return cmocka_run_group_tests(tests, setup, teardown);
}
