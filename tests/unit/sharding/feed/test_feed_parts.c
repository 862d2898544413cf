/* Feeds of a node that lacks shards. Several hosts (struct sh_feed) read the store of one node.
 * Each has only some of its shards, and reaches the other hosts by a wire that can be cut. */
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/event_page.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "sharding/feed/feed_core.h"
#include "sharding/node/node_core.h"
#include "sharding/transport/outgoing.h"
#include "tests/support/coin.h"
#include "tests/support/nodecall.h"
#include "tests/support/test.h"

#define SHARDS 8u
#define HOSTS  4u /* the first one is asked */
#define ALL    0xffu

static const struct troupe_aggregate *const aggregates[] = {&coin_aggregate, &chip_aggregate, NULL};

struct host {
	struct sh_feed *feed;
	struct sh_wire wire;
	uint64_t number;        /* as a node, from 1 */
	uint32_t held;          /* bit i: shard i */
	uint32_t behind;        /* bit i: its replica of shard i gets no further records */
	uint32_t leaderless;    /* bit i: its replica of shard i knows no leader */
	bool cut, deaf;         /* nothing is sent to it; what is sent to it is lost */
	_Atomic uint32_t asked; /* frames with questions that it got */
	uint64_t first_id;      /* of the first question that it sent */
	_Atomic uint64_t committed[SHARDS], since[SHARDS];
	_Atomic uint8_t freshness[SHARDS];
};

static struct {
	struct t_node t;
	struct host hosts[HOSTS];
	_Atomic uint32_t blind; /* so many lookups find no node */
	bool stale;             /* the option of the calls */
} bed;

static uint64_t seed = 0x452821e638d01377u;

static uint32_t rnd(uint32_t below)
{
	seed ^= seed << 13;
	seed ^= seed >> 7;
	seed ^= seed << 17;
	return (uint32_t)(seed % below);
}

/* ---- on worker 0 ---- */

struct step {
	struct rt_post post; /* first */
	void (*run)(void *arg);
	void *arg;
	uv_sem_t done;
};

static void run_step(struct rt_thread *worker, struct rt_post *post)
{
	struct step *step = (struct step *)post;
	(void)worker;
	step->run(step->arg);
	uv_sem_post(&step->done);
}

static struct rt_thread *worker_0(void)
{
	return rt_system_thread(bed.t.node->system, 0);
}

static void on_worker(void (*run)(void *arg), void *arg)
{
	struct step step = {.post.run = run_step, .run = run, .arg = arg};
	uv_sem_init(&step.done, 0);
	rt_thread_post(worker_0(), &step.post);
	uv_sem_wait(&step.done);
	uv_sem_destroy(&step.done);
}

/* ---- the wire ---- */

struct letter {
	struct rt_post post; /* first */
	struct host *to;
	uint64_t from;
	size_t size;
	uint8_t bytes[];
};

static void deliver(struct rt_thread *worker, struct rt_post *post)
{
	struct letter *letter = (struct letter *)post;
	(void)worker;
	letter->to->asked += letter->bytes[0] == SH_FRAME_FEED;
	if (!letter->to->deaf) {
		sh_feed_frame(
			letter->to->feed, letter->from, rt_bytes_of(letter->bytes, letter->size));
	}
	free(letter);
}

static rt_err send_frame(void *arg, uint64_t node, enum sh_lane lane, struct rt_bytes frame)
{
	struct host *from = arg, *to = &bed.hosts[node - 1];
	struct rt_bytes batch = rt_bytes_of(frame.data + 1, frame.size - 1);
	struct pr_call call;
	RT_ASSERT(lane == SH_LANE_CALL && node >= 1 && node <= HOSTS);
	if (from->first_id == 0 && frame.data[0] == SH_FRAME_FEED &&
		pr_batch_next(&batch, &call) == 1) {
		from->first_id = call.call_id;
	}
	if (to->cut) {
		return RT_E_CLOSED;
	}
	struct letter *letter = malloc(sizeof(*letter) + frame.size);
	*letter = (struct letter){
		.post.run = deliver, .to = to, .from = from->number, .size = frame.size};
	memcpy(letter->bytes, frame.data, frame.size);
	rt_thread_post(worker_0(), &letter->post);
	return RT_OK;
}

