/* verify.c - the offline consistency check of a whole store. */
#include <stdio.h>
#include <stdlib.h>

#include "persistence/db.h"
#include "persistence/repair/scratch.h"
#include "persistence/sweep/sweep.h"
#include "proto/wire.h"
#include "runtime/base/hash.h"

#define READAHEAD      (2u * 1024u * 1024u)
#define PROGRESS_EVERY 1000000u

/* An entity's last sequence number, in one shard's open-addressing table keyed by a hash of the
 * persistence id. A collision of the 64-bit hashes would cause a false report, not hide a
 * problem. */
struct known {
	uint64_t hash, seq;
};

struct verify {
	struct ps_store *store;
	void (*progress)(void *arg, const char *line);
	void *arg;
	struct ps_verify_report report;
	/* The state for the shard that is being checked: */
	uint32_t shard;
	/* True if the log does not begin at offset 1, so an entity may begin at any sequence
	 * number. */
	uint64_t trimmed;
	uint64_t next;    /* the next offset to check */
	uint64_t applied; /* the newest sweep that was applied */
	/* A sweep (removal of records) is half done, here or in the replica that this log was
	 * copied from. */
	bool sweeping;
	/* records above this offset may be uncommitted, so they need not have index rows */
	uint64_t watermark;
	struct known *known;
	size_t known_count, known_cap;
	/* Counts of the records that have an index row, and of those that need one. */
	uint64_t indexed_records, indexable_records;
};

static void verify_say(struct verify *verify, const char *line)
{
	if (verify->progress != NULL) {
		verify->progress(verify->arg, line);
	}
}

static void verify_problem(struct verify *verify, uint64_t offset, const char *what)
{
	char line[RT_ERRINFO_TEXT + 64];
	verify->report.problems++;
	snprintf(line, sizeof(line), "shard %u offset %llu: %s", verify->shard,
		(unsigned long long)offset, what);
	verify_say(verify, line);
}

/* Returns the entry with this hash, or the free entry where the hash belongs. */
static struct known *verify_slot(struct known *table, size_t cap, uint64_t hash)
{
	size_t at = hash & (cap - 1);
	while (table[at].hash != 0 && table[at].hash != hash) {
		at = (at + 1) & (cap - 1);
	}
	return &table[at];
}

static bool verify_grow(struct verify *verify)
{
	size_t cap = verify->known_cap == 0 ? 1024 : verify->known_cap * 2;
	struct known *known = calloc(cap, sizeof(*known));
	if (known == NULL) {
		return false;
	}
	for (size_t i = 0; i < verify->known_cap; i++) {
		const struct known *old = &verify->known[i];
		if (old->hash != 0) {
			*verify_slot(known, cap, old->hash) = *old;
		}
	}
	free(verify->known);
	verify->known = known;
	verify->known_cap = cap;
	return true;
}

static struct known *verify_entity(struct verify *verify, struct rt_bytes pid)
{
	if (verify->known_count * 2 >= verify->known_cap && !verify_grow(verify)) {
		return NULL;
	}
	uint64_t hash = rt_hash(pid.data, pid.size);
	hash += hash == 0; /* 0 means a free entry */
	struct known *slot = verify_slot(verify->known, verify->known_cap, hash);
	verify->known_count += slot->hash == 0;
	slot->hash = hash;
	return slot;
}

static bool check_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct verify *verify = arg;
	struct ps_record record;
	verify->next = offset + 1;
	const rt_err err = ps_record_decode(bytes, &record);
	if (err == RT_OK && record.kind == PS_KIND_REMOVED) {
		verify->sweeping = verify->sweeping || record.needs_sweep > verify->applied;
		return true;
	}
	if (++verify->report.records % PROGRESS_EVERY == 0) {
		char line[80];
		snprintf(line, sizeof(line), "%llu records",
			(unsigned long long)verify->report.records);
		verify_say(verify, line);
	}
	if (err != RT_OK) {
		verify_problem(verify, offset, "the stored bytes are not a record");
		return true;
	}
	verify->report.events += record.event_count;
	if (record.kind != PS_KIND_COMMAND || record.event_count == 0) {
		return true;
	}
	verify->indexable_records += offset <= verify->watermark;
	struct known *known = verify_entity(verify, record.pid);
	if (known == NULL) {
		return false;
	}
	/* A sweep, or the source of an import, may have removed an entity's records before a
	 * tombstone, or before a record that gives its whole state. */
	bool follows =
		record.first_seq == known->seq + 1 || verify->sweeping ||
		(known->seq == 0 && (verify->trimmed || record.boundary != PS_BOUNDARY_NONE));
	if (!follows) {
		verify_problem(
			verify, offset, "sequence number does not follow the entity's last one");
	}
	/* After a tombstone that a sweep is about to remove, a new entity may reuse the id and
	 * start again at sequence number 1. */
	known->seq =
		record.boundary == PS_BOUNDARY_ENDS ? 0 : record.first_seq + record.event_count - 1;
	return true;
}

