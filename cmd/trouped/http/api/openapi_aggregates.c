/* openapi_aggregates.c - generates the OpenAPI paths and schemas of every aggregate's commands,
 * queries and events, from protobuf descriptors or from the declarations of workers. */
#include "cmd/trouped/http/api/openapi_aggregates.h"

#include <ctype.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "actors/catalog/catalog.h"
#include "actors/catalog/example_names.h"
#include "actors/catalog/releases.h"
#include "actors/system/progress.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/api/openapi_schemas.h"
#include "runtime/base/array.h"
#include "sharding/cluster/cluster.h"

#define NAME_BYTES 400

/* A message or enum type, from a protobuf-c descriptor or a worker's declaration (`said`). */
struct form {
	const char *name; /* NULL if there is no such type */
	const ProtobufCMessageDescriptor *message;
	const ProtobufCEnumDescriptor *values;
	const Troupe__Work__Type *said;
	const Troupe__Work__Shape *shape;
	const Troupe__Work__Enum *words;
	enum td_schema_use use;
	bool nullable;
	json_t *schema; /* the type's schema in the document's components */
};

struct typed {
	const struct td_router *router;
	const struct ac_type *type; /* the aggregate type that is being written */
	const char *source;         /* see openapi_type_source */
	json_t *paths, *schemas;
	/* the $ref of each protobuf message's schema, keyed by its descriptor's address */
	json_t *references;
	json_t *taken;      /* schema names in use, normalized as client generators compare them */
	struct form *empty; /* schemas yet to be filled; a list, since messages may be recursive */
	size_t count, cap;
	bool guarded;
};

const char *const td_openapi_auth_statuses[] = {"401", "403", "429", NULL};

struct typed_field {
	const char *name;
	json_t *schema;
	bool required;
	bool plain; /* In a URL the value is plain text, not JSON. */
};

static struct form form_of(const Troupe__Work__Type *said, const char *name,
	const ProtobufCMessageDescriptor *message, enum td_schema_use use)
{
	if (message != NULL) {
		return (struct form){.name = message->short_name, .message = message, .use = use};
	}
	int shape = said == NULL ? -1 : ac_declared_shape(said, name);
	int words = said == NULL ? -1 : ac_declared_enum(said, name);
	return (struct form){.name = shape < 0 && words < 0 ? NULL : name,
		.said = said,
		.shape = shape < 0 ? NULL : said->messages[shape],
		.words = words < 0 ? NULL : said->enums[words]};
}

static size_t form_field_count(const struct form *form)
{
	return form->message != NULL ? form->message->n_fields
	       : form->shape != NULL ? form->shape->n_fields
				     : 0;
}

static json_t *openapi_type_reference(const char *among, const char *name)
{
	return json_pack("{s:s+++}", "$ref", "#/components/", among, "/", name);
}

/* ---- names ---- */
/* Reserves a schema name, after replacing the characters that OpenAPI forbids with '_'. Returns
 * false if another schema has that name, ignoring case and punctuation. */
static bool openapi_type_claim(struct typed *typed, char *name)
{
	char folded[NAME_BYTES];
	size_t size = 0;
	for (char *at = name; *at != '\0'; at++) {
		if ((unsigned char)*at < 0x80 && isalnum((unsigned char)*at)) {
			folded[size++] = (char)tolower(*at);
		} else if (*at != '.' && *at != '-') {
			*at = '_';
		}
	}
	folded[size] = '\0';
	return json_object_get(typed->taken, folded) == NULL &&
	       json_object_set_new(typed->taken, folded, json_true()) == 0;
}

/* Adds an empty schema for `form` to the OpenAPI document's components, to be filled later, and
 * returns a $ref to it. `before` and `behind` surround the type's name in the schema's name. */
static json_t *openapi_type_component(
	struct typed *typed, struct form *form, const char *before, const char *behind)
{
	char name[NAME_BYTES];
	size_t size = (size_t)snprintf(name, sizeof(name), "v1.%s.%s%.255s%s",
		ac_type_aggregate(typed->type)->name, before, form->name, behind);
	for (size_t n = json_object_size(typed->references) + 2; !openapi_type_claim(typed, name);
		n++) {
		snprintf(name + size, sizeof(name) - size, ".%zu", n);
	}
	form->schema = json_object();
	json_object_set_new(typed->schemas, name, form->schema);
	RT_ARRAY_GROW(typed->empty, typed->cap, typed->count + 1);
	typed->empty[typed->count++] = *form;
	return openapi_type_reference("schemas", name);
}

