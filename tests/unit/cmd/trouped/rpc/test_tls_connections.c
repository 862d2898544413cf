/* test_tls_connections.c - the RPC server with TLS, called by nng (which uses mbedTLS) and by
 * hand. */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <nng/nng.h>
#include <nng/protocol/reqrep0/req.h>
#include <nng/supplemental/tls/tls.h>
#include <poll.h>
#include <unistd.h>

#include "cmd/trouped/rpc/frames.h"
#include "proto/troupe.pb-c.h"
#include "tests/support/certificates.h"
#include "tests/support/test.h"
#include "tests/unit/cmd/trouped/rpc/fixture.h"

#define OK       TROUPE__CODE__CODE_OK
#define COMMAND  TROUPE__KIND__KIND_COMMAND
#define GREETING "\0SP\0\0\x30\0\0"
#define HEAD     12u /* length and request id */

static struct papers authority, own;
static struct rt_tls *server, *client;
static uint8_t bytes[1 << 20];

static struct fixture house_at(const char *url, struct td_rpc_server_options options)
{
	static const char *urls[1];
	urls[0] = url;
	options.urls = urls;
	options.tls = options.tls != NULL ? options.tls : server;
	return rpc_fixture_open(options);
}

static const char *port_of(const struct fixture *fixture)
{
	return strrchr(td_rpc_server_url(fixture->listener, 0), ':') + 1;
}

static nng_socket dial_as(const struct fixture *fixture, const char *scheme)
{
	char url[64];
	nng_socket socket;
	nng_dialer dialer;
	snprintf(url, sizeof(url), "%s://localhost:%s", scheme, port_of(fixture));
	if (strncmp(scheme, "tls", 3) != 0) {
		return dial_url(url);
	}
	nng_tls_config *config = NULL;
	assert_int_equal(nng_req0_open(&socket), 0);
	nng_socket_set_ms(socket, NNG_OPT_RECVTIMEO, PATIENCE_MS);
	nng_socket_set_size(socket, NNG_OPT_RECVMAXSZ, 0);
	assert_int_equal(nng_dialer_create(&dialer, socket, url), 0);
	assert_int_equal(nng_tls_config_alloc(&config, NNG_TLS_MODE_CLIENT), 0);
	assert_int_equal(nng_tls_config_ca_chain(config, authority.pem, NULL), 0);
	assert_int_equal(nng_tls_config_server_name(config, "localhost"), 0);
	assert_int_equal(nng_tls_config_auth_mode(config, NNG_TLS_AUTH_MODE_REQUIRED), 0);
	assert_int_equal(nng_dialer_set_ptr(dialer, NNG_OPT_TLS_CONFIG, config), 0);
	nng_tls_config_free(config);
	assert_int_equal(nng_dialer_start(dialer, 0), 0);
	return socket;
}

struct hand {
	int fd;
	struct rt_tls_stream *stream;
};

