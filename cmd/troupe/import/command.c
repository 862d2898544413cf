/* command.c - troupe import: reads and checks the whole input, and only then writes its events. */
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "actors/call/call.h"
#include "actors/call/sweep_calls.h"
#include "cmd/text.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/import/deleted.h"
#include "cmd/troupe/import/history.h"
#include "cmd/troupe/import/renames.h"
#include "cmd/troupe/import/rows.h"
#include "cmd/troupe/import/transfer.h"
#include "cmd/troupe/import/values.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"
#include "runtime/base/instant.h"

#define PROGRESS_EVENTS 4096u
#define FUTURE_MS       (10u * 60u * 1000u) /* how far the source's clock may be ahead */

struct import_run {
	struct ps_pid_table deleted; /* see deleted.h */
	struct tr_transfer_counts counts;
	const struct tr_options *options;
	struct tr_diagnostics report;
	struct troupe_client *client;
	struct tr_types *types;
	struct tr_history *history;
	struct tr_renames renames;
	struct tr_replacement replacement;
	enum tr_numbering numbering;
	struct rt_zone zone, data_zone;
	uint64_t packed_times; /* how many times look like 202003041200 */
	uint64_t passed;    /* a hash of the last entity that a pass has kept from its transfer */
	uint64_t events;    /* the number of events in the input */
	uint64_t latest_ms; /* cached upper limit for the time of an event */
	struct rt_errinfo info;
	/* Buffers for the fields of the current event. */
	struct pr_buffer tags, metadata;
	uint8_t trace[PR_TRACE_CHARS];
	uint64_t command;
	struct tr_lines lines;
};

/* ---- rows ---- */

static rt_err import_in_column(struct import_run *run, const char *column, rt_err err)
{
	return err == RT_OK ? RT_OK : rt_errinfo_wrap(&run->info, RT_E_INVAL, "%s", column);
}

static rt_err import_take_numbers(
	struct import_run *run, const struct tr_row *row, struct pr_event *out)
{
	const struct rt_bytes seq = row->cells[TR_COLUMN_SEQ];
	const struct rt_bytes version =
		row->cells[row->cells[TR_COLUMN_DATA_VERSION].size > 0 ? TR_COLUMN_DATA_VERSION
								       : TR_COLUMN_VERSION];
	uint64_t number = 0;
	out->seq = TR_HISTORY_NO_SEQ;
	if (seq.size > 0) {
		RT_TRY(import_in_column(run, "seq", tr_value_number(seq, &out->seq, &run->info)));
	}
	if (out->seq == 0 && run->numbering == TR_FROM_1) {
		return rt_errinfo_set(&run->info, RT_E_INVAL,
			"seq: is 0, but an entity's events count from 1; use --seq-from 0, or "
			"--renumber for one counter of all entities");
	}
	if (version.size > 0) {
		RT_TRY(import_in_column(
			run, "version", tr_value_number(version, &number, &run->info)));
	}
	if (version.size > 0 && (number == 0 || number > UINT32_MAX)) {
		return rt_errinfo_set(&run->info, RT_E_INVAL,
			"version: expected the version of the event's type, from 1, found %s",
			tr_found_of(version).text);
	}
	out->version = (uint32_t)number;
	return RT_OK;
}

static rt_err import_take_time(struct import_run *run, struct rt_bytes cell, uint64_t *out_ms)
{
	char time[RT_INSTANT_CHARS];
	RT_TRY(tr_value_time(cell, run->options->import.time_zone != NULL ? &run->zone : NULL,
		out_ms, &run->info));
	if (*out_ms > run->latest_ms) {
		run->latest_ms = rt_clock_wall_ms() + FUTURE_MS;
	}
	if (*out_ms <= run->latest_ms) {
		return RT_OK;
	}
	rt_instant_print(*out_ms, time);
	return rt_errinfo_set(&run->info, RT_E_INVAL, "%s is in the future", time);
}

