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
	for (size_t i = 0; i < part.size; i++) {
		if (part.data[i] < '0' || part.data[i] > '9' || i == 9) {
			return NO_INDEX;
		}
		index = 10 * index + (size_t)(part.data[i] - '0');
	}
	*path = rest;
	return part.size > 0 ? index : NO_INDEX;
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
	return rt_bytes_of(json.data + 1, json.size >= 2 ? json.size - 2 : 0);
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
		value.parent = (struct ac_fields){.bytes = value.encoded};
		while ((key = fields_take_json(&inside)).size > 0) {
			value.encoded = fields_take_json(&inside);
			if (rt_bytes_is(name, "*") || fields_key_is(key, name)) {
				fields_find_json(value, path, search);
			}
		}
	}
}

/* Returns false if a member of the object has a value that the condition does not list for it. */
static bool fields_meet(struct rt_bytes inside, const json_t *condition)
{
	struct pr_buffer name = {0};
	bool meets = true;
	for (struct rt_bytes key; meets && (key = fields_take_json(&inside)).size > 0;) {
		const struct rt_bytes text = fields_take_json(&inside);
		name.size = 0;
		fields_unquote(key, &name);
		pr_buffer_add(&name, "", 1);
		const json_t *allowed = name.failed ? NULL : json_object_get(condition, name.data);
		if (allowed != NULL) {
			json_t *found = json_loadb(
				(const char *)text.data, text.size, JSON_DECODE_ANY, NULL);
			meets = false;
			for (size_t i = 0; !meets && i < json_array_size(allowed); i++) {
				meets = json_equal(found, json_array_get(allowed, i));
			}
			json_decref(found);
		}
	}
	pr_buffer_clear(&name);
	return meets;
}

static void fields_follow(struct ac_value value, const json_t *route, size_t at,
	const struct ac_fields_search *search)
{
	struct rt_bytes inside = fields_inside(value.encoded), key;
	const uint8_t first = value.encoded.size > 0 ? value.encoded.data[0] : 0;
	for (; json_is_object(json_array_get(route, at)); at++) {
		if (first != '{' || !fields_meet(inside, json_array_get(route, at))) {
			return;
		}
	}
	const json_t *step = json_array_get(route, at);
	if (step == NULL) {
		fields_find_json(value, rt_bytes_str(""), search);
	} else if (first == '[' && (json_is_array(step) || json_is_integer(step))) {
		for (json_int_t i = 0; (value.encoded = fields_take_json(&inside)).size > 0; i++) {
			if (json_is_array(step) || json_integer_value(step) == i) {
				fields_follow(value, route, at + 1, search);
			}
		}
	} else if (first == '{' && (json_is_null(step) || json_is_string(step))) {
		value.parent = (struct ac_fields){.bytes = value.encoded};
		while ((key = fields_take_json(&inside)).size > 0) {
			value.encoded = fields_take_json(&inside);
			if (json_is_null(step) ||
				fields_key_is(key, rt_bytes_str(json_string_value(step)))) {
				fields_follow(value, route, at + 1, search);
			}
		}
	}
}

void ac_fields_follow(
	struct ac_fields message, const char *route, const struct ac_fields_search *search)
{
	json_t *steps = json_loads(route, 0, NULL);
	if (json_array_size(steps) > 0) {
		fields_follow((struct ac_value){rt_text_trim(message.bytes), message, NULL, {0}},
			steps, 0, search);
	}
	json_decref(steps);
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

/* Skips the remaining items of a repeated field, which encoders write consecutively. */
static void fields_skip_items(struct rt_bytes *rest, uint32_t number)
{
	struct pr_field next;
	for (struct rt_bytes ahead = *rest;
		pr_field_next(&ahead, &next) == 1 && next.number == number;) {
		*rest = ahead;
	}
}

static void fields_find_protobuf(
	struct ac_fields message, struct rt_bytes path, const struct ac_fields_search *search)
{
	struct ac_value value = {
		.parent = message, .field = fields_named(message, ac_path_take(&path))};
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
				(struct ac_fields){value.wire.bytes, value.field->descriptor}, path,
				search);
		}
	}
}

void ac_fields_find(
	struct ac_fields message, struct rt_bytes path, const struct ac_fields_search *search)
{
	if (message.descriptor != NULL) {
		fields_find_protobuf(message, path, search);
	} else {
		fields_find_json((struct ac_value){rt_text_trim(message.bytes), message, NULL, {0}},
			path, search);
	}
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