/* Names a host that has the shard; another one if the first failed to read it. */
static void place(struct rt_thread *worker, struct sh_location *asked)
{
	(void)worker;
	if (bed.blind > 0) {
		bed.blind--;
		return;
	}
	for (uint32_t i = 1; i < HOSTS; i++) {
		const struct host *host = &bed.hosts[i];
		if ((host->held >> asked->shard & 1) != 0 && !host->cut && asked->node == 0 &&
			(host->behind >> asked->shard & 1) == 0 && host->number != asked->exclude) {
			asked->node = host->number;
		}
	}
}

/* ---- hosts ---- */

/* Shows each host the committed offsets of the shards that it has. */
static void look(void *arg)
{
	(void)arg;
	for (uint32_t i = 0; i < HOSTS; i++) {
		struct host *host = &bed.hosts[i];
		for (uint32_t shard = 0; shard < SHARDS; shard++) {
			bool held = (host->held >> shard & 1) != 0;
			host->freshness[shard] = (host->behind >> shard & 1) != 0 ? SH_BEHIND
						 : (host->leaderless >> shard & 1) != 0
							 ? SH_LEADERLESS
							 : SH_IN_STEP;
			if (host->freshness[shard] != SH_IN_STEP) {
				continue;
			}
			atomic_store(&host->since[shard],
				held ? atomic_load(&bed.t.node->since[shard]) : UINT64_MAX);
			atomic_store(&host->committed[shard],
				held ? atomic_load(&bed.t.node->committed[shard]) : 0);
		}
		sh_feed_progressed(host->feed);
	}
}

static void open_desks(void *arg)
{
	(void)arg;
	for (uint32_t i = 0; i < HOSTS; i++) {
		struct host *host = &bed.hosts[i];
		struct sh_node *node = bed.t.node;
		*host = (struct host){
			.number = i + 1, .wire = {.send = send_frame, .arg = host}, .held = ALL};
		const struct sh_feed_options options = {.host = sh_region_host(node->regions[0]),
			.shard_count = SHARDS,
			.readers = 2,
			.committed = host->committed,
			.since = host->since,
			.freshness = host->freshness,
			.tails = node->tails,
			.wire = &host->wire,
			.instance = host->number,
			.place = place,
			.calls = &node->calls};
		host->feed = sh_feed_open(&options);
	}
}

static void stop_desks(void *arg)
{
	(void)arg;
	for (uint32_t i = 0; i < HOSTS; i++) {
		sh_feed_stop(bed.hosts[i].feed);
	}
}

static void deposit(const char *path)
{
	char json[32];
	snprintf(json, sizeof(json), "{\"amount\":%u}", 1 + rnd(1000));
	assert_int_equal(
		t_call(&bed.t, TROUPE__KIND__KIND_COMMAND, path, "Deposit", json, NULL, 0), 0);
}

/* held: of each host, the shards. */
static void begin(const uint32_t held[HOSTS])
{
	t_node_open(
		&bed.t, aggregates, &(struct sh_node_options){.shard_count = SHARDS, .threads = 2});
	on_worker(open_desks, NULL);
	bed.blind = 0;
	bed.stale = false;
	for (uint32_t i = 0; i < HOSTS; i++) {
		bed.hosts[i].held = held[i];
	}
	for (int i = 0; i < 120; i++) {
		char path[32];
		snprintf(path, sizeof(path), "%s/e%u", i % 3 == 0 ? "chip" : "coin", rnd(30));
		deposit(path);
	}
	on_worker(look, NULL);
}

static void end(void)
{
	on_worker(stop_desks, NULL);
	t_node_close(&bed.t);
	for (uint32_t i = 0; i < HOSTS; i++) {
		sh_feed_free(bed.hosts[i].feed);
	}
	t_node_remove(&bed.t);
}

