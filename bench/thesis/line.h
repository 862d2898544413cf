/*
 * line.h - HTTP connections to nodes of this machine, each with one request at a time, and what
 * became of the requests: a line of JSON each second, and one in the end.
 *
 * Threads: one.
 * Failure: a request without an answer (no connection, closed, 60 s of silence) has status 0.
 */
#ifndef BENCH_THESIS_LINE_H
#define BENCH_THESIS_LINE_H

#include <http_parser.h>

#include "proto/json.h"

#define SECOND_NS UINT64_C(1000000000)

struct line {
	uint16_t port;
	int fd; /* -1: not connected */
	bool asks, answered;
	uint64_t due_ns; /* its latency counts from here */
	http_parser parser;
	struct pr_buffer body; /* with a zero behind it */
};

/* Called once for each request; it may ask again. Without an answer the body says why. */
void line_answered(struct line *line, unsigned status);

/* All zero but `port`, and -1 for fd. Their time begins now. */
void lines_init(struct line *lines, uint32_t count);
/* Connects if need be. body NULL: none. */
void line_ask(
	struct line *line, const char *method, const char *path, const char *body, uint64_t due_ns);
void line_close(struct line *line);
/* Nanoseconds since init. */
uint64_t lines_now_ns(void);
/* Takes answers, at most until then. */
void lines_wait(uint64_t until_ns);
uint32_t lines_asking(void);

/* Only requests that are due from then on count in the end. */
void lines_count_from(uint64_t from_ns);
void line_note_good(const struct line *line);
void line_note_bad(const struct line *line, unsigned status);
void lines_report(void);

#endif
