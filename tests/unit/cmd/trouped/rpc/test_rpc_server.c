#include <nng/nng.h>
#include <nng/protocol/reqrep0/req.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/trouped/rpc/rpc_server.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "proto/wire.h"
#include "tests/support/test.h"
#include "tests/unit/cmd/trouped/rpc/fixture.h"

static void answers_every_call_of_a_message_in_its_order(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	nng_socket socket = dial(&fixture);
	uint32_t counts[] = {1, 2, 15, 16, 17, 128, 1000};
	for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++) {
		send_calls(socket, counts[i], TROUPE__KIND__KIND_COMMAND, rt_bytes_str("abc"));
		nng_msg *message = expect_answers(socket, counts[i], TROUPE__CODE__CODE_OK);
		struct pr_answer answer = first_of(message);
		assert_true(rt_bytes_equal(answer.payload, rt_bytes_str("abc")));
		assert_int_equal(answer.seq, 7);
		nng_msg_free(message);
	}
	nng_close(socket);
	rpc_fixture_close(&fixture);
}

static void answers_a_ping_while_the_node_hangs(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	fake_node_hold(fixture.node, true);
	nng_socket waiting = dial(&fixture), socket = dial(&fixture);
	send_calls(waiting, 3, TROUPE__KIND__KIND_COMMAND, (struct rt_bytes){0});
	fake_node_wait_seen(fixture.node, 3);
	send_calls(socket, 1, TROUPE__KIND__KIND_PING, (struct rt_bytes){0});
	nng_msg_free(expect_answers(socket, 1, TROUPE__CODE__CODE_OK));
	fake_node_hold(fixture.node, false);
	nng_msg_free(expect_answers(waiting, 3, TROUPE__CODE__CODE_OK));
	nng_close(socket);
	nng_close(waiting);
	rpc_fixture_close(&fixture);
}

static void adds_its_numbers_to_the_status_and_refuses_unknown_kinds(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	nng_socket socket = dial(&fixture);
	send_calls(socket, 1, TROUPE__KIND__KIND_STATUS, (struct rt_bytes){0});
	nng_msg *message = expect_answers(socket, 1, TROUPE__CODE__CODE_OK);
	struct pr_answer answer = first_of(message);
	const char *expected = "{\"fake\":true,\"rpc\":{\"connections\":1,";
	assert_memory_equal(answer.payload.data, expected, strlen(expected));
	nng_msg_free(message);
	send_calls(socket, 2, 99, (struct rt_bytes){0});
	nng_msg_free(expect_answers(socket, 2, TROUPE__CODE__CODE_BAD_REQUEST));
	nng_close(socket);
	rpc_fixture_close(&fixture);
}

static void answers_a_malformed_message_once_and_goes_on(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	nng_socket socket = dial(&fixture);
	for (int i = 0; i < 10; i++) {
		send_bytes(socket, "\x0a\x7f\x01", 3);
		nng_msg *message = NULL;
		assert_int_equal(nng_recvmsg(socket, &message, 0), 0);
		struct pr_answer answer = first_of(message);
		assert_int_equal(answer.call_id, 0);
		assert_int_equal(answer.code, TROUPE__CODE__CODE_BAD_REQUEST);
		assert_true(answer.error.size > 0);
		nng_msg_free(message);
	}
	send_bytes(socket, "\x0a\x03\x12\x01\xff", 5);
	nng_msg *told = NULL;
	assert_int_equal(nng_recvmsg(socket, &told, 0), 0);
	assert_true(rt_bytes_has_prefix(first_of(told).error,
		"field calls.type, byte 4: text is not UTF-8 or has a NUL; send"));
	nng_msg_free(told);
	send_bytes(socket, "", 0);
	assert_int_equal(nng_recvmsg(socket, &told, 0), 0);
	assert_int_equal(first_of(told).code, TROUPE__CODE__CODE_BAD_REQUEST);
	nng_msg_free(told);
	send_calls(socket, 5, TROUPE__KIND__KIND_QUERY, (struct rt_bytes){0});
	nng_msg_free(expect_answers(socket, 5, TROUPE__CODE__CODE_OK));
	nng_close(socket);
	rpc_fixture_close(&fixture);
}

