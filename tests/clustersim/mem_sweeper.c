/* mem_sweeper.c - applies sweeps in virtual time, with the product's steps (sweep_apply.h) and small
 * windows. Each step is durable at once. */
#include <stdlib.h>

#include "persistence/sweep/sweep_apply.h"
#include "tests/clustersim/mem_inside.h"

#define WINDOW_MAX 200u /* offsets */
#define RETRY_US   100000u

struct ps_sweep_window {
	struct ps_sweep_run *run;
	struct mem_edit {
		uint64_t offset;
		struct mem_record *record;
	} *edits;
	size_t count, cap;
};

static void sweeper_save(struct mem_store *store, uint32_t shard)
{
	const struct ps_sweep_state *state = &store->base.shards[shard].sweep;
	struct mem_swept *saved = &store->disk->image.swept[shard];
	saved->newest = state->newest;
	saved->applied = state->applied;
	saved->needed = state->needed;
	saved->begun = state->begun;
	saved->reach = state->reach;
	saved->patched = state->patched;
}

void mem_sweeper_load(struct mem_store *store, uint32_t shard)
{
	struct ps_shard *at = &store->base.shards[shard];
	const struct mem_swept *saved = &store->disk->image.swept[shard];
	at->sweep.newest = saved->newest;
	at->sweep.applied = saved->applied;
	at->sweep.needed = saved->needed;
	at->sweep.begun = saved->begun;
	at->sweep.reach = saved->reach;
	at->sweep.patched = saved->patched;
	for (uint64_t offset = at->first; offset <= at->watermark; offset++) {
		const struct mem_record *record = mem_log_at(&store->logs[shard], offset);
		if (!record->swept) {
			ps_sweep_state_note(&at->sweep, offset, &record->head);
		}
	}
}

void mem_swept_done(struct mem_swept *swept)
{
	mem_timers_done(&swept->timers);
	mem_log_done(&swept->replaced);
	*swept = (struct mem_swept){0};
}

static struct mem_record *sweeper_placeholder(const struct ps_sweep_run *run, uint64_t term)
{
	uint8_t bytes[32];
	const struct ps_record head = {.term = term,
		.kind = PS_KIND_REMOVED,
		.needs_sweep = ps_sweep_state_source(&run->store->shards[run->shard].sweep)};
	struct mem_record *record = mem_record_new(
		rt_bytes_of(bytes, (size_t)(ps_record_encode(bytes, &head, NULL) - bytes)));
	record->missing = true;
	return record;
}

/* Takes the caller's reference. Rows of timers may still point into the old record. */
static void sweeper_replace(
	const struct ps_sweep_run *run, uint64_t offset, struct mem_record *record)
{
	struct mem_store *store = mem_store_of(run->store);
	struct mem_log *logs[] = {&store->logs[run->shard], &store->disk->image.logs[run->shard]};
	record->committed = record->swept = true;
	record->unindexed = mem_log_at(logs[0], offset)->unindexed;
	mem_log_push(&store->disk->image.swept[run->shard].replaced, mem_log_at(logs[0], offset));
	for (size_t i = 0; i < 2; i++) {
		RT_ASSERT(mem_log_at(logs[i], offset) != NULL);
		mem_record_drop(mem_log_at(logs[i], offset));
		logs[i]->items[offset - logs[i]->first] = record;
	}
	record->refs++;
}

static rt_err sweeper_check(const struct ps_sweep_run *run)
{
	return run->wipes != run->store->shards[run->shard].wipes ? RT_E_FENCED : RT_OK;
}

/* ---- the store's side of sweep_apply.h ---- */

rt_err ps_sweep_rows_begin(struct ps_sweep_run *run)
{
	struct mem_store *store = mem_store_of(run->store);
	struct ps_shard *at = &run->store->shards[run->shard];
	at->sweep.begun = run->sweep;
	at->sweep.reach = run->reach > at->sweep.reach ? run->reach : at->sweep.reach;
	sweeper_save(store, run->shard);
	mem_forget_marks(store, run->shard);
	store->disk->image.watermarks[run->shard] = at->watermark;
	mem_timers_save(store, run->shard);
	for (uint64_t offset = at->first; offset <= at->sweep.reach; offset++) {
		const struct mem_record *record = mem_log_at(&store->logs[run->shard], offset);
		if (record->missing) {
			sweeper_replace(run, offset, sweeper_placeholder(run, record->head.term));
		}
	}
	return RT_OK;
}

rt_err ps_sweep_rows_end(struct ps_sweep_run *run)
{
	RT_TRY(sweeper_check(run));
	run->store->shards[run->shard].sweep.applied = run->sweep;
	sweeper_save(mem_store_of(run->store), run->shard);
	return RT_OK;
}

rt_err ps_sweep_window_open(
	struct ps_sweep_run *run, uint64_t upto, uint64_t *out_from, struct ps_sweep_window **out)
{
	struct mem_disk *disk = mem_store_of(run->store)->disk;
	const uint64_t size = 1 + mem_below(disk, WINDOW_MAX);
	RT_TRY(sweeper_check(run));
	if (disk->space_low) {
		return RT_E_NOSPACE;
	}
	*out_from = upto > size ? upto - size + 1 : 1;
	*out = RT_MUST(calloc(1, sizeof(**out)));
	(*out)->run = run;
	return RT_OK;
}

