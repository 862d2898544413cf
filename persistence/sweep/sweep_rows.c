/*
 * sweep_rows.c - removes and rewrites the RocksDB rows of swept records.
 *
 * A sweep is applied to one range of offsets (a window) at a time. The rows derived from a record,
 * such as its index rows, can only be found through that record. So for each window it first
 * deletes the derived rows and flushes the deletions, and then changes the log with one ingested
 * file.
 */
#include "persistence/sweep/sweep_rows.h"

#include <stdio.h>

#include "persistence/cache/file.h"
#include "persistence/index/chunk.h"
#include "persistence/index/timer_key.h"
#include "persistence/log/merge.h"
#include "persistence/pid_table.h"
#include "persistence/sweep/sweep_apply.h"
#include "persistence/sweep/sweep_entities.h"
#include "persistence/table.h"
#include "runtime/base/hash.h"

#define STATE_NUMBERS    8u
#define STATE_LEAST      6u /* a stored ps_sweep_state has at least this many 8-byte fields */
#define WINDOW_OFFSETS   (1u << 20)
/* most bytes of table files to rewrite for one window (a range of offsets that is swept at once) */
#define WINDOW_BYTES     (128u << 20)
#define ENTITIES_BYTES   (8u << 20)
/* most entities whose index rows are edited in one batch, during which the indexer waits */
#define ENTITIES_AT_ONCE 128u
/* The packed lists of command ids (id_list.h) still hold the ids of removed records. They are
 * dropped when more than 1 in ID_LISTS_SHARE records has been removed, by one sweep or by all
 * sweeps since the lists were last dropped. */
#define ID_LISTS_SHARE   8u

struct ps_sweep_window {
	struct ps_sweep_run *run;
	uint64_t from, upto;
	struct ps_table log;
	rocksdb_writebatch_t *batch; /* changes to derived rows */
	struct ps_pid_table entities;
	uint64_t residue;
	bool edited;
};

/* ---- the state ---- */

static struct rt_bytes sweep_state_key(uint8_t out[PS_KEY_WATERMARK + 1], uint32_t shard)
{
	const struct rt_bytes key = ps_key_watermark(out, shard, true);
	out[PS_KEY_WATERMARK] = 2;
	return key;
}

static _Atomic uint64_t *sweep_state_number(struct ps_sweep_state *state, size_t index)
{
	_Atomic uint64_t *const numbers[STATE_NUMBERS] = {&state->newest, &state->applied,
		&state->needed, &state->begun, &state->reach, &state->residue, &state->patched,
		&state->guessed};
	return numbers[index];
}

rt_err ps_sweep_rows_load(struct ps_store *store, uint32_t shard, struct rt_errinfo *info)
{
	uint8_t bytes[PS_KEY_WATERMARK + 1];
	const struct rt_bytes key = sweep_state_key(bytes, shard);
	char *message = NULL;
	size_t size = 0;
	char *row = rocksdb_get_cf(store->rocks.db, store->rocks.point,
		store->rocks.family[PS_INDEX], (const char *)key.data, key.size, &size, &message);
	if (message != NULL) {
		return ps_db_read_error(
			store, PS_NO_SHARD, message, info, "read the state of sweeps");
	}
	const bool good = row == NULL || size >= STATE_LEAST * 8;
	for (size_t i = 0; good && row != NULL && i < size / 8 && i < STATE_NUMBERS; i++) {
		*sweep_state_number(&store->shards[shard].sweep, i) =
			ps_get_u64((const uint8_t *)row + 8 * i);
	}
	rocksdb_free(row);
	return good ? RT_OK
		    : rt_errinfo_set(info, RT_E_CORRUPT,
			      "%s: shard %u: the stored state of sweeps is damaged", store->db_dir,
			      shard);
}

rt_err ps_sweep_rows_save(struct ps_store *store, uint32_t shard, struct rt_errinfo *info)
{
	struct ps_sweep_state *state = &store->shards[shard].sweep;
	uint8_t key[PS_KEY_WATERMARK + 1], value[STATE_NUMBERS * 8];
	state->unsaved = false;
	for (size_t i = 0; i < STATE_NUMBERS; i++) {
		ps_put_u64(value + 8 * i, *sweep_state_number(state, i));
	}
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	ps_batch_put(store, batch, PS_INDEX,
		&(struct ps_meta_row){
			sweep_state_key(key, shard), rt_bytes_of(value, sizeof(value))});
	const rt_err err = ps_db_write(store, batch, info);
	rocksdb_writebatch_destroy(batch);
	return err;
}

/* Takes the lock `indexing`, which keeps the indexer out. Returns an error instead if the log was
 * wiped or repaired since the sweep began, or if the store has failed. */
