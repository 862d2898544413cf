/* table.c - loads and writes the rows of inlets, and applies them to the table in memory. */
#include "actors/inlets/table.h"

#include <inttypes.h>
#include <stdio.h>

#include "actors/entity/entity.h"
#include "persistence/index/timer_rows.h"
#include "proto/pack.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"

enum {
	DUE_SETTINGS = 1,
	DUE_POSITION,
	DUE_PARKED
};

struct ac_inlet *ac_inlet_table_find(struct ac_inlets *inlets, struct rt_bytes name)
{
	for (struct ac_inlet *inlet = inlets->all; inlet < inlets->all + AC_INLETS_MAX; inlet++) {
		if (rt_bytes_is(name, inlet->name)) {
			return inlet;
		}
	}
	return NULL;
}

static uint64_t inlet_table_key(const Troupe__Inlets__Message *message)
{
	return rt_hash_keyed(
		(const uint64_t[]){message->time_ms, 0}, message->id, strlen(message->id));
}

struct ac_parked_message *ac_inlet_table_find_parked(
	const struct ac_inlet *inlet, const Troupe__Inlets__Message *message)
{
	const uint64_t key = inlet_table_key(message);
	for (size_t i = inlet->parked_count; i-- > 0;) {
		if (inlet->parked[i].key == key) {
			return &inlet->parked[i];
		}
	}
	return NULL;
}

static void inlet_table_clear(struct ac_inlet *inlet)
{
	for (size_t i = 0; i < inlet->parked_count; i++) {
		troupe__inlets__message__free_unpacked(inlet->parked[i].message, NULL);
	}
	free(inlet->parked);
	troupe__inlets__inlet__free_unpacked(inlet->settings, NULL);
	troupe__inlets__position__free_unpacked(inlet->position, NULL);
	troupe__inlets__status__free_unpacked(inlet->report, NULL);
	*inlet = (struct ac_inlet){0};
}

void ac_inlets_free(struct ac_inlets *inlets)
{
	for (uint32_t i = 0; inlets != NULL && i < AC_INLETS_MAX; i++) {
		inlet_table_clear(&inlets->all[i]);
	}
	free(inlets);
}

static void inlet_table_park(
	struct ac_inlet *inlet, Troupe__Inlets__Message *message, const struct ps_timer *row)
{
	struct ac_parked_message *parked = ac_inlet_table_find_parked(inlet, message);
	if (parked == NULL) {
		RT_ARRAY_GROW(inlet->parked, inlet->parked_cap, inlet->parked_count + 1);
		parked = &inlet->parked[inlet->parked_count++];
		*parked = (struct ac_parked_message){0};
	}
	inlet->parked_bytes += row->what.size - parked->bytes;
	troupe__inlets__message__free_unpacked(parked->message, NULL);
	*parked = (struct ac_parked_message){inlet_table_key(message), row->due_ms, message,
		row->what.size, false, parked->is_ahead};
}

static bool inlet_table_apply(void *arg, const struct ps_timer_row *stored)
{
	struct ac_inlets *inlets = arg;
	const struct ps_timer *row = &stored->timer;
	struct rt_bytes type, name;
	ac_pid_split(row->pid, &type, &name);
	struct ac_inlet *inlet = ac_inlet_table_find(inlets, name);
	if (inlet == NULL && row->due_ms == DUE_SETTINGS && name.size <= PR_TYPE_MAX) {
		inlet = ac_inlet_table_find(inlets, rt_bytes_str(""));
	}
	void *value = inlet == NULL ? NULL
				    : pr_validate_unpack_large(
					      row->due_ms == DUE_SETTINGS
						      ? &troupe__inlets__inlet__descriptor
					      : row->due_ms == DUE_POSITION
						      ? &troupe__inlets__position__descriptor
						      : &troupe__inlets__message__descriptor,
					      NULL, row->what);
	if (value != NULL && row->due_ms == DUE_SETTINGS) {
		rt_bytes_put(inlet->name, name);
		troupe__inlets__inlet__free_unpacked(inlet->settings, NULL);
		inlet->settings = value;
		inlet->revision = rt_hash(row->what.data, row->what.size);
	} else if (value != NULL && row->due_ms == DUE_POSITION) {
		troupe__inlets__position__free_unpacked(inlet->position, NULL);
		inlet->position = value;
	} else if (value != NULL) {
		inlet_table_park(inlet, value, row);
	}
	return true;
}

/* ---- writing ---- */

void ac_inlet_table_write(struct ac_inlets *inlets, const struct ac_call *call)
{
	struct ac_shard *shard = inlets->shard;
	uint8_t pid[PS_PID_MAX];
	char places[PR_SHARD_OFFSETS_BYTES];
	const struct ps_record record = {.term = shard->term,
		.kind = PS_KIND_COMMAND,
		.time_ms = ac_host_wall_ms(shard->host),
		.pid = ac_call_pid(call, pid),
		.first_seq = 1,
		.depends_on = ac_decision_depends_on(call, places),
		.timers = rt_bytes_of(inlets->rows.data, inlets->rows.size)};
	if (inlets->term != 0 && record.timers.size + record.depends_on.size > 0) {
		const uint64_t offset = ac_shard_append(shard, &record, NULL);
		inlets->written = offset != 0 ? offset : inlets->written;
		inlets->term = offset != 0 ? inlets->term : 0;
	}
	pr_buffer_clear(&inlets->rows);
	inlets->row_count = 0;
}

