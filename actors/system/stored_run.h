/*
 * stored_run.h - decodes the Head and Op rows of runs (run_rows.h) for code that reads them
 * directly from a log: sweeps, restores and recoveries.
 *
 * Threads: any thread.
 * Memory:  a decoded row borrows the timer's bytes, and owns its messages.
 */
#ifndef ACTORS_SYSTEM_STORED_RUN_H
#define ACTORS_SYSTEM_STORED_RUN_H

#include "actors/system/run_rows.h"
#include "proto/runs.pb-c.h"
#include "proto/together.h"
#include "runtime/base/hash.h"

struct ac_stored_row {
	struct ac_run_name name;
	struct rt_bytes run;    /* the name of the run's main row, its Head */
	struct rt_bytes entity; /* persistence id of the entity whose event began the run */
	/* NULL if the row holds a single operation (Op), or is being deleted */
	Troupe__Rows__Head *head;
	Troupe__Rows__Op **ops; /* the run's stored operations that this row contains */
	size_t op_count;
	/* in a row that stores a single operation (an Op row): that operation */
	Troupe__Rows__Op *own;
};

/* Fills in `name`, `run` and `entity`. Returns false unless the row is a run's main row (Head) or
 * one of its stored operations (Op). */
bool ac_stored_row_peek(const struct ps_timer *timer, struct ac_stored_row *out);
/* Fills in the other fields after ac_stored_row_peek. Returns false if the row is malformed. */
bool ac_stored_row_unpack(const struct ps_timer *timer, struct ac_stored_row *row);
void ac_stored_row_done(struct ac_stored_row *row);

/* The entities that an operation addresses. */
struct ac_op_targets {
	struct rt_bytes pids[PR_PARTS_MAX];
	uint32_t count;
	char text[PR_PARTS_MAX][PS_PID_MAX];
};
/* Finds the entities that a run's operation addresses: one for a wait or a command, several for a
 * transaction, and none for other operations. */
void ac_op_find_targets(const Troupe__Rows__Op *op, struct ac_op_targets *out);

/* The size of one item of Head.unjournaled, a run's list of the commands that took effect although
 * the run's rows for them are lost. An item is the command's number within the run, as in its
 * command id (2 bytes), and a hash of the target entity (8 bytes). */
#define AC_UNJOURNALED_BYTES 10u
static inline void ac_unjournaled_put(
	uint8_t at[AC_UNJOURNALED_BYTES], uint32_t slot, struct rt_bytes pid)
{
	rt_put_le(at, slot, 2);
	rt_put_le(at + 2, rt_hash(pid.data, pid.size), 8);
}

static inline bool ac_op_lacks_outcome(const Troupe__Rows__Op *op)
{
	return op->outcome == TROUPE__RUNS__OUTCOME__OUTCOME_NONE;
}

static inline bool ac_op_is_command(const Troupe__Rows__Op *op)
{
	return op->kind == TROUPE__RUNS__TO_NODE_KIND__TO_NODE_COMMAND;
}

static inline bool ac_op_is_wait(const Troupe__Rows__Op *op)
{
	return op->kind == TROUPE__RUNS__TO_NODE_KIND__TO_NODE_WAIT;
}

#endif
