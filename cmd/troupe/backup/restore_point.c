/* restore_point.c - parses --at, and decides which records belong to that point. */
#include "cmd/troupe/backup/restore_point.h"

#include <inttypes.h>

#include "actors/call/copy_command.h"
#include "cmd/text.h"
#include "cmd/troupe/options.h"
#include "persistence/sweep/sweep.h"
#include "proto/position.h"
#include "proto/shard_offsets.h"
#include "runtime/base/assert.h"
#include "runtime/base/instant.h"
#include "runtime/base/text.h"
#include "sharding/replica/history.h"

/* Returns when a record was written, or 0 if it has no wall-clock time, as in Raft's records. */
static uint64_t point_time_of(const struct ps_record *record)
{
	return record->kind == PS_KIND_COMMAND || record->kind == PS_KIND_PATCH ||
			       ps_record_is_sweep(record)
		       ? ac_copy_written_ms(record)
		       : 0;
}

rt_err tr_stored_decode(struct tr_stored *stored, struct rt_errinfo *info)
{
	return ps_record_decode(stored->bytes, &stored->record) == RT_OK
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_CORRUPT,
				 "the backup is damaged: the record at %u:%" PRIu64
				 " cannot be decoded",
				 stored->shard, stored->offset);
}

rt_err tr_stored_compare(struct ps_store *store, struct tr_stored stored, struct rt_errinfo *info)
{
	struct tr_stored own = stored;
	RT_TRY(tr_stored_decode(&stored, info));
	RT_TRY(ps_store_get(store, own.shard, own.offset, &own.bytes, info));
	const rt_err err = tr_stored_decode(&own, info);
	rt_bytes_free(own.bytes);
	RT_TRY(err);
	const bool is_swept = own.record.needs_sweep != 0 || stored.record.needs_sweep != 0;
	return is_swept || (own.record.term == stored.record.term &&
				   own.record.time_ms == stored.record.time_ms)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_EXISTS,
				 "the backup does not continue the standby: they differ at "
				 "%u:%" PRIu64 "; restore it into a new directory",
				 own.shard, own.offset);
}

static rt_err point_check_mark(
	struct tr_point *point, const struct tr_stored *stored, struct rt_errinfo *info)
{
	uint32_t shard = stored->shard;
	struct tr_term *term = &point->terms[shard];
	if (stored->offset == 1 || stored->record.term != term->number) {
		*term = (struct tr_term){stored->record.term, sh_history_mark_of(stored->bytes)};
	}
	if (stored->offset == point->least[shard] && term->mark != point->marks[shard]) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--at: the position belongs to a different history than this backup: they "
			"differ at %u:%" PRIu64,
			shard, stored->offset);
	}
	return RT_OK;
}

rt_err tr_point_includes(
	struct tr_point *point, const struct tr_stored *stored, bool *out, struct rt_errinfo *info)
{
	uint32_t shard = stored->shard;
	if (stored->offset > point->least[shard] &&
		point_time_of(&stored->record) > point->time_ms) {
		point->most[shard] = 0;
	}
	*out = stored->offset <= point->least[shard] || stored->offset <= point->most[shard];
	return point->marks[shard] != 0 ? point_check_mark(point, stored, info) : RT_OK;
}

/* Sets the restore point to a time. The records of every backup taken by that time are included,
 * whatever timestamps the nodes' clocks gave them. */
static void point_set_time(const struct ps_backup *backup, uint64_t time_ms, struct tr_point *out)
{
	const struct ps_backup_part *last = ps_backup_last(backup);
	const struct ps_backup_part *before = NULL;
	for (const struct ps_backup_part *part = backup->parts; part <= last; part++) {
		before = part->time_ms <= time_ms ? part : before;
	}
	out->time_ms = time_ms;
	for (uint32_t i = 0; i + 1 < backup->log_count; i++) {
		out->least[i] = before != NULL ? before->ends[i].first_asked : 0;
		out->most[i] = last->ends[i].second_asked;
	}
}

/* The first event of a shard. */
struct first_event {
	uint64_t offset, time_ms; /* both are 0 if the shard has no event */
};

static bool point_find_event(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK || record.event_count == 0 ||
		point_time_of(&record) == 0) {
		return true;
	}
	*(struct first_event *)arg = (struct first_event){offset, point_time_of(&record)};
	return false;
}

/* Rejects a time before all events, which is almost certainly a mistyped date. */
static rt_err point_check_not_empty(
	struct ps_backup *backup, const struct tr_point *point, struct rt_errinfo *info)
{
	char wanted[RT_INSTANT_CHARS], begin[RT_INSTANT_CHARS];
	uint64_t begin_ms = UINT64_MAX;
	for (uint32_t shard = 0; shard + 1 < backup->log_count; shard++) {
		struct first_event first = {0};
		RT_TRY(ps_backup_read(backup, shard, 1, point_find_event, &first, info));
		if (first.offset == 0) {
			continue;
		}
		if (first.offset <= point->least[shard] || first.time_ms <= point->time_ms) {
			return RT_OK;
		}
		begin_ms = first.time_ms < begin_ms ? first.time_ms : begin_ms;
	}
	if (begin_ms == UINT64_MAX) {
		return RT_OK;
	}
	rt_instant_print(point->time_ms, wanted);
	rt_instant_print(begin_ms, begin);
	return rt_errinfo_set(info, RT_E_INVAL,
		"%s is before the first event, which is from %s: nothing would be restored; check "
		"the date",
		wanted, begin);
}

