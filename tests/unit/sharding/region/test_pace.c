/* How fast logs are read for peers that are behind. */
#include "sharding/region/pace.h"
#include "tests/support/test.h"

#define MS     UINT64_C(1000000)
#define SECOND (1000 * MS)
#define PIECE  (SH_PACE_BYTES / 32u)

/* Pieces of so many records, read in so long by one that tries every `step` and takes what it
 * may. */
static uint32_t small_pieces(struct sh_pace *pace, uint64_t from, uint64_t ns, uint64_t step,
	bool busy, uint32_t records)
{
	uint32_t count = 0;
	for (uint64_t now = from; now < from + ns; now += step) {
		if (busy) {
			sh_pace_credit(pace, now, 0, 0);
		}
		for (uint32_t i = 0; i < 1000 && sh_pace_wait_ns(pace, now) == 0; i++) {
			sh_pace_charge(pace, now, records, PIECE);
			count++;
		}
	}
	return count;
}

static uint32_t pieces(struct sh_pace *pace, uint64_t from, uint64_t ns, uint64_t step, bool busy)
{
	return small_pieces(pace, from, ns, step, busy, 0);
}

static void a_busy_node_reads_so_much_a_second(void **state)
{
	(void)state;
	static const uint64_t steps[] = {1 * MS, 15 * MS, 100 * MS};
	for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
		struct sh_pace pace = {0};
		uint32_t count = pieces(&pace, 7 * SECOND, 10 * SECOND, steps[i], true);
		/* 32 a second, and what who comes late makes up for. */
		assert_in_range(count, 315, 330);
	}
}

static void many_small_records_cost_more(void **state)
{
	(void)state;
	struct sh_pace pace = {0};
	uint32_t records = PIECE / SH_PACE_RECORD;
	uint32_t count = small_pieces(&pace, 7 * SECOND, 10 * SECOND, 15 * MS, true, records);
	assert_in_range(count, 157, 165);
}

/* Whatever the commands write, somebody who is behind gets nine eighths of that and the same on top. */
static void who_is_behind_gains_on_the_commands(void **state)
{
	(void)state;
	static const uint32_t loads[] = {0, 10, 50, 200}; /* pieces a second */
	for (size_t i = 0; i < sizeof(loads) / sizeof(loads[0]); i++) {
		struct sh_pace pace = {0};
		uint32_t count = 0;
		for (uint64_t now = 7 * SECOND; now < 17 * SECOND; now += 10 * MS) {
			sh_pace_credit(&pace, now, 0, loads[i] * PIECE / 100);
			for (uint32_t k = 0; k < 1000 && sh_pace_wait_ns(&pace, now) == 0; k++) {
				sh_pace_charge(&pace, now, 0, PIECE);
				count++;
			}
		}
		assert_in_range(count, 90 * loads[i] / 8 + 315, 90 * loads[i] / 8 + 330);
	}
}

/* One that comes back when it was told to: what is written meanwhile is not lost to it. */
static void who_waits_gains_on_the_commands(void **state)
{
	(void)state;
	struct sh_pace pace = {0};
	uint32_t count = 0;
	uint64_t next = 7 * SECOND;
	for (uint64_t now = next; now < 17 * SECOND; now += MS) {
		sh_pace_credit(&pace, now, 0, PIECE / 5); /* 200 pieces a second */
		if (now < next) {
			continue;
		}
		uint64_t wait_ns = sh_pace_wait_ns(&pace, now);
		if (wait_ns == 0) {
			sh_pace_charge(&pace, now, 0, PIECE);
			count++;
		}
		next = now + (wait_ns + MS - 1) / MS * MS;
	}
	assert_in_range(count, 2250 + 300, 2250 + 330);
}

/* What was written while nobody was behind is not saved up. */
static void nothing_is_saved_up(void **state)
{
	(void)state;
	struct sh_pace pace = {0};
	for (uint64_t now = 7 * SECOND; now < 17 * SECOND; now += 10 * MS) {
		sh_pace_credit(&pace, now, 100, 10 * PIECE);
	}
	assert_in_range(pieces(&pace, 17 * SECOND, 10 * SECOND, 10 * MS, true), 315, 330);
}

/* Until the next piece may be read, when nothing is written meanwhile. */
static uint64_t whole_wait_ns(struct sh_pace *pace, uint64_t now)
{
	uint64_t start = now;
	for (uint64_t wait_ns; (wait_ns = sh_pace_wait_ns(pace, now)) > 0;) {
		assert_true(wait_ns <= SH_PACE_WAIT_NS);
		now += wait_ns;
	}
	return now - start;
}

/* Who tries as soon as it may finds even distances but for the first few. */
static void pieces_follow_each_other_evenly(void **state)
{
	(void)state;
	struct sh_pace pace = {0};
	uint64_t now = 7 * SECOND;
	for (uint32_t i = 0; i < 100; i++) {
		sh_pace_credit(&pace, now, 0, 0);
		sh_pace_charge(&pace, now, 0, PIECE);
		uint64_t wait_ns = whole_wait_ns(&pace, now);
		if (i < SH_PACE_LATE_NS / (31 * MS)) {
			assert_int_equal(wait_ns, 0);
		} else if (i > SH_PACE_LATE_NS / (31 * MS)) {
			assert_in_range(wait_ns, 31 * MS, 32 * MS);
		}
		now += wait_ns;
		assert_int_equal(sh_pace_wait_ns(&pace, now), 0);
	}
}

