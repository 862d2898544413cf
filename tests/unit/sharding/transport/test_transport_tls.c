/* Nodes that speak TLS, and prove who they are. */
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include "runtime/tls/ca.h"
#include "sharding/transport/socket.h"
#include "tests/support/certificates.h"
#include "tests/support/test.h"
#include "tests/support/transportbed.h"

static struct bed_node one, two;
static struct papers authority, own, strangers, foreign;
static struct rt_tls *trusted, *untrusted, *unset;
static struct rt_identity *identities[2];

static int make_papers(void **state)
{
	(void)state;
	authority = papers_make((struct wanted){.name = "ours", .authority = true});
	strangers = papers_make((struct wanted){.name = "theirs", .authority = true});
	own = papers_make((struct wanted){.name = "node", .issuer = &authority});
	foreign = papers_make((struct wanted){.name = "node", .issuer = &strangers});
	trusted = papers_tls(&own, &authority, NULL);
	untrusted = papers_tls(&foreign, &authority, NULL);
	unset = rt_tls_new();
	for (size_t i = 0; i < 2; i++) {
		char *pem = rt_identity_generate();
		identities[i] = rt_identity_new(pem);
		rt_secret_free(pem);
	}
	return 0;
}

static int free_papers(void **state)
{
	(void)state;
	rt_identity_free(identities[0]);
	rt_identity_free(identities[1]);
	rt_tls_free(trusted);
	rt_tls_free(untrusted);
	rt_tls_free(unset);
	papers_done(&own);
	papers_done(&foreign);
	papers_done(&authority);
	papers_done(&strangers);
	return 0;
}

/* Node 1 has a good certificate; node 2 is lenient if it has none. */
static void pair_prepare(bool lenient, struct rt_tls *second)
{
	bed_log_begin();
	bed_prepare(&one, 1);
	bed_prepare(&two, 2);
	one.options.security = (struct sh_security){trusted, identities[0], lenient};
	two.options.security = (struct sh_security){second, identities[1], second == unset};
}

static void pair_start(void)
{
	bed_start(&one);
	bed_start(&two);
}

static void pair_done(void)
{
	bed_done(&one);
	bed_done(&two);
}

/* Sockets run full, reading pauses, and pings come in between. */
static void frames_of_all_sizes_arrive_in_order(void **state)
{
	(void)state;
	static const size_t sizes[] = {8, 4095, 16380, 16381, 65532, 65533, 131072, 300000, 100, 9};
	pair_prepare(false, trusted);
	two.options.unreleased_bytes = 200000;
	two.keep = true;
	pair_start();
	bed_connect(&one, &two);
	uint64_t bytes = 0;
	for (uint64_t i = 0; i < 400; i++) {
		size_t size = i == 200 ? SH_FRAME_MAX : sizes[i % 10];
		assert_err(bed_send(&one, 2, SH_LANE_RAFT, i, size), RT_OK);
		bytes += size;
	}
	bed_wait_frames(&two, 1, SH_LANE_RAFT, 7);
	bed_idle(&two, 600);
	assert_true(bed_frames(&two, 1, SH_LANE_RAFT) < 400);
	bed_release_kept(&two);
	bed_wait_frames(&two, 1, SH_LANE_RAFT, 400);
	assert_int_equal(two.bytes[1][SH_LANE_RAFT], bytes);
	assert_false(two.disordered);
	assert_int_equal(bed_changes(&one, 2), 1);
	pair_done();
}

/* A read may end inside a record, of whose rest the socket says nothing. */
static void the_end_of_a_burst_is_read(void **state)
{
	(void)state;
	pair_prepare(false, trusted);
	two.options.unreleased_bytes = 1;
	pair_start();
	bed_connect(&one, &two);
	uint64_t sent = 0;
	for (uint64_t burst = 60; burst < 90; burst++) {
		uv_mutex_lock(&two.lock);
		two.keep = true;
		uv_mutex_unlock(&two.lock);
		assert_err(bed_send(&one, 2, SH_LANE_CALL, sent++, 8), RT_OK);
		bed_wait_frames(&two, 1, SH_LANE_CALL, sent);
		for (uint64_t i = 0; i < burst; i++) {
			assert_err(bed_send(&one, 2, SH_LANE_CALL, sent++, 2001), RT_OK);
		}
		bed_release_kept(&two);
		bed_wait_frames(&two, 1, SH_LANE_CALL, sent);
	}
	assert_false(two.disordered);
	pair_done();
}

static void a_lenient_node_talks_to_all_kinds(void **state)
{
	(void)state;
	struct rt_tls *const kinds[] = {NULL, unset, trusted};
	for (size_t i = 0; i < 3; i++) {
		pair_prepare(true, kinds[i]);
		pair_start();
		bed_connect(&one, &two);
		assert_int_equal(bed_logged("so connecting without TLS"), kinds[i] != trusted);
		pair_done();
	}
}

static void a_strict_node_talks_to_no_other_kind(void **state)
{
	(void)state;
	struct rt_tls *const kinds[] = {NULL, unset, untrusted};
	for (size_t i = 0; i < 3; i++) {
		pair_prepare(false, kinds[i]);
		pair_start();
		bed_dial(&two, &one);
		bed_wait_log(kinds[i] == untrusted ? "not trusted here" : "speaks only TLS");
		bed_dial(&one, &two);
		bed_wait_log("node 2: cannot reach");
		assert_int_equal(bed_changes(&one, 2) + bed_changes(&two, 1), 0);
		assert_int_equal(one.asked, 0);
		pair_done();
	}
}

