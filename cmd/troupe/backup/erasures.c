/* erasures.c - collects the patches and later tombstones of a backup, and applies the patches. */
#include "cmd/troupe/backup/erasures.h"

#include <inttypes.h>

#include "actors/call/call.h"
#include "actors/call/copy_command.h"
#include "actors/call/owners.h"
#include "actors/call/sweep_calls.h"
#include "actors/system/consumer_table.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/terminal.h"
#include "persistence/sweep/sweep_range.h"
#include "proto/field.h"
#include "runtime/base/assert.h"

#define ROW_KEY   1u /* field number of `key` in the message Row */
#define NAMED_MAX 10u

struct erasures_entity {
	struct rt_bytes pid;
	uint32_t shard;
	uint64_t patched, deleted; /* offsets of its newest patch and tombstone, or 0 */
	/* the entity's last offset that an erasure repeated by the restore changes, or 0 */
	uint64_t drafted;
	/* The offset of its last tombstone that the restore includes, or 0. */
	uint64_t ends;
	bool is_restored, is_erased;
	/* the entity's events refer to a person who was erased after the restore point */
	bool is_named;
};

struct erasures_scan {
	struct tr_erasures *erasures;
	uint32_t shard;
	uint64_t least; /* the restore includes the shard's records at least up to this offset */
	bool undoes;    /* --undo-erasures: ignore erasures after the offset `least` */
	bool has_patches;
	/* True if this is the newest backup read, whose meta log lists the erasures that the
	 * restore must repeat. */
	bool is_newest;
	/* a backup newer than the one being restored was scanned for erasures */
	bool has_read_meta;
};

/* Scans the meta group's log for erasures. A shard's leader records each erasure there, so if that
 * log has none, the shards' older records need not be read. */
static bool erasures_visit_meta(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct erasures_scan *scan = arg;
	struct ps_record record;
	struct ps_event event;
	struct rt_bytes key;
	(void)offset;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		return true;
	}
	if (scan->is_newest && !scan->undoes) {
		tr_erase_again_take_meta(&scan->erasures->again, &record);
	}
	while (rt_bytes_is(record.pid, AC_CONSUMER_TABLE_TYPE "|" AC_REMOVALS_ID) &&
		ps_record_next_event(&record.events, &event)) {
		scan->has_patches = scan->has_patches ||
				    (pr_item_next(&event.payload, ROW_KEY, &key) == 1 &&
					    key.size > 0 && key.data[0] == AC_REMOVAL_CHANGED);
	}
	return true;
}

static struct erasures_entity *erasures_put_logged(const struct erasures_scan *scan, uint64_t hash)
{
	struct erasures_entity *entity =
		ps_pid_table_put(&scan->erasures->logged, rt_bytes_of(&hash, sizeof(hash)));
	entity->shard = scan->shard;
	return entity;
}

/* Reads a record's entries of the log of removals (removal_log.h). They say what was deleted or
 * erased, after a sweep has removed the tombstones and patches themselves from newer backups. */
static void erasures_take_entries(const struct erasures_scan *scan, const struct ps_record *record)
{
	struct rt_bytes rest = record->timers, packed;
	struct ps_timer row;
	while (ps_timers_next(&rest, &packed, &row)) {
		Troupe__Removals__Entry *entry = ac_removal_entry_of(&row);
		for (size_t i = 0; entry != NULL && i < entry->n_deleted; i++) {
			if (entry->offsets[i] > scan->least) {
				erasures_put_logged(scan, entry->deleted[i])->deleted =
					entry->offsets[i];
			}
		}
		for (size_t i = 0; entry != NULL && !scan->undoes && i < entry->n_patched; i++) {
			const Troupe__Removals__Patched *one = entry->patched[i];
			if (one->offset > scan->least &&
				ps_patches_add_patch(&scan->erasures->patches[scan->shard],
					(struct rt_bytes){0},
					rt_bytes_of(one->patch.data, one->patch.len))) {
				erasures_put_logged(scan, one->entity)->patched = one->offset;
			}
		}
		troupe__removals__entry__free_unpacked(entry, NULL);
	}
}

/* Returns true if the patch was written because an entity was deleted, to erase that entity's data
 * in another entity. Such a patch is skipped: if the restore brings the deleted entity back, that
 * data must come back too. */
