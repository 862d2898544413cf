/* process.c - troupe process: lists and controls process managers, both in nodes and in workers. */
#include <ctype.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "actors/system/consumer_table.h"
#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/process_runs.h"
#include "cmd/troupe/projection/request.h"
#include "cmd/troupe/projection/table.h"
#include "cmd/troupe/table.h"
#include "cmd/troupe/watch.h"
#include "proto/status_fields.h"
#include "runtime/base/shell.h"

#define PROCESSES_MAX 64u
#define ONLY_PROCESS  "\"kind\":\"process\""
#define COUNTER       (TR_COLUMN_NUMBER | TR_COLUMN_TIGHT)

/* The totals of one process manager over a node's threads. */
struct row {
	const char *name, *again;
	uint64_t shards, events, orders, refused, in_flight, behind_ms;
	size_t halted;
};

struct rows {
	json_t *status; /* owns the strings that the rows point to */
	struct row at[PROCESSES_MAX];
	size_t count;
};

static struct row *cli_process_row_of(struct rows *rows, const char *name)
{
	for (size_t i = 0; i < rows->count; i++) {
		if (strcmp(rows->at[i].name, name) == 0) {
			return &rows->at[i];
		}
	}
	if (rows->count == PROCESSES_MAX) {
		return NULL;
	}
	rows->at[rows->count] = (struct row){.name = name, .again = ""};
	return &rows->at[rows->count++];
}

static void add_process(struct rows *rows, const json_t *process)
{
	const char *name = json_string_value(json_object_get(process, PR_FIELD(name)));
	const char *again = cmd_text_of(process, PR_FIELD(triesAgain));
	struct row *row = name == NULL ? NULL : cli_process_row_of(rows, name);
	if (row == NULL) {
		return;
	}
	uint64_t behind = cmd_count_of(process, PR_FIELD(behindMs));
	row->shards += cmd_count_of(process, PR_FIELD(shards));
	row->events += cmd_count_of(process, PR_FIELD(events));
	row->orders += cmd_count_of(process, PR_FIELD(orders));
	row->refused += cmd_count_of(process, PR_FIELD(refused));
	row->in_flight += cmd_count_of(process, PR_FIELD(underWay));
	row->behind_ms = behind > row->behind_ms ? behind : row->behind_ms;
	row->halted += json_array_size(json_object_get(process, PR_FIELD(haltedAt)));
	row->again = again[0] != '\0' ? again : row->again;
}

/* Parses a node's status. Returns false if the JSON is not an object. */
static bool cli_process_read_rows(struct rt_bytes json, struct rows *out)
{
	*out = (struct rows){.status = cmd_json_parse(json.data, json.size)};
	const json_t *threads = cmd_status_threads(out->status);
	for (size_t i = 0; i < json_array_size(threads); i++) {
		const json_t *processes =
			json_object_get(json_array_get(threads, i), PR_FIELD(processes));
		for (size_t k = 0; k < json_array_size(processes); k++) {
			add_process(out, json_array_get(processes, k));
		}
	}
	return json_is_object(out->status);
}

static const struct tr_column process_columns[] = {{"PROCESS", 16, TR_COLUMN_FIXED},
	{"STATE", 11, TR_COLUMN_STATE | TR_COLUMN_FIXED | TR_COLUMN_TIGHT}, {"EVENTS", 10, COUNTER},
	{"COMMANDS", 10, COUNTER}, {"REFUSED", 8, COUNTER | TR_COLUMN_SPARE},
	{"IN FLIGHT", 10, COUNTER}, {"LAG MS", 10, COUNTER},
	{"SHARDS", 7, COUNTER | TR_COLUMN_SPARE}, {0}};

static void cli_process_add_count(struct tr_table *table, uint64_t count)
{
	if (tr_terminal_columns() > 0) {
		tr_table_count(table, count);
	} else {
		tr_table_cell(table, "%" PRIu64, count);
	}
}

/* Adds the cell of an integer member, or "?" if it is missing. */
static void cli_process_add_member(struct tr_table *table, const json_t *object, const char *name)
{
	if (json_is_integer(json_object_get(object, name))) {
		cli_process_add_count(table, cmd_count_of(object, name));
	} else {
		tr_table_text(table, "?");
	}
}

