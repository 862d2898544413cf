/* What the cluster records of the keys of its nodes. */
/* Threads: one. */
#include "sharding/cluster/cluster.h"
#include "tests/support/given.h"

#define TEXT(x)   ((char *)(uintptr_t)(x))
#define DIGITS(x) x x x x x x x x "00000000000000000000000000000000000000000000000000000000"

static struct troupe_test *t;

static void join(const char *key, const char *identity)
{
	Troupe__Cluster__Join command = TROUPE__CLUSTER__JOIN__INIT;
	command.key = TEXT(key);
	command.identity = TEXT(identity);
	troupe_when(t, &command.base);
}

static void announce(uint64_t node, const char *identity, const char *authority)
{
	Troupe__Cluster__Announce command = TROUPE__CLUSTER__ANNOUNCE__INIT;
	command.node = node;
	command.identity = TEXT(identity);
	command.authority = TEXT(authority);
	troupe_when(t, &command.base);
}

static void leave(uint64_t node)
{
	Troupe__Cluster__Drain drain = TROUPE__CLUSTER__DRAIN__INIT;
	Troupe__Cluster__Leave command = TROUPE__CLUSTER__LEAVE__INIT;
	command.node = drain.node = node;
	troupe_when(t, &drain.base);
	troupe_when(t, &command.base);
	troupe_then_accepted(t, 1);
}

/* Node 1 has no identity, node 2 has one. */
static int given_two(void **state)
{
	(void)state;
	Troupe__Cluster__Found command = TROUPE__CLUSTER__FOUND__INIT;
	Troupe__Cluster__Member founder = TROUPE__CLUSTER__MEMBER__INIT;
	founder.key = TEXT("key1");
	command.cluster = TEXT("0123456789abcdef0123456789abcdef");
	command.shard_count = 4;
	command.founder = &founder;
	t = troupe_test_aggregate(&sh_cluster_aggregate, "cluster");
	troupe_when(t, &command.base);
	join("key2", DIGITS("b"));
	troupe_then_accepted(t, 1);
	return 0;
}

static int done(void **state)
{
	(void)state;
	troupe_test_free(t);
	return 0;
}

static void an_identity_is_recorded_once(void **state)
{
	(void)state;
	announce(1, "abc", "");
	troupe_then_refused(t, "identity must be 64 hexadecimal digits");
	announce(1, DIGITS("b"), "");
	troupe_then_refused(t, "the identity already belongs to node 2");
	announce(1, DIGITS("a"), "");
	troupe_then_accepted(t, 1);
	announce(1, "", "");
	troupe_then_accepted(t, 0);
	announce(1, DIGITS("a"), "");
	troupe_then_accepted(t, 0);
	announce(1, DIGITS("c"), "");
	troupe_then_refused(t, "node 1 already has another identity (TLS key)");
}

static void only_the_same_identity_joins_again_and_none_that_has_left(void **state)
{
	(void)state;
	join("key2", DIGITS("b"));
	troupe_then_accepted(t, 0);
	join("key2", DIGITS("c"));
	troupe_then_refused(t, "node 2 already has another identity (TLS key)");
	join("key2", "");
	troupe_then_refused(t, "node 2 already has another identity (TLS key)");
	leave(2);
	join("key3", DIGITS("b"));
	troupe_then_refused(t, "the identity already belongs to node 2");
}

static void one_node_is_to_make_the_authority(void **state)
{
	(void)state;
	announce(2, "", SH_CLUSTER_CLAIMED);
	troupe_then_accepted(t, 1);
	announce(1, "", SH_CLUSTER_CLAIMED);
	troupe_then_refused(t, "node 2 has the cluster's CA already, or is creating it");
	announce(2, "", "sha256:1");
	troupe_then_refused(t, "authority must be sha256: and 64 hexadecimal digits");
	announce(2, "", "sha256:" DIGITS("f"));
	troupe_then_accepted(t, 1);
	announce(1, "", SH_CLUSTER_CLAIMED);
	troupe_then_refused(t, "node 2 has the cluster's CA already, or is creating it");
	leave(2);
	announce(1, "", SH_CLUSTER_CLAIMED);
	troupe_then_accepted(t, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(an_identity_is_recorded_once, given_two, done),
		cmocka_unit_test_setup_teardown(
			only_the_same_identity_joins_again_and_none_that_has_left, given_two, done),
		cmocka_unit_test_setup_teardown(one_node_is_to_make_the_authority, given_two, done),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
