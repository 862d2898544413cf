/*
 * sagas.h - finds the runs of process managers that a sweep must take into account
 * (actors/system/run_rows.h).
 *
 * A run that has not ended rereads its triggering event at each replay, so it pins its entity's
 * records from that event on. A watch pins the events that it may still have to report.
 *
 * A run's stored operations hold commands' payloads and replies, steps' results and awaited events,
 * and may be in any shard. So an erasure has two sweeps. In the first, each shard reports the
 * entities that it has changed. The second gets all these reports. It removes the old rows of the
 * runs that involve those entities, and lists the runs that still have rows.
 *
 * Threads: whichever thread runs the plan's current step.
 */
#ifndef ACTORS_SWEEP_SAGAS_H
#define ACTORS_SWEEP_SAGAS_H

#include "actors/system/run_rows.h"
#include "persistence/pid_table.h"
#include "proto/json.h"
#include "proto/sweeps.pb-c.h"
#include "runtime/base/array.h"

#define AC_SAGAS_NAMED 10u /* the most runs that a shard's report names */

struct ac_plan;

/* The run that pins an entity's records: its earliest unfinished run, or a run that waits for
 * it. */
struct ac_pin {
	uint64_t offset; /* offset of the run's triggering event; 0 if there is no such run */
	uint32_t shard;
	char process[PR_ID_MAX + 1];
};

struct ac_sagas { /* must be zeroed before use */
	/* the shard has at some time stored sagas' runs, or watches (runs' waits for events) */
	bool has_rows;
	/* some saga row in the log may hold a copy of a value that the erasure has changed */
	bool has_copies;
	/* the runs that are still stored, and whose rows may hold a value that was erased or
	 * redacted */
	struct ps_pid_table runs;
	/* names of the process managers whose runs are stored under an alias
	 * (ac_run_process_in_rows) */
	struct rt_byte_list aliased;

	/* These fields go into the shard's response to the sweep's Status query. */
	Troupe__Sweeps__Changed changed;
	Troupe__Sweeps__Holder holders[AC_SAGAS_NAMED], *named[AC_SAGAS_NAMED];
	char names[AC_SAGAS_NAMED][PR_ID_MAX + 1];
	size_t named_count;
};

/* These three functions block on the disk. ac_sagas_find_run finds an unfinished run that was
 * triggered by an event of the entity `pid` below the offset `before`. ac_sagas_find_watch finds a
 * watch for that entity's events below the sequence number `before_seq`. */
rt_err ac_sagas_load(struct ac_plan *plan);
rt_err ac_sagas_find_run(
	struct ac_plan *plan, struct rt_bytes pid, uint64_t before, struct ac_pin *out);
rt_err ac_sagas_find_watch(
	struct ac_plan *plan, struct rt_bytes pid, uint64_t before_seq, struct ac_pin *out);

/* An erasure takes two sweeps: the first changes entities, and the second removes old rows of the
 * runs that involve them. Returns true if the first sweep has reported the entity `pid` as
 * changed. */
bool ac_sagas_have_changed(const struct ac_plan *plan, struct rt_bytes pid);
/* Examines the stored rows of process managers' runs that a record sets or clears. Called in the
 * second of an erasure's two sweeps, which removes old rows of the runs that involve erased
 * entities. */
void ac_sagas_take(struct ac_plan *plan, const struct ps_record *record);
/* Call it once the plan is complete. Adds what the sweep reports about sagas: the count of runs
 * and, for an erasure or a redaction that has found data, the changed entities. */
void ac_sagas_conclude(struct ac_plan *plan);
void ac_sagas_done(struct ac_sagas *sagas);

#endif
