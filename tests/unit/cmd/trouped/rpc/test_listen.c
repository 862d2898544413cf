/* Every kind of URL, with nng's own client at the other end. */
#include <fcntl.h>
#include <nng/nng.h>
#include <nng/protocol/reqrep0/rep.h>
#include <nng/protocol/reqrep0/req.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "proto/troupe.pb-c.h"
#include "tests/support/test.h"
#include "tests/unit/cmd/trouped/rpc/fixture.h"

static char folder[] = "/tmp/troupe-ports-XXXXXX";
static char path[64], ipc[80];

/* A small message, and one that takes several reads and writes. */
static void expect_echoes(const char *url)
{
	static uint8_t large[200000];
	for (size_t i = 0; i < sizeof(large); i++) {
		large[i] = (uint8_t)(i % 251);
	}
	nng_socket socket = dial_url(url);
	for (size_t size = 2; size <= sizeof(large); size *= 100000) {
		send_calls(socket, 4, TROUPE__KIND__KIND_COMMAND, rt_bytes_of(large, size));
		nng_msg *message = expect_answers(socket, 4, TROUPE__CODE__CODE_OK);
		assert_true(rt_bytes_equal(first_of(message).payload, rt_bytes_of(large, size)));
		nng_msg_free(message);
	}
	nng_close(socket);
}

/* Connects to `host` with the port that was bound, or to the server's own URL if host is NULL. */
static void expect_served(const char *url, const char *host)
{
	char other[80];
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){.urls = &url});
	const char *said = td_rpc_server_url(fixture.listener, 0);
	snprintf(other, sizeof(other), "%s%s", host != NULL ? host : "", strrchr(said, ':'));
	expect_echoes(host != NULL ? other : said);
	assert_soon(rpc_fixture_stats(&fixture).connections == 0);
	rpc_fixture_close(&fixture);
}

static void expect_refused(const char *url, const char *why)
{
	struct td_rpc_server *listener = NULL;
	struct rt_errinfo info = {0};
	char expected[sizeof(info.text)];
	const struct td_rpc_server_options options = {.urls = &url, .url_count = 1};
	assert_err(td_rpc_server_open(&options, &listener, &info), RT_E_IO);
	snprintf(expected, sizeof(expected), "listen on %s: %s", url, why);
	assert_string_equal(info.text, expected);
}

static void serves_every_kind_of_url(void **state)
{
	(void)state;
	char url[80];
	expect_served("tcp4://127.0.0.1:0", NULL);
	expect_served("TCP://localhost:0", "tcp://127.0.0.1");
	expect_served("tcp://*:0", "tcp://127.0.0.1");
	expect_served("tcp://:0", "tcp://127.0.0.1");
	expect_served("ws://127.0.0.1:0", NULL);
	expect_served("ws://127.0.0.1:0/troupe", NULL);
	expect_served("inproc://door", NULL);
	expect_served(ipc, NULL);
	assert_int_not_equal(access(path, F_OK), 0);
	snprintf(url, sizeof(url), "unix://%s", path);
	expect_served(url, NULL);
	snprintf(url, sizeof(url), "abstract://troupe%%00%%2f%d", (int)getpid());
	expect_served(url, NULL);
}

static void serves_ipv6(void **state)
{
	(void)state;
	const struct sockaddr_in6 six = {
		.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
	int fd = socket(AF_INET6, SOCK_STREAM, 0);
	bool there = bind(fd, (const struct sockaddr *)&six, sizeof(six)) == 0;
	close(fd);
	if (!there) {
		skip();
	}
	expect_served("tcp://[::1]:0", NULL);
	expect_served("tcp6://[::1]:0", NULL);
	expect_served("tcp6://*:0", "tcp://[::1]");
}

static void takes_over_the_file_of_a_dead_node_only(void **state)
{
	(void)state;
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	strcpy(address.sun_path, path);
	int fd = socket(AF_UNIX, SOCK_STREAM, 0);
	assert_int_equal(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
	assert_int_equal(listen(fd, 8), 0);
	expect_refused(ipc, "Address already in use");
	close(fd);
	assert_int_equal(access(path, F_OK), 0);
	expect_served(ipc, NULL);

	fd = open(path, O_WRONLY | O_CREAT, 0600);
	assert_int_equal(write(fd, "dear", 4), 4);
	close(fd);
	expect_refused(ipc, "Address already in use");
	assert_int_equal(unlink(path), 0);
}

static void says_what_is_wrong_with_a_url(void **state)
{
	(void)state;
	char url[140] = "ipc:///";
	memset(url + 7, 'x', 107);
	expect_refused(url, "the socket's path must have 1 to 107 bytes");
	expect_refused("tcp://127.0.0.1:65536", "the port must be at most 65535");
	expect_refused("tcp://127.0.0.1:0/x", "a tcp URL must have only a host and a port");
	expect_refused("abstract://a%2", "two hexadecimal digits must follow each % in the name");
}

static void *run_device(void *arg)
{
	const nng_socket *sides = arg;
	(void)nng_device(sides[0], sides[1]);
	return NULL;
}

static void answers_through_a_device(void **state)
{
	(void)state;
	struct fixture fixture = rpc_fixture_open((struct td_rpc_server_options){0});
	nng_socket sides[2];
	pthread_t thread;
	assert_int_equal(nng_rep0_open_raw(&sides[0]), 0);
	assert_int_equal(nng_req0_open_raw(&sides[1]), 0);
	assert_int_equal(nng_listen(sides[0], "inproc://device", NULL, 0), 0);
	assert_int_equal(nng_dial(sides[1], td_rpc_server_url(fixture.listener, 0), NULL, 0), 0);
	assert_int_equal(pthread_create(&thread, NULL, run_device, sides), 0);
	expect_echoes("inproc://device");
	nng_close(sides[0]);
	nng_close(sides[1]);
	pthread_join(thread, NULL);
	rpc_fixture_close(&fixture);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(serves_every_kind_of_url),
		cmocka_unit_test(serves_ipv6),
		cmocka_unit_test(takes_over_the_file_of_a_dead_node_only),
		cmocka_unit_test(says_what_is_wrong_with_a_url),
		cmocka_unit_test(answers_through_a_device),
	};
	if (mkdtemp(folder) == NULL) {
		return 1;
	}
	snprintf(path, sizeof(path), "%s/rpc", folder);
	snprintf(ipc, sizeof(ipc), "ipc://%s", path);
	int failed = cmocka_run_group_tests(tests, NULL, NULL);
	rmdir(folder);
	return failed;
}
