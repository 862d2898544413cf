/* The receiver's sorting of numbers: every order of small cases, and long random ones, against a
 * consumer that takes nothing but the next event. */
/* Threads: one. */
#include <stdlib.h>
#include <string.h>

#include "runtime/base/random.h"
#include "sdk/c/queue/sequence.h"
#include "tests/support/test.h"

#define ENTITIES 24u
#define BODY     40u

/* A node that has all events, a consumer that keeps how far it is, and what lies between. */
struct world {
	struct pr_sequence s;
	uint64_t exists[ENTITIES]; /* events at the node */
	uint64_t taken[ENTITIES];  /* by the consumer */
	uint64_t now_ms;
	struct {
		struct pr_entity *entity;
		uint64_t from;
		uint32_t limit;
	} fetches[8];
	uint32_t fetch_count, fetches_max;
};

static void world_open(struct world *w, uint32_t entities_max, size_t stash_max)
{
	memset(w, 0, sizeof(*w));
	w->fetches_max = 2;
	assert_true(pr_sequence_init(&w->s, entities_max, stash_max));
}

static void world_close(struct world *w)
{
	pr_sequence_done(&w->s);
}

static struct rt_bytes id_of(uint32_t entity)
{
	static const char ids[] = "abcdefghijklmnopqrstuvwxyz";
	return rt_bytes_of(ids + entity, 1);
}

static uint32_t number_of(const struct pr_entity *e)
{
	return (uint32_t)(e->id[0] - 'a');
}

static struct pr_entity *entity_at(struct world *w, uint32_t entity)
{
	struct rt_bytes type = rt_bytes_str("t");
	struct pr_entity *e = pr_sequence_find(&w->s, type, id_of(entity));
	return e != NULL ? e : pr_sequence_add(&w->s, type, id_of(entity), w->taken[entity]);
}

static void take(struct world *w, uint32_t entity, uint64_t seq)
{
	assert_int_equal(seq, w->taken[entity] + 1);
	assert_true(seq <= w->exists[entity]);
	w->taken[entity] = seq;
}

static void unstash(struct world *w, struct pr_entity *e)
{
	struct pr_stashed *item;
	while ((item = pr_sequence_unstash(&w->s, e)) != NULL) {
		assert_int_equal(item->size, BODY);
		assert_int_equal(item->body[0], (uint8_t)item->seq);
		take(w, number_of(e), item->seq);
		free(item);
	}
}

static void offer(struct world *w, struct pr_entity *e, uint64_t seq)
{
	uint8_t body[BODY] = {(uint8_t)seq};
	uint64_t stood = w->taken[number_of(e)];
	enum pr_verdict verdict =
		pr_sequence_event(&w->s, e, seq, rt_bytes_of(body, sizeof(body)), ++w->now_ms);
	assert_int_equal(verdict, seq <= stood       ? PR_DUPLICATE
				  : seq == stood + 1 ? PR_NEXT
						     : PR_GAP);
	if (verdict == PR_NEXT) {
		take(w, number_of(e), seq);
	}
	unstash(w, e);
}

static void push(struct world *w, uint32_t entity, uint64_t seq)
{
	struct pr_entity *e = entity_at(w, entity);
	if (e != NULL) { /* NULL: full of gaps; a receiver waits, here the event is lost */
		offer(w, e, seq);
	}
}

static void announce(struct world *w, uint32_t entity, uint64_t seq)
{
	struct pr_entity *e = entity_at(w, entity);
	if (e != NULL) {
		pr_sequence_head(&w->s, e, seq, ++w->now_ms);
	}
}

static bool fetch_start(struct world *w)
{
	uint64_t from = 0;
	uint32_t limit = 0;
	struct pr_entity *e =
		w->fetch_count < w->fetches_max ? pr_sequence_fetch(&w->s, &from, &limit) : NULL;
	if (e == NULL) {
		return false;
	}
	assert_true(from == w->taken[number_of(e)] + 1 && limit >= 1);
	w->fetches[w->fetch_count].entity = e;
	w->fetches[w->fetch_count].from = from;
	w->fetches[w->fetch_count++].limit = limit;
	return true;
}

static bool fetch_end(struct world *w, uint32_t which, bool answered)
{
	if (which >= w->fetch_count) {
		return false;
	}
	struct pr_entity *e = w->fetches[which].entity;
	uint64_t from = w->fetches[which].from;
	uint32_t brought = 0;
	for (; answered && brought < w->fetches[which].limit; brought++) {
		if (from + brought > w->exists[number_of(e)]) {
			break;
		}
		offer(w, e, from + brought);
	}
	pr_sequence_fetched(&w->s, e, answered, brought);
	w->fetches[which] = w->fetches[--w->fetch_count];
	return true;
}

