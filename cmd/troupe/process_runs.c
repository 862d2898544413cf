/* process_runs.c - troupe process runs, result and cancel. */
#include "cmd/troupe/process_runs.h"

#include <inttypes.h>

#include "actors/system/consumer_table.h"
#include "actors/system/run_rows.h"
#include "cmd/run_json.h"
#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/projection/request.h"
#include "cmd/troupe/table.h"
#include "cmd/troupe/timers/table.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/shell.h"

#define PAGE_RUNS   500u
#define WAIT_MS     5000
#define SHARD_CHARS 24u

/* ---- a run as text ---- */

static void runs_add_time(struct pr_buffer *out, const char *label, uint64_t ms)
{
	if (ms != 0) {
		pr_buffer_str(out, label);
		tr_timetable_add_time(out, ms, rt_clock_wall_ms());
	}
}

static void runs_add_operation(struct pr_buffer *out, const json_t *op)
{
	const uint64_t attempts = cmd_count_of(op, "attempts");
	const bool waits = cmd_text_is(op, "kind", "wait");
	const char *error = cmd_text_of(op, "error");
	pr_buffer_printf(
		out, "\n    %-9s %-7s ", cmd_text_of(op, "state"), cmd_text_of(op, "kind"));
	tr_escape_between(out, "", cmd_text_of(op, "name"), "");
	if (!cmd_text_is(op, "type", "")) {
		tr_escape_printf(out, " %s %s/%s", waits ? "of" : "to", cmd_text_of(op, "type"),
			cmd_text_of(op, "id"));
	}
	if (attempts > 1 || (attempts == 1 && error[0] != '\0')) {
		pr_buffer_printf(
			out, ", %" PRIu64 " attempt%s", attempts, attempts == 1 ? "" : "s");
	}
	tr_escape_between(out, ", limit ", cmd_text_of(op, "limit"), "");
	tr_escape_between(out, ", at ", cmd_text_of(op, "position"), "");
	if (cmd_text_is(op, "state", "pending")) {
		runs_add_time(out,
			waits || cmd_text_is(op, "kind", "sleep") ? ", until " : ", due ",
			cmd_count_of(op, "dueMs"));
	}
	tr_escape_between(out, "\n                      ", error, "");
}

static void runs_add_run(struct pr_buffer *out, const json_t *run)
{
	const json_t *ops = json_object_get(run, "operations");
	tr_escape_printf(out, "%s %s  %s event %" PRIu64 " (%s)  %s%s%s",
		cmd_text_of(run, "process"), cmd_text_of(run, "position"),
		cmd_text_of(run, "entity"), cmd_count_of(run, "seq"), cmd_text_of(run, "event"),
		cmd_text_of(run, "state"),
		cmd_flag_of(run, "stuck") && !cmd_text_is(run, "state", "halted") ? ", stuck" : "",
		cmd_flag_of(run, "cancelling") ? ", being cancelled" : "");
	tr_escape_between(out, "\n  reason: ", cmd_text_of(run, "reason"), "");
	runs_add_time(out, "\n  event:  ", cmd_count_of(run, "timeMs"));
	runs_add_time(out, "\n  ended:  ", cmd_count_of(run, "endedMs"));
	tr_escape_between(out, "\n  worker: ", cmd_text_of(run, "worker"), "");
	for (size_t i = 0; i < json_array_size(ops); i++) {
		runs_add_operation(out, json_array_get(ops, i));
	}
}

static const struct tr_column run_columns[] = {{"PROCESS", 0, 0}, {"POSITION", 0, TR_COLUMN_KEY},
	{"ENTITY", 0, 0}, {"EVENT", 0, TR_COLUMN_SPARE}, {"STATE", 0, TR_COLUMN_STATE},
	{"STARTED", 0, TR_COLUMN_SPARE}, {0}};

