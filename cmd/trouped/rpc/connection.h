/* connection.h - a connection over tcp or ipc, for connection.c and unauthenticated.c; in its hall. */
#ifndef CMD_TROUPED_RPC_CONNECTION_H
#define CMD_TROUPED_RPC_CONNECTION_H

#include "cmd/trouped/rpc/rpc_core.h"
#include "cmd/trouped/rpc/socket_io.h"

/*   SERVED --leave--> MOVING --arrive--> SERVED
 *      +-----close--> CLOSING --libuv has let go--> CLOSED --its last message is done--> freed */
enum connection_state {
	CONNECTION_MOVING, /* also when it is new */
	CONNECTION_SERVED,
	CONNECTION_CLOSING,
	CONNECTION_CLOSED
};

struct td_connection {
	struct td_peer peer;
	enum connection_state state;
	struct td_socket_io sock;
	bool needs_tls;
	struct rt_unauth_conn unauth; /* in the lobby's crowd until it is known, if there is one */
	uv_poll_t poll;
	int events; /* that it waits for */
	struct rt_post arrival;
	struct rt_timer pause_reads;
	bool paused; /* until that fires it is not read */
	struct td_frames frames;

	/* In the lists of its hall, and in that of the entrance. */
	TAILQ_ENTRY(td_connection) in_all, in_answered, in_stalled, in_overflow;
	bool answered, stalled;
	uint64_t accepted_ms, stalled_ms;
	size_t progress_bytes; /* since stalled_ms */
	size_t held_bytes;
};

/* After each it may be closing, but is still there. */
void td_connection_receive(struct td_connection *connection);
bool td_connection_flush(struct td_connection *connection); /* false: it has to be closed */
void td_connection_close(struct td_connection *connection);

#endif
