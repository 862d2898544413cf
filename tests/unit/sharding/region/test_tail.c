#include <stdlib.h>

#include "sharding/region/tail.h"
#include "tests/support/test.h"

static struct sh_cache cache;
static struct sh_tails *tails;

static void begin(void)
{
	cache = (struct sh_cache){0};
	tails = sh_tails_new(4);
}

static void end(void)
{
	sh_tails_free(tails);
	sh_cache_clear(&cache);
}

/* Record i is i % 97 + 1 bytes, each of them i. */
static void write(uint64_t i)
{
	uint8_t bytes[128];
	size_t size = i % 97 + 1;
	memset(bytes, (int)i, size);
	assert_err(sh_cache_reserve(&cache, 1, size), RT_OK);
	sh_cache_push(&cache, i, rt_bytes_of(bytes, size));
}

/* As a node alone does: written, shared, dropped. */
static void commit(uint64_t i)
{
	struct sh_shared record;
	write(i);
	assert_true(sh_cache_share(&cache, i, &record));
	sh_tails_push(tails, 1, i, &record);
	sh_cache_drop(&cache);
}

static void assert_is(const struct sh_tail_view *view)
{
	for (uint32_t i = 0; i < view->count; i++) {
		uint64_t offset = view->from + i;
		struct rt_bytes bytes = view->records[i].bytes;
		assert_int_equal(bytes.size, offset % 97 + 1);
		assert_int_equal(bytes.data[0], (uint8_t)offset);
		assert_int_equal(bytes.data[bytes.size - 1], (uint8_t)offset);
	}
}

static uint32_t take(uint64_t from, uint64_t upto, size_t max_bytes, struct sh_tail_view *view)
{
	if (!sh_tails_acquire(tails, 1, from, upto, max_bytes, view)) {
		return 0;
	}
	assert_int_equal(view->from, from);
	assert_is(view);
	return view->count;
}

static void has_what_was_committed(void **state)
{
	struct sh_tail_view view;
	(void)state;
	begin();
	for (uint64_t i = 50; i < 300; i++) {
		commit(i);
	}
	assert_int_equal(take(49, 299, SIZE_MAX, &view), 0);
	assert_int_equal(take(300, 400, SIZE_MAX, &view), 0);
	assert_int_equal(take(50, 400, SIZE_MAX, &view), 250);
	sh_tails_release(&view);
	assert_int_equal(take(100, 110, SIZE_MAX, &view), 11);
	sh_tails_release(&view);
	assert_int_equal(take(100, 299, 1, &view), 1);
	sh_tails_release(&view);
	assert_false(sh_tails_acquire(tails, 0, 100, 299, 1, &view));
	end();
}

/* Who has taken a record keeps it, whatever the cache and the tail go on to. */
static void what_is_taken_stays(void **state)
{
	struct sh_tail_view view;
	struct sh_tail_view second;
	(void)state;
	begin();
	for (uint64_t i = 1; i <= 200; i++) {
		commit(i);
	}
	assert_int_equal(take(1, 200, SIZE_MAX, &view), 200);
	for (uint64_t i = 201; i <= 60000; i++) {
		commit(i);
	}
	assert_int_equal(take(1, 200, SIZE_MAX, &second), 0); /* long gone there */
	sh_tails_clear(tails, 1);
	sh_cache_clear(&cache);
	assert_is(&view);
	sh_tails_release(&view);
	end();
}

static void keeps_to_its_bytes(void **state)
{
	struct sh_tail_view view;
	size_t bytes;
	(void)state;
	begin();
	for (uint64_t i = 1; i <= 200000; i++) {
		commit(i);
	}
	assert_false(sh_tails_bytes(tails, 1, 1, 200000, SIZE_MAX, &bytes));
	assert_true(sh_tails_bytes(tails, 1, 199000, 200000, SIZE_MAX, &bytes));
	uint64_t first = 200000;
	while (sh_tails_bytes(tails, 1, first - 1, 200000, SIZE_MAX, &bytes)) {
		first--;
	}
	assert_true(sh_tails_bytes(tails, 1, first, 200000, SIZE_MAX, &bytes));
	assert_false(sh_tails_bytes(tails, 1, first, 200000, bytes - 1, &bytes));
	assert_true(sh_tails_bytes(tails, 1, first, 200000, SIZE_MAX, &bytes));
	assert_in_range(bytes, 400u * 1024u, 1024u * 1024u);
	assert_int_equal(take(first, first, SIZE_MAX, &view), 1);
	sh_tails_release(&view);
	end();
}

