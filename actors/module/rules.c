/* rules.c - wraps the functions of a struct troupe_rules, and derives the aggregate's tables from
 * its protobuf descriptors. */
#include "actors/module/rules.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/module/state_heap.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"

struct rules_state {
	const struct troupe_rules *rules;
	struct ac_heap heap;
	ProtobufCMessage message[]; /* a single message, of the size that its descriptor gives */
};

/* ---- allocation inside decide, evolve and answer ---- */
static _Thread_local struct ac_heap *running;

static struct ac_heap *rules_heap(void)
{
	bool called_in_decide_evolve_or_answer_of_troupe_rules = running != NULL;
	RT_ASSERT(called_in_decide_evolve_or_answer_of_troupe_rules);
	return running;
}

void *troupe_keep(const ProtobufCMessage *message)
{
	return ac_heap_message(rules_heap(), message);
}

ProtobufCBinaryData troupe_keep_bytes(const void *data, size_t size)
{
	return (ProtobufCBinaryData){.len = size, .data = ac_heap_copy(rules_heap(), data, size)};
}

char *troupe_format(const char *format, ...)
{
	va_list args;
	va_start(args, format);
	int size = vsnprintf(NULL, 0, format, args);
	va_end(args);
	RT_ASSERT(size >= 0);
	char *text = ac_heap_alloc(rules_heap(), (size_t)size + 1);
	va_start(args, format);
	vsnprintf(text, (size_t)size + 1, format, args);
	va_end(args);
	return text;
}

void troupe_list_grow(void *field, size_t count, size_t item_size)
{
	ac_heap_grow(rules_heap(), field, count, item_size);
}

/* ---- the functions of the aggregate ---- */
void troupe_rules_init(const struct troupe_rules *rules, void *state)
{
	struct rules_state *own = state;
	own->rules = rules;
	protobuf_c_message_init(rules->state, own->message);
}

static void rules_done(void *state)
{
	struct rules_state *own = state;
	ac_heap_done(&own->heap);
}

static bool rules_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const struct rules_state *own = state;
	struct ac_heap scratch = {0};
	running = &scratch;
	bool accepted = own->rules->decide(own->message, command, out);
	running = NULL;
	ac_heap_done(&scratch);
	return accepted;
}

static bool rules_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	const struct rules_state *own = state;
	struct ac_heap scratch = {0};
	running = &scratch;
	bool answered = own->rules->answer(own->message, query, message, out);
	running = NULL;
	ac_heap_done(&scratch);
	return answered;
}

static bool rules_evolve(void *state, const struct troupe_event *event)
{
	struct rules_state *own = state;
	struct troupe_event kept = *event;
	/* Collect garbage before evolve, not after: a collection rewrites the state's pointers, and
	 * tests check the pointers that evolve has stored. */
	if (ac_heap_is_due(&own->heap)) {
		ac_heap_collect(&own->heap, own->message);
	}
	kept.message = ac_heap_message(&own->heap, event->message);
	running = &own->heap;
	bool fits = own->rules->evolve(own->message, &kept);
	running = NULL;
	return fits;
}

static void rules_save(const void *state, struct troupe_out *out)
{
	const struct rules_state *own = state;
	troupe_reply(out, own->message);
}

static bool rules_restore(void *state, const ProtobufCMessage *snapshot)
{
	struct rules_state *own = state;
	memcpy(own->message, snapshot, snapshot->descriptor->sizeof_message);
	ac_heap_collect(&own->heap, own->message);
	return true;
}

const char *ac_rules_stray(const struct troupe_aggregate *aggregate, void *state)
{
	struct rules_state *own = state;
	const ProtobufCFieldDescriptor *field =
		aggregate->evolve == rules_evolve ? ac_heap_stray(&own->heap, own->message) : NULL;
	return field == NULL ? NULL : field->name;
}

/* ---- the version of snapshots ---- */
struct rules_shape {
	const ProtobufCMessageDescriptor **messages; /* distinct types, in order of discovery */
	size_t count, cap;
};

static size_t rules_shape_index(
	struct rules_shape *shape, const ProtobufCMessageDescriptor *message)
{
	for (size_t i = 0; i < shape->count; i++) {
		if (shape->messages[i] == message) {
			return i;
		}
	}
	RT_ARRAY_GROW(shape->messages, shape->cap, shape->count + 1);
	shape->messages[shape->count] = message;
	return shape->count++;
}

static uint64_t rules_mix(uint64_t hash, const char *name, uint64_t number)
{
	return rt_hash_mix(rt_hash_mix(hash ^ rt_hash(name, strlen(name))) + number);
}

static uint32_t rules_snapshot_version(const struct troupe_rules *rules)
{
	struct rules_shape shape = {0};
	uint64_t hash = 0;
	for (size_t i = rules_shape_index(&shape, rules->state); i < shape.count; i++) {
		for (unsigned k = 0; k < shape.messages[i]->n_fields; k++) {
			const ProtobufCFieldDescriptor *field = &shape.messages[i]->fields[k];
			const ProtobufCEnumDescriptor *names = field->descriptor;
			hash = rules_mix(hash + i, field->name,
				(uint64_t)field->id << 24 | field->flags << 16 | field->label << 8 |
					field->type);
			if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
				hash += rules_shape_index(&shape, field->descriptor);
			}
			for (unsigned v = 0;
				field->type == PROTOBUF_C_TYPE_ENUM && v < names->n_values; v++) {
				hash = rules_mix(hash, names->values[v].name,
					(uint32_t)names->values[v].value);
			}
		}
	}
	free(shape.messages);
	return (uint32_t)hash + rules->snapshot_version;
}