static bool cli_process_is_in_workers(const json_t *consumer)
{
	return cmd_text_is(consumer, PR_FIELD(kind), "process") &&
	       cmd_text_is(consumer, PR_FIELD(runsIn), "worker");
}

static void cli_process_add_runs(const json_t *one, struct pr_buffer *out)
{
	static const char *const states[] = {
		PR_FIELD(halted), PR_FIELD(retrying), PR_FIELD(waiting)};
	bool any = false;
	for (size_t i = 0; i < sizeof(states) / sizeof(states[0]); i++) {
		if (cmd_count_of(one, states[i]) > 0) {
			pr_buffer_printf(out, "%s%" PRIu64 " %s",
				any ? ", " : "  runs: ", cmd_count_of(one, states[i]), states[i]);
			any = true;
		}
	}
	pr_buffer_str(out, any ? "\n" : "");
}

/* Appends the process managers that run in workers. If a process manager has an alert, its error is
 * left out here, because the alert below the table shows it. */
static void cli_process_add_workers(const json_t *consumers, struct tr_table *table)
{
	for (size_t i = 0; i < json_array_size(consumers); i++) {
		const json_t *one = json_array_get(consumers, i);
		const char *state = cmd_text_of(one, PR_FIELD(state));
		if (!cli_process_is_in_workers(one)) {
			continue;
		}
		tr_table_text(table, cmd_text_of(one, PR_FIELD(name)));
		tr_table_text(table, state);
		cli_process_add_member(table, one, PR_FIELD(done));
		cli_process_add_member(table, one, PR_FIELD(commands));
		tr_table_text(table, "-");
		cli_process_add_member(table, one, PR_FIELD(inFlight));
		cli_process_add_member(table, one, PR_FIELD(lagMs));
		cli_process_add_member(table, one, PR_FIELD(shardCount));
		struct pr_buffer *out = tr_table_below(table);
		tr_owners_add(json_object_get(one, PR_FIELD(owners)), "  in worker ", out);
		cli_process_add_runs(one, out);
		if (strcmp(state, "stopped") != 0 && strcmp(state, "stalled") != 0 &&
			strcmp(state, "needs start") != 0) {
			tr_escape_between(
				out, "  last error: ", cmd_text_of(one, PR_FIELD(error)), "\n");
		}
	}
}

static rt_err cli_process_add_table(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	struct rows rows;
	size_t i;
	json_t *sentence;
	struct tr_table table = {.columns = process_columns, .noun = "process managers"};
	(void)options;
	if (!cli_process_read_rows(json, &rows)) {
		return rt_errinfo_set(info, RT_E_PROTO, "the node's status is not a JSON object");
	}
	cli_process_add_workers(json_object_get(rows.status, PR_FIELD(consumers)), &table);
	for (i = 0; i < rows.count; i++) {
		const struct row *row = &rows.at[i];
		const uint64_t counts[] = {row->events, row->orders, row->refused, row->in_flight,
			row->behind_ms, row->shards};
		tr_table_text(&table, row->name);
		tr_table_text(&table, row->halted > 0 ? "stopped" : "running");
		for (size_t k = 0; k < sizeof(counts) / sizeof(counts[0]); k++) {
			cli_process_add_count(&table, counts[k]);
		}
		tr_escape_between(tr_table_below(&table), "  keeps retrying: ", row->again, "\n");
	}
	tr_table_end(&table, out);
	if (json_object_get(rows.status, PR_FIELD(consumers)) == NULL &&
		json_array_size(json_object_get(rows.status, PR_FIELD(sessions))) > 0) {
		pr_buffer_str(out, "This node is too old to list the process managers in workers: "
				   "see the workers' logs, and troupe state process/NAME.\n");
	}
	/* An older node sends the alerts' texts without their kinds, so all of them are shown. */
	const json_t *alerts = json_object_get(rows.status, PR_FIELD(troubles));
	json_array_foreach(json_object_get(rows.status, PR_FIELD(attention)), i, sentence)
	{
		const char *kind = cmd_text_of(json_array_get(alerts, i), PR_FIELD(kind));
		if (json_is_string(sentence) &&
			(alerts == NULL || strcmp(kind, "process_stopped") == 0)) {
			pr_buffer_str(out, tr_terminal_columns() > 0 ? "\n" : "");
			tr_status_add_alert(out, kind, json_string_value(sentence));
		}
	}
	json_decref(rows.status);
	return RT_OK;
}

