/*
 * turns.h - takes the turns that a node gives, with aggregates in C (docs/workers.md, "A turn").
 *
 * Threads: one.
 * Failure: when a module's code fails (fault.h), that ask is INTERNAL, or that history `broken`, and
 *          later turns get no result.
 */
#ifndef CMD_TROUPE_WORK_TURNS_H
#define CMD_TROUPE_WORK_TURNS_H

#include "actors/contract/codec.h"
#include "cmd/troupe/work/buffer.h"
#include "cmd/troupe/work/states.h"

struct tr_turns {
	struct tr_states states;
	struct ac_codec codec;
	struct troupe_out out;
	bool drops_timers; /* the node whose turns are taken next is too old for them */
};

/* What a message of turns says besides. */
struct tr_batch {
	uint64_t number;
	bool names_nodes;
};

void tr_turns_init(struct tr_turns *turns, const struct ac_registry *registry, size_t budget_bytes);
void tr_turns_done(struct tr_turns *turns);
/* Takes a packed Turns and adds the packed Results. False: it is malformed, and the
 * session is to end without a bye. */
RT_NODISCARD bool tr_turns_take(struct tr_turns *turns, uint32_t session, struct rt_bytes message,
	struct tr_buffer *results, struct tr_batch *out);
/* For tr_fault_watch. */
RT_NORETURN void tr_turns_failed(void);

#endif