static void sweeper_drop_snapshot(
	struct mem_snapshots *list, uint32_t shard, const struct ps_sweep_edit *edit)
{
	const struct ps_record *head = &edit->record;
	const struct mem_snapshot *found = mem_snapshots_get(list, shard, head->pid,
		edit->patched ? UINT64_MAX : head->first_seq + head->event_count - 1, UINT64_MAX);
	if (found != NULL) {
		mem_snapshots_remove(list, (uint32_t)(found - list->items));
	}
}

/* As the real store does, it drops the entity's index rows up to this record at once. */
static void sweeper_forget_events(const struct ps_sweep_run *run, const struct ps_sweep_edit *edit)
{
	struct mem_store *store = mem_store_of(run->store);
	const struct mem_log *log = &store->logs[run->shard];
	mem_caches_drop(store, run->shard);
	for (uint64_t offset = log->first; offset <= edit->offset; offset++) {
		struct mem_record *record = mem_log_at(log, offset);
		record->unindexed =
			record->unindexed || rt_bytes_equal(record->head.pid, edit->record.pid);
	}
}

rt_err ps_sweep_window_edit(struct ps_sweep_window *window, const struct ps_sweep_edit *edit,
	struct rt_bytes replacement)
{
	const struct ps_sweep_run *run = window->run;
	struct rt_bytes rest = edit->record.timers, packed;
	struct ps_timer timer;
	for (uint32_t i = 0; edit->range != NULL && ps_timers_next(&rest, &packed, &timer); i++) {
		const uint64_t ticket = ps_ticket(edit->offset, i);
		if (timer.due_ms != 0 && !ps_sweep_range_has_timer(edit->range, ticket)) {
			mem_timers_end(mem_store_of(run->store), run->shard, ticket);
		}
	}
	const bool loses_events = edit->effect != PS_SWEEP_CLEARS && edit->record.event_count > 0;
	if (loses_events) {
		sweeper_forget_events(run, edit);
	}
	if (loses_events || edit->patched) {
		struct mem_store *store = mem_store_of(run->store);
		sweeper_drop_snapshot(&store->snapshots, run->shard, edit);
		sweeper_drop_snapshot(&store->disk->image.snapshots, run->shard, edit);
	}
	RT_ARRAY_GROW(window->edits, window->cap, window->count + 1);
	window->edits[window->count++] = (struct mem_edit){edit->offset,
		edit->effect == PS_SWEEP_REMOVES ? sweeper_placeholder(run, edit->record.term)
						 : mem_record_new(replacement)};
	return RT_OK;
}

/* Now and then only the derived rows change, as when the real store fails before the log does. */
rt_err ps_sweep_window_close(struct ps_sweep_window *window, rt_err err)
{
	struct mem_disk *disk = mem_store_of(window->run->store)->disk;
	err = err == RT_OK && window->count > 0 && mem_chance(disk, 2) ? RT_E_NOSPACE : err;
	for (struct mem_edit *edit = window->edits; edit < window->edits + window->count; edit++) {
		if (err == RT_OK) {
			sweeper_replace(window->run, edit->offset, edit->record);
		} else {
			mem_record_drop(edit->record);
		}
	}
	free(window->edits);
	free(window);
	return err;
}

/* ---- the thread ---- */

static uint32_t sweeper_next_shard(const struct mem_store *store)
{
	uint32_t shard = 0;
	while (shard < store->base.log_count && !ps_sweep_is_due(&store->base, shard)) {
		shard++;
	}
	return shard;
}

void mem_sweeper_wake(struct mem_store *store)
{
	if (!store->sweeper_is_due && !store->crashed && !store->base.failed &&
		(store->sweep.sweep != 0 || sweeper_next_shard(store) < store->base.log_count)) {
		store->sweeper_is_due = true;
		mem_at(store,
			mem_now_us(store->disk) + 1 +
				mem_below(store->disk,
					store->disk->options.shape->sweep_step_max + 1),
			MEM_EV_SWEEP, NULL);
	}
}

void mem_sweeper_run(struct mem_store *store)
{
	struct ps_sweep_run *run = &store->sweep;
	store->sweeper_is_due = false;
	if (run->sweep == 0) {
		*run = (struct ps_sweep_run){
			.store = &store->base, .shard = sweeper_next_shard(store)};
	}
	if (run->shard < store->base.log_count && !store->base.failed) {
		const rt_err err = ps_sweep_step(run);
		if (err == RT_E_CORRUPT || err == RT_E_IO) {
			RT_ASSERT(ps_health_failed_reads(&store->base) > 0);
			ps_sweep_run_done(run);
			run->sweep = 0;
			store->sweeper_is_due = true;
			mem_at(store, mem_now_us(store->disk) + RETRY_US, MEM_EV_SWEEP, NULL);
			return;
		}
		RT_ASSERT(err == RT_OK || err == RT_E_AGAIN || err == RT_E_FENCED ||
			  err == RT_E_NOSPACE);
	}
	mem_sweeper_wake(store);
}
