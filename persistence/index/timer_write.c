/* timer_write.c - applies the timers of committed records to the timer rows. */
#include "persistence/index/timer_write.h"

#include "persistence/index/timer_key.h"
#include "persistence/table.h"
#include "runtime/base/array.h"
#include "runtime/base/log.h"

#define SAID_RECORDS 1000000u /* an upgrade that reads this many records is logged */

struct change {
	struct rt_bytes pid, name, packed;
	uint64_t ticket;
	uint32_t shard;
	bool has_no_row; /* the timer has no row yet, apart from earlier changes in this batch */
};

struct changes {
	struct ps_store *store;
	struct change *all;
	size_t count, cap;
	rt_err err;
	struct rt_errinfo *info;
	uint32_t shard; /* the shard that ps_timers_find is reading */
};

static void changes_add(struct changes *changes, uint32_t shard, uint64_t offset,
	struct rt_bytes pid, struct rt_bytes timers)
{
	struct rt_bytes packed;
	struct ps_timer timer;
	for (uint32_t i = 0; ps_timers_next(&timers, &packed, &timer); i++) {
		RT_ARRAY_GROW(changes->all, changes->cap, changes->count + 1);
		changes->all[changes->count++] =
			(struct change){timer.pid.size > 0 ? timer.pid : pid, timer.name, packed,
				ps_ticket(offset, i), shard,
				timer.is_new && offset > changes->store->shards[shard].timers_upto};
	}
}

/* Compares by shard, persistence id and timer name. Returns 0 if both changes are for the same
 * timer. */
static int change_compare_names(const struct change *a, const struct change *b)
{
	int order = (a->shard > b->shard) - (a->shard < b->shard);
	order = order != 0 ? order : rt_bytes_compare(a->pid, b->pid);
	return order != 0 ? order : rt_bytes_compare(a->name, b->name);
}

static int change_compare(const void *left, const void *right)
{
	const struct change *a = left, *b = right;
	int order = change_compare_names(a, b);
	return order != 0 ? order : (a->ticket > b->ticket) - (a->ticket < b->ticket);
}

static rt_err change_write(struct ps_store *store, rocksdb_writebatch_t *batch,
	const struct change *change, bool has_no_row, struct rt_errinfo *info)
{
	rocksdb_column_family_handle_t *family = store->rocks.family[PS_TIMERS];
	uint8_t named_bytes[PS_KEY_TIMER], due_bytes[PS_KEY_TIMER];
	struct rt_bytes named =
		ps_key_timer_named(named_bytes, change->shard, change->pid, change->name);
	char *message = NULL;
	size_t size = 0;
	char *before = has_no_row ? NULL
				  : rocksdb_get_cf(store->rocks.db, store->rocks.point, family,
					    (const char *)named.data, named.size, &size, &message);
	if (message != NULL) {
		return ps_db_fail(store, message, info, "read timer");
	}
	struct ps_timer timer;
	RT_ASSERT(ps_timer_decode(change->packed, &timer));
	if (before != NULL) {
		rocksdb_writebatch_delete_cf(batch, family, before, size);
	}
	if (timer.due_ms != 0) {
		struct rt_bytes due = ps_key_timer_due(due_bytes, change->shard, timer.queue,
			(struct ps_due){timer.due_ms, change->ticket});
		const uint8_t pid_size = (uint8_t)change->pid.size;
		const char *const key[] = {(const char *)due.data};
		const char *const parts[] = {(const char *)&pid_size,
			(const char *)change->pid.data, (const char *)change->packed.data};
		const size_t sizes[] = {1, change->pid.size, change->packed.size};
		rocksdb_writebatch_putv_cf(batch, family, 1, key, &due.size, 3, parts, sizes);
		ps_batch_put(store, batch, PS_TIMERS, &(struct ps_meta_row){named, due});
	} else if (before != NULL) {
		rocksdb_writebatch_delete_cf(batch, family, (const char *)named.data, named.size);
	}
	rocksdb_free(before);
	return RT_OK;
}

/* Writes only the last change of each timer, so no change depends on another in the same batch. */
static rt_err changes_write(struct changes *changes)
{
	if (changes->count == 0) {
		return RT_OK;
	}
	rt_err err = RT_OK;
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	qsort(changes->all, changes->count, sizeof(*changes->all), change_compare);
	for (size_t i = 0, first = 0; err == RT_OK && i < changes->count; i++) {
		const struct change *change = &changes->all[i];
		bool last = i + 1 == changes->count;
		if (last || change_compare_names(change, change + 1) != 0) {
			err = change_write(changes->store, batch, change,
				changes->all[first].has_no_row, changes->info);
			first = i + 1;
		}
		if (err == RT_OK &&
			(last || rocksdb_writebatch_count(batch) >= (int)PS_ROWS_PER_BATCH)) {
			err = ps_db_write(changes->store, batch, changes->info);
		}
	}
	rocksdb_writebatch_destroy(batch);
	changes->count = 0;
	return err;
}

rt_err ps_timers_write(struct ps_store *store, const struct ps_staged *const *records, size_t count,
	struct rt_errinfo *info)
{
	struct changes changes = {.store = store, .info = info};
	for (size_t i = 0; i < count; i++) {
		const struct ps_staged *record = records[i];
		if (record->timers_size > 0) {
			changes_add(&changes, record->shard, record->offset,
				rt_bytes_of(record->bytes, record->pid_size),
				rt_bytes_of(record->bytes + record->pid_size + record->tags_size,
					record->timers_size));
		}
	}
	for (size_t i = 0; i < changes.count; i++) {
		uint64_t *upto = &store->shards[changes.all[i].shard].timers_upto;
		const uint64_t offset = ps_ticket_offset(changes.all[i].ticket);
		*upto = offset > *upto ? offset : *upto;
	}
	rt_err err = changes_write(&changes);
	free(changes.all);
	return err;
}

/* A record that cannot be decoded is skipped here. Loading its entity reports the damage. */
static bool changes_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct changes *changes = arg;
	struct ps_record record;
	if (ps_record_decode(bytes, &record) == RT_OK) {
		changes_add(changes, changes->shard, offset, record.pid, record.timers);
		changes->err = changes_write(changes);
	}
	return changes->err == RT_OK;
}

rt_err ps_timers_find(struct ps_store *store, struct rt_errinfo *info)
{
	struct changes changes = {.store = store, .info = info};
	uint64_t records = 0;
	for (uint32_t i = 0; i < store->shard_count; i++) {
		records += store->shards[i].watermark + 1 - store->shards[i].first;
	}
	if (records >= SAID_RECORDS) {
		rt_log(RT_LOG_INFO, "store",
			"upgrading the format of %s: reading its %llu records once to index timers",
			store->dir, (unsigned long long)records);
	}
	rt_err err = RT_OK;
	for (; err == RT_OK && changes.shard < store->shard_count; changes.shard++) {
		const struct ps_shard *shard = &store->shards[changes.shard];
		if (shard->watermark >= shard->first) {
			err = ps_store_read(store, changes.shard, shard->first, shard->watermark,
				changes_visit, &changes, info);
		}
		/* Damage does not stop the format upgrade: most of the store can still be read. */
		if (err == RT_E_CORRUPT) {
			rt_log(RT_LOG_ERROR, "store", "%s", info->text);
			err = RT_OK;
		}
		err = changes.err != RT_OK ? changes.err : err;
	}
	free(changes.all);
	return err == RT_OK ? ps_db_flush(store, PS_TIMERS, info) : err;
}
