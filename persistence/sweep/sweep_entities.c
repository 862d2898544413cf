/* sweep_entities.c - edits the index rows and deletes the snapshots of one swept entity. */
#include "persistence/sweep/sweep_entities.h"

#include "proto/wire.h"

struct entity_trim {
	struct ps_store *store;
	uint32_t shard;
	const struct ps_sweep_entity *removed;
	rocksdb_writebatch_t *batch;
	struct rt_errinfo *info;
};

/* An index row lists several records of an entity. If the sweep removed only the earlier ones, this
 * writes a new row for the remaining records. `rest` begins with the event count of the record at
 * `offset`. If the new key already has a row, that row belongs to a later entity with the same id,
 * and is kept: the next sweep removes the remaining records anyway. */
static rt_err entity_trim_put_rest(
	const struct entity_trim *trim, uint64_t seq, uint64_t offset, struct rt_bytes rest)
{
	const struct ps_rocks *rocks = &trim->store->rocks;
	uint8_t key[PS_KEY_NAMED], head[10];
	const size_t key_size = ps_key_named(key, trim->shard, trim->removed->pid, seq);
	char *message = NULL;
	rocksdb_pinnableslice_t *row = rocksdb_get_pinned_cf(rocks->db, rocks->point,
		rocks->family[PS_INDEX], (const char *)key, key_size, &message);
	if (message != NULL) {
		return ps_db_read_error(
			trim->store, trim->shard, message, trim->info, "read index");
	}
	if (row != NULL) {
		rocksdb_pinnableslice_destroy(row);
		return RT_OK;
	}
	const char *const keys[] = {(const char *)key};
	const char *const values[] = {(const char *)head, (const char *)rest.data};
	const size_t sizes[] = {(size_t)(pr_varint_put(head, offset) - head), rest.size};
	rocksdb_writebatch_putv_cf(
		trim->batch, rocks->family[PS_INDEX], 1, keys, &key_size, 2, values, sizes);
	return RT_OK;
}

static rt_err entity_trim_row(
	const struct entity_trim *trim, struct rt_bytes key, struct rt_bytes value)
{
	const uint8_t *end = value.data + value.size;
	uint64_t seq = ps_get_u64(key.data + key.size - 8), offset = 0;
	for (const uint8_t *at = value.data; at < end;) {
		uint64_t distance = 0, events = 0;
		const bool is_first = at == value.data;
		const uint8_t *rest = pr_varint_get(at, end, &distance);
		at = rest == NULL ? NULL : pr_varint_get(rest, end, &events);
		if (at == NULL) {
			return rt_errinfo_set(trim->info, RT_E_CORRUPT,
				"%s: shard %u: damaged index row of %.*s", trim->store->db_dir,
				trim->shard, RT_BYTES_ARG(trim->removed->pid));
		}
		offset += distance;
		if (offset > trim->removed->offset && is_first) {
			return RT_OK;
		}
		if (offset > trim->removed->offset && events > 0) {
			RT_TRY(entity_trim_put_rest(
				trim, seq, offset, rt_bytes_of(rest, (size_t)(end - rest))));
			break;
		}
		seq += events;
	}
	rocksdb_writebatch_delete_cf(
		trim->batch, trim->store->rocks.family[PS_INDEX], (const char *)key.data, key.size);
	return RT_OK;
}

static void entity_trim_open(
	const struct entity_trim *trim, enum ps_family family, uint64_t end, struct ps_iter *iter)
{
	const struct ps_id entity = {.shard = trim->shard, .pid = trim->removed->pid};
	ps_iter_init_named(iter, trim->store, family, &entity, 0, end);
	ps_iter_rewind(iter);
}

static rt_err entity_trim_index(const struct entity_trim *trim)
{
	struct ps_iter iter;
	rt_err err = RT_OK;
	entity_trim_open(trim, PS_INDEX, trim->removed->seq + 1, &iter);
	for (; err == RT_OK && ps_iter_valid(&iter); ps_iter_next(&iter)) {
		err = entity_trim_row(trim, ps_iter_key(&iter), ps_iter_value(&iter));
	}
	const rt_err ended = ps_iter_done(&iter, trim->info, "read index");
	return ended != RT_OK ? ended : err;
}

/* Deletes the entity's snapshot rows that are keyed by sequence number, which older Troupe versions
 * wrote. Also deletes the current snapshot, unless it is newer than the removed events and no patch
 * has edited one of the entity's events. */
static rt_err entity_trim_snapshots(const struct entity_trim *trim)
{
	rocksdb_column_family_handle_t *family = trim->store->rocks.family[PS_SNAPSHOTS];
	struct ps_iter iter;
	entity_trim_open(trim, PS_SNAPSHOTS, UINT64_MAX, &iter);
	for (; ps_iter_valid(&iter); ps_iter_next(&iter)) {
		const struct rt_bytes key = ps_iter_key(&iter);
		rocksdb_writebatch_delete_cf(trim->batch, family, (const char *)key.data, key.size);
	}
	RT_TRY(ps_iter_done(&iter, trim->info, "read snapshot"));
	struct ps_snapshot snapshot = {0};
	const rt_err err = ps_store_snapshot_get(
		trim->store, trim->shard, trim->removed->pid, trim->removed->seq, &snapshot, NULL);
	if (err != RT_E_NOTFOUND || trim->removed->patched) {
		uint8_t key[PS_KEY_NAMED];
		rocksdb_writebatch_delete_cf(trim->batch, family, (const char *)key,
			ps_key_named(key, trim->shard, trim->removed->pid, UINT64_MAX));
	}
	if (err == RT_OK) {
		rt_bytes_free(snapshot.state);
	}
	return RT_OK;
}

rt_err ps_sweep_entity_trim(struct ps_store *store, uint32_t shard,
	const struct ps_sweep_entity *removed, rocksdb_writebatch_t *batch, struct rt_errinfo *info)
{
	const struct entity_trim trim = {store, shard, removed, batch, info};
	RT_TRY(entity_trim_index(&trim));
	return entity_trim_snapshots(&trim);
}
