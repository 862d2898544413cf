/* Feeds of a node against a model: what was written, filtered by hand. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/examples/account/account.pb-c.h"
#include "proto/event_page.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"
#include "sharding/feed/feed.h"
#include "sharding/feed/filter.h"
#include "tests/support/coin.h"
#include "tests/support/nodecall.h"
#include "tests/support/test.h"

#define SHARDS   8u
#define ENTITIES 40u
#define COMMANDS 900u

static const struct troupe_aggregate *const aggregates[] = {&coin_aggregate, &chip_aggregate, NULL};
static uint64_t seed = 0x243f6a8885a308d3u;

static uint32_t rnd(uint32_t below)
{
	seed ^= seed << 13;
	seed ^= seed >> 7;
	seed ^= seed << 17;
	return (uint32_t)(seed % below);
}

/* ---- asking ---- */

struct ask {
	struct t_call call;
	uint8_t bytes[2048];
};

static void send_ask(struct t_node *t, struct ask *ask, const Troupe__ReadFeed *request, bool json)
{
	size_t size = troupe__read_feed__pack(request, ask->bytes);
	assert_true(size <= sizeof(ask->bytes));
	ask->call = (struct t_call){0};
	t_submit(t, &ask->call, TROUPE__KIND__KIND_PING, "coin/a", "", "");
	t_wait(&ask->call);
	ask->call.call.in = (struct pr_call){.kind = TROUPE__KIND__KIND_FEED,
		.payload = rt_bytes_of(ask->bytes, size),
		.json = json};
	sh_node_submit(t->node, &ask->call.call);
}

/* Every worker is passed: after this, requests that wait are in their lists. */
static void let_it_wait(struct t_node *t)
{
	struct pr_buffer status = {0};
	sh_node_status(t->node, &status);
	pr_buffer_clear(&status);
}

/* Of the node's feeds so far. */
static uint64_t number(struct t_node *t, const char *name)
{
	struct pr_buffer status = {0};
	sh_node_status(t->node, &status);
	pr_buffer_add(&status, "", 1);
	const char *feeds = strstr(status.data, "\"feeds\":");
	assert_non_null(feeds);
	const char *at = strstr(feeds, name);
	assert_non_null(at);
	uint64_t value = strtoull(at + strlen(name) + 2, NULL, 10);
	pr_buffer_clear(&status);
	return value;
}

static void deposit(struct t_node *t, const char *path, unsigned amount)
{
	char json[64];
	snprintf(json, sizeof(json), "{\"amount\":%u}", amount);
	assert_int_equal(t_call(t, TROUPE__KIND__KIND_COMMAND, path, "Deposit", json, NULL, 0), 0);
}

/* ---- the model ---- */

struct row {
	char type[8], id[16];
	uint64_t seq, offset;
	uint32_t shard, index;
	int64_t amount;
};
static struct row *model;
static size_t model_count;
static uint64_t shard_ends[SHARDS];

static int64_t amount_of(struct rt_bytes payload)
{
	Account__MoneyDeposited *event =
		account__money_deposited__unpack(NULL, payload.size, payload.data);
	assert_non_null(event);
	int64_t amount = event->amount;
	account__money_deposited__free_unpacked(event, NULL);
	return amount;
}

static void take_text(char *out, size_t size, struct rt_bytes text)
{
	assert_true(text.size < size);
	memcpy(out, text.data, text.size);
	out[text.size] = '\0';
}

static struct row row_of(const struct pr_event *event, bool json)
{
	struct row row = {.seq = event->seq,
		.offset = event->offset,
		.shard = event->shard,
		.index = event->index,
		.amount = json ? 0 : amount_of(event->payload)};
	take_text(row.type, sizeof(row.type), event->type);
	take_text(row.id, sizeof(row.id), event->id);
	assert_true(!json || (event->payload.size > 2 && event->payload.data[0] == '{'));
	return row;
}

static bool shows(const Troupe__ReadFeed *request, const struct row *row)
{
	char pid[32];
	int size = snprintf(pid, sizeof(pid), "%s|%s", row->type, row->id);
	bool shard = request->n_shards == 0;
	for (size_t i = 0; i < request->n_shards; i++) {
		shard = shard || request->shards[i] == row->shard;
	}
	bool type = request->n_types == 0;
	for (size_t i = 0; i < request->n_types; i++) {
		type = type || strcmp(request->types[i], row->type) == 0;
	}
	return shard && type &&
	       (request->type[0] == '\0' || strcmp(request->type, row->type) == 0) &&
	       (request->id[0] == '\0' || strcmp(request->id, row->id) == 0) &&
	       (request->tag[0] == '\0' || coin_has_tag(row->amount, request->tag)) &&
	       (request->parts == 0 ||
		       sh_part_of(rt_bytes_of(pid, (size_t)size), request->parts) == request->part);
}

