/* view.c - troupe view: queries the view of a projection. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/watch.h"

#define FIXED 2u /* words in front of the parameters */

/* NAME=VALUE; values go as text, which the node reads as the parameter's type. */
static bool cli_view_add_parameter(const char *word, json_t *parameters)
{
	const char *equals = strchr(word, '=');
	char name[64];
	if (equals == NULL || equals == word || equals - word >= (ptrdiff_t)sizeof(name)) {
		fprintf(stderr, "troupe: expected NAME=VALUE or a JSON object, found \"%.60s\"\n",
			word);
		return false;
	}
	snprintf(name, sizeof(name), "%.*s", (int)(equals - word), word);
	if (json_object_get(parameters, name) != NULL) {
		fprintf(stderr, "troupe: parameter %s stands there twice\n", name);
		return false;
	}
	if (json_object_set_new(parameters, name, json_string(equals + 1)) != 0) {
		fprintf(stderr, "troupe: parameter %s: not UTF-8\n", name);
		return false;
	}
	return true;
}

/* malloc'd JSON text; NULL: said on standard error what is wrong. */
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

/* Rows of a view line by line; what a model in memory answers as it is. */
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
	json_int_t parked = json_integer_value(json_object_get(root, "parked"));
	if (parked > 0) {
		fprintf(stderr,
			"troupe: the answer lacks %lld events that could not be applied: troupe "
			"projection parked %s\n",
			(long long)parked, options->words[0]);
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
	const struct tr_watch watch = {.call = {.kind = TROUPE_VIEW,
					       .type = options->words[0],
					       .name = options->words[1],
					       .payload = parameters,
					       .payload_size = strlen(parameters),
					       .json = true,
					       .expected = -1,
					       .position = options->projection.position},
		.add = cli_view_add_answer};
	enum tr_exit code = tr_watch(options, &watch);
	free(parameters);
	return code;
}
