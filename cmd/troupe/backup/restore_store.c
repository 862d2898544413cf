/* restore_store.c - copies the records of a cut into a store, and repeats the erasures in them. */
#include "cmd/troupe/backup/restore_store.h"

#include <inttypes.h>
#include <unistd.h>

#include "cmd/troupe/backup/open_locks.h"
#include "cmd/troupe/terminal.h"
#include "persistence/sweep/sweep.h"
#include "runtime/base/assert.h"
#include "sharding/replica/restart_mark.h"

#define SAY_EVERY (1u << 20) /* records between progress messages */

/* Notes the newest sweep that has removed data from the shard. Ignores a record in which a sweep
 * has only replaced personal values, because the restore repeats such erasures anyway. */
static void restoring_note_sweep(struct tr_restoring *restoring, const struct tr_stored *stored)
{
	const struct ps_record *record = &stored->record;
	uint64_t *needs = &restoring->needs[stored->shard];
	const bool is_erased = record->patches > 0 || record->stripped != PS_STRIPPED_NOT;
	if (record->needs_sweep > *needs &&
		(!is_erased || record->timers.size > 0 || restoring->undoes_erasures)) {
		*needs = record->needs_sweep;
	}
}

static rt_err restoring_take(void *arg, const struct tr_stored *backed_up, struct rt_errinfo *info)
{
	struct tr_restoring *restoring = arg;
	struct tr_stored erased = *backed_up, *stored = &erased;
	restoring_note_sweep(restoring, backed_up);
	RT_TRY(tr_erasures_apply(restoring->erasures, stored, info));
	if (restoring->known == NULL) {
		tr_held_timers_take(&restoring->held, stored);
	}
	if (restoring->accepts_loss) {
		tr_lost_parts_take(&restoring->parts, &stored->record);
	}
	restoring->terms[stored->shard] = stored->record.term;
	if (++restoring->records % SAY_EVERY == 0 && isatty(STDERR_FILENO)) {
		tr_terminal_progress(
			"shard %u, %" PRIu64 " records so far", stored->shard, restoring->records);
		(void)tr_terminal_control(stderr, rt_bytes_str("\r"));
	}
	RT_TRY(ac_versions_store(&restoring->versions, restoring->store, &stored->record, info));
	return ps_bulk_load_add(restoring->fill, stored->shard, stored->bytes, info);
}

/* Restores the whole meta log, whatever the restore point: a revoked token stays revoked, and the
 * audit log keeps what led to the restore. */
static bool restoring_take_own(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct tr_restoring *restoring = arg;
	const struct tr_cut *cut = &restoring->cut;
	uint32_t own = cut->backup->log_count - 1;
	struct tr_stored stored = {.shard = own, .offset = offset, .bytes = bytes};
	bool known = offset <= cut->backup->parts[cut->part].ends[own].first_asked;
	restoring->err = tr_stored_decode(&stored, restoring->info);
	if (restoring->err == RT_OK) {
		restoring->terms[own] = stored.record.term;
		bytes = tr_orders_rewind_progress(
			known ? &cut->orders : NULL, &stored, &restoring->arena);
		restoring->err = ps_bulk_load_add(restoring->fill, own, bytes, restoring->info);
		rt_arena_reset(&restoring->arena);
	}
	return restoring->err == RT_OK;
}

/* Records that the whole log is committed and that node 1 is its only member, so that the log's
 * earlier Raft memberships are never read. */
static rt_err restoring_put_restart_marker(struct tr_restoring *restoring, uint32_t log)
{
	uint64_t last = ps_store_last_offset(restoring->store, log);
	const struct sh_mark restart = {.floor = last,
		.floor_term = restoring->terms[log],
		.mark = last,
		.base = {.index = last, .members = {.node = {1}, .count = 1, .voters = 1}}};
	uint8_t keys[2][SH_KEY_BYTES], hard[SH_HARD_BYTES];
	struct ps_meta_row rows[] = {
		{sh_mark_hard_key(log, keys[0]), rt_bytes_of(hard, sizeof(hard))},
		{sh_mark_key(log, keys[1]), {0}}};
	sh_mark_hard_encode(restart.floor_term, 0, hard);
	RT_TRY(sh_mark_encode(&restart, &rows[1].value));
	rt_err err = ps_store_append(restoring->store, NULL, 0, rows, 2, restoring->info);
	rt_bytes_free(rows[1].value);
	return err;
}