/* ---- reading on to the end ---- */

struct reader {
	Troupe__ReadFeed request;
	uint64_t start[SHARDS];
	char position[PR_POSITION_MAX(SHARDS)];
	size_t shown[SHARDS]; /* rows of the model behind which it is, per shard */
	size_t pages;
};

/* The next row of the shard that the model says. */
static const struct row *expected(struct reader *reader, uint32_t shard)
{
	for (size_t i = reader->shown[shard]; i < model_count; i++) {
		const struct row *row = &model[i];
		if (row->shard == shard && row->offset > reader->start[shard] &&
			shows(&reader->request, row)) {
			reader->shown[shard] = i + 1;
			return row;
		}
	}
	return NULL;
}

static bool read_page(struct t_node *t, struct reader *reader, bool json)
{
	struct ask ask;
	reader->request.position = reader->position;
	send_ask(t, &ask, &reader->request, json);
	assert_int_equal(t_wait(&ask.call), 0);
	struct rt_bytes body = ask.call.call.out.payload;
	struct pr_page page;
	struct pr_event event;
	assert_true(pr_page_read(body, &page));
	while (pr_page_next(&body, &event) == 1) {
		struct row got = row_of(&event, json);
		const struct row *row = expected(reader, got.shard);
		assert_non_null(row);
		assert_string_equal(got.type, row->type);
		assert_string_equal(got.id, row->id);
		assert_int_equal(got.seq, row->seq);
		assert_int_equal(got.offset, row->offset);
		assert_int_equal(got.index, row->index);
		assert_true(json || got.amount == row->amount);
	}
	assert_int_equal(body.size, 0);
	take_text(reader->position, sizeof(reader->position), page.position);
	bool more = page.more;
	reader->pages++;
	t_end(&ask.call);
	return more;
}

static void read_all(struct t_node *t, struct reader *reader, bool json)
{
	while (read_page(t, reader, json)) {
		assert_true(reader->pages < 10000);
	}
	uint64_t at[SHARDS];
	assert_true(pr_position_parse(reader->position, at, SHARDS));
	for (uint32_t shard = 0; shard < SHARDS; shard++) {
		assert_null(expected(reader, shard));
		bool wanted = reader->request.n_shards == 0 && reader->request.id[0] == '\0';
		assert_true(at[shard] == reader->start[shard] || at[shard] == shard_ends[shard]);
		assert_true(!wanted || at[shard] >= shard_ends[shard]);
	}
}

static void start_at(struct reader *reader, const uint64_t *start)
{
	memcpy(reader->start, start, sizeof(reader->start));
	pr_position_print(start, SHARDS, reader->position);
}

/* ---- writing ---- */

/* Sends many commands at once, so that they share syncs. */
static void fill(struct t_node *t)
{
	static struct t_call calls[COMMANDS];
	static char paths[COMMANDS][32], json[COMMANDS][32];
	for (unsigned i = 0; i < COMMANDS; i++) {
		snprintf(paths[i], sizeof(paths[i]), "%s/e%u", rnd(3) == 0 ? "chip" : "coin",
			rnd(4) == 0 ? 0 : rnd(ENTITIES));
		snprintf(json[i], sizeof(json[i]), "{\"amount\":%u}", 1 + rnd(1000));
		calls[i] = (struct t_call){0};
		t_submit(t, &calls[i], TROUPE__KIND__KIND_COMMAND, paths[i], "Deposit", json[i]);
	}
	for (unsigned i = 0; i < COMMANDS; i++) {
		assert_int_equal(t_wait(&calls[i]), 0);
		t_end(&calls[i]);
	}
}

static void learn(struct t_node *t)
{
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	char position[PR_POSITION_MAX(SHARDS)] = "";
	free(model);
	model = calloc(3 * (size_t)COMMANDS * 2, sizeof(*model));
	model_count = 0;
	for (bool more = true; more;) {
		struct ask ask;
		request.position = position;
		send_ask(t, &ask, &request, false);
		assert_int_equal(t_wait(&ask.call), 0);
		struct rt_bytes body = ask.call.call.out.payload;
		struct pr_page page;
		struct pr_event event;
		assert_true(pr_page_read(body, &page));
		while (pr_page_next(&body, &event) == 1) {
			assert_true(model_count < 3 * (size_t)COMMANDS * 2);
			model[model_count++] = row_of(&event, false);
		}
		take_text(position, sizeof(position), page.position);
		more = page.more;
		t_end(&ask.call);
	}
	assert_true(pr_position_parse(position, shard_ends, SHARDS));
}

