/* subprocess.c - starts and stops a process group, and keeps the tail of its output. */
#include "cmd/troupe/rehearse/subprocess.h"

#include <poll.h>
#include <signal.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define GRACE_MS 2000u

static ssize_t subprocess_write(void *cookie, const char *data, size_t size)
{
	struct tr_subprocess *process = cookie;
	size_t added = size < TR_TAIL_BYTES ? size : TR_TAIL_BYTES;
	size_t kept = process->tail_size < TR_TAIL_BYTES - added ? process->tail_size
								 : TR_TAIL_BYTES - added;
	memmove(process->tail, process->tail + process->tail_size - kept, kept);
	memcpy(process->tail + kept, data + size - added, added);
	process->tail_size = kept + added;
	if (process->verbose) {
		(void)fwrite(data, 1, size, stderr);
	}
	return (ssize_t)size;
}

void tr_subprocess_init(struct tr_subprocess *process, const char *name, bool verbose)
{
	*process = (struct tr_subprocess){.child.out = -1, .verbose = verbose};
	snprintf(process->child.name, sizeof(process->child.name), "%s", name);
	process->child.log = RT_MUST(
		fopencookie(process, "w", (cookie_io_functions_t){.write = subprocess_write}));
}

rt_err tr_subprocess_start(
	struct tr_subprocess *process, const char *const *argv, struct rt_errinfo *info)
{
	process->tail_size = 0;
	RT_TRY(tr_child_start(&process->child, argv, info));
	process->group = process->child.pid;
	return RT_OK;
}

bool tr_subprocess_stop(struct tr_subprocess *process, int signal, uint32_t grace_ms)
{
	struct tr_child *child = &process->child;
	const uint64_t end_ms = rt_clock_now_ms() + grace_ms;
	bool killed = false;
	if (child->pid != 0 && signal != 0) {
		(void)kill(-process->group, signal);
	}
	while (child->pid != 0 && !tr_child_reap(child)) {
		if (!killed && rt_clock_now_ms() >= end_ms) {
			tr_child_signal(child, SIGKILL);
			killed = true;
		}
		(void)poll(NULL, 0, 2);
		tr_child_read(child);
	}
	if (process->group != 0) {
		(void)kill(-process->group, SIGKILL);
		process->group = 0;
	}
	(void)fflush(child->log);
	return !killed;
}

void tr_subprocess_print_tail(const struct tr_subprocess *process)
{
	const char *from = process->tail, *end = process->tail + process->tail_size;
	const char *first_end = memchr(from, '\n', process->tail_size);
	if (process->tail_size == TR_TAIL_BYTES && first_end != NULL) {
		from = first_end + 1;
	}
	if (!process->verbose) {
		(void)fwrite(from, 1, (size_t)(end - from), stderr);
	}
}

void tr_subprocess_done(struct tr_subprocess *process)
{
	if (process->child.log != NULL) {
		(void)tr_subprocess_stop(process, SIGTERM, GRACE_MS);
		tr_child_done(&process->child);
	}
}
