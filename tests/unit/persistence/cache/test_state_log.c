/* A file of cached states gives no state that is outdated or damaged. */
#include "persistence/cache/state_log.h"
#include "runtime/base/hash.h"
#include "tests/unit/persistence/world.h"

#define ENTITIES 8u /* The record at an offset belongs to the entity offset % ENTITIES. */

static struct ps_state_slot put_state(struct ps_block *block, uint32_t entity)
{
	char name[32];
	const struct ps_state state = {{.seq = 1, .offset = 1, .state = rt_bytes_str("state")}, 0};
	return ps_state_log_put(block, world_pid(name, entity), &state);
}

/* Writes a file that has the states of all entities at the end of shard 0's log. */
static void write_file(struct world *world)
{
	struct ps_block block = {0};
	struct ps_block_cursor cursor = {.name = ps_cache_name_of(world->store, 0, PS_CACHE_STATES),
		.upto = world->offset[0]};
	for (uint32_t entity = 0; entity < ENTITIES; entity++) {
		put_state(&block, entity);
	}
	cursor.file = ps_cache_open(&cursor.name, true);
	assert_true(ps_block_write(&cursor, &block));
	ps_cache_release(cursor.file);
	ps_block_clear(&block);
}

/* Loads the file, and returns a bit for each entity whose state it has. */
static unsigned load_file(struct world *world)
{
	struct ps_state_index index;
	struct ps_block_cursor cursor = {.name = ps_cache_name_of(world->store, 0, PS_CACHE_STATES),
		.upto = world->offset[0]};
	unsigned cached = 0;
	ps_state_log_load(&cursor, SIZE_MAX, &index);
	for (uint32_t entity = 0; entity < ENTITIES; entity++) {
		char name[32];
		const struct rt_bytes pid = world_pid(name, entity);
		const uint32_t key = ps_state_key(rt_hash(pid.data, pid.size));
		cached |= (unsigned)(ps_state_index_find(&index, key) != NULL) << entity;
	}
	ps_cache_release(cursor.file);
	ps_state_index_clear(&index);
	return cached;
}

static void newer_records_cancel_the_states_of_their_entities(void **state)
{
	(void)state;
	struct world *world = world_new();
	world_open(world);
	world_fill(world, ENTITIES);
	write_file(world);
	assert_int_equal(load_file(world), 0xff);
	world_fill(world, 2);
	assert_int_equal(load_file(world), 0xf9);
	assert_int_equal(load_file(world), 0xf9); /* The first load has stored the cancellations. */
	world_free(world);
}

static void a_damaged_state_is_not_used(void **state)
{
	(void)state;
	char name[32];
	struct ps_block block = {0};
	struct ps_state got;
	const struct ps_state_slot slot = put_state(&block, 3);
	uint8_t *bytes = block.bytes + slot.at;
	const struct rt_bytes entry = rt_bytes_of(bytes, slot.size);
	assert_false(ps_state_log_decode(entry, world_pid(name, 4), &got));
	assert_true(ps_state_log_decode(entry, world_pid(name, 3), &got));
	assert_memory_equal(got.snapshot.state.data, "state", 5);
	/* The first 64 bits hold the size and the key, which a reader takes from the index. */
	for (uint32_t bit = 64; bit < slot.size * 8; bit++) {
		bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
		assert_false(ps_state_log_decode(entry, world_pid(name, 3), &got));
		bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
	}
	ps_block_clear(&block);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(newer_records_cancel_the_states_of_their_entities),
		cmocka_unit_test(a_damaged_state_is_not_used),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
