/*
 * curl_transfers.h - libcurl's multi interface on a loop of libuv.
 *
 * Threads:  the loop's.
 * Blocking: never; libcurl looks names up in threads of its own.
 */
#ifndef CMD_TROUPED_EFFECTS_CURL_TRANSFERS_H
#define CMD_TROUPED_EFFECTS_CURL_TRANSFERS_H

#include <curl/curl.h>
#include <uv.h>

struct td_transfers {
	CURLM *multi;
	uv_timer_t timer, sweep;
	struct td_socket *sockets;
};

struct td_transfer {
	CURL *easy;
	/* Once for each start, never from inside it. It may start the transfer again, or free it. */
	void (*done)(struct td_transfer *transfer, CURLcode code);
};

/* kept_max: idle connections; at least 1. */
void td_transfers_open(struct td_transfers *transfers, uv_loop_t *loop, uint32_t kept_max);
/* None is under way. The loop has to run once more. */
void td_transfers_close(struct td_transfers *transfers);

void td_transfer_start(struct td_transfers *transfers, struct td_transfer *transfer);
/* Its done does not run. Harmless if it is not under way. */
void td_transfer_stop(struct td_transfers *transfers, struct td_transfer *transfer);

/* Makes a new socket give up connecting within about `ms`, but 3 s at the least. libcurl then goes on
 * to the name's next address. */
void td_transfer_limit_connect(curl_socket_t fd, uint64_t ms);

#endif
