/*
 * plans.h - validates "plans", the timers and effects that a command's decision asks for, and
 * converts them into the timers of a log record (persistence/timer.h). The aggregate may run in the
 * node or in a worker.
 *
 * Plans arrive as the fields `timers` and `effects` of an Outcome message (work.proto). For
 * aggregates in C, troupe_timer_at and its relatives pack them in that form into troupe_out.plans.
 *
 * Threads: any thread.
 * Memory:  results are allocated in the caller's arena.
 */
#ifndef ACTORS_MODULE_PLANS_H
#define ACTORS_MODULE_PLANS_H

#include "actors/catalog/registry.h"
#include "persistence/timer.h"
#include "runtime/base/arena.h"

#define AC_OUTCOME_TIMER  5u /* field number of `timers` in an Outcome; that of `effects` follows */
#define AC_OUTCOME_EFFECT 6u

#define AC_PLANS_MAX       1000u
#define AC_TIMER_NAME_MAX  64u
#define AC_TIMER_BYTES     (64u * 1024u)  /* size limit of a timer's payload */
#define AC_EFFECT_BYTES    (128u * 1024u) /* size limit of a whole packed effect */
#define AC_EFFECT_KEY      32u            /* length of an effect's idempotency key, in hex digits */
#define AC_ANSWER_BODY_MAX (16u * 1024u)
/* Latest allowed due time: the end of the year 9999, in Unix ms. */
#define AC_TIME_MAX_MS     UINT64_C(253402300799999)

/* Effects are stored as timers of this persistence id. In such a timer, `name` is the idempotency
 * key, `queue` is the destination, and `to` is the entity that asked for the effect. `what` is an
 * Effect message with its defaults filled in, and without command and payload. */
#define AC_EFFECTS_PID "$timers|effects"

/* The context in which ac_plans_read parses and validates the timers and effects that an aggregate
 * requested while it decided one command. */
struct ac_planning {
	const struct ac_type *type;
	struct rt_bytes pid, command_id, by, traceparent, metadata;
	/* The entity's sequence number before the command; goes into the idempotency keys of
	 * effects. */
	uint64_t seq;
	uint64_t time_ms; /* Unix time at which the effects are due */
	/* The Unix time to which durations are added: a timer's delay (`after`), and an effect's
	 * time limit (`within`). */
	uint64_t after_ms;
};
/* Validates the timers and effects of a packed Outcome, and encodes them for a record into
 * *out_timers. Ignores the Outcome's other fields. On an error, `info` says which rule the
 * aggregate broke. */
rt_err ac_plans_read(const struct ac_planning *planning, struct rt_bytes outcome,
	struct rt_arena *arena, struct rt_bytes *out_timers, struct rt_errinfo *info);

/* Returns true if `name` is a valid name for a timer or a schedule. */
bool ac_timer_name_is_good(struct rt_bytes name);
#define AC_TIMER_NAME_NEEDS "1 to 64 bytes, without whitespace, control characters or a leading $"

/* ---- effect.c ---- */
/* Packs an effect as an Effect message (work.proto), which the caller must free. Does not validate
 * the body, URL or command. `handled` is NULL, or the zero-terminated list of HTTP statuses that
 * the effect's command handles (see troupe_effect_handling). */
struct rt_bytes ac_effect_pack(const struct troupe_effect *effect, const uint32_t *handled);
/* Returns NULL if `line` is a valid "Name: value" header and not one that only the node may set.
 * Otherwise returns a description of the problem that quotes nothing of the line. */
const char *ac_effect_check_header(const char *line);
/* Validates an effect's URL, and writes its HOST:PORT in lower case to `out`. */
rt_err ac_effect_destination(const char *url, char out[PS_QUEUE_MAX + 1], struct rt_errinfo *info);
/* Validates a packed Effect, and fills in `queue`, `what`, `command` and `payload` of the timer
 * that stores it. Does not validate the payload. */
rt_err ac_effect_read(struct rt_bytes packed, struct rt_arena *arena, struct ps_timer *out,
	struct rt_errinfo *info);

/* ---- effect_outcome.c ---- */
struct ac_outcome {
	bool ok;
	uint32_t status, tries;
	struct rt_bytes body, error; /* the HTTP response's body and the error text, both UTF-8 */
};
/* Returns the payload of the command that reports an effect's outcome to its entity, with the
 * outcome's fields filled in. If `type` is NULL or lacks that command, returns the effect's stored
 * payload unchanged. */
struct rt_bytes ac_outcome_payload(const struct ac_type *type, const struct ps_timer *effect,
	const struct ac_outcome *outcome, struct rt_arena *arena);

#endif
