/* wake.c - wakes a libuv loop through an eventfd. */
#include "runtime/sched/wake.h"

#include <errno.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "runtime/base/assert.h"

static void wake_on_poll(uv_poll_t *poll, int status, int events)
{
	struct rt_wake *wake = poll->data;
	eventfd_t sends;
	(void)status;
	(void)events;
	if (eventfd_read(wake->fd, &sends) == 0) {
		wake->woken(wake->arg);
	}
}

int rt_wake_open(struct rt_wake *wake, uv_loop_t *loop, void (*woken)(void *arg), void *arg)
{
	*wake = (struct rt_wake){
		.fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC), .woken = woken, .arg = arg};
	int failed = wake->fd < 0 ? uv_translate_sys_error(errno)
				  : uv_poll_init(loop, &wake->poll, wake->fd);
	if (failed == 0) {
		wake->poll.data = wake;
		return uv_poll_start(&wake->poll, UV_READABLE, wake_on_poll);
	}
	if (wake->fd >= 0) {
		close(wake->fd);
		wake->fd = -1;
	}
	return failed;
}

void rt_wake_send(struct rt_wake *wake)
{
	int failed = eventfd_write(wake->fd, 1);
	RT_ASSERT(failed == 0);
}

static void on_closed(uv_handle_t *handle)
{
	struct rt_wake *wake = handle->data;
	close(wake->fd);
	wake->fd = -1; /* A late send then fails instead of writing into another file. */
}

void rt_wake_close(struct rt_wake *wake)
{
	if (wake->fd >= 0) {
		uv_close((uv_handle_t *)&wake->poll, on_closed);
	}
}
