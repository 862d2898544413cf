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

struct td_http_admission {
	int fd, spare;  /* -1: none */
	int fd_ceiling; /* descriptors from here on are the store's */
	uint64_t descriptors;
	uint32_t taken[TD_SLOT_KINDS], most[TD_SLOT_KINDS];
	struct td_http_conn_list overflow;
	struct rt_handshake_queue handshakes; /* the strangers */
	uint64_t paused_until_ms;             /* nothing can be accepted; 0: it can */
};

/* Sets the limits, listens and writes gateway->url. RT_E_INVAL: no address. RT_E_IO. */
RT_NODISCARD rt_err td_http_admission_open(struct td_http_server *server, struct rt_errinfo *info);
/* Nobody more comes in. Idempotent. */
void td_http_admission_close(struct td_http_server *server);
void td_http_admission_accept(struct td_http_server *server);
/* Refuses those who have stood long enough. When to call again; UINT64_MAX: never. */
uint64_t td_http_admission_sweep(struct td_http_server *server);

/* Its header has come. NULL: it has a seat now, for requests. Else why not, in `why`. */
const char *td_http_admission_claim(struct td_http_conn *conn, char *why, size_t room);
/* False: it came when only the store's descriptors were left. */
bool td_http_admission_fd_allowed(const struct td_http_conn *conn);
void td_http_admission_move(struct td_http_conn *conn, enum td_slot_kind slot);
/* known false: it is a stranger from now on, if it was not. */
void td_http_admission_set_trusted(struct td_http_conn *conn, bool known);
void td_http_admission_leave(struct td_http_conn *conn);

#endif
