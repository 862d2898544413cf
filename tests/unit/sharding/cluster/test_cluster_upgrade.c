/* The rules of the feature gate in the aggregate "cluster". */
/* Threads: one. */
#include <stdio.h>

#include "actors/catalog/features.h"
#include "sharding/cluster/cluster.h"
#include "sharding/cluster/version.h"
#include "tests/support/given.h"

#define TEXT(x) ((char *)(uintptr_t)(x))
#define RAN_OLD \
	"ran 0.7.0 or older when it last reported: start it with 0.8.0 or later, or remove it"

static struct troupe_test *t;
static Troupe__Cluster__Build current, old = TROUPE__CLUSTER__BUILD__INIT;

static void found(Troupe__Cluster__Build *build)
{
	Troupe__Cluster__Found command = TROUPE__CLUSTER__FOUND__INIT;
	Troupe__Cluster__Member founder = TROUPE__CLUSTER__MEMBER__INIT;
	founder.key = TEXT("key1");
	founder.build = build;
	command.cluster = TEXT("0123456789abcdef0123456789abcdef");
	command.shard_count = 4;
	command.founder = &founder;
	troupe_when(t, &command.base);
}

static void join(const char *key, Troupe__Cluster__Build *build)
{
	Troupe__Cluster__Join command = TROUPE__CLUSTER__JOIN__INIT;
	command.key = TEXT(key);
	command.build = build;
	troupe_when(t, &command.base);
}

static void announce(uint64_t node, Troupe__Cluster__Build *build)
{
	Troupe__Cluster__Announce command = TROUPE__CLUSTER__ANNOUNCE__INIT;
	command.node = node;
	command.build = build;
	troupe_when(t, &command.base);
}

static void upgrade(uint32_t level)
{
	Troupe__Cluster__Upgrade command = TROUPE__CLUSTER__UPGRADE__INIT;
	command.feature_level = level;
	troupe_when(t, &command.base);
}

static void then_refused_as_old(const char *needed)
{
	char text[256];
	snprintf(text, sizeof(text),
		"the cluster uses features of Troupe %s, which version 0.7.0 or older lacks: "
		"install %s or later on the node",
		needed, needed);
	troupe_then_refused(t, text);
}

static void upgrade_in_vain(uint32_t level)
{
	char text[64];
	snprintf(text, sizeof(text), "feature_level must be 1 to %u, found %u", AC_FEATURE_LEVEL,
		level);
	upgrade(level);
	troupe_then_refused(t, text);
}

static void a_new_cluster_refuses_an_old_node_and_names_both_versions(void **state)
{
	(void)state;
	found(&current);
	troupe_then_accepted(t, 2);
	join("key2", NULL);
	then_refused_as_old(ac_features_first_version(AC_FEATURE_LEVEL));
	join("key2", &current);
	troupe_then_accepted(t, 1);
	upgrade(AC_FEATURE_LEVEL);
	troupe_then_accepted(t, 0);
}

static void an_old_member_holds_the_upgrade_back_until_it_is_removed(void **state)
{
	(void)state;
	Troupe__Cluster__SetAlive dead = TROUPE__CLUSTER__SET_ALIVE__INIT;
	Troupe__Cluster__Remove remove = TROUPE__CLUSTER__REMOVE__INIT;
	dead.node = remove.node = 2;
	found(NULL);
	troupe_then_accepted(t, 1);
	join("key2", NULL);
	troupe_then_accepted(t, 1);
	announce(1, &current);
	troupe_when(t, &dead.base);
	upgrade(1);
	troupe_then_refused(t, "node 2 " RAN_OLD);
	troupe_when(t, &remove.base);
	upgrade(1);
	troupe_then_accepted(t, 1);
	join("key3", NULL);
	then_refused_as_old("0.8.0");
}

static void a_member_that_has_gone_back_holds_it_back_again(void **state)
{
	(void)state;
	found(NULL);
	announce(1, &current);
	troupe_then_accepted(t, 1);
	announce(1, NULL);
	troupe_then_accepted(t, 0);
	announce(1, &old);
	troupe_then_accepted(t, 1);
	upgrade(1);
	troupe_then_refused(t, "node 1 " RAN_OLD);
}

static void a_level_that_this_build_lacks_and_a_malformed_version_are_refused(void **state)
{
	(void)state;
	found(&current);
	upgrade_in_vain(0);
	upgrade_in_vain(AC_FEATURE_LEVEL + 1);
	current.version = TEXT("1\"");
	announce(1, &current);
	troupe_then_refused(t, "version and commit must be at most 48 letters, digits and . + -");
}

static void features_are_off_until_the_level_rises_and_then_stay_on(void **state)
{
	(void)state;
	struct ac_registry *registry = ac_registry_new();
	for (enum ac_feature feature = 0; feature < AC_FEATURES; feature++) {
		assert_false(ac_feature_is_on(registry, feature));
	}
	ac_features_raise(registry, AC_FEATURE_LEVEL);
	ac_features_raise(registry, 0);
	for (enum ac_feature feature = 0; feature < AC_FEATURES; feature++) {
		assert_true(ac_feature_is_on(registry, feature));
	}
	for (uint32_t level = 1; level <= AC_FEATURE_LEVEL; level++) {
		assert_non_null(ac_features_first_version(level));
	}
	ac_registry_free(registry);
}

static int begin(void **state)
{
	(void)state;
	current = sh_version_build();
	t = troupe_test_aggregate(&sh_cluster_aggregate, "cluster");
	return 0;
}

static int end(void **state)
{
	(void)state;
	troupe_test_free(t);
	return 0;
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(a_new_cluster_refuses_an_old_node_and_names_both_versions),
		CASE(an_old_member_holds_the_upgrade_back_until_it_is_removed),
		CASE(a_member_that_has_gone_back_holds_it_back_again),
		CASE(a_level_that_this_build_lacks_and_a_malformed_version_are_refused),
		CASE(features_are_off_until_the_level_rises_and_then_stay_on),
	};
	return cmocka_run_group_tests_name("sharding/cluster_upgrade", tests, NULL, NULL);
}
