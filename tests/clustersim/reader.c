/*
 * Readers of the feed: each follows all shards with long polls, at any node and on at another one
 * with the position it has, and is to be shown every event once, in the order of its shard.
 *
 * A view is such a reader: what it has taken in at the end is all that was written.
 */
#include <stdlib.h>
#include <string.h>

#include "actors/system/removal_log.h"
#include "persistence/sweep/sweep_range.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "tests/clustersim/clustersim.h"
#include "tests/clustersim/sweeps.h"

#define ANSWER_MS 2000u /* longer than it wanted to wait: then it asks again */

/* One sending of a question. */
struct question {
	uint32_t reader, number, node, boot;
	uint32_t wait_ms;
	bool is_strict; /* it fails instead of passing over removed events */
};
struct call {                /* At a node. */
	struct ac_call call; /* first */
	struct cs *cs;
	struct question question;
	size_t size;
	uint8_t payload[];
};
struct page {
	struct question question;
	uint32_t code, retry_after_ms;
	char error[200];
	size_t size;
	uint8_t payload[];
};

static void wait_until(struct cs *cs, struct cs_reader *reader, uint64_t at)
{
	reader->number++;
	cs_at(cs, at,
		(struct cs_event){
			.kind = CS_EV_READER, .node = reader->id, .boot = reader->number});
}

void cs_reader_start(struct cs *cs)
{
	for (uint32_t i = 0; i < cs->shape.readers; i++) {
		cs->readers[i] = (struct cs_reader){.id = i, .node = 1, .wanders = i > 0};
		wait_until(cs, &cs->readers[i], CS_MS(100) + cs_below(cs, CS_MS(1000)));
	}
}

static void start_anew(struct cs_reader *reader)
{
	*reader = (struct cs_reader){
		.id = reader->id, .node = 1, .number = reader->number, .wanders = reader->wanders};
}

/* ---- asking ---- */
/* A drained node leaves the cluster and ends, which it does not do here: it would go on with what
 * it had then. */
static bool is_member(const struct cs_node *node)
{
	return node->up && !node->drained;
}

void cs_reader_due(struct cs *cs, const struct cs_event *event)
{
	struct cs_reader *reader = &cs->readers[event->node];
	if (event->boot != reader->number) {
		return;
	}
	bool moves = reader->failed || (reader->wanders && cs_chance(cs, 20));
	for (int tries = 0; tries < 8 && (moves || !is_member(&cs->nodes[reader->node])); tries++) {
		const struct cs_node *node = cs_any_node(cs);
		reader->node = node == NULL ? 1 : node->id;
		moves = false;
	}
	uint32_t wait_ms = cs->quiet ? 0 : cs_below(cs, 600);
	reader->failed = true; /* until it has its answer */
	wait_until(cs, reader, cs->now + CS_MS(ANSWER_MS + wait_ms));
	if (!cs_net_reaches(cs, reader->node)) {
		return;
	}
	struct question *question = malloc(sizeof(*question));
	RT_ASSERT(question != NULL);
	*question = (struct question){reader->id, reader->number, reader->node,
		cs->nodes[reader->node].boot, wait_ms,
		reader->id > 0 && cs->swept && reader->missed_upto == 0};
	cs_at(cs, cs->now + cs_between(cs, cs->shape.delay_min, cs->shape.delay_max),
		(struct cs_event){.kind = CS_EV_READ, .node = reader->node, .data = question});
}

/* ---- at a node ---- */
static void done(struct ac_call *ac)
{
	struct call *call = (struct call *)ac;
	struct cs *cs = call->cs;
	const struct cs_node *node = &cs->nodes[call->question.node];
	if (!node->muted && cs_net_reaches(cs, node->id)) {
		struct page *page = calloc(1, sizeof(*page) + ac->out.payload.size);
		RT_ASSERT(page != NULL);
		page->question = call->question;
		page->code = ac->out.code;
		page->retry_after_ms = ac->out.retry_after_ms;
		snprintf(page->error, sizeof(page->error), "%.*s", (int)ac->out.error.size,
			(const char *)ac->out.error.data);
		page->size = ac->out.payload.size;
		if (page->size > 0) {
			memcpy(page->payload, ac->out.payload.data, page->size);
		}
		cs_at(cs, cs->now + cs_between(cs, cs->shape.delay_min, cs->shape.delay_max),
			(struct cs_event){
				.kind = CS_EV_PAGE, .node = call->question.reader, .data = page});
	}
	ac_call_clear(ac);
	free(call);
}

