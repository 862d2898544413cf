/*
 * test.h - the internals of the test kit <troupe/given.h>.
 *
 * The kit wires up an application as a node does, with the node's registry, codec, process manager
 * code, views and router. But it runs in one thread, on a list of events in memory.
 *
 * Memory:  results are allocated in the test's arena.
 * Failure: every failure ends the test through tk_fail.
 */
#ifndef SDK_C_TESTKIT_TEST_H
#define SDK_C_TESTKIT_TEST_H

#define TROUPE_GIVEN_NO_PLACES
#include <sys/queue.h>
#include <troupe/given.h>

#include "actors/consumer/feed/event.h"
#include "actors/module/parts.h"
#include "actors/module/route_exchange.h"
#include "persistence/timer.h"

/* A pending timer or effect. */
struct tk_plan {
	TAILQ_ENTRY(tk_plan) of_entity;
	TAILQ_ENTRY(tk_plan) by_time; /* link in the test's `timers`; unused for effects */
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
	bool is_deleted;
	struct tk_state *state;
	const ProtobufCMessage *origin; /* the snapshot that the entity started from, or NULL */
	size_t first, end; /* the range of the test's log that holds the entity's events */
	/* For tk_state_is_due: the number of test steps so far, and the size of the largest state
	 * that may be checked now. That size grows with each step, and a check resets it. */
	size_t steps, credit_bytes;
	struct tk_plans timers, effects; /* pending, oldest first */
	/* This entity's response in the last test step that advanced the time or ran a
	 * transaction. */
	struct troupe_http_answer answer;
};

struct tk_event {
	struct ac_projection_event stored;
	struct tk_entity *entity;
	bool is_past;
};

/* A command or query for an entity, or a query for a view. */
struct tk_call {
	const char *type, *id, *name;
	struct rt_bytes payload;
	const char *command_id; /* NULL to use the test's command id */
	bool is_query;
	/* If true, a command that declares a reply type but sets no reply returns a message of that
	 * type in which every field has its default value. */
	bool wants_defaults;
	/* True to accept a command that troupe_never_alone allows only within a transaction. */
	bool may_be_alone;
	bool is_trial; /* the command is decided, but does not take effect */
	/* the id of the command's transaction in hex; "" or NULL if it is sent alone */
	const char *together;
	uint32_t together_events;
};

/* The result of commands that were sent together, as in struct troupe_http_request. */
struct tk_together {
	struct troupe_http_answer answer;
	const struct troupe_http_answer *parts;
	size_t refused_part;
};

struct troupe_test {
	struct troupe_application application;
	struct ac_registry *registry;
	bool is_one_aggregate; /* the test was started by troupe_test_aggregate */
	struct ac_codec codec;
	struct rt_arena arena;
	struct troupe_out out;
	struct tk_entity *entities, *entity;
	struct tk_event *log;
	size_t log_count, log_cap;
	struct tk_plans timers; /* pending timers of all entities, earliest first */

	uint64_t time_ms, random, commands, records, effects, transactions;
	struct rt_bytes command_id; /* empty to generate ids from a counter */

	const char *caller;   /* name of the calling token, or NULL */
	const char *metadata; /* metadata of the commands, as JSON; NULL or "" for none */

	/* The following fields describe the last `when` step. */
	bool has_run;
	/* True if each entity has its own outcome, because the step advanced the time or sent the
	 * commands of a transaction (troupe_when_together). */
	bool is_per_entity;
	int refused_part; /* the part that refused troupe_when_together, or -1 */
	size_t before;    /* the test's log_count before the last `when` step */
	struct troupe_http_answer answer;

	struct tk_processes *processes; /* NULL until first used */
	struct tk_routes *routes;       /* NULL until first used */
};

/* test.c */
__attribute__((noreturn)) void tk_fail(const char *format, ...) RT_PRINTF(1, 2);
void tk_must(rt_err err, const struct rt_errinfo *info);
void tk_expect(const char *what, const char *expected, const char *found);
/* Fails the test unless the texts are equal. If both are JSON, their values are compared. */
void tk_expect_json(const char *what, const char *expected, const char *found);
void tk_begin_when(struct troupe_test *test);
/* Returns zeroed memory from the test's arena. */
void *tk_alloc(struct troupe_test *test, size_t size);
/* Returns a NUL-terminated copy in the test's arena. */
const char *tk_copy(struct troupe_test *test, struct rt_bytes bytes);
/* Copies the text into the test's arena, and clears it. */
const char *tk_take(struct troupe_test *test, struct pr_buffer *text);
const char *tk_format(struct troupe_test *test, const char *format, ...) RT_PRINTF(2, 3);
struct rt_bytes tk_pack(struct troupe_test *test, const ProtobufCMessage *message);
const ProtobufCMessage *tk_unpack(struct troupe_test *test,
	const ProtobufCMessageDescriptor *descriptor, struct rt_bytes bytes);
/* Fails the test if `out` has recorded a defect of the aggregate. */
void tk_out_check(const struct troupe_out *out);
/* Formats a message as its type name and its JSON. Returns "nothing" for NULL. */
const char *tk_show(struct troupe_test *test, const ProtobufCMessage *message);