/* ---- asking ---- */

struct ask {
	struct ac_call call; /* first */
	struct sh_feed *feed;
	uv_sem_t answered;
	uint8_t bytes[2048];
	char error[300];
};

static void answered(struct ac_call *call)
{
	uv_sem_post(&((struct ask *)call)->answered);
}

static void submit(void *arg)
{
	struct ask *ask = arg;
	atomic_fetch_add(&bed.t.node->calls, 1);
	if (ask->call.deadline_ms != 0) {
		ask->call.deadline_ms += rt_thread_now_ms(worker_0());
	}
	sh_feed_call(ask->feed, &ask->call);
}

/* within_ms: the caller's patience; 0: any. */
static void send_ask(
	struct ask *ask, struct sh_feed *feed, const Troupe__ReadFeed *request, uint32_t within_ms)
{
	*ask = (struct ask){.feed = feed};
	uv_sem_init(&ask->answered, 0);
	assert_true(troupe__read_feed__get_packed_size(request) <= sizeof(ask->bytes));
	size_t size = troupe__read_feed__pack(request, ask->bytes);
	ask->call.in = (struct pr_call){.kind = TROUPE__KIND__KIND_FEED,
		.stale = bed.stale,
		.payload = rt_bytes_of(ask->bytes, size)};
	ask->call.done = answered;
	ask->call.deadline_ms = within_ms;
	on_worker(submit, ask);
}

static uint32_t wait_ask(struct ask *ask)
{
	uv_sem_wait(&ask->answered);
	struct rt_bytes error = ask->call.out.error;
	snprintf(ask->error, sizeof(ask->error), "%.*s", (int)error.size,
		error.size > 0 ? (const char *)error.data : "");
	return ask->call.out.code;
}

static void end_ask(struct ask *ask)
{
	ac_call_clear(&ask->call);
	uv_sem_destroy(&ask->answered);
}

/* What a reader saw: of each shard the events in their order. */
struct seen {
	char position[PR_POSITION_MAX(SHARDS)];
	uint64_t shard[SHARDS];
	uint32_t events, pages;
	bool more, stale;
};

static void take_page(struct seen *seen, struct ask *ask, uint32_t limit)
{
	struct rt_bytes body = ask->call.out.payload;
	struct pr_page page;
	struct pr_event event;
	assert_true(pr_page_read(body, &page));
	assert_true(limit == 0 || page.events < limit + 3); /* a record is shown whole */
	while (pr_page_next(&body, &event) == 1) {
		uint64_t *hash = &seen->shard[event.shard];
		*hash = rt_hash_mix(*hash ^ (event.offset << 8 | event.index));
		seen->events++;
	}
	snprintf(seen->position, sizeof(seen->position), "%.*s", (int)page.position.size,
		(const char *)page.position.data);
	seen->more = page.more;
	seen->stale = page.stale;
	assert_false(page.more && page.stale);
	seen->pages++;
}

static uint32_t read_page(
	struct sh_feed *feed, Troupe__ReadFeed *request, struct seen *seen, uint32_t within_ms)
{
	struct ask ask;
	request->position = seen->position;
	send_ask(&ask, feed, request, within_ms);
	uint32_t code = wait_ask(&ask);
	if (code == TROUPE__CODE__CODE_OK) {
		take_page(seen, &ask, request->limit);
	}
	end_ask(&ask);
	request->position = (char *)(uintptr_t)"";
	return code;
}

static struct seen read_all(struct sh_feed *feed, Troupe__ReadFeed *request)
{
	struct seen seen = {.more = true};
	while (seen.more) {
		assert_int_equal(read_page(feed, request, &seen, 0), TROUPE__CODE__CODE_OK);
		assert_true(seen.pages < 5000);
	}
	return seen;
}

static void assert_same(const struct seen *a, const struct seen *b)
{
	assert_int_equal(a->events, b->events);
	assert_memory_equal(a->shard, b->shard, sizeof(a->shard));
	assert_string_equal(a->position, b->position);
}

