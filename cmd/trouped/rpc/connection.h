/* connection.h - the state of a TCP or IPC connection, shared by connection.c and
 * unauthenticated.c. Only the thread of the connection's I/O loop may touch it. */
#ifndef CMD_TROUPED_RPC_CONNECTION_H
#define CMD_TROUPED_RPC_CONNECTION_H

#include "cmd/trouped/rpc/rpc_core.h"
#include "cmd/trouped/rpc/socket_io.h"

/*   SERVED --leave--> MOVING --arrive--> SERVED
 *      +-----close--> CLOSING --libuv has let go--> CLOSED --its last message is done--> freed */
enum connection_state {
	CONNECTION_MOVING, /* Between two I/O loops, or new. */
	CONNECTION_SERVED,
	CONNECTION_CLOSING,
	CONNECTION_CLOSED
};

struct td_connection {
	struct td_peer peer;
	enum connection_state state;
	struct td_socket_io sock;
	bool needs_tls;
	/* The entry in the accept loop's handshake queue, if the server uses that queue. The
	 * connection leaves the queue once it is trusted. */
	struct rt_unauth_conn unauth;
	uv_poll_t poll;
	int events; /* the libuv events being polled for */
	struct rt_post arrival;
	struct rt_timer pause_reads;
	bool paused; /* Reading is paused until the timer above fires. */
	struct td_frames frames;

	/* Links in the three lists of the I/O loop, and in the acceptor's overflow list. */
	TAILQ_ENTRY(td_connection) in_all, in_answered, in_stalled, in_overflow;
	bool answered, stalled;
	uint64_t accepted_ms, stalled_ms;
	size_t progress_bytes; /* read or written since stalled_ms */
	size_t held_bytes;
};

/* After any of these calls the connection may be closing, but its memory is still valid. */
void td_connection_receive(struct td_connection *connection);
/* Writes the buffered output. Returns false if the connection must be closed. */
bool td_connection_flush(struct td_connection *connection);
void td_connection_close(struct td_connection *connection);

#endif
