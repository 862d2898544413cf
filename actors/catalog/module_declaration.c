/* module_declaration.c - converts a C aggregate and its protobuf descriptors into a declaration. */
#include "actors/catalog/module_declaration.h"

#include <stdlib.h>
#include <string.h>

#include "actors/catalog/declared.h"
#include "runtime/base/assert.h"

/* A set of protobuf descriptors, without duplicates. */
struct named {
	const void **at;
	size_t count;
};

struct declaring {
	struct rt_arena *arena;
	struct named messages, enums;
};

/* Casts away const: protobuf-c's string fields are not const, but nothing writes to them. */
static char *declare_text(const char *text)
{
	return (char *)(uintptr_t)text;
}

static void *declare_list(struct declaring *all, size_t count)
{
	return RT_MUST(rt_arena_alloc(all->arena, count * sizeof(void *)));
}

static void *declare_new(struct declaring *all, const ProtobufCMessageDescriptor *descriptor)
{
	void *message = RT_MUST(rt_arena_alloc(all->arena, descriptor->sizeof_message));
	protobuf_c_message_init(descriptor, message);
	return message;
}

/* Appends an item to a list in the arena, and returns the list. The list moves whenever its count
 * is a power of two, so no capacity has to be stored. */
static void *declare_append(struct declaring *all, void *list, size_t *count, const void *item)
{
	if ((*count & (*count - 1)) == 0) {
		void *larger = declare_list(all, 2 * *count + 1);
		rt_bytes_put(larger, rt_bytes_of(list, *count * sizeof(item)));
		list = larger;
	}
	memcpy((char *)list + (*count)++ * sizeof(item), &item, sizeof(item));
	return list;
}

static void declare_note(struct declaring *all, struct named *named, const void *descriptor)
{
	for (size_t i = 0; i < named->count; i++) {
		if (named->at[i] == descriptor) {
			return;
		}
	}
	named->at = declare_append(all, named->at, &named->count, descriptor);
}

/* Returns the message's name, and adds the message to those that must be declared. */
static char *declare_mention(struct declaring *all, const ProtobufCMessageDescriptor *message)
{
	if (message == NULL) {
		return declare_text("");
	}
	declare_note(all, &all->messages, message);
	return declare_text(message->name);
}

/* Returns the id of the field's oneof, which is the position of its first member counted from 1, or
 * 0 if the field is in none. */
static uint32_t declare_oneof(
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

static Troupe__Work__Shape *declare_shape(
	struct declaring *all, const ProtobufCMessageDescriptor *message)
{
	Troupe__Work__Shape *shape = declare_new(all, &troupe__work__shape__descriptor);
	shape->name = declare_text(message->name);
	shape->fields = declare_list(all, message->n_fields);
	for (unsigned i = 0; i < message->n_fields; i++) {
		const ProtobufCFieldDescriptor *from = &message->fields[i];
		Troupe__Work__Field *field = declare_new(all, &troupe__work__field__descriptor);
		field->name = declare_text(from->name);
		field->number = from->id;
		field->repeated = from->label == PROTOBUF_C_LABEL_REPEATED;
		/* A required field is written even if it is zero, like an optional one. */
		field->optional = !field->repeated && from->label != PROTOBUF_C_LABEL_NONE;
		field->oneof = declare_oneof(message, from);
		if (from->type == PROTOBUF_C_TYPE_MESSAGE) {
			field->type = declare_mention(all, from->descriptor);
		} else if (from->type == PROTOBUF_C_TYPE_ENUM) {
			const ProtobufCEnumDescriptor *values = from->descriptor;
			declare_note(all, &all->enums, values);
			field->type = declare_text(values->name);
		} else {
			field->type = declare_text(ac_declared_scalars[from->type]);
		}
		shape->fields[shape->n_fields++] = field;
	}
	return shape;
}

static Troupe__Work__Enum *declare_enum(struct declaring *all, const ProtobufCEnumDescriptor *from)
{
	Troupe__Work__Enum *values = declare_new(all, &troupe__work__enum__descriptor);
	values->name = declare_text(from->name);
	values->values = declare_list(all, from->n_value_names);
	values->numbers = declare_list(all, from->n_value_names);
	for (unsigned i = 0; i < from->n_values; i++) {
		values->values[values->n_values++] = declare_text(from->values[i].name);
		values->numbers[values->n_numbers++] = from->values[i].value;
	}
	for (unsigned i = 0; i < from->n_value_names; i++) {
		const ProtobufCEnumValueIndex *alias = &from->values_by_name[i];
		if (strcmp(alias->name, from->values[alias->index].name) != 0) {
			values->values[values->n_values++] = declare_text(alias->name);
			values->numbers[values->n_numbers++] = from->values[alias->index].value;
		}
	}
	return values;
}

static Troupe__Work__Signature *declare_signature(struct declaring *all, const char *name,
	const ProtobufCMessageDescriptor *message, const ProtobufCMessageDescriptor *reply)
{
	Troupe__Work__Signature *signature = declare_new(all, &troupe__work__signature__descriptor);
	signature->name = declare_text(name);
	signature->message = declare_mention(all, message);
	signature->reply = declare_mention(all, reply);
	return signature;
}

static Troupe__Work__EventType *declare_event(
	struct declaring *all, const struct troupe_event_type *from)
{
	Troupe__Work__EventType *event = declare_new(all, &troupe__work__event_type__descriptor);
	const struct troupe_upcast *step = from->upcasts;
	event->name = declare_text(from->name);
	event->version = from->version;
	event->message = declare_mention(all, from->message);
	if (step != NULL && step->from != NULL) {
		event->oldest = step->from_version;
		event->older = declare_list(all, from->version - step->from_version);
		for (; step->from != NULL; step++) {
			event->older[event->n_older++] = declare_mention(all, step->from);
		}
	}
	return event;
}

Troupe__Work__Type *ac_module_declaration(
	const struct troupe_aggregate *aggregate, struct rt_arena *arena)
{
	struct declaring all = {.arena = arena};
	Troupe__Work__Type *type = declare_new(&all, &troupe__work__type__descriptor);
	type->name = declare_text(aggregate->name);
	type->protobuf = true;
	for (const struct troupe_command_type *at = aggregate->commands; at->name != NULL; at++) {
		type->commands = declare_append(&all, type->commands, &type->n_commands,
			declare_signature(&all, at->name, at->message, at->reply));
	}
	for (const struct troupe_query_type *at = aggregate->queries; at->name != NULL; at++) {
		type->queries = declare_append(&all, type->queries, &type->n_queries,
			declare_signature(&all, at->name, at->message, at->reply));
	}
	for (const struct troupe_event_type *at = aggregate->events; at->name != NULL; at++) {
		type->events = declare_append(
			&all, type->events, &type->n_events, declare_event(&all, at));
	}
	/* declare_shape may add nested messages, so the count can grow in this loop. */
	for (size_t i = 0; i < all.messages.count; i++) {
		type->messages = declare_append(&all, type->messages, &type->n_messages,
			declare_shape(&all, all.messages.at[i]));
	}
	for (size_t i = 0; i < all.enums.count; i++) {
		type->enums = declare_append(
			&all, type->enums, &type->n_enums, declare_enum(&all, all.enums.at[i]));
	}
	return type;
}