/* ---- tests ---- */

static void parts_are_the_whole_feed(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {0x0f, 0x33, 0xcc, 0xf0};
	begin(held);
	for (int i = 0; i < 60; i++) {
		Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
		uint32_t shards[4] = {rnd(SHARDS), rnd(SHARDS), rnd(SHARDS), rnd(SHARDS)};
		char id[8];
		snprintf(id, sizeof(id), "e%u", rnd(30));
		request.type = (char *)(uintptr_t)(rnd(2) == 0 ? "" : "coin");
		request.id = (char *)(uintptr_t)(request.type[0] != '\0' && rnd(3) == 0 ? id : "");
		request.tag = (char *)(uintptr_t)(rnd(3) == 0 ? "even" : "");
		request.shards = shards;
		request.n_shards = rnd(3) == 0 ? rnd(4) : 0;
		request.limit = rnd(3) == 0 ? 1 + rnd(9) : 0;
		request.max_bytes = rnd(3) == 0 ? 1 : 0;
		request.marked = rnd(2) == 0;
		struct seen whole = read_all(bed.t.node->feed, &request);
		for (uint32_t host = 0; host < HOSTS; host++) {
			struct seen seen = read_all(bed.hosts[host].feed, &request);
			assert_same(&seen, &whole);
		}
	}
	end();
}

static void the_end_is_the_end_everywhere(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {0x05, 0xff, 0, 0};
	begin(held);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	struct seen seen = {.position = "end"}, whole = {.position = "end"};
	assert_int_equal(read_page(bed.hosts[0].feed, &request, &seen, 0), 0);
	assert_int_equal(read_page(bed.t.node->feed, &request, &whole, 0), 0);
	assert_int_equal(seen.events, 0);
	assert_string_equal(seen.position, whole.position);
	end();
}

static void a_part_of_another_past_is_gone(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {0x0f, 0xf0, 0, 0};
	begin(held);
	uint64_t at[SHARDS] = {0};
	uint32_t marks[SHARDS] = {0};
	struct seen seen = {0};
	struct ask ask;
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	at[6] = 2;
	marks[6] = 77;
	pr_position_print_marked(at, marks, SHARDS, seen.position);
	request.position = seen.position;
	send_ask(&ask, bed.hosts[0].feed, &request, 0);
	assert_int_equal(wait_ask(&ask), TROUPE__CODE__CODE_GONE);
	assert_non_null(strstr(ask.error, "shard 6: offset 2 "));
	end_ask(&ask);
	end();
}

static void what_is_here_goes_on_without_the_rest(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {0x0f, 0x70, 0, 0}; /* nobody has shard 7 */
	begin(held);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	uint32_t reachable[] = {0, 1, 2, 3, 4, 5, 6};
	request.shards = reachable;
	request.n_shards = 7;
	struct seen expected = read_all(bed.t.node->feed, &request);
	request.n_shards = 0;
	struct seen seen = {0};
	uint32_t code;
	while ((code = read_page(bed.hosts[0].feed, &request, &seen, 300)) == 0) {
		assert_true(seen.more); /* Whether shard 7 has more cannot be known. */
	}
	assert_int_equal(code, TROUPE__CODE__CODE_UNAVAILABLE);
	assert_same(&seen, &expected);
	struct ask ask;
	request.position = seen.position;
	send_ask(&ask, bed.hosts[0].feed, &request, 100);
	assert_int_equal(wait_ask(&ask), TROUPE__CODE__CODE_UNAVAILABLE);
	assert_non_null(strstr(ask.error, "shard 7 is not on this node"));
	end_ask(&ask);

	/* Now a host has the shard. */
	bed.hosts[2].held = 0x80;
	on_worker(look, NULL);
	while (seen.more) {
		assert_int_equal(read_page(bed.hosts[0].feed, &request, &seen, 0), 0);
	}
	struct seen whole = read_all(bed.t.node->feed, &request);
	assert_same(&seen, &whole);
	end();
}