static rt_err sweep_lock(struct ps_sweep_run *run)
{
	uv_mutex_lock(&run->store->indexing);
	const struct ps_shard *at = &run->store->shards[run->shard];
	const rt_err err = at->wipes == run->wipes && at->replacements == run->replacements
				   ? ps_db_writable(run->store, &run->info)
				   : RT_E_FENCED;
	if (err != RT_OK) {
		uv_mutex_unlock(&run->store->indexing);
	}
	return err;
}

static rt_err sweep_unlock(struct ps_sweep_run *run, rt_err err)
{
	uv_mutex_unlock(&run->store->indexing);
	return err;
}

/* Saves the index watermark along with the sweep's state. Otherwise, after a crash, the indexer
 * would read records that set timers, but miss the removed records that ended them. */
rt_err ps_sweep_rows_begin(struct ps_sweep_run *run)
{
	struct ps_sweep_state *state = &run->store->shards[run->shard].sweep;
	RT_TRY(ps_store_allow_gaps(run->store, &run->info));
	RT_TRY(sweep_lock(run));
	state->begun = run->sweep;
	state->reach = run->reach > state->reach ? run->reach : state->reach;
	RT_TRY(sweep_unlock(run, ps_sweep_rows_save(run->store, run->shard, &run->info)));
	return ps_chunk_save(run->store, true, &run->info);
}

/* Drops the packed lists of command ids (id_list.h), which only speed up a start. The next start
 * then reads the remaining ids from their own rows. */
static rt_err sweep_drop_id_lists(struct ps_sweep_run *run)
{
	uint8_t low[PS_KEY_ID_LIST], high[PS_KEY_ID_LIST];
	return ps_iter_delete_range(run->store, PS_DEDUPE, ps_key_id_list(low, run->shard, 0),
		ps_key_id_list(high, run->shard, run->reach + 1), &run->info);
}

rt_err ps_sweep_rows_end(struct ps_sweep_run *run)
{
	struct ps_sweep_state *state = &run->store->shards[run->shard].sweep;
	/* Compact again, in case a crash came after rewritten records were ingested but before the
	 * compaction that drops their old bytes. */
	ps_merge_down(run->store, &(struct ps_log_file){run->shard, 1, run->reach, 0});
	RT_TRY(ps_db_check_background(run->store, &run->info));
	RT_TRY(sweep_lock(run));
	rt_err err = RT_OK;
	const uint64_t removed = run->removed > state->stale_ids ? run->removed : state->stale_ids;
	if ((state->residue & PS_RESIDUE_EVENTS) != 0 && removed * ID_LISTS_SHARE > run->examined) {
		run->store->dedupe_is_stale = true;
		state->stale_ids = 0;
		err = sweep_drop_id_lists(run);
	}
	state->applied = run->sweep;
	RT_TRY(sweep_unlock(
		run, err != RT_OK ? err : ps_sweep_rows_save(run->store, run->shard, &run->info)));
	return ps_db_flush(run->store, PS_INDEX, &run->info);
}

/* ---- derived rows ---- */

static rt_err window_write_batch(struct ps_sweep_window *window)
{
	struct ps_sweep_run *run = window->run;
	RT_TRY(sweep_lock(run));
	return sweep_unlock(run, ps_db_write(run->store, window->batch, &run->info));
}

static void window_delete(
	struct ps_sweep_window *window, enum ps_family family, struct rt_bytes key)
{
	rocksdb_writebatch_delete_cf(window->batch, window->run->store->rocks.family[family],
		(const char *)key.data, key.size);
}

static void window_delete_tag(struct ps_sweep_window *window, struct rt_bytes tag, uint64_t offset)
{
	uint8_t key[PS_KEY_NAMED];
	window_delete(window, PS_TAGS,
		rt_bytes_of(key, ps_key_named(key, window->run->shard, tag, offset)));
}

/* Deletes the rows of the named timer if it still has this ticket (ps_ticket), the id of one
 * setting of a timer. A timer that was set again has another ticket, and stays. A swept record's
 * timer still has rows if its entity was deleted, or if the log is a copy that lacks the record
 * which ended the timer. */
static rt_err window_end_timer(
	struct ps_sweep_window *window, struct rt_bytes name, uint64_t ticket)
{
	struct ps_sweep_run *run = window->run;
	const struct ps_rocks *rocks = &run->store->rocks;
	char *message = NULL;
	size_t size = 0;
	RT_TRY(sweep_lock(run));
	char *due = rocksdb_get_cf(rocks->db, rocks->point, rocks->family[PS_TIMERS],
		(const char *)name.data, name.size, &size, &message);
	rt_err err = message == NULL ? RT_OK
				     : ps_db_read_error(run->store, run->shard, message, &run->info,
					       "read timer");
	if (due != NULL && size >= 8 && ps_get_u64((const uint8_t *)due + size - 8) == ticket) {
		window_delete(window, PS_TIMERS, rt_bytes_of(due, size));
		window_delete(window, PS_TIMERS, name);
		err = ps_db_write(run->store, window->batch, &run->info);
	}
	rocksdb_free(due);
	return sweep_unlock(run, err);
}

