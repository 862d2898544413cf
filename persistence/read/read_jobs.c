/*
 * read_jobs.c - the jobs of reader.h that load an entity, look up a command id, and walk or scan a
 * log.
 */
#include <stdlib.h>

#include "persistence/db.h"
#include "persistence/read/reader.h"
#include "persistence/sweep/sweep.h"
#include "runtime/base/array.h"
#include "runtime/base/log.h"

#define LOAD_BYTES      (1024u * 1024u)
#define SCAN_BYTES      (256u * 1024u)
/* maximum records that one scan reads, including those that it does not return */
#define SCAN_LOOKS      262144u
#define INDEX_PAGE      1024u
#define RECORD_OVERHEAD 32u /* bookkeeping bytes per record, counted against max_bytes */

/* ---- pages of copied records ---- */

struct load_page {
	uint8_t *memory;
	size_t used, cap;
	struct rt_bytes *records; /* their data pointers are NULL until load_page_finish */
	uint64_t *offsets;
	size_t count, record_cap, offset_cap;
};

static rt_err load_page_add(struct load_page *page, uint64_t offset, struct rt_bytes record)
{
	if (!RT_ARRAY_RESERVE(page->records, page->record_cap, page->count + 1) ||
		!RT_ARRAY_RESERVE(page->offsets, page->offset_cap, page->count + 1) ||
		!RT_ARRAY_RESERVE(page->memory, page->cap, page->used + record.size)) {
		return RT_E_NOMEM;
	}
	memcpy(page->memory + page->used, record.data, record.size);
	page->records[page->count] = rt_bytes_of(NULL, record.size);
	page->offsets[page->count++] = offset;
	page->used += record.size;
	return RT_OK;
}

/* Sets the records' data pointers. No record may be added afterwards, as `memory` could move. */
static void load_page_finish(struct load_page *page)
{
	const uint8_t *at = page->memory;
	for (size_t i = 0; i < page->count; i++) {
		page->records[i].data = at;
		at += page->records[i].size;
	}
}

/* ---- reading many records by offset ---- */

struct batch {
	struct ps_store *store;
	uint32_t shard;
	struct rt_errinfo *info;
};

static rt_err not_a_record(const struct batch *batch, uint64_t offset)
{
	return rt_errinfo_set(batch->info, RT_E_CORRUPT,
		"%s: shard %u offset %llu: the log entry is missing or not a record",
		batch->store->db_dir, batch->shard, (unsigned long long)offset);
}

static rt_err get_all(const struct batch *batch, const uint64_t *offsets, size_t count,
	ps_take_fn *take, void *arg)
{
	const struct ps_picks picks = {batch->shard, offsets, count};
	return ps_log_pick(batch->store, &picks, take, arg, batch->info);
}

/* ---- loading an entity ---- */

struct loading {
	struct ps_load *load;
	struct batch batch;
	struct load_page page;
	uint64_t next_seq;
	size_t max_bytes;
	uint64_t applied; /* the last sweep (removal of records) applied when the load began */
};

static bool load_is_being_swept(const struct loading *loading)
{
	const struct ps_sweep_status sweeps =
		ps_sweep_status_of(loading->batch.store, loading->batch.shard);
	return sweeps.newest > loading->applied || sweeps.needed > loading->applied;
}

