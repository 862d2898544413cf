/* A small application passes the kit; with any one fault planted, or one claim wrong, it does not.
 * Threads: one. What is to fail runs in a child. */
#include <stdlib.h>
#include <string.h>

#include "tests/support/given.h"
#include "tests/unit/actors/catalog/basket.pb-c.h"
#include "tests/unit/sdk/c/testkit/fails.h"

#define CHANGE(n)  TROUPE_MESSAGE(basket__change, .number = (n))
#define CHANGED(n) TROUPE_MESSAGE(basket__changed, .number = (n))
#define COUNT(n)   TROUPE_MESSAGE(basket__count, .count = (n))

static struct troupe_test *t;
static const char *planted = "";
static int64_t ticks;

static bool has(const char *fault)
{
	return strcmp(planted, fault) == 0;
}

/* ---- a sum, with memory of its own ---- */
struct sum {
	int64_t total, unsaved, *cell;
};

static void init(void *state, const char *id)
{
	(void)id;
	((struct sum *)state)->cell = troupe_alloc(sizeof(int64_t));
}

static void done(void *state)
{
	for (int i = has("leak"); i < 1 + has("double free"); i++) {
		troupe_free(((struct sum *)state)->cell);
	}
}

static bool decide(const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	struct sum *sum = (struct sum *)(uintptr_t)state;
	int64_t number = TROUPE_AS(basket__change, command->message)->number;
	sum->total += has("decide writes");
	*sum->cell += has("decide writes far");
	if (number < 0) {
		return troupe_refuse(out, "negative") || has("true refusal");
	}
	troupe_reply(out, has("other reply") ? CHANGE(1)
					     : COUNT(has("forgotten") ? sum->unsaved : sum->total));
	troupe_emit(out,
		has("other event") ? COUNT(1) : CHANGED(has("decide's clock") ? ticks++ : number));
	if (has("deletes")) {
		troupe_delete(out);
	}
	return true;
}

static bool evolve(void *state, const struct troupe_event *event)
{
	struct sum *sum = state;
	int64_t number = TROUPE_AS(basket__changed, event->message)->number;
	sum->total += number + (has("evolve's clock") && event->seq == 1 ? ticks++ : 0);
	sum->unsaved += number;
	return number >= 0;
}

static void save(const void *state, struct troupe_out *out)
{
	troupe_reply(out, COUNT(((const struct sum *)state)->total));
}

static bool restore(void *state, const ProtobufCMessage *snapshot)
{
	((struct sum *)state)->total = TROUPE_AS(basket__count, snapshot)->count + has("restore");
	return true;
}

static bool answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	(void)query, (void)message;
	*((const struct sum *)state)->cell += has("answer writes");
	save(state, out);
	return true;
}

static const struct troupe_command_type commands[] = {
	{"Change", &basket__change__descriptor, &basket__count__descriptor}, {0}};
static const struct troupe_query_type queries[] = {
	{"Total", &basket__nothing__descriptor, &basket__count__descriptor}, {0}};
static const struct troupe_event_type events[] = {
	{"Changed", 1, &basket__changed__descriptor, NULL}, {0}};
static const struct troupe_aggregate summing = {.name = "sum",
	.state_size = sizeof(struct sum),
	.commands = commands,
	.queries = queries,
	.events = events,
	.init = init,
	.done = done,
	.decide = decide,
	.evolve = evolve,
	.answer = answer,
	.snapshot = &basket__count__descriptor,
	.save = save,
	.restore = restore};

/* ---- a state that is a message ---- */
static bool list_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	((const Basket__State *)state)->items[0]->counts[0] += has("list's decide writes");
	return TROUPE_EMIT(
		out, basket__changed, .number = (int64_t)(command->time_ms + command->random));
}

