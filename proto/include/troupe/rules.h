/*
 * rules.h - an aggregate whose state is a protobuf message: the .proto says what there is, and C
 * only the rules. The node makes, copies, saves, restores and frees the state.
 *
 *     TROUPE_RULES(order, .name = "order", .state = &shop__order__descriptor,
 *             .commands = &shop__order_commands__descriptor,
 *             .events = &shop__order_event__descriptor, .decide = decide, .evolve = evolve);
 *
 * `&order.aggregate` stands in the list of a troupe_module or troupe_application. The functions are
 * those of aggregate.h, and as pure. docs/c-tutorial.md builds one.
 *
 * Memory: evolve assigns and never frees. The state may point to string literals, to any part of
 *         the event, and to what TROUPE_NEW, TROUPE_APPEND, troupe_format and troupe_keep give; not
 *         to the stack. It is a tree: a message or list that is changed later stands in one place.
 *         <troupe/given.h> checks both. Whenever the state's memory has doubled, the node copies
 *         what can still be reached and frees the rest, so the average cost of an event does not
 *         grow with the state. All of it counts against the memory budget.
 */
#ifndef TROUPE_RULES_H
#define TROUPE_RULES_H

#include "aggregate.h"

#ifdef __cplusplus
extern "C" {
#endif

struct troupe_rules {
	struct troupe_aggregate aggregate; /* set by TROUPE_RULES; only its address is of use */
	const char *name;                  /* the type in "type|id"; [a-z][a-z0-9_-]{0,31} */
	const ProtobufCMessageDescriptor *state; /* all defaults at first */
	/* Services. Each rpc is a command or query of its name; a command that returns a message
	 * without fields has no reply. queries NULL: none. */
	const ProtobufCServiceDescriptor *commands, *queries;
	/* A message with a oneof of all events; it is never stored itself. An event is stored under
	 * the name of its message, as version 1. */
	const ProtobufCMessageDescriptor *events;
	/* The events that have another name or version, with their upcasters. Ends with an entry
	 * whose name is NULL; NULL: none. */
	const struct troupe_event_type *versions;
	/* Snapshots are ignored once the fields of the state have changed, or the code of the
	 * module. Raise this number when only a shared library that evolve calls has. */
	uint32_t snapshot_version;

	/* As in struct troupe_aggregate; state is the message. An index counts rpcs as they are
	 * written, and events by their field numbers, from 0. */
	bool (*decide)(
		const void *state, const struct troupe_command *command, struct troupe_out *out);
	bool (*evolve)(void *state, const struct troupe_event *event);
	bool (*answer)(const void *state, uint32_t query, const ProtobufCMessage *message,
		struct troupe_out *out);
	void (*tags)(const struct troupe_event *event, struct troupe_out *out); /* NULL: none */
};

/* Defines `const struct troupe_rules variable` with these fields. */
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

/* ---- messages, in any function ----
 * `name` is how protoc-c begins the functions of a message: shop__place for shop.Place. It writes
 * none for a message that is declared within another. */

/* The message as a `const Shop__Place *`; NULL: it is another one. */
#define TROUPE_AS(name, message) \
	((const TROUPE_TYPE(name) *)troupe_message_as(&name##__descriptor, (message)))
/* A message until the end of the block: TROUPE_MESSAGE(shop__pay, .amount = 5). Fields that are not
 * named are 0 or NULL, which are packed as their defaults. */
#define TROUPE_MESSAGE(name, ...)                                                                \
	(&(TROUPE_TYPE(name)){.base = PROTOBUF_C_MESSAGE_INIT(&name##__descriptor), __VA_ARGS__} \
			.base)
/* Emits such a message, and is true: `return TROUPE_EMIT(out, shop__paid, .amount = 5)`. */
#define TROUPE_EMIT(out, ...) troupe_accept((out), TROUPE_MESSAGE(__VA_ARGS__))

/* ---- memory that nobody frees: in decide, evolve and answer of troupe_rules only ----
 * What evolve takes lasts while the state points to it, what the others take until they return. */

/* A `Shop__Line *` with copies of these fields: TROUPE_NEW(shop__line, .sku = text). */
#define TROUPE_NEW(name, ...) ((TROUPE_TYPE(name) *)troupe_keep(TROUPE_MESSAGE(name, __VA_ARGS__)))
/* Adds to a repeated field: TROUPE_APPEND(order, lines, line). `message` is evaluated more than
 * once. To remove an item, move others over it and lower n_lines. */
#define TROUPE_APPEND(message, field, ...)                                                      \
	do {                                                                                    \
		__typeof__(*(message)->field) troupe_item = (__VA_ARGS__);                      \
		troupe_list_grow(&(message)->field, (message)->n_##field, sizeof(troupe_item)); \
		(message)->field[(message)->n_##field++] = troupe_item;                         \
	} while (0)
/* A string, as printf writes it. */
char *troupe_format(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* A copy of the message and of all that it points to; NULL of NULL. */
void *troupe_keep(const ProtobufCMessage *message);
/* A copy, for a field of bytes. */
ProtobufCBinaryData troupe_keep_bytes(const void *data, size_t size);

/* ---- for the macros ---- */
#define TROUPE_RULES_MARK SIZE_MAX /* no size of a state: the aggregate begins a troupe_rules */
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
