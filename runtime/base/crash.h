/*
 * crash.h - the last line of a process that dies by a fault: in whose code, and for what.
 *
 * Code of applications runs inside the node, so a bad pointer there ends it. The caller of such
 * code says so before and after; the line then names what to look at.
 *
 * Threads: what is being done is a thread's own. rt_crash_report once, before there are others.
 */
#ifndef RUNTIME_BASE_CRASH_H
#define RUNTIME_BASE_CRASH_H

#include <stddef.h>

#include "runtime/base/bytes.h"

struct rt_doing {
	const char *what;            /* "decide"; NULL: nothing of an application's */
	struct rt_bytes whose, with; /* of an entity, a command; borrowed until rt_crash_done */
};
extern _Thread_local struct rt_doing rt_doing;

static inline void rt_crash_doing(const char *what, struct rt_bytes whose, struct rt_bytes with)
{
	rt_doing = (struct rt_doing){what, whose, with};
}
static inline void rt_crash_done(void)
{
	rt_doing.what = NULL;
}

/* From now on a fault writes its line to the log before it ends the process as it always did. */
void rt_crash_report(void);
/* A stack that has no end is a fault too: its line needs room of its own, in each thread that calls
 * code of applications. */
void rt_crash_thread(void);

#endif
