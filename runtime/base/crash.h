/*
 * crash.h - logs which application code was running when the process crashed.
 *
 * Application code runs inside the node, so a bad pointer, an abort() or an exit() in it ends the
 * node. The node calls rt_crash_enter before such code and rt_crash_leave after it. The last log
 * line of a crash then names the function, the entity and the command.
 *
 * Threads: each thread has its own rt_crash_context. Call rt_crash_install once, before other
 *          threads start.
 */
#ifndef RUNTIME_BASE_CRASH_H
#define RUNTIME_BASE_CRASH_H

#include <stddef.h>

#include "runtime/base/bytes.h"

#define RT_CRASH_TEXT 456u

/* A crash message being built, such as "signal 11 in decide of order/17, Place". `data` is
 * NUL-terminated, and text that does not fit is dropped. */
struct rt_crash_text {
	size_t size;
	char data[RT_CRASH_TEXT];
};
/* Appends `before` and then `bytes`. This function and the next two are async-signal-safe. */
void rt_crash_add(struct rt_crash_text *text, const char *before, struct rt_bytes bytes);
void rt_crash_add_number(struct rt_crash_text *text, const char *before, uint64_t number);
/* Appends `before` and then the id: unchanged if it is printable ASCII, otherwise in
 * hexadecimal. */
void rt_crash_add_id(struct rt_crash_text *text, const char *before, struct rt_bytes id);

/* Describes the application code that a thread is running. */
struct rt_crash_context {
	/* The name of the function, such as "decide", or NULL if no application code is running. */
	const char *what;
	/* The entity and the command or event that it handles. Both are borrowed until
	 * rt_crash_leave. */
	struct rt_bytes entity, message;
	/* Appends a fuller description instead of `entity` and `message`. The function runs in the
	 * signal handler. May be NULL. */
	void (*describe)(struct rt_crash_text *text);
};
/* Appends a description such as " in decide of order/17, Place". context.what must not be NULL. */
void rt_crash_add_context(struct rt_crash_text *text, struct rt_crash_context context);
extern _Thread_local struct rt_crash_context rt_crash_context;
extern _Thread_local bool rt_crash_prepared;

/* Installs handlers that write one last log line on a fatal signal, and then let the signal end the
 * process as usual. An exit() in application code counts as a crash and ends the process with
 * SIGABRT. A signal that another process sent is not blamed on application code. */
void rt_crash_install(void);
/* Gives the calling thread an alternate signal stack, so that a stack overflow can be logged
 * too. */
void rt_crash_prepare_thread(void);

/* Records that this thread is about to run the application function `what`, until
 * rt_crash_leave. */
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
