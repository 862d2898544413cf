/* together.c - decodes and sorts the parts of a "$Together" command. */
#include "proto/together.h"

static int parts_compare(const struct pr_part *a, const struct pr_part *b)
{
	const int order = rt_bytes_compare(a->type, b->type);
	return order != 0 ? order : rt_bytes_compare(a->id, b->id);
}

static rt_err parts_insert(
	struct pr_parts *parts, const struct pr_call *in, struct rt_errinfo *info)
{
	const struct pr_part part = {
		in->type, in->id, in->name, in->payload, in->expected, parts->count, in->json};
	uint32_t at = parts->count;
	if (at == PR_PARTS_MAX) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "at most %u commands can be sent together", PR_PARTS_MAX);
	}
	if (in->kind != 0 || in->command_id.size > 0 || in->metadata.size > 0 ||
		in->depends_on.size > 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"part %u: must be a command without its own command id, metadata or "
			"dependencies; give those for the whole call",
			at);
	}
	for (; at > 0 && parts_compare(&parts->at[at - 1], &part) > 0; at--) {
		parts->at[at] = parts->at[at - 1];
	}
	parts->at[at] = part;
	parts->count++;
	return at > 0 && parts_compare(&parts->at[at - 1], &part) == 0
		       ? rt_errinfo_set(info, RT_E_INVAL,
				 "parts %u and %u are for the same entity; each entity may have "
				 "only one of the commands that are sent together",
				 parts->at[at - 1].index, part.index)
		       : RT_OK;
}

rt_err pr_parts_read(
	struct rt_bytes payload, uint32_t least, struct pr_parts *out, struct rt_errinfo *info)
{
	struct pr_call in;
	int got;
	out->count = 0;
	if (payload.size > PR_TOGETHER_BYTES) {
		return rt_errinfo_set(info, RT_E_TOOLARGE,
			"the commands that are sent together have %zu bytes, but the limit is %u",
			payload.size, PR_TOGETHER_BYTES);
	}
	while ((got = pr_batch_next(&payload, &in)) == 1) {
		RT_TRY(parts_insert(out, &in, info));
	}
	if (got < 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the payload of " PR_TOGETHER_COMMAND " must be a Batch in protobuf");
	}
	return out->count >= least ? RT_OK
				   : rt_errinfo_set(info, RT_E_INVAL,
					     "at least %u commands must be sent together, found %u",
					     least, out->count);
}

struct pr_call pr_part_call(const struct pr_part *part)
{
	return (struct pr_call){.type = part->type,
		.id = part->id,
		.name = part->name,
		.payload = part->payload,
		.expected = part->expected,
		.json = part->json};
}
