/*
 * aggregate.h - the interface for writing an aggregate: pure functions over protobuf messages.
 *
 * An aggregate is a type of event-sourced entity, defined by a constant struct troupe_aggregate.
 * `decide` takes the state and a command, and emits events or refuses the command. `evolve` applies
 * one event to the state, and must do the same for a new event as for one replayed years later.
 * `answer` responds to a query from the state. All three are pure: they use no clock, random
 * source, I/O or threads. The time and a random number are passed in with the command.
 *
 * If the state can be a protobuf message, rules.h needs less code: no tables and no memory
 * management.
 *
 * Threads: only one thread at a time runs the functions of an entity. The functions must not share
 *          state between entities.
 * Memory:  the state struct is zeroed before init. Allocate what it points to with troupe_alloc and
 *          the related functions, which count against the node's memory budget. Messages passed in
 *          are borrowed for the call. Emitted messages are serialized at once, so they may live on
 *          the caller's stack.
 * Failure: if evolve returns false for a stored event, the node stops serving that one entity and
 *          logs its id. Other entities are not affected.
 *
 * This header includes no other Troupe header, and is installed as <troupe/aggregate.h>.
 */
#ifndef TROUPE_AGGREGATE_H
#define TROUPE_AGGREGATE_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The ABI version of this header. The node rejects a module built against another version. */
#define TROUPE_ABI 1u

/* Collects the output of decide or answer: events, a reply, a refusal, timers and effects. */
struct troupe_out;

/* A command, as it is passed to decide. */
struct troupe_command {
	/* The decoded command. Its type is the one that its entry in troupe_aggregate.commands
	 * names. */
	const ProtobufCMessage *message;
	uint32_t index; /* the command's index in troupe_aggregate.commands */
	const char *entity_id;
	const uint8_t *command_id; /* the idempotency key, which is unique for each command */
	size_t command_id_size;
	uint64_t time_ms; /* when the node accepted the command, in Unix milliseconds */
	/* A random number that is the same each time this particular command is run. */
	uint64_t random;
	/* The caller's own metadata as a JSON object; "" if there is none. Read its values with
	 * troupe_metadata of <troupe/metadata.h>. */
	const char *metadata;
};

/* An event, as it is passed to evolve. */
struct troupe_event {
	const ProtobufCMessage *message;
	uint32_t index; /* the event type's index in troupe_aggregate.events */
	uint64_t seq;
	uint64_t time_ms;
};

/* Emits one event. The message's descriptor must be in the aggregate's `events` table, which is
 * checked. The events of one call of decide are stored atomically, in the order of emission. */
void troupe_emit(struct troupe_out *out, const ProtobufCMessage *event);
/* Sets the reply to a command or query. If this is not called, the response has an empty
 * payload. */
void troupe_reply(struct troupe_out *out, const ProtobufCMessage *reply);
/* Refuses the command for a business reason, so that no event is written. The formatted text is
 * sent to the client, along with the reply if one is set. Always returns false, so that decide can
 * `return troupe_refuse(out, "insufficient funds")`. */
