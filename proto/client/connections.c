/*
 * connections.c - the thread that connects, reconnects and polls a client's connections, and
 * matches responses to requests.
 */
#include "proto/client/connections.h"

#include <stdio.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "proto/client/link.h"
#include "proto/client/monotonic.h"
#include "proto/client/thread.h"
#include "runtime/base/backoff.h"

#define PAUSE_MS     20u /* first reconnect backoff; doubles */
#define PAUSE_MAX_MS 500u
#define GREETING_MS  5000u /* timeout from the DNS lookup to the node's greeting */
#define LOOK_MS      2u    /* polling interval during a DNS lookup */

/* IDLE -> BACKOFF -> DIALING -> UP. A failure in DIALING or UP leads back to BACKOFF. */
enum connection_stage {
	CONNECTION_IDLE,
	CONNECTION_BACKOFF,
	CONNECTION_DIALING,
	CONNECTION_UP
};

struct pr_connection {
	struct pr_connections *connections;
	char url[PR_URL_MAX], host[PR_HOST_MAX];
	pr_connection_fn *changed;
	void *arg;

	enum connection_stage stage;
	/* In BACKOFF, when the next attempt starts; in DIALING, when the attempt times out. */
	uint64_t due_ms;
	uint32_t pause_ms;
	struct pr_link link;           /* Only connections_run reads, opens and closes the link. */
	struct pr_exchange *exchanges; /* unfinished exchanges, oldest first */
	uint32_t request_id;           /* the last request id that was used */
	char last_error[256];
	bool permanent;
	bool once; /* if true, a failure leads to IDLE instead of BACKOFF */
};

struct pr_connections {
	struct rt_tls *tls;
	struct pr_trust_file ca_file;
	void (*delivered)(void *arg);
	void *arg;
	int wake_fd; /* an eventfd that wakes the thread */
	pthread_t thread;
	bool started;

	pthread_mutex_t lock;
	bool stopping;
	uint32_t count;
	struct pr_connection all[PR_CONNECTIONS_MAX + PR_ROUTES_MAX];
};

static void connections_wake(struct pr_connections *connections)
{
	(void)eventfd_write(connections->wake_fd, 1);
}

/* Lock held. New messages are given to the link only once its output buffer is empty, so a message
 * that is cancelled and resent cannot pile up behind a node that does not read. */
static void connection_flush(struct pr_connection *connection)
{
	if (connection->stage != CONNECTION_UP || connection->link.out.size > 0) {
		return;
	}
	for (struct pr_exchange *exchange = connection->exchanges; exchange != NULL;
		exchange = exchange->next) {
		if (exchange->request_id != 0 || exchange->cancelled) {
			continue;
		}
		connection->request_id = connection->request_id % PR_LINK_REQUEST_MAX + 1;
		uint8_t *at = pr_link_add(
			&connection->link, connection->request_id, exchange->message.size);
		if (at != NULL) {
			memcpy(at, exchange->message.data, exchange->message.size);
			exchange->request_id = connection->request_id;
		}
	}
	pr_link_flush(&connection->link);
}

/* ---- the thread: these functions need the lock, and release it around callbacks ---- */

static void connection_end_exchange(struct pr_connection *connection, struct pr_exchange **place,
	enum pr_exchange_end end, struct rt_bytes answer)
{
	struct pr_exchange *exchange = *place;
	*place = exchange->next;
	pthread_mutex_unlock(&connection->connections->lock);
	exchange->done(exchange->arg, end, answer);
	pthread_mutex_lock(&connection->connections->lock);
}

/* Ends the exchanges that will get no response. Other threads only append to the list. */
static void connection_sweep(struct pr_connection *connection)
{
	bool stands = connection->stage == CONNECTION_UP;
	for (struct pr_exchange **place = &connection->exchanges; *place != NULL;) {
		const struct pr_exchange *exchange = *place;
		if (stands && !exchange->cancelled) {
			place = &(*place)->next;
			continue;
		}
		enum pr_exchange_end sent = stands ? PR_EXCHANGE_CANCELLED : PR_EXCHANGE_BROKE;
		connection_end_exchange(connection, place,
			exchange->request_id != 0 ? sent : PR_EXCHANGE_UNSENT,
			(struct rt_bytes){0});
	}
}

static void connection_notify(struct pr_connection *connection, bool connected)
{
	pthread_mutex_unlock(&connection->connections->lock);
	connection->changed(connection->arg, connected);
	pthread_mutex_lock(&connection->connections->lock);
}