/* A connection to node 1 whose TLS stands. */
static struct rt_tls_stream *secured(int *fd)
{
	struct sh_address place;
	assert_true(sh_address_parse(sh_transport_url(one.transport), &place));
	*fd = socket(AF_INET, SOCK_STREAM, 0);
	assert_int_equal(connect(*fd, (struct sockaddr *)&place.address, place.size), 0);
	struct rt_tls_stream *stream = rt_tls_connect(trusted, *fd, NULL);
	int done;
	while ((done = rt_tls_handshake(stream)) == 0) {
		bed_idle(&one, 1);
	}
	assert_int_equal(done, 1);
	return stream;
}

/* Says hello as node 2, with a proof that `signer` has made for the connection `of`. */
static enum sh_handshake_kind greet(struct rt_tls_stream *stream, struct rt_tls_stream *of,
	const struct rt_identity *signer, const char *purpose)
{
	uint8_t binding[RT_TLS_BINDING_BYTES];
	uint8_t bytes[SH_HANDSHAKE_MAX];
	struct sh_handshake words = bed_hello(2, 1, SH_LANE_RAFT);
	assert_true(rt_tls_binding(of, binding));
	memcpy(words.who.identity, rt_identity_public(identities[1]), RT_IDENTITY_CHARS);
	rt_identity_sign(signer, purpose, rt_bytes_of(binding, sizeof(binding)), words.proof);
	size_t size = sh_handshake_encode(&words, bytes);
	assert_int_equal(rt_tls_write(stream, rt_bytes_of(bytes, size)), size);
	ssize_t got;
	while ((got = rt_tls_read(stream, bytes, sizeof(bytes))) == 0) {
		bed_idle(&one, 1);
	}
	assert_true(got > 0);
	assert_err(sh_handshake_decode(rt_bytes_of(bytes, (size_t)got), &words), RT_OK);
	assert_string_equal(words.who.identity, rt_identity_public(identities[0]));
	return words.kind;
}

static void a_proof_is_good_for_one_connection_role_and_key(void **state)
{
	(void)state;
	int fd[4];
	struct rt_tls_stream *streams[4];
	pair_prepare(false, trusted);
	pair_start();
	for (size_t i = 0; i < 4; i++) {
		streams[i] = secured(&fd[i]);
	}
	const char *hello = "troupe node hello";
	assert_int_equal(greet(streams[0], streams[3], identities[1], hello), SH_REFUSAL);
	assert_int_equal(
		greet(streams[1], streams[1], identities[1], "troupe node welcome"), SH_REFUSAL);
	assert_int_equal(greet(streams[2], streams[2], identities[0], hello), SH_REFUSAL);
	assert_int_equal(greet(streams[3], streams[3], identities[1], hello), SH_WELCOME);
	for (size_t i = 0; i < 4; i++) {
		rt_tls_close(streams[i]);
		(void)close(fd[i]);
	}
	pair_done();
}

static void fake_hello(struct bed_fake *fake, uint64_t instance)
{
	uint8_t bytes[SH_HANDSHAKE_MAX];
	struct sh_handshake hello = bed_hello(2, 1, SH_LANE_RAFT);
	hello.who.instance = instance;
	bed_fake_dial(fake, &one, SH_LANE_RAFT);
	bed_fake_send(fake, SH_LANE_RAFT, bytes, sh_handshake_encode(&hello, bytes));
}

static uint32_t times_asked(void)
{
	uv_mutex_lock(&one.lock);
	uint32_t asked = one.asked;
	uv_mutex_unlock(&one.lock);
	return asked;
}

/* It was never dialled, and has a second hello waiting for the end of its first connection. */
static void a_node_that_is_removed_keeps_no_connection(void **state)
{
	(void)state;
	struct bed_fake first = {0}, second = {0};
	uint8_t head[SH_HANDSHAKE_HEAD];
	bed_prepare(&one, 1);
	one.options.silence_ms = 60000;
	bed_start(&one);
	bed_fake_dial(&first, &one, SH_LANE_RAFT);
	bed_fake_greet(&first, SH_LANE_RAFT, bed_hello(2, 1, SH_LANE_RAFT));
	fake_hello(&second, 77);
	while (times_asked() < 2) {
		bed_idle(&one, 1);
	}
	bed_shun(&one, BED_KEY);
	assert_err(sh_transport_peer(one.transport, 2, NULL), RT_OK);
	assert_int_equal(bed_fake_recv(&first, SH_LANE_RAFT, head, 1), 0);
	bed_fake_recv_all(&second, SH_LANE_RAFT, head, sizeof(head));
	assert_int_equal(head[4], SH_REFUSAL);
	bed_fake_done(&first);
	bed_fake_done(&second);
	bed_done(&one);
}

int main(void)
{
	signal(SIGPIPE, SIG_IGN);
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(frames_of_all_sizes_arrive_in_order),
		cmocka_unit_test(the_end_of_a_burst_is_read),
		cmocka_unit_test(a_lenient_node_talks_to_all_kinds),
		cmocka_unit_test(a_strict_node_talks_to_no_other_kind),
		cmocka_unit_test(a_proof_is_good_for_one_connection_role_and_key),
		cmocka_unit_test(a_node_that_is_removed_keeps_no_connection),
	};
	return cmocka_run_group_tests(tests, make_papers, free_papers);
}
