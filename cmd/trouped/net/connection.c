/* connection.c - one connection in its loop: polling, the memory that a stalled client holds,
 * closing, and moving between loops. */
#include "cmd/trouped/net/net_core.h"
#include "runtime/base/container.h"

#define YIELD_BYTES     ((size_t)256 << 10) /* the loop yields after reading this much */
/* each read counts this much extra towards YIELD_BYTES */
#define READ_COST_BYTES 1024u

static const struct td_net_ops *net_conn_ops(const struct td_net_conn *conn)
{
	return td_net_conn_loop(conn)->net->options.ops;
}

/* ---- polling ---- */

ssize_t td_net_conn_read(struct td_net_conn *conn, size_t capacity)
{
	struct td_net_loop *loop = td_net_conn_loop(conn);
	ssize_t size = td_stream_read(&conn->stream, loop->input, capacity);
	loop->read_bytes += READ_COST_BYTES + (size > 0 ? (size_t)size : 0);
	return size;
}

static void net_conn_on_poll(uv_poll_t *poll, int status, int events)
{
	struct td_net_conn *conn = RT_CONTAINER(poll, struct td_net_conn, poll);
	struct td_net_loop *loop = td_net_conn_loop(conn);
	if (status != 0) {
		td_net_conn_close(conn);
		return;
	}
	net_conn_ops(conn)->ready(conn, events);
	/* Lets the thread do its other work, because libuv would serve all ready sockets first and
	 * so delay heartbeats. */
	if (loop->read_bytes >= YIELD_BYTES) {
		loop->read_bytes = 0;
		rt_thread_yield(loop->thread);
	}
}

void td_net_conn_watch(struct td_net_conn *conn, bool reads, int also)
{
	/* Input that TLS has buffered does not make the socket readable. Polling for writability
	 * gets the connection its next callback instead. */
	bool writes = conn->stream.blocked || (reads && td_stream_has_input(&conn->stream));
	int events = (reads ? UV_READABLE : 0) | (writes ? UV_WRITABLE : 0) | also;
	if (events != conn->events) {
		conn->events = events;
		(void)uv_poll_start(&conn->poll, events, net_conn_on_poll);
	}
}

static void net_conn_on_timer(struct rt_thread *thread, struct rt_timer *timer)
{
	struct td_net_conn *conn = RT_CONTAINER(timer, struct td_net_conn, timer);
	(void)thread;
	net_conn_ops(conn)->timeout(conn);
}

void td_net_post(struct td_net_conn *conn, struct rt_post *post)
{
	/* Once the post has run, the server may be freed, or the shard thread may stop. The server
	 * waits for `posting` to reach 0, which keeps both alive until this function returns. */
	struct td_net *net = td_net_conn_loop(conn)->net;
	atomic_fetch_add(&net->posting, 1);
	rt_thread_post(atomic_load(&conn->loop)->thread, post);
	atomic_fetch_sub(&net->posting, 1);
}

/* ---- stalled clients ---- */

void td_net_conn_set_stalled(struct td_net_conn *conn, bool stalled)
{
	struct td_net_loop *loop = td_net_conn_loop(conn);
	if (stalled && !conn->stalled) {
		TAILQ_INSERT_TAIL(&loop->stalled, conn, in_stalled);
	} else if (!stalled && conn->stalled) {
		TAILQ_REMOVE(&loop->stalled, conn, in_stalled);
	}
	conn->stalled = stalled;
}

void td_net_conn_hold(struct td_net_conn *conn, size_t bytes)
{
	struct td_net_loop *loop = td_net_conn_loop(conn);
	/* If `bytes` is smaller, this wraps around, so that the additions below subtract. */
	size_t more = bytes - conn->held_bytes;
	if (more != 0) {
		conn->held_bytes = bytes;
		loop->held_bytes += more;
		atomic_fetch_add_explicit(&loop->net->held_bytes, more, memory_order_relaxed);
	}
}

bool td_net_loop_holds_too_much(const struct td_net_loop *loop, size_t most)
{
	const struct td_net *net = loop->net;
	return loop->held_bytes > most / (net->loop_count + 1) &&
	       atomic_load_explicit(&net->held_bytes, memory_order_relaxed) > most;
}

/* ---- closing ---- */

/* Takes the connection out of its loop. libuv calls `then` at the end of the loop iteration, so the
 * callers further up the stack can still use the connection. */
