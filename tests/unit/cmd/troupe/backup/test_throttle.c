/* The pauses of a backup, on a made-up clock. */
#include "cmd/troupe/backup/throttle.h"
#include "runtime/base/clock.h"
#include "tests/support/test.h"

#define PAGE_MS 10u
#define PAGES   100u

/* Returns the sum of the pauses after PAGES pages. The node's other work takes `percent` of its cores,
 * and it reads each page in read_us. */
static uint64_t paused_ms(uint64_t percent, uint64_t read_us)
{
	struct tr_throttle throttle = tr_throttle_begin();
	struct tr_load_sample sample = {.node = 1};
	uint64_t sum_ms = 0, pause_ms = 0;
	for (uint32_t page = 0; page < 2 * PAGES; page++) {
		sample.at_ns += (pause_ms + PAGE_MS) * RT_NS_PER_MS;
		sample.busy_us += (pause_ms + PAGE_MS) * 10 * percent + read_us;
		sample.pages_us += read_us;
		tr_throttle_look(&throttle, &sample);
		pause_ms = tr_throttle_pause_ms(&throttle, PAGE_MS * RT_NS_PER_MS);
		sum_ms += page >= PAGES ? pause_ms : 0; /* The first pages measure the load. */
	}
	return sum_ms;
}

static void a_backup_of_a_busy_node_reads_for_an_eighth_of_the_time(void **state)
{
	(void)state;
	assert_int_equal(paused_ms(25, 100), 7 * PAGES * PAGE_MS);
	assert_int_equal(paused_ms(90, 100), 7 * PAGES * PAGE_MS);
}

static void a_backup_pauses_less_for_less_load_and_not_for_its_own(void **state)
{
	(void)state;
	assert_in_range(paused_ms(10, 100), PAGES * PAGE_MS, 2 * PAGES * PAGE_MS);
	assert_int_equal(paused_ms(0, 5000), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_backup_of_a_busy_node_reads_for_an_eighth_of_the_time),
		cmocka_unit_test(a_backup_pauses_less_for_less_load_and_not_for_its_own),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