static void believe_each_other(void *arg)
{
	(void)arg;
	bed.hosts[0].feed->routes[7] = 2;
	bed.hosts[1].feed->routes[7] = 1;
}

/* Each of two hosts believes that the other one has the shard, and none has it. */
static void two_nodes_do_not_send_each_other_for_a_shard(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {0x7f, 0x7f, 0, 0};
	begin(held);
	on_worker(believe_each_other, NULL);
	uint32_t lost[] = {7};
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	request.shards = lost;
	request.n_shards = 1;
	struct ask ask;
	send_ask(&ask, bed.hosts[0].feed, &request, 300);
	assert_int_equal(wait_ask(&ask), TROUPE__CODE__CODE_UNAVAILABLE);
	end_ask(&ask);
	assert_int_equal(bed.hosts[0].asked, 0);
	end();
}

static void lose_node_2(void *arg)
{
	(void)arg;
	bed.hosts[1].cut = true;
	sh_feed_lost(bed.hosts[0].feed, 2);
}

static bool is_asked(uint32_t host, uint32_t times)
{
	on_worker(look, NULL);
	return bed.hosts[host].asked >= times;
}

static void another_node_answers_when_one_is_lost(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {0x0f, 0xf0, 0xf0, 0};
	begin(held);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	struct seen whole = read_all(bed.t.node->feed, &request);
	uint32_t away[] = {4, 5, 6, 7};
	struct ask ask;
	request.shards = away;
	request.n_shards = 4;
	bed.hosts[1].deaf = true;
	send_ask(&ask, bed.hosts[0].feed, &request, 0);
	while (!is_asked(1, 1)) {
		sched_yield();
	}
	on_worker(lose_node_2, NULL);
	assert_int_equal(wait_ask(&ask), 0);
	struct seen seen = {0};
	take_page(&seen, &ask, 0);
	end_ask(&ask);
	assert_memory_equal(&seen.shard[4], &whole.shard[4], 4 * sizeof(uint64_t));
	end();
}

static const char *path_in(uint32_t shard)
{
	static char path[32];
	for (uint32_t i = 0;; i++) {
		int size = snprintf(path, sizeof(path), "coin|x%u", i);
		if (sh_shard_of(rt_bytes_of(path, (size_t)size), SHARDS) == shard) {
			path[4] = '/';
			return path;
		}
	}
}

/* Gives each shard an event that the host does not get. */
static void leave_behind(uint32_t host)
{
	bed.hosts[host].behind = ALL;
	for (uint32_t shard = 0; shard < SHARDS; shard++) {
		deposit(path_in(shard));
	}
	on_worker(look, NULL);
}

static void a_replica_that_is_behind_does_not_end_the_feed(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {ALL, ALL, 0, 0};
	begin(held);
	leave_behind(0);
	bed.hosts[0].feed->refused[3] = 2; /* The leader has failed once. */
	bed.hosts[2].feed->routes[7] = 1;
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	struct seen whole = read_all(bed.t.node->feed, &request);
	for (uint32_t host = 0; host < 3; host += 2) {
		struct seen seen = read_all(bed.hosts[host].feed, &request);
		assert_same(&seen, &whole);
		assert_false(seen.stale);
	}
	end();
}

