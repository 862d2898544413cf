/* Feeds while commands run: readers with every kind of filter follow from somewhere by long
 * poll. Each sees what it wants of every entity in order, once, without a gap, and all of it at
 * the end. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/examples/account/account.pb-c.h"
#include "proto/event_page.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"
#include "sharding/feed/feed.h"
#include "sharding/feed/filter.h"
#include "sharding/node/node.h"
#include "tests/support/coin.h"

#define SHARDS   8u
#define ENTITIES 16u
#define WRITERS  2u
#define ROUNDS   150u /* of a writer */
#define READERS  12u

static struct ac_registry *registry;
static struct sh_node *node;
static _Atomic unsigned writing = WRITERS;

static void check(bool right, const char *what)
{
	if (!right) {
		fprintf(stderr, "stress_feed: %s\n", what);
		abort();
	}
}

struct one_call {
	struct ac_call call; /* first */
	uv_sem_t answered;
};

static void answered(struct ac_call *call)
{
	uv_sem_post(&((struct one_call *)call)->answered);
}

static void call(struct one_call *one, const struct pr_call *in)
{
	one->call = (struct ac_call){.in = *in, .done = answered};
	sh_node_submit(node, &one->call);
	uv_sem_wait(&one->answered);
	check(one->call.out.code == TROUPE__CODE__CODE_OK, "an answer is not OK");
}

/* ---- writers ---- */
struct sent {
	char id[16], json[32];
};

static void write_some(struct one_call *ones, unsigned count, unsigned round)
{
	struct sent sent[ENTITIES];
	for (unsigned i = 0; i < count; i++) {
		snprintf(sent[i].id, sizeof(sent[i].id), "e%u", i);
		snprintf(sent[i].json, sizeof(sent[i].json), "{\"amount\":%u}", round + i + 1);
		ones[i].call = (struct ac_call){.done = answered,
			.in = {.kind = TROUPE__KIND__KIND_COMMAND,
				.type = rt_bytes_str(i % 3 == 0 ? "chip" : "coin"),
				.id = rt_bytes_str(sent[i].id),
				.name = rt_bytes_str("Deposit"),
				.payload = rt_bytes_str(sent[i].json),
				.json = true}};
		sh_node_submit(node, &ones[i].call);
	}
	for (unsigned i = 0; i < count; i++) {
		uv_sem_wait(&ones[i].answered);
		check(ones[i].call.out.code == TROUPE__CODE__CODE_OK, "a command failed");
		ac_call_clear(&ones[i].call);
	}
}

static void writer_main(void *arg)
{
	unsigned seed = *(unsigned *)arg;
	struct one_call ones[ENTITIES];
	for (unsigned i = 0; i < ENTITIES; i++) {
		uv_sem_init(&ones[i].answered, 0);
	}
	for (unsigned round = 0; round < ROUNDS; round++) {
		write_some(ones, 1 + (round * 7 + seed) % ENTITIES, round);
	}
	for (unsigned i = 0; i < ENTITIES; i++) {
		uv_sem_destroy(&ones[i].answered);
	}
	atomic_fetch_sub(&writing, 1);
}

/* ---- readers ---- */
struct reader {
	uv_thread_t thread;
	unsigned number;
	Troupe__ReadFeed request;
	uint32_t shards[SHARDS];
	char id[16];
	uint64_t seen[ENTITIES]; /* newest sequence number */
	uint64_t at[ENTITIES];   /* and its offset */
	uint64_t counts[ENTITIES];
	char position[PR_POSITION_MAX(SHARDS)];
};

static void choose(struct reader *reader)
{
	Troupe__ReadFeed *request = &reader->request;
	unsigned kind = reader->number % 6;
	troupe__read_feed__init(request);
	request->wait_ms = 50;
	request->shards = reader->shards;
	snprintf(reader->id, sizeof(reader->id), "e%u", reader->number);
	if (kind == 1 || kind == 2) {
		request->type = (char *)(uintptr_t)(reader->number % 3 == 0 ? "chip" : "coin");
	}
	request->id = kind == 2 ? reader->id : request->id;
	request->tag = (char *)(uintptr_t)(kind == 3 ? "even" : "");
	for (uint32_t shard = 0; kind == 4 && shard < SHARDS; shard += 2) {
		reader->shards[request->n_shards++] = shard;
	}
	request->parts = kind == 5 ? 3 : 0;
	request->part = kind == 5 ? reader->number % 3 : 0;
	request->max_bytes = reader->number % 4 == 0 ? 1u << 20 : reader->number % 4 == 1 ? 1 : 0;
	request->limit = reader->number % 4 == 2 ? 5 : 0;
}

