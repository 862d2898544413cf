/* Threads that serve what may block, and calls that wait without one. */
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <string.h>

#include "cmd/trouped/views/blocking_call_pool.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/clock.h"
#include "tests/support/test.h"

#define CALLS 32u

struct bed {
	struct td_call_pool *pool;
	struct ac_call calls[CALLS];
	sem_t done[CALLS];
	_Atomic uint32_t position; /* of the view; a call waits for its expected one */
	_Atomic uint32_t looks, late;
	sem_t entered, leave; /* a call named "block" says when it is in, and waits */
	_Atomic bool own_thread;
	pthread_t taker;
};

static enum td_served serve(void *arg, struct ac_call *call, bool late)
{
	struct bed *bed = arg;
	bed->own_thread = !pthread_equal(pthread_self(), bed->taker);
	if (rt_bytes_equal(call->in.name, rt_bytes_str("block"))) {
		sem_post(&bed->entered);
		sem_wait(&bed->leave);
		return TD_SERVED;
	}
	atomic_fetch_add(&bed->looks, 1);
	if (atomic_load(&bed->position) < call->in.after && !late) {
		return TD_LATER;
	}
	if (late) {
		atomic_fetch_add(&bed->late, 1);
		ac_call_fail(call, TROUPE__CODE__CODE_TIMEOUT, "late");
	}
	return TD_SERVED;
}

static void done(struct ac_call *call)
{
	struct bed *bed = call->owner;
	sem_post(&bed->done[call - bed->calls]);
}

static void open_bed(struct bed *bed, uint32_t threads, uint32_t calls_max)
{
	memset(bed, 0, sizeof(*bed));
	for (uint32_t i = 0; i < CALLS; i++) {
		sem_init(&bed->done[i], 0, 0);
		bed->calls[i].owner = bed;
		bed->calls[i].done = done;
		bed->calls[i].in.call_id = 100 + i;
	}
	sem_init(&bed->entered, 0, 0);
	sem_init(&bed->leave, 0, 0);
	bed->taker = pthread_self();
	struct td_call_pool_options options = {
		.threads = threads, .calls_max = calls_max, .serve = serve, .arg = bed};
	assert_err(td_call_pool_open(&options, &bed->pool, NULL), RT_OK);
}

/* `after`: the position it waits for. */
static void take(struct bed *bed, uint32_t i, uint32_t after, uint32_t within_ms)
{
	bed->calls[i].in.after = after;
	bed->calls[i].deadline_ms = within_ms == 0 ? 0 : rt_clock_now_ns() / 1000000 + within_ms;
	td_call_pool_submit(bed->pool, &bed->calls[i]);
}

static void close_bed(struct bed *bed)
{
	td_call_pool_close(bed->pool);
	for (uint32_t i = 0; i < CALLS; i++) {
		sem_destroy(&bed->done[i]);
		ac_call_clear(&bed->calls[i]);
	}
	sem_destroy(&bed->entered);
	sem_destroy(&bed->leave);
}

static void a_call_is_served_elsewhere(void **state)
{
	(void)state;
	struct bed bed;
	open_bed(&bed, 2, 0);
	take(&bed, 3, 0, 0);
	sem_wait(&bed.done[3]);
	assert_int_equal(bed.calls[3].out.call_id, 103);
	assert_true(bed.own_thread);
	close_bed(&bed);
}

static void who_waits_takes_no_thread(void **state)
{
	(void)state;
	struct bed bed;
	open_bed(&bed, 1, 0);
	for (uint32_t i = 0; i < 10; i++) {
		take(&bed, i, 1 + i, 0);
	}
	take(&bed, 10, 0, 0);
	sem_wait(&bed.done[10]);
	atomic_store(&bed.position, 5);
	td_call_pool_retry_waiting(bed.pool);
	for (uint32_t i = 0; i < 5; i++) {
		sem_wait(&bed.done[i]);
	}
	assert_int_equal(sem_trywait(&bed.done[5]), -1);
	/* Nobody says that it changed; it is found all the same. */
	atomic_store(&bed.position, 10);
	for (uint32_t i = 5; i < 10; i++) {
		sem_wait(&bed.done[i]);
	}
	assert_int_equal(atomic_load(&bed.late), 0);
	close_bed(&bed);
}