/* Parses the columns that all events of one command share, such as time and metadata. */
static rt_err import_take_context(
	struct import_run *run, const struct tr_row *row, struct pr_event *out)
{
	const struct rt_bytes *cells = row->cells;
	struct pr_trace trace = {0};
	RT_TRY(import_in_column(
		run, "time", import_take_time(run, cells[TR_COLUMN_TIME], &out->time_ms)));
	run->packed_times += tr_value_is_packed_time(cells[TR_COLUMN_TIME]);
	if (tr_value_is_below_ms(cells[TR_COLUMN_TIME]) &&
		tr_diagnostics_is_first(&run->report, TR_NOTICE_TIME)) {
		tr_diagnostics_notice(&run->report, row->line,
			"time: the digits below a millisecond are dropped%s" TR_NAMED_ONCE,
			run->options->import.in_time_order
				? ", so within one the lines must be in order"
				: "");
	}
	if (rt_bytes_has_suffix(out->id, ".0") &&
		tr_diagnostics_is_first(&run->report, TR_NOTICE_ID)) {
		tr_diagnostics_notice(&run->report, row->line,
			"id: keeps its \".0\", which pandas adds to whole numbers" TR_NAMED_ONCE);
	}
	RT_TRY(import_in_column(
		run, "metadata", tr_value_metadata(out->metadata, &run->metadata, &run->info)));
	out->metadata = rt_bytes_of(run->metadata.data, run->metadata.size);
	if (cells[TR_COLUMN_TRACEPARENT].size > 0 &&
		!pr_trace_read(cells[TR_COLUMN_TRACEPARENT], &trace)) {
		return rt_errinfo_set(&run->info, RT_E_INVAL,
			"traceparent: expected 00-TRACE-PARENT-FLAGS of W3C Trace Context, found "
			"%s",
			tr_found_of(cells[TR_COLUMN_TRACEPARENT]).text);
	}
	out->traceparent = pr_trace_print(&trace, run->trace);
	if (cells[TR_COLUMN_COMMAND_ID].size > 0) {
		run->command =
			rt_hash(cells[TR_COLUMN_COMMAND_ID].data, cells[TR_COLUMN_COMMAND_ID].size);
		out->command_id = rt_bytes_of(&run->command, sizeof(run->command));
	}
	/* Recognize a carry command, whose events alone give the entity's state, by its sender.
	 * Match the suffix, because an earlier import adds a prefix to `by`. */
	if (rt_bytes_has_suffix(cells[TR_COLUMN_BY], AC_RETENTION_BY)) {
		out->by = rt_bytes_str(AC_RETENTION_BY);
	}
	return RT_OK;
}

/* Returns RT_E_INVAL if the row is not a valid event. */
static rt_err import_take_row(struct import_run *run, const struct tr_row *row)
{
	struct pr_event event = {.type = row->cells[TR_COLUMN_TYPE],
		.id = row->cells[TR_COLUMN_ID],
		.manifest = row->cells[TR_COLUMN_EVENT],
		.payload = row->cells[TR_COLUMN_DATA],
		.metadata = row->cells[TR_COLUMN_METADATA],
		.offset = row->line};
	tr_renames_apply(&run->renames, &event);
	if (!ac_id_is_good(event.id)) {
		return rt_errinfo_set(&run->info, RT_E_INVAL,
			"id: expected 1 to %u bytes without whitespace, control characters or '|', "
			"found %s",
			PR_ID_MAX, tr_found_of(event.id).text);
	}
	RT_TRY(import_take_numbers(run, row, &event));
	RT_TRY(import_take_context(run, row, &event));
	RT_TRY(import_in_column(
		run, "tags", tr_value_tags(row->cells[TR_COLUMN_TAGS], &run->tags, &run->info)));
	event.tags = rt_bytes_of(run->tags.data, run->tags.size);
	RT_TRY(tr_types_encode(run->types, &event, &run->info));
	return run->report.problems == 0 ? tr_history_add(run->history, &event, &run->info) : RT_OK;
}

