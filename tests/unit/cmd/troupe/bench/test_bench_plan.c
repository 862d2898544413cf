/* What people type and save becomes the load that they mean, or a message. */
#include <sys/mman.h>
#include <unistd.h>

#include "cmd/troupe/bench/number.h"
#include "cmd/troupe/bench/plan.h"
#include "tests/support/test.h"

#define S TR_NS_PER_S

static struct tr_plan *plan;
static struct rt_errinfo info;

static rt_err plan_of(const char *const *words)
{
	static struct tr_options options;
	const char *argv[32] = {"troupe", "bench"};
	int argc = 2;
	for (; words[argc - 2] != NULL; argc++) {
		argv[argc] = words[argc - 2];
	}
	tr_plan_free(plan);
	plan = NULL;
	assert_err(tr_options_read(argc, argv, &options, &info), RT_OK);
	return tr_plan_new(&options.bench.settings, 7, &plan, &info);
}
#define PLAN(...)      plan_of((const char *const[]){__VA_ARGS__, NULL})
#define GOOD(...)      assert_string_equal(PLAN(__VA_ARGS__) == RT_OK ? "" : info.text, "")
#define BAD(part, ...) refused(PLAN(__VA_ARGS__), part)

static void refused(rt_err err, const char *part)
{
	if (err != RT_E_INVAL || strstr(info.text, part) == NULL) {
		fail_msg("expected \"%s\", found %s \"%s\"", part, rt_err_name(err), info.text);
	}
}

/* The path of a file with these bytes, until the next one. */
static const char *saved(const void *bytes, size_t size)
{
	static char path[40];
	static int fd = -1;
	fd = fd < 0 ? memfd_create("plan", 0) : fd;
	assert_true(ftruncate(fd, 0) == 0 && pwrite(fd, bytes, size, 0) == (ssize_t)size);
	snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
	return path;
}
#define SAVED(text) saved(text, sizeof(text) - 1)

static void assert_stage(uint32_t index, uint64_t end_ns, double from, double to)
{
	assert_true(index < plan->stages.count);
	assert_int_equal(plan->stages.at[index].end_ns, end_ns);
	assert_float_equal(plan->stages.at[index].from, from, 1e-4);
	assert_float_equal(plan->stages.at[index].to, to, 1e-4);
}

static void without_options_it_is_deposits_of_256_callers(void **state)
{
	(void)state;
	GOOD(NULL);
	assert_false(plan->open);
	assert_int_equal(plan->callers, 256);
	assert_int_equal(plan->mix.keys.count, 10000);
	assert_stage(1, 5 * S, 256, 256);
	assert_string_equal(plan->mix.setup.at[0].name, "Open");
	assert_int_equal(plan->mix.load.at[0].payload.text.size, 128);
}

static void reads_numbers_and_times_as_they_are_typed(void **state)
{
	(void)state;
	static const char *const rates[] = {"2500", "2,500", "2_500", "2'500", "2.5k", "2.5 K/s",
		"2500.0", "2.5e3", "150000/min", " 2500 / sec ", "\u00a02500\r", "9M/h", "02500"};
	for (size_t i = 0; i < sizeof(rates) / sizeof(rates[0]); i++) {
		GOOD("--rate", rates[i]);
		assert_stage(1, 5 * S, 2500, 2500);
	}
	static const char *const times[] = {
		"90", "90s", "90 Seconds", "1.5min", "1m30s", "1m 30s", "90000ms", "0.025h"};
	for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++) {
		GOOD("--seconds", times[i]);
		assert_stage(1, 90 * S, 256, 256);
	}
}