void ac_inlet_table_change(struct ac_inlets *inlets, const struct ac_call *call,
	const ProtobufCMessage *value, bool removes)
{
	struct ac_inlet *inlet = ac_inlet_table_find(inlets, call->in.id);
	struct ac_parked_message *parked = NULL;
	const bool is_settings = value->descriptor == &troupe__inlets__inlet__descriptor;
	uint8_t pid[PS_PID_MAX];
	char key[24];
	struct ps_timer row = {.pid = ac_call_pid(call, pid),
		.name = rt_bytes_str(is_settings ? "settings" : "position"),
		.due_ms = is_settings ? DUE_SETTINGS : DUE_POSITION};
	if (value->descriptor == &troupe__inlets__message__descriptor) {
		snprintf(key, sizeof(key), "%016" PRIx64, inlet_table_key((const void *)value));
		parked = ac_inlet_table_find_parked(inlet, (const void *)value);
		row.name = rt_bytes_str(key);
		row.due_ms = parked != NULL ? parked->number
			     : inlet->parked_count > 0
				     ? inlet->parked[inlet->parked_count - 1].number + 1
				     : DUE_PARKED;
	}
	if (!removes) {
		row.queue = rt_bytes_str(AC_INLETS_TYPE);
		row.what = pr_pack(value);
		(void)inlet_table_apply(inlets, &(struct ps_timer_row){.timer = row});
		inlet = RT_MUST(ac_inlet_table_find(inlets, call->in.id));
		inlet->changed_ms =
			is_settings ? rt_thread_now_ms(inlets->host->thread) : inlet->changed_ms;
	} else if (parked != NULL) {
		inlet->parked_bytes -= parked->bytes;
		troupe__inlets__message__free_unpacked(parked->message, NULL);
		memmove(parked, parked + 1,
			(--inlet->parked_count - (size_t)(parked - inlet->parked)) *
				sizeof(*parked));
	} else if (is_settings) {
		inlet_table_clear(inlet);
	} else if (value->descriptor == &troupe__inlets__position__descriptor) {
		troupe__inlets__position__free_unpacked(inlet->position, NULL);
		inlet->position = NULL;
	}
	row.due_ms = removes ? 0 : row.due_ms;
	uint8_t *packed = RT_MUST(malloc(ps_timer_size(&row)));
	pr_buffer_add(
		&inlets->rows, (const char *)packed, (size_t)(ps_timer_put(packed, &row) - packed));
	free(packed);
	rt_bytes_free(row.what);
	if (++inlets->row_count == PS_TIMERS_MAX) {
		ac_inlet_table_write(inlets, call);
	}
}

/* ---- loading ---- */

static void inlet_table_read(struct ps_job *job, struct ps_store *store)
{
	struct ac_inlets *inlets = (struct ac_inlets *)job;
	const struct ps_timer_walk walk = {
		store, AC_INLETS_SHARD, inlet_table_apply, inlets, &inlets->info};
	for (uint32_t i = 0; i < AC_INLETS_MAX; i++) {
		inlet_table_clear(&inlets->all[i]);
	}
	inlets->err = ps_timers_due(&walk, rt_bytes_str(AC_INLETS_TYPE), (struct ps_due){0});
}

static void inlet_table_was_read(struct ps_job *job)
{
	struct ac_inlets *inlets = (struct ac_inlets *)job;
	inlets->is_loading = false;
	inlets->term = inlets->err == RT_OK ? inlets->term : 0;
}

static void inlet_table_indexed(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_inlets *inlets = RT_CONTAINER(post, struct ac_inlets, barrier.post);
	(void)thread;
	inlets->job = (struct ps_job){.work = inlet_table_read, .done = inlet_table_was_read};
	ac_host_read_or_fail(inlets->host, &inlets->job, &inlets->err);
}

bool ac_inlet_table_is_loaded(struct ac_inlets *inlets)
{
	const struct ac_shard *shard = inlets->shard;
	const bool has_uncommitted =
		inlets->written > shard->committed && inlets->written <= shard->tail;
	if (!inlets->is_loading && inlets->term != shard->term && !has_uncommitted) {
		inlets->is_loading = true;
		inlets->term = shard->term;
		inlets->written = 0;
		inlets->barrier = (struct ps_barrier){
			.post.run = inlet_table_indexed, .thread = inlets->host->thread};
		ps_stage_barrier(inlets->host->stage, &inlets->barrier);
	}
	return !inlets->is_loading && inlets->term == shard->term;
}

void ac_inlets_leave(struct ac_inlets *inlets)
{
	if (inlets != NULL) {
		inlets->term = 0;
	}
}