static rt_err window_end_timers(struct ps_sweep_window *window, const struct ps_sweep_edit *edit)
{
	struct rt_bytes rest = edit->record.timers, packed;
	struct ps_timer timer;
	for (uint32_t i = 0; edit->range != NULL && ps_timers_next(&rest, &packed, &timer); i++) {
		const uint64_t ticket = ps_ticket(edit->offset, i);
		uint8_t key[PS_KEY_TIMER];
		if (timer.due_ms != 0 && !ps_sweep_range_has_timer(edit->range, ticket)) {
			RT_TRY(window_end_timer(window,
				ps_key_timer_named(key, window->run->shard,
					timer.pid.size > 0 ? timer.pid : edit->record.pid,
					timer.name),
				ticket));
		}
	}
	return RT_OK;
}

static rt_err window_trim_entities(struct ps_sweep_window *window)
{
	struct ps_sweep_run *run = window->run;
	size_t cursor = 0;
	const struct ps_sweep_entity *entity = ps_pid_table_next(&window->entities, &cursor);
	while (entity != NULL) {
		rt_err err = RT_OK;
		RT_TRY(sweep_lock(run));
		for (uint32_t i = 0; err == RT_OK && entity != NULL && i < ENTITIES_AT_ONCE; i++) {
			err = ps_sweep_entity_trim(
				run->store, run->shard, entity, window->batch, &run->info);
			entity = ps_pid_table_next(&window->entities, &cursor);
		}
		RT_TRY(sweep_unlock(run,
			err != RT_OK ? err : ps_db_write(run->store, window->batch, &run->info)));
	}
	ps_pid_table_clear(&window->entities);
	return RT_OK;
}

static bool window_events_have_tag(struct rt_bytes events, struct rt_bytes tag)
{
	bool found = false;
	for (struct ps_event event; !found && ps_record_next_event(&events, &event);) {
		found = ps_event_has_tag(&event, tag);
	}
	return found;
}

/* Deletes the record's rows in the tag index, except for tags that still occur in `left`, the
 * record's events that remain after the sweep. Returns the entry of the record's entity in
 * window->entities. */
static struct ps_sweep_entity *window_forget_tags(
	struct ps_sweep_window *window, const struct ps_sweep_edit *edit, struct rt_bytes left)
{
	struct rt_bytes rest = edit->record.events, tag;
	struct ps_event event;
	while (ps_record_next_event(&rest, &event)) {
		while (ps_record_next_tag(&event.tags, &tag)) {
			if (!window_events_have_tag(left, tag)) {
				window_delete_tag(window, tag, edit->offset);
			}
		}
	}
	window->residue |= PS_RESIDUE_EVENTS;
	return ps_pid_table_put(&window->entities, edit->record.pid);
}

static void window_forget_events(struct ps_sweep_window *window, const struct ps_sweep_edit *edit)
{
	struct ps_sweep_entity *entity = window_forget_tags(window, edit, (struct rt_bytes){0});
	const uint64_t seq = edit->record.first_seq + edit->record.event_count - 1;
	entity->offset = edit->offset;
	entity->seq = seq > entity->seq ? seq : entity->seq;
	entity->patched = entity->patched || edit->patched;
}

static void window_forget_patched(struct ps_sweep_window *window, const struct ps_sweep_edit *edit)
{
	struct ps_record patched;
	const rt_err err = ps_record_decode(edit->bytes, &patched);
	RT_ASSERT(err == RT_OK);
	window_forget_tags(window, edit, patched.events)->patched = true;
}

static void window_forget_record(struct ps_sweep_window *window, const struct ps_sweep_edit *edit)
{
	const struct ps_record *record = &edit->record;
	uint8_t key[PS_KEY_DEDUPE];
	if (record->event_count > 0) {
		window_forget_events(window, edit);
	}
	if (record->command_id.size > 0) {
		struct ps_shard *shard = &window->run->store->shards[window->run->shard];
		shard->sweep.stale_ids += edit->offset + PS_DEDUPE_WINDOW > shard->watermark;
		const uint64_t hash = ps_dedupe_hash(
			rt_hash(record->pid.data, record->pid.size), record->command_id);
		window_delete(window, PS_DEDUPE,
			ps_key_dedupe(key, window->run->shard, hash, edit->offset));
	}
	struct ps_sweep_tags tags;
	ps_sweep_tags_of(record, &tags);
	for (uint32_t i = 0; i < tags.count; i++) {
		window_delete_tag(window, tags.at[i], edit->offset);
	}
}