bool troupe_refuse(struct troupe_out *out, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Deletes the entity after the events of this command (docs/removing.md). Its timers end, later
 * calls get NOT_FOUND, and the next background sweep removes its history. Call this only from
 * decide. It has no effect if the command is refused. */
void troupe_delete(struct troupe_out *out);
/* Adds a tag to the current event. Call it only from the aggregate's `tags` function. */
void troupe_tag(struct troupe_out *out, const char *tag);

/* ---- timers and effects ----
 * Only decide may set timers and request effects, at most 1,000 for one command. They are stored
 * atomically with the command's events. */
#define TROUPE_SECONDS(n) (UINT64_C(1000) * (n))
#define TROUPE_MINUTES(n) TROUPE_SECONDS(UINT64_C(60) * (n))
#define TROUPE_HOURS(n)   TROUPE_MINUTES(UINT64_C(60) * (n))
#define TROUPE_DAYS(n)    TROUPE_HOURS(UINT64_C(24) * (n))

/* Sets a durable timer that sends `command` to this entity exactly once, and never early.
 * troupe_timer_at takes a time in Unix milliseconds; troupe_timer_after takes a delay from the time
 * of the current command. An existing timer with the same name is replaced. If message is NULL, all
 * fields of the command have their defaults. */
void troupe_timer_at(struct troupe_out *out, const char *name, uint64_t time_ms,
	const char *command, const ProtobufCMessage *message);
void troupe_timer_after(struct troupe_out *out, const char *name, uint64_t after_ms,
	const char *command, const ProtobufCMessage *message);
/* Cancels this entity's timer with that name. It is no error if there is no such timer. */
void troupe_timer_clear(struct troupe_out *out, const char *name);

/* An effect: an HTTP request that the cluster sends at least once after the command is committed (a
 * transactional outbox). See docs/effects.md. */
struct troupe_effect {
	const char *method; /* the HTTP method; NULL means POST */
	const char *url;
	/* NULL-terminated list of "Name: value" strings, or NULL for no headers. */
	const char *const *headers;
	/* If not NULL, this message is sent as the JSON body, with a matching Content-Type.
	 * Otherwise body and body_size are sent. */
	const ProtobufCMessage *json;
	const void *body;
	size_t body_size;
	/* The HTTP statuses that count as success, terminated by 0. NULL means 200 to 299. */
	const uint32_t *done;
	/* Maximum number of attempts; 0 means as many as fit into within_ms. */
	uint32_t tries;
	uint32_t timeout_ms; /* timeout of one attempt; 0 means 15 s */
	/* No attempt starts after this much time has passed; 0 means one day. */
	uint64_t within_ms;
	/* The command that reports the outcome to the entity, or NULL for no report. The node fills
	 * in the fields ok, status, body, error, tries and key, as far as the command's message has
	 * them. */
	const char *command;
	/* Values for the other fields of that command; NULL means the defaults. */
	const ProtobufCMessage *message;
};
/* Requests an effect, to be sent once the current command is committed. */
void troupe_effect(struct troupe_out *out, const struct troupe_effect *effect);
/* Like troupe_effect. `handled`, terminated by 0, lists the HTTP statuses that are a final
 * rejection which the effect's command deals with. For these statuses the command's `ok` is false,
 * and the effect is neither retried nor parked (moved to the dead letters). */
void troupe_effect_handling(
	struct troupe_out *out, const struct troupe_effect *effect, const uint32_t *handled);
/* Shorthand for troupe_effect that takes the fields of the struct as arguments:
 * TROUPE_EFFECT(out, .url = "https://mail.example.com/send", .json = mail) */
#define TROUPE_EFFECT(out, ...) troupe_effect((out), &(const struct troupe_effect){__VA_ARGS__})

/* Allocate and free memory that an entity's state points to. The memory is accounted to that
 * entity. The allocators never return NULL: if memory runs out, the node stops. */
void *troupe_alloc(size_t size);
void *troupe_realloc(void *block, size_t size);
void troupe_free(void *block);
char *troupe_strdup(const char *text);

struct troupe_command_type {
	const char *name;
	const ProtobufCMessageDescriptor *message;
	const ProtobufCMessageDescriptor *reply; /* NULL if the command has no reply */
};
struct troupe_query_type {
	const char *name;
	const ProtobufCMessageDescriptor *message;
	const ProtobufCMessageDescriptor *reply;
};

/* An upcaster, which converts an event from one version to the next. `step` reads a message of type
 * `from`, and emits the same event as version from_version + 1 with troupe_emit. The emitted
 * message has the type `from` of the next upcaster or, for the last upcaster, the event type's
 * current message. A list of upcasters ends with an entry whose `from` is NULL. */
struct troupe_upcast {
	uint32_t from_version;
	const ProtobufCMessageDescriptor *from;
	void (*step)(const ProtobufCMessage *old, struct troupe_out *out);
};
struct troupe_event_type {
	/* The manifest: the name under which these events are stored. It must never change. */
	const char *name;
	uint32_t version; /* the version that new events are written in; 1 or more */
	const ProtobufCMessageDescriptor *message;
	/* Upcasters in ascending order of version, or NULL if there are none. */
	const struct troupe_upcast *upcasts;
};

struct troupe_aggregate {
	/* The aggregate type, which is the first part of each persistence id "type|id". It must
	 * match [a-z][a-z0-9_-]{0,31}. */
	const char *name;
	size_t state_size;
	/* The tables of commands, queries and events. All three are required. Each ends with an
	 * entry whose name is NULL, so an empty table has only that entry. */
	const struct troupe_command_type *commands;
	const struct troupe_query_type *queries;
	const struct troupe_event_type *events;

	/* Sets up the initial state. If NULL, the initial state is all zero bytes. */
	void (*init)(void *state, const char *entity_id);
	/* Frees the memory that the state points to. NULL if there is nothing to free. */
	void (*done)(void *state);
	/* Handles a command. Returns false after calling troupe_refuse. Returning true without
	 * emitting an event accepts the command and writes no event. */
	bool (*decide)(
		const void *state, const struct troupe_command *command, struct troupe_out *out);
	/* Applies an event to the state. Returns false if the event contradicts the state. */
	bool (*evolve)(void *state, const struct troupe_event *event);
	/* Responds to a query with troupe_reply. `query` is the index in `queries`. */
	bool (*answer)(const void *state, uint32_t query, const ProtobufCMessage *message,
		struct troupe_out *out);
	/* Tags an event by calling troupe_tag. NULL if events have no tags. */
	void (*tags)(const struct troupe_event *event, struct troupe_out *out);

	/* The message that holds the whole state, for snapshots and for `troupe state`. `save`
	 * passes such a message to troupe_reply, and `restore` fills a fresh state from one. If
	 * NULL, entities are always loaded by replaying all their events. */
	const ProtobufCMessageDescriptor *snapshot;
	/* The version of the snapshot format. An older snapshot is ignored, and the events are
	 * replayed instead. */
	uint32_t snapshot_version;
	void (*save)(const void *state, struct troupe_out *out);
	bool (*restore)(void *state, const ProtobufCMessage *snapshot);
};

/* A field of an event that holds personal data, which `troupe erase` replaces
 * (docs/personal-data.md). A module exports these as `const struct troupe_personal
 * troupe_personal[]`, which ends with an entry whose type is NULL. If one version of an event has
 * an entry, each version needs one. */
#define TROUPE_PERSONAL_METADATA "$metadata" /* as `event`: makes `field` a metadata key */
/* Use this as `subject`, in a module that runs in the node, to declare that a field is no longer
 * personal. Merely removing the entry from the module leaves the field personal. */
#define TROUPE_PERSONAL_NOBODY   "$nobody"
struct troupe_personal {
	const char *type, *event; /* the names of the aggregate and of its event */
	/* The field's path in the message, such as "lines.note". NULL says that this version of the
	 * event has no personal data. */
	const char *field;
	const char *subject; /* the kind of person, such as "customer" */
	/* The field that holds the person's id. "who" is looked up beside `field`, then at the top
	 * of the entity's latest event that has it, then in the messages around `field`. "./who" means
	 * only the first, "$.who" only the second, and "../who" the message above the field's own.
	 * NULL means the id of the entity. */
	const char *by;
	const char *stand_in; /* the replacement value as JSON; optional for a string field */
	uint32_t version;     /* the event's stored version; 0 means the current version */
};

/* One part of a transaction: 2 to 8 commands that a route, a process manager or a test sends
 * together, so that all take effect or none (docs/together.md). Each part must be for a different
 * entity. A NULL message has default values. */
struct troupe_part {
	const char *type, *id, *command;
	const ProtobufCMessage *message;
};

/* Names a command that the node accepts only as a part of a transaction (docs/together.md). A
 * module exports these as `const struct troupe_never_alone troupe_never_alone[]`, which ends with
 * an entry whose type is NULL. */
struct troupe_never_alone {
	const char *type, *command;
};

/* The list of aggregates in a shared library that is loaded with --module FILE.so. The library
 * exports it as `const struct troupe_module troupe_module`. */
struct troupe_module {
	uint32_t abi; /* set this to TROUPE_ABI */
	const char *name;
	const char *version;
	const struct troupe_aggregate *const *aggregates; /* NULL-terminated list */
};

#ifdef __cplusplus
}
#endif

#endif