/* ---- phases ---- */

static enum tr_exit import_fail(struct import_run *run)
{
	tr_diagnostics_clear_progress(&run->report);
	return TR_FAIL(TR_USAGE, "%s: %s", run->report.source, run->info.text);
}

static enum tr_exit import_end_phase(struct import_run *run)
{
	const uint64_t problems = run->report.problems;
	if (problems == 0) {
		return TR_DONE;
	}
	tr_diagnostics_clear_progress(&run->report);
	return TR_FAIL(TR_USAGE, "nothing was imported, because of %s problem%s%s",
		tr_format_integer(problems).text, problems == 1 ? "" : "s",
		problems > TR_PROBLEMS_SHOWN ? "; the first ones are above" : "");
}

static enum tr_exit import_read(struct import_run *run)
{
	struct tr_rows *rows = tr_rows_new(&run->lines, &run->report);
	struct tr_row row;
	rt_err err = RT_OK;
	while (err == RT_OK && tr_rows_next(rows, &row)) {
		err = import_take_row(run, &row);
		if (err == RT_E_INVAL) {
			tr_diagnostics_problem(&run->report, row.line, "%s", run->info.text);
			err = RT_OK;
		}
		if (run->events++ % PROGRESS_EVENTS == 0) {
			tr_diagnostics_progress(
				&run->report, "reading", run->events, tr_lines_share(&run->lines));
		}
	}
	tr_rows_free(rows);
	if (err == RT_E_UNAVAILABLE) {
		return tr_types_exit(run->types);
	}
	if (err != RT_OK || tr_lines_check(&run->lines, &run->info) != RT_OK) {
		return import_fail(run);
	}
	if (run->events == 0 && run->report.problems == 0) {
		(run->options->import.fail_if_empty
				? tr_diagnostics_problem
				: tr_diagnostics_notice)(&run->report, 0, "is empty");
	}
	if (run->packed_times > 0) {
		(run->packed_times == run->events ? tr_diagnostics_problem : tr_diagnostics_notice)(
			&run->report, 0,
			"time: a number such as 202003041200 counts as Unix milliseconds, here a "
			"day in 1976; write a date as 2020-03-04T12:00:00Z");
	}
	tr_renames_name_unused(&run->renames, &run->report);
	return import_end_phase(run);
}

/* Returns true if the event is not for the transfer, and counts it. */
static bool import_passes_over(struct import_run *run, const struct tr_transfer_options *pass,
	const struct pr_event *event)
{
	const struct tr_options *options = run->options;
	const bool is_deleted = tr_deleted_has(&run->deleted, event);
	if (pass->mode == TR_TRANSFER_TRIES) {
		/* An aggregate in the node replays the events while they are written. */
		return is_deleted || ac_event_is_deleted(event->manifest) ||
		       !(options->dry_run || options->import.replace ||
			       options->import.in_time_order ||
			       tr_types_has_workers(run->types, event->type));
	}
	if (!is_deleted && !tr_replacement_has(&run->replacement, event)) {
		return false;
	}
	const uint64_t entity = rt_hash_mix(rt_hash(event->type.data, event->type.size)) +
				rt_hash(event->id.data, event->id.size);
	if (is_deleted && entity != run->passed) {
		tr_diagnostics_left_out(pass->report, event);
	}
	pass->counts->entities += !is_deleted && entity != run->passed;
	++*(is_deleted ? &pass->counts->removed : &pass->counts->written);
	run->passed = entity;
	return true;
}

