/* types.c - fetches declarations, and checks, encodes and compares events with them. */
#include "cmd/troupe/import/types.h"

#include <stdlib.h>

#include "actors/call/copy_command.h"
#include "actors/call/sweep_calls.h"
#include "actors/catalog/catalog.h"
#include "actors/catalog/releases.h"
#include "cmd/text.h"
#include "cmd/troupe/import/respell.h"
#include "cmd/troupe/import/values.h"
#include "cmd/troupe/terminal.h"
#include "proto/json_load.h"
#include "proto/json_spans.h"
#include "proto/json_value.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "runtime/base/suggest.h"
#include "runtime/base/text.h"

#define PROBE_ID  "$import" /* the id of the entity to which types_probe sends its empty import */
#define TYPES_MAX (AC_TYPES_MAX + AC_DECLARED_MAX)

struct import_type {
	char name[PR_TYPE_MAX + 1];
	const struct ac_type *type; /* NULL if the cluster has no type of this name */
	bool has_workers;
	/* For each event type, true once a notice has said that a version cannot be checked. */
	bool unchecked[AC_RELEASE_MESSAGES];
};

struct tr_types {
	const struct tr_options *options;
	struct troupe_client *client;
	struct tr_diagnostics *report;
	const struct rt_zone *zone;
	struct ac_registry *registry;
	struct import_type *known;
	size_t count, cap;
	bool has_catalog;
	enum tr_exit code;
	struct rt_bytes encoded; /* malloc'd */
	struct rt_arena arena;
};

struct tr_types *tr_types_new(const struct tr_options *options, struct troupe_client *client,
	const struct rt_zone *zone, struct tr_diagnostics *report)
{
	struct tr_types *types = RT_MUST(malloc(sizeof(*types)));
	*types = (struct tr_types){.options = options,
		.client = client,
		.zone = zone,
		.report = report,
		.registry = RT_MUST(ac_registry_new())};
	rt_arena_init(&types->arena, 0, 0);
	return types;
}

void tr_types_free(struct tr_types *types)
{
	rt_arena_done(&types->arena);
	rt_bytes_free(types->encoded);
	ac_registry_free(types->registry);
	free(types->known);
	free(types);
}

enum tr_exit tr_types_exit(const struct tr_types *types)
{
	return types->code;
}

bool tr_types_has_workers(const struct tr_types *types, struct rt_bytes name)
{
	bool has = false;
	for (size_t i = 0; !has && i < types->count; i++) {
		has = types->known[i].has_workers &&
		      (name.size == 0 || rt_bytes_is(name, types->known[i].name));
	}
	return has;
}

/* ---- declarations ---- */

static enum tr_exit types_fetch_place(struct tr_types *types, struct import_type *known)
{
	const struct troupe_call call =
		tr_json_call(TROUPE_TYPES, known->name, NULL, NULL, (struct rt_bytes){0});
	json_t *list;
	const enum tr_exit code = tr_client_fetch(types->options, types->client, &call, &list);
	known->has_workers =
		cmd_flag_of(json_array_get(json_object_get(list, "types"), 0), "workers");
	json_decref(list);
	return code;
}

static enum tr_exit types_declare(
	struct tr_types *types, struct import_type *known, struct rt_bytes json)
{
	struct rt_bytes packed = {0};
	struct rt_errinfo info = {.text = "it is malformed"};
	Troupe__Work__Type *declaration =
		pr_json_parse(&troupe__work__type__descriptor, json, &packed, &info) == RT_OK
			? pr_validate_unpack(&troupe__work__type__descriptor, NULL, packed)
			: NULL;
	const bool good = declaration != NULL && ac_registry_declare(types->registry, declaration,
							 &known->type, &info) == RT_OK;
	troupe__work__type__free_unpacked(declaration, NULL);
	rt_bytes_free(packed);
	return good ? TR_DONE
		    : TR_FAIL(TR_UNAVAILABLE, "cannot read the declaration of %s: %s", known->name,
			      info.text);
}

/* Sends an import without events, so that a missing permission, a missing worker or a cluster that
 * is too old is detected before a long input is read. The audit log records the call, except in a
 * dry run, whose call has an expected sequence number. */
