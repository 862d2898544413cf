/* The secret that a new leader finds for its shard, when reads of the log fail. */
#include "proto/troupe.pb-c.h"
#include "runtime/base/log.h"
#include "sharding/node/node_core.h"
#include "sharding/region/region_core.h"
#include "tests/support/coin.h"
#include "tests/support/nodecall.h"
#include "tests/support/test.h"

rt_err __real_sh_history_first_record(struct ps_store *store, uint32_t shard, uint64_t offset,
	struct rt_bytes *out, struct rt_errinfo *info);
rt_err __wrap_sh_history_first_record(struct ps_store *store, uint32_t shard, uint64_t offset,
	struct rt_bytes *out, struct rt_errinfo *info);

static _Atomic uint32_t failures; /* how many more reads of shard 0 fail */
/* Shard 0 seems to have a term without a secret, then its real first term, then damage. */
static _Atomic bool is_upgraded;

rt_err __wrap_sh_history_first_record(struct ps_store *store, uint32_t shard, uint64_t offset,
	struct rt_bytes *out, struct rt_errinfo *info)
{
	if (shard == 0 && is_upgraded) {
		*out = (struct rt_bytes){0};
		if (offset > 2) {
			return rt_errinfo_set(info, RT_E_CORRUPT, "the record is damaged");
		}
		return offset == 1 ? RT_OK
				   : __real_sh_history_first_record(store, shard, 1, out, info);
	}
	if (shard == 0 && failures > 0) {
		failures--;
		return rt_errinfo_set(info, RT_E_IO, "the disk cannot read");
	}
	return __real_sh_history_first_record(store, shard, offset, out, info);
}

/* Restarts a node of one shard while `count` reads fail. Returns true if it keeps the secret. */
static bool keeps_its_secret(struct t_node *t, const uint64_t secret[2], uint32_t count)
{
	failures = count;
	t_node_reopen(t);
	return memcmp(t->node->regions[0]->groups[0].shard.secret, secret, 2 * sizeof(*secret)) ==
	       0;
}

static void open_node(struct t_node *t, uint64_t out_secret[2])
{
	static const struct troupe_aggregate *const aggregates[] = {&coin_aggregate, NULL};
	failures = 0;
	t_node_open(t, aggregates, &(struct sh_node_options){.shard_count = 1, .threads = 1});
	memcpy(out_secret, t->node->regions[0]->groups[0].shard.secret, 2 * sizeof(*out_secret));
}

static void a_failed_read_does_not_change_the_secret(void **state)
{
	(void)state;
	struct t_node t;
	uint64_t secret[2];
	open_node(&t, secret);
	assert_true(keeps_its_secret(&t, secret, 0));
	assert_true(keeps_its_secret(&t, secret, 1));
	assert_int_equal(failures, 0);
	t_node_remove(&t);
}

static void a_shard_whose_secret_stays_unreadable_is_served(void **state)
{
	(void)state;
	struct t_node t;
	uint64_t secret[2];
	open_node(&t, secret);
	assert_false(keeps_its_secret(&t, secret, UINT32_MAX));
	assert_int_equal(t_call(&t, TROUPE__KIND__KIND_COMMAND, "coin/a", "Deposit",
				 "{\"amount\":1}", NULL, 0),
		0);
	assert_true(keeps_its_secret(&t, secret, 0));
	t_node_remove(&t);
}

static void damage_after_the_oldest_secret_does_not_change_it(void **state)
{
	(void)state;
	struct t_node t;
	uint64_t secret[2];
	open_node(&t, secret);
	for (int i = 0; i < 4; i++) {
		assert_int_equal(t_call(&t, TROUPE__KIND__KIND_COMMAND, "coin/a", "Deposit",
					 "{\"amount\":1}", NULL, 0),
			0);
	}
	is_upgraded = true;
	assert_true(keeps_its_secret(&t, secret, 0));
	is_upgraded = false;
	t_node_remove(&t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_shard_whose_secret_stays_unreadable_is_served),
		cmocka_unit_test(a_failed_read_does_not_change_the_secret),
		cmocka_unit_test(damage_after_the_oldest_secret_does_not_change_it),
	};
	rt_log_set_level(RT_LOG_OFF);
	return cmocka_run_group_tests_name("sharding/shard_secret", tests, NULL, NULL);
}