static void runs_add_row(struct tr_table *table, const json_t *run)
{
	const bool stuck = cmd_flag_of(run, "stuck") && !cmd_text_is(run, "state", "halted");
	tr_table_text(table, cmd_text_of(run, "process"));
	tr_table_text(table, cmd_text_of(run, "position"));
	tr_table_text(table, cmd_text_of(run, "entity"));
	tr_table_text(table, cmd_text_of(run, "event"));
	tr_table_text(table, cmd_flag_of(run, "cancelling") ? "cancelling"
			     : stuck                        ? "stuck"
							    : cmd_text_of(run, "state"));
	tr_table_text(
		table, tr_format_distance(cmd_count_of(run, "timeMs"), rt_clock_wall_ms()).text);
	tr_escape_between(tr_table_below(table), "  ", cmd_text_of(run, "reason"), "");
}

/* Returns false if standard output can no longer be written. */
static bool runs_print(const struct tr_options *options, const json_t *run, bool first)
{
	struct pr_buffer text = {0};
	const bool people = tr_is_for_people(options);
	const json_t *shown = people ? json_object_get(run, "result") : run;
	char *json = shown != NULL ? json_dumps(shown, JSON_COMPACT | JSON_ENCODE_ANY) : NULL;
	if (people) {
		pr_buffer_str(&text, first ? "" : "\n");
		runs_add_run(&text, run);
	}
	tr_escape_between(&text, people ? "\n  result: " : "",
		json != NULL ? json : cmd_text_of(run, "resultText"), "");
	free(json);
	pr_buffer_str(&text, "\n");
	struct pr_buffer lines = {0};
	if (people) {
		tr_table_add_lines(&lines, &text, TR_PLAIN);
		pr_buffer_clear(&text);
	}
	return tr_print_text(people ? &lines : &text);
}

/* ---- calls ---- */

struct runs_call {
	const struct tr_options *options;
	enum troupe_kind kind;
	const char *name;
	char shard[SHARD_CHARS]; /* the call's entity id: a shard number or AC_RUNS_ALL */
	json_t *ask;
	bool quiet; /* true if a failure is not to be printed */
	bool timed_out;
};

/* Returns the name as a JSON string, or "?" if it is not UTF-8. JSON cannot hold such a name, and
 * no process manager has one. */
static json_t *runs_name(const char *process)
{
	json_t *name = json_string(process);
	return name != NULL ? name : json_string("?");
}

static struct runs_call runs_call_new(const struct tr_options *options, enum troupe_kind kind,
	const char *name, const char *process)
{
	return (struct runs_call){.options = options,
		.kind = kind,
		.name = name,
		.shard = AC_RUNS_ALL,
		.ask = RT_MUST(json_pack("{s:o}", "process", runs_name(process)))};
}

/* Narrows the call to the event SHARD:OFFSET. Prints an error and returns false for other text. */
static bool runs_call_select(struct runs_call *call, const char *word)
{
	json_t *event = RT_MUST(json_object());
	const bool good = tr_projection_parse_event(word, event);
	snprintf(call->shard, sizeof(call->shard), "%" PRIu64, cmd_count_of(event, "shard"));
	(void)json_object_set(call->ask, "offset", json_object_get(event, "offset"));
	json_decref(event);
	return good;
}

/* Makes the call. The caller releases *out: the listing (run_json.h), or NULL on failure. */
static enum tr_exit runs_call_make(struct runs_call *call, json_t **out)
{
	struct troupe_client *client = tr_client_open(call->options);
	struct troupe_answer answer;
	*out = NULL;
	if (client == NULL) {
		return TR_USAGE;
	}
	char *json = RT_MUST(json_dumps(call->ask, JSON_COMPACT));
	const struct troupe_call made =
		tr_json_call(call->kind, AC_RUNS_TYPE, call->shard, call->name, rt_bytes_str(json));
	enum tr_exit code = tr_exit_of(troupe_client_call(client, &made, &answer));
	call->timed_out = answer.code == TROUPE_TIMEOUT;
	if (code == TR_DONE) {
		*out = cmd_runs_parse(answer.payload, answer.payload_size);
		code = *out != NULL ? TR_DONE : tr_client_malformed();
	} else if (!call->quiet && code == TR_REFUSED) {
		tr_terminal_error("refused: %s", answer.error);
	} else if (!call->quiet) {
		(void)tr_client_report(call->options, &answer);
	}
	troupe_answer_free(&answer);
	troupe_client_close(client);
	free(json);
	return code;
}

