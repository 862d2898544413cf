/* Clients that speak the wire by hand: in pieces, too slowly, or too many at once. */
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "proto/troupe.pb-c.h"
#include "tests/support/test.h"
#include "tests/unit/cmd/trouped/rpc/fixture.h"

#define HEAD  12u /* length and request id */
#define LARGE (250u * 1024u)
#define OK    TROUPE__CODE__CODE_OK
#define BUSY  TROUPE__CODE__CODE_BUSY

static uint8_t frame[LARGE + 64], came[LARGE + 64];
static struct rlimit files;

static int new_socket(void)
{
	const struct timeval patience = {.tv_sec = PATIENCE_MS / 1000};
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	assert_true(fd >= 0);
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience));
	return fd;
}

static void put(int fd, const void *bytes, size_t size)
{
	assert_int_equal(send(fd, bytes, size, MSG_NOSIGNAL), size);
}

static void get(int fd, void *into, size_t size)
{
	assert_int_equal(recv(fd, into, size, MSG_WAITALL), size);
}

static int reach(const struct fixture *fixture, int fd)
{
	struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	const char *port = strrchr(td_rpc_server_url(fixture->listener, 0), ':');
	to.sin_port = htons((uint16_t)strtol(port + 1, NULL, 10));
	assert_int_equal(connect(fd, (struct sockaddr *)&to, sizeof(to)), 0);
	return fd;
}

static int greet(const struct fixture *fixture, int fd)
{
	put(reach(fixture, fd), "\0SP\0\0\x30\0\0", 8);
	get(fd, came, 8);
	assert_memory_equal(came, "\0SP\0\0\x31\0\0", 8);
	return fd;
}

static int enter(const struct fixture *fixture)
{
	return greet(fixture, new_socket());
}

/* One call in `frame`, whose size is returned. */
static size_t build(uint32_t kind, size_t payload_size)
{
	static const uint8_t zeroes[LARGE];
	const struct pr_call call = {
		.call_id = 1, .kind = kind, .payload = rt_bytes_of(zeroes, payload_size)};
	const uint32_t head[3] = {0, htonl((uint32_t)pr_call_size(&call) + 4), htonl(0x80000001)};
	memcpy(frame, head, HEAD);
	return (size_t)(pr_call_put(frame + HEAD, &call) - frame);
}

static struct pr_answer expect(int fd, uint32_t code)
{
	uint32_t head[3];
	struct pr_answer answer;
	get(fd, head, HEAD);
	assert_int_equal(ntohl(head[2]), 0x80000001);
	struct rt_bytes body = rt_bytes_of(came, ntohl(head[1]) - 4);
	assert_true(body.size <= sizeof(came));
	get(fd, came, body.size);
	assert_int_equal(pr_answers_next(&body, &answer), 1);
	assert_int_equal(answer.code, code);
	return answer;
}

static struct pr_answer ask(int fd, uint32_t code)
{
	put(fd, frame, build(TROUPE__KIND__KIND_COMMAND, 3));
	return expect(fd, code);
}

static void expect_said(struct pr_answer answer, const char *part)
{
	assert_non_null(memmem(answer.error.data, answer.error.size, part, strlen(part)));
}

static void expect_end(int fd)
{
	ssize_t size = recv(fd, came, 1, 0);
	assert_true(size == 0 || (size < 0 && errno == ECONNRESET));
	close(fd);
}

static uint32_t descriptors(void)
{
	uint32_t count = 0;
	DIR *all = opendir("/proc/self/fd");
	assert_non_null(all);
	while (readdir(all) != NULL) {
		count++;
	}
	closedir(all);
	return count;
}

static void allow_files(rlim_t count)
{
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){count, files.rlim_max}), 0);
}

static int allow_all_files(void **state)
{
	(void)state;
	allow_files(files.rlim_max);
	return 0;
}

/* ---- the wire ---- */

static void returns_the_route_and_passes_over_nine_hops(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	int fd = enter(&fixture);
	for (uint8_t hops = 9; hops >= 8; hops--) {
		uint8_t empty[8 + 4 * 9] = {[7] = (uint8_t)(4 * hops), [11] = 5};
		empty[8 + 4 * (hops - 1)] = 0x80;
		put(fd, empty, 8 + 4u * hops);
		if (hops == 8) {
			get(fd, came, 8 + 4u * hops);
			assert_memory_equal(came + 8, empty + 8, 4u * hops);
		}
	}
	close(fd);
	rpc_fixture_close(&fixture);
}