static void connection_drop(struct pr_connection *connection, const char *why, uint64_t now_ms)
{
	bool stood = connection->stage == CONNECTION_UP;
	snprintf(connection->last_error, sizeof(connection->last_error), "%s", why);
	connection->permanent =
		connection->link.permanent &&
		!pr_link_reload_trust(&connection->link, &connection->connections->ca_file);
	pr_link_close(&connection->link);
	connection->stage = connection->once ? CONNECTION_IDLE : CONNECTION_BACKOFF;
	connection->pause_ms =
		rt_backoff_next_ms(stood ? 0 : connection->pause_ms, PAUSE_MS, PAUSE_MAX_MS);
	/* Jitter, so that the clients of a node do not all reconnect at once. */
	connection->due_ms = now_ms + connection->pause_ms / 2 +
			     (now_ms + (uint64_t)gettid()) % (connection->pause_ms / 2);
	if (stood) {
		connection_notify(connection, false);
	}
}

/* Does the link's I/O and completes exchanges. Returns true if a response has arrived. */
static bool connection_listen(struct pr_connection *connection, short allowed)
{
	bool answered = false;
	struct rt_bytes answer;
	uint32_t request_id;
	pr_link_process(&connection->link, allowed);
	while (pr_link_next(&connection->link, &request_id, &answer)) {
		struct pr_exchange **place = &connection->exchanges;
		while (*place != NULL && (request_id == 0 || (*place)->request_id != request_id)) {
			place = &(*place)->next;
		}
		if (*place != NULL) {
			connection_end_exchange(connection, place, PR_EXCHANGE_ANSWERED, answer);
			answered = true;
		}
	}
	if (connection->stage == CONNECTION_DIALING && connection->link.greeted &&
		connection->link.broken == NULL) {
		connection->stage = CONNECTION_UP;
		connection->last_error[0] = '\0';
		connection->permanent = false;
		connection_notify(connection, true);
	}
	return answered;
}

/* Dials, flushes or drops the connection as needed. Returns the time at which to call this function
 * again, or UINT64_MAX if nothing is scheduled. */
static uint64_t connection_run_due(struct pr_connection *connection, uint64_t now_ms)
{
	if (connection->stage == CONNECTION_BACKOFF && connection->due_ms <= now_ms) {
		connection->stage = CONNECTION_DIALING;
		connection->due_ms = now_ms + GREETING_MS;
		pr_link_open(&connection->link, connection->url, connection->connections->tls,
			connection->host);
	}
	connection_flush(connection);
	if (connection->link.broken != NULL) {
		connection_drop(connection, connection->link.broken, now_ms);
	} else if (connection->stage == CONNECTION_DIALING && connection->due_ms <= now_ms) {
		connection_drop(connection, "no node completed the handshake within 5 s", now_ms);
	}
	connection_sweep(connection);
	if (connection->stage == CONNECTION_IDLE || connection->stage == CONNECTION_UP) {
		return UINT64_MAX;
	}
	bool looks = connection->stage == CONNECTION_DIALING && connection->link.lookup != NULL;
	return looks ? now_ms + LOOK_MS : connection->due_ms;
}

/* Runs one iteration of the poll loop. The lock is released during poll(); a thread that changes a
 * connection meanwhile writes to wake_fd to end the wait. */
static void connections_turn(struct pr_connections *connections)
{
	struct pollfd fds[PR_CONNECTIONS_MAX + PR_ROUTES_MAX + 1];
	const uint32_t count = connections->count;
	uint64_t now_ms = pr_now_ms(), next_ms = UINT64_MAX;
	for (uint32_t i = 0; i < count; i++) {
		uint64_t due_ms = connection_run_due(&connections->all[i], now_ms);
		next_ms = due_ms < next_ms ? due_ms : next_ms;
		fds[i] = pr_link_pollfd(&connections->all[i].link);
	}
	fds[count] = (struct pollfd){.fd = connections->wake_fd, .events = POLLIN};
	pthread_mutex_unlock(&connections->lock);
	int wait_ms = next_ms > now_ms ? (int)(next_ms - now_ms) : 0;
	(void)poll(fds, count + 1, next_ms == UINT64_MAX ? -1 : wait_ms);
	if (fds[count].revents != 0) {
		eventfd_t rings;
		(void)eventfd_read(connections->wake_fd, &rings);
	}
	pthread_mutex_lock(&connections->lock);
	bool answered = false;
	for (uint32_t i = 0; i < count; i++) {
		if (connections->all[i].stage >= CONNECTION_DIALING) {
			answered =
				connection_listen(&connections->all[i], fds[i].revents) || answered;
		}
	}
	if (answered) {
		pthread_mutex_unlock(&connections->lock);
		connections->delivered(connections->arg);
		pthread_mutex_lock(&connections->lock);
	}
}

static void *connections_run(void *arg)
{
	struct pr_connections *connections = arg;
	pthread_mutex_lock(&connections->lock);
	while (!connections->stopping) {
		connections_turn(connections);
	}
	pthread_mutex_unlock(&connections->lock);
	return NULL;
}

/* ---- the functions of troupe_tls ---- */

static void connection_dial(struct pr_connection *connection)
{
	pthread_mutex_lock(&connection->connections->lock);
	connection->stage =
		connection->stage == CONNECTION_IDLE ? CONNECTION_BACKOFF : connection->stage;
	pthread_mutex_unlock(&connection->connections->lock);
	connections_wake(connection->connections);
}

