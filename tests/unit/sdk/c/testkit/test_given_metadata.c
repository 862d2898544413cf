/* The kit passes metadata on as a node does. Each command is accepted only from the user ann. */
/* Threads: one. */
#include <troupe/metadata.h>

#include "tests/fixtures/alarm/alarm.pb-c.h"
#include "tests/unit/sdk/c/testkit/fails.h"

#define SET  TROUPE_MESSAGE(alarm__set, .mark = 0)
#define RING TROUPE_MESSAGE(alarm__ring, .mark = 0)
#define RANG TROUPE_MESSAGE(alarm__rang, .mark = 0)

static struct troupe_test *t;

static bool is_ann(const char *metadata)
{
	char user[TROUPE_METADATA_SIZE];
	return troupe_metadata(metadata, "user", user) != NULL && strcmp(user, "ann") == 0;
}

static bool decide(const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	(void)state;
	if (!is_ann(command->metadata)) {
		return troupe_refuse(out, "not ann");
	}
	if (command->index == 0) {
		troupe_timer_after(out, "t", 5, "Ring", NULL);
	} else {
		troupe_emit(out, RANG);
	}
	return true;
}

static bool evolve(void *state, const struct troupe_event *event)
{
	(void)event;
	++*(int *)state;
	return true;
}

static void react(const struct troupe_view_event *event, struct troupe_orders *orders)
{
	if (is_ann(event->metadata) && strcmp(event->id, "a") == 0) {
		troupe_order(orders, 0, "bell", "b", "Set", SET);
	}
}

static void handle(const struct troupe_http_request *request, struct troupe_http *http)
{
	if (request->step == 0) {
		troupe_http_metadata(http, TROUPE_METADATA("user", request->path[0]));
		troupe_http_command(http, "bell", "c", "Ring", RING);
	} else {
		troupe_http_respond_text(http, request->answer.refused ? 403 : 200, NULL, "{}", 2);
	}
}

static const struct troupe_command_type commands[] = {
	{"Set", &alarm__set__descriptor, NULL}, {"Ring", &alarm__ring__descriptor, NULL}, {0}};
static const struct troupe_query_type queries[] = {{0}};
static const struct troupe_event_type events[] = {{"Rang", 1, &alarm__rang__descriptor, NULL}, {0}};
static const struct troupe_aggregate bell = {.name = "bell",
	.state_size = sizeof(int),
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = decide,
	.evolve = evolve};
static const struct troupe_process echo = {
	.name = "echo", .types = (const char *const[]){"bell", NULL}, .react = react};
static const struct troupe_route routes[] = {
	{.method = "POST", .path = "/ring/{user}", .handle = handle}, {0}};
static const struct troupe_application application = {.name = "bells",
	.aggregates = (const struct troupe_aggregate *const[]){&bell, NULL},
	.processes = (const struct troupe_process *const[]){&echo, NULL},
	.routes = routes};

static void timers_and_process_managers_pass_it_on(void **state)
{
	(void)state;
	troupe_when(t, RING);
	troupe_then_refused(t, "not ann");
	troupe_given_metadata(t, TROUPE_METADATA("user", "ann"));
	troupe_when(t, RING);
	troupe_given_metadata(t, NULL);
	troupe_when_delivered(t);
	troupe_test_entity(t, "bell", "b");
	troupe_when_time_passes(t, 5);
	troupe_then(t, RANG);
	troupe_when(t, RING);
	troupe_then_refused(t, "not ann");
}

static void a_route_replaces_it(void **state)
{
	(void)state;
	troupe_when_request(t, "POST", "/ring/ann", NULL);
	troupe_then_response(t, 200, NULL);
	troupe_given_metadata(t, TROUPE_METADATA("user", "ann"));
	troupe_when_request(t, "POST", "/ring/bob", NULL);
	troupe_then_response(t, 403, NULL);
}

static void what_a_node_would_reject_fails_the_test(void **state)
{
	(void)state;
	assert_fails(troupe_given_metadata(t, TROUPE_METADATA("a b", "c")), "key number 1");
}

static int begin(void **state)
{
	(void)state;
	t = troupe_test_application(&application);
	troupe_test_entity(t, "bell", "a");
	return 0;
}

static int end(void **state)
{
	(void)state;
	troupe_test_free(t);
	return 0;
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, end)
	const struct CMUnitTest tests[] = {
		CASE(timers_and_process_managers_pass_it_on),
		CASE(a_route_replaces_it),
		CASE(what_a_node_would_reject_fails_the_test),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
