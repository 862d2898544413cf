/* recover_positions.c - reads the positions of process managers from the meta group's old log,
 * rewinds them, and encodes them for its new log. */
#include "sharding/recover/recover_positions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/system/progress.h"
#include "actors/system/progress.pb-c.h"
#include "persistence/record.h"
#include "proto/pack.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "sharding/recover/recover_ages.h"

#define PREFIX   AC_PROGRESS_TYPE "|"
#define REGISTRY AC_CONSUMER_TABLE_TYPE "|" AC_CONSUMER_REGISTRY_ID
#define FINISHED AC_CONSUMER_TABLE_TYPE "|finished-"
#define REACHED  "Reached"
#define SKIPPED  "Skipped"
#define PARTED   "Parted"
#define SKEW_MS  1000u /* assumed clock skew between two leaders */

/* The state of one pass over the meta group's log. */
struct reading {
	struct sh_positions *positions;
	/* The time to which the process managers are rewound. It is 0 in the first pass; the second
	 * pass reads their positions before that time. */
	uint64_t doubt_ms;
	uint64_t newest_ms; /* time of the last progress record */
};

/* ---- reading the old log ---- */
static struct sh_manager_position *positions_find(
	struct sh_positions *positions, struct rt_bytes pid)
{
	for (uint32_t i = 0; i < positions->count; i++) {
		if (rt_bytes_equal(positions->at[i].pid, pid)) {
			return &positions->at[i];
		}
	}
	RT_ARRAY_GROW(positions->at, positions->cap, positions->count + 1);
	positions->at[positions->count] = (struct sh_manager_position){.pid = rt_bytes_dup(pid),
		.key = ac_process_key_of(
			rt_bytes_of(pid.data + strlen(PREFIX), pid.size - strlen(PREFIX))),
		.finished = RT_MUST(
			calloc(positions->shard_count, sizeof(Troupe__Consumer__Finished *))),
		.offsets = RT_MUST(calloc(positions->shard_count, sizeof(uint64_t))),
		.sure = RT_MUST(calloc(positions->shard_count, sizeof(uint64_t)))};
	return &positions->at[positions->count++];
}

static struct sh_manager_position *positions_find_name(
	struct sh_positions *positions, const char *name)
{
	char pid[PS_PID_MAX + 1];
	snprintf(pid, sizeof(pid), PREFIX "%s", name);
	return positions_find(positions, rt_bytes_str(pid));
}

static void take_fork_point(struct sh_manager_position *position, struct rt_bytes payload)
{
	Troupe__Process__Parted *parted =
		pr_validate_unpack(&troupe__process__parted__descriptor, NULL, payload);
	if (parted != NULL) {
		/* NOLINTNEXTLINE(bugprone-sizeof-expression): an array of pointers */
		RT_ARRAY_GROW(position->forks, position->fork_cap, position->fork_count + 1);
		position->forks[position->fork_count++] = parted;
	}
}

/* Adds the process managers that the consumer registry lists to the positions in `arg`. A process
 * manager that uses runs may have left no checkpoint and no run in the surviving logs, although
 * commands that it sent survive. */
static bool positions_take_registry(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct sh_positions *positions = arg;
	struct ps_record record;
	struct ps_event event;
	(void)offset;
	positions->has_log = true;
	if (ps_record_decode(bytes, &record) != RT_OK || !rt_bytes_is(record.pid, REGISTRY)) {
		return true;
	}
	while (ps_record_next_event(&record.events, &event)) {
		Troupe__Consumer__Row *row = pr_validate_unpack_large(
			&troupe__consumer__row__descriptor, NULL, event.payload);
		Troupe__Consumer__Registration *entry =
			row == NULL ? NULL
				    : pr_validate_unpack_large(
					      &troupe__consumer__registration__descriptor, NULL,
					      rt_bytes_of(row->value.data, row->value.len));
		if (entry != NULL && !entry->projection && entry->name[0] != '\0') {
			positions_find_name(positions, entry->name)->is_fresh = entry->fresh;
		}
		troupe__consumer__registration__free_unpacked(entry, NULL);
		troupe__consumer__row__free_unpacked(row, NULL);
	}
	return true;
}

