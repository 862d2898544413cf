/* import_hold.c - stores and checks the holds of the entities that an import replaces. */
#include "actors/entity/import_hold.h"

#include <inttypes.h>
#include <stdio.h>

#include "actors/call/owners.h"
#include "actors/entity/reply.h"
#include "proto/troupe.pb-c.h"

#define ABANDONED_MS 600000u
#define ROW_BYTES    (PS_PID_MAX + 128u)

void ac_import_hold_adopt(struct ac_shard *shard, const struct ps_timer *row)
{
	shard->replaced.entry_size = sizeof(struct rt_bytes);
	(void)ps_pid_table_put(&shard->replaced, row->what);
	shard->replaced_ms = row->due_ms > shard->replaced_ms ? row->due_ms : shard->replaced_ms;
}

static bool import_hold_write(struct ac_shard *shard, struct rt_bytes pid, bool holds)
{
	char name[24];
	uint8_t packed[ROW_BYTES];
	snprintf(name, sizeof(name), "hold-%016" PRIx64, ac_id_hash(pid));
	struct ps_timer row = {.pid = rt_bytes_str(AC_REPLACING_PID), .name = rt_bytes_str(name)};
	if (holds) {
		row.queue = rt_bytes_str(AC_REPLACING_QUEUE);
		row.what = pid;
		row.due_ms = ac_host_wall_ms(shard->host);
	}
	const struct ps_record record = {.term = shard->term,
		.kind = PS_KIND_COMMAND,
		.time_ms = ac_host_wall_ms(shard->host),
		.pid = row.pid,
		.first_seq = 1,
		.timers = rt_bytes_of(packed, (size_t)(ps_timer_put(packed, &row) - packed))};
	if (ac_shard_append(shard, &record, NULL) == 0) {
		return false;
	}
	if (holds) {
		ac_import_hold_adopt(shard, &row);
	} else {
		ps_pid_table_remove(&shard->replaced, pid);
	}
	return true;
}

bool ac_import_hold_take(struct ac_shard *shard, struct ac_call *call)
{
	uint8_t at[PS_PID_MAX];
	const struct rt_bytes pid = ac_call_pid(call, at);
	const bool holds = rt_bytes_is(call->in.payload, AC_IMPORT_HOLD);
	if (!holds && !rt_bytes_is(call->in.payload, AC_IMPORT_RELEASE)) {
		return false;
	}
	const bool changes = holds != (ps_pid_table_find(&shard->replaced, pid) != NULL);
	call->out.code = TROUPE__CODE__CODE_OK;
	call->out.repeated = !changes;
	if (changes && holds && shard->host->read_only) {
		ac_reply_disk_full(call, shard->host);
		ac_answer(shard->host, call);
	} else if (!shard->leading || (changes && !import_hold_write(shard, pid, holds))) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "the hold cannot be stored now");
		ac_answer(shard->host, call);
	} else if (shard->tail > shard->committed) {
		ac_shard_hold(shard, changes ? AC_PENDING_RECORD : AC_PENDING_HELD, shard->tail,
			NULL, call);
	} else {
		ac_shard_answer(shard, call);
	}
	return true;
}

bool ac_import_holds_back(struct ac_shard *shard, struct ac_call *call)
{
	uint8_t at[PS_PID_MAX];
	if (ps_pid_table_find(&shard->replaced, ac_call_pid(call, at)) == NULL) {
		return false;
	}
	if (ac_import_is_command(call->in.name)) {
		shard->replaced_ms = ac_host_wall_ms(shard->host);
		return false;
	}
	ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, 200, AC_BEING_REPLACED);
	return true;
}

struct rt_bytes ac_import_hold_find_abandoned(const struct ac_shard *shard)
{
	size_t cursor = 0;
	if (shard->replaced.count == 0 ||
		ac_host_wall_ms(shard->host) < shard->replaced_ms + ABANDONED_MS) {
		return (struct rt_bytes){0};
	}
	return *(const struct rt_bytes *)ps_pid_table_next(&shard->replaced, &cursor);
}
