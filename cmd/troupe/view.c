/* view.c - troupe view: queries the view of a projection. */
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/table.h"
#include "cmd/troupe/watch.h"

#define FIXED 2u /* number of arguments before the parameters: PROJECTION and QUERY */

/* Adds a NAME=VALUE argument. The node converts the value from text to the parameter's type. */
static bool cli_view_add_parameter(const char *word, json_t *parameters)
{
	const char *equals = strchr(word, '=');
	char name[64];
	if (equals == NULL || equals == word || equals - word >= (ptrdiff_t)sizeof(name)) {
		return TR_FAIL(
			false, "expected NAME=VALUE or a JSON object, found \"%.60s\"", word);
	}
	snprintf(name, sizeof(name), "%.*s", (int)(equals - word), word);
	if (json_object_get(parameters, name) != NULL) {
		return TR_FAIL(false, "parameter %s is given twice", name);
	}
	if (json_object_set_new(parameters, name, json_string(equals + 1)) != 0) {
		return TR_FAIL(false, "the value of parameter %s is not UTF-8", name);
	}
	return true;
}

/* Returns the query's parameters as JSON text, which the caller frees. Prints an error and returns
 * NULL if they are invalid. */
static char *parameters_of(const struct tr_options *options)
{
	if (options->word_count == FIXED + 1 && options->words[FIXED][0] == '{') {
		return strdup(options->words[FIXED]);
	}
	json_t *parameters = json_object();
	bool good = true;
	for (uint64_t i = FIXED; good && i < options->word_count; i++) {
		good = cli_view_add_parameter(options->words[i], parameters);
	}
	char *text = good ? json_dumps(parameters, JSON_COMPACT) : NULL;
	json_decref(parameters);
	return text;
}

/* Appends the rows as a table, whose columns are the members of the first row. */
static void cli_view_add_table(const json_t *rows, struct pr_buffer *out)
{
	struct tr_column columns[TR_COLUMNS_MAX + 1] = {{0}};
	struct tr_table table = {.columns = columns, .noun = "rows"};
	json_t *first = json_array_get(rows, 0), *value;
	const char *name;
	size_t count = 0;
	json_object_foreach(first, name, value)
	{
		table.cut = count == TR_COLUMNS_MAX;
		if (!table.cut) {
			const unsigned key = strcmp(name, "id") == 0 ? TR_COLUMN_KEY : 0;
			columns[count++] = (struct tr_column){
				name, 0, json_is_number(value) ? key | TR_COLUMN_RIGHT : key};
		}
	}
	for (size_t i = 0; i < json_array_size(rows); i++) {
		for (size_t k = 0; k < count; k++) {
			value = json_object_get(json_array_get(rows, i), columns[k].head);
			tr_add_json_value(tr_table_text(&table, ""), value);
			tr_table_style(&table, json_is_null(value) ? TR_DIM : TR_PLAIN);
		}
	}
	tr_table_end(&table, out);
}

/* Appends the rows of a view, one per line. The response of an in-memory read model is appended
 * unchanged. */
static rt_err cli_view_add_answer(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	(void)info;
	json_t *root = json_loadb((const char *)json.data, json.size, 0, NULL);
	const json_t *rows = json_object_get(root, "rows");
	if (!json_is_array(rows)) {
		const char *text = (const char *)json.data;
		bool ended = json.size > 0 && text[json.size - 1] == '\n';
		pr_buffer_add(out, text, json.size);
		pr_buffer_str(out, ended ? "" : "\n");
	}
	const bool as_table = json_is_array(rows) && tr_is_for_people(options);
	if (as_table) {
		cli_view_add_table(rows, out);
	}
	for (size_t i = 0; !as_table && i < json_array_size(rows); i++) {
		char *row =
			json_dumps(json_array_get(rows, i), JSON_COMPACT | JSON_REAL_PRECISION(17));
		pr_buffer_str(out, row != NULL ? row : "");
		pr_buffer_str(out, "\n");
		free(row);
	}
	const uint64_t parked = cmd_count_of(root, "parked");
	if (parked > 0) {
		tr_terminal_error("the result may be incomplete, because %" PRIu64
				  " events could not be applied: see troupe projection parked %s",
			parked, options->words[0]);
	}
	json_decref(root);
	return RT_OK;
}

/* If the requested view belongs to a projection that runs in workers, prints that its tables are in
 * the workers' database, which is why the node does not know the view. */
static void cli_view_explain_workers(const struct tr_options *options)
{
	json_t *status = tr_client_try(options, &tr_status_call), *one;
	size_t i;
	json_array_foreach(json_object_get(status, PR_FIELD(consumers)), i, one)
	{
		if (cmd_text_is(one, PR_FIELD(name), options->words[0]) &&
			cmd_text_is(one, PR_FIELD(runsIn), "worker") &&
			cmd_text_is(one, PR_FIELD(kind), "projection") &&
			!cmd_text_is(one, PR_FIELD(database), "subscription")) {
			tr_terminal_error("the projection %s runs in workers, so its tables are in "
					  "the workers' database; query that database instead",
				options->words[0]);
			break;
		}
	}
	json_decref(status);
}

enum tr_exit tr_view(const struct tr_options *options)
{
	char *parameters = parameters_of(options);
	if (parameters == NULL) {
		return TR_USAGE;
	}
	struct troupe_call call = tr_json_call(
		TROUPE_VIEW, options->words[0], NULL, options->words[1], rt_bytes_str(parameters));
	call.position = options->projection.position;
	const enum tr_exit code = tr_show(options, &call, cli_view_add_answer);
	if (code == TR_USAGE) {
		cli_view_explain_workers(options);
	}
	free(parameters);
	return code;
}
