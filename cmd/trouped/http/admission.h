/*
 * admission.h - the HTTP server's listening socket, and its limits on connections and event
 * streams.
 *
 * Every connection is accepted at once. If no slot is free it becomes an overflow connection and
 * waits for its request header, so that an event stream can still get a stream slot and a rejection
 * has the form that the client expects. After a short time, or when there are too many overflow
 * connections, it gets 503 without its request being read. Some file descriptors are always left to
 * the store, and one spare is kept for sending rejections.
 *
 * A connection is untrusted until it shows a valid token, or, with TLS but no tokens, until its
 * handshake is complete. An untrusted connection is evicted when slots run out. TLS handshakes, and
 * all requests of an untrusted connection after its first, wait in a fair queue
 * (runtime/tls/handshake_queue.h).
 *
 * Threads: the HTTP server's thread.
 */
#ifndef CMD_TROUPED_HTTP_ADMISSION_H
#define CMD_TROUPED_HTTP_ADMISSION_H

#include "cmd/trouped/http/connection.h"
#include "runtime/base/err.h"

struct td_http_admission {
	/* The listening socket and the spare descriptor; -1 if not open. */
	int fd, spare;
	/* File descriptors from this number on are reserved for the store. */
	int fd_ceiling;
	uint64_t descriptors;
	uint32_t taken[TD_SLOT_KINDS], most[TD_SLOT_KINDS];
	struct td_http_conn_list overflow;
	struct rt_handshake_queue handshakes; /* the untrusted connections */
	/* When accepting resumes after descriptors or memory ran out; 0 if it is not paused. */
	uint64_t paused_until_ms;
};

/* Computes the limits, starts to listen and sets server->url. Returns RT_E_INVAL for a malformed
 * address, or RT_E_IO if it cannot listen. */
RT_NODISCARD rt_err td_http_admission_open(struct td_http_server *server, struct rt_errinfo *info);
/* Closes the listening socket. Idempotent. */
void td_http_admission_close(struct td_http_server *server);
void td_http_admission_accept(struct td_http_server *server);
/* Admits or rejects the overflow connections that have waited long enough. Returns the time in ms
 * at which to call it again, or UINT64_MAX if nothing is pending. */
uint64_t td_http_admission_sweep(struct td_http_server *server);

/* Claims a slot for a connection whose request header has arrived. Returns NULL if the connection
 * has a slot. Otherwise writes the reason to `why` and returns `why`. */
const char *td_http_admission_claim(struct td_http_conn *conn, char *why, size_t room);
/* Returns false if the connection's file descriptor is one of those reserved for the store. */
bool td_http_admission_fd_allowed(const struct td_http_conn *conn);
void td_http_admission_move(struct td_http_conn *conn, enum td_slot_kind slot);
/* Marks the connection as trusted or not. An untrusted connection is in the handshake queue and may
 * be evicted. */
void td_http_admission_set_trusted(struct td_http_conn *conn, bool known);
void td_http_admission_leave(struct td_http_conn *conn);

#endif
