/*
 * seeds.h - the command line of a simulator. It runs seeds in child processes, and prints the trace
 * of a seed that fails.
 *
 *   -s first    the first seed
 *   -n seeds    the number of seeds: runs first to first + n - 1
 *   -b seconds  begins no further seed of those n after this time
 *   -f file     also runs the seeds in the file, one on each line; # starts a comment
 *   -j jobs     the number of processes
 *   -k          keeps going after a seed has failed
 *   -v          prints one line for each event
 *   -t seconds  how much of the trace a failure prints (default: 3)
 *   -d          prints a hash of each seed's whole trace
 *   -p seconds  prints a progress line at this interval
 *   -l n        biases every seed towards the program's n-th scenario (from 1), if it has several
 *
 * Each job is a process that takes the next seed. If a seed fails, by a check or by a signal, it is
 * run again with tracing on.
 */
#ifndef TESTS_SUPPORT_SEEDS_H
#define TESTS_SUPPORT_SEEDS_H

#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "runtime/base/annot.h"

#define SEEDS_RING     (8u * 1024u * 1024u)
#define SEEDS_STATS    80u
#define SEEDS_US(n)    ((uint64_t)(n) * UINT64_C(1000000))
#define SEEDS_EXIT_BAD 3

struct seeds_trace {
	bool on;     /* format lines at all */
	bool print;  /* to stdout */
	bool digest; /* into hash */
	uint64_t hash;
	char failure[512];
	/* The last lines, each ended by a newline; a ring. */
	uint64_t end;
	char ring[];
};

struct seeds_program {
	/* Counters that a run adds to, in the order of their names; the first counts seeds. */
	const char *const *stats;
	uint32_t stat_count;
	/* Returns when all is well; else it ends the process (seeds_failed). */
	void (*run)(uint64_t seed, uint32_t leaning, uint64_t *stats, struct seeds_trace *trace);
};

/* Exit code: 0 all good, 1 something failed, 2 usage. */
int seeds_main(int argc, char **argv, const struct seeds_program *program);

/* A line with its time in microseconds in front. Only when trace->on. */
void seeds_line(struct seeds_trace *trace, uint64_t now_us, const char *format, va_list args)
	RT_PRINTF(3, 0);
/* The seed failed; ends the process. */
[[noreturn]] void seeds_failed(struct seeds_trace *trace, uint64_t seed, const char *shape,
	uint64_t now_us, const char *text);

#endif
