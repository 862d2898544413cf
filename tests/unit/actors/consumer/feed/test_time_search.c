/* Threads: one. */
#include <stdlib.h>

#include "actors/consumer/feed/time_search.h"
#include "proto/event_page.h"
#include "proto/position.h"
#include "tests/support/test.h"

#define END          1000000u
#define PAGE_RECORDS 500u /* that one read looks at */

/* The time of the one shard's record at this offset, or 0 if the record has no event. The clock is
 * set back in the middle, and a long stretch has no events. */
static uint64_t time_at(uint64_t offset)
{
	if (offset % 3 == 0 || (offset > 100000 && offset <= 200000)) {
		return 0;
	}
	return offset <= END / 2 ? offset : offset - END / 4;
}

static void respond(struct ac_time_search *search, const struct ac_projection_feed_request *ask)
{
	static uint8_t bytes[PAGE_RECORDS * 64];
	char position[PR_POSITION_MAX(1)];
	uint8_t *end = bytes;
	uint64_t at = ask->only != NULL ? ask->only->offset : END;
	for (uint32_t i = 0; at < END && i < PAGE_RECORDS && (ask->limit == 0 || end == bytes);
		i++) {
		at++;
		const struct pr_event event = {.offset = at, .time_ms = time_at(at)};
		end = event.time_ms != 0 ? pr_event_put(end, &event, pr_event_body_size(&event))
					 : end;
	}
	pr_position_print(&at, 1, position);
	const struct pr_page rest = {.position = rt_bytes_str(position), .more = at < END};
	end = pr_page_rest_put(end, &rest);
	assert_true(ac_time_search_take(search, rt_bytes_of(bytes, (size_t)(end - bytes))));
}

static void finds_the_first_event_that_is_late_enough(void **state)
{
	(void)state;
	const uint64_t times_ms[] = {0, 1, 3, 4097, 100001, 150000, 300000, 450000, 499999, 500001,
		750000, 750001, UINT64_MAX};
	for (size_t i = 0; i < sizeof(times_ms) / sizeof(times_ms[0]); i++) {
		struct ac_time_search *search = ac_time_search_new(1, times_ms[i]);
		struct ac_projection_feed_request ask;
		const uint64_t *found;
		uint64_t before = 0;
		while ((found = ac_time_search_next(search, &ask)) == NULL) {
			respond(search, &ask);
		}
		while (before < END &&
			(time_at(before + 1) == 0 || time_at(before + 1) < times_ms[i])) {
			before++;
		}
		assert_int_equal(found[0], before);
		free(search);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(finds_the_first_event_that_is_late_enough),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
