/*
 * timers_core.h - private declarations of actors/timers/. No other directory includes this file.
 *
 *   timers.c          life cycle, and the loop that decides what to do next
 *   cache.c           the timers in memory
 *   scans.c           reads timer rows from the store, one scan at a time
 *   fire.c            turns due timers into commands
 *   schedule.c        turns due schedules into commands
 *   leases.c          leases effects to sending nodes, and records their reports
 *   admin_request.c   validates operators' requests
 *   selection.c       filters the timers that a request concerns
 *   listing.c, edits.c, schedule_edits.c   carry out these requests
 */
#ifndef ACTORS_TIMERS_TIMERS_CORE_H
#define ACTORS_TIMERS_TIMERS_CORE_H

#include "actors/call/operations.h"
#include "actors/module/plans.h"
#include "actors/timers/cache.h"
#include "actors/timers/timers.h"
#include "proto/troupe.pb-c.h"
#include "proto/work.pb-c.h"

/* An operator can fire a schedule one extra time, with the call Run. That firing is a timer without
 * a recurrence rule, whose name is the schedule's name, this character, and a suffix. */
#define AC_RUN_MARK        ' '
#define AC_AHEAD_MS        2000u  /* a timer is read into memory this long before it is due */
#define AC_MISSED_MS       60000u /* a schedule's run counts as missed if it is later than this */
#define AC_TIMER_ERROR_MAX 400u   /* most bytes of an error text that are kept */

/* ---- scans.c ---- */
/* One read of the shard's timer rows, which runs on a reader thread. */
struct ac_scan {
	struct ps_job job; /* must be first */
	struct ac_timers *timers;
	TAILQ_ENTRY(ac_scan) place;
	uint64_t offset; /* the scan waits until the index covers the log up to this offset */
	uint64_t now_ms; /* wall-clock time at the start of the scan */
	uint64_t swept;  /* the last applied sweep at the start of the scan */
	/* timers->term, the count of lost leaderships (not Raft's term), at the start of the
	 * scan */
	uint32_t term;
	uint32_t shard;
	const struct ac_registry *registry;
	/* Optional; runs on the shard's thread just before `read`. */
	void (*begin)(struct ac_scan *scan);
	/* Reads the timers, on a reader thread. walk->arg is the scan. Unless this function
	 * replaces walk->visit, every visited row is added to `rows`. */
	rt_err (*read)(struct ac_scan *scan, struct ps_timer_walk *walk);
	/* Runs on the shard's thread if `read` succeeded and this node still leads. The scan is
	 * freed afterwards. */
	void (*done)(struct ac_scan *scan);
	rt_err err;
	struct rt_errinfo info;
	struct rt_arena arena;

	/* The timers that the scan has read. Those that the `done` callback does not take out of
	 * this list are freed with the scan. */
	struct ac_timer *rows, **rows_end;
	uint32_t count, most;
	size_t size;
	bool more;

	struct ac_call *call; /* the call that `done` must respond to; NULL for an internal scan */
	Troupe__Timers__Ask *ask;
	void *result; /* allocated in `arena` */
	/* Which timers are failing (selection.c); NULL unless the request filters by state. */
	struct ac_failures *failures;
};
struct ac_scans {
	TAILQ_HEAD(, ac_scan) waiting;
	struct ps_barrier barrier;
	/* `reading` is true while a scan is in flight, and `barred` while `barrier` is. */
	bool reading, barred;
	/* true while a scan that loads a queue's next timers (ac_scans_page) is queued or in
	 * flight */
	bool pages;
	uint64_t backoff_until_ms; /* no scan starts before this time, after a failed read */
};
struct ac_scan *ac_scan_new(
	struct ac_timers *timers, struct ac_call *call, Troupe__Timers__Ask *ask);
void ac_scan_free(struct ac_scan *scan);
/* A row visitor that copies the row into the scan. Returns false once the scan is full. */
bool ac_scan_keep(void *scan, const struct ps_timer_row *row);
void ac_scans_add(struct ac_scan *scan);
/* Starts a scan that finds the shard's stored queues of timers and effects, and the first row of
 * each queue. */
void ac_scans_survey(struct ac_timers *timers);
/* Starts a scan that checks whether any effects are still parked. */
void ac_scans_recount(struct ac_timers *timers);
/* Starts a scan that reads, from the front of the queue, a page of the timers due by `until_ms`. */
void ac_scans_page(struct ac_timers *timers, const struct ac_queue *queue, uint64_t until_ms);
void ac_scans_run(struct ac_timers *timers);
/* While this node leads, fails the queued scans whose calls are past their deadline. Otherwise
 * cancels all queued scans, and hands their calls back. */
