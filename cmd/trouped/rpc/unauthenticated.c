/* Connections in the lobby that nobody knows yet: their turns, and who goes when room is short. */
#include "cmd/trouped/rpc/connection.h"
#include "runtime/base/container.h"

static struct td_connection *strangers_connection(struct rt_unauth_conn *stranger)
{
	return RT_CONTAINER(stranger, struct td_connection, stranger);
}

void td_strangers_serve(struct rt_unauth_conn *stranger)
{
	struct td_connection *connection = strangers_connection(stranger);
	td_connection_receive(connection);
	struct rt_unauth_conn *other =
		rt_handshake_queue_set_open(&connection->peer.listener->entrance.crowd, stranger,
			td_channel_shakes_hands(&connection->channel));
	if (other != NULL) {
		td_connection_close(strangers_connection(other));
	}
}

bool td_hall_dismiss_guest(struct td_hall *lobby, uint64_t age_ms)
{
	struct td_connection *oldest = TAILQ_FIRST(&lobby->listener->entrance.guests);
	if (oldest == NULL || oldest->came_ms + age_ms > rt_thread_now_ms(lobby->worker)) {
		return false;
	}
	(void)td_connection_flush(oldest);
	td_connection_close(oldest);
	return true;
}

bool td_strangers_dismiss(const struct td_peer *favoured, uint64_t age_ms)
{
	struct td_listener *listener = favoured->listener;
	struct rt_unauth_conn *spare = rt_handshake_queue_victim(&listener->entrance.crowd);
	if (spare == NULL || &strangers_connection(spare)->peer == favoured ||
		strangers_connection(spare)->came_ms + age_ms >
			rt_thread_now_ms(listener->lobby->worker)) {
		return false;
	}
	td_connection_close(strangers_connection(spare));
	return true;
}
