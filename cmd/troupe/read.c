/* read.c - troupe events, feed and state: read stored events page by page, or an entity's state. */
#include <stdlib.h>
#include <string.h>

#include "cmd/event_json.h"
#include "cmd/text.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "proto/event_page.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

#define FOLLOW_WAIT_MS 20000u /* of one long poll; then the next one is sent */
#define LIMIT_MAX      UINT32_MAX

/* A read that goes on page by page. */
struct reading {
	const struct tr_options *options;
	struct troupe_client *client;
	struct troupe_call call;
	uint64_t left; /* events until --limit; UINT64_MAX: no limit */
	uint64_t next_seq;
	char *position; /* feed; malloc'd */
	uint8_t *request;
	tr_event_fn *add; /* NULL: JSON */
	bool feed, stop;
	bool gone; /* the position is of another past of the store */
};

/* The position stands on a page's last event: a reader that goes on from its newest position
 * misses nothing. */
static void cli_read_add_json(
	const struct pr_event *event, const struct pr_page *ends, struct pr_buffer *line)
{
	cmd_event_add(line, event);
	if (ends != NULL) {
		pr_buffer_str(line, ",\"position\":");
		pr_buffer_json_string(line, ends->position);
	}
	pr_buffer_str(line, "}");
}

/* False: the page is malformed. */
static bool print_page(struct reading *reading, struct rt_bytes body, const struct pr_page *page)
{
	struct pr_buffer line = {0};
	struct pr_event event;
	int got = 1;
	for (uint32_t i = 0; i < page->events && !reading->stop && reading->left > 0; i++) {
		got = pr_page_next(&body, &event);
		if (got != 1) {
			break;
		}
		if (reading->add != NULL) {
			reading->add(reading->options, &event, &line);
		} else {
			cli_read_add_json(&event,
				reading->feed && i + 1 == page->events ? page : NULL, &line);
		}
		reading->stop = !tr_print_line(&line);
		reading->left -= reading->left == UINT64_MAX ? 0 : 1;
	}
	pr_buffer_clear(&line);
	return got == 1;
}

static uint32_t page_limit(const struct reading *reading)
{
	return reading->left == UINT64_MAX ? 0
	       : reading->left < LIMIT_MAX ? (uint32_t)reading->left
					   : LIMIT_MAX;
}

static uint32_t cli_read_wait_ms(const struct reading *reading)
{
	return reading->options->follow ? FOLLOW_WAIT_MS : 0;
}

static size_t cli_read_pack(struct reading *reading, const ProtobufCMessage *message)
{
	size_t size = protobuf_c_message_get_packed_size(message);
	free(reading->request);
	reading->request = RT_MUST(malloc(size + 1));
	protobuf_c_message_pack(message, reading->request);
	return size;
}

static void next_request(struct reading *reading)
{
	if (reading->feed) {
		Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
		const struct tr_options *options = reading->options;
		request.position = reading->position;
		request.type = cmd_text_field(options->type);
		request.tag = cmd_text_field(options->tag);
		request.id = cmd_text_field(options->id);
		request.shards = (uint32_t *)(uintptr_t)options->only.at;
		request.n_shards = options->only.count;
		request.part = options->part.index;
		request.parts = options->part.of;
		request.limit = page_limit(reading);
		request.wait_ms = cli_read_wait_ms(reading);
		request.marked = true; /* People keep what they are told to go on with. */
		reading->call.payload_size = cli_read_pack(reading, &request.base);
	} else {
		Troupe__ReadEvents request = TROUPE__READ_EVENTS__INIT;
		request.from_seq = reading->next_seq;
		request.limit = page_limit(reading);
		request.wait_ms = cli_read_wait_ms(reading);
		reading->call.payload_size = cli_read_pack(reading, &request.base);
	}
	reading->call.payload = reading->request;
	reading->call.timeout_ms =
		(uint32_t)reading->options->timeout_ms + cli_read_wait_ms(reading);
}

