/* feed_read.c - reads records from memory (the tails) and from the logs into a page. */
#include "actors/catalog/example_names.h"
#include "actors/system/removal_log.h"
#include "persistence/sweep/sweep.h"
#include "sharding/feed/feed_core.h"

/* most records, matching or not, that one thread scans for its piece of a page */
#define SCAN_MAX 32768u

struct shard_read {
	struct sh_feed_piece *piece;
	uint32_t shard;
	size_t stop; /* page size at which to move on to the next shard */
	/* The newest sweep that has replaced one of the records read by a placeholder. Set only if
	 * filter.since_ms asks the read to fail for removed events. */
	uint64_t needs;
	/* A worker may be taking over a built-in example's type name (ac_example_is_changing). This
	 * flag is sampled after the records being read were committed. */
	bool is_changing;
};

static bool has_enough(const struct shard_read *read)
{
	const struct sh_feed_piece *piece = read->piece;
	return ac_page_full(&piece->page) || piece->page.size >= read->stop ||
	       piece->scanned >= SCAN_MAX || piece->err != RT_OK;
}

/* If the record is a placeholder for a removed record, raises read->needs to the offset of the
 * sweep that removed it. A replica that was offline receives the placeholders before it receives
 * that sweep. */
static rt_err feed_read_note_placeholder(
	struct shard_read *read, uint64_t offset, struct rt_bytes bytes, struct rt_bytes events)
{
	struct ps_record record;
	struct ps_event event;
	if (ps_record_step(&events, &event) == 0) {
		RT_TRY(ps_record_decode(bytes, &record));
		if (record.needs_sweep > offset && record.needs_sweep > read->needs) {
			read->needs = record.needs_sweep;
		}
	}
	return RT_OK;
}

/* Returns true if the record has the type name of a built-in example, and this node cannot tell yet
 * whether a worker has taken over that name and written the record (example_names.h). */
static bool feed_read_is_unsure(const struct shard_read *read, const struct ps_record *record)
{
	struct rt_bytes type, id;
	ac_pid_split(record->pid, &type, &id);
	const enum ac_example_state state =
		ac_example_state(read->piece->request->feed->options.host->codec.registry, type);
	return state == AC_EXAMPLE_UNSURE || state == AC_EXAMPLE_RESERVED;
}

static rt_err feed_read_add_record(struct shard_read *read, uint64_t offset, struct rt_bytes bytes)
{
	struct sh_feed_piece *piece = read->piece;
	const struct sh_filter *filter = &piece->request->filter;
	struct ps_record record;
	RT_TRY(ps_record_begin(bytes, &record));
	if (filter->since_ms != 0) {
		RT_TRY(feed_read_note_placeholder(read, offset, bytes, record.events));
	}
	if (!sh_filter_matches(filter, &record)) {
		return RT_OK;
	}
	if (read->is_changing && feed_read_is_unsure(read, &record)) {
		return RT_E_AGAIN;
	}
	struct ac_page_row row = {
		.shard = read->shard, .offset = offset, .record = &record, .tag = filter->tag};
	if (record.kind == PS_KIND_PATCH) {
		RT_TRY(ps_record_decode(bytes, &record));
		ac_page_add_patch(&piece->page, &row);
		return RT_OK;
	}
	rt_err err = ac_page_add(&piece->page, piece->codec, &row, NULL);
	return err == RT_E_FULL ? RT_OK : err;
}

/* Adds one record to the page. Returns false to stop reading this shard for now. */
static bool feed_read_take_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct shard_read *read = arg;
	struct sh_feed_piece *piece = read->piece;
	piece->scanned++;
	piece->err = feed_read_add_record(read, offset, bytes);
	if (piece->err != RT_OK) {
		piece->err = rt_errinfo_set(&piece->info, piece->err, "shard %u: offset %llu: %s",
			read->shard, (unsigned long long)offset,
			piece->err == RT_E_AGAIN ? "a worker may be taking the type of an example"
						 : "the log record is damaged");
		return false;
	}
	piece->request->position[read->shard] = offset;
	return !has_enough(read);
}

/* Reads the next records from memory. Returns false if they are not there. */
static bool read_tail(struct shard_read *read, uint64_t upto)
{
	struct sh_feed_piece *piece = read->piece;
	struct sh_tail_view view;
	if (!sh_tails_acquire(piece->request->feed->options.tails, read->shard,
		    piece->request->position[read->shard] + 1, upto, read->stop - piece->page.size,
		    &view)) {
		return false;
	}
	for (uint32_t i = 0;
		i < view.count && feed_read_take_record(read, view.from + i, view.records[i].bytes);
		i++) {
	}
	sh_tails_release(&view);
	return true;
}

static bool feed_read_misses(
	const struct sh_filter *filter, const Troupe__Removals__Horizon *horizon)
{
	const bool matters =
		horizon->loss == TROUPE__REMOVALS__LOSS__LOSS_HISTORY     ? !filter->notices
		: horizon->loss == TROUPE__REMOVALS__LOSS__LOSS_TOMBSTONE ? filter->notices
		: horizon->loss == TROUPE__REMOVALS__LOSS__LOSS_PATCH
			? filter->changes
			: horizon->loss != TROUPE__REMOVALS__LOSS__LOSS_OWNERS;
	return matters && horizon->time_ms >= filter->since_ms &&
	       sh_filter_follows(filter, rt_bytes_str(horizon->type));
}