/* Fails, unless --accept-loss is given, if a later sweep has removed records of the restore point.
 * The restore could then lack whole entities, old events, and timers that were pending. */
static rt_err restoring_check_sweeps(const struct tr_restoring *restoring)
{
	const struct tr_cut *cut = &restoring->cut;
	for (uint32_t i = 0; !restoring->accepts_loss && i + 1 < cut->backup->log_count; i++) {
		if (restoring->needs[i] > cut->ends[i]) {
			return rt_errinfo_set(restoring->info, RT_E_INVAL,
				"a later sweep, at %u:%" PRIu64
				", had removed records of this point before they were backed up; "
				"choose a later --at, or an earlier set with --backup and its last "
				"number in `troupe backup list`, or "
				"restore without them with --accept-loss",
				i, restoring->needs[i]);
		}
	}
	return RT_OK;
}

bool tr_restoring_has_loss(const struct tr_restoring *restoring)
{
	bool has = false;
	for (uint32_t i = 0; i + 1 < restoring->cut.backup->log_count; i++) {
		has = has || restoring->needs[i] > restoring->cut.ends[i];
	}
	return has;
}

static bool restoring_is_erased(void *arg, struct rt_bytes pid)
{
	const struct tr_restoring *restoring = arg;
	return tr_erasures_come_later(restoring->erasures, pid, restoring->cut.ends);
}

static rt_err restoring_read_own(
	void *arg, ps_visit_fn *visit, void *visit_arg, struct rt_errinfo *info)
{
	struct ps_backup *backup = arg;
	return ps_backup_read(backup, backup->log_count - 1, 1, visit, visit_arg, info);
}

struct restoring_overlap {
	struct tr_restoring *restoring;
	uint32_t shard;
};

static bool restoring_compare(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	const struct restoring_overlap *overlap = arg;
	struct tr_restoring *restoring = overlap->restoring;
	restoring->err = tr_stored_compare(restoring->store,
		(struct tr_stored){.shard = overlap->shard, .offset = offset, .bytes = bytes},
		restoring->info);
	return false;
}

static rt_err restoring_adopt_shard(struct tr_restoring *restoring, uint32_t shard)
{
	const uint64_t least = restoring->cut.point->least[shard];
	struct tr_stored last = {
		.shard = shard, .offset = ps_store_last_offset(restoring->store, shard)};
	if (last.offset > least || ps_sweep_status_of(restoring->store, shard).needed > least) {
		restoring->unfit = "the standby is past the restore point, or its set has expired";
		return RT_E_AGAIN;
	}
	if (last.offset == 0) {
		return RT_OK;
	}
	/* A block that the standby has already need not be readable. */
	(void)!ps_backup_read(restoring->cut.backup, shard, last.offset, restoring_compare,
		&(struct restoring_overlap){restoring, shard}, &(struct rt_errinfo){0});
	RT_TRY(restoring->err);
	RT_TRY(ps_store_get(restoring->store, shard, last.offset, &last.bytes, restoring->info));
	const rt_err err = tr_stored_decode(&last, restoring->info);
	restoring->terms[shard] = last.record.term;
	restoring->known[shard] = last.offset;
	restoring->records += last.offset;
	rt_bytes_free(last.bytes);
	return err;
}

/* Takes the records of a standby's store as restored. That is right only if the restore would have
 * copied all of them unchanged. */
