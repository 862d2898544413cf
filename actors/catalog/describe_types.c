/* describe_types.c - responds to calls of kind TYPES with the commands, queries and events of
 * aggregate types. */
#include "actors/call/call.h"
#include "actors/catalog/catalog.h"
#include "actors/catalog/module_declaration.h"
#include "actors/catalog/never_alone.h"
#include "actors/catalog/personal.h"
#include "actors/catalog/releases.h"
#include "actors/catalog/unknown_names.h"
#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/arena.h"

/* Returns the name of the field's type. Protobuf integer types that differ only in their wire
 * encoding, such as int32 and sint32, get the same name. */
static const char *field_type(const ProtobufCFieldDescriptor *field)
{
	switch (field->type) {
	case PROTOBUF_C_TYPE_SINT32:
	case PROTOBUF_C_TYPE_SFIXED32:
		return "int32";
	case PROTOBUF_C_TYPE_SINT64:
	case PROTOBUF_C_TYPE_SFIXED64:
		return "int64";
	case PROTOBUF_C_TYPE_FIXED32:
		return "uint32";
	case PROTOBUF_C_TYPE_FIXED64:
		return "uint64";
	case PROTOBUF_C_TYPE_ENUM:
		return ((const ProtobufCEnumDescriptor *)field->descriptor)->name;
	case PROTOBUF_C_TYPE_MESSAGE:
		return ((const ProtobufCMessageDescriptor *)field->descriptor)->name;
	default:
		return field->type < PROTOBUF_C_TYPE_MESSAGE ? ac_declared_scalars[field->type]
							     : "unknown";
	}
}

static size_t describe_fields(
	struct rt_arena *arena, const ProtobufCMessageDescriptor *message, Troupe__FieldType ***out)
{
	if (message == NULL) {
		return 0;
	}
	Troupe__FieldType **fields =
		rt_arena_alloc(arena, (message->n_fields + 1) * sizeof(*fields));
	for (unsigned i = 0; i < message->n_fields; i++) {
		fields[i] = rt_arena_alloc(arena, sizeof(**fields));
		troupe__field_type__init(fields[i]);
		fields[i]->name = (char *)(uintptr_t)message->fields[i].name;
		fields[i]->type = (char *)(uintptr_t)field_type(&message->fields[i]);
		fields[i]->repeated = message->fields[i].label == PROTOBUF_C_LABEL_REPEATED;
	}
	*out = fields;
	return message->n_fields;
}

static Troupe__MessageType *describe_message(struct rt_arena *arena, const char *name,
	const ProtobufCMessageDescriptor *message, const ProtobufCMessageDescriptor *reply)
{
	Troupe__MessageType *out = rt_arena_alloc(arena, sizeof(*out));
	troupe__message_type__init(out);
	out->name = (char *)(uintptr_t)name;
	out->n_fields = describe_fields(arena, message, &out->fields);
	out->n_reply_fields = describe_fields(arena, reply, &out->reply_fields);
	if (reply != NULL) {
		out->reply = (char *)(uintptr_t)reply->name;
	}
	return out;
}

/* ---- the messages of workers that use JSON ---- */
static size_t describe_shape(struct rt_arena *arena, const Troupe__Work__Type *declared,
	const char *name, Troupe__FieldType ***out)
{
	int index = ac_declared_shape(declared, name);
	size_t count = index < 0 ? 0 : declared->messages[index]->n_fields;
	Troupe__FieldType **fields = rt_arena_alloc(arena, (count + 1) * sizeof(*fields));
	for (size_t i = 0; i < count; i++) {
		const Troupe__Work__Field *field = declared->messages[index]->fields[i];
		fields[i] = rt_arena_alloc(arena, sizeof(**fields));
		troupe__field_type__init(fields[i]);
		fields[i]->name = field->name;
		fields[i]->type = field->type;
		fields[i]->repeated = field->repeated;
		fields[i]->optional = field->optional;
		fields[i]->map = field->map;
		fields[i]->nullable = field->nullable;
	}
	*out = fields;
	return count;
}

static void describe_signatures(struct rt_arena *arena, const Troupe__Work__Type *declared,
	Troupe__Work__Signature *const *table, size_t count, Troupe__MessageType **out)
{
	for (size_t i = 0; i < count; i++) {
		out[i]->n_fields =
			describe_shape(arena, declared, table[i]->message, &out[i]->fields);
		out[i]->n_reply_fields =
			describe_shape(arena, declared, table[i]->reply, &out[i]->reply_fields);
		out[i]->reply = table[i]->reply;
	}
}

/* ---- types ---- */
static Troupe__MessageType *describe_event(struct rt_arena *arena, struct ac_catalog_event of)
{
	const struct troupe_event_type *event = &ac_type_aggregate(of.type)->events[of.index];
	const Troupe__Work__Type *declared = ac_type_declaration(of.type);
	Troupe__MessageType *out = describe_message(arena, event->name, event->message, NULL);
	out->version = event->version;
	if (event->message == NULL) {
		out->n_fields = describe_shape(
			arena, declared, declared->events[of.index]->message, &out->fields);
	}
	return out;
}

