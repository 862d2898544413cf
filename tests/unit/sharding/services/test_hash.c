/* A reader thread may have done a job before the worker is back from submitting it. */
#include "cmd/examples/account/account.h"
#include "persistence/read/reader.h"
#include "proto/troupe.pb-c.h"
#include "sharding/node/node_core.h"
#include "tests/support/nodecall.h"
#include "tests/support/test.h"

static struct t_node t;
static _Atomic bool quick;

rt_err __real_ps_reader_submit(
	struct ps_reader *reader, struct rt_thread *worker, struct ps_job *job);
rt_err __wrap_ps_reader_submit(
	struct ps_reader *reader, struct rt_thread *worker, struct ps_job *job);
rt_err __wrap_ps_store_hash(struct ps_store *store, uint32_t shard, uint64_t upto,
	struct ps_log_hash *out, struct rt_errinfo *info);

static void worked_already(struct ps_job *job, struct ps_store *store)
{
	(void)job;
	(void)store;
}

rt_err __wrap_ps_reader_submit(
	struct ps_reader *reader, struct rt_thread *worker, struct ps_job *job)
{
	if (atomic_load(&quick)) {
		job->work(job, t.node->store);
		job->work = worked_already;
	}
	return __real_ps_reader_submit(reader, worker, job);
}

rt_err __wrap_ps_store_hash(struct ps_store *store, uint32_t shard, uint64_t upto,
	struct ps_log_hash *out, struct rt_errinfo *info)
{
	(void)store;
	(void)shard;
	(void)upto;
	(void)out;
	return rt_errinfo_set(info, RT_E_CORRUPT, "damaged");
}

static void reports_a_read_that_failed_at_once(void **state)
{
	static const struct troupe_aggregate *const aggregates[] = {&account_aggregate, NULL};
	char text[512];
	(void)state;
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = 2});
	atomic_store(&quick, true);
	uint32_t code = t_call(&t, TROUPE__KIND__KIND_CLUSTER, "cluster/cluster", "hash", "{}",
		text, sizeof(text));
	atomic_store(&quick, false);
	t_node_remove(&t);
	assert_string_equal(text, "cannot hash shard 0: its log is damaged: damaged");
	assert_int_equal(code, TROUPE__CODE__CODE_UNAVAILABLE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reports_a_read_that_failed_at_once),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
