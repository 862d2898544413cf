/* parts.c - packs and validates the parts of a C application's transaction. */
#include "actors/module/parts.h"

#include <stdlib.h>

#include "actors/call/call.h"
#include "proto/pack.h"
#include "runtime/base/assert.h"

const char *ac_parts_defect(const struct troupe_part *parts, size_t count)
{
	if (parts == NULL || count < PR_PARTS_MIN || count > PR_PARTS_MAX) {
		return "sends fewer than 2 or more than 8 commands together";
	}
	for (size_t i = 0; i < count; i++) {
		if (parts[i].type == NULL || parts[i].id == NULL || parts[i].command == NULL) {
			return "sends a part without a type, id or command";
		}
	}
	return NULL;
}

struct rt_bytes ac_parts_join(const struct pr_call *calls, size_t count)
{
	size_t size = 0;
	for (size_t i = 0; i < count; i++) {
		size += pr_call_size(&calls[i]);
	}
	uint8_t *packed = RT_MUST(malloc(size + 1)), *at = packed;
	for (size_t i = 0; i < count; i++) {
		at = pr_call_put(at, &calls[i]);
	}
	return rt_bytes_of(packed, size);
}

struct rt_bytes ac_parts_pack(const struct troupe_part *parts, size_t count)
{
	struct pr_call calls[PR_PARTS_MAX] = {0};
	RT_ASSERT(count <= PR_PARTS_MAX);
	for (size_t i = 0; i < count; i++) {
		calls[i] = (struct pr_call){.type = rt_bytes_str(parts[i].type),
			.id = rt_bytes_str(parts[i].id),
			.name = rt_bytes_str(parts[i].command)};
		if (parts[i].message != NULL) {
			calls[i].payload = pr_pack(parts[i].message);
		}
	}
	const struct rt_bytes packed = ac_parts_join(calls, count);
	for (size_t i = 0; i < count; i++) {
		rt_bytes_free(calls[i].payload);
	}
	return packed;
}

size_t ac_parts_unpack(struct rt_bytes payload, struct pr_call out[PR_PARTS_MAX])
{
	size_t count = 0;
	while (count < PR_PARTS_MAX && pr_batch_next(&payload, &out[count]) == 1) {
		count++;
	}
	return count;
}

struct pr_call ac_parts_first(struct rt_bytes payload)
{
	struct pr_parts parts;
	struct rt_errinfo info = {0};
	struct pr_call given = {0};
	if (pr_parts_read(payload, 1, &parts, &info) == RT_OK) {
		return pr_part_call(&parts.at[0]);
	}
	/* The payload is invalid and the node will reject it, so any entity will do as the
	 * address. */
	(void)pr_batch_next(&payload, &given);
	return given;
}

rt_err ac_parts_check(struct rt_bytes payload, struct pr_parts *out, struct rt_errinfo *info)
{
	RT_TRY(pr_parts_read(payload, PR_PARTS_MIN, out, info));
	for (const struct pr_part *part = out->at; part < out->at + out->count; part++) {
		if (!ac_id_is_good(part->id)) {
			return rt_errinfo_set(
				info, RT_E_INVAL, "part %u: " AC_ID_NEEDS, part->index, PR_ID_MAX);
		}
	}
	return RT_OK;
}

const ProtobufCMessageDescriptor *ac_parts_reply_of(
	const struct ac_registry *registry, const struct pr_call *command)
{
	const struct ac_type *type = ac_registry_find(registry, command->type);
	const int index = type == NULL ? -1 : ac_type_command(type, command->name);
	return index < 0 ? NULL : ac_type_aggregate(type)->commands[index].reply;
}
