/* line.c - the HTTP client of the thesis benchmark's load generator, and its statistics. */
#include "bench/thesis/line.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/hist.h"

#define TIMEOUT_NS (60 * SECOND_NS)
#define IDLE_NS    (30 * SECOND_NS) /* before the node would close it under a request */

static struct {
	struct line *lines;
	uint32_t count, asking;
	int epoll, timer;
	uint64_t began_ns, timer_ns, second, from_ns;
	bool counts;
	double cpu_s; /* when it began to count */
	struct rt_hist all, of_second;
	uint64_t failed, failed_before; /* it began to count */
	struct pr_buffer failure;       /* the first, as JSON */
} run;

static double cpu_seconds(void)
{
	return (double)clock() / CLOCKS_PER_SEC;
}

uint64_t lines_now_ns(void)
{
	return rt_clock_now_ns() - run.began_ns;
}

uint32_t lines_asking(void)
{
	return run.asking;
}

void lines_init(struct line *lines, uint32_t count)
{
	struct epoll_event event = {.events = EPOLLIN | EPOLLET};
	run.lines = lines;
	run.count = count;
	run.epoll = epoll_create1(0);
	run.timer = timerfd_create(CLOCK_MONOTONIC, 0);
	int failed = epoll_ctl(run.epoll, EPOLL_CTL_ADD, run.timer, &event);
	RT_ASSERT(failed == 0);
	rt_hist_reset(&run.all);
	rt_hist_reset(&run.of_second);
	run.began_ns = rt_clock_now_ns();
}

/* ---- one line ---- */
void line_close(struct line *line)
{
	if (line->fd >= 0) {
		close(line->fd);
	}
	line->fd = -1;
}

static void line_end(struct line *line, unsigned status)
{
	line->asks = false;
	run.asking--;
	pr_buffer_add(&line->body, "", 1);
	line->body.size--;
	line_answered(line, status);
}

static void line_break(struct line *line, const char *why)
{
	line_close(line);
	if (line->asks) {
		line->body.size = 0;
		pr_buffer_str(&line->body, why);
		line_end(line, 0);
	}
}

static bool line_connect(struct line *line)
{
	const struct sockaddr_in to = {.sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
		.sin_port = htons(line->port)};
	struct epoll_event event = {.events = EPOLLIN, .data.ptr = line};
	int yes = 1;
	line->fd = socket(AF_INET, SOCK_STREAM, 0);
	http_parser_init(&line->parser, HTTP_RESPONSE);
	line->parser.data = line;
	return line->fd >= 0 && connect(line->fd, (const struct sockaddr *)&to, sizeof(to)) == 0 &&
	       setsockopt(line->fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes)) == 0 &&
	       epoll_ctl(run.epoll, EPOLL_CTL_ADD, line->fd, &event) == 0;
}

void line_ask(
	struct line *line, const char *method, const char *path, const char *body, uint64_t due_ns)
{
	static struct pr_buffer text;
	text.size = 0;
	pr_buffer_str(&text, method);
	pr_buffer_str(&text, " ");
	pr_buffer_str(&text, path);
	pr_buffer_str(&text, " HTTP/1.1\r\nHost: 127.0.0.1\r\n");
	if (body != NULL) {
		pr_buffer_str(&text, "Content-Type: application/json\r\nContent-Length: ");
		pr_buffer_number(&text, strlen(body));
		pr_buffer_str(&text, "\r\n");
	}
	pr_buffer_str(&text, "\r\n");
	pr_buffer_str(&text, body != NULL ? body : "");
	line->asks = true;
	line->answered = false;
	line->due_ns = due_ns;
	line->body.size = 0;
	run.asking++;
	if ((line->fd < 0 && !line_connect(line)) ||
		send(line->fd, text.data, text.size, MSG_NOSIGNAL) != (ssize_t)text.size) {
		line_break(line, strerror(errno));
	}
}

static int line_on_body(http_parser *parser, const char *at, size_t size)
{
	pr_buffer_add(&((struct line *)parser->data)->body, at, size);
	return 0;
}

static int line_on_end(http_parser *parser)
{
	((struct line *)parser->data)->answered = true;
	return 0;
}