/* ---- tables ---- */
static rt_err rules_check_events(const struct troupe_rules *rules, struct rt_errinfo *info)
{
	const ProtobufCMessageDescriptor *events = rules->events;
	for (unsigned i = 0; i < events->n_fields; i++) {
		if (events->fields[i].type != PROTOBUF_C_TYPE_MESSAGE) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"events: field %s of %s must have a message type",
				events->fields[i].name, events->name);
		}
	}
	for (const struct troupe_event_type *at = rules->versions; at != NULL && at->name != NULL;
		at++) {
		bool found = false;
		for (unsigned i = 0; i < events->n_fields; i++) {
			found = found || events->fields[i].descriptor == at->message;
		}
		for (const struct troupe_event_type *before = rules->versions; before < at;
			before++) {
			found = found && before->message != at->message;
		}
		if (!found) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"versions: the message of %s is not a field of %s, or is listed "
				"twice",
				at->name, events->name);
		}
	}
	return RT_OK;
}

/* Message and service descriptors are easily mixed up, and compilers only warn about that. */
static bool rules_is_message(const ProtobufCMessageDescriptor *message)
{
	return message != NULL && message->magic == PROTOBUF_C__MESSAGE_DESCRIPTOR_MAGIC;
}

static bool rules_is_service(const ProtobufCServiceDescriptor *service)
{
	return service != NULL && service->magic == PROTOBUF_C__SERVICE_DESCRIPTOR_MAGIC;
}

static rt_err rules_check(const struct troupe_rules *rules, struct rt_errinfo *info)
{
	if (!rules_is_message(rules->state) || !rules_is_message(rules->events)) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s: needs the descriptor of a message",
			rules_is_message(rules->state) ? "events" : "state");
	}
	if (!rules_is_service(rules->commands) ||
		(rules->queries != NULL && !rules_is_service(rules->queries))) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s: needs the descriptor of a service",
			rules_is_service(rules->commands) ? "queries" : "commands");
	}
	if (rules->state->name == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"its messages have no names: remove optimize_for = CODE_SIZE from the "
			".proto");
	}
	return rules_check_events(rules, info);
}

static struct troupe_event_type rules_event(
	const struct troupe_rules *rules, const ProtobufCMessageDescriptor *message)
{
	for (const struct troupe_event_type *at = rules->versions; at != NULL && at->name != NULL;
		at++) {
		if (at->message == message) {
			return *at;
		}
	}
	/* Use the full name, because protoc-c changes the spelling of short_name. */
	const char *dot = strrchr(message->name, '.');
	return (struct troupe_event_type){dot == NULL ? message->name : dot + 1, 1, message, NULL};
}

/* Returns an aggregate in which only the tables of commands, queries and events are set. The tables
 * follow the struct in the same allocation. */
static struct troupe_aggregate *rules_tables(const struct troupe_rules *rules)
{
	size_t command_count = rules->commands->n_methods;
	size_t query_count = rules->queries == NULL ? 0 : rules->queries->n_methods;
	size_t event_count = rules->events->n_fields;
	size_t size = (command_count + 1) * sizeof(struct troupe_command_type) +
		      (query_count + 1) * sizeof(struct troupe_query_type) +
		      (event_count + 1) * sizeof(struct troupe_event_type);
	struct troupe_aggregate *made = RT_MUST(calloc(1, sizeof(*made) + size));
	struct troupe_command_type *commands = (void *)(made + 1);
	struct troupe_query_type *queries = (void *)(commands + command_count + 1);
	struct troupe_event_type *events = (void *)(queries + query_count + 1);
	for (size_t i = 0; i < command_count; i++) {
		const ProtobufCMethodDescriptor *rpc = &rules->commands->methods[i];
		commands[i] = (struct troupe_command_type){
			rpc->name, rpc->input, rpc->output->n_fields > 0 ? rpc->output : NULL};
	}
	for (size_t i = 0; i < query_count; i++) {
		const ProtobufCMethodDescriptor *rpc = &rules->queries->methods[i];
		queries[i] = (struct troupe_query_type){rpc->name, rpc->input, rpc->output};
	}
	for (size_t i = 0; i < event_count; i++) {
		events[i] = rules_event(rules, rules->events->fields[i].descriptor);
	}
	made->commands = commands;
	made->queries = queries;
	made->events = events;
	return made;
}

rt_err ac_rules_adapt(const struct troupe_aggregate *given, struct troupe_aggregate **out,
	struct rt_errinfo *info)
{
	*out = NULL;
	if (given->state_size != TROUPE_RULES_MARK) {
		return RT_OK;
	}
	const struct troupe_rules *rules = (const struct troupe_rules *)given;
	if (rules_check(rules, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "aggregate %s",
			rules->name != NULL ? rules->name : "without a name");
	}
	struct troupe_aggregate *made = rules_tables(rules);
	made->name = rules->name;
	made->state_size = sizeof(struct rules_state) + rules->state->sizeof_message;
	made->init = given->init;
	made->done = rules_done;
	made->decide = rules->decide == NULL ? NULL : rules_decide;
	made->evolve = rules->evolve == NULL ? NULL : rules_evolve;
	made->answer = rules->answer == NULL ? NULL : rules_answer;
	made->tags = rules->tags;
	made->snapshot = rules->state;
	made->snapshot_version = rules_snapshot_version(rules);
	made->save = rules_save;
	made->restore = rules_restore;
	*out = made;
	return RT_OK;
}
