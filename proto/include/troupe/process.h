/*
 * process.h - the interface for writing a process manager (saga): pure functions that react to the
 * events of one entity by sending commands to others.
 *
 * `react` is called for each event of the manager's aggregate types, in order within an entity. It
 * sends commands, which this interface calls orders. Each order's command id is derived from the
 * event's position in the log, so an order that is repeated after a crash takes effect exactly
 * once. For that to work, both functions must be deterministic: the same arguments must give the
 * same orders.
 *
 * The result of an order, accepted or refused, is final. Results are passed to `outcome` in the
 * sequence in which the orders were made, and `outcome` may send further orders, such as
 * compensations. An order that cannot be delivered is retried until it can be; later events of the
 * same entity wait meanwhile. docs/processes.md lists the guarantees.
 *
 * Threads: one thread at a time calls the functions for each shard.
 * Memory:  all arguments are borrowed for the call. Orders are copied.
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

/* Sends a command to the entity with this type and id. One event may cause at most 1,000 orders,
 * including those that `outcome` sends. `tag` is passed back to `outcome` to identify the order. */
void troupe_order(struct troupe_orders *orders, uint32_t tag, const char *type, const char *id,
	const char *command, const ProtobufCMessage *message);

/* Sends 2 to 8 commands as one order, which takes effect for all of them or none. */
void troupe_order_together(
	struct troupe_orders *orders, uint32_t tag, const struct troupe_part *parts, size_t count);

/* Sends an order that gives the target entity an effect (an outgoing HTTP request), as if the
 * entity's decide had requested it. `outcome` is called when the effect is stored. The result of
 * the HTTP request goes to the entity, as the effect's command. */
void troupe_order_effect(struct troupe_orders *orders, uint32_t tag, const char *type,
	const char *id, const struct troupe_effect *effect);

/* The result of an order, as it is passed to `outcome`. */
struct troupe_outcome {
	uint32_t tag;
	bool refused;
	/* Why the order was refused or is impossible to carry out; "" if it was accepted. */
	const char *error;
	const ProtobufCMessage *reply; /* the command's reply, or NULL if it has none */
	uint64_t seq;                  /* sequence number of the entity that got the order */
	/* If an order of troupe_order_together was accepted: the result of each part, in the order
	 * given; `reply` and `seq` are those of the first. Otherwise NULL. */
	const struct troupe_outcome *parts;
	/* If it was refused: the index of the part that `error`, `reply` and `seq` belong to, or -1 if
	 * the order is impossible as a whole, such as with two parts for one entity. Otherwise 0. */
	int refused_part;
};

struct troupe_process {
	const char *name; /* must match [a-z][a-z0-9_]{0,31} */
	/* NULL-terminated list of the aggregate types whose events `react` gets. */
	const char *const *types;
	const char *tag; /* only events with this tag; NULL for all events of the types */
	void (*react)(const struct troupe_view_event *event, struct troupe_orders *orders);
	/* Called with the result of each order. NULL if the results do not matter. */
	void (*outcome)(const struct troupe_view_event *event, const struct troupe_outcome *outcome,
		struct troupe_orders *orders);
};

#ifdef __cplusplus
}
#endif

#endif
