/* read.c - troupe events, feed and state: read stored events page by page, or an entity's state. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "actors/call/sweep_calls.h"
#include "cmd/event_json.h"
#include "cmd/text.h"
#include "cmd/troupe/access/date.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/table.h"
#include "proto/event_page.h"
#include "proto/pack.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"

#define FOLLOW_WAIT_MS       20000u /* the length of one long poll */
#define DELETIONS_LINE_BYTES (256u * 1024u)
#define DELETIONS_MAX_BYTES  (8u * 1024u * 1024u)

/* A read that continues page by page. */
struct reading {
	const struct tr_options *options;
	struct troupe_client *client;
	struct troupe_call call;
	uint64_t left; /* events left until --limit; UINT64_MAX if there is no limit */
	uint64_t next_seq;
	char *position;            /* where the feed continues; malloc'd */
	struct tr_event_form form; /* how to print an entity's events; all zero for the feed */
	json_t *types;             /* result of read_upcast_types, fetched on first use */
	bool feed, stop;
	/* Scripts may depend on which events a feed prints, so an entity's deletion gets its own
	 * line only with --deletions. Otherwise it is buffered in `deletions` as JSON, and added to
	 * another event's line, so that an import of the feed does not bring the deleted entity
	 * back. */
	bool hides_deletions;
	struct pr_buffer deletions;
	uint64_t deletions_left; /* deletions that have not been printed yet */
	bool gone;               /* the feed position is from another history, as after a restore */
};

/* Returns {TYPE: {EVENT: NEWEST_VERSION}} for the aggregates that run in the node. */
static json_t *read_upcast_types(const json_t *types)
{
	json_t *all = json_object();
	for (size_t i = 0; i < json_array_size(types); i++) {
		const json_t *type = json_array_get(types, i),
			     *events = json_object_get(type, "events");
		json_t *versions = json_object();
		for (size_t k = 0; !cmd_flag_of(type, "workers") && k < json_array_size(events);
			k++) {
			const json_t *event = json_array_get(events, k);
			json_object_set(versions, cmd_text_of(event, "name"),
				json_object_get(event, "version"));
		}
		json_object_set_new(all, cmd_text_of(type, "name"), versions);
	}
	return all;
}

/* Returns the schema version of an event's JSON payload. The node upcasts the events of its own
 * aggregates, but before 0.22.0 reports only the version in which they were stored. */
static uint64_t read_data_version(struct reading *reading, const struct pr_event *event)
{
	if (reading->types == NULL) {
		const struct troupe_call call =
			tr_json_call(TROUPE_TYPES, NULL, NULL, NULL, (struct rt_bytes){0});
		struct troupe_answer answer;
		(void)troupe_client_call(reading->client, &call, &answer);
		json_t *list = cmd_json_parse(answer.payload, answer.payload_size);
		reading->types = read_upcast_types(json_object_get(list, "types"));
		json_decref(list);
		troupe_answer_free(&answer);
	}
	const json_t *events =
		json_object_getn(reading->types, rt_bytes_chars(event->type), event->type.size);
	const json_t *newest =
		json_object_getn(events, rt_bytes_chars(event->manifest), event->manifest.size);
	return newest != NULL ? (uint64_t)json_integer_value(newest) : event->version;
}

static bool read_hides(const struct reading *reading, const struct pr_event *event)
{
	return reading->hides_deletions && ac_event_is_deleted(event->manifest);
}

static void read_collect_deletions(struct reading *reading, struct rt_bytes page)
{
	struct pr_event event;
	while (reading->hides_deletions && pr_page_next(&page, &event) == 1) {
		reading->deletions_left += read_hides(reading, &event);
		if (read_hides(reading, &event) && reading->deletions.size < DELETIONS_MAX_BYTES) {
			cmd_event_add(&reading->deletions, &event);
			pr_buffer_str(&reading->deletions, "}\n");
		}
	}
}

static void read_add_deletions(struct reading *reading, struct pr_buffer *line)
{
	struct pr_buffer *waiting = &reading->deletions;
	size_t taken = 0;
	if (waiting->size == 0) {
		return;
	}
	pr_json_key(line, "deletions");
	for (; taken < waiting->size && taken < DELETIONS_LINE_BYTES; reading->deletions_left--) {
		const char *next = waiting->data + taken;
		const size_t size =
			(size_t)((const char *)memchr(next, '\n', waiting->size - taken) - next);
		pr_buffer_str(line, taken == 0 ? "[" : ",");
		pr_buffer_add(line, next, size);
		taken += size + 1;
	}
	pr_buffer_str(line, "]");
	waiting->size -= taken;
	memmove(waiting->data, waiting->data + taken, waiting->size);
}