static void net_conn_leave(struct td_net_conn *conn, enum td_net_state state, uv_close_cb then)
{
	struct td_net_loop *loop = td_net_conn_loop(conn);
	conn->state = state;
	net_conn_ops(conn)->leaving(conn);
	rt_timer_stop(loop->thread, &conn->timer);
	td_net_conn_set_stalled(conn, false);
	td_net_conn_hold(conn, 0);
	TAILQ_REMOVE(&loop->all, conn, in_all);
	uv_close((uv_handle_t *)&conn->poll, then);
}

/* Frees the connection's place in the connection limit before closing the socket, so that a client
 * that sees the close can reconnect at once. */
static void net_conn_close_socket(struct td_net_conn *conn)
{
	td_net_set_slot(conn, TD_SLOT_NONE);
	rt_handshake_queue_leave(&td_net_conn_loop(conn)->net->handshakes, &conn->unauth);
	td_stream_close(&conn->stream);
}

static void net_conn_on_closed(uv_handle_t *handle)
{
	struct td_net_conn *conn = RT_CONTAINER(handle, struct td_net_conn, poll);
	struct td_net_loop *loop = td_net_conn_loop(conn);
	conn->state = TD_NET_CLOSED;
	net_conn_ops(conn)->closed(conn);
	atomic_fetch_sub(&loop->count, 1);
}

void td_net_conn_close(struct td_net_conn *conn)
{
	if (conn->state == TD_NET_SERVED) {
		net_conn_leave(conn, TD_NET_CLOSING, net_conn_on_closed);
		net_conn_close_socket(conn);
	}
}

/* ---- moving ---- */

static void net_conn_arrive(struct rt_thread *thread, struct rt_post *post)
{
	struct td_net_conn *conn = RT_CONTAINER(post, struct td_net_conn, arrival);
	if (uv_poll_init(rt_thread_loop(thread), &conn->poll, conn->stream.fd) != 0) {
		net_conn_close_socket(conn);
		net_conn_on_closed((uv_handle_t *)&conn->poll);
		return;
	}
	conn->state = TD_NET_SERVED;
	conn->events = 0;
	TAILQ_INSERT_TAIL(&td_net_conn_loop(conn)->all, conn, in_all);
	net_conn_ops(conn)->arrived(conn);
}

void td_net_conn_open(struct td_net_conn *conn)
{
	struct td_net_loop *loop = td_net_conn_loop(conn);
	rt_timer_init(&conn->timer, net_conn_on_timer);
	atomic_fetch_add(&loop->count, 1);
	net_conn_arrive(loop->thread, &conn->arrival);
}

static struct td_net_loop *net_next_loop(const struct td_net_loop *from)
{
	const struct td_net *net = from->net;
	if (!td_net_loop_accepts(from) || atomic_load(&net->stopping)) {
		return net->accept_loop;
	}
	struct td_net_loop *best = net->loops[0];
	for (uint32_t i = 1; i < net->loop_count; i++) {
		if (atomic_load(&net->loops[i]->count) < atomic_load(&best->count)) {
			best = net->loops[i];
		}
	}
	return best;
}

static void net_conn_on_left(uv_handle_t *handle)
{
	struct td_net_conn *conn = RT_CONTAINER(handle, struct td_net_conn, poll);
	struct td_net_loop *from = td_net_conn_loop(conn);
	struct td_net_loop *to = net_next_loop(from);
	atomic_fetch_add(&to->count, 1);
	conn->arrival = (struct rt_post){.run = net_conn_arrive};
	atomic_store(&conn->loop, to); /* From here on the other thread owns the connection. */
	rt_thread_post(to->thread, &conn->arrival);
	atomic_fetch_sub(&from->count, 1);
}

bool td_net_conn_may_move(const struct td_net_conn *conn)
{
	const struct td_net_loop *loop = td_net_conn_loop(conn);
	return td_net_loop_accepts(loop) && loop->net->loop_count > 0 &&
	       conn->slot == TD_SLOT_ADMITTED && conn->unauth.origin == NULL &&
	       !atomic_load(&loop->net->stopping);
}

void td_net_conn_move(struct td_net_conn *conn)
{
	if (conn->state == TD_NET_SERVED) {
		net_conn_leave(conn, TD_NET_MOVING, net_conn_on_left);
	} else if (conn->state == TD_NET_CLOSED) {
		/* There is no socket left to move, so only redirect later td_net_post calls to the
		 * accept loop. */
		atomic_store(&conn->loop, td_net_conn_loop(conn)->net->accept_loop);
	}
}