static void connection_dial_once(struct pr_connection *connection, const char *url)
{
	pthread_mutex_lock(&connection->connections->lock);
	if (connection->stage == CONNECTION_IDLE) {
		snprintf(connection->url, sizeof(connection->url), "%s", url);
		pr_url_host(url, connection->host);
		connection->once = true;
		connection->stage = CONNECTION_BACKOFF;
	}
	pthread_mutex_unlock(&connection->connections->lock);
	connections_wake(connection->connections);
}

/* Writes on the caller's thread, which saves waking the connections' thread for each message. */
static void connection_send(
	struct pr_connection *connection, struct pr_exchange *exchange, struct rt_bytes message)
{
	struct pr_connections *connections = connection->connections;
	pthread_mutex_lock(&connections->lock);
	struct pr_exchange **place = &connection->exchanges;
	while (*place != NULL) {
		place = &(*place)->next;
	}
	*exchange = (struct pr_exchange){
		.done = exchange->done, .arg = exchange->arg, .message = message};
	*place = exchange;
	connection_flush(connection);
	bool gone = exchange->request_id != 0 && connection->link.out.size == 0 &&
		    connection->link.broken == NULL;
	pthread_mutex_unlock(&connections->lock);
	if (!gone) {
		connections_wake(connections);
	}
}

static void connection_cancel(struct pr_connection *connection, struct pr_exchange *exchange)
{
	pthread_mutex_lock(&connection->connections->lock);
	for (struct pr_exchange *at = connection->exchanges; at != NULL; at = at->next) {
		at->cancelled = at->cancelled || at == exchange;
	}
	pthread_mutex_unlock(&connection->connections->lock);
	connections_wake(connection->connections);
}

static bool connection_last_error(struct pr_connection *connection, char *out, size_t size)
{
	pthread_mutex_lock(&connection->connections->lock);
	snprintf(out, size, "%s", connection->last_error);
	bool permanent = connection->permanent;
	pthread_mutex_unlock(&connection->connections->lock);
	return permanent;
}

static struct pr_connection *connections_add(struct pr_connections *connections, const char *url,
	const char *host, pr_connection_fn *changed, void *arg)
{
	pthread_mutex_lock(&connections->lock);
	struct pr_connection *connection = &connections->all[connections->count++];
	*connection = (struct pr_connection){
		.connections = connections, .changed = changed, .arg = arg, .link.fd = -1};
	snprintf(connection->url, sizeof(connection->url), "%s", url);
	snprintf(connection->host, sizeof(connection->host), "%s", host);
	pthread_mutex_unlock(&connections->lock);
	return connection;
}

static void connections_stop(struct pr_connections *connections)
{
	pthread_mutex_lock(&connections->lock);
	connections->stopping = true;
	pthread_mutex_unlock(&connections->lock);
	if (connections->started) {
		connections_wake(connections);
		pthread_join(connections->thread, NULL);
	}
	pthread_mutex_lock(&connections->lock);
	for (uint32_t i = 0; i < connections->count; i++) {
		connections->all[i].stage = CONNECTION_IDLE;
		pr_link_done(&connections->all[i].link);
		connection_sweep(&connections->all[i]);
	}
	pthread_mutex_unlock(&connections->lock);
}

static void connections_free(struct pr_connections *connections)
{
	if (connections->wake_fd >= 0) {
		close(connections->wake_fd);
	}
	rt_tls_free(connections->tls);
	pthread_mutex_destroy(&connections->lock);
	free(connections);
}

static struct pr_connections *connections_open(const struct pr_trust *trust,
	void (*delivered)(void *arg), void *arg, struct rt_errinfo *info)
{
	struct pr_connections *connections = calloc(1, sizeof(*connections));
	(void)rt_errinfo_set(info, RT_E_NOMEM, "open: out of memory, file descriptors or threads");
	if (connections == NULL) {
		return NULL;
	}
	pthread_mutex_init(&connections->lock, NULL);
	connections->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	connections->delivered = delivered;
	connections->arg = arg;
	if (trust != NULL) {
		connections->ca_file = trust->file;
		connections->tls = pr_link_trust(trust, info);
	}
	connections->started =
		connections->wake_fd >= 0 && (trust == NULL || connections->tls != NULL) &&
		pr_thread_start(&connections->thread, "troupe:links", connections_run, connections);
	if (!connections->started) {
		connections_free(connections);
		return NULL;
	}
	return connections;
}

const struct pr_tls_ops troupe_tls = {.open = connections_open,
	.add = connections_add,
	.dial = connection_dial,
	.dial_once = connection_dial_once,
	.send = connection_send,
	.cancel = connection_cancel,
	.last_error = connection_last_error,
	.stop = connections_stop,
	.free = connections_free};