/* ---- windows ---- */

rt_err ps_sweep_window_open(
	struct ps_sweep_run *run, uint64_t upto, uint64_t *out_from, struct ps_sweep_window **out)
{
	struct ps_log_file files = {
		run->shard, upto > WINDOW_OFFSETS ? upto - WINDOW_OFFSETS : 1, upto, 0};
	while (ps_merge_measure(run->store, &files) > WINDOW_BYTES && files.first < upto) {
		files.first += (upto - files.first + 1) / 2;
	}
	RT_TRY(ps_store_check_space(run->store, &run->info));
	struct ps_sweep_window *window = RT_MUST(calloc(1, sizeof(*window)));
	window->run = run;
	window->from = *out_from = files.first;
	window->upto = upto;
	window->batch = rocksdb_writebatch_create();
	window->entities.entry_size = sizeof(struct ps_sweep_entity);
	ps_table_init(&window->log, run->store, PS_LOG, 0);
	*out = window;
	return RT_OK;
}

rt_err ps_sweep_window_edit(struct ps_sweep_window *window, const struct ps_sweep_edit *edit,
	struct rt_bytes replacement)
{
	uint8_t key[PS_KEY_LOG];
	const struct rt_bytes row = ps_key_log(key, window->run->shard, edit->offset);
	window->edited = true;
	window->residue |= edit->record.kind == PS_KIND_COMMAND ? PS_RESIDUE_TIMERS : 0;
	if (edit->effect == PS_SWEEP_REMOVES) {
		ps_table_delete(&window->log, row);
	} else {
		ps_table_put(&window->log, row, replacement);
	}
	RT_TRY(window_end_timers(window, edit));
	if (edit->effect != PS_SWEEP_CLEARS) {
		window_forget_record(window, edit);
	} else if (edit->patched) {
		window_forget_patched(window, edit);
	}
	if (window->entities.bytes >= ENTITIES_BYTES) {
		RT_TRY(window_trim_entities(window));
	}
	return rocksdb_writebatch_count(window->batch) < (int)PS_ROWS_PER_BATCH
		       ? RT_OK
		       : window_write_batch(window);
}

static rt_err window_flush_derived(struct ps_sweep_window *window)
{
	static const enum ps_family derived[] = {
		PS_TIMERS, PS_TAGS, PS_DEDUPE, PS_SNAPSHOTS, PS_INDEX};
	struct ps_sweep_run *run = window->run;
	RT_TRY(window_trim_entities(window));
	RT_TRY(window_write_batch(window));
	if ((window->residue & PS_RESIDUE_EVENTS) != 0) {
		RT_TRY(ps_cache_drop(run->store, run->shard, &run->info));
	}
	RT_TRY(sweep_lock(run));
	run->store->shards[run->shard].sweep.residue |= window->residue;
	RT_TRY(sweep_unlock(run, ps_sweep_rows_save(run->store, run->shard, &run->info)));
	for (size_t i = 0; i < sizeof(derived) / sizeof(derived[0]); i++) {
		RT_TRY(ps_db_flush(run->store, derived[i], &run->info));
	}
	return RT_OK;
}

/* Replaces the log's records in the window (the range of offsets being swept) by the edited ones,
 * and compacts the table files of that range. First verifies those files' blocks outside the range,
 * because the compaction reads whole files. */
static rt_err window_commit(struct ps_sweep_window *window)
{
	struct ps_sweep_run *run = window->run;
	const struct ps_log_file edited = {run->shard, window->from, window->upto, 0};
	const char *path = window->log.path;
	RT_TRY(ps_merge_check(run->store, &edited, &run->info));
	RT_TRY(window_flush_derived(window));
	RT_TRY(sweep_lock(run));
	RT_TRY(sweep_unlock(run, ps_tables_move_in(run->store, PS_LOG, &path, 1, &run->info)));
	ps_merge_down(run->store, &edited);
	return RT_OK;
}

rt_err ps_sweep_window_close(struct ps_sweep_window *window, rt_err err)
{
	if (window->edited) {
		struct rt_errinfo info = {0};
		const rt_err finished = ps_table_finish(&window->log, &info);
		if (err == RT_OK) {
			err = finished == RT_OK ? window_commit(window)
						: rt_errinfo_set(&window->run->info, finished, "%s",
							  info.text);
		}
		(void)remove(window->log.path); /* already gone if it was ingested */
	}
	rocksdb_writebatch_destroy(window->batch);
	ps_pid_table_clear(&window->entities);
	free(window);
	return err;
}