static rt_err load_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct loading *loading = arg;
	struct ps_load *load = loading->load;
	struct ps_record record;
	if (loading->page.used + loading->page.count * RECORD_OVERHEAD >= loading->max_bytes) {
		return RT_E_FULL;
	}
	if (ps_record_decode(bytes, &record) != RT_OK) {
		return not_a_record(&loading->batch, offset);
	}
	if (record.needs_sweep != 0 && record.event_count == 0) {
		return RT_E_AGAIN; /* A sweep removed the record after the index was read. */
	}
	if (record.kind != PS_KIND_COMMAND || !rt_bytes_equal(record.pid, load->pid)) {
		return not_a_record(&loading->batch, offset);
	}
	/* Only the page's first record may begin before the wanted sequence number. */
	bool follows = record.first_seq == loading->next_seq ||
		       (loading->page.count == 0 && record.first_seq < loading->next_seq &&
			       record.first_seq + record.event_count > loading->next_seq);
	const bool skips =
		record.first_seq > loading->next_seq && record.boundary != PS_BOUNDARY_NONE;
	if (skips && loading->page.count > 0) {
		return RT_E_FULL; /* The next page begins with this record. */
	}
	if (!follows && !skips && load_is_being_swept(loading)) {
		return RT_E_AGAIN;
	}
	if (!follows && !skips) {
		return rt_errinfo_set(loading->batch.info, RT_E_CORRUPT,
			"%s: shard %u offset %llu: the record has sequence number %llu, but %llu "
			"was expected",
			loading->batch.store->db_dir, load->shard, (unsigned long long)offset,
			(unsigned long long)record.first_seq,
			(unsigned long long)loading->next_seq);
	}
	if (record.first_seq > load->upto_seq && !skips) {
		return RT_E_FULL;
	}
	loading->next_seq = record.first_seq + record.event_count;
	return load_page_add(&loading->page, offset, bytes);
}

static rt_err find_snapshot(struct ps_load *load, struct ps_store *store)
{
	if (!load->want_snapshot) {
		return RT_OK;
	}
	rt_err err = ps_store_snapshot_get(
		store, load->shard, load->pid, load->upto_seq, &load->snapshot, &load->info);
	if (err == RT_E_NOTFOUND) {
		return RT_OK;
	}
	if (err == RT_E_CORRUPT) { /* not fatal, since a snapshot only saves time */
		rt_log(RT_LOG_ERROR, "store",
			"%.*s: cannot read the snapshot, so the entity's events are replayed "
			"instead: %s",
			(int)load->pid.size, (const char *)load->pid.data, load->info.text);
		load->info = (struct rt_errinfo){0};
		return RT_OK;
	}
	load->has_snapshot = err == RT_OK;
	if (err == RT_OK && load->from_seq <= load->snapshot.seq) {
		load->from_seq = load->snapshot.seq + 1;
	}
	return err;
}

static rt_err load_records(struct loading *loading)
{
	struct ps_load *load = loading->load;
	for (;;) {
		const struct ps_id entity = {.shard = load->shard, .pid = load->pid};
		struct ps_offsets found = {.max = INDEX_PAGE};
		rt_err err = ps_store_index(
			loading->batch.store, &entity, loading->next_seq, &found, &load->info);
		if (err == RT_OK) {
			err = get_all(&loading->batch, found.at, found.count, load_record, loading);
		}
		free(found.at);
		if (err == RT_E_AGAIN) {
			return rt_errinfo_set(
				&load->info, err, "a sweep is removing its old events");
		}
		if (err != RT_OK) {
			load->more = err == RT_E_FULL && loading->next_seq <= load->upto_seq;
			return err == RT_E_FULL ? RT_OK : err;
		}
		if (found.count < INDEX_PAGE) {
			return RT_OK;
		}
	}
}

void ps_load_run(struct ps_load *load, struct ps_store *store)
{
	RT_ASSERT(load->shard < store->log_count);
	atomic_fetch_add_explicit(&store->counts.loads, 1, memory_order_relaxed);
	load->has_snapshot = false;
	load->more = false;
	load->err = find_snapshot(load, store);
	load->from_seq = load->from_seq == 0 ? 1 : load->from_seq;
	struct loading loading = {.load = load,
		.batch = {store, load->shard, &load->info},
		.next_seq = load->from_seq,
		.max_bytes = load->max_bytes == 0 ? LOAD_BYTES : load->max_bytes,
		.applied = ps_sweep_status_of(store, load->shard).applied};
	if (load->err == RT_OK) {
		load->err = load_records(&loading);
	}
	load_page_finish(&loading.page);
	load->records = loading.page.records;
	load->offsets = loading.page.offsets;
	load->record_count = loading.page.count;
	load->memory = loading.page.memory;
	load->next_seq = loading.next_seq;
}

