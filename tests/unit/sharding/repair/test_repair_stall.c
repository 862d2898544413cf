/* When a repair that no peer helps with is reported. The repair's thread runs on the test's thread, and its
 * waits only move the clock. */
/* Threads: one. */
#include <stdlib.h>
#include <unistd.h>

#include "persistence/db.h"
#include "persistence/repair/repair.h"
#include "runtime/base/clock.h"
#include "sharding/node/node_core.h"
#include "sharding/repair/repair.h"
#include "tests/support/test.h"

#define WHY     "no other node has sent the records"
#define LAST_MS 10000u

static struct ps_store store;
static struct sh_node node;
static uint64_t now_ms, stalled_ms;

uint64_t __wrap_rt_clock_now_ns(void);
int __wrap_uv_thread_create(uv_thread_t *thread, uv_thread_cb run, void *arg);
int __wrap_uv_cond_timedwait(uv_cond_t *cond, uv_mutex_t *lock, uint64_t timeout_ns);
enum ps_remedy __wrap_ps_repair_find_remedy(struct ps_store *of, const char *file);
rt_err __wrap_ps_repair_log(struct ps_store *of, const struct ps_damage *damage,
	const struct ps_repair_port *port, bool *reopens, struct rt_errinfo *info);

uint64_t __wrap_rt_clock_now_ns(void)
{
	return now_ms * RT_NS_PER_MS;
}

/* Reports a failure when the function has returned, so that nobody joins the thread. */
int __wrap_uv_thread_create(uv_thread_t *thread, uv_thread_cb run, void *arg)
{
	(void)thread;
	run(arg);
	return UV_EAGAIN;
}

int __wrap_uv_cond_timedwait(uv_cond_t *cond, uv_mutex_t *lock, uint64_t timeout_ns)
{
	(void)cond;
	struct pr_buffer status = {0};
	uv_mutex_unlock(lock);
	pr_buffer_str(&status, "{");
	sh_repair_add_status(&node, &status);
	if (memmem(status.data, status.size, WHY, strlen(WHY)) != NULL && now_ms < stalled_ms) {
		stalled_ms = now_ms;
	}
	pr_buffer_clear(&status);
	now_ms += timeout_ns / RT_NS_PER_MS;
	if (now_ms >= LAST_MS) {
		sh_repair_stop(&node);
	}
	uv_mutex_lock(lock);
	return UV_ETIMEDOUT;
}

enum ps_remedy __wrap_ps_repair_find_remedy(struct ps_store *of, const char *file)
{
	(void)of, (void)file;
	return PS_REMEDY_FETCH;
}

rt_err __wrap_ps_repair_log(struct ps_store *of, const struct ps_damage *damage,
	const struct ps_repair_port *port, bool *reopens, struct rt_errinfo *info)
{
	(void)of, (void)damage, (void)port, (void)reopens;
	return rt_errinfo_set(info, RT_E_AGAIN, WHY);
}

static void a_repair_is_not_stalled_while_the_peers_may_be_connecting(void **state)
{
	(void)state;
	struct rt_errinfo info = {0};
	char dir[] = "/tmp/troupe-test-XXXXXX";
	assert_non_null(mkdtemp(dir));
	node.options.dir = store.dir = store.db_dir = dir;
	node.store = &store;
	node.repair = sh_repair_new(&node);
	stalled_ms = UINT64_MAX;
	ps_health_note_read(&store, 1, RT_E_CORRUPT, "7.sst");
	assert_err(sh_repair_start(&node, &info), RT_E_NOMEM);
	sh_repair_free(node.repair);
	assert_int_equal(rmdir(dir), 0);
	/* The attempts are at 0, 250, 750, 1750 and 3750 ms. */
	assert_in_range(stalled_ms, 1750, 3750);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_repair_is_not_stalled_while_the_peers_may_be_connecting),
	};
	return cmocka_run_group_tests_name("sharding/repair_stall", tests, NULL, NULL);
}
