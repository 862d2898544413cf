/*
 * process.h - what the author of a process manager writes: pure functions that turn events of one
 * entity into commands to others.
 *
 * For each event of its types, in order within an entity, `react` orders commands. Each has an id
 * that follows from the event's place in the log, so what is repeated after a crash has its effect
 * once; both functions must order the same for the same arguments. What became of an order, done or
 * refused, stays so and is told to `outcome`, in the order of the orders; it may order more (to
 * undo, say). An order that cannot be delivered is repeated until it can; later events of the same
 * entity wait. docs/processes.md says what is promised.
 *
 * Threads: one at a time for each shard.
 * Memory:  all that is passed in is borrowed for the call, all that is ordered is copied.
 *
 * This header includes nothing of Troupe and is installed as <troupe/process.h>.
 */
#ifndef TROUPE_PROCESS_H
#define TROUPE_PROCESS_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct troupe_view_event; /* projection.h */
struct troupe_effect;     /* aggregate.h */
struct troupe_orders;

/* At most 1,000 for each event, those of outcome included. tag is for outcome to know it again. */
void troupe_order(struct troupe_orders *orders, uint32_t tag, const char *type, const char *id,
	const char *command, const ProtobufCMessage *message);

/* An order too: that entity has this effect, as if its decide had asked for it. `outcome` is told that
 * it is stored; what became of the request comes to the entity as the effect's command. */
void troupe_order_effect(struct troupe_orders *orders, uint32_t tag, const char *type,
	const char *id, const struct troupe_effect *effect);

struct troupe_outcome {
	uint32_t tag;
	bool refused;
	const char *error;             /* why, or why it is impossible; "" else */
	const ProtobufCMessage *reply; /* of the command; NULL: it has none */
	uint64_t seq;                  /* of the entity that was ordered */
};

struct troupe_process {
	const char *name;         /* [a-z][a-z0-9_]{0,31} */
	const char *const *types; /* aggregate types whose events it sees, ends with NULL */
	const char *tag;          /* NULL: all events of them */
	void (*react)(const struct troupe_view_event *event, struct troupe_orders *orders);
	void (*outcome)(const struct troupe_view_event *event, const struct troupe_outcome *outcome,
		struct troupe_orders *orders); /* NULL: whatever became of it is fine */
};

#ifdef __cplusplus
}
#endif

#endif
