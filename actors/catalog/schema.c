/* schema.c - checks one message: finds its declared shapes, and traverses its payload as JSON or
 * protobuf. */
#include "actors/catalog/schema_core.h"
#include "proto/json_load.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

/* Sets *out to the message's shape, which may be NULL. Returns false if the type lacks it. */
static bool schema_shape_of(const struct ac_type *type, const struct ac_message *message,
	const Troupe__Work__Shape **out, struct ac_misread *why)
{
	const Troupe__Work__Type *declared = ac_type_declaration(type);
	int index = ac_schema_index(type, message->kind, message->name);
	bool known = index >= 0 &&
		     (message->kind != AC_MESSAGE_EVENT ||
			     (message->version >= declared->events[index]->oldest &&
				     message->version <= declared->events[index]->version));
	*why = (struct ac_misread){.cause = index < 0 ? AC_MISREAD_NAME : AC_MISREAD_VERSION};
	*out = known ? ac_schema_shape(declared, message->kind, index, message->version) : NULL;
	return known;
}

static struct rt_bytes schema_keep(struct rt_arena *arena, const void *data, size_t size)
{
	return rt_bytes_of(RT_MUST(rt_arena_copy(arena, data, size)), size);
}

/* Removes and returns the next item or member from the text inside a valid JSON list or object. */
static struct rt_bytes schema_next_part(struct rt_bytes *rest)
{
	size_t size = pr_json_part_size(*rest);
	struct rt_bytes part = rt_bytes_of(rest->data, size);
	size += size < rest->size;
	*rest = rt_bytes_of(rest->data + size, rest->size - size);
	return rt_text_trim(part);
}

/* Copies JSON text, omitting the members that were deleted from `kept`, its parsed value. Printing
 * `kept` instead would change the digits of numbers. */
static void schema_copy_kept(struct rt_bytes text, const json_t *kept, struct pr_buffer *out)
{
	if (!json_is_object(kept) && !json_is_array(kept)) {
		pr_buffer_add(out, (const char *)text.data, text.size);
		return;
	}
	struct rt_bytes rest = rt_text_trim(rt_bytes_of(text.data + 1, text.size - 2));
	const char *comma = "";
	pr_buffer_add(out, (const char *)text.data, 1);
	for (size_t i = 0; rest.size > 0; i++) {
		struct rt_bytes part = schema_next_part(&rest);
		const json_t *value = json_array_get(kept, i);
		size_t head = 0; /* length of the member's name, including the colon */
		if (json_is_object(kept)) {
			json_error_t end;
			json_t *name = RT_MUST(json_loadb((const char *)part.data, part.size,
				JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, &end));
			value = json_object_get(kept, json_string_value(name));
			json_decref(name);
			head = (size_t)end.position;
			while (part.data[head++] != ':') {
			}
		}
		if (value != NULL) {
			pr_buffer_str(out, comma);
			pr_buffer_add(out, (const char *)part.data, head);
			schema_copy_kept(
				rt_text_trim(rt_bytes_of(part.data + head, part.size - head)),
				value, out);
			comma = ",";
		}
	}
	pr_buffer_add(out, (const char *)text.data + text.size - 1, 1);
}

/* The check of whether a release (the reader) can read one message. `payload` receives the bytes to
 * pass to that release. */
struct check {
	const struct ac_message *message;
	/* `writer` is the release that wrote the message; if it is NULL, the payload must match the
	 * reader's declaration exactly */
	const struct ac_type *reader, *writer;
	struct rt_arena *arena; /* NULL if the caller does not need the payload */
	struct rt_bytes payload;
	bool defaults;
};

static bool schema_check_json(struct check *check, struct ac_walk *walk,
	const Troupe__Work__Shape *reader, const Troupe__Work__Shape *writer)
{
	json_t *object = NULL;
	struct rt_errinfo info;
	if (pr_json_load(check->payload, &object, &info) != RT_OK) {
		/* Parse again with integers as doubles: a worker may store integers of any size. */
		object = json_loadb(
			check->payload.size > 0 ? (const char *)check->payload.data : "",
			check->payload.size,
			JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, NULL);
	}
	bool good = ac_walk_json(walk, reader, writer, object);
	if (good && walk->changed && check->arena != NULL) {
		struct pr_buffer text = {0};
		struct rt_bytes plain = check->payload;
		if (rt_text_encoding(plain) != RT_TEXT_NOT_UTF16) {
			plain = pr_json_from_utf16(plain, RT_MUST(rt_arena_alloc(check->arena,
								  PR_JSON_UTF8_CAPACITY(plain))));
		}
		schema_copy_kept(rt_text_trim(rt_text_strip_bom(plain)), object, &text);
		check->payload = schema_keep(check->arena, text.data, text.size);
		pr_buffer_clear(&text);
	}
	json_decref(object);
	return good;
}