/* Fails the read if a sweep has removed events that the request wants. Call it after reading the
 * records from `from` on. A sweep indexes its horizons (the highest removed offsets) before it
 * removes anything, so the read was complete unless a horizon says otherwise. */
static rt_err feed_read_check_horizons(struct shard_read *read, uint64_t from)
{
	struct sh_feed_piece *piece = read->piece;
	const struct sh_filter *filter = &piece->request->filter;
	const uint32_t shard = read->shard;
	struct ps_sweep_status sweeps = {0};
	uint64_t indexed = 0;
	Troupe__Removals__Horizons *all;
	if (piece->store != NULL) {
		indexed = ps_store_index_watermark(piece->store, shard);
		sweeps = ps_sweep_status_of(piece->store, shard);
	}
	/* A read by tag or entity uses the index, and so never sees the placeholders of removed
	 * records, which name the sweep that removed them. Take that sweep from the store's sweep
	 * status instead. */
	if (filter->tag.size + filter->pid.size > 0 && from <= indexed && from < sweeps.needed &&
		sweeps.needed > sweeps.applied && sweeps.needed > read->needs) {
		read->needs = sweeps.needed;
	}
	const bool is_lost =
		sweeps.is_current && read->needs > sh_feed_committed(piece->request->feed, shard);
	if (read->needs > indexed && !is_lost) {
		return rt_errinfo_set(&piece->info, RT_E_AGAIN,
			"shard %u is catching up with a sweep on this node", shard);
	}
	if (read->needs == 0 && from > sweeps.reach) {
		return RT_OK;
	}
	RT_TRY(ac_horizons_read(piece->store, shard, &all, &piece->info));
	for (size_t i = 0; !piece->has_missed && i < all->n_horizons; i++) {
		const Troupe__Removals__Horizon *horizon = all->horizons[i];
		piece->has_missed = from <= horizon->offset && feed_read_misses(filter, horizon);
		if (piece->has_missed) {
			(void)rt_errinfo_set(&piece->info, RT_E_NOTFOUND,
				AC_MISSED_EVENTS
				": some of the type %.40s, from %u:%llu to %u:%llu",
				horizon->type, shard, (unsigned long long)from, shard,
				(unsigned long long)horizon->offset);
		}
	}
	troupe__removals__horizons__free_unpacked(all, NULL);
	return piece->has_missed ? RT_E_NOTFOUND : RT_OK;
}

/* Reads the next records from the log. Returns false if it made no progress. */
static bool feed_read_log(struct shard_read *read, uint64_t upto)
{
	struct sh_feed_piece *piece = read->piece;
	uint64_t *position = &piece->request->position[read->shard];
	const struct sh_filter *filter = &piece->request->filter;
	struct ps_walk walk = {.shard = read->shard,
		.from = *position + 1,
		.upto = upto,
		.tag = filter->tag,
		.pid = filter->pid,
		.other_tag =
			rt_bytes_str(filter->notices || filter->changes ? PS_DELETED_EVENT : ""),
		.bytes = read->stop - piece->page.size};
	rt_err err = ps_walk_run(&walk, piece->store, feed_read_take_record, read, &piece->info);
	if (piece->err == RT_OK) {
		piece->err = err;
	}
	bool moved = walk.next > *position + 1 || walk.next > walk.from;
	if (piece->err == RT_OK) {
		*position = walk.next - 1; /* The records that the walk skipped do not match. */
	}
	return moved;
}

static void read_shard(struct sh_feed_piece *piece, uint32_t shard, uint64_t upto)
{
	struct shard_read read = {.piece = piece,
		.shard = shard,
		.stop = piece->page.size + piece->request->slice,
		.is_changing =
			ac_example_is_changing(piece->request->feed->options.host->codec.registry)};
	const uint64_t from = piece->request->position[shard] + 1;
	bool moved = true;
	while (moved && piece->request->position[shard] < upto && !has_enough(&read)) {
		moved = read_tail(&read, upto) ||
			(piece->store != NULL && feed_read_log(&read, upto));
	}
	if (piece->err == RT_OK && piece->request->filter.since_ms != 0 &&
		piece->request->position[shard] >= from) {
		piece->err = feed_read_check_horizons(&read, from);
	}
}

void sh_feed_read(struct sh_feed_piece *piece)
{
	struct sh_feed_request *request = piece->request;
	uint32_t shards = request->feed->options.shard_count;
	while (piece->err == RT_OK && piece->scanned < SCAN_MAX && !ac_page_full(&piece->page)) {
		/* Relaxed order is enough: the counter only hands out each shard once. */
		uint32_t at = atomic_fetch_add_explicit(&request->cursor, 1, memory_order_relaxed);
		if (at >= shards) {
			return;
		}
		uint32_t shard = (request->first_shard + at) % shards;
		uint64_t upto = sh_feed_committed(request->feed, shard);
		if (sh_filter_has(&request->filter, shard) && upto > request->position[shard]) {
			read_shard(piece, shard, upto);
		}
	}
}