/* Returns a $ref to the schema of a message or enum type, and creates the schema on first use.
 * OpenAPI 3.0 cannot make a $ref nullable, so a nullable type gets a separate schema. */
static json_t *openapi_type_refer(struct typed *typed, struct form form)
{
	const char *behind = form.nullable                    ? ".OrNull"
			     : form.use == TD_SCHEMA_ANSWERED ? ".Answered"
							      : "";
	char key[128];
	snprintf(key, sizeof(key), "%p %p %p %p%s", (const void *)form.message,
		(const void *)form.values, (const void *)form.shape, (const void *)form.words,
		behind);
	if (json_object_get(typed->references, key) == NULL) {
		json_object_set_new(
			typed->references, key, openapi_type_component(typed, &form, "", behind));
	}
	return json_incref(json_object_get(typed->references, key));
}

/* ---- fields ---- */
static json_t *openapi_type_list(json_t *item)
{
	return json_pack("{s:s,s:o}", "type", "array", "items", item);
}

static struct typed_field openapi_type_protobuf_field(
	struct typed *typed, const ProtobufCFieldDescriptor *field, enum td_schema_use use)
{
	bool list = field->label == PROTOBUF_C_LABEL_REPEATED;
	json_t *schema;
	if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
		schema = openapi_type_refer(typed, form_of(NULL, "", field->descriptor, use));
	} else if (field->type == PROTOBUF_C_TYPE_ENUM) {
		const ProtobufCEnumDescriptor *values = field->descriptor;
		schema = openapi_type_refer(
			typed, (struct form){.name = values->short_name, .values = values});
	} else {
		schema = json_loads(td_schemas_scalar(field->type, use), 0, NULL);
	}
	/* Responses include these fields even if they have their default value. */
	bool written = list || (field->label == PROTOBUF_C_LABEL_NONE &&
				       field->type != PROTOBUF_C_TYPE_MESSAGE &&
				       (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0);
	return (struct typed_field){.name = field->name,
		.schema = list ? openapi_type_list(schema) : schema,
		.required = field->label == PROTOBUF_C_LABEL_REQUIRED ||
			    (written && use == TD_SCHEMA_ANSWERED),
		.plain = !list && field->type != PROTOBUF_C_TYPE_MESSAGE};
}

static json_t *openapi_type_json_schema(
	struct typed *typed, const Troupe__Work__Type *said, const Troupe__Work__Field *field);

static json_t *openapi_type_any_of(struct typed *typed, const Troupe__Work__Type *said,
	Troupe__Work__Field *const *fields, size_t count)
{
	json_t *schemas = json_array();
	for (size_t i = 0; i < count; i++) {
		json_array_append_new(schemas, openapi_type_json_schema(typed, said, fields[i]));
	}
	return json_pack("{s:o}", "anyOf", schemas);
}

static void openapi_type_add_constants(
	json_t *schema, const Troupe__Work__Field *field, bool nullable)
{
	json_t *values = json_array();
	for (size_t i = 0; i < field->n_constants; i++) {
		json_array_append_new(
			values, json_loads(field->constants[i], JSON_DECODE_ANY, NULL));
	}
	if (nullable) {
		json_array_append_new(values, json_null());
	}
	json_object_set_new(schema, "enum", values);
}

/* Returns the schema of the field's value, or of each item if the field is a list or map. OpenAPI
 * 3.0 has no tuples, so each item of a tuple may have any of the tuple's types. */
static json_t *openapi_type_json_item(
	struct typed *typed, const Troupe__Work__Type *said, const Troupe__Work__Field *field)
{
	struct form form = form_of(said, field->type, NULL, TD_SCHEMA_SENT);
	int scalar = ac_declared_scalar(field->type);
	form.nullable = field->nullable && !field->repeated && !field->map;
	if (form.name != NULL) {
		return openapi_type_refer(typed, form);
	}
	if (field->item != NULL) {
		return openapi_type_json_schema(typed, said, field->item);
	}
	if (field->n_tuple > 0) {
		return openapi_type_any_of(typed, said, field->tuple, field->n_tuple);
	}
	if (field->n_choices > 0) {
		json_t *schema = openapi_type_any_of(typed, said, field->choices, field->n_choices);
		if (form.nullable) {
			json_array_append_new(json_object_get(schema, "anyOf"),
				json_pack("{s:s,s:b,s:[n]}", "type", "string", "nullable", 1,
					"enum"));
		}
		return schema;
	}
	json_t *schema = json_loads(
		scalar < 0 ? "{}" : td_schemas_scalar((ProtobufCType)scalar, TD_SCHEMA_SENT), 0,
		NULL);
	if (scalar == PROTOBUF_C_TYPE_STRING && field->format[0] != '\0') {
		json_object_set_new(schema, "format", json_string(field->format));
	}
	if (field->n_constants > 0) {
		openapi_type_add_constants(schema, field, form.nullable);
	}
	return schema;
}

