/* Which node a store belongs to. */
#include <stdio.h>
#include <stdlib.h>

#include "actors/catalog/features.h"
#include "persistence/files.h"
#include "runtime/base/version.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/node/node_core.h"
#include "sharding/recover/recover.h"
#include "sharding/region/self.h"
#include "sharding/repair/copies.h"
#include "sharding/replica/restart_mark.h"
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

/* Takes the steps of a start that write the row "self". */
static void open_node(struct sh_node *node)
{
	Troupe__Cluster__Joined *joined;
	struct rt_errinfo info = {0};
	node->refill = sh_refill_new(node);
	assert_err(sh_refill_set_aside(node, &joined, &info), RT_OK);
	node->store = open_store(node->options.dir, NULL);
	assert_err(sh_self_open(node->store, sh_refill_reason(node)[0] != '\0', &node->self, &info),
		RT_OK);
	assert_err(sh_refill_open(node, &info), RT_OK);
}

static void close_node(struct sh_node *node)
{
	ps_store_close(node->store);
	sh_refill_free(node->refill);
}

/* Releases before 0.18.0 accept only the version 1 of the row "self". */
static bool is_open_to_older_releases(struct ps_store *store)
{
	struct rt_bytes row = {0};
	assert_err(ps_store_meta_get(store, rt_bytes_str("self"), &row, NULL), RT_OK);
	const uint8_t version = row.data[0];
	rt_bytes_free(row);
	return version == 1;
}

static void assert_amnesia(struct ps_store *store)
{
	for (uint32_t group = 0; group < ps_store_log_count(store); group++) {
		uint8_t key[SH_KEY_BYTES];
		struct rt_bytes row = {0};
		struct sh_mark mark = {0};
		assert_err(ps_store_meta_get(store, sh_mark_key(group, key), &row, NULL), RT_OK);
		assert_err(sh_mark_decode(row, &mark), RT_OK);
		assert_int_equal(mark.vote_floor.term, SH_TERM_UNKNOWN);
		sh_mark_clear(&mark);
		rt_bytes_free(row);
	}
}

static void a_store_in_a_refill_has_no_vote_and_older_releases_refuse_it(void **state)
{
	(void)state;
	static struct sh_node node;
	static char dir[] = "/tmp/troupe-test-XXXXXX";
	assert_non_null(mkdtemp(dir));
	node.options.dir = dir;
	assert_err(ps_file_write(dir, SH_REFILLING, "", NULL), RT_OK);
	for (int start = 0; start < 2; start++) {
		open_node(&node);
		assert_false(is_open_to_older_releases(node.store));
		assert_amnesia(node.store);
		close_node(&node);
	}
	assert_err(ps_file_remove(dir, SH_REFILLING, NULL), RT_OK);
	open_node(&node);
	assert_true(is_open_to_older_releases(node.store));
	close_node(&node);
	remove_dir(dir);
}

/* The caller knows the node at another address, so it may belong to a cloned cluster. */
static void a_caller_that_remembers_more_writes_is_refused_but_stops_nothing(void **state)
{
	(void)state;
	static struct sh_node node;
	static char dir[] = "/tmp/troupe-test-XXXXXX";
	const struct sh_identity equal = {.node = 2, .stamp = "0,0,0,there"};
	const struct sh_identity ahead = {.node = 2, .stamp = "0,7,64,there"};
	struct rt_errinfo info = {0};
	assert_non_null(mkdtemp(dir));
	node.options.dir = dir;
	open_node(&node);
	assert_err(sh_copies_open(&node, 0, &info), RT_OK);
	assert_false(sh_copies_check(node.copies, &ahead, "here"));
	assert_true(sh_copies_check(node.copies, &equal, "here"));
	sh_copies_free(node.copies);
	close_node(&node);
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
		cmocka_unit_test(a_store_in_a_refill_has_no_vote_and_older_releases_refuse_it),
		cmocka_unit_test(a_caller_that_remembers_more_writes_is_refused_but_stops_nothing),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