void cs_reader_call(struct cs *cs, const struct cs_event *event)
{
	const struct question *question = event->data;
	struct cs_node *node = &cs->nodes[question->node];
	if (!node->up || node->boot != question->boot) {
		return;
	}
	const struct cs_reader *reader = &cs->readers[question->reader];
	Troupe__ReadFeed read = TROUPE__READ_FEED__INIT;
	read.position = (char *)(uintptr_t)reader->position;
	read.wait_ms = question->wait_ms;
	read.notices = read.changes = reader->id > 0 && cs->swept;
	read.since_ms = question->is_strict;
	read.marked = cs->is_doomed;
	read.limit = 1 + question->number % 7 * 20;
	size_t size = troupe__read_feed__get_packed_size(&read);
	struct call *call = calloc(1, sizeof(*call) + size);
	RT_ASSERT(call != NULL);
	call->cs = cs;
	call->question = *question;
	call->call.in.payload =
		rt_bytes_of(call->payload, troupe__read_feed__pack(&read, call->payload));
	call->call.in.kind = TROUPE__KIND__KIND_FEED;
	call->call.done = done;
	cs_node_feed(node, &call->call);
}

/* ---- what it is shown ---- */
/* Only the readers after the first ask for the notices of deletions and patches. */
static bool has_events(const struct cs_reader *reader, const struct cs_record *stored)
{
	struct ps_record record;
	rt_err err = ps_record_decode(rt_bytes_of(stored->bytes, stored->size), &record);
	RT_ASSERT(err == RT_OK);
	return record.kind == PS_KIND_PATCH || record.boundary == PS_BOUNDARY_ENDS
		       ? reader->id > 0
		       : record.event_count > 0;
}

/* The offset of the reader's next event, or 0 if there is none. It passes over the removed events
 * before `shown`. */
static uint64_t next_events(
	const struct cs *cs, const struct cs_reader *reader, uint32_t shard, uint64_t shown)
{
	const struct cs_truth *truth = &cs->truth[shard];
	uint64_t at = reader->seen[shard] + 1;
	while (at <= truth->count &&
		(!has_events(reader, &truth->records[at - 1]) ||
			(at < shown && truth->records[at - 1].effect >= PS_SWEEP_REDUCES))) {
		at++;
	}
	return at <= truth->count ? at : 0;
}

static void skip_removed(struct cs *cs, struct cs_reader *reader, uint32_t shard, uint64_t before)
{
	const struct cs_truth *truth = &cs->truth[shard];
	for (uint64_t at = reader->seen[shard] + 1; at < before && at <= truth->count; at++) {
		if (truth->records[at - 1].effect >= PS_SWEEP_REDUCES &&
			has_events(reader, &truth->records[at - 1])) {
			cs_sweeps_skipped(cs, reader->id, shard, at);
			reader->taken[shard]++;
		}
	}
}

/* A restore may bring back the removed events that the reader has passed since its last one. */
static void settle_removed(struct cs *cs, struct cs_reader *reader, uint32_t shard, uint64_t upto)
{
	const uint64_t next = next_events(cs, reader, shard, upto + 1);
	if (upto > reader->seen[shard] && (next == 0 || next > upto)) {
		skip_removed(cs, reader, shard, upto + 1);
		reader->seen[shard] = upto;
	}
}

/* A position past the truth is from a node whose store had failed, and may be in either history. */
void cs_reader_lose(struct cs *cs, const uint64_t *kept)
{
	for (struct cs_reader *reader = cs->readers; reader < cs->readers + cs->shape.readers;
		reader++) {
		uint64_t position[CS_SHARDS] = {0};
		bool is_unknown = false;
		(void)pr_position_parse(reader->position, position, cs->shape.shards);
		for (uint32_t shard = 0; shard < cs->shape.shards; shard++) {
			reader->is_lost = reader->is_lost || position[shard] > kept[shard];
			is_unknown = is_unknown || position[shard] > cs->truth[shard].count;
		}
		for (uint32_t shard = 0; !reader->is_lost && shard < cs->shape.shards; shard++) {
			settle_removed(cs, reader, shard, position[shard]);
		}
		if (is_unknown) {
			start_anew(reader);
		}
		reader->missed_upto = 0;
		wait_until(cs, reader, cs->now + cs_below(cs, CS_MS(500)));
	}
}

