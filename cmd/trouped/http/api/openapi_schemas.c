/* openapi_schemas.c - converts the protobuf descriptors of applications' routes to JSON schemas for
 * the OpenAPI document. */
#include "cmd/trouped/http/api/openapi_schemas.h"

#include <string.h>

#define ANSWERED_INTEGER "{\"$ref\":\"#/components/schemas/Integer64\"}"

/* ---- names ---- */

/* Appends a schema's name. If two modules have messages of the same name, the later message gets a
 * numeric suffix. */
static void schemas_add_name(
	const struct td_schemas *schemas, uint32_t index, struct pr_buffer *out)
{
	const char *name = schemas->at[index].message->name;
	uint32_t same = 1;
	bool sent = false;
	for (uint32_t i = 0; i < index; i++) {
		const ProtobufCMessageDescriptor *other = schemas->at[i].message;
		same += other != schemas->at[index].message && strcmp(other->name, name) == 0 ? 1
											      : 0;
		sent = sent || other == schemas->at[index].message;
	}
	pr_buffer_str(out, name);
	if (same > 1) {
		pr_buffer_printf(out, ".%u", same);
	}
	pr_buffer_str(out, !sent                                      ? ""
			   : schemas->at[index].use == TD_SCHEMA_SENT ? ".Sent"
								      : ".Answered");
}

void td_schemas_refer(struct td_schemas *schemas, const ProtobufCMessageDescriptor *message,
	enum td_schema_use use, struct pr_buffer *out)
{
	uint32_t at = 0;
	while (at < schemas->count &&
		(schemas->at[at].message != message || schemas->at[at].use != use)) {
		at++;
	}
	if (at == TD_SCHEMAS_MAX) {
		pr_buffer_str(out, "{\"type\":\"object\"}");
		return;
	}
	if (at == schemas->count) {
		schemas->at[at].message = message;
		schemas->at[at].use = use;
		schemas->count++;
	}
	pr_buffer_str(out, "{\"$ref\":\"#/components/schemas/");
	schemas_add_name(schemas, at, out);
	pr_buffer_str(out, "\"}");
}

void td_schemas_require(
	struct td_schemas *schemas, const ProtobufCMessageDescriptor *message, uint64_t missed)
{
	for (uint32_t i = 0; i < schemas->count; i++) {
		if (schemas->at[i].message == message && schemas->at[i].use == TD_SCHEMA_SENT) {
			schemas->at[i].missed =
				schemas->at[i].looked ? schemas->at[i].missed & missed : missed;
			schemas->at[i].looked = true;
		}
	}
}

/* ---- fields ---- */
static void add_enum(struct pr_buffer *out, const ProtobufCEnumDescriptor *type, bool nullable)
{
	pr_buffer_str(out, "{\"type\":\"string\",\"enum\":[");
	for (unsigned i = 0; i < type->n_values; i++) {
		pr_json_item(out, rt_bytes_str(type->values[i].name));
	}
	pr_buffer_str(out, nullable ? ",null],\"nullable\":true}" : "]}");
}

const char *td_schemas_scalar(ProtobufCType type, enum td_schema_use use)
{
	switch (type) {
	case PROTOBUF_C_TYPE_STRING:
		return "{\"type\":\"string\"}";
	case PROTOBUF_C_TYPE_BYTES:
		return "{\"type\":\"string\",\"format\":\"byte\"}";
	case PROTOBUF_C_TYPE_BOOL:
		return "{\"type\":\"boolean\"}";
	case PROTOBUF_C_TYPE_FLOAT:
		return "{\"type\":\"number\",\"format\":\"float\"}";
	case PROTOBUF_C_TYPE_DOUBLE:
		return "{\"type\":\"number\",\"format\":\"double\"}";
	case PROTOBUF_C_TYPE_INT32:
	case PROTOBUF_C_TYPE_SINT32:
	case PROTOBUF_C_TYPE_SFIXED32:
		return "{\"type\":\"integer\",\"format\":\"int32\"}";
	case PROTOBUF_C_TYPE_UINT32:
	case PROTOBUF_C_TYPE_FIXED32: /* These values can exceed an int32. */
		return "{\"type\":\"integer\",\"format\":\"int64\"}";
	default:
		return use == TD_SCHEMA_SENT ? "{\"type\":\"integer\",\"format\":\"int64\"}"
					     : ANSWERED_INTEGER;
	}
}

static void add_type(struct td_schemas *schemas, const ProtobufCFieldDescriptor *field,
	enum td_schema_use use, struct pr_buffer *out)
{
	bool nullable = use == TD_SCHEMA_ANSWERED && field->label != PROTOBUF_C_LABEL_REQUIRED &&
			field->label != PROTOBUF_C_LABEL_REPEATED;
	if (field->type == PROTOBUF_C_TYPE_ENUM) {
		add_enum(out, field->descriptor, nullable);
		return;
	}
	if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
		td_schemas_refer(schemas, field->descriptor, use, out);
		return;
	}
	const char *type = td_schemas_scalar(field->type, use);
	if (!nullable) {
		pr_buffer_str(out, type);
	} else if (strcmp(type, ANSWERED_INTEGER) == 0) {
		pr_buffer_str(out, "{\"$ref\":\"#/components/schemas/NullableInteger64\"}");
	} else {
		pr_buffer_printf(out, "%.*s,\"nullable\":true}", (int)strlen(type) - 1, type);
	}
}

static void add_properties(struct td_schemas *schemas, const ProtobufCMessageDescriptor *message,
	enum td_schema_use use, struct pr_buffer *out)
{
	for (unsigned i = 0; i < message->n_fields; i++) {
		const ProtobufCFieldDescriptor *field = &message->fields[i];
		bool list = field->label == PROTOBUF_C_LABEL_REPEATED;
		pr_buffer_str(out, i == 0 ? ",\"properties\":{" : ",");
		pr_buffer_json_string(out, rt_bytes_str(field->name));
		pr_buffer_str(out, list ? ":{\"type\":\"array\",\"items\":" : ":");
		add_type(schemas, field, use, out);
		pr_buffer_str(out, list ? "}" : "");
	}
	pr_buffer_str(out, message->n_fields > 0 ? "}" : "");
}

static void add_required(
	const ProtobufCMessageDescriptor *message, uint64_t missed, struct pr_buffer *out)
{
	const char *before = ",\"required\":[";
	for (unsigned i = 0; i < message->n_fields; i++) {
		if (message->fields[i].label == PROTOBUF_C_LABEL_REQUIRED ||
			(i < 64 && (missed >> i & 1) != 0)) {
			pr_buffer_str(out, before);
			pr_buffer_json_string(out, rt_bytes_str(message->fields[i].name));
			before = ",";
		}
	}
	pr_buffer_str(out, before[1] == '\0' ? "]" : "");
}

/* Printing a schema adds its nested messages to the list, so the loop prints them later. */
void td_schemas_print(struct td_schemas *schemas, struct pr_buffer *out)
{
	for (uint32_t i = 0; i < schemas->count; i++) {
		pr_buffer_str(out, "\"");
		schemas_add_name(schemas, i, out);
		pr_buffer_str(out, "\":{\"type\":\"object\"");
		add_required(schemas->at[i].message, schemas->at[i].missed, out);
		add_properties(schemas, schemas->at[i].message, schemas->at[i].use, out);
		pr_buffer_str(out, "},\n");
	}
}