/* Sequence numbers of each entity ascend by one: nothing is missing in the model itself. */
static void assert_whole(void)
{
	uint64_t seqs[2][ENTITIES] = {0};
	for (size_t i = 0; i < model_count; i++) {
		uint64_t *seq = &seqs[model[i].type[1] == 'h'][atoi(model[i].id + 1)];
		assert_int_equal(model[i].seq, ++*seq);
		bool first = i == 0 || model[i].shard != model[i - 1].shard ||
			     model[i].offset != model[i - 1].offset;
		assert_int_equal(model[i].index, first ? 0 : model[i - 1].index + 1);
	}
	assert_true(model_count > COMMANDS);
}

/* ---- tests ---- */

static void random_filter(Troupe__ReadFeed *request, uint32_t *shards, char *id)
{
	static const char *const tags[] = {"even", "m0", "m3", "none"};
	static const char *const types[] = {"none", "coin", "chip"};
	troupe__read_feed__init(request);
	if (rnd(2) == 0) {
		request->type = (char *)(uintptr_t)(rnd(3) == 0 ? "chip" : "coin");
		if (rnd(3) == 0) {
			snprintf(id, 16, "e%u", rnd(3) == 0 ? 0 : rnd(ENTITIES + 1));
			request->id = id;
		}
	}
	if (rnd(3) == 0) {
		request->tag = (char *)(uintptr_t)tags[rnd(4)];
	}
	if (rnd(3) == 0) {
		request->types = (char **)(uintptr_t)types;
		request->n_types = rnd(4);
	}
	if (rnd(3) == 0) {
		request->parts = 1 + rnd(5);
		request->part = rnd(request->parts);
	}
	request->shards = shards;
	request->n_shards = rnd(3) == 0 ? 1 + rnd(SHARDS) : 0;
	for (size_t i = 0; i < request->n_shards; i++) {
		shards[i] = rnd(SHARDS);
	}
	request->limit = rnd(3) == 0 ? 1 + rnd(50) : 0;
	request->max_bytes = rnd(2) == 0 ? 1 + rnd(40000) : 0;
}

static void compare_with_the_model(struct t_node *t, int rounds)
{
	for (int i = 0; i < rounds; i++) {
		struct reader reader = {0};
		uint32_t shards[SHARDS];
		char id[16];
		random_filter(&reader.request, shards, id);
		uint64_t start[SHARDS] = {0};
		for (uint32_t shard = 0; shard < SHARDS && rnd(3) > 0; shard++) {
			start[shard] = rnd((uint32_t)shard_ends[shard] + 1);
		}
		start_at(&reader, start);
		read_all(t, &reader, rnd(4) == 0);
	}
}

static void every_filter_shows_what_a_model_shows(void **state)
{
	(void)state;
	struct t_node t;
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS, .threads = 2});
	fill(&t);
	learn(&t);
	assert_whole();
	compare_with_the_model(&t, 300);
	t_node_reopen(&t); /* everything is in the index, nothing in memory */
	learn(&t);
	assert_whole();
	compare_with_the_model(&t, 300);
	fill(&t); /* Some events are in the index, some in memory. */
	learn(&t);
	assert_whole();
	compare_with_the_model(&t, 300);
	t_node_remove(&t);
}

/* Begins at each offset of each shard. */
static void every_position_is_a_place_to_go_on(void **state)
{
	(void)state;
	struct t_node t;
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS});
	for (int round = 0; round < 2; round++) {
		for (unsigned i = 0; i < 60; i++) {
			deposit(&t, i % 3 == 0 ? "coin/e1" : "chip/e2", 1 + i);
		}
		learn(&t);
		for (uint32_t shard = 0; shard < SHARDS; shard++) {
			for (uint64_t at = 0; at <= shard_ends[shard]; at++) {
				struct reader reader = {0};
				uint64_t start[SHARDS] = {0};
				troupe__read_feed__init(&reader.request);
				reader.request.tag = (char *)(uintptr_t)(at % 2 == 0 ? "" : "even");
				start[shard] = at;
				start_at(&reader, start);
				read_all(&t, &reader, false);
			}
		}
		t_node_reopen(&t);
	}
	t_node_remove(&t);
}

