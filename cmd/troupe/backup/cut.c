/* cut.c - extends a restore point until it includes the causes of all its records. */
#include "cmd/troupe/backup/cut.h"

#include "actors/consumer/process/job.h"
#include "cmd/troupe/backup/run_entries.h"
#include "persistence/together.h"
#include "proto/shard_offsets.h"
#include "runtime/base/assert.h"

/* The allowed clock skew. If a process manager's earlier command has a timestamp more than this
 * after that of its later command, the two were in flight concurrently. */
#define CLOCKS_DIFFER_MS 60000u

/* The state of a scan through one shard's log. */
struct walk {
	struct tr_cut *cut;
	uint64_t *wanted; /* for each shard, the offset that the cut must reach */
	bool (*see)(struct walk *walk, const struct tr_stored *stored);
	uint32_t shard, part;
	struct tr_entries entries;
	/* The first backup part with a process manager's command or a run's stored operation that
	 * is outside the cut; UINT32_MAX if none. */
	uint32_t first_part;
	rt_err err;
	struct rt_errinfo *info;
};

static uint32_t cut_shards(const struct tr_cut *cut)
{
	return cut->backup->log_count - 1;
}

static uint32_t cut_last_part(const struct tr_cut *cut)
{
	return cut->backup->part_count - 1;
}

static bool cut_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct walk *walk = arg;
	struct tr_stored stored = {.shard = walk->shard, .offset = offset, .bytes = bytes};
	walk->err = tr_stored_decode(&stored, walk->info);
	return walk->err == RT_OK && walk->see(walk, &stored);
}

static rt_err walk_run(struct walk *walk, uint32_t shard, uint64_t from, uint32_t last)
{
	const struct ps_backup_span span = {shard, last, from, &walk->part};
	walk->shard = shard;
	RT_TRY(ps_backup_read_span(walk->cut->backup, &span, cut_visit, walk, walk->info));
	return walk->err;
}

static void walk_want(struct walk *walk, uint32_t shard, uint64_t offset)
{
	walk->wanted[shard] = offset > walk->wanted[shard] ? offset : walk->wanted[shard];
}

/* ---- causes that records name ---- */

/* Extends the cut (the restored prefix of each log) to one cause of a record. Nodes do not validate
 * depends_on, so an offset that did not exist yet when the record was backed up is ignored. */
static void walk_want_cause(
	struct walk *walk, const struct tr_stored *stored, struct pr_shard_offset cause)
{
	const struct tr_cut *cut = walk->cut;
	const struct ps_backup_part *part = &cut->backup->parts[walk->part];
	part += stored->offset > part->ends[stored->shard].second_asked &&
		walk->part < cut_last_part(cut);
	if (cause.shard < cut_shards(cut) && cause.offset <= part->ends[cause.shard].offset) {
		walk_want(walk, cause.shard, cause.offset);
	}
}

/* Extends the cut to the records in depends_on, and to the previous record of a transaction. */
static void walk_want_causes(struct walk *walk, const struct tr_stored *stored)
{
	const struct ps_record *record = &stored->record;
	struct pr_shard_offsets places;
	struct ps_together together;
	if (ps_together_unpack(record->together, &together)) {
		walk_want_cause(walk, stored,
			(struct pr_shard_offset){together.cause_shard, together.cause_offset});
	}
	if (record->depends_on.size == 0 || pr_shard_offsets_parse(record->depends_on,
						    cut_shards(walk->cut), &places) != NULL) {
		return;
	}
	for (uint32_t i = 0; i < places.count; i++) {
		walk_want_cause(walk, stored, places.at[i]);
	}
}

static bool walk_see_next(struct walk *walk, const struct tr_stored *stored)
{
	struct tr_cut *cut = walk->cut;
	bool belongs = false;
	walk->err = tr_point_includes(cut->point, stored, &belongs, walk->info);
	if (walk->err != RT_OK || (!belongs && stored->offset > walk->wanted[stored->shard])) {
		return false;
	}
	cut->causes += !belongs;
	cut->ends[stored->shard] = stored->offset;
	walk_want_causes(walk, stored);
	if (cut->known == NULL || stored->offset > cut->known[stored->shard]) {
		walk->err = cut->take(cut->arg, stored, walk->info);
	}
	return walk->err == RT_OK;
}