static bool list_evolve(void *state, const struct troupe_event *event)
{
	static Basket__State shared = BASKET__STATE__INIT;
	Basket__State *now = state;
	Basket__Item *item = TROUPE_NEW(basket__item);
	TROUPE_APPEND(now, items, item);
	TROUPE_APPEND(now, items, has("alias") ? item : TROUPE_NEW(basket__item));
	TROUPE_APPEND(now->items[0], counts, (int64_t)event->seq);
	item->name = has("stack") ? __builtin_frame_address(0)
				  : (void *)(uintptr_t)(has("no UTF-8") ? "\xff" : "literal");
	now->inner = has("static") ? &shared : NULL;
	return true;
}

TROUPE_RULES(list, .name = "list", .state = &basket__state__descriptor,
	.commands = &basket__commands__descriptor, .events = &basket__event__descriptor,
	.decide = list_decide, .evolve = list_evolve);

/* ---- b gets what a gets, less 3; c hears what b had before, or 100 at a refusal ---- */
static void react(const struct troupe_view_event *event, struct troupe_orders *orders)
{
	int64_t number = TROUPE_AS(basket__changed, event->message)->number - 3;
	if (has("loop")) {
		troupe_order(orders, 0, "sum", "a", "Change", CHANGE(1));
	} else if (strcmp(event->id, "a") == 0) {
		troupe_order(orders, 1, "sum", "b", has("misspelt") ? "Chnage" : "Change",
			CHANGE(has("react's clock") ? ticks++ : number));
	}
}

static void outcome(const struct troupe_view_event *event, const struct troupe_outcome *result,
	struct troupe_orders *orders)
{
	(void)event;
	if (result->tag == 1 && !(has("outcome's clock") && ticks++ > 0)) {
		troupe_order(orders, 0, "sum", "c", "Change",
			CHANGE(result->refused ? 100
					       : TROUPE_AS(basket__count, result->reply)->count));
	}
}

static const char *const types[] = {"sum", NULL};
static const struct troupe_process passing = {"passing", types, NULL, react, outcome};

/* ---- views ---- */
static bool project(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	if (strcmp(event->manifest, TROUPE_DELETED) == 0) {
		return troupe_tx_delete(
			tx, 0, (const struct troupe_value[]){troupe_text(event->id)});
	}
	const struct troupe_value row[] = {troupe_text(event->id),
		has("column") ? troupe_text("x")
			      : troupe_integer(TROUPE_AS(basket__changed, event->message)->number)};
	return troupe_tx_put(tx, 0, row);
}

static const struct troupe_column columns[] = {
	{"id", TROUPE_TEXT, TROUPE_KEY}, {"total", TROUPE_INTEGER, TROUPE_ADD}, {0}};
static const struct troupe_table tables[] = {{"sums", columns, NULL}, {0}};
static const struct troupe_parameter by_id[] = {{"id", TROUPE_TEXT, NULL}, {0}};
static const struct troupe_view_query selects[] = {
	{"one", "SELECT * FROM sums WHERE id = $1", by_id}, {0}};
static const struct troupe_projection sums = {.name = "sums",
	.version = 1,
	.types = (const char *const[]){"sum", TROUPE_DELETED, NULL},
	.tables = tables,
	.queries = selects,
	.project = project};

static void *tally_open(void)
{
	return calloc(1, sizeof(int));
}

static bool tally_apply(void *state, const struct troupe_view_event *event)
{
	(void)event;
	++*(int *)state;
	return !has("model");
}

static enum troupe_model_answer tally_answer(const void *state, uint32_t query,
	const struct troupe_parameters *parameters, struct troupe_text *out)
{
	(void)query;
	troupe_text_printf(out, "%d",
		*(const int *)state * (int)troupe_parameter_integer(parameters, "times", 1));
	return TROUPE_MODEL_OK;
}

static const char *const tally_queries[] = {"events", NULL};
static const struct troupe_model tally = {
	"tally", types, tally_queries, tally_open, free, tally_apply, tally_answer};