/* Appends an event as JSON. For the last event of a feed's page, `ends` is that page, and the line
 * gets the position from which a reader can resume without a gap. Otherwise `ends` is NULL. */
static void cli_read_add_json(struct reading *reading, const struct pr_event *event,
	const struct pr_page *ends, struct pr_buffer *line)
{
	const uint64_t data_version = read_data_version(reading, event);
	cmd_event_add(line, event);
	if (event->data_version == 0 && data_version > event->version) {
		pr_json_uint(line, "dataVersion", data_version);
	}
	read_add_deletions(reading, line);
	if (ends != NULL) {
		pr_json_bytes(line, "position", ends->position);
	}
	pr_buffer_str(line, "}");
}

/* Returns true if no further event of the page will be printed. */
static bool read_ends_page(const struct reading *reading, struct rt_bytes rest)
{
	struct pr_event event;
	int got;
	do {
		got = pr_page_next(&rest, &event);
	} while (got == 1 && read_hides(reading, &event));
	return got == 0;
}

static bool read_has_table(const struct reading *reading)
{
	return reading->form.table != NULL && tr_is_for_people(reading->options);
}

static void read_add_row(struct tr_table *table, const struct pr_event *event)
{
	char time[RT_INSTANT_CHARS];
	tr_table_count(table, event->seq);
	tr_table_text(table, tr_date_format(event->time_ms, time));
	tr_table_cell(table, "%.*s", RT_BYTES_ARG(event->manifest));
	tr_table_cell(table, "%.*s", RT_BYTES_ARG(event->payload));
}

/* Prints the events of a page. Returns false if the page is malformed. */
static bool print_page(struct reading *reading, struct rt_bytes body, const struct pr_page *page)
{
	struct pr_buffer line = {0};
	struct pr_event event;
	int got = 1;
	read_collect_deletions(reading, body);
	for (uint32_t i = 0; i < page->events && !reading->stop && reading->left > 0; i++) {
		got = pr_page_next(&body, &event);
		if (got != 1) {
			break;
		}
		if (read_hides(reading, &event)) {
			continue;
		}
		reading->left -= reading->left == UINT64_MAX ? 0 : 1;
		if (read_has_table(reading)) {
			reading->form.add_row(reading->form.table, &event);
			continue;
		}
		if (reading->form.add_line != NULL) {
			reading->form.add_line(reading->options, &event, &line);
		} else {
			cli_read_add_json(reading, &event,
				reading->feed && read_ends_page(reading, body) ? page : NULL,
				&line);
		}
		reading->stop = !tr_print_line(&line);
	}
	if (read_has_table(reading)) {
		reading->stop = !tr_table_flush(reading->form.table);
	}
	return got == 1;
}

/* Requests the next page. */
static void read_call(struct reading *reading, struct troupe_answer *answer)
{
	const struct tr_options *options = reading->options;
	Troupe__ReadFeed feed = TROUPE__READ_FEED__INIT;
	Troupe__ReadHistory events = TROUPE__READ_HISTORY__INIT;
	const uint64_t limit = reading->left == UINT64_MAX ? 0 : reading->left;
	feed.limit = events.limit = limit < UINT32_MAX ? (uint32_t)limit : UINT32_MAX;
	/* Only a read that does not wait asks the leaders where the end is. */
	const bool seeks_end = reading->feed && strcmp(reading->position, "end") == 0;
	feed.wait_ms = events.wait_ms = options->follow && !seeks_end ? FOLLOW_WAIT_MS : 0;
	events.from_seq = reading->next_seq;
	events.backwards = options->backwards;
	feed.position = reading->position;
	feed.type = cmd_text_field(options->type);
	feed.tag = cmd_text_field(options->tag);
	feed.id = cmd_text_field(options->id);
	feed.shards = (uint32_t *)(uintptr_t)options->only.at;
	feed.n_shards = options->only.count;
	feed.part = options->part.index;
	feed.parts = options->part.of;
	feed.notices = options->deletions || reading->hides_deletions;
	/* Users store positions, so ask for history marks, which reveal that a position is from a
	 * log that has since diverged (proto/position.h). */
	feed.marked = true;
	const struct rt_bytes request = pr_pack(reading->feed ? &feed.base : &events.base);
	struct troupe_call call = reading->call;
	call.payload = request.data;
	call.payload_size = request.size;
	call.timeout_ms = (uint32_t)options->timeout_ms + feed.wait_ms;
	(void)troupe_client_call(reading->client, &call, answer);
	rt_bytes_free(request);
}

