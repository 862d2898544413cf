/* Streams, and with them what stream.c takes from the manual of OpenSSL: each case names the page. */
#include <malloc.h>
#include <openssl/err.h>
#include <pthread.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "runtime/base/random.h"
#include "tests/unit/runtime/tls/pair.h"

#define MUCH (1u << 20)

static uint8_t sent[MUCH], came[MUCH];

static struct pair established(void)
{
	struct pair pair = pair_of(node_tls, false, client_tls, "localhost");
	assert_true(pair_shake(&pair));
	return pair;
}

static void say(struct rt_tls_stream *stream, const char *text)
{
	assert_int_equal(rt_tls_write(stream, rt_bytes_str(text)), strlen(text));
}

static void hear(struct rt_tls_stream *stream, const char *text)
{
	assert_int_equal(rt_tls_read(stream, came, sizeof(came)), strlen(text));
	assert_memory_equal(came, text, strlen(text));
}

static void expect_end(struct rt_tls_stream *stream, enum rt_tls_end end, const char *why)
{
	assert_int_equal(rt_tls_read(stream, came, sizeof(came)), -1);
	assert_int_equal(rt_tls_read(stream, came, sizeof(came)), -1);
	assert_says(rt_tls_end_reason(stream), why);
	assert_int_equal(rt_tls_end(stream), end);
	assert_int_equal(ERR_peek_error(), 0);
}

static int unread(int fd)
{
	int size = 0;
	assert_int_equal(ioctl(fd, FIONREAD, &size), 0);
	return size;
}

struct flow {
	struct rt_tls_stream *from, *to;
	size_t written, read, refusals;
};

/* Each write is from a place of its own, and as long as chance has it. */
static void flow_on(struct flow *flow, struct rt_random *random)
{
	size_t size = 1 + rt_random_below(random, rt_random_below(random, 2) ? 100 : 200000);
	size = size < MUCH - flow->written ? size : MUCH - flow->written;
	uint8_t *moved = memcpy(malloc(size + 1), sent + flow->written, size);
	ssize_t taken = rt_tls_write(flow->from, rt_bytes_of(moved, size));
	free(moved);
	assert_in_range(taken, 0, size);
	flow->written += (size_t)taken;
	if ((size_t)taken < size && rt_tls_established(flow->from)) {
		assert_true(rt_tls_wants_write(flow->from));
		flow->refusals++;
	}
	ssize_t got = rt_tls_read(flow->to, came, 1 + rt_random_below(random, 30000));
	assert_in_range(got, 0, MUCH - flow->read);
	assert_memory_equal(came, sent + flow->read, (size_t)got);
	flow->read += (size_t)got;
}

/* SSL_write(3): without SSL_MODE_ENABLE_PARTIAL_WRITE success means that all was written, and only a
 * BIO that refuses makes a repetition with the same arguments necessary. */
static void carries_both_ways_through_full_sockets_from_buffers_that_move(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 4; seed++) {
		struct rt_random random;
		rt_random_seed(&random, seed);
		for (size_t i = 0; i < MUCH; i += 8) {
			rt_put_le(sent + i, rt_random_next(&random), 8);
		}
		struct pair pair = pair_of(node_tls, false, client_tls, "localhost");
		const int small = 4096 << seed;
		setsockopt(pair.server_fd, SOL_SOCKET, SO_SNDBUF, &small, sizeof(small));
		setsockopt(pair.client_fd, SOL_SOCKET, SO_SNDBUF, &small, sizeof(small));
		struct flow up = {.from = pair.client, .to = pair.server};
		struct flow down = {.from = pair.server, .to = pair.client};
		for (int turn = 0; up.read < MUCH || down.read < MUCH; turn++) {
			assert_true(turn < 100000);
			flow_on(rt_random_below(&random, 2) ? &up : &down, &random);
		}
		assert_true(up.refusals > 0 && down.refusals > 0);
		pair_close(&pair);
	}
}