static bool erasures_follow_deletion(const struct ps_record *record)
{
	Troupe__Patch *patch = ps_patch_unpack(record);
	const bool follows = patch != NULL && patch->follows_deletion;
	troupe__patch__free_unpacked(patch, NULL);
	return follows;
}

static bool erasures_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	const struct erasures_scan *scan = arg;
	struct tr_erasures *erasures = scan->erasures;
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		return true; /* The damage is reported later, if the record is restored. */
	}
	if (rt_bytes_is(record.pid, AC_REMOVAL_LOG_PID)) {
		erasures_take_entries(scan, &record);
	}
	const bool patches = record.kind == PS_KIND_PATCH && !erasures_follow_deletion(&record) &&
			     (!scan->undoes || offset <= scan->least) &&
			     ps_patches_add(&erasures->patches[scan->shard], bytes);
	const bool deletes = record.boundary == PS_BOUNDARY_ENDS && offset > scan->least &&
			     !rt_bytes_is(record.by, AC_RETRACT_BY) &&
			     !rt_bytes_is(record.by, AC_RETENTION_BY);
	if (patches || deletes) {
		struct erasures_entity *entity = ps_pid_table_put(&erasures->entities, record.pid);
		entity->shard = scan->shard;
		uint64_t *newest = patches ? &entity->patched : &entity->deleted;
		*newest = offset > *newest ? offset : *newest;
	}
	return true;
}

/* Collects the patches and tombstones of all shards. Reading a patch twice does no harm. */
static rt_err erasures_scan_backup(struct erasures_scan *scan, struct ps_backup *backup,
	const struct tr_point *point, struct rt_errinfo *info)
{
	RT_TRY(ps_backup_read(backup, backup->log_count - 1, 1, erasures_visit_meta, scan, info));
	for (scan->shard = 0; scan->shard < scan->erasures->shard_count; scan->shard++) {
		scan->least = point->least[scan->shard];
		const uint64_t from =
			scan->has_patches && !point->has_standby ? 1 : scan->least + 1;
		RT_TRY(ps_backup_read(backup, scan->shard, from, erasures_visit, scan, info));
		/* The shard can have patches although the meta group's log has no erasure yet. Each
		 * patch builds on earlier ones, so reread the shard from its start. */
		if (from > 1 && !point->has_standby &&
			scan->erasures->patches[scan->shard].count > 0) {
			RT_TRY(ps_backup_read(backup, scan->shard, 1, erasures_visit, scan, info));
		}
	}
	return RT_OK;
}

/* Opens the newest set. If its master key is not given, returns RT_E_UNAVAILABLE or, with
 * --accept-loss, opens the newest set whose key is. */
static rt_err erasures_open_newest(const struct tr_options *options, const struct ps_backup *chosen,
	struct ps_backup **out, struct rt_errinfo *info)
{
	for (uint32_t most = UINT32_MAX;;) {
		struct rt_errinfo why = {0};
		RT_TRY(ps_backup_open(chosen->path, most, out, info));
		const struct ps_backup_part *first = &(*out)->parts[0];
		if (!first->traits.has_master ||
			ps_backup_unlock(*out, NULL, &chosen->masters, &why) == RT_OK) {
			return RT_OK;
		}
		most = first->number - 1;
		ps_backup_close(*out);
		*out = NULL;
		if (!options->cluster.accept_loss) {
			return rt_errinfo_set(info, RT_E_UNAVAILABLE,
				"%s. The restore needs the newest set for its erasures and revoked "
				"tokens; if that key is lost, pass --accept-loss",
				why.text);
		}
		tr_terminal_error(
			"the erasures and the revocations of tokens after backup %u are undone: %s",
			most, why.text);
	}
}

static rt_err erasures_scan_newest(struct erasures_scan *scan, const struct tr_options *options,
	const struct ps_backup *chosen, const struct tr_point *point, struct rt_errinfo *info)
{
	struct ps_backup *newest = NULL;
	RT_TRY(erasures_open_newest(options, chosen, &newest, info));
	rt_err err = RT_OK;
	if (ps_backup_last(newest)->number > ps_backup_last(chosen)->number &&
		newest->log_count == chosen->log_count &&
		strcmp(newest->cluster, chosen->cluster) == 0) {
		err = ps_backup_pin(newest, info);
		err = err == RT_OK ? ps_backup_unlock(
					     newest, options->backup.keys, &chosen->masters, info)
				   : err;
		scan->has_read_meta = err == RT_OK;
		err = err == RT_OK ? erasures_scan_backup(scan, newest, point, info) : err;
	}
	if (scan->has_read_meta) {
		scan->erasures->newest = newest;
	} else {
		ps_backup_close(newest);
	}
	return err;
}

