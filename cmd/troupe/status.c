/* status.c - troupe status: a node's alerts and a summary of its status, or the whole JSON. */
#include <inttypes.h>

#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/table.h"
#include "runtime/base/clock.h"

#define ALERTS_OF_A_KIND 3u /* further alerts of the same kind are only counted */
#define NAMES_SHOWN      6u

static const char *plural(uint64_t count)
{
	return count == 1 ? "" : "s";
}

/* ---- alerts ---- */

void tr_status_add_alert(struct pr_buffer *out, const char *kind, const char *sentence)
{
	if (tr_terminal_columns() == 0) {
		tr_escape_add(out, rt_bytes_str(sentence));
		pr_buffer_str(out, "\n");
		return;
	}
	struct pr_buffer text = {0};
	const char *colon = NULL;
	for (const char *at = sentence; (at = strstr(at, ": ")) != NULL; at++) {
		colon = at;
	}
	pr_buffer_printf(out, "%sALERT ", tr_terminal_style(TR_RED));
	tr_escape_add(out, rt_bytes_str(kind));
	pr_buffer_printf(out, "%s\n", tr_terminal_style(TR_PLAIN));
	pr_buffer_str(&text, "  ");
	tr_escape_add(&text, rt_bytes_of(sentence, colon != NULL ? (size_t)(colon - sentence) + 1
								 : strlen(sentence)));
	tr_table_add_lines(out, &text, TR_PLAIN);
	pr_buffer_clear(&text);
	if (colon != NULL) {
		pr_buffer_printf(out, "    %s", tr_terminal_style(TR_BOLD));
		tr_escape_add(out, rt_bytes_str(colon + 2));
		pr_buffer_printf(out, "%s\n", tr_terminal_style(TR_PLAIN));
	}
}

/* Appends the alerts in the node's order, which is the gravest first. The status has their texts in
 * `attention`, and their kinds in `troubles`, which the oldest nodes do not send. */
static void status_add_alerts(struct pr_buffer *out, const json_t *status)
{
	const json_t *texts = json_object_get(status, PR_FIELD(attention));
	const json_t *alerts = json_object_get(status, PR_FIELD(troubles));
	size_t alike = 0;
	for (size_t i = 0; i < json_array_size(texts); i++) {
		const char *kind = cmd_text_of(json_array_get(alerts, i), PR_FIELD(kind));
		if (++alike <= ALERTS_OF_A_KIND) {
			tr_status_add_alert(out, kind,
				cmd_text_field(json_string_value(json_array_get(texts, i))));
			pr_buffer_str(out, "\n");
		}
		if (kind[0] != '\0' &&
			cmd_text_is(json_array_get(alerts, i + 1), PR_FIELD(kind), kind)) {
			continue;
		}
		if (alike > ALERTS_OF_A_KIND) {
			pr_buffer_printf(out,
				"  ... and %zu more of this kind; --json shows all.\n\n",
				alike - ALERTS_OF_A_KIND);
		}
		alike = 0;
	}
}

/* ---- the summary ---- */

/* Begins a line, and returns its text for the caller to append to. */
static struct pr_buffer *status_line(struct tr_table *table, const char *label, enum tr_style style)
{
	tr_table_text(table, label);
	tr_table_style(table, TR_BOLD);
	struct pr_buffer *text = tr_table_text(table, "");
	tr_table_style(table, style);
	return text;
}

/* Appends the next item of a list, and counts it. Items after the first few become "...". */
static void status_add_item(struct pr_buffer *out, size_t *count, const char *before,
	const char *name, const char *state)
{
	if (++*count <= NAMES_SHOWN) {
		pr_buffer_printf(out, "%s%s%s%s%s", *count == 1 ? before : ", ", name,
			state[0] != '\0' ? " (" : "", state, state[0] != '\0' ? ")" : "");
	}
	pr_buffer_str(out, *count == NAMES_SHOWN + 1 ? ", ..." : "");
}