/* A node whose store failed is not looked at any more, and may say what nobody else knows to be
 * committed: that is counted, and compared in the end. */
static void take(struct cs *cs, struct cs_reader *reader, const Troupe__StoredEvent *event)
{
	CS_CHECK(cs, event->shard < cs->shape.shards, "reader %u is shown shard %u", reader->id,
		event->shard);
	const struct cs_truth *truth = &cs->truth[event->shard];
	uint64_t *seen = &reader->seen[event->shard];
	const bool continues = event->offset == *seen && event->seq == reader->last_seq + 1;
	reader->last_seq = event->seq;
	if (continues) { /* The record's first event has been counted. */
		return;
	}
	uint64_t next = next_events(cs, reader, event->shard, event->offset);
	CS_CHECK(cs,
		event->offset == next ||
			(next == 0 && event->offset > *seen && event->offset > truth->count),
		"reader %u IS SHOWN %u/%" PRIu64 " by n%u after %" PRIu64 ", next is %" PRIu64,
		reader->id, event->shard, event->offset, reader->node, *seen, next);
	skip_removed(cs, reader, event->shard, event->offset);
	if (event->offset == next) {
		cs_sweeps_shown(cs, reader->id, event->shard, next);
	}
	*seen = event->offset;
	reader->taken[event->shard]++;
	cs->stats->shown++;
}

/* Looks at the records that the page's position has passed without showing them. */
static void check_passed(struct cs *cs, struct cs_reader *reader, const struct page *answer,
	const Troupe__EventPage *page)
{
	uint64_t from[CS_SHARDS] = {0}, upto[CS_SHARDS] = {0};
	(void)pr_position_parse(reader->position, from, cs->shape.shards);
	(void)pr_position_parse(page->position, upto, cs->shape.shards);
	for (uint32_t shard = 0; answer->question.is_strict && shard < cs->shape.shards; shard++) {
		const struct cs_truth *truth = &cs->truth[shard];
		for (uint64_t at = from[shard] + 1; at <= upto[shard] && at <= truth->count; at++) {
			bool is_missed = truth->records[at - 1].effect >= PS_SWEEP_REDUCES &&
					 has_events(reader, &truth->records[at - 1]);
			for (size_t i = 0; is_missed && i < page->n_events; i++) {
				is_missed = page->events[i]->shard != shard ||
					    page->events[i]->offset != at;
			}
			if (is_missed) {
				cs_removal_model_check_passed(cs, reader->id, shard, at);
			}
		}
	}
	reader->missed_upto =
		upto[reader->missed_shard] < reader->missed_upto ? reader->missed_upto : 0;
}

/* The error ends with "from SHARD:OFFSET to SHARD:OFFSET". */
static void take_missed(struct cs *cs, struct cs_reader *reader, const char *error)
{
	uint64_t position[CS_SHARDS] = {0};
	char *rest;
	reader->missed_shard = (uint32_t)strtoul(strrchr(error, ' '), &rest, 10);
	reader->missed_upto = strtoull(rest + 1, NULL, 10);
	(void)pr_position_parse(reader->position, position, cs->shape.shards);
	CS_CHECK(cs, position[reader->missed_shard] < reader->missed_upto,
		"reader %u IS STOPPED FOR NOTHING: %s", reader->id, error);
	cs->stats->missed++;
}

/* Without a mark, a reader would not notice a restore. */
static void check_marks(struct cs *cs, const struct cs_reader *reader, const char *position)
{
	uint64_t offsets[CS_SHARDS] = {0};
	uint32_t marks[CS_SHARDS] = {0};
	(void)pr_position_parse_marked(position, offsets, marks, cs->shape.shards);
	for (uint32_t shard = 0; shard < cs->shape.shards; shard++) {
		CS_CHECK(cs, offsets[shard] == 0 || marks[shard] != 0,
			"reader %u IS GIVEN %s, WHICH LACKS A MARK", reader->id, position);
	}
}

