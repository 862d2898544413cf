/*
 * sweeps.h - worlds in which an operator sweeps, and entities are deleted, expire, and are erased and
 * redacted.
 *
 * The truth of a shard is the model: it removes nothing. All other checks of a world go on, so the
 * accounts, timers and effects must come through every sweep unharmed.
 */
#ifndef TESTS_CLUSTERSIM_SWEEPS_H
#define TESTS_CLUSTERSIM_SWEEPS_H

#include "persistence/sweep/patch.h"
#include "tests/clustersim/timed.h"

#define CS_TALLY        "tally"
#define CS_TALLIES      16u
#define CS_MANAGER      "manager"
#define CS_JOBS         64u
#define CS_TALLY_SETS   "sets"   /* the `ref` of an Add that sets the entity's timer */
#define CS_TALLY_RINGS  "rings"  /* and of the Add that the timer sends */
#define CS_TALLY_ARMED  "armed"  /* of the Add that the timer of an Arm sends */
#define CS_TALLY_POISON "poison" /* a history with this `ref` does not replay */

extern const struct troupe_aggregate cs_tally_aggregate;
extern const struct troupe_personal cs_tally_personal[];
int64_t cs_tally_worth(int64_t amount, const char *ref); /* what an Add adds */

struct cs_tally {
	uint32_t shard;
	/* The entity after each of its events and patches, over all its lives; [0] is before the first. */
	struct cs_tally_step {
		uint64_t seq, offset;
		int64_t balance;
		bool deleted;
	} *steps;
	size_t count, cap;
	uint64_t last_ms; /* time of its last event that is not a carry */
	uint64_t cut;     /* its records below this offset may go */
	bool skipped
		[CS_READERS]; /* the reader has missed an event since the last that it was shown */
	bool has_timer, is_armed;
	bool is_named; /* an erasure or a redaction has been asked for */
	bool freed;    /* a sweep has removed its tombstone */
};

struct cs_sweeps {
	struct cs_tally tallies[CS_TALLIES];
	uint32_t tally_count;
	struct cs_tally_read {
		uint32_t tally;
		size_t least; /* the oldest step that it may show */
		uint64_t seq;
		int64_t balance;
		bool found, answered;
	} *reads;
	size_t read_count, read_cap;
	size_t reads_checked; /* the earlier ones were asked before a disaster */
	uint32_t asking;      /* calls without a response */
	uint64_t keep_ms, idle_ms;
	bool carries_wrongly;
	bool holds; /* reader 0 feeds a process manager */
	/* An event for which the process manager sends a command. */
	struct cs_job {
		uint32_t shard, tally;
		uint64_t offset;
		int64_t reply; /* 0 until it has one */
		bool is_open, has_run;
	} jobs[CS_JOBS];
	uint32_t job_count;
	/* For the last sweep of each shard: the truth's length before it, and whether it is planned. */
	uint64_t final_upto[CS_SHARDS];
	bool final_sent[CS_SHARDS], final_done[CS_SHARDS];
	uint64_t ids;
	struct ps_patches patches[CS_SHARDS];
	bool rewrites; /* the operator erases and redacts */
	/* Before the last sweeps, every tally with an even id is erased. */
	bool erases_last, is_erased;
};

/* ---- sweep_model.c ---- */
/* Returns NULL if the pid is not a tally's. */
struct cs_tally *cs_tally_of(const struct cs *cs, struct rt_bytes pid);
void cs_sweep_model_check(struct cs *cs); /* in the end */
/* Checks the reads so far, and forgets all records, which are then taken again. */
void cs_sweep_model_forget(struct cs *cs);

/* ---- manager.c ---- */
void cs_manager_handle(struct cs *cs, uint32_t shard, uint64_t offset);
void cs_manager_checkpoint(const struct cs *cs, uint64_t out[CS_SHARDS]);
/* Checks a tally's record that has become the truth. */
void cs_manager_take(struct cs *cs, const struct ps_record *record);
void cs_manager_check(struct cs *cs); /* in the end */

/* ---- removal_model.c ---- */
/* Checks that a record which the newest sweep removes has its entry in the log of removals. */
void cs_removal_model_check_entry(struct cs *cs, uint32_t shard, uint64_t offset);
/* A reader that wanted to be told has passed over this removed record. */
void cs_removal_model_check_passed(struct cs *cs, uint32_t reader, uint32_t shard, uint64_t offset);
void cs_removal_model_check_replica(struct cs *cs, const struct cs_node *node, uint32_t shard);

/* ---- patch_model.c ---- */
/* Checks a patch that has become the last of the shard's truth, and gives its tally a step. */
void cs_patch_model_take(struct cs *cs, uint32_t shard, const struct ps_record *record);
/* Gives a tally that is not deleted a step, with the balance of its patched events. */
void cs_patch_model_replay(struct cs *cs, struct cs_tally *tally);
void cs_patch_model_check_removal(struct cs *cs, uint32_t shard, const struct ps_record *record);
/* Checks a record as a replica has it in the end. */
void cs_patch_model_check_record(
	struct cs *cs, uint32_t shard, uint64_t offset, const struct ps_record *stored);

#endif
