/* Calls, their entities and their times have the distributions that were asked for. */
#include <jansson.h>
#include <math.h>
#include <stdio.h>

#include "cmd/text.h"
#include "cmd/troupe/bench/mix.h"
#include "cmd/troupe/bench/number.h"
#include "cmd/troupe/bench/stages.h"
#include "tests/support/test.h"

#define S     TR_NS_PER_S
#define DRAWS 100000u
#define KEYS  50u

/* Within 4.5 standard deviations. */
static void assert_share(uint64_t count, double share)
{
	double mean = DRAWS * share, room = 4.5 * sqrt(mean * (1 - share));
	assert_in_range(count, (uint64_t)fmax(0, mean - room), (uint64_t)(mean + room));
}

static void count_keys(const char *kind, uint32_t keys_count, uint64_t counts[KEYS])
{
	struct tr_keys keys;
	struct rt_random random;
	rt_random_seed(&random, 1);
	assert_err(tr_keys_read(rt_bytes_str(kind), &keys, NULL), RT_OK);
	tr_keys_spread(&keys, keys_count);
	memset(counts, 0, KEYS * sizeof(*counts));
	for (uint64_t n = 0; n < DRAWS; n++) {
		uint32_t key = tr_keys_draw(&keys, n, &random);
		assert_true(key < keys_count);
		counts[key]++;
	}
}

static void zipf_follows_its_law(void **state)
{
	(void)state;
	static const struct {
		const char *kind;
		double exponent;
	} cases[] = {{"zipf", 0.99}, {"Zipf:1", 1}, {"zipf: 0.3", 0.3}, {"zipf:2.5", 2.5}};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		uint64_t counts[KEYS];
		double sum = 0;
		count_keys(cases[i].kind, KEYS, counts);
		for (uint32_t k = 1; k <= KEYS; k++) {
			sum += pow(k, -cases[i].exponent);
		}
		for (uint32_t k = 1; k <= KEYS; k++) {
			assert_share(counts[k - 1], pow(k, -cases[i].exponent) / sum);
		}
	}
}

static void the_other_keys_get_their_shares(void **state)
{
	(void)state;
	uint64_t even[KEYS], hot[KEYS], in_turn[KEYS];
	count_keys("uniform", KEYS, even);
	count_keys("hot:20%:70%", KEYS, hot);
	count_keys("sequential", KEYS, in_turn);
	for (uint32_t k = 0; k < KEYS; k++) {
		assert_share(even[k], 1.0 / KEYS);
		assert_share(hot[k], k < 10 ? 0.7 / 10 : 0.3 / 40);
		assert_int_equal(in_turn[k], DRAWS / KEYS);
	}
	count_keys("hot", 1, hot);
	count_keys("zipf:10", 1, hot);
}

static void a_ramp_has_the_calls_of_its_area(void **state)
{
	(void)state;
	struct tr_stages stages = {0};
	tr_stages_add(&stages, 0, 5, 5);
	tr_stages_add(&stages, 2 * S, 0, 1000);
	tr_stages_add(&stages, S, 0, 0);
	tr_stages_add(&stages, S, 400, 400);
	tr_stages_add(&stages, 2 * S, 400, 0);
	uint64_t counts[6] = {0};
	struct tr_arrivals arrivals;
	for (tr_arrivals_init(&arrivals, &stages, false, 1); arrivals.due_ns != TR_NEVER;
		tr_arrivals_next(&arrivals)) {
		assert_int_equal(arrivals.stage, tr_stages_index(&stages, arrivals.due_ns));
		counts[arrivals.due_ns / S]++;
	}
	assert_memory_equal(counts, ((uint64_t[]){250, 750, 0, 400, 300, 100}), sizeof(counts));
	assert_float_equal(tr_stages_level(&stages, S / 2), 250, 0);
	assert_float_equal(tr_stages_level(&stages, 6 * S), 0, 0);
}