static enum tr_exit types_probe(const struct tr_types *types, const char *type)
{
	const struct tr_options *options = types->options;
	const struct troupe_call call = {.type = type,
		.id = PROBE_ID,
		.name = options->import.react ? AC_IMPORT_AND_REACT_COMMAND : AC_IMPORT_COMMAND,
		.expected = options->dry_run ? 0 : -1};
	struct troupe_answer answer;
	enum tr_exit code = TR_DONE;
	if (troupe_client_call(types->client, &call, &answer) == TROUPE_NOT_FOUND &&
		answer.seq == 0) {
		code = TR_FAIL(TR_UNAVAILABLE,
			"the cluster cannot import; its nodes need Troupe 0.14.0 or later");
	} else if (answer.seq == 0) {
		code = tr_client_report(options, &answer);
	}
	troupe_answer_free(&answer);
	return code;
}

static enum tr_exit types_fetch(struct tr_types *types, struct import_type *known)
{
	const struct troupe_call call =
		tr_json_call(TROUPE_TYPES, known->name, NULL, "declaration", (struct rt_bytes){0});
	struct troupe_answer answer;
	enum tr_exit code = TR_DONE;
	tr_diagnostics_clear_progress(types->report);
	if (troupe_client_call(types->client, &call, &answer) == TROUPE_OK) {
		code = types_probe(types, known->name);
		code = code == TR_DONE ? types_fetch_place(types, known) : code;
		code = code == TR_DONE ? types_declare(types, known, tr_payload(&answer)) : code;
	} else if (answer.code != TROUPE_NOT_FOUND) {
		code = tr_client_report(types->options, &answer);
	}
	troupe_answer_free(&answer);
	return code;
}

static struct import_type *types_find(const struct tr_types *types, struct rt_bytes name)
{
	for (size_t i = 0; i < types->count; i++) {
		if (rt_bytes_is(name, types->known[i].name)) {
			return &types->known[i];
		}
	}
	return NULL;
}

static rt_err types_get(struct tr_types *types, struct rt_bytes name, struct import_type **out,
	struct rt_errinfo *info)
{
	*out = types_find(types, name);
	if (*out == NULL && ac_type_name_is_good(name) && types->count < TYPES_MAX) {
		RT_ARRAY_GROW(types->known, types->cap, types->count + 1);
		*out = &types->known[types->count++];
		**out = (struct import_type){0};
		rt_bytes_put((*out)->name, name);
		types->code = types_fetch(types, *out);
		if (types->code != TR_DONE) {
			return RT_E_UNAVAILABLE;
		}
	}
	return *out != NULL && (*out)->type != NULL
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "type: expected one that `troupe types` lists, found %s; %s",
				 tr_found_of(name).text,
				 ac_type_name_is_good(name)
					 ? "start its worker or load its module first"
					 : "names of types are in lower case");
}

/* Adds to the error in `info` which release has rejected the event, if the type has had others. After
 * a rollback, that release need not be the one that runs. */
static rt_err types_name_release(
	struct tr_types *types, const struct ac_type *type, struct rt_errinfo *info)
{
	if (!types->has_catalog) {
		types->has_catalog = true;
		(void)ac_catalog_fetch(types->registry, types->client);
	}
	const struct rt_errinfo cause = *info;
	const char *name = ac_type_declaration(type)->name;
	/* types_fetch gets the shown release without the details that identify it. */
	const struct ac_type *listed =
		ac_release_of(type) != NULL
			? type
			: ac_registry_known(types->registry, rt_bytes_str(name));
	const uint32_t number = listed != NULL ? ac_release_number(listed) : 0;
	return number <= 1 ? RT_E_INVAL
			   : rt_errinfo_set(info, RT_E_INVAL,
				     "%s (checked against release %u of %s; if that was rolled "
				     "back, see `troupe release drop`)",
				     cause.text, number, name);
}

