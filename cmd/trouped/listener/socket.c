#include "cmd/trouped/listener/socket.h"

#include <errno.h>
#include <nng/protocol/reqrep0/rep.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "proto/client/now.h"
#include "proto/client/url.h"
#include "proto/guard.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"

#define FRAME_SLACK     64u /* SP header in front of a message */
#define CLOSE_WITHIN_MS 1000u

rt_err td_socket_open(
	struct td_socket *socket, nng_pipe_cb on_pipe, void *arg, struct rt_errinfo *info)
{
	int failed = nng_rep0_open(&socket->at);
	if (failed != 0) {
		return rt_errinfo_set(info, RT_E_NOMEM, "open socket: %s", nng_strerror(failed));
	}
	socket->open = true;
	/* Before listening: nng's default is no limit at all. */
	failed = nng_socket_set_size(socket->at, NNG_OPT_RECVMAXSZ, PR_FRAME_MAX + FRAME_SLACK);
	if (failed == 0) {
		failed = nng_pipe_notify(socket->at, NNG_PIPE_EV_ADD_PRE, on_pipe, arg);
	}
	if (failed == 0) {
		failed = nng_pipe_notify(socket->at, NNG_PIPE_EV_REM_POST, on_pipe, arg);
	}
	if (failed != 0) {
		return rt_errinfo_set(info, RT_E_IO, "set up socket: %s", nng_strerror(failed));
	}
	return RT_OK;
}

/* What clients dial: the port that the system chose in place of 0. */
static char *rep_socket_dialable(nng_listener at, const char *url)
{
	char text[512];
	int port = 0;
	size_t length = strlen(url);
	if (length > 2 && strcmp(url + length - 2, ":0") == 0 &&
		nng_listener_get_int(at, NNG_OPT_TCP_BOUND_PORT, &port) == 0) {
		snprintf(text, sizeof(text), "%.*s:%d", (int)(length - 2), url, port);
		return strdup(text);
	}
	return strdup(url);
}

static int rep_socket_listen_at(struct td_socket *socket, const char *url, nng_listener *out)
{
	int failed = nng_listener_create(out, socket->at, url);
	if (failed == 0) {
		/* Only tcp has it; a dead peer would keep its place for ever. */
		(void)nng_listener_set_bool(*out, NNG_OPT_TCP_KEEPALIVE, true);
		failed = nng_listener_start(*out, 0);
	}
	return failed;
}

/* At all addresses of a name that are this machine's, and on one port. */
static int listen_everywhere(struct td_socket *socket, const char *url, nng_listener *out)
{
	char all[PR_ADDRESSES_MAX][PR_URL_MAX];
	uint32_t count = pr_url_addresses(url, all), there = 0;
	int failed = 0, absent = 0;
	if (count == 0) {
		return rep_socket_listen_at(socket, url, out);
	}
	for (uint32_t i = 0; i < count; i++) {
		nng_listener at;
		char *bound = there > 0 ? rep_socket_dialable(*out, all[i]) : NULL;
		int result = rep_socket_listen_at(socket, bound != NULL ? bound : all[i], &at);
		free(bound);
		if (result == 0) {
			*out = there++ == 0 ? at : *out;
		} else {
			*(result == NNG_EADDRINVAL ? &absent : &failed) = result;
		}
	}
	return failed != 0 || there > 0 ? failed : absent;
}

rt_err td_socket_listen(struct td_socket *socket, const char *url, struct rt_errinfo *info)
{
	RT_ASSERT(socket->url_count < TD_URLS_MAX);
	nng_listener at;
	int failed = listen_everywhere(socket, url, &at);
	if (failed != 0) {
		return rt_errinfo_set(info, failed == NNG_EINVAL ? RT_E_INVAL : RT_E_IO,
			"listen on %s: %s", url, nng_strerror(failed));
	}
	socket->urls[socket->url_count++] = RT_MUST(rep_socket_dialable(at, url));
	return RT_OK;
}

static void *rep_socket_close(void *arg)
{
	struct td_socket *socket = arg;
	nng_close(socket->at);
	sem_post(&socket->closed);
	return NULL;
}

bool td_socket_close(struct td_socket *socket)
{
	pthread_t thread;
	const struct timespec until = pr_wait_until(CLOSE_WITHIN_MS);
	sem_init(&socket->closed, 0, 0);
	if (pthread_create(&thread, NULL, rep_socket_close, socket) != 0) {
		return false;
	}
	int result;
	while ((result = sem_clockwait(&socket->closed, CLOCK_MONOTONIC, &until)) != 0 &&
		errno == EINTR) {
	}
	if (result != 0) {
		pthread_detach(thread);
		rt_log(RT_LOG_WARN, "listener",
			"nng does not close its connections; left as they are");
		return false;
	}
	pthread_join(thread, NULL);
	sem_destroy(&socket->closed);
	return true;
}

void td_socket_done(struct td_socket *socket)
{
	for (size_t i = 0; i < socket->url_count; i++) {
		free(socket->urls[i]);
	}
}