/* Returns the sum of a counter over the shard threads, in the object `part` unless it is NULL. */
static uint64_t status_sum(const json_t *status, const char *part, const char *name)
{
	uint64_t sum = 0;
	const json_t *threads = cmd_status_threads(status);
	for (size_t i = 0; i < json_array_size(threads); i++) {
		const json_t *thread = json_array_get(threads, i);
		sum += cmd_count_of(part != NULL ? json_object_get(thread, part) : thread, name);
	}
	return sum;
}

static void status_add_node(struct tr_table *table, const json_t *status, const char *url)
{
	const size_t alerts = json_array_size(json_object_get(status, PR_FIELD(attention)));
	const bool fails = json_is_false(json_object_get(status, PR_FIELD(serving)));
	struct pr_buffer *text =
		status_line(table, "Health", alerts > 0 || fails ? TR_RED : TR_GREEN);
	if (alerts > 0 || fails) {
		pr_buffer_printf(text, "%zu alert%s%s", alerts, plural(alerts),
			fails ? "; this node does not serve" : "");
	} else {
		pr_buffer_str(text, "healthy, no alerts");
	}
	text = status_line(table, "This node", TR_PLAIN);
	/* The client does not tell which of several URLs has responded. */
	if (strchr(url, ',') == NULL) {
		pr_buffer_printf(text, "%s, ", url);
	}
	pr_buffer_printf(text, "version %s",
		cmd_text_is(status, PR_FIELD(version), "")
			? "unknown"
			: cmd_text_of(status, PR_FIELD(version)));
	if (json_object_get(status, PR_FIELD(store)) != NULL) {
		pr_buffer_printf(text, ", number %" PRIu64 ", up for %s",
			cmd_count_of(status, PR_FIELD(node)),
			tr_format_span(cmd_count_of(status, PR_FIELD(uptimeMs))).text);
	} else {
		pr_buffer_str(text, "; roles: ");
		tr_add_json_value(text, json_object_get(status, PR_FIELD(roles)));
		pr_buffer_printf(
			text, "; commands go to %s", cmd_text_of(status, PR_FIELD(commandsAt)));
	}
}

static void status_add_nodes(struct tr_table *table, const json_t *others)
{
	struct pr_buffer names = {0};
	size_t listed = 0, down = 0;
	for (size_t i = 0; i < json_array_size(others); i++) {
		const json_t *node = json_array_get(others, i);
		const bool up = cmd_text_is(node, PR_FIELD(state), "up");
		const bool linked = cmd_flag_of(node, PR_FIELD(linked));
		down += !linked;
		if (!up || !linked) {
			status_add_item(&names, &listed, "; ", cmd_text_of(node, PR_FIELD(name)),
				up ? "unreachable" : cmd_text_of(node, PR_FIELD(state)));
		}
	}
	struct pr_buffer *text = status_line(table, "Nodes", down > 0 ? TR_RED : TR_PLAIN);
	pr_buffer_printf(text, "%zu of %zu up", json_array_size(others) + 1 - down,
		json_array_size(others) + 1);
	pr_buffer_add(text, names.data, names.size);
	pr_buffer_clear(&names);
}

static void status_add_shards(struct tr_table *table, const json_t *status)
{
	const uint64_t leaderless = status_sum(status, NULL, PR_FIELD(leaderless));
	const uint64_t lacking = status_sum(status, PR_FIELD(groups), PR_FIELD(underReplicated));
	const uint64_t nodes = json_array_size(json_object_get(status, PR_FIELD(nodes))) + 1;
	const uint64_t wanted = cmd_count_of(status, PR_FIELD(replication));
	const uint64_t replicas = wanted > 0 && wanted < nodes ? wanted : nodes;
	struct pr_buffer *text = status_line(table, "Shards",
		leaderless > 0 ? TR_RED
		: lacking > 0  ? TR_YELLOW
			       : TR_PLAIN);
	pr_buffer_printf(text,
		"%zu and the meta group, %" PRIu64 " replica%s each; this node leads %" PRIu64,
		json_array_size(json_object_get(status, PR_FIELD(shards))), replicas,
		plural(replicas), status_sum(status, PR_FIELD(groups), PR_FIELD(led)));
	if (lacking > 0) {
		pr_buffer_printf(text, ", %" PRIu64 " of them under-replicated", lacking);
	}
	if (leaderless > 0) {
		pr_buffer_printf(text, "; %" PRIu64 " without a leader", leaderless);
	}
	pr_buffer_printf(status_line(table, "Calls", TR_PLAIN),
		"%s commands (%s refused) and %s queries since this node started",
		tr_format_integer(status_sum(status, NULL, PR_FIELD(commands))).text,
		tr_format_integer(status_sum(status, NULL, PR_FIELD(refused))).text,
		tr_format_integer(status_sum(status, NULL, PR_FIELD(queries))).text);
}

