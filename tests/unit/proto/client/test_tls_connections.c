/* The client with a token, and over TLS. */
#include <stdio.h>

#include "proto/client/credentials.h"
#include "proto/wire.h"
#include "runtime/base/assert.h"
#include "tests/unit/proto/client/front.h"

#define TOKEN   "troupe_0123456789abcdef0123456789abcdef0123456789abcdef"
#define HOUR_MS 3600000u /* a deadline that no test waits for */

static struct papers authority, own;

static struct troupe_client *open_with(const char *url, const char *ca)
{
	char error[256] = "";
	const struct troupe_client_options options = {.url = url, .timeout_ms = HOUR_MS};
	const struct troupe_credentials credentials = {" Bearer " TOKEN "\r\n", ca};
	struct troupe_client *client =
		troupe_client_open_with(&options, &credentials, error, sizeof(error));
	assert_string_equal(error, "");
	return client;
}

static void expect(
	struct troupe_client *client, struct troupe_call call, int code, const char *words)
{
	struct troupe_answer answer;
	assert_string_equal(troupe_code_name(troupe_client_call(client, &call, &answer)),
		troupe_code_name(code));
	if (strstr(answer.error, words) == NULL) {
		fail_msg("\"%s\" is not in \"%s\"", words, answer.error);
	}
	troupe_answer_free(&answer);
}

static void calls_come_back_by_pem_and_by_fingerprint(void **state)
{
	enum {
		N = 3000
	};
	static struct one ones[N];
	const char *const cas[] = {authority.pem, authority.fingerprint};
	(void)state;
	for (size_t i = 0; i < 2; i++) {
		struct server *server = server_start(ECHO, 0, NULL);
		struct front front;
		struct tally tally;
		front_start(&front, server, &own, &authority);
		struct troupe_client *client = open_with(front.url, cas[i]);
		tally_init(&tally);
		submit_many(client, ones, &tally, N);
		tally_wait(&tally, N);
		assert_int_equal(tally.codes[TROUPE_OK], N);
		assert_int_equal(tally.wrong, 0);
		assert_true(server_messages(server) < N / 4);
		assert_string_equal(server->token, TOKEN);
		troupe_client_close(client);
		assert_int_equal(front.connections, 1);
		front_stop(&front);
		server_stop(server);
	}
}

static void count_whole(void *arg, const struct troupe_answer *answer)
{
	struct troupe_answer judged = *answer;
	const uint8_t *bytes = answer->payload;
	judged.code = answer->payload_size == PR_PAYLOAD_MAX ? TROUPE_REFUSED : TROUPE_INTERNAL;
	for (size_t i = 0; i < answer->payload_size; i++) {
		judged.code = bytes[i] == (uint8_t)(i % 251) ? judged.code : TROUPE_INTERNAL;
	}
	count_answer(arg, &judged);
}

static void messages_larger_than_the_sockets_take_arrive_whole(void **state)
{
	enum {
		N = 96
	};
	static uint8_t payload[PR_PAYLOAD_MAX];
	struct one ones[N];
	struct tally tally;
	struct front front;
	struct server *server = server_start(HOLD, 0, NULL);
	(void)state;
	front_start(&front, server, &own, &authority);
	const struct troupe_client_options options = {
		.url = front.url, .in_flight = 64, .timeout_ms = HOUR_MS};
	struct troupe_client *client = troupe_client_open_with(
		&options, &(struct troupe_credentials){"", authority.pem}, NULL, 0);
	for (size_t i = 0; i < sizeof(payload); i++) {
		payload[i] = (uint8_t)(i % 251);
	}
	tally_init(&tally);
	for (size_t i = 0; i < N; i++) {
		const struct troupe_call call = command(payload, sizeof(payload));
		ones[i] = (struct one){.tally = &tally};
		assert_int_equal(troupe_client_submit(client, &call, count_whole, &ones[i]), 0);
	}
	server_wait_messages(server, CONTEXTS);
	server_release(server);
	tally_wait(&tally, N);
	assert_int_equal(tally.codes[TROUPE_REFUSED], N);
	assert_string_equal(server->token, "");
	troupe_client_close(client);
	front_stop(&front);
	server_stop(server);
}