static void erasures_note_named(void *arg, struct rt_bytes pid, uint64_t patched)
{
	const struct erasures_scan *scan = arg;
	struct erasures_entity *entity = ps_pid_table_put(&scan->erasures->entities, pid);
	entity->shard = scan->shard;
	entity->drafted = patched;
	/* A restore point given as a feed position has no time (after_ms is 0), so the erasure may
	 * precede that point. The entity then counts as affected by a later erasure only if the
	 * restore had to patch it. */
	entity->is_named = patched != 0 || scan->erasures->again.after_ms != 0;
}

static rt_err erasures_draft(
	struct erasures_scan *scan, struct ps_backup *backup, struct rt_errinfo *info)
{
	struct tr_erasures *erasures = scan->erasures;
	for (scan->shard = 0; scan->shard < erasures->shard_count; scan->shard++) {
		const struct tr_erase_again_shard shard = {backup, scan->shard,
			&erasures->patches[scan->shard], erasures_note_named, scan};
		RT_TRY(tr_erase_again_run(&erasures->again, &shard, info));
	}
	return RT_OK;
}

static bool erasures_may_retry(rt_err err)
{
	return err == RT_E_UNAVAILABLE || err == RT_E_AGAIN;
}

bool tr_erasures_read(struct tr_erasures *erasures, const struct tr_options *options,
	struct ps_backup *backup, const struct tr_point *point)
{
	struct erasures_scan scan = {.erasures = erasures, .undoes = options->backup.undo_erasures};
	struct rt_errinfo info = {0};
	*erasures = (struct tr_erasures){
		.patches = RT_MUST(calloc(backup->log_count, sizeof(*erasures->patches))),
		.shard_count = backup->log_count - 1,
		.entities.entry_size = sizeof(struct erasures_entity),
		.logged.entry_size = sizeof(struct erasures_entity)};
	/* --only copies entities out of the backup, possibly with events that a sweep before the
	 * restore point had removed. So repeat all erasures, not only those after the restore
	 * point. */
	tr_erase_again_init(&erasures->again, options->backup.only != NULL ? 0 : point->time_ms,
		erasures->shard_count);
	scan.is_newest = true;
	const rt_err newest = options->backup.number != 0
				      ? erasures_scan_newest(&scan, options, backup, point, &info)
				      : RT_OK;
	scan.is_newest = !scan.has_read_meta;
	rt_err err = erasures_scan_backup(&scan, backup, point, &info);
	tr_erase_again_prepare(&erasures->again);
	/* Prefer the newest increment of the same full backup: it may be the only one that says
	 * which person an erased value belongs to. */
	const bool goes_on = newest == RT_OK && erasures->newest != NULL &&
			     erasures->newest->parts[0].number == backup->parts[0].number;
	err = err == RT_OK && !point->has_standby
		      ? erasures_draft(&scan, goes_on ? erasures->newest : backup, &info)
		      : err;
	if (erasures_may_retry(err) || erasures_may_retry(newest)) {
		tr_terminal_error("%s", info.text);
		return false;
	}
	if (err != RT_OK || newest != RT_OK) {
		tr_terminal_error(
			"erasures and redactions may be undone by this restore, because a part of "
			"the backup cannot be read: %s",
			info.text);
	}
	if (erasures->again.unfinished > 0) {
		tr_terminal_error("%" PRIu64
				  " erasures after the restore point had not changed all their "
				  "entities, so they are repeated only in part; run them again",
			erasures->again.unfinished);
	}
	return true;
}

void tr_erasures_done(struct tr_erasures *erasures)
{
	for (uint32_t i = 0; i < erasures->shard_count; i++) {
		ps_patches_done(&erasures->patches[i]);
	}
	free(erasures->patches);
	ps_pid_table_clear(&erasures->entities);
	ps_pid_table_clear(&erasures->logged);
	tr_erase_again_done(&erasures->again);
	ps_backup_close(erasures->newest);
	pr_buffer_clear(&erasures->record);
}

