/* message.c - the hand-written protobuf encoder and validating decoder of Raft messages. */
#include "sharding/replica/message.h"

#include "persistence/record.h"
#include "proto/field.h"
#include "runtime/base/assert.h"

/* Field numbers of troupe.PeerMessage. Tags of all of them fit one byte. */
enum {
	F_TYPE = 1,
	F_FLAGS,
	F_SHARD,
	F_FROM,
	F_TO,
	F_TERM,
	F_INDEX,
	F_LOG_TERM,
	F_COMMIT,
	F_HINT,
	F_ROUND,
	F_STAMP,
	F_MEMBERS_INDEX,
	F_MEMBERS,
	F_RECORDS,
	NUMBERS = F_MEMBERS /* all lower fields are varints */
};

/* Limit of an index, a term or a time, far below where adding to it would overflow. */
#define NUMBER_MAX (UINT64_C(1) << 62)

struct parts {
	uint64_t number[NUMBERS]; /* indexed by field number; entry 0 is unused */
	struct rt_bytes members;
	struct rt_bytes *records;
	uint32_t count;
	size_t record_bytes;
};

static const uint8_t flags_of[SH_MSG_TYPES] = {
	[SH_MSG_APPEND] = SH_FLAG_NOTIFY,
	[SH_MSG_APPEND_RESULT] = SH_FLAG_REJECT | SH_FLAG_BEHIND | SH_FLAG_LISTENS,
	[SH_MSG_VOTE] = SH_FLAG_PRE | SH_FLAG_TRANSFER,
	[SH_MSG_VOTE_RESULT] = SH_FLAG_PRE | SH_FLAG_GRANTED | SH_FLAG_TRANSFER,
	[SH_MSG_CHUNK] = SH_FLAG_LAST,
};

static bool has_records(uint64_t type)
{
	return type == SH_MSG_APPEND || type == SH_MSG_CHUNK;
}

static bool has_members(const struct sh_message *message)
{
	return (message->head.flags & SH_FLAG_LAST) != 0;
}

/* ---- encoding ---- */

static void numbers_of(const struct sh_message *message, uint64_t number[NUMBERS])
{
	const struct sh_raft_message *head = &message->head;
	number[0] = 0;
	number[F_TYPE] = head->type;
	number[F_FLAGS] = head->flags;
	number[F_SHARD] = message->shard;
	number[F_FROM] = head->from;
	number[F_TO] = head->to;
	number[F_TERM] = head->term;
	number[F_INDEX] = head->index;
	number[F_LOG_TERM] = head->log_term;
	number[F_COMMIT] = head->commit;
	number[F_HINT] = head->hint;
	number[F_ROUND] = head->round;
	number[F_STAMP] = head->stamp;
	number[F_MEMBERS_INDEX] = has_members(message) ? message->set.index : 0;
}

/* Returns the size of the encoded body. As in proto3, fields that are zero are omitted. */
static size_t body_size(const struct sh_message *message, const uint64_t number[NUMBERS])
{
	size_t size = 0;
	for (uint32_t i = F_TYPE; i < NUMBERS; i++) {
		size += pr_number_size(number[i]);
	}
	if (has_members(message)) {
		/* The member list takes at most 58 bytes, so its length is a one-byte varint. */
		size += 2 + 2u + 8u * message->set.members.count;
	}
	for (uint32_t i = 0; i < message->head.count; i++) {
		size += pr_bytes_size(message->records[i]);
	}
	return size;
}

size_t sh_message_size(const struct sh_message *message)
{
	uint64_t number[NUMBERS];
	numbers_of(message, number);
	size_t body = body_size(message, number);
	return pr_varint_size(body) + body;
}

/* Asserts that sh_message_decode would accept the message; a failure is a bug in the sender. */
static void message_check(const struct sh_message *message)
{
	const struct sh_raft_message *head = &message->head;
	RT_ASSERT(head->type >= SH_MSG_APPEND && head->type < SH_MSG_TYPES);
	RT_ASSERT((head->flags & ~flags_of[head->type]) == 0);
	RT_ASSERT(head->from != 0 && head->to != 0 && head->from != head->to);
	RT_ASSERT(head->count <= (has_records(head->type) ? SH_MESSAGE_RECORDS : 0));
}

static uint8_t *put_records(uint8_t *at, const struct sh_message *message)
{
	size_t bytes = 0;
	for (uint32_t i = 0; i < message->head.count; i++) {
		at = pr_bytes_put(at, F_RECORDS, message->records[i]);
		bytes += message->records[i].size;
	}
	RT_ASSERT(message->head.count <= 1 || bytes <= SH_MESSAGE_BYTES);
	return at;
}

