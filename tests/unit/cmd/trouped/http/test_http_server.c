/* test_http_server.c - the HTTP server in front of a fake node: uploads, deferred responses, and a
 * stop in the middle of a request. */
#include <arpa/inet.h>
#include <jansson.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/examples/account/application.h"
#include "cmd/trouped/http/body.h"
#include "cmd/trouped/http/http_server.h"
#include "cmd/trouped/http/upload.h"
#include "proto/json_load.h"
#include "tests/support/test.h"
#include "tests/unit/cmd/trouped/fake_node.h"

static struct sh_node *node;
static struct td_http_server *server;
static struct ac_registry *registry;

/* ---- a route that takes files ---- */
/* What the route was given; written by the server's thread before the response. */
static char seen[512];

static void describe(struct td_upload *upload)
{
	size_t at = 0;
	for (uint32_t i = 0; i < upload->part_count; i++) {
		struct td_upload_part *part = &upload->parts[i];
		char content[32] = "";
		int fd = td_upload_keep(part);
		ssize_t size = read(fd, content, sizeof(content) - 1);
		close(fd);
		at += (size_t)snprintf(seen + at, sizeof(seen) - at, "%s(%s) %llu %zd %.5s;",
			part->name, part->filename, (unsigned long long)part->size, size, content);
	}
}

static void take_now(void *arg, struct td_upload *upload)
{
	assert_ptr_equal(arg, &node);
	describe(upload);
	troupe_http_respond_text(upload->http, 202, NULL, seen, strlen(seen));
}

static void *respond_later(void *later)
{
	td_upload_respond(later, 422, "{\"late\":true}", 13);
	return NULL;
}

static void take_later(void *arg, struct td_upload *upload)
{
	pthread_t thread;
	(void)arg;
	pthread_create(&thread, NULL, respond_later, td_upload_later(upload));
	pthread_detach(thread);
}

static const struct td_upload_route now = {
	{"POST", "/files/{name}", "", NULL, NULL, NULL, NULL}, 300000, NULL, NULL, take_now, &node};
static const struct td_upload_route later = {
	{"GET", "/later", "", NULL, NULL, NULL, NULL}, 0, NULL, NULL, take_later, NULL};
static const struct td_upload_route *const uploads[] = {&now, &later, NULL};

/* ---- requests ---- */
static int dial(void)
{
	struct sockaddr_in to = {.sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
		.sin_port = htons(
			(uint16_t)strtoul(strrchr(td_http_server_url(server), ':') + 1, NULL, 10))};
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	assert_int_equal(connect(fd, (const struct sockaddr *)&to, sizeof(to)), 0);
	return fd;
}

static void say(int fd, const char *text, size_t size)
{
	assert_int_equal(send(fd, text, size, MSG_NOSIGNAL), size);
}

/* All until the connection ends. */
static const char *hear(int fd)
{
	static char text[8192];
	size_t size = 0;
	ssize_t got;
	while ((got = read(fd, text + size, sizeof(text) - 1 - size)) > 0) {
		size += (size_t)got;
	}
	text[size] = '\0';
	close(fd);
	return text;
}

static const char *ask(const char *line, const char *headers, const char *body, size_t size)
{
	char head[512];
	int fd = dial();
	int length = snprintf(head, sizeof(head),
		"%s HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: %zu\r\n%s\r\n",
		line, size, headers);
	say(fd, head, (size_t)length);
	say(fd, body, size);
	return hear(fd);
}

static void describe_too_many_views(void *arg, struct pr_buffer *out)
{
	(void)arg;
	while (!out->failed) {
		pr_buffer_printf(out, "%65536s", "");
	}
}

static int set_up_routes(const char *const *routes)
{
	node = fake_node_new();
	registry = ac_registry_new();
	assert_err(ac_registry_add_application(registry, &account_application, NULL), RT_OK);
	const struct td_http_server_options options = {.address = "127.0.0.1:0",
		.registry = registry,
		.node = node,
		.routes = routes,
		.uploads = uploads,
		.views.status = describe_too_many_views,
		.requests_max = 4,
		.connections_max = 8};
	struct rt_errinfo info = {0};
	assert_err(td_http_server_open(&options, &server, &info), RT_OK);
	return 0;
}

