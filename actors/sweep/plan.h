/*
 * plan.h - decides which records of one shard a sweep removes. docs/removing.md has the rules.
 *
 * Planning has two phases, each a series of steps:
 *
 *   survey:   reads the log, and notes the entities that are deleted or have a retention rule
 *   describe: reads the log again, and lists what to remove, in one SweepRange message at a time
 *
 * For an erasure or redaction, the shard's leader patches the affected entities, and the survey
 * then goes on. Between the phases, the leader checks the noted entities, and sends them commands.
 *
 * Threads:  the steps block on the disk, and run on a reader thread. One thread at a time.
 * Requires: the shard has applied all its sweeps, and has indexed the log up to `committed`.
 * Memory:   AC_PLAN_BYTES for the noted entities. If they need more, only some of them are swept.
 *           Another AC_PLAN_BYTES for the entities that an erasure finds.
 */
#ifndef ACTORS_SWEEP_PLAN_H
#define ACTORS_SWEEP_PLAN_H

#include "actors/call/sweep_calls.h"
#include "actors/sweep/removals.h"
#include "actors/sweep/replaced.h"
#include "actors/sweep/sagas.h"
#include "actors/sweep/subjects.h"
#include "persistence/pid_table.h"
#include "persistence/sweep/sweep_range.h"
#include "proto/sweeps.pb-c.h"

#define AC_PLAN_BYTES  (32u << 20)
/* A carry command restates an entity's state in new events, so that older events can be removed. An
 * entity is sent a carry command once it has an event older than keep_ms / AC_CARRY_SHARE, where
 * keep_ms is the retention period of its type. */
#define AC_CARRY_SHARE 4u

/* What the first phase of planning a sweep (ac_plan_survey) has found out about an entity that is
 * deleted or has a retention rule. */
struct ac_plan_entity {
	struct rt_bytes pid;
	const Troupe__Sweeps__Rule *rule; /* NULL if its type has no retention rule */
	uint64_t seq;                     /* sequence number of its last event */
	/* the entity's records below this offset are to be removed; 0 if none is */
	uint64_t cut;
	/* if `cut` is at a carry command's record: the first sequence number that stays */
	uint64_t cut_seq;
	uint64_t ends;     /* the offset of the entity's tombstone, or 0 */
	uint64_t first_ms; /* time of its first event since its last carry command, or 0 */
	/* time of the entity's last event that is not from a carry command, or 0 */
	uint64_t last_ms;
	bool may_be_repeated; /* An inlet may still get one of its messages again. */
	/* malloc'd: hashed ids of the people whose personal data it last held (owners.h) */
	struct rt_bytes owners;
	bool is_awaited; /* an unfinished saga needs records that were due for removal */
};

/* An entity whose events were changed recently by a patch record, or that this erasure or redaction
 * concerns. */
struct ac_plan_touched {
	struct rt_bytes pid;
	uint64_t patched, patched_ms; /* offset and time of its newest patch, or 0 */
	/* offset of the entity's last record with events, if the entity has data to patch; or 0 */
	uint64_t named;
	uint64_t checked; /* the entity's records up to this offset need no further patch */
	/* malloc'd if the entity has a saga run that has not ended; else NULL */
	struct ac_pin *pin;
	/* Malloc'd: the people whose personal data the entity's tombstone holds (owners.h). */
	struct rt_bytes owners;
	/* True if the entity has a patch for the people or the entity that this erasure or
	 * redaction names. */
	bool is_ours;
	uint64_t events; /* number of its events that this sweep changes */
	/* offset of its newest patch for the people or the entity that the request names */
	uint64_t told;
	bool is_changed, is_spared;
	bool has_senders_timer; /* a command of a person to be erased has set one of its timers */
	/* one of the entity's records that this sweep has found was already changed by an earlier
	 * patch */
	bool was_changed;
};

struct ac_plan {
	/* The caller sets these fields, and zeroes the others. */
	struct ps_store *store;
	const struct ac_registry *registry;
	uint32_t shard, shard_count;
	uint32_t (*shard_of)(uint64_t hash, uint32_t shard_count);
	const Troupe__Sweeps__Start *request;
	uint64_t now_ms;
	uint64_t committed;       /* the shard's committed offset; the plan ignores later records */
	uint64_t first_committed; /* `committed` before the plan was extended */
	size_t bytes_max;         /* memory limit for `entities`; 0 means AC_PLAN_BYTES */

