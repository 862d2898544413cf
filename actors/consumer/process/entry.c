/* entry.c - hashes the values of a command's payload, and compares and describes commands by these
 * hashes. */
#include "actors/consumer/process/entry.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/field.h"
#include "proto/together.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

#define FIELDS_MAX 64u
#define PATH_CHARS 64u
#define DEPTH_MAX  8u
/* Hashes below this value are reserved for the blank values null, false, 0, "", [] and {}. */
#define BLANKS     8u

struct fields {
	struct {
		char path[PATH_CHARS];
		uint64_t hash;
	} at[FIELDS_MAX];
	size_t count;
};

/* ---- the values of a payload ---- */
/* Adds the hash of the value at `path`. Returns false if there are too many values. */
static bool fields_add(struct fields *fields, const char *path, uint64_t hash)
{
	if (fields->count == FIELDS_MAX) {
		return false;
	}
	snprintf(fields->at[fields->count].path, PATH_CHARS, "%s", path);
	fields->at[fields->count++].hash = hash;
	return true;
}

static uint64_t entry_hash_number(const json_t *value)
{
	double real = json_number_value(value);
	if (json_is_real(value) &&
		!(real > -9e18 && real < 9e18 && real == (double)(int64_t)real)) {
		return rt_hash(&real, sizeof(real));
	}
	int64_t whole = json_is_real(value) ? (int64_t)real : json_integer_value(value);
	return whole == 0 ? 3 : rt_hash_mix((uint64_t)whole) + 'n';
}

/* Returns a hash of the value that does not depend on how its JSON is written. */
/* NOLINTNEXTLINE(misc-no-recursion): jansson limits the depth */
static uint64_t entry_hash_json(json_t *value)
{
	uint64_t hash = 0;
	if (json_is_object(value)) {
		for (void *at = json_object_iter(value); at != NULL;
			at = json_object_iter_next(value, at)) {
			const char *key = json_object_iter_key(at);
			hash += rt_hash_mix(rt_hash(key, strlen(key)) * 31 +
					    entry_hash_json(json_object_iter_value(at)));
		}
		return hash + 6;
	}
	if (json_is_array(value)) {
		for (size_t i = 0; i < json_array_size(value); i++) {
			hash = rt_hash_mix(hash * 31 + entry_hash_json(json_array_get(value, i)));
		}
		return hash + 5;
	}
	if (json_is_string(value)) {
		size_t size = json_string_length(value);
		return size == 0 ? 4 : rt_hash(json_string_value(value), size);
	}
	if (json_is_number(value)) {
		return entry_hash_number(value);
	}
	return json_is_null(value) ? 1 : json_is_false(value) ? 2 : BLANKS;
}

/* Adds the path and hash of each value in the JSON to `fields`. Below `depth` levels, a nested
 * value is hashed as a whole. Returns false if there are too many values, or a path is too long. */
/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX */
static bool fields_add_json(struct fields *fields, const char *path, json_t *value, uint32_t depth)
{
	char inner[PATH_CHARS];
	bool good = true;
	if (depth > 0 && json_is_object(value) && (json_object_size(value) > 0 || *path == '\0')) {
		for (void *at = json_object_iter(value); good && at != NULL;
			at = json_object_iter_next(value, at)) {
			good = snprintf(inner, sizeof(inner), "%s%s%s", path, *path ? "." : "",
				       json_object_iter_key(at)) < (int)sizeof(inner) &&
			       fields_add_json(
				       fields, inner, json_object_iter_value(at), depth - 1);
		}
		return good;
	}
	if (depth > 0 && json_is_object(json_array_get(value, 0))) {
		good = fields_add(fields, path, BLANKS + json_array_size(value));
		for (size_t i = 0; good && i < json_array_size(value); i++) {
			good = snprintf(inner, sizeof(inner), "%s[%zu]", path, i) <
				       (int)sizeof(inner) &&
			       fields_add_json(fields, inner, json_array_get(value, i), depth - 1);
		}
		return good;
	}
	return fields_add(fields, path, entry_hash_json(value));
}

/* Adds a hash of each value of a JSON payload to `fields`. If there are too many values, nested
 * objects and arrays are hashed as a whole instead. Returns false if the payload is not JSON. */
static bool fields_read_json(struct fields *fields, struct rt_bytes payload)
{
	static const uint32_t depths[] = {DEPTH_MAX, 1, 0};
	json_t *value = json_loadb((const char *)payload.data, payload.size, JSON_ALLOW_NUL, NULL);
	bool good = false;
	for (size_t i = 0; value != NULL && !good && i < sizeof(depths) / sizeof(depths[0]); i++) {
		fields->count = 0;
		good = fields_add_json(fields, "", value, depths[i]);
	}
	json_decref(value);
	return good;
}