/* ---- routes ---- */
static void post(const struct troupe_http_request *request, struct troupe_http *http)
{
	const char *user = troupe_http_request_header(http, "X-User");
	if (request->step == 0 || has("endless route")) {
		troupe_http_command(http, "sum", request->path[0], "Change", request->body);
	} else if (request->answer.refused) {
		troupe_http_fail(http, 422, "%s", request->answer.error);
	} else if (request->step == 1) {
		troupe_http_query(http, "sum", request->path[0], "Total", NULL);
	} else {
		if (troupe_http_caller(http) != NULL) {
			troupe_http_header(http, "X-By", troupe_http_caller(http));
		}
		troupe_http_header(http, "X-For", user != NULL ? user : request->uuid);
		troupe_http_respond(http, 201, request->answer.message);
	}
}

static void find(const struct troupe_http_request *request, struct troupe_http *http)
{
	if (request->step == 0) {
		troupe_http_forward(http, "sums", "one");
	} else {
		troupe_http_respond_row(http, &request->answer, "none");
	}
}

static void history(const struct troupe_http_request *request, struct troupe_http *http)
{
	troupe_http_events(http, "sum", request->path[0], 2, 1);
}

static void show(struct troupe_http *http, const struct troupe_view_event *event)
{
	assert_string_equal(event->by, "shop");
	troupe_http_event(http, event->id, COUNT((int64_t)event->seq));
}

static void news(const struct troupe_http_request *request, struct troupe_http *http)
{
	troupe_http_stream(http, &(struct troupe_http_feed){.id = request->path[0], .show = show});
}

static const struct troupe_http_field filters[] = {{"id", ""}, {0}};
static const struct troupe_route routes[] = {
	{"POST", "/sums/{id}", .body = &basket__change__descriptor, .handle = post},
	{"GET", "/sums", .parameters = filters, .handle = find},
	{"GET", "/sums/{id}/history", .handle = history},
	{"GET", "/sums/{id}/news", .handle = news}, {0}};

static const struct troupe_application application = {.name = "sums",
	.aggregates = (const struct troupe_aggregate *[]){&summing, &list.aggregate, NULL},
	.processes = (const struct troupe_process *[]){&passing, NULL},
	.projections = (const struct troupe_projection *[]){&sums, NULL},
	.models = (const struct troupe_model *[]){&tally, NULL},
	.routes = routes};

/* ---- tests ---- */
static void begin(void)
{
	t = troupe_test_application(&application);
	troupe_test_entity(t, "sum", "a");
	troupe_given(t, CHANGED(4));
	troupe_when(t, CHANGE(5));
}

/* It claims next to nothing: the kit has to find the fault by itself. */
static void run_with(const char *fault)
{
	planted = fault;
	begin();
	troupe_when(t, CHANGE(-1));
	troupe_when(t, TROUPE_MESSAGE(basket__nothing));
	troupe_when_delivered(t);
	troupe_when_request(t, "POST", "/sums/d", NULL);
	troupe_test_entity(t, "list", "l");
	troupe_given(t, CHANGED(0));
	troupe_when(t, CHANGE(0));
	troupe_then_view(t, "tally", "events", NULL, "5");
	troupe_when_request(t, "GET", "/sums?id=a", NULL);
	troupe_test_free(t);
}

