/* freed.c - serves the query Deleted, which pages through the deleted entities that a shard's
 * permanent log of removals (removal_log.h) lists. */
#include "actors/sweep/freed.h"

#include "actors/call/sweep_calls.h"
#include "actors/entity/reply.h"
#include "actors/system/removal_log.h"
#include "persistence/index/timer_rows.h"
#include "proto/buffer_fields.h"
#include "proto/troupe.pb-c.h"

#define PAGE_BYTES (256u << 10)

enum {
	FREED_ENTITIES = 1,
	FREED_NEXT
};

struct freed_page {
	struct ps_job job; /* must be first, for casts */
	struct ac_host *host;
	struct ac_call *call;
	uint32_t shard;
	Troupe__Sweeps__Cursor *cursor;
	struct pr_buffer page;
	rt_err err;
	struct rt_errinfo info;
};

static bool freed_visit(void *arg, const struct ps_timer_row *row)
{
	struct freed_page *read = arg;
	if (read->page.size >= PAGE_BYTES) {
		pr_buffer_bytes(&read->page, FREED_NEXT, row->timer.name);
		return false;
	}
	Troupe__Removals__Entry *entry = ac_removal_entry_of(&row->timer);
	Troupe__Sweeps__Subjects deleted = TROUPE__SWEEPS__SUBJECTS__INIT;
	if (entry != NULL && entry->n_deleted > 0) {
		deleted.ids = entry->deleted;
		deleted.n_ids = entry->n_deleted;
		deleted.until_ms = entry->time_ms;
		pr_buffer_message(&read->page, FREED_ENTITIES, &deleted.base);
	}
	troupe__removals__entry__free_unpacked(entry, NULL);
	return true;
}

static void freed_work(struct ps_job *job, struct ps_store *store)
{
	struct freed_page *read = (struct freed_page *)job;
	const struct ps_timer_walk walk = {store, read->shard, freed_visit, read, &read->info};
	read->err = ps_timers_named(
		&walk, rt_bytes_str(AC_REMOVAL_LOG_PID), rt_bytes_str(read->cursor->after));
}

static void freed_done(struct ps_job *job)
{
	struct freed_page *read = (struct freed_page *)job;
	if (read->err == RT_OK) {
		ac_call_payload_take(read->call, (uint8_t *)read->page.data, read->page.size);
	} else {
		pr_buffer_clear(&read->page);
		ac_call_fail(read->call, TROUPE__CODE__CODE_UNAVAILABLE, "%s",
			rt_errinfo_text(&read->info, read->err));
	}
	ac_answer(read->host, read->call);
	troupe__sweeps__cursor__free_unpacked(read->cursor, NULL);
	free(read);
}

void ac_freed_call(struct ac_shard *shard, struct ac_call *call)
{
	Troupe__Sweeps__Cursor *cursor =
		ac_payload_unpack(call, &troupe__sweeps__cursor__descriptor);
	if (cursor != NULL && (call->in.json || strlen(cursor->after) > PS_TIMER_NAME_MAX)) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"Deleted takes protobuf, and the `next` of its last response");
		troupe__sweeps__cursor__free_unpacked(cursor, NULL);
		cursor = NULL;
	}
	if (cursor == NULL) {
		ac_answer(shard->host, call);
		return;
	}
	struct freed_page *read = RT_MUST(malloc(sizeof(*read)));
	*read = (struct freed_page){.job = {.work = freed_work, .done = freed_done},
		.host = shard->host,
		.call = call,
		.shard = shard->index,
		.cursor = cursor};
	ac_host_read_or_fail(shard->host, &read->job, &read->err);
}
