/*
 * snapshots.c - reads and writes the rows of snapshots (key.h).
 *
 * Versions before 0.11.0 wrote a numbered row for each snapshot. Such rows are still read, for an
 * entity that has no current row yet.
 */
#include "persistence/index/snapshots.h"

#include <stdlib.h>

#define NUMBERED_HEAD 12u /* size of an old row's header: offset u64, version u32 */
/* The number in the key of an entity's current snapshot. Only versions before 0.11.0 wrote other
 * numbers. */
#define CURRENT       UINT64_MAX

struct snapshot_search {
	struct ps_store *store;
	struct ps_id entity;
	uint64_t upto_seq, last_offset;
	struct ps_snapshot *out;
	struct rt_errinfo *info;
};

/* Copies the snapshot out of a row. Returns RT_E_NOTFOUND if it is newer than the search allows. */
static rt_err snapshots_take_row(
	const struct snapshot_search *search, uint64_t number, struct rt_bytes value)
{
	const size_t head = number == CURRENT ? PS_SNAPSHOT_HEAD : NUMBERED_HEAD;
	if (value.size < head) {
		return rt_errinfo_set(search->info, RT_E_CORRUPT,
			"%s: shard %u: damaged snapshot row of %.*s", search->store->db_dir,
			search->entity.shard, RT_BYTES_ARG(search->entity.pid));
	}
	struct ps_snapshot found = {.offset = ps_get_u64(value.data),
		.version = ps_get_u32(value.data + 8),
		.seq = number == CURRENT ? ps_get_u64(value.data + NUMBERED_HEAD) : ~number};
	/* The snapshot may be ahead of this log: a crash may have lost events that other replicas
	 * had committed, but that were not yet synced here. */
	if (found.seq > search->upto_seq || found.offset > search->last_offset) {
		return RT_E_NOTFOUND;
	}
	uint8_t *state = malloc(value.size - head + 1);
	if (state == NULL) {
		return RT_E_NOMEM;
	}
	memcpy(state, value.data + head, value.size - head);
	found.state = rt_bytes_of(state, value.size - head);
	*search->out = found;
	return RT_OK;
}

static rt_err snapshots_get_current(const struct snapshot_search *search)
{
	const struct ps_rocks *rocks = &search->store->rocks;
	uint8_t key[PS_KEY_NAMED];
	size_t size = ps_key_named(key, search->entity.shard, search->entity.pid, CURRENT);
	char *message = NULL;
	rocksdb_pinnableslice_t *row = rocksdb_get_pinned_cf(rocks->db, rocks->point,
		rocks->family[PS_SNAPSHOTS], (const char *)key, size, &message);
	if (row == NULL) {
		return message == NULL ? RT_E_NOTFOUND
				       : ps_db_read_error(search->store, search->entity.shard,
						 message, search->info, "read snapshot");
	}
	const char *value = rocksdb_pinnableslice_value(row, &size);
	rt_err err = snapshots_take_row(search, CURRENT, rt_bytes_of(value, size));
	rocksdb_pinnableslice_destroy(row);
	return err;
}

static rt_err snapshots_get_numbered(const struct snapshot_search *search)
{
	struct ps_iter iter;
	ps_iter_init_named(
		&iter, search->store, PS_SNAPSHOTS, &search->entity, ~search->upto_seq, CURRENT);
	rt_err err = RT_E_NOTFOUND;
	for (ps_iter_rewind(&iter); err == RT_E_NOTFOUND && ps_iter_valid(&iter);
		ps_iter_next(&iter)) {
		err = snapshots_take_row(search, ps_iter_number(&iter), ps_iter_value(&iter));
	}
	rt_err ended = ps_iter_done(&iter, search->info, "read snapshot");
	if (ended != RT_OK && err == RT_OK) {
		rt_bytes_free(search->out->state);
	}
	return ended != RT_OK ? ended : err;
}

rt_err ps_store_snapshot_get(struct ps_store *store, uint32_t shard, struct rt_bytes pid,
	uint64_t upto_seq, struct ps_snapshot *out, struct rt_errinfo *info)
{
	RT_ASSERT(shard < store->log_count && pid.size > 0 && pid.size <= PS_PID_MAX);
	const struct snapshot_search search = {store, {.shard = shard, .pid = pid}, upto_seq,
		ps_store_last_offset(store, shard), out, info};
	rt_err err = snapshots_get_current(&search);
	return err == RT_E_NOTFOUND ? snapshots_get_numbered(&search) : err;
}

size_t ps_snapshots_row(uint8_t key[PS_KEY_NAMED], uint8_t head[PS_SNAPSHOT_HEAD],
	const struct ps_id *entity, const struct ps_snapshot *snapshot)
{
	ps_put_u64(
		ps_put_u32(ps_put_u64(head, snapshot->offset), snapshot->version), snapshot->seq);
	return ps_key_named(key, entity->shard, entity->pid, CURRENT);
}

void ps_snapshots_add(struct ps_store *store, rocksdb_writebatch_t *batch,
	const struct ps_id *entity, const struct ps_snapshot *snapshot)
{
	RT_ASSERT(entity->shard < store->log_count);
	RT_ASSERT(entity->pid.size > 0 && entity->pid.size <= PS_PID_MAX);
	uint8_t key[PS_KEY_NAMED];
	uint8_t head[PS_SNAPSHOT_HEAD];
	const size_t key_size = ps_snapshots_row(key, head, entity, snapshot);
	const char *const keys[] = {(const char *)key};
	const char *const values[] = {(const char *)head, (const char *)snapshot->state.data};
	const size_t sizes[] = {sizeof(head), snapshot->state.size};
	rocksdb_writebatch_putv_cf(batch, store->rocks.family[PS_SNAPSHOTS], 1, keys, &key_size,
		snapshot->state.size > 0 ? 2 : 1, values, sizes);
}

rt_err ps_snapshots_write(
	struct ps_store *store, rocksdb_writebatch_t *batch, struct rt_errinfo *info)
{
	char *message = NULL;
	rt_err err = ps_db_writable(store, info);
	if (err == RT_OK && rocksdb_writebatch_count(batch) > 0) {
		/* When disk space is low, skip RocksDB's write-ahead log, because a failed write to
		 * it would put the whole store into the failed state. */
		ps_store_update_space(store);
		rocksdb_write(store->rocks.db,
			ps_store_space_low(store) ? store->rocks.no_wal : store->rocks.wal, batch,
			&message);
	}
	rocksdb_writebatch_clear(batch);
	return message == NULL ? err : ps_db_fail(store, message, info, "write snapshot");
}

rt_err ps_store_snapshot_put(struct ps_store *store, uint32_t shard, struct rt_bytes pid,
	const struct ps_snapshot *snapshot, struct rt_errinfo *info)
{
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	ps_snapshots_add(store, batch, &(struct ps_id){.shard = shard, .pid = pid}, snapshot);
	rt_err err = ps_snapshots_write(store, batch, info);
	rocksdb_writebatch_destroy(batch);
	return err;
}