/* Everything that exists is announced, as a sender does in the end, and every read answered. */
static void settle(struct world *w)
{
	for (uint32_t i = 0; i < ENTITIES; i++) {
		while (w->exists[i] > 0 && w->taken[i] < w->exists[i]) {
			announce(w, i, w->exists[i]);
			while (fetch_start(w)) {
			}
			assert_true(w->fetch_count > 0);
			fetch_end(w, 0, true);
		}
	}
	while (w->fetch_count > 0 || fetch_start(w)) {
		fetch_end(w, 0, true);
	}
	assert_memory_equal(w->taken, w->exists, sizeof(w->taken));
	assert_int_equal(w->s.stash_bytes, 0);
	assert_int_equal(w->s.wanted, 0);
	assert_int_equal(w->s.in_flight, 0);
}

/* ---- directed ------------------------------------------------------------------------------ */

static void hands_on_in_order_and_skips_repeats(void **state)
{
	(void)state;
	struct world w;
	world_open(&w, 8, 4096);
	w.exists[0] = 3;
	push(&w, 0, 1);
	push(&w, 0, 1);
	push(&w, 0, 2);
	push(&w, 0, 3);
	push(&w, 0, 2);
	assert_int_equal(w.taken[0], 3);
	assert_int_equal(w.s.counts.duplicates, 2);
	assert_int_equal(w.s.counts.gaps, 0);
	assert_int_equal(w.s.wanted, 0);
	world_close(&w);
}

static void asks_for_exactly_what_is_missing(void **state)
{
	(void)state;
	struct world w;
	uint64_t from;
	uint32_t limit;
	world_open(&w, 8, 4096);
	w.exists[0] = 9;
	push(&w, 0, 1);
	push(&w, 0, 5);
	push(&w, 0, 7);
	assert_int_equal(w.s.counts.gaps, 1);
	struct pr_entity *e = pr_sequence_fetch(&w.s, &from, &limit);
	assert_non_null(e);
	assert_int_equal(from, 2);
	assert_int_equal(limit, 3);
	for (uint64_t seq = 2; seq <= 4; seq++) {
		offer(&w, e, seq);
	}
	assert_int_equal(w.taken[0], 5); /* 5 came out of the stash */
	pr_sequence_fetched(&w.s, e, true, 3);
	assert_ptr_equal(pr_sequence_fetch(&w.s, &from, &limit), e); /* 6, for 7 */
	assert_int_equal(from, 6);
	assert_int_equal(limit, 1);
	world_close(&w);
}

static void what_is_only_late_is_not_asked_for(void **state)
{
	(void)state;
	struct world w;
	uint64_t from;
	uint32_t limit;
	world_open(&w, 8, 4096);
	w.exists[0] = 3;
	push(&w, 0, 2);
	push(&w, 0, 3);
	assert_int_equal(w.s.wanted, 1);
	push(&w, 0, 1);
	assert_int_equal(w.taken[0], 3);
	assert_null(pr_sequence_fetch(&w.s, &from, &limit));
	world_close(&w);
}

static void a_head_reveals_a_lost_tail(void **state)
{
	(void)state;
	struct world w;
	world_open(&w, 8, 4096);
	w.exists[0] = 4;
	push(&w, 0, 1);
	push(&w, 0, 2);
	announce(&w, 0, 2);
	assert_int_equal(w.s.counts.tails, 0);
	announce(&w, 0, 4);
	assert_int_equal(w.s.counts.tails, 1);
	assert_true(fetch_start(&w));
	assert_true(fetch_end(&w, 0, true));
	assert_int_equal(w.taken[0], 4);
	world_close(&w);
}

static void starts_where_the_consumer_stands(void **state)
{
	(void)state;
	struct world w;
	world_open(&w, 8, 4096);
	w.exists[0] = 8;
	w.taken[0] = 6;
	push(&w, 0, 6);
	push(&w, 0, 7);
	assert_int_equal(w.taken[0], 7);
	assert_int_equal(w.s.counts.duplicates, 1);
	world_close(&w);
}

static void a_full_stash_forgets_and_reads_again(void **state)
{
	(void)state;
	struct world w;
	world_open(&w, 8, 3 * (sizeof(struct pr_stashed) + BODY));
	w.exists[0] = 10;
	for (uint64_t seq = 2; seq <= 10; seq++) {
		push(&w, 0, seq);
		assert_true(w.s.stash_bytes <= w.s.stash_bytes_max);
	}
	assert_int_equal(w.s.counts.overflows, 6);
	settle(&w);
	world_close(&w);
}

