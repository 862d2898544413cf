/* standby_apply.c - chooses the next file of a backup, checks it, and appends its records. */
#include "cmd/troupe/backup/standby_apply.h"

#include <inttypes.h>

#include "cmd/troupe/backup/restore_point.h"
#include "cmd/troupe/terminal.h"
#include "persistence/files.h"
#include "runtime/base/array.h"
#include "runtime/base/clock.h"

#define YIELD_EVERY 4096u /* records */

static void applying_drop_waiting(struct tr_applying *applying)
{
	while (applying->waiting_count > 0) {
		rt_bytes_free(applying->waiting[--applying->waiting_count].bytes);
	}
	free(applying->waiting);
	applying->waiting = NULL;
	applying->waiting_cap = 0;
}

void tr_applying_close(struct tr_applying *applying)
{
	applying_drop_waiting(applying);
	ps_standby_close(&applying->standby);
	ac_versions_done(&applying->versions);
	applying->versions = (struct ac_versions){0};
	ps_backup_close(applying->backup);
	applying->backup = NULL;
	applying->next = 0;
}

/* ---- records ---- */

static rt_err applying_add(
	struct tr_applying *applying, struct tr_stored *stored, struct rt_errinfo *info)
{
	const uint64_t last = ps_bulk_load_last(applying->standby.load, stored->shard);
	if (stored->offset > last + 1) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"%s goes on at %u:%" PRIu64 ", but the standby ends at %" PRIu64,
			ps_backup_last(applying->backup)->path, stored->shard, stored->offset,
			last);
	}
	if (stored->offset <= last) {
		return RT_OK;
	}
	RT_TRY(tr_stored_decode(stored, info));
	RT_TRY(ac_versions_store(
		&applying->versions, applying->standby.store, &stored->record, info));
	return ps_standby_add(&applying->standby, stored->shard, stored->bytes, info);
}

struct applying_pass {
	struct tr_applying *applying;
	uint32_t log;
	uint64_t stored, upto; /* the end of the store's log, and the last record to add */
	rt_err err;
	struct rt_errinfo *info;
};

static bool applying_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct applying_pass *pass = arg;
	struct tr_applying *applying = pass->applying;
	struct tr_stored stored = {.shard = pass->log, .offset = offset, .bytes = bytes};
	if (offset % YIELD_EVERY == 0 && applying->must_yield()) {
		pass->err = RT_E_CLOSED;
	} else if (pass->log + 1 == applying->backup->log_count) {
		/* A promotion rewrites the meta log, so it is only checked here. */
		pass->err = tr_stored_decode(&stored, pass->info);
	} else if (offset == pass->stored) {
		pass->err = tr_stored_compare(applying->standby.store, stored, pass->info);
	} else if (offset <= pass->upto) {
		pass->err = applying_add(applying, &stored, pass->info);
	} else {
		RT_ARRAY_GROW(
			applying->waiting, applying->waiting_cap, applying->waiting_count + 1);
		applying->waiting[applying->waiting_count++] =
			(struct tr_waiting_record){pass->log, offset, rt_bytes_dup(bytes)};
	}
	return pass->err == RT_OK;
}

static rt_err applying_read(struct tr_applying *applying, struct rt_errinfo *info)
{
	const struct ps_backup_part *part = ps_backup_last(applying->backup);
	for (size_t i = 0; i < applying->waiting_count; i++) {
		const struct tr_waiting_record *one = &applying->waiting[i];
		/* After a failed attempt, the records are those of this very file. */
		if (one->offset <= part->ends[one->shard].first_asked) {
			RT_TRY(applying_add(applying,
				&(struct tr_stored){.shard = one->shard,
					.offset = one->offset,
					.bytes = one->bytes},
				info));
		}
	}
	applying_drop_waiting(applying);
	for (uint32_t log = 0; log < applying->backup->log_count; log++) {
		const uint64_t stored = ps_store_last_offset(applying->standby.store, log);
		struct applying_pass pass = {
			applying, log, stored, part->ends[log].first_asked, RT_OK, info};
		rt_err err = ps_backup_read(applying->backup, log, stored > 0 ? stored : 1,
			applying_visit, &pass, info);
		/* A block that the standby has already need not be readable. */
		if (err == RT_E_CORRUPT &&
			ps_bulk_load_last(applying->standby.load, log) == stored) {
			err = ps_backup_read(
				applying->backup, log, stored + 1, applying_visit, &pass, info);
		}
		RT_TRY(err != RT_OK ? err : pass.err);
	}
	return RT_OK;
}

/* ---- files ---- */

static bool applying_is_due(const struct tr_applying *applying, uint64_t time_ms)
{
	return applying->state.delay_ms == 0 ||
	       time_ms + applying->state.delay_ms <= rt_clock_wall_ms();
}

/* Opens the backup anew. Of its sets that begin at `from` or later, *out_set is the newest one that
 * is due, or else the oldest, or 0. */