static bool schema_check_protobuf(struct check *check, struct ac_walk *walk,
	const Troupe__Work__Shape *reader, const Troupe__Work__Shape *writer)
{
	const struct ac_message *message = check->message;
	if (!message->json) {
		return ac_walk_protobuf(walk, reader, writer, check->payload);
	}
	const struct ac_type *type = check->writer != NULL ? check->writer : check->reader;
	const struct troupe_aggregate *aggregate = ac_type_aggregate(type);
	int index = ac_schema_index(type, message->kind, message->name);
	struct rt_bytes packed = {0};
	struct rt_errinfo info;
	if (pr_json_parse(message->kind == AC_MESSAGE_COMMAND ? aggregate->commands[index].message
							      : aggregate->queries[index].message,
		    check->payload, &packed, &info) != RT_OK) {
		return ac_walk_fail(walk, AC_MISREAD_TYPE, NULL);
	}
	bool good = ac_walk_protobuf(walk, reader, writer, packed);
	if (good && check->arena != NULL) {
		check->payload = schema_keep(check->arena, packed.data, packed.size);
	}
	rt_bytes_free(packed);
	return good;
}

static bool schema_check(struct check *check, struct ac_misread *why)
{
	const struct ac_message *message = check->message;
	const Troupe__Work__Shape *reader, *writer = NULL;
	struct ac_walk walk = {.reader = ac_type_declaration(check->reader),
		.writer = check->writer != NULL ? ac_type_declaration(check->writer) : NULL,
		.why = why,
		.lenient = message->kind != AC_MESSAGE_EVENT,
		.defaults = check->defaults,
		.partial = message->partial};
	check->payload = message->payload;
	if ((check->writer != NULL && !schema_shape_of(check->writer, message, &writer, why)) ||
		!schema_shape_of(check->reader, message, &reader, why)) {
		return false;
	}
	return reader == NULL ||
	       (walk.reader->protobuf ? schema_check_protobuf : schema_check_json)(
		       check, &walk, reader, writer);
}

bool ac_schema_fits(
	const struct ac_type *type, const struct ac_message *message, struct ac_misread *why)
{
	return schema_check(&(struct check){.message = message, .reader = type}, why);
}

/* NOLINTNEXTLINE(readability-function-size): two of the parameters are results */
bool ac_schema_reads(const struct ac_type *reader, const struct ac_type *writer,
	const struct ac_message *message, struct rt_arena *arena, struct rt_bytes *out_payload,
	struct ac_misread *why)
{
	struct check check = {
		.message = message, .reader = reader, .writer = writer, .arena = arena};
	bool good = schema_check(&check, why);
	*out_payload = check.payload;
	return good;
}

/* Returns true if, compared with the release `before`, the release `reader` changed the fields of
 * the event's newest version but not its upcaster, and so would misread the upcaster's output.
 * Checking an old event's stored payload cannot reveal this. */
static bool schema_outgrows_upcaster(const struct ac_type *reader, const struct ac_type *before,
	const struct ac_message *message)
{
	int index = ac_type_event(before, message->name);
	const Troupe__Work__EventType *was = ac_type_declaration(before)->events[index];
	const Troupe__Work__EventType *is =
		ac_type_declaration(reader)->events[ac_type_event(reader, message->name)];
	return message->version < was->version && is->version == was->version &&
	       is->oldest == was->oldest && is->upcast_code == was->upcast_code &&
	       !ac_type_declaration(reader)->protobuf &&
	       !ac_schema_covers(reader, before, AC_MESSAGE_EVENT, (uint32_t)index);
}

bool ac_schema_breaks(const struct ac_type *reader, const struct ac_type *before,
	const struct ac_message *message, struct ac_misread *why)
{
	struct check check = {.message = message,
		.reader = reader,
		.writer = before,
		.defaults = message->kind == AC_MESSAGE_EVENT};
	const Troupe__Work__Shape *shape;
	if (!schema_shape_of(before, message, &shape, why)) {
		return false;
	}
	if (!schema_check(&check, why)) {
		/* A "?" in the path stands for a field that neither release declares. Ignoring it
		 * is no regression, because the release `before` ignored it too. */
		return why->cause != AC_MISREAD_UNKNOWN || strchr(why->path, '?') == NULL;
	}
	*why = (struct ac_misread){.cause = AC_MISREAD_UPCASTER};
	return message->kind == AC_MESSAGE_EVENT &&
	       schema_outgrows_upcaster(reader, before, message);
}