static void finds_planted_faults(void **unused)
{
	(void)unused;
	run_with("");
	assert_fails(run_with("decide writes"), "decide of Change changes the state\n  expected");
	assert_fails(run_with("decide writes far"), "decide of Change changes the state");
	assert_fails(run_with("list's decide writes"), "decide of Change changes the state");
	assert_fails(run_with("answer writes"), "answer of Total changes the state");
	assert_fails(run_with("decide's clock"), "a different result the second time");
	assert_fails(run_with("evolve's clock"), "the same events give a different state");
	assert_fails(run_with("restore"), "from a snapshot differs from the state from the events");
	assert_fails(run_with("forgotten"), "a different result on the state from a snapshot");
	assert_fails(run_with("leak"), "sum leaks");
	assert_fails(run_with("double free"), "frees memory twice");
	assert_fails(run_with("true refusal"), "returns true after calling troupe_refuse");
	assert_fails(run_with("other reply"), "declared to reply basket.Count");
	assert_fails(run_with("other event"), "not an event of this aggregate");
	assert_fails(run_with("stack"), "points the field name");
	assert_fails(run_with("static"), "points the field inner");
	assert_fails(run_with("alias"), "applying this event to the state from a snapshot");
	assert_fails(run_with("no UTF-8"), "snapshot of list cannot be read");
	assert_fails(run_with("react's clock"), "passing sends different commands");
	assert_fails(run_with("outcome's clock"), "passing sends different commands");
	assert_fails(run_with("misspelt"), "\"Chnage\", which that aggregate does not have");
	assert_fails(run_with("loop"), "still sending after 10000 commands");
	assert_fails(run_with("column"), "projection sums: sum/a event 1 (Changed)");
	assert_fails(run_with("model"), "apply returns false");
	assert_fails(run_with("endless route"), "has not responded");
}

static void judges_claims_about_aggregates(void **unused)
{
	(void)unused;
	begin();
	troupe_then(t, CHANGED(5));
	troupe_then_reply(t, COUNT(4));
	troupe_then_contradicts(t, CHANGED(-1));
	troupe_then_state(t, COUNT(9));
	assert_fails(
		troupe_then(t, CHANGED(6)), "found:    basket.Changed {\"how\":0,\"number\":5}");
	assert_fails(troupe_then(t, CHANGED(5), CHANGED(5)), "the result differs");
	assert_fails(troupe_then(t, NULL), "expected: no events");
	assert_fails(troupe_then_accepted(t, 2), "expected: 2 events");
	assert_fails(troupe_then_refused(t, ""), "the result differs");
	assert_fails(troupe_then_reply(t, COUNT(5)), "the reply differs");
	assert_fails(troupe_then_state(t, COUNT(5)), "the state differs");
	assert_fails(troupe_then_tags(t, "x"), "the tags differ");
	assert_fails(troupe_then_contradicts(t, CHANGED(1)), "evolve accepts");
	assert_fails(troupe_then_contradicts(t, COUNT(1)), "restore accepts");
	assert_fails(troupe_given(t, CHANGED(-1)), "evolve returns false");
	assert_fails(troupe_given_version(t, "Changed", 2, CHANGED(1)), "has version 2");
	assert_fails(troupe_when(t, COUNT(1)), "0 commands and queries that take basket.Count");
	assert_fails(TROUPE_JSON(t, basket__count, {"cuont" : 1}), "field cuont");
	troupe_when(t, CHANGE(-1));
	troupe_then_refused(t, "negative");
	assert_fails(troupe_then_refused(t, "neg"), "found:    refused: negative");
	assert_fails(troupe_then(t, NULL), "found:    refused");
	assert_fails(troupe_then_accepted(t, 0), "found:    refused");
	troupe_test_entity(t, "list", "l");
	troupe_given(t, CHANGED(0));
	troupe_given_time(t, 30);
	troupe_given_random(t, 4);
	troupe_when(t, CHANGE(0));
	troupe_then(t, CHANGED(34));
	troupe_test_free(t);
}

