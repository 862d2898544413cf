/* command.c - troupe bench: runs a load test through the client library, or compares two
 * results. */
#include <inttypes.h>
#include <signal.h>
#include <unistd.h>

#include "cmd/troupe/bench/compare.h"
#include "cmd/troupe/bench/run.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

static void bench_print_comparison(const struct tr_options *options, json_t *comparison)
{
	struct pr_buffer text = {0};
	if (options->json) {
		json_dumpf(comparison, stdout, JSON_COMPACT | JSON_REAL_PRECISION(9));
		pr_buffer_str(&text, "\n");
	} else {
		tr_compare_table(comparison, &text);
	}
	tr_print_text(&text);
	json_decref(comparison);
}

static enum tr_exit bench_compare(const struct tr_options *options)
{
	struct rt_errinfo info = {0};
	if (strcmp(options->words[0], "compare") != 0) {
		return TR_FAIL(TR_USAGE,
			"bench: unexpected argument \"%.60s\"; it takes --plan FILE, or compare A "
			"B",
			options->words[0]);
	}
	if (options->word_count != 3 || options->bench.settings.count > 0) {
		return TR_FAIL(
			TR_USAGE, "bench compare takes two files of results, and no load options");
	}
	json_t *a = NULL, *b = NULL;
	bool read = tr_compare_read(options->words[1], &a, &info) == RT_OK &&
		    tr_compare_read(options->words[2], &b, &info) == RT_OK;
	if (read) {
		bench_print_comparison(options, tr_compare(a, b));
	}
	json_decref(a);
	json_decref(b);
	return read ? TR_DONE : TR_FAIL(TR_USAGE, "%s", info.text);
}

/* Prints warnings about anything that makes the results less reliable than they look. */
static void bench_warn(const struct tr_options *options, const struct tr_result *result)
{
	const struct tr_counters *all = &result->all;
	if (all->dropped > 0) {
		tr_terminal_error("%" PRIu64 " calls were dropped because they were over %g s "
				  "behind schedule; the latencies do not include them",
			all->dropped, (double)options->timeout_ms / 1000);
	}
	if (all->codes[TROUPE_OK] == 0 && all->codes[TROUPE_REFUSED] > 0) {
		tr_terminal_error(
			"every call was refused (%s); is a --setup missing?", all->refusal);
	}
}

/* Prints the result. With JSON output, the table also goes to standard error on a terminal. */
static void bench_print(const struct tr_options *options, const struct tr_plan *plan,
	const struct tr_result *result)
{
	struct pr_buffer table = {0}, json = {0};
	tr_result_table(plan, result, &table);
	if (options->bench.table) {
		tr_print_text(&table);
	} else {
		tr_result_json(plan, result, &json);
		tr_print_line(&json);
		if (!options->json && isatty(STDERR_FILENO) == 1) {
			fprintf(stderr, "\n%.*s", (int)table.size, table.data);
		}
	}
	pr_buffer_clear(&table);
	bench_warn(options, result);
}

enum tr_exit tr_bench(const struct tr_options *options)
{
	if (options->json && options->bench.table) {
		return TR_FAIL(TR_USAGE, "give --json or --table, not both");
	}
	if (options->type != NULL) {
		return TR_FAIL(TR_USAGE, "--type must come after the word bench");
	}
	if (options->word_count > 0) {
		return bench_compare(options);
	}
	struct rt_errinfo info = {0};
	struct tr_plan *plan = NULL;
	uint64_t state = rt_clock_now_ns();
	if (tr_plan_new(&options->bench.settings, rt_random_splitmix(&state) >> 32, &plan, &info) !=
		RT_OK) {
		return TR_FAIL(TR_USAGE, "%s", info.text);
	}
	struct tr_result *result = RT_MUST(calloc(1, sizeof(*result)));
	enum tr_exit code = tr_run(options, plan, result);
	if (result->elapsed_ns > 0) {
		bench_print(options, plan, result);
	}
	code = code == TR_DONE && result->all.dropped > 0 ? TR_UNAVAILABLE : code;
	bool interrupted = result->interrupted;
	free(result);
	tr_plan_free(plan);
	if (interrupted) {
		raise(SIGINT); /* Dying of the signal also ends a shell loop that runs troupe. */
	}
	return code;
}