static void a_handshake_that_the_socket_does_not_take_waits_to_write(void **state)
{
	(void)state;
	struct papers large = papers_make(
		(struct wanted){.name = "large", .issuer = &authority, .padding = 30000});
	struct rt_tls *tls = papers_tls(&large, NULL, NULL);
	struct pair pair = pair_of(tls, false, client_tls, "localhost");
	setsockopt(pair.server_fd, SOL_SOCKET, SO_SNDBUF, &(int){4096}, sizeof(int));
	assert_int_equal(rt_tls_handshake(pair.client), 0);
	assert_false(rt_tls_wants_write(pair.client));
	assert_int_equal(rt_tls_handshake(pair.server), 0);
	assert_true(rt_tls_wants_write(pair.server));
	(void)pair_shake(&pair);
	assert_true(pair_shake(&pair));
	pair_close(&pair);
	rt_tls_free(tls);
	papers_done(&large);
}

/* SSL_pending(3): with read-ahead only SSL_has_pending knows of records that are not opened yet. */
static void tells_of_input_that_no_poll_shows(void **state)
{
	(void)state;
	struct pair pair = established();
	say(pair.client, "ab");
	say(pair.client, "c");
	for (const char *next = "abc"; *next != '\0'; next++) {
		assert_int_equal(rt_tls_read(pair.server, came, 1), 1);
		assert_int_equal(came[0], *next);
		assert_int_equal(unread(pair.server_fd), 0);
		assert_int_equal(rt_tls_has_input(pair.server), next[1] != '\0');
	}
	pair_close(&pair);

	pair = pair_of(node_tls, false, client_tls, "localhost");
	assert_int_equal(rt_tls_handshake(pair.client), 0);
	assert_int_equal(rt_tls_handshake(pair.server), 0);
	say(pair.client, "with the end of the handshake");
	say(pair.server, "a write ends it");
	assert_int_equal(unread(pair.server_fd), 0);
	assert_true(rt_tls_has_input(pair.server));
	hear(pair.server, "with the end of the handshake");
	pair_close(&pair);
}

/* SSL_rstate_string(3) */
static void half_a_record_is_held_and_is_no_input(void **state)
{
	(void)state;
	struct pair pair = established();
	uint8_t record[64];
	say(pair.client, "slow");
	const ssize_t size = read(pair.server_fd, record, sizeof(record));
	for (ssize_t i = 0; i < size; i++) {
		assert_int_equal(rt_tls_read(pair.server, came, sizeof(came)), 0);
		assert_false(rt_tls_has_input(pair.server));
		assert_int_equal(rt_tls_buffered(pair.server) > 0, i > 0);
		assert_int_equal(write(pair.client_fd, record + i, 1), 1);
	}
	hear(pair.server, "slow");
	assert_int_equal(rt_tls_buffered(pair.server), 0);
	pair_close(&pair);
}

/* SSL_shutdown(3): one call sends close_notify, and one may go on writing after the other's. */
static void an_orderly_end_comes_after_the_last_bytes(void **state)
{
	(void)state;
	struct pair pair = established();
	say(pair.client, "last");
	rt_tls_close(pair.client);
	pair.client = NULL;
	hear(pair.server, "last");
	assert_true(rt_tls_has_input(pair.server));
	expect_end(pair.server, RT_TLS_CLOSED, "closed the connection");
	say(pair.server, "an answer");
	pair_close(&pair);
}

/* SSL_get_error(3), NOTES: an end without close_notify is an error to OpenSSL. */
static void a_stream_that_is_cut_is_not_taken_for_closed(void **state)
{
	(void)state;
	struct pair pair = established();
	uint8_t records[128];
	say(pair.client, "whole");
	say(pair.client, "cut");
	const ssize_t size = read(pair.server_fd, records, sizeof(records));
	assert_int_equal(write(pair.client_fd, records, (size_t)size - 1), size - 1);
	shutdown(pair.client_fd, SHUT_WR);
	hear(pair.server, "whole");
	expect_end(pair.server, RT_TLS_DISCONNECTED, "without closing TLS");
	say(pair.server, "an answer");
	hear(pair.client, "an answer");
	pair_close(&pair);
}

/* SSL_get_error(3): after SSL_ERROR_SSL nothing more is done, and SSL_shutdown is not called. */
static void a_changed_byte_ends_it_for_good(void **state)
{
	(void)state;
	struct pair pair = established();
	uint8_t record[64];
	say(pair.client, "pay 1");
	const ssize_t size = read(pair.server_fd, record, sizeof(record));
	record[9] ^= 8;
	assert_int_equal(write(pair.client_fd, record, (size_t)size), size);
	expect_end(pair.server, RT_TLS_BROKEN, "changed on their way");
	const int alert = unread(pair.client_fd);
	assert_int_equal(rt_tls_write(pair.server, rt_bytes_str("x")), -1);
	rt_tls_close(pair.server);
	pair.server = NULL;
	assert_int_equal(unread(pair.client_fd), alert);
	pair_close(&pair);
}

