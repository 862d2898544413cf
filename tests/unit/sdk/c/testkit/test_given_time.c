/* Timers and effects in the kit: what happens when time passes, and that wrong claims and plans fail.
 * Threads: one. */
#include "tests/fixtures/alarm/alarm.pb-c.h"
#include "tests/unit/sdk/c/testkit/fails.h"

#define SET(...)      TROUPE_MESSAGE(alarm__set, __VA_ARGS__)
#define RING(...)     TROUPE_MESSAGE(alarm__ring, __VA_ARGS__)
#define RANG(n, time) TROUPE_MESSAGE(alarm__rang, .name = (n), .time_ms = (time))
#define CALL(...)     TROUPE_MESSAGE(alarm__call, __VA_ARGS__)
#define ANSWERED(...) TROUPE_MESSAGE(alarm__answered, __VA_ARGS__)
#define ENDS(...)     troupe_when_effect_ends(t, &(struct troupe_effect_end){__VA_ARGS__})
#define URL           "https://example.com/a"

static struct troupe_test *t;
static const char *planted = "";
static uint64_t ticks;
static char last_id[64];

static bool has(const char *fault)
{
	return strcmp(planted, fault) == 0;
}

/* ---- an aggregate that does as it is told ---- */
enum {
	ON_SET,
	ON_CLEAR,
	ON_RING,
	ON_CALL,
	ON_CALLED
};

static bool on_set(const Alarm__Set *set, struct troupe_out *out)
{
	const char *command = has("misspelt") ? "Rnig" : "Ring";
	const ProtobufCMessage *ring = has("other message")
					       ? SET(.mark = 1)
					       : RING(.name = set->name, .every_ms = set->every_ms);
	if (set->at_ms != 0) {
		troupe_timer_at(out, set->name, set->at_ms, command, ring);
	} else {
		troupe_timer_after(out, set->name, set->after_ms + (has("clock") ? ticks++ : 0),
			command, ring);
	}
	if (has("deletes")) {
		troupe_delete(out);
	}
	return !set->refuse || troupe_refuse(out, "not set");
}

static bool on_ring(const struct troupe_command *command, struct troupe_out *out)
{
	const Alarm__Ring *ring = (const void *)command->message;
	snprintf(last_id, sizeof(last_id), "%.*s", (int)command->command_id_size,
		(const char *)command->command_id);
	if (ring->every_ms != 0) {
		troupe_timer_after(out, ring->name, ring->every_ms, "Ring", &ring->base);
	}
	if (ring->refuse) {
		return troupe_refuse(out, "%s is silent", ring->name);
	}
	if (!has("no events")) {
		troupe_emit(out, RANG(ring->name, command->time_ms));
	}
	return true;
}

static void on_call(const Alarm__Call *call, struct troupe_out *out)
{
	if (call->body[0] != '\0') {
		TROUPE_EFFECT(out, .method = "PUT", .url = call->url, .body = call->body,
			.body_size = strlen(call->body), .done = (const uint32_t[]){404, 204, 0},
			.timeout_ms = has("clock") ? (uint32_t)++ticks : 0);
	} else {
		TROUPE_EFFECT(out, .url = call->url, .headers = (const char *[]){"X-A: b", NULL},
			.json = TROUPE_MESSAGE(alarm__relay, .to = "ann", .mark = call->mark),
			.tries = 4, .command = "Called",
			.message = TROUPE_MESSAGE(alarm__called, .mark = call->mark));
	}
}

static bool decide(const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const void *message = command->message;
	const Alarm__Called *called = message;
	(void)state;
	switch (command->index) {
	case ON_SET:
		return on_set(message, out);
	case ON_RING:
		return on_ring(command, out);
	case ON_CLEAR:
		troupe_timer_clear(out, ((const Alarm__Clear *)message)->name);
		break;
	case ON_CALL:
		on_call(message, out);
		break;
	default:
		troupe_emit(out,
			ANSWERED(.mark = called->mark, .ok = called->ok, .status = called->status,
				.body = called->body, .error = called->error,
				.tries = called->tries, .key = called->key));
	}
	return true;
}

static bool evolve(void *state, const struct troupe_event *event)
{
	(void)state, (void)event;
	return true;
}

static bool answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	(void)state, (void)query, (void)message;
	troupe_timer_clear(out, "a");
	return true;
}

static const struct troupe_command_type commands[] = {{"Set", &alarm__set__descriptor, NULL},
	{"Clear", &alarm__clear__descriptor, NULL}, {"Ring", &alarm__ring__descriptor, NULL},
	{"Call", &alarm__call__descriptor, NULL}, {"Called", &alarm__called__descriptor, NULL},
	{0}};