static bool cut_lacks(const struct walk *walk)
{
	bool lacks = false;
	for (uint32_t i = 0; i < cut_shards(walk->cut); i++) {
		lacks = lacks || walk->cut->ends[i] < walk->wanted[i];
	}
	return lacks;
}

/* Extends the cut, the prefix of each log to restore, in the shards where it ends before
 * walk->wanted. If `all` is true, extends it in every shard. */
static rt_err cut_grow(struct walk *walk, bool all)
{
	const struct tr_cut *cut = walk->cut;
	walk->see = walk_see_next;
	for (uint32_t i = 0; i < cut_shards(cut); i++) {
		if (all || cut->ends[i] < walk->wanted[i]) {
			RT_TRY(walk_run(walk, i, cut->ends[i] + 1, cut_last_part(cut)));
		}
	}
	return RT_OK;
}

/* ---- process managers' commands after the cut ---- */

static void cut_find_part(struct tr_cut *cut)
{
	for (uint32_t i = 0; i < cut_shards(cut); i++) {
		while (cut->part < cut_last_part(cut) &&
			cut->backup->parts[cut->part].ends[i].second_asked < cut->ends[i]) {
			cut->part++;
		}
	}
}

static bool walk_see_later(struct walk *walk, const struct tr_stored *stored)
{
	struct tr_cut *cut = walk->cut;
	struct tr_order order;
	const bool is_order = tr_order_of(stored, &order) && order.event.shard < cut_shards(cut) &&
			      order.event.offset <= cut->ends[order.event.shard];
	tr_orders_add_runs(&cut->orders, stored);
	if (is_order) {
		tr_orders_add(&cut->orders, &order);
	}
	if ((is_order || tr_entries_see_later(&walk->entries, stored, cut->ends[stored->shard])) &&
		walk->part < walk->first_part) {
		walk->first_part = walk->part;
	}
	return true;
}

/* Extends the cut to include a process manager's command, if it was written no later than
 * before_ms, the time of a record already in the cut. The comparison allows for clock skew only if
 * the command lies within the second of the backup's three readings of its log's end (struct
 * ps_backup_end). For a later command, the backup may lack the command's own causes. */
static void walk_want_order(struct walk *walk, const struct tr_order *order, uint64_t before_ms)
{
	const struct ps_backup_part *last = &walk->cut->backup->parts[cut_last_part(walk->cut)];
	const bool sure = order->offset <= last->ends[order->shard].second_asked;
	if (order->time_ms <= before_ms + (sure ? CLOCKS_DIFFER_MS : 0)) {
		walk_want(walk, order->shard, order->offset);
	}
}

/* If the record ends a saga's run, extends the cut to include the commands that the run sent. The
 * record's depends_on is not enough: it omits the transactions and effects that a worker with an
 * older SDK has sent. */
static void walk_want_orders_of_ended(struct walk *walk, const struct tr_stored *stored)
{
	const struct tr_orders *orders = &walk->cut->orders;
	struct rt_bytes rest = stored->record.timers, packed;
	struct ac_stored_row row;
	struct ps_timer timer;
	while (ps_timers_next(&rest, &packed, &timer)) {
		if (!ac_stored_row_peek(&timer, &row) || row.name.op != AC_RUN_NO_OP) {
			continue;
		}
		const struct tr_order end = {
			.event = ac_stored_row_trigger(&row, stored->shard), .number = UINT32_MAX};
		const struct tr_order *order = tr_orders_first(orders, &end);
		const bool has_ended =
			tr_orders_precedes(orders, order, &end) &&
			ac_stored_row_unpack(&timer, &row) &&
			(row.head != NULL ? row.head->state == TROUPE__ROWS__STATE__STATE_ENDED
					  : stored->record.needs_sweep == 0);
		for (; has_ended && tr_orders_precedes(orders, order, &end); order++) {
			walk_want_order(walk, order, stored->record.time_ms);
		}
		ac_stored_row_done(&row);
	}
}