static Troupe__AggregateType *describe_type(
	struct rt_arena *arena, const struct ac_registry *registry, const struct ac_type *type)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(type);
	const Troupe__Work__Type *declared = ac_type_declaration(type);
	struct ac_catalog_event events[AC_CATALOG_EVENTS];
	Troupe__AggregateType *out = rt_arena_alloc(arena, sizeof(*out));
	troupe__aggregate_type__init(out);
	out->name = (char *)(uintptr_t)aggregate->name;
	out->workers = declared != NULL;
	out->json = declared != NULL && !declared->protobuf;
	out->commands = rt_arena_alloc(arena, AC_RELEASE_MESSAGES * sizeof(*out->commands));
	out->queries = rt_arena_alloc(arena, AC_RELEASE_MESSAGES * sizeof(*out->queries));
	for (const struct troupe_command_type *c = aggregate->commands;
		c->name != NULL && out->n_commands < AC_RELEASE_MESSAGES; c++) {
		out->commands[out->n_commands++] =
			describe_message(arena, c->name, c->message, c->reply);
	}
	for (const struct troupe_query_type *q = aggregate->queries;
		q->name != NULL && out->n_queries < AC_RELEASE_MESSAGES; q++) {
		out->queries[out->n_queries++] =
			describe_message(arena, q->name, q->message, q->reply);
	}
	if (declared != NULL && !declared->protobuf) {
		describe_signatures(
			arena, declared, declared->commands, out->n_commands, out->commands);
		describe_signatures(
			arena, declared, declared->queries, out->n_queries, out->queries);
	}
	out->n_events = ac_catalog_events(registry, type, events);
	out->events = rt_arena_alloc(arena, (out->n_events + 1) * sizeof(*out->events));
	for (size_t i = 0; i < out->n_events; i++) {
		out->events[i] = describe_event(arena, events[i]);
	}
	return out;
}

/* Appends a TypeList (troupe.proto), packed or as JSON. Lists all types if `type` is NULL. */
static void describe_types(const struct ac_registry *registry, const struct ac_type *type,
	bool json, struct pr_buffer *out)
{
	struct rt_arena arena;
	rt_arena_init(&arena, 16u * 1024u, 0);
	Troupe__TypeList list = TROUPE__TYPE_LIST__INIT;
	uint32_t count =
		type != NULL ? 1
			     : ac_registry_count(registry) + ac_registry_published_count(registry);
	list.types = rt_arena_alloc(&arena, (count + 1) * sizeof(*list.types));
	for (uint32_t i = 0; i < count; i++) {
		const struct ac_type *each =
			type != NULL ? type : ac_registry_known_at(registry, i);
		if (!ac_release_all_dropped(registry, each)) {
			list.types[list.n_types++] = describe_type(&arena, registry, each);
		}
	}
	if (json) {
		pr_json_print_message(&list.base, out);
	} else {
		const struct rt_bytes packed = pr_pack(&list.base);
		pr_buffer_add(out, (const char *)packed.data, packed.size);
		rt_bytes_free(packed);
	}
	rt_arena_done(&arena);
}

void ac_call_no_type(struct ac_call *call, bool sure)
{
	ac_call_fail_retry(call,
		sure ? TROUPE__CODE__CODE_NOT_FOUND : TROUPE__CODE__CODE_UNAVAILABLE,
		sure ? 0 : 100, AC_NO_TYPE " \"%.*s\" here%s", RT_BYTES_ARG(call->in.type),
		sure ? ""
		     : ", and the coordinator cannot be reached to check whether a worker has "
		       "declared it");
}

/* Prints the type's declaration as the JSON of a Type (work.proto). Omits the release's details,
 * because reading those requires the permission `status`. */
static void describe_declaration(const struct ac_type *type, struct pr_buffer *text)
{
	struct rt_arena arena;
	rt_arena_init(&arena, 0, 0);
	const Troupe__Work__Type *declared = ac_type_declaration(type);
	Troupe__Work__Type shown =
		*(declared != NULL ? declared
				   : ac_module_declaration(ac_type_aggregate(type), &arena));
	char empty[] = "";
	shown.code = shown.label = shown.source = empty;
	shown.catalog = NULL;
	shown.personal = ac_type_personal(type).marks;
	shown.n_personal = ac_type_personal(type).count;
	ac_type_declare_never_alone(type, &shown);
	pr_json_print_message(&shown.base, text);
	rt_arena_done(&arena);
}

void ac_registry_describe(const struct ac_registry *registry, struct ac_call *call)
{
	struct pr_buffer text = {0};
	const struct ac_type *type = NULL;
	if (call->in.type.size > 0) {
		type = ac_registry_known(registry, call->in.type);
		if (type == NULL || ac_release_all_dropped(registry, type)) {
			ac_unknown_type_fail(registry, call, true);
			return;
		}
	}
	if (type != NULL && rt_bytes_is(call->in.name, "declaration")) {
		describe_declaration(type, &text);
	} else {
		describe_types(registry, type, call->in.json, &text);
	}
	if (text.failed) {
		pr_buffer_clear(&text);
		ac_call_fail(call, TROUPE__CODE__CODE_TOO_LARGE,
			"the description of the types exceeds 16 MiB; ask for a single type");
		return;
	}
	ac_call_payload_take(call, (uint8_t *)text.data, text.size);
}
