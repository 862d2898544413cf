/* Calls that come before a node serves. */
/* Threads: one. */
#include "proto/troupe.pb-c.h"
#include "sharding/node/node_core.h"
#include "tests/support/test.h"

static void count_done(struct ac_call *call)
{
	++*(unsigned *)call->owner;
}

/* The answer to one call, which comes before or after the node has said that it waits. */
static uint32_t answer_of_a_shut_door(uint32_t kind, const char *name, bool comes_before)
{
	struct ac_registry *registry = ac_registry_new();
	struct sh_node *node = NULL;
	unsigned done = 0;
	struct ac_call call = {.in = {.kind = kind, .name = rt_bytes_str(name)},
		.done = count_done,
		.owner = &done};
	assert_err(sh_node_new(&(struct sh_node_options){.dir = "none"}, registry, &node, NULL),
		RT_OK);
	if (comes_before) {
		sh_node_submit(node, &call);
		assert_int_equal(done, 0);
	}
	sh_admission_set(node, SH_ADMISSION_CLOSED, "it waits to join");
	if (!comes_before) {
		sh_node_submit(node, &call);
	}
	assert_int_equal(done, 1);
	uint32_t code = call.out.code;
	ac_call_clear(&call);
	sh_node_close(node);
	ac_registry_free(registry);
	return code;
}

static void a_call_that_waited_is_answered_like_one_that_comes_later(void **state)
{
	(void)state;
	for (int before = 0; before < 2; before++) {
		assert_int_equal(
			answer_of_a_shut_door(TROUPE__KIND__KIND_CLUSTER, "presence", before),
			TROUPE__CODE__CODE_OK);
		assert_int_equal(answer_of_a_shut_door(TROUPE__KIND__KIND_STATUS, "", before),
			TROUPE__CODE__CODE_OK);
		assert_int_equal(
			answer_of_a_shut_door(TROUPE__KIND__KIND_CLUSTER, "status", before),
			TROUPE__CODE__CODE_UNAVAILABLE);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_call_that_waited_is_answered_like_one_that_comes_later),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
