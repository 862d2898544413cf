/* fixture.h - an RPC server with two shard threads in front of a node that echoes, and nng as its
 * client. */
#ifndef TESTS_UNIT_CMD_TROUPED_RPC_FIXTURE_H
#define TESTS_UNIT_CMD_TROUPED_RPC_FIXTURE_H

#include <nng/nng.h>

#include "cmd/trouped/rpc/rpc_server.h"
#include "runtime/base/clock.h"
#include "tests/unit/cmd/trouped/fake_node.h"

#define PATIENCE_MS 10000

/* For what other threads bring about without a word. */
#define assert_soon(condition)                                                               \
	for (uint64_t end_ms = rt_clock_now_ms() + PATIENCE_MS; !(condition); uv_sleep(1)) { \
		assert_true(rt_clock_now_ms() < end_ms);                                     \
	}

struct fixture {
	struct sh_node *node;
	struct rt_system *workers;
	struct td_rpc_server *listener;
};

/* At the one URL of the options, or else at a free port. */
struct fixture rpc_fixture_open(struct td_rpc_server_options options);
/* Stops the server, and frees the shard threads. */
void rpc_fixture_stop(struct fixture *fixture);
void rpc_fixture_close(struct fixture *fixture);
struct td_rpc_server_stats rpc_fixture_stats(const struct fixture *fixture);

nng_socket dial_url(const char *url);
nng_socket dial(const struct fixture *fixture);
void send_bytes(nng_socket socket, const void *data, size_t size);
/* count calls with ids 100, 101, ... and the given payload. */
void send_calls(nng_socket socket, uint32_t count, uint32_t kind, struct rt_bytes payload);
/* Asserts that there are count answers with ids 100, 101, ... and this code. */
void check_answers(nng_msg *message, uint32_t count, uint32_t code);
nng_msg *expect_answers(nng_socket socket, uint32_t count, uint32_t code);
struct pr_answer first_of(nng_msg *message);

#endif