static void ends_a_connection_that_does_not_speak_sp(void **state)
{
	(void)state;
	static const uint8_t lengths[][12] = {{0, 0, 0, 2, 0, 0, 0, 0},
		{0, 0, 0, 0, 0, 0x10, 0, 65}, {0, 0, 0, 0, 0, 0, 0, 3},
		{0, 0, 0, 0, 0, 0, 0, 4, 0x7f, 0, 0, 1}};
	struct fixture fixture =
		rpc_fixture_open((struct td_rpc_server_options){.stall_timeout_ms = UINT32_MAX});
	for (size_t i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
		int fd = enter(&fixture);
		put(fd, lengths[i], sizeof(lengths[i]));
		expect_end(fd);
	}
	int fd = reach(&fixture, new_socket());
	get(fd, came, 8);
	put(fd, "\0SP\0\0\x10", 6);
	expect_end(fd);
	rpc_fixture_close(&fixture);
}

/* ---- threads ---- */

static void note_thread(void *arg, struct ac_call *call)
{
	atomic_store((_Atomic(struct rt_thread *) *)arg, rt_thread_self());
	call->done(call);
}

static void shares_connections_out_among_the_workers(void **state)
{
	(void)state;
	_Atomic(struct rt_thread *) seen = NULL;
	struct fixture fixture = rpc_fixture_open(
		(struct td_rpc_server_options){.views = {.take = note_thread, .arg = &seen}});
	int fds[6], on[2] = {0};
	for (int i = 0; i < 6; i++) {
		fds[i] = enter(&fixture);
		for (int message = 0; message < 2; message++) {
			put(fds[i], frame, build(TROUPE__KIND__KIND_VIEW, 0));
			expect(fds[i], OK);
		}
		on[0] += seen == rt_system_thread(fixture.workers, 0);
		on[1] += seen == rt_system_thread(fixture.workers, 1);
	}
	assert_int_equal(on[0], 3);
	assert_int_equal(on[1], 3);
	rpc_fixture_close(&fixture);
	for (int i = 0; i < 6; i++) {
		expect_end(fds[i]);
	}
}

struct turns {
	struct rt_post post; /* first */
	struct rt_thread *worker;
	uv_sem_t held, go;
	uint32_t calls;
	_Atomic uint32_t calls_before_turn;
};

static void hold_worker(struct rt_thread *worker, struct rt_post *post)
{
	struct turns *turns = (struct turns *)post;
	(void)worker;
	uv_sem_post(&turns->held);
	uv_sem_wait(&turns->go);
}

static void note_turn(struct rt_thread *worker, struct rt_post *post)
{
	struct turns *turns = (struct turns *)post;
	(void)worker;
	turns->calls_before_turn = turns->calls;
}

static void post_at_first_call(void *arg, struct ac_call *call)
{
	struct turns *turns = arg;
	if (rt_thread_self() == turns->worker && turns->calls++ == 0) {
		turns->post = (struct rt_post){.run = note_turn};
		rt_thread_post(turns->worker, &turns->post);
	}
	call->done(call);
}

static void a_worker_has_turns_while_many_connections_are_readable(void **state)
{
	(void)state;
	enum {
		CLIENTS = 80
	};
	struct turns turns = {.post.run = hold_worker};
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){
		.views = {.take = post_at_first_call, .arg = &turns}});
	int fds[CLIENTS];
	turns.worker = rt_system_thread(fixture.workers, 0);
	uv_sem_init(&turns.held, 0);
	uv_sem_init(&turns.go, 0);
	for (int i = 0; i < CLIENTS; i++) {
		fds[i] = enter(&fixture);
		ask(fds[i], OK);
		ask(fds[i], OK);
	}
	rt_thread_post(turns.worker, &turns.post);
	uv_sem_wait(&turns.held);
	for (int i = 0; i < CLIENTS; i++) {
		put(fds[i], frame, build(TROUPE__KIND__KIND_VIEW, 20000));
	}
	uv_sem_post(&turns.go);
	for (int i = 0; i < CLIENTS; i++) {
		expect(fds[i], OK);
		close(fds[i]);
	}
	rpc_fixture_close(&fixture);
	assert_int_equal(turns.calls, CLIENTS / 2);
	assert_in_range(turns.calls_before_turn, 1, CLIENTS / 4);
}

static void answers_all_that_was_under_way_while_a_connection_moved(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	size_t size = build(TROUPE__KIND__KIND_COMMAND, 3);
	for (int round = 0; round < 200; round++) {
		int fd = enter(&fixture);
		for (int i = 0; i < 10; i++) {
			put(fd, frame, size);
		}
		for (int i = 0; i < 10; i++) {
			expect(fd, OK);
		}
		close(fd);
	}
	rpc_fixture_close(&fixture);
}

/* ---- clients that stall ---- */

