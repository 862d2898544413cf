/* run_core.h - the state of one sweep, which run.c and completion.c share. */
#ifndef CMD_TROUPE_SWEEP_RUN_CORE_H
#define CMD_TROUPE_SWEEP_RUN_CORE_H

#include "cmd/troupe/sweep/sweep.h"

/* The places that may still hold the old values after an erasure (Outcome.left). */
enum left {
	LEFT_ENTITIES,
	LEFT_TIMERS,
	LEFT_RUNS,
	LEFT_PROJECTIONS,
	LEFT_CONSUMERS,
	LEFT_NODES,
	LEFT_COPIES,
	LEFT_KINDS
};

struct sweeping {
	bool left[LEFT_KINDS];
	uint64_t unnamed;          /* number of subjects that no event names */
	struct pr_buffer entities; /* for --find: lines, or the items of a JSON array */
	uint64_t listed;
	bool has_named_keys;
	json_t *warnings; /* has the printed ones as keys */
	const struct tr_options *options;
	struct troupe_client *client;
	/* the ids of copies of the entities of the people being erased */
	struct tr_subjects *copies;
	Troupe__Sweeps__Counts counts;
	/* for each shard, the offset of its sweep's last record, which identifies the sweep */
	uint64_t sweeps[TR_SHARDS_MAX];
	bool open[TR_SHARDS_MAX]; /* true until the shard's result has arrived */
	uint32_t shard_count, open_count;
	/* shards to which the sweep's Start command must be sent again */
	uint32_t again[TR_SHARDS_MAX], again_count;
	uint64_t heard_ms; /* when all leaders last responded */
	bool partial;
	struct tr_patched patched;
	uint8_t named[AC_SUBJECTS_MAX / 8];
	Troupe__Sweeps__Changed *changed[TR_SHARDS_MAX]; /* malloc'd */
	size_t changed_count;
	/* True during the second sweep of an erasure or redaction, which cleans up the stored
	 * operations of runs. */
	bool is_for_runs;
	enum tr_exit code; /* the combined result of the finished shards */
};

/* Notes that `left`, a kind of storage, may still hold the values that were to be removed. The
 * command then exits with an error. */
static inline void sweeping_fall_short(struct sweeping *sweeping, enum left left)
{
	sweeping->left[left] = true;
	sweeping->code = sweeping->code == TR_DONE ? TR_REFUSED : sweeping->code;
}

/* Waits until the coordinator has erased the data of deleted entities that other entities hold,
 * such as the unique values that they had reserved. */
void tr_sweeping_await_owners(struct sweeping *sweeping);
/* Prints the result of --find. Timers and runs have already been listed on standard error. */
enum tr_exit tr_sweeping_print_findings(
	struct sweeping *sweeping, const Troupe__Sweeps__Start *start);
/* Waits for the replicas and consumers to apply the sweep, and stores the receipt: the cluster's
 * record of the outcome of an erasure or redaction. Prints whether the removal is complete. It is
 * complete only if both the result and sweeping->code are TR_DONE. */
enum tr_exit tr_sweeping_await(struct sweeping *sweeping, const Troupe__Sweeps__Start *start);

#endif
