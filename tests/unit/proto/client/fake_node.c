#include "tests/unit/proto/client/fake_node.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <nng/protocol/reqrep0/rep.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "proto/validate.h"
#include "proto/wire.h"

#define NO_ANSWER SIZE_MAX

/* Of all servers, so that a test can wait for any of them. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t change = PTHREAD_COND_INITIALIZER;

struct server_context {
	struct server *server;
	nng_ctx context;
	nng_aio *aio;
};

static void note_call(struct server *server, const struct pr_call *call)
{
	if (call->kind == TROUPE_PING) {
		return;
	}
	server->calls++;
	server->timeout_ms = call->timeout_ms;
	server->settled = call->settled;
	server->trace = call->trace.given ? call->trace.id[0] : 0;
	if (call->command_id.size == 16 && server->seen < SEEN_MAX) {
		memcpy(server->ids[server->seen++], call->command_id.data, 16);
	}
}

static uint8_t *answer_call(
	const struct server *server, const struct pr_call *call, uint32_t code, uint8_t *at)
{
	uint32_t wait_ms = server->mode == GOING ? 60000 : code == TROUPE_BUSY ? 15 : 0;
	const char *no = server->says != NULL ? server->says : "the server says no";
	struct pr_answer answer = {.call_id = call->call_id,
		.code = code,
		.seq = call->expected,
		.payload = call->payload,
		.route = rt_bytes_of(server->route, server->route_size),
		.retry_after_ms = wait_ms,
		.error = rt_bytes_str(code != 0 ? no : "")};
	return pr_answer_put(at, &answer);
}

static bool holds(const struct server *server, const struct pr_call *call)
{
	bool held = server->mode == HOLD ||
		    (server->mode == HOLD_FEEDS && call->kind == TROUPE_FEED) ||
		    (server->mode == HOLD_ALL_BUT_PINGS && call->kind != TROUPE_PING);
	return held && !server->open && !server->stopping;
}

/* Lock held. A ping alone is not counted among the messages. */
static void note_message(struct server *server, struct rt_bytes bytes)
{
	struct pr_call first;
	struct rt_bytes token = {0};
	uint32_t count;
	if (pr_batch_count(bytes, &count, &token)) {
		snprintf(server->token, sizeof(server->token), "%.*s", (int)token.size,
			token.size > 0 ? (const char *)token.data : "");
	}
	if (pr_batch_next(&bytes, &first) > 0 && first.kind == TROUPE_PING) {
		server->pings++;
	} else {
		server->messages++;
	}
}

/* Returns the size of the answer; NO_ANSWER: none is given. */
static size_t serve(struct server *server, nng_msg *message, uint8_t *reply)
{
	struct rt_bytes cursor = rt_bytes_of(nng_msg_body(message), nng_msg_len(message));
	struct pr_call call;
	uint8_t *at = reply;
	unsigned count = 0;
	pthread_mutex_lock(&lock);
	note_message(server, cursor);
	unsigned nth = server->messages;
	while (pr_batch_next(&cursor, &call) > 0) {
		note_call(server, &call);
		count++;
		while (holds(server, &call)) {
			server->waiting++;
			pthread_cond_broadcast(&change);
			pthread_cond_wait(&change, &lock);
			server->waiting--;
		}
		bool failing = server->mode == CODE || server->mode == GOING ||
			       (server->mode == ONCE_CODE && nth == 1);
		if (server->mode != HALF || count % 2 == 0) {
			at = answer_call(server, &call, failing ? server->code : 0, at);
		}
	}
	server->biggest = count > server->biggest ? count : server->biggest;
	enum mode mode = server->mode;
	bool mute = mode == SILENT || server->dead;
	pthread_cond_broadcast(&change);
	pthread_mutex_unlock(&lock);
	if (mute) {
		return NO_ANSWER;
	}
	if (mode == GARBAGE) {
		memset(reply, 0xff, 32);
		return 32;
	}
	if (mode == REFUSE_ALL) {
		struct pr_answer answer = {
			.code = TROUPE_BAD_REQUEST, .error = rt_bytes_str("no batch")};
		at = pr_answer_put(reply, &answer);
	}
	return (size_t)(at - reply);
}

static bool transfer(nng_aio *aio)
{
	nng_aio_wait(aio);
	return nng_aio_result(aio) == 0;
}

static void *server_thread(void *arg)
{
	struct server_context *own = arg;
	struct server *server = own->server;
	uint8_t *reply = malloc(REPLY_MAX);
	for (;;) {
		nng_ctx_recv(own->context, own->aio);
		if (!transfer(own->aio)) {
			break;
		}
		nng_msg *message = nng_aio_get_msg(own->aio);
		size_t size = serve(server, message, reply);
		nng_msg_free(message);
		if (size == NO_ANSWER) {
			continue;
		}
		nng_msg_alloc(&message, 0);
		nng_msg_append(message, reply, size);
		nng_aio_set_msg(own->aio, message);
		nng_ctx_send(own->context, own->aio);
		if (!transfer(own->aio)) {
			nng_msg_free(message);
		}
	}
	free(reply);
	free(own);
	return NULL;
}