void ps_load_clear(struct ps_load *load)
{
	if (load->has_snapshot) {
		rt_bytes_free(load->snapshot.state);
	}
	load->has_snapshot = false;
	load->snapshot = (struct ps_snapshot){0};
	free(load->records);
	free(load->offsets);
	free(load->memory);
	load->records = NULL;
	load->offsets = NULL;
	load->memory = NULL;
	load->record_count = 0;
}

/* ---- looking up a command id ---- */

void ps_lookup_run(struct ps_lookup *lookup, struct ps_store *store)
{
	RT_ASSERT(lookup->id_size <= PS_COMMAND_ID_MAX && lookup->shard < store->log_count);
	lookup->found = false;
	struct ps_found found = {.offset = lookup->offset};
	if (lookup->offset != 0) {
		lookup->err = ps_store_get(
			store, lookup->shard, lookup->offset, &found.record, &lookup->info);
	} else {
		struct ps_id id = {lookup->shard, lookup->pid,
			rt_bytes_of(lookup->id, lookup->id_size), lookup->below,
			lookup->skips_plain};
		lookup->err = ps_dedupe_find(store, &id, &found, &lookup->info);
	}
	if (lookup->err == RT_OK) {
		lookup->found = true;
		lookup->offset = found.offset;
		lookup->record = found.record;
	} else if (lookup->err == RT_E_NOTFOUND) {
		lookup->err = RT_OK;
	}
}

void ps_lookup_clear(struct ps_lookup *lookup)
{
	if (lookup->found) {
		rt_bytes_free(lookup->record);
	}
	lookup->record = (struct rt_bytes){0};
	lookup->found = false;
}

/* ---- reading a feed ---- */

struct walking {
	struct ps_walk *walk;
	struct batch batch;
	ps_visit_fn *visit;
	void *arg;
};

static bool walk_visit(void *arg, uint64_t offset, struct rt_bytes record)
{
	struct walking *walking = arg;
	walking->walk->next = offset + 1;
	return walking->visit(walking->arg, offset, record);
}

static rt_err walk_record(void *arg, uint64_t offset, struct rt_bytes record)
{
	return walk_visit(arg, offset, record) ? RT_OK : RT_E_FULL;
}

/* Merges the offsets of the records that have the filter's second tag (walk->other_tag) into
 * `found`, and keeps the lowest found->max offsets. */
static rt_err find_other_rows(struct walking *walking, uint64_t end, struct ps_offsets *found)
{
	const struct ps_walk *walk = walking->walk;
	struct ps_offsets other = {.max = found->max};
	RT_TRY(ps_store_tagged(walking->batch.store, walk->shard, walk->other_tag, walk->next, end,
		&other, walking->batch.info));
	if (other.count == 0) {
		return RT_OK;
	}
	const size_t total = found->count + other.count;
	RT_ARRAY_GROW(found->at, found->cap, total);
	memcpy(found->at + found->count, other.at, other.count * sizeof(*other.at));
	free(other.at);
	qsort(found->at, total, sizeof(*found->at), rt_compare_u64);
	found->count = 1;
	for (size_t i = 1; i < total && found->count < found->max; i++) {
		if (found->at[i] != found->at[found->count - 1]) {
			found->at[found->count++] = found->at[i];
		}
	}
	return RT_OK;
}

static rt_err find_rows(struct walking *walking, uint64_t end, struct ps_offsets *found)
{
	const struct ps_walk *walk = walking->walk;
	struct ps_store *store = walking->batch.store;
	if (walk->pid.size == 0) {
		RT_TRY(ps_store_tagged(store, walk->shard, walk->tag, walk->next, end, found,
			walking->batch.info));
		return walk->other_tag.size == 0 ? RT_OK : find_other_rows(walking, end, found);
	}
	struct ps_entity_span span = {walk->shard, walk->pid, walk->next, end};
	return ps_store_index_span(store, &span, found, walking->batch.info);
}