/* Prints the page and remembers where to go on. */
static enum tr_exit cli_read_take_page(struct reading *reading, const struct troupe_answer *answer)
{
	struct rt_bytes body = rt_bytes_of(answer->payload, answer->payload_size);
	struct pr_page page;
	if (!pr_page_read(body, &page) || !print_page(reading, body, &page)) {
		fprintf(stderr, "troupe: the node's answer cannot be read\n");
		return TR_UNAVAILABLE;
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

/* A misspelt type would be a feed without events. One without an aggregate may have some all the
 * same, from when its module was loaded. */
static enum tr_exit check_type(const struct reading *reading)
{
	const char *type = reading->options->type;
	const struct troupe_call ask = {.kind = TROUPE_EVENTS,
		.type = type,
		.id = "-",
		.expected = -1,
		.timeout_ms = (uint32_t)reading->options->timeout_ms};
	struct troupe_answer answer;
	if (type == NULL) {
		return TR_DONE;
	}
	bool unknown = troupe_client_call(reading->client, &ask, &answer) == TROUPE_NOT_FOUND;
	troupe_answer_free(&answer);
	if (!unknown) {
		return TR_DONE;
	}
	Troupe__ReadFeed first = TROUPE__READ_FEED__INIT;
	first.type = cmd_text_field(type);
	first.limit = 1;
	uint8_t packed[300];
	struct troupe_call feed = ask;
	struct pr_page page = {0};
	feed.kind = TROUPE_FEED;
	feed.payload = packed;
	feed.payload_size = protobuf_c_message_get_packed_size(&first.base);
	if (feed.payload_size > sizeof(packed)) {
		return TR_DONE; /* The node says that it is too long. */
	}
	protobuf_c_message_pack(&first.base, packed);
	bool any = troupe_client_call(reading->client, &feed, &answer) != TROUPE_OK ||
		   !pr_page_read(rt_bytes_of(answer.payload, answer.payload_size), &page) ||
		   page.events > 0;
	troupe_answer_free(&answer);
	enum tr_exit code = TR_DONE;
	if (!any) {
		code = tr_client_call(reading->options, reading->client, &ask, &answer);
		troupe_answer_free(&answer);
	}
	return code;
}

/* While nodes are upgraded one after the other, an older one may be asked, which does not know
 * marks. */
static void cli_read_ask(struct reading *reading, struct troupe_answer *answer)
{
	next_request(reading);
	answer->code = troupe_client_call(reading->client, &reading->call, answer);
	if (answer->code == TROUPE_BAD_REQUEST && reading->feed &&
		pr_position_unmark(reading->position)) {
		troupe_answer_free(answer);
		next_request(reading);
		answer->code = troupe_client_call(reading->client, &reading->call, answer);
	}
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
		cli_read_ask(reading, &answer);
		code = tr_client_report(reading->options, reading->client, &reading->call, &answer);
		if (code == TR_DONE) {
			code = tr_check_after(reading->options, &answer);
		}
		if (code == TR_DONE) {
			code = cli_read_take_page(reading, &answer);
		}
		reading->gone = answer.code == TROUPE_GONE;
		troupe_answer_free(&answer);
	}
	troupe_client_close(reading->client);
	free(reading->request);
	return code;
}

enum tr_exit tr_events(const struct tr_options *options)
{
	char *type = NULL;
	struct reading reading = {.options = options, .next_seq = 1};
	if (options->from != NULL && !cmd_text_number(options->from, &reading.next_seq)) {
		fprintf(stderr, "troupe: --from: expected a sequence number, found \"%s\"\n",
			options->from);
		return TR_USAGE;
	}
	if (!tr_entity_of(options->words[0], &type, &reading.call.id)) {
		return TR_USAGE;
	}
	reading.call.kind = TROUPE_EVENTS;
	reading.call.type = type;
	reading.call.stale = options->stale;
	reading.call.after = options->after.offset;
	enum tr_exit code = read_all(&reading);
	free(type);
	return code;
}

enum tr_exit tr_read_events(const struct tr_options *options, const char *type, const char *id,
	uint64_t from_seq, tr_event_fn *add)
{
	struct reading reading = {.options = options,
		.next_seq = from_seq,
		.add = add,
		.call = {.kind = TROUPE_EVENTS, .type = type, .id = id}};
	return read_all(&reading);
}

enum tr_exit tr_feed(const struct tr_options *options)
{
	struct reading reading = {.options = options, .feed = true};
	reading.position = strdup(options->from != NULL ? options->from : "");
	reading.call.kind = TROUPE_FEED;
	enum tr_exit code = read_all(&reading);
	if (reading.gone) {
		fprintf(stderr, "troupe: without --from it begins with the first event, with "
				"--from end --follow with the next one\n");
	}
	if (code == TR_DONE && !options->follow && reading.position != NULL) {
		fprintf(stderr, "troupe: go on with --from %s\n", reading.position);
	}
	free(reading.position);
	return code;
}

enum tr_exit tr_state(const struct tr_options *options)
{
	char *type = NULL;
	const char *id = NULL;
	if (!tr_entity_of(options->words[0], &type, &id)) {
		return TR_USAGE;
	}
	Troupe__ReadState request = TROUPE__READ_STATE__INIT;
	uint8_t packed[32];
	request.at_seq = options->at.seq;
	request.at_time_ms = options->at.time_ms;
	struct troupe_call call = {.kind = TROUPE_STATE,
		.type = type,
		.id = id,
		.payload = packed,
		.payload_size = troupe__read_state__pack(&request, packed),
		.json = true,
		.expected = -1,
		.stale = options->stale,
		.after = options->after.offset};
	struct troupe_answer answer;
	enum tr_exit code = tr_client_call_once(options, &call, &answer);
	if (code == TR_DONE) {
		code = tr_check_after(options, &answer);
	}
	if (code == TR_DONE) {
		tr_print_payload(&answer);
	}
	troupe_answer_free(&answer);
	free(type);
	return code;
}
