/* sweep_apply.c - finds a shard's next sweep, and passes the affected records to the store. */
#include "persistence/sweep/sweep_apply.h"

#include <inttypes.h>
#include <stdio.h>

#include "runtime/base/hash.h"

struct ps_sweep_status ps_sweep_status_of(const struct ps_store *store, uint32_t shard)
{
	RT_ASSERT(shard < store->log_count);
	const struct ps_sweep_state *state = &store->shards[shard].sweep;
	/* Read `applied` before `residue`, which says that files still hold removed data. They are
	 * written in the opposite order, so a sweep never appears both applied and purged too
	 * early. */
	const uint64_t applied = state->applied;
	return (struct ps_sweep_status){state->newest, applied, state->needed, state->patched,
		state->residue != 0, state->reach, state->is_current};
}

void ps_sweep_set_current(struct ps_store *store, uint32_t shard, bool is_current)
{
	struct ps_sweep_state *state = &store->shards[shard].sweep;
	if (atomic_load_explicit(&state->is_current, memory_order_relaxed) != is_current) {
		state->is_current = is_current;
	}
	/* If an index rebuild could not read the log, it had to guess the offset of the sweep in
	 * progress. Once the log is indexed up to the guess, replace the guess with the offset of
	 * the newest sweep (`newest`), if that is lower. */
	uint64_t begun = state->guessed, needed = begun;
	if (begun != 0 && store->shards[shard].watermark >= begun) {
		const uint64_t meant = state->newest < begun ? state->newest : begun;
		(void)atomic_compare_exchange_strong(&state->begun, &begun, meant);
		(void)atomic_compare_exchange_strong(&state->needed, &needed, meant);
		state->guessed = 0;
		state->unsaved = true;
	}
}

struct rt_bytes ps_patch_tag(char out[PS_PATCH_TAG_BYTES], uint64_t hash)
{
	snprintf(out, PS_PATCH_TAG_BYTES, "%s%016" PRIx64, PS_PATCH_TAG, hash);
	return rt_bytes_str(out);
}

/* A patch (an edit of stored events) is also indexed under the tag of deletions, so a feed that
 * follows a tag finds edits and deletions in the same way. */
void ps_sweep_tags_of(const struct ps_record *record, struct ps_sweep_tags *out)
{
	out->count = 0;
	if (ps_record_is_sweep(record)) {
		out->at[out->count++] = rt_bytes_str(PS_SWEEP_TAG);
	} else if (record->kind == PS_KIND_PATCH) {
		out->at[out->count++] = rt_bytes_str(PS_PATCH_TAG);
		out->at[out->count++] = rt_bytes_str(PS_DELETED_EVENT);
		out->at[out->count++] =
			ps_patch_tag(out->own, rt_hash(record->pid.data, record->pid.size));
	}
}

bool ps_sweep_is_due(const struct ps_store *store, uint32_t shard)
{
	const struct ps_sweep_status status = ps_sweep_status_of(store, shard);
	return status.applied < status.newest &&
	       status.newest <= ps_store_index_watermark(store, shard);
}

/* ---- the next sweep ---- */

static rt_err sweep_list(
	struct ps_sweep_run *run, uint64_t from, uint64_t upto, struct ps_offsets *out)
{
	*out = (struct ps_offsets){.max = SIZE_MAX};
	return ps_store_tagged(
		run->store, run->shard, rt_bytes_str(PS_SWEEP_TAG), from, upto, out, &run->info);
}

/* Finds the next sweep to apply. Sets run->sweep, and *out_first to its first record's offset. */
static rt_err sweep_find_end(struct ps_sweep_run *run, uint64_t *out_first)
{
	const struct ps_sweep_status status = ps_sweep_status_of(run->store, run->shard);
	struct ps_offsets found;
	RT_TRY(sweep_list(run, status.applied + 1, status.newest, &found));
	rt_err err = RT_OK;
	run->sweep = *out_first = status.newest;
	for (size_t i = 0; err == RT_OK && i < found.count; i++) {
		struct ps_sweep_record record = {.offset = found.at[i]};
		err = ps_sweep_record_read(run->store, run->shard, &record, &run->info);
		ps_sweep_range_done(&record.range);
		if (err == RT_OK && record.kind == PS_KIND_SWEEP_END) {
			run->sweep = record.offset;
			*out_first = record.first;
			break;
		}
	}
	free(found.at);
	return err;
}