/* Fields nest no deeper than PR_DEPTH_MAX, because the declaration has been validated. */
static json_t *openapi_type_json_schema(
	struct typed *typed, const Troupe__Work__Type *said, const Troupe__Work__Field *field)
{
	json_t *schema = openapi_type_json_item(typed, said, field);
	if (field->map) {
		schema = json_pack("{s:s,s:o}", "type", "object", "additionalProperties", schema);
	}
	if (field->repeated) {
		schema = openapi_type_list(schema);
	}
	if (field->n_tuple > 0) {
		json_object_set_new(schema, "minItems", json_integer((json_int_t)field->n_tuple));
		json_object_set_new(schema, "maxItems", json_integer((json_int_t)field->n_tuple));
	}
	/* OpenAPI ignores keys next to a $ref, so only schemas with a "type" get these keys. */
	if (json_object_get(schema, "type") != NULL) {
		json_t *value = json_loads(field->default_json, JSON_DECODE_ANY, NULL);
		if (field->nullable) {
			json_object_set_new(schema, "nullable", json_true());
		}
		if (value != NULL && !json_is_null(value)) {
			json_object_set(schema, "default", value);
		}
		json_decref(value);
	}
	return schema;
}

static struct typed_field openapi_type_json_field(
	struct typed *typed, const Troupe__Work__Type *said, const Troupe__Work__Field *field)
{
	bool word =
		ac_declared_scalar(field->type) >= 0 || ac_declared_enum(said, field->type) >= 0;
	return (struct typed_field){.name = field->name,
		.schema = openapi_type_json_schema(typed, said, field),
		.required = !field->optional,
		.plain = word && !field->repeated && !field->map};
}

static struct typed_field openapi_type_field_at(
	struct typed *typed, const struct form *form, size_t index)
{
	return form->message != NULL
		       ? openapi_type_protobuf_field(
				 typed, &form->message->fields[index], form->use)
		       : openapi_type_json_field(typed, form->said, form->shape->fields[index]);
}

/* ---- schemas ---- */
static void openapi_type_fill_enum(const struct form *form)
{
	json_t *list = json_array();
	for (size_t i = 0; form->values != NULL && i < form->values->n_values; i++) {
		json_array_append_new(list, json_string(form->values->values[i].name));
	}
	for (size_t i = 0; form->words != NULL && i < form->words->n_values; i++) {
		json_array_append_new(list, json_string(form->words->values[i]));
	}
	if (form->nullable) {
		json_array_append_new(list, json_null());
	}
	json_object_update_new(
		form->schema, json_pack("{s:s,s:o}", "type", "string", "enum", list));
}

static void openapi_type_fill_message(struct typed *typed, const struct form *form)
{
	json_t *properties = json_object(), *required = json_array();
	for (size_t i = 0; i < form_field_count(form); i++) {
		struct typed_field field = openapi_type_field_at(typed, form, i);
		json_object_set_new(properties, field.name, field.schema);
		if (field.required) {
			json_array_append_new(required, json_string(field.name));
		}
	}
	json_object_update_new(form->schema,
		json_pack("{s:s,s:O*,s:o}", "type", "object", "required",
			json_array_size(required) > 0 ? required : NULL, "properties", properties));
	json_decref(required);
}

static void openapi_type_fill(struct typed *typed)
{
	while (typed->count > 0) {
		const struct form form = typed->empty[--typed->count];
		if (form.values != NULL || form.words != NULL) {
			openapi_type_fill_enum(&form);
		} else {
			openapi_type_fill_message(typed, &form);
		}
		if (form.nullable) {
			json_object_set_new(form.schema, "nullable", json_true());
		}
	}
}

