/* replica_write.c - writes a replica's log entries and its two metadata rows (term and vote; the
 * restart marker), and tracks which writes are durable. */
#include "runtime/base/hash.h"
#include "sharding/replica/control_record.h"
#include "sharding/replica/replica_core.h"

rt_err sh_replica_write(struct sh_replica *replica, const struct sh_write *write)
{
	rt_err err = replica->port->write(replica->arg, write);
	replica->disk.written += err == RT_OK;
	if (write->kind == SH_WRITE_WIPE && replica->divergence != NULL) {
		replica->divergence->committed = 0;
	}
	return err;
}

rt_err sh_replica_write_mark(struct sh_replica *replica, const struct sh_mark *mark)
{
	uint8_t key[SH_KEY_BYTES];
	struct sh_write write = {.kind = SH_WRITE_META, .key = sh_mark_key(replica->shard, key)};
	struct sh_mark row = *mark;
	row.vote_floor = replica->raft.vote_floor;
	RT_TRY(sh_mark_encode(&row, &write.bytes));
	rt_err err = sh_replica_write(replica, &write);
	rt_bytes_free(write.bytes);
	return err;
}

rt_err sh_replica_mark(struct sh_replica *replica)
{
	struct sh_mark mark;
	uint64_t index =
		replica->applied > replica->raft.floor ? replica->applied : replica->raft.floor;
	sh_mark_of(&replica->raft, index, &mark);
	RT_TRY(sh_replica_write_mark(replica, &mark));
	replica->marked = index;
	return RT_OK;
}

rt_err sh_replica_write_hard(struct sh_replica *replica, uint64_t term, uint64_t vote)
{
	uint8_t key[SH_KEY_BYTES];
	uint8_t row[SH_HARD_BYTES];
	sh_mark_hard_encode(term, vote, row);
	struct sh_write write = {.kind = SH_WRITE_META,
		.key = sh_mark_hard_key(replica->shard, key),
		.bytes = rt_bytes_of(row, sizeof(row))};
	rt_err err = sh_replica_write(replica, &write);
	replica->disk.hard = replica->disk.written;
	return err;
}

/* Remembers a log write until it is durable. If the ring of pending writes is full, this write
 * replaces the newest one, so the Raft core learns of that one's durability a little late, but
 * never too early. */
static void remember_store(struct sh_replica *replica, uint64_t index, uint64_t generation)
{
	if (replica->disk.store_count == SH_STORES) {
		replica->disk.store_count--;
	}
	replica->disk.stores[(replica->disk.store_head + replica->disk.store_count++) % SH_STORES] =
		(struct sh_stored){replica->disk.written, index, generation};
}

static rt_err write_entry(struct sh_replica *replica, uint64_t index, struct rt_bytes record)
{
	struct sh_write write = {.kind = SH_WRITE_RECORD, .index = index, .bytes = record};
	RT_TRY(sh_replica_write(replica, &write));
	sh_cache_push(&replica->cache, index, record);
	return RT_OK;
}

static rt_err write_control(
	struct sh_replica *replica, uint64_t index, uint64_t term, const struct sh_members *members)
{
	uint8_t bytes[SH_CONTROL_BYTES];
	const struct sh_control_record own = {.term = term,
		.time_ms = replica->now,
		.salt = rt_hash_mix(replica->raft.settings.seed + index),
		.secret =
			replica->port->secret != NULL ? replica->port->secret(replica->arg) : NULL,
		.members = members};
	size_t size = sh_control_encode(&own, bytes);
	RT_TRY(sh_cache_reserve(&replica->cache, 1, size));
	return write_entry(replica, index, rt_bytes_of(bytes, size));
}

rt_err sh_replica_append(struct sh_replica *replica, const struct sh_out *out)
{
	uint64_t from = out->append.from;
	rt_err err = RT_OK;
	if (out->append.truncate) {
		struct sh_write cut = {.kind = SH_WRITE_CUT, .index = from};
		err = sh_replica_write(replica, &cut);
		sh_cache_cut(&replica->cache, from);
	}
	switch (out->append.source) {
	/* The code that proposed the records has already put them into the write batch. */
	case SH_FROM_PROPOSAL:
		for (uint32_t i = 0; i < out->append.count; i++) {
			sh_cache_push(&replica->cache, from + i, replica->records[i]);
		}
		replica->disk.written++;
		break;
	case SH_FROM_MESSAGE:
		for (uint32_t i = 0; err == RT_OK && i < out->append.count; i++) {
			err = write_entry(
				replica, from + i, replica->records[out->append.skip + i]);
		}
		break;
	case SH_FROM_NOOP:
	case SH_FROM_MEMBERS:
		if (err == RT_OK) {
			err = write_control(replica, from, out->append.term,
				out->append.source == SH_FROM_NOOP
					? NULL
					: &sh_raft_members(&replica->raft)->members);
		}
		break;
	}
	remember_store(replica, from + out->append.count - 1, out->append.generation);
	replica->appended_at = replica->now;
	/* Add a restart marker if one is due: the batch is synced anyway, so it costs little. */
	if (err == RT_OK && replica->applied >= replica->marked + replica->mark_every) {
		err = sh_replica_mark(replica);
	}
	return err;
}

/* Tells the Raft core which log writes have become durable. Only the newest of them is reported,
 * since it covers the earlier writes. It stays in the ring buffer disk.stores until the core has
 * accepted the report. */
rt_err sh_replica_stored(struct sh_replica *replica)
{
	uint32_t done = 0;
	const struct sh_stored *newest = NULL;
	while (done < replica->disk.store_count) {
		const struct sh_stored *store =
			&replica->disk.stores[(replica->disk.store_head + done) % SH_STORES];
		if (store->written > replica->disk.durable) {
			break;
		}
		newest = store;
		done++;
	}
	if (newest == NULL) {
		return RT_OK;
	}
	rt_err err = sh_raft_stored(&replica->raft, newest->index, newest->generation);
	if (err == RT_E_NOMEM) {
		return err;
	}
	replica->disk.store_head = (uint8_t)((replica->disk.store_head + done) % SH_STORES);
	replica->disk.store_count = (uint8_t)(replica->disk.store_count - done);
	return sh_replica_pump(replica, err);
}
