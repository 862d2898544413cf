/*
 * legacy_format.h - stores of formats 1 and 2, made row by row. tests/compat has those that releases wrote.
 */
#ifndef TESTS_UNIT_PERSISTENCE_LEGACY_FORMAT_H
#define TESTS_UNIT_PERSISTENCE_LEGACY_FORMAT_H

#include "tests/unit/persistence/world.h"

#define INDEXED 30u
#define RECORDS 200u

static inline struct rt_bytes format_key(void)
{
	return rt_bytes_of(PS_META_STORE, sizeof(PS_META_STORE) - 1);
}

static inline void put_row(
	struct world *world, enum ps_family family, struct rt_bytes key, struct rt_bytes value)
{
	char *message = NULL;
	const struct ps_rocks *rocks = &world->store->rocks;
	rocksdb_put_cf(rocks->db, rocks->wal, rocks->family[family], (const char *)key.data,
		key.size, (const char *)value.data, value.size, &message);
	assert_null(message);
}

static inline void put_number(
	struct world *world, const char *name, uint32_t shard, uint64_t number)
{
	uint8_t key[PS_META_SHARD];
	uint8_t value[8];
	ps_put_u64(value, number);
	put_row(world, PS_META, ps_meta_key(key, name, shard), rt_bytes_of(value, sizeof(value)));
}

static inline void put_version(struct world *world, uint8_t number)
{
	struct rt_bytes row;
	assert_err(ps_store_meta_get(world->store, format_key(), &row, NULL), RT_OK);
	((uint8_t *)(uintptr_t)row.data)[3] = number;
	put_row(world, PS_META, format_key(), row);
	rt_bytes_free(row);
}

static inline uint64_t mix(uint64_t value, uint64_t seed)
{
	uint64_t x = value ^ (seed + 1) * UINT64_C(0x9E3779B97F4A7C15);
	x = (x ^ (x >> 30)) * UINT64_C(0xBF58476D1CE4E5B9);
	x = (x ^ (x >> 27)) * UINT64_C(0x94D049BB133111EB);
	return x ^ (x >> 31);
}

static inline void write_highwater(struct world *world, const char *id, uint64_t synced)
{
	static struct {
		char magic[24];
		uint32_t version, log_count;
		char id[32];
		uint64_t check;
		uint8_t rest[4096 - 72];
		uint64_t slots[WORLD_LOGS][4];
	} file = {"troupe high-water mark\n", 2, WORLD_LOGS, "", 0, {0}, {{0}}};
	memcpy(file.id, id, sizeof(file.id));
	file.check = 0;
	for (size_t i = 0; i < 64; i++) {
		file.check = mix(file.check ^ ((const uint8_t *)&file)[i], i);
	}
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		uint64_t slots[4] = {1, mix(1, shard), synced, mix(synced, shard)};
		memcpy(file.slots[shard], slots, sizeof(slots));
	}
	char path[100];
	snprintf(path, sizeof(path), "%s/db/HIGHWATER", world->dir);
	FILE *to = fopen(path, "wbe");
	assert_int_equal(fwrite(&file, sizeof(file), 1, to), 1);
	assert_int_equal(fclose(to), 0);
}

static inline bool put_record(void *arg, uint64_t offset, struct rt_bytes record)
{
	struct world *world = arg;
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		uint8_t key[PS_KEY_LOG];
		put_row(world, PS_LOG, ps_key_log(key, shard, offset), record);
	}
	return true;
}

/* All logs are the same; they are indexed in part, and the rest is in the write-ahead log. */
static inline void begin_older(struct world *world, uint8_t number)
{
	struct ps_log_row rows[INDEXED];
	world_open(world);
	assert_err(world_append(world, 0, INDEXED), RT_OK);
	for (uint32_t shard = 1; shard < WORLD_LOGS; shard++) {
		for (uint32_t i = 0; i < INDEXED; i++) {
			rows[i] = (struct ps_log_row){.shard = shard, .offset = i + 1};
			assert_err(
				ps_store_get(world->store, 0, i + 1, &rows[i].record, NULL), RT_OK);
		}
		assert_err(ps_store_append(world->store, rows, INDEXED, NULL, 0, NULL), RT_OK);
		for (uint32_t i = 0; i < INDEXED; i++) {
			rt_bytes_free(rows[i].record);
		}
	}
	ps_store_close(world->store);
	world_open(world);
	ps_store_close(world->store);
	world_open(world);
	assert_err(world_append(world, 0, RECORDS - INDEXED), RT_OK);
	assert_err(ps_store_read(world->store, 0, 1, RECORDS, put_record, world, NULL), RT_OK);
	char *message = NULL;
	rocksdb_delete_cf(world->store->rocks.db, world->store->rocks.wal,
		world->store->rocks.family[PS_META], "\0journal", 8, &message);
	assert_null(message);
	put_version(world, number);
}

static inline void end_older(struct world *world, uint64_t synced)
{
	char id[33];
	char command[200];
	memcpy(id, ps_store_id(world->store), sizeof(id));
	world_crash(world);
	snprintf(command, sizeof(command), "cd %s/db && rm SYNCED *.journal", world->dir);
	assert_int_equal(system(command), 0);
	write_highwater(world, id, synced);
}

#endif