/* Prints the page and remembers where to continue. */
static enum tr_exit cli_read_take_page(struct reading *reading, const struct troupe_answer *answer)
{
	struct rt_bytes body = tr_payload(answer);
	struct pr_page page;
	const bool is_page = pr_page_read(body, &page);
	if (is_page && reading->options->backwards &&
		!pr_page_is_backward(&page, reading->next_seq)) {
		return TR_FAIL(TR_USAGE, PR_NO_BACKWARDS);
	}
	if (!is_page || !print_page(reading, body, &page)) {
		return tr_client_malformed();
	}
	if (page.stale) {
		tr_terminal_error(
			"warning: the end of the feed may be out of date, because the node cannot "
			"reach the leader of every shard; see troupe cluster status");
	}
	reading->next_seq = page.next_seq;
	if (reading->feed) {
		free(reading->position);
		reading->position = strndup((const char *)page.position.data, page.position.size);
	}
	if ((!page.more && !reading->options->follow) || reading->left == 0) {
		reading->stop = true;
	}
	return TR_DONE;
}

/* Returns false if the feed is known to have no event of the type. */
static bool read_has_events(struct troupe_client *client, struct troupe_call call)
{
	Troupe__ReadFeed first = TROUPE__READ_FEED__INIT;
	struct troupe_answer answer;
	struct pr_page page = {0};
	first.type = cmd_text_field(call.type);
	first.limit = 1;
	const struct rt_bytes request = pr_pack(&first.base);
	call.kind = TROUPE_FEED;
	call.payload = request.data;
	call.payload_size = request.size;
	const bool any = troupe_client_call(client, &call, &answer) != TROUPE_OK ||
			 !pr_page_read(tr_payload(&answer), &page) || page.events > 0;
	troupe_answer_free(&answer);
	rt_bytes_free(request);
	return any;
}

/* Reports a misspelt --type, which would otherwise give an empty feed. A type that the node does
 * not know is accepted if it has events, from a time when its module was loaded. */
static enum tr_exit check_type(const struct reading *reading)
{
	const struct troupe_call call = {
		.kind = TROUPE_EVENTS, .type = reading->options->type, .id = "-", .expected = -1};
	struct troupe_answer answer = {0};
	enum tr_exit code = TR_DONE;
	if (call.type != NULL &&
		troupe_client_call(reading->client, &call, &answer) == TROUPE_NOT_FOUND &&
		!read_has_events(reading->client, call)) {
		code = tr_client_report(reading->options, &answer);
	}
	troupe_answer_free(&answer);
	return code;
}

static enum tr_exit read_all(struct reading *reading)
{
	reading->call.json = true;
	reading->call.expected = -1;
	reading->left = reading->options->limit > 0 ? reading->options->limit : UINT64_MAX;
	reading->client = tr_client_open(reading->options);
	if (reading->client == NULL) {
		return TR_USAGE;
	}
	enum tr_exit code = check_type(reading);
	while (code == TR_DONE && !reading->stop) {
		struct troupe_answer answer;
		read_call(reading, &answer);
		/* During a rolling upgrade, an older node rejects the newer form of a position,
		 * with history marks (proto/position.h). Retry with the plain form. */
		if (answer.code == TROUPE_BAD_REQUEST && reading->feed &&
			pr_position_unmark(reading->position)) {
			troupe_answer_free(&answer);
			read_call(reading, &answer);
		}
		code = tr_client_report(reading->options, &answer);
		if (code == TR_DONE) {
			code = tr_check_after(reading->options, &answer);
		}
		if (code == TR_DONE) {
			code = cli_read_take_page(reading, &answer);
		}
		reading->gone = answer.code == TROUPE_GONE;
		troupe_answer_free(&answer);
	}
	if (code == TR_DONE && read_has_table(reading)) {
		tr_table_print(reading->form.table);
	}
	json_decref(reading->types);
	troupe_client_close(reading->client);
	return code;
}

/* Moves reading->next_seq past the entity's newest event. */
static enum tr_exit read_skip_history(struct reading *reading)
{
	Troupe__ReadHistory newest = TROUPE__READ_HISTORY__INIT;
	struct troupe_call call = reading->call;
	struct troupe_answer answer;
	struct pr_page page;
	struct pr_event event;
	uint8_t packed[32];
	newest.from_seq = PR_SEQ_NEWEST;
	newest.limit = 1;
	newest.backwards = true;
	call.payload = packed;
	call.payload_size = troupe__read_history__pack(&newest, packed);
	call.expected = -1;
	enum tr_exit code = tr_client_call_once(reading->options, &call, &answer);
	struct rt_bytes body = tr_payload(&answer);
	if (code == TR_DONE &&
		!(pr_page_read(body, &page) && pr_page_is_backward(&page, PR_SEQ_NEWEST))) {
		code = TR_FAIL(TR_USAGE, "--from end: " PR_NO_BACKWARDS);
	} else if (code == TR_DONE && pr_page_next(&body, &event) == 1) {
		reading->next_seq = event.seq + 1;
	}
	troupe_answer_free(&answer);
	return code;
}