static rt_err types_fail_name(
	const struct ac_type *type, struct rt_bytes name, struct rt_errinfo *info)
{
	const Troupe__Work__Type *declared = ac_type_declaration(type);
	const char *names[AC_RELEASE_MESSAGES + 1] = {0};
	char word[2 * PR_NAME_MAX];
	for (size_t i = 0; i < declared->n_events; i++) {
		names[i] = declared->events[i]->name;
	}
	snprintf(word, sizeof(word), "%.*s", RT_BYTES_ARG(name));
	return rt_errinfo_set(info, RT_E_INVAL, "event: expected an event of %s, found %s%s",
		declared->name, tr_found_of(name).text, rt_suggest_hint(word, names, "").text);
}

static rt_err types_check_version(
	const Troupe__Work__EventType *declared, struct pr_event *event, struct rt_errinfo *info)
{
	if (event->version == 0 && declared->oldest < declared->version) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"version: is missing, and %s has the versions %u to %u", declared->name,
			declared->oldest, declared->version);
	}
	event->version = event->version != 0 ? event->version : declared->version;
	return event->version >= declared->oldest && event->version <= declared->version
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "version: the aggregate reads the versions %u to %u of %s, found "
				 "%u",
				 declared->oldest, declared->version, declared->name,
				 event->version);
}

/* ---- protobuf ---- */

static const ProtobufCMessageDescriptor *types_message(
	const struct ac_type *type, const struct pr_event *event)
{
	const struct troupe_event_type *known =
		&ac_type_aggregate(type)->events[ac_type_event(type, event->manifest)];
	return event->version == known->version ? known->message
						: ac_event_upcaster(known, event->version)->from;
}

/* In protobuf, a field that is null is absent. Tools such as DuckDB write other events' fields so. */
static bool types_drop_nulls(struct tr_types *types, struct rt_bytes *data)
{
	struct pr_buffer text = {0};
	struct rt_errinfo info;
	uint64_t hash;
	if (pr_json_take_object(&types->arena, data, &hash, &info) != RT_OK) {
		return false;
	}
	pr_buffer_str(&text, "{");
	for (struct pr_json_parts parts = pr_json_parts_of(rt_text_trim(*data));
		pr_json_parts_next(&parts);) {
		if (!rt_bytes_is(parts.value, "null")) {
			pr_json_begin_part(&text, parts.key);
			pr_buffer_append(&text, parts.value);
		}
	}
	pr_buffer_str(&text, "}");
	*data = pr_buffer_move(&text, &types->arena);
	pr_buffer_clear(&text);
	return true;
}

static rt_err types_encode_protobuf(struct tr_types *types, const struct ac_type *type,
	struct pr_event *event, struct rt_errinfo *info)
{
	const ProtobufCMessageDescriptor *message = types_message(type, event);
	if (event->payload.size == 0 && message->n_fields > 0) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "is empty; write {} if all fields have their defaults");
	}
	const rt_err err = pr_json_parse(message, event->payload, &types->encoded, info);
	RT_TRY(err != RT_OK && types_drop_nulls(types, &event->payload)
			? pr_json_parse(message, event->payload, &types->encoded, info)
			: err);
	event->payload = types->encoded;
	return RT_OK;
}

/* ---- JSON ---- */

/* Returns the declaration that has the fields of the event's version, or NULL. A worker need not
 * declare the fields of the versions that it upcasts, but the release that wrote them did. */
static const struct ac_type *types_find_shape(
	struct tr_types *types, const struct ac_type *type, const struct pr_event *event)
{
	size_t cursor = 0;
	for (const struct ac_type *each;
		(each = ac_catalog_next(types->registry, type, &cursor)) != NULL;) {
		const int index = ac_type_event(each, event->manifest);
		const Troupe__Work__EventType *declared =
			index >= 0 ? ac_type_declaration(each)->events[index] : NULL;
		if (declared != NULL &&
			(event->version == declared->version ||
				(declared->n_older > 0 && event->version >= declared->oldest &&
					event->version < declared->version))) {
			return each;
		}
		if (!types->has_catalog) {
			types->has_catalog = true;
			(void)ac_catalog_fetch(types->registry, types->client);
			cursor = 0;
		}
	}
	return NULL;
}

