/* step.c - encodes and decodes a step: the message that carries a transaction's remaining parts to
 * the next entity. Its fields are a Batch with the parts, and three more. */
#include "actors/together/together_core.h"
#include "proto/field.h"
#include "runtime/base/assert.h"

enum {
	STEP_PARTS = 1, /* a Batch, with one Call for each part */
	/* a Batch with one Call, which holds the fields that all parts of the transaction share */
	STEP_CALLER,
	STEP_TOGETHER,
	STEP_RECALLS
};
#define HEADS_BYTES 32u /* space for the protobuf tags and lengths of the STEP_ fields */

struct rt_bytes ac_step_pack(const struct ac_step *step, uint32_t skipped)
{
	struct pr_call parts[PR_PARTS_MAX];
	uint8_t together[PS_TOGETHER_BYTES];
	const size_t caller_size = pr_call_size(&step->caller);
	size_t parts_size = 0;
	for (uint32_t i = skipped; i < step->parts.count; i++) {
		parts[i] = pr_part_call(&step->parts.at[i]);
		parts_size += pr_call_size(&parts[i]);
	}
	uint8_t *packed =
		RT_MUST(malloc(parts_size + caller_size + sizeof(together) + HEADS_BYTES));
	uint8_t *at = pr_item_begin(packed, STEP_PARTS, parts_size);
	for (uint32_t i = skipped; i < step->parts.count; i++) {
		at = pr_call_put(at, &parts[i]);
	}
	at = pr_call_put(pr_item_begin(at, STEP_CALLER, caller_size), &step->caller);
	at = pr_item_put(at, STEP_TOGETHER, ps_together_pack(&step->together, together));
	at = pr_number_put(at, STEP_RECALLS, step->recalls);
	return rt_bytes_of(packed, (size_t)(at - packed));
}

bool ac_step_read(struct rt_bytes packed, struct ac_step *out)
{
	struct rt_bytes fields[STEP_RECALLS] = {{0}};
	struct pr_field field;
	struct rt_errinfo info;
	int got;
	out->recalls = false;
	while ((got = pr_field_next(&packed, &field)) == 1) {
		if (field.number < STEP_RECALLS) {
			fields[field.number] = field.bytes;
		} else if (field.number == STEP_RECALLS) {
			out->recalls = field.value != 0;
		}
	}
	return got == 0 && pr_parts_read(fields[STEP_PARTS], 1, &out->parts, &info) == RT_OK &&
	       pr_batch_next(&fields[STEP_CALLER], &out->caller) == 1 &&
	       ps_together_unpack(fields[STEP_TOGETHER], &out->together) &&
	       (out->recalls || out->together.position + out->parts.count == out->together.parts);
}
