/*
 * given.h - a given/when/then test kit for aggregates, process managers, projections and routes. It
 * needs no node and no test framework. Link with `pkg-config --libs troupe-given`.
 *
 *     struct troupe_test *t = troupe_test_aggregate(&stock.aggregate, "tea");
 *     troupe_given(t, TROUPE_MESSAGE(shop__added, .quantity = 3));
 *     troupe_when(t, TROUPE_MESSAGE(shop__reserve, .quantity = 4));
 *     troupe_then_refused(t, "only 3 left");
 *     troupe_test_free(t);
 *
 * A test may have any number of steps. docs/testing.md lists the checks that the kit makes
 * automatically.
 *
 * Threads: use the kit from one thread only.
 * Memory:  arguments are copied. Returned pointers stay valid until troupe_test_free.
 * Failure: a failed check prints the file, the line, and the expected and actual values, and exits
 *          with status 1.
 */
#ifndef TROUPE_GIVEN_H
#define TROUPE_GIVEN_H

#include "application.h"

#ifdef __cplusplus
extern "C" {
#endif

struct troupe_test;

/* Starts a test of the entity with this id. The aggregate may be written with aggregate.h or with
 * rules.h. */
struct troupe_test *troupe_test_aggregate(const struct troupe_aggregate *aggregate, const char *id);
/* Starts a test of a whole application: its aggregates, process managers, views and routes. */
struct troupe_test *troupe_test_application(const struct troupe_application *application);
/* Selects the entity that the following steps apply to. */
void troupe_test_entity(struct troupe_test *test, const char *type, const char *id);
/* Runs the final checks and frees the test. A test is not complete without this call. */
void troupe_test_free(struct troupe_test *test);
/* Installs a failure handler, for use with a test framework. `fail` is called instead of printing
 * the failure, and must not return. The failed test can no longer be used or freed. */
void troupe_test_on_failure(void (*fail)(const char *file, int line, const char *text));

/* Turns JSON into a C string without the need for backslashes: TROUPE_QUOTE({"sku": "tea"}). */
#define TROUPE_QUOTE(...)            #__VA_ARGS__
/* Builds a protobuf message from JSON, for cases where TROUPE_MESSAGE is clumsy:
 * TROUPE_JSON(t, shop__pay, {"amount": 5}). */
#define TROUPE_JSON(test, name, ...) troupe_test_json(test, &name##__descriptor, #__VA_ARGS__)
const ProtobufCMessage *troupe_test_json(
	struct troupe_test *test, const ProtobufCMessageDescriptor *descriptor, const char *json);

/* ---- aggregates ---- */
/* Adds an event to the entity's history. Views include the event. Process managers treat it as
 * already handled, and do not react to it. */
void troupe_given(struct troupe_test *test, const ProtobufCMessage *event);
/* Like troupe_given, for an event stored in an older version. The upcasters run on it. */
void troupe_given_version(struct troupe_test *test, const char *name, uint32_t version,
	const ProtobufCMessage *event);
/* Restores the entity from this snapshot, which represents its first `seq` events. */
void troupe_given_state(struct troupe_test *test, uint64_t seq, const ProtobufCMessage *snapshot);
/* Set the time, the random number and the command id that all later commands get. By default the
 * time and the random number are 1, and the ids are "c-1", "c-2" and so on. */
void troupe_given_time(struct troupe_test *test, uint64_t time_ms);
void troupe_given_random(struct troupe_test *test, uint64_t random);
void troupe_given_command_id(struct troupe_test *test, const void *id, size_t size);

/* Sends the entity a command, whose events are then applied, or a query. As in a node, an entity
 * without events does not respond to queries. */
void troupe_when(struct troupe_test *test, const ProtobufCMessage *message);
/* Like troupe_when, with the name of the command or query. Use it if several of them take the same
 * message type. */
void troupe_when_named(struct troupe_test *test, const char *name, const ProtobufCMessage *message);
/* Appends an event to the entity's history, in the older schema version `version`. troupe_then then
 * checks the event as the upcasters have converted it. */
void troupe_when_version(struct troupe_test *test, const char *name, uint32_t version,
	const ProtobufCMessage *event);
/* Rebuild the entity's state, which later steps then use: troupe_when_replayed replays its events,
 * and troupe_when_restored restores it from a snapshot. */
void troupe_when_replayed(struct troupe_test *test);
void troupe_when_restored(struct troupe_test *test);

/* Asserts that the last `when` step was not refused, and gave the entity exactly these events. Pass
 * NULL to assert that there were no events. */
#define troupe_then(test, ...) \
	troupe_then_events(test, (const ProtobufCMessage *const[]){__VA_ARGS__, NULL})
void troupe_then_events(struct troupe_test *test, const ProtobufCMessage *const *events);
/* Asserts that the last `when` step was not refused, and gave the entity event_count events of any
 * kind. */
void troupe_then_accepted(struct troupe_test *test, size_t event_count);
void troupe_then_refused(struct troupe_test *test, const char *text);
/* Asserts that troupe_delete deleted the selected entity. Any further call to it fails the test. */
void troupe_then_deleted(struct troupe_test *test);
void troupe_then_reply(struct troupe_test *test, const ProtobufCMessage *reply);
/* Asserts that the entity's state, or the snapshot that `save` makes of it, equals `state`. */
void troupe_then_state(struct troupe_test *test, const ProtobufCMessage *state);
/* Asserts the tags of the entity's newest event. `tags` lists them in order, separated by
 * spaces. */
void troupe_then_tags(struct troupe_test *test, const char *tags);
/* Asserts that evolve returns false for this event, or that restore returns false for this
 * snapshot. The entity is left unchanged. */
void troupe_then_contradicts(struct troupe_test *test, const ProtobufCMessage *message);

/* Return the results of the last `when` step, for custom assertions: the reason for its refusal,
 * its reply, or the event at `index`. Each returns NULL if there is no such result. */
const char *troupe_test_refusal(struct troupe_test *test);
const ProtobufCMessage *troupe_test_reply(struct troupe_test *test);
const ProtobufCMessage *troupe_test_event(struct troupe_test *test, size_t index);
/* Returns how many bytes the entity's state has allocated with troupe_alloc. */
size_t troupe_test_memory(struct troupe_test *test);

/* ---- transactions: commands that all take effect, or none ----
 * If the test program is linked with a module's table `troupe_never_alone`, the kit rejects those
 * commands when they are sent alone, except by troupe_when in a test of a single aggregate. */

/* Sends 2 to 8 commands together. Afterwards the `then` steps see the events and the reply of the
 * selected entity's part. If a part refuses, there are no events, and all entities show its
 * refusal. */
void troupe_when_together(struct troupe_test *test, const struct troupe_part *parts, size_t count);
/* Asserts that the part with this index refused the last troupe_when_together. */
void troupe_then_part_refused(struct troupe_test *test, size_t index, const char *text);

/* ---- timers and effects ----
 * Timers and effects belong to the selected entity, and stay pending until a step fires or ends
 * them. in_ms counts from the test's current time. A NULL message has default values. */

/* Gives the entity a pending timer, as if an earlier command had set it. */
void troupe_given_timer(struct troupe_test *test, const char *name, uint64_t in_ms,
	const char *command, const ProtobufCMessage *message);
/* Advances the test's time by `ms`, and fires the timers of all entities that become due, earliest
 * first. Each timer's command sees the due time as its time. Timers that these commands set fire
 * too, up to 100,000. (troupe_given_time fires no timers.) Afterwards the `then` steps of an entity
 * see the events of all its timers and the reply of the last one. They see a refusal only if none
 * of the timers produced an event. */
void troupe_when_time_passes(struct troupe_test *test, uint64_t ms);
/* Asserts that this timer is pending, whichever step set it. For an overdue timer in_ms is 0. */
void troupe_then_timer(struct troupe_test *test, const char *name, uint64_t in_ms,
	const char *command, const ProtobufCMessage *message);
/* Asserts that the entity has no timer with this name or, if name is NULL, no timer at all. */
void troupe_then_no_timer(struct troupe_test *test, const char *name);

/* Asserts the request of the oldest pending effect, which stays pending. A NULL method means POST.
 * A JSON body is compared by value, and a NULL body matches any body. */
void troupe_then_effect(
	struct troupe_test *test, const char *method, const char *url, const char *body);
void troupe_then_no_effects(struct troupe_test *test);
/* Returns the pending effect at `index` (0 is the oldest) for custom assertions, or NULL if there
 * are not that many. The node's defaults are filled in. A body that was given as `json` appears in
 * `body`, NUL-terminated. */
const struct troupe_effect *troupe_test_effect(struct troupe_test *test, size_t index);

/* The result of an effect's final attempt. The effect succeeds if `status` is in its `done` list,
 * and is otherwise parked (moved to the dead letters). */
struct troupe_effect_end {
	uint32_t status;  /* the HTTP status; 0 if there was no response */
	const char *body; /* the response body, or NULL */
	/* Error text of a parked effect; NULL means a description of the status. */
	const char *error;
	uint32_t tries; /* number of attempts made; 0 means 1 */
};
/* Ends the oldest pending effect with this result, and sends the entity the effect's command, if it
 * names one. If `end` is NULL, the effect succeeds with its first success status. The idempotency
 * keys of a test's effects are "k-1", "k-2" and so on. */
void troupe_when_effect_ends(struct troupe_test *test, const struct troupe_effect_end *end);

/* ---- process managers ----
 * Process managers see the events of every `when` step, in order. The commands that they send with
 * the troupe_order functions stay pending until a step completes or delivers them. */

/* Appends an event to the history of the entity under test, without running a command. */
void troupe_when_event(struct troupe_test *test, const ProtobufCMessage *event);
/* Asserts the target, name and message of the oldest pending command, which stays pending. */
void troupe_then_ordered(struct troupe_test *test, const char *type, const char *id,
	const char *command, const ProtobufCMessage *message);
/* Like troupe_then_ordered, for an effect requested with troupe_order_effect. method, url and body
 * are compared as in troupe_then_effect. */
void troupe_then_ordered_effect(struct troupe_test *test, const char *type, const char *id,
	const char *method, const char *url, const char *body);
/* Like troupe_then_ordered, for a transaction sent with troupe_order_together. */
void troupe_then_ordered_together(
	struct troupe_test *test, const struct troupe_part *parts, size_t count);
void troupe_then_no_orders(struct troupe_test *test);
/* Completes the oldest pending command with this outcome, without delivering it to its entity. The
 * kit fills in the outcome's tag. A NULL outcome means that the command was accepted. For
 * troupe_order_together, set `refused_part`, or `parts` if the process manager reads their
 * replies. */
void troupe_when_outcome(struct troupe_test *test, const struct troupe_outcome *outcome);
/* Delivers pending commands to the application's aggregates until none is left, up to 10,000. An
 * effect from troupe_order_effect becomes a pending effect of its target entity. */
void troupe_when_delivered(struct troupe_test *test);

/* ---- projections and read models ----
 * Views are built from all events so far; projections use SQLite under $TMPDIR. JSON is compared
 * by value, so whitespace and the order of object members do not matter. */

/* Runs a declared query of a view, and asserts its result. parameters is a JSON object or NULL.
 * answer is the expected array of rows or, for a read model, the expected output. */
void troupe_then_view(struct troupe_test *test, const char *view, const char *query,
	const char *parameters, const char *answer);
/* Like troupe_then_view, for an SQL SELECT that the projection does not declare. */
void troupe_then_rows(
	struct troupe_test *test, const char *view, const char *sql, const char *rows);

/* ---- routes ---- */
/* Adds a header to the next request. Only the route's `handle` function sees it: the kit does not
 * emulate what the node's HTTP server does for If-Match and Idempotency-Key. */
void troupe_given_header(struct troupe_test *test, const char *name, const char *value);
/* Sets the caller's name for later steps. troupe_http_caller returns it, and new events carry it in
 * their field `by`. NULL, the default, means no caller. Permissions are not checked. */
void troupe_given_caller(struct troupe_test *test, const char *name);
/* Sets the metadata of commands and new events from now on: a list such as TROUPE_METADATA("user",
 * "ann") of <troupe/metadata.h>, or NULL for none. Timers, effects and process managers pass it on,
 * as on a node. */
void troupe_given_metadata(struct troupe_test *test, const char *const *metadata);
/* Runs an HTTP request through the application's routes, aggregates and views. target is the path
 * with its query string, such as "/orders?limit=3". body is JSON or NULL. The uuid of the first
 * request is 00000000-0000-4000-8000-000000000001. */
void troupe_when_request(
	struct troupe_test *test, const char *method, const char *target, const char *body);
/* Asserts the status and body of the last response. A NULL body matches any body. For an event
 * stream, the body is what `show` sends for the events since the request, without ids. For
 * troupe_http_events it is [{"seq":, "event":, "data":}...]. */
void troupe_then_response(struct troupe_test *test, int status, const char *body);
void troupe_then_header(struct troupe_test *test, const char *name, const char *value);

/* ---- macros that record each step's file and line, for failure messages ---- */
void troupe_test_at(const char *file, int line);
#ifndef TROUPE_GIVEN_NO_PLACES
#define TROUPE_AT(call)                   (troupe_test_at(__FILE__, __LINE__), call)
#define troupe_test_aggregate(...)        TROUPE_AT(troupe_test_aggregate(__VA_ARGS__))
#define troupe_test_application(...)      TROUPE_AT(troupe_test_application(__VA_ARGS__))
#define troupe_test_entity(...)           TROUPE_AT(troupe_test_entity(__VA_ARGS__))
#define troupe_test_free(...)             TROUPE_AT(troupe_test_free(__VA_ARGS__))
#define troupe_test_json(...)             TROUPE_AT(troupe_test_json(__VA_ARGS__))
#define troupe_given(...)                 TROUPE_AT(troupe_given(__VA_ARGS__))
#define troupe_given_version(...)         TROUPE_AT(troupe_given_version(__VA_ARGS__))
#define troupe_given_state(...)           TROUPE_AT(troupe_given_state(__VA_ARGS__))
#define troupe_when(...)                  TROUPE_AT(troupe_when(__VA_ARGS__))
#define troupe_when_named(...)            TROUPE_AT(troupe_when_named(__VA_ARGS__))
#define troupe_when_version(...)          TROUPE_AT(troupe_when_version(__VA_ARGS__))
#define troupe_when_replayed(...)         TROUPE_AT(troupe_when_replayed(__VA_ARGS__))
#define troupe_when_restored(...)         TROUPE_AT(troupe_when_restored(__VA_ARGS__))
#define troupe_then_events(...)           TROUPE_AT(troupe_then_events(__VA_ARGS__))
#define troupe_then_accepted(...)         TROUPE_AT(troupe_then_accepted(__VA_ARGS__))
#define troupe_then_refused(...)          TROUPE_AT(troupe_then_refused(__VA_ARGS__))
#define troupe_then_reply(...)            TROUPE_AT(troupe_then_reply(__VA_ARGS__))
#define troupe_then_state(...)            TROUPE_AT(troupe_then_state(__VA_ARGS__))
#define troupe_then_tags(...)             TROUPE_AT(troupe_then_tags(__VA_ARGS__))
#define troupe_then_contradicts(...)      TROUPE_AT(troupe_then_contradicts(__VA_ARGS__))
#define troupe_test_refusal(...)          TROUPE_AT(troupe_test_refusal(__VA_ARGS__))
#define troupe_test_event(...)            TROUPE_AT(troupe_test_event(__VA_ARGS__))
#define troupe_test_memory(...)           TROUPE_AT(troupe_test_memory(__VA_ARGS__))
#define troupe_when_together(...)         TROUPE_AT(troupe_when_together(__VA_ARGS__))
#define troupe_then_part_refused(...)     TROUPE_AT(troupe_then_part_refused(__VA_ARGS__))
#define troupe_then_ordered_together(...) TROUPE_AT(troupe_then_ordered_together(__VA_ARGS__))
#define troupe_given_timer(...)           TROUPE_AT(troupe_given_timer(__VA_ARGS__))
#define troupe_when_time_passes(...)      TROUPE_AT(troupe_when_time_passes(__VA_ARGS__))
#define troupe_then_timer(...)            TROUPE_AT(troupe_then_timer(__VA_ARGS__))
#define troupe_then_no_timer(...)         TROUPE_AT(troupe_then_no_timer(__VA_ARGS__))
#define troupe_then_effect(...)           TROUPE_AT(troupe_then_effect(__VA_ARGS__))
#define troupe_then_no_effects(...)       TROUPE_AT(troupe_then_no_effects(__VA_ARGS__))
#define troupe_when_effect_ends(...)      TROUPE_AT(troupe_when_effect_ends(__VA_ARGS__))
#define troupe_test_effect(...)           TROUPE_AT(troupe_test_effect(__VA_ARGS__))
#define troupe_when_event(...)            TROUPE_AT(troupe_when_event(__VA_ARGS__))
#define troupe_then_ordered(...)          TROUPE_AT(troupe_then_ordered(__VA_ARGS__))
#define troupe_then_ordered_effect(...)   TROUPE_AT(troupe_then_ordered_effect(__VA_ARGS__))
#define troupe_then_no_orders(...)        TROUPE_AT(troupe_then_no_orders(__VA_ARGS__))
#define troupe_when_outcome(...)          TROUPE_AT(troupe_when_outcome(__VA_ARGS__))
#define troupe_when_delivered(...)        TROUPE_AT(troupe_when_delivered(__VA_ARGS__))
#define troupe_then_view(...)             TROUPE_AT(troupe_then_view(__VA_ARGS__))
#define troupe_then_rows(...)             TROUPE_AT(troupe_then_rows(__VA_ARGS__))
#define troupe_given_header(...)          TROUPE_AT(troupe_given_header(__VA_ARGS__))
#define troupe_given_metadata(...)        TROUPE_AT(troupe_given_metadata(__VA_ARGS__))
#define troupe_given_caller(...)          TROUPE_AT(troupe_given_caller(__VA_ARGS__))
#define troupe_when_request(...)          TROUPE_AT(troupe_when_request(__VA_ARGS__))
#define troupe_then_response(...)         TROUPE_AT(troupe_then_response(__VA_ARGS__))
#define troupe_then_header(...)           TROUPE_AT(troupe_then_header(__VA_ARGS__))
#endif

#ifdef __cplusplus
}
#endif

#endif
