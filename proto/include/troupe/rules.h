/*
 * rules.h - a shorter way to write an aggregate whose state is a protobuf message. The .proto file
 * declares the state, commands and events, and the C code has only the business rules. The node
 * creates, copies, snapshots, restores and frees the state.
 *
 *     TROUPE_RULES(order, .name = "order", .state = &shop__order__descriptor,
 *             .commands = &shop__order_commands__descriptor,
 *             .events = &shop__order_event__descriptor, .decide = decide, .evolve = evolve);
 *
 * Put `&order.aggregate` into the list of a troupe_module or troupe_application. The functions are
 * the same as in aggregate.h, and must be pure too. docs/c-tutorial.md builds an example.
 *
 * Memory: evolve assigns pointers and never frees. The state may point to string literals, to any
 *         part of the event, and to what TROUPE_NEW, TROUPE_APPEND, troupe_format and troupe_keep
 *         return, but not to the stack. The state must be a tree: a message or list that is changed
 *         later may be referenced only once. <troupe/given.h> checks both rules. Whenever the
 *         state's memory has doubled, the node copies what is still reachable and frees the rest,
 *         so the average cost of an event does not grow with the state. All of this memory counts
 *         against the node's memory budget.
 */
#ifndef TROUPE_RULES_H
#define TROUPE_RULES_H

#include "aggregate.h"

#ifdef __cplusplus
extern "C" {
#endif

struct troupe_rules {
	/* Filled in by TROUPE_RULES. Use only its address, to register the aggregate. */
	struct troupe_aggregate aggregate;
	/* The aggregate type, which is the first part of each persistence id "type|id". It must
	 * match [a-z][a-z0-9_-]{0,31}. */
	const char *name;
	/* The message type of the state. In a new entity all its fields have their defaults. */
	const ProtobufCMessageDescriptor *state;
	/* Protobuf services that declare the commands and the queries: each rpc declares one with
	 * its name. A command that returns a message without fields has no reply. `queries` may be
	 * NULL. */
	const ProtobufCServiceDescriptor *commands, *queries;
	/* A message with a oneof that lists all event types; this wrapper itself is never stored.
	 * By default each event is stored under the name of its message, as version 1. */
	const ProtobufCMessageDescriptor *events;
	/* Overrides for events that are stored under another name or version, with their upcasters.
	 * The list ends with an entry whose name is NULL. NULL if there are no overrides. */
	const struct troupe_event_type *versions;
	/* Snapshots are ignored automatically once the state's fields or the module's code have
	 * changed. Raise this number if the only change is in a shared library that evolve
	 * calls. */
	uint32_t snapshot_version;

	/* The same functions as in struct troupe_aggregate, with `state` pointing to the state
	 * message. Indexes start at 0. They count rpcs in the order of declaration, and events in
	 * the order of their field numbers. */
	bool (*decide)(
		const void *state, const struct troupe_command *command, struct troupe_out *out);
	bool (*evolve)(void *state, const struct troupe_event *event);
	bool (*answer)(const void *state, uint32_t query, const ProtobufCMessage *message,
		struct troupe_out *out);
	/* Tags an event by calling troupe_tag. NULL if events have no tags. */
	void (*tags)(const struct troupe_event *event, struct troupe_out *out);
};

/* Defines `const struct troupe_rules variable`. The other arguments initialize its fields. */
#define TROUPE_RULES(variable, ...)                                                             \
	extern const struct troupe_rules variable;                                              \
	static void troupe_init_##variable(void *state, const char *entity_id)                  \
	{                                                                                       \
		(void)entity_id;                                                                \
		troupe_rules_init(&(variable), state);                                          \
	}                                                                                       \
	const struct troupe_rules variable = {                                                  \
		.aggregate = {.state_size = TROUPE_RULES_MARK, .init = troupe_init_##variable}, \
		__VA_ARGS__}

/* ---- macros for messages, usable in any function ----
 * `name` is the prefix of the functions that protoc-c generates for a message: shop__place for
 * shop.Place. protoc-c generates no such functions for a nested message. */

/* Casts `message` to the named type, such as `const Shop__Place *`. Yields NULL if the message has
 * another type. */
#define TROUPE_AS(name, message) \
	((const TROUPE_TYPE(name) *)troupe_message_as(&name##__descriptor, (message)))
/* Builds a message that lives until the end of the enclosing block: TROUPE_MESSAGE(shop__pay,
 * .amount = 5). Omitted fields are 0 or NULL, which are serialized as their defaults. */
#define TROUPE_MESSAGE(name, ...)                                                                \
	(&(TROUPE_TYPE(name)){.base = PROTOBUF_C_MESSAGE_INIT(&name##__descriptor), __VA_ARGS__} \
			.base)
/* Builds an event like TROUPE_MESSAGE, emits it, and evaluates to true:
 * `return TROUPE_EMIT(out, shop__paid, .amount = 5)`. */
#define TROUPE_EMIT(out, ...) troupe_accept((out), TROUPE_MESSAGE(__VA_ARGS__))

/* ---- automatically freed memory, only for decide, evolve and answer of a troupe_rules ----
 * Memory that evolve allocates lives while the state points to it. Memory that decide or answer
 * allocates lives until that function returns. */

/* Allocates a message with copies of the given fields. TROUPE_NEW(shop__line, .sku = text) yields a
 * `Shop__Line *`. */
#define TROUPE_NEW(name, ...) ((TROUPE_TYPE(name) *)troupe_keep(TROUPE_MESSAGE(name, __VA_ARGS__)))
/* Appends an item to a repeated field: TROUPE_APPEND(order, lines, line). `message` is evaluated
 * more than once. To remove an item, move other items over it and decrement n_lines. */
#define TROUPE_APPEND(message, field, ...)                                                      \
	do {                                                                                    \
		__typeof__(*(message)->field) troupe_item = (__VA_ARGS__);                      \
		troupe_list_grow(&(message)->field, (message)->n_##field, sizeof(troupe_item)); \
		(message)->field[(message)->n_##field++] = troupe_item;                         \
	} while (0)
/* Returns a new string, formatted as by printf. */
char *troupe_format(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Returns a deep copy of the message, or NULL if message is NULL. */
void *troupe_keep(const ProtobufCMessage *message);
/* Returns a copy of the data, to be assigned to a field of type `bytes`. */
ProtobufCBinaryData troupe_keep_bytes(const void *data, size_t size);

/* ---- internals of the macros above ---- */
/* An impossible value for troupe_aggregate.state_size. It tells the node that this aggregate struct
 * is the first member of a struct troupe_rules. */
#define TROUPE_RULES_MARK SIZE_MAX
#define TROUPE_TYPE(name) __typeof__(*name##__unpack(NULL, 0, NULL))
void troupe_rules_init(const struct troupe_rules *rules, void *state);
void troupe_list_grow(void *field, size_t count, size_t item_size);
static inline const void *troupe_message_as(
	const ProtobufCMessageDescriptor *descriptor, const ProtobufCMessage *message)
{
	return message != NULL && message->descriptor == descriptor ? message : NULL;
}
static inline bool troupe_accept(struct troupe_out *out, const ProtobufCMessage *event)
{
	troupe_emit(out, event);
	return true;
}

#ifdef __cplusplus
}
#endif

#endif