static void who_is_not_verified_gets_no_byte_and_the_caller_is_told_why(void **state)
{
	struct papers other = papers_make((struct wanted){.name = "other", .authority = true});
	struct papers papers[] = {papers_make((struct wanted){.name = "n", .issuer = &other}),
		papers_make((struct wanted){
			.name = "n", .issuer = &authority, .hosts = "DNS:localhost"})};
	const char *const words[] = {"the CA", "127.0.0.1"};
	struct server *server = server_start(ECHO, 0, NULL);
	(void)state;
	for (size_t i = 0; i < 4; i++) {
		struct front front;
		front_start(&front, server, &papers[i / 2], i / 2 == 0 ? &other : &authority);
		struct troupe_client *client =
			open_with(front.url, i % 2 ? authority.pem : authority.fingerprint);
		struct troupe_answer answer;
		const struct troupe_call call = command("x", 1);
		assert_int_equal(troupe_client_call(client, &call, &answer), TROUPE_E_CONNECT);
		assert_non_null(
			strstr(RT_MUST(strstr(answer.error, PR_NOT_TRUSTED)), words[i / 2]));
		troupe_answer_free(&answer);
		troupe_client_close(client);
		front_stop(&front);
		assert_int_equal(front.bytes, 0);
	}
	char url[80];
	snprintf(url, sizeof(url), "tls+%s", server->url);
	struct troupe_client *client = open_with(url, authority.pem);
	expect(client, command("x", 1), TROUPE_E_CONNECT, "does not use TLS");
	troupe_client_close(client);
	assert_int_equal(server_messages(server), 0);
	server_stop(server);
	for (size_t i = 0; i < 2; i++) {
		papers_done(&papers[i]);
	}
	papers_done(&other);
}

static void a_node_that_is_away_is_waited_for_and_named_at_the_deadline(void **state)
{
	char url[80] = "tls+";
	(void)state;
	url_of_nobody(url + 4, sizeof(url) - 4);
	struct troupe_client *client = open_with(url, authority.pem);
	struct troupe_call call = command("x", 1);
	struct troupe_answer answer;
	bool named = false;
	for (call.timeout_ms = 50; !named && call.timeout_ms < 30000; call.timeout_ms *= 4) {
		assert_int_equal(troupe_client_call(client, &call, &answer), TROUPE_E_CONNECT);
		assert_null(strstr(answer.error, PR_NOT_TRUSTED));
		named = strstr(answer.error, "refused") != NULL;
		troupe_answer_free(&answer);
	}
	assert_true(named);
	troupe_client_close(client);
}

static void one_node_that_is_not_trusted_does_not_stop_the_others(void **state)
{
	struct papers stranger = papers_make((struct wanted){.name = "stranger"});
	struct server *server = server_start(ECHO, 0, NULL);
	struct front good, bad;
	char urls[200];
	(void)state;
	front_start(&good, server, &own, &authority);
	front_start(&bad, server, &stranger, NULL);
	snprintf(urls, sizeof(urls), "%s,%s", bad.url, good.url);
	for (int i = 0; i < 64 && bad.connections < 3; i++) {
		struct troupe_client *client = open_with(urls, authority.pem);
		expect(client, command("x", 1), TROUPE_OK, "");
		troupe_client_close(client);
	}
	assert_true(bad.connections > 0);
	front_stop(&good);
	front_stop(&bad);
	assert_int_equal(bad.bytes, 0);
	server_stop(server);
	papers_done(&stranger);
}

static void a_silent_node_is_left_with_the_same_command_id(void **state)
{
	struct server *servers[] = {server_start(HOLD, 0, NULL), server_start(HOLD, 0, NULL)};
	struct front fronts[2];
	struct tally tally;
	struct one one = {.tally = &tally};
	char urls[200];
	(void)state;
	front_start(&fronts[0], servers[0], &own, &authority);
	front_start(&fronts[1], servers[1], &own, &authority);
	snprintf(urls, sizeof(urls), "%s,%s", fronts[0].url, fronts[1].url);
	struct troupe_client *client = open_with(urls, authority.fingerprint);
	tally_init(&tally);
	assert_int_equal(submit(client, &one), 0);
	struct server *first = server_wait_either(servers[0], servers[1]);
	struct server *second = servers[first == servers[0]];
	server_release(second);
	tally_wait(&tally, 1);
	assert_int_equal(tally.codes[TROUPE_OK], 1);
	assert_true(second->settled);
	assert_memory_equal(first->ids[0], second->ids[0], 16);
	troupe_client_close(client);
	for (int i = 0; i < 2; i++) {
		server_release(servers[i]);
		front_stop(&fronts[i]);
		server_stop(servers[i]);
	}
}