uint8_t *sh_message_encode(uint8_t *at, const struct sh_message *message)
{
	uint64_t number[NUMBERS];
	message_check(message);
	numbers_of(message, number);
	at = pr_varint_put(at, body_size(message, number));
	for (uint32_t i = F_TYPE; i < NUMBERS; i++) {
		at = pr_number_put(at, i, number[i]);
	}
	if (has_members(message)) {
		uint8_t set[SH_MEMBERS_BYTES];
		size_t size = sh_members_encode(&message->set.members, set);
		at = pr_bytes_put(at, F_MEMBERS, rt_bytes_of(set, size));
	}
	return put_records(at, message);
}

/* ---- decoding ---- */

static bool message_take_record(const struct pr_field *field, struct parts *parts)
{
	if (parts->count == SH_MESSAGE_RECORDS || field->bytes.size == 0 ||
		field->bytes.size > PS_RECORD_MAX) {
		return false;
	}
	parts->records[parts->count++] = field->bytes;
	parts->record_bytes += field->bytes.size;
	return true;
}

static bool message_take_field(const struct pr_field *field, struct parts *parts)
{
	if (field->number < NUMBERS) {
		parts->number[field->number] = field->value;
		return field->wire == PR_WIRE_VARINT;
	}
	if (field->number == F_MEMBERS) {
		parts->members = field->bytes;
		return field->wire == PR_WIRE_BYTES && field->bytes.size > 0;
	}
	if (field->number == F_RECORDS) {
		return field->wire == PR_WIRE_BYTES && message_take_record(field, parts);
	}
	return true;
}

/* Parses all fields. Field numbers must ascend, and only F_RECORDS may repeat. */
static bool message_take_fields(struct rt_bytes body, struct parts *parts)
{
	struct pr_field field;
	uint32_t last = 0;
	int got;
	while ((got = pr_field_next(&body, &field)) > 0) {
		bool again = field.number == last && last == F_RECORDS;
		if ((field.number <= last && !again) || !message_take_field(&field, parts)) {
			return false;
		}
		last = field.number;
	}
	return got == 0;
}

static bool numbers_fit(const uint64_t number[NUMBERS])
{
	for (uint32_t i = F_TERM; i < NUMBERS; i++) {
		if (number[i] > NUMBER_MAX) {
			return false;
		}
	}
	return number[F_SHARD] <= UINT16_MAX && number[F_FROM] != 0 && number[F_TO] != 0 &&
	       number[F_FROM] != number[F_TO];
}

static bool message_take_set(const struct parts *parts, struct sh_raft_set *set)
{
	bool last = (parts->number[F_FLAGS] & SH_FLAG_LAST) != 0;
	if (!last) {
		return parts->members.size == 0 && parts->number[F_MEMBERS_INDEX] == 0;
	}
	set->index = parts->number[F_MEMBERS_INDEX];
	return sh_members_decode(parts->members, &set->members) == RT_OK &&
	       set->members.voters != 0;
}

static bool message_valid(const struct parts *parts)
{
	uint64_t type = parts->number[F_TYPE];
	if (type < SH_MSG_APPEND || type >= SH_MSG_TYPES ||
		(parts->number[F_FLAGS] & ~(uint64_t)flags_of[type]) != 0) {
		return false;
	}
	return numbers_fit(parts->number) && (parts->count == 0 || has_records(type)) &&
	       (parts->count <= 1 || parts->record_bytes <= SH_MESSAGE_BYTES);
}

static struct sh_raft_message head_of(const struct parts *parts)
{
	const uint64_t *number = parts->number;
	return (struct sh_raft_message){.type = (uint8_t)number[F_TYPE],
		.flags = (uint8_t)number[F_FLAGS],
		.count = parts->count,
		.from = number[F_FROM],
		.to = number[F_TO],
		.term = number[F_TERM],
		.index = number[F_INDEX],
		.log_term = number[F_LOG_TERM],
		.commit = number[F_COMMIT],
		.hint = number[F_HINT],
		.round = number[F_ROUND],
		.stamp = number[F_STAMP]};
}

rt_err sh_message_decode(struct rt_bytes *frame, struct sh_message *out, struct rt_bytes *records)
{
	struct parts parts = {.records = records};
	struct sh_raft_set set = {0};
	uint64_t size;
	if (frame->size == 0) {
		return RT_E_PROTO;
	}
	const uint8_t *end = frame->data + frame->size;
	const uint8_t *at = pr_varint_get(frame->data, end, &size);
	if (at == NULL || size > (uint64_t)(end - at) ||
		!message_take_fields(rt_bytes_of(at, (size_t)size), &parts) ||
		!message_valid(&parts) || !message_take_set(&parts, &set)) {
		return RT_E_PROTO;
	}
	at += size;
	*frame = rt_bytes_of(at, (size_t)(end - at));
	*out = (struct sh_message){.head = head_of(&parts),
		.shard = (uint32_t)parts.number[F_SHARD],
		.records = records,
		.set = set};
	return RT_OK;
}