static void the_end_of_a_replica_that_is_behind_is_that_of_its_leader(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {ALL, ALL, 0, 0};
	begin(held);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	request.marked = true;
	const struct seen before = read_all(bed.t.node->feed, &request);
	leave_behind(0);
	const struct seen whole = read_all(bed.t.node->feed, &request);
	bed.hosts[2].feed->routes[7] = 1;
	for (uint32_t host = 0; host < 3; host += 2) {
		struct seen seen = {.position = "end"};
		assert_int_equal(read_page(bed.hosts[host].feed, &request, &seen, 0), 0);
		assert_string_equal(seen.position, whole.position);
		assert_int_equal(seen.events, 0);
		assert_false(seen.stale);
	}

	/* Without a leader it is the replica's own end, and not its beginning. */
	struct seen seen = {.position = "end"};
	bed.blind = UINT32_MAX;
	assert_int_equal(read_page(bed.hosts[0].feed, &request, &seen, 300), 0);
	assert_string_equal(seen.position, before.position);
	assert_int_equal(seen.events, 0);
	assert_true(seen.stale);

	/* A stale read does not look for leaders, on this node or on another. */
	bed.blind = 0;
	bed.stale = true;
	for (uint32_t host = 0; host < 3; host += 2) {
		seen = (struct seen){.position = "end"};
		for (uint32_t shard = 0; shard < SHARDS; shard++) {
			bed.hosts[2].feed->routes[shard] = 1;
		}
		assert_int_equal(read_page(bed.hosts[host].feed, &request, &seen, 0), 0);
		assert_string_equal(seen.position, before.position);
	}
	end();
}

static void hold_the_rest(void *arg)
{
	bed.hosts[2].held = 0x80;
	look(arg);
}

static void no_page_is_sent_before_every_shard_has_its_end(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {0x0f, 0x70, 0, 0}; /* nobody has shard 7 yet */
	begin(held);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	struct seen seen = {0};
	struct ask ask;
	uint64_t at[SHARDS];
	request.position = (char *)(uintptr_t)"end";
	request.wait_ms = 60000;
	send_ask(&ask, bed.hosts[0].feed, &request, 0);
	while (!is_asked(1, 1)) {
		sched_yield();
	}
	deposit(path_in(5));
	on_worker(look, NULL);
	for (bed.blind = 2; bed.blind > 0 && bed.hosts[1].asked == 1;) { /* two more attempts */
		sched_yield();
	}
	on_worker(hold_the_rest, NULL);
	assert_int_equal(wait_ask(&ask), 0);
	take_page(&seen, &ask, 0);
	end_ask(&ask);
	assert_true(pr_position_parse(seen.position, at, SHARDS));
	assert_int_equal(at[7], bed.t.node->committed[7]);
	assert_true(seen.events > 0);
	end();
}

static void a_reader_from_the_beginning_does_not_get_the_part_of_one_from_the_end(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {0, ALL, 0, 0};
	begin(held);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	const struct seen whole = read_all(bed.t.node->feed, &request);
	struct seen seen = {.position = "end"};
	bed.hosts[1].deaf = true; /* The part outlasts its request. */
	assert_int_equal(
		read_page(bed.hosts[0].feed, &request, &seen, 100), TROUPE__CODE__CODE_UNAVAILABLE);
	bed.hosts[1].deaf = false;
	seen = read_all(bed.hosts[0].feed, &request);
	assert_same(&seen, &whole);
	end();
}

static void the_last_page_of_a_replica_without_a_leader_is_stale(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {0x0f, ALL, 0, 0};
	begin(held);
	bed.hosts[1].leaderless = 0x80;
	on_worker(look, NULL);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	request.limit = 7;
	for (uint32_t host = 0; host < 2; host++) {
		request.n_shards = 0;
		assert_true(read_all(bed.hosts[host].feed, &request).stale);
		request.shards = (uint32_t[]){0, 6};
		request.n_shards = 2;
		assert_false(read_all(bed.hosts[host].feed, &request).stale);
	}
	end();
}

static void a_replica_that_is_behind_looks_for_a_leader_and_then_gives_what_it_has(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {ALL, ALL, 0, 0};
	begin(held);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	struct sh_feed *feed = bed.hosts[0].feed;
	struct seen seen = read_all(feed, &request);
	const struct seen before = seen;
	leave_behind(0);
	bed.blind = UINT32_MAX;
	assert_int_equal(read_page(feed, &request, &seen, 300), 0);
	assert_false(seen.more);
	assert_true(seen.stale);
	assert_same(&seen, &before);

	bed.blind = SHARDS;
	assert_int_equal(read_page(feed, &request, &seen, 0), 0);
	assert_true(seen.events > before.events);
	end();
}

