/*
 * timers_core.h - what the sources of this room share. Nobody else includes it.
 *
 *   timers.c    life, and what is to be done next       fire.c      timers become commands
 *   cache.c      what is in memory                       schedule.c  schedules do
 *   scans.c     reads of the store, one at a time       leases.c      effects go to takers and back
 *   admin_request.c       what operators say, checked             edits.c, listing.c   is done
 */
#ifndef ACTORS_TIMERS_TIMERS_CORE_H
#define ACTORS_TIMERS_TIMERS_CORE_H

#include "actors/contract/plans.h"
#include "actors/timers/cache.h"
#include "actors/timers/timers.h"
#include "proto/troupe.pb-c.h"
#include "proto/work.pb-c.h"

#define AC_SCHEDULES_PID   "$timers|schedules"
#define AC_RUN_MARK        ' ' /* behind a schedule's name: an extra run of it, which has no rule */
#define AC_AHEAD_MS        2000u  /* so long before its time a timer is read */
#define AC_MISSED_MS       60000u /* a run of a schedule that is later than this was missed */
#define AC_TIMER_ERROR_MAX 400u   /* bytes of an error that is kept */

/* ---- scans.c ---- */
struct ac_scan {
	struct ps_job job; /* first */
	struct ac_timers *timers;
	TAILQ_ENTRY(ac_scan) place;
	uint64_t offset; /* the rows it reads are of the log up to here at least */
	uint64_t now_ms; /* wall */
	uint32_t term;   /* timers->term when it began */
	uint32_t shard;
	const struct ac_registry *registry;
	void (*begin)(struct ac_scan *scan); /* on the worker, just before; may be NULL */
	/* On a reader thread; walk.arg is the look, and its visitor keeps every row. */
	rt_err (*read)(struct ac_scan *scan, struct ps_timer_walk *walk);
	/* On the worker, if all went well and the node still leads; before the look is freed. */
	void (*done)(struct ac_scan *scan);
	rt_err err;
	struct rt_errinfo info;
	struct rt_arena arena;

	struct ac_timer *rows, **rows_end; /* those that done leaves there are freed */
	uint32_t count, most;
	size_t size;
	bool more;

	struct ac_call *call; /* NULL: the shard's own; else done answers it */
	Troupe__Timers__Ask *ask;
	void *result; /* in the arena */
	struct ac_failures
		*failures; /* selection.c, in the arena; NULL: the state does not matter */
};
struct ac_scans {
	TAILQ_HEAD(, ac_scan) waiting;
	struct ps_barrier barrier;
	bool reading, barred;      /* a job, and the barrier, are under way */
	bool pages;                /* a look for a page waits or is under way */
	uint64_t backoff_until_ms; /* after a read that failed */
};
struct ac_scan *ac_scan_new(
	struct ac_timers *timers, struct ac_call *call, Troupe__Timers__Ask *ask);
void ac_scan_free(struct ac_scan *scan);
/* A visitor; false once the look has enough. */
bool ac_scan_keep(void *scan, const struct ps_timer_row *row);
void ac_scans_add(struct ac_scan *scan);
/* Finds the queues that the store has. */
void ac_scans_survey(struct ac_timers *timers);
/* Finds out whether effects are still parked. */
void ac_scans_recount(struct ac_timers *timers);
/* Reads from the front of the queue what is due by then. */
void ac_scans_page(struct ac_timers *timers, const struct ac_queue *queue, uint64_t until_ms);
void ac_scans_run(struct ac_timers *timers);
/* Calls that have waited beyond their deadline; why not NULL: all looks, and they are handed back. */
void ac_scans_end(struct ac_timers *timers, const char *why);

/* ---- timers.c ---- */
struct ac_timers {
	struct ac_shard *shard;
	const struct ac_timers_port *port;
	uint32_t shard_count;
	uint32_t term; /* counts leaderships */
	bool leading, closing;

	struct ac_timer_cache cache;
	struct ac_scans scans;
	uint64_t inherited; /* the last record with timers of the leaders before */
	uint64_t committed; /* the last that is committed */
	uint64_t parked;    /* 0: no effect is; else not before this offset one was */
	bool recounts;      /* some have left that queue */

	struct rt_timer wake;
	bool soon;          /* it is set to now */
	int64_t lead_ms;    /* of the cluster's clock over the monotonic one, when it was set */
	uint64_t agreed_ms; /* monotonic: when the clocks last agreed, or leadership began */

	uint32_t firings, firings_most; /* under way, of earlier terms too */
	uint32_t sendings;              /* of schedules, likewise */
	uint64_t fired, warned_ms;
	char error[AC_TIMER_ERROR_MAX + 1]; /* of the last that failed */

	LIST_HEAD(, ac_effect_sender) senders;
	uint64_t unreported; /* effects with a lower ticket may have had an unrecorded attempt */
	uint64_t led_ms, taken_ms; /* since when it leads; when a taker was here last, or 0 */
};
static inline struct ac_host *ac_timers_host(const struct ac_timers *timers)
{
	return timers->shard->host;
}
static inline uint64_t ac_timers_now_ms(const struct ac_timers *timers)
{
	return rt_thread_now_ms(timers->shard->host->thread);
}
/* Returns the time by a clock that is more than AC_MISSED_MS ahead of the one that timers fire by, if
 * no majority says which is right. Returns 0 otherwise. */
