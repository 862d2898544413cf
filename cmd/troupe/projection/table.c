/* table.c - formats projections, rebuilds and parked events as text. */
#include "cmd/troupe/projection/table.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/table.h"
#include "runtime/base/instant.h"

#define NAME_WIDTH_MAX 32

/* ---- words and numbers ---- */

static struct tr_formatted projection_table_rate(double rate)
{
	return tr_format_integer(rate > 0 && rate < 1e18 ? (uint64_t)(rate + 0.5) : 0);
}

/* Formats a remaining time, rounded up. */
static struct tr_formatted projection_table_span(uint64_t ms)
{
	struct tr_formatted out;
	uint64_t seconds = (ms + 999) / 1000;
	if (seconds < 120) {
		snprintf(out.text, sizeof(out.text), "%" PRIu64 " s", seconds);
	} else if (seconds < 7200) {
		snprintf(out.text, sizeof(out.text), "%" PRIu64 " min", (seconds + 59) / 60);
	} else {
		snprintf(out.text, sizeof(out.text), "%" PRIu64 " h", (seconds + 3599) / 3600);
	}
	return out;
}

/* Appends the label and the words. For a pipe, wraps them at the width of the table; the table
 * printer does that for a terminal. */
static void add_wrapped(const char *label, const char *words, struct pr_buffer *out)
{
	size_t column = strlen(label);
	size_t indent = column;
	pr_buffer_str(out, label);
	for (bool first = true; words[0] != '\0'; first = false) {
		size_t size = strcspn(words, " \n");
		if (!first && column + 1 + size > TR_TABLE_COLUMNS && tr_terminal_columns() == 0) {
			pr_buffer_printf(out, "\n%*s", (int)indent, "");
			column = indent;
		} else if (!first) {
			pr_buffer_str(out, " ");
			column++;
		}
		tr_escape_add(out, rt_bytes_of(words, size));
		column += size;
		words += size + strspn(words + size, " \n");
	}
	pr_buffer_str(out, "\n");
}

/* ---- a rebuild ---- */
static double projection_table_percent(const struct tr_rebuild *rebuild)
{
	double all = (double)rebuild->done + (double)rebuild->left;
	return all > 0 ? 100.0 * (double)rebuild->done / all : 0;
}

void tr_projection_progress(const struct tr_rebuild *rebuild, struct pr_buffer *out)
{
	pr_buffer_printf(out, "%.1f %%, %s of %s events", projection_table_percent(rebuild),
		tr_format_integer(rebuild->done).text,
		tr_format_integer(rebuild->done + rebuild->left).text);
	if (rebuild->rate_known) {
		pr_buffer_printf(out, ", %s/s", projection_table_rate(rebuild->rate).text);
	}
	if (rebuild->left > 0 && rebuild->left_ms > 0) {
		pr_buffer_printf(out, ", %s left", projection_table_span(rebuild->left_ms).text);
	}
}

void tr_projection_bar(const struct tr_rebuild *rebuild, uint32_t width, struct pr_buffer *out)
{
	uint32_t full = (uint32_t)(projection_table_percent(rebuild) * width / 100.0);
	pr_buffer_str(out, "[");
	for (uint32_t i = 0; i < width; i++) {
		pr_buffer_str(out, i < full ? "#" : ".");
	}
	pr_buffer_str(out, "] ");
	tr_projection_progress(rebuild, out);
}

/* ---- the status ---- */
static void add_below(const struct tr_model_status *model, struct pr_buffer *out)
{
	const struct tr_rebuild *rebuild = &model->rebuild;
	if (tr_terminal_columns() > 0 && strcmp(model->database, "subscription") == 0) {
		pr_buffer_str(out, "  a subscription, in workers\n");
	} else if (model->database[0] != '\0') {
		add_wrapped(tr_terminal_columns() > 0 ? "  in workers, with tables in "
						      : "  in workers, for ",
			model->database, out);
	}
	if (model->slot > 0) {
		pr_buffer_printf(out,
			"  stored as %s@%" PRIu64 ", beside the view of another cluster\n",
			model->name, model->slot);
	}
	if (model->stopped_event[0] != '\0') {
		add_wrapped("  at: ", model->stopped_event, out);
	}
	if (model->error[0] != '\0') {
		add_wrapped(model->in_workers && strcmp(model->state, "running") == 0
				    ? "  last error: "
				    : "  error: ",
			model->error, out);
	}
	if (rebuild->runs) {
		pr_buffer_printf(out, "  rebuild: generation %" PRIu64 " %s, ", rebuild->generation,
			rebuild->state);
		tr_projection_progress(rebuild, out);
		pr_buffer_str(out, "\n");
	}
	if (rebuild->runs && rebuild->error[0] != '\0') {
		add_wrapped("  rebuild: ", rebuild->error, out);
	}
	if (rebuild->failed) {
		add_wrapped("  rebuild: ", rebuild->last, out);
	}
}

