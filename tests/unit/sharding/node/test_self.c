/* Which node a store belongs to. */
#include <stdio.h>
#include <stdlib.h>

#include "actors/contract/features.h"
#include "persistence/files.h"
#include "runtime/base/version.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/node/recover.h"
#include "sharding/node/self.h"
#include "tests/support/test.h"

static struct ps_store *open_store(const char *dir, const struct ps_meta_row *first)
{
	struct ps_store *store;
	const struct ps_store_options options = {
		.dir = dir, .create = true, .shard_count = 2, .first_row = first};
	assert_err(ps_store_open(&options, &store, NULL), RT_OK);
	return store;
}

static void remove_dir(const char *dir)
{
	char command[64];
	snprintf(command, sizeof(command), "rm -rf '%s'", dir);
	assert_int_equal(system(command), 0);
}

/* A node that joins may be killed right after its store was made. It must not found a cluster of
 * its own then, and answer clients of the other one. */
static void who_joins_is_never_taken_for_a_founder(void **state)
{
	(void)state;
	char dir[] = "/tmp/troupe-test-XXXXXX";
	assert_non_null(mkdtemp(dir));
	const struct sh_self joined = {
		.cluster = "0123456789abcdef0123456789abcdef", .key = "its key", .node = 9};
	uint8_t row[SH_SELF_BYTES];
	sh_self_encode(&joined, row);
	const struct ps_meta_row first = {rt_bytes_str("self"), rt_bytes_of(row, sizeof(row))};
	ps_store_close(open_store(dir, &first));
	for (uint64_t i = 1; i <= 2; i++) {
		struct ps_store *store = open_store(dir, NULL);
		struct sh_self self;
		assert_err(sh_self_open(store, false, &self, NULL), RT_OK);
		assert_int_equal(self.node, 9);
		assert_false(self.founder);
		assert_string_equal(self.cluster, joined.cluster);
		assert_string_equal(self.key, joined.key);
		assert_int_equal(self.incarnation, i);
		ps_store_close(store);
	}
	remove_dir(dir);
}

static void a_new_store_is_a_cluster_of_its_own(void **state)
{
	(void)state;
	char dir[] = "/tmp/troupe-test-XXXXXX";
	assert_non_null(mkdtemp(dir));
	struct ps_store *store = open_store(dir, NULL);
	struct sh_self self;
	assert_err(sh_self_open(store, false, &self, NULL), RT_OK);
	assert_int_equal(self.node, 1);
	assert_true(self.founder);
	assert_string_equal(self.cluster, ps_store_id(store));
	ps_store_close(store);
	remove_dir(dir);
}

/* A node that is killed while it joins may belong to the cluster already, and asks with the same
 * key. Once it has a store, the key is only there: if the store is lost, it is another node. */
static void who_joins_keeps_its_key_until_it_has_a_store(void **state)
{
	(void)state;
	char dir[] = "/tmp/troupe-test-XXXXXX";
	assert_non_null(mkdtemp(dir));
	char inner[64];
	char first[SH_ID_CHARS + 1];
	char second[SH_ID_CHARS + 1];
	snprintf(inner, sizeof(inner), "%s/n2/data", dir);
	assert_err(sh_self_join_key(inner, first, NULL), RT_OK);
	assert_int_equal(strlen(first), SH_ID_CHARS);
	assert_err(sh_self_join_key(inner, second, NULL), RT_OK);
	assert_string_equal(second, first);
	assert_err(sh_self_joined(inner, NULL), RT_OK);
	assert_err(sh_self_joined(inner, NULL), RT_OK);
	assert_err(sh_self_join_key(inner, second, NULL), RT_OK);
	assert_string_not_equal(second, first);
	remove_dir(dir);
}

static void a_damaged_key_is_replaced(void **state)
{
	(void)state;
	char dir[] = "/tmp/troupe-test-XXXXXX";
	assert_non_null(mkdtemp(dir));
	char key[SH_ID_CHARS + 1];
	char again[SH_ID_CHARS + 1];
	assert_err(ps_file_write(dir, "joining", "0123 half", NULL), RT_OK);
	assert_err(sh_self_join_key(dir, key, NULL), RT_OK);
	assert_int_equal(strspn(key, "0123456789abcdef"), SH_ID_CHARS);
	assert_err(sh_self_join_key(dir, again, NULL), RT_OK);
	assert_string_equal(again, key);
	remove_dir(dir);
}

static void a_store_with_features_of_a_later_version_is_refused(void **state)
{
	(void)state;
	char dir[] = "/tmp/troupe-test-XXXXXX", version[] = "99.0.0";
	assert_non_null(mkdtemp(dir));
	Troupe__Cluster__ClusterState cluster = TROUPE__CLUSTER__CLUSTER_STATE__INIT;
	Troupe__Cluster__ClusterTable table = TROUPE__CLUSTER__CLUSTER_TABLE__INIT;
	cluster.feature_level = AC_FEATURE_LEVEL + 1;
	cluster.needed_version = version;
	table.state = &cluster;
	uint8_t row[64];
	const struct ps_meta_row first = {rt_bytes_str("table"),
		rt_bytes_of(row, troupe__cluster__cluster_table__pack(&table, row))};
	struct ps_store *store = open_store(dir, &first);
	struct rt_errinfo info = {0};
	struct sh_recovered recovered;
	uint32_t level;
	assert_err(sh_self_feature_level(store, &level, &info), RT_E_VERSION);
	assert_non_null(strstr(info.text, version));
	assert_non_null(strstr(info.text, rt_version()));
	assert_err(sh_recover(store, true, &recovered, &info), RT_E_VERSION);
	free(recovered.missing);
	ps_store_close(store);
	remove_dir(dir);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_joins_is_never_taken_for_a_founder),
		cmocka_unit_test(a_new_store_is_a_cluster_of_its_own),
		cmocka_unit_test(who_joins_keeps_its_key_until_it_has_a_store),
		cmocka_unit_test(a_damaged_key_is_replaced),
		cmocka_unit_test(a_store_with_features_of_a_later_version_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