/* SIGPIPE would end this program. */
static void writing_to_one_who_is_gone_raises_no_signal(void **state)
{
	(void)state;
	struct pair pair = established();
	shutdown(pair.client_fd, SHUT_RDWR);
	assert_int_equal(rt_tls_write(pair.server, rt_bytes_str("x")), -1);
	assert_says(rt_tls_end_reason(pair.server), "Broken pipe");
	pair_close(&pair);
}

/* SSL_CTX_set_options(3): SSL_OP_NO_RENEGOTIATION ignores a ClientHello, with an alert. */
static void refuses_to_renegotiate(void **state)
{
	(void)state;
	struct pair pair = pair_with_client(node_tls, false, NULL, TLS1_2_VERSION);
	assert_true(pair_shake(&pair));
	assert_int_equal(SSL_renegotiate(pair.other), 1);
	assert_int_equal(
		SSL_get_error(pair.other, SSL_do_handshake(pair.other)), SSL_ERROR_WANT_READ);
	assert_true(unread(pair.server_fd) > 100);
	assert_int_equal(rt_tls_read(pair.server, came, sizeof(came)), 0);
	assert_int_equal(SSL_get_error(pair.other, SSL_do_handshake(pair.other)), SSL_ERROR_SSL);
	assert_int_equal(ERR_GET_REASON(ERR_get_error()), SSL_R_NO_RENEGOTIATION);
	ERR_clear_error();
	pair_close(&pair);
}

static void change_keys(SSL *ssl)
{
	assert_int_equal(SSL_key_update(ssl, SSL_KEY_UPDATE_REQUESTED), 1);
	assert_int_equal(SSL_do_handshake(ssl), 1);
}

/* SSL_key_update(3): ours is sent with the next write, here one that comes after a full socket. */
static void follows_a_change_of_keys_while_a_write_waits(void **state)
{
	(void)state;
	struct pair pair = pair_with_client(node_tls, false, NULL, TLS1_3_VERSION);
	assert_true(pair_shake(&pair));
	size_t written = (size_t)rt_tls_write(pair.server, rt_bytes_of(sent, MUCH)), got = 0;
	assert_true(written < MUCH);
	change_keys(pair.other);
	assert_int_equal(SSL_write(pair.other, "new", 3), 3);
	hear(pair.server, "new");
	for (size_t size = 0; got < MUCH; got += size) {
		written += (size_t)rt_tls_write(
			pair.server, rt_bytes_of(sent + written, MUCH - written));
		assert_int_equal(SSL_read_ex(pair.other, came + got, MUCH - got, &size), 1);
	}
	assert_memory_equal(came, sent, MUCH);
	pair_close(&pair);
}

/* SSL_set_shutdown(3): what stands behind the limit is not read. */
static void ends_one_who_only_changes_keys(void **state)
{
	(void)state;
	struct pair pair = pair_with_client(node_tls, false, NULL, TLS1_3_VERSION);
	assert_true(pair_shake(&pair));
	for (int i = 0; i < 40; i++) {
		change_keys(pair.other);
	}
	assert_int_equal(SSL_write(pair.other, "behind", 6), 6);
	expect_end(pair.server, RT_TLS_BROKEN, "more than 32 TLS control messages");
	pair_close(&pair);
}

/* SSL_get_error(3): an error that somebody else left on this thread would be taken for ours. */
static void is_not_misled_by_errors_of_others(void **state)
{
	(void)state;
	struct pair pair = pair_of(node_tls, false, client_tls, "localhost");
	ERR_raise(ERR_LIB_USER, 1);
	assert_int_equal(rt_tls_handshake(pair.server), 0);
	assert_true(pair_shake(&pair));
	ERR_raise(ERR_LIB_USER, 1);
	assert_int_equal(rt_tls_read(pair.server, came, 1), 0);
	pair_close(&pair);
}

