/* handshake_queue.c - schedules unauthenticated connections round-robin by source address. */
#include "runtime/tls/handshake_queue.h"

#include <netinet/in.h>
#include <sys/random.h>
#include <sys/socket.h>

#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"

void rt_handshake_queue_init(
	struct rt_handshake_queue *queue, uv_loop_t *loop, void (*serve)(struct rt_unauth_conn *))
{
	memset(queue, 0, sizeof(*queue));
	queue->serve = serve;
	if (getrandom(queue->secret, sizeof(queue->secret), GRND_NONBLOCK) < 0) {
		queue->secret[0] = uv_hrtime();
	}
	TAILQ_INIT(&queue->waiting);
	for (uint32_t i = 0; i < RT_HANDSHAKE_ORIGINS; i++) {
		TAILQ_INIT(&queue->origins[i].all);
		TAILQ_INIT(&queue->origins[i].handshaking);
		TAILQ_INIT(&queue->origins[i].queue);
	}
	if (loop != NULL) {
		(void)uv_idle_init(loop, &queue->idle);
	}
}

static struct rt_origin *handshake_queue_origin(struct rt_handshake_queue *queue, int fd)
{
	union {
		struct sockaddr any;
		struct sockaddr_in four;
		struct sockaddr_in6 six;
	} from = {.six = {0}};
	socklen_t size = sizeof(from);
	uint8_t key[8] = {0};
	(void)getpeername(fd, &from.any, &size);
	if (from.any.sa_family == AF_INET) {
		memcpy(key, &from.four.sin_addr, 4);
	} else if (from.any.sa_family == AF_INET6) {
		const bool mapped = IN6_IS_ADDR_V4MAPPED(&from.six.sin6_addr);
		memcpy(key, from.six.sin6_addr.s6_addr + (mapped ? 12 : 0), mapped ? 4 : 8);
	}
	return &queue->origins[rt_hash_keyed(queue->secret, key, sizeof(key)) %
			       RT_HANDSHAKE_ORIGINS];
}

void rt_handshake_queue_join(struct rt_handshake_queue *queue, struct rt_unauth_conn *conn, int fd)
{
	RT_ASSERT(conn->origin == NULL);
	conn->origin = handshake_queue_origin(queue, fd);
	TAILQ_INSERT_TAIL(&conn->origin->all, conn, in_all);
	conn->origin->count++;
	queue->count++;
}

static void handshake_queue_unqueue(struct rt_handshake_queue *queue, struct rt_unauth_conn *conn)
{
	struct rt_origin *origin = conn->origin;
	conn->queued = false;
	TAILQ_REMOVE(&origin->queue, conn, in_queue);
	if (TAILQ_EMPTY(&origin->queue)) {
		TAILQ_REMOVE(&queue->waiting, origin, in_waiting);
	}
	if (TAILQ_EMPTY(&queue->waiting) && queue->idle.loop != NULL) {
		(void)uv_idle_stop(&queue->idle);
	}
}

void rt_handshake_queue_leave(struct rt_handshake_queue *queue, struct rt_unauth_conn *conn)
{
	if (conn->origin == NULL) {
		return;
	}
	if (conn->queued) {
		handshake_queue_unqueue(queue, conn);
	}
	(void)rt_handshake_queue_set_open(queue, conn, false);
	TAILQ_REMOVE(&conn->origin->all, conn, in_all);
	conn->origin->count--;
	queue->count--;
	conn->origin = NULL;
}

bool rt_handshake_queue_serve(struct rt_handshake_queue *queue)
{
	struct rt_origin *origin = TAILQ_FIRST(&queue->waiting);
	if (origin == NULL) {
		return false;
	}
	struct rt_unauth_conn *conn = TAILQ_FIRST(&origin->queue);
	TAILQ_REMOVE(&queue->waiting, origin, in_waiting);
	TAILQ_INSERT_TAIL(&queue->waiting, origin, in_waiting);
	handshake_queue_unqueue(queue, conn);
	if (conn->steps < RT_HANDSHAKE_STEPS) {
		conn->steps++;
	}
	queue->serve(conn);
	return true;
}

static void handshake_queue_on_idle(uv_idle_t *idle)
{
	(void)rt_handshake_queue_serve(RT_CONTAINER(idle, struct rt_handshake_queue, idle));
}

void rt_handshake_queue_push(struct rt_handshake_queue *queue, struct rt_unauth_conn *conn)
{
	struct rt_origin *origin = conn->origin;
	RT_ASSERT(origin != NULL);
	if (conn->queued) {
		return;
	}
	conn->queued = true;
	if (TAILQ_EMPTY(&origin->queue)) {
		TAILQ_INSERT_TAIL(&queue->waiting, origin, in_waiting);
	}
	if (conn->steps < RT_HANDSHAKE_STEPS) {
		TAILQ_INSERT_HEAD(&origin->queue, conn, in_queue);
	} else {
		TAILQ_INSERT_TAIL(&origin->queue, conn, in_queue);
	}
	if (queue->idle.loop != NULL) {
		(void)uv_idle_start(&queue->idle, handshake_queue_on_idle);
	}
}

static struct rt_origin *handshake_queue_largest(struct rt_handshake_queue *queue, bool handshaking)
{
	struct rt_origin *most = &queue->origins[0];
	for (struct rt_origin *at = most + 1; at < queue->origins + RT_HANDSHAKE_ORIGINS; at++) {
		if (handshaking ? at->handshaking_count > most->handshaking_count
				: at->count > most->count) {
			most = at;
		}
	}
	return most;
}

struct rt_unauth_conn *rt_handshake_queue_set_open(
	struct rt_handshake_queue *queue, struct rt_unauth_conn *conn, bool open)
{
	struct rt_origin *origin = conn->origin;
	if (origin == NULL || conn->handshaking == open) {
		return NULL;
	}
	conn->handshaking = open;
	if (!open) {
		TAILQ_REMOVE(&origin->handshaking, conn, in_handshaking);
		origin->handshaking_count--;
		queue->handshaking_count--;
		return NULL;
	}
	struct rt_unauth_conn *other =
		queue->handshaking_count >= RT_HANDSHAKES_MAX
			? TAILQ_FIRST(&handshake_queue_largest(queue, true)->handshaking)
			: NULL;
	TAILQ_INSERT_TAIL(&origin->handshaking, conn, in_handshaking);
	origin->handshaking_count++;
	queue->handshaking_count++;
	return other;
}

struct rt_unauth_conn *rt_handshake_queue_victim(struct rt_handshake_queue *queue)
{
	return TAILQ_FIRST(&handshake_queue_largest(queue, false)->all);
}
