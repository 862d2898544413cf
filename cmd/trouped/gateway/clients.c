/* The connections of the gateway, and how long each may take. The library closes connections that
 * are silent, but not those that send a byte a second. */
#include <stdlib.h>
#include <sys/socket.h>

#include "cmd/trouped/gateway/received.h"
#include "cmd/trouped/gateway/server.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define SWEEP_MS   250u
#define HEADER_MS  5000u  /* from its first byte to its last */
#define BODY_MS    10000u /* and more for what has come, */
#define BODY_RATE  16u    /* a millisecond for so many bytes of it */
#define READING_MS 60000u
#define ENDING_MS  1000u /* of each, once the gateway closes */

void td_server_client(struct td_client *client, enum td_client_state state)
{
	client->state = state;
	client->since_ms = 0; /* the next sweep says when that was */
	client->body_bytes = 0;
}

static void on_sweep(uv_timer_t *timer);

void td_server_on_connection(void *arg, struct MHD_Connection *connection, void **context,
	enum MHD_ConnectionNotificationCode code)
{
	struct td_gateway *gateway = arg;
	struct td_client *client = *context;
	if (code == MHD_CONNECTION_NOTIFY_STARTED) {
		client = RT_MUST(calloc(1, sizeof(*client)));
		client->fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)
				     ->connect_fd;
		client->since_ms = rt_clock_now_ms(); /* all that comes is of a header */
		if (LIST_EMPTY(&gateway->clients)) {
			uv_timer_start(&gateway->sweep, on_sweep, SWEEP_MS, SWEEP_MS);
		}
		LIST_INSERT_HEAD(&gateway->clients, client, link);
		*context = client;
	} else if (client != NULL) {
		LIST_REMOVE(client, link);
		free(client);
		*context = NULL;
	}
}

/* An idle connection becomes one that sends a header when bytes have come that no request took. */
static void look_at_idle(struct td_client *client)
{
	uint64_t bytes = td_received(client->fd);
	if (client->since_ms == 0) {
		client->received = bytes;
	} else if (bytes != client->received) {
		td_server_client(client, TD_CLIENT_HEADER);
	}
}

static uint64_t limit_ms(const struct td_gateway *gateway, const struct td_client *client)
{
	if (client->state == TD_CLIENT_IDLE || client->state == TD_CLIENT_WAITING) {
		return UINT64_MAX; /* the library's, and the call's */
	}
	if (gateway->ending) {
		return ENDING_MS;
	}
	return client->state == TD_CLIENT_HEADER    ? HEADER_MS
	       : client->state == TD_CLIENT_BODY    ? BODY_MS + client->body_bytes / BODY_RATE
	       : client->state == TD_CLIENT_READING ? READING_MS
						    : UINT64_MAX;
}

static void on_sweep(uv_timer_t *timer)
{
	struct td_gateway *gateway = timer->data;
	uint64_t now = rt_clock_now_ms();
	if (LIST_EMPTY(&gateway->clients)) {
		uv_timer_stop(timer); /* an idle node sleeps */
	}
	struct td_client *client;
	LIST_FOREACH (client, &gateway->clients, link) {
		if (client->state == TD_CLIENT_IDLE) {
			look_at_idle(client);
		}
		if (client->since_ms == 0) {
			client->since_ms = now;
		} else if (now - client->since_ms > limit_ms(gateway, client)) {
			shutdown(client->fd, SHUT_RDWR);
		}
	}
}