enum tr_exit tr_events(const struct tr_options *options)
{
	struct tr_entity entity;
	static const struct tr_column columns[] = {{"SEQ", 0, TR_COLUMN_RIGHT},
		{"TIME", 0, TR_COLUMN_SPARE}, {"EVENT", 0, 0}, {"DATA", 0, TR_COLUMN_WRAP}, {0}};
	struct tr_table table = {.columns = columns, .noun = "events"};
	struct reading reading = {.options = options,
		.next_seq = options->backwards ? PR_SEQ_NEWEST : 1,
		.form = {.add_row = read_add_row, .table = &table}};
	if (options->backwards && options->follow) {
		return TR_FAIL(TR_USAGE, "--backwards cannot be combined with --follow");
	}
	if (tr_is_beginning(options->from)) {
		reading.next_seq = 1;
	} else if (options->from != NULL && !tr_is_end(options->from) &&
		   !cmd_text_number(options->from, &reading.next_seq)) {
		return TR_FAIL(TR_USAGE,
			"--from: expected a sequence number, beginning or end, found \"%s\"",
			options->from);
	}
	if (!tr_entity_of(options->words[0], &entity)) {
		return TR_USAGE;
	}
	reading.call = (struct troupe_call){.kind = TROUPE_EVENTS,
		.type = entity.type,
		.id = entity.id,
		.stale = options->stale,
		.after = options->after.offset};
	const enum tr_exit code = tr_is_end(options->from) && !options->backwards
					  ? read_skip_history(&reading)
					  : TR_DONE;
	return code == TR_DONE ? read_all(&reading) : code;
}

enum tr_exit tr_read_events(const struct tr_options *options, const char *type, const char *id,
	uint64_t from_seq, struct tr_event_form form)
{
	struct reading reading = {.options = options,
		.next_seq = from_seq,
		.form = form,
		.call = {.kind = TROUPE_EVENTS, .type = type, .id = id}};
	return read_all(&reading);
}

const char *tr_feed_start(const char *from)
{
	return from == NULL || tr_is_beginning(from) ? "" : tr_is_end(from) ? "end" : from;
}

enum tr_exit tr_feed(const struct tr_options *options)
{
	struct reading reading = {.options = options,
		.feed = true,
		.hides_deletions = !options->deletions && !options->follow && options->tag == NULL};
	reading.position = strdup(tr_feed_start(options->from));
	reading.call.kind = TROUPE_FEED;
	enum tr_exit code = read_all(&reading);
	if (reading.gone) {
		tr_terminal_error(
			"the position is no longer valid; run without --from to start at the first "
			"event, or with --from end --follow for new events only");
	}
	if (reading.deletions_left > 0) {
		tr_terminal_error("left out %" PRIu64
				  " deletion%s, which an import needs; add --deletions",
			reading.deletions_left, reading.deletions_left == 1 ? "" : "s");
	}
	if (code == TR_DONE && !options->follow && reading.position != NULL) {
		tr_terminal_error("go on with --from %s", reading.position);
	}
	pr_buffer_clear(&reading.deletions);
	free(reading.position);
	return code;
}

enum tr_exit tr_state(const struct tr_options *options)
{
	struct tr_entity entity;
	if (!tr_entity_of(options->words[0], &entity)) {
		return TR_USAGE;
	}
	Troupe__ReadState request = TROUPE__READ_STATE__INIT;
	uint8_t packed[32];
	request.at_seq = options->at.seq;
	request.at_time_ms = options->at.time_ms;
	struct troupe_call call = tr_json_call(TROUPE_STATE, entity.type, entity.id, NULL,
		rt_bytes_of(packed, troupe__read_state__pack(&request, packed)));
	call.stale = options->stale;
	call.after = options->after.offset;
	struct troupe_answer answer;
	enum tr_exit code = tr_client_call_once(options, &call, &answer);
	if (code == TR_DONE) {
		code = tr_check_after(options, &answer);
	}
	if (code == TR_DONE) {
		tr_print_payload(&answer);
	}
	troupe_answer_free(&answer);
	return code;
}