static void refuses_what_could_mean_two_things_or_none(void **state)
{
	(void)state;
	BAD("--rate: expected an unambiguous number", "--rate", "2.500");
	BAD("found \"2,5\"", "--rate", "2,5");
	BAD("found \"0,500\"", "--rate", "0,500");
	BAD("found \"1m\"", "--rate", "1m");
	BAD("/s, /min or /h", "--rate", "5/ms");
	BAD("at most 10000000/s", "--rate", "11M");
	BAD("no load", "--rate", "0");
	BAD("found \"1,500\"", "--seconds", "1,500");
	BAD("found \"1m30\"", "--seconds", "1m30");
	BAD("at most 1d", "--seconds", "25h");
	BAD("at least 10ms", "--seconds", "0");
	BAD("--callers: expected a whole number from 1 to 65536, found \"1.5\"", "--callers",
		"1.5");
	BAD("a number, found \"-1\"", "--entities", "-1");
	BAD("a share", "--keys", "hot:0.1:0.9");
	BAD("found \"gauss\"", "--keys", "gauss");
	BAD("not both", "--seconds", "1", "--stages", "1s:1");
	BAD("for a rate, write 70000/s", "--stages", "1s:70k");
	BAD("a comma between", "--stages", "1s:1 2s:2");
	BAD("needs a --rate", "--arrivals", "poisson");
	BAD("needs a --command", "--type", "note");
	BAD("{{text LENGTH}}", "--payload", "99", "--query", "Balance");
	BAD("all weights are 0", "--query", "0 Balance");
	BAD("no weight", "--setup", "2 Open");
	BAD("a JSON object", "--command", "Deposit 5");
	BAD("found \"amount\"", "--command", "Deposit {\"a\":{{amount}}}");
	BAD("found \"9..1\"", "--command", "Deposit {\"a\":{{9..1}}}");
	BAD("expected JSON", "--command", "Deposit {\"to\":{{other}}}");
	BAD("found \"{\"a\":x}\"", "--command", "Deposit {\"a\":{{1|2|x}}}");
	BAD("can reach 300008 bytes, but a call may have at most 262144", "--command",
		"D {\"a\":\"{{text 300000}}\"}");
}

static void stages_go_on_from_where_the_last_ended(void **state)
{
	(void)state;
	GOOD("--stages", "10s:1,000/s, 1m:1k/s;0s:5,100ms:5,", "--warm-up", "2");
	assert_true(plan->open);
	assert_int_equal(plan->stages.count, 4);
	assert_stage(0, 2 * S, 1000, 1000);
	assert_stage(1, 12 * S, 0, 1000);
	assert_stage(2, 72 * S, 1000, 1000);
	assert_stage(3, 72 * S + S / 10, 5, 5);
	GOOD("--callers", "8", "--stages", "3:500,3:0");
	assert_false(plan->open);
	assert_int_equal(plan->callers, 500);
	assert_stage(1, 3 * S, 8, 500);
}

static void assert_is_the_saved_plan(void)
{
	assert_stage(1, 2 * S, 100, 100);
	assert_true(plan->keep_going);
	assert_int_equal(plan->mix.load.count, 2);
	assert_float_equal(plan->mix.load.at[0].weight, 90, 0);
	assert_true(rt_bytes_equal(
		plan->mix.load.at[0].payload.text, rt_bytes_str("{\"a\":\"\\\" #1\"}")));
	assert_string_equal(plan->mix.load.at[1].type, "k_v");
	assert_float_equal(plan->mix.load.at[1].weight, 10, 0);
	assert_int_equal(plan->mix.load.at[1].kind, TROUPE_QUERY);
}

static void reads_a_file_however_it_was_saved(void **state)
{
	(void)state;
	static const char text[] =
		"# a plan\r\nRate = 100 # a second\r\n\r\n--seconds=\"2s\"\r"
		"keep_going = Yes\ncommand = 90% Put {\"a\":\"\\\" #1\"} # most\n"
		"\tquery = '10 k_v/Get'";
	char marked[sizeof(text) + 3] = "\xef\xbb\xbf", wide[2 * sizeof(text)] = "\xff\xfe";
	for (size_t i = 0; text[i] != '\0'; i++) {
		marked[3 + i] = wide[2 + 2 * i] = text[i];
	}
	GOOD("--plan", SAVED(marked));
	assert_is_the_saved_plan();
	GOOD("--plan", saved(wide, sizeof(wide)));
	assert_is_the_saved_plan();

	GOOD("--rate", "5", "--query", "Other", "--plan", SAVED(text), "--stages", "1s:9");
	assert_stage(1, S, 5, 9);
	assert_int_equal(plan->mix.load.count, 1);
	assert_string_equal(plan->mix.load.at[0].name, "Other");

	BAD(":2: a plan has no setting \"rtae\"; did you mean rate?", "--plan",
		SAVED("\nrtae = 5"));
	BAD("has no settings", "--plan", SAVED("# rate = 5\n"));
	BAD("not no-break spaces", "--plan", SAVED("query = A {\"a\":\xc2\xa0 1}"));
	BAD(":2: rate is set twice", "--plan", SAVED("rate = 5\nrate = 6"));
	BAD(":1: keys: expected uniform", "--plan", SAVED("keys ="));
}

