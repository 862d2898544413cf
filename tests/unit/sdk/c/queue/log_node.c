#include "tests/unit/sdk/c/queue/log_node.h"

#include <nng/protocol/pipeline0/push.h>
#include <nng/protocol/reqrep0/rep.h>
#include <nng/supplemental/util/platform.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <troupe/client.h>
#include <unistd.h>

#include "proto/troupe.pb-c.h"
#include "proto/wire.h"
#include "sdk/c/queue/delivery.h"

#define CONTEXTS  8
#define LOG_MAX   200000u
#define PAGE_ROOM ((size_t)512 * 1024)

struct log_node {
	char url[64];
	nng_socket socket;
	pthread_t threads[CONTEXTS];
	pthread_mutex_t lock;
	bool away, stopping;
	uint32_t reads, refused, count;
	uint64_t seqs[LOG_ENTITIES];
	struct {
		uint32_t entity;
		uint64_t seq;
	} log[LOG_MAX];
};

static struct pr_event make_event(uint32_t entity, uint64_t seq, char id[16])
{
	static const char payload[] = "payload";
	static const uint8_t tags[] = {
		11 << 3 | 2, 3, 'r', 'e', 'd', 11 << 3 | 2, 4, 'b', 'l', 'u', 'e'};
	return (struct pr_event){.type = rt_bytes_str("t"),
		.id = rt_bytes_of(id, (size_t)snprintf(id, 16, "e%u", entity)),
		.manifest = rt_bytes_str("Happened"),
		.payload = rt_bytes_of(payload, sizeof(payload) - 1),
		.command_id = rt_bytes_str("c"),
		.tags = rt_bytes_of(tags, sizeof(tags)),
		.seq = seq,
		.offset = seq,
		.time_ms = 1000,
		.shard = 0,
		.version = 1};
}

struct rt_bytes log_event(uint32_t entity, uint64_t seq)
{
	static _Thread_local uint8_t room[256];
	char id[16];
	struct pr_event event = make_event(entity, seq, id);
	struct rt_bytes cursor = rt_bytes_of(room,
				(size_t)(pr_event_put(room, &event, pr_event_body_size(&event)) -
					 room)),
			body;
	if (pr_item_next(&cursor, 1, &body) != 1) {
		abort();
	}
	return body;
}

static uint8_t *put(uint8_t *at, uint32_t entity, uint64_t seq)
{
	char id[16];
	struct pr_event event = make_event(entity, seq, id);
	return pr_event_put(at, &event, pr_event_body_size(&event));
}

static bool has_room(const uint8_t *begin, const uint8_t *at)
{
	return (size_t)(at - begin) + 512 < PAGE_ROOM;
}

static size_t read_events(struct log_node *node, const struct pr_call *call, uint8_t *page)
{
	Troupe__ReadEvents *read =
		troupe__read_events__unpack(NULL, call->payload.size, call->payload.data);
	uint8_t *at = page;
	uint32_t entity = (uint32_t)strtoul((const char *)call->id.data + 1, NULL, 10);
	pthread_mutex_lock(&node->lock);
	node->reads++;
	uint64_t seq = read->from_seq, last = entity < LOG_ENTITIES ? node->seqs[entity] : 0;
	pthread_mutex_unlock(&node->lock);
	for (uint32_t n = 0; seq <= last && n < read->limit && has_room(page, at); n++) {
		at = put(at, entity, seq++);
	}
	const struct pr_page rest = {.next_seq = seq, .more = seq <= last};
	troupe__read_events__free_unpacked(read, NULL);
	return (size_t)(pr_page_rest_put(at, &rest) - page);
}

static uint32_t wait_for(struct log_node *node, uint32_t from, uint32_t wait_ms)
{
	for (uint32_t waited = 0;; waited++) {
		pthread_mutex_lock(&node->lock);
		uint32_t count = node->count;
		bool stop = node->stopping || count > from || waited >= wait_ms;
		pthread_mutex_unlock(&node->lock);
		if (stop) {
			return count;
		}
		nng_msleep(1);
	}
}

static size_t read_feed(struct log_node *node, const struct pr_call *call, uint8_t *page)
{
	Troupe__ReadFeed *read =
		troupe__read_feed__unpack(NULL, call->payload.size, call->payload.data);
	char position[32];
	uint8_t *at = page;
	uint32_t from = strcmp(read->position, "end") == 0 ? wait_for(node, UINT32_MAX, 0)
			: read->position[0] == '\0'
				? 0
				: (uint32_t)strtoul(read->position + 3, NULL, 16);
	uint32_t count = wait_for(node, from, read->wait_ms);
	for (uint32_t n = 0; from < count && n < read->limit && has_room(page, at); n++, from++) {
		at = put(at, node->log[from].entity, node->log[from].seq);
	}
	const struct pr_page rest = {
		.position = rt_bytes_of(
			position, (size_t)snprintf(position, sizeof(position), "f1.%x", from)),
		.more = from < count};
	troupe__read_feed__free_unpacked(read, NULL);
	return (size_t)(pr_page_rest_put(at, &rest) - page);
}

/* It is of the time before positions had marks. */
static bool is_refused(const struct pr_call *call)
{
	Troupe__ReadFeed *read =
		troupe__read_feed__unpack(NULL, call->payload.size, call->payload.data);
	bool marked = strncmp(read->position, "f2.", 3) == 0;
	troupe__read_feed__free_unpacked(read, NULL);
	return marked;
}