static rt_err sweep_add_part(struct ps_sweep_run *run, uint64_t offset)
{
	struct ps_sweep_record record = {.offset = offset};
	RT_TRY(ps_sweep_record_read(run->store, run->shard, &record, &run->info));
	const struct ps_sweep_part part = {offset, record.range.from, record.range.upto};
	ps_sweep_range_done(&record.range);
	if (record.kind != PS_KIND_SWEEP_RANGE) {
		return RT_OK;
	}
	if (part.from <= run->reach) {
		return rt_errinfo_set(&run->info, RT_E_CORRUPT,
			"shard %u offset %" PRIu64 ": the ranges of a sweep overlap", run->shard,
			offset);
	}
	RT_ARRAY_GROW(run->parts, run->cap, run->count + 1);
	run->parts[run->count++] = part;
	run->reach = part.upto;
	return RT_OK;
}

static rt_err sweep_read_patches(struct ps_sweep_run *run)
{
	struct ps_offsets found = {.max = SIZE_MAX};
	RT_TRY(ps_store_tagged(run->store, run->shard, rt_bytes_str(PS_PATCH_TAG),
		ps_sweep_status_of(run->store, run->shard).applied + 1, run->sweep, &found,
		&run->info));
	const rt_err err =
		ps_patches_read(&run->patches, run->store, run->shard, &found, &run->info);
	const uint64_t last = ps_patches_last_below(&run->patches, run->sweep);
	free(found.at);
	run->reach = last > run->reach ? last : run->reach;
	run->below = run->reach + 1;
	return err;
}

/* Returns the highest offset that the sweep has yet to process, or 0 if it is finished. */
static uint64_t sweep_newest_left(struct ps_sweep_run *run)
{
	const uint64_t patched = ps_patches_last_below(&run->patches, run->below);
	const uint64_t described = run->count > 0 ? run->parts[run->count - 1].upto : 0;
	return patched > described ? patched : described;
}

static rt_err sweep_begin(struct ps_sweep_run *run)
{
	uint64_t first;
	struct ps_offsets found;
	run->wipes = run->store->shards[run->shard].wipes;
	run->replacements = run->store->shards[run->shard].replacements;
	if (!ps_sweep_is_due(run->store, run->shard)) {
		return RT_E_FENCED;
	}
	RT_TRY(sweep_find_end(run, &first));
	RT_TRY(sweep_list(run, first, run->sweep, &found));
	rt_err err = RT_OK;
	for (size_t i = 0; err == RT_OK && i < found.count; i++) {
		err = sweep_add_part(run, found.at[i]);
	}
	free(found.at);
	RT_TRY(err);
	RT_TRY(sweep_read_patches(run));
	return ps_sweep_rows_begin(run);
}

/* ---- one window ---- */

struct sweep_pass {
	struct ps_sweep_run *run;
	struct ps_sweep_window *window;
	struct ps_sweep_record part;
	const struct ps_sweep_range *range; /* NULL for offsets that no range of the sweep covers */
	struct pr_buffer replacement;
	rt_err err;
};

static rt_err sweep_edit_record(struct sweep_pass *pass, struct ps_sweep_edit *edit)
{
	struct ps_sweep_run *run = pass->run;
	ps_sweep_edit_judge(edit);
	run->examined++;
	run->removed += edit->effect == PS_SWEEP_REMOVES;
	if (edit->effect == PS_SWEEP_KEEPS) {
		return RT_OK;
	}
	pass->replacement.size = 0;
	if (edit->effect != PS_SWEEP_REMOVES) {
		ps_sweep_rewrite(edit, ps_sweep_state_source(&run->store->shards[run->shard].sweep),
			&pass->replacement);
	}
	return ps_sweep_window_edit(
		pass->window, edit, rt_bytes_of(pass->replacement.data, pass->replacement.size));
}