static void reads_that_time_out_give_their_flights_back_and_close_ends_the_rest(void **state)
{
	struct server *server = server_start(SILENT, 0, NULL);
	struct front front;
	struct tally tally;
	struct one ones[9];
	(void)state;
	front_start(&front, server, &own, &authority);
	struct troupe_client *client = open_with(front.url, authority.pem);
	tally_init(&tally);
	for (unsigned i = 0; i < 9; i++) { /* one more than there are flights for them */
		const struct troupe_call call = {.kind = TROUPE_FEED, .timeout_ms = i < 8 ? 50 : 0};
		ones[i] = (struct one){.tally = &tally};
		assert_int_equal(troupe_client_submit(client, &call, count_answer, &ones[i]), 0);
	}
	tally_wait(&tally, 8);
	server_wait_messages(server, tally.codes[TROUPE_TIMEOUT] + 1);
	troupe_client_close(client);
	assert_int_equal(tally.codes[TROUPE_E_CLOSED], 1);
	front_stop(&front);
	server_stop(server);
}

static void a_refusal_after_a_lost_answer_does_not_say_that_nothing_was_written(void **state)
{
	(void)state;
	for (int code = TROUPE_UNAUTHENTICATED; code <= TROUPE_FORBIDDEN; code++) {
		struct server *server = server_start(CODE, (uint32_t)code, NULL);
		struct front front;
		front_start(&front, server, &own, &authority);
		struct troupe_client *client = open_with(front.url, authority.pem);
		expect(client, command("x", 1), code, "the server says no");
		front.cut = true;
		expect(client, command("x", 1), TROUPE_UNKNOWN, troupe_code_name(code));
		front.cut = true;
		expect(client, (struct troupe_call){.kind = TROUPE_QUERY}, code,
			"the server says no");
		troupe_client_close(client);
		front_stop(&front);
		server_stop(server);
	}
}

static void the_token_of_the_environment_goes_over_nng_too(void **state)
{
	struct server *server = server_start(ECHO, 0, NULL);
	(void)state;
	setenv("TROUPE_TOKEN", TOKEN, 1);
	struct troupe_client *client = client_open(server->url);
	unsetenv("TROUPE_TOKEN");
	expect(client, command("x", 1), TROUPE_OK, "");
	assert_int_equal(server_messages(server), 1);
	assert_string_equal(server->token, TOKEN);
	troupe_client_close(client);
	server_stop(server);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_token_of_the_environment_goes_over_nng_too),
		cmocka_unit_test(calls_come_back_by_pem_and_by_fingerprint),
		cmocka_unit_test(messages_larger_than_the_sockets_take_arrive_whole),
		cmocka_unit_test(who_is_not_verified_gets_no_byte_and_the_caller_is_told_why),
		cmocka_unit_test(a_node_that_is_away_is_waited_for_and_named_at_the_deadline),
		cmocka_unit_test(one_node_that_is_not_trusted_does_not_stop_the_others),
		cmocka_unit_test(a_silent_node_is_left_with_the_same_command_id),
		cmocka_unit_test(
			reads_that_time_out_give_their_flights_back_and_close_ends_the_rest),
		cmocka_unit_test(
			a_refusal_after_a_lost_answer_does_not_say_that_nothing_was_written),
	};
	authority = papers_make((struct wanted){.name = "authority", .authority = true});
	own = papers_make((struct wanted){.name = "node", .issuer = &authority});
	int failed = cmocka_run_group_tests(tests, NULL, NULL);
	papers_done(&own);
	papers_done(&authority);
	return failed;
}
