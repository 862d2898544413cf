/*
 * crash.h - the last line of a process that dies by a fault: in whose code, and for what.
 *
 * Code of applications runs inside the node, so a bad pointer, an abort or an exit there ends it.
 * The caller of such code says so before and after; the line then names what to look at.
 *
 * Threads: what is being done is a thread's own. rt_crash_install once, before there are others.
 */
#ifndef RUNTIME_BASE_CRASH_H
#define RUNTIME_BASE_CRASH_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/base/bytes.h"

#define RT_CRASH_TEXT 456u

/* "signal 11 in decide of order/17, Place". Ends with NUL; what does not fit is left out. */
struct rt_crash_text {
	size_t size;
	char data[RT_CRASH_TEXT];
};
/* These three are async-signal-safe. */
void rt_crash_add(struct rt_crash_text *text, const char *before, struct rt_bytes bytes);
void rt_crash_add_number(struct rt_crash_text *text, const char *before, uint64_t number);
/* As it is if it is printable, else in hexadecimal. */
void rt_crash_add_id(struct rt_crash_text *text, const char *before, struct rt_bytes id);

struct rt_crash_context {
	const char *what; /* "decide"; NULL: nothing of an application's */
	struct rt_bytes entity,
		message; /* of an entity, a command; borrowed until rt_crash_leave */
	/* Says more than these two, in the handler of rt_crash_install. May be NULL. */
	void (*describe)(struct rt_crash_text *text);
};
/* " in decide of order/17, Place"; doing.what is not NULL. */
void rt_crash_add_context(struct rt_crash_text *text, struct rt_crash_context context);
extern _Thread_local struct rt_crash_context rt_crash_context;
extern _Thread_local bool rt_crash_prepared;

/* From now on a fault writes its line to the log before it ends the process as it always did, and no
 * line follows. An exit() of an application is a fault, and ends the process with SIGABRT. A signal
 * that another process sent is nobody's fault. */
void rt_crash_install(void);
/* A stack that has no end is a fault too: its line needs room of its own in each thread. */
void rt_crash_prepare_thread(void);

static inline void rt_crash_enter(const char *what, struct rt_bytes entity, struct rt_bytes message)
{
	if (!rt_crash_prepared) {
		rt_crash_prepare_thread();
	}
	rt_crash_context = (struct rt_crash_context){what, entity, message, NULL};
}
static inline void rt_crash_leave(void)
{
	rt_crash_context.what = NULL;
}

#endif