/* Appends ", found VALUE" for a path such as "lines.sku", unless it crosses a list or map. */
static void types_add_found(struct rt_bytes payload, const char *path, struct pr_buffer *out)
{
	struct rt_bytes value = rt_text_trim(payload);
	struct rt_arena arena;
	rt_arena_init(&arena, 0, 0);
	for (const char *at = path; *at != '\0'; at += *at == '.') {
		const size_t size = strcspn(at, ".");
		value = pr_json_child(value, rt_bytes_of(at, size), &arena);
		at += size;
	}
	if (value.size > 0) {
		pr_buffer_printf(out, ", found %.*s", RT_BYTES_ARG(rt_text_truncate(value, 60)));
	}
	rt_arena_done(&arena);
}

static rt_err types_fail_fields(
	const struct pr_event *event, const struct ac_misread *why, struct rt_errinfo *info)
{
	struct pr_buffer text = {0};
	const bool is_unknown = why->cause == AC_MISREAD_UNKNOWN;
	pr_buffer_printf(&text, "field %.*s%s: ", (int)strcspn(why->path, is_unknown ? "?" : ""),
		why->path, is_unknown ? why->undeclared : "");
	if (is_unknown || why->cause == AC_MISREAD_MISSING) {
		pr_buffer_printf(&text,
			is_unknown ? "%.*s has no such field" : "is missing, and %.*s requires it",
			RT_BYTES_ARG(event->manifest));
	} else {
		pr_buffer_printf(&text, "expected %s that `troupe types` shows for %.*s",
			why->cause == AC_MISREAD_VALUE ? "a value of the enum" : "the type",
			RT_BYTES_ARG(event->type));
		types_add_found(event->payload, why->path, &text);
		if (why->format != NULL && why->format[0] != '\0') {
			pr_buffer_printf(&text, "; the field is a %s", why->format);
		}
	}
	(void)rt_errinfo_set(info, RT_E_INVAL, "%.*s", (int)text.size, text.data);
	pr_buffer_clear(&text);
	return RT_E_INVAL;
}

static rt_err types_encode_json(struct tr_types *types, struct import_type *known,
	struct pr_event *event, struct rt_errinfo *info)
{
	uint64_t hash;
	struct ac_misread why;
	if (event->payload.size > 0 && event->payload.data[0] != '{') {
		return rt_errinfo_set(info, RT_E_INVAL, "expected a JSON object, found %s",
			tr_found_of(event->payload).text);
	}
	RT_TRY(pr_json_take_object(&types->arena, &event->payload, &hash, info));
	const struct ac_type *declaring = types_find_shape(types, known->type, event);
	if (declaring != NULL) {
		event->payload =
			tr_respell(declaring, event, types->zone, types->report, &types->arena);
	}
	const struct ac_message message = {.kind = AC_MESSAGE_EVENT,
		.name = event->manifest,
		.payload = event->payload,
		.version = event->version};
	bool *unchecked = &known->unchecked[ac_type_event(known->type, event->manifest)];
	if (declaring == NULL && !*unchecked) {
		*unchecked = true;
		tr_diagnostics_notice(types->report, event->offset,
			"no release declares the fields of version %u of %.*s, so they are not "
			"checked",
			event->version, RT_BYTES_ARG(event->manifest));
	}
	if (declaring != NULL && !ac_schema_fits(declaring, &message, &why)) {
		(void)types_fail_fields(event, &why, info);
		return types_name_release(types, declaring, info);
	}
	/* Stored JSON must be one line. In valid JSON, any control character is whitespace. */
	uint8_t *line = RT_MUST(rt_arena_alloc(&types->arena, event->payload.size));
	for (size_t i = 0; i < event->payload.size; i++) {
		line[i] = event->payload.data[i] < ' ' ? ' ' : event->payload.data[i];
	}
	event->payload.data = line;
	return RT_OK;
}

rt_err tr_types_encode(struct tr_types *types, struct pr_event *event, struct rt_errinfo *info)
{
	struct import_type *known;
	rt_bytes_free(types->encoded);
	types->encoded = (struct rt_bytes){0};
	rt_arena_reset(&types->arena);
	RT_TRY(types_get(types, event->type, &known, info));
	if (ac_event_is_deleted(event->manifest)) {
		event->version = 1;
		event->payload = rt_bytes_str("{}");
		event->tags = (struct rt_bytes){0};
		return RT_OK;
	}
	const Troupe__Work__Type *declared = ac_type_declaration(known->type);
	const int index = ac_type_event(known->type, event->manifest);
	if (index < 0) {
		(void)types_fail_name(known->type, event->manifest, info);
	}
	if (index < 0 || types_check_version(declared->events[index], event, info) != RT_OK) {
		return types_name_release(types, known->type, info);
	}
	if ((declared->protobuf ? types_encode_protobuf(types, known->type, event, info)
				: types_encode_json(types, known, event, info)) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "data");
	}
	return event->payload.size <= TR_IMPORT_DATA_MAX
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "data: has %zu bytes, but the limit is %u", event->payload.size,
				 TR_IMPORT_DATA_MAX);
}

