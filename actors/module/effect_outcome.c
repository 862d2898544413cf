/* effect_outcome.c - builds the command that tells an entity the outcome of its effect. The outcome
 * goes into those fields of the command that have the expected names and types. */
#include "actors/catalog/declared.h"
#include "actors/catalog/schema_core.h"
#include "actors/module/plans.h"
#include "proto/field.h"
#include "runtime/base/assert.h"

#define FILLS       6u
#define VARINT_SIZE 10u

enum fill_kind {
	FILL_NONE,
	FILL_BOOL,
	FILL_NUMBER,
	FILL_TEXT
};

struct fill {
	const char *name;
	enum fill_kind kind; /* FILL_NONE if the command has no matching field */
	uint64_t number;
	struct rt_bytes text;
};

static enum fill_kind outcome_kind_of(int type)
{
	switch (type) {
	case PROTOBUF_C_TYPE_BOOL:
		return FILL_BOOL;
	case PROTOBUF_C_TYPE_INT32:
	case PROTOBUF_C_TYPE_UINT32:
	case PROTOBUF_C_TYPE_INT64:
	case PROTOBUF_C_TYPE_UINT64:
		return FILL_NUMBER;
	case PROTOBUF_C_TYPE_STRING:
		return FILL_TEXT;
	default:
		return FILL_NONE;
	}
}

/* ---- protobuf: if a field occurs twice, the later value counts ---- */
static void outcome_add_varint(struct pr_buffer *out, uint64_t value)
{
	uint8_t bytes[VARINT_SIZE];
	pr_buffer_add(out, (const char *)bytes, (size_t)(pr_varint_put(bytes, value) - bytes));
}

static void outcome_as_protobuf(const ProtobufCMessageDescriptor *message, struct rt_bytes given,
	const struct fill *fills, struct pr_buffer *out)
{
	pr_buffer_add(out, (const char *)given.data, given.size);
	for (const struct fill *fill = fills; fill < fills + FILLS; fill++) {
		const ProtobufCFieldDescriptor *field =
			protobuf_c_message_descriptor_get_field_by_name(message, fill->name);
		if (field == NULL || field->label == PROTOBUF_C_LABEL_REPEATED ||
			outcome_kind_of((int)field->type) != fill->kind) {
			continue;
		}
		bool text = fill->kind == FILL_TEXT;
		outcome_add_varint(
			out, (uint64_t)field->id << 3 | (text ? PR_WIRE_BYTES : PR_WIRE_VARINT));
		outcome_add_varint(out, text ? fill->text.size : fill->number);
		pr_buffer_add(out, (const char *)fill->text.data, fill->text.size);
	}
}

/* ---- JSON: no member may occur twice ---- */
static bool outcome_fits(const Troupe__Work__Shape *shape, const struct fill *fill)
{
	const Troupe__Work__Field *field = ac_shape_field(shape, fill->name);
	if (field == NULL || field->repeated || field->map) {
		return false;
	}
	int type = ac_declared_scalar(field->type);
	return outcome_kind_of(type) == fill->kind || strcmp(field->type, "any") == 0 ||
	       (type == PROTOBUF_C_TYPE_DOUBLE && fill->kind == FILL_NUMBER);
}

/* Takes the next "name":value member of a validated JSON object. Returns size 0 at the end. */
static struct rt_bytes outcome_next_member(struct rt_bytes *rest)
{
	const uint8_t *end = rest->data + rest->size;
	const uint8_t *first = rest->size == 0 ? NULL : memchr(rest->data, '"', rest->size);
	if (first == NULL) {
		return (struct rt_bytes){0};
	}
	size_t left = (size_t)(end - first), size = pr_json_part_size(rt_bytes_of(first, left));
	*rest = rt_bytes_of(first + size, left - size);
	return rt_bytes_of(first, size);
}

static bool outcome_is_filled(struct rt_bytes member, const struct fill *fills)
{
	for (const struct fill *fill = fills; fill < fills + FILLS; fill++) {
		size_t size = strlen(fill->name);
		if (fill->kind != FILL_NONE && member.size > size + 1 &&
			memcmp(member.data + 1, fill->name, size) == 0 &&
			member.data[size + 1] == '"') {
			return true;
		}
	}
	return false;
}

static void outcome_as_json(const Troupe__Work__Shape *shape, struct rt_bytes given,
	struct fill *fills, struct pr_buffer *out)
{
	pr_buffer_str(out, "{");
	for (struct fill *fill = fills; fill < fills + FILLS; fill++) {
		if (shape != NULL && !outcome_fits(shape, fill)) {
			fill->kind = FILL_NONE;
			continue;
		}
		if (fill->kind == FILL_TEXT) {
			pr_json_bytes(out, fill->name, fill->text);
		} else if (fill->kind == FILL_NUMBER) {
			pr_json_uint(out, fill->name, fill->number);
		} else {
			pr_json_bool(out, fill->name, fill->number != 0);
		}
	}
	for (struct rt_bytes member; (member = outcome_next_member(&given)).size > 0;) {
		if (!outcome_is_filled(member, fills)) {
			pr_buffer_str(out, out->size > 1 ? "," : "");
			pr_buffer_add(out, (const char *)member.data, member.size);
		}
	}
	pr_buffer_str(out, "}");
}

struct rt_bytes ac_outcome_payload(const struct ac_type *type, const struct ps_timer *effect,
	const struct ac_outcome *outcome, struct rt_arena *arena)
{
	struct fill fills[FILLS] = {{"ok", FILL_BOOL, .number = outcome->ok},
		{"status", FILL_NUMBER, .number = outcome->status},
		{"body", FILL_TEXT, .text = outcome->body},
		{"error", FILL_TEXT, .text = outcome->error},
		{"tries", FILL_NUMBER, .number = outcome->tries},
		{"key", FILL_TEXT, .text = effect->name}};
	int index = type == NULL ? -1 : ac_type_command(type, effect->command);
	const ProtobufCMessageDescriptor *message =
		index < 0 ? NULL : ac_type_aggregate(type)->commands[index].message;
	if (index < 0 || effect->json != (message == NULL)) {
		return effect->payload;
	}
	struct pr_buffer text = {0};
	if (message != NULL) {
		outcome_as_protobuf(message, effect->payload, fills, &text);
	} else {
		const Troupe__Work__Shape *shape =
			ac_schema_shape(ac_type_declaration(type), AC_MESSAGE_COMMAND, index, 0);
		outcome_as_json(shape, effect->payload, fills, &text);
	}
	struct rt_bytes payload =
		rt_bytes_of(RT_MUST(rt_arena_copy(arena, text.data, text.size)), text.size);
	pr_buffer_clear(&text);
	return payload;
}