/* Makes one pass over the sorted events. Without `pass`, it only checks their sequence. */
static enum tr_exit import_pass(struct import_run *run, const struct tr_transfer_options *pass)
{
	static const char *const phases[] = {
		"finishing", "replaying", "comparing", "writing", "writing"};
	struct tr_transfer *transfer = pass != NULL ? tr_transfer_new(pass) : NULL;
	struct pr_event event;
	enum tr_exit code = TR_DONE;
	rt_err err = tr_history_rewind(run->history, &run->info);
	run->counts = (struct tr_transfer_counts){0};
	run->passed = 0;
	for (uint64_t done = 0; err == RT_OK && code == TR_DONE; done++) {
		if (done % PROGRESS_EVENTS == 0 && run->events > 0) {
			tr_diagnostics_progress(&run->report,
				pass != NULL ? phases[pass->mode] : "checking", done,
				(double)done / (double)run->events);
		}
		err = tr_history_next(run->history, &event, &run->info);
		if (err == RT_OK && pass == NULL) {
			tr_replacement_count(&run->replacement, &event);
		} else if (err == RT_OK && (pass->mode == TR_TRANSFER_RELEASES ||
						   !import_passes_over(run, pass, &event))) {
			code = tr_transfer_add(transfer, &event);
		}
	}
	if (code == TR_DONE && err != RT_E_NOTFOUND) {
		code = import_fail(run);
	} else if (code == TR_DONE) {
		code = pass != NULL ? tr_transfer_flush(transfer) : import_end_phase(run);
	}
	tr_transfer_free(transfer);
	return code;
}

static enum tr_exit import_transfer(
	struct import_run *run, enum tr_transfer_mode mode, struct tr_replacement *replacement)
{
	struct tr_diagnostics silent = {0};
	const struct tr_transfer_options pass = {mode, run->options, run->client, run->types,
		replacement != NULL ? &silent : &run->report, &run->counts, replacement};
	return import_pass(run, &pass);
}

/* Has the aggregates replay the input, if the cluster can do that. */
static enum tr_exit import_try_out(struct import_run *run)
{
	const struct tr_options *options = run->options;
	const bool needs_feature = options->import.replace || options->import.in_time_order;
	bool is_on = false;
	if (!needs_feature && !options->dry_run &&
		!tr_types_has_workers(run->types, (struct rt_bytes){0})) {
		return TR_DONE;
	}
	enum tr_exit code = tr_client_has_feature(options, AC_FEATURE_INLETS, &is_on);
	if (code == TR_DONE && is_on) {
		code = import_transfer(run, TR_TRANSFER_TRIES, NULL);
	} else if (code == TR_DONE) {
		(needs_feature ? tr_diagnostics_problem : tr_diagnostics_notice)(&run->report, 0,
			"the events cannot be tried out, replaced or ordered by "
			"time " AC_INLETS_ARE_OFF);
	}
	return code == TR_DONE ? import_end_phase(run) : code;
}

static enum tr_exit import_write_in_time_order(struct import_run *run)
{
	enum tr_exit code = import_transfer(run, TR_TRANSFER_COMPARES, NULL);
	const struct tr_transfer_counts compared = run->counts;
	run->counts.written = 0;
	code = code == TR_DONE ? import_end_phase(run) : code;
	if (code != TR_DONE || compared.written == 0) {
		return code;
	}
	run->report.left_out = TR_PROBLEMS_SHOWN; /* The comparison has named them. */
	code = tr_history_order_by_time(run->history, &run->info) == RT_OK
		       ? import_transfer(run, TR_TRANSFER_CHAINS, NULL)
		       : import_fail(run);
	run->counts.entities = compared.entities;
	return code;
}

