/* Answers to a node that asks to join: some of them mean that it asks again. */
#include "sharding/cluster/cluster.h"
#include "sharding/node/join.h"
#include "tests/unit/proto/client/fake_node.h"

static rt_err join(const char *says, unsigned *out_messages)
{
	struct server *server = server_start(ONCE_CODE, TROUPE_REFUSED, NULL);
	struct sh_joining *joining = NULL;
	struct rt_errinfo info = {0};
	Troupe__Cluster__Joined *joined = NULL;
	server->says = says;
	const struct sh_joiner who = {.urls = server->url, .key = "k", .name = "n2"};
	assert_err(sh_joining_begin(&who, &joining, &info), RT_OK);
	rt_err err;
	while ((err = sh_joining_poll(joining, &joined, &info)) == RT_E_AGAIN) {
	}
	*out_messages = server_messages(server);
	sh_joining_end(joining);
	server_stop(server);
	return err;
}

/* The second answer is an echo of the question, which no cluster sends. */
static void a_cluster_that_is_being_founded_is_asked_again(void **state)
{
	unsigned messages;
	(void)state;
	assert_err(join(SH_CLUSTER_UNFOUNDED, &messages), RT_E_PROTO);
	assert_int_equal(messages, 2);
}

static void any_other_refusal_is_the_answer(void **state)
{
	unsigned messages;
	(void)state;
	assert_err(join("the cluster is full", &messages), RT_E_INVAL);
	assert_int_equal(messages, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_cluster_that_is_being_founded_is_asked_again),
		cmocka_unit_test(any_other_refusal_is_the_answer),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
