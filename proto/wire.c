/* wire.c - decodes and encodes calls and responses without protobuf-c. */
#include "proto/wire.h"

#include "proto/field.h"

/* The number of the repeated field in both Batch and Answers. Unknown fields are skipped. */
#define ITEM             1u
#define CALL_BY          18u
#define CALL_TRACE       19u
#define CALL_PERMISSIONS 20u
#define CALL_FINGERPRINT 21u
#define CALL_METADATA    22u

static bool call_trace(const struct pr_field *field, struct pr_trace *out)
{
	struct rt_bytes text;
	if (!pr_field_text(field, &text)) {
		return false;
	}
	(void)pr_trace_read(text, out);
	return true;
}

static bool call_field(const struct pr_field *field, struct pr_call *out)
{
	switch (field->number) {
	case 1:
		return pr_field_u64(field, &out->call_id);
	case 2:
		return pr_field_text(field, &out->type);
	case 3:
		return pr_field_text(field, &out->id);
	case 4:
		return pr_field_text(field, &out->name);
	case 5:
		return pr_field_bytes(field, &out->payload);
	case 6:
		return pr_field_bytes(field, &out->command_id);
	case 7:
		return pr_field_u64(field, &out->expected);
	case 8:
		return pr_field_u32(field, &out->kind);
	case 9:
		return pr_field_bool(field, &out->json);
	case 10:
		return pr_field_u32(field, &out->timeout_ms);
	case 11:
		return pr_field_bool(field, &out->stale);
	case 12:
		return pr_field_u64(field, &out->after);
	case 13:
		return pr_field_text(field, &out->depends_on);
	case 14:
		return pr_field_text(field, &out->position);
	case 15:
		return pr_field_bool(field, &out->settled);
	case 16:
		return pr_field_u32(field, &out->content);
	case 17:
		return pr_field_bool(field, &out->made);
	case CALL_BY:
		return pr_field_text(field, &out->by);
	case CALL_TRACE:
		return call_trace(field, &out->trace);
	case CALL_PERMISSIONS:
		return pr_field_u32(field, &out->permissions);
	case CALL_FINGERPRINT:
		return pr_field_u64(field, &out->fingerprint);
	case CALL_METADATA:
		return pr_field_text(field, &out->metadata);
	default:
		return true;
	}
}

bool pr_route_read(struct rt_bytes message, struct pr_route_fields *out)
{
	struct pr_field field;
	int got = 0;
	bool good = true;
	*out = (struct pr_route_fields){0};
	while (good && (got = pr_field_next(&message, &field)) > 0) {
		good = field.number == 1 ? pr_field_text(&field, &out->url)
		       : field.number == 2
			       ? pr_field_u32(&field, &out->shards)
			       : field.number != 3 || pr_field_u64(&field, &out->identity);
	}
	return good && got == 0;
}

static bool answer_field(const struct pr_field *field, struct pr_answer *out)
{
	switch (field->number) {
	case 1:
		return pr_field_u64(field, &out->call_id);
	case 2:
		return pr_field_u32(field, &out->code);
	case 3:
		return pr_field_u32(field, &out->shard);
	case 4:
		return pr_field_u64(field, &out->offset);
	case 5:
		return pr_field_u64(field, &out->seq);
	case 6:
		return pr_field_bytes(field, &out->payload);
	case 7:
		return pr_field_text(field, &out->error);
	case 8:
		return pr_field_u32(field, &out->retry_after_ms);
	case 9:
		return pr_field_u32(field, &out->events);
	case 10:
		return pr_field_bytes(field, &out->command_id);
	case 11:
		return pr_field_bool(field, &out->repeated);
	case 12:
		return pr_field_u64(field, &out->node);
	case 13:
		return pr_field_bool(field, &out->lasting);
	case 14:
		return pr_field_bytes(field, &out->route) &&
		       pr_route_read(out->route, &(struct pr_route_fields){0});
	default:
		return true;
	}
}

/* Like pr_item_next for the next call, and sets *token if a token field precedes that call. */
static int wire_call_next(struct rt_bytes *cursor, struct rt_bytes *body, struct rt_bytes *token)
{
	struct pr_field field;
	int got;
	while ((got = pr_field_next(cursor, &field)) > 0) {
		if (field.number == ITEM) {
			return pr_field_bytes(&field, body) ? 1 : -1;
		}
		if (field.number == PR_BATCH_TOKEN && !pr_field_text(&field, token)) {
			return -1;
		}
	}
	return got;
}

int pr_batch_next(struct rt_bytes *cursor, struct pr_call *out)
{
	struct rt_bytes body;
	struct rt_bytes token;
	int got = wire_call_next(cursor, &body, &token);
	if (got <= 0) {
		return got;
	}
	memset(out, 0, sizeof(*out));
	struct pr_field field;
	while ((got = pr_field_next(&body, &field)) > 0) {
		if (!call_field(&field, out)) {
			return -1;
		}
	}
	return got == 0 ? 1 : -1;
}

bool pr_batch_count(struct rt_bytes batch, uint32_t *out, struct rt_bytes *out_token)
{
	struct rt_bytes body;
	int got;
	*out_token = (struct rt_bytes){0};
	for (*out = 0; (got = wire_call_next(&batch, &body, out_token)) > 0; ++*out) {
	}
	return got == 0;
}

