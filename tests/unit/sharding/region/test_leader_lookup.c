/* Which node a region takes for the leader of a group, when messages come out of order. The replica
 * is a real one that is no member; of the region there is only what leader_lookup.c looks at. */
#include <string.h>

#include "sharding/region/region_core.h"
#include "tests/support/replicabed.h"

#define SELF 2u
#define OLD  1u /* led term 9 */
#define NEW  7u /* leads term 10 */

static struct {
	struct replicabed *bed;
	struct sh_region region;
	struct sh_group group;
} the;

static int setup(void **state)
{
	(void)state;
	memset(&the, 0, sizeof(the));
	the.bed = replicabed_new(SELF, "");
	replicabed_open(the.bed);
	replicabed_start(the.bed);
	replicabed_sync(the.bed);
	the.region.options.node = SELF;
	the.group.region = &the.region;
	the.group.replica = the.bed->replica;
	sh_leader_hint(&the.group, NEW, 10);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	replicabed_free(the.bed);
	return 0;
}

static void a_table_corrects_a_late_append_of_the_old_leader(void **state)
{
	(void)state;
	sh_leader_set(&the.group, OLD, 9);
	sh_leader_hint(&the.group, NEW, 10);
	assert_int_equal(sh_leader_of(&the.group), NEW);
}

static void a_table_corrects_a_late_redirect_to_the_old_leader(void **state)
{
	(void)state;
	sh_leader_moved(&the.group, NEW, OLD, 9);
	sh_leader_hint(&the.group, NEW, 10);
	assert_int_equal(sh_leader_of(&the.group), NEW);
}

/* Other nodes are told this pair when their calls are redirected. */
static void the_old_leader_is_never_named_with_the_new_term(void **state)
{
	(void)state;
	sh_leader_set(&the.group, OLD, 9);
	assert_int_equal(sh_leader_term(&the.group), sh_leader_of(&the.group) == OLD ? 9 : 10);
}

static void an_old_table_is_ignored_after_the_connection_to_the_leader_broke(void **state)
{
	(void)state;
	sh_leader_moved(&the.group, NEW, 0, 0);
	sh_leader_hint(&the.group, OLD, 9);
	assert_int_equal(sh_leader_of(&the.group), 0);
}

static void a_node_that_knows_no_leader_does_not_pass_for_the_next_one(void **state)
{
	(void)state;
	sh_leader_redirected(&the.group, NEW, NEW, 11);
	sh_leader_hint(&the.group, OLD, 11);
	assert_int_equal(sh_leader_of(&the.group), OLD);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(a_node_that_knows_no_leader_does_not_pass_for_the_next_one),
		CASE(a_table_corrects_a_late_append_of_the_old_leader),
		CASE(a_table_corrects_a_late_redirect_to_the_old_leader),
		CASE(the_old_leader_is_never_named_with_the_new_term),
		CASE(an_old_table_is_ignored_after_the_connection_to_the_leader_broke),
	};
	return cmocka_run_group_tests_name("sharding/leader", tests, NULL, NULL);
}