static bool waits(uint32_t host)
{
	struct sh_feed_stats stats;
	on_worker(look, NULL);
	sh_feed_stats(bed.hosts[host].feed, &stats);
	return stats.waiting > 0;
}

static void a_part_that_is_behind_looks_for_a_leader(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {ALL, ALL, 0, 0};
	begin(held);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	request.shards = (uint32_t[]){7};
	request.n_shards = 1;
	struct seen seen = read_all(bed.hosts[0].feed, &request);
	const uint32_t before = seen.events;
	leave_behind(0);
	bed.hosts[2].feed->routes[7] = 1;
	bed.blind = 1;
	assert_int_equal(read_page(bed.hosts[2].feed, &request, &seen, 0), 0);
	assert_true(seen.events > before);
	end();
}

static void a_stop_does_not_end_the_feed_of_a_replica_that_is_behind(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {ALL, 0, 0, 0};
	begin(held);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	struct seen seen = read_all(bed.hosts[0].feed, &request);
	struct ask ask;
	leave_behind(0);
	request.position = seen.position;
	send_ask(&ask, bed.hosts[0].feed, &request, 0);
	while (!waits(0)) {
		sched_yield();
	}
	on_worker(stop_desks, NULL);
	assert_int_equal(wait_ask(&ask), TROUPE__CODE__CODE_UNAVAILABLE);
	end_ask(&ask);
	end();
}

/* The long polls end before the feed hears that the shard has gone. */
static void lose_shard_3_and_stop(void *arg)
{
	atomic_store(&bed.hosts[0].committed[3], 0);
	stop_desks(arg);
}

static void a_shard_that_leaves_during_a_read_gets_no_position_without_a_mark(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {ALL, ALL, 0, 0};
	begin(held);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	request.marked = true;
	request.tag = (char *)(uintptr_t)"nobody has it";
	struct seen whole = read_all(bed.hosts[0].feed, &request), seen = {0};
	const char *const from[] = {"", "end", whole.position};
	struct ask asks[3];
	struct sh_feed_stats stats = {0};
	request.wait_ms = 60000;
	for (size_t i = 0; i < 3; i++) {
		request.position = (char *)(uintptr_t)from[i];
		send_ask(&asks[i], bed.hosts[0].feed, &request, 0);
	}
	while (stats.waiting < 3) {
		sched_yield();
		sh_feed_stats(bed.hosts[0].feed, &stats);
	}
	on_worker(lose_shard_3_and_stop, NULL);
	for (size_t i = 0; i < 2; i++) {
		assert_int_equal(wait_ask(&asks[i]), TROUPE__CODE__CODE_UNAVAILABLE);
		assert_non_null(strstr(asks[i].error, "shard 3 "));
		end_ask(&asks[i]);
	}
	/* A position that has not moved keeps the reader's own mark. */
	assert_int_equal(wait_ask(&asks[2]), 0);
	take_page(&seen, &asks[2], 0);
	assert_string_equal(seen.position, whole.position);
	end_ask(&asks[2]);
	end();
}

static void who_waits_has_one_poll_at_each_node(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {0x0f, 0x30, 0xc0, 0};
	begin(held);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	struct sh_feed *feed = bed.hosts[0].feed;
	request.marked = true;
	struct seen seen = read_all(feed, &request);
	uint32_t asked = 0;
	request.wait_ms = 60000;
	for (uint32_t i = 0; i < 20; i++) {
		struct ask ask;
		request.position = seen.position;
		send_ask(&ask, feed, &request, 0);
		while (!waits(0) || !waits(1) || !waits(2)) {
			sched_yield();
		}
		asked = i == 0 ? bed.hosts[1].asked + bed.hosts[2].asked : asked;
		uint32_t before = seen.events;
		deposit(path_in(i % 4)); /* here */
		on_worker(look, NULL);
		assert_int_equal(wait_ask(&ask), 0);
		take_page(&seen, &ask, 0);
		assert_true(seen.events > before);
		assert_false(seen.more);
		end_ask(&ask);
	}
	assert_int_equal(bed.hosts[1].asked + bed.hosts[2].asked, asked);

	/* The request that waits hears of events at other hosts. */
	for (uint32_t shard = 4; shard < SHARDS; shard++) {
		struct ask ask;
		request.position = seen.position;
		send_ask(&ask, feed, &request, 0);
		while (!waits(0) || !waits(1) || !waits(2)) {
			sched_yield();
		}
		deposit(path_in(shard));
		on_worker(look, NULL);
		assert_int_equal(wait_ask(&ask), 0);
		take_page(&seen, &ask, 0);
		end_ask(&ask);
	}
	request.wait_ms = 0;
	struct seen whole = read_all(bed.t.node->feed, &request);
	assert_same(&seen, &whole);
	end();
}