/* Keeps, for each process manager and shard, the last row that says which events beyond the
 * checkpoint are finished. Ignores rows from before an earlier recovery. */
static bool positions_take_finished(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct sh_positions *positions = arg;
	struct ps_record record;
	struct ps_event event;
	(void)offset;
	if (ps_record_decode(bytes, &record) != RT_OK ||
		!rt_bytes_has_prefix(record.pid, FINISHED)) {
		return true;
	}
	while (ps_record_next_event(&record.events, &event)) {
		Troupe__Consumer__Row *row = pr_validate_unpack_large(
			&troupe__consumer__row__descriptor, NULL, event.payload);
		Troupe__Consumer__Finished *finished =
			row == NULL
				? NULL
				: pr_validate_unpack_large(&troupe__consumer__finished__descriptor,
					  NULL, rt_bytes_of(row->value.data, row->value.len));
		struct sh_manager_position *position =
			finished != NULL && finished->name[0] != '\0'
				? sh_positions_of_key(positions, ac_process_key(finished->name))
				: NULL;
		if (position != NULL && finished->shard < positions->shard_count &&
			finished->partings == position->fork_count) {
			Troupe__Consumer__Finished *old = position->finished[finished->shard];
			position->finished[finished->shard] = finished;
			finished = old;
		}
		troupe__consumer__finished__free_unpacked(finished, NULL);
		troupe__consumer__row__free_unpacked(row, NULL);
	}
	return true;
}

static void take_reached(uint64_t *offsets, uint32_t shard_count, struct rt_bytes payload)
{
	Troupe__Process__Reached *reached =
		pr_validate_unpack(&troupe__process__reached__descriptor, NULL, payload);
	for (size_t i = 0; reached != NULL && i < reached->n_shards && i < reached->n_offsets;
		i++) {
		uint32_t shard = reached->shards[i];
		if (shard < shard_count && reached->offsets[i] > offsets[shard]) {
			offsets[shard] = reached->offsets[i];
		}
	}
	troupe__process__reached__free_unpacked(reached, NULL);
}

static void positions_forget_lists(struct sh_manager_position *position)
{
	rt_byte_list_done(&position->skips);
	position->skips = (struct rt_byte_list){0};
	while (position->fork_count > 0) {
		troupe__process__parted__free_unpacked(
			position->forks[--position->fork_count], NULL);
	}
}

static bool positions_take_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct reading *reading = arg;
	struct ps_record record;
	struct ps_event event;
	(void)offset;
	if (ps_record_peek(bytes, &record) != RT_OK || record.pid.size <= strlen(PREFIX) ||
		!rt_bytes_has_prefix(record.pid, PREFIX) ||
		ps_record_decode(bytes, &record) != RT_OK) {
		return true;
	}
	bool first_pass = reading->doubt_ms == 0;
	struct sh_manager_position *position = positions_find(reading->positions, record.pid);
	const bool is_carry = record.boundary == PS_BOUNDARY_BEGINS;
	/* The second pass skips records from the rewind time on, except those that a recovery
	 * wrote, which have several events. A carry record restates the state so that a sweep can
	 * remove earlier events, which are then days old. So it is skipped too if an earlier record
	 * was read. */
	if (!first_pass && record.time_ms >= reading->doubt_ms &&
		(record.event_count == 1 || (is_carry && position->has_earlier))) {
		return true;
	}
	position->has_earlier = !first_pass;
	reading->newest_ms =
		is_carry && reading->newest_ms != 0 ? reading->newest_ms : record.time_ms;
	if (first_pass && is_carry) {
		positions_forget_lists(position);
	}
	while (ps_record_next_event(&record.events, &event)) {
		if (rt_bytes_is(event.manifest, REACHED)) {
			position->has_progress = position->has_progress || event.payload.size > 0;
			take_reached(first_pass ? position->offsets : position->sure,
				reading->positions->shard_count, event.payload);
		} else if (first_pass && rt_bytes_is(event.manifest, SKIPPED)) {
			rt_byte_list_add(&position->skips, rt_bytes_dup(event.payload));
		} else if (first_pass && rt_bytes_is(event.manifest, PARTED)) {
			take_fork_point(position, event.payload);
		}
	}
	return true;
}