/* Sets the call's cursor to the page after `page`. Returns false if `page` is the last. */
static bool runs_call_turn_page(struct runs_call *call, const json_t *page)
{
	(void)json_object_set_new(call->ask, "after", json_string(cmd_text_of(page, "next")));
	return !cmd_text_is(page, "next", "");
}

json_t *tr_runs_that_differ(const struct tr_options *options, const char *name)
{
	struct runs_call call = runs_call_new(options, TROUPE_QUERY, "Runs", name);
	json_t *found = RT_MUST(json_object()), *page, *run;
	size_t i;
	call.quiet = true;
	(void)json_object_set_new(call.ask, "state", json_string("halted"));
	for (bool more = true; more;) {
		if (runs_call_make(&call, &page) != TR_DONE ||
			json_array_size(json_object_get(page, "missed")) > 0) {
			json_decref(found);
			found = NULL;
		}
		json_array_foreach(json_object_get(page, "runs"), i, run)
		{
			if (cmd_flag_of(run, "differs")) {
				(void)json_object_set(
					found, cmd_text_of(run, "position"), json_true());
			}
		}
		more = found != NULL && runs_call_turn_page(&call, page);
		json_decref(page);
	}
	json_decref(call.ask);
	return found;
}

/* ---- troupe process runs ---- */

#define NOT_A_NAME                                                                              \
	"expected the name of a process manager, found \"%s\"; write NAME SHARD:OFFSET for an " \
	"event, or --entity TYPE/ID"

/* Fills the call from the command line. Prints an error and returns false if that is invalid. */
static bool runs_read_filters(struct runs_call *call)
{
	const struct tr_options *options = call->options;
	const char *state = options->runs.state;
	struct tr_entity entity;
	if (options->word_count > 0 && options->words[0][0] == '\0') {
		return TR_FAIL(false, NOT_A_NAME, options->words[0]);
	}
	if (options->word_count > 1 && !runs_call_select(call, options->words[1])) {
		return false;
	}
	if (options->runs.entity != NULL) {
		if (!tr_entity_of(options->runs.entity, &entity)) {
			return false;
		}
		if (json_object_set_new(call->ask, "type", json_string(entity.type)) != 0 ||
			json_object_set_new(call->ask, "id", json_string(entity.id)) != 0) {
			return TR_FAIL(false, "--entity: expected text in UTF-8");
		}
	}
	if (state == NULL) {
		state = options->word_count > 1 || options->runs.entity != NULL ? "all"
										: "unfinished";
	}
	(void)json_object_set_new(call->ask, "operations", json_true());
	return json_object_set_new(call->ask, "state",
		       json_string(strcmp(state, "all") == 0 ? "" : state)) == 0 ||
	       TR_FAIL(false, "--state: expected text in UTF-8");
}

static bool runs_is_in_nodes(const struct tr_options *options, const char *name)
{
	json_t *status = tr_client_try(options, &tr_status_call);
	const json_t *all = json_object_get(status, PR_FIELD(consumers));
	bool found = false;
	for (size_t i = 0; i < json_array_size(all); i++) {
		const json_t *one = json_array_get(all, i);
		found = found || (cmd_text_is(one, PR_FIELD(name), name) &&
					 cmd_flag_of(one, PR_FIELD(hasRuns)));
	}
	json_decref(status);
	return found;
}

/* Fails for an unknown name, so that a typo does not look like a healthy process manager. */
static enum tr_exit runs_check_name(const struct tr_options *options)
{
	if (options->word_count > 0) {
		const struct troupe_call list = tr_json_call(TROUPE_QUERY, AC_CONSUMERS_TYPE,
			AC_RUNS_ALL, "List", rt_bytes_str("{\"kind\":\"process\"}"));
		json_t *listing = tr_client_try(options, &list);
		const json_t *all = json_object_get(listing, PR_FIELD(consumers));
		bool known = listing == NULL;
		for (size_t i = 0; i < json_array_size(all); i++) {
			known = known || cmd_text_is(json_array_get(all, i), PR_FIELD(name),
						 options->words[0]);
		}
		json_decref(listing);
		if (!known && strpbrk(options->words[0], ":/") != NULL) {
			return TR_FAIL(TR_USAGE, NOT_A_NAME, options->words[0]);
		}
		if (!known && !runs_is_in_nodes(options, options->words[0])) {
			return TR_FAIL(TR_USAGE,
				"no worker has joined as the process manager \"%s\"; see troupe "
				"process list",
				options->words[0]);
		}
	}
	return TR_DONE;
}