static void status_add_workers(struct tr_table *table, const json_t *status)
{
	const json_t *types = json_object_get(status, PR_FIELD(workerTypes));
	const json_t *consumers = json_object_get(status, PR_FIELD(consumers));
	const json_t *sessions = json_object_get(status, PR_FIELD(sessions));
	/* A worker that runs only consumers is not listed in `sessions`. So count the distinct
	 * worker names in both lists. */
	json_t *names = json_object();
	for (size_t i = 0; i < json_array_size(sessions); i++) {
		(void)json_object_set(names,
			cmd_text_of(json_array_get(sessions, i), PR_FIELD(name)), json_true());
	}
	for (size_t i = 0; i < json_array_size(consumers); i++) {
		const json_t *one = json_array_get(consumers, i);
		const json_t *owners = json_object_get(one, PR_FIELD(owners));
		for (size_t k = 0;
			k < json_array_size(owners) && !cmd_text_is(one, PR_FIELD(kind), "outlet");
			k++) {
			(void)json_object_set(names,
				cmd_text_of(json_array_get(owners, k), PR_FIELD(worker)),
				json_true());
		}
	}
	struct pr_buffer *text = status_line(table, "Workers", TR_PLAIN);
	pr_buffer_printf(text, "%zu connected", json_object_size(names));
	json_decref(names);
	size_t listed = 0;
	for (int served = 0; served < 2; served++) { /* The types without a worker come first. */
		for (size_t i = 0; i < json_array_size(types); i++) {
			const json_t *type = json_array_get(types, i);
			if ((cmd_count_of(type, PR_FIELD(workers)) > 0) == served) {
				status_add_item(text, &listed,
					"; types: ", cmd_text_of(type, PR_FIELD(name)),
					served ? "" : "no worker");
			}
		}
		if (!served && listed > 0) {
			tr_table_style(table, TR_RED);
		}
	}
}

static void status_add_consumers(struct tr_table *table, const json_t *consumers)
{
	struct pr_buffer names = {0};
	size_t others = 0;
	uint64_t lag_ms = 0;
	bool grave = false, lacks_lag = false;
	for (size_t i = 0; i < json_array_size(consumers); i++) {
		const json_t *one = json_array_get(consumers, i);
		const char *state = cmd_text_of(one, PR_FIELD(state));
		const uint64_t own_ms = cmd_count_of(one, PR_FIELD(lagMs));
		lag_ms = own_ms > lag_ms ? own_ms : lag_ms;
		grave = grave || tr_table_state_style(state) == TR_RED;
		if (cmd_text_is(one, PR_FIELD(kind), "outlet") && strcmp(state, "no worker") == 0) {
			state = "no node";
		}
		if (strcmp(state, "running") != 0) {
			lacks_lag =
				lacks_lag || json_is_null(json_object_get(one, PR_FIELD(lagMs)));
			status_add_item(
				&names, &others, "; ", cmd_text_of(one, PR_FIELD(name)), state);
		}
	}
	struct pr_buffer *text = status_line(table, "Consumers",
		grave        ? TR_RED
		: others > 0 ? TR_YELLOW
			     : TR_PLAIN);
	if (json_array_size(consumers) == 0) {
		pr_buffer_str(text, "none");
	} else {
		pr_buffer_printf(text, "%zu of %zu running, lag %s%s",
			json_array_size(consumers) - others, json_array_size(consumers),
			lag_ms > 0 && !lacks_lag ? "up to " : "",
			lacks_lag ? "unknown" : tr_format_span(lag_ms).text);
	}
	pr_buffer_add(text, names.data, names.size);
	pr_buffer_clear(&names);
}