static void comments_and_quotes_do_not_become_part_of_the_ids(void **state)
{
	(void)state;
	GOOD("--plan", SAVED("; a plan\nprefix = a- ; of ids\nrate = 9 ; a second\n"
			     "stages = 1s:9 ; 2s:5\n"));
	assert_string_equal(plan->mix.prefix, "a-");
	assert_stage(2, 3 * S, 9, 5);
	GOOD("--plan",
		SAVED("prefix = \u201ca-\u201d\nquery = \u2018Get {\"a\":\" ; \"}\u2019 ; all"));
	assert_string_equal(plan->mix.prefix, "a-");
	assert_true(
		rt_bytes_equal(plan->mix.load.at[0].payload.text, rt_bytes_str("{\"a\":\" ; \"}")));
	BAD(":1: prefix: the value contains \" //\"", "--plan", SAVED("prefix = a- // of ids"));
	BAD(":2: prefix: the value is not UTF-8", "--plan", SAVED("# caf\xe9\nprefix = caf\xe9"));
}

/* Whatever is accepted gives calls within their room, at times within the stages. */
static void assert_can_be_run(void)
{
	char *room = malloc(plan->mix.size_max + 1);
	struct tr_drawn drawn;
	struct tr_arrivals arrivals;
	tr_arrivals_init(&arrivals, &plan->stages, plan->poisson, 1);
	for (uint64_t n = 0, last = 0; n < 20; n++, tr_arrivals_next(&arrivals)) {
		tr_mix_draw(&plan->mix, false, n, room, &drawn);
		assert_true(plan->mix.load.at[drawn.operation].weight > 0);
		assert_true(drawn.call.payload != room ||
			    drawn.call.payload_size <= plan->mix.size_max);
		assert_true(arrivals.due_ns >= last);
		last = arrivals.due_ns;
		assert_true(
			last == TR_NEVER || last < plan->stages.at[plan->stages.count - 1].end_ns);
	}
	free(room);
}

static void a_damaged_file_is_a_plan_or_a_message(void **state)
{
	(void)state;
	static const char text[] =
		"stages = 1m30s:2.5k/s,0s:1,000\nkeys = hot:10%:90%\nentities = 1e3\nsetup = Open\n"
		"command = 9 a/B {\"a\":{{-5..9}},\"b\":\"{{text 9}}{{other}}{{x|y}}{{uuid}}\"}\n";
	static const char letters[] = "{}|.,:%/\"'#=\n 019-ekMms\xc2\xa0";
	struct rt_random random;
	rt_random_seed(&random, 1);
	unsigned good = 0;
	for (unsigned round = 0; round < 5000; round++) {
		char copy[sizeof(text)];
		memcpy(copy, text, sizeof(text));
		for (uint32_t n = 1 + rt_random_below(&random, 3); n > 0; n--) {
			copy[rt_random_below(&random, sizeof(text) - 1)] =
				letters[rt_random_below(&random, sizeof(letters) - 1)];
		}
		info.text[0] = '\0';
		if (PLAN("--plan", SAVED(copy)) == RT_OK) {
			assert_can_be_run();
			good++;
		} else {
			assert_true(info.text[0] != '\0');
		}
	}
	assert_in_range(good, 100, 4000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(without_options_it_is_deposits_of_256_callers),
		cmocka_unit_test(reads_numbers_and_times_as_they_are_typed),
		cmocka_unit_test(refuses_what_could_mean_two_things_or_none),
		cmocka_unit_test(stages_go_on_from_where_the_last_ended),
		cmocka_unit_test(reads_a_file_however_it_was_saved),
		cmocka_unit_test(comments_and_quotes_do_not_become_part_of_the_ids),
		cmocka_unit_test(a_damaged_file_is_a_plan_or_a_message),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