static void import_print(const struct import_run *run, const struct tr_transfer_counts *counts)
{
	const bool dry_run = run->options->dry_run;
	const struct {
		const char *name, *words;
		uint64_t count;
	} rest[] = {{"present", "already there", counts->present},
		{"removed", "left out as deleted or expired", counts->removed},
		{"refused", "refused", counts->refused}};
	struct pr_buffer line = {0};
	if (run->options->json) {
		pr_buffer_str(&line, "{");
		pr_json_bool(&line, "ok", counts->refused == 0);
		pr_json_bool(&line, "dryRun", dry_run);
		pr_json_uint(&line, "entities", counts->entities);
		pr_json_uint(&line, "imported", counts->written);
	} else {
		pr_buffer_printf(&line, "%s entit%s: %s event%s %s",
			tr_format_integer(counts->entities).text,
			counts->entities == 1 ? "y" : "ies",
			tr_format_integer(counts->written).text, counts->written == 1 ? "" : "s",
			dry_run ? "would be imported" : "imported");
	}
	for (size_t i = 0; i < sizeof(rest) / sizeof(rest[0]); i++) {
		if (run->options->json) {
			pr_json_uint(&line, rest[i].name, rest[i].count);
		} else if (rest[i].count > 0) {
			pr_buffer_printf(&line, ", %s %s", tr_format_integer(rest[i].count).text,
				rest[i].words);
		}
	}
	if (run->options->import.replace && run->options->json) {
		pr_json_uint(&line, "replacedEntities", run->replacement.count);
	} else if (run->options->import.replace) {
		pr_buffer_printf(&line, "; %s of the entities %sreplaced",
			tr_format_integer(run->replacement.count).text, dry_run ? "would be " : "");
	}
	pr_buffer_str(&line, run->options->json ? "}" : "");
	(void)tr_print_line(&line);
}

/* An interrupted run may have held any entity of the input, so all take commands again. */
static enum tr_exit import_transfer_releases(struct import_run *run)
{
	const struct tr_transfer_counts counts = run->counts;
	const enum tr_exit code = import_transfer(run, TR_TRANSFER_RELEASES, &run->replacement);
	run->counts = counts;
	return code;
}

static enum tr_exit import_replace(struct import_run *run)
{
	const struct tr_options *options = run->options;
	run->replacement = (struct tr_replacement){
		.options = options, .client = run->client, .report = &run->report};
	enum tr_exit code = import_transfer(run, TR_TRANSFER_COMPARES, &run->replacement);
	code = code == TR_DONE ? import_pass(run, NULL) : code;
	code = code == TR_DONE ? tr_replacement_plan(&run->replacement) : code;
	/* One refused entity stops such an import, which must not have removed the others then. */
	if (code == TR_DONE && options->import.in_time_order && !options->dry_run) {
		code = import_transfer(run, TR_TRANSFER_COMPARES, NULL);
		code = code == TR_DONE ? import_end_phase(run) : code;
	}
	run->counts.written = 0;
	if (code != TR_DONE) {
		tr_replacement_cancel(&run->replacement);
	}
	return code == TR_DONE && !options->dry_run ? tr_replacement_run(&run->replacement) : code;
}

static enum tr_exit import_write_all(struct import_run *run)
{
	const struct tr_options *options = run->options;
	enum tr_exit code = options->import.replace ? import_replace(run) : TR_DONE;
	if (code == TR_DONE && options->import.in_time_order && !options->dry_run) {
		code = import_write_in_time_order(run);
	} else if (code == TR_DONE) {
		code = import_transfer(
			run, options->dry_run ? TR_TRANSFER_COMPARES : TR_TRANSFER_WRITES, NULL);
	}
	if (code == TR_DONE && options->import.replace && !options->dry_run) {
		code = import_transfer_releases(run);
	}
	if (code == TR_DONE && run->numbering == TR_RENUMBERED &&
		run->counts.present + run->counts.refused > 0) {
		tr_diagnostics_notice(&run->report, 0,
			"--renumber counts from 1 again, so the input must have each entity's "
			"whole history");
	}
	tr_diagnostics_clear_progress(&run->report);
	if (code == TR_DONE) {
		import_print(run, &run->counts);
	} else if (!run->options->dry_run && (code != TR_USAGE || run->counts.written > 0)) {
		tr_terminal_error("stopped after %s events; run the same import again to go on",
			tr_format_integer(run->counts.written).text);
	}
	if (run->report.problems > TR_PROBLEMS_SHOWN) {
		tr_terminal_error("%s entities were refused; the first ones are above",
			tr_format_integer(run->report.problems).text);
	}
	return code == TR_DONE && run->report.problems > 0 ? TR_REFUSED : code;
}

