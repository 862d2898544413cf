/*
 * browser.c - the projection "event_browser". The table `events` has one row for each event, and
 * the table `tagged` one row for each tag of an event.
 */
#include "cmd/event_browser/browser.h"

#include "proto/json.h"

enum {
	EVENTS,
	TAGGED
};
static const struct troupe_column events_columns[] = {{"shard", TROUPE_INTEGER, TROUPE_KEY},
	{"pos", TROUPE_INTEGER, TROUPE_KEY}, {"idx", TROUPE_INTEGER, TROUPE_KEY},
	{"type", TROUPE_TEXT, TROUPE_SET}, {"id", TROUPE_TEXT, TROUPE_SET},
	{"seq", TROUPE_INTEGER, TROUPE_SET}, {"event", TROUPE_TEXT, TROUPE_SET},
	{"version", TROUPE_INTEGER, TROUPE_SET}, {"time_ms", TROUPE_INTEGER, TROUPE_SET},
	{"tags", TROUPE_TEXT, TROUPE_SET}, {"command_id", TROUPE_BLOB, TROUPE_SET},
	{"payload", TROUPE_TEXT, TROUPE_SET}, /* JSON; null if it is not available */
	{"raw", TROUPE_BLOB, TROUPE_SET},     /* the stored bytes, if there is no JSON */
	{0}};
static const char *const events_indexes[] = {"type, id, seq", "time_ms, shard, pos, idx",
	"type, time_ms, shard, pos, idx", "event, time_ms, shard, pos, idx", NULL};
static const struct troupe_column tagged_columns[] = {{"tag", TROUPE_TEXT, TROUPE_KEY},
	{"time_ms", TROUPE_INTEGER, TROUPE_KEY}, {"shard", TROUPE_INTEGER, TROUPE_KEY},
	{"pos", TROUPE_INTEGER, TROUPE_KEY}, {"idx", TROUPE_INTEGER, TROUPE_KEY}, {0}};
static const struct troupe_table tables[] = {[EVENTS] = {"events", events_columns, events_indexes},
	[TAGGED] = {"tagged", tagged_columns, NULL},
	{0}};

/* ---- queries ---- */
#define LAST "9223372036854775807"
#define ROW                                                                                  \
	"SELECT e.type, e.id, e.seq, e.event, e.version, e.time_ms, e.shard, e.pos, e.idx, " \
	"e.tags, e.command_id, e.payload, e.raw "
#define NEWEST(table)                                                                            \
	"(" table ".time_ms, " table ".shard, " table ".pos, " table ".idx) < ($1, $2, $3, $4) " \
	"ORDER BY " table ".time_ms DESC, " table ".shard DESC, " table ".pos DESC, " table      \
	".idx DESC LIMIT $5"
#define PAGE                                                                              \
	{"before_ms", TROUPE_INTEGER, LAST}, {"before_shard", TROUPE_INTEGER, "0"},       \
		{"before_pos", TROUPE_INTEGER, "0"}, {"before_idx", TROUPE_INTEGER, "0"}, \
		{"limit", TROUPE_INTEGER, "100"}

static const struct troupe_parameter entity_parameters[] = {{"type", TROUPE_TEXT, NULL},
	{"id", TROUPE_TEXT, NULL}, {"after_seq", TROUPE_INTEGER, "0"},
	{"limit", TROUPE_INTEGER, "100"}, {0}};
static const struct troupe_parameter newest_parameters[] = {PAGE, {0}};
static const struct troupe_parameter type_parameters[] = {PAGE, {"type", TROUPE_TEXT, NULL}, {0}};
static const struct troupe_parameter event_parameters[] = {PAGE, {"event", TROUPE_TEXT, NULL}, {0}};
static const struct troupe_parameter tag_parameters[] = {PAGE, {"tag", TROUPE_TEXT, NULL}, {0}};
static const struct troupe_parameter search_parameters[] = {PAGE, {"type", TROUPE_TEXT, "\"\""},
	{"id", TROUPE_TEXT, "\"\""}, {"event", TROUPE_TEXT, "\"\""},
	{"since_ms", TROUPE_INTEGER, "0"}, {"until_ms", TROUPE_INTEGER, LAST}, {0}};

