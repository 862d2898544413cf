/* What a node tells a leader about the effects that it does not want. */
#include <stdio.h>
#include <stdlib.h>

#include "cmd/trouped/effects/memory_shares.h"
#include "proto/validate.h"
#include "proto/wire.h"
#include "tests/support/test.h"

#define URLS  4000u
#define HOLDS 16384u

static void open_breakers(struct td_paths *paths, struct td_path *root, int digits)
{
	char url[256];
	for (uint32_t i = 0; i < URLS * TD_BREAKER_FAILURES; i++) {
		snprintf(url, sizeof(url), "/%0*u", digits, i / TD_BREAKER_FAILURES);
		struct td_path *path = td_path_acquire(paths, root, rt_bytes_str(url), true);
		td_path_begin(path, url, 1);
		td_path_end(paths, path, url, TD_OUTCOME_UNHEALTHY, 1, UINT64_MAX / 2);
		td_path_release(paths, path);
	}
}

static void expect_take_fits(int digits, size_t holds)
{
	static struct td_destinations all;
	static uint64_t tickets[HOLDS];
	uv_loop_t loop;
	struct td_skips skips;
	struct td_destination *destination = calloc(1, sizeof(*destination) + 1);
	assert_int_equal(uv_loop_init(&loop), 0);
	all.loop = &loop;
	td_destinations_init(&all);
	td_path_root_init(&destination->root);
	open_breakers(&all.paths, &destination->root, digits);
	for (size_t i = 0; i < holds; i++) {
		tickets[i] = UINT64_MAX - i;
	}

	td_skips_init(&skips, &all, 0, holds);
	Troupe__Timers__Take take = TROUPE__TIMERS__TAKE__INIT;
	take.taker = UINT64_MAX;
	take.holds = tickets;
	take.n_holds = holds;
	take.skips = skips.pointers;
	take.n_skips = skips.count;
	assert_in_range(skips.count, 100, URLS);
	assert_in_range(troupe__timers__take__get_packed_size(&take), 1, PR_PAYLOAD_MAX);
	assert_in_range(holds + 5 * skips.count, 1, PR_FIELDS_MAX);

	td_skips_done(&skips);
	td_path_root_done(&all.paths, &destination->root);
	free(destination);
	assert_int_equal(uv_loop_close(&loop), 0);
}

static void a_take_fits_into_a_call_however_many_urls_fail(void **state)
{
	(void)state;
	expect_take_fits(200, 0);
	expect_take_fits(200, HOLDS);
	expect_take_fits(1, HOLDS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_take_fits_into_a_call_however_many_urls_fail),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