/* ---- computing the new positions ---- */
/* Clamps the process managers' positions to the ends of the logs, since new events will reuse the
 * offsets of lost ones. Lowers *whole_ms, the time up to which all logs are complete, to the end
 * time of each log that has lost events. An empty log does not lower it: its entities are lost too,
 * so it is no reason to resend commands. */
static rt_err positions_end_at_logs(struct ps_store *store, struct sh_positions *positions,
	uint64_t *whole_ms, struct rt_errinfo *info)
{
	for (uint32_t shard = 0; shard < positions->shard_count; shard++) {
		uint64_t last = positions->last[shard];
		uint64_t end_ms = UINT64_MAX;
		bool beyond = false;
		for (uint32_t i = 0; i < positions->count; i++) {
			uint64_t *offset = &positions->at[i].offsets[shard];
			beyond = beyond || *offset > last;
			*offset = *offset < last ? *offset : last;
		}
		if (beyond && last > 0) {
			RT_TRY(sh_ages_time_of(store, shard, last, &end_ms, info));
		}
		*whole_ms = end_ms < *whole_ms ? end_ms : *whole_ms;
	}
	return RT_OK;
}

static void positions_go_back(
	struct sh_manager_position *position, uint32_t shard_count, const uint64_t *remembered)
{
	for (uint32_t i = 0; i < shard_count; i++) {
		uint64_t offset =
			position->sure[i] > remembered[i] ? position->sure[i] : remembered[i];
		position->offsets[i] =
			offset < position->offsets[i] ? offset : position->offsets[i];
	}
}

/* Moves the time to which process managers are rewound to after the last sweep. The sweep may have
 * removed the stored responses to the commands that they sent for earlier events, so a resent
 * command would be refused or take effect twice. */
static rt_err positions_stay_after_sweeps(
	struct ps_store *store, struct reading *reading, uint64_t whole_ms, struct rt_errinfo *info)
{
	uint64_t swept_ms;
	RT_TRY(sh_ages_last_sweep(store, reading->positions->last, &swept_ms, info));
	if (swept_ms == 0 || swept_ms + SKEW_MS <= reading->doubt_ms) {
		return RT_OK;
	}
	reading->doubt_ms = swept_ms + SKEW_MS;
	if (whole_ms < reading->newest_ms && whole_ms < swept_ms) {
		rt_log(RT_LOG_WARN, "recover",
			"a shard lacks records from before the last sweep; commands that process "
			"managers without runs had sent by then are not sent again");
	}
	return RT_OK;
}

rt_err sh_positions_read(
	struct ps_store *store, struct sh_positions *positions, struct rt_errinfo *info)
{
	struct reading reading = {.positions = positions};
	positions->shard_count = ps_store_shard_count(store);
	RT_TRY(sh_meta_log_read(store, positions_take_record, &reading, info));
	RT_TRY(sh_meta_log_read(store, positions_take_registry, positions, info));
	uint64_t whole_ms = reading.newest_ms;
	RT_TRY(positions_end_at_logs(store, positions, &whole_ms, info));
	if (positions->count == 0) {
		return RT_OK;
	}
	if (!positions->replicated) {
		return sh_meta_log_read(store, positions_take_finished, positions, info);
	}
	reading.doubt_ms =
		whole_ms > SH_POSITIONS_MARGIN_MS ? whole_ms - SH_POSITIONS_MARGIN_MS : 1;
	RT_TRY(positions_stay_after_sweeps(store, &reading, whole_ms, info));
	RT_TRY(sh_meta_log_read(store, positions_take_record, &reading, info));
	uint64_t *remembered = RT_MUST(calloc(positions->shard_count, sizeof(*remembered)));
	rt_err err =
		sh_ages_remembered(store, positions->last, positions->window, remembered, info);
	for (uint32_t i = 0; err == RT_OK && i < positions->count; i++) {
		if (!positions->at[i].is_fresh) {
			positions_go_back(&positions->at[i], positions->shard_count, remembered);
		}
	}
	free(remembered);
	return err;
}

