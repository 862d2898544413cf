/* hello.c - converts C aggregates and their protobuf descriptors into a Hello message. */
#include "cmd/troupe/work/hello.h"

#include <inttypes.h>
#include <stdio.h>

#include "actors/contract/declared.h"
#include "actors/contract/module_code.h"
#include "cmd/text.h"
#include "proto/json.h"
#include "proto/work.pb-c.h"
#include "runtime/base/arena.h"

/* Descriptors, each once. */
struct named {
	const void **at;
	size_t count, cap;
};

struct declaring {
	struct rt_arena arena;
	struct named messages, enums;
};

static void *hello_list(struct declaring *all, size_t count)
{
	return RT_MUST(rt_arena_alloc(&all->arena, count * sizeof(void *)));
}

static void *hello_new(struct declaring *all, const ProtobufCMessageDescriptor *descriptor)
{
	void *message = RT_MUST(rt_arena_alloc(&all->arena, descriptor->sizeof_message));
	protobuf_c_message_init(descriptor, message);
	return message;
}

static void hello_note(struct named *named, const void *descriptor)
{
	for (size_t i = 0; i < named->count; i++) {
		if (named->at[i] == descriptor) {
			return;
		}
	}
	RT_ARRAY_GROW(named->at, named->cap, named->count + 1);
	named->at[named->count++] = descriptor;
}

/* Returns the name of a message, and notes that its shape must be declared. */
static char *hello_mention(struct declaring *all, const ProtobufCMessageDescriptor *message)
{
	if (message == NULL) {
		return cmd_text_field("");
	}
	hello_note(&all->messages, message);
	return cmd_text_field(message->name);
}

/* Returns the id of the field's oneof, which is the position of its first member counted from 1, or
 * 0 if the field is in none. */
static uint32_t hello_oneof(
	const ProtobufCMessageDescriptor *message, const ProtobufCFieldDescriptor *field)
{
	uint32_t first = 0;
	if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0) {
		return 0;
	}
	while (message->fields[first].quantifier_offset != field->quantifier_offset) {
		first++;
	}
	return first + 1;
}

static Troupe__Work__Shape *hello_shape(
	struct declaring *all, const ProtobufCMessageDescriptor *message)
{
	Troupe__Work__Shape *shape = hello_new(all, &troupe__work__shape__descriptor);
	shape->name = cmd_text_field(message->name);
	shape->fields = hello_list(all, message->n_fields);
	for (unsigned i = 0; i < message->n_fields; i++) {
		const ProtobufCFieldDescriptor *from = &message->fields[i];
		Troupe__Work__Field *field = hello_new(all, &troupe__work__field__descriptor);
		field->name = cmd_text_field(from->name);
		field->number = from->id;
		field->repeated = from->label == PROTOBUF_C_LABEL_REPEATED;
		/* A required field is written even if it is zero, like an optional one. */
		field->optional = !field->repeated && from->label != PROTOBUF_C_LABEL_NONE;
		field->oneof = hello_oneof(message, from);
		if (from->type == PROTOBUF_C_TYPE_MESSAGE) {
			field->type = hello_mention(all, from->descriptor);
		} else if (from->type == PROTOBUF_C_TYPE_ENUM) {
			const ProtobufCEnumDescriptor *values = from->descriptor;
			hello_note(&all->enums, values);
			field->type = cmd_text_field(values->name);
		} else {
			field->type = cmd_text_field(ac_declared_scalars[from->type]);
		}
		shape->fields[shape->n_fields++] = field;
	}
	return shape;
}

static Troupe__Work__Enum *hello_enum(struct declaring *all, const ProtobufCEnumDescriptor *from)
{
	Troupe__Work__Enum *values = hello_new(all, &troupe__work__enum__descriptor);
	values->name = cmd_text_field(from->name);
	values->values = hello_list(all, from->n_value_names);
	values->numbers = hello_list(all, from->n_value_names);
	for (unsigned i = 0; i < from->n_values; i++) {
		values->values[values->n_values++] = cmd_text_field(from->values[i].name);
		values->numbers[values->n_numbers++] = from->values[i].value;
	}
	for (unsigned i = 0; i < from->n_value_names; i++) {
		const ProtobufCEnumValueIndex *alias = &from->values_by_name[i];
		if (strcmp(alias->name, from->values[alias->index].name) != 0) {
			values->values[values->n_values++] = cmd_text_field(alias->name);
			values->numbers[values->n_numbers++] = from->values[alias->index].value;
		}
	}
	return values;
}

static Troupe__Work__Signature *hello_signature(struct declaring *all, const char *name,
	const ProtobufCMessageDescriptor *message, const ProtobufCMessageDescriptor *reply)
{
	Troupe__Work__Signature *signature = hello_new(all, &troupe__work__signature__descriptor);
	signature->name = cmd_text_field(name);
	signature->message = hello_mention(all, message);
	signature->reply = hello_mention(all, reply);
	return signature;
}