/* Visits the matching records up to the index watermark, using the tag or entity index. */
static rt_err loading_walk_rows(struct walking *walking)
{
	struct ps_walk *walk = walking->walk;
	for (;;) {
		uint64_t watermark = ps_store_index_watermark(walking->batch.store, walk->shard);
		uint64_t end = watermark < walk->upto ? watermark : walk->upto;
		if (walk->next > end) {
			return RT_OK;
		}
		struct ps_offsets found = {.max = INDEX_PAGE};
		rt_err err = find_rows(walking, end, &found);
		if (err == RT_OK) {
			err = get_all(&walking->batch, found.at, found.count, walk_record, walking);
		}
		free(found.at);
		RT_TRY(err);
		if (found.count < INDEX_PAGE) {
			walk->next = end + 1;
		}
	}
}

rt_err ps_walk_run(struct ps_walk *walk, struct ps_store *store, ps_visit_fn *visit, void *arg,
	struct rt_errinfo *info)
{
	RT_ASSERT(walk->shard < store->log_count);
	struct walking walking = {walk, {store, walk->shard, info}, visit, arg};
	walk->next = walk->from == 0 ? 1 : walk->from;
	rt_err err = RT_OK;
	if (walk->tag.size > 0 || walk->pid.size > 0) {
		err = loading_walk_rows(&walking);
	}
	if (err == RT_OK && walk->next <= walk->upto) {
		struct ps_span span = {
			walk->shard, walk->next, walk->upto, walk->bytes, PS_GAPS_LAST};
		err = ps_store_read_span(store, &span, walk_visit, &walking, info);
	}
	return err == RT_E_FULL ? RT_OK : err;
}

struct scanning {
	struct batch batch;
	struct load_page page;
	size_t max_bytes;
	uint64_t looks;
	rt_err err;
};

static rt_err scan_record(struct scanning *scanning, uint64_t offset, struct rt_bytes bytes)
{
	struct ps_record head;
	if (ps_record_peek(bytes, &head) != RT_OK) {
		return not_a_record(&scanning->batch, offset);
	}
	if (head.kind != PS_KIND_NOOP && head.kind != PS_KIND_MEMBERS) {
		RT_TRY(load_page_add(&scanning->page, offset, bytes));
	}
	bool full =
		scanning->page.used + scanning->page.count * RECORD_OVERHEAD >= scanning->max_bytes;
	return full || ++scanning->looks >= SCAN_LOOKS ? RT_E_FULL : RT_OK;
}

static bool scan_visit(void *arg, uint64_t offset, struct rt_bytes record)
{
	struct scanning *scanning = arg;
	scanning->err = scan_record(scanning, offset, record);
	return scanning->err == RT_OK;
}

void ps_scan_run(struct ps_scan *scan, struct ps_store *store)
{
	struct scanning scanning = {.batch = {store, scan->shard, &scan->info},
		.max_bytes = scan->max_bytes == 0 ? SCAN_BYTES : scan->max_bytes};
	struct ps_walk walk = {.shard = scan->shard,
		.from = scan->from,
		.upto = scan->upto,
		.bytes = scanning.max_bytes};
	rt_err err = ps_walk_run(&walk, store, scan_visit, &scanning, &scan->info);
	scan->err = err == RT_OK && scanning.err != RT_E_FULL ? scanning.err : err;
	scan->next = walk.next;
	load_page_finish(&scanning.page);
	scan->records = scanning.page.records;
	scan->offsets = scanning.page.offsets;
	scan->record_count = scanning.page.count;
	scan->memory = scanning.page.memory;
}

void ps_scan_clear(struct ps_scan *scan)
{
	free(scan->records);
	free(scan->offsets);
	free(scan->memory);
	scan->records = NULL;
	scan->offsets = NULL;
	scan->memory = NULL;
	scan->record_count = 0;
}