static enum tr_exit import_run_phases(struct import_run *run)
{
	run->client = tr_client_open(run->options);
	if (run->client == NULL) {
		return TR_USAGE;
	}
	run->types = tr_types_new(run->options, run->client,
		run->options->import.data_time_zone != NULL ? &run->data_zone : NULL, &run->report);
	run->history = tr_history_new(run->numbering, run->types, &run->report);
	enum tr_exit code = import_read(run);
	code = code == TR_DONE ? import_pass(run, NULL) : code;
	if (code == TR_DONE && !run->options->import.revive) {
		code = tr_deleted_fetch(run->options, run->client, &run->deleted);
	}
	code = code == TR_DONE ? import_try_out(run) : code;
	code = code == TR_DONE ? import_write_all(run) : code;
	ps_pid_table_clear(&run->deleted);
	ps_pid_table_clear(&run->replacement.entities);
	tr_history_free(run->history);
	tr_types_free(run->types);
	troupe_client_close(run->client);
	return code;
}

static enum tr_exit import_open(struct import_run *run)
{
	const struct tr_options *options = run->options;
	const char *path = options->word_count > 0 && strcmp(options->words[0], "-") != 0
				   ? options->words[0]
				   : NULL;
	run->report = (struct tr_diagnostics){.source = path != NULL ? path : "standard input",
		.is_terminal = isatty(STDERR_FILENO)};
	if (options->word_count == 0 && isatty(STDIN_FILENO)) {
		return TR_FAIL(TR_USAGE, "name the file to import, or pipe the events in");
	}
	if (options->import.time_zone != NULL &&
		rt_zone_init(&run->zone, options->import.time_zone, &run->info) != RT_OK) {
		return TR_FAIL(TR_USAGE, "--time-zone: %s", run->info.text);
	}
	if (options->import.data_time_zone != NULL &&
		rt_zone_init(&run->data_zone, options->import.data_time_zone, &run->info) !=
			RT_OK) {
		return TR_FAIL(TR_USAGE, "--data-time-zone: %s", run->info.text);
	}
	if (tr_renames_init(&run->renames, options->map, &run->info) != RT_OK) {
		return TR_FAIL(TR_USAGE, "--map: %s", run->info.text);
	}
	uint64_t first = 1;
	if (options->import.seq_from != NULL &&
		(!cmd_text_number(options->import.seq_from, &first) || first > 1 ||
			options->import.renumber)) {
		return TR_FAIL(
			TR_USAGE, "--seq-from takes 0 or 1, and does not go with --renumber");
	}
	run->numbering = options->import.renumber ? TR_RENUMBERED
			 : first == 0             ? TR_FROM_0
						  : TR_FROM_1;
	const int descriptor = path != NULL ? open(path, O_RDONLY | O_CLOEXEC)
					    : fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0);
	const rt_err err = descriptor < 0 ? rt_errinfo_set(&run->info, RT_E_IO, "%m")
					  : tr_lines_open(&run->lines, descriptor, &run->info);
	return err == RT_OK ? TR_DONE : import_fail(run);
}

enum tr_exit tr_import(const struct tr_options *options)
{
	struct import_run *run = RT_MUST(calloc(1, sizeof(*run)));
	run->options = options;
	enum tr_exit code = import_open(run);
	code = code == TR_DONE ? import_run_phases(run) : code;
	tr_lines_close(&run->lines);
	rt_zone_done(&run->zone);
	rt_zone_done(&run->data_zone);
	tr_renames_done(&run->renames);
	pr_buffer_clear(&run->tags);
	pr_buffer_clear(&run->metadata);
	free(run);
	return code;
}
