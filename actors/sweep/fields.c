/* fields.c - walks JSON text and protobuf bytes along a path. */
#include "actors/sweep/fields.h"

#include <inttypes.h>

#include "actors/catalog/catalog.h"
#include "actors/module/codec.h"
#include "proto/json_load.h"
#include "proto/json_value.h"
#include "runtime/base/text.h"

#define NO_INDEX SIZE_MAX

bool ac_fields_of(const struct ac_registry *registry, const struct ac_type *type,
	const struct ps_event *event, struct ac_fields *out)
{
	*out = (struct ac_fields){.bytes = event->payload};
	const int index =
		ac_codec_is_json(event->payload) ? -1 : ac_type_event(type, event->manifest);
	if (index < 0) {
		return ac_codec_is_json(event->payload);
	}
	const struct troupe_event_type *known = &ac_type_aggregate(type)->events[index];
	if (known->version == event->version) {
		out->descriptor = known->message;
	} else if (ac_type_declaration(type) != NULL) {
		out->descriptor =
			ac_catalog_message(registry, rt_bytes_str(ac_type_aggregate(type)->name),
				event->manifest, event->version);
	} else if (ac_event_upcaster(known, event->version) != NULL) {
		out->descriptor = ac_event_upcaster(known, event->version)->from;
	}
	return out->descriptor != NULL;
}

/* Removes a leading list index from *path and returns it. Returns NO_INDEX if there is none. */
static size_t fields_take_index(struct rt_bytes *path)
{
	struct rt_bytes rest = *path;
	const struct rt_bytes part = ac_path_take(&rest);
	size_t index = 0;
	if (!ac_path_part_is_index(part)) {
		return NO_INDEX;
	}
	for (size_t i = 0; i < part.size; i++) {
		index = 10 * index + (size_t)(part.data[i] - '0');
	}
	*path = rest;
	return index;
}

/* ---- JSON ---- */

static struct rt_bytes fields_after(struct rt_bytes bytes, size_t size)
{
	return rt_bytes_of(bytes.data + size, bytes.size - size);
}

/* Takes the next key or value from the contents of an object or list. Returns size 0 at the end. */
static struct rt_bytes fields_take_json(struct rt_bytes *inside)
{
	bool quoted = false;
	size_t at = 0;
	for (int depth = 0; at < inside->size; at++) {
		const uint8_t c = inside->data[at];
		if (!quoted && depth == 0 && (c == ',' || c == ':')) {
			break;
		}
		quoted ^= c == '"';
		depth += quoted ? 0 : (c == '{' || c == '[') - (c == '}' || c == ']');
		at += quoted && c == '\\' && at + 1 < inside->size;
	}
	const struct rt_bytes taken = rt_text_trim(rt_bytes_of(inside->data, at));
	*inside = fields_after(*inside, at + (at < inside->size));
	return taken;
}

static struct rt_bytes fields_inside(struct rt_bytes json)
{
	return json.size >= 2 ? rt_bytes_of(json.data + 1, json.size - 2)
			      : rt_bytes_of(json.data, 0);
}