static void see(struct reader *reader, const struct pr_event *event)
{
	char id[16] = "";
	check(event->id.size < sizeof(id), "an id of somebody else");
	memcpy(id, event->id.data, event->id.size);
	unsigned entity = (unsigned)atoi(id + 1);
	check(entity < ENTITIES, "an entity that nobody wrote");
	uint64_t *seen = &reader->seen[entity];
	bool gapless = reader->request.tag[0] == '\0';
	check(gapless ? event->seq == *seen + 1 : event->seq > *seen, "a gap or a repeat");
	check(event->offset >= reader->at[entity], "offsets go back");
	*seen = event->seq;
	reader->at[entity] = event->offset;
	reader->counts[entity]++;
}

/* How many events came. */
static uint32_t read_page(struct reader *reader, struct one_call *one, bool *out_more)
{
	uint8_t bytes[1024];
	reader->request.position = reader->position;
	struct pr_call in = {.kind = TROUPE__KIND__KIND_FEED,
		.payload = rt_bytes_of(bytes, troupe__read_feed__pack(&reader->request, bytes))};
	call(one, &in);
	struct rt_bytes body = one->call.out.payload;
	struct pr_page page;
	struct pr_event event;
	check(pr_page_read(body, &page), "a malformed page");
	while (pr_page_next(&body, &event) == 1) {
		see(reader, &event);
	}
	check(page.position.size < sizeof(reader->position), "a long position");
	memcpy(reader->position, page.position.data, page.position.size);
	reader->position[page.position.size] = '\0';
	*out_more = page.more;
	ac_call_clear(&one->call);
	return page.events;
}

static void reader_main(void *arg)
{
	struct reader *reader = arg;
	struct one_call one;
	bool over = false;
	choose(reader);
	uv_sem_init(&one.answered, 0);
	for (;;) {
		bool more;
		over = atomic_load(&writing) == 0;
		if (read_page(reader, &one, &more) == 0 && over && !more) {
			break;
		}
	}
	uv_sem_destroy(&one.answered);
}

/* Reader 0 saw everything; what the others saw follows from it. */
static void compare(const struct reader *all, const struct reader *one)
{
	for (unsigned i = 0; i < ENTITIES; i++) {
		char pid[32];
		const char *type = i % 3 == 0 ? "chip" : "coin";
		int size = snprintf(pid, sizeof(pid), "%s|e%u", type, i);
		struct rt_bytes bytes = rt_bytes_of(pid, (size_t)size);
		const Troupe__ReadFeed *r = &one->request;
		bool wanted = (r->type[0] == '\0' || strcmp(r->type, type) == 0) &&
			      (r->id[0] == '\0' || strcmp(r->id, pid + 5) == 0) &&
			      (r->n_shards == 0 || sh_shard_of(bytes, SHARDS) % 2 == 0) &&
			      (r->parts == 0 || sh_part_of(bytes, r->parts) == r->part);
		if (r->tag[0] == '\0') {
			check(one->seen[i] == (wanted ? all->seen[i] : 0), "events are missing");
		} else {
			check(one->counts[i] > 0 && one->counts[i] < all->counts[i], "tags");
		}
	}
}

int main(void)
{
	char dir[] = "/tmp/troupe-stress-XXXXXX";
	struct rt_errinfo info = {0};
	static struct reader readers[READERS];
	uv_thread_t writers[WRITERS];
	unsigned seeds[WRITERS];
	check(mkdtemp(dir) != NULL, "no folder");
	registry = ac_registry_new();
	check(ac_registry_add(registry, &coin_aggregate, &info) == RT_OK &&
			ac_registry_add(registry, &chip_aggregate, &info) == RT_OK,
		"registry");
	const struct sh_node_options options = {
		.dir = dir, .create = true, .shard_count = SHARDS, .threads = 3};
	check(sh_node_new(&options, registry, &node, &info) == RT_OK &&
			sh_node_start(node, &info) == RT_OK,
		info.text);
	for (unsigned i = 0; i < READERS; i++) {
		readers[i].number = i;
		uv_thread_create(&readers[i].thread, reader_main, &readers[i]);
	}
	for (unsigned i = 0; i < WRITERS; i++) {
		seeds[i] = i * 5;
		uv_thread_create(&writers[i], writer_main, &seeds[i]);
	}
	for (unsigned i = 0; i < WRITERS; i++) {
		uv_thread_join(&writers[i]);
	}
	for (unsigned i = 0; i < READERS; i++) {
		uv_thread_join(&readers[i].thread);
	}
	for (unsigned i = 0; i < READERS; i++) {
		compare(&readers[0], &readers[i]);
	}
	sh_node_close(node);
	ac_registry_free(registry);
	char command[64];
	snprintf(command, sizeof(command), "rm -rf '%s'", dir);
	check(system(command) == 0, "folder stays");
	return 0;
}