static void a_subset_leaves_the_other_positions_alone(void **state)
{
	(void)state;
	struct t_node t;
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS});
	fill(&t);
	learn(&t);
	for (uint32_t shard = 0; shard < SHARDS; shard++) {
		struct reader reader = {0};
		troupe__read_feed__init(&reader.request);
		reader.request.shards = &shard;
		reader.request.n_shards = 1;
		uint64_t start[SHARDS] = {3, 1, 4, 1, 5, 0, 2, 6};
		start_at(&reader, start);
		read_all(&t, &reader, false);
		uint64_t at[SHARDS];
		assert_true(pr_position_parse(reader.position, at, SHARDS));
		for (uint32_t i = 0; i < SHARDS; i++) {
			assert_int_equal(at[i], i == shard ? shard_ends[i] : start[i]);
		}
	}
	t_node_remove(&t);
}

static void refused(struct t_node *t, const Troupe__ReadFeed *request, const char *text)
{
	struct ask ask;
	send_ask(t, &ask, request, false);
	assert_int_equal(t_wait(&ask.call), TROUPE__CODE__CODE_BAD_REQUEST);
	assert_string_equal(ask.call.error, text);
	t_end(&ask.call);
}

static void names_what_is_wrong(void **state)
{
	(void)state;
	struct t_node t;
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS});
	char long_tag[PS_TAG_MAX + 2];
	memset(long_tag, 'x', sizeof(long_tag));
	long_tag[sizeof(long_tag) - 1] = '\0';
	uint32_t shards[2] = {0, SHARDS};
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	request.shards = shards;
	request.n_shards = 2;
	refused(&t, &request, "field shards: there is no such shard");
	shards[1] = UINT32_MAX;
	refused(&t, &request, "field shards: there is no such shard");
	request.n_shards = 0;
	request.part = 1;
	refused(&t, &request, "field part: must be less than parts");
	request.parts = 1;
	refused(&t, &request, "field part: must be less than parts");
	request.part = request.parts = UINT32_MAX;
	refused(&t, &request, "field part: must be less than parts");
	request.part = request.parts = 0;
	request.id = long_tag;
	refused(&t, &request, "field id: needs a type as well");
	request.type = (char *)(uintptr_t)"coin";
	refused(&t, &request, "field id: too long");
	request.type = long_tag;
	refused(&t, &request, "field type: too long");
	request.type = request.id = (char *)(uintptr_t)"";
	request.tag = long_tag;
	refused(&t, &request, "field tag: too long");
	request.tag = (char *)(uintptr_t)"";
	request.position = (char *)(uintptr_t)"f1.zz";
	refused(&t, &request, "field position: not a token of this node's feed");
	t_node_remove(&t);
}

static void huge_wishes_are_cut(void **state)
{
	(void)state;
	struct t_node t;
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS});
	fill(&t);
	learn(&t);
	struct reader reader = {0};
	uint64_t start[SHARDS] = {0};
	start_at(&reader, start);
	troupe__read_feed__init(&reader.request);
	reader.request.max_bytes = UINT32_MAX;
	reader.request.limit = UINT32_MAX;
	reader.request.wait_ms = UINT32_MAX; /* There are events, so it does not wait. */
	while (read_page(&t, &reader, false)) {
	}
	reader.request.parts = UINT32_MAX;
	reader.request.wait_ms = 0;
	start_at(&reader, start);
	reader.shown[0] = 0;
	(void)read_page(&t, &reader, false);
	t_node_remove(&t);
}

/* A request waits for one entity, tag, type, shard or part. Other commits do not wake it, but its
 * position moves past them. */