static void openapi_type_add_events(struct typed *typed, const struct ac_registry *registry)
{
	struct ac_catalog_event events[AC_CATALOG_EVENTS];
	size_t count = ac_catalog_events(registry, typed->type, events);
	for (size_t i = 0; i < count; i++) {
		uint32_t index = events[i].index;
		const struct troupe_event_type *event =
			&ac_type_aggregate(events[i].type)->events[index];
		const Troupe__Work__Type *said = ac_type_declaration(events[i].type);
		struct form form = form_of(said, said != NULL ? said->events[index]->message : "",
			event->message, TD_SCHEMA_ANSWERED);
		form.name = event->name;
		json_decref(openapi_type_component(typed, &form, "event.", ""));
		json_object_set_new(form.schema, "description",
			json_sprintf("The data of the event at version %u.", event->version));
	}
}

/* ---- paths ---- */
static json_t *openapi_type_content(json_t *schema)
{
	return json_pack("{s:{s:o}}", "application/json", "schema", schema);
}

/* Returns false if another route shadows the command's or query's path, as .../events does. */
static bool openapi_type_is_routed(const struct typed *typed, const char *name, bool command)
{
	char path[128];
	struct td_route_match match;
	struct rt_arena arena;
	snprintf(path, sizeof(path), "/v1/%s/0/%s", ac_type_aggregate(typed->type)->name, name);
	rt_arena_init(&arena, 1024, 0);
	td_router_find(typed->router, NULL, command ? "POST" : "GET", path, &arena, &match);
	rt_arena_done(&arena);
	return match.route != NULL && match.route->builtin != NULL &&
	       match.route->builtin->handle == (command ? td_v1_command : td_v1_query);
}

/* Adds the operation for a command or query to typed->paths, and returns a borrowed pointer to it.
 * Takes ownership of `answer`, the schema of the response. */
static json_t *openapi_type_operation(
	struct typed *typed, const char *name, bool command, json_t *answer)
{
	const char *type = ac_type_aggregate(typed->type)->name;
	const char *tag =
		ac_type_declaration(typed->type) != NULL ? type : ac_type_application(typed->type);
	json_t *responses = json_pack("{s:{s:s,s:o},s:o,s:o}", "2XX", "description", "Done.",
		"content", openapi_type_content(answer), "4XX",
		openapi_type_reference("responses", "Refused"), "5XX",
		openapi_type_reference("responses", "Failed"));
	for (size_t i = 0; typed->guarded && td_openapi_auth_statuses[i] != NULL; i++) {
		json_object_set_new(responses, td_openapi_auth_statuses[i],
			openapi_type_reference("responses", td_openapi_auth_statuses[i]));
	}
	json_t *id = json_pack("{s:s,s:s,s:b,s:{s:s}}", "name", "id", "in", "path", "required", 1,
		"schema", "type", "string");
	json_t *operation = json_pack("{s:[s],s:o,s:o,s:[o],s:o}", "tags",
		tag != NULL ? tag : "troupe", "summary",
		json_sprintf("The %s %s of %s.", command ? "command" : "query", name, type),
		"operationId", json_sprintf("%s.%s.%s", command ? "send" : "query", type, name),
		"parameters", id, "responses", responses);
	json_object_set_new(operation, "x-troupe-source", json_string(typed->source));
	char path[128];
	snprintf(path, sizeof(path), "/v1/%s/{id}/%s", type, name);
	if (json_object_get(typed->paths, path) == NULL) {
		json_object_set_new(typed->paths, path, json_object());
	}
	json_object_set_new(
		json_object_get(typed->paths, path), command ? "post" : "get", operation);
	return operation;
}

static json_t *openapi_type_reply(struct typed *typed, struct form reply)
{
	return reply.name != NULL ? openapi_type_refer(typed, reply) : json_object();
}

static void openapi_type_add_command(
	struct typed *typed, const char *name, struct form message, struct form reply)
{
	static const char *const headers[] = {
		"Idempotency-Key", "If-Match", "X-Depends-On", "Troupe-Metadata"};
	json_t *body = message.name != NULL ? openapi_type_refer(typed, message)
					    : json_pack("{s:s}", "type", "object");
	json_t *properties = json_pack("{s:o,s:{s:s,s:s},s:o}", "sequenceNr",
		openapi_type_reference("schemas", "Integer64"), "events", "type", "integer",
		"format", "int64", "reply", openapi_type_reply(typed, reply));
	json_t *operation = openapi_type_operation(typed, name, true,
		json_pack("{s:s,s:[sss],s:o}", "type", "object", "required", "sequenceNr", "events",
			"reply", "properties", properties));
	for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++) {
		json_array_append_new(json_object_get(operation, "parameters"),
			openapi_type_reference("parameters", headers[i]));
	}
	json_object_set_new(operation, "requestBody",
		json_pack("{s:b,s:o}", "required", 1, "content", openapi_type_content(body)));
}