/* With --json, the node's status follows the list "processes", because scripts read both. */
enum tr_exit tr_process_list(const struct tr_options *options)
{
	if (!options->json) {
		return tr_show(options, &tr_status_call, cli_process_add_table);
	}
	struct troupe_answer answer;
	enum tr_exit code = tr_client_call_once(options, &tr_status_call, &answer);
	json_t *status = cmd_json_parse(answer.payload, answer.payload_size), *one;
	if (code == TR_DONE && json_object_size(status) == 0) {
		code = tr_client_malformed();
	} else if (code == TR_DONE) {
		size_t i, count = 0;
		fputs("{\"processes\":[", stdout);
		json_array_foreach(json_object_get(status, PR_FIELD(consumers)), i, one)
		{
			if (cmd_text_is(one, PR_FIELD(kind), "process")) {
				fputs(count++ > 0 ? "," : "", stdout);
				(void)json_dumpf(one, stdout, JSON_COMPACT);
			}
		}
		printf("],%.*s\n", (int)answer.payload_size - 1, (const char *)answer.payload + 1);
	}
	json_decref(status);
	troupe_answer_free(&answer);
	return code;
}

/* ---- process managers that run in the nodes ---- */

/* Returns true if a worker with an older SDK may run the process manager: it has saved progress, or
 * some worker is connected. The cluster knows only the progress that such a worker has saved. */
static bool cli_process_may_be_in_worker(
	const struct tr_options *options, const char *name, const json_t *status)
{
	const struct troupe_call call =
		tr_json_call(TROUPE_QUERY, "process", name, "Offsets", rt_bytes_str(""));
	json_t *offsets = tr_client_try(options, &call);
	bool saved = offsets != NULL;
	bool workers = json_array_size(json_object_get(status, PR_FIELD(sessions))) > 0;
	json_decref(offsets);
	if (!saved && workers) {
		tr_terminal_error("no process manager \"%s\" has saved progress yet; check the "
				  "name in the worker's log",
			name);
	}
	return saved || workers;
}

static void cli_process_say_unknown(const char *name, const struct rows *rows)
{
	const json_t *consumers = json_object_get(rows->status, PR_FIELD(consumers));
	const char *before = "; there are ";
	fprintf(stderr, "troupe: no process manager \"%s\" is known", name);
	for (size_t i = 0; i < json_array_size(consumers); i++) {
		if (cli_process_is_in_workers(json_array_get(consumers, i))) {
			fprintf(stderr, "%s%s", before,
				cmd_text_of(json_array_get(consumers, i), PR_FIELD(name)));
			before = ", ";
		}
	}
	for (size_t i = 0; i < rows->count; i++) {
		fprintf(stderr, "%s%s", before, rows->at[i].name);
		before = ", ";
	}
	fprintf(stderr, "\n");
}

/* Checks that the name is known, since `process skip` for an unknown process manager would have no
 * effect. A process manager that runs in the nodes supports only skip. */
static enum tr_exit cli_process_check_name(
	const struct tr_options *options, const char *name, bool skips)
{
	struct troupe_answer answer;
	struct rows rows;
	enum tr_exit code = tr_client_call_once(options, &tr_status_call, &answer);
	if (code == TR_DONE && cli_process_read_rows(tr_payload(&answer), &rows)) {
		bool known = false;
		for (size_t i = 0; i < rows.count; i++) {
			known = known || strcmp(rows.at[i].name, name) == 0;
		}
		if (known && !skips) {
			code = TR_FAIL(TR_USAGE,
				"%s does not apply to \"%s\", which runs in the nodes",
				options->command->name, name);
		} else if (!known &&
			   !(skips && cli_process_may_be_in_worker(options, name, rows.status))) {
			code = TR_USAGE;
			cli_process_say_unknown(name, &rows);
		}
		json_decref(rows.status);
	}
	troupe_answer_free(&answer);
	return code;
}

/* ---- control commands ---- */

#define PLACE_CHARS 32u
#define LOOK_MS     20u
/* how often `troupe process continue` polls at most, while it waits for the stalled run to get past
 * its event */
#define LOOKS_MAX   1500u

struct found {
	bool in_workers;
	/* SHARD:OFFSET of the event whose run has stalled because its replay differs, or "". */
	char differs_at[PLACE_CHARS];
};