static int set_up(void **state)
{
	(void)state;
	/* Without operations, whose metrics would call the node now and then. */
	static const char *const routes[] = {"application", "examples", "v1", "pages", NULL};
	return set_up_routes(routes);
}

static int set_up_operations(void **state)
{
	(void)state;
	static const char *const routes[] = {"operations", NULL};
	return set_up_routes(routes);
}

static int tear_down(void **state)
{
	(void)state;
	td_http_server_close(server);
	fake_node_free(node);
	ac_registry_free(registry);
	return 0;
}

/* ---- what holds ---- */
static void gives_parts_as_files(void **state)
{
	(void)state;
	static char body[200000];
	static const char head[] =
		"--bb\r\nContent-Disposition: form-data; name=\"one\"; filename=\"a.csv\"\r\n\r\n"
		"hello\r\n--bb\r\nContent-Disposition: form-data; name=\"two\"\r\n\r\n";
	static const char tail[] = "\r\n--bb--\r\n";
	size_t size = sizeof(head) - 1 + 150000 + sizeof(tail) - 1;
	memset(body, 'y', sizeof(body));
	memcpy(body, head, sizeof(head) - 1);
	memcpy(body + sizeof(head) - 1 + 150000, tail, sizeof(tail) - 1);
	const char *answer = ask(
		"POST /files/x", "Content-Type: multipart/form-data; boundary=bb\r\n", body, size);
	assert_non_null(strstr(answer, "HTTP/1.1 202 "));
	assert_non_null(strstr(answer, "one(a.csv) 5 5 hello;two() 150000 31 yyyyy;"));
}

static void gives_any_other_body_as_one_file(void **state)
{
	(void)state;
	const char *answer = ask("POST /files/x", "Content-Type: text/csv\r\n", "a,b\n", 4);
	assert_non_null(strstr(answer, "() 4 4 a,b\n"));
}

/* As on file systems that have no files without a name. */
static void files_may_need_a_name(void **state)
{
	(void)state;
	char dir[] = "/tmp/troupe-test-XXXXXX", other[64];
	char *path = NULL;
	assert_non_null(mkdtemp(dir));
	snprintf(other, sizeof(other), "%s/kept", dir);
	int fd = td_files_open(dir, 0, &path);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, "x", 1), 1);
	assert_int_equal(link(path, other), 0);
	td_files_sweep(dir);
	assert_int_equal(access(path, F_OK), -1);
	assert_int_equal(unlink(other), 0);
	assert_int_equal(rmdir(dir), 0);
	free(path);
	close(fd);
}

static void refuses_forms_that_are_none(void **state)
{
	(void)state;
	static const char form[] = "Content-Type: multipart/form-data; boundary=bb\r\n";
	static char large[300001];
	assert_non_null(strstr(
		ask("POST /files/x", "Content-Type: multipart/x\r\n", "a", 1), "HTTP/1.1 415 "));
	assert_non_null(
		strstr(ask("POST /files/x", form, "--bb\r\nnonsense", 14), "HTTP/1.1 400 "));
	assert_non_null(strstr(ask("POST /files/x", "", large, sizeof(large)), "HTTP/1.1 413 "));
}

static void waits_for_an_answer_from_elsewhere(void **state)
{
	(void)state;
	const char *answer = ask("GET /later", "", "", 0);
	assert_non_null(strstr(answer, "HTTP/1.1 422 "));
	assert_non_null(strstr(answer, "{\"late\":true}"));
}

static void fails_instead_of_sending_half_a_status(void **state)
{
	(void)state;
	const char *answer = ask("GET /v1/status", "", "", 0);
	assert_non_null(strstr(answer, "HTTP/1.1 500 "));
	assert_non_null(strstr(answer, "too large to send"));
}

static void refuses_what_is_too_much_at_once(void **state)
{
	(void)state;
	int fds[4];
	static const char query[] =
		"GET /accounts/x HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
	fake_node_hold(node, true);
	for (uint32_t i = 0; i < 4; i++) {
		fds[i] = dial();
		say(fds[i], query, sizeof(query) - 1);
	}
	fake_node_wait_seen(node, 4);
	const char *answer = ask("GET /accounts/y", "", "", 0);
	assert_non_null(strstr(answer, "HTTP/1.1 503 "));
	assert_non_null(strstr(answer, "Retry-After: 1"));
	fake_node_hold(node, false);
	for (uint32_t i = 0; i < 4; i++) {
		assert_non_null(strstr(hear(fds[i]), "HTTP/1.1 200 "));
	}
}