static void fields_unquote(struct rt_bytes string, struct pr_buffer *out)
{
	if (memchr(string.data, '\\', string.size) == NULL) {
		pr_buffer_add(out, (const char *)string.data + 1, fields_inside(string).size);
		return;
	}
	json_t *text = json_loadb(
		(const char *)string.data, string.size, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
	if (json_is_string(text)) {
		pr_buffer_add(out, json_string_value(text), json_string_length(text));
	} else { /* The string has an unpaired surrogate, so keep its escapes. */
		pr_buffer_add(out, (const char *)string.data + 1, fields_inside(string).size);
	}
	json_decref(text);
}

static bool fields_key_is(struct rt_bytes key, struct rt_bytes name)
{
	if (memchr(key.data, '\\', key.size) == NULL) {
		return rt_bytes_equal(fields_inside(key), name);
	}
	struct pr_buffer text = {0};
	fields_unquote(key, &text);
	const bool same = rt_bytes_equal(rt_bytes_of(text.data, text.size), name);
	pr_buffer_clear(&text);
	return same;
}

/* Returns the object's member of this name, or size 0. */
static struct rt_bytes fields_get(struct rt_bytes object, const char *name)
{
	struct rt_bytes inside = fields_inside(object), key;
	while ((key = fields_take_json(&inside)).size > 0) {
		const struct rt_bytes value = fields_take_json(&inside);
		if (fields_key_is(key, rt_bytes_str(name))) {
			return value;
		}
	}
	return (struct rt_bytes){0};
}

/* Returns a member of a JSON object, without its bytes. The searched message has no parent. */
static struct ac_value fields_member_of(const struct ac_value *object, bool is_map)
{
	return (struct ac_value){.parent.bytes = object->encoded,
		.outer = object->parent.bytes.size > 0 ? object : NULL,
		.is_in_map = is_map};
}

/* The recursion is bounded, because the node limits the nesting of stored payloads. */
static void fields_find_json(
	struct ac_value value, struct rt_bytes path, const struct ac_fields_search *search)
{
	struct rt_bytes inside = fields_inside(value.encoded), key;
	const uint8_t first = value.encoded.size > 0 ? value.encoded.data[0] : 0;
	if (first == '[' && (path.size > 0 || !search->whole)) {
		const size_t wanted = fields_take_index(&path);
		for (size_t i = 0; (value.encoded = fields_take_json(&inside)).size > 0; i++) {
			if (wanted == NO_INDEX || wanted == i) {
				fields_find_json(value, path, search);
			}
		}
	} else if (first != 0 && path.size == 0) {
		search->visit(search->arg, &value);
	} else if (first == '{') {
		const struct rt_bytes name = ac_path_take(&path);
		struct ac_value member = fields_member_of(&value, rt_bytes_is(name, "*"));
		while ((key = fields_take_json(&inside)).size > 0) {
			member.encoded = fields_take_json(&inside);
			if (member.is_in_map || fields_key_is(key, name)) {
				fields_find_json(member, path, search);
			}
		}
	}
}

/* Returns true if the JSON is this text, or a number or boolean that is written so. */
static bool fields_is_text(struct rt_bytes json, const char *text)
{
	return json.size > 0 && json.data[0] == '"' ? fields_key_is(json, rt_bytes_str(text))
						    : rt_bytes_is(json, text);
}

/* Returns true if the object meets a condition of a route. A member that the object lacks meets a
 * list of values, since the field may have been added later, but does not meet a text. */
static bool fields_meet(struct rt_bytes object, json_t *condition)
{
	bool meets = true;
	for (void *at = json_object_iter(condition); meets && at != NULL;
		at = json_object_iter_next(condition, at)) {
		const json_t *allowed = json_object_iter_value(at);
		const struct rt_bytes text = fields_get(object, json_object_iter_key(at));
		if (json_is_string(allowed)) {
			meets = text.size > 0 && fields_is_text(text, json_string_value(allowed));
		} else if (text.size > 0) {
			json_t *found = json_loadb(
				(const char *)text.data, text.size, JSON_DECODE_ANY, NULL);
			meets = false;
			for (size_t i = 0; !meets && i < json_array_size(allowed); i++) {
				meets = json_equal(found, json_array_get(allowed, i));
			}
			json_decref(found);
		}
	}
	return meets;
}

static void fields_follow(struct ac_value value, const json_t *route, size_t at,
	const struct ac_fields_search *search)
{
	struct rt_bytes inside = fields_inside(value.encoded), key;
	const uint8_t first = value.encoded.size > 0 ? value.encoded.data[0] : 0;
	json_t *step = json_array_get(route, at);
	while ((json_is_true(step) && first != '[') ||
		(json_is_object(step) && first == '{' && fields_meet(value.encoded, step))) {
		step = json_array_get(route, ++at);
	}
	if (step == NULL) {
		fields_find_json(value, rt_bytes_str(""), search);
	} else if (first == '[' &&
		   (json_is_array(step) || json_is_integer(step) || json_is_true(step))) {
		for (json_int_t i = 0; (value.encoded = fields_take_json(&inside)).size > 0; i++) {
			if (!json_is_integer(step) || json_integer_value(step) == i) {
				fields_follow(value, route, at + !json_is_true(step), search);
			}
		}
	} else if (first == '{' && (json_is_null(step) || json_is_string(step))) {
		struct ac_value member = fields_member_of(&value, json_is_null(step));
		while ((key = fields_take_json(&inside)).size > 0) {
			member.encoded = fields_take_json(&inside);
			if (member.is_in_map ||
				fields_key_is(key, rt_bytes_str(json_string_value(step)))) {
				fields_follow(member, route, at + 1, search);
			}
		}
	}
}

/* ---- protobuf ---- */

static const ProtobufCFieldDescriptor *fields_named(struct ac_fields message, struct rt_bytes name)
{
	for (unsigned i = 0; message.descriptor != NULL && i < message.descriptor->n_fields; i++) {
		if (rt_bytes_is(name, message.descriptor->fields[i].name)) {
			return &message.descriptor->fields[i];
		}
	}
	return NULL;
}

bool ac_fields_declare(struct ac_fields message, const char *name)
{
	return fields_named(message, rt_bytes_str(name)) != NULL;
}

bool ac_fields_have_id(struct ac_fields message, const char *name)
{
	const ProtobufCFieldDescriptor *field = fields_named(message, rt_bytes_str(name));
	if (message.descriptor != NULL) {
		/* The integer types come first in ProtobufCType. */
		return field != NULL && field->label != PROTOBUF_C_LABEL_REPEATED &&
		       (field->type <= PROTOBUF_C_TYPE_FIXED64 ||
			       field->type == PROTOBUF_C_TYPE_STRING);
	}
	const struct rt_bytes value = fields_get(message.bytes, name);
	return value.size > 0 && strchr("{[tf", value.data[0]) == NULL;
}

/* Skips the remaining items of a repeated field, which encoders write consecutively. */
static void fields_skip_items(struct rt_bytes *rest, uint32_t number)
{
	struct pr_field next;
	for (struct rt_bytes ahead = *rest;
		pr_field_next(&ahead, &next) == 1 && next.number == number;) {
		*rest = ahead;
	}
}

static void fields_find_protobuf(struct ac_fields message, const struct ac_value *outer,
	struct rt_bytes path, const struct ac_fields_search *search)
{
	struct ac_value value = {.parent = message,
		.outer = outer,
		.field = fields_named(message, ac_path_take(&path))};
	const bool is_leaf = path.size == 0;
	const size_t wanted = fields_take_index(&path);
	struct rt_bytes rest = message.bytes;
	size_t index = 0;
	for (const uint8_t *at = rest.data;
		value.field != NULL && pr_field_next(&rest, &value.wire) == 1; at = rest.data) {
		if (value.wire.number != value.field->id ||
			(wanted != NO_INDEX && wanted != index++)) {
			continue;
		}
		if (is_leaf) {
			if (search->whole) {
				fields_skip_items(&rest, value.field->id);
			}
			value.encoded = rt_bytes_of(at, (size_t)(rest.data - at));
			search->visit(search->arg, &value);
		} else if (value.field->type == PROTOBUF_C_TYPE_MESSAGE &&
			   value.wire.wire == PR_WIRE_BYTES) {
			fields_find_protobuf(
				(struct ac_fields){value.wire.bytes, value.field->descriptor},
				&value, path, search);
		}
	}
}

void ac_fields_find(
	struct ac_fields message, struct rt_bytes path, const struct ac_fields_search *search)
{
	if (message.descriptor != NULL) {
		fields_find_protobuf(message, NULL, path, search);
	} else {
		fields_find_json(
			(struct ac_value){.encoded = rt_text_trim(message.bytes)}, path, search);
	}
}

void ac_fields_find_marked(struct ac_fields message, const Troupe__Work__Personal *mark,
	const struct ac_fields_search *search)
{
	if (mark->route[0] == '\0' || message.descriptor != NULL) {
		ac_fields_find(message, rt_bytes_str(mark->field), search);
		return;
	}
	json_t *steps = json_loads(mark->route, 0, NULL);
	if (json_array_size(steps) > 0) {
		fields_follow((struct ac_value){.encoded = rt_text_trim(message.bytes)}, steps, 0,
			search);
	}
	json_decref(steps);
}

/* ---- values ---- */

static enum ac_value_kind value_read_protobuf(const struct ac_value *value, struct pr_buffer *out)
{
	const struct pr_field *wire = &value->wire;
	const uint64_t number = wire->wire == PR_WIRE_32 || wire->wire == PR_WIRE_64
					? rt_get_le(wire->bytes.data, (unsigned)wire->bytes.size)
					: wire->value;
	switch (value->field->type) {
	case PROTOBUF_C_TYPE_STRING:
		pr_buffer_add(out, (const char *)wire->bytes.data, wire->bytes.size);
		return AC_VALUE_TEXT;
	case PROTOBUF_C_TYPE_INT32:
	case PROTOBUF_C_TYPE_SFIXED32:
		pr_buffer_printf(out, "%" PRId32, (int32_t)number);
		return AC_VALUE_NUMBER;
	case PROTOBUF_C_TYPE_INT64:
	case PROTOBUF_C_TYPE_SFIXED64:
		pr_buffer_printf(out, "%" PRId64, (int64_t)number);
		return AC_VALUE_NUMBER;
	case PROTOBUF_C_TYPE_SINT32:
	case PROTOBUF_C_TYPE_SINT64:
		pr_buffer_printf(out, "%" PRId64, (int64_t)(number >> 1) ^ -(int64_t)(number & 1));
		return AC_VALUE_NUMBER;
	case PROTOBUF_C_TYPE_UINT32:
	case PROTOBUF_C_TYPE_UINT64:
	case PROTOBUF_C_TYPE_FIXED32:
	case PROTOBUF_C_TYPE_FIXED64:
		pr_buffer_number(out, number);
		return AC_VALUE_NUMBER;
	default:
		return AC_VALUE_OTHER;
	}
}

enum ac_value_kind ac_value_read(const struct ac_value *value, struct pr_buffer *out)
{
	const uint8_t first = value->encoded.data[0];
	out->size = 0;
	if (value->field != NULL) {
		return value_read_protobuf(value, out);
	}
	if (first == '"') {
		fields_unquote(value->encoded, out);
		return AC_VALUE_TEXT;
	}
	if (first == '-' || (first >= '0' && first <= '9')) {
		pr_buffer_add(out, (const char *)value->encoded.data, value->encoded.size);
		return AC_VALUE_NUMBER;
	}
	return first == 'n' ? AC_VALUE_NULL : AC_VALUE_OTHER;
}

void ac_value_put_text(const struct ac_value *value, const char *text, struct pr_buffer *out)
{
	uint8_t head[20];
	if (value->field == NULL) {
		pr_buffer_printf(out, "\"%s\"", text);
		return;
	}
	const uint8_t *end = pr_varint_put(
		pr_varint_put(head, (uint64_t)value->field->id << 3 | PR_WIRE_BYTES), strlen(text));
	pr_buffer_add(out, (const char *)head, (size_t)(end - head));
	pr_buffer_str(out, text);
}

rt_err ac_value_put_json(const struct ac_value *value, const char *json, struct pr_buffer *out,
	struct rt_errinfo *info)
{
	struct pr_buffer text = {0};
	struct rt_bytes packed = {0};
	if (value->field != NULL) {
		pr_buffer_printf(&text, "{\"%s\":%s}", value->field->name, json);
	} else {
		pr_buffer_str(&text, json);
	}
	struct rt_bytes line = rt_bytes_of(text.data, text.size);
	const rt_err err = value->field != NULL
				   ? pr_json_parse(value->parent.descriptor, line, &packed, info)
				   : pr_json_make_line(&line, info);
	if (err == RT_OK) {
		line = value->field != NULL ? packed : line;
		pr_buffer_add(out, (const char *)line.data, line.size);
	}
	rt_bytes_free(packed);
	pr_buffer_clear(&text);
	return err;
}
