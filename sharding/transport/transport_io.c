/* transport_io.c - reads and writes the bytes of a transport socket, plain or through TLS. */
#include <errno.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include "sharding/transport/socket.h"
#include "sharding/transport/transport_core.h"

static ssize_t bytes_unseal(
	struct sh_watch *watch, const struct iovec *parts, size_t count, const char **why)
{
	ssize_t sum = 0;
	for (size_t i = 0; i < count; i++) {
		ssize_t got = rt_tls_read(watch->tls, parts[i].iov_base, parts[i].iov_len);
		if (got < 0 && sum == 0) {
			*why = rt_tls_end_reason(watch->tls);
			return -1;
		}
		sum += got > 0 ? got : 0;
		if (got != (ssize_t)parts[i].iov_len) {
			break;
		}
	}
	return sum;
}

ssize_t sh_watch_read(
	struct sh_watch *watch, const struct iovec *parts, size_t count, const char **why)
{
	if (watch->tls != NULL) {
		return bytes_unseal(watch, parts, count, why);
	}
	struct msghdr message = {.msg_iov = (struct iovec *)(uintptr_t)parts, .msg_iovlen = count};
	ssize_t got = recvmsg(watch->fd, &message, 0);
	if (got < 0 && (errno == EAGAIN || errno == EINTR)) {
		return 0;
	}
	if (got <= 0) {
		*why = got == 0 ? "the peer closed the connection" : sh_socket_error(errno);
		return -1;
	}
	return got;
}

size_t sh_watch_write(struct sh_watch *watch, const struct iovec *parts, size_t count)
{
	struct msghdr message = {.msg_iov = (struct iovec *)(uintptr_t)parts, .msg_iovlen = count};
	ssize_t size =
		watch->tls != NULL
			? rt_tls_write(watch->tls, rt_bytes_of(parts->iov_base, parts->iov_len))
			: sendmsg(watch->fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
	if (size < 0 && watch->tls != NULL) {
		(void)shutdown(watch->fd, SHUT_RDWR); /* so that epoll reports the failure */
	}
	return size < 0 ? 0 : (size_t)size;
}

int sh_watch_secure(struct sh_transport *transport, struct sh_watch *watch, const char **why)
{
	int done = rt_tls_handshake(watch->tls);
	if (done < 0) {
		*why = rt_tls_end_reason(watch->tls);
	} else {
		(void)sh_watch_want(
			transport, watch, rt_tls_wants_write(watch->tls) ? EPOLLOUT : EPOLLIN);
	}
	return done;
}

bool sh_watch_has_input(const struct sh_watch *watch)
{
	return watch->tls != NULL && rt_tls_has_input(watch->tls);
}
