/*
 * admission.h - who is let in: the listening socket, and how many connections and streams there are.
 *
 * Every connection is accepted at once. One for which there is no seat stands until its header has
 * come, so that a stream can still get one of its own and a refusal has the form that the client
 * understands; after a moment, or when too many stand, it is refused unheard. A part of the
 * descriptors is left to the store whoever uses up the others, and one is kept to say no with.
 *
 * Where tokens are required, a connection is a stranger until it shows a good one; with TLS alone,
 * until its handshake is over. When there is no seat, a stranger gives up its own. Handshakes,
 * and all requests of a stranger but its first, wait for turns (handshake_queue.h).
 *
 * Threads: the gateway's.
 */
#ifndef CMD_TROUPED_HTTP_ADMISSION_H
#define CMD_TROUPED_HTTP_ADMISSION_H

#include "cmd/trouped/http/connection.h"
#include "runtime/base/err.h"

struct td_seats {
	int fd, spare; /* -1: none */
	int ceiling;   /* descriptors from here on are the store's */
	uint64_t descriptors;
	uint32_t taken[TD_SEATS], most[TD_SEATS];
	struct td_client_list standing;
	struct rt_handshake_queue crowd; /* the strangers */
	uint64_t deaf_until_ms;          /* nothing can be accepted; 0: it can */
};

/* Sets the limits, listens and writes gateway->url. RT_E_INVAL: no address. RT_E_IO. */
RT_NODISCARD rt_err td_seats_open(struct td_gateway *gateway, struct rt_errinfo *info);
/* Nobody more comes in. Idempotent. */
void td_seats_close(struct td_gateway *gateway);
void td_seats_accept(struct td_gateway *gateway);
/* Refuses those who have stood long enough. When to call again; UINT64_MAX: never. */
uint64_t td_seats_sweep(struct td_gateway *gateway);

/* Its header has come. NULL: it has a seat now, for requests. Else why not, in `why`. */
const char *td_seats_claim(struct td_client *client, char *why, size_t room);
/* False: it came when only the store's descriptors were left. */
bool td_seats_can_stay(const struct td_client *client);
void td_seats_move(struct td_client *client, enum td_seat seat);
/* known false: it is a stranger from now on, if it was not. */
void td_seats_know(struct td_client *client, bool known);
void td_seats_leave(struct td_client *client);

#endif
