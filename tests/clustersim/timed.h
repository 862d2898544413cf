/*
 * timed.h - timers, effects and schedules in a world: who asks for them, and what is known of each.
 *
 * The aggregate is that of tests/fixtures/alarm/, which guards against nothing. Every command to it
 * is an order here, whose number comes back as the mark of all that follows from it. The checks see
 * each record when it becomes the truth, and judge by the true time, which no node knows.
 *
 * Time: what ends in _ms is Unix time, like that of events.
 */
#ifndef TESTS_CLUSTERSIM_TIMED_H
#define TESTS_CLUSTERSIM_TIMED_H

#include "persistence/record.h"
#include "proto/timers.pb-c.h"
#include "tests/clustersim/clustersim.h"
#include "tests/fixtures/alarm/alarm.pb-c.h"

#define CS_NAMES     4u    /* of single timers of an entity: t0... */
#define CS_BURST     1000u /* of those that are set together: n0... */
#define CS_ROUNDS    4u    /* rings of a timer that repeats */
#define CS_TRIES     8u    /* of an effect, whose pauses are checked */
#define CS_SENDERS   2u
#define CS_HOLDS     64u
#define CS_SCHEDULES 8u
#define CS_HOUR_MS   UINT64_C(3600000)
#define CS_DAY_MS    (24 * CS_HOUR_MS)

/* ---- service_call.c: a call that goes to any node, and again until its answer says something ---- */
struct cs_service_call {
	const char *type, *id, *name;    /* id is copied, the others are constants */
	const ProtobufCMessage *message; /* copied */
	bool query, stale;
	bool once;        /* it is not sent again: silence is TIMEOUT */
	uint32_t wait_ms; /* that it asks the node for */
	/* For a process manager's command: its cause, and its command id. */
	char depends_on[32];
	uint8_t process_id[8];
	void (*answered)(struct cs *cs, const struct cs_service_call *service_call,
		const struct cs_answer *answer);
	uint32_t who, what; /* the sender's */
	uint32_t sendings;  /* so far */
	uint64_t sent_ms;   /* first */
};
void cs_service_call_send(struct cs *cs, const struct cs_service_call *service_call);
/* Who sent these is gone: they are not sent again, and nobody is told. */
void cs_service_call_forget(struct cs *cs,
	void (*answered)(struct cs *, const struct cs_service_call *, const struct cs_answer *),
	uint32_t who);
void cs_service_call_done(struct cs *cs);

struct cs_effect {
	char key[64];
	bool asked;        /* by a record */
	uint64_t asked_ms; /* the time of that */
	uint64_t asked_at; /* and the simulator's, when it was committed */
	uint64_t ticket;   /* of the last task, */
	uint32_t tries;    /* and its tries that had failed */
	uint32_t handed;   /* to senders */
	uint32_t requests; /* that they made */
	uint32_t verdicts; /* bit for each that was reported */
	uint32_t outcomes;
	uint64_t outcome_ms; /* when the last one became the truth */
	bool ok;             /* it was */
	/* What an operator has sent, and how much of it is known to have changed something. */
	uint32_t retries, retried, drops;
	bool dropped;
	bool busy, unsure;                /* a command is under way, or may still be */
	uint64_t not_before_ms[CS_TRIES]; /* by tries that failed; 0: none was reported */
};
struct cs_order {
	uint32_t alarm;
	bool stored;
	uint64_t earliest_ms; /* of its first ring */
	uint64_t every_ms, within_ms;
	uint32_t tries;
	struct cs_effect effects[CS_ROUNDS];
};
struct cs_timer {             /* As the truth has it. */
	uint32_t mark, round; /* mark 0: it is not set */
	bool refuses;
	uint64_t due_ms;         /* as its event says */
	uint64_t earliest_ms;    /* by the true time */
	uint64_t stored_ms;      /* as its record says: later, if the leader doubted its clock */
	uint64_t set_ms, offset; /* when its record became the truth, and where that is */
};
struct cs_hold {
	uint64_t ticket;
	uint32_t shard, mark, round, tries;
	bool timed_out;
};
struct cs_sender {
	uint64_t id; /* 0: it is dead */
	uint32_t most;
	struct cs_hold holds[CS_HOLDS]; /* ticket 0: free */
};
struct cs_schedule {
	const char *rule;
	uint64_t every_ms; /* 0: it is one of a night */
	bool skips;
	uint64_t added_ms, rang_ms; /* when that was known last */
	uint64_t asked_ms;
	uint64_t last;    /* the latest period since 1970 that it rang for */
	uint64_t rung;    /* bit n: it has for the n-th before that */
	uint64_t rang_in; /* the period of the time of its last command */
	uint32_t rings;
};
struct cs_timed {
	struct cs_journey *journeys; /* of service calls */
	uint32_t journey_count;
	struct cs_order *orders; /* by mark; [0] is none */
	uint32_t order_count, order_cap;
	uint32_t asking; /* commands of clients and operators that have no answer yet */
	uint32_t bursts;
	uint32_t shard[CS_ALARMS];
	struct cs_timer timers[CS_ALARMS][CS_NAMES + CS_BURST];
	struct cs_sender senders[CS_SENDERS];
	struct cs_schedule schedules[CS_SCHEDULES];
	uint32_t schedule_count;
};

