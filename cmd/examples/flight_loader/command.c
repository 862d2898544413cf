/* command.c - troupe load ssim: loads an airline's schedule into the rotations of the flight
 * application. */
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "cmd/examples/flight/leg.h"
#include "cmd/examples/flight_loader/ground_times.h"
#include "cmd/examples/flight_loader/report.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/date.h"

#define BAR_CHARS     30u
#define PLAIN_EVERY_S 5u

static atomic_bool interrupted;

/* State of the progress display on standard error: one line that is redrawn on a terminal, and
 * otherwise a new line every few seconds. */
struct progress {
	uint32_t commands; /* total number of commands to send */
	uint64_t told_s;
	bool terminal;
};

static void on_interrupt(int signal)
{
	(void)signal;
	atomic_store(&interrupted, true);
}

static void catch_interrupt(void)
{
	struct sigaction action = {.sa_handler = on_interrupt, .sa_flags = (int)SA_RESETHAND};
	sigaction(SIGINT, &action, NULL);
	sigaction(SIGTERM, &action, NULL);
}

static void show_progress(void *arg, const struct ld_counters *counters)
{
	struct progress *progress = arg;
	double rate = counters->seconds > 0 ? counters->commands / counters->seconds : 0;
	uint32_t all = progress->commands > 0 ? progress->commands : 1;
	if (progress->terminal) {
		int full = (int)((uint64_t)counters->commands * BAR_CHARS / all);
		tr_terminal_progress("[%.*s%.*s] %3u %%  %.0f commands/s ", full,
			"##############################", (int)BAR_CHARS - full,
			"                              ",
			(unsigned)((uint64_t)counters->commands * 100 / all), rate);
	} else if ((uint64_t)counters->seconds >= progress->told_s + PLAIN_EVERY_S) {
		progress->told_s = (uint64_t)counters->seconds;
		fprintf(stderr, "troupe: %u of %u commands, %.0f/s\n", counters->commands,
			progress->commands, rate);
	}
}

/* Prints the first diagnostic of each kind in compiler format, so editors can jump to it. */
static void print_diagnostics(const struct tr_options *options, const struct ld_plan *plan)
{
	for (uint32_t i = 0; i < plan->kinds.count; i++) {
		const struct ld_kind *kind = &plan->kinds.list[i];
		const struct flight_diagnostic *d = &kind->first;
		struct pr_buffer text = {0};
		pr_buffer_printf(&text, "%s:%u:",
			ld_plan_of_assignment(d->code) ? options->load.assign : options->words[0],
			d->line);
		if (d->column > 0) {
			pr_buffer_printf(&text, "%u:", d->column);
		}
		pr_buffer_printf(&text, " %s: %s: ",
			flight_code_severity(d->code) == FLIGHT_WARNING ? "warning" : "error",
			flight_code_name(d->code));
		ld_kind_print(&text, kind);
		struct pr_buffer plain = {0};
		tr_escape_add(&plain, rt_bytes_of(text.data, text.size));
		fprintf(stderr, "%.*s\n", (int)plain.size, plain.data);
		pr_buffer_clear(&plain);
		pr_buffer_clear(&text);
	}
	if (plan->kinds.others > 0) {
		fprintf(stderr, "... and %u more of other kinds\n", plan->kinds.others);
	}
}

/* Reports what --lenient has skipped. */
static void print_left_out(const struct ld_plan *plan)
{
	if (plan->wrong_records + plan->wrong_rows > 0) {
		fprintf(stderr,
			"troupe: skipped as invalid: %u records of the schedule, %u of %u "
			"assignment rows\n",
			plan->wrong_records, plan->wrong_rows, plan->asked);
	}
}

static void ssim_load_print_summary(const struct tr_options *options, const struct ld_plan *plan,
	const struct ld_counters *counters, const char *state)
{
	if (options->json) {
		struct pr_buffer line = {0};
		ld_report(&line, state, plan, counters, NULL);
		tr_print_line(&line);
		pr_buffer_clear(&line);
		return;
	}
	const struct {
		const char *name;
		uint32_t number;
	} lines[] = {{"leg records", plan->leg_records}, {"dated legs", plan->leg_count},
		{"assignment rows", plan->asked}, {"  unmatched", plan->unmatched},
		{"  left out", plan->wrong_rows}, {"unassigned legs", ld_plan_unassigned(plan)},
		{"rotations", plan->rotation_count}, {"legs accepted", counters->accepted},
		{"  rejected, overlap", counters->rejected}};
	size_t count = sizeof(lines) / sizeof(lines[0]);
	count -= options->load.assign == NULL ? 7 : options->dry_run ? 2 : 0;
	for (size_t i = 0; i < count; i++) {
		printf("%-20s %9u\n", lines[i].name, lines[i].number);
	}
}