static void a_reader_hears_of_what_it_wants_only(void **state)
{
	(void)state;
	struct t_node t;
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS, .threads = 2});
	char *coin = (char *)(uintptr_t)"coin";
	uint32_t shard = sh_shard_of(rt_bytes_str("coin|w"), SHARDS);
	uint32_t part = sh_part_of(rt_bytes_str("coin|w"), 64);
	for (int round = 0; round < 10; round++) {
		Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
		struct ask ask;
		request.position = (char *)(uintptr_t)"end";
		request.wait_ms = 30000;
		request.type = round % 5 == 0 || round % 5 == 1 ? coin : request.type;
		request.id = round % 5 == 0 ? (char *)(uintptr_t)"w" : request.id;
		request.tag = round % 5 == 2 ? (char *)(uintptr_t)"m6" : request.tag;
		request.shards = &shard;
		request.n_shards = round % 5 == 3;
		request.parts = round % 5 == 4 ? 64 : 0;
		request.part = round % 5 == 4 ? part : 0;
		uint64_t pages = number(&t, "spotPages") + number(&t, "threadPages");
		uint64_t woken = number(&t, "woken");
		send_ask(&t, &ask, &request, false);
		let_it_wait(&t);
		assert_int_equal(number(&t, "waiting"), 1);
		for (unsigned i = 0; i < 40; i++) {
			char path[32];
			snprintf(path, sizeof(path), "chip|x%u", i);
			struct rt_bytes pid = rt_bytes_str(path);
			bool other = round % 5 < 3 || (sh_shard_of(pid, SHARDS) != shard &&
							      sh_part_of(pid, 64) != part);
			if (other) {
				path[4] = '/';
				deposit(&t, path, 7 * i + 7 + (i % 2 == 0 ? 0 : 1));
			}
		}
		assert_int_not_equal(uv_sem_trywait(&ask.call.answered), 0);
		deposit(&t, "coin/w", 6); /* one event */
		assert_int_equal(t_wait(&ask.call), 0);
		struct rt_bytes body = ask.call.call.out.payload;
		struct pr_page page;
		struct pr_event event;
		assert_true(pr_page_read(body, &page));
		/* One look when it came, one when it was woken. */
		assert_int_equal(number(&t, "woken"), woken + 1);
		assert_int_equal(number(&t, "spotPages") + number(&t, "threadPages"), pages + 2);
		assert_int_equal(page.events, 1);
		assert_int_equal(pr_page_next(&body, &event), 1);
		assert_int_equal(event.seq, round + 1);
		uint64_t at[SHARDS];
		char position[PR_POSITION_MAX(SHARDS)];
		take_text(position, sizeof(position), page.position);
		assert_true(pr_position_parse(position, at, SHARDS));
		assert_int_equal(at[shard], event.offset);
		t_end(&ask.call);
	}
	t_node_remove(&t);
}

static void an_entity_of_another_shard_is_an_empty_feed(void **state)
{
	(void)state;
	struct t_node t;
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS});
	deposit(&t, "coin/w", 6);
	uint32_t shard = (sh_shard_of(rt_bytes_str("coin|w"), SHARDS) + 1) % SHARDS;
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	request.type = (char *)(uintptr_t)"coin";
	request.id = (char *)(uintptr_t)"w";
	request.shards = &shard;
	request.n_shards = 1;
	request.wait_ms = 20;
	struct ask ask;
	send_ask(&t, &ask, &request, false);
	assert_int_equal(t_wait(&ask.call), 0);
	struct pr_page page;
	assert_true(pr_page_read(ask.call.call.out.payload, &page));
	assert_int_equal(page.events, 0);
	assert_false(page.more);
	t_end(&ask.call);
	t_node_remove(&t);
}

/* A page keeps to its credit, but for its last record of each thread. */
static void pages_keep_to_their_credit(void **state)
{
	(void)state;
	struct t_node t;
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS});
	for (int i = 0; i < 3; i++) {
		fill(&t);
	}
	for (uint32_t credit = SH_FEED_BYTES_MIN; credit <= 64 * 1024; credit *= 2) {
		Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
		request.max_bytes = credit;
		struct ask ask;
		send_ask(&t, &ask, &request, false);
		assert_int_equal(t_wait(&ask.call), 0);
		size_t size = ask.call.call.out.payload.size;
		assert_true(size > credit / 3 && size < credit + 1500);
		t_end(&ask.call);
	}
	t_node_remove(&t);
}

static int forget(void **state)
{
	(void)state;
	free(model);
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_filter_shows_what_a_model_shows),
		cmocka_unit_test(every_position_is_a_place_to_go_on),
		cmocka_unit_test(a_subset_leaves_the_other_positions_alone),
		cmocka_unit_test(names_what_is_wrong),
		cmocka_unit_test(huge_wishes_are_cut),
		cmocka_unit_test(a_reader_hears_of_what_it_wants_only),
		cmocka_unit_test(an_entity_of_another_shard_is_an_empty_feed),
		cmocka_unit_test(pages_keep_to_their_credit),
	};
	return cmocka_run_group_tests_name("sharding/feed", tests, NULL, forget);
}