static const struct troupe_query_type queries[] = {
	{"Count", &alarm__count__descriptor, &alarm__counts__descriptor}, {0}};
static const struct troupe_event_type events[] = {{"Rang", 1, &alarm__rang__descriptor, NULL},
	{"Answered", 1, &alarm__answered__descriptor, NULL}, {0}};
/* So large that it is not checked at each step. */
static const struct troupe_aggregate bell = {.name = "bell",
	.state_size = 1 << 14,
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = decide,
	.evolve = evolve,
	.answer = answer};

/* ---- bell/log posts who rang for whom ---- */
static void react(const struct troupe_view_event *event, struct troupe_orders *orders)
{
	char body[64];
	if (strcmp(event->id, "log") == 0) {
		return;
	}
	snprintf(body, sizeof(body), "%s by %s%s", event->id, event->by,
		has("clock") && ticks++ > 0 ? "!" : "");
	troupe_order_effect(orders, 0, "bell", "log",
		&(struct troupe_effect){.url = has("address") ? "example.com" : URL,
			.body = body,
			.body_size = strlen(body),
			.command = has("misspelt") ? "Claled" : "Called"});
}

static const struct troupe_process posting = {
	"posting", (const char *const[]){"bell", NULL}, NULL, react, NULL};
static const struct troupe_application application = {.name = "bells",
	.aggregates = (const struct troupe_aggregate *[]){&bell, NULL},
	.processes = (const struct troupe_process *[]){&posting, NULL}};

/* ---- tests ---- */
static int begin(void **unused)
{
	(void)unused;
	t = troupe_test_application(&application);
	troupe_test_entity(t, "bell", "a");
	troupe_given_time(t, 1000);
	return 0;
}

static int end(void **unused)
{
	(void)unused;
	troupe_test_free(t);
	return 0;
}

static void fires_a_timer_once_and_not_early(void **unused)
{
	(void)unused;
	troupe_when(t, SET(.name = "x", .after_ms = TROUPE_DAYS(3)));
	troupe_when_time_passes(t, TROUPE_DAYS(3) - 1);
	troupe_then(t, NULL);
	troupe_then_timer(t, "x", 1, "Ring", RING(.name = "x"));
	troupe_given_command_id(t, "mine", 4);
	troupe_when_time_passes(t, 1);
	troupe_then(t, RANG("x", 1000 + TROUPE_DAYS(3)));
	assert_string_equal(last_id, "timer:0:1:0");
	troupe_then_no_timer(t, NULL);
	troupe_when_time_passes(t, TROUPE_DAYS(999));
	troupe_then(t, NULL);
}

static void fires_in_the_order_of_times_and_again_what_repeats(void **unused)
{
	(void)unused;
	troupe_when(t, SET(.name = "late", .at_ms = 1025));
	troupe_when(t, SET(.name = "each", .after_ms = 10, .every_ms = 10));
	troupe_when(t, SET(.name = "tie", .after_ms = 10));
	troupe_when(t, SET(.name = "past", .at_ms = 5));
	troupe_then_timer(t, "past", 0, "Ring", RING(.name = "past"));
	troupe_when_time_passes(t, 35);
	troupe_then(t, RANG("past", 1000), RANG("each", 1010), RANG("tie", 1010),
		RANG("each", 1020), RANG("late", 1025), RANG("each", 1030));
	troupe_then_timer(t, "each", 5, "Ring", RING(.name = "each", .every_ms = 10));
}

static void fires_none_that_was_replaced_cleared_or_refused(void **unused)
{
	(void)unused;
	troupe_given_timer(t, "x", 1, "Ring", NULL);
	troupe_given_timer(t, "y", 1, "Ring", NULL);
	troupe_when(t, SET(.name = "x", .after_ms = 7));
	troupe_when(t, TROUPE_MESSAGE(alarm__clear, .name = "y"));
	troupe_when(t, SET(.name = "z", .refuse = true));
	troupe_then_no_timer(t, "y");
	troupe_when_time_passes(t, 100);
	troupe_then(t, RANG("x", 1007));
}

static void keeps_for_each_entity_what_its_timers_did(void **unused)
{
	(void)unused;
	troupe_given_timer(t, "x", 3, "Ring", RING(.name = "x"));
	troupe_given_timer(t, "y", 4, "Ring", RING(.name = "y", .refuse = true));
	troupe_test_entity(t, "bell", "b");
	troupe_given_timer(t, "x", 1, "Ring", RING(.name = "x", .refuse = true, .every_ms = 1));
	troupe_when_time_passes(t, 9);
	troupe_then_refused(t, "x is silent");
	troupe_then_no_timer(t, NULL);
	troupe_test_entity(t, "bell", "a");
	troupe_then(t, RANG("x", 1003));
	troupe_test_entity(t, "bell", "new");
	troupe_then(t, NULL);
	troupe_when_time_passes(t, 0);
	troupe_test_entity(t, "bell", "b");
	troupe_then(t, NULL);
}