static void refuses_a_message_of_too_many_calls(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	nng_socket socket = dial(&fixture);
	uint8_t bytes[2 * (PR_CALLS_MAX + 1)];
	for (size_t i = 0; i < sizeof(bytes); i += 2) {
		bytes[i] = 0x0a; /* an empty call */
		bytes[i + 1] = 0;
	}
	send_bytes(socket, bytes, sizeof(bytes));
	nng_msg *message = NULL;
	assert_int_equal(nng_recvmsg(socket, &message, 0), 0);
	assert_int_equal(first_of(message).code, TROUPE__CODE__CODE_TOO_LARGE);
	nng_msg_free(message);
	nng_close(socket);
	rpc_fixture_close(&fixture);
}

static void refuses_a_call_of_too_many_fields(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	nng_socket socket = dial(&fixture);
	static uint8_t bytes[4 + 2 * PR_FIELDS_MAX] = {0x0a};
	for (uint8_t *at = pr_varint_put(bytes + 1, 2 * PR_FIELDS_MAX); at < bytes + sizeof(bytes);
		at += 2) {
		*at = 0x08; /* call_id 0 */
	}
	send_bytes(socket, bytes, sizeof(bytes));
	nng_msg *message = NULL;
	assert_int_equal(nng_recvmsg(socket, &message, 0), 0);
	assert_int_equal(first_of(message).code, TROUPE__CODE__CODE_TOO_LARGE);
	nng_msg_free(message);
	nng_close(socket);
	rpc_fixture_close(&fixture);
}

static void says_busy_over_the_limits_and_takes_all_of_it_back(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open(
		(struct td_rpc_server_options){.client_calls_max = 10, .calls_max = 64});
	nng_socket socket = dial(&fixture);
	for (int round = 0; round < 20; round++) {
		send_calls(socket, 11, TROUPE__KIND__KIND_COMMAND, (struct rt_bytes){0});
		nng_msg *message = expect_answers(socket, 11, TROUPE__CODE__CODE_BUSY);
		assert_int_equal(first_of(message).retry_after_ms, 20);
		nng_msg_free(message);
		send_calls(socket, 65, TROUPE__KIND__KIND_COMMAND, (struct rt_bytes){0});
		nng_msg_free(expect_answers(socket, 65, TROUPE__CODE__CODE_BUSY));
		send_calls(socket, 10, TROUPE__KIND__KIND_COMMAND, (struct rt_bytes){0});
		nng_msg_free(expect_answers(socket, 10, TROUPE__CODE__CODE_OK));
	}
	nng_close(socket);
	rpc_fixture_close(&fixture);
}

static void says_busy_to_one_long_poll_too_many(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){.polls_max = 3});
	fake_node_hold(fixture.node, true);
	nng_socket pollers[4];
	for (int i = 0; i < 3; i++) {
		pollers[i] = dial(&fixture);
		send_calls(pollers[i], 1, TROUPE__KIND__KIND_FEED, (struct rt_bytes){0});
	}
	fake_node_wait_seen(fixture.node, 3);
	pollers[3] = dial(&fixture);
	send_calls(pollers[3], 1, TROUPE__KIND__KIND_EVENTS, (struct rt_bytes){0});
	nng_msg_free(expect_answers(pollers[3], 1, TROUPE__CODE__CODE_BUSY));
	fake_node_hold(fixture.node, false);
	for (int i = 0; i < 3; i++) {
		nng_msg_free(expect_answers(pollers[i], 1, TROUPE__CODE__CODE_OK));
	}
	send_calls(pollers[3], 1, TROUPE__KIND__KIND_EVENTS, (struct rt_bytes){0});
	nng_msg_free(expect_answers(pollers[3], 1, TROUPE__CODE__CODE_OK));
	for (int i = 0; i < 4; i++) {
		nng_close(pollers[i]);
	}
	rpc_fixture_close(&fixture);
}

/* ---- views ---- */
static void take_for_views(void *arg, struct ac_call *call)
{
	(*(uint32_t *)arg)++;
	call->heap = NULL;
	call->out = (struct pr_answer){.call_id = call->in.call_id};
	ac_call_payload(call, rt_bytes_str("{\"mine\":1}"));
	call->done(call);
}