static void assert_comes_again(const char *answer)
{
	assert_non_null(strstr(answer, "HTTP/1.1 200 "));
	assert_non_null(strstr(answer, "text/event-stream"));
	assert_non_null(strstr(answer, "\r\n\r\nretry: 5000\n"));
}

/* Any other status would end it for good. */
static void lets_an_event_source_come_again(void **state)
{
	(void)state;
	static const char accept[] = "Accept: text/event-stream\r\n";
	static const char query[] =
		"GET /v1/feed?wait=9 HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
	int fds[4];
	fake_node_hold(node, true);
	for (uint32_t i = 0; i < 4; i++) {
		fds[i] = dial();
		say(fds[i], query, sizeof(query) - 1);
	}
	fake_node_wait_seen(node, 4);
	assert_comes_again(ask("GET /v1/feed", accept, "", 0));
	fake_node_hold(node, false);
	for (uint32_t i = 0; i < 4; i++) {
		assert_null(strstr(hear(fds[i]), "too many"));
	}
	td_http_server_stop(server);
	assert_comes_again(ask("GET /v1/feed", accept, "", 0));
}

static void *let_go(void *arg)
{
	(void)arg;
	fake_node_hold(node, false);
	return NULL;
}

static _Atomic size_t json_allocations;

static void *count_json_allocation(size_t size)
{
	json_allocations++;
	return malloc(size);
}

static void parses_a_body_with_many_wrong_fields_once(void **state)
{
	(void)state;
	struct pr_buffer body = {0};
	for (int i = 0; i < 1000; i++) {
		pr_buffer_printf(&body, "%s\"f%d\":1", i == 0 ? "{" : ",", i);
	}
	pr_buffer_str(&body, "}");
	json_allocations = 0;
	json_t *parsed = NULL;
	assert_err(pr_json_load(rt_bytes_of(body.data, body.size), &parsed, NULL), RT_OK);
	json_decref(parsed);
	size_t one_parse = atomic_exchange(&json_allocations, 0);
	const char *response = ask("POST /accounts/a/deposits", "", body.data, body.size);
	assert_non_null(strstr(response, "HTTP/1.1 400 "));
	assert_non_null(strstr(response, "\"f14\""));
	assert_in_range(json_allocations, one_parse, 2 * one_parse - 1);
	pr_buffer_clear(&body);
}

static void answers_what_is_under_way_before_it_closes(void **state)
{
	(void)state;
	static const char query[] = "GET /accounts/x HTTP/1.1\r\nHost: a\r\n\r\n";
	fake_node_hold(node, true);
	int fd = dial(), idle = dial();
	say(fd, query, sizeof(query) - 1);
	fake_node_wait_seen(node, 1);
	td_http_server_stop(server);
	const char *refused = ask("GET /accounts/y", "", "", 0);
	assert_non_null(strstr(refused, "HTTP/1.1 503 "));
	assert_non_null(strstr(refused, "the node is shutting down"));
	assert_non_null(strstr(refused, "Retry-After: 1\r\n"));
	pthread_t thread;
	pthread_create(&thread, NULL, let_go, NULL);
	td_http_server_close(server);
	pthread_join(thread, NULL);
	server = NULL;
	const char *answer = hear(fd);
	assert_non_null(strstr(answer, "HTTP/1.1 200 "));
	assert_non_null(strstr(answer, "Connection: close"));
	assert_string_equal(hear(idle), "");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(gives_parts_as_files),
		TEST(gives_any_other_body_as_one_file),
		TEST(files_may_need_a_name),
		TEST(refuses_forms_that_are_none),
		TEST(waits_for_an_answer_from_elsewhere),
		cmocka_unit_test_setup_teardown(
			fails_instead_of_sending_half_a_status, set_up_operations, tear_down),
		TEST(refuses_what_is_too_much_at_once),
		TEST(lets_an_event_source_come_again),
		TEST(parses_a_body_with_many_wrong_fields_once),
		TEST(answers_what_is_under_way_before_it_closes),
	};
	json_set_alloc_funcs(count_json_allocation, free);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