/* ---- comparing ---- */

/* The hash of an object with an integer beyond 64 bits counts all its numbers as doubles. This one
 * covers their digits. */
static uint64_t types_hash_long_integers(struct rt_bytes json)
{
	uint64_t sum = 0;
	for (size_t at = 0, digits = 0; at < json.size; at++) {
		const uint8_t next = json.data[at];
		if (next >= '0' && next <= '9') {
			digits++;
			continue;
		}
		if (digits > 15 && digits < at && json.data[at - digits - 1] != '.') {
			sum += rt_hash(json.data + at - digits, digits);
		}
		digits = 0;
		at = next == '"' ? pr_json_string_end(json, at) : at;
	}
	return sum;
}

/* Returns a hash that does not depend on how the value is written, or 0 if the value is malformed.
 * `message` is NULL for JSON. */
static uint64_t types_hash(const ProtobufCMessageDescriptor *message, struct rt_bytes value)
{
	struct pr_buffer printed = {0};
	struct rt_errinfo info;
	struct rt_arena arena;
	uint64_t hash = 0;
	rt_arena_init(&arena, 0, 0);
	if (message == NULL) {
		hash = pr_json_take_object(&arena, &value, &hash, &info) == RT_OK
			       ? hash + types_hash_long_integers(value)
			       : 0;
	} else if (pr_json_print(message, value, &printed, &info) == RT_OK) {
		hash = rt_hash(printed.data, printed.size);
	}
	rt_arena_done(&arena);
	pr_buffer_clear(&printed);
	return hash;
}

/* Returns true if `other` has the data of `given` in another spelling, as an earlier release has
 * imported it. */
static bool types_is_respelt(const struct tr_types *types, const struct ac_type *type,
	const struct pr_event *given, const struct pr_event *other)
{
	struct tr_diagnostics silent = {0};
	struct rt_arena arena;
	if (ac_type_declaration(type)->protobuf || types->options->import.replace ||
		ac_event_is_deleted(given->manifest)) {
		return false;
	}
	rt_arena_init(&arena, 0, 0);
	const bool is = types_hash(NULL, given->payload) ==
			types_hash(NULL, tr_respell(type, other, NULL, &silent, &arena));
	rt_arena_done(&arena);
	return is;
}

const char *tr_types_compare(
	const struct tr_types *types, const struct pr_event *given, const struct pr_event *other)
{
	if (!rt_bytes_equal(given->manifest, other->manifest)) {
		return "event";
	}
	if (given->version != other->version) {
		return "version";
	}
	if (!rt_bytes_equal(given->payload, other->payload)) {
		const struct ac_type *type = types_find(types, given->type)->type;
		const ProtobufCMessageDescriptor *message =
			ac_type_declaration(type)->protobuf && !ac_event_is_deleted(given->manifest)
				? types_message(type, given)
				: NULL;
		if (types_hash(message, given->payload) != types_hash(message, other->payload) &&
			!types_is_respelt(types, type, given, other)) {
			return "data";
		}
	}
	if (!rt_bytes_equal(given->metadata, other->metadata) &&
		types_hash(NULL, given->metadata) != types_hash(NULL, other->metadata) &&
		(types->options->import.replace ||
			!tr_value_is_older_metadata(given->metadata, other->metadata))) {
		return "metadata";
	}
	return given->time_ms != other->time_ms                                    ? "time"
	       : given->tags.size > 0 && !rt_bytes_equal(given->tags, other->tags) ? "tags"
	       : !rt_bytes_equal(given->traceparent, other->traceparent)           ? "traceparent"
										   : NULL;
}
