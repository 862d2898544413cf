/* Parked events, settings, offsets that are set from outside. */
/* Threads: one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/support/viewbed.h"

static struct ps_view_parked parked_at(uint32_t shard, uint64_t offset, const char *error)
{
	return (struct ps_view_parked){.shard = shard,
		.offset = offset,
		.index = 1,
		.type = "account",
		.id = "a-1",
		.seq = 7,
		.manifest = "Opened",
		.version = 2,
		.time_ms = 1700000000123,
		.payload = "\0\1\2",
		.payload_size = 3,
		.error = error,
		.attempts = 5,
		.parked_ms = 1700000001000};
}

struct seen {
	size_t count;
	char text[256];
};

static bool take(void *arg, const struct ps_view_parked *parked)
{
	struct seen *seen = arg;
	size_t used = strlen(seen->text);
	snprintf(seen->text + used, sizeof(seen->text) - used, "%u/%llu/%u %s %s %llu %s v%u %s;",
		parked->shard, (unsigned long long)parked->offset, parked->index, parked->type,
		parked->id, (unsigned long long)parked->seq, parked->manifest, parked->version,
		parked->error);
	assert_int_equal(parked->payload_size, 3);
	assert_memory_equal(parked->payload, "\0\1\2", 3);
	assert_int_equal(parked->time_ms, 1700000000123);
	assert_int_equal(parked->parked_ms, 1700000001000);
	assert_int_equal(parked->attempts, 5);
	return ++seen->count < 2;
}

static void parked_events_are_rows_of_the_transaction(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	struct ps_view_parked event = parked_at(3, 12, "odd");
	struct seen seen = {0};
	viewbed_begin(view);
	assert_err(ps_view_park(view, &event, NULL), RT_OK);
	ps_view_rollback(view);
	assert_err(ps_view_parked_each(view, take, &seen, NULL), RT_OK);
	assert_int_equal(seen.count, 0);
	viewbed_begin(view);
	assert_err(ps_view_park(view, &event, NULL), RT_OK);
	event.error = "odder";
	assert_err(ps_view_park(view, &event, NULL), RT_OK);
	event = parked_at(1, 99, "first");
	assert_err(ps_view_park(view, &event, NULL), RT_OK);
	ps_view_advance(view, 3, 12, 0);
	viewbed_commit(view);
	assert_err(ps_view_parked_each(view, take, &seen, NULL), RT_OK);
	assert_string_equal(seen.text, "1/99/1 account a-1 7 Opened v2 first;"
				       "3/12/1 account a-1 7 Opened v2 odder;");
	viewbed_begin(view);
	assert_err(ps_view_unpark(view, 1, 99, 1), RT_OK);
	viewbed_commit(view);
	seen = (struct seen){0};
	assert_err(ps_view_parked_each(view, take, &seen, NULL), RT_OK);
	assert_int_equal(seen.count, 1);
	ps_view_close(view);
}

static void settings_are_kept(void **state)
{
	struct viewbed *bed = *state;
	char *value = NULL;
	struct ps_view *view = viewbed_alone(bed);
	assert_err(ps_view_setting_get(view, "paused", &value, NULL), RT_OK);
	assert_null(value);
	assert_err(ps_view_setting_put(view, "paused", "no", NULL), RT_OK);
	assert_err(ps_view_setting_put(view, "paused", "yes", NULL), RT_OK);
	ps_view_close(view);
	view = viewbed_alone(bed);
	assert_err(ps_view_setting_get(view, "paused", &value, NULL), RT_OK);
	assert_string_equal(value, "yes");
	free(value);
	assert_err(ps_view_setting_put(view, "paused", NULL, NULL), RT_OK);
	assert_err(ps_view_setting_get(view, "paused", &value, NULL), RT_OK);
	assert_null(value);
	ps_view_close(view);
}

static void offsets_can_be_set(void **state)
{
	struct viewbed *bed = *state;
	uint64_t offsets[BED_SHARDS] = {0};
	uint64_t found[BED_SHARDS];
	struct ps_view_parked event = parked_at(3, 12, "odd");
	struct seen seen = {0};
	struct ps_view *view = viewbed_alone(bed);
	viewbed_begin(view);
	assert_true(bed_add(view, 1, 1));
	assert_err(ps_view_park(view, &event, NULL), RT_OK);
	ps_view_advance(view, 3, 12, 0);
	viewbed_commit(view);
	offsets[3] = 20;
	offsets[0] = 5;
	assert_err(ps_view_reset(view, offsets, false, NULL), RT_OK);
	assert_err(ps_view_offsets(view, found, NULL), RT_OK);
	assert_memory_equal(found, offsets, sizeof(found));
	assert_string_equal(viewbed_ask(bed, "SELECT count(*) AS n FROM item"), "1");
	offsets[3] = offsets[0] = 0;
	assert_err(ps_view_reset(view, offsets, true, NULL), RT_OK);
	assert_err(ps_view_offsets(view, found, NULL), RT_OK);
	assert_memory_equal(found, offsets, sizeof(found));
	assert_string_equal(viewbed_ask(bed, "SELECT count(*) AS n FROM item"), "0");
	assert_err(ps_view_parked_each(view, take, &seen, NULL), RT_OK);
	assert_int_equal(seen.count, 0);
	/* Whoever lacks a shard may not. */
	assert_err(ps_view_leave(view, NULL), RT_OK);
	assert_err(ps_view_reset(view, offsets, true, NULL), RT_E_FENCED);
	ps_view_close(view);
}

static const struct CMUnitTest tests[] = {
	cmocka_unit_test_setup(parked_events_are_rows_of_the_transaction, viewbed_setup),
	cmocka_unit_test_setup(settings_are_kept, viewbed_setup),
	cmocka_unit_test_setup(offsets_can_be_set, viewbed_setup),
};
VIEWBED_MAIN(tests)