static void openapi_type_add_query(
	struct typed *typed, const char *name, struct form message, struct form reply)
{
	json_t *operation =
		openapi_type_operation(typed, name, false, openapi_type_reply(typed, reply));
	json_t *parameters = json_object_get(operation, "parameters");
	for (size_t i = 0; i < form_field_count(&message); i++) {
		struct typed_field field = openapi_type_field_at(typed, &message, i);
		json_array_append_new(parameters,
			json_pack("{s:s,s:s,s:b,s:o}", "name", field.name, "in", "query",
				"required", field.required, field.plain ? "schema" : "content",
				field.plain ? field.schema : openapi_type_content(field.schema)));
	}
	json_array_append_new(parameters, openapi_type_reference("parameters", "X-Position"));
}

static void openapi_type_add_calls(struct typed *typed)
{
	static const Troupe__Work__Signature none = TROUPE__WORK__SIGNATURE__INIT;
	const struct troupe_aggregate *aggregate = ac_type_aggregate(typed->type);
	const Troupe__Work__Type *said = ac_type_declaration(typed->type);
	for (size_t i = 0; aggregate->commands[i].name != NULL; i++) {
		const struct troupe_command_type *command = &aggregate->commands[i];
		const Troupe__Work__Signature *names = said != NULL ? said->commands[i] : &none;
		if (openapi_type_is_routed(typed, command->name, true)) {
			openapi_type_add_command(typed, command->name,
				form_of(said, names->message, command->message, TD_SCHEMA_SENT),
				form_of(said, names->reply, command->reply, TD_SCHEMA_ANSWERED));
		}
	}
	for (size_t i = 0; aggregate->queries[i].name != NULL; i++) {
		const struct troupe_query_type *query = &aggregate->queries[i];
		const Troupe__Work__Signature *names = said != NULL ? said->queries[i] : &none;
		if (openapi_type_is_routed(typed, query->name, false)) {
			openapi_type_add_query(typed, query->name,
				form_of(said, names->message, query->message, TD_SCHEMA_SENT),
				form_of(said, names->reply, query->reply, TD_SCHEMA_ANSWERED));
		}
	}
}

/* ---- all types ---- */
static int openapi_type_write(const char *data, size_t size, void *out)
{
	pr_buffer_add(out, data, size);
	return 0;
}

static void openapi_type_move_members(json_t *object, struct pr_buffer *out)
{
	if (json_object_size(object) > 0) {
		pr_buffer_str(out, ",\n");
		json_dump_callback(object, openapi_type_write, out, JSON_COMPACT | JSON_EMBED);
	}
	json_decref(object);
}

/* Returns where the type is defined, so that the web UI can list the user's own types first. */
static const char *openapi_type_source(
	const struct ac_registry *registry, const struct ac_type *type)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(type);
	if (ac_type_declaration(type) != NULL) {
		return "worker";
	}
	if (ac_example_state_of_type(registry, type) != AC_EXAMPLE_NONE) {
		return "example";
	}
	bool own = aggregate == &sh_cluster_aggregate || aggregate == &ac_progress_aggregate ||
		   strpbrk(aggregate->name, "$.") != NULL;
	return own ? "troupe" : "module";
}

void td_openapi_print_aggregates(const struct ac_registry *registry, const struct td_router *router,
	bool guarded, struct pr_buffer *paths, struct pr_buffer *schemas)
{
	struct typed typed = {.router = router, .guarded = guarded, .taken = json_object()};
	for (uint32_t i = 0; !paths->failed && !schemas->failed &&
			     (typed.type = ac_registry_known_at(registry, i)) != NULL;
		i++) {
		if (ac_release_all_dropped(registry, typed.type)) {
			continue;
		}
		typed.source = openapi_type_source(registry, typed.type);
		typed.paths = json_object();
		typed.schemas = json_object();
		typed.references = json_object();
		openapi_type_add_calls(&typed);
		openapi_type_fill(&typed);
		openapi_type_add_events(&typed, registry);
		openapi_type_fill(&typed);
		openapi_type_move_members(typed.paths, paths);
		openapi_type_move_members(typed.schemas, schemas);
		json_decref(typed.references);
	}
	json_decref(typed.taken);
	free(typed.empty);
}