/* Looks up a process manager among the cluster's consumers. NOT_FOUND is not an error, because
 * nodes of a release without consumers return it too. */
static enum tr_exit cli_process_find(
	const struct tr_options *options, const char *name, struct found *out)
{
	const struct troupe_call call = tr_json_call(
		TROUPE_QUERY, AC_CONSUMERS_TYPE, name, "List", rt_bytes_str("{" ONLY_PROCESS "}"));
	struct troupe_answer answer = {0};
	struct troupe_client *client = tr_client_open(options);
	if (client == NULL) {
		return TR_USAGE;
	}
	int answered = troupe_client_call(client, &call, &answer);
	bool unknown = answered == TROUPE_NOT_FOUND || answered == TROUPE_BAD_REQUEST;
	enum tr_exit code = unknown ? TR_DONE : tr_client_report(options, &answer);
	json_t *listing =
		answered == TROUPE_OK ? cmd_json_parse(answer.payload, answer.payload_size) : NULL;
	const json_t *first = json_array_get(json_object_get(listing, PR_FIELD(consumers)), 0);
	out->in_workers = cmd_text_is(first, PR_FIELD(name), name);
	snprintf(out->differs_at, sizeof(out->differs_at), "%s",
		cmd_flag_of(first, PR_FIELD(differs)) ? cmd_text_of(first, "stopped_at") : "");
	json_decref(listing);
	troupe_answer_free(&answer);
	troupe_client_close(client);
	return code;
}

/* Sends the command whose name is `verb` with a capital initial. */
static enum tr_exit cli_process_command(
	const struct tr_options *options, const char *verb, const char *json)
{
	char command[16];
	snprintf(command, sizeof(command), "%c%s", toupper((unsigned char)verb[0]), verb + 1);
	const struct troupe_call call = tr_json_call(
		TROUPE_COMMAND, AC_CONSUMERS_TYPE, options->words[0], command, rt_bytes_str(json));
	struct troupe_answer answer;
	struct pr_buffer text = {0};
	enum tr_exit code = tr_client_call_once(options, &call, &answer);
	if (code == TR_DONE) {
		/* Print a line of JSON, as for a process manager that runs in the nodes. */
		tr_add_json_string(&text, "{\"process\":", options->words[0]);
		pr_buffer_printf(&text, ",\"done\":\"%s\"}", verb);
		tr_print_line(&text);
	} else if (code == TR_REFUSED) {
		tr_terminal_error("refused: %s", answer.error);
	}
	troupe_answer_free(&answer);
	return code;
}

static enum tr_exit cli_process_order_workers(
	const struct tr_options *options, const char *verb, const json_t *event)
{
	char json[96] = "{" ONLY_PROCESS "}";
	if (json_object_size(event) > 0) {
		snprintf(json, sizeof(json),
			"{" ONLY_PROCESS ",\"position\":\"%" PRIu64 ":%" PRIu64 "\"}",
			cmd_count_of(event, "shard"), cmd_count_of(event, "offset"));
	}
	return cli_process_command(options, verb, json);
}

static enum tr_exit cli_process_order_nodes(
	const struct tr_options *options, const char *verb, const json_t *event)
{
	const char *name = options->words[0];
	enum tr_exit code = cli_process_check_name(options, name, strcmp(verb, "skip") == 0);
	char *json = code == TR_DONE ? json_dumps(event, JSON_COMPACT) : NULL;
	if (json != NULL) {
		code = tr_send_command(options, "process", name, "Skip", rt_bytes_str(json));
	}
	free(json);
	return code;
}

static enum tr_exit cli_process_continue(const struct tr_options *options, const char *place)
{
	json_t *event = json_object();
	enum tr_exit code = tr_projection_parse_event(place, event)
				    ? cli_process_order_workers(options, "continue", event)
				    : TR_USAGE;
	json_decref(event);
	return code;
}

/* Implements `continue all` for a cluster that does not list runs. Continues the runs whose replay
 * differs from their stored operations, one event after another, until the oldest failing event
 * fails for another reason. */