static bool walk_see_sibling(struct walk *walk, const struct tr_stored *stored)
{
	const struct tr_cut *cut = walk->cut;
	struct tr_order order;
	if (stored->offset > cut->ends[stored->shard]) {
		return false;
	}
	walk_want_orders_of_ended(walk, stored);
	tr_entries_see_command(&walk->entries, stored);
	if (!tr_order_of(stored, &order) || order.number == 0) {
		return true;
	}
	for (const struct tr_order *other = tr_orders_first(&cut->orders, &order);
		tr_orders_precedes(&cut->orders, other, &order); other++) {
		walk_want_order(walk, other, order.time_ms);
	}
	return true;
}

static bool walk_see_earlier(struct walk *walk, const struct tr_stored *stored)
{
	if (stored->offset > walk->cut->ends[stored->shard]) {
		return false;
	}
	tr_entries_see_earlier(&walk->entries, stored);
	return true;
}

static rt_err cut_see_orders(struct walk *walk)
{
	struct tr_cut *cut = walk->cut;
	cut_find_part(cut);
	cut->orders.count = 0;
	walk->first_part = UINT32_MAX;
	walk->see = walk_see_later;
	for (uint32_t i = 0; i < cut_shards(cut); i++) {
		RT_TRY(walk_run(walk, i, cut->ends[i] + 1, cut->part));
	}
	tr_orders_sort(&cut->orders);
	const uint32_t first = walk->first_part;
	walk->see = walk_see_sibling;
	for (uint32_t i = 0; first != UINT32_MAX && i < cut_shards(cut); i++) {
		uint64_t before =
			first > 0 ? cut->backup->parts[first - 1].ends[i].second_asked : 0;
		RT_TRY(walk_run(walk, i, before + 1, cut->part));
	}
	walk->see = walk_see_earlier;
	for (uint32_t i = 0; i < cut_shards(cut); i++) {
		const uint64_t from = tr_entries_first_trigger(&walk->entries, i);
		RT_TRY(from != 0 ? walk_run(walk, i, from, cut->part) : RT_OK);
	}
	return RT_OK;
}

/* Skips the known records whose causes the restore point includes anyway. The causes of a part's
 * first round lie within the first round of the next part (struct ps_backup_end). */
static void cut_skip_known(struct tr_cut *cut)
{
	const struct ps_backup_part *parts = cut->backup->parts, *next = parts + cut_last_part(cut);
	for (uint32_t i = 0; i < cut_shards(cut); i++) {
		while (next > parts && next->ends[i].first_asked > cut->point->least[i]) {
			next--;
		}
	}
	for (uint32_t i = 0; next > parts && i < cut_shards(cut); i++) {
		const uint64_t settled = next[-1].ends[i].first_asked;
		cut->ends[i] = settled < cut->known[i] ? settled : cut->known[i];
	}
}

rt_err tr_cut_make(struct tr_cut *cut, struct rt_errinfo *info)
{
	struct walk walk = {.cut = cut,
		.wanted = RT_MUST(calloc(cut_shards(cut), sizeof(*walk.wanted))),
		.info = info};
	rt_err err = RT_OK;
	cut->ends = RT_MUST(calloc(cut_shards(cut), sizeof(*cut->ends)));
	cut->orders = (struct tr_orders){.ends = cut->ends, .shard_count = cut_shards(cut)};
	if (cut->known != NULL) {
		cut_skip_known(cut);
	}
	for (bool first = true; err == RT_OK && (first || cut_lacks(&walk)); first = false) {
		err = cut_grow(&walk, first);
		err = err == RT_OK && !cut_lacks(&walk) ? cut_see_orders(&walk) : err;
		tr_entries_finish(&walk.entries, walk.wanted);
	}
	free(walk.wanted);
	return err;
}

void tr_cut_done(struct tr_cut *cut)
{
	free(cut->ends);
	tr_orders_done(&cut->orders);
}
