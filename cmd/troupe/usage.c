/* usage.c - troupe usage: shows a node's disk usage by part of the store, by type and by view. */
#include <inttypes.h>
#include <unistd.h>

#include "cmd/text.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/table.h"

#define NAME_WIDTH 14

static struct tr_formatted usage_bytes(const json_t *object, const char *name)
{
	return tr_format_bytes(cmd_count_of(object, name));
}

/* Adds two cells: a size, and its share of `all`. */
static void usage_add_share(struct tr_table *table, uint64_t bytes, uint64_t all)
{
	tr_table_text(table, tr_format_bytes(bytes).text);
	tr_table_cell(table, "%.1f %%", all == 0 ? 0 : 100.0 * (double)bytes / (double)all);
}

static void usage_add_store(json_t *usage, struct pr_buffer *out)
{
	static const struct tr_column columns[] = {{"STORE", NAME_WIDTH, TR_COLUMN_FIXED},
		{"ON DISK", 10, TR_COLUMN_NUMBER}, {"SHARE", 7, TR_COLUMN_NUMBER}, {0}};
	struct tr_table table = {.columns = columns, .noun = "parts"};
	struct pr_buffer head = {0};
	const uint64_t all = cmd_count_of(usage, "storeBytes");
	pr_buffer_printf(&head,
		"Node %" PRIu64 " stores %" PRIu64 " of %" PRIu64
		" shards in %s. The disk has %s free; commands stop below %s.\n\n",
		cmd_count_of(usage, "node"), cmd_count_of(usage, "shards"),
		cmd_count_of(usage, "shardCount"), tr_format_bytes(all).text,
		usage_bytes(usage, "freeBytes").text, usage_bytes(usage, "reserveBytes").text);
	tr_table_add_lines(out, &head, TR_PLAIN);
	pr_buffer_clear(&head);
	json_t *parts = json_object_get(usage, "parts");
	for (void *at = json_object_iter(parts); at != NULL;
		at = json_object_iter_next(parts, at)) {
		tr_table_text(&table, json_object_iter_key(at));
		usage_add_share(&table, cmd_count_of(parts, json_object_iter_key(at)), all);
	}
	tr_table_end(&table, out);
}

static void usage_add_types(const json_t *types, struct pr_buffer *out)
{
	static const struct tr_column columns[] = {{"TYPE", NAME_WIDTH, 0},
		{"ENTITIES", 13, TR_COLUMN_NUMBER}, {"EVENTS", 15, TR_COLUMN_NUMBER},
		{"RECORDS", 15, TR_COLUMN_NUMBER | TR_COLUMN_SPARE},
		{"UNCOMPRESSED", 12, TR_COLUMN_NUMBER}, {"SHARE", 7, TR_COLUMN_NUMBER}, {0}};
	struct tr_table table = {.columns = columns, .noun = "types"};
	const uint64_t all = cmd_sum_of(types, "bytes");
	for (size_t i = 0; i < json_array_size(types); i++) {
		const json_t *type = json_array_get(types, i);
		tr_table_text(&table, cmd_text_of(type, "type"));
		tr_table_count(&table, cmd_count_of(type, "entities"));
		tr_table_count(&table, cmd_count_of(type, "events"));
		tr_table_count(&table, cmd_count_of(type, "records"));
		usage_add_share(&table, cmd_count_of(type, "bytes"), all);
	}
	pr_buffer_str(out, "\n");
	tr_table_end(&table, out);
}

static void usage_add_views(const json_t *views, struct pr_buffer *out)
{
	static const struct tr_column columns[] = {{"VIEW", NAME_WIDTH, 0},
		{"LIVE", 10, TR_COLUMN_NUMBER}, {"OLD", 10, TR_COLUMN_NUMBER},
		{"REBUILD", 10, TR_COLUMN_NUMBER}, {"OTHER CLUSTERS", 14, TR_COLUMN_NUMBER},
		{"STORED IN", 0, TR_COLUMN_SPARE}, {0}};
	static const char *const sizes[] = {"bytes", "oldBytes", "rebuildBytes", "otherBytes"};
	struct tr_table table = {.columns = columns, .noun = "views"};
	for (size_t i = 0; i < json_array_size(views); i++) {
		const json_t *view = json_array_get(views, i);
		tr_table_text(&table, cmd_text_of(view, "name"));
		for (size_t k = 0; k < sizeof(sizes) / sizeof(sizes[0]); k++) {
			tr_table_text(&table, usage_bytes(view, sizes[k]).text);
		}
		tr_table_text(&table, cmd_flag_of(view, "local") ? "SQLite" : "PostgreSQL");
	}
	pr_buffer_str(out, out->size > 0 ? "\n" : "");
	tr_table_end(&table, out);
}

static void usage_print(json_t *usage)
{
	const json_t *types = json_object_get(usage, "types");
	const json_t *views = json_object_get(usage, "views");
	struct pr_buffer text = {0};
	if (types != NULL) {
		usage_add_store(usage, &text);
		usage_add_types(types, &text);
	}
	if (json_array_size(views) > 0) {
		usage_add_views(views, &text);
	}
	if (text.size == 0) {
		pr_buffer_str(&text, "This node has neither a store nor views.\n");
	}
	(void)tr_print_text(&text);
}

/* Makes one call. Prints the result and sets *complete if the node has counted all records. */
static enum tr_exit usage_ask(
	const struct tr_options *options, struct troupe_client *client, bool *complete)
{
	const struct troupe_call call = tr_cluster_call("usage", "");
	const bool terminal = isatty(STDERR_FILENO) == 1;
	struct troupe_answer answer;
	(void)troupe_client_call(client, &call, &answer);
	if (terminal) {
		tr_terminal_clear_progress();
	}
	enum tr_exit code = tr_client_report(options, &answer);
	json_t *usage =
		code == TR_DONE ? cmd_json_parse(answer.payload, answer.payload_size) : NULL;
	*complete = cmd_flag_of(usage, "complete");
	if (code == TR_DONE && !json_is_boolean(json_object_get(usage, "complete"))) {
		code = tr_client_malformed();
	} else if (*complete && options->json) {
		tr_print_payload(&answer);
	} else if (*complete) {
		usage_print(usage);
	} else if (code == TR_DONE && terminal) {
		tr_terminal_progress("counted %s of %s records",
			tr_format_integer(cmd_count_of(usage, "counted")).text,
			tr_format_integer(cmd_count_of(usage, "records")).text);
	}
	json_decref(usage);
	troupe_answer_free(&answer);
	return code;
}

enum tr_exit tr_usage(const struct tr_options *options)
{
	struct troupe_client *client = tr_client_open(options);
	enum tr_exit code = client != NULL ? TR_DONE : TR_USAGE;
	for (bool complete = false; code == TR_DONE && !complete;) {
		code = usage_ask(options, client, &complete);
	}
	troupe_client_close(client);
	return code;
}
