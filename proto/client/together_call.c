/* together_call.c - sends commands together as one "$Together", and reads the parts' responses. */
#include <stdlib.h>
#include <troupe/client.h>

#include "proto/client/blocking.h"
#include "proto/client/pending.h"
#include "proto/together.h"

/* The commands of a transaction, packed into one ordinary call named "$Together". */
struct packed_together {
	struct troupe_call call;
	uint8_t *payload;
	struct rt_errinfo info; /* why the call cannot be sent */
};

static struct rt_bytes together_text(const char *text)
{
	return rt_bytes_str(text != NULL ? text : "");
}

static struct pr_call together_wire_part(const struct troupe_call *part)
{
	return (struct pr_call){.type = together_text(part->type),
		.id = together_text(part->id),
		.name = together_text(part->name),
		.payload = rt_bytes_of(part->payload, part->payload_size),
		.expected = part->expected < 0 ? 0 : (uint64_t)part->expected + 1,
		.json = part->json};
}

/* Returns why the part cannot be sent, or NULL. */
static const char *together_part_error(const struct troupe_call *part)
{
	if (part->kind != TROUPE_COMMAND) {
		return "only commands can be sent together";
	}
	if (part->command_id_size > 0 || part->depends_on != NULL || part->timeout_ms != 0) {
		return "give command_id, depends_on and timeout_ms in struct troupe_together";
	}
	return part->type == NULL || part->id == NULL || part->name == NULL
		       ? "needs a type, an id and a name"
	       : pr_pending_check(part) == TROUPE_BAD_REQUEST ? "its type, id or name is too long"
							      : NULL;
}

/* Checks the parts, and adds up their encoded size. Returns a value of enum troupe_code. */
static int together_measure(
	const struct troupe_together *together, size_t *out_size, struct rt_errinfo *info)
{
	if (together->count < PR_PARTS_MIN || together->count > PR_PARTS_MAX) {
		(void)rt_errinfo_set(info, RT_E_INVAL,
			"%u to %u commands can be sent together, found %zu", PR_PARTS_MIN,
			PR_PARTS_MAX, together->count);
		return TROUPE_BAD_REQUEST;
	}
	for (size_t i = 0; i < together->count; i++) {
		const char *error = together_part_error(&together->parts[i]);
		if (error != NULL) {
			(void)rt_errinfo_set(info, RT_E_INVAL, "part %zu: %s", i, error);
			return TROUPE_BAD_REQUEST;
		}
		const struct pr_call part = together_wire_part(&together->parts[i]);
		if (part.payload.size > PR_TOGETHER_BYTES ||
			(*out_size += pr_call_size(&part)) > PR_TOGETHER_BYTES) {
			(void)rt_errinfo_set(info, RT_E_TOOLARGE,
				"part %zu: the commands that are sent together may have %u bytes "
				"in all",
				i, PR_TOGETHER_BYTES);
			return TROUPE_TOO_LARGE;
		}
	}
	return TROUPE_OK;
}

/* Packs the commands into one call. The caller frees out->payload. The call is addressed to the
 * first entity in lock order, so that the client routes it to the node that serves that entity. */
static int together_pack(const struct troupe_together *together, struct packed_together *out)
{
	struct pr_parts sorted;
	size_t size = 0;
	const int code = together_measure(together, &size, &out->info);
	if (code != TROUPE_OK) {
		return code;
	}
	uint8_t *at = out->payload = malloc(size + 1);
	if (at == NULL) {
		return TROUPE_BUSY;
	}
	for (size_t i = 0; i < together->count; i++) {
		const struct pr_call part = together_wire_part(&together->parts[i]);
		at = pr_call_put(at, &part);
	}
	if (pr_parts_read(rt_bytes_of(out->payload, size), PR_PARTS_MIN, &sorted, &out->info) !=
		RT_OK) {
		return TROUPE_BAD_REQUEST;
	}
	const struct troupe_call *first = &together->parts[sorted.at[0].index];
	out->call = (struct troupe_call){.type = first->type,
		.id = first->id,
		.name = PR_TOGETHER_COMMAND,
		.payload = out->payload,
		.payload_size = size,
		.command_id = together->command_id,
		.command_id_size = together->command_id_size,
		.expected = -1,
		.timeout_ms = together->timeout_ms,
		.depends_on = together->depends_on};
	return TROUPE_OK;
}

int troupe_client_submit_together(struct troupe_client *client,
	const struct troupe_together *together, troupe_answer_fn *done, void *arg)
{
	struct packed_together packed = {0};
	int code = together_pack(together, &packed);
	if (code == TROUPE_OK) {
		code = troupe_client_submit_with(
			client, &packed.call, &together->context, done, arg);
	}
	free(packed.payload);
	return code;
}

int troupe_client_call_together(struct troupe_client *client,
	const struct troupe_together *together, struct troupe_answer *out)
{
	struct packed_together packed = {0};
	int code = together_pack(together, &packed);
	if (code == TROUPE_OK) {
		code = troupe_client_call_with(client, &packed.call, &together->context, out);
	} else {
		pr_blocking_keep(
			out, &(struct troupe_answer){.code = code, .error = packed.info.text});
	}
	free(packed.payload);
	return code;
}

bool troupe_answer_part(const struct troupe_answer *answer, size_t index, struct troupe_answer *out)
{
	struct rt_bytes rest = rt_bytes_of(answer->payload, answer->payload_size);
	struct pr_answer part;
	while (rest.size > 0 && pr_answers_next(&rest, &part) == 1) {
		if (part.call_id == index) {
			*out = *answer;
			out->payload = part.payload.data;
			out->payload_size = part.payload.size;
			out->shard = part.shard;
			out->offset = part.offset;
			out->seq = part.seq;
			out->events = part.events;
			return true;
		}
	}
	return false;
}

int troupe_answer_failed_part(const struct troupe_answer *answer)
{
	struct rt_bytes rest = rt_bytes_of(answer->payload, answer->payload_size);
	struct pr_answer part;
	return answer->code != TROUPE_OK && rest.size > 0 && pr_answers_next(&rest, &part) == 1 &&
			       part.call_id < PR_PARTS_MAX
		       ? (int)part.call_id
		       : -1;
}
