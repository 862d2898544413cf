/* schema_covers.c - compares two declarations: can the writer's message have a payload that the
 * reader misreads? */
#include "actors/catalog/schema_core.h"
#include "runtime/base/array.h"

/* ---- reading a declaration ---- */
static struct ac_form form_of_value(struct ac_form form)
{
	const Troupe__Work__Field *field = form.field;
	if (field->n_choices > 0 || field->n_constants > 0) {
		form.kind = field->n_choices > 0 ? AC_FORM_UNION : AC_FORM_CONSTANTS;
	} else if ((form.index = ac_declared_scalar(field->type)) >= 0) {
		form.kind = AC_FORM_SCALAR;
	} else if ((form.index = ac_declared_shape(form.type, field->type)) >= 0) {
		form.kind = AC_FORM_SHAPE;
	} else {
		form.index = ac_declared_enum(form.type, field->type);
		form.kind = form.index >= 0 ? AC_FORM_ENUM : AC_FORM_ANY;
	}
	return form;
}

struct ac_form ac_form_of(const Troupe__Work__Type *type, const Troupe__Work__Field *field)
{
	struct ac_form form = {.type = type, .field = field};
	if (field == NULL) {
		return form;
	}
	form.nullable = field->nullable;
	if (!type->protobuf && (field->repeated || field->map)) {
		form.kind = field->repeated ? AC_FORM_LIST : AC_FORM_MAP;
		return form;
	}
	return form_of_value(form);
}

struct ac_form ac_form_item(struct ac_form form)
{
	form.nullable = false;
	if (form.kind == AC_FORM_LIST && form.field->map) {
		form.kind = AC_FORM_MAP;
		return form;
	}
	return form.field->item != NULL ? ac_form_of(form.type, form.field->item)
					: form_of_value(form);
}

const Troupe__Work__Field *ac_shape_field(const Troupe__Work__Shape *shape, const char *name)
{
	for (size_t i = 0; shape != NULL && i < shape->n_fields; i++) {
		if (strcmp(shape->fields[i]->name, name) == 0) {
			return shape->fields[i];
		}
	}
	return NULL;
}

const Troupe__Work__Field *ac_shape_field_at(const Troupe__Work__Shape *shape, uint32_t number)
{
	for (size_t i = 0; shape != NULL && i < shape->n_fields; i++) {
		if (shape->fields[i]->number == number) {
			return shape->fields[i];
		}
	}
	return NULL;
}

int ac_schema_index(const struct ac_type *type, enum ac_message_kind kind, struct rt_bytes name)
{
	return kind == AC_MESSAGE_COMMAND ? ac_type_command(type, name)
	       : kind == AC_MESSAGE_QUERY ? ac_type_query(type, name)
					  : ac_type_event(type, name);
}

uint32_t ac_schema_count(const struct ac_type *type, enum ac_message_kind kind)
{
	const Troupe__Work__Type *declared = ac_type_declaration(type);
	return (uint32_t)(kind == AC_MESSAGE_COMMAND ? declared->n_commands
			  : kind == AC_MESSAGE_QUERY ? declared->n_queries
						     : declared->n_events);
}

const char *ac_schema_name(const struct ac_type *type, enum ac_message_kind kind, uint32_t index)
{
	const Troupe__Work__Type *declared = ac_type_declaration(type);
	return kind == AC_MESSAGE_COMMAND ? declared->commands[index]->name
	       : kind == AC_MESSAGE_QUERY ? declared->queries[index]->name
					  : declared->events[index]->name;
}

const Troupe__Work__Shape *ac_schema_shape(
	const Troupe__Work__Type *type, enum ac_message_kind kind, int index, uint32_t version)
{
	const char *name = "";
	if (kind != AC_MESSAGE_EVENT) {
		name = (kind == AC_MESSAGE_COMMAND ? type->commands : type->queries)[index]
			       ->message;
	} else if (version == type->events[index]->version) {
		name = type->events[index]->message;
	} else if (version - type->events[index]->oldest < type->events[index]->n_older) {
		name = type->events[index]->older[version - type->events[index]->oldest];
	}
	int shape = ac_declared_shape(type, name);
	return shape < 0 ? NULL : type->messages[shape];
}

