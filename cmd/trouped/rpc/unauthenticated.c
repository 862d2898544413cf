/* unauthenticated.c - serves the connections in the handshake queue, and evicts unauthenticated or
 * overflow connections when slots run out. Runs on the accept loop. */
#include "cmd/trouped/rpc/connection.h"
#include "runtime/base/container.h"

static struct td_connection *unauthenticated_connection(struct rt_unauth_conn *unauth)
{
	return RT_CONTAINER(unauth, struct td_connection, unauth);
}

void td_unauthenticated_serve(struct rt_unauth_conn *unauth)
{
	struct td_connection *connection = unauthenticated_connection(unauth);
	td_connection_receive(connection);
	struct rt_unauth_conn *other =
		rt_handshake_queue_set_open(&connection->peer.server->acceptor.handshakes, unauth,
			td_socket_io_in_handshake(&connection->sock));
	if (other != NULL) {
		td_connection_close(unauthenticated_connection(other));
	}
}

bool td_overflow_evict(struct td_io_loop *accept_loop, uint64_t age_ms)
{
	struct td_connection *oldest = TAILQ_FIRST(&accept_loop->server->acceptor.overflow);
	if (oldest == NULL ||
		oldest->accepted_ms + age_ms > rt_thread_now_ms(accept_loop->thread)) {
		return false;
	}
	(void)td_connection_flush(oldest);
	td_connection_close(oldest);
	return true;
}

bool td_unauthenticated_evict(const struct td_peer *favoured, uint64_t age_ms)
{
	struct td_rpc_server *server = favoured->server;
	struct rt_unauth_conn *spare = rt_handshake_queue_victim(&server->acceptor.handshakes);
	if (spare == NULL || &unauthenticated_connection(spare)->peer == favoured ||
		unauthenticated_connection(spare)->accepted_ms + age_ms >
			rt_thread_now_ms(server->accept_loop->thread)) {
		return false;
	}
	td_connection_close(unauthenticated_connection(spare));
	return true;
}