static void judges_claims_about_timers(void **unused)
{
	(void)unused;
	assert_fails(troupe_then_timer(t, "x", 0, "Ring", NULL), "found:    no timer");
	troupe_given_timer(t, "x", TROUPE_HOURS(26) + 5, "Ring", NULL);
	troupe_given_timer(t, "y", 1, "Ring", NULL);
	troupe_then_timer(t, "x", TROUPE_HOURS(26) + 5, "Ring", RING(.mark = 0));
	assert_fails(troupe_then_timer(t, "x", TROUPE_HOURS(26), "Ring", NULL),
		"found:    timer x in 1d 2h 5ms, Ring: alarm.Ring {");
	assert_fails(troupe_then_timer(t, "y", 1, "Clear", NULL), "the timer differs");
	assert_fails(troupe_then_timer(t, "y", 1, "Ring", RING(.mark = 1)), "the timer differs");
	assert_fails(troupe_then_timer(t, "z", 1, "Ring", NULL), "; timer y in 1ms");
	assert_fails(troupe_then_no_timer(t, "y"), "a timer is set");
	assert_fails(troupe_then_no_timer(t, NULL), "found:    timer x in");
	assert_fails(troupe_given_timer(t, "x", 1, "Rnig", NULL), "bell has no command \"Rnig\"");
	assert_fails(troupe_given_timer(t, "x", 1, NULL, NULL), "a timer needs a command");
	assert_fails(troupe_when_time_passes(t, UINT64_MAX), "beyond the year 9999");
}

static void finds_plans_that_a_node_would_not_store(void **unused)
{
	(void)unused;
	assert_fails(troupe_when(t, SET(.name = "a b")), "Set: the name of a timer must");
	assert_fails(troupe_when(t, CALL(.url = "ftp://a")), "Call: effect: url: expected http");
	assert_fails((planted = "misspelt", troupe_when(t, SET(.name = "x"))),
		"has no command \"Rnig\"");
	assert_fails((planted = "other message", troupe_when(t, SET(.name = "x"))),
		"the wrong message type for its command");
	assert_fails((planted = "clock", troupe_when(t, SET(.name = "x"))),
		"a different result the second time");
	assert_fails((planted = "clock", troupe_when(t, CALL(.url = URL, .body = "b"))),
		"a different result the second time");
	troupe_given(t, RANG("x", 0));
	assert_fails(troupe_when(t, TROUPE_MESSAGE(alarm__count)), "the query Count has a timer");
	troupe_when(t, SET(.name = "x", .every_ms = 1));
	assert_fails((planted = "no events", troupe_when_time_passes(t, TROUPE_SECONDS(160))),
		"still firing after 100000 of them, with 1m 1ms still to pass; the next belongs to "
		"bell/a: "
		"timer x");
}

static void judges_claims_about_effects(void **unused)
{
	(void)unused;
	troupe_then_no_effects(t);
	assert_fails(troupe_then_effect(t, "POST", URL, NULL), "found:    no effect");
	assert_fails(troupe_when_effect_ends(t, NULL), "no effect of bell/a is pending");
	troupe_when(t, CALL(.url = URL, .mark = 7));
	troupe_when(t, CALL(.url = URL "2", .body = "plain"));
	troupe_then_effect(t, NULL, URL, TROUPE_QUOTE({"mark" : 7, "url" : "", "to" : "ann"}));
	assert_fails(troupe_then_effect(t, "PUT", URL, NULL), "found:    POST " URL);
	assert_fails(troupe_then_effect(t, "POST", URL "2", NULL), "the effect differs");
	assert_fails(troupe_then_effect(t, "POST", URL, "{}"), "found:    {\"mark\":7,");
	assert_fails(troupe_then_no_effects(t), "an effect is pending");
	assert_fails(ENDS(.status = 200, .error = "e"), "200 counts as done");

	const struct troupe_effect *first = troupe_test_effect(t, 0),
				   *second = troupe_test_effect(t, 1);
	assert_string_equal(first->headers[0], "X-A: b");
	assert_string_equal(first->headers[1], "Content-Type: application/json");
	assert_null(first->headers[2]);
	assert_true(first->tries == 4 && first->timeout_ms == 15000 &&
		    first->within_ms == TROUPE_DAYS(1));
	assert_string_equal(first->command, "Called");
	assert_int_equal(TROUPE_AS(alarm__called, first->message)->mark, 7);
	assert_string_equal(second->body, "plain");
	assert_memory_equal(second->done, ((uint32_t[]){404, 204, 0}), 3 * sizeof(uint32_t));
	assert_null(troupe_test_effect(t, 2));

	troupe_when_effect_ends(t, NULL);
	troupe_then_effect(t, "PUT", URL "2", "plain");
	assert_fails(ENDS(.status = 204, .error = "e"), "204 counts as done");
	ENDS(.status = 200, .error = "is not among those that count");
	troupe_then(t, NULL);
	troupe_then_no_effects(t);
}

