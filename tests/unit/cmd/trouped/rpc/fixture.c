#include "tests/unit/cmd/trouped/rpc/fixture.h"

#include <nng/protocol/reqrep0/req.h>
#include <stdlib.h>
#include <string.h>

#include "proto/troupe.pb-c.h"
#include "tests/support/test.h"

struct fixture rpc_fixture_open(struct td_rpc_server_options options)
{
	struct fixture fixture = {.node = fake_node_new()};
	static const char *const any_port[] = {"tcp://127.0.0.1:0"};
	options.urls = options.urls != NULL ? options.urls : any_port;
	options.url_count = 1;
	options.node = fixture.node;
	struct rt_errinfo info = {0};
	assert_err(td_rpc_server_open(&options, &fixture.listener, &info), RT_OK);
	const struct rt_system_options two = {.threads = 2};
	assert_err(rt_system_new(&two, &fixture.workers, &info), RT_OK);
	assert_err(rt_system_start(fixture.workers, &info), RT_OK);
	td_rpc_server_use_threads(fixture.listener, fixture.workers);
	return fixture;
}

void rpc_fixture_stop(struct fixture *fixture)
{
	td_rpc_server_stop(fixture->listener);
	fake_node_wait_idle(fixture->node); /* Its responses are posted to the threads. */
	rt_system_stop(fixture->workers);
	rt_system_free(fixture->workers);
}

void rpc_fixture_close(struct fixture *fixture)
{
	rpc_fixture_stop(fixture);
	fake_node_free(fixture->node);
	td_rpc_server_close(fixture->listener);
}

nng_socket dial_url(const char *url)
{
	nng_socket socket;
	assert_int_equal(nng_req0_open(&socket), 0);
	nng_socket_set_ms(socket, NNG_OPT_SENDTIMEO, PATIENCE_MS);
	nng_socket_set_ms(socket, NNG_OPT_RECVTIMEO, PATIENCE_MS);
	nng_socket_set_ms(socket, NNG_OPT_REQ_RESENDTIME, NNG_DURATION_INFINITE);
	nng_socket_set_size(socket, NNG_OPT_RECVMAXSZ, 0);
	assert_int_equal(nng_dial(socket, url, NULL, 0), 0);
	return socket;
}

nng_socket dial(const struct fixture *fixture)
{
	return dial_url(td_rpc_server_url(fixture->listener, 0));
}

struct td_rpc_server_stats rpc_fixture_stats(const struct fixture *fixture)
{
	struct td_rpc_server_stats stats;
	td_rpc_server_stats(fixture->listener, &stats);
	return stats;
}

void send_bytes(nng_socket socket, const void *data, size_t size)
{
	nng_msg *message = NULL;
	assert_int_equal(nng_msg_alloc(&message, size), 0);
	if (size > 0) {
		memcpy(nng_msg_body(message), data, size);
	}
	assert_int_equal(nng_sendmsg(socket, message, 0), 0);
}

void send_calls(nng_socket socket, uint32_t count, uint32_t kind, struct rt_bytes payload)
{
	size_t size = 0;
	struct pr_call call = {.type = rt_bytes_str("account"),
		.id = rt_bytes_str("x"),
		.name = rt_bytes_str(kind == TROUPE__KIND__KIND_PROJECTION ? "list" : "Deposit"),
		.kind = kind,
		.payload = payload};
	for (uint32_t i = 0; i < count; i++) {
		call.call_id = 100 + i;
		size += pr_call_size(&call);
	}
	uint8_t *bytes = malloc(size + 1);
	assert_non_null(bytes);
	uint8_t *at = bytes;
	for (uint32_t i = 0; i < count; i++) {
		call.call_id = 100 + i;
		at = pr_call_put(at, &call);
	}
	assert_true(at == bytes + size);
	send_bytes(socket, bytes, size);
	free(bytes);
}

void check_answers(nng_msg *message, uint32_t count, uint32_t code)
{
	struct rt_bytes cursor = rt_bytes_of(nng_msg_body(message), nng_msg_len(message));
	struct pr_answer answer;
	for (uint32_t i = 0; i < count; i++) {
		assert_int_equal(pr_answers_next(&cursor, &answer), 1);
		assert_int_equal(answer.call_id, 100 + i);
		assert_int_equal(answer.code, code);
	}
	assert_int_equal(pr_answers_next(&cursor, &answer), 0);
}

nng_msg *expect_answers(nng_socket socket, uint32_t count, uint32_t code)
{
	nng_msg *message = NULL;
	assert_int_equal(nng_recvmsg(socket, &message, 0), 0);
	check_answers(message, count, code);
	return message;
}

struct pr_answer first_of(nng_msg *message)
{
	struct rt_bytes cursor = rt_bytes_of(nng_msg_body(message), nng_msg_len(message));
	struct pr_answer answer;
	assert_int_equal(pr_answers_next(&cursor, &answer), 1);
	return answer;
}
