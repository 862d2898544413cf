/* commands.c - the subcommands of troupe projection, each of which is a single call. */
#include "cmd/troupe/commands.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/troupe/projection/request.h"
#include "cmd/troupe/projection/table.h"
#include "cmd/troupe/table.h"
#include "cmd/troupe/watch.h"
#include "runtime/base/assert.h"

static rt_err cli_projection_add_status(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	const char *name = options->command->name;
	struct tr_model_list models;
	RT_TRY(tr_model_list_read(json, &models, info));
	if (strcmp(name, "projection status") == 0 || strcmp(name, "projection drop-old") == 0) {
		struct pr_buffer lines = {0};
		tr_projection_details(&models.items[0], &lines);
		tr_table_add_lines(out, &lines, TR_PLAIN);
		pr_buffer_clear(&lines);
	} else {
		tr_projection_table(&models, out);
	}
	tr_model_list_done(&models);
	return RT_OK;
}

static rt_err cli_projection_add_removed(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	(void)json;
	(void)info;
	pr_buffer_printf(
		out, "%s is removed; its tables stay in their database\n", options->words[0]);
	return RT_OK;
}

static rt_err cli_projection_add_parked(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	(void)options;
	return tr_parked_table(json, out, info);
}

/* Appends the counts of a redrive or a drop, such as "applied 3, failed 1". */
static rt_err add_counts(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	(void)options;
	const char *name;
	json_t *value;
	json_t *counts = json_loadb((const char *)json.data, json.size, 0, NULL);
	if (!json_is_object(counts)) {
		json_decref(counts);
		return rt_errinfo_set(info, RT_E_PROTO, "the node's response is not a JSON object");
	}
	json_object_foreach(counts, name, value)
	{
		pr_buffer_printf(out, "%s%s %" JSON_INTEGER_FORMAT, out->size > 0 ? ", " : "", name,
			json_integer_value(value));
	}
	pr_buffer_str(out, "\n");
	json_decref(counts);
	return RT_OK;
}

/* Adds the arguments of `projection reset`. Prints an error and returns false if they are
 * invalid. */
static bool cli_projection_read_reset(const struct tr_options *options, json_t *args)
{
	if (options->to == NULL) {
		return TR_FAIL(false,
			"projection reset needs --to with beginning, end, a position or a time");
	}
	if (options->projection.clear && options->projection.keep) {
		return TR_FAIL(false, "projection reset takes --clear or --keep, not both");
	}
	if (options->projection.clear || options->projection.keep) {
		json_object_set_new(args, "clear", json_boolean(options->projection.clear));
	}
	return tr_projection_parse_to(options->to, args);
}

/* Adds the event that `projection redrive` or `drop` names to `args`. Only redrive may have neither
 * an event nor --all. Prints an error and returns false if the arguments are invalid. */
static bool cli_projection_read_event(
	const struct tr_options *options, const char *verb, json_t *args)
{
	const bool one = options->word_count > 1;
	if (one == options->all && (one || strcmp(verb, "drop") == 0)) {
		return TR_FAIL(false,
			"projection %s needs an event as SHARD:OFFSET[:INDEX], or --all%s", verb,
			one ? ", not both" : "");
	}
	return !one || tr_projection_parse_event(options->words[1], args);
}

enum tr_exit tr_projection(const struct tr_options *options)
{
	const char *verb = strchr(options->command->name, ' ') + 1;
	tr_show_add *add = cli_projection_add_status;
	json_t *args = tr_projection_args(options);
	bool valid = true;
	if (strcmp(verb, "reset") == 0) {
		valid = cli_projection_read_reset(options, args);
	} else if (strcmp(verb, "redrive") == 0 || strcmp(verb, "drop") == 0) {
		valid = cli_projection_read_event(options, verb, args);
		add = add_counts;
	} else if (strcmp(verb, "parked") == 0) {
		if (options->limit > 0) {
			json_object_set_new(
				args, "limit", json_integer((json_int_t)options->limit));
		}
		add = cli_projection_add_parked;
	} else if (strcmp(verb, "remove") == 0) {
		add = cli_projection_add_removed;
	}
	if (options->all && (options->command->flags & TR_FLAG_ALL) != 0) {
		json_object_set_new(args, "all", json_true());
	}
	char *json = RT_MUST(json_dumps(args, JSON_COMPACT));
	const struct troupe_call call =
		tr_json_call(TROUPE_PROJECTION, NULL, NULL, verb, rt_bytes_str(json));
	const enum tr_exit code = valid ? tr_show(options, &call, add) : TR_USAGE;
	free(json);
	json_decref(args);
	return code;
}
