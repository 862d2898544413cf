/* consumer.c - troupe consumer: shows the consumers of all kinds, from a node's status. A verb such
 * as pause finds the consumer's kind, and runs that kind's command: `outlet pause`. */
#include "actors/system/consumer_table.h"
#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/projection/table.h"
#include "cmd/troupe/table.h"
#include "proto/status_fields.h"

static const struct tr_column consumer_columns[] = {{"CONSUMER", 0, 0}, {"KIND", 0, 0},
	{"STATE", 0, TR_COLUMN_STATE}, {"DONE", 0, TR_COLUMN_RIGHT | TR_COLUMN_SPARE},
	{"WAITING", 0, TR_COLUMN_RIGHT}, {"LAG", 0, TR_COLUMN_RIGHT},
	{"PARKED", 0, TR_COLUMN_RIGHT | TR_COLUMN_SPARE}, {"RUNS IN", 0, TR_COLUMN_SPARE}, {0}};

/* Returns "process", "projection", "subscription", "outlet" or "inlet". */
static const char *consumer_kind(const json_t *consumer)
{
	return cmd_text_is(consumer, PR_FIELD(database), "subscription")
		       ? "subscription"
		       : cmd_text_of(consumer, PR_FIELD(kind));
}

static void consumer_add_row(struct tr_table *table, const json_t *one, bool details)
{
	const size_t owners = json_array_size(json_object_get(one, PR_FIELD(owners)));
	const bool outlet = cmd_text_is(one, PR_FIELD(kind), "outlet");
	const uint64_t lag_ms = cmd_count_of(one, PR_FIELD(lagMs));
	tr_table_cell(table, "%s%s", cmd_text_of(one, PR_FIELD(name)),
		cmd_flag_of(one, PR_FIELD(rebuilding)) ? " (rebuild)" : "");
	tr_table_text(table, consumer_kind(one));
	tr_table_text(table, outlet && cmd_text_is(one, PR_FIELD(state), "no worker")
				     ? "no node"
				     : cmd_text_of(one, PR_FIELD(state)));
	tr_table_count(table, cmd_count_of(one, PR_FIELD(done)));
	tr_table_text(
		table, json_is_integer(json_object_get(one, PR_FIELD(lagEvents)))
			       ? tr_format_integer(cmd_count_of(one, PR_FIELD(lagEvents))).text
			       : "-");
	tr_table_text(table, lag_ms > 0 ? tr_format_span(lag_ms).text : "-");
	tr_table_count(table, cmd_count_of(one, PR_FIELD(parked)));
	tr_table_style(table, cmd_count_of(one, PR_FIELD(parked)) > 0 ? TR_RED : TR_PLAIN);
	if (cmd_text_is(one, PR_FIELD(runsIn), "node")) {
		tr_table_text(table, "this node");
	} else if (cmd_text_is(one, PR_FIELD(kind), "inlet")) {
		tr_table_text(table, cmd_text_of(one, PR_FIELD(instance)));
	} else {
		tr_table_cell(table, "%zu %s%s", owners, outlet ? "node" : "worker",
			owners == 1 ? "" : "s");
	}
	if (!details && !cmd_text_is(one, PR_FIELD(state), "running")) {
		tr_escape_between(
			tr_table_below(table), "  ", cmd_text_of(one, PR_FIELD(error)), "\n");
	}
}

static void consumer_add_details(struct pr_buffer *out, const json_t *one)
{
	static const char *const members[][2] = {{"types", PR_FIELD(types)}, {"tag", PR_FIELD(tag)},
		{"database", PR_FIELD(database)}, {"sends to", "url"},
		{"halted runs", PR_FIELD(halted)}, {"retrying runs", PR_FIELD(retrying)},
		{"waiting runs", PR_FIELD(waiting)}, {"stopped at", PR_FIELD(stoppedEvent)},
		{"error", PR_FIELD(error)}, {"position", PR_FIELD(position)}};
	for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++) {
		const json_t *value = json_object_get(one, members[i][1]);
		if (json_array_size(value) > 0 || json_string_length(value) > 0 ||
			json_integer_value(value) > 0) {
			pr_buffer_printf(out, "  %-15s", members[i][0]);
			tr_add_json_value(out, value);
			pr_buffer_str(out, "\n");
		}
	}
	tr_owners_add(json_object_get(one, PR_FIELD(owners)), "  worker         ", out);
}

/* Returns true if `word` is the consumer's NAME or KIND/NAME. */
static bool consumer_is(const json_t *one, const char *word)
{
	const char *kind = consumer_kind(one);
	const size_t size = strlen(kind);
	const bool has_kind = strncmp(word, kind, size) == 0 && word[size] == '/';
	return cmd_text_is(one, PR_FIELD(name), has_kind ? word + size + 1 : word);
}

static const json_t *consumers_with_inlets(const json_t *status)
{
	json_t *consumers = json_object_get(status, PR_FIELD(consumers));
	(void)json_array_extend(consumers, json_object_get(status, PR_FIELD(inlets)));
	return consumers;
}

