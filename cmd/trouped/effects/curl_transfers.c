/* curl_transfers.c - drives libcurl's sockets and timers from a libuv loop. */
#include "cmd/trouped/effects/curl_transfers.h"

#include <netinet/tcp.h>
#include <stdlib.h>

#include "runtime/base/assert.h"

#define SWEEP_MS        250u
#define SYN_RETRIES_MAX 6 /* Linux's default */

struct td_socket {
	uv_poll_t poll;
	LIST_ENTRY(td_socket) list;
	struct td_transfers *transfers;
	curl_socket_t fd;
};

static void transfers_collect(struct td_transfers *transfers)
{
	int count = 0;
	for (CURLMsg *message;
		(message = curl_multi_info_read(transfers->multi, &count)) != NULL;) {
		void *own = NULL;
		CURLcode code = message->data.result;
		curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &own);
		struct td_transfer *transfer = own;
		td_transfer_stop(transfers, transfer);
		transfer->done(transfer, code);
	}
}

static void transfers_act(struct td_transfers *transfers, curl_socket_t fd, int events)
{
	int running = 0;
	(void)curl_multi_socket_action(transfers->multi, fd, events, &running);
	transfers_collect(transfers);
}

/* When one address of a host has failed, libcurl 7.88 sets no timer to connect to the next address,
 * and watches no socket. So this timer runs all transfers periodically. */
static void transfers_on_sweep(uv_timer_t *timer)
{
	struct td_transfers *transfers = timer->data;
	int running = 0;
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
	(void)curl_multi_socket_all(transfers->multi, &running);
#pragma GCC diagnostic pop
	if (running == 0) {
		(void)uv_timer_stop(timer);
	}
	transfers_collect(transfers);
}

static void transfers_on_time(uv_timer_t *timer)
{
	transfers_act(timer->data, CURL_SOCKET_TIMEOUT, 0);
}

/* libuv stops polling after an error. Report the socket as ready, so that libcurl finds the
 * error. */
static void transfers_on_socket(uv_poll_t *poll, int status, int events)
{
	const struct td_socket *socket = poll->data;
	transfers_act(socket->transfers, socket->fd,
		(status < 0 || (events & UV_READABLE) != 0 ? CURL_CSELECT_IN : 0) |
			(status < 0 || (events & UV_WRITABLE) != 0 ? CURL_CSELECT_OUT : 0));
}

static int transfers_set_time(CURLM *multi, long ms, void *arg)
{
	struct td_transfers *transfers = arg;
	(void)multi;
	return ms < 0 ? uv_timer_stop(&transfers->timer)
		      : uv_timer_start(&transfers->timer, transfers_on_time, (uint64_t)ms, 0);
}

static void handle_free_data(uv_handle_t *handle)
{
	free(handle->data);
}

void td_handle_close_and_free(void *handle)
{
	uv_close(handle, handle_free_data);
}

static void transfers_forget(struct td_socket *socket)
{
	LIST_REMOVE(socket, list);
	td_handle_close_and_free(&socket->poll);
}

/* Returns NULL if libuv cannot poll the socket; its transfer then times out. */
static struct td_socket *transfers_add_socket(struct td_transfers *transfers, curl_socket_t fd)
{
	struct td_socket *socket = RT_MUST(malloc(sizeof(*socket)));
	*socket = (struct td_socket){.transfers = transfers, .fd = fd};
	if (uv_poll_init_socket(transfers->timer.loop, &socket->poll, fd) != 0) {
		free(socket);
		return NULL;
	}
	socket->poll.data = socket;
	LIST_INSERT_HEAD(&transfers->sockets, socket, list);
	curl_multi_assign(transfers->multi, fd, socket);
	return socket;
}

static int transfers_watch(CURL *easy, curl_socket_t fd, int what, void *arg, void *known)
{
	struct td_socket *socket = known;
	(void)easy;
	if (what == CURL_POLL_REMOVE) {
		if (socket != NULL) {
			transfers_forget(socket);
		}
		return 0;
	}
	socket = socket != NULL ? socket : transfers_add_socket(arg, fd);
	if (socket != NULL) {
		(void)uv_poll_start(&socket->poll,
			((what & CURL_POLL_IN) != 0 ? UV_READABLE : 0) |
				((what & CURL_POLL_OUT) != 0 ? UV_WRITABLE : 0),
			transfers_on_socket);
	}
	return 0;
}

void td_transfers_open(struct td_transfers *transfers, uv_loop_t *loop, uint32_t kept_max)
{
	*transfers = (struct td_transfers){.multi = RT_MUST(curl_multi_init())};
	(void)uv_timer_init(loop, &transfers->timer);
	(void)uv_timer_init(loop, &transfers->sweep);
	transfers->timer.data = transfers->sweep.data = transfers;
	curl_multi_setopt(transfers->multi, CURLMOPT_SOCKETFUNCTION, transfers_watch);
	curl_multi_setopt(transfers->multi, CURLMOPT_SOCKETDATA, transfers);
	curl_multi_setopt(transfers->multi, CURLMOPT_TIMERFUNCTION, transfers_set_time);
	curl_multi_setopt(transfers->multi, CURLMOPT_TIMERDATA, transfers);
	curl_multi_setopt(transfers->multi, CURLMOPT_MAXCONNECTS, (long)kept_max);
}

void td_transfers_close(struct td_transfers *transfers)
{
	curl_multi_cleanup(transfers->multi);
	while (!LIST_EMPTY(&transfers->sockets)) {
		transfers_forget(LIST_FIRST(&transfers->sockets));
	}
	uv_close((uv_handle_t *)&transfers->timer, NULL);
	uv_close((uv_handle_t *)&transfers->sweep, NULL);
}

void td_transfer_start(struct td_transfers *transfers, struct td_transfer *transfer)
{
	curl_easy_setopt(transfer->easy, CURLOPT_PRIVATE, transfer);
	CURLMcode code = curl_multi_add_handle(transfers->multi, transfer->easy);
	RT_ASSERT(code == CURLM_OK);
	if (!uv_is_active((uv_handle_t *)&transfers->sweep)) {
		(void)uv_timer_start(&transfers->sweep, transfers_on_sweep, SWEEP_MS, SWEEP_MS);
	}
}

void td_transfer_stop(struct td_transfers *transfers, struct td_transfer *transfer)
{
	(void)curl_multi_remove_handle(transfers->multi, transfer->easy);
}

/* The kernel's backoff doubles from 1 s, so with n retries it gives up after 2^(n+1) - 1 s. */
void td_transfer_limit_connect(curl_socket_t fd, uint64_t ms)
{
	int retries = 1;
	while (retries < SYN_RETRIES_MAX && ((UINT64_C(4) << retries) - 1) * 1000 <= ms) {
		retries++;
	}
	(void)setsockopt(fd, IPPROTO_TCP, TCP_SYNCNT, &retries, sizeof(retries));
}