static enum tr_exit cli_process_continue_oldest(const struct tr_options *options)
{
	struct found found, before = {0};
	enum tr_exit code;
	uint32_t looks = 0;
	while ((code = cli_process_find(options, options->words[0], &found)) == TR_DONE &&
		found.differs_at[0] != '\0' && looks++ < LOOKS_MAX) {
		if (strcmp(found.differs_at, before.differs_at) == 0) {
			uv_sleep(LOOK_MS);
			continue;
		}
		code = cli_process_continue(options, found.differs_at);
		if (code != TR_DONE) {
			return code;
		}
		before = found;
		looks = 0;
	}
	if (code == TR_DONE && !found.in_workers) {
		return TR_FAIL(TR_USAGE,
			"%s has no listed run that differs, and is not a process manager that runs "
			"in workers: name the event as SHARD:OFFSET",
			options->words[0]);
	}
	if (code == TR_DONE && found.differs_at[0] != '\0') {
		return TR_FAIL(TR_UNAVAILABLE,
			"%s is still stalled at the event that was continued: see troupe process "
			"list",
			options->words[0]);
	}
	return code;
}

static enum tr_exit cli_process_continue_all(const struct tr_options *options)
{
	json_t *places = tr_runs_that_differ(options, options->words[0]);
	if (json_object_size(places) == 0) {
		json_decref(places);
		return cli_process_continue_oldest(options);
	}
	enum tr_exit code = TR_DONE;
	for (void *at = json_object_iter(places); code == TR_DONE && at != NULL;
		at = json_object_iter_next(places, at)) {
		code = cli_process_continue(options, json_object_iter_key(at));
	}
	json_decref(places);
	return code;
}

enum tr_exit tr_process_control(const struct tr_options *options)
{
	const char *verb = strchr(options->command->name, ' ') + 1;
	struct found found = {0};
	if (strcmp(verb, "continue") == 0 && strcmp(options->words[1], "all") == 0) {
		return cli_process_continue_all(options);
	}
	json_t *event = json_object();
	enum tr_exit code =
		options->word_count < 2 || tr_projection_parse_event(options->words[1], event)
			? cli_process_find(options, options->words[0], &found)
			: TR_USAGE;
	/* Drop the INDEX of SHARD:OFFSET:INDEX, because a process manager handles all events of a
	 * record together. */
	(void)json_object_del(event, "index");
	const bool continues = strcmp(verb, "continue") == 0;
	const bool has_no_run = code == TR_DONE && found.in_workers &&
				json_object_size(event) > 0 &&
				tr_runs_have_none_at(options, continues);
	if (code == TR_DONE && (found.in_workers || strcmp(verb, "skip") != 0 ||
				       !tr_runs_skip_removed(options, &code))) {
		/* `continue` always goes to the consumer service, even for a process manager in the
		 * nodes, because the cluster checks the replays of its runs too. */
		code = found.in_workers || continues
			       ? cli_process_order_workers(options, verb, event)
			       : cli_process_order_nodes(options, verb, event);
	}
	if (code == TR_DONE && has_no_run) {
		/* The node has stored the skip or continue, but has no run for that event; warn the
		 * user. */
		tr_terminal_error(
			"%s has no %srun at %s, so nothing is %s now%s; troupe process runs %s "
			"lists the runs",
			options->words[0], continues ? "unfinished " : "", options->words[1],
			continues ? "continued" : "skipped",
			continues ? ""
				  : ". If a later event gets that position, and its run halts or "
				    "stalls, it is skipped then",
			RT_SHELL_QUOTE(options->words[0]));
	}
	if (code == TR_DONE && found.in_workers && strcmp(verb, "remove") == 0) {
		tr_runs_say_left(options);
	}
	json_decref(event);
	return code;
}

enum tr_exit tr_process_start(const struct tr_options *options)
{
	const char *where = tr_is_beginning(options->words[1]) ? "beginning"
			    : tr_is_end(options->words[1])     ? "now"
							       : "";
	const char *after = cmd_text_field(options->runs.after);
	if (after[0] != '\0' ? options->word_count > 1 : where[0] == '\0') {
		return TR_FAIL(TR_USAGE,
			"expected one of beginning, end and --after NAME, to say where %s starts",
			options->words[0]);
	}
	struct pr_buffer json = {0};
	tr_add_json_string(&json, "{" ONLY_PROCESS ",\"position\":", where);
	tr_add_json_string(&json, ",\"arguments\":", after);
	pr_buffer_add(&json, "}", sizeof("}"));
	enum tr_exit code = cli_process_command(options, "start", json.data);
	pr_buffer_clear(&json);
	return code;
}
