/* The later parts of transactions on a shard whose disk space is low. */
#include "actors/call/operations.h"
#include "actors/together/together_core.h"
#include "proto/troupe.pb-c.h"
#include "tests/support/shardbed.h"
#include "tests/support/test.h"

static struct bed bed;
static struct ac_together *together;
static void (*answer_caller)(struct ac_host *host, struct ac_call *call);

/* Returns a part's response to its transaction, as the region does. */
static void answered(struct ac_host *host, struct ac_call *call)
{
	if (call->part != NULL) {
		call->done(call);
	} else {
		answer_caller(host, call);
	}
}

static uint32_t shard_of(uint64_t hash, uint32_t shard_count)
{
	return (uint32_t)(hash % shard_count);
}

static void start(struct bed *unused, void *arg)
{
	(void)unused;
	(void)arg;
	together = ac_together_new(&(struct ac_together_options){
		.host = &bed.host, .shard_count = 2, .shard_of = shard_of});
	together->sources[0].floor = 0; /* No part from shard 0 is a late duplicate. */
	together->is_stopped = true;    /* There is no other shard for the tick to ask. */
	answer_caller = bed.host.answered;
	bed.host.answered = answered;
	bed.host.read_only = true;
	bed.host.reserve.budget_bytes = 1024;
}

static void stop(struct bed *unused, void *arg)
{
	(void)unused;
	(void)arg;
	ac_together_leave(together, &bed.shard);
	ac_together_free(together);
}

static void submit(struct bed *unused, void *call)
{
	(void)unused;
	ac_together_call(together, &bed.shard, call);
}

/* Sends the second of a transaction's two parts, and returns the code of the "$Part" call. */
static uint32_t send_last_part(uint8_t transaction)
{
	struct ac_step step = {.caller.command_id = rt_bytes_of(&transaction, 1),
		.together = {.id = {transaction}, .position = 1, .parts = 2, .cause_offset = 1},
		.parts.count = 1};
	step.parts.at[0] = (struct pr_part){.type = rt_bytes_str("account"),
		.id = rt_bytes_str("a"),
		.name = rt_bytes_str("Open")};
	struct bed_call c;
	bed_call(&c, TROUPE__KIND__KIND_COMMAND, "a", AC_PART_COMMAND, "");
	c.call.in.payload = ac_step_pack(&step, 0);
	c.call.operation = AC_OP_PART;
	bed_do(&bed, submit, &c);
	while (!bed_is_over(&c)) {
		bed_write(&bed);
		bed_commit(&bed, ps_store_last_offset(bed.host.store, bed.shard.index));
	}
	const uint32_t code = bed_wait(&c);
	rt_bytes_free(c.call.in.payload);
	bed_end(&c);
	return code;
}

static void take_for_timers(struct bed *unused, void *out_fits)
{
	(void)unused;
	*(bool *)out_fits = ac_reserve_take(&bed.host.reserve, AC_RESERVE_TIMERS, 0);
}

static void failed_parts_leave_the_budget_for_stopping_timers(void **state)
{
	(void)state;
	bool fits = false;
	bed_open(&bed);
	bed_lead(&bed, 1);
	bed_do(&bed, start, NULL);
	/* The budget holds four verdicts. Without a stored verdict, the part must be sent again. */
	for (uint8_t transaction = 1; transaction <= 4; transaction++) {
		assert_int_equal(send_last_part(transaction), TROUPE__CODE__CODE_OK);
	}
	assert_int_equal(send_last_part(5), TROUPE__CODE__CODE_UNAVAILABLE);
	bed_do(&bed, take_for_timers, &fits);
	bed_do(&bed, stop, NULL);
	bed_close(&bed);
	assert_true(fits);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(failed_parts_leave_the_budget_for_stopping_timers),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