static void ends_what_stalls_and_keeps_what_is_idle(void **state)
{
	(void)state;
	struct fixture fixture =
		rpc_fixture_open((struct td_rpc_server_options){.stall_timeout_ms = 200});
	int idle = enter(&fixture), half = enter(&fixture);
	ask(half, OK);
	int silent = reach(&fixture, new_socket());
	put(half, frame, build(TROUPE__KIND__KIND_COMMAND, 100) - 1);
	expect_said(expect(half, BUSY), "did not come in time");
	expect_end(half);
	get(silent, came, 8);
	expect_end(silent);
	ask(idle, OK);
	close(idle);
	rpc_fixture_close(&fixture);
}

static void unfinished_messages_make_room_for_others(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){
		.stall_timeout_ms = UINT32_MAX, .held_bytes_max = 2 * LARGE + 1000});
	size_t size = build(TROUPE__KIND__KIND_COMMAND, LARGE);
	struct pollfd hogs[3];
	for (int i = 0; i < 3; i++) {
		hogs[i] = (struct pollfd){.fd = enter(&fixture), .events = POLLIN};
		put(hogs[i].fd, frame, size - 1);
	}
	assert_int_equal(poll(hogs, 3, PATIENCE_MS), 1);
	int other = enter(&fixture);
	put(other, frame, size);
	assert_int_equal(expect(other, OK).payload.size, LARGE);
	for (int i = 0; i < 3; i++) {
		if (hogs[i].revents != 0) {
			expect_said(expect(hogs[i].fd, BUSY), "memory for unfinished messages");
		}
		close(hogs[i].fd);
	}
	close(other);
	rpc_fixture_close(&fixture);
}

static int narrow_socket(void)
{
	int fd = new_socket(), small = 4096;
	setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &small, sizeof(small));
	return fd;
}

static void send_until_cut_off(
	const struct fixture *fixture, int fd, const uint8_t *bytes, size_t size)
{
	assert_soon(send(fd, bytes, size, MSG_NOSIGNAL) < 0);
	assert_true(errno == ECONNRESET || errno == EPIPE);
	assert_soon(rpc_fixture_stats(fixture).connections == 0);
	assert_true(rpc_fixture_stats(fixture).send_failures > 0);
	close(fd);
}

static void cuts_off_a_client_that_never_reads_by_time_and_by_bytes(void **state)
{
	(void)state;
	const struct td_rpc_server_options limits[] = {{.stall_timeout_ms = 100},
		{.stall_timeout_ms = UINT32_MAX, .held_bytes_max = 3 * LARGE}};
	for (int i = 0; i < 2; i++) {
		struct fixture fixture = rpc_fixture_open(limits[i]);
		int fd = greet(&fixture, narrow_socket());
		send_until_cut_off(&fixture, fd, frame, build(TROUPE__KIND__KIND_COMMAND, LARGE));
		rpc_fixture_close(&fixture);
	}
}

static void cuts_off_a_client_of_ws_that_never_reads(void **state)
{
	(void)state;
	static uint8_t masked[10 + sizeof(frame)] = {0x82, 0xff};
	const char *url = "ws://127.0.0.1:0";
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){.urls = &url});
	int fd = reach(&fixture, narrow_socket());
	dprintf(fd,
		"GET / HTTP/1.1\r\nHost: %s\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n"
		"Sec-WebSocket-Protocol: rep.sp.nanomsg.org\r\n\r\n",
		td_rpc_server_url(fixture.listener, 0) + strlen("ws://"));
	assert_soon(rpc_fixture_stats(&fixture).connections == 1);
	size_t size = build(TROUPE__KIND__KIND_COMMAND, LARGE);
	memcpy(masked + 2, frame, 8); /* the length; then a mask of zeroes */
	memcpy(masked + 14, frame + 8, size - 8);
	send_until_cut_off(&fixture, fd, masked, size + 6);
	rpc_fixture_close(&fixture);
}

static void a_client_that_reads_late_gets_everything(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	int fd = enter(&fixture);
	size_t size = build(TROUPE__KIND__KIND_COMMAND, LARGE);
	fake_node_hold(fixture.node, true);
	for (int i = 0; i < 60; i++) {
		put(fd, frame, size);
	}
	fake_node_wait_seen(fixture.node, 60);
	fake_node_hold(fixture.node, false);
	assert_soon(rpc_fixture_stats(&fixture).messages_in_flight == 0);
	for (int i = 0; i < 60; i++) {
		assert_int_equal(expect(fd, OK).payload.size, LARGE);
	}
	ask(fd, OK);
	close(fd);
	rpc_fixture_close(&fixture);
}

/* ---- too many ---- */

static void admits_a_guest_once_there_is_a_place(void **state)
{
	(void)state;
	struct fixture fixture =
		rpc_fixture_open((struct td_rpc_server_options){.connections_max = 1});
	int first = enter(&fixture), guest = enter(&fixture);
	expect_said(ask(guest, BUSY), "at most 1 connections");
	close(first);
	assert_soon(rpc_fixture_stats(&fixture).connections == 0);
	ask(guest, OK);
	assert_int_equal(rpc_fixture_stats(&fixture).connections, 1);
	assert_int_equal(rpc_fixture_stats(&fixture).refused_connections, 1);
	close(guest);
	rpc_fixture_close(&fixture);
}