int pr_answers_next(struct rt_bytes *cursor, struct pr_answer *out)
{
	struct rt_bytes body;
	int got = pr_item_next(cursor, ITEM, &body);
	if (got <= 0) {
		return got;
	}
	memset(out, 0, sizeof(*out));
	struct pr_field field;
	while ((got = pr_field_next(&body, &field)) > 0) {
		if (!answer_field(&field, out)) {
			return -1;
		}
	}
	return got == 0 ? 1 : -1;
}

size_t pr_call_body_size(const struct pr_call *call)
{
	return pr_number_size(call->call_id) + pr_bytes_size(call->type) + pr_bytes_size(call->id) +
	       pr_bytes_size(call->name) + pr_bytes_size(call->payload) +
	       pr_bytes_size(call->command_id) + pr_number_size(call->expected) +
	       pr_number_size(call->kind) + pr_number_size(call->json) +
	       pr_number_size(call->timeout_ms) + pr_number_size(call->stale) +
	       pr_number_size(call->after) + pr_bytes_size(call->depends_on) +
	       pr_bytes_size(call->position) + pr_number_size(call->settled) +
	       pr_wide_number_size(call->content) + pr_wide_number_size(call->made) +
	       pr_wide_bytes_size(call->by) + (call->trace.given ? 3 + PR_TRACE_CHARS : 0) +
	       pr_wide_number_size(call->permissions) + pr_wide_number_size(call->fingerprint) +
	       pr_wide_bytes_size(call->metadata);
}

static size_t wire_answer_size(const struct pr_answer *answer)
{
	return pr_number_size(answer->call_id) + pr_number_size(answer->code) +
	       pr_number_size(answer->shard) + pr_number_size(answer->offset) +
	       pr_number_size(answer->seq) + pr_bytes_size(answer->payload) +
	       pr_bytes_size(answer->error) + pr_number_size(answer->retry_after_ms) +
	       pr_number_size(answer->events) + pr_bytes_size(answer->command_id) +
	       pr_number_size(answer->repeated) + pr_number_size(answer->node) +
	       pr_number_size(answer->lasting) + pr_bytes_size(answer->route);
}

size_t pr_call_size(const struct pr_call *call)
{
	size_t body = pr_call_body_size(call);
	return 1 + pr_varint_size(body) + body;
}

uint8_t *pr_call_put(uint8_t *at, const struct pr_call *call)
{
	at = pr_item_begin(at, ITEM, pr_call_body_size(call));
	return pr_call_body_put(at, call);
}

uint8_t *pr_call_body_put(uint8_t *at, const struct pr_call *call)
{
	at = pr_number_put(at, 1, call->call_id);
	at = pr_bytes_put(at, 2, call->type);
	at = pr_bytes_put(at, 3, call->id);
	at = pr_bytes_put(at, 4, call->name);
	at = pr_bytes_put(at, 5, call->payload);
	at = pr_bytes_put(at, 6, call->command_id);
	at = pr_number_put(at, 7, call->expected);
	at = pr_number_put(at, 8, call->kind);
	at = pr_number_put(at, 9, call->json);
	at = pr_number_put(at, 10, call->timeout_ms);
	at = pr_number_put(at, 11, call->stale);
	at = pr_number_put(at, 12, call->after);
	at = pr_bytes_put(at, 13, call->depends_on);
	at = pr_bytes_put(at, 14, call->position);
	at = pr_number_put(at, 15, call->settled);
	at = pr_wide_number_put(at, 16, call->content);
	at = pr_wide_number_put(at, 17, call->made);
	at = pr_wide_bytes_put(at, CALL_BY, call->by);
	if (call->trace.given) {
		at = pr_varint_put(at, CALL_TRACE << 3 | PR_WIRE_BYTES);
		at = pr_varint_put(at, PR_TRACE_CHARS);
		at += pr_trace_print(&call->trace, at).size;
	}
	at = pr_wide_number_put(at, CALL_PERMISSIONS, call->permissions);
	at = pr_wide_number_put(at, CALL_FINGERPRINT, call->fingerprint);
	return pr_wide_bytes_put(at, CALL_METADATA, call->metadata);
}

uint8_t *pr_answer_put(uint8_t *at, const struct pr_answer *answer)
{
	at = pr_item_begin(at, ITEM, wire_answer_size(answer));
	at = pr_number_put(at, 1, answer->call_id);
	at = pr_number_put(at, 2, answer->code);
	at = pr_number_put(at, 3, answer->shard);
	at = pr_number_put(at, 4, answer->offset);
	at = pr_number_put(at, 5, answer->seq);
	at = pr_bytes_put(at, 6, answer->payload);
	at = pr_bytes_put(at, 7, answer->error);
	at = pr_number_put(at, 8, answer->retry_after_ms);
	at = pr_number_put(at, 9, answer->events);
	at = pr_bytes_put(at, 10, answer->command_id);
	at = pr_number_put(at, 11, answer->repeated);
	at = pr_number_put(at, 12, answer->node);
	at = pr_number_put(at, 13, answer->lasting);
	return pr_bytes_put(at, 14, answer->route);
}

size_t pr_answer_size(const struct pr_answer *answer)
{
	size_t body = wire_answer_size(answer);
	return 1 + pr_varint_size(body) + body;
}