enum tr_exit tr_process_runs(const struct tr_options *options)
{
	struct runs_call call = runs_call_new(
		options, TROUPE_QUERY, "Runs", options->word_count > 0 ? options->words[0] : "");
	const uint64_t limit = options->limit > 0 ? options->limit : UINT64_MAX;
	enum tr_exit code = runs_read_filters(&call) ? TR_DONE : TR_USAGE;
	uint64_t count = 0;
	bool incomplete = false;
	/* The runs of one event or entity are shown with their operations instead. */
	const bool as_table = tr_is_for_people(options) && options->word_count < 2 &&
			      options->runs.entity == NULL;
	struct tr_table table = {.columns = run_columns, .noun = "runs"};
	for (bool more = code == TR_DONE; more;) {
		json_t *page, *item;
		size_t i;
		(void)json_object_set_new(call.ask, "limit",
			json_integer((json_int_t)(limit - count < PAGE_RUNS ? limit - count
									    : PAGE_RUNS)));
		code = runs_call_make(&call, &page);
		more = runs_call_turn_page(&call, page);
		json_array_foreach(json_object_get(page, "runs"), i, item)
		{
			if (as_table) {
				runs_add_row(&table, item);
			} else {
				more = runs_print(options, item, count == 0) && more;
			}
			count++;
		}
		more = tr_table_flush(&table) && more;
		json_array_foreach(json_object_get(page, "missed"), i, item)
		{
			tr_terminal_error("the list is incomplete: %s", json_string_value(item));
			incomplete = true;
		}
		if (more && count >= limit) {
			tr_terminal_error("the list was cut off at --limit; more runs may exist");
			more = false;
		}
		json_decref(page);
	}
	if (code == TR_DONE && (incomplete || count == 0)) {
		code = incomplete ? TR_UNAVAILABLE : runs_check_name(options);
	}
	if (code == TR_DONE && tr_is_for_people(options) && (as_table || count == 0)) {
		tr_table_print(&table);
	}
	json_decref(call.ask);
	return code;
}

/* ---- one event ---- */

/* Makes the call for NAME SHARD:OFFSET, prints its runs, and frees the call. */
static enum tr_exit runs_call_at_event(struct runs_call *call, json_t **out)
{
	*out = NULL;
	const enum tr_exit code = runs_call_select(call, call->options->words[1])
					  ? runs_call_make(call, out)
					  : TR_USAGE;
	const json_t *runs = json_object_get(*out, "runs");
	for (size_t i = 0; i < json_array_size(runs); i++) {
		(void)runs_print(call->options, json_array_get(runs, i), i == 0);
	}
	json_decref(call->ask);
	return code;
}

enum tr_exit tr_process_cancel(const struct tr_options *options)
{
	struct runs_call call = runs_call_new(options, TROUPE_COMMAND, "Cancel", options->words[0]);
	json_t *listing;
	enum tr_exit code = runs_call_at_event(&call, &listing);
	if (code == TR_DONE && json_array_size(json_object_get(listing, "runs")) == 0) {
		code = TR_FAIL(TR_REFUSED,
			"%s has no unfinished run at %s; see troupe process runs",
			options->words[0], options->words[1]);
	}
	json_decref(listing);
	return code;
}

/* Returns, as an array that the caller releases, the runs that the command's arguments select:
 * those of the process manager NAME for the record at SHARD:OFFSET. Returns NULL, and prints no
 * error, if the call fails. */
