/* Requests as bytes: what they say, and those that two programs could read differently. */
#include <stdio.h>
#include <string.h>

#include "cmd/trouped/http/parser.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define GET      "GET / HTTP/1.1\r\nHost: a\r\n"
#define POST     "POST / HTTP/1.1\r\nHost: a\r\n"
#define CHUNKED  POST "Transfer-Encoding: chunked\r\n\r\n"
#define LINE_END "a header line does not end with CR LF, or is folded"

static struct rt_arena arena;
static struct td_parser head;
static char body[256];
static size_t body_size, used;

/* The bytes come `step` at a time. "": good and whole. */
static const char *read_in_steps(const char *text, size_t size, size_t step)
{
	size_t come = 0;
	rt_arena_reset(&arena);
	body_size = used = 0;
	while (used == 0 && come < size) {
		size_t looked = come;
		come = size - come < step ? size : come + step;
		used = td_parser_head_size(text, come, looked);
	}
	if (used == 0) {
		return "no header yet";
	}
	td_parser_read_head(&head, &arena, text, used);
	while (head.error == NULL && !head.complete && used < size) {
		struct rt_bytes piece;
		used += td_parser_read_body(
			&head, text + used, size - used < step ? size - used : step, &piece);
		memcpy(body + body_size, piece.data, piece.size);
		body_size += piece.size;
	}
	body[body_size] = '\0';
	return head.error != NULL ? head.error : head.complete ? "" : "not whole yet";
}
#define SAYS(text, what) assert_string_equal(read_in_steps((text), sizeof(text) - 1, 1000), what)

static void tells_what_a_request_says(void **state)
{
	(void)state;
	SAYS("BREW /a%2Fb/\xc3\xa9?x=1=2&&flag&y= HTTP/1.1\r\nhost:\tb \r\nEmpty:\r\n"
	     "Content-Length: 2\r\nExpect: 100-Continue\r\n\r\nabGET",
		"");
	assert_string_equal(head.method, "BREW");
	assert_string_equal(head.path, "/a%2Fb/\xc3\xa9");
	assert_string_equal(td_fields_find(head.headers, "Host"), "b");
	assert_string_equal(td_fields_find(head.headers, "empty"), "");
	assert_string_equal(td_fields_find(head.parameters, "x"), "1=2");
	assert_string_equal(head.parameters->next->name, "flag");
	assert_null(td_fields_find(head.parameters, "flag"));
	assert_string_equal(td_fields_find(head.parameters, "y"), "");
	assert_string_equal(body, "ab");
	assert_true(head.expects && !head.closes);
	SAYS(POST "Transfer-Encoding: Chunked\r\n\r\n2;a=b\r\nab\r\n1\r\n\n\r\n0\r\nX: y\r\n\r\n",
		"");
	assert_string_equal(body, "ab\n");
}

static void knows_who_has_more_to_ask(void **state)
{
	(void)state;
	SAYS("GET / HTTP/1.0\r\n\r\n", "");
	assert_true(head.closes && head.http10);
	SAYS("GET / HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n", "");
	assert_false(head.closes);
	SAYS(GET "Connection: TE, close\r\n\r\n", "");
	assert_true(head.closes);
	/* As Java's client asks. */
	SAYS(POST "Connection: Upgrade\r\nUpgrade: h2c\r\nContent-Length: 2\r\n\r\nab", "");
	assert_string_equal(body, "ab");
}

static void refuses_lengths_that_contradict(void **state)
{
	(void)state;
	SAYS(POST "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n",
		"the request has both Content-Length and Transfer-Encoding");
	SAYS(POST "Content-Length: 1\r\ncontent-length: 1\r\n\r\n",
		"the request has more than one Content-Length");
	SAYS(POST "Content-Length: +1\r\n\r\n", "Content-Length is not a number");
	SAYS(POST "Content-Length: 1 2\r\n\r\n", "Content-Length is not a number");
	SAYS(POST "Content-Length:\r\n\r\n", "Content-Length is not a number");
	SAYS(POST "Content-Length: 99999999999999999999\r\n\r\n", "Content-Length is not a number");
	SAYS(POST "Transfer-Encoding: identity, chunked\r\n\r\n",
		"Transfer-Encoding is not \"chunked\"");
	SAYS("POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n",
		"Transfer-Encoding needs HTTP/1.1");
}

static void refuses_no_host_and_two(void **state)
{
	(void)state;
	SAYS("GET / HTTP/1.1\r\n\r\n", "the request must have exactly one Host header");
	SAYS(GET "Host: a\r\n\r\n", "the request must have exactly one Host header");
}