static rt_err applying_open(
	struct tr_applying *applying, uint32_t from, uint32_t *out_set, struct rt_errinfo *info)
{
	struct ps_backup *backup = NULL;
	RT_TRY(ps_backup_open_newest(applying->state.backup, &backup, info));
	ps_backup_close(applying->backup);
	applying->backup = backup;
	RT_TRY(tr_standby_check(&applying->state, backup, info));
	const struct ps_backup_part *last = ps_backup_last(backup);
	*out_set = 0;
	for (uint32_t i = 0; i <= last->earlier_count; i++) {
		const struct ps_backup_generation *set =
			i < last->earlier_count ? &last->earlier[i] : &last->generation;
		if (set->first >= from &&
			(*out_set == 0 || applying_is_due(applying, set->time_ms))) {
			*out_set = set->first;
		}
	}
	return RT_OK;
}

/* Begins with the last file that was applied, whose waiting records are lost. */
static rt_err applying_begin(struct tr_applying *applying, struct rt_errinfo *info)
{
	uint32_t set;
	RT_TRY(applying_open(applying, 1, &set, info));
	char *dir = ps_path(applying->data, PS_STANDBY_DIR);
	const rt_err err =
		ps_standby_open(&applying->standby, dir, applying->backup->log_count - 1, info);
	free(dir);
	if (err != RT_OK) {
		tr_applying_close(applying);
		return err;
	}
	applying->next_is_full = applying->state.number == 0;
	applying->next = applying->next_is_full ? set : (uint32_t)applying->state.number;
	return RT_OK;
}

static rt_err applying_take_file(struct tr_applying *applying, struct rt_errinfo *info)
{
	struct tr_standby_state *state = &applying->state;
	struct ps_backup *backup = applying->backup;
	struct ps_backup_masters masters;
	RT_TRY(ps_backup_load_one(backup, applying->next, applying->next_is_full, info));
	RT_TRY(tr_standby_check(state, backup, info));
	const struct ps_backup_part *part = ps_backup_last(backup);
	if (!applying_is_due(applying, part->time_ms)) {
		RT_TRY(ps_backup_find_seal(backup, info));
		return RT_E_AGAIN;
	}
	/* The file of the keys is read each time, so that a new key needs no restart. */
	RT_TRY(ps_backup_read_masters(
		state->master_key[0] != '\0' ? state->master_key : NULL, &masters, info));
	RT_TRY(ps_backup_unlock(
		backup, state->keys[0] != '\0' ? state->keys : NULL, &masters, info));
	const rt_err err = applying_read(applying, info);
	if (err == RT_OK) {
		applying->next = part->number + 1;
		applying->next_is_full = false;
	}
	return err == RT_E_AGAIN ? RT_E_CLOSED : err; /* The file was merged meanwhile. */
}

/* A later set has all records again, so the standby passes a file that has expired or is damaged.
 * Like a replica that was away, it then applies the newest sweeps. */
static rt_err applying_pass_file(struct tr_applying *applying, rt_err err, struct rt_errinfo *info)
{
	struct rt_errinfo why = {0};
	uint32_t set = 0;
	if (applying_open(applying, applying->next + applying->next_is_full, &set, &why) ==
		RT_E_EXISTS) {
		*info = why;
		return RT_E_EXISTS;
	}
	if (set == 0) {
		return err;
	}
	tr_terminal_error("%s; the standby goes on with set %u", info->text, set);
	applying->next = set;
	applying->next_is_full = true;
	return RT_E_CLOSED;
}

rt_err tr_applying_step(struct tr_applying *applying, struct rt_errinfo *info)
{
	struct tr_standby_state *state = &applying->state;
	struct ps_store_stats stats;
	RT_TRY(applying->next == 0 ? applying_begin(applying, info) : RT_OK);
	const rt_err err = applying_take_file(applying, info);
	if (ps_standby_commit(&applying->standby, info) != RT_OK) {
		tr_applying_close(applying);
		return RT_E_IO;
	}
	state->sweeping = ps_standby_is_sweeping(&applying->standby);
	state->records = 0;
	for (uint32_t i = 0; i < ps_store_shard_count(applying->standby.store); i++) {
		state->records += ps_store_last_offset(applying->standby.store, i);
	}
	if (err == RT_OK) {
		const struct ps_backup_part *part = ps_backup_last(applying->backup);
		state->number = part->number;
		state->crc = part->crc;
		state->time_ms = part->time_ms;
	} else if (err == RT_E_NOTFOUND || err == RT_E_CORRUPT) {
		return applying_pass_file(applying, err, info);
	} else if (err == RT_E_AGAIN && state->id != 0 &&
		   applying->backup->sealed_by == state->id) {
		return rt_errinfo_set(info, RT_E_FENCED, "%s" TR_STANDBY_SEALED, state->backup);
	} else if (err == RT_E_AGAIN && applying->backup->sealed_by != 0) {
		return rt_errinfo_set(info, RT_E_EXISTS,
			"%s has ended, because another standby was promoted; follow the new "
			"cluster's backup in a new directory",
			state->backup);
	}
	ps_store_stats(applying->standby.store, &stats);
	return err == RT_E_AGAIN && stats.sweep_stall[0] != '\0'
		       ? rt_errinfo_set(info, RT_E_IO, "a sweep has stalled: %s", stats.sweep_stall)
		       : err;
}