static void projection_table_add_row(struct tr_table *table, const struct tr_model_status *model)
{
	tr_table_text(table, model->name);
	tr_table_text(table, model->state);
	tr_table_text(table, model->lag_known ? tr_format_integer(model->lag_events).text : "?");
	tr_table_text(table, model->lag_known ? tr_format_integer(model->lag_ms).text : "?");
	tr_table_text(table, model->in_workers ? "-" : projection_table_rate(model->rate).text);
	tr_table_count(table, model->parked);
	tr_table_style(table, model->parked > 0 ? TR_RED : TR_PLAIN);
	tr_table_cell(table, "%" PRIu64 "/%" PRIu64, model->shards, model->shard_count);
	tr_table_cell(table, "%" PRIu64, model->generation);
	add_below(model, tr_table_below(table));
}

void tr_projection_table(const struct tr_model_list *models, struct pr_buffer *out)
{
	struct tr_column columns[] = {{"PROJECTION", 0, TR_COLUMN_FIXED},
		{"STATE", 7, TR_COLUMN_STATE}, {"LAG EVENTS", 12, TR_COLUMN_NUMBER},
		{"LAG MS", 10, TR_COLUMN_NUMBER},
		{"EVENTS/S", 9, TR_COLUMN_NUMBER | TR_COLUMN_SPARE},
		{"PARKED", 7, TR_COLUMN_NUMBER}, {"SHARDS", 9, TR_COLUMN_NUMBER | TR_COLUMN_SPARE},
		{"GEN", 3, TR_COLUMN_NUMBER | TR_COLUMN_SPARE}, {0}};
	struct tr_table table = {.columns = columns, .noun = "projections"};
	if (models->count == 0 && tr_terminal_columns() == 0) {
		pr_buffer_str(out, "no projections are running\n");
		return;
	}
	for (size_t i = 0; i < models->count; i++) {
		const size_t size = strnlen(models->items[i].name, NAME_WIDTH_MAX);
		columns[0].width = size > columns[0].width ? size : columns[0].width;
		projection_table_add_row(&table, &models->items[i]);
	}
	tr_table_end(&table, out);
}

static void projection_table_add_size(const char *what, uint64_t bytes, struct pr_buffer *out)
{
	if (bytes > 0) {
		pr_buffer_printf(out, "  %-12s%.1f MiB\n", what, (double)bytes / (1 << 20));
	}
}

static void projection_table_add_own(const struct tr_model_status *model, struct pr_buffer *out)
{
	pr_buffer_printf(out,
		"  rate        %s events/s; %s since the node started\n"
		"  parked      %s\n"
		"  generation  %" PRIu64 "\n"
		"  shards      %" PRIu64 " of %" PRIu64 ", instance %s of %" PRIu64 "\n",
		projection_table_rate(model->rate).text, tr_format_integer(model->applied).text,
		tr_format_integer(model->parked).text, model->generation, model->shards,
		model->shard_count, model->instance, model->instances);
	projection_table_add_size("size", model->bytes, out);
	projection_table_add_size("old size", model->old_bytes, out);
	projection_table_add_size("new size", model->rebuild_bytes, out);
	projection_table_add_size("other slots", model->other_bytes, out);
}

static void projection_table_add_workers(const struct tr_model_status *model, struct pr_buffer *out)
{
	pr_buffer_printf(out, "  applied     %s\n  parked      %s\n  generation  %" PRIu64 "\n",
		tr_format_integer(model->applied).text, tr_format_integer(model->parked).text,
		model->generation);
	tr_owners_add(model->owners, "  worker      ", out);
}

void tr_owners_add(const json_t *owners, const char *label, struct pr_buffer *out)
{
	for (size_t i = 0; i < json_array_size(owners); i++) {
		const json_t *owner = json_array_get(owners, i);
		const uint64_t shards = cmd_count_of(owner, "shards");
		const char *release = cmd_text_of(owner, "label");
		tr_escape_printf(out, "%s%s%s%s", label, cmd_text_of(owner, "worker"),
			release[0] != '\0' ? ", release " : "", release);
		if (shards > 0) {
			pr_buffer_printf(
				out, ", %" PRIu64 " shard%s\n", shards, shards == 1 ? "" : "s");
		} else {
			pr_buffer_str(out, ", standby\n");
		}
	}
}