static void gives_an_effect_its_outcome(void **unused)
{
	static char body[20000];
	(void)unused;
	for (uint64_t mark = 1; mark <= 4; mark++) {
		troupe_when(t, CALL(.url = URL, .mark = mark));
	}
	troupe_when_effect_ends(t, NULL);
	troupe_then(t, ANSWERED(.mark = 1, .ok = true, .status = 200, .tries = 1, .key = "k-1"));
	ENDS(.status = 503, .body = "later", .tries = 4);
	troupe_then(t, ANSWERED(.mark = 2, .status = 503, .body = "later",
			       .error = "the answer has the status 503", .tries = 4, .key = "k-2"));
	ENDS(.error = "refused");
	troupe_then(t, ANSWERED(.mark = 3, .error = "refused", .tries = 1, .key = "k-3"));
	memset(body, 'x', sizeof(body) - 1);
	memcpy(body + 16383, "\xc3\xa4", 2);
	ENDS(.status = 201, .body = body);
	assert_int_equal(strlen(TROUPE_AS(alarm__answered, troupe_test_event(t, 0))->body), 16383);
}

static void sees_to_effects_that_are_ordered(void **unused)
{
	(void)unused;
	assert_fails(troupe_then_ordered_effect(t, "bell", "log", "POST", URL, NULL),
		"found:    no command");
	troupe_given_caller(t, "ann");
	troupe_given_timer(t, "x", 2, "Ring", NULL);
	troupe_given_caller(t, "bob");
	troupe_test_entity(t, "bell", "b");
	troupe_given_timer(t, "x", 1, "Ring", NULL);
	troupe_when_time_passes(t, 2);
	assert_fails(
		(planted = "clock", troupe_then_no_orders(t)), "posting sends different commands");
	assert_fails((planted = "address", troupe_when_delivered(t)),
		"invalid effect for bell/log: url: expected http");
	assert_fails((planted = "misspelt", troupe_when_delivered(t)),
		"bell/log: effect: bell has no command \"Claled\"");
	troupe_then_ordered_effect(t, "bell", "log", "POST", URL, "b by bob");
	assert_fails(troupe_then_ordered_effect(t, "bell", "a", "POST", URL, NULL),
		"found:    bell/log effect POST");
	assert_fails(
		troupe_then_ordered_effect(t, "bell", "log", "POST", URL, "b"), "the body differs");
	assert_fails(troupe_then_no_orders(t), "found:    bell/log effect POST " URL " b by bob");
	troupe_when_outcome(t, NULL);
	troupe_when_delivered(t);
	troupe_then_no_effects(t);
	troupe_test_entity(t, "bell", "log");
	troupe_then_effect(t, "POST", URL, "a by ann");
	troupe_when_effect_ends(t, NULL);
	troupe_then(t, ANSWERED(.ok = true, .status = 200, .tries = 1, .key = "k-1"));
}

static void ends_the_timers_of_a_deleted_entity(void **state)
{
	(void)state;
	troupe_when(t, SET(.name = "a", .after_ms = 10));
	planted = "deletes";
	troupe_when(t, SET(.name = "b", .after_ms = 10, .refuse = true));
	assert_fails(troupe_then_deleted(t), "is not deleted");
	troupe_when(t, SET(.name = "b", .after_ms = 10));
	troupe_then_deleted(t);
	troupe_then_no_timer(t, "a");
	troupe_then_no_timer(t, "b");
	assert_fails(troupe_when(t, SET(.name = "c", .after_ms = 10)), "is deleted");
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, end)
	const struct CMUnitTest tests[] = {
		CASE(fires_a_timer_once_and_not_early),
		CASE(fires_in_the_order_of_times_and_again_what_repeats),
		CASE(fires_none_that_was_replaced_cleared_or_refused),
		CASE(keeps_for_each_entity_what_its_timers_did),
		CASE(judges_claims_about_timers),
		CASE(finds_plans_that_a_node_would_not_store),
		CASE(judges_claims_about_effects),
		CASE(gives_an_effect_its_outcome),
		CASE(sees_to_effects_that_are_ordered),
		CASE(ends_the_timers_of_a_deleted_entity),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
