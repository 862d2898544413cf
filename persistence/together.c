/* together.c - encodes and decodes the field `together` of a record. */
#include "persistence/together.h"

#include "persistence/timer.h"
#include "proto/field.h"

enum {
	TOGETHER_ID = 1,
	TOGETHER_PARTS,
	TOGETHER_POSITION,
	TOGETHER_EVENTS,
	TOGETHER_CODE,
	TOGETHER_FAILED,
	TOGETHER_CAUSE_SHARD,
	TOGETHER_CAUSE_OFFSET
};

struct rt_bytes ps_together_pack(const struct ps_together *together, uint8_t out[PS_TOGETHER_BYTES])
{
	uint8_t *at = pr_item_put(out, TOGETHER_ID, rt_bytes_of(together->id, PR_TOGETHER_ID));
	at = pr_number_put(at, TOGETHER_PARTS, together->parts);
	at = pr_number_put(at, TOGETHER_POSITION, together->position);
	at = pr_number_put(at, TOGETHER_EVENTS, together->events);
	at = pr_number_put(at, TOGETHER_CODE, together->code);
	at = pr_number_put(at, TOGETHER_FAILED, together->failed);
	at = pr_number_put(at, TOGETHER_CAUSE_SHARD, together->cause_shard);
	at = pr_number_put(at, TOGETHER_CAUSE_OFFSET, together->cause_offset);
	return rt_bytes_of(out, (size_t)(at - out));
}

bool ps_together_unpack(struct rt_bytes packed, struct ps_together *out)
{
	uint32_t *const numbers[] = {&out->parts, &out->position, &out->events, &out->code,
		&out->failed, &out->cause_shard};
	struct pr_field field;
	bool good = true, has_id = false;
	int got = 0;
	*out = (struct ps_together){0};
	while (good && (got = pr_field_next(&packed, &field)) == 1) {
		if (field.number == TOGETHER_ID) {
			good = field.wire == PR_WIRE_BYTES && field.bytes.size == PR_TOGETHER_ID;
			has_id = good && rt_bytes_put(out->id, field.bytes) != NULL;
		} else if (field.number < TOGETHER_CAUSE_OFFSET) {
			good = pr_field_u32(&field, numbers[field.number - TOGETHER_PARTS]);
		} else if (field.number == TOGETHER_CAUSE_OFFSET) {
			good = pr_field_u64(&field, &out->cause_offset);
		}
	}
	return good && got == 0 && has_id && out->parts <= PR_PARTS_MAX &&
	       out->position < out->parts && out->failed < out->parts;
}

bool ps_together_prepared(const struct ps_record *record, struct ps_record *out)
{
	struct rt_bytes rest = record->timers, packed;
	struct ps_timer row;
	return record->together.size > 0 && record->event_count == 0 &&
	       ps_timers_next(&rest, &packed, &row) && rt_bytes_is(row.pid, PS_TOGETHER_PID) &&
	       row.payload.size > 0 && ps_record_decode(row.what, out) == RT_OK;
}
