/*
 * turns.h - runs aggregates written in C on the turns that a node sends. A *turn* is one unit of
 * work for an entity: events to apply, then commands and queries (docs/worker-protocol.md).
 *
 * Threads: one.
 * Failure: if a module's code faults (fault.h), the command or query gets INTERNAL, or the history
 *          is reported as `broken`. Later turns get no result.
 */
#ifndef CMD_TROUPE_WORK_TURNS_H
#define CMD_TROUPE_WORK_TURNS_H

#include "actors/module/codec.h"
#include "cmd/troupe/work/buffer.h"
#include "cmd/troupe/work/states.h"

struct tr_turns {
	struct tr_states states;
	struct ac_codec codec;
	struct troupe_out out;
	/* True if the node that sent the next turns is too old to support timers. */
	bool drops_timers;
	/* After this time a batch ends early, and the node sends the rest again; 0 for never. */
	uint32_t slice_ms;
	uint64_t deadline_ms;
};

/* What a Turns message carries besides the turns: its batch number, and whether it lists nodes. */
struct tr_batch {
	uint64_t number;
	bool names_nodes, stay;
};

void tr_turns_init(struct tr_turns *turns, const struct ac_registry *registry, size_t budget_bytes);
void tr_turns_done(struct tr_turns *turns);
/* Runs the turns of a packed Turns message, and appends the packed Results to `results`. Returns
 * false if the message is malformed; the session must then be closed without the usual closing call
 * (BYE) to the node. */
[[nodiscard]] bool tr_turns_take(struct tr_turns *turns, uint32_t session, struct rt_bytes message,
	struct tr_buffer *results, struct tr_batch *out);
/* The `failed` callback to pass to tr_fault_watch. */
[[noreturn]] void tr_turns_failed(void);

#endif
