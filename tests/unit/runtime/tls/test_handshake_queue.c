/* The order in which conns are served and sent away. */
#include <arpa/inet.h>
#include <string.h>
#include <unistd.h>

#include "runtime/tls/handshake_queue.h"
#include "tests/support/test.h"

#define MANY (RT_HANDSHAKES_MAX + 2)

static uv_loop_t loop;
static struct rt_handshake_queue queue;
static struct rt_unauth_conn conns[MANY], *served;
static int here, there; /* sockets whose other ends have different addresses */

static void serve(struct rt_unauth_conn *stranger)
{
	assert_null(served);
	served = stranger;
}

static int socket_with(const char *address)
{
	struct sockaddr_in other = {.sin_family = AF_INET, .sin_port = htons(9)};
	const int fd = socket(AF_INET, SOCK_DGRAM, 0);
	inet_pton(AF_INET, address, &other.sin_addr);
	assert_int_equal(connect(fd, (struct sockaddr *)&other, sizeof(other)), 0);
	return fd;
}

/* Number 0 comes from there, all others from here. */
static int gather(void **state)
{
	(void)state;
	here = socket_with("127.0.0.1");
	there = socket_with("127.0.0.2");
	uv_loop_init(&loop);
	rt_handshake_queue_init(&queue, &loop, serve);
	queue.secret[0] = queue.secret[1] = 1; /* with which the two are not hashed alike */
	memset(conns, 0, sizeof(conns));
	for (size_t i = 0; i < MANY; i++) {
		rt_handshake_queue_join(&queue, &conns[i], i == 0 ? there : here);
	}
	return 0;
}

static int disperse(void **state)
{
	(void)state;
	for (size_t i = 0; i < MANY; i++) {
		rt_handshake_queue_leave(&queue, &conns[i]);
	}
	assert_true(queue.count == 0 && queue.handshaking_count == 0 &&
		    rt_handshake_queue_victim(&queue) == NULL);
	assert_false(uv_loop_alive(&loop));
	uv_close((uv_handle_t *)&queue.idle, NULL);
	uv_run(&loop, UV_RUN_NOWAIT);
	close(here);
	close(there);
	return uv_loop_close(&loop);
}

static ptrdiff_t next(void)
{
	served = NULL;
	uv_run(&loop, UV_RUN_NOWAIT);
	return served != NULL ? served - conns : -1;
}

static void the_latest_is_first_and_addresses_take_turns(void **state)
{
	(void)state;
	rt_handshake_queue_push(&queue, &conns[1]);
	rt_handshake_queue_push(&queue, &conns[0]);
	for (size_t i = 2; i <= 9; i++) {
		rt_handshake_queue_push(&queue, &conns[i]);
	}
	rt_handshake_queue_leave(&queue, &conns[8]);
	assert_int_equal(next(), 9);
	assert_int_equal(next(), 0);
	assert_int_equal(next(), 7);
}

static void one_who_keeps_talking_goes_to_the_end(void **state)
{
	(void)state;
	rt_handshake_queue_push(&queue, &conns[1]);
	for (size_t i = 0; i < RT_HANDSHAKE_STEPS; i++) {
		rt_handshake_queue_push(&queue, &conns[2]);
		assert_int_equal(next(), 2);
	}
	rt_handshake_queue_push(&queue, &conns[2]);
	assert_int_equal(next(), 1);
	assert_int_equal(next(), 2);
	assert_int_equal(next(), -1);
}

static void the_address_with_most_gives_way(void **state)
{
	(void)state;
	assert_ptr_equal(rt_handshake_queue_victim(&queue), &conns[1]);
	for (size_t i = 0; i < RT_HANDSHAKES_MAX; i++) {
		assert_null(rt_handshake_queue_set_open(&queue, &conns[i], true));
	}
	assert_null(rt_handshake_queue_set_open(&queue, &conns[1], false));
	assert_null(rt_handshake_queue_set_open(&queue, &conns[MANY - 2], true));
	assert_ptr_equal(rt_handshake_queue_set_open(&queue, &conns[MANY - 1], true), &conns[2]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			the_latest_is_first_and_addresses_take_turns, gather, disperse),
		cmocka_unit_test_setup_teardown(
			one_who_keeps_talking_goes_to_the_end, gather, disperse),
		cmocka_unit_test_setup_teardown(the_address_with_most_gives_way, gather, disperse),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