static nng_msg *answer_to(struct log_node *node, nng_msg *request)
{
	nng_msg *msg = NULL;
	struct rt_bytes cursor = rt_bytes_of(nng_msg_body(request), nng_msg_len(request));
	struct pr_call call;
	uint8_t *page = malloc(PAGE_ROOM);
	pthread_mutex_lock(&node->lock);
	bool away = node->away;
	node->refused += away;
	pthread_mutex_unlock(&node->lock);
	nng_msg_alloc(&msg, 0);
	while (pr_batch_next(&cursor, &call) > 0) {
		struct pr_answer answer = {.call_id = call.call_id, .code = away ? 6 : 0};
		if (!away && call.kind == TROUPE_EVENTS) {
			answer.payload = rt_bytes_of(page, read_events(node, &call, page));
		} else if (!away && call.kind == TROUPE_FEED && is_refused(&call)) {
			answer.code = TROUPE_BAD_REQUEST;
		} else if (!away && call.kind == TROUPE_FEED) {
			answer.payload = rt_bytes_of(page, read_feed(node, &call, page));
		}
		size_t size = pr_answer_size(&answer), had = nng_msg_len(msg);
		nng_msg_realloc(msg, had + size);
		pr_answer_put((uint8_t *)nng_msg_body(msg) + had, &answer);
	}
	free(page);
	return msg;
}

static void *serve(void *arg)
{
	struct log_node *node = arg;
	nng_ctx ctx;
	nng_aio *aio;
	nng_ctx_open(&ctx, node->socket);
	nng_aio_alloc(&aio, NULL, NULL);
	for (;;) {
		nng_ctx_recv(ctx, aio);
		nng_aio_wait(aio);
		if (nng_aio_result(aio) != 0) {
			break;
		}
		nng_msg *request = nng_aio_get_msg(aio);
		nng_aio_set_msg(aio, answer_to(node, request));
		nng_msg_free(request);
		nng_ctx_send(ctx, aio);
		nng_aio_wait(aio);
		if (nng_aio_result(aio) != 0) {
			nng_msg_free(nng_aio_get_msg(aio));
		}
	}
	nng_aio_free(aio);
	return NULL;
}

struct log_node *log_node_open(void)
{
	struct log_node *node = calloc(1, sizeof(*node));
	assert_non_null(node);
	snprintf(node->url, sizeof(node->url), "ipc:///tmp/troupe-log-%d", (int)getpid());
	pthread_mutex_init(&node->lock, NULL);
	assert_int_equal(nng_rep0_open(&node->socket), 0);
	assert_int_equal(nng_listen(node->socket, node->url, NULL, 0), 0);
	for (int i = 0; i < CONTEXTS; i++) {
		assert_int_equal(pthread_create(&node->threads[i], NULL, serve, node), 0);
	}
	return node;
}

void log_node_close(struct log_node *node)
{
	pthread_mutex_lock(&node->lock);
	node->stopping = true;
	pthread_mutex_unlock(&node->lock);
	nng_msleep(
		50); /* a connection that has just moved bytes may be lost by nng when it closes */
	nng_close(node->socket);
	for (int i = 0; i < CONTEXTS; i++) {
		pthread_join(node->threads[i], NULL);
	}
	pthread_mutex_destroy(&node->lock);
	free(node);
}

const char *log_node_url(const struct log_node *node)
{
	return node->url;
}

uint64_t log_node_add(struct log_node *node, uint32_t entity)
{
	pthread_mutex_lock(&node->lock);
	uint64_t seq = ++node->seqs[entity];
	assert_true(node->count < LOG_MAX);
	node->log[node->count].entity = entity;
	node->log[node->count].seq = seq;
	node->count++;
	pthread_mutex_unlock(&node->lock);
	return seq;
}

void log_node_away(struct log_node *node, bool away)
{
	pthread_mutex_lock(&node->lock);
	node->away = away;
	pthread_mutex_unlock(&node->lock);
}

uint32_t log_node_reads(struct log_node *node)
{
	pthread_mutex_lock(&node->lock);
	uint32_t reads = node->reads;
	pthread_mutex_unlock(&node->lock);
	return reads;
}

uint32_t log_node_refused(struct log_node *node)
{
	pthread_mutex_lock(&node->lock);
	uint32_t refused = node->refused;
	pthread_mutex_unlock(&node->lock);
	return refused;
}

nng_socket pusher_open(const char *url)
{
	nng_socket socket;
	assert_int_equal(nng_push0_open(&socket), 0);
	assert_int_equal(nng_dial(socket, url, NULL, 0), 0);
	return socket;
}

void push_bytes(nng_socket socket, const void *data, size_t size)
{
	nng_msg *msg;
	assert_int_equal(nng_msg_alloc(&msg, 0), 0);
	assert_int_equal(nng_msg_append(msg, data, size), 0);
	assert_int_equal(nng_sendmsg(socket, msg, 0), 0);
}

void push_event(nng_socket socket, uint32_t entity, uint64_t seq)
{
	uint8_t room[512];
	uint8_t *end = pr_item_put(room, PR_DELIVERY_EVENT, log_event(entity, seq));
	push_bytes(socket, room, (size_t)(end - room));
}

void push_head(nng_socket socket, uint32_t entity, uint64_t seq)
{
	uint8_t room[256];
	char id[16];
	const struct pr_head head = {.type = rt_bytes_str("t"),
		.id = rt_bytes_of(id, (size_t)snprintf(id, sizeof(id), "e%u", entity)),
		.seq = seq};
	push_bytes(socket, room, (size_t)(pr_head_put(room, &head) - room));
}
