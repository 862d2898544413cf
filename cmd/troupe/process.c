/* troupe process: how process managers stand, and an event that one of them is to leave out. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/troupe/access/plain.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/projection/ask.h"
#include "cmd/troupe/watch.h"

#define PROCESSES_MAX 64u

/* One process manager of a node, over its workers. */
struct row {
	const char *name, *again;
	json_int_t shards, events, orders, refused, under_way, behind_ms;
	size_t halted;
};

struct rows {
	json_t *status; /* what the names point into */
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

static json_int_t cli_process_number(const json_t *object, const char *name)
{
	return json_integer_value(json_object_get(object, name));
}

static void add_process(struct rows *rows, const json_t *process)
{
	const char *name = json_string_value(json_object_get(process, "name"));
	const char *again = json_string_value(json_object_get(process, "triesAgain"));
	struct row *row = name == NULL ? NULL : cli_process_row_of(rows, name);
	if (row == NULL) {
		return;
	}
	json_int_t behind = cli_process_number(process, "behindMs");
	row->shards += cli_process_number(process, "shards");
	row->events += cli_process_number(process, "events");
	row->orders += cli_process_number(process, "orders");
	row->refused += cli_process_number(process, "refused");
	row->under_way += cli_process_number(process, "underWay");
	row->behind_ms = behind > row->behind_ms ? behind : row->behind_ms;
	row->halted += json_array_size(json_object_get(process, "haltedAt"));
	row->again = again != NULL && again[0] != '\0' ? again : row->again;
}

/* False: it is no status. */
static bool cli_process_read_rows(struct rt_bytes json, struct rows *out)
{
	size_t i;
	size_t j;
	json_t *worker;
	json_t *process;
	*out = (struct rows){.status = json_loadb((const char *)json.data, json.size, 0, NULL)};
	json_array_foreach(json_object_get(out->status, "workers"), i, worker)
	{
		json_array_foreach(json_object_get(worker, "processes"), j, process)
		{
			add_process(out, process);
		}
	}
	return json_is_object(out->status);
}

static rt_err cli_process_add_table(const struct tr_options *options, struct rt_bytes json,
	struct pr_text *out, struct rt_errinfo *info)
{
	struct rows rows;
	size_t i;
	json_t *sentence;
	(void)options;
	if (!cli_process_read_rows(json, &rows)) {
		return rt_errinfo_set(info, RT_E_PROTO, "the answer cannot be read");
	}
	pr_text_printf(out, "%-16s %-8s %10s %10s %8s %10s %10s %7s\n", "PROCESS", "STATE",
		"EVENTS", "ORDERS", "REFUSED", "UNDER WAY", "BEHIND MS", "SHARDS");
	for (i = 0; i < rows.count; i++) {
		const struct row *row = &rows.at[i];
		pr_text_printf(out,
			"%-16s %-8s %10" JSON_INTEGER_FORMAT " %10" JSON_INTEGER_FORMAT
			" %8" JSON_INTEGER_FORMAT " %10" JSON_INTEGER_FORMAT
			" %10" JSON_INTEGER_FORMAT " %7" JSON_INTEGER_FORMAT "\n",
			row->name, row->halted > 0 ? "stopped" : "running", row->events,
			row->orders, row->refused, row->under_way, row->behind_ms, row->shards);
		if (row->again[0] != '\0') {
			pr_text_printf(out, "  tries again and again: %s\n", row->again);
		}
	}
	if (json_array_size(json_object_get(rows.status, "sessions")) > 0) {
		pr_text_str(out, "Those in workers are not listed: see their logs, and troupe "
				 "state process/NAME.\n");
	}
	/* A node of an earlier release has only the sentences. */
	const json_t *troubles = json_object_get(rows.status, "troubles");
	json_array_foreach(json_object_get(rows.status, "attention"), i, sentence)
	{
		const char *kind = cmd_text_of(json_array_get(troubles, i), "kind");
		if (json_is_string(sentence) &&
			(troubles == NULL || strcmp(kind, "process_stopped") == 0)) {
			tr_plain_add(out, rt_bytes_str(json_string_value(sentence)));
			pr_text_str(out, "\n");
		}
	}
	json_decref(rows.status);
	return RT_OK;
}

enum tr_exit tr_process_list(const struct tr_options *options)
{
	const struct tr_watch watch = {
		.call = {.kind = TROUPE_STATUS, .json = true, .expected = -1},
		.add = cli_process_add_table};
	return tr_watch(options, &watch);
}

/* ---- skip ---- */

/* A node does not know which process managers workers have, only the progress that they saved. */
static bool cli_process_may_be_in_worker(
	const struct tr_options *options, const char *name, const json_t *status)
{
	const struct troupe_call call = {.kind = TROUPE_QUERY,
		.type = "process",
		.id = name,
		.name = "Offsets",
		.expected = -1};
	struct troupe_answer answer = {0};
	struct troupe_client *client = tr_client_open(options);
	if (client == NULL) {
		return false;
	}
	bool saved = troupe_client_call(client, &call, &answer) == TROUPE_OK;
	bool workers = json_array_size(json_object_get(status, "sessions")) > 0;
	troupe_answer_free(&answer);
	troupe_client_close(client);
	if (!saved && workers) {
		fprintf(stderr,
			"troupe: no process manager \"%s\" has saved progress yet; check the name "
			"in the worker's log\n",
			name);
	}
	return saved || workers;
}

/* A Skip for a process manager that does not exist would have no effect. */
static enum tr_exit cli_process_check_name(const struct tr_options *options, const char *name)
{
	const struct troupe_call call = {.kind = TROUPE_STATUS, .json = true, .expected = -1};
	struct troupe_answer answer;
	struct rows rows;
	enum tr_exit code = tr_client_ask_once(options, &call, &answer);
	if (code == TR_DONE &&
		cli_process_read_rows(rt_bytes_of(answer.payload, answer.payload_size), &rows)) {
		bool known = false;
		for (size_t i = 0; i < rows.count; i++) {
			known = known || strcmp(rows.at[i].name, name) == 0;
		}
		if (!known && !cli_process_may_be_in_worker(options, name, rows.status)) {
			code = TR_USAGE;
			fprintf(stderr, "troupe: no process manager \"%s\" runs there", name);
			for (size_t i = 0; i < rows.count; i++) {
				fprintf(stderr, "%s%s", i == 0 ? "; there are " : ", ",
					rows.at[i].name);
			}
			fprintf(stderr, "\n");
		}
		json_decref(rows.status);
	}
	troupe_answer_free(&answer);
	return code;
}

enum tr_exit tr_process_skip(const struct tr_options *options)
{
	const char *name = options->words[0];
	json_t *args = json_object();
	if (!tr_order_event(options->words[1], args)) {
		json_decref(args);
		return TR_USAGE;
	}
	(void)json_object_del(args, "index"); /* a record's events are seen to together */
	enum tr_exit code = cli_process_check_name(options, name);
	char *json = code == TR_DONE ? json_dumps(args, JSON_COMPACT) : NULL;
	json_decref(args);
	if (json == NULL) {
		return code;
	}
	code = tr_send_command(options, "process", name, "Skip", rt_bytes_str(json));
	free(json);
	return code;
}