struct server *server_start(enum mode mode, uint32_t code, const char *url)
{
	struct server *server = calloc(1, sizeof(*server));
	server->mode = mode;
	server->code = code;
	assert_int_equal(nng_rep0_open(&server->socket), 0);
	nng_listener listener;
	assert_int_equal(
		nng_listen(server->socket, url != NULL ? url : "tcp://127.0.0.1:0", &listener, 0),
		0);
	int port = 0;
	assert_int_equal(nng_listener_get_int(listener, NNG_OPT_TCP_BOUND_PORT, &port), 0);
	snprintf(server->url, sizeof(server->url), "tcp://127.0.0.1:%d", port);
	for (int i = 0; i < CONTEXTS; i++) {
		struct server_context *own = calloc(1, sizeof(*own));
		own->server = server;
		assert_int_equal(nng_ctx_open(&own->context, server->socket), 0);
		assert_int_equal(nng_aio_alloc(&own->aio, NULL, NULL), 0);
		server->aios[i] = own->aio;
		assert_int_equal(pthread_create(&server->threads[i], NULL, server_thread, own), 0);
	}
	return server;
}

static void stop(struct server *server, bool dead)
{
	pthread_mutex_lock(&lock);
	server->stopping = true;
	server->dead = dead;
	pthread_cond_broadcast(&change);
	pthread_mutex_unlock(&lock);
	/* The socket last: nng frees it under a thread that is still inside nng_ctx_recv. */
	for (int i = 0; i < CONTEXTS; i++) {
		nng_aio_stop(server->aios[i]);
		pthread_join(server->threads[i], NULL);
		nng_aio_free(server->aios[i]);
	}
	nng_close(server->socket);
}

void server_kill(struct server *server)
{
	stop(server, true);
}

void server_free(struct server *server)
{
	free(server);
}

void server_stop(struct server *server)
{
	stop(server, false);
	server_free(server);
}

void server_wait_messages(struct server *server, unsigned messages)
{
	pthread_mutex_lock(&lock);
	while (server->messages < messages) {
		pthread_cond_wait(&change, &lock);
	}
	pthread_mutex_unlock(&lock);
}

struct server *server_wait_either(struct server *a, struct server *b)
{
	pthread_mutex_lock(&lock);
	while (a->messages + b->messages == 0) {
		pthread_cond_wait(&change, &lock);
	}
	struct server *first = a->messages > 0 ? a : b;
	pthread_mutex_unlock(&lock);
	return first;
}

void server_wait_pings(struct server *server, unsigned pings)
{
	pthread_mutex_lock(&lock);
	while (server->pings < pings) {
		pthread_cond_wait(&change, &lock);
	}
	pthread_mutex_unlock(&lock);
}

void server_set(struct server *server, enum mode mode)
{
	pthread_mutex_lock(&lock);
	server->mode = mode;
	pthread_cond_broadcast(&change);
	pthread_mutex_unlock(&lock);
}

void server_set_route(struct server *server, struct rt_bytes route)
{
	pthread_mutex_lock(&lock);
	rt_bytes_put(server->route, route);
	server->route_size = route.size;
	pthread_mutex_unlock(&lock);
}

unsigned server_messages(struct server *server)
{
	pthread_mutex_lock(&lock);
	unsigned messages = server->messages;
	pthread_mutex_unlock(&lock);
	return messages;
}

void server_release(struct server *server)
{
	pthread_mutex_lock(&lock);
	server->open = true;
	pthread_cond_broadcast(&change);
	pthread_mutex_unlock(&lock);
}

/* ---- the client's side --------------------------------------------------------------------- */

void tally_init(struct tally *tally)
{
	memset(tally, 0, sizeof(*tally));
	pthread_mutex_init(&tally->lock, NULL);
	pthread_cond_init(&tally->change, NULL);
}

void count_answer(void *arg, const struct troupe_answer *answer)
{
	struct one *one = arg;
	struct tally *tally = one->tally;
	pthread_mutex_lock(&tally->lock);
	one->answers++;
	tally->done++;
	tally->codes[answer->code & 127]++;
	tally->attempts = answer->attempts;
	snprintf(tally->error, sizeof(tally->error), "%s", answer->error);
	if (answer->code == TROUPE_OK &&
		(answer->payload_size != sizeof(one->number) ||
			memcmp(answer->payload, &one->number, sizeof(one->number)) != 0)) {
		tally->wrong++;
	}
	pthread_cond_broadcast(&tally->change);
	pthread_mutex_unlock(&tally->lock);
}

void tally_wait(struct tally *tally, unsigned done)
{
	pthread_mutex_lock(&tally->lock);
	while (tally->done < done) {
		pthread_cond_wait(&tally->change, &tally->lock);
	}
	pthread_mutex_unlock(&tally->lock);
}

