/* Limits of control groups, from files like those of the kernel. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "runtime/base/budget.h"
#include "runtime/base/cores.h"
#include "runtime/base/memory.h"
#include "tests/support/test.h"

struct tree {
	char dir[64], groups[96];
};

static void put(const struct tree *tree, const char *path, const char *text)
{
	char name[256];
	snprintf(name, sizeof(name), "%s/%s", tree->dir, path);
	for (char *slash = name + strlen(tree->dir) + 1; (slash = strchr(slash, '/')) != NULL;
		slash++) {
		*slash = '\0';
		(void)mkdir(name, 0700);
		*slash = '/';
	}
	FILE *out = fopen(name, "w");
	assert_non_null(out);
	fputs(text, out);
	fclose(out);
}

static struct tree make(const char *groups)
{
	struct tree tree = {.dir = "/tmp/troupe-memory-XXXXXX"};
	assert_non_null(mkdtemp(tree.dir));
	put(&tree, "groups", groups);
	snprintf(tree.groups, sizeof(tree.groups), "%s/groups", tree.dir);
	return tree;
}

static uint64_t limit_by(struct tree *tree, uint64_t (*of_groups)(const char *, const char *))
{
	char command[128];
	uint64_t found = of_groups(tree->groups, tree->dir);
	snprintf(command, sizeof(command), "rm -r %s", tree->dir);
	assert_int_equal(system(command), 0); // NOLINT(cert-env33-c)
	return found;
}

static uint64_t limit(struct tree *tree)
{
	return limit_by(tree, rt_memory_of_cgroups);
}

static void the_least_of_a_group_and_those_above_it(void **state)
{
	(void)state;
	struct tree tree = make("0::/a/b/c\n");
	put(&tree, "a/b/c/memory.max", "max\n");
	put(&tree, "a/b/memory.max", "536870912\n");
	put(&tree, "a/memory.max", "1073741824\n");
	assert_int_equal(limit(&tree), 536870912);
}

static void memory_high_is_a_limit_too(void **state)
{
	(void)state;
	struct tree tree = make("0::/a\n");
	put(&tree, "a/memory.max", "max\n");
	put(&tree, "a/memory.high", "536870912\n");
	assert_int_equal(limit(&tree), 536870912);
}

static void version_1_beside_others(void **state)
{
	(void)state;
	struct tree tree = make("8:pids:/\n4:memory:/a\n0::/\n");
	put(&tree, "memory/a/memory.limit_in_bytes", "268435456\n");
	put(&tree, "memory/memory.limit_in_bytes", "9223372036854771712\n");
	assert_int_equal(limit(&tree), 268435456);
}

static void a_container_sees_its_own_group_at_the_top(void **state)
{
	(void)state;
	struct tree tree = make("4:memory:/docker/0123\n");
	put(&tree, "memory/memory.limit_in_bytes", "536870912\n");
	assert_int_equal(limit(&tree), 536870912);
}

static void no_group_is_no_limit(void **state)
{
	(void)state;
	struct tree tree = make("0::/a\n");
	assert_true(limit(&tree) == UINT64_MAX);
	assert_true(rt_memory_of_cgroups("/nowhere", "/nowhere") == UINT64_MAX);
}

/* docker run --cpus 1.5; --cpus 0.5; none. */
static void processor_time_counts_in_whole_cores(void **state)
{
	(void)state;
	struct tree tree = make("0::/a/b\n");
	put(&tree, "a/b/cpu.max", "max 100000\n");
	put(&tree, "a/cpu.max", "150000 100000\n");
	assert_int_equal(limit_by(&tree, rt_cores_of_cgroups), 2);
	tree = make("4:cpu,cpuacct:/docker/0123\n3:cpuset:/\n");
	put(&tree, "cpu/cpu.cfs_quota_us", "50000\n");
	put(&tree, "cpu/cpu.cfs_period_us", "100000\n");
	assert_int_equal(limit_by(&tree, rt_cores_of_cgroups), 1);
	tree = make("4:cpu,cpuacct:/\n");
	put(&tree, "cpu/cpu.cfs_quota_us", "-1\n");
	put(&tree, "cpu/cpu.cfs_period_us", "100000\n");
	assert_true(limit_by(&tree, rt_cores_of_cgroups) == UINT64_MAX);
	assert_true(rt_cores() >= 1);
}

static void buffers_shrink_with_the_limit(void **state)
{
	(void)state;
	assert_int_equal(rt_memory_scale(128 << 20, RT_MEMORY_AMPLE), 128 << 20);
	assert_int_equal(rt_memory_scale(128 << 20, UINT64_MAX), 128 << 20);
	assert_int_equal(rt_memory_scale(128 << 20, 512 << 20), 32 << 20);
	assert_true(rt_memory_limit() > 0);
}

static void budgets_add_up_to_less_than_the_limit(void **state)
{
	(void)state;
	for (uint64_t limit = 384 << 20; limit < UINT64_C(1) << 42; limit += limit / 50) {
		uint64_t sum = 0;
		for (enum rt_budget budget = 0; budget < RT_BUDGETS; budget++) {
			assert_true(rt_budget_under(budget, limit) > 0);
			sum += rt_budget_under(budget, limit);
		}
		assert_in_range(sum, 0, limit);
	}
	assert_int_equal(rt_budget_under(RT_BUDGET_ENTITIES, 512 << 20), 64 << 20);
	assert_int_equal(
		rt_budget_under(RT_BUDGET_ENTITIES, UINT64_C(24) << 30), UINT64_C(3) << 30);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_least_of_a_group_and_those_above_it),
		cmocka_unit_test(memory_high_is_a_limit_too),
		cmocka_unit_test(version_1_beside_others),
		cmocka_unit_test(a_container_sees_its_own_group_at_the_top),
		cmocka_unit_test(no_group_is_no_limit),
		cmocka_unit_test(processor_time_counts_in_whole_cores),
		cmocka_unit_test(buffers_shrink_with_the_limit),
		cmocka_unit_test(budgets_add_up_to_less_than_the_limit),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