static void say_how_views_stand(void *arg, struct pr_buffer *out)
{
	(void)arg;
	pr_buffer_str(out, "[7]");
}

static void expect_payload(nng_socket socket, const char *part)
{
	nng_msg *message = expect_answers(socket, 1, TROUPE__CODE__CODE_OK);
	struct rt_bytes cursor = rt_bytes_of(nng_msg_body(message), nng_msg_len(message));
	struct pr_answer answer;
	assert_int_equal(pr_answers_next(&cursor, &answer), 1);
	assert_non_null(memmem(answer.payload.data, answer.payload.size, part, strlen(part)));
	nng_msg_free(message);
}

static void calls_about_views_go_to_who_has_them(void **state)
{
	(void)state;
	uint32_t taken = 0;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){
		.views = {.take = take_for_views, .status = say_how_views_stand, .arg = &taken}});
	nng_socket socket = dial(&fixture);
	send_calls(socket, 1, TROUPE__KIND__KIND_VIEW, (struct rt_bytes){0});
	expect_payload(socket, "mine");
	send_calls(socket, 20, TROUPE__KIND__KIND_PROJECTION, (struct rt_bytes){0});
	nng_msg_free(expect_answers(socket, 20, TROUPE__CODE__CODE_OK));
	assert_int_equal(taken, 21);
	send_calls(socket, 1, TROUPE__KIND__KIND_STATUS, (struct rt_bytes){0});
	expect_payload(socket, ",\"projections\":[7]}");
	assert_int_equal(taken, 21);
	nng_close(socket);
	rpc_fixture_close(&fixture);
}

static void without_views_they_are_to_go_elsewhere(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	nng_socket socket = dial(&fixture);
	send_calls(socket, 2, TROUPE__KIND__KIND_VIEW, (struct rt_bytes){0});
	nng_msg_free(expect_answers(socket, 2, TROUPE__CODE__CODE_UNAVAILABLE));
	nng_close(socket);
	rpc_fixture_close(&fixture);
}

static void without_a_node_all_but_a_ping_goes_to_views(void **state)
{
	(void)state;
	uint32_t taken = 0;
	struct rt_errinfo info = {0};
	const char *any_port[] = {"tcp://127.0.0.1:0"};
	const struct td_rpc_server_options options = {.urls = any_port,
		.url_count = 1,
		.views = {.take = take_for_views, .status = say_how_views_stand, .arg = &taken}};
	struct fixture fixture = {0};
	assert_err(td_rpc_server_open(&options, &fixture.listener, &info), RT_OK);
	nng_socket socket = dial(&fixture);
	send_calls(socket, 3, TROUPE__KIND__KIND_COMMAND, (struct rt_bytes){0});
	nng_msg_free(expect_answers(socket, 3, TROUPE__CODE__CODE_OK));
	send_calls(socket, 1, TROUPE__KIND__KIND_PING, (struct rt_bytes){0});
	nng_msg_free(expect_answers(socket, 1, TROUPE__CODE__CODE_OK));
	assert_int_equal(taken, 3);
	send_calls(socket, 1, TROUPE__KIND__KIND_STATUS, (struct rt_bytes){0});
	expect_payload(socket, "{\"mine\":1,\"rpc\":{");
	nng_close(socket);
	td_rpc_server_close(fixture.listener);
}

static void survives_clients_that_leave_before_the_answer(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	for (uint32_t round = 1; round <= 12; round++) {
		fake_node_hold(fixture.node, true);
		nng_socket socket = dial(&fixture);
		send_calls(socket, 5, TROUPE__KIND__KIND_COMMAND, (struct rt_bytes){0});
		fake_node_wait_seen(fixture.node, 5 * round);
		nng_close(socket);
		fake_node_hold(fixture.node, false);
	}
	nng_socket socket = dial(&fixture);
	send_calls(socket, 5, TROUPE__KIND__KIND_COMMAND, (struct rt_bytes){0});
	nng_msg_free(expect_answers(socket, 5, TROUPE__CODE__CODE_OK));
	nng_close(socket);
	rpc_fixture_close(&fixture);
}

