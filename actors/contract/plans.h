/*
 * plans.h - the timers and effects that a decision asks for, from an aggregate in the node or in a
 * worker: checked, and made the timers of a record (persistence/timer.h).
 *
 * Plans come as the fields `timers` and `effects` of an Outcome of work.proto. troupe_timer_at and
 * its kin pack them so, into troupe_out.plans.
 *
 * Threads: any.
 * Memory:  what is made lies in the arena.
 */
#ifndef ACTORS_CONTRACT_PLANS_H
#define ACTORS_CONTRACT_PLANS_H

#include "actors/contract/registry.h"
#include "persistence/timer.h"
#include "runtime/base/arena.h"

#define AC_OUTCOME_TIMER  5u /* fields of an Outcome */
#define AC_OUTCOME_EFFECT 6u

#define AC_PLANS_MAX       1000u
#define AC_TIMER_NAME_MAX  64u
#define AC_TIMER_BYTES     (64u * 1024u)  /* of its payload */
#define AC_EFFECT_BYTES    (128u * 1024u) /* of all of it */
#define AC_EFFECT_KEY      32u            /* hex digits */
#define AC_ANSWER_BODY_MAX (16u * 1024u)
#define AC_TIME_MAX_MS     UINT64_C(253402300799999) /* the end of the year 9999 */

/* An effect is a timer of this persistence id. Its name is its key, its queue its destination, `to`
 * its entity, and `what` an Effect with the defaults filled in, without command and payload. */
#define AC_EFFECTS_PID "$timers|effects"

/* The command that has the plans. */
struct ac_planning {
	const struct ac_type *type;
	struct rt_bytes pid, command_id, by, traceparent;
	uint64_t seq;      /* of the entity before it; goes into keys */
	uint64_t time_ms;  /* effects are due then */
	uint64_t after_ms; /* `after` and `within` count from here */
};
/* Other fields of the Outcome are passed over. An error says what the aggregate must not do. */
RT_NODISCARD rt_err ac_plans_read(const struct ac_planning *planning, struct rt_bytes outcome,
	struct rt_arena *arena, struct rt_bytes *out_timers, struct rt_errinfo *info);

/* Of a timer or a schedule. */
bool ac_timer_name_is_good(struct rt_bytes name);
#define AC_TIMER_NAME_NEEDS "1 to 64 bytes of text without blanks, and no $ first"

/* ---- effect.c ---- */
/* An Effect of work.proto, malloc'd. No body, url or command is checked here. */
struct rt_bytes ac_effect_pack(const struct troupe_effect *effect);
/* The same with the statuses of troupe_effect_handling. */
struct rt_bytes ac_effect_pack_handling(
	const struct troupe_effect *effect, const uint32_t *handled);
/* Checks a packed Effect, and fills in queue, what, command and payload, which is not checked. */
RT_NODISCARD rt_err ac_effect_read(struct rt_bytes packed, struct rt_arena *arena,
	struct ps_timer *out, struct rt_errinfo *info);

/* ---- effect_outcome.c ---- */
struct ac_outcome {
	bool ok;
	uint32_t status, tries;
	struct rt_bytes body, error; /* UTF-8 */
};
/* The payload of the effect's command, with the fields that the node fills in. type NULL, or one
 * without that command: as the effect has it. */
struct rt_bytes ac_outcome_payload(const struct ac_type *type, const struct ps_timer *effect,
	const struct ac_outcome *outcome, struct rt_arena *arena);

#endif
