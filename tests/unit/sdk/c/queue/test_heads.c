/* When a sender says where entities stand. */
/* Threads: one. */
#include <stdio.h>

#include "sdk/c/queue/heads.h"
#include "tests/support/test.h"

#define INTERVAL 200u

static bool note(struct pr_heads *h, const char *id, uint64_t seq, uint64_t now)
{
	return pr_heads_note(h, rt_bytes_str("t"), rt_bytes_str(id), seq, now);
}

/* All that is due, as "a1 b2 ". */
static const char *due(struct pr_heads *h, uint64_t now)
{
	static char text[256];
	struct pr_head head;
	size_t size = 0;
	text[0] = '\0';
	while (pr_heads_due(h, now, &head)) {
		size += (size_t)snprintf(text + size, sizeof(text) - size, "%.*s%d ",
			(int)head.id.size, (const char *)head.id.data, (int)head.seq);
	}
	return text;
}

static void announces_an_interval_after_the_last_event(void **state)
{
	(void)state;
	struct pr_heads h;
	pr_heads_init(&h, 8, INTERVAL);
	assert_true(note(&h, "a", 1, 1000));
	assert_true(note(&h, "b", 5, 1100));
	assert_int_equal(pr_heads_due_ms(&h), 1200);
	assert_string_equal(due(&h, 1199), "");
	assert_true(note(&h, "a", 2, 1150)); /* goes on: no need to say so */
	assert_string_equal(due(&h, 1300), "b5 ");
	assert_string_equal(due(&h, 1350), "a2 ");
	pr_heads_done(&h);
}

static void announces_four_times_with_growing_distance(void **state)
{
	(void)state;
	struct pr_heads h;
	pr_heads_init(&h, 8, INTERVAL);
	assert_true(note(&h, "a", 1, 0));
	uint64_t said[8];
	uint32_t count = 0;
	for (uint64_t now = 0; now < 10000; now += 10) {
		if (due(&h, now)[0] != '\0') {
			assert_true(count < 8);
			said[count++] = now;
		}
	}
	assert_int_equal(count, PR_HEADS_STAGES);
	assert_true(said[0] == 200 && said[1] == 600 && said[2] == 1400 && said[3] == 3000);
	assert_true(said[3] == (uint64_t)INTERVAL * PR_HEADS_INTERVALS);
	assert_int_equal(pr_heads_due_ms(&h), UINT64_MAX);
	pr_heads_done(&h);
}

static void a_new_connection_hears_of_all_that_is_remembered(void **state)
{
	(void)state;
	struct pr_heads h;
	pr_heads_init(&h, 8, INTERVAL);
	assert_true(note(&h, "a", 1, 0));
	for (uint64_t now = 0; now < 5000; now += 100) {
		due(&h, now);
	}
	assert_true(note(&h, "b", 2, 5000));
	pr_heads_again(&h);
	assert_int_equal(pr_heads_due_ms(&h), 0);
	assert_string_equal(due(&h, 5000), "b2 a1 ");
	assert_string_equal(due(&h, 5000), "");
	for (uint32_t i = 0; i < PR_HEADS_STAGES; i++) { /* in case that was lost too */
		assert_string_equal(due(&h, pr_heads_due_ms(&h)), "b2 a1 ");
	}
	assert_int_equal(pr_heads_due_ms(&h), UINT64_MAX);
	pr_heads_done(&h);
}

static void forgets_nobody_who_was_not_announced_to_the_end(void **state)
{
	(void)state;
	struct pr_heads h;
	pr_heads_init(&h, 2, INTERVAL);
	assert_true(note(&h, "a", 1, 0));
	assert_true(note(&h, "b", 1, 0));
	assert_int_equal(pr_heads_space(&h), 0);
	assert_false(note(&h, "c", 1, 0));
	assert_true(note(&h, "a", 2, 0));
	for (uint64_t now = 0; now < 5000; now += 100) {
		due(&h, now);
	}
	assert_int_equal(pr_heads_space(&h), 2);
	assert_true(note(&h, "c", 1, 5000));
	assert_int_equal(pr_heads_space(&h), 1);
	assert_string_equal(due(&h, 5200), "c1 ");
	pr_heads_done(&h);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(announces_an_interval_after_the_last_event),
		cmocka_unit_test(announces_four_times_with_growing_distance),
		cmocka_unit_test(a_new_connection_hears_of_all_that_is_remembered),
		cmocka_unit_test(forgets_nobody_who_was_not_announced_to_the_end),
	};
	return cmocka_run_group_tests_name("sdk/c/queue/heads", tests, NULL, NULL);
}