static bool covers_same_json(const char *one, const char *other)
{
	if (strcmp(one, other) == 0) {
		return true;
	}
	json_t *value = json_loads(one, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
	bool same = value != NULL && ac_json_is(value, other);
	json_decref(value);
	return same;
}

bool ac_field_default_differs(const Troupe__Work__Field *one, const Troupe__Work__Field *other)
{
	return one->default_json[0] != '\0' && other->default_json[0] != '\0' &&
	       !covers_same_json(one->default_json, other->default_json);
}

/* ---- forms ---- */
struct covering {
	/* Pairs of shapes assumed compatible: they have passed, or are being compared now. */
	struct shape_pair {
		const Troupe__Work__Shape *reader, *writer;
	} *pairs;
	size_t count, cap;
	uint32_t steps, depth;
	/* True when comparing an event, where a changed default value is a mismatch. False for a
	 * command or query, which may arrive as JSON, so that its field names matter even with
	 * protobuf. */
	bool event;
};

static bool covers_form(struct covering *covering, struct ac_form reader, struct ac_form writer);

/* Returns true for a declaration from an SDK that sends no `code`. Such SDKs declare a date as
 * "string" and a union as "any". The details that they omit are assumed to be unchanged. */
static bool covers_is_vague(struct ac_form writer)
{
	return writer.type->code[0] == '\0';
}

static bool covers_scalar(struct ac_form reader, struct ac_form writer)
{
	int from = writer.index, to = reader.index;
	if (from == to) {
		const char *format = reader.field->format;
		return format[0] == '\0' || from != PROTOBUF_C_TYPE_STRING ||
		       covers_is_vague(writer) || strcmp(format, writer.field->format) == 0;
	}
	if (!reader.type->protobuf) {
		return (to == PROTOBUF_C_TYPE_DOUBLE && from <= PROTOBUF_C_TYPE_FLOAT) ||
		       (to == PROTOBUF_C_TYPE_INT64 && from < PROTOBUF_C_TYPE_UINT64);
	}
	return (to == PROTOBUF_C_TYPE_INT64 &&
		       (from == PROTOBUF_C_TYPE_INT32 || from == PROTOBUF_C_TYPE_UINT32)) ||
	       (to == PROTOBUF_C_TYPE_UINT64 && from == PROTOBUF_C_TYPE_UINT32) ||
	       (to == PROTOBUF_C_TYPE_SINT64 && from == PROTOBUF_C_TYPE_SINT32) ||
	       (to == PROTOBUF_C_TYPE_BYTES && from == PROTOBUF_C_TYPE_STRING);
}

bool ac_field_is_alike(
	struct ac_form reader, const Troupe__Work__Shape *reader_shape, struct ac_form writer)
{
	/* A field may be renamed, but its old name must not move to another field number. */
	const Troupe__Work__Field *namesake = ac_shape_field(reader_shape, writer.field->name);
	return (namesake == NULL || namesake == reader.field) && reader.kind == writer.kind &&
	       (reader.field->repeated || !writer.field->repeated) &&
	       (reader.kind != AC_FORM_SCALAR || covers_scalar(reader, writer));
}

static bool covers_enum(
	const struct covering *covering, struct ac_form reader, struct ac_form writer)
{
	const Troupe__Work__Enum *known = reader.type->enums[reader.index],
				 *written = writer.type->enums[writer.index];
	bool found = true;
	for (size_t i = 0; found && i < written->n_values; i++) {
		found = false;
		for (size_t k = 0; !found && k < known->n_values; k++) {
			bool named = strcmp(known->values[k], written->values[i]) == 0;
			found = reader.type->protobuf ? known->numbers[k] == written->numbers[i] &&
								(named || covering->event)
						      : named;
		}
	}
	return found;
}

static bool covers_constants(struct ac_form reader, struct ac_form writer)
{
	bool found = reader.kind == AC_FORM_CONSTANTS;
	for (size_t i = 0; found && i < writer.field->n_constants; i++) {
		found = false;
		for (size_t k = 0; !found && k < reader.field->n_constants; k++) {
			found = covers_same_json(
				reader.field->constants[k], writer.field->constants[i]);
		}
	}
	return found || (reader.kind == AC_FORM_SCALAR &&
				strcmp(reader.field->type, writer.field->type) == 0);
}

static bool covers_fields(struct covering *covering, struct ac_form readers, struct ac_form writers)
{
	const Troupe__Work__Shape *reader = readers.type->messages[readers.index],
				  *writer = writers.type->messages[writers.index];
	bool protobuf = readers.type->protobuf, good = true;
	for (size_t i = 0; good && i < writer->n_fields; i++) {
		const Troupe__Work__Field *written = writer->fields[i];
		const Troupe__Work__Field *read =
			protobuf ? ac_shape_field_at(reader, written->number)
				 : ac_shape_field(reader, written->name);
		struct ac_form from = ac_form_of(writers.type, written),
			       to = ac_form_of(readers.type, read);
		good = read != NULL && covers_form(covering, to, from) &&
		       (protobuf ? ac_field_is_alike(to, reader, from) &&
					       (covering->event ||
						       strcmp(read->name, written->name) == 0)
				 : (read->optional || !written->optional) &&
					       !(covering->event &&
						       ac_field_default_differs(read, written)));
	}
	for (size_t i = 0; good && !protobuf && i < reader->n_fields; i++) {
		good = reader->fields[i]->optional ||
		       ac_shape_field(writer, reader->fields[i]->name) != NULL;
	}
	return good;
}

static bool covers_shape(struct covering *covering, struct ac_form reader, struct ac_form writer)
{
	const struct shape_pair pair = {
		reader.type->messages[reader.index], writer.type->messages[writer.index]};
	size_t before = covering->count;
	for (size_t i = 0; i < before; i++) {
		if (covering->pairs[i].reader == pair.reader &&
			covering->pairs[i].writer == pair.writer) {
			return true;
		}
	}
	RT_ARRAY_GROW(covering->pairs, covering->cap, before + 1);
	covering->pairs[covering->count++] = pair;
	bool good = covers_fields(covering, reader, writer);
	covering->count = good ? covering->count : before;
	return good;
}

static bool covers_items(struct covering *covering, struct ac_form reader, struct ac_form writer)
{
	const Troupe__Work__Field *read = reader.field, *written = writer.field;
	bool good =
		reader.kind == AC_FORM_LIST || read->key == NULL ||
		(written->key == NULL ? covers_is_vague(writer)
				      : covers_form(covering, ac_form_of(reader.type, read->key),
						ac_form_of(writer.type, written->key)));
	if (written->n_tuple == 0) {
		return good && (read->n_tuple == 0 || covers_is_vague(writer)) &&
		       covers_form(covering, ac_form_item(reader), ac_form_item(writer));
	}
	good = read->n_tuple == 0 || read->n_tuple == written->n_tuple;
	for (size_t i = 0; good && i < written->n_tuple; i++) {
		good = covers_form(covering,
			read->n_tuple == 0 ? ac_form_item(reader)
					   : ac_form_of(reader.type, read->tuple[i]),
			ac_form_of(writer.type, written->tuple[i]));
	}
	return good;
}

static bool covers_choices(struct covering *covering, struct ac_form reader, struct ac_form writer)
{
	bool each = writer.kind == AC_FORM_UNION, good = each;
	const Troupe__Work__Field *field = each ? writer.field : reader.field;
	writer.nullable = false;
	for (size_t i = 0; good == each && i < field->n_choices; i++) {
		good = each ? covers_form(
				      covering, reader, ac_form_of(writer.type, field->choices[i]))
			    : covers_form(
				      covering, ac_form_of(reader.type, field->choices[i]), writer);
	}
	return good;
}

static bool covers_kind(struct covering *covering, struct ac_form reader, struct ac_form writer)
{
	if (reader.kind == AC_FORM_ANY || writer.kind == AC_FORM_ANY) {
		return reader.kind == AC_FORM_ANY || covers_is_vague(writer);
	}
	if (writer.nullable && !reader.nullable) {
		return false;
	}
	if (writer.kind == AC_FORM_UNION || reader.kind == AC_FORM_UNION) {
		return covers_choices(covering, reader, writer);
	}
	if (writer.kind == AC_FORM_CONSTANTS) {
		return covers_constants(reader, writer);
	}
	if (reader.kind != writer.kind) {
		bool text = reader.kind == AC_FORM_SCALAR &&
			    reader.index == PROTOBUF_C_TYPE_STRING &&
			    reader.field->format[0] == '\0';
		return (text && writer.kind == AC_FORM_ENUM) ||
		       (reader.kind == AC_FORM_CONSTANTS && covers_is_vague(writer) &&
			       strcmp(reader.field->type, writer.field->type) == 0);
	}
	return reader.kind == AC_FORM_SHAPE    ? covers_shape(covering, reader, writer)
	       : reader.kind == AC_FORM_ENUM   ? covers_enum(covering, reader, writer)
	       : reader.kind == AC_FORM_SCALAR ? covers_scalar(reader, writer)
					       : covers_items(covering, reader, writer);
}

static bool covers_form(struct covering *covering, struct ac_form reader, struct ac_form writer)
{
	covering->depth++;
	bool good = ++covering->steps <= AC_SCHEMA_STEPS && covering->depth <= AC_SCHEMA_DEPTH &&
		    covers_kind(covering, reader, writer);
	covering->depth--;
	return good;
}

/* ---- messages ---- */
static struct ac_form covers_form_of(
	const Troupe__Work__Type *type, const Troupe__Work__Shape *shape)
{
	return (struct ac_form){
		.type = type, .kind = AC_FORM_SHAPE, .index = ac_declared_shape(type, shape->name)};
}

bool ac_schema_covers(const struct ac_type *reader, const struct ac_type *writer,
	enum ac_message_kind kind, uint32_t index)
{
	const Troupe__Work__Type *reads = ac_type_declaration(reader),
				 *writes = ac_type_declaration(writer);
	int known =
		ac_schema_index(reader, kind, rt_bytes_str(ac_schema_name(writer, kind, index)));
	struct covering covering = {.event = kind == AC_MESSAGE_EVENT};
	/* `older` counts the event's earlier versions whose schema (shape) the writer declares */
	uint32_t version = 0, older = 0;
	bool good = known >= 0;
	if (good && kind == AC_MESSAGE_EVENT) {
		const Troupe__Work__EventType *read = reads->events[known],
					      *written = writes->events[index];
		good = read->oldest <= written->oldest && read->version >= written->version;
		version = written->version;
		older = (uint32_t)written->n_older;
	}
	for (uint32_t back = 0; good && back <= older; back++) {
		const Troupe__Work__Shape *to = ac_schema_shape(reads, kind, known, version - back);
		const Troupe__Work__Shape *from =
			ac_schema_shape(writes, kind, (int)index, version - back);
		good = to == NULL || from == NULL ||
		       covers_shape(
			       &covering, covers_form_of(reads, to), covers_form_of(writes, from));
	}
	free(covering.pairs);
	return good;
}
