/*
 * given.h - given, when, then: tests of aggregates, process managers, projections and routes,
 * without a node or a test framework. Link with `pkg-config --libs troupe-given`.
 *
 *     struct troupe_test *t = troupe_test_aggregate(&stock.aggregate, "tea");
 *     troupe_given(t, TROUPE_MESSAGE(shop__added, .quantity = 3));
 *     troupe_when(t, TROUPE_MESSAGE(shop__reserve, .quantity = 4));
 *     troupe_then_refused(t, "only 3 left");
 *     troupe_test_free(t);
 *
 * Steps may follow each other in any number. docs/c-testing.md lists what is checked unasked.
 *
 * Threads: one.
 * Memory:  arguments are copied; what is returned lasts until troupe_test_free.
 * Failure: prints file, line, what was expected and what was found, and exits with 1.
 */
#ifndef TROUPE_GIVEN_H
#define TROUPE_GIVEN_H

#include "application.h"

#ifdef __cplusplus
extern "C" {
#endif

struct troupe_test;

/* A test of one entity; the aggregate has either form. */
struct troupe_test *troupe_test_aggregate(const struct troupe_aggregate *aggregate, const char *id);
/* A test of all that the application has. */
struct troupe_test *troupe_test_application(const struct troupe_application *application);
/* The entity that the following steps are about. */
void troupe_test_entity(struct troupe_test *test, const char *type, const char *id);
/* Makes the last checks, so no test is complete without it. */
void troupe_test_free(struct troupe_test *test);
/* For a test framework: `fail` is called instead of printing, and must not return. The test that
 * failed cannot be used or freed any more. */
void troupe_test_on_failure(void (*fail)(const char *file, int line, const char *text));

/* JSON as a string, without backslashes: TROUPE_QUOTE({"sku": "tea"}). */
#define TROUPE_QUOTE(...)            #__VA_ARGS__
/* A message from JSON, where TROUPE_MESSAGE is clumsy: TROUPE_JSON(t, shop__pay, {"amount": 5}). */
#define TROUPE_JSON(test, name, ...) troupe_test_json(test, &name##__descriptor, #__VA_ARGS__)
const ProtobufCMessage *troupe_test_json(
	struct troupe_test *test, const ProtobufCMessageDescriptor *descriptor, const char *json);

/* ---- aggregates ---- */
/* An event of the past. Views have it; process managers are done with it. */
void troupe_given(struct troupe_test *test, const ProtobufCMessage *event);
/* The same, as an older release stored it: the upcasters run. */
void troupe_given_version(struct troupe_test *test, const char *name, uint32_t version,
	const ProtobufCMessage *event);
/* The entity is restored from this snapshot of seq events. */
void troupe_given_state(struct troupe_test *test, uint64_t seq, const ProtobufCMessage *snapshot);
/* Of all commands from now on. At first time and random number are 1, and ids "c-1", "c-2"... */
void troupe_given_time(struct troupe_test *test, uint64_t time_ms);
void troupe_given_random(struct troupe_test *test, uint64_t random);
void troupe_given_command_id(struct troupe_test *test, const void *id, size_t size);

/* A command, whose events are applied, or a query. As in a node, an entity without events answers
 * no query. */
void troupe_when(struct troupe_test *test, const ProtobufCMessage *message);
/* The same, where several commands or queries take this message. */
void troupe_when_named(struct troupe_test *test, const char *name, const ProtobufCMessage *message);
/* A new event of an older version: troupe_then sees what the upcasters make of it. */
void troupe_when_version(struct troupe_test *test, const char *name, uint32_t version,
	const ProtobufCMessage *event);
/* The entity goes on with a state made anew: from its events, or from a snapshot. */
void troupe_when_replayed(struct troupe_test *test);
void troupe_when_restored(struct troupe_test *test);

/* The last `when` was not refused, and gave the entity exactly these events; NULL: none. */
#define troupe_then(test, ...) \
	troupe_then_events(test, (const ProtobufCMessage *const[]){__VA_ARGS__, NULL})
void troupe_then_events(struct troupe_test *test, const ProtobufCMessage *const *events);
/* The same, whatever the events are. */
void troupe_then_accepted(struct troupe_test *test, size_t event_count);
void troupe_then_refused(struct troupe_test *test, const char *text);
void troupe_then_reply(struct troupe_test *test, const ProtobufCMessage *reply);
/* The state, or what `save` makes of it. */
void troupe_then_state(struct troupe_test *test, const ProtobufCMessage *state);
/* Of the entity's newest event, in order, with a blank between two. */
void troupe_then_tags(struct troupe_test *test, const char *tags);
/* evolve returns false for this event, or restore for this snapshot. The entity stays as it is. */
void troupe_then_contradicts(struct troupe_test *test, const ProtobufCMessage *message);

/* For assertions of your own. Of the last `when`: why it was refused, its reply, an event that it
 * gave the entity. NULL: there is none. */
const char *troupe_test_refusal(struct troupe_test *test);
const ProtobufCMessage *troupe_test_reply(struct troupe_test *test);
const ProtobufCMessage *troupe_test_event(struct troupe_test *test, size_t index);
/* Bytes that the state has from troupe_alloc. */
size_t troupe_test_memory(struct troupe_test *test);

/* ---- timers and effects ----
 * They are the entity's, and wait for the test. in_ms counts from the time of the test; a message
 * that is NULL has the defaults. */

/* A timer that a command of the past has set. */
void troupe_given_timer(struct troupe_test *test, const char *name, uint64_t in_ms,
	const char *command, const ProtobufCMessage *message);
/* The timers of all entities that come due fire, the earliest first, each with its own time as that
 * of the command; so do those that they set, 100,000 at most. troupe_given_time fires none.
 * An entity's `then` sees the events of all its timers and the reply of the last; a refusal only if
 * none of them gave it an event. */
void troupe_when_time_passes(struct troupe_test *test, uint64_t ms);
/* It is set, whichever step did that. in_ms of one that is overdue is 0. */
void troupe_then_timer(struct troupe_test *test, const char *name, uint64_t in_ms,
	const char *command, const ProtobufCMessage *message);
/* name NULL: of any name. */
void troupe_then_no_timer(struct troupe_test *test, const char *name);

/* The oldest effect that waits; it goes on waiting. method NULL: POST. body: by value if it is JSON;
 * NULL: any. */
void troupe_then_effect(
	struct troupe_test *test, const char *method, const char *url, const char *body);
void troupe_then_no_effects(struct troupe_test *test);
/* For assertions of your own: one that waits, the oldest first, with the node's defaults filled in.
 * What was `json` is `body`, and ends with NUL. NULL: there are not so many. */
const struct troupe_effect *troupe_test_effect(struct troupe_test *test, size_t index);

/* The last try of an effect. It is done if its `done` has the status, else parked. */
struct troupe_effect_end {
	uint32_t status;   /* 0: there was no answer */
	const char *body;  /* of the answer; NULL: none */
	const char *error; /* of one that is parked; NULL: the status in words */
	uint32_t tries;    /* 0: one */
};
/* The oldest effect ends so, and the entity gets its command if it names one. NULL: it is done, with
 * the first status that counts so. The keys of a test's effects are "k-1", "k-2"... */
void troupe_when_effect_ends(struct troupe_test *test, const struct troupe_effect_end *end);

/* ---- process managers ----
 * They see the events of every `when`, one after the other. Their orders wait for the test. */

/* The entity has a new event, whatever command made it. */
void troupe_when_event(struct troupe_test *test, const ProtobufCMessage *event);
/* The first order that waits; it goes on waiting. */
void troupe_then_ordered(struct troupe_test *test, const char *type, const char *id,
	const char *command, const ProtobufCMessage *message);
/* The same for troupe_order_effect; the rest is as for troupe_then_effect. */
void troupe_then_ordered_effect(struct troupe_test *test, const char *type, const char *id,
	const char *method, const char *url, const char *body);
void troupe_then_no_orders(struct troupe_test *test);
/* That order ends so, without reaching its entity. The tag is filled in. NULL: accepted. */
void troupe_when_outcome(struct troupe_test *test, const struct troupe_outcome *outcome);
/* The application's aggregates decide on the orders until none waits; 10,000 at most. An effect that
 * was ordered is its entity's from then on. */
void troupe_when_delivered(struct troupe_test *test);

/* ---- projections and read models ----
 * They are built from all events so far, projections in SQLite under $TMPDIR. JSON is compared by
 * value: blanks and the order of members do not matter. */

/* parameters: a JSON object, or NULL. answer: the array of rows, or what a model writes. */
void troupe_then_view(struct troupe_test *test, const char *view, const char *query,
	const char *parameters, const char *answer);
/* The same for a SELECT that the projection does not declare. */
void troupe_then_rows(
	struct troupe_test *test, const char *view, const char *sql, const char *rows);

/* ---- routes ---- */
/* A header of the next request. Only the handle reads it: what the gateway does for If-Match and
 * Idempotency-Key is not done. */
void troupe_given_header(struct troupe_test *test, const char *name, const char *value);
/* What troupe_http_caller says from here on, and the `by` of new events; NULL, as at first: nobody.
 * Rights are not looked at. */
void troupe_given_caller(struct troupe_test *test, const char *name);
/* Runs the route with the application's aggregates and views. target: "/orders?limit=3". body:
 * JSON, or NULL. The uuid of the first request is 00000000-0000-4000-8000-000000000001. */
void troupe_when_request(
	struct troupe_test *test, const char *method, const char *target, const char *body);
/* body NULL: any. Of a stream it is what `show` sends for the events since the request, without
 * ids; of troupe_http_events it is [{"seq":, "event":, "data":}...]. */
void troupe_then_response(struct troupe_test *test, int status, const char *body);
void troupe_then_header(struct troupe_test *test, const char *name, const char *value);

/* ---- steps know where they are written ---- */
void troupe_test_at(const char *file, int line);
#ifndef TROUPE_GIVEN_NO_PLACES
#define TROUPE_AT(call)                 (troupe_test_at(__FILE__, __LINE__), call)
#define troupe_test_aggregate(...)      TROUPE_AT(troupe_test_aggregate(__VA_ARGS__))
#define troupe_test_application(...)    TROUPE_AT(troupe_test_application(__VA_ARGS__))
#define troupe_test_entity(...)         TROUPE_AT(troupe_test_entity(__VA_ARGS__))
#define troupe_test_free(...)           TROUPE_AT(troupe_test_free(__VA_ARGS__))
#define troupe_test_json(...)           TROUPE_AT(troupe_test_json(__VA_ARGS__))
#define troupe_given(...)               TROUPE_AT(troupe_given(__VA_ARGS__))
#define troupe_given_version(...)       TROUPE_AT(troupe_given_version(__VA_ARGS__))
#define troupe_given_state(...)         TROUPE_AT(troupe_given_state(__VA_ARGS__))
#define troupe_when(...)                TROUPE_AT(troupe_when(__VA_ARGS__))
#define troupe_when_named(...)          TROUPE_AT(troupe_when_named(__VA_ARGS__))
#define troupe_when_version(...)        TROUPE_AT(troupe_when_version(__VA_ARGS__))
#define troupe_when_replayed(...)       TROUPE_AT(troupe_when_replayed(__VA_ARGS__))
#define troupe_when_restored(...)       TROUPE_AT(troupe_when_restored(__VA_ARGS__))
#define troupe_then_events(...)         TROUPE_AT(troupe_then_events(__VA_ARGS__))
#define troupe_then_accepted(...)       TROUPE_AT(troupe_then_accepted(__VA_ARGS__))
#define troupe_then_refused(...)        TROUPE_AT(troupe_then_refused(__VA_ARGS__))
#define troupe_then_reply(...)          TROUPE_AT(troupe_then_reply(__VA_ARGS__))
#define troupe_then_state(...)          TROUPE_AT(troupe_then_state(__VA_ARGS__))
#define troupe_then_tags(...)           TROUPE_AT(troupe_then_tags(__VA_ARGS__))
#define troupe_then_contradicts(...)    TROUPE_AT(troupe_then_contradicts(__VA_ARGS__))
#define troupe_test_refusal(...)        TROUPE_AT(troupe_test_refusal(__VA_ARGS__))
#define troupe_test_event(...)          TROUPE_AT(troupe_test_event(__VA_ARGS__))
#define troupe_test_memory(...)         TROUPE_AT(troupe_test_memory(__VA_ARGS__))
#define troupe_given_timer(...)         TROUPE_AT(troupe_given_timer(__VA_ARGS__))
#define troupe_when_time_passes(...)    TROUPE_AT(troupe_when_time_passes(__VA_ARGS__))
#define troupe_then_timer(...)          TROUPE_AT(troupe_then_timer(__VA_ARGS__))
#define troupe_then_no_timer(...)       TROUPE_AT(troupe_then_no_timer(__VA_ARGS__))
#define troupe_then_effect(...)         TROUPE_AT(troupe_then_effect(__VA_ARGS__))
#define troupe_then_no_effects(...)     TROUPE_AT(troupe_then_no_effects(__VA_ARGS__))
#define troupe_when_effect_ends(...)    TROUPE_AT(troupe_when_effect_ends(__VA_ARGS__))
#define troupe_test_effect(...)         TROUPE_AT(troupe_test_effect(__VA_ARGS__))
#define troupe_when_event(...)          TROUPE_AT(troupe_when_event(__VA_ARGS__))
#define troupe_then_ordered(...)        TROUPE_AT(troupe_then_ordered(__VA_ARGS__))
#define troupe_then_ordered_effect(...) TROUPE_AT(troupe_then_ordered_effect(__VA_ARGS__))
#define troupe_then_no_orders(...)      TROUPE_AT(troupe_then_no_orders(__VA_ARGS__))
#define troupe_when_outcome(...)        TROUPE_AT(troupe_when_outcome(__VA_ARGS__))
#define troupe_when_delivered(...)      TROUPE_AT(troupe_when_delivered(__VA_ARGS__))
#define troupe_then_view(...)           TROUPE_AT(troupe_then_view(__VA_ARGS__))
#define troupe_then_rows(...)           TROUPE_AT(troupe_then_rows(__VA_ARGS__))
#define troupe_given_header(...)        TROUPE_AT(troupe_given_header(__VA_ARGS__))
#define troupe_given_caller(...)        TROUPE_AT(troupe_given_caller(__VA_ARGS__))
#define troupe_when_request(...)        TROUPE_AT(troupe_when_request(__VA_ARGS__))
#define troupe_then_response(...)       TROUPE_AT(troupe_then_response(__VA_ARGS__))
#define troupe_then_header(...)         TROUPE_AT(troupe_then_header(__VA_ARGS__))
#endif

#ifdef __cplusplus
}
#endif

#endif