void sh_positions_done(struct sh_positions *positions)
{
	for (uint32_t i = 0; i < positions->count; i++) {
		rt_bytes_free(positions->at[i].pid);
		free(positions->at[i].offsets);
		free(positions->at[i].sure);
		positions_forget_lists(&positions->at[i]);
		free(positions->at[i].forks);
		for (uint32_t k = 0; k < positions->shard_count; k++) {
			troupe__consumer__finished__free_unpacked(
				positions->at[i].finished[k], NULL);
		}
		free(positions->at[i].finished);
	}
	free(positions->at);
	*positions = (struct sh_positions){0};
}

/* ---- for the recovery of runs ---- */

struct sh_manager_position *sh_positions_of_key(const struct sh_positions *positions, uint32_t key)
{
	for (uint32_t i = 0; i < positions->count; i++) {
		if (positions->at[i].key == key) {
			return &positions->at[i];
		}
	}
	return NULL;
}

struct rt_bytes sh_positions_name(const struct sh_manager_position *position)
{
	return rt_bytes_of(
		position->pid.data + strlen(PREFIX), position->pid.size - strlen(PREFIX));
}

void sh_positions_raise(
	struct sh_positions *positions, const char *name, uint32_t shard, uint64_t offset)
{
	struct sh_manager_position *position = positions_find_name(positions, name);
	position->has_progress = true;
	if (offset > position->offsets[shard] && offset <= positions->last[shard]) {
		position->offsets[shard] = offset;
	}
}

void sh_positions_assume_forks(struct sh_positions *positions, uint32_t key, uint32_t count)
{
	struct sh_manager_position *position = sh_positions_of_key(positions, key);
	while (position != NULL && position->fork_count < count) {
		take_fork_point(position, rt_bytes_str(""));
	}
}

uint32_t sh_positions_forks_before(
	const struct sh_manager_position *position, uint32_t shard, uint64_t offset)
{
	Troupe__Process__Progress progress = TROUPE__PROCESS__PROGRESS__INIT;
	progress.parted = position->forks;
	progress.n_parted = position->fork_count;
	return ac_progress_forks_before(&progress, shard, offset);
}

uint64_t sh_positions_last_fork(const struct sh_positions *positions, uint32_t shard)
{
	uint64_t last = 0;
	for (uint32_t i = 0; i < positions->count; i++) {
		const struct sh_manager_position *position = &positions->at[i];
		const Troupe__Process__Parted *parted =
			position->fork_count > 0 ? position->forks[position->fork_count - 1] : NULL;
		if (parted != NULL && shard < parted->n_offsets && parted->offsets[shard] > last) {
			last = parted->offsets[shard];
		}
	}
	return last;
}

bool sh_positions_have_lost(const struct sh_positions *positions, uint32_t shard, uint64_t offset)
{
	return shard < positions->shard_count && positions->last[shard] > 0 &&
	       offset > positions->last[shard];
}

/* ---- writing the new records ---- */

static struct rt_bytes pack_reached(
	const struct sh_positions *positions, const struct sh_manager_position *position)
{
	Troupe__Process__Reached reached = TROUPE__PROCESS__REACHED__INIT;
	reached.shards = RT_MUST(calloc(positions->shard_count, sizeof(*reached.shards)));
	reached.offsets = RT_MUST(calloc(positions->shard_count, sizeof(*reached.offsets)));
	for (uint32_t i = 0; i < positions->shard_count; i++) {
		if (position->offsets[i] > 0) {
			reached.shards[reached.n_shards++] = i;
			reached.offsets[reached.n_offsets++] = position->offsets[i];
		}
	}
	struct rt_bytes packed = pr_pack(&reached.base);
	free(reached.shards);
	free(reached.offsets);
	return packed;
}

/* Returns true if the event that an operator told the process manager to skip lies after the
 * manager's position, and is still in the log. The skip of a lost event must be dropped, because a
 * new event would get its offset and be skipped instead. */
