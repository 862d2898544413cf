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

struct tr_watch {
	struct troupe_call call;
	/* The answer as text for people. False: it cannot be read, info says why. With --json it is
	 * shown as it came. */
	bool (*add)(const struct tr_options *options, const struct troupe_answer *answer,
		struct pr_text *out, struct rt_errinfo *info);
};

enum tr_exit tr_watch(const struct tr_options *options, const struct tr_watch *watch);

void tr_pause_ms(uint32_t ms);

#endif