static struct tr_formatted status_bytes(const json_t *object, const char *name)
{
	return tr_format_bytes(cmd_count_of(object, name));
}

static void status_add_disk_and_backup(
	struct tr_table *table, const json_t *status, const json_t *store)
{
	const bool bad = cmd_flag_of(store, PR_FIELD(spaceLow)) ||
			 cmd_flag_of(store, PR_FIELD(sick)) || cmd_flag_of(store, PR_FIELD(failed));
	struct pr_buffer *text = status_line(table, "Disk", bad ? TR_RED : TR_PLAIN);
	pr_buffer_printf(text, "%s in the store, ", status_bytes(store, PR_FIELD(diskBytes)).text);
	if (cmd_count_of(status, PR_FIELD(viewBytes)) > 0) {
		pr_buffer_printf(
			text, "%s in views, ", status_bytes(status, PR_FIELD(viewBytes)).text);
	}
	pr_buffer_printf(text, "%s free", status_bytes(store, PR_FIELD(freeBytes)).text);
	const json_t *backup = json_object_get(status, PR_FIELD(backup));
	const uint64_t last_ms = cmd_count_of(backup, PR_FIELD(lastMs));
	pr_buffer_str(status_line(table, "Backup", last_ms == 0 ? TR_YELLOW : TR_PLAIN),
		backup == NULL ? "unknown"
		: last_ms == 0 ? "never; troupe backup DIR takes one"
			       : tr_format_distance(last_ms, rt_clock_wall_ms()).text);
}

/* Leaves out the lines about parts that the node lacks. A node without the write role has no store,
 * and a node with a stalled shard thread sends no threads. */
static void status_add_summary(struct pr_buffer *out, const json_t *status, const char *url)
{
	static const struct tr_column columns[] = {{"", 0, 0}, {"", 0, TR_COLUMN_WRAP}, {0}};
	struct tr_table table = {.columns = columns};
	const json_t *store = json_object_get(status, PR_FIELD(store));
	const json_t *memory = json_object_get(status, PR_FIELD(memory));
	status_add_node(&table, status, url);
	if (cmd_status_threads(status) != NULL) {
		status_add_nodes(&table, json_object_get(status, PR_FIELD(nodes)));
		status_add_shards(&table, status);
	}
	if (store != NULL) {
		status_add_workers(&table, status);
	}
	if (json_object_get(status, PR_FIELD(consumers)) != NULL) {
		status_add_consumers(&table, json_object_get(status, PR_FIELD(consumers)));
	}
	if (memory != NULL) {
		pr_buffer_printf(status_line(&table, "Memory", TR_PLAIN), "%s used, limit %s",
			status_bytes(memory, PR_FIELD(residentBytes)).text,
			status_bytes(memory, PR_FIELD(limitBytes)).text);
	}
	if (store != NULL) {
		status_add_disk_and_backup(&table, status, store);
	}
	tr_table_end(&table, out);
}

enum tr_exit tr_status(const struct tr_options *options)
{
	struct troupe_answer answer;
	struct pr_buffer text = {0};
	const enum tr_exit code = tr_client_call_once(options, &tr_status_call, &answer);
	json_t *status = tr_is_for_people(options)
				 ? cmd_json_parse(answer.payload, answer.payload_size)
				 : NULL;
	if (code == TR_DONE && status != NULL) {
		status_add_alerts(&text, status);
		status_add_summary(&text, status, options->url);
		(void)tr_print_text(&text);
	} else if (code == TR_DONE) {
		/* The status may quote errors from users' programs, so it is escaped. */
		tr_escape_add(&text, tr_payload(&answer));
		(void)tr_print_line(&text);
	}
	json_decref(status);
	troupe_answer_free(&answer);
	return code;
}