static void take_page(struct cs *cs, struct cs_reader *reader, const struct page *answer)
{
	Troupe__EventPage *page = troupe__event_page__unpack(NULL, answer->size, answer->payload);
	CS_CHECK(cs, page != NULL && strlen(page->position) < sizeof(reader->position),
		"reader %u is given what is no page", reader->id);
	for (size_t i = 0; i < page->n_events; i++) {
		take(cs, reader, page->events[i]);
	}
	CS_TRACE(cs, "reader %u is shown %zu events by n%u%s", reader->id, page->n_events,
		reader->node, page->more ? ", there are more" : "");
	check_passed(cs, reader, answer, page);
	if (cs->is_doomed) {
		check_marks(cs, reader, page->position);
	}
	strcpy(reader->position, page->position);
	troupe__event_page__free_unpacked(page, NULL);
	cs->stats->pages++;
}

/* It asks with the same position until it is told that its history is gone. */
static void take_lost(struct cs *cs, struct cs_reader *reader, const struct page *page)
{
	CS_TRACE(cs, "the lost reader %u at %s is answered code %u %s", reader->id,
		reader->position, page->code, page->error);
	if (page->code == TROUPE__CODE__CODE_GONE &&
		!rt_bytes_has_prefix(rt_bytes_str(page->error), AC_MISSED_EVENTS)) {
		start_anew(reader);
		cs->stats->diverged++;
	}
	wait_until(cs, reader, cs->now + cs_below(cs, CS_MS(200)));
}

void cs_reader_page(struct cs *cs, const struct cs_event *event)
{
	const struct page *page = event->data;
	struct cs_reader *reader = &cs->readers[page->question.reader];
	if (page->question.number != reader->number) {
		return; /* It has asked again since. */
	}
	if (reader->is_lost) {
		take_lost(cs, reader, page);
		return;
	}
	if (page->code == TROUPE__CODE__CODE_OK) {
		take_page(cs, reader, page);
		reader->failed = false;
		wait_until(cs, reader, cs->now + cs_below(cs, CS_MS(20)));
		return;
	}
	CS_TRACE(cs, "reader %u is answered code %u by n%u: %s", reader->id, page->code,
		reader->node, page->error);
	const bool has_missed = page->code == TROUPE__CODE__CODE_GONE && page->question.is_strict &&
				rt_bytes_has_prefix(rt_bytes_str(page->error), AC_MISSED_EVENTS);
	if (has_missed) {
		take_missed(cs, reader, page->error);
	}
	CS_CHECK(cs,
		has_missed || page->code == TROUPE__CODE__CODE_BUSY ||
			page->code == TROUPE__CODE__CODE_UNAVAILABLE ||
			page->code == TROUPE__CODE__CODE_TIMEOUT,
		"reader %u is answered code %u by n%u: %s", reader->id, page->code, reader->node,
		page->error);
	wait_until(cs, reader, cs->now + CS_MS(page->retry_after_ms + 1) + cs_below(cs, CS_MS(20)));
}

const char *cs_reader_lacks(const struct cs *cs)
{
	static char text[100];
	for (uint32_t i = 0; i < cs->shape.readers; i++) {
		const struct cs_reader *reader = &cs->readers[i];
		if (reader->is_lost) {
			return "A READER GOES ON IN ANOTHER HISTORY";
		}
		for (uint32_t shard = 0; shard < cs->shape.shards; shard++) {
			uint64_t next = next_events(cs, reader, shard, UINT64_MAX);
			if (next != 0) {
				snprintf(text, sizeof(text),
					"reader %u at n%u is not shown %u/%" PRIu64, reader->id,
					reader->node, shard, next);
				return text;
			}
		}
	}
	return NULL;
}

void cs_reader_check(struct cs *cs)
{
	for (uint32_t shard = 0; shard < cs->shape.shards; shard++) {
		for (uint32_t i = 0; i < cs->shape.readers; i++) {
			uint64_t events = 0;
			for (uint64_t at = 0; at < cs->truth[shard].count; at++) {
				events +=
					has_events(&cs->readers[i], &cs->truth[shard].records[at]);
			}
			skip_removed(cs, &cs->readers[i], shard, UINT64_MAX);
			CS_CHECK(cs, cs->readers[i].taken[shard] == events,
				"reader %u WAS SHOWN %" PRIu64
				" events of shard %u, there are %" PRIu64,
				i, cs->readers[i].taken[shard], shard, events);
		}
	}
}