static void tells_a_connection_too_many_the_limit(void **state)
{
	(void)state;
	struct fixture fixture =
		rpc_fixture_open((struct td_rpc_server_options){.connections_max = 2});
	nng_socket first = dial(&fixture), second = dial(&fixture);
	send_calls(first, 1, TROUPE__KIND__KIND_PING, (struct rt_bytes){0});
	nng_msg_free(expect_answers(first, 1, TROUPE__CODE__CODE_OK));
	send_calls(second, 1, TROUPE__KIND__KIND_PING, (struct rt_bytes){0});
	nng_msg_free(expect_answers(second, 1, TROUPE__CODE__CODE_OK));
	nng_socket third = dial(&fixture);
	send_calls(third, 3, TROUPE__KIND__KIND_COMMAND, (struct rt_bytes){0});
	nng_msg *message = expect_answers(third, 3, TROUPE__CODE__CODE_BUSY);
	assert_true(rt_bytes_equal(first_of(message).error,
		rt_bytes_str("this node takes at most 2 connections (--connections)")));
	nng_msg_free(message);
	nng_close(third);
	nng_close(second);
	nng_close(first);
	rpc_fixture_close(&fixture);
}

static void answers_what_is_under_way_and_nothing_new_after_stop(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	fake_node_hold(fixture.node, true);
	nng_socket waiting = dial(&fixture), late = dial(&fixture);
	send_calls(late, 1, TROUPE__KIND__KIND_PING, (struct rt_bytes){0});
	nng_msg_free(expect_answers(late, 1, TROUPE__CODE__CODE_OK));
	send_calls(waiting, 4, TROUPE__KIND__KIND_COMMAND, (struct rt_bytes){0});
	fake_node_wait_seen(fixture.node, 4);
	/* nng's REQ forgets an answer that is not being waited for when the connection closes. */
	nng_aio *waiter = NULL;
	assert_int_equal(nng_aio_alloc(&waiter, NULL, NULL), 0);
	nng_recv_aio(waiting, waiter);
	rpc_fixture_stop(&fixture);
	send_calls(late, 2, TROUPE__KIND__KIND_COMMAND, (struct rt_bytes){0});
	nng_msg *refused = expect_answers(late, 2, TROUPE__CODE__CODE_UNAVAILABLE);
	assert_int_equal(first_of(refused).retry_after_ms, 20);
	nng_msg_free(refused);
	fake_node_free(fixture.node);
	td_rpc_server_close(fixture.listener);
	nng_aio_wait(waiter);
	assert_int_equal(nng_aio_result(waiter), 0);
	nng_msg *message = nng_aio_get_msg(waiter);
	check_answers(message, 4, TROUPE__CODE__CODE_OK);
	nng_msg_free(message);
	nng_aio_free(waiter);
	nng_close(late);
	nng_close(waiting);
}

/* ---- closing under load ---- */

struct hammer {
	pthread_t thread;
	char url[64];
	uint32_t answered;
};

/* Until it is refused or cut off. Only the main thread asserts. */
static void *hammer_on(void *arg)
{
	struct hammer *hammer = arg;
	nng_socket socket;
	nng_req0_open(&socket);
	/* One that was cut off between two messages has nobody to send to. */
	nng_socket_set_ms(socket, NNG_OPT_SENDTIMEO, PATIENCE_MS);
	nng_socket_set_ms(socket, NNG_OPT_RECVTIMEO, PATIENCE_MS);
	nng_socket_set_ms(socket, NNG_OPT_REQ_RESENDTIME, NNG_DURATION_INFINITE);
	nng_dial(socket, hammer->url, NULL, 0);
	uint8_t bytes[400];
	for (bool go_on = true; go_on;) {
		uint8_t *at = bytes;
		nng_msg *message = NULL;
		for (uint64_t i = 0; i < 20; i++) {
			struct pr_call call = {.call_id = i};
			at = pr_call_put(at, &call);
		}
		struct pr_answer answer = {.code = TROUPE__CODE__CODE_INTERNAL};
		go_on = nng_send(socket, bytes, (size_t)(at - bytes), 0) == 0 &&
			nng_recvmsg(socket, &message, 0) == 0;
		if (go_on) {
			struct rt_bytes cursor =
				rt_bytes_of(nng_msg_body(message), nng_msg_len(message));
			(void)pr_answers_next(&cursor, &answer);
			go_on = answer.code == TROUPE__CODE__CODE_OK;
		}
		nng_msg_free(message);
		hammer->answered += go_on ? 1 : 0;
	}
	nng_close(socket);
	return NULL;
}