/* Returns what is known about the erasure or deletion of the record's entity, or NULL. The log of
 * removals has only hashes of ids, so it is searched only at the entity's first record. */
static struct erasures_entity *erasures_find(
	struct tr_erasures *erasures, const struct ps_record *record)
{
	const bool looks = erasures->logged.count > 0 &&
			   (record->first_seq == 1 || record->boundary == PS_BOUNDARY_BEGINS);
	const uint64_t hash = looks ? ac_id_hash(record->pid) : 0;
	const struct erasures_entity *logged =
		looks ? ps_pid_table_find(&erasures->logged, rt_bytes_of(&hash, sizeof(hash)))
		      : NULL;
	if (logged == NULL) {
		return ps_pid_table_find(&erasures->entities, record->pid);
	}
	struct erasures_entity *entity = ps_pid_table_put(&erasures->entities, record->pid);
	entity->shard = logged->shard;
	entity->patched = logged->patched > entity->patched ? logged->patched : entity->patched;
	entity->deleted = logged->deleted > entity->deleted ? logged->deleted : entity->deleted;
	return entity;
}

/* Replaces the record with `patched`, unless that is empty, and strips its reply. Frees
 * `patched`. */
static rt_err erasures_rewrite(struct tr_erasures *erasures, struct tr_stored *stored,
	struct rt_bytes patched, struct rt_errinfo *info)
{
	struct ps_sweep_edit edit = {.record = stored->record, .effect = PS_SWEEP_CLEARS};
	struct pr_buffer record = {0};
	edit.bytes = patched.size > 0 ? patched : stored->bytes;
	edit.strips = edit.record.stripped == PS_STRIPPED_NOT && edit.record.command_id.size > 0;
	ps_sweep_rewrite(&edit, edit.record.needs_sweep, &record);
	rt_bytes_free(patched);
	/* Free the old buffer only now, because `stored` may point into it. */
	pr_buffer_clear(&erasures->record);
	erasures->record = record;
	stored->bytes = rt_bytes_of(record.data, record.size);
	return tr_stored_decode(stored, info);
}

rt_err tr_erasures_apply(
	struct tr_erasures *erasures, struct tr_stored *stored, struct rt_errinfo *info)
{
	struct erasures_entity *entity = stored->record.kind == PS_KIND_COMMAND
						 ? erasures_find(erasures, &stored->record)
						 : NULL;
	struct rt_bytes patched;
	if (entity != NULL) {
		entity->is_restored = true;
		entity->ends =
			stored->record.boundary == PS_BOUNDARY_ENDS ? stored->offset : entity->ends;
	}
	if (entity == NULL ||
		(stored->offset > entity->patched && stored->offset > entity->drafted)) {
		return RT_OK;
	}
	RT_TRY(ps_patches_apply(
		&erasures->patches[stored->shard], stored->offset, stored->bytes, &patched, info));
	entity->is_erased = entity->is_erased || patched.size > 0;
	return erasures_rewrite(erasures, stored, patched, info);
}

rt_err tr_erasures_apply_next(struct tr_erasures *erasures, struct ps_backup *backup,
	const uint64_t *ends, struct tr_stored *next, struct rt_errinfo *info)
{
	const struct tr_erase_again_shard shard = {
		.backup = backup, .shard = next->shard, .patches = &erasures->patches[next->shard]};
	struct rt_bytes drafted;
	RT_TRY(tr_erase_again_next(&erasures->again, &shard, next, &drafted, info));
	if (drafted.size > 0) {
		struct erasures_entity *entity =
			ps_pid_table_put(&erasures->entities, next->record.pid);
		entity->shard = next->shard;
		entity->is_named = entity->is_erased = entity->is_restored = true;
	}
	return tr_erasures_come_later(erasures, next->record.pid, ends)
		       ? erasures_rewrite(erasures, next, drafted, info)
		       : RT_OK;
}

bool tr_erasures_come_later(
	const struct tr_erasures *erasures, struct rt_bytes pid, const uint64_t *ends)
{
	const struct erasures_entity *entity = ps_pid_table_find(&erasures->entities, pid);
	return entity != NULL && (entity->patched > ends[entity->shard] || entity->is_named);
}