/* Hashes a protobuf payload's fields. Returns false if it is malformed, or has too many. */
static bool fields_read_protobuf(struct fields *fields, struct rt_bytes rest)
{
	struct pr_field field = {0};
	uint32_t last = 0;
	int got;
	for (const uint8_t *at = rest.data; (got = pr_field_next(&rest, &field)) == 1;
		at = rest.data) {
		char path[16];
		uint64_t hash = rt_hash(at, (size_t)(rest.data - at));
		snprintf(path, sizeof(path), "%" PRIu32, field.number);
		if (fields->count > 0 && field.number == last) {
			uint64_t *list = &fields->at[fields->count - 1].hash;
			*list = rt_hash_mix(*list * 31 + hash);
		} else if (!fields_add(fields, path, hash)) {
			return false;
		}
		last = field.number;
	}
	return got == 0;
}

/* Adds to `fields` the hashes of the payload values of each command of a "$Together" transaction,
 * under the path "partN". Also adds one hash of all the commands' target entities and names.
 * Returns false if there are too many values. */
static bool fields_read_parts(struct fields *fields, const struct pr_parts *parts)
{
	uint64_t targets = 0;
	bool good = true;
	for (const struct pr_part *part = parts->at; good && part < parts->at + parts->count;
		part++) {
		const struct rt_bytes names[] = {part->type, part->id, part->name};
		json_t *value = part->json ? json_loadb((const char *)part->payload.data,
						     part->payload.size, JSON_ALLOW_NUL, NULL)
					   : NULL;
		char path[16];
		for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
			targets = rt_hash_mix(targets + rt_hash(names[i].data, names[i].size));
		}
		snprintf(path, sizeof(path), "part%u", (unsigned)(part - parts->at));
		if (value == NULL) {
			good = fields_add(
				fields, path, rt_hash(part->payload.data, part->payload.size));
		} else if (json_object_size(value) > 0) {
			good = fields_add_json(fields, path, value, 1);
		}
		json_decref(value);
	}
	return good && fields_add(fields, "parts", targets);
}

/* ---- entries ---- */
static ProtobufCBinaryData entry_copy(struct rt_bytes bytes, size_t most)
{
	size_t size = bytes.size < most ? bytes.size : most;
	return (ProtobufCBinaryData){
		size, size == 0 ? NULL : memcpy(RT_MUST(malloc(size)), bytes.data, size)};
}

Troupe__Journal__Entry *ac_entry_new(const struct pr_call *command)
{
	struct rt_bytes payload = command->payload;
	struct fields fields;
	struct pr_parts parts;
	struct rt_errinfo info;
	const bool is_together =
		pr_together_is_call(command) && pr_parts_read(payload, 1, &parts, &info) == RT_OK;
	fields.count = 0;
	if (is_together ? !fields_read_parts(&fields, &parts)
			: payload.size > 0 &&
				  !(command->json ? fields_read_json : fields_read_protobuf)(
					  &fields, payload)) {
		fields.count = 0;
		(void)fields_add(&fields, "", rt_hash(payload.data, payload.size));
	}
	Troupe__Journal__Entry *entry = RT_MUST(malloc(sizeof(*entry)));
	troupe__journal__entry__init(entry);
	entry->type = entry_copy(is_together ? parts.at[0].type : command->type, PR_TYPE_MAX + 1);
	entry->id = entry_copy(is_together ? parts.at[0].id : command->id, PR_ID_MAX + 1);
	entry->name = entry_copy(command->name, PR_ID_MAX);
	entry->json = command->json;
	entry->fields = RT_MUST(calloc(fields.count + 1, sizeof(Troupe__Journal__Field *)));
	for (; entry->n_fields < fields.count; entry->n_fields++) {
		Troupe__Journal__Field *field = RT_MUST(malloc(sizeof(*field)));
		troupe__journal__field__init(field);
		field->path = entry_copy(rt_bytes_str(fields.at[entry->n_fields].path), PATH_CHARS);
		field->hash = fields.at[entry->n_fields].hash;
		entry->fields[entry->n_fields] = field;
	}
	return entry;
}

void ac_entry_free(Troupe__Journal__Entry *entry)
{
	troupe__journal__entry__free_unpacked(entry, NULL);
}

