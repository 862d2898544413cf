/*
 * curl_transfers.h - runs libcurl's multi interface on a libuv loop.
 *
 * Threads:  the loop's thread.
 * Blocking: never; libcurl resolves names in its own threads.
 */
#ifndef CMD_TROUPED_EFFECTS_CURL_TRANSFERS_H
#define CMD_TROUPED_EFFECTS_CURL_TRANSFERS_H

#include <curl/curl.h>
#include <sys/queue.h>
#include <uv.h>

struct td_transfers {
	CURLM *multi;
	uv_timer_t timer, sweep;
	LIST_HEAD(, td_socket) sockets;
};

struct td_transfer {
	CURL *easy;
	/* Runs once for each td_transfer_start, never from inside that call. It may restart or free
	 * the transfer. */
	void (*done)(struct td_transfer *transfer, CURLcode code);
};

/* Attaches libcurl to the loop. kept_max is the maximum number of idle connections, at least 1. */
void td_transfers_open(struct td_transfers *transfers, uv_loop_t *loop, uint32_t kept_max);
/* Closes libcurl's handles; no transfer may be in flight. The loop must run once more
 * afterwards. */
void td_transfers_close(struct td_transfers *transfers);

void td_transfer_start(struct td_transfers *transfers, struct td_transfer *transfer);
/* Aborts a transfer without running its `done`. Does nothing if the transfer is not in flight. */
void td_transfer_stop(struct td_transfers *transfers, struct td_transfer *transfer);

/* Makes a new socket give up connecting within about `ms`, but 3 s at the least. libcurl then goes
 * on to the name's next address. */
void td_transfer_limit_connect(curl_socket_t fd, uint64_t ms);

/* Closes a libuv handle, and then frees its `data`, which is the struct that contains it. */
void td_handle_close_and_free(void *handle);

#endif
