/*
 * test.h - what the files behind <troupe/given.h> share. They wire an application as a node does,
 * with the node's registry, codec, orders, views and router, but in one thread over a list of
 * events.
 *
 * Memory:  results lie in the test's arena.
 * Failure: whatever fails ends the test by tk_fail.
 */
#ifndef CMD_TESTKIT_TEST_H
#define CMD_TESTKIT_TEST_H

#define TROUPE_GIVEN_NO_PLACES
#include <sys/queue.h>
#include <troupe/given.h>

#include "actors/contract/exchange.h"
#include "actors/projection/event.h"
#include "persistence/timer.h"

/* A timer or an effect that waits. */
struct tk_plan {
	TAILQ_ENTRY(tk_plan) of_entity;
	TAILQ_ENTRY(tk_plan) by_time; /* timers only */
	struct tk_entity *entity;
	struct ps_timer timer;
	const char *command_id;
};
TAILQ_HEAD(tk_plans, tk_plan);

struct tk_entity {
	struct tk_entity *next;
	struct troupe_test *test;
	const struct ac_type *type;
	const struct troupe_aggregate *aggregate;
	const char *id;
	uint64_t seq;
	struct tk_state *state;
	const ProtobufCMessage *origin;   /* the snapshot that it began with; NULL: none */
	size_t first, end;                /* its events stand in this part of the log */
	size_t steps, credit_bytes;       /* for tk_state_is_due */
	struct tk_plans timers, effects;  /* the oldest first */
	struct troupe_http_answer answer; /* of its timers, when time passed last */
};

struct tk_event {
	struct ac_projection_event stored;
	struct tk_entity *entity;
	bool is_past;
};

/* A command or a query of an entity, or a question to a view. */
struct tk_call {
	const char *type, *id, *name;
	struct rt_bytes payload;
	const char *command_id; /* NULL: the test's */
	bool is_query;
	bool wants_defaults; /* of a reply that is declared and not given */
};

struct troupe_test {
	struct troupe_application application;
	struct ac_registry *registry;
	struct ac_codec codec;
	struct rt_arena arena;
	struct troupe_out out;
	struct tk_entity *entities, *entity;
	struct tk_event *log;
	size_t log_count, log_cap;
	struct tk_plans timers; /* of all entities, the earliest first */

	uint64_t time_ms, random, commands, records, effects;
	struct rt_bytes command_id; /* empty: they are counted */

	const char *caller; /* NULL: nobody */

	/* The last `when`. */
	bool has_run;
	bool time_has_passed; /* so each entity has an answer of its own */
	size_t before;        /* log_count */
	struct troupe_http_answer answer;

	struct tk_processes *processes; /* NULL: not used yet */
	struct tk_routes *routes;       /* likewise */
};

/* test.c */
__attribute__((noreturn)) void tk_fail(const char *format, ...) RT_PRINTF(1, 2);
void tk_must(rt_err err, const struct rt_errinfo *info);
void tk_expect(const char *what, const char *expected, const char *found);
/* By value where both are JSON. */
void tk_expect_json(const char *what, const char *expected, const char *found);
void tk_begin_when(struct troupe_test *test);
void *tk_alloc(struct troupe_test *test, size_t size);                 /* zeroes */
const char *tk_copy(struct troupe_test *test, struct rt_bytes bytes);  /* ends with NUL */
const char *tk_take(struct troupe_test *test, struct pr_buffer *text); /* and clears it */
const char *tk_format(struct troupe_test *test, const char *format, ...) RT_PRINTF(2, 3);
struct rt_bytes tk_pack(struct troupe_test *test, const ProtobufCMessage *message);
const ProtobufCMessage *tk_unpack(struct troupe_test *test,
	const ProtobufCMessageDescriptor *descriptor, struct rt_bytes bytes);
void tk_out_check(const struct troupe_out *out); /* for a defect */
/* Its name and its JSON; of NULL "nothing". */
const char *tk_show(struct troupe_test *test, const ProtobufCMessage *message);

/* state.c */
struct tk_state *tk_state_new(struct tk_entity *entity);
void tk_state_free(struct tk_state *state);
/* The aggregate's struct; troupe_alloc counts for it until tk_state_leave. */
void *tk_state_enter(struct tk_state *state);
void tk_state_leave(void);
/* Of all its memory. */
uint64_t tk_state_hash(const struct tk_state *state);
bool tk_state_evolve(struct tk_state *state, const struct ac_projection_event *event);
bool tk_state_restore(struct tk_state *state, const ProtobufCMessage *snapshot);
/* Checks cost as much as the state is large: are they to be made at this step? */
bool tk_state_is_due(struct tk_entity *entity);
void tk_state_check_pointers(struct tk_state *state);
void tk_state_expect(const char *what, struct tk_state *expected, struct tk_state *found);
/* New states, checked to be the same as the entity's. NULL: it has no snapshot. */
struct tk_state *tk_state_restored(struct tk_entity *entity);
struct tk_state *tk_state_replayed(struct tk_entity *entity);

/* entity.c */
struct tk_entity *tk_entity_of(struct troupe_test *test, const char *type, const char *id);
struct tk_entity *tk_entity_chosen(struct troupe_test *test);
/* Of today's version, in the codec's arena until the next event is read. */
struct troupe_event tk_event_read(
	struct tk_entity *entity, const struct ac_projection_event *event);
/* An error: what a node calls a bad request. */
RT_NODISCARD rt_err tk_entity_call(struct troupe_test *test, const struct tk_call *call,
	struct troupe_http_answer *out, struct rt_errinfo *info);

/* plans.c. Plans are timers and effects, as a record has them. */
/* From those of an Outcome, by the node's checks. who: is blamed. */
struct rt_bytes tk_plans_read(struct tk_entity *entity, const char *who, struct rt_bytes outcome);
void tk_plans_show(struct tk_entity *entity, struct rt_bytes plans, struct pr_buffer *out);
const char *tk_plan_show_command(struct tk_entity *entity, const struct ps_timer *plan);
/* As those of the next record. */
void tk_plans_keep(struct tk_entity *entity, struct rt_bytes plans);
/* Its entity gets its command, from whoever caused it. */
void tk_plan_fire(
	const struct tk_plan *plan, struct rt_bytes payload, struct troupe_http_answer *out);

/* timers.c */
/* In the place of the one of its name; due at 0, it only clears that. */
void tk_timer_set(struct tk_plan *plan);
const char *tk_timer_show(struct tk_entity *entity, const struct ps_timer *timer);

/* effects.c. what: a packed Effect. */
struct tk_request {
	const char *whose, *method, *url;
	const char *body; /* NULL: any */
};
const char *tk_effect_show(struct troupe_test *test, struct rt_bytes what);
/* what empty: there is none, and `whose` says what there is instead. */
void tk_effect_expect(struct troupe_test *test, const struct tk_request *expected,
	const char *whose, struct rt_bytes what);

/* views.c */
struct troupe_view_event tk_view_event(
	struct troupe_test *test, const struct ac_projection_event *event);
/* The array of rows, or what a model writes. RT_E_INVAL: parameters. RT_E_NOTFOUND: a model says so. */
RT_NODISCARD rt_err tk_view_ask(struct troupe_test *test, const struct tk_call *call,
	const char **out, struct rt_errinfo *info);

/* processes.c, routes.c; NULL is a no-op. */
void tk_processes_free(struct tk_processes *processes);
void tk_routes_free(struct tk_routes *routes);

#endif
