#include "runtime/tls/handshake_queue.h"

#include <netinet/in.h>
#include <sys/random.h>
#include <sys/socket.h>

#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"

void rt_crowd_init(struct rt_crowd *crowd, uv_loop_t *loop, void (*serve)(struct rt_stranger *))
{
	memset(crowd, 0, sizeof(*crowd));
	crowd->serve = serve;
	if (getrandom(crowd->secret, sizeof(crowd->secret), GRND_NONBLOCK) < 0) {
		crowd->secret[0] = uv_hrtime();
	}
	TAILQ_INIT(&crowd->waiting);
	for (uint32_t i = 0; i < RT_CROWD_ORIGINS; i++) {
		TAILQ_INIT(&crowd->origins[i].all);
		TAILQ_INIT(&crowd->origins[i].shaking);
		TAILQ_INIT(&crowd->origins[i].queue);
	}
	if (loop != NULL) {
		(void)uv_idle_init(loop, &crowd->idle);
	}
}

static struct rt_origin *crowd_origin(struct rt_crowd *crowd, int fd)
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
	return &crowd->origins[rt_hash_keyed(crowd->secret, key, sizeof(key)) % RT_CROWD_ORIGINS];
}

void rt_crowd_join(struct rt_crowd *crowd, struct rt_stranger *stranger, int fd)
{
	RT_ASSERT(stranger->origin == NULL);
	stranger->origin = crowd_origin(crowd, fd);
	TAILQ_INSERT_TAIL(&stranger->origin->all, stranger, in_all);
	stranger->origin->count++;
	crowd->count++;
}

static void crowd_unqueue(struct rt_crowd *crowd, struct rt_stranger *stranger)
{
	struct rt_origin *origin = stranger->origin;
	stranger->queued = false;
	TAILQ_REMOVE(&origin->queue, stranger, in_queue);
	if (TAILQ_EMPTY(&origin->queue)) {
		TAILQ_REMOVE(&crowd->waiting, origin, in_waiting);
	}
	if (TAILQ_EMPTY(&crowd->waiting) && crowd->idle.loop != NULL) {
		(void)uv_idle_stop(&crowd->idle);
	}
}

void rt_crowd_leave(struct rt_crowd *crowd, struct rt_stranger *stranger)
{
	if (stranger->origin == NULL) {
		return;
	}
	if (stranger->queued) {
		crowd_unqueue(crowd, stranger);
	}
	(void)rt_crowd_shakes(crowd, stranger, false);
	TAILQ_REMOVE(&stranger->origin->all, stranger, in_all);
	stranger->origin->count--;
	crowd->count--;
	stranger->origin = NULL;
}

bool rt_crowd_serve(struct rt_crowd *crowd)
{
	struct rt_origin *origin = TAILQ_FIRST(&crowd->waiting);
	if (origin == NULL) {
		return false;
	}
	struct rt_stranger *stranger = TAILQ_FIRST(&origin->queue);
	TAILQ_REMOVE(&crowd->waiting, origin, in_waiting);
	TAILQ_INSERT_TAIL(&crowd->waiting, origin, in_waiting);
	crowd_unqueue(crowd, stranger);
	if (stranger->turns < RT_CROWD_TURNS) {
		stranger->turns++;
	}
	crowd->serve(stranger);
	return true;
}

static void crowd_on_idle(uv_idle_t *idle)
{
	(void)rt_crowd_serve(RT_CONTAINER(idle, struct rt_crowd, idle));
}

void rt_crowd_queue(struct rt_crowd *crowd, struct rt_stranger *stranger)
{
	struct rt_origin *origin = stranger->origin;
	RT_ASSERT(origin != NULL);
	if (stranger->queued) {
		return;
	}
	stranger->queued = true;
	if (TAILQ_EMPTY(&origin->queue)) {
		TAILQ_INSERT_TAIL(&crowd->waiting, origin, in_waiting);
	}
	if (stranger->turns < RT_CROWD_TURNS) {
		TAILQ_INSERT_HEAD(&origin->queue, stranger, in_queue);
	} else {
		TAILQ_INSERT_TAIL(&origin->queue, stranger, in_queue);
	}
	if (crowd->idle.loop != NULL) {
		(void)uv_idle_start(&crowd->idle, crowd_on_idle);
	}
}

static struct rt_origin *crowd_largest(struct rt_crowd *crowd, bool shaking)
{
	struct rt_origin *most = &crowd->origins[0];
	for (struct rt_origin *at = most + 1; at < crowd->origins + RT_CROWD_ORIGINS; at++) {
		if (shaking ? at->shaking_count > most->shaking_count : at->count > most->count) {
			most = at;
		}
	}
	return most;
}

struct rt_stranger *rt_crowd_shakes(struct rt_crowd *crowd, struct rt_stranger *stranger, bool open)
{
	struct rt_origin *origin = stranger->origin;
	if (origin == NULL || stranger->shaking == open) {
		return NULL;
	}
	stranger->shaking = open;
	if (!open) {
		TAILQ_REMOVE(&origin->shaking, stranger, in_shaking);
		origin->shaking_count--;
		crowd->shaking_count--;
		return NULL;
	}
	struct rt_stranger *other = crowd->shaking_count >= RT_CROWD_HANDSHAKES
					    ? TAILQ_FIRST(&crowd_largest(crowd, true)->shaking)
					    : NULL;
	TAILQ_INSERT_TAIL(&origin->shaking, stranger, in_shaking);
	origin->shaking_count++;
	crowd->shaking_count++;
	return other;
}

struct rt_stranger *rt_crowd_spare(struct rt_crowd *crowd)
{
	return TAILQ_FIRST(&crowd_largest(crowd, false)->all);
}
