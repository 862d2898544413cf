/* commands.c - the subcommands of troupe projection, except rebuild and take-over. */
#include "cmd/troupe/commands.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/troupe/projection/request.h"
#include "cmd/troupe/projection/table.h"
#include "cmd/troupe/watch.h"

static enum tr_exit cli_projection_show(
	const struct tr_options *options, const char *verb, json_t *args, tr_watch_add *add)
{
	struct tr_projection_call order = tr_projection_call_new(verb, args);
	const struct tr_watch watch = {.call = order.call, .add = add};
	enum tr_exit code = tr_watch(options, &watch);
	free(order.payload);
	return code;
}

static rt_err cli_projection_add_list(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	(void)options;
	struct tr_model_list models;
	RT_TRY(tr_model_list_read(json, &models, info));
	tr_projection_table(&models, out);
	tr_model_list_done(&models);
	return RT_OK;
}

enum tr_exit tr_projection_list(const struct tr_options *options)
{
	return cli_projection_show(options, "list", NULL, cli_projection_add_list);
}

static rt_err cli_projection_add_details(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	(void)options;
	struct tr_model_list models;
	RT_TRY(tr_model_list_read(json, &models, info));
	tr_projection_details(&models.items[0], out);
	tr_model_list_done(&models);
	return RT_OK;
}

enum tr_exit tr_projection_status(const struct tr_options *options)
{
	return cli_projection_show(
		options, "status", tr_projection_args(options), cli_projection_add_details);
}

enum tr_exit tr_projection_control(const struct tr_options *options)
{
	const char *verb = strchr(options->command->name, ' ') + 1;
	return cli_projection_show(
		options, verb, tr_projection_args(options), cli_projection_add_list);
}

enum tr_exit tr_projection_drop_old(const struct tr_options *options)
{
	json_t *args = tr_projection_args(options);
	if (options->all) {
		json_object_set_new(args, "all", json_true());
	}
	return cli_projection_show(options, "drop-old", args, cli_projection_add_details);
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

enum tr_exit tr_projection_remove(const struct tr_options *options)
{
	return cli_projection_show(
		options, "remove", tr_projection_args(options), cli_projection_add_removed);
}

enum tr_exit tr_projection_reset(const struct tr_options *options)
{
	if (options->to == NULL || (options->projection.clear && options->projection.keep)) {
		fprintf(stderr, "troupe: projection reset: %s\n",
			options->to == NULL ? "where to? Say --to beginning, end, a position or a "
					      "time"
					    : "--clear or --keep, not both");
		return TR_USAGE;
	}
	json_t *args = tr_projection_args(options);
	if (!tr_projection_parse_to(options->to, args)) {
		json_decref(args);
		return TR_USAGE;
	}
	if (options->projection.clear || options->projection.keep) {
		json_object_set_new(args, "clear", json_boolean(options->projection.clear));
	}
	return cli_projection_show(options, "reset", args, cli_projection_add_list);
}

/* ---- parked events ---- */
static rt_err cli_projection_add_parked(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	(void)options;
	return tr_parked_table(json, out, info);
}

enum tr_exit tr_projection_parked(const struct tr_options *options)
{
	json_t *args = tr_projection_args(options);
	if (options->limit > 0) {
		json_object_set_new(args, "limit", json_integer((json_int_t)options->limit));
	}
	return cli_projection_show(options, "parked", args, cli_projection_add_parked);
}

/* "applied 3, failed 1" */
static rt_err add_counts(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	(void)options;
	const char *name;
	json_t *value;
	json_t *counts = json_loadb((const char *)json.data, json.size, 0, NULL);
	if (!json_is_object(counts)) {
		json_decref(counts);
		return rt_errinfo_set(info, RT_E_PROTO, "the answer cannot be read");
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

static enum tr_exit order_events(
	const struct tr_options *options, const char *verb, bool need_choice)
{
	bool one = options->word_count > 1;
	if (one == options->all && (need_choice || one)) {
		fprintf(stderr,
			"troupe: projection %s: an event as SHARD:OFFSET[:INDEX], or --all%s\n",
			verb, one ? ", not both" : "");
		return TR_USAGE;
	}
	json_t *args = tr_projection_args(options);
	if (one && !tr_projection_parse_event(options->words[1], args)) {
		json_decref(args);
		return TR_USAGE;
	}
	if (options->all) {
		json_object_set_new(args, "all", json_true());
	}
	return cli_projection_show(options, verb, args, add_counts);
}

enum tr_exit tr_projection_redrive(const struct tr_options *options)
{
	return order_events(options, "redrive", false);
}

enum tr_exit tr_projection_drop(const struct tr_options *options)
{
	return order_events(options, "drop", true);
}