static void a_gap_makes_it_begin_anew(void **state)
{
	struct sh_tail_view view;
	(void)state;
	begin();
	commit(1);
	commit(2);
	sh_cache_clear(&cache);
	commit(5);
	commit(6);
	assert_int_equal(take(1, 6, SIZE_MAX, &view), 0);
	assert_int_equal(take(2, 6, SIZE_MAX, &view), 0);
	assert_int_equal(take(5, 6, SIZE_MAX, &view), 2);
	sh_tails_release(&view);
	sh_cache_clear(&cache);
	commit(3); /* the log was replaced by a shorter one */
	assert_int_equal(take(5, 6, SIZE_MAX, &view), 0);
	assert_int_equal(take(3, 6, SIZE_MAX, &view), 1);
	sh_tails_release(&view);
	end();
}

/* Uncommitted records behind a shared one are cut off and written again. */
static void a_cut_spares_what_is_shared(void **state)
{
	struct sh_tail_view view;
	struct sh_shared record;
	(void)state;
	begin();
	for (uint64_t round = 0; round < 200; round++) {
		uint64_t at = round * 3 + 1;
		for (uint64_t i = 0; i < 5; i++) {
			write(at + i);
		}
		for (uint64_t i = 0; i < 3; i++) {
			assert_true(sh_cache_share(&cache, at + i, &record));
			sh_tails_push(tails, 1, at + i, &record);
			if (round % 2 == 0) {
				sh_cache_drop(&cache);
			}
		}
		sh_cache_cut(&cache, at + 3);
		uint64_t from = at > 200 ? at - 200 : 1;
		assert_int_equal(take(from, at + 2, SIZE_MAX, &view), at + 3 - from);
		sh_tails_release(&view);
	}
	end();
}

/* An idle shard that is shared from grows one chunk after the other, not one a record. */
static void sharing_costs_no_chunk_each(void **state)
{
	(void)state;
	begin();
	for (uint64_t i = 1; i <= 1000; i++) {
		commit(i);
		assert_true(cache.memory < 80u * 1024u);
	}
	struct sh_tail_view view;
	assert_int_equal(take(801, 1000, SIZE_MAX, &view), 200);
	uint32_t chunks = 1;
	for (uint32_t i = 1; i < view.count; i++) {
		chunks += view.records[i].chunk != view.records[i - 1].chunk;
	}
	assert_true(chunks < 4);
	sh_tails_release(&view);
	end();
}

/* A replica clears its cache when nothing comes for a while, so each record gets a chunk. */
static void a_quiet_shard_keeps_to_its_bytes_too(void **state)
{
	uint64_t kept = 0;
	(void)state;
	begin();
	for (uint64_t i = 1; i <= 5000; i++) {
		commit(i);
		sh_cache_clear(&cache);
	}
	while (sh_tails_has(tails, 1, 5000 - kept)) {
		kept++;
	}
	assert_in_range(kept, 900, 1024); /* a MiB of chunks of a KiB */
	end();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(has_what_was_committed),
		cmocka_unit_test(what_is_taken_stays),
		cmocka_unit_test(keeps_to_its_bytes),
		cmocka_unit_test(a_quiet_shard_keeps_to_its_bytes_too),
		cmocka_unit_test(a_gap_makes_it_begin_anew),
		cmocka_unit_test(a_cut_spares_what_is_shared),
		cmocka_unit_test(sharing_costs_no_chunk_each),
	};
	return cmocka_run_group_tests_name("sharding/tail", tests, NULL, NULL);
}