void ac_scans_end(struct ac_timers *timers);

/* ---- timers.c ---- */
struct ac_timers {
	struct ac_shard *shard;
	const struct ac_timers_port *port;
	uint32_t shard_count;
	/* not Raft's term: a counter that is incremented whenever this node stops leading */
	uint32_t term;
	bool leading, closing;

	struct ac_timer_cache cache;
	struct ac_scans scans;
	/* the records that earlier leaders wrote have no timers after this offset */
	uint64_t inherited;
	uint64_t committed; /* offset up to which the records with timers are committed */
	/* 0 if no effect is parked (in the dead-letter queue); otherwise one was parked at this
	 * offset or later. */
	uint64_t parked;
	/* true if effects have stopped being parked, so it must be checked whether any still is
	 * (`parked`) */
	bool recounts;

	struct rt_timer wake;
	bool soon;       /* true if `wake` is set to fire at once */
	int64_t lead_ms; /* the cluster's time minus the monotonic time when `wake` was last set */
	/* Monotonic time when the nodes' wall clocks last agreed with each other, or when this node
	 * began to lead the shard. */
	uint64_t agreed_ms;

	/* Timer commands in flight, including those of earlier terms, and their limit. */
	uint32_t firings, firings_most;
	/* commands in flight that schedules have sent, including those sent in earlier Raft
	 * terms */
	uint32_t sendings;
	uint64_t fired, warned_ms;
	char error[AC_TIMER_ERROR_MAX + 1]; /* error of the last timer that failed */

	LIST_HEAD(, ac_effect_sender) senders;
	/* Effects that were written before this log position (ps_ticket) may have been sent without
	 * a record of the attempt, because the leader changed or their sender disappeared. */
	uint64_t unreported;
	/* When leadership began, and when a node's poll for effects to send last ended (0 if none
	 * has). */
	uint64_t led_ms, taken_ms;
};
static inline struct ac_host *ac_timers_host(const struct ac_timers *timers)
{
	return timers->shard->host;
}
static inline uint64_t ac_timers_now_ms(const struct ac_timers *timers)
{
	return rt_thread_now_ms(timers->shard->host->thread);
}
/* If no majority of the clocks agrees on the time, returns the time by a clock that is more than
 * AC_MISSED_MS ahead of the clock that timers fire by. Returns 0 otherwise. */
static inline uint64_t ac_timers_ahead_ms(const struct ac_time *time)
{
	if (time->rival_ms != 0) {
		return time->rival_ms;
	}
	return time->latest_ms > time->earliest_ms + AC_MISSED_MS ? time->latest_ms : 0;
}
/* Schedules a pass of the timers' loop, because there may be work. */
void ac_timers_wake(struct ac_timers *timers);
/* Returns false if records cannot be written now because disk space is low. In that case it also
 * fails `call`, unless `call` is NULL. */
bool ac_timers_may_write(const struct ac_timers *timers, struct ac_call *call);
/* Appends a record that sets or clears the listed timers and belongs to no entity. Frees the cached
 * timers that it replaces, and resets the host's arena. */
void ac_timers_write(struct ac_timers *timers, const struct ps_timer *list, uint32_t count);
/* Like ac_timers_write, but the record depends on `cause` ("SHARD:OFFSET"), so that no restore
 * includes it without that record. */
void ac_timers_write_after(struct ac_timers *timers, const struct ps_timer *list, uint32_t count,
	struct rt_bytes cause);
/* Sends the call's response once all timer records written so far are committed. */
void ac_timers_answer_later(struct ac_timers *timers, struct ac_call *call);
/* Returns the due time to give a timer that must fire at once. */
uint64_t ac_timers_due_now(const struct ac_timers *timers);
/* Returns true at most once a minute, to rate-limit warnings. */
bool ac_timers_may_warn(struct ac_timers *timers);
/* Converts a persistence id to "TYPE/ID", allocated in the arena. */
char *ac_timers_entity(struct rt_bytes pid, struct rt_arena *arena);
/* Returns the longest prefix of at most `most` bytes that is valid UTF-8 without NUL, and so may
 * go into a protobuf string. */
struct rt_bytes ac_timers_truncate(struct rt_bytes text, size_t most);

/* ---- fire.c ---- */
void ac_fire_timer(struct ac_timers *timers, struct ac_timer *timer);
/* Call it when the attempt to fire a timer has finished. Returns false, and frees the timer, if the
 * timer was replaced during the attempt. */
bool ac_fire_is_back(struct ac_timers *timers, struct ac_timer *timer);
/* Records that a timer in flight has failed, and schedules its retry with backoff. */
void ac_fire_failed(struct ac_timers *timers, struct ac_timer *timer, struct rt_bytes why);

