/* table.c - prints timers, schedules and effects as a table or as JSON lines. */
#include "cmd/troupe/timers/table.h"

#include <inttypes.h>

#include "cmd/troupe/access/date.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/format.h"
#include "runtime/base/text.h"

#define PAYLOAD_SHOWN 60u /* bytes */

static const struct tr_column timer_columns[] = {{"DUE", 0, 0}, {"ENTITY", 0, TR_COLUMN_KEY},
	{"NAME", 0, TR_COLUMN_KEY}, {"STATE", 0, TR_COLUMN_STATE}, {"COMMAND", 0, TR_COLUMN_CUT},
	{0}};
static const struct tr_column schedule_columns[] = {{"NAME", 0, 0}, {"STATE", 0, TR_COLUMN_STATE},
	{"NEXT", 0, 0}, {"LAST", 0, TR_COLUMN_SPARE}, {"RULE", 0, 0},
	{"MISSED", 0, TR_COLUMN_SPARE}, {"ENTITY", 0, 0}, {"COMMAND", 0, TR_COLUMN_CUT}, {0}};
static const struct tr_column effect_columns[] = {{"KEY", 0, 0}, {"STATE", 0, TR_COLUMN_STATE},
	{"WHEN|NEXT TRY, OR PARKED", 1, TR_COLUMN_SPARE}, {"ATTEMPTS|TRIES", 1, TR_COLUMN_SPARE},
	{"ENTITY", 0, TR_COLUMN_CUT}, {"REQUEST", 0, TR_COLUMN_CUT}, {0}};

struct tr_timetable tr_timetable_of(enum cmd_timer_kind kind, bool json)
{
	static const struct tr_table tables[] = {
		[CMD_TIMERS] = {.columns = timer_columns, .noun = "timers"},
		[CMD_SCHEDULES] = {.columns = schedule_columns, .noun = "schedules"},
		[CMD_EFFECTS] = {.columns = effect_columns, .noun = "effects"}};
	return (struct tr_timetable){.kind = kind, .json = json, .table = tables[kind]};
}

void tr_timetable_add_time(struct pr_buffer *out, uint64_t ms, uint64_t now_ms)
{
	char time[RT_INSTANT_CHARS];
	if (ms == 0) {
		pr_buffer_str(out, "-");
	} else {
		pr_buffer_printf(out, "%s  %s", tr_date_format(ms, time),
			tr_format_distance(ms, now_ms).text);
	}
}

/* Adds the cell of an item's due time. A terminal has room only for its distance from now. */
static void timetable_add_due(struct tr_table *table, uint64_t ms, uint64_t now_ms)
{
	if (ms > 0 && tr_terminal_columns() > 0) {
		tr_table_text(table, tr_format_distance(ms, now_ms).text);
	} else {
		tr_timetable_add_time(tr_table_text(table, ""), ms, now_ms);
	}
}

static void timetable_add_command(struct tr_table *table, const Troupe__Timers__Item *item)
{
	const size_t size = rt_text_truncate(rt_bytes_str(item->payload), PAYLOAD_SHOWN).size;
	struct pr_buffer *text = tr_table_text(table, item->command);
	if (size > 0 && strcmp(item->payload, "{}") != 0) {
		pr_buffer_printf(text, " %.*s%s", (int)size, item->payload,
			item->payload[size] != '\0' ? "..." : "");
	}
}

static void timetable_add_row(struct tr_table *table, enum cmd_timer_kind kind,
	const Troupe__Timers__Item *item, uint64_t now_ms)
{
	if (kind == CMD_TIMERS) {
		timetable_add_due(table, item->due_ms, now_ms);
		tr_table_text(table, item->entity);
	}
	tr_table_text(table, item->name);
	tr_table_text(table, item->state);
	if (kind == CMD_TIMERS) {
		timetable_add_command(table, item);
	} else if (kind == CMD_SCHEDULES) {
		timetable_add_due(table, item->due_ms, now_ms);
		tr_table_text(table, tr_format_distance(item->last_ms, now_ms).text);
		tr_table_text(table, item->rule);
		tr_table_text(table, item->missed);
		tr_table_text(table, item->entity);
		timetable_add_command(table, item);
	} else {
		timetable_add_due(table, item->due_ms, now_ms);
		tr_table_cell(table, "%" PRIu32, item->tries);
		tr_table_text(table, item->entity);
		tr_table_cell(table, "%s %s", item->method, item->url);
	}
	tr_escape_between(tr_table_below(table), "  ", item->error, "\n");
}

bool tr_timetable_print(struct tr_timetable *timetable, const Troupe__Timers__Listing *listing)
{
	bool read = true;
	for (size_t i = 0; read && i < listing->n_items; i++) {
		if (timetable->json) {
			struct pr_buffer json = {0}, line = {0};
			cmd_timer_json_add(&json, timetable->kind, listing->items[i]);
			tr_escape_add(&line, rt_bytes_of(json.data, json.size));
			pr_buffer_clear(&json);
			read = tr_print_line(&line);
		} else {
			timetable_add_row(&timetable->table, timetable->kind, listing->items[i],
				listing->now_ms);
		}
	}
	return tr_table_flush(&timetable->table) && read;
}