static rt_err point_read_time(
	struct ps_backup *backup, uint64_t time_ms, struct tr_point *out, struct rt_errinfo *info)
{
	char wanted[RT_INSTANT_CHARS], end[RT_INSTANT_CHARS];
	uint64_t end_ms = ps_backup_last(backup)->time_ms;
	if (time_ms > end_ms) {
		rt_instant_print(time_ms, wanted);
		rt_instant_print(end_ms, end);
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s is after backup %u, which was taken at %s; take a new backup, or leave "
			"out --at",
			wanted, ps_backup_last(backup)->number, end);
	}
	point_set_time(backup, time_ms, out);
	return point_check_not_empty(backup, out, info);
}

/* Rejects an offset too close to the end of the backup. A backup samples each log's end three times
 * (struct ps_backup_end), and may lack the causes of the records beyond the second sample. */
static rt_err point_check_place(
	const struct ps_backup *backup, uint32_t shard, uint64_t offset, struct rt_errinfo *info)
{
	uint64_t end = ps_backup_last(backup)->ends[shard].second_asked;
	return offset <= end
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "%u:%" PRIu64 " is after backup %u, which ends at %u:%" PRIu64,
				 shard, offset, ps_backup_last(backup)->number, shard, end);
}

static bool point_take_time(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	uint64_t *time_ms = arg;
	struct ps_record record;
	(void)offset;
	if (ps_record_decode(bytes, &record) != RT_OK || point_time_of(&record) == 0) {
		return true;
	}
	*time_ms = point_time_of(&record) <= *time_ms ? point_time_of(&record) - 1 : *time_ms;
	return false;
}

/* Sets the restore point from a list of SHARD:OFFSET pairs. Each listed shard is restored up to its
 * offset, and the others up to the last time before any listed shard wrote a later record. */
static rt_err point_read_places(struct ps_backup *backup, const struct pr_shard_offsets *places,
	struct tr_point *out, struct rt_errinfo *info)
{
	uint64_t time_ms = ps_backup_last(backup)->time_ms;
	for (const struct pr_shard_offset *at = places->at; at < places->at + places->count; at++) {
		RT_TRY(point_check_place(backup, at->shard, at->offset, info));
		RT_TRY(ps_backup_read(
			backup, at->shard, at->offset + 1, point_take_time, &time_ms, info));
	}
	point_set_time(backup, time_ms, out);
	for (const struct pr_shard_offset *at = places->at; at < places->at + places->count; at++) {
		out->least[at->shard] = out->most[at->shard] = at->offset;
	}
	return RT_OK;
}

static rt_err point_parse(
	struct ps_backup *backup, const char *text, struct tr_point *out, struct rt_errinfo *info)
{
	uint32_t shards = backup->log_count - 1;
	struct pr_shard_offsets places;
	uint64_t number = 0;
	bool is_number = cmd_text_number(text, &number) && number > 0;
	if (is_number && number < TR_TIMES_FROM_MS) {
		point_set_time(backup, ps_backup_last(backup)->time_ms, out);
		out->seq = number;
		return RT_OK;
	}
	if (is_number || rt_instant_parse(text, &number)) {
		return point_read_time(backup, number, out, info);
	}
	if (pr_position_parse_marked(text, out->least, out->marks, shards)) {
		for (uint32_t i = 0; i < shards; i++) {
			RT_TRY(point_check_place(backup, i, out->least[i], info));
		}
		return RT_OK;
	}
	memset(out->marks, 0, shards * sizeof(*out->marks));
	if (text[0] != 'f' && pr_shard_offsets_parse(rt_bytes_str(text), shards, &places) == NULL &&
		places.count > 0) {
		return point_read_places(backup, &places, out, info);
	}
	return rt_errinfo_set(info, RT_E_INVAL,
		"expected a time with its zone like 2026-11-29T12:00:00Z, SHARD:OFFSET or a feed "
		"position with %u shards, found \"%.60s\"",
		shards, text);
}

rt_err tr_point_read(
	struct ps_backup *backup, const char *at, struct tr_point *out, struct rt_errinfo *info)
{
	*out = (struct tr_point){.least = RT_MUST(calloc(backup->log_count, sizeof(*out->least))),
		.most = RT_MUST(calloc(backup->log_count, sizeof(*out->most))),
		.terms = RT_MUST(calloc(backup->log_count, sizeof(*out->terms))),
		.marks = RT_MUST(calloc(backup->log_count, sizeof(*out->marks)))};
	if (at == NULL) {
		point_set_time(backup, ps_backup_last(backup)->time_ms, out);
		return RT_OK;
	}
	struct rt_bytes typed = rt_text_trim(rt_bytes_str(at));
	char *text = RT_MUST(strndup((const char *)typed.data, typed.size));
	rt_err err = point_parse(backup, text, out, info);
	free(text);
	return err == RT_E_INVAL ? rt_errinfo_wrap(info, err, "--at") : err;
}

void tr_point_done(struct tr_point *point)
{
	free(point->least);
	free(point->most);
	free(point->marks);
	free(point->terms);
	*point = (struct tr_point){0};
}