static inline uint64_t ac_timers_ahead_ms(const struct ac_time *time)
{
	if (time->rival_ms != 0) {
		return time->rival_ms;
	}
	return time->latest_ms > time->earliest_ms + AC_MISSED_MS ? time->latest_ms : 0;
}
/* Something may have to be done. */
void ac_timers_wake(struct ac_timers *timers);
/* False: the call, if there is one, has failed: records are not taken now. */
bool ac_timers_may_write(const struct ac_timers *timers, struct ac_call *call);
/* A record of no entity. Timers that it replaces are freed, and the arena is reset. */
void ac_timers_write(struct ac_timers *timers, const struct ps_timer *list, uint32_t count);
/* The same; no restore has it without the record SHARD:OFFSET. */
void ac_timers_write_after(struct ac_timers *timers, const struct ps_timer *list, uint32_t count,
	struct rt_bytes cause);
/* The answer leaves when what was written so far is committed. */
void ac_timers_answer_later(struct ac_timers *timers, struct ac_call *call);
/* The time of what is due at once. */
uint64_t ac_timers_due_now(const struct ac_timers *timers);
/* True now and then, so that the log is not flooded. */
bool ac_timers_may_warn(struct ac_timers *timers);
/* TYPE/ID of a persistence id, in the arena. */
char *ac_timers_entity(struct rt_bytes pid, struct rt_arena *arena);
/* At most so many bytes, in whole characters. */
struct rt_bytes ac_timers_truncate(struct rt_bytes text, size_t most);

/* ---- fire.c ---- */
void ac_fire_timer(struct ac_timers *timers, struct ac_timer *timer);
/* A firing is back. False: its timer was replaced meanwhile, and is freed. */
bool ac_fire_is_back(struct ac_timers *timers, struct ac_timer *timer);
/* One that is away is tried again later. */
void ac_fire_failed(struct ac_timers *timers, struct ac_timer *timer, struct rt_bytes why);

/* ---- schedule.c ---- */
struct rt_rule;
void ac_schedule_fire(struct ac_timers *timers, struct ac_timer *timer);
rt_err ac_schedule_rule(const struct ps_timer *schedule, struct rt_rule **out,
	struct rt_errinfo *info); /* blocks */

/* ---- leases.c ---- */
void ac_leases_take(struct ac_timers *timers, struct ac_call *call);
void ac_leases_report(struct ac_timers *timers, struct ac_call *call);
/* Hands out what is due. Returns in how many milliseconds it wants to run again, or UINT64_MAX. */
uint64_t ac_leases_run(struct ac_timers *timers, uint64_t time_ms);
/* A node with the role effects has asked lately. */
bool ac_leases_have_sender(const struct ac_timers *timers);
/* why NULL: the polls are answered; else handed back. */
void ac_leases_end(struct ac_timers *timers, const char *why);
/* In the arena; NULL: it cannot be read. */
Troupe__Work__Effect *ac_leases_unpack_effect(
	const struct ps_timer *effect, struct rt_arena *arena);
/* Writes what the effect becomes, and a timer with its outcome. */
void ac_leases_conclude(struct ac_timers *timers, const struct ps_timer *effect,
	const struct ps_timer *becomes, const struct ac_outcome *outcome);

/* ---- admin_request.c ---- */
enum ac_ask_verb {
	AC_ASK_TIMERS,
	AC_ASK_EFFECTS,
	AC_ASK_SCHEDULES,
	AC_ASK_CLEAR,
	AC_ASK_RETRY,
	AC_ASK_DROP,
	AC_ASK_ADD,
	AC_ASK_PAUSE,
	AC_ASK_RESUME,
	AC_ASK_RUN,
	AC_ASK_REMOVE,
	AC_ASK_VERBS
};
enum ac_ask_verb ac_ask_verb_of(const struct pr_call *in); /* AC_ASK_VERBS: none */
/* The call's payload, for protobuf_c_message_free_unpacked. NULL: the call has failed. */
void *ac_ask_unpack(struct ac_call *call, const ProtobufCMessageDescriptor *descriptor);
struct rt_bytes ac_ask_pid(const Troupe__Timers__Ask *ask, uint8_t at[PS_PID_MAX]);
/* Is it an effect of the entity and the destination that are asked for, if any are? */
bool ac_ask_covers(
	const Troupe__Timers__Ask *ask, const struct ps_timer *effect, struct rt_arena *arena);

/* ---- selection.c ---- */
enum ac_selected {
	AC_SELECTED_YES,
	AC_SELECTED_NO,
	AC_SELECTED_UNTRIED, /* failing timers are asked for; this one is due and has not failed yet */
	AC_SELECTED_TOO_LATE /* no, and neither is any that is due later */
};
/* Before the look is added. */
void ac_selection_begin(struct ac_scan *scan);
/* By the fields type, commands, name, state and within_ms. On the reader's thread. */
enum ac_selected ac_selection_judge(struct ac_scan *scan, const struct ps_timer_row *row);

/* ---- listing.c, edits.c, schedule_edits.c: they fill in read and done ---- */
void ac_listing_begin(struct ac_scan *scan);
/* In the look's arena; on any thread. */
Troupe__Timers__Item *ac_listing_item(struct ac_scan *scan, const struct ps_timer *timer);
/* Appends a sentence to the warnings of a schedule's item. */
void ac_listing_warn(struct ac_scan *scan, Troupe__Timers__Item *item, const char *sentence);
void ac_listing_pause(struct ac_scan *scan, Troupe__Timers__Item *item);
void ac_edits_begin(struct ac_scan *scan);
/* What the name stands for by now, of which the look may have a row; NULL: nothing. */
const struct ac_timer *ac_edits_current(
	const struct ac_scan *scan, struct rt_bytes pid, struct rt_bytes name);
/* item may be NULL. */
void ac_edits_answer(struct ac_scan *scan, uint64_t changed, Troupe__Timers__Item *item);
/* False: the call has failed. */
bool ac_schedule_edits_begin(struct ac_scan *scan);

#endif