	uint64_t next; /* the offset at which the next step begins; 0 before the first */
	uint64_t upto; /* the last record that is old enough to be swept */
	struct ps_pid_table entities;
	/* Limits the sweep to a subset of the entities, to save memory: those whose hash equals
	 * request->id in these bits. 0 selects all entities. */
	uint64_t mask;
	/* For each process manager, the offsets of the first records that it still needs: `event`,
	 * with an event that it has not handled, and `command`, with a command that it may send
	 * again; 0 if there is none. */
	struct ac_plan_stop {
		uint64_t event, command;
	} *stops;
	struct ac_sagas sagas;
	char awaited_why[RT_ERRINFO_TEXT];
	/* The name of a subscription that has not read some of the removed events, or NULL. Points
	 * into `request`. */
	char *missed_by;
	struct ac_subjects subjects;
	struct ps_pid_table touched;
	/* offset of the newest existing patch for the people or the entity that this erasure or
	 * redaction names */
	uint64_t patched;
	/* The sweep, or the counts that it reports, omit some entities or events. */
	bool is_partial;
	bool logs; /* AC_FEATURE_REMOVALS is on, so removals are logged */
	struct ac_removals removals;
	/* True if the log has rows in the timer format that are no longer pending, such as those of
	 * sent effects. They may hold the values to be erased even if no entity does. */
	bool has_old_rows;
	/* The metadata keys that the erasure or redaction leaves in changed events, for the report
	 * (Shard.metadata). The buffer outlives ac_plan_done. */
	struct pr_buffer kept_keys;
	/* For the report's field Shard.copies: copied entities, as KIND/ID, whose original is a
	 * person being erased. The strings are malloc'd, and outlive ac_plan_done. */
	char *copies[AC_COPIES_MAX];
	size_t copy_count;
	char pending_why[RT_ERRINFO_TEXT];
	struct ac_replaced replaced;
	Troupe__Sweeps__Counts counts;
	char spared_why[RT_ERRINFO_TEXT];
	char warnings[8 * RT_ERRINFO_TEXT]; /* see ac_plan_warn */
	bool frees_ids; /* the sweep removes a tombstone, so an id can be reused */
	/* a packed SweepRange (list of what to remove) for the caller to take and free; or empty */
	struct rt_bytes packed;
	struct rt_errinfo info;
};

/* The two phases of planning a sweep: survey the shard's log, then describe what to remove. Each
 * call does one step, and returns RT_E_AGAIN while steps remain. */
rt_err ac_plan_survey(struct ac_plan *plan);
rt_err ac_plan_describe(struct ac_plan *plan);
/* Lets a finished survey (ac_plan_survey) continue over newer records, up to the offset
 * `committed`. */
void ac_plan_extend(struct ac_plan *plan, uint64_t committed);
/* Adds a patch that changes `events` events of the entity to the sweep's report. */
void ac_plan_count_patch(struct ac_plan *plan, struct ac_plan_touched *entity, uint64_t events);
/* Frees everything except the data for the shard's report, such as plan->sagas. */
void ac_plan_done(struct ac_plan *plan);

/* Return the name of a process manager that has not handled the record's events yet (_reader), or
 * that may resend the record's command (_sender). Return NULL if there is none. */
const char *ac_plan_find_reader(
	const struct ac_plan *plan, uint64_t offset, const struct ps_record *record);
const char *ac_plan_find_sender(
	const struct ac_plan *plan, uint64_t offset, const struct ps_record *record);
/* Returns true if a subscription, an outlet or a projection has not yet read the tombstone or patch
 * at `offset`. Consumers that the sweep does not wait for (`passed_over`) are ignored unless
 * `by_anybody` is true. */
bool ac_plan_is_unread_notice(
	const struct ac_plan *plan, uint64_t offset, struct rt_bytes pid, bool by_anybody);
/* Returns true for a record of the built-in aggregate AC_JOURNAL_TYPE, such as a recorded command
 * or step, that is no longer needed because its process manager has finished the triggering
 * event. */
bool ac_plan_is_old_step(
	const struct ac_plan *plan, uint64_t offset, const struct ps_record *record);
/* Returns true if the record is the command of an inlet that may read its message again. */
bool ac_plan_awaits_inlet(const struct ac_plan *plan, const struct ps_record *record);
/* Returns true if the entity is deleted, and the sweep removes its history. */
bool ac_plan_ends_history(const struct ac_plan *plan, struct rt_bytes pid);

/* Counts an entity that the sweep skips although it has data to remove or change. `format` gives
 * the reason; only the first reason is kept for the sweep's report. */
void ac_plan_spare(struct ac_plan *plan, struct rt_bytes pid, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Adds a line to plan->warnings, unless it is there already or does not fit. */
void ac_plan_warn(struct ac_plan *plan, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* ---- for survey.c and describe.c ---- */

/* Notes in plan->stops, for each process manager, whether this is the first record that it still
 * needs: one with an event that it has not handled, or a command that it may send again. */
void ac_plan_note_stops(struct ac_plan *plan, uint64_t offset, const struct ps_record *record);
/* Returns a consumer that may still need some of this type's records that the plan has scanned so
 * far, or NULL. If `passed_over` is false, considers only the consumers that the sweep waits for;
 * if true, only those that it does not wait for. */
const Troupe__Sweeps__Process *ac_plan_find_holder(
	const struct ac_plan *plan, struct rt_bytes type, bool passed_over);
void ac_plan_spare_for(
	struct ac_plan *plan, struct rt_bytes pid, const Troupe__Sweeps__Process *holder);
/* Sets plan->missed_by if the sweep removes events of this type that a subscription has not
 * read. */
void ac_plan_note_missed(struct ac_plan *plan, struct rt_bytes type);
/* Passes the next records from plan->next up to `upto` to `take`, and advances plan->next. A gap of
 * removed records comes as one placeholder at its last offset. `take` may return RT_E_FULL to end
 * the step after its record. */
typedef rt_err ac_plan_take_fn(
	void *arg, uint64_t offset, struct rt_bytes bytes, const struct ps_record *record);
rt_err ac_plan_read(struct ac_plan *plan, uint64_t upto, ac_plan_take_fn *take, void *arg);

#endif