static bool is_still_to_skip(const struct sh_positions *positions,
	const struct sh_manager_position *position, struct rt_bytes payload)
{
	Troupe__Process__Skipped *skip =
		pr_validate_unpack(&troupe__process__skipped__descriptor, NULL, payload);
	bool ahead = skip != NULL && skip->shard < positions->shard_count &&
		     skip->offset > position->offsets[skip->shard] &&
		     skip->offset <= positions->last[skip->shard];
	troupe__process__skipped__free_unpacked(skip, NULL);
	return ahead;
}

static struct ps_event_out positions_event(const char *manifest, struct rt_bytes payload)
{
	return (struct ps_event_out){
		.manifest = rt_bytes_str(manifest), .version = 1, .payload = payload};
}

/* Copies into the meta group's new log the rows that say which events the process manager has
 * finished beyond its checkpoint. Clamps each row's offset to the end of its shard's log, because
 * new events will reuse the later offsets. */
static void positions_record_finished(const struct sh_positions *positions,
	const struct sh_manager_position *position, struct sh_meta_log *log)
{
	char pid[PS_PID_MAX + 1], key[16];
	uint64_t seq = 0;
	snprintf(pid, sizeof(pid), FINISHED "%08x", position->key);
	for (uint32_t i = 0; i < positions->shard_count; i++) {
		if (position->finished[i] == NULL ||
			position->finished[i]->upto <= position->offsets[i]) {
			continue;
		}
		Troupe__Consumer__Finished finished = *position->finished[i];
		finished.upto =
			finished.upto < positions->last[i] ? finished.upto : positions->last[i];
		finished.partings = position->fork_count + 1;
		const struct rt_bytes value = pr_pack(&finished.base);
		Troupe__Consumer__Row row = TROUPE__CONSUMER__ROW__INIT;
		snprintf(key, sizeof(key), "%u", i);
		row.key = key;
		row.value = (ProtobufCBinaryData){
			.len = value.size, .data = (uint8_t *)(uintptr_t)value.data};
		const struct rt_bytes packed = pr_pack(&row.base);
		sh_meta_log_add_event(log, pid, ++seq, "Stored", packed);
		rt_bytes_free(packed);
		rt_bytes_free(value);
	}
}

void sh_positions_record(
	const struct sh_positions *positions, uint32_t index, struct sh_meta_log *log)
{
	const struct sh_manager_position *position = &positions->at[index];
	Troupe__Process__Parted parted = TROUPE__PROCESS__PARTED__INIT;
	parted.offsets = (uint64_t *)(uintptr_t)positions->last;
	parted.n_offsets = positions->shard_count;
	struct rt_bytes now = pr_pack(&parted.base);
	struct rt_bytes reached = pack_reached(positions, position);
	struct ps_event_out *events =
		RT_MUST(calloc(2u + position->fork_count + position->skips.count, sizeof(*events)));
	uint32_t count = 0;
	events[count++] = positions_event(REACHED, reached);
	for (uint32_t i = 0; i < position->fork_count; i++) {
		events[count++] = positions_event(PARTED, pr_pack(&position->forks[i]->base));
	}
	events[count++] = positions_event(PARTED, now);
	/* Carry over the events that the process manager must skip. If a skip does not fit into the
	 * record (PS_EVENTS_MAX), the process manager gets stuck at that event again. */
	for (uint32_t i = 0; i < position->skips.count && count < PS_EVENTS_MAX; i++) {
		if (is_still_to_skip(positions, position, position->skips.at[i])) {
			events[count++] = positions_event(SKIPPED, position->skips.at[i]);
		}
	}
	const struct ps_record record = {.kind = PS_KIND_COMMAND,
		.time_ms = rt_clock_wall_ms(),
		.pid = position->pid,
		.first_seq = 1,
		.event_count = count};
	sh_meta_log_add(log, record, events);
	for (uint32_t i = 0; i < position->fork_count; i++) {
		rt_bytes_free(events[1 + i].payload);
	}
	free(events);
	rt_bytes_free(reached);
	rt_bytes_free(now);
	positions_record_finished(positions, position, log);
}