static void closes_under_load(void **state)
{
	(void)state;
	enum {
		HAMMERS = 6,
		ROUNDS = 5
	};
	for (uint32_t round = 0; round < ROUNDS; round++) {
		struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
		struct hammer hammers[HAMMERS] = {0};
		for (int i = 0; i < HAMMERS; i++) {
			strcpy(hammers[i].url, td_rpc_server_url(fixture.listener, 0));
			pthread_create(&hammers[i].thread, NULL, hammer_on, &hammers[i]);
		}
		fake_node_wait_seen(fixture.node, 20 * HAMMERS * 20);
		rpc_fixture_close(&fixture);
		uint32_t answered = 0;
		for (int i = 0; i < HAMMERS; i++) {
			pthread_join(hammers[i].thread, NULL);
			answered += hammers[i].answered;
		}
		assert_true(answered > 0);
	}
}

static void tells_loopback_from_the_rest(void **state)
{
	(void)state;
	static const char *const near[] = {"tcp://127.0.0.1:7470", "tcp://localhost:1",
		"tcp://[::1]:5", "ipc:///tmp/x", "ws://127.0.0.1:80/x", "tcp://127.9.9.9:1"};
	static const char *const far[] = {"tcp://0.0.0.0:7470", "tcp://*:7470", "tcp://:7470",
		"tcp://192.168.1.1:7470", "tcp://127.evil.example:1", "ws://*:80/", "tcp://[::]:5"};
	static const char *const bad[] = {
		"", "7470", "127.0.0.1:7470", "http://127.0.0.1/", "wss://127.0.0.1:1"};
	struct rt_errinfo info = {0};
	bool loopback = false;
	for (size_t i = 0; i < sizeof(near) / sizeof(near[0]); i++) {
		assert_err(td_url_check(near[i], &loopback, &info), RT_OK);
		assert_true(loopback);
	}
	for (size_t i = 0; i < sizeof(far) / sizeof(far[0]); i++) {
		assert_err(td_url_check(far[i], &loopback, &info), RT_OK);
		assert_false(loopback);
	}
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		assert_err(td_url_check(bad[i], &loopback, &info), RT_E_INVAL);
	}
}

static void says_which_address_is_in_use(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	const char *url = td_rpc_server_url(fixture.listener, 0);
	struct td_rpc_server_options options = {.urls = &url, .url_count = 1, .node = fixture.node};
	struct td_rpc_server *second = NULL;
	struct rt_errinfo info = {0};
	assert_err(td_rpc_server_open(&options, &second, &info), RT_E_IO);
	assert_non_null(strstr(info.text, url));
	assert_null(second);
	rpc_fixture_close(&fixture);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(answers_every_call_of_a_message_in_its_order),
		cmocka_unit_test(answers_a_ping_while_the_node_hangs),
		cmocka_unit_test(adds_its_numbers_to_the_status_and_refuses_unknown_kinds),
		cmocka_unit_test(answers_a_malformed_message_once_and_goes_on),
		cmocka_unit_test(refuses_a_message_of_too_many_calls),
		cmocka_unit_test(refuses_a_call_of_too_many_fields),
		cmocka_unit_test(says_busy_over_the_limits_and_takes_all_of_it_back),
		cmocka_unit_test(says_busy_to_one_long_poll_too_many),
		cmocka_unit_test(calls_about_views_go_to_who_has_them),
		cmocka_unit_test(without_views_they_are_to_go_elsewhere),
		cmocka_unit_test(without_a_node_all_but_a_ping_goes_to_views),
		cmocka_unit_test(survives_clients_that_leave_before_the_answer),
		cmocka_unit_test(tells_a_connection_too_many_the_limit),
		cmocka_unit_test(answers_what_is_under_way_and_nothing_new_after_stop),
		cmocka_unit_test(closes_under_load),
		cmocka_unit_test(tells_loopback_from_the_rest),
		cmocka_unit_test(says_which_address_is_in_use),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