static void line_read(struct line *line)
{
	static const http_parser_settings settings = {
		.on_body = line_on_body, .on_message_complete = line_on_end};
	static char bytes[65536];
	ssize_t got = recv(line->fd, bytes, sizeof(bytes), MSG_DONTWAIT);
	if (got < 0 && errno == EAGAIN) {
		return;
	}
	if (got <= 0 || !line->asks) {
		line_break(line, got < 0 ? strerror(errno) : "the node closed the connection");
	} else if (http_parser_execute(&line->parser, &settings, bytes, (size_t)got) !=
		   (size_t)got) {
		line_break(line, "the answer is not HTTP");
	} else if (line->answered) {
		if (!http_should_keep_alive(&line->parser)) {
			line_close(line);
		}
		line_end(line, line->parser.status_code);
	}
}

/* ---- what became of them ---- */
void lines_count_from(uint64_t from_ns)
{
	run.from_ns = from_ns;
}

void line_note_good(const struct line *line)
{
	uint64_t took = lines_now_ns() - line->due_ns;
	rt_hist_add(&run.of_second, took);
	if (line->due_ns >= run.from_ns) {
		rt_hist_add(&run.all, took);
	}
}

void line_note_bad(const struct line *line, unsigned status)
{
	char text[200];
	*(line->due_ns >= run.from_ns ? &run.failed : &run.failed_before) += 1;
	if (run.failure.size == 0) {
		snprintf(text, sizeof(text), "%u %s", status, line->body.data);
		pr_buffer_json_string(&run.failure, rt_bytes_str(text));
	}
}

static double percentile_ms(const struct rt_hist *hist, double percent)
{
	return (double)rt_hist_percentile(hist, percent) / 1e6;
}

static void lines_end_second(uint64_t now)
{
	run.second = now / SECOND_NS;
	printf("{\"second\":%" PRIu64 ",\"requests\":%" PRIu64 ",\"asking\":%u,\"p99_ms\":%.3f}\n",
		run.second, run.of_second.count, run.asking, percentile_ms(&run.of_second, 99));
	fflush(stdout);
	rt_hist_reset(&run.of_second);
	for (struct line *line = run.lines; line < run.lines + run.count; line++) {
		if (line->fd >= 0 && now > line->due_ns + (line->asks ? TIMEOUT_NS : IDLE_NS)) {
			line_break(line, "no answer within 60 s");
		}
	}
}

void lines_wait(uint64_t until_ns)
{
	struct epoll_event events[256];
	uint64_t now = lines_now_ns(), second_ns = (run.second + 1) * SECOND_NS;
	if (!run.counts && now >= run.from_ns) {
		run.counts = true;
		run.cpu_s = cpu_seconds();
		puts("{\"counts\":true}");
		fflush(stdout);
	}
	if (now >= second_ns) {
		lines_end_second(now);
		return;
	}
	until_ns = until_ns < second_ns ? until_ns : second_ns;
	if (until_ns > now && until_ns != run.timer_ns) {
		const struct itimerspec in = {.it_value = {(time_t)((until_ns - now) / SECOND_NS),
						      (long)((until_ns - now) % SECOND_NS)}};
		(void)timerfd_settime(run.timer, 0, &in, NULL);
		run.timer_ns = until_ns;
	}
	int count = epoll_wait(run.epoll, events, 256, until_ns > now ? 1000 : 0);
	for (int i = 0; i < count; i++) {
		if (events[i].data.ptr != NULL) {
			line_read(events[i].data.ptr);
		}
	}
}

void lines_report(void)
{
	pr_buffer_str(&run.failure, run.failure.size == 0 ? "null" : "");
	printf("{\"requests\":%" PRIu64 ",\"failed\":%" PRIu64 ",\"failed_before\":%" PRIu64
	       ",\"first_failure\":%.*s,\"seconds\":%.3f,\"generator_cpu_s\":%.3f",
		run.all.count + run.failed, run.failed, run.failed_before, (int)run.failure.size,
		run.failure.data, (double)(lines_now_ns() - run.from_ns) / 1e9,
		cpu_seconds() - run.cpu_s);
	printf(",\"p50_ms\":%.3f,\"p75_ms\":%.3f,\"p95_ms\":%.3f,\"p99_ms\":%.3f,\"max_ms\":%.3f}"
	       "\n",
		percentile_ms(&run.all, 50), percentile_ms(&run.all, 75),
		percentile_ms(&run.all, 95), percentile_ms(&run.all, 99),
		(double)run.all.max / 1e6);
}