/* The message of an event, or of an answer. */
#define CS_UNPACK(cs, name, bytes) \
	((TROUPE_TYPE(name) *)cs_timed_unpack((cs), &name##__descriptor, (bytes)))
#define CS_FREE(message) protobuf_c_message_free_unpacked(&(message)->base, NULL)
/* Generated messages want their texts writable. */
#define CS_TEXT(text)    ((char *)(uintptr_t)(text))

/* ---- timed.c ---- */
void *cs_timed_unpack(struct cs *cs, const ProtobufCMessageDescriptor *of, struct rt_bytes bytes);
struct cs_order *cs_timed_order(struct cs *cs, uint64_t mark);
/* At once, by chance. */
void cs_timed_kill_leader(struct cs *cs, uint32_t shard, uint32_t percent);

/* ---- alarms.c: clients ---- */
void cs_alarms_start(struct cs *cs);

/* ---- rings.c: the check of timers ---- */
/* A record of that alarm has become the truth. event NULL: it has none. */
void cs_rings_record(struct cs *cs, uint32_t alarm, uint64_t offset, const struct ps_record *record,
	const struct ps_event *event);
/* NULL: no timer is set that is due by then. Else which. */
const char *cs_rings_lacks(const struct cs *cs, uint64_t by_ms);
uint64_t cs_rings_last_due_ms(const struct cs *cs); /* 0: none is set */

/* ---- senders.c ---- */
void cs_senders_start(struct cs *cs);

/* ---- effects.c: the check of effects, and their operator ---- */
void cs_effects_start(struct cs *cs);
void cs_effects_asked(struct cs *cs, const char *body, uint64_t time_ms);
void cs_effects_answered(struct cs *cs, const Alarm__Answered *outcome);
/* A sender that has polled since `since_ms` got the task. Fills in the hold, except its shard. */
void cs_effects_handed(
	struct cs *cs, const Troupe__Timers__Task *task, uint64_t since_ms, struct cs_hold *out);
void cs_effects_reported(
	struct cs *cs, const struct cs_hold *hold, uint32_t verdict, uint64_t after_ms);
const char *cs_effects_lacks(const struct cs *cs); /* NULL: each has its outcomes */
void cs_effects_check(struct cs *cs);              /* in the end */

/* ---- schedules.c ---- */
void cs_schedules_start(struct cs *cs);
void cs_schedules_add(struct cs *cs, const char *rule, uint64_t every_ms, bool skips);
void cs_schedules_rang(struct cs *cs, const Alarm__Rang *rang, struct rt_bytes command_id);
const char *cs_schedules_lacks(const struct cs *cs);

/* ---- nights.c ---- */
void cs_nights_start(struct cs *cs);
void cs_nights_rang(struct cs *cs, uint32_t schedule, uint64_t time_ms);
void cs_nights_check(struct cs *cs);

#endif