static enum tr_exit load_minima(enum ld_minima_of of, const char *path, const struct ld_plan *plan,
	struct troupe_client *client)
{
	struct ld_minima *minima = NULL;
	struct rt_errinfo info = {0};
	char error[LD_TEXT_BYTES] = "";
	if (path == NULL) {
		return TR_DONE;
	}
	if (ld_minima_read(of, path, &minima, &info) != RT_OK) {
		fprintf(stderr, "troupe: %s: %s\n", path, info.text);
		return TR_USAGE;
	}
	int code = ld_minima_set(minima, client, &interrupted, error);
	fprintf(stderr, "troupe: %s: %u minimal ground times", path, ld_minima_count(minima));
	if (code == TROUPE_OK) {
		fprintf(stderr, " set\n");
	} else {
		fprintf(stderr, ": %s: %s\n", troupe_code_name(code), error);
	}
	if (!ld_minima_fit(minima, plan)) {
		fprintf(stderr, "troupe: %s: warning: the file names none of the schedule's %s\n",
			path, of == LD_AIRPORTS ? "airports" : "airplanes");
	}
	ld_minima_free(minima);
	return tr_exit_of(code);
}

static enum tr_exit ssim_load_execute(
	const struct tr_options *options, const struct ld_run *what, struct ld_counters *counters)
{
	struct ld_run run = *what;
	char id[37];
	char error[LD_TEXT_BYTES] = "";
	struct progress progress = {
		.commands = ld_load_commands(run.plan), .terminal = isatty(STDERR_FILENO) == 1};
	run.progress = show_progress;
	run.arg = &progress;
	flight_uuid_write(run.id, id);
	fprintf(stderr, "troupe: load %s\n", id); /* for --resume, if this process is killed */
	int code = ld_load_run(&run, counters, error);
	fprintf(stderr, "%stroupe: %u commands in %.2f s, %.0f/s\n", progress.terminal ? "\n" : "",
		counters->commands, counters->seconds, counters->commands / counters->seconds);
	if (code != TROUPE_OK) {
		tr_terminal_error("%s: %s: %s", options->url, troupe_code_name(code), error);
		fprintf(stderr,
			"The same command with --resume %s continues where this run stopped.\n",
			id);
		return tr_exit_of(code);
	}
	if (counters->refused > 0) {
		tr_terminal_error("%u commands were refused; the first was %s", counters->refused,
			counters->refusal);
		return TR_REFUSED;
	}
	return TR_DONE;
}

static enum tr_exit ssim_load_plan(const struct tr_options *options, const struct ld_plan *plan)
{
	struct ld_counters counters = {0};
	struct ld_run run = {.plan = plan, .stop = &interrupted};
	if (options->load.resume == NULL) {
		ld_id_make(run.id);
	} else if (!flight_uuid_read(run.id, options->load.resume)) {
		return TR_FAIL(TR_USAGE, "--resume: expected the UUID of a load");
	}
	run.client = tr_client_open(options);
	if (run.client == NULL) {
		return TR_USAGE;
	}
	catch_interrupt();
	enum tr_exit code = load_minima(LD_AIRPORTS, options->load.airports, plan, run.client);
	code = code == TR_DONE
		       ? load_minima(LD_AIRPLANES, options->load.airplanes, plan, run.client)
		       : code;
	if (code == TR_DONE) {
		code = ssim_load_execute(options, &run, &counters);
		ssim_load_print_summary(
			options, plan, &counters, code == TR_DONE ? "done" : "failed");
	}
	troupe_client_close(run.client);
	return code;
}

enum tr_exit tr_load_ssim(const struct tr_options *options)
{
	struct ld_plan *plan = NULL;
	struct rt_errinfo info = {0};
	struct ld_files files = {.schedule = options->words[0],
		.assignment = options->load.assign,
		.lenient = options->load.lenient,
		.horizon = FLIGHT_OPEN};
	if (options->load.assign == NULL && !options->dry_run) {
		return TR_FAIL(
			TR_USAGE, "--assign FILE is missing; only --dry-run works without it");
	}
	if (options->load.horizon != NULL &&
		(strlen(options->load.horizon) != RT_DATE_CHARS - 1 ||
			!rt_date_parse(options->load.horizon, &files.horizon))) {
		return TR_FAIL(TR_USAGE, "--horizon: expected a date like 2026-10-24");
	}
	if (ld_plan_make(&files, &plan, &info) != RT_OK) {
		fprintf(stderr, "troupe: %s\n", info.text);
		return TR_USAGE;
	}
	print_diagnostics(options, plan);
	enum tr_exit code = TR_DONE;
	if (!ld_plan_good(plan, options->load.lenient)) {
		bool some = ld_plan_good(plan, true) && plan->leg_count > 0;
		fprintf(stderr, "troupe: nothing was loaded%s\n",
			some ? "; --lenient skips the invalid records" : "");
		code = TR_USAGE;
	} else if (options->dry_run) {
		print_left_out(plan);
		ssim_load_print_summary(options, plan, &(struct ld_counters){0}, "read");
	} else {
		print_left_out(plan);
		code = ssim_load_plan(options, plan);
	}
	ld_plan_free(plan);
	return code;
}
