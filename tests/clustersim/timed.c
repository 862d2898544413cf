/* Timers, effects and schedules from the beginning of a world to its end. */
#include "tests/clustersim/timed.h"

#include <stdlib.h>

#include "runtime/base/assert.h"

void *cs_timed_unpack(struct cs *cs, const ProtobufCMessageDescriptor *of, struct rt_bytes bytes)
{
	void *message = protobuf_c_message_unpack(of, NULL, bytes.size, bytes.data);
	CS_CHECK(cs, message != NULL, "%zu bytes are no %s", bytes.size, of->name);
	return message;
}

struct cs_order *cs_timed_order(struct cs *cs, uint64_t mark)
{
	CS_CHECK(cs, mark >= 1 && mark <= cs->timed->order_count, "nobody gave the order %" PRIu64,
		mark);
	return &cs->timed->orders[mark];
}

void cs_timed_kill_leader(struct cs *cs, uint32_t shard, uint32_t percent)
{
	const struct cs_node *leader = cs_check_leader(cs, shard);
	if (leader != NULL) {
		cs_kill_by(cs, &cs->nodes[leader->id], percent, cs->shape.disk.sync_min);
	}
}

void cs_timed_start(struct cs *cs)
{
	cs->timed = RT_MUST(calloc(1, sizeof(*cs->timed)));
	for (uint32_t alarm = 0; alarm < CS_ALARMS; alarm++) {
		char id[16];
		snprintf(id, sizeof(id), "a%u", alarm);
		struct ac_call call = {
			.in = {.type = rt_bytes_str("alarm"), .id = rt_bytes_str(id)}};
		sh_region_address(&call, cs->shape.shards);
		cs->timed->shard[alarm] = call.shard;
	}
	if (cs->night) {
		cs_nights_start(cs);
	}
	if (cs->shape.alarms > 0) {
		cs_alarms_start(cs);
	}
	if (cs->shape.alarms > 0 && cs->shape.effects) {
		cs_senders_start(cs);
		cs_effects_start(cs);
	}
	if (cs->shape.alarms > 0 && cs->shape.schedules) {
		cs_schedules_start(cs);
	}
}

void cs_timed_record(struct cs *cs, uint64_t offset, const struct ps_record *record)
{
	struct rt_bytes type;
	struct rt_bytes id;
	if (record->kind != PS_KIND_COMMAND) {
		return;
	}
	ac_pid_split(record->pid, &type, &id);
	if (!rt_bytes_equal(type, rt_bytes_str("alarm"))) {
		return;
	}
	struct rt_bytes events = record->events;
	struct ps_event event = {0};
	bool has_event = ps_record_next_event(&events, &event);
	if (id.data[0] == 's') {
		Alarm__Rang *rang = CS_UNPACK(cs, alarm__rang, event.payload);
		cs_schedules_rang(cs, rang, record->command_id);
		CS_FREE(rang);
	} else if (rt_bytes_equal(event.manifest, rt_bytes_str("Asked"))) {
		Alarm__Asked *asked = CS_UNPACK(cs, alarm__asked, event.payload);
		cs_effects_asked(cs, asked->sent, asked->time_ms);
		CS_FREE(asked);
	} else if (rt_bytes_equal(event.manifest, rt_bytes_str("Answered"))) {
		Alarm__Answered *outcome = CS_UNPACK(cs, alarm__answered, event.payload);
		cs_effects_answered(cs, outcome);
		CS_FREE(outcome);
	} else {
		cs_rings_record(
			cs, id.data[1] - (uint32_t)'0', offset, record, has_event ? &event : NULL);
	}
}

/* A clock that was ahead may have put a next try off by hours. */
const char *cs_timed_lacks(const struct cs *cs)
{
	bool put_off = cs->wall.victim != 0 && !cs->wall.ended;
	const char *why = cs->timed->asking > 0 ? "orders are under way" : NULL;
	why = why == NULL ? cs_rings_lacks(cs, cs_true_ms(cs) + 1000) : why;
	why = why == NULL && !put_off ? cs_effects_lacks(cs) : why;
	return why == NULL && !put_off ? cs_schedules_lacks(cs) : why;
}

/* To just before the last timer, which then has to wait for the rest of its time. */
bool cs_timed_pass_days(struct cs *cs)
{
	uint64_t until_ms = cs_rings_last_due_ms(cs);
	bool first = !cs->wall.ended;
	cs->wall.ended = true;
	if (until_ms == 0 && (!first || cs->shape.alarms == 0)) {
		return false;
	}
	uint64_t least_ms = cs_true_ms(cs) + (cs->wall.victim != 0 && first ? CS_DAY_MS : 1000);
	cs_wall_leap(cs, (until_ms > least_ms ? until_ms : least_ms) - 300 - cs_true_ms(cs));
	return true;
}

size_t cs_timed_bytes(const struct cs *cs)
{
	return mem_block_bytes(cs->timed->orders);
}

void cs_timed_check(struct cs *cs)
{
	cs_effects_check(cs);
	if (cs->night) {
		cs_nights_check(cs);
	}
}

void cs_timed_done(struct cs *cs)
{
	cs_service_call_done(cs);
	free(cs->timed->orders);
	free(cs->timed);
}