/* Shows the consumers that `word` names with their details, or all consumers if it is NULL. */
static enum tr_exit consumers_show(const struct tr_options *options, const char *word)
{
	struct tr_table table = {.columns = consumer_columns, .noun = "consumers"};
	json_t *status, *one;
	enum tr_exit code = tr_client_fetch(options, NULL, &tr_status_call, &status);
	const json_t *consumers = consumers_with_inlets(status);
	size_t i, shown = 0;
	json_array_foreach(consumers, i, one)
	{
		if (word != NULL && !consumer_is(one, word)) {
			continue;
		}
		shown++;
		if (!tr_is_for_people(options)) {
			json_object_set_new(one, PR_FIELD(kind), json_string(consumer_kind(one)));
			(void)json_dumpf(one, stdout, JSON_COMPACT);
			putchar('\n');
			continue;
		}
		consumer_add_row(&table, one, word != NULL);
		if (word != NULL) {
			consumer_add_details(tr_table_below(&table), one);
		}
	}
	if (code == TR_DONE && word != NULL && shown == 0) {
		code = TR_FAIL(
			TR_USAGE, "there is no consumer \"%s\"; see troupe consumer list", word);
	} else if (code == TR_DONE && tr_is_for_people(options)) {
		tr_table_print(&table);
	}
	json_decref(status);
	return code;
}

enum tr_exit tr_consumer_show(const struct tr_options *options)
{
	return consumers_show(options, options->words[0]);
}

enum tr_exit tr_process_status(const struct tr_options *options)
{
	char name[2 * PR_ID_MAX];
	snprintf(name, sizeof(name), "process/%s", options->words[0]);
	return consumers_show(options, name);
}

/* Makes a call that lists consumers, and stores those that match NAME or KIND/NAME in `kinds`,
 * keyed by kind. Skips the status's entries for consumers in workers, which come from a cache and
 * may be stale; the consumer service lists those. */
static enum tr_exit consumer_add_kinds(
	const struct tr_options *options, const struct troupe_call *call, json_t *kinds)
{
	json_t *list, *one;
	const enum tr_exit code = tr_client_fetch(options, NULL, call, &list);
	const json_t *consumers = consumers_with_inlets(list);
	size_t i;
	json_array_foreach(consumers, i, one)
	{
		if (consumer_is(one, options->words[0]) &&
			!cmd_text_is(one, PR_FIELD(runsIn), "worker")) {
			json_object_set(kinds, consumer_kind(one), one);
		}
	}
	json_decref(list);
	return code;
}

/* Returns the kind to suggest for an ambiguous name: that of the consumer which accepts the most
 * verbs. A consumer inside a node cannot be removed, and a process manager there cannot be paused
 * either. */
static const char *consumer_likely_kind(json_t *kinds)
{
	const char *likely = NULL, *kind;
	json_t *one;
	json_object_foreach(kinds, kind, one)
	{
		if (!cmd_text_is(one, PR_FIELD(runsIn), "node")) {
			return kind;
		}
		likely = likely == NULL || strcmp(kind, "process") != 0 ? kind : likely;
	}
	return likely;
}

static enum tr_exit consumer_run_as(const struct tr_options *given, const char *verb, json_t *kinds)
{
	struct tr_options options = *given;
	char name[64];
	void *first = json_object_iter(kinds);
	const char *kind = json_object_iter_key(first);
	const json_t *one = json_object_iter_value(first);
	snprintf(name, sizeof(name), "%s %s", cmd_text_of(one, PR_FIELD(kind)), verb);
	options.command = tr_command_find(name);
	if (options.command == NULL) {
		return TR_FAIL(TR_USAGE, "there is no consumer \"%s\"; see troupe consumer list",
			given->words[0]);
	}
	if (json_object_size(kinds) > 1) {
		return TR_FAIL(TR_USAGE,
			"consumers of several kinds have this name; write KIND/NAME, such as %s/%s",
			consumer_likely_kind(kinds), given->words[0]);
	}
	if (given->projection.database != NULL && !cmd_text_is(one, PR_FIELD(kind), "projection")) {
		return TR_FAIL(TR_USAGE, "\"%s\" is no projection, so --database does not apply",
			given->words[0]);
	}
	options.words[0] = cmd_text_of(one, PR_FIELD(name));
	if (strcmp(kind, "subscription") == 0) {
		options.projection.database = kind;
	}
	if (given->word_count < options.command->words_min ||
		given->word_count > options.command->words_max) {
		return TR_FAIL(TR_USAGE, "for \"%s\", consumer %s takes %s", given->words[0], verb,
			options.command->words);
	}
	return options.command->run(&options);
}

enum tr_exit tr_consumer_control(const struct tr_options *options)
{
	const struct troupe_call list =
		tr_json_call(TROUPE_QUERY, AC_CONSUMERS_TYPE, "all", "List", rt_bytes_str("{}"));
	json_t *kinds = json_object();
	enum tr_exit code = consumer_add_kinds(options, &tr_status_call, kinds);
	code = code == TR_DONE ? consumer_add_kinds(options, &list, kinds) : code;
	if (code == TR_DONE) {
		code = consumer_run_as(
			options, tr_name_verb(options->command->name, "consumer"), kinds);
	}
	json_decref(kinds);
	return code;
}