static void a_reader_of_another_past_does_not_get_the_part_of_another_reader(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {0x0f, 0xf0, 0, 0};
	begin(held);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	struct sh_feed *feed = bed.hosts[0].feed;
	request.marked = true;
	struct seen seen = read_all(feed, &request);
	struct ask ask;
	request.wait_ms = 60000;
	request.position = seen.position;
	send_ask(&ask, feed, &request, 0);
	while (!waits(0) || !waits(1)) {
		sched_yield();
	}
	deposit(path_in(0)); /* The request ends, and leaves its long poll at the other host. */
	on_worker(look, NULL);
	assert_int_equal(wait_ask(&ask), 0);
	end_ask(&ask);

	uint64_t at[SHARDS];
	uint32_t marks[SHARDS];
	assert_true(pr_position_parse_marked(seen.position, at, marks, SHARDS));
	marks[6] = marks[6] == 1 ? 2 : 1;
	pr_position_print_marked(at, marks, SHARDS, seen.position);
	request.wait_ms = 0;
	assert_int_equal(read_page(feed, &request, &seen, 0), TROUPE__CODE__CODE_GONE);
	end();
}

/* The first and the last feed stand for one node before and after a restart. */
static void a_new_process_does_not_ask_under_the_ids_of_the_last(void **state)
{
	(void)state;
	static const uint32_t held[HOSTS] = {0x0f, 0xf0, 0, 0x0f};
	begin(held);
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	(void)read_all(bed.hosts[0].feed, &request);
	(void)read_all(bed.hosts[3].feed, &request);
	assert_int_not_equal(bed.hosts[0].first_id, bed.hosts[3].first_id);
	end();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(parts_are_the_whole_feed),
		cmocka_unit_test(the_end_is_the_end_everywhere),
		cmocka_unit_test(a_part_of_another_past_is_gone),
		cmocka_unit_test(what_is_here_goes_on_without_the_rest),
		cmocka_unit_test(two_nodes_do_not_send_each_other_for_a_shard),
		cmocka_unit_test(another_node_answers_when_one_is_lost),
		cmocka_unit_test(a_replica_that_is_behind_does_not_end_the_feed),
		cmocka_unit_test(the_end_of_a_replica_that_is_behind_is_that_of_its_leader),
		cmocka_unit_test(no_page_is_sent_before_every_shard_has_its_end),
		cmocka_unit_test(
			a_reader_from_the_beginning_does_not_get_the_part_of_one_from_the_end),
		cmocka_unit_test(the_last_page_of_a_replica_without_a_leader_is_stale),
		cmocka_unit_test(
			a_replica_that_is_behind_looks_for_a_leader_and_then_gives_what_it_has),
		cmocka_unit_test(a_part_that_is_behind_looks_for_a_leader),
		cmocka_unit_test(a_stop_does_not_end_the_feed_of_a_replica_that_is_behind),
		cmocka_unit_test(a_shard_that_leaves_during_a_read_gets_no_position_without_a_mark),
		cmocka_unit_test(who_waits_has_one_poll_at_each_node),
		cmocka_unit_test(a_reader_of_another_past_does_not_get_the_part_of_another_reader),
		cmocka_unit_test(a_new_process_does_not_ask_under_the_ids_of_the_last),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