static void gaps_are_even_or_exponential(void **state)
{
	(void)state;
	struct tr_stages stages = {0};
	tr_stages_add(&stages, 1000 * S, 1000, 1000);
	for (int poisson = 0; poisson < 2; poisson++) {
		struct tr_arrivals arrivals;
		uint64_t longer[2] = {0};
		tr_arrivals_init(&arrivals, &stages, poisson, 1);
		for (uint32_t n = 0; n < DRAWS; n++) {
			uint64_t before = arrivals.due_ns;
			tr_arrivals_next(&arrivals);
			longer[0] += arrivals.due_ns - before > 999000;
			longer[1] += arrivals.due_ns - before > 3000000;
		}
		assert_share(longer[0], poisson ? exp(-0.999) : 1);
		assert_share(longer[1], poisson ? exp(-3) : 0);
	}
}

static void add(struct tr_operations *operations, const char *text)
{
	assert_err(tr_operations_add(operations, TROUPE_COMMAND, rt_bytes_str(text), NULL), RT_OK);
}

static void a_mix_follows_its_weights_and_its_seed(void **state)
{
	(void)state;
	static struct tr_mix mix = {.type = "t", .prefix = "p", .seed = 3};
	add(&mix.load, "7 A");
	add(&mix.load, "0 B");
	add(&mix.load, "2.5: C");
	add(&mix.load, ".5 D");
	assert_err(tr_mix_prepare(&mix, 1000, NULL), RT_OK);
	uint64_t counts[4] = {0}, same[2] = {0};
	for (uint64_t n = 0; n < DRAWS; n++) {
		struct tr_drawn first, again;
		mix.seed = 3;
		tr_mix_draw(&mix, false, n, NULL, &first);
		counts[first.operation]++;
		mix.seed += n % 2;
		tr_mix_draw(&mix, false, n, NULL, &again);
		same[n % 2] += strcmp(first.id, again.id) == 0;
	}
	assert_share(counts[0], 0.7);
	assert_share(counts[1], 0);
	assert_share(counts[3], 0.05);
	assert_int_equal(same[0], DRAWS / 2);
	assert_share(same[1], 0.5 / 1000);
	tr_mix_done(&mix);
}

static void placeholders_are_filled(void **state)
{
	(void)state;
	static struct tr_mix mix = {.type = "t", .prefix = "a\"\\"};
	add(&mix.load,
		"A {\"id\":\"{{id}}\",\"key\":{{ key }},\"other\":\"{{other}}\",\"n\":{{N}},"
		"\"text\":\"{{text 25}}\",\"uuid\":\"{{uuid}}\",\"one\":\"{{x | yy|}}\","
		"\"all\":{{-9223372036854775808..9223372036854775807}},\"in\":{\"r\":{{-1..1}}}}");
	assert_err(tr_mix_prepare(&mix, 3, NULL), RT_OK);
	unsigned choices = 0, numbers = 0;
	for (uint64_t n = 0; n < 200; n++) {
		char room[1024], id[16];
		struct tr_drawn drawn;
		tr_mix_draw(&mix, false, n, room, &drawn);
		json_t *got = json_loadb(drawn.call.payload, drawn.call.payload_size, 0, NULL);
		snprintf(id, sizeof(id), "a\"\\%d",
			(int)json_integer_value(json_object_get(got, "key")));
		assert_string_equal(drawn.id, id);
		assert_string_equal(cmd_text_of(got, "id"), id);
		assert_string_not_equal(cmd_text_of(got, "other"), id);
		assert_in_range(cmd_text_of(got, "other")[3], '0', '2');
		assert_int_equal(json_integer_value(json_object_get(got, "n")), n + 1);
		assert_int_equal(strlen(cmd_text_of(got, "text")), 25);
		assert_int_equal(cmd_text_of(got, "uuid")[14], '4');
		choices |= 1u << strlen(cmd_text_of(got, "one"));
		numbers |= 1u << (1 + json_integer_value(
					      json_object_get(json_object_get(got, "in"), "r")));
		json_decref(got);
	}
	assert_int_equal(choices, 7);
	assert_int_equal(numbers, 7);
	tr_mix_done(&mix);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(zipf_follows_its_law),
		cmocka_unit_test(the_other_keys_get_their_shares),
		cmocka_unit_test(a_ramp_has_the_calls_of_its_area),
		cmocka_unit_test(gaps_are_even_or_exponential),
		cmocka_unit_test(a_mix_follows_its_weights_and_its_seed),
		cmocka_unit_test(placeholders_are_filled),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