static bool entry_equal(ProtobufCBinaryData a, ProtobufCBinaryData b)
{
	return rt_bytes_equal(rt_bytes_of(a.data, a.len), rt_bytes_of(b.data, b.len));
}

/* Returns the first field of `a` for which `b` has no field with the same path and hash, or
 * NULL. */
static const Troupe__Journal__Field *entry_find_extra(
	const Troupe__Journal__Entry *a, const Troupe__Journal__Entry *b)
{
	for (size_t i = 0; i < a->n_fields; i++) {
		const Troupe__Journal__Field *field = a->fields[i];
		bool found = false;
		for (size_t k = 0; !found && k < b->n_fields; k++) {
			found = b->fields[k]->hash == field->hash &&
				entry_equal(b->fields[k]->path, field->path);
		}
		if (!found) {
			return field;
		}
	}
	return NULL;
}

static bool entry_is_blank(const Troupe__Journal__Entry *entry)
{
	bool blank = true;
	for (size_t i = 0; blank && i < entry->n_fields; i++) {
		blank = entry->fields[i]->hash < BLANKS;
	}
	return blank;
}

static bool entry_is_namesake(const Troupe__Journal__Entry *a, const Troupe__Journal__Entry *b)
{
	return entry_equal(a->id, b->id) && entry_equal(a->name, b->name) &&
	       entry_equal(a->type, b->type);
}

enum ac_likeness ac_entry_compare(const Troupe__Journal__Entry *a, const Troupe__Journal__Entry *b)
{
	if (!entry_is_namesake(a, b)) {
		return AC_ENTRY_OTHER;
	}
	if (a->json != b->json) {
		return AC_ENTRY_SIMILAR;
	}
	const Troupe__Journal__Entry *less = a->n_fields < b->n_fields ? a : b;
	const Troupe__Journal__Entry *more = less == a ? b : a;
	/* `more` must have all values of `less`. That is trivially so if `less` is empty, so in
	 * that case require all values of `more` to be empty or zero. */
	if (less->n_fields == 0 ? !entry_is_blank(more) : entry_find_extra(less, more) != NULL) {
		return AC_ENTRY_OTHER;
	}
	return a->n_fields == b->n_fields ? AC_ENTRY_SAME : AC_ENTRY_SIMILAR;
}

bool ac_entry_is_related(const Troupe__Journal__Entry *a, const Troupe__Journal__Entry *b)
{
	return entry_equal(a->type, b->type) &&
	       (entry_equal(a->id, b->id) || entry_equal(a->name, b->name));
}

/* Appends at most `most` bytes of `text` to `out`. Never splits a UTF-8 character, and replaces
 * control characters by '?'. */
static void entry_append(char out[AC_ENTRY_TEXT], ProtobufCBinaryData text, size_t most)
{
	size_t size = rt_text_truncate(rt_bytes_of(text.data, text.len), most).size;
	size_t at = strlen(out);
	for (size_t i = 0; i < size && at + 1 < AC_ENTRY_TEXT; i++) {
		out[at++] = (char)(text.data[i] < ' ' ? '?' : text.data[i]);
	}
	out[at] = '\0';
}

static void entry_append_words(char out[AC_ENTRY_TEXT], const char *words)
{
	size_t at = strlen(out);
	snprintf(out + at, AC_ENTRY_TEXT - at, "%s", words);
}

void ac_entry_describe(const Troupe__Journal__Entry *entry, const Troupe__Journal__Entry *other,
	char out[AC_ENTRY_TEXT])
{
	bool is_step = entry->type.len == 0;
	snprintf(out, AC_ENTRY_TEXT, "%s", is_step ? "the step \"" : "");
	entry_append(out, entry->name, is_step ? 100 : 32);
	entry_append_words(out, is_step ? "\"" : " to ");
	entry_append(out, entry->type, 32);
	entry_append_words(out, is_step ? "" : "/");
	entry_append(out, entry->id, 40);
	if (other == NULL || !entry_is_namesake(entry, other)) {
		return;
	}
	const Troupe__Journal__Field *field = entry_find_extra(entry, other);
	field = field != NULL ? field : entry_find_extra(other, entry);
	if (field != NULL && field->path.len == 0) {
		entry_append_words(out, " with another payload");
	} else if (field != NULL && strlen(out) < AC_ENTRY_TEXT - 36) {
		entry_append_words(out, " with another value of field ");
		entry_append(out, field->path, AC_ENTRY_TEXT - 1 - strlen(out));
	}
}