static Troupe__Work__EventType *hello_event(
	struct declaring *all, const struct troupe_event_type *from)
{
	Troupe__Work__EventType *event = hello_new(all, &troupe__work__event_type__descriptor);
	const struct troupe_upcast *step = from->upcasts;
	event->name = cmd_text_field(from->name);
	event->version = from->version;
	event->message = hello_mention(all, from->message);
	if (step != NULL && step->from != NULL) {
		event->oldest = step->from_version;
		event->older = hello_list(all, from->version - step->from_version);
		for (; step->from != NULL; step++) {
			event->older[event->n_older++] = hello_mention(all, step->from);
		}
	}
	return event;
}

/* The lists of the type are malloc'd. */
static void hello_fill(
	struct declaring *all, const struct troupe_aggregate *from, Troupe__Work__Type *type)
{
	size_t commands = 0, queries = 0, events = 0, messages = 0, enums = 0;
	for (const struct troupe_command_type *at = from->commands; at->name != NULL; at++) {
		RT_ARRAY_GROW(type->commands, commands, type->n_commands + 1);
		type->commands[type->n_commands++] =
			hello_signature(all, at->name, at->message, at->reply);
	}
	for (const struct troupe_query_type *at = from->queries; at->name != NULL; at++) {
		RT_ARRAY_GROW(type->queries, queries, type->n_queries + 1);
		type->queries[type->n_queries++] =
			hello_signature(all, at->name, at->message, at->reply);
	}
	for (const struct troupe_event_type *at = from->events; at->name != NULL; at++) {
		RT_ARRAY_GROW(type->events, events, type->n_events + 1);
		type->events[type->n_events++] = hello_event(all, at);
	}
	for (size_t i = 0; i < all->messages.count; i++) { /* Their fields mention more. */
		RT_ARRAY_GROW(type->messages, messages, i + 1);
		type->messages[type->n_messages++] = hello_shape(all, all->messages.at[i]);
	}
	for (size_t i = 0; i < all->enums.count; i++) {
		RT_ARRAY_GROW(type->enums, enums, i + 1);
		type->enums[type->n_enums++] = hello_enum(all, all->enums.at[i]);
	}
}

/* Appends a packed Hello. Concatenated protobuf messages parse as one message with the fields of
 * both. */
static void hello_append(struct tr_buffer *hello, const Troupe__Work__Hello *part)
{
	uint8_t *at = tr_buffer_reserve(hello, troupe__work__hello__get_packed_size(part));
	hello->size += troupe__work__hello__pack(part, at);
}

void tr_hello_begin(struct tr_buffer *hello, const char *name, uint32_t patience_ms)
{
	Troupe__Work__Hello part = TROUPE__WORK__HELLO__INIT;
	part.name = cmd_text_field(name);
	part.patience_ms = patience_ms;
	part.language = cmd_text_field("c");
	hello_append(hello, &part);
}

void tr_hello_add(struct tr_buffer *hello, const struct ac_type *from, const char *label)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(from);
	const uint64_t digest = ac_type_code(from);
	char code[sizeof(digest) * 2 + 1];
	struct declaring all = {0};
	Troupe__Work__Hello part = TROUPE__WORK__HELLO__INIT;
	rt_arena_init(&all.arena, 0, 0);
	Troupe__Work__Type *type = hello_new(&all, &troupe__work__type__descriptor);
	type->name = cmd_text_field(aggregate->name);
	type->protobuf = true;
	if (aggregate->save != NULL) {
		/* In C 0 is a version like others; to the node it means "no snapshots". */
		type->snapshot_version =
			aggregate->snapshot_version != 0 ? aggregate->snapshot_version : UINT32_MAX;
	}
	hello_fill(&all, aggregate, type);
	snprintf(code, sizeof(code), "%016" PRIx64, digest);
	type->code = code;
	type->label = cmd_text_field(label);
	/* Machine code cannot be attributed to events, so each gets the module's digest. */
	for (size_t i = 0; i < type->n_events; i++) {
		type->events[i]->evolve_code = (uint32_t)digest != 0 ? (uint32_t)digest : 1;
	}
	part.types = &type;
	part.n_types = 1;
	hello_append(hello, &part);
	free(type->commands);
	free(type->queries);
	free(type->events);
	free(type->messages);
	free(type->enums);
	free(all.messages.at);
	free(all.enums.at);
	rt_arena_done(&all.arena);
}

char *tr_hello_print_type(const struct tr_buffer *hello, const char *name)
{
	Troupe__Work__Hello *all =
		RT_MUST(troupe__work__hello__unpack(NULL, hello->size, hello->data));
	struct pr_buffer text = {0};
	for (size_t i = 0; i < all->n_types; i++) {
		const Troupe__Work__Type *type = all->types[i];
		if (strcmp(type->name, name) == 0) {
			pr_json_print_message(&type->base, &text);
			RT_ASSERT(!text.failed);
		}
	}
	troupe__work__hello__free_unpacked(all, NULL);
	char *json = text.size > 0 ? RT_MUST(strndup(text.data, text.size)) : NULL;
	pr_buffer_clear(&text);
	return json;
}