static void judges_claims_about_process_managers_and_views(void **unused)
{
	(void)unused;
	begin();
	troupe_then_ordered(t, "sum", "b", "Change", CHANGE(2));
	assert_fails(troupe_then_ordered(t, "sum", "c", "Change", CHANGE(2)), "found:    sum/b");
	assert_fails(
		troupe_then_ordered(t, "sum", "b", "Change", CHANGE(1)), "process manager differs");
	assert_fails(troupe_then_no_orders(t), "process manager is pending");
	troupe_when_outcome(t, &(struct troupe_outcome){.reply = COUNT(7)});
	troupe_when_event(t, CHANGED(1));
	troupe_when_delivered(t);
	troupe_test_entity(t, "sum", "c");
	troupe_then(t, CHANGED(7), CHANGED(100));
	assert_fails(troupe_when_outcome(t, NULL), "is waiting for an outcome");
	troupe_then_view(t, "sums", "one", TROUPE_QUOTE({"id" : "c"}),
		TROUPE_QUOTE([ {"total" : 107, "id" : "c"} ]));
	troupe_then_view(t, "tally", "events", TROUPE_QUOTE({"times" : 2}), "10");
	assert_fails(troupe_then_view(t, "tally", "events", NULL, "10"), "found:    5");
	assert_fails(troupe_then_view(t, "sums", "one", NULL, "[]"), "needs the parameter id");
	assert_fails(
		troupe_then_rows(t, "sums", "SELECT count(*) AS n FROM sums", "[]"), "[{\"n\":2}]");
	troupe_test_free(t);
}

static void tells_a_projection_of_a_deletion(void **unused)
{
	(void)unused;
	planted = "";
	begin();
	troupe_test_entity(t, "sum", "gone");
	troupe_when(t, CHANGE(0));
	planted = "deletes";
	troupe_when(t, CHANGE(0));
	planted = "";
	troupe_then_rows(t, "sums", "SELECT id FROM sums", TROUPE_QUOTE([ {"id" : "a"} ]));
	troupe_test_free(t);
}

static void judges_claims_about_routes(void **unused)
{
	(void)unused;
	begin();
	troupe_given_header(t, "x-user", "ann");
	troupe_given_caller(t, "shop");
	troupe_when_request(t, "POST", "/sums/%61", TROUPE_QUOTE({"number" : 1}));
	troupe_then_response(t, 201, TROUPE_QUOTE({"count" : 10}));
	troupe_then_header(t, "x-for", "ann");
	troupe_then_header(t, "x-by", "shop");
	troupe_then(t, CHANGED(1));
	assert_fails(troupe_then_response(t, 200, NULL), "found:    201 {");
	assert_fails(troupe_then_response(t, 201, "{}"), "the body differs");
	assert_fails(troupe_then_header(t, "X-For", NULL), "found:    ann");
	assert_fails(troupe_when_request(t, "PUT", "/sums", NULL), "no route for PUT /sums");
	troupe_when_request(t, "POST", "/sums/a", TROUPE_QUOTE({"number" : -1}));
	troupe_then_response(t, 422, TROUPE_QUOTE({"error" : "negative"}));
	troupe_when_request(t, "POST", "/sums/a", TROUPE_QUOTE({"nmuber" : 1}));
	troupe_then_response(t, 400, NULL);
	troupe_when_request(t, "POST", "/sums/a%20b", NULL);
	troupe_then_response(t, 400, NULL);
	troupe_when_request(t, "GET", "/sums?&id=%61&", NULL);
	troupe_then_response(t, 200, TROUPE_QUOTE({"id" : "a", "total" : 10}));
	troupe_when_request(t, "GET", "/sums?id", NULL);
	troupe_then_response(t, 404, NULL);
	troupe_when_request(t, "GET", "/sums?id=a&di=a", NULL);
	troupe_then_response(t, 400, NULL);
	troupe_when_request(t, "GET", "/sums/a/history", NULL);
	troupe_then_response(t, 200,
		TROUPE_QUOTE(
			[ {"seq" : 2, "event" : "Changed", "data" : {"how" : 0, "number" : 5}} ]));
	troupe_when_request(t, "GET", "/sums/b/news", NULL);
	troupe_when_delivered(t);
	troupe_then_response(t, 200, "event: b\ndata: {\"count\":1}\n");
	troupe_test_free(t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(finds_planted_faults),
		cmocka_unit_test(judges_claims_about_aggregates),
		cmocka_unit_test(judges_claims_about_process_managers_and_views),
		cmocka_unit_test(tells_a_projection_of_a_deletion),
		cmocka_unit_test(judges_claims_about_routes),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