void tr_projection_details(const struct tr_model_status *model, struct pr_buffer *out)
{
	pr_buffer_printf(out, "%s, version %" PRIu64 "\n  state       %s%s\n  lag         ",
		model->name, model->version, model->state, model->caught_up ? "" : ", catching up");
	if (model->lag_known) {
		pr_buffer_printf(out, "%s events, %s ms\n",
			tr_format_integer(model->lag_events).text,
			tr_format_integer(model->lag_ms).text);
	} else {
		pr_buffer_str(out, "unknown\n");
	}
	if (model->in_workers) {
		projection_table_add_workers(model, out);
	} else {
		projection_table_add_own(model, out);
	}
	if (model->rebuild.last[0] != '\0') {
		pr_buffer_printf(out, "  rebuilt     %.200s\n", model->rebuild.last);
	}
	add_below(model, out);
	pr_buffer_printf(out, "  position    %s\n", model->position);
}

/* ---- parked events ---- */

static void projection_table_add_parked(const json_t *event, struct pr_buffer *out)
{
	char time[RT_INSTANT_CHARS];
	uint64_t attempts = cmd_count_of(event, "attempts");
	rt_instant_print(cmd_count_of(event, "timeMs"), time);
	tr_escape_printf(out, "%" PRIu64 ":%" PRIu64 ":%" PRIu64 "  %s/%s  %" PRIu64 "  %s  %s",
		cmd_count_of(event, "shard"), cmd_count_of(event, "offset"),
		cmd_count_of(event, "index"), cmd_text_of(event, "type"), cmd_text_of(event, "id"),
		cmd_count_of(event, "seq"), cmd_text_of(event, "event"), time);
	pr_buffer_printf(out, "\n  tried %" PRIu64 " time%s: ", attempts, attempts == 1 ? "" : "s");
	add_wrapped("", cmd_text_of(event, "error"), out);
	char *payload =
		json_dumps(json_object_get(event, "payload"), JSON_COMPACT | JSON_ENCODE_ANY);
	if (payload != NULL) {
		pr_buffer_str(out, "  ");
		tr_escape_add(out, rt_bytes_of(payload, strnlen(payload, TR_TABLE_COLUMNS - 6)));
		pr_buffer_str(out, strlen(payload) > TR_TABLE_COLUMNS - 6 ? "...\n" : "\n");
	}
	free(payload);
}

static void projection_table_add_parked_row(struct tr_table *table, const json_t *event)
{
	tr_table_cell(table, "%" PRIu64 ":%" PRIu64 ":%" PRIu64, cmd_count_of(event, "shard"),
		cmd_count_of(event, "offset"), cmd_count_of(event, "index"));
	tr_table_cell(table, "%s/%s", cmd_text_of(event, "type"), cmd_text_of(event, "id"));
	tr_table_count(table, cmd_count_of(event, "seq"));
	tr_table_text(table, cmd_text_of(event, "event"));
	tr_table_count(table, cmd_count_of(event, "attempts"));
	tr_add_json_value(tr_table_text(table, ""), json_object_get(event, "payload"));
	add_wrapped("  ", cmd_text_of(event, "error"), tr_table_below(table));
}

rt_err tr_parked_table(struct rt_bytes json, struct pr_buffer *out, struct rt_errinfo *info)
{
	static const struct tr_column columns[] = {{"POSITION", 0, 0}, {"ENTITY", 0, TR_COLUMN_CUT},
		{"SEQ", 0, TR_COLUMN_RIGHT}, {"EVENT", 0, 0},
		{"ATTEMPTS", 0, TR_COLUMN_RIGHT | TR_COLUMN_SPARE}, {"DATA", 0, TR_COLUMN_CUT},
		{0}};
	struct tr_table table = {.columns = columns, .noun = "parked events"};
	json_t *root = cmd_json_parse(json.data, json.size);
	const json_t *list = json_object_get(root, "parked");
	if (!json_is_array(list)) {
		json_decref(root);
		return rt_errinfo_set(
			info, RT_E_PROTO, "the node's response is not a list of parked events");
	}
	size_t shown = json_array_size(list);
	for (size_t i = 0; i < shown; i++) {
		if (tr_terminal_columns() > 0) {
			projection_table_add_parked_row(&table, json_array_get(list, i));
		} else {
			projection_table_add_parked(json_array_get(list, i), out);
		}
	}
	if (tr_terminal_columns() > 0) {
		tr_table_end(&table, out);
	}
	uint64_t count = cmd_count_of(root, "count");
	if (count > shown) {
		pr_buffer_printf(out, "... %" PRIu64 " more; --limit shows more\n", count - shown);
	} else if (shown == 0 && tr_terminal_columns() == 0) {
		pr_buffer_str(out, "no event is parked\n");
	}
	json_decref(root);
	return RT_OK;
}