/* state.c */
struct tk_state *tk_state_new(struct tk_entity *entity);
void tk_state_free(struct tk_state *state);
/* Returns the aggregate's state struct. Until tk_state_leave, troupe_alloc is accounted to this
 * state. */
void *tk_state_enter(struct tk_state *state);
void tk_state_leave(void);
/* Returns a hash of all memory of the state, including its blocks from troupe_alloc. */
uint64_t tk_state_hash(const struct tk_state *state);
bool tk_state_evolve(struct tk_state *state, const struct ac_projection_event *event);
bool tk_state_restore(struct tk_state *state, const ProtobufCMessage *snapshot);
/* Returns true if the consistency checks should run at this step. Their cost grows with the state,
 * so after the first steps a large state is checked less often. */
bool tk_state_is_due(struct tk_entity *entity);
void tk_state_check_pointers(struct tk_state *state);
void tk_state_expect(const char *what, struct tk_state *expected, struct tk_state *found);
/* These build a new state, from a snapshot of the entity or by replaying its events, and fail the
 * test if it differs from the entity's state. tk_state_restored returns NULL if the entity has no
 * snapshot. */
struct tk_state *tk_state_restored(struct tk_entity *entity);
struct tk_state *tk_state_replayed(struct tk_entity *entity);

/* entity.c */
struct tk_entity *tk_entity_of(struct troupe_test *test, const char *type, const char *id);
struct tk_entity *tk_entity_chosen(struct troupe_test *test);
/* Decodes a stored event and upcasts it to the current version. The result is in the codec's arena,
 * and valid until the next event is read. */
struct troupe_event tk_event_read(
	struct tk_entity *entity, const struct ac_projection_event *event);
/* Runs a command or query. Returns an error where a node would respond with BAD_REQUEST. */
rt_err tk_entity_call(struct troupe_test *test, const struct tk_call *call,
	struct troupe_http_answer *out, struct rt_errinfo *info);

/* together.c. In this file, call->payload is the payload of a "$Together" command. */
/* Marks the commands that the test program lists in troupe_never_alone, if it defines that table,
 * as allowed only in a transaction. */
void tk_never_alone_load(struct troupe_test *test);
/* Fails the test if the parts of a step have a defect. Returns them packed, in the test's arena. */
struct rt_bytes tk_together_pack(
	struct troupe_test *test, const struct troupe_part *parts, size_t count);
/* Runs all parts or none. Returns errors as tk_entity_call does. */
rt_err tk_together_call(struct troupe_test *test, const struct tk_call *call,
	struct tk_together *out, struct rt_errinfo *info);

/* plans.c. "Plans" are timers and effects, packed as in a log record. */
/* Converts the timers and effects of a packed Outcome to plans, with the node's own checks. If they
 * are invalid, fails the test with a message that names `who`. */
struct rt_bytes tk_plans_read(struct tk_entity *entity, const char *who, struct rt_bytes outcome);
void tk_plans_show(struct tk_entity *entity, struct rt_bytes plans, struct pr_buffer *out);
const char *tk_plan_show_command(struct tk_entity *entity, const struct ps_timer *plan);
/* Adds the packed timers and effects in `plans` to those that are pending in the test, as if the
 * entity's next log record contained them. */
void tk_plans_keep(struct tk_entity *entity, struct rt_bytes plans);
/* Sends the command of a timer or effect to its entity, as the caller whose command created it. */
void tk_plan_fire(
	const struct tk_plan *plan, struct rt_bytes payload, struct troupe_http_answer *out);

/* timers.c */
/* Sets a timer, replacing the entity's timer of the same name. A due time of 0 only clears that
 * timer. */
void tk_timer_set(struct tk_plan *plan);
void tk_timers_end(struct tk_entity *entity); /* clears all timers of a deleted entity */
const char *tk_timer_show(struct tk_entity *entity, const struct ps_timer *timer);

/* effects.c. The parameter `what` is a packed Effect. */
struct tk_request {
	const char *whose, *method, *url;
	const char *body; /* NULL matches any body */
};
const char *tk_effect_show(struct troupe_test *test, struct rt_bytes what);
/* Fails the test unless the effect `what` matches the expected request. If `what` is empty there is
 * no effect, and `whose` describes what was found instead. */
void tk_effect_expect(struct troupe_test *test, const struct tk_request *expected,
	const char *whose, struct rt_bytes what);

/* views.c */
struct troupe_view_event tk_view_event(
	struct troupe_test *test, const struct ac_projection_event *event);
/* Queries a view. *out becomes the JSON array of rows, or the output of a read model. Returns
 * RT_E_INVAL for invalid parameters, and RT_E_NOTFOUND if the read model reports that. */
rt_err tk_view_ask(struct troupe_test *test, const struct tk_call *call, const char **out,
	struct rt_errinfo *info);

/* Defined in processes.c and routes.c. Both functions accept NULL. */
void tk_processes_free(struct tk_processes *processes);
void tk_routes_free(struct tk_routes *routes);

#endif