/* So many pieces in ten seconds after so many that were read in that time each. */
static uint32_t pieces_after(struct sh_pace *pace, uint32_t count, uint64_t took_ms)
{
	for (uint32_t i = 0; i < count; i++) {
		sh_pace_observe(pace, took_ms);
	}
	atomic_store(&pace->paid_ns, 0);
	return pieces(pace, 7 * SECOND, 10 * SECOND, 15 * MS, true);
}

static void what_is_to_spare_is_used(void **state)
{
	(void)state;
	struct sh_pace pace = {0};
	assert_in_range(pieces_after(&pace, 1000, SH_PACE_QUICK + 1), 315, 330);
	assert_in_range(pieces_after(&pace, 23, SH_PACE_QUICK), 550, 700);
	assert_in_range(pieces_after(&pace, 1000, 0), 64 * 315, 64 * 330);
	sh_pace_credit(&pace, 7 * SECOND, SH_PACE_QUEUE - 1, 0);
	assert_in_range(pieces_after(&pace, 0, 0), 64 * 315, 64 * 330);
	for (uint32_t i = 0; i < 100; i++) {
		sh_pace_credit(&pace, 7 * SECOND, SH_PACE_QUEUE, 0);
	}
	assert_in_range(pieces_after(&pace, 0, 0), 4 * 330, 5 * 330);
	assert_in_range(pieces_after(&pace, 20, 100), 315, 340);
}

/* The base rate must stay, however slow a peer is: other peers share the limit. */
static void a_peer_with_a_backlog_takes_only_the_spare_rate_away(void **state)
{
	(void)state;
	struct sh_pace pace = {0};
	sh_pace_observe_peer(&pace, SH_PACE_BACKLOG);
	assert_in_range(pieces_after(&pace, 0, 0), 315, 340);
	assert_in_range(pieces_after(&pace, 1000, 0), 64 * 315, 64 * 330);
	sh_pace_observe_peer(&pace, SH_PACE_BACKLOG - 1);
	assert_in_range(pieces_after(&pace, 0, 0), 64 * 315, 64 * 330);
	for (uint32_t i = 0; i < 20; i++) {
		sh_pace_observe_peer(&pace, SH_PACE_BACKLOG);
	}
	assert_in_range(pieces_after(&pace, 0, 0), 5 * 315, 5 * 330);
}

/* Nor is what it read then to be paid for when there are commands again. */
static void an_idle_node_reads_without_a_limit(void **state)
{
	(void)state;
	struct sh_pace pace = {0};
	assert_int_equal(pieces(&pace, 7 * SECOND, SECOND, 100 * MS, false), 10 * 1000);
	sh_pace_credit(&pace, 8 * SECOND, 0, 0);
	assert_int_equal(sh_pace_wait_ns(&pace, 8 * SECOND), 0);
	sh_pace_charge(&pace, 8 * SECOND, 0, 100 * PIECE);
	assert_in_range(pace.paid_ns, 11 * SECOND, 12 * SECOND);
	assert_int_equal(sh_pace_wait_ns(&pace, 8 * SECOND), SH_PACE_WAIT_NS);
	assert_false(sh_pace_is_idle(&pace, 9 * SECOND));
	assert_true(sh_pace_is_idle(&pace, 9 * SECOND + 1));
	assert_int_equal(sh_pace_wait_ns(&pace, 9 * SECOND + 1), 0);
}

/* Reads take 20 ms whatever their size, and commands write five pieces meanwhile. */
static void reads_grow_until_they_outrun_the_commands(void **state)
{
	(void)state;
	struct sh_pace pace = {0};
	uint32_t size = 1, count = 0;
	uint64_t done = 0;
	for (uint64_t now = 7 * SECOND; now < 17 * SECOND; now += MS) {
		sh_pace_credit(&pace, now, 0, PIECE / 4);
		size = now == done ? sh_pace_pieces(&pace, now, size) : size;
		if (now >= done && sh_pace_wait_ns(&pace, now) == 0) {
			sh_pace_charge(&pace, now, 0, (size_t)size * PIECE);
			count += size;
			done = now + 20 * MS;
		}
	}
	assert_in_range(count, 2812 + 290, 2812 + 330);
	assert_in_range(size, 4, 12);
	assert_int_equal(sh_pace_pieces(&pace, 30 * SECOND, 2), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_busy_node_reads_so_much_a_second),
		cmocka_unit_test(who_is_behind_gains_on_the_commands),
		cmocka_unit_test(who_waits_gains_on_the_commands),
		cmocka_unit_test(reads_grow_until_they_outrun_the_commands),
		cmocka_unit_test(nothing_is_saved_up),
		cmocka_unit_test(many_small_records_cost_more),
		cmocka_unit_test(pieces_follow_each_other_evenly),
		cmocka_unit_test(what_is_to_spare_is_used),
		cmocka_unit_test(a_peer_with_a_backlog_takes_only_the_spare_rate_away),
		cmocka_unit_test(an_idle_node_reads_without_a_limit),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