/* SSL_CTX_set_num_tickets(3), SSL_CTX_set_session_cache_mode(3) */
static void gives_nothing_to_resume_a_session_with(void **state)
{
	(void)state;
	for (int version = TLS1_2_VERSION; version <= TLS1_3_VERSION; version++) {
		struct pair pair = pair_with_client(node_tls, false, NULL, version);
		assert_true(pair_shake(&pair));
		say(pair.server, "x");
		assert_int_equal(SSL_read(pair.other, came, 1), 1);
		assert_false(SSL_SESSION_is_resumable(SSL_get0_session(pair.other)));
		pair_close(&pair);
	}
}

static void names_old_versions_and_weak_ciphers(void **state)
{
	(void)state;
	struct pair pair = pair_with_client(node_tls, false, NULL, TLS1_1_VERSION);
	assert_false(pair_shake(&pair));
	expect_end(pair.server, RT_TLS_BROKEN, "no version of TLS in common");
	pair_close(&pair);
	pair = pair_with_client(node_tls, false, NULL, TLS1_2_VERSION);
	assert_int_equal(SSL_set_cipher_list(pair.other, "ALL:eNULL:!AESGCM:!CHACHA20"), 1);
	assert_false(pair_shake(&pair));
	expect_end(pair.server, RT_TLS_BROKEN, "no cipher in common");
	pair_close(&pair);
}

/* SSL_CTX_set_client_hello_cb(3). Its own certificate is of the slow curve. */
static void takes_a_slow_group_only_from_who_knows_no_other(void **state)
{
	(void)state;
	struct papers own =
		papers_make((struct wanted){.name = "n", .issuer = &authority, .kind = "P-384"});
	struct rt_tls *tls = papers_tls(&own, &authority, NULL);
	for (int i = 0; i < 8; i++) {
		const bool only = (i & 1) != 0, mutual = (i & 2) != 0;
		struct pair pair = pair_with_client(
			tls, mutual, &own, (i & 4) != 0 ? TLS1_2_VERSION : TLS1_3_VERSION);
		assert_int_equal(
			SSL_set1_groups_list(pair.other, only ? "P-384" : "P-384:X25519"), 1);
		assert_true(pair_shake(&pair));
		if (!mutual) {
			assert_int_equal(SSL_get_negotiated_group(pair.other),
				only ? NID_secp384r1 : NID_X25519);
		}
		pair_close(&pair);
	}
	rt_tls_free(tls);
	papers_done(&own);
}

static void knows_one_who_does_not_speak_tls(void **state)
{
	(void)state;
	static const char *const words[] = {"HTTP/1.1 400 Bad Request\r\n", "T", ""};
	for (size_t i = 0; i < 3; i++) {
		struct pair pair = pair_sockets();
		pair.client = rt_tls_connect(client_tls, pair.client_fd, "localhost");
		assert_int_equal(
			write(pair.server_fd, words[i], strlen(words[i])), strlen(words[i]));
		shutdown(pair.server_fd, words[i][0] == '\0' ? SHUT_WR : SHUT_RD);
		expect_end(pair.client, RT_TLS_NOT_TLS, "does not speak TLS");
		pair_close(&pair);
	}
}

static void refuses_a_long_hello_at_its_head(void **state)
{
	(void)state;
	struct pair pair = pair_sockets();
	pair.server = rt_tls_accept(node_tls, pair.server_fd, false);
	assert_int_equal(write(pair.client_fd, "\x16\3\1\x40\0\1\2\0\0", 9), 9);
	expect_end(pair.server, RT_TLS_BROKEN, "131072 bytes, and the limit is 32768");
	pair_close(&pair);
}

/* SSL_export_keying_material(3) */
static void both_ends_and_no_others_have_the_same_binding(void **state)
{
	(void)state;
	uint8_t ours[RT_TLS_BINDING_BYTES], theirs[RT_TLS_BINDING_BYTES];
	struct pair one = established(), two = pair_of(node_tls, false, client_tls, NULL);
	assert_true(rt_tls_binding(one.server, ours) && rt_tls_binding(one.client, theirs));
	assert_memory_equal(ours, theirs, sizeof(ours));
	assert_false(rt_tls_binding(two.server, theirs));
	assert_true(pair_shake(&two) && rt_tls_binding(two.server, theirs));
	assert_memory_not_equal(ours, theirs, sizeof(ours));
	pair_close(&one);
	pair_close(&two);
	one = pair_with_client(node_tls, false, NULL, TLS1_2_VERSION);
	SSL_set_options(one.other, SSL_OP_NO_EXTENDED_MASTER_SECRET);
	assert_true(pair_shake(&one));
	assert_false(rt_tls_binding(one.server, ours));
	pair_close(&one);
}

