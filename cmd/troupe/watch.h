/*
 * watch.h - one question to a node, shown once, or with --watch again every second.
 *
 * On a terminal a picture lies over the last one; what is wrong stands below it, and the last
 * picture stays. Elsewhere pictures stand behind each other.
 *
 * Threads: one. With --watch it returns when nobody reads any more; signals end the process.
 */
#ifndef CMD_TROUPE_WATCH_H
#define CMD_TROUPE_WATCH_H

#include "cmd/troupe/client.h"

/* Adds the payload of an answer as text for people. An error: it cannot be read, info says why. */
typedef rt_err tr_watch_add(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info);

struct tr_watch {
	struct troupe_call call;
	tr_watch_add *add; /* With --json the payload is shown as it came instead. */
};

enum tr_exit tr_watch(const struct tr_options *options, const struct tr_watch *watch);

/* On standard error. The reason may be a worker's text. */
void tr_print_refusal(const char *reason);

void tr_pause_ms(uint32_t ms);

#endif