struct troupe_client *client_open(const char *url)
{
	char error[128];
	struct troupe_client_options options = {.url = url, .timeout_ms = 30000};
	struct troupe_client *client = troupe_client_open(&options, error, sizeof(error));
	assert_non_null(client);
	return client;
}

struct troupe_call command(const void *payload, size_t size)
{
	return (struct troupe_call){.kind = TROUPE_COMMAND,
		.type = "account",
		.id = "acc-1",
		.name = "Deposit",
		.payload = payload,
		.payload_size = size,
		.expected = -1};
}

int submit(struct troupe_client *client, struct one *one)
{
	struct troupe_call call = command(&one->number, sizeof(one->number));
	return troupe_client_submit(client, &call, count_answer, one);
}

void submit_many(
	struct troupe_client *client, struct one *ones, struct tally *tally, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++) {
		ones[i] = (struct one){.tally = tally, .number = i};
		assert_int_equal(submit(client, &ones[i]), TROUPE_OK);
	}
}

/* Reads a message's request id and body, and returns their size. */
static size_t take_next_message(int connection, uint8_t *frame)
{
	uint8_t head[8];
	assert_int_equal(recv(connection, head, sizeof(head), MSG_WAITALL), sizeof(head));
	const size_t size = (size_t)head[6] << 8 | head[7];
	assert_int_equal(recv(connection, frame, size, MSG_WAITALL), (ssize_t)size);
	return size;
}

/* The first message of whoever connects: its request id and body. Returns the connection. */
static int take_one_message(int listener, uint8_t *frame, size_t *out_size)
{
	int connection = accept(listener, NULL, NULL);
	uint8_t greeting[8];
	assert_true(connection >= 0);
	assert_int_equal(send(connection, "\0SP\0\0\x31\0\0", 8, MSG_NOSIGNAL), 8);
	assert_int_equal(recv(connection, greeting, 8, MSG_WAITALL), 8);
	*out_size = take_next_message(connection, frame);
	return connection;
}

unsigned take_one_message_and_die(int listener, uint8_t ids[][16])
{
	static uint8_t frame[PR_FRAME_MAX];
	size_t size;
	int connection = take_one_message(listener, frame, &size);
	struct rt_bytes cursor = rt_bytes_of(frame + 4, size - 4);
	struct pr_call call;
	unsigned calls = 0;
	while (pr_batch_next(&cursor, &call) > 0) {
		memcpy(ids[calls++], call.command_id.data, 16);
	}
	struct linger reset = {.l_onoff = 1};
	setsockopt(connection, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
	close(connection);
	close(listener);
	return calls;
}

bool answer_in_pieces(int listener, bool of_ping, sem_t *begun, sem_t *go_on)
{
	static uint8_t frame[PR_FRAME_MAX], payload[8000];
	size_t size;
	int yes = 1;
	int connection = take_one_message(listener, frame, &size);
	struct pr_answer answer = {.call_id = 1, .payload = rt_bytes_of(payload, sizeof(payload))};
	uint8_t reply[12 + sizeof(payload) + 64] = {0};
	size_t reply_size = (size_t)(pr_answer_put(reply + 12, &answer) - reply);
	reply[6] = (uint8_t)((reply_size - 8) >> 8);
	reply[7] = (uint8_t)(reply_size - 8);
	memcpy(reply + 8, frame, 4);
	setsockopt(connection, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
	if (of_ping) {
		take_next_message(connection, frame);
		assert_int_equal(send(connection, reply, reply_size, MSG_NOSIGNAL), reply_size);
		memcpy(reply + 8, frame, 4);
	}
	size_t sent = 0;
	while (sent < reply_size && send(connection, reply + sent, 1, MSG_NOSIGNAL) == 1) {
		sent++;
		if (sent == reply_size / 4) {
			sem_post(begun);
			sem_wait(go_on);
		}
	}
	while (recv(connection, frame, sizeof(frame), 0) > 0) {
	}
	close(connection);
	close(listener);
	return sent == reply_size;
}

static int bind_raw(char *url, size_t size)
{
	int listener = socket(AF_INET, SOCK_STREAM, 0);
	int yes = 1; /* the port is used again at once */
	assert_int_equal(setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes)), 0);
	struct sockaddr_in address = {
		.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t length = sizeof(address);
	assert_int_equal(bind(listener, (struct sockaddr *)&address, length), 0);
	assert_int_equal(getsockname(listener, (struct sockaddr *)&address, &length), 0);
	snprintf(url, size, "tcp://127.0.0.1:%d", ntohs(address.sin_port));
	return listener;
}

int listen_raw(char *url, size_t size)
{
	const int listener = bind_raw(url, size);
	assert_int_equal(listen(listener, 4), 0);
	return listener;
}

/* The socket stays open, or a test that runs beside this one could get the port. */
void url_of_nobody(char *url, size_t size)
{
	(void)bind_raw(url, size);
}