static rt_err sweep_take_record(struct sweep_pass *pass, uint64_t offset, struct rt_bytes bytes)
{
	struct ps_sweep_run *run = pass->run;
	struct ps_sweep_edit edit = {.offset = offset, .range = pass->range};
	struct rt_bytes patched;
	if (ps_record_decode(bytes, &edit.record) != RT_OK) {
		return rt_errinfo_set(&run->info, RT_E_CORRUPT,
			"shard %u offset %" PRIu64 ": the log record is damaged", run->shard,
			offset);
	}
	RT_TRY(ps_patches_apply(&run->patches, offset, bytes, &patched, &run->info));
	edit.patched = patched.size > 0;
	edit.bytes = edit.patched ? patched : bytes;
	const rt_err err = sweep_edit_record(pass, &edit);
	rt_bytes_free(patched);
	return err;
}

/* Applies the patches (edits of stored events) to the records from..upto. No range of the sweep
 * covers these records, so nothing else changes in them. */
static rt_err sweep_apply_patches(struct sweep_pass *pass, uint64_t from, uint64_t upto)
{
	struct ps_sweep_run *run = pass->run;
	pass->range = NULL;
	for (uint64_t at = from - 1; (at = ps_patches_first_above(&run->patches, at)) <= upto;) {
		struct rt_bytes bytes;
		RT_TRY(ps_store_get(run->store, run->shard, at, &bytes, &run->info));
		const rt_err err = sweep_take_record(pass, at, bytes);
		rt_bytes_free(bytes);
		RT_TRY(err);
	}
	return RT_OK;
}

static bool sweep_visit_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct sweep_pass *pass = arg;
	pass->err = sweep_take_record(pass, offset, bytes);
	return pass->err == RT_OK;
}

static rt_err sweep_apply_part(
	struct sweep_pass *pass, const struct ps_sweep_part *part, uint64_t window_from)
{
	struct ps_sweep_run *run = pass->run;
	const struct ps_span span = {.shard = run->shard,
		.from = part->from > window_from ? part->from : window_from,
		.upto = part->upto,
		.bytes = SIZE_MAX,
		.gaps = PS_GAPS_NONE};
	pass->part.offset = part->offset;
	pass->range = &pass->part.range;
	RT_TRY(ps_sweep_record_read(run->store, run->shard, &pass->part, &run->info));
	const rt_err err =
		ps_store_read_span(run->store, &span, sweep_visit_record, pass, &run->info);
	ps_sweep_range_done(&pass->part.range);
	return err != RT_OK ? err : pass->err;
}

static rt_err sweep_apply_window(struct ps_sweep_run *run)
{
	struct sweep_pass pass = {.run = run, .replacement.limit = SIZE_MAX};
	const uint64_t upto = sweep_newest_left(run);
	RT_TRY(ps_sweep_window_open(run, upto, &run->below, &pass.window));
	size_t first = run->count;
	while (first > 0 && run->parts[first - 1].upto >= run->below) {
		first--;
	}
	rt_err err = RT_OK;
	uint64_t next = run->below;
	for (size_t i = first; err == RT_OK && i < run->count; next = run->parts[i++].upto + 1) {
		err = sweep_apply_patches(&pass, next, run->parts[i].from - 1);
		err = err == RT_OK ? sweep_apply_part(&pass, &run->parts[i], run->below) : err;
	}
	err = err == RT_OK ? sweep_apply_patches(&pass, next, upto) : err;
	pr_buffer_clear(&pass.replacement);
	if (first < run->count) {
		run->parts[first].upto = run->below - 1;
		run->count = first + (run->parts[first].from < run->below);
	}
	return ps_sweep_window_close(pass.window, err);
}

rt_err ps_sweep_step(struct ps_sweep_run *run)
{
	const bool ends = run->sweep != 0 && sweep_newest_left(run) == 0;
	rt_err err = run->sweep == 0 ? sweep_begin(run)
		     : ends          ? ps_sweep_rows_end(run)
				     : sweep_apply_window(run);
	if (run->wipes != run->store->shards[run->shard].wipes) {
		/* The log was wiped meanwhile, so any other result is about data that is gone. */
		err = RT_E_FENCED;
	}
	if (err == RT_OK && !ends) {
		return RT_E_AGAIN;
	}
	ps_sweep_run_done(run);
	return err == RT_E_AGAIN ? RT_E_IO : err;
}

void ps_sweep_run_done(struct ps_sweep_run *run)
{
	free(run->parts);
	ps_patches_done(&run->patches);
	*run = (struct ps_sweep_run){.store = run->store, .shard = run->shard, .info = run->info};
}
