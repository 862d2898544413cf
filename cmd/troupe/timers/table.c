/* table.c - prints timers, schedules and effects as a table or as JSON lines. */
#include "cmd/troupe/timers/table.h"

#include <inttypes.h>

#include "cmd/troupe/access/date.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/client.h"
#include "runtime/base/text.h"

#define PAYLOAD_SHOWN 60u /* bytes */

static const char *const heads[][TR_COLUMNS_MAX + 1] = {
	[CMD_TIMERS] = {"DUE", "ENTITY", "NAME", "STATE", "COMMAND"},
	[CMD_SCHEDULES] = {"NAME", "STATE", "NEXT", "LAST", "RULE", "MISSED", "ENTITY", "COMMAND"},
	[CMD_EFFECTS] = {"KEY", "STATE", "NEXT TRY, OR PARKED", "TRIES", "ENTITY", "REQUEST"},
};

/* ---- cells ---- */

/* Appends the distance of a time from now, rounded, in the largest unit that gives at least 2. */
static void timetable_add_distance(struct pr_buffer *out, uint64_t ms, uint64_t now_ms)
{
	static const struct {
		const char *name;
		uint64_t ms;
	} units[] = {{"d", 86400000}, {"h", 3600000}, {"min", 60000}, {"s", 1000}};
	uint64_t apart_ms = ms > now_ms ? ms - now_ms : now_ms - ms;
	size_t i = 0;
	while (i + 1 < sizeof(units) / sizeof(units[0]) &&
		apart_ms < 2 * units[i].ms - units[i + 1].ms / 2) {
		i++;
	}
	uint64_t count = apart_ms / units[i].ms + (apart_ms % units[i].ms >= units[i].ms / 2);
	if (count == 0) {
		pr_buffer_str(out, "now");
	} else {
		pr_buffer_printf(out, "%s%" PRIu64 " %s%s", ms > now_ms ? "in " : "", count,
			units[i].name, ms > now_ms ? "" : " ago");
	}
}

void tr_timetable_add_time(struct pr_buffer *out, uint64_t ms, uint64_t now_ms)
{
	char time[RT_INSTANT_CHARS];
	if (ms == 0) {
		pr_buffer_str(out, "-");
		return;
	}
	pr_buffer_printf(out, "%s  ", tr_date_format(ms, time));
	timetable_add_distance(out, ms, now_ms);
}

static void timetable_add_plain(struct pr_buffer *out, const char *text)
{
	tr_escape_add(out, rt_bytes_str(text));
}

static void timetable_add_command(struct pr_buffer *out, const Troupe__Timers__Item *item)
{
	const size_t size = rt_text_truncate(rt_bytes_str(item->payload), PAYLOAD_SHOWN).size;
	timetable_add_plain(out, item->command);
	if (size > 0 && strcmp(item->payload, "{}") != 0) {
		tr_escape_printf(out, " %.*s%s", (int)size, item->payload,
			item->payload[size] != '\0' ? "..." : "");
	}
}

static void timetable_fill_timer(
	struct pr_buffer *cell, const Troupe__Timers__Item *item, uint64_t now_ms)
{
	tr_timetable_add_time(cell++, item->due_ms, now_ms);
	timetable_add_plain(cell++, item->entity);
	timetable_add_plain(cell++, item->name);
	timetable_add_plain(cell++, item->state);
	timetable_add_command(cell, item);
}

static void timetable_fill_schedule(
	struct pr_buffer *cell, const Troupe__Timers__Item *item, uint64_t now_ms)
{
	timetable_add_plain(cell++, item->name);
	timetable_add_plain(cell++, item->state);
	tr_timetable_add_time(cell++, item->due_ms, now_ms);
	if (item->last_ms == 0) {
		pr_buffer_str(cell++, "never");
	} else {
		timetable_add_distance(cell++, item->last_ms, now_ms);
	}
	timetable_add_plain(cell++, item->rule);
	timetable_add_plain(cell++, item->missed);
	timetable_add_plain(cell++, item->entity);
	timetable_add_command(cell, item);
}

static void timetable_fill_effect(
	struct pr_buffer *cell, const Troupe__Timers__Item *item, uint64_t now_ms)
{
	timetable_add_plain(cell++, item->name);
	timetable_add_plain(cell++, item->state);
	tr_timetable_add_time(cell++, item->due_ms, now_ms);
	pr_buffer_number(cell++, item->tries);
	timetable_add_plain(cell++, item->entity);
	tr_escape_printf(cell, "%s %s", item->method, item->url);
}

/* ---- lines ---- */

static size_t timetable_width_of(const struct pr_buffer *cell)
{
	size_t width = 0;
	for (size_t i = 0; i < cell->size; i++) {
		width += (cell->data[i] & 0xc0) != 0x80;
	}
	return width;
}

/* Appends the row of an item, or the column heads if `item` is NULL. If `out` is NULL, only widens
 * the columns to fit. */
static void timetable_add_row(struct tr_timetable *table, const Troupe__Timers__Item *item,
	uint64_t now_ms, struct pr_buffer *out)
{
	static void (*const fill[])(struct pr_buffer *, const Troupe__Timers__Item *, uint64_t) = {
		timetable_fill_timer, timetable_fill_schedule, timetable_fill_effect};
	const char *const *head = heads[table->kind];
	struct pr_buffer cells[TR_COLUMNS_MAX] = {{0}};
	if (item != NULL) {
		fill[table->kind](cells, item, now_ms);
	}
	for (size_t i = 0; head[i] != NULL; i++) {
		pr_buffer_str(&cells[i], item == NULL ? head[i] : "");
		size_t width = timetable_width_of(&cells[i]);
		table->widths[i] = width > table->widths[i] ? width : table->widths[i];
		if (out != NULL) {
			pr_buffer_add(out, cells[i].data, cells[i].size);
			pr_buffer_printf(out, "%*s",
				head[i + 1] != NULL ? (int)(table->widths[i] - width + 2) : 0, "");
		}
		pr_buffer_clear(&cells[i]);
	}
	if (out != NULL && item != NULL && item->error[0] != '\0') {
		pr_buffer_str(out, "\n  ");
		timetable_add_plain(out, item->error);
	}
}

static void timetable_add_json(
	enum cmd_timer_kind kind, const Troupe__Timers__Item *item, struct pr_buffer *out)
{
	struct pr_buffer json = {0};
	cmd_timer_json_add(&json, kind, item);
	tr_escape_add(out, rt_bytes_of(json.data, json.size));
	pr_buffer_clear(&json);
}

bool tr_timetable_print(struct tr_timetable *table, const Troupe__Timers__Listing *listing)
{
	struct pr_buffer line = {0};
	bool read = true;
	for (size_t i = 0; !table->json && i < listing->n_items; i++) {
		timetable_add_row(table, listing->items[i], listing->now_ms, NULL);
	}
	if (!table->json && !table->headed && listing->n_items > 0) {
		timetable_add_row(table, NULL, 0, &line);
		table->headed = true;
		read = tr_print_line(&line);
	}
	for (size_t i = 0; read && i < listing->n_items; i++) {
		if (table->json) {
			timetable_add_json(table->kind, listing->items[i], &line);
		} else {
			timetable_add_row(table, listing->items[i], listing->now_ms, &line);
		}
		read = tr_print_line(&line);
	}
	return read;
}