static json_t *runs_try_at_event(const struct tr_options *options)
{
	struct runs_call call = runs_call_new(options, TROUPE_QUERY, "Runs", options->words[0]);
	json_t *listing = NULL, *runs = NULL;
	call.quiet = true;
	if (runs_call_select(&call, options->words[1]) &&
		runs_call_make(&call, &listing) == TR_DONE) {
		runs = RT_MUST(json_array());
		(void)json_array_extend(runs, json_object_get(listing, "runs"));
	}
	json_decref(listing);
	json_decref(call.ask);
	return runs;
}

bool tr_runs_skip_removed(const struct tr_options *options, enum tr_exit *out_code)
{
	json_t *runs = runs_try_at_event(options), *listing;
	const json_t *run = json_array_get(runs, 0);
	const bool has = run != NULL && (cmd_count_of(run, "endedMs") > 0 ||
						!runs_is_in_nodes(options, options->words[0]));
	json_decref(runs);
	if (has) {
		struct runs_call call =
			runs_call_new(options, TROUPE_COMMAND, "Skip", options->words[0]);
		*out_code = runs_call_at_event(&call, &listing);
		json_decref(listing);
	}
	return has;
}

bool tr_runs_have_none_at(const struct tr_options *options, bool unfinished)
{
	static const char *const open[] = {"queued", "running", "waiting", "halted"};
	json_t *runs = runs_try_at_event(options);
	bool none = runs != NULL;
	for (size_t i = 0; i < json_array_size(runs); i++) {
		for (size_t k = 0; k < sizeof(open) / sizeof(open[0]); k++) {
			none = none && unfinished &&
			       !cmd_text_is(json_array_get(runs, i), "state", open[k]);
		}
	}
	json_decref(runs);
	return none;
}

void tr_runs_say_left(const struct tr_options *options)
{
	struct runs_call call = runs_call_new(options, TROUPE_QUERY, "Runs", options->words[0]);
	json_t *listing = NULL;
	call.quiet = true;
	(void)json_object_set_new(call.ask, "state", json_string("unfinished"));
	(void)json_object_set_new(call.ask, "limit", json_integer(1));
	if (runs_call_make(&call, &listing) == TR_DONE &&
		json_array_size(json_object_get(listing, "runs")) > 0) {
		tr_terminal_error(
			"%s has unfinished runs, which stay, and hold back erasures of their "
			"entities; list them with `troupe process runs %s`, and skip them or "
			"start a worker again",
			options->words[0], RT_SHELL_QUOTE(options->words[0]));
	}
	json_decref(listing);
	json_decref(call.ask);
}

static void runs_say_unfinished(const struct tr_options *options)
{
	json_t *runs = runs_try_at_event(options), *run;
	size_t i;
	json_array_foreach(runs, i, run)
	{
		tr_terminal_error(
			"the run is %s: %s", cmd_text_of(run, "state"), cmd_text_of(run, "reason"));
	}
	json_decref(runs);
}

enum tr_exit tr_process_result(const struct tr_options *options)
{
	struct runs_call call = runs_call_new(options, TROUPE_QUERY, "Result", options->words[0]);
	json_t *listing;
	/* Each call waits up to WAIT_MS for the run to end; the client repeats it until
	 * --timeout. */
	(void)json_object_set_new(call.ask, "wait_ms", json_integer(WAIT_MS));
	enum tr_exit code = runs_call_at_event(&call, &listing);
	if (call.timed_out) {
		runs_say_unfinished(options);
	}
	const json_t *runs = json_object_get(listing, "runs");
	for (size_t i = 0; i < json_array_size(runs); i++) {
		code = cmd_text_is(json_array_get(runs, i), "state", "done") ? code : TR_REFUSED;
	}
	if (cmd_flag_of(listing, "expired")) {
		code = TR_FAIL(TR_REFUSED,
			"the run at %s has ended, but its outcome is no longer kept",
			options->words[1]);
	} else if (code == TR_DONE && json_array_size(runs) == 0) {
		tr_terminal_error("the run at %s has ended without a result, or there was none",
			options->words[1]);
	}
	json_decref(listing);
	return code;
}
