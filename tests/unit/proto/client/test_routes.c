/* The client library with a node that forwards every call, and names the leader. */
#include <stdio.h>

#include "proto/client/requests.h"
#include "proto/field.h"
#include "tests/unit/proto/client/fake_node.h"

struct bed {
	struct server *given, *leader;
	struct troupe_client *client;
};

static void set_route(struct server *server, const char *url, uint64_t identity)
{
	uint8_t bytes[sizeof(server->route)];
	uint8_t *at = pr_number_put(pr_bytes_put(bytes, 1, rt_bytes_str(url)), 2, 16);
	server_set_route(
		server, rt_bytes_of(bytes, (size_t)(pr_number_put(at, 3, identity) - bytes)));
}

static struct bed bed_open(void)
{
	struct bed bed = {
		server_start(ECHO, 0, NULL), server_start(ECHO, TROUPE_UNAVAILABLE, NULL), NULL};
	set_route(bed.given, bed.leader->url, 7);
	set_route(bed.leader, bed.leader->url, 7);
	bed.client = client_open(bed.given->url);
	return bed;
}

static void bed_close(struct bed *bed)
{
	troupe_client_close(bed->client);
	server_stop(bed->given);
	server_stop(bed->leader);
}

/* Returns the number of attempts. */
static uint32_t call_ok(struct bed *bed, struct troupe_call call)
{
	struct troupe_answer answer;
	assert_int_equal(troupe_client_call(bed->client, &call, &answer), TROUPE_OK);
	uint32_t attempts = answer.attempts;
	troupe_answer_free(&answer);
	return attempts;
}

static void call_until_routed(struct bed *bed)
{
	for (unsigned before = server_messages(bed->leader);
		server_messages(bed->leader) == before;) {
		assert_int_equal(call_ok(bed, command("x", 1)), 1);
	}
}

static void a_stale_read_stays_with_the_given_node(void **state)
{
	(void)state;
	struct bed bed = bed_open();
	call_until_routed(&bed);
	struct troupe_call query = command("x", 1);
	query.kind = TROUPE_QUERY;
	call_ok(&bed, query);
	assert_int_equal(server_messages(bed.leader), 2);
	query.stale = true;
	call_ok(&bed, query);
	assert_int_equal(server_messages(bed.leader), 2);
	bed_close(&bed);
}

static void a_leader_that_does_not_serve_costs_one_attempt(void **state)
{
	(void)state;
	static const enum mode modes[] = {CODE, SILENT};
	for (size_t i = 0; i < 2; i++) {
		struct bed bed = bed_open();
		call_until_routed(&bed);
		server_set(bed.leader, modes[i]);
		server_set_route(bed.given, (struct rt_bytes){0});
		assert_int_equal(call_ok(&bed, command("x", 1)), 2);
		assert_int_equal(call_ok(&bed, command("x", 1)), 1);
		assert_int_equal(server_messages(bed.leader), 2);
		bed_close(&bed);
	}
}

static void a_call_does_not_overtake_its_entitys_earlier_call(void **state)
{
	(void)state;
	struct pr_route route = {0};
	struct pr_nodes *nodes = calloc(1, sizeof(*nodes));
	struct pr_routes *routes = calloc(1, sizeof(*routes));
	struct pr_pending first = {.hash = 5}, second = {.hash = 5}, third = {.hash = 5};
	struct pr_pending neighbour = {.hash = 5 + PR_ROUTES_BUCKETS};
	pr_routes_init(routes, nodes, "", "");
	pr_routes_choose(routes, &first);
	route.node = (struct pr_node){.nodes = nodes, .direct = true, .pipes = 1};
	routes->count = routes->shard_count = 1;
	routes->of_shard[0] = &route;
	pr_routes_choose(routes, &second);
	pr_routes_choose(routes, &neighbour);
	assert_null(second.route);
	assert_ptr_equal(neighbour.route, &route);
	pr_routes_end_attempt(&first);
	pr_routes_end_attempt(&second);
	pr_routes_choose(routes, &third);
	assert_ptr_equal(third.route, &route);
	free(routes);
	free(nodes);
}

static bool has_judged(struct troupe_client *client)
{
	pthread_mutex_lock(&client->lock);
	bool judged = client->routes.count > 0 && client->routes.all[0]->node.route_key != 0;
	pthread_mutex_unlock(&client->lock);
	return judged;
}

static void a_node_with_another_identity_gets_no_call(void **state)
{
	(void)state;
	struct bed bed = bed_open();
	set_route(bed.leader, bed.leader->url, 8);
	while (!has_judged(bed.client)) {
		call_ok(&bed, command("x", 1));
	}
	call_ok(&bed, command("x", 1));
	assert_int_equal(server_messages(bed.leader), 0);
	bed_close(&bed);
}

/* A name under .invalid never resolves, and the client must not even try. */
static void a_token_is_not_routed_to_another_machine_in_plaintext(void **state)
{
	(void)state;
	struct bed bed = bed_open();
	const struct troupe_credentials credentials = {
		.token = "troupe_000000000000000000000000000000000000000000000000", .ca = ""};
	troupe_client_close(bed.client);
	bed.client = troupe_client_open_with(
		&(struct troupe_client_options){.url = bed.given->url}, &credentials, NULL, 0);
	set_route(bed.given, "tcp://leader.invalid:7470", 7);
	for (int i = 0; i < 40; i++) {
		call_ok(&bed, command("x", 1));
	}
	pthread_mutex_lock(&bed.client->lock);
	assert_int_equal(bed.client->routes.count, 0);
	pthread_mutex_unlock(&bed.client->lock);
	set_route(bed.given, bed.leader->url, 7);
	call_until_routed(&bed);
	bed_close(&bed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_stale_read_stays_with_the_given_node),
		cmocka_unit_test(a_leader_that_does_not_serve_costs_one_attempt),
		cmocka_unit_test(a_call_does_not_overtake_its_entitys_earlier_call),
		cmocka_unit_test(a_node_with_another_identity_gets_no_call),
		cmocka_unit_test(a_token_is_not_routed_to_another_machine_in_plaintext),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