static void refuses_lines_that_do_not_end(void **state)
{
	(void)state;
	SAYS("GET / HTTP/1.1\nHost: a\r\n\r\n", LINE_END);
	SAYS(GET "X: b\n\r\n", LINE_END);
	SAYS(GET "X: b\r\n\n", LINE_END);
	SAYS(GET "X: b\rY: c\r\n\r\n", LINE_END);
	SAYS(GET "X: b\r\n c\r\n\r\n", LINE_END);
	SAYS(GET "X: b\0c\r\n\r\n", "a header contains a control character");
	SAYS(GET "X : b\r\n\r\n", "the name of a header is malformed");
	SAYS(GET "X\r\n\r\n", "the name of a header is malformed");
	SAYS("GET /a b HTTP/1.1\r\nHost: a\r\n\r\n",
		"the path contains whitespace; write a space as %20");
	SAYS(CHUNKED "2\r\nabXX0\r\n\r\n", "a chunk of the body is malformed");
	SAYS(CHUNKED "2;a\nb\r\nab\r\n0\r\n\r\n", "a chunk of the body is malformed");
	SAYS(CHUNKED "2\rXab\r\n0\r\n\r\n", "a chunk of the body is malformed");
	SAYS(CHUNKED "0\r\n\n", "a chunk of the body is malformed");
}

static void refuses_other_protocols_at_once(void **state)
{
	(void)state;
	SAYS("\x16\x03\x01",
		"the request does not begin with a method; this port expects plain HTTP");
	SAYS("GET / HTTP/2.0\r\nHost: a\r\n\r\n",
		"this server supports only HTTP/1.0 and HTTP/1.1");
	assert_int_equal(head.status, 505);
}

static int status_with(const char *before, int count, const char *after)
{
	static char text[50000];
	int size = snprintf(text, sizeof(text), "%s%0*d%s", before, count, 0, after);
	return read_in_steps(text, (size_t)size, 4096)[0] == '\0' ? 200 : head.status;
}

static void takes_long_positions_and_nothing_else_that_long(void **state)
{
	(void)state;
	assert_int_equal(status_with(GET "X: ", 8000, "\r\n\r\n"), 200);
	assert_int_equal(status_with(GET "X: ", 8200, "\r\n\r\n"), 431);
	assert_int_equal(status_with(GET "X-Position: ", 30000, "\r\n\r\n"), 200);
	assert_int_equal(status_with(GET "X-Position: ", 33000, "\r\n\r\n"), 431);
	assert_int_equal(status_with("GET /?position=", 30000, " HTTP/1.0\r\n\r\n"), 200);
	assert_int_equal(status_with("GET /", 40000, ""), 414);
}

/* Requests with a few bytes changed, dropped or put in. */
static void reads_the_same_however_the_bytes_come(void **state)
{
	(void)state;
	static const char *const good[] = {POST "Content-Length: 4\r\nX:\r\n\r\nabcdGET",
		CHUNKED "2;x\r\nab\r\nA\r\n0123456789\r\n0\r\nX: y\r\n\r\nGET",
		"GET /a?b=c&d HTTP/1.0\r\nConnection: keep-alive\r\n\r\nGET"};
	static const char bytes[] = "\r\n\t :;,0129aF?&=%\0\xff";
	struct rt_random random;
	uint32_t taken = 0;
	rt_random_seed(&random, 1);
	for (uint32_t round = 0; round < 30000; round++) {
		char text[200], first[sizeof(body)];
		size_t size = (size_t)snprintf(text, sizeof(text), "%s", good[round % 3]);
		for (uint32_t n = 1 + rt_random_below(&random, 3); n > 0; n--) {
			size_t at = rt_random_below(&random, (uint32_t)size);
			size_t gone = rt_random_below(&random, 2),
			       put = rt_random_below(&random, 2);
			memmove(text + at + put, text + at + gone, size - at - gone);
			size = size + put - gone;
			memcpy(text + at, &bytes[rt_random_below(&random, sizeof(bytes) - 1)], put);
		}
		const char *said = read_in_steps(text, size, 1000);
		size_t ends = used;
		strcpy(first, body);
		assert_string_equal(read_in_steps(text, size, 1 + round % 7), said);
		assert_string_equal(body, first);
		assert_int_equal(used, ends);
		if (said[0] == '\0') {
			taken++;
			assert_true(
				head.content_length > 0 || !memcmp(text + used - 4, "\r\n\r\n", 4));
			assert_true(head.chunked || body_size == head.content_length);
		}
	}
	assert_in_range(taken, 3000, 27000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(tells_what_a_request_says),
		cmocka_unit_test(knows_who_has_more_to_ask),
		cmocka_unit_test(refuses_lengths_that_contradict),
		cmocka_unit_test(refuses_no_host_and_two),
		cmocka_unit_test(refuses_lines_that_do_not_end),
		cmocka_unit_test(refuses_other_protocols_at_once),
		cmocka_unit_test(takes_long_positions_and_nothing_else_that_long),
		cmocka_unit_test(reads_the_same_however_the_bytes_come),
	};
	rt_arena_init(&arena, 16, 0); /* each piece a block of its own, for the sanitizer */
	int failed = cmocka_run_group_tests(tests, NULL, NULL);
	rt_arena_done(&arena);
	return failed;
}