static const struct troupe_view_query queries[] = {
	{"entity",
		ROW "FROM events e WHERE e.type = $1 AND e.id = $2 AND e.seq > $3 "
		    "ORDER BY e.seq LIMIT $4",
		entity_parameters},
	{"newest", ROW "FROM events e WHERE " NEWEST("e"), newest_parameters},
	{"type", ROW "FROM events e WHERE e.type = $6 AND " NEWEST("e"), type_parameters},
	{"event", ROW "FROM events e WHERE e.event = $6 AND " NEWEST("e"), event_parameters},
	{"tag",
		ROW "FROM tagged t JOIN events e ON e.shard = t.shard AND e.pos = t.pos AND "
		    "e.idx = t.idx WHERE t.tag = $6 AND " NEWEST("t"),
		tag_parameters},
	/* Filters by any combination of type, id, event and time. An empty string matches all. */
	{"search",
		ROW "FROM events e WHERE ($6 = '' OR e.type = $6) AND ($7 = '' OR e.id = $7) "
		    "AND ($8 = '' OR e.event = $8) AND e.time_ms >= $9 AND e.time_ms <= $10 "
		    "AND " NEWEST("e"),
		search_parameters},
	{0}};

/* ---- rows ---- */
static void browser_add_tags(const struct troupe_view_event *event, struct pr_buffer *out)
{
	for (size_t i = 0; i < event->tag_count; i++) {
		pr_buffer_str(out, i == 0 ? "" : ",");
		pr_buffer_str(out, event->tags[i]);
	}
}

static struct troupe_value browser_text_of(const struct pr_buffer *text)
{
	struct troupe_value none = {.type = TROUPE_NULL};
	return text->size == 0 ? none : troupe_bytes(TROUPE_TEXT, text->data, text->size);
}

static bool browser_put_event(const struct troupe_view_event *event, const struct pr_buffer *tags,
	const struct pr_buffer *payload, struct troupe_tx *tx)
{
	const struct troupe_value none = {.type = TROUPE_NULL};
	const struct troupe_value row[] = {troupe_integer(event->shard),
		troupe_integer((int64_t)event->offset), troupe_integer(event->index),
		troupe_text(event->type), troupe_text(event->id),
		troupe_integer((int64_t)event->seq), troupe_text(event->manifest),
		troupe_integer(event->version), troupe_integer((int64_t)event->time_ms),
		browser_text_of(tags),
		troupe_bytes(TROUPE_BLOB, event->command_id, event->command_id_size),
		browser_text_of(payload),
		payload->size > 0 ? none
				  : troupe_bytes(TROUPE_BLOB, event->payload, event->payload_size)};
	return troupe_tx_put(tx, EVENTS, row);
}

static bool put_tags(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	bool good = true;
	for (size_t i = 0; good && i < event->tag_count; i++) {
		const struct troupe_value row[] = {troupe_text(event->tags[i]),
			troupe_integer((int64_t)event->time_ms), troupe_integer(event->shard),
			troupe_integer((int64_t)event->offset), troupe_integer(event->index)};
		good = troupe_tx_put(tx, TAGGED, row);
	}
	return good;
}

static bool browser_project(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	struct pr_buffer tags = {0};
	struct pr_buffer payload = {0};
	browser_add_tags(event, &tags);
	if (event->message != NULL) {
		pr_json_print_message(event->message, &payload);
	} else {
		pr_buffer_add(&payload, event->json, event->json_size);
	}
	bool good = tags.failed || payload.failed
			    ? troupe_tx_fail(tx, "the payload is too large as JSON")
			    : browser_put_event(event, &tags, &payload, tx) && put_tags(event, tx);
	pr_buffer_clear(&tags);
	pr_buffer_clear(&payload);
	return good;
}

const struct troupe_projection browser_projection = {.name = "event_browser",
	.version = 1,
	.raw = true,
	.tables = tables,
	.queries = queries,
	.project = browser_project};