static rt_err restoring_adopt(struct tr_restoring *restoring)
{
	struct tr_cut *cut = &restoring->cut;
	if (tr_erasures_any_comes_later(restoring->erasures, cut->point->least)) {
		restoring->unfit = "an erasure or a redaction follows the restore point";
		return RT_E_AGAIN;
	}
	cut->known = restoring->known =
		RT_MUST(calloc(cut->backup->log_count, sizeof(*cut->known)));
	for (uint32_t shard = 0; shard + 1 < cut->backup->log_count; shard++) {
		RT_TRY(restoring_adopt_shard(restoring, shard));
	}
	return tr_erasures_note_stored(restoring->erasures, restoring->store, restoring->info);
}

static rt_err restoring_copy(struct tr_restoring *restoring)
{
	struct ps_backup *backup = restoring->cut.backup;
	struct rt_errinfo *info = restoring->info;
	RT_TRY(restoring->cut.point->has_standby ? restoring_adopt(restoring) : RT_OK);
	RT_TRY(tr_cut_make(&restoring->cut, info));
	RT_TRY(restoring_check_sweeps(restoring));
	RT_TRY(restoring_read_own(backup, restoring_take_own, restoring, info));
	RT_TRY(restoring->err);
	RT_TRY(ps_bulk_load_flush(restoring->fill, info));
	for (uint32_t log = 0; log < backup->log_count; log++) {
		RT_TRY(restoring_put_restart_marker(restoring, log));
	}
	RT_TRY(tr_open_locks_erase(&restoring->held, backup, restoring->cut.ends, info));
	tr_held_timers_conclude(&restoring->held, restoring->cut.ends);
	struct ps_backup *newest = restoring->erasures->newest;
	struct ps_pid_table untold = {.entry_size = sizeof(struct rt_bytes)};
	tr_erasures_list_later_types(restoring->erasures, restoring->cut.ends, &untold);
	const struct sh_restored restored = {restoring_is_erased, restoring, restoring->held.rows,
		{newest != NULL ? restoring_read_own : NULL, newest}, &untold,
		tr_erasures_any_comes_later(restoring->erasures, restoring->cut.ends)};
	const rt_err err =
		sh_recover_restored(restoring->store, &restored, &restoring->recovered, info);
	ps_pid_table_clear(&untold);
	return err;
}

void tr_restoring_init(struct tr_restoring *restoring, const struct tr_options *options,
	struct tr_cut cut, struct tr_erasures *erasures)
{
	const uint32_t logs = cut.backup->log_count;
	*restoring = (struct tr_restoring){.cut = cut,
		.terms = RT_MUST(calloc(logs, sizeof(*restoring->terms))),
		.needs = RT_MUST(calloc(logs, sizeof(*restoring->needs))),
		.erasures = erasures,
		.accepts_loss = options->cluster.accept_loss,
		.undoes_erasures = options->backup.undo_erasures};
	restoring->cut.take = restoring_take;
	restoring->cut.arg = restoring;
	rt_arena_init(&restoring->arena, 0, 0);
	tr_held_timers_init(&restoring->held, erasures);
}

rt_err tr_restoring_fill(struct tr_restoring *restoring, const char *dir, struct rt_errinfo *info)
{
	const struct ps_store_options options = {.dir = dir,
		.create = true,
		.shard_count = restoring->cut.backup->log_count - 1,
		.leave_tail = !restoring->cut.point->has_standby};
	RT_TRY(ps_store_open(&options, &restoring->store, info));
	restoring->info = info;
	restoring->fill = ps_bulk_load_new(restoring->store, true);
	const rt_err err = restoring_copy(restoring);
	ps_bulk_load_free(restoring->fill);
	ps_store_close(restoring->store);
	return err;
}

void tr_restoring_done(struct tr_restoring *restoring)
{
	tr_held_timers_done(&restoring->held);
	tr_lost_parts_done(&restoring->parts);
	tr_cut_done(&restoring->cut);
	ac_versions_done(&restoring->versions);
	rt_arena_done(&restoring->arena);
	free(restoring->recovered.missing);
	free(restoring->terms);
	free(restoring->needs);
	free(restoring->known);
}