static void one_entity_cannot_take_the_whole_stash(void **state)
{
	(void)state;
	struct world w;
	world_open(&w, 8, (size_t)1024 * 1024);
	w.exists[0] = 2 * PR_STASH_EVENTS;
	for (uint64_t seq = 2 * PR_STASH_EVENTS; seq > 1; seq--) {
		push(&w, 0, seq);
	}
	assert_int_equal(w.s.stash_bytes, PR_STASH_EVENTS * (sizeof(struct pr_stashed) + BODY));
	settle(&w);
	world_close(&w);
}

static void quiet_entities_make_room_and_come_back(void **state)
{
	(void)state;
	struct world w;
	world_open(&w, 4, 4096);
	for (uint32_t round = 1; round <= 3; round++) {
		for (uint32_t i = 0; i < ENTITIES; i++) {
			w.exists[i] = round;
			push(&w, i, round);
			assert_true(w.s.entities <= 4);
		}
	}
	settle(&w);
	assert_int_equal(w.s.counts.gaps, 0);
	world_close(&w);
}

static void entities_with_gaps_are_not_forgotten(void **state)
{
	(void)state;
	struct world w;
	world_open(&w, 2, 4096);
	w.exists[0] = w.exists[1] = w.exists[2] = 2;
	push(&w, 0, 2);
	push(&w, 1, 2);
	assert_null(entity_at(&w, 2));
	pr_sequence_expire(&w.s, UINT64_MAX);
	assert_int_equal(w.s.entities, 2);
	fetch_start(&w);
	fetch_end(&w, 0, true);
	assert_non_null(entity_at(&w, 2)); /* 0 is complete and made room */
	assert_int_equal(w.s.counts.evicted, 1);
	settle(&w);
	pr_sequence_expire(&w.s, UINT64_MAX);
	assert_int_equal(w.s.entities, 0);
	world_close(&w);
}

static void events_that_exist_nowhere_are_given_up(void **state)
{
	(void)state;
	struct world w;
	world_open(&w, 8, 4096);
	w.exists[0] = 2;
	push(&w, 0, 1);
	push(&w, 0, 2);
	announce(&w, 0, 1000);
	push(&w, 0, 500);
	uint32_t tries = 0;
	while (fetch_start(&w)) {
		fetch_end(&w, 0, true);
		assert_true(++tries <= PR_FETCH_GIVE_UP);
	}
	assert_int_equal(w.s.counts.given_up, 1);
	assert_int_equal(w.s.stash_bytes, 0);
	w.exists[0] = 3;
	push(&w, 0, 3);
	assert_int_equal(w.taken[0], 3);
	world_close(&w);
}

static void a_node_that_is_away_is_asked_for_ever(void **state)
{
	(void)state;
	struct world w;
	world_open(&w, 8, 4096);
	w.exists[0] = 3;
	push(&w, 0, 3);
	for (uint32_t i = 0; i < 10 * PR_FETCH_GIVE_UP; i++) {
		assert_true(fetch_start(&w));
		fetch_end(&w, 0, false);
	}
	settle(&w);
	world_close(&w);
}

static void a_consumer_that_went_back_gets_the_rest_again(void **state)
{
	(void)state;
	struct world w;
	world_open(&w, 8, 4096);
	w.exists[0] = 6;
	for (uint64_t seq = 1; seq <= 4; seq++) {
		push(&w, 0, seq);
	}
	w.taken[0] = 2;
	pr_sequence_set(&w.s, entity_at(&w, 0), 2);
	pr_sequence_head(&w.s, entity_at(&w, 0), 4, 1);
	push(&w, 0, 5);
	settle(&w);
	world_close(&w);
}

static void a_consumer_that_moved_on_needs_no_stash(void **state)
{
	(void)state;
	struct world w;
	world_open(&w, 8, 4096);
	w.exists[0] = 6;
	push(&w, 0, 3);
	push(&w, 0, 5);
	w.taken[0] = 4;
	pr_sequence_set(&w.s, entity_at(&w, 0), 4);
	unstash(&w, entity_at(&w, 0));
	assert_int_equal(w.taken[0], 5);
	assert_int_equal(w.s.stash_bytes, 0);
	settle(&w);
	world_close(&w);
}

static void a_node_that_lags_is_asked_again(void **state)
{
	(void)state;
	struct world w;
	world_open(&w, 8, 4096);
	announce(&w, 0, 1);
	for (uint32_t i = 1; i < PR_FETCH_GIVE_UP; i++) {
		assert_true(fetch_start(&w));
		fetch_end(&w, 0, true);
	}
	w.exists[0] = 1;
	assert_true(fetch_start(&w));
	fetch_end(&w, 0, true);
	assert_int_equal(w.taken[0], 1);
	world_close(&w);
}

