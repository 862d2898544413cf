/* erasures.c - collects the patches and later tombstones of a backup, and applies the patches. */
#include "cmd/troupe/backup/erasures.h"

#include <inttypes.h>

#include "actors/contract/call.h"
#include "actors/contract/consumer_table.h"
#include "actors/contract/sweep_calls.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/terminal.h"
#include "persistence/sweep_range.h"
#include "proto/field.h"
#include "runtime/base/assert.h"

#define ROW_KEY   1u /* the field of a table's Row */
#define NAMED_MAX 10u

struct erasures_entity {
	struct rt_bytes pid;
	uint32_t shard;
	uint64_t patched, deleted; /* offsets of its newest patch and tombstone, or 0 */
	bool is_restored, is_erased;
};

struct erasures_scan {
	struct tr_erasures *erasures;
	uint32_t shard;
	uint64_t least; /* the restore has at least the records up to this offset */
	bool undoes;    /* the patches after `least` do not count */
	bool has_patches;
};

/* A leader notes each erasure in the meta log, so without one the older records need not be read. */
static bool erasures_visit_meta(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct erasures_scan *scan = arg;
	struct ps_record record;
	struct ps_event event;
	struct rt_bytes key;
	(void)offset;
	scan->has_patches = ps_record_decode(bytes, &record) == RT_OK &&
			    rt_bytes_is(record.pid, AC_CONSUMER_TABLE_TYPE "|" AC_REMOVALS_ID) &&
			    ps_record_next_event(&record.events, &event) &&
			    pr_item_next(&event.payload, ROW_KEY, &key) == 1 && key.size > 0 &&
			    key.data[0] == AC_REMOVAL_CHANGED;
	return !scan->has_patches;
}

static bool erasures_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	const struct erasures_scan *scan = arg;
	struct tr_erasures *erasures = scan->erasures;
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		return true; /* If it is restored, that reports the damage. */
	}
	const bool patches = record.kind == PS_KIND_PATCH &&
			     (!scan->undoes || offset <= scan->least) &&
			     ps_patches_add(&erasures->patches[scan->shard], bytes);
	const bool deletes = record.boundary == PS_BOUNDARY_ENDS && offset > scan->least &&
			     !rt_bytes_is(record.by, AC_RETENTION_BY);
	if (patches || deletes) {
		struct erasures_entity *entity = ps_pid_table_put(&erasures->entities, record.pid);
		entity->shard = scan->shard;
		*(patches ? &entity->patched : &entity->deleted) = offset;
	}
	return true;
}

/* Reading a patch twice does no harm. */
static rt_err erasures_scan_backup(struct erasures_scan *scan, struct ps_backup *backup,
	const struct tr_point *point, struct rt_errinfo *info)
{
	struct ps_backup_span span = {
		.log = backup->log_count - 1, .last = backup->part_count - 1, .from = 1};
	RT_TRY(ps_backup_read(backup, &span, erasures_visit_meta, scan, info));
	for (scan->shard = 0; scan->shard < scan->erasures->shard_count; scan->shard++) {
		scan->least = point->least[scan->shard];
		span.log = scan->shard;
		span.from = scan->has_patches ? 1 : scan->least + 1;
		RT_TRY(ps_backup_read(backup, &span, erasures_visit, scan, info));
	}
	return RT_OK;
}

static rt_err erasures_scan_newest(struct erasures_scan *scan, const struct tr_options *options,
	const struct ps_backup *chosen, const struct tr_point *point, struct rt_errinfo *info)
{
	struct ps_backup *newest = NULL;
	RT_TRY(ps_backup_open(chosen->path, UINT32_MAX, &newest, info));
	rt_err err = RT_OK;
	if (ps_backup_last(newest)->number > ps_backup_last(chosen)->number &&
		newest->log_count == chosen->log_count &&
		strcmp(newest->cluster, chosen->cluster) == 0) {
		err = ps_backup_unlock(newest, options->backup.keys, info);
		err = err == RT_OK ? erasures_scan_backup(scan, newest, point, info) : err;
	}
	ps_backup_close(newest);
	return err;
}

void tr_erasures_read(struct tr_erasures *erasures, const struct tr_options *options,
	struct ps_backup *backup, const struct tr_point *point)
{
	struct erasures_scan scan = {.erasures = erasures, .undoes = options->backup.undo_erasures};
	struct rt_errinfo info = {0};
	*erasures = (struct tr_erasures){
		.patches = RT_MUST(calloc(backup->log_count, sizeof(*erasures->patches))),
		.shard_count = backup->log_count - 1,
		.entities.entry_size = sizeof(struct erasures_entity)};
	if (erasures_scan_backup(&scan, backup, point, &info) != RT_OK ||
		(options->backup.number != 0 &&
			erasures_scan_newest(&scan, options, backup, point, &info) != RT_OK)) {
		tr_terminal_error(
			"erasures and redactions may be undone by this restore, because a part of "
			"the backup cannot be read: %s",
			info.text);
	}
}

void tr_erasures_done(struct tr_erasures *erasures)
{
	for (uint32_t i = 0; i < erasures->shard_count; i++) {
		ps_patches_done(&erasures->patches[i]);
	}
	free(erasures->patches);
	ps_pid_table_clear(&erasures->entities);
	pr_buffer_clear(&erasures->record);
}

rt_err tr_erasures_apply(
	struct tr_erasures *erasures, struct tr_stored *stored, struct rt_errinfo *info)
{
	struct erasures_entity *entity =
		stored->record.kind == PS_KIND_COMMAND
			? ps_pid_table_find(&erasures->entities, stored->record.pid)
			: NULL;
	struct ps_sweep_edit edit = {.record = stored->record, .effect = PS_SWEEP_CLEARS};
	struct rt_bytes patched;
	if (entity != NULL) {
		entity->is_restored = true;
	}
	if (entity == NULL || stored->offset > entity->patched) {
		return RT_OK;
	}
	RT_TRY(ps_patches_apply(
		&erasures->patches[stored->shard], stored->offset, stored->bytes, &patched, info));
	entity->is_erased = entity->is_erased || patched.size > 0;
	edit.bytes = patched.size > 0 ? patched : stored->bytes;
	edit.strips = edit.record.stripped == PS_STRIPPED_NOT && edit.record.command_id.size > 0;
	ps_sweep_rewrite(&edit, edit.record.needs_sweep, &erasures->record);
	rt_bytes_free(patched);
	stored->bytes = rt_bytes_of(erasures->record.data, erasures->record.size);
	return tr_stored_decode(stored, info);
}

bool tr_erasures_come_later(
	const struct tr_erasures *erasures, struct rt_bytes pid, const uint64_t *ends)
{
	const struct erasures_entity *entity = ps_pid_table_find(&erasures->entities, pid);
	return entity != NULL && entity->patched > ends[entity->shard];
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
