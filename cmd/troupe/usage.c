/* usage.c - troupe usage: shows a node's disk usage by part of the store, by type and by view. */
#include <inttypes.h>
#include <unistd.h>

#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/terminal.h"

#define NAME_WIDTH 14

static struct tr_formatted usage_bytes(const json_t *object, const char *name)
{
	return tr_format_bytes(cmd_count_of(object, name));
}

static struct tr_formatted usage_integer(const json_t *object, const char *name)
{
	return tr_format_integer(cmd_count_of(object, name));
}

static double usage_percent(uint64_t part, uint64_t all)
{
	return all == 0 ? 0 : 100.0 * (double)part / (double)all;
}

static int usage_name_width(const json_t *list, const char *name)
{
	size_t width = NAME_WIDTH;
	for (size_t i = 0; i < json_array_size(list); i++) {
		const size_t size = strlen(cmd_text_of(json_array_get(list, i), name));
		width = size > width ? size : width;
	}
	return (int)width;
}

static void usage_add_store(json_t *usage, struct pr_buffer *out)
{
	const uint64_t all = cmd_count_of(usage, "storeBytes");
	pr_buffer_printf(out,
		"Node %" PRIu64 " stores %" PRIu64 " of %" PRIu64
		" shards in %s. The disk has %s free; commands stop below %s.\n\n%-*s  %10s  %7s\n",
		cmd_count_of(usage, "node"), cmd_count_of(usage, "shards"),
		cmd_count_of(usage, "shardCount"), tr_format_bytes(all).text,
		usage_bytes(usage, "freeBytes").text, usage_bytes(usage, "reserveBytes").text,
		NAME_WIDTH, "STORE", "ON DISK", "SHARE");
	json_t *parts = json_object_get(usage, "parts");
	for (void *at = json_object_iter(parts); at != NULL;
		at = json_object_iter_next(parts, at)) {
		const char *name = json_object_iter_key(at);
		tr_escape_printf(out, "%-*s", NAME_WIDTH, name);
		pr_buffer_printf(out, "  %10s  %5.1f %%\n", usage_bytes(parts, name).text,
			usage_percent(cmd_count_of(parts, name), all));
	}
}

static void usage_add_types(const json_t *types, struct pr_buffer *out)
{
	const int width = usage_name_width(types, "type");
	const uint64_t all = cmd_sum_of(types, "bytes");
	pr_buffer_printf(out, "\n%-*s  %13s  %15s  %15s  %12s  %7s\n", width, "TYPE", "ENTITIES",
		"EVENTS", "RECORDS", "UNCOMPRESSED", "SHARE");
	for (size_t i = 0; i < json_array_size(types); i++) {
		const json_t *type = json_array_get(types, i);
		tr_escape_printf(out, "%-*s", width, cmd_text_of(type, "type"));
		pr_buffer_printf(out, "  %13s  %15s  %15s  %12s  %5.1f %%\n",
			usage_integer(type, "entities").text, usage_integer(type, "events").text,
			usage_integer(type, "records").text, usage_bytes(type, "bytes").text,
			usage_percent(cmd_count_of(type, "bytes"), all));
	}
}

static void usage_add_views(const json_t *views, struct pr_buffer *out)
{
	const int width = usage_name_width(views, "name");
	pr_buffer_printf(out, "%s%-*s  %10s  %10s  %10s  %14s  %s\n", out->size > 0 ? "\n" : "",
		width, "VIEW", "LIVE", "OLD", "REBUILD", "OTHER CLUSTERS", "STORED IN");
	for (size_t i = 0; i < json_array_size(views); i++) {
		const json_t *view = json_array_get(views, i);
		tr_escape_printf(out, "%-*s", width, cmd_text_of(view, "name"));
		pr_buffer_printf(out, "  %10s  %10s  %10s  %14s  %s\n",
			usage_bytes(view, "bytes").text, usage_bytes(view, "oldBytes").text,
			usage_bytes(view, "rebuildBytes").text,
			usage_bytes(view, "otherBytes").text,
			cmd_flag_of(view, "local") ? "SQLite" : "PostgreSQL");
	}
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
	enum tr_exit code = tr_client_report(options, client, &call, &answer);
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
			usage_integer(usage, "counted").text, usage_integer(usage, "records").text);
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