static void a_deadline_ends_it(void **state)
{
	(void)state;
	struct bed bed;
	open_bed(&bed, 1, 0);
	take(&bed, 0, 1, 1);
	sem_wait(&bed.done[0]);
	assert_int_equal(atomic_load(&bed.late), 1);
	assert_int_equal(bed.calls[0].out.code, TROUPE__CODE__CODE_TIMEOUT);
	close_bed(&bed);
}

/* While somebody else keeps the only thread busy for ever, so to speak. */
static void a_busy_desk_looks_at_those_who_wait(void **state)
{
	(void)state;
	struct bed bed;
	open_bed(&bed, 1, 0);
	take(&bed, 0, 1, 0);
	atomic_store(&bed.position, 1);
	uint32_t served = 0;
	while (sem_trywait(&bed.done[0]) != 0) {
		take(&bed, 1, 0, 0);
		sem_wait(&bed.done[1]);
		served++;
	}
	assert_true(served > 0);
	close_bed(&bed);
}

static void over_the_limit_is_busy(void **state)
{
	(void)state;
	struct bed bed;
	open_bed(&bed, 1, 2);
	bed.calls[0].in.name = rt_bytes_str("block");
	take(&bed, 0, 0, 0);
	sem_wait(&bed.entered);
	take(&bed, 1, 0, 0);
	take(&bed, 2, 0, 0);
	assert_int_equal(sem_trywait(&bed.done[2]), 0);
	assert_int_equal(bed.calls[2].out.code, TROUPE__CODE__CODE_BUSY);
	assert_int_equal(bed.calls[2].out.call_id, 102);
	assert_true(bed.calls[2].out.retry_after_ms > 0);
	sem_post(&bed.leave);
	sem_wait(&bed.done[0]);
	sem_wait(&bed.done[1]);
	assert_int_equal(bed.calls[1].out.code, TROUPE__CODE__CODE_OK);
	close_bed(&bed);
}

static void the_end_answers_everybody(void **state)
{
	(void)state;
	struct bed bed;
	open_bed(&bed, 2, 0);
	for (uint32_t i = 0; i < 8; i++) {
		take(&bed, i, 1, 0);
	}
	td_call_pool_close(bed.pool);
	bed.pool = NULL;
	for (uint32_t i = 0; i < 8; i++) {
		assert_int_equal(sem_trywait(&bed.done[i]), 0);
		assert_int_equal(bed.calls[i].out.code, TROUPE__CODE__CODE_UNAVAILABLE);
	}
	close_bed(&bed);
}

static void who_comes_after_the_end_is_refused(void **state)
{
	(void)state;
	struct bed bed;
	open_bed(&bed, 2, 0);
	take(&bed, 0, 1, 0);
	td_call_pool_stop(bed.pool);
	assert_int_equal(sem_trywait(&bed.done[0]), 0);
	take(&bed, 1, 0, 0);
	assert_int_equal(sem_trywait(&bed.done[1]), 0);
	assert_int_equal(bed.calls[1].out.code, TROUPE__CODE__CODE_UNAVAILABLE);
	td_call_pool_retry_waiting(bed.pool);
	td_call_pool_stop(bed.pool);
	close_bed(&bed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_call_is_served_elsewhere),
		cmocka_unit_test(who_waits_takes_no_thread),
		cmocka_unit_test(a_deadline_ends_it),
		cmocka_unit_test(a_busy_desk_looks_at_those_who_wait),
		cmocka_unit_test(over_the_limit_is_busy),
		cmocka_unit_test(the_end_answers_everybody),
		cmocka_unit_test(who_comes_after_the_end_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