/* SSL_CTX_set_mode(3): SSL_MODE_RELEASE_BUFFERS. Sanitizers have a heap of their own. */
static void an_idle_stream_holds_no_buffer(void **state)
{
	(void)state;
	struct pair pair = established();
	const size_t before = mallinfo2().uordblks;
	if (before == 0) {
		pair_close(&pair);
		skip();
	}
	assert_int_equal(rt_tls_write(pair.client, rt_bytes_of(sent, 60000)), 60000);
	assert_int_equal(rt_tls_read(pair.server, came, sizeof(came)), 60000);
	assert_true(mallinfo2().uordblks < before + 4096);
	rt_tls_close(pair.server);
	pair.server = NULL;
	assert_in_range(before - mallinfo2().uordblks, 1, 20000);
	pair_close(&pair);
}

static void *shake_on_a_thread(void *pair)
{
	return pair_shake(pair) ? pair : NULL;
}

static void *shake_many(void *tls)
{
	bool good = true;
	for (int i = 0; i < 10; i++) {
		int fds[2];
		good &= socketpair(AF_UNIX, SOCK_STREAM, 0, fds) == 0;
		struct pair pair = {fds[0], fds[1], rt_tls_accept(tls, fds[0], true),
			rt_tls_connect(tls, fds[1], NULL), NULL};
		good &= pair_shake(&pair);
		pair_close(&pair);
	}
	return good ? tls : NULL;
}

/* openssl-threads(7): an object is used by one thread at a time, but a context that nobody changes by
 * many; SSL_CTX_free(3): it lives as long as a stream has it. */
static void streams_move_between_threads_and_outlive_their_settings(void **state)
{
	(void)state;
	struct rt_tls *tls = papers_tls(&node, &authority, NULL);
	struct pair early = pair_of(tls, true, tls, NULL);
	const struct rt_tls_settings same = {rt_bytes_str(node.pem), rt_bytes_str(node.key_pem),
		rt_bytes_str(authority.pem), NULL, false};
	pthread_t threads[3];
	pthread_create(&threads[0], NULL, shake_on_a_thread, &early);
	pthread_create(&threads[1], NULL, shake_many, tls);
	pthread_create(&threads[2], NULL, shake_many, tls);
	for (int i = 0; i < 10; i++) {
		assert_err(rt_tls_set(tls, &same, NULL), RT_OK);
	}
	for (int i = 0; i < 3; i++) {
		void *good = NULL;
		pthread_join(threads[i], &good);
		assert_non_null(good);
	}
	rt_tls_free(tls);
	say(early.client, "still");
	hear(early.server, "still");
	pair_close(&early);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(carries_both_ways_through_full_sockets_from_buffers_that_move),
		cmocka_unit_test(a_handshake_that_the_socket_does_not_take_waits_to_write),
		cmocka_unit_test(tells_of_input_that_no_poll_shows),
		cmocka_unit_test(half_a_record_is_held_and_is_no_input),
		cmocka_unit_test(an_orderly_end_comes_after_the_last_bytes),
		cmocka_unit_test(a_stream_that_is_cut_is_not_taken_for_closed),
		cmocka_unit_test(a_changed_byte_ends_it_for_good),
		cmocka_unit_test(writing_to_one_who_is_gone_raises_no_signal),
		cmocka_unit_test(refuses_to_renegotiate),
		cmocka_unit_test(follows_a_change_of_keys_while_a_write_waits),
		cmocka_unit_test(ends_one_who_only_changes_keys),
		cmocka_unit_test(is_not_misled_by_errors_of_others),
		cmocka_unit_test(gives_nothing_to_resume_a_session_with),
		cmocka_unit_test(names_old_versions_and_weak_ciphers),
		cmocka_unit_test(takes_a_slow_group_only_from_who_knows_no_other),
		cmocka_unit_test(knows_one_who_does_not_speak_tls),
		cmocka_unit_test(refuses_a_long_hello_at_its_head),
		cmocka_unit_test(both_ends_and_no_others_have_the_same_binding),
		cmocka_unit_test(an_idle_stream_holds_no_buffer),
		cmocka_unit_test(streams_move_between_threads_and_outlive_their_settings),
	};
	return cmocka_run_group_tests(tests, pair_set_up, pair_tear_down);
}
