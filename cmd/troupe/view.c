/* view.c - troupe view: queries the view of a projection. */
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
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
	for (size_t i = 0; i < json_array_size(rows); i++) {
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

enum tr_exit tr_view(const struct tr_options *options)
{
	char *parameters = parameters_of(options);
	if (parameters == NULL) {
		return TR_USAGE;
	}
	struct tr_watch watch = {.call = tr_json_call(TROUPE_VIEW, options->words[0], NULL,
					 options->words[1], rt_bytes_str(parameters)),
		.add = cli_view_add_answer};
	watch.call.position = options->projection.position;
	enum tr_exit code = tr_watch(options, &watch);
	free(parameters);
	return code;
}