static void silent_guests_do_not_keep_the_next_from_being_told(void **state)
{
	(void)state;
	allow_files(256); /* nine overflow connections */
	struct fixture fixture =
		rpc_fixture_open((struct td_rpc_server_options){.connections_max = 1});
	int fds[30];
	for (int i = 0; i < 30; i++) {
		fds[i] = enter(&fixture);
	}
	ask(fds[29], BUSY);
	expect_end(fds[1]);
	ask(fds[0], OK);
	for (int i = 0; i < 30; i += i == 0 ? 2 : 1) {
		close(fds[i]);
	}
	rpc_fixture_close(&fixture);
}

static void leaves_descriptors_to_the_store_and_to_http(void **state)
{
	(void)state;
	static const uint32_t asked_wanted_got[][3] = {{0, 0, 1727}, {0, 100, 1627},
		{0, 10000, 1215}, {1500, 10000, 1500}, {5000, 0, 1727}};
	allow_files(2048);
	for (size_t i = 0; i < sizeof(asked_wanted_got) / sizeof(asked_wanted_got[0]); i++) {
		const uint32_t *row = asked_wanted_got[i];
		struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){
			.connections_max = row[0], .descriptors_wanted = row[1]});
		assert_int_equal(rpc_fixture_stats(&fixture).connections_max, row[2]);
		rpc_fixture_close(&fixture);
	}
}

static void says_so_when_others_have_taken_all_descriptors(void **state)
{
	(void)state;
	allow_files(256);
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	int fds[20], taken[256], count = 0;
	for (int i = 0; i < 20; i++) {
		fds[i] = new_socket();
	}
	while ((taken[count] = dup(0)) >= 0) {
		count++;
	}
	for (int i = 0; i < 20; i++) {
		expect_said(ask(greet(&fixture, fds[i]), BUSY), "ulimit -n");
	}
	while (count > 0) {
		close(taken[--count]);
	}
	ask(fds[19], OK);
	for (int i = 0; i < 20; i++) {
		close(fds[i]);
	}
	rpc_fixture_close(&fixture);
}

/* A small version of bench/disconnects.py: every second client disconnects, at each byte of a
 * message in turn, before and after it has moved to a shard thread, gracefully and with a reset. */
static void a_crowd_of_which_half_break_off_leaves_nothing_behind(void **state)
{
	(void)state;
	enum {
		CROWD = 1500
	};
	static int fds[CROWD];
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	uint32_t before = descriptors();
	for (size_t i = 0; i < CROWD; i++) {
		fds[i] = enter(&fixture);
		if (i % 4 < 2) {
			ask(fds[i], OK);
		}
	}
	assert_int_equal(rpc_fixture_stats(&fixture).connections, CROWD);
	for (size_t i = 0; i < CROWD; i += 2) {
		const struct linger reset = {.l_onoff = i % 8 < 4};
		put(fds[i], frame, 1 + i / 8 % (build(TROUPE__KIND__KIND_COMMAND, 3) - 1));
		ask(fds[i + 1], OK);
		setsockopt(fds[i], SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
		close(fds[i]);
	}
	assert_soon(rpc_fixture_stats(&fixture).connections == CROWD / 2);
	assert_int_equal(rpc_fixture_stats(&fixture).messages, CROWD);
	for (size_t i = 1; i < CROWD; i += 2) {
		close(fds[i]);
	}
	assert_soon(descriptors() == before);
	rpc_fixture_close(&fixture);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup(name, allow_all_files)
	const struct CMUnitTest tests[] = {
		TEST(returns_the_route_and_passes_over_nine_hops),
		TEST(ends_a_connection_that_does_not_speak_sp),
		TEST(shares_connections_out_among_the_workers),
		TEST(a_worker_has_turns_while_many_connections_are_readable),
		TEST(answers_all_that_was_under_way_while_a_connection_moved),
		TEST(ends_what_stalls_and_keeps_what_is_idle),
		TEST(unfinished_messages_make_room_for_others),
		TEST(cuts_off_a_client_that_never_reads_by_time_and_by_bytes),
		TEST(cuts_off_a_client_of_ws_that_never_reads),
		TEST(a_client_that_reads_late_gets_everything),
		TEST(admits_a_guest_once_there_is_a_place),
		TEST(silent_guests_do_not_keep_the_next_from_being_told),
		TEST(leaves_descriptors_to_the_store_and_to_http),
		TEST(says_so_when_others_have_taken_all_descriptors),
		TEST(a_crowd_of_which_half_break_off_leaves_nothing_behind),
	};
	getrlimit(RLIMIT_NOFILE, &files);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