static rt_err verify_check_log(struct verify *verify, struct rt_errinfo *info)
{
	struct ps_store *store = verify->store;
	uint64_t first = ps_store_first_offset(store, verify->shard);
	verify->trimmed = first > 1;
	verify->next = first;
	verify->watermark = ps_store_index_watermark(store, verify->shard);
	const struct ps_sweep_status sweeps = ps_sweep_status_of(store, verify->shard);
	verify->applied = sweeps.applied;
	verify->sweeping = sweeps.newest > sweeps.applied || sweeps.needed > sweeps.applied;
	const struct ps_span span = {verify->shard, first, UINT64_MAX, SIZE_MAX, PS_GAPS_LAST};
	RT_TRY(ps_store_read_span(store, &span, check_record, verify, info));
	if (verify->next <= ps_store_last_offset(store, verify->shard)) {
		return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
	return RT_OK;
}

/* Checks that the records listed in an index row have the row's entity and sequence numbers. A row
 * also lists records without events. These are never read through the index, and a sweep may have
 * removed them. */
static rt_err check_index_row(
	struct verify *verify, struct rt_bytes key, struct rt_bytes value, struct rt_errinfo *info)
{
	const uint8_t *at = value.data;
	const uint8_t *end = at + value.size;
	uint64_t first = ps_store_first_offset(verify->store, verify->shard);
	struct rt_bytes pid = rt_bytes_of(key.data + 2, key.size - 11);
	uint64_t seq = ps_get_u64(key.data + key.size - 8);
	uint64_t offset = 0;
	while (at != NULL && at < end) {
		uint64_t delta = 0;
		uint64_t events = 0;
		at = pr_varint_get(at, end, &delta);
		at = at == NULL ? NULL : pr_varint_get(at, end, &events);
		offset += delta;
		if (at == NULL) {
			break;
		}
		if (offset >= first &&
			(events > 0 ||
				ps_sweep_status_of(verify->store, verify->shard).newest == 0)) {
			struct rt_bytes bytes = {0};
			struct ps_record record;
			rt_err err =
				ps_store_get(verify->store, verify->shard, offset, &bytes, info);
			if (err != RT_OK && err != RT_E_NOTFOUND) {
				return err;
			}
			if (err != RT_OK || ps_record_decode(bytes, &record) != RT_OK ||
				!rt_bytes_equal(record.pid, pid) || record.first_seq != seq ||
				record.event_count != events) {
				verify_problem(verify, offset,
					"an index row does not match the record that it points to");
			}
			verify->indexed_records += events > 0 && offset <= verify->watermark;
			rt_bytes_free(bytes);
		}
		seq += events;
	}
	if (at == NULL) {
		verify_problem(verify, offset, "damaged index row");
	}
	return RT_OK;
}

static void shard_range(struct verify *verify, struct ps_iter *iter, enum ps_family family)
{
	uint8_t low[2];
	uint8_t high[PS_KEY_NAMED + 1];
	ps_put_u16(low, verify->shard);
	struct ps_range range = {rt_bytes_of(low, sizeof(low)),
		ps_key_shard_end(high, verify->shard), true, READAHEAD};
	ps_iter_init(iter, verify->store, family, &range);
	ps_iter_rewind(iter);
}

static rt_err check_index(struct verify *verify, struct rt_errinfo *info)
{
	struct ps_iter iter;
	rt_err err = RT_OK;
	shard_range(verify, &iter, PS_INDEX);
	for (; err == RT_OK && ps_iter_valid(&iter); ps_iter_next(&iter)) {
		struct rt_bytes key = ps_iter_key(&iter);
		if (key.size > 11) {
			err = check_index_row(verify, key, ps_iter_value(&iter), info);
		}
	}
	rt_err ended = ps_iter_done(&iter, info, "verify index");
	if (verify->indexed_records < verify->indexable_records && !verify->sweeping) {
		verify_problem(verify, 0, "some records have no index row");
	}
	return ended != RT_OK ? ended : err;
}

/* Reads all of the shard's rows in a column family, so that RocksDB verifies their checksums. */
static rt_err check_family(
	struct verify *verify, enum ps_family family, uint64_t *count, struct rt_errinfo *info)
{
	struct ps_iter iter;
	shard_range(verify, &iter, family);
	for (; ps_iter_valid(&iter); ps_iter_next(&iter)) {
		(void)ps_iter_value(&iter);
		++*count;
	}
	return ps_iter_done(&iter, info, "verify");
}

static rt_err check_shard(struct verify *verify, struct rt_errinfo *info)
{
	uint64_t rows = 0;
	verify->known_count = 0;
	verify->indexed_records = 0;
	verify->indexable_records = 0;
	if (verify->known != NULL) {
		memset(verify->known, 0, verify->known_cap * sizeof(*verify->known));
	}
	rt_err err = verify_check_log(verify, info);
	verify->report.entities += verify->known_count;
	RT_TRY(err);
	RT_TRY(check_index(verify, info));
	RT_TRY(check_family(verify, PS_DEDUPE, &rows, info));
	RT_TRY(check_family(verify, PS_TAGS, &rows, info));
	RT_TRY(check_family(verify, PS_TIMERS, &rows, info));
	return check_family(verify, PS_SNAPSHOTS, &verify->report.snapshots, info);
}

rt_err ps_store_verify(const char *dir, void (*progress)(void *arg, const char *line), void *arg,
	struct ps_verify_report *out, struct rt_errinfo *info)
{
	struct rt_errinfo local = {0};
	info = info == NULL ? &local : info;
	struct verify verify = {.progress = progress, .arg = arg};
	char *scratch = NULL;
	rt_err err = ps_scratch_needed(dir) ? ps_scratch_make(dir, &scratch, info) : RT_OK;
	struct ps_store_options options = {
		.dir = scratch != NULL ? scratch : dir, .read_only = true};
	if (err == RT_OK) {
		err = ps_store_open(&options, &verify.store, info);
	}
	if (err != RT_OK) {
		ps_scratch_remove(scratch);
		return err;
	}
	for (uint32_t i = 0; err != RT_E_NOMEM && i < verify.store->log_count; i++) {
		verify.shard = i;
		rt_err one = check_shard(&verify, info);
		if (one != RT_OK) {
			verify_problem(&verify, verify.next, info->text);
			err = one; /* The other shards are still checked. */
		}
	}
	free(verify.known);
	ps_store_close(verify.store);
	ps_scratch_remove(scratch);
	*out = verify.report;
	return err;
}