bool tr_erasures_any_comes_later(const struct tr_erasures *erasures, const uint64_t *ends)
{
	const struct erasures_entity *entity;
	/* An erasure after the restore point counts even if the backup has no patch for it: an
	 * erasure writes no patch for entities that were already deleted. */
	bool does = erasures->again.after_ms != 0 && erasures->again.erasures.count > 0;
	for (size_t cursor = 0;
		!does && (entity = ps_pid_table_next(&erasures->logged, &cursor)) != NULL;) {
		does = entity->patched > ends[entity->shard];
	}
	for (size_t cursor = 0;
		!does && (entity = ps_pid_table_next(&erasures->entities, &cursor)) != NULL;) {
		does = tr_erasures_come_later(erasures, entity->pid, ends);
	}
	return does;
}

void tr_erasures_list_later_types(
	const struct tr_erasures *erasures, const uint64_t *ends, struct ps_pid_table *out)
{
	const struct erasures_entity *entity;
	for (size_t cursor = 0;
		(entity = ps_pid_table_next(&erasures->entities, &cursor)) != NULL;) {
		struct rt_bytes type, id;
		if (entity->is_restored && tr_erasures_come_later(erasures, entity->pid, ends)) {
			ac_pid_split(entity->pid, &type, &id);
			(void)ps_pid_table_put(out, type);
		}
	}
}

rt_err tr_erasures_note_stored(
	struct tr_erasures *erasures, struct ps_store *store, struct rt_errinfo *info)
{
	struct erasures_entity *entity;
	for (size_t cursor = 0;
		(entity = ps_pid_table_next(&erasures->entities, &cursor)) != NULL;) {
		struct ps_offsets first = {.max = 1};
		const rt_err err = ps_store_index(store,
			&(struct ps_id){.shard = entity->shard, .pid = entity->pid}, 1, &first,
			info);
		entity->is_restored = first.count > 0;
		free(first.at);
		RT_TRY(err);
	}
	return RT_OK;
}

bool tr_erasures_exist(const struct tr_erasures *erasures)
{
	return erasures->entities.count > 0 || erasures->logged.count > 0 ||
	       erasures->again.erasures.count > 0;
}

bool tr_erasures_concern(const struct tr_erasures *erasures, struct rt_bytes pid)
{
	return ps_pid_table_find(&erasures->entities, pid) != NULL;
}

bool tr_erasures_end_after(const struct tr_erasures *erasures, struct rt_bytes pid, uint64_t offset)
{
	const struct erasures_entity *entity = ps_pid_table_find(&erasures->entities, pid);
	return entity != NULL && entity->ends >= offset;
}

static void erasures_name_deleted(
	const struct erasures_entity *entity, bool json, struct pr_buffer *out)
{
	struct rt_bytes type, id;
	char name[PS_PID_MAX + 2];
	ac_pid_split(entity->pid, &type, &id);
	snprintf(name, sizeof(name), "%.*s/%.*s", RT_BYTES_ARG(type), RT_BYTES_ARG(id));
	if (json) {
		pr_json_item(out, rt_bytes_str(name));
	} else {
		tr_escape_printf(out, " %s", name);
	}
}

void tr_erasures_report(
	const struct tr_erasures *erasures, const uint64_t *ends, bool json, struct pr_buffer *out)
{
	const struct erasures_entity *entity;
	struct pr_buffer names = {0};
	uint64_t erased = 0, deleted = 0;
	for (size_t cursor = 0;
		(entity = ps_pid_table_next(&erasures->entities, &cursor)) != NULL;) {
		erased += entity->is_erased;
		if (entity->is_restored && entity->deleted > ends[entity->shard] &&
			(deleted++ < NAMED_MAX || json)) {
			erasures_name_deleted(entity, json, &names);
		}
	}
	if (json) {
		pr_json_uint(out, "erased", erased);
		pr_json_raw(out, "deletedLater", "[");
		pr_buffer_add(out, names.data, names.size);
		pr_buffer_str(out, "]");
	}
	if (!json && erased > 0) {
		pr_buffer_printf(out,
			"\nThe events of %" PRIu64 " entities were erased or redacted again.",
			erased);
	}
	if (!json && deleted > 0) {
		pr_buffer_printf(out,
			"\n%" PRIu64 " entities that were deleted later are back:%.*s%s", deleted,
			(int)names.size, names.data,
			deleted > NAMED_MAX ? " ... (--json lists all)" : "");
	}
	pr_buffer_clear(&names);
}
