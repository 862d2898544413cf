/* Compressed and checksummed frames between nodes, and what is sent to a node that cannot read them. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <zstd.h>

#include "runtime/base/random.h"
#include "sharding/transport/compress.h"
#include "sharding/transport/transport_core.h"
#include "tests/support/test.h"
#include "tests/support/transportbed.h"

#define FRAME_BYTES 400000u

static struct bed_node one, two;
static uint8_t frame[FRAME_BYTES];

/* Fills the frame with its number, and then with one random byte in every `every`. */
static void frame_fill(uint64_t number, size_t every)
{
	struct rt_random random;
	rt_random_seed(&random, number);
	memset(frame, 0, sizeof(frame));
	for (size_t i = 0; i < sizeof(frame); i += every) {
		frame[i] = (uint8_t)rt_random_below(&random, 256);
	}
	memcpy(frame, &number, sizeof(number));
}

static void frame_send(size_t size)
{
	assert_err(sh_transport_send_compressed(
			   one.transport, 2, SH_LANE_RAFT, rt_bytes_of(frame, size)),
		RT_OK);
}

static void delivers_the_original_frames(void **state)
{
	(void)state;
	static const size_t sizes[] = {8, 3000, FRAME_BYTES}, everies[] = {1, 32, FRAME_BYTES};
	bed_prepare(&one, 1);
	bed_prepare(&two, 2);
	two.keep = true;
	bed_start(&one);
	bed_start(&two);
	bed_connect(&one, &two);
	for (uint64_t i = 0; i < 9; i++) {
		frame_fill(i, everies[i / 3]);
		frame_send(sizes[i % 3]);
		bed_wait_frames(&two, 1, SH_LANE_RAFT, i + 1);
		assert_int_equal(two.kept[i]->bytes.size, sizes[i % 3]);
		assert_memory_equal(two.kept[i]->bytes.data, frame, sizes[i % 3]);
	}
	bed_done(&one);
	bed_done(&two);
}

/* Returns the length word that a peer of this protocol version gets before a compressible frame. */
static uint64_t word_on_the_wire(uint32_t version)
{
	struct bed_fake fake = {0};
	uint8_t word[SH_LENGTH];
	bed_prepare(&one, 1);
	bed_start(&one);
	bed_fake_listen(&fake);
	fake.version = version;
	assert_err(sh_transport_peer(one.transport, 2, fake.url), RT_OK);
	bed_fake_serve(&fake, 2);
	bed_wait_up(&one, 2, true);
	frame_fill(0, 32);
	frame_send(FRAME_BYTES);
	do { /* skips pings */
		bed_fake_recv_all(&fake, SH_LANE_RAFT, word, sizeof(word));
	} while (rt_get_le(word, SH_LENGTH) == 0);
	bed_fake_done(&fake);
	bed_done(&one);
	return rt_get_le(word, SH_LENGTH);
}

static void compresses_only_for_a_peer_that_supports_it(void **state)
{
	(void)state;
	assert_int_equal(word_on_the_wire(1), FRAME_BYTES);
	assert_in_range(word_on_the_wire(SH_VERSION_COMPRESSION), SH_LENGTH_COMPRESSED + 1,
		SH_LENGTH_COMPRESSED + FRAME_BYTES / 4);
}

static void assert_closes_the_connection(struct rt_bytes compressed)
{
	struct bed_fake fake = {0};
	uint8_t word[SH_LENGTH];
	bed_log_begin();
	bed_prepare(&one, 1);
	bed_start(&one);
	bed_fake_dial(&fake, &one, SH_LANE_RAFT);
	bed_fake_greet(&fake, SH_LANE_RAFT, bed_hello(2, 1, SH_LANE_RAFT));
	rt_put_le(word, compressed.size | SH_LENGTH_COMPRESSED, SH_LENGTH);
	bed_fake_send(&fake, SH_LANE_RAFT, word, sizeof(word));
	if (compressed.size > 0) {
		bed_fake_send(&fake, SH_LANE_RAFT, compressed.data, compressed.size);
	}
	bed_wait_log("cannot be decompressed");
	assert_int_equal(bed_frames(&one, 2, SH_LANE_RAFT), 0);
	bed_fake_done(&fake);
	bed_done(&one);
}

static void rejects_frames_that_are_malformed_or_expand_too_much(void **state)
{
	(void)state;
	frame_fill(0, 32);
	const struct rt_bytes good = sh_compress(rt_bytes_of(frame, sizeof(frame)));
	assert_closes_the_connection(rt_bytes_of(good.data, 0));
	assert_closes_the_connection(rt_bytes_of(good.data, good.size - 1));
	assert_closes_the_connection(rt_bytes_of(good.data + 1, good.size - 1));
	rt_bytes_free(good);
	uint8_t zeros[1000];
	memset(frame, 0, sizeof(frame));
	const size_t size = ZSTD_compress(zeros, sizeof(zeros), frame, sizeof(frame), 1);
	assert_false(ZSTD_isError(size));
	assert_closes_the_connection(rt_bytes_of(zeros, size));
}

/* Sends an intact frame, and then one with this bit flipped. Pings follow, as they do on a real connection. */
static void assert_is_discarded(size_t bit)
{
	struct bed_fake fake = {0};
	struct sh_handshake hello = bed_hello(2, 1, SH_LANE_RAFT);
	uint8_t wire[2 * SH_HEAD_MAX + 8] = {8};
	hello.version_max = SH_VERSION_CHECKSUMS;
	memset(wire + SH_HEAD_MAX, 7, 8);
	rt_put_le(wire + SH_LENGTH, sh_checksum(wire, SH_LENGTH), SH_CHECKSUM);
	rt_put_le(wire + SH_LENGTH + SH_CHECKSUM, sh_checksum(wire + SH_HEAD_MAX, 8), SH_CHECKSUM);
	bed_log_begin();
	bed_prepare(&one, 1);
	one.keep = true;
	bed_start(&one);
	bed_fake_dial(&fake, &one, SH_LANE_RAFT);
	bed_fake_greet(&fake, SH_LANE_RAFT, hello);
	bed_fake_send(&fake, SH_LANE_RAFT, wire, sizeof(wire));
	bed_wait_frames(&one, 2, SH_LANE_RAFT, 1);
	wire[bit / 8] ^= (uint8_t)(1u << bit % 8);
	bed_fake_send(&fake, SH_LANE_RAFT, wire, sizeof(wire));
	bed_wait_log("the checksum of a frame is wrong");
	assert_int_equal(bed_frames(&one, 2, SH_LANE_RAFT), 1);
	assert_int_equal(sh_transport_damaged_frames(one.transport).from, 2);
	bed_fake_done(&fake);
	bed_done(&one);
}

static void discards_a_frame_in_which_any_bit_has_changed(void **state)
{
	(void)state;
	for (size_t bit = 0; bit < (size_t)8 * (SH_HEAD_MAX + 8); bit++) {
		assert_is_discarded(bit);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(delivers_the_original_frames),
		cmocka_unit_test(discards_a_frame_in_which_any_bit_has_changed),
		cmocka_unit_test(compresses_only_for_a_peer_that_supports_it),
		cmocka_unit_test(rejects_frames_that_are_malformed_or_expand_too_much),
	};
	(void)signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