static struct hand reach(const struct fixture *fixture)
{
	const struct sockaddr_in to = {.sin_family = AF_INET,
		.sin_port = htons((uint16_t)strtol(port_of(fixture), NULL, 10)),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	const int fd = socket(AF_INET, SOCK_STREAM, 0);
	assert_int_equal(connect(fd, (const struct sockaddr *)&to, sizeof(to)), 0);
	return (struct hand){fd, rt_tls_connect(client, fd, "127.0.0.1")};
}

static void await(struct hand hand)
{
	struct pollfd one = {hand.fd, rt_tls_wants_write(hand.stream) ? POLLOUT : POLLIN, 0};
	assert_int_equal(poll(&one, 1, PATIENCE_MS), 1);
}

static void put(struct hand hand, const void *data, size_t size)
{
	for (size_t sent = 0; sent < size;) {
		ssize_t more = rt_tls_write(
			hand.stream, rt_bytes_of((const uint8_t *)data + sent, size - sent));
		assert_true(more >= 0);
		sent += (size_t)more;
		if (sent < size) {
			await(hand);
		}
	}
}

/* False: it has ended. */
static bool get(struct hand hand, void *into, size_t size)
{
	for (size_t got = 0; got < size;) {
		ssize_t more = rt_tls_read(hand.stream, (uint8_t *)into + got, size - got);
		if (more < 0) {
			return false;
		}
		if (more == 0) {
			await(hand);
		}
		got += (size_t)more;
	}
	return true;
}

static void leave(struct hand hand, enum rt_tls_end end)
{
	assert_false(get(hand, bytes, sizeof(bytes)));
	assert_int_equal(rt_tls_end(hand.stream), end);
	rt_tls_close(hand.stream);
	close(hand.fd);
}

static uint8_t *request(uint8_t *at, size_t size)
{
	static const uint8_t zeroes[sizeof(bytes)];
	const struct pr_call call = {
		.call_id = 1, .kind = COMMAND, .payload = rt_bytes_of(zeroes, size)};
	const uint32_t head[3] = {0, htonl((uint32_t)pr_call_size(&call) + 4), htonl(0x80000001)};
	return pr_call_put(mempcpy(at, head, HEAD), &call);
}

/* Returns the size of the next response's payload. */
static size_t read_echo(struct hand hand)
{
	uint32_t head[3];
	struct pr_answer answer;
	assert_true(get(hand, head, HEAD));
	struct rt_bytes body = rt_bytes_of(bytes, ntohl(head[1]) - 4);
	assert_true(get(hand, bytes, body.size));
	assert_int_equal(pr_answers_next(&body, &answer), 1);
	assert_int_equal(answer.code, OK);
	return answer.payload.size;
}

static void nng_calls_with_small_and_large_messages(void **state)
{
	(void)state;
	struct fixture fixture =
		house_at("tls+tcp4://127.0.0.1:0", (struct td_rpc_server_options){0});
	nng_socket socket = dial_as(&fixture, "tls+tcp4");
	for (size_t size = 1; size <= 250000; size *= 12) {
		memset(bytes, (int)size, size);
		send_calls(socket, 4, COMMAND, rt_bytes_of(bytes, size));
		nng_msg *message = expect_answers(socket, 4, OK);
		assert_true(rt_bytes_equal(first_of(message).payload, rt_bytes_of(bytes, size)));
		nng_msg_free(message);
	}
	nng_close(socket);
	rpc_fixture_close(&fixture);
}

static void plain_clients_are_served_where_that_is_allowed(void **state)
{
	(void)state;
	for (int i = 0; i < 3; i++) {
		struct fixture fixture =
			house_at(i == 2 ? "tcp://127.0.0.1:0" : "tls+tcp://127.0.0.1:0",
				(struct td_rpc_server_options){.lenient = i == 1});
		nng_socket plain = dial_as(&fixture, "tcp4"), safe = dial_as(&fixture, "tls+tcp4");
		send_calls(plain, 2, COMMAND, rt_bytes_str("x"));
		nng_msg_free(
			expect_answers(plain, 2, i == 0 ? TROUPE__CODE__CODE_UNAUTHENTICATED : OK));
		send_calls(safe, 2, COMMAND, rt_bytes_str("x"));
		nng_msg_free(expect_answers(safe, 2, OK));
		nng_close(plain);
		nng_close(safe);
		rpc_fixture_close(&fixture);
	}
}

/* The first message is served in the accept loop, and the end of the last has already left the
 * socket when the connection reaches a shard thread. */
static void input_that_tls_has_taken_moves_along(void **state)
{
	(void)state;
	struct fixture fixture =
		house_at("tls+tcp://127.0.0.1:0", (struct td_rpc_server_options){0});
	struct hand hand = reach(&fixture);
	put(hand, GREETING, 8);
	assert_true(get(hand, bytes, TD_GREETING_BYTES));
	setsockopt(hand.fd, IPPROTO_TCP, TCP_CORK, &(int){1}, sizeof(int));
	put(hand, bytes, (size_t)(request(request(bytes, 10), 65536) - bytes));
	setsockopt(hand.fd, IPPROTO_TCP, TCP_CORK, &(int){0}, sizeof(int));
	const size_t first = read_echo(hand); /* Responses may come in any order. */
	assert_true(first == 10 || first == 65536);
	assert_int_equal(read_echo(hand), 10 + 65536 - first);
	for (size_t size = 65400; size < 66600; size += 100) {
		put(hand, bytes, (size_t)(request(bytes, size) - bytes));
		assert_int_equal(read_echo(hand), size);
	}
	rpc_fixture_close(&fixture);
	leave(hand, RT_TLS_CLOSED);
}

static void a_client_that_reads_late_gets_everything(void **state)
{
	(void)state;
	struct fixture fixture =
		house_at("tls+tcp://127.0.0.1:0", (struct td_rpc_server_options){0});
	struct hand hand = reach(&fixture);
	put(hand, GREETING, 8);
	fake_node_hold(fixture.node, true);
	for (int i = 0; i < 40; i++) {
		put(hand, bytes, (size_t)(request(bytes, 200000) - bytes));
	}
	fake_node_wait_seen(fixture.node, 40);
	fake_node_hold(fixture.node, false);
	assert_soon(rpc_fixture_stats(&fixture).messages_in_flight == 0);
	assert_true(get(hand, bytes, TD_GREETING_BYTES));
	for (int i = 0; i < 40; i++) {
		assert_int_equal(read_echo(hand), 200000);
	}
	rpc_fixture_close(&fixture);
	leave(hand, RT_TLS_CLOSED);
}

static void ends_a_handshake_and_a_record_that_stall(void **state)
{
	(void)state;
	struct fixture fixture = house_at(
		"tls+tcp://127.0.0.1:0", (struct td_rpc_server_options){.stall_timeout_ms = 500});
	struct hand inside = reach(&fixture), silent = reach(&fixture), shaking = reach(&fixture);
	put(inside, GREETING, 8);
	assert_true(get(inside, bytes, TD_GREETING_BYTES));
	assert_int_equal(write(inside.fd, "\x17\3\3\1\0", 5), 5);
	assert_int_equal(write(shaking.fd, "\x16\3\1\1\0\1", 6), 6);
	assert_soon(rpc_fixture_stats(&fixture).connections == 0);
	leave(inside, RT_TLS_CLOSED);
	leave(silent, RT_TLS_NOT_TLS);
	leave(shaking, RT_TLS_NOT_TLS);
	rpc_fixture_close(&fixture);
}

static void closes_tls_until_it_has_a_certificate(void **state)
{
	(void)state;
	struct rt_tls *later = rt_tls_new();
	struct fixture fixture =
		house_at("tls+tcp://127.0.0.1:0", (struct td_rpc_server_options){.tls = later});
	leave(reach(&fixture), RT_TLS_NOT_TLS);
	const struct rt_tls_settings settings = {
		.chain = rt_bytes_str(own.pem), .key = rt_bytes_str(own.key_pem)};
	assert_err(rt_tls_set(later, &settings, NULL), RT_OK);
	nng_close(dial_as(&fixture, "tls+tcp4"));
	rpc_fixture_close(&fixture);
	rt_tls_free(later);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(nng_calls_with_small_and_large_messages),
		cmocka_unit_test(plain_clients_are_served_where_that_is_allowed),
		cmocka_unit_test(input_that_tls_has_taken_moves_along),
		cmocka_unit_test(a_client_that_reads_late_gets_everything),
		cmocka_unit_test(ends_a_handshake_and_a_record_that_stall),
		cmocka_unit_test(closes_tls_until_it_has_a_certificate),
	};
	authority = papers_make((struct wanted){.name = "ours", .authority = true});
	own = papers_make((struct wanted){.name = "n1", .issuer = &authority});
	server = papers_tls(&own, &authority, NULL);
	client = papers_tls(NULL, &authority, NULL);
	const int failed = cmocka_run_group_tests(tests, NULL, NULL);
	rt_tls_free(server);
	rt_tls_free(client);
	papers_done(&own);
	papers_done(&authority);
	return failed;
}
