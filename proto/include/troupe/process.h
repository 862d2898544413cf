/*
 * process.h - the interface for writing a process manager (saga): pure functions that react to the
 * events of one entity by sending commands to others.
 *
 * `react` is called for each event of the manager's aggregate types, in order within an entity. It
 * sends commands with the troupe_order functions. Each command id is derived from the event's
 * position in the log, so a command that is repeated after a crash takes effect exactly once. For
 * that to work, `react` and `outcome` must be deterministic: the same arguments must give the same
 * commands.
 *
 * The result of a command, accepted or refused, is final. Results are passed to `outcome` in the
 * order in which the commands were sent, and `outcome` may send further commands, such as
 * compensations. A command that cannot be delivered is retried until it can be; later events of the
 * same entity wait meanwhile. docs/processes.md lists the guarantees.
 *
 * Threads: one thread at a time calls the functions for each shard.
 * Memory:  all arguments are borrowed for the call. Commands are copied.
 *
 * This header includes no other Troupe header, and is installed as <troupe/process.h>.
 */
#ifndef TROUPE_PROCESS_H
#define TROUPE_PROCESS_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct troupe_view_event; /* defined in projection.h */
struct troupe_effect;     /* defined in aggregate.h */
struct troupe_part;       /* defined in aggregate.h */
struct troupe_orders;

/* Sends a command to the entity with this type and id. One event may cause at most 1,000 calls of
 * the troupe_order functions, including those from `outcome`. `tag` is passed back to `outcome` to
 * identify the command. */
void troupe_order(struct troupe_orders *orders, uint32_t tag, const char *type, const char *id,
	const char *command, const ProtobufCMessage *message);

/* Sends 2 to 8 commands as one transaction with one outcome: all take effect, or none. */
void troupe_order_together(
	struct troupe_orders *orders, uint32_t tag, const struct troupe_part *parts, size_t count);

/* Gives the target entity an effect (an outgoing HTTP request), as if the entity's decide had
 * requested it. `outcome` is called when the effect is stored. The result of the HTTP request goes
 * to the entity, as the effect's command. */
void troupe_order_effect(struct troupe_orders *orders, uint32_t tag, const char *type,
	const char *id, const struct troupe_effect *effect);

/* The result of a command, as it is passed to `outcome`. */
struct troupe_outcome {
	uint32_t tag;
	bool refused;
	/* Why the command was refused or is impossible to carry out; "" if it was accepted. */
	const char *error;
	const ProtobufCMessage *reply; /* the command's reply, or NULL if it has none */
	uint64_t seq;                  /* sequence number of the entity that got the command */
	/* If a transaction of troupe_order_together was accepted: the result of each part, in the
	 * order given; `reply` and `seq` are those of the first. Otherwise NULL. */
	const struct troupe_outcome *parts;
	/* If a transaction was refused: the index of the part that `error`, `reply` and `seq`
	 * belong to, or -1 if it is invalid as a whole, such as with two parts for one entity.
	 * Otherwise 0. */
	int refused_part;
};

struct troupe_process {
	const char *name; /* must match [a-z][a-z0-9_]{0,31} */
	/* NULL-terminated list of the aggregate types whose events `react` gets. */
	const char *const *types;
	const char *tag; /* only events with this tag; NULL for all events of the types */
	void (*react)(const struct troupe_view_event *event, struct troupe_orders *orders);
	/* Called with the result of each command. NULL if the results do not matter. */
	void (*outcome)(const struct troupe_view_event *event, const struct troupe_outcome *outcome,
		struct troupe_orders *orders);
};

#ifdef __cplusplus
}
#endif

#endif
