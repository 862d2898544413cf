/* read.h - what the strategies of read.c are told on the command line. */
#ifndef TESTS_STRATEGIES_READ_H
#define TESTS_STRATEGIES_READ_H

#include <stdint.h>

struct read_options {
	const char *url, *strategy, *prefix, *out;
	uint64_t expected;
	const char *from;   /* begin, end */
	const char *listen; /* queue */
	const char *views;  /* view: the node that has them */
	uint64_t interval;  /* milliseconds between polls; 0: long polls */
	uint64_t entities;  /* numbers 0 up to here, for "id" */
	uint64_t parts;     /* threads of "part" and "id" */
	uint64_t slow;      /* milliseconds that an event takes */
	uint64_t idle;      /* seconds without anything new, then it fails */
	uint64_t drop, twice, late, late_ms, kill_every, seed; /* faults: per mille of pages */
};

/* Starts threads that pull until the table is complete; "ready" is printed when they stand where
 * they begin. */
void pull_start(const struct read_options *options);
void pull_stop(void);

#endif