/* ---- schedule.c ---- */
struct rt_rule;
void ac_schedule_fire(struct ac_timers *timers, struct ac_timer *timer);
/* Parses a schedule's rule; may block, so call it on a reader thread. */
rt_err ac_schedule_rule(
	const struct ps_timer *schedule, struct rt_rule **out, struct rt_errinfo *info);

/* ---- leases.c ---- */
void ac_leases_take(struct ac_timers *timers, struct ac_call *call);
void ac_leases_report(struct ac_timers *timers, struct ac_call *call);
/* Leases the due effects to the waiting senders, and expires old leases. Returns the milliseconds
 * until it must run again, or UINT64_MAX. */
uint64_t ac_leases_run(struct ac_timers *timers, uint64_t time_ms);
/* Returns true if a node that sends effects is polling, or has polled recently. */
bool ac_leases_have_sender(const struct ac_timers *timers);
/* Ends the long polls of the nodes that send effects. While this node leads the shard, a poll gets
 * an empty response; otherwise it is handed back, to be routed to the new leader. */
void ac_leases_end(struct ac_timers *timers);
/* Unpacks a stored effect's request into the arena. Returns NULL if it is malformed. */
Troupe__Work__Effect *ac_leases_unpack_effect(
	const struct ps_timer *effect, struct rt_arena *arena);
/* Writes a record that replaces `effect` by `becomes`. If the effect names a command for its
 * outcome, the record also sets a timer that delivers that command to the entity. */
void ac_leases_conclude(struct ac_timers *timers, const struct ps_timer *effect,
	const struct ps_timer *becomes, const struct ac_outcome *outcome);

/* ---- admin_request.c ---- */
/* Returns true if the request is the operators' call Retry for one named timer. Other Retry calls
 * select effects, by key, by destination or all of them. */
static inline bool ac_ask_releases(enum ac_operation_id verb, const Troupe__Timers__Ask *ask)
{
	return verb == AC_OP_TIMERS_RETRY && ask->name[0] != '\0' && ask->key[0] == '\0' &&
	       ask->destination[0] == '\0' && !ask->all;
}
struct rt_bytes ac_ask_pid(const Troupe__Timers__Ask *ask, uint8_t at[PS_PID_MAX]);
/* Returns true if the effect matches the request's filters on entity and destination. */
bool ac_ask_covers(
	const Troupe__Timers__Ask *ask, const struct ps_timer *effect, struct rt_arena *arena);

/* ---- selection.c ---- */
enum ac_selected {
	AC_SELECTED_YES,
	AC_SELECTED_NO,
	/* The request is for failing timers, and this one is due but has not failed yet. */
	AC_SELECTED_UNTRIED,
	AC_SELECTED_TOO_LATE /* not selected, and neither is any timer that is due later */
};
/* If the request lists only failing timers, arranges for the scan to note which timers have failed.
 * Call it before ac_scans_add. */
void ac_selection_begin(struct ac_scan *scan);
/* Matches a row against the request's fields type, commands, name, state and within_ms. Runs on the
 * reader thread. */
enum ac_selected ac_selection_judge(struct ac_scan *scan, const struct ps_timer_row *row);

/* ---- listing.c, edits.c, schedule_edits.c: set a scan's `read` and `done` ---- */
void ac_listing_begin(struct ac_scan *scan);
/* Builds the listing item for a timer, in the scan's arena. Any thread may call this. */
Troupe__Timers__Item *ac_listing_item(struct ac_scan *scan, const struct ps_timer *timer);
/* Appends a sentence to the warnings in `item`, a schedule's entry in a listing. */
void ac_listing_warn(struct ac_scan *scan, Troupe__Timers__Item *item, const char *sentence);
void ac_listing_pause(struct ac_scan *scan, Troupe__Timers__Item *item);
void ac_edits_begin(struct ac_scan *scan);
/* Returns the current timer of this name: the cached one, or else the row that the scan has read.
 * Returns NULL if no such timer is set. */
const struct ac_timer *ac_edits_current(
	const struct ac_scan *scan, struct rt_bytes pid, struct rt_bytes name);
/* Responds, once the edit is committed, with the number of changes and with `item`, which may be
 * NULL. */
void ac_edits_answer(struct ac_scan *scan, uint64_t changed, Troupe__Timers__Item *item);
/* Prepares `scan`, the read of timer rows from disk, for an operator's change to a schedule.
 * Returns false, with the call failed, if the request is invalid. */
bool ac_schedule_edits_begin(struct ac_scan *scan);

#endif