/* ---- every order --------------------------------------------------------------------------- */

enum {
	EVENTS = 4,
	DEPTH = 6,
	CHOICES = EVENTS + 5 /* a push of each; a head; start; end of two; a failure */
};

static void act(struct world *w, uint32_t choice)
{
	if (choice < EVENTS) {
		push(w, 0, choice + 1);
	} else if (choice == EVENTS) {
		announce(w, 0, EVENTS);
	} else if (choice == EVENTS + 1) {
		fetch_start(w);
	} else if (choice == EVENTS + 4) {
		fetch_end(w, 0, false);
	} else {
		fetch_end(w, choice - EVENTS - 2, true);
	}
}

/* Dropped is what no action pushes, doubled what two push, late what one pushes after others. */
static void every_order_of_drop_double_and_delay(void **state)
{
	(void)state;
	static const size_t stashes[] = {0, sizeof(struct pr_stashed) + BODY, 4096};
	for (size_t i = 0; i < sizeof(stashes) / sizeof(stashes[0]); i++) {
		uint32_t path[DEPTH] = {0};
		uint32_t at = 0;
		while (at < DEPTH) {
			struct world w;
			world_open(&w, 4, stashes[i]);
			w.exists[0] = EVENTS;
			for (uint32_t k = 0; k < DEPTH; k++) {
				act(&w, path[k]);
			}
			settle(&w);
			world_close(&w);
			for (at = 0; at < DEPTH && ++path[at] == CHOICES; at++) {
				path[at] = 0;
			}
		}
	}
}

static void random_step(struct world *w, struct rt_random *random)
{
	uint32_t entity = rt_random_below(random, ENTITIES);
	uint32_t back = rt_random_below(random, 4) == 0 ? rt_random_below(random, 6) : 0;
	uint32_t what = rt_random_below(random, 100);
	if (what < 60) {
		w->exists[entity]++;
		if (what >= 6 && w->exists[entity] > back) { /* else dropped, or never sent */
			push(w, entity, w->exists[entity] - back);
		}
	} else if (what < 70 && w->exists[entity] > back) {
		push(w, entity, w->exists[entity] - back);
	} else if (what < 75 && w->exists[entity] > 0) {
		announce(w, entity, w->exists[entity]);
	} else if (what < 85) {
		fetch_start(w);
	} else if (what < 98) {
		fetch_end(w, rt_random_below(random, 2), true);
	} else {
		fetch_end(w, 0, false);
	}
}

static void random_histories_with_little_room(void **state)
{
	(void)state;
	for (uint32_t seed = 1; seed <= 300; seed++) {
		struct rt_random random;
		struct world w;
		rt_random_seed(&random, seed);
		world_open(
			&w, 1 + rt_random_below(&random, ENTITIES), rt_random_below(&random, 2000));
		for (uint32_t i = 0; i < 2000; i++) {
			random_step(&w, &random);
			assert_true(w.s.entities <= w.s.entities_max);
			assert_true(w.s.stash_bytes <= w.s.stash_bytes_max);
		}
		settle(&w);
		world_close(&w);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(hands_on_in_order_and_skips_repeats),
		cmocka_unit_test(asks_for_exactly_what_is_missing),
		cmocka_unit_test(what_is_only_late_is_not_asked_for),
		cmocka_unit_test(a_head_reveals_a_lost_tail),
		cmocka_unit_test(starts_where_the_consumer_stands),
		cmocka_unit_test(a_full_stash_forgets_and_reads_again),
		cmocka_unit_test(one_entity_cannot_take_the_whole_stash),
		cmocka_unit_test(quiet_entities_make_room_and_come_back),
		cmocka_unit_test(entities_with_gaps_are_not_forgotten),
		cmocka_unit_test(events_that_exist_nowhere_are_given_up),
		cmocka_unit_test(a_node_that_is_away_is_asked_for_ever),
		cmocka_unit_test(a_consumer_that_went_back_gets_the_rest_again),
		cmocka_unit_test(a_consumer_that_moved_on_needs_no_stash),
		cmocka_unit_test(a_node_that_lags_is_asked_again),
		cmocka_unit_test(every_order_of_drop_double_and_delay),
		cmocka_unit_test(random_histories_with_little_room),
	};
	return cmocka_run_group_tests_name("sdk/c/queue/sequence", tests, NULL, NULL);
}
