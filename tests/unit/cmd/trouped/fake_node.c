#include "tests/unit/cmd/trouped/fake_node.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "sharding/node/health_gossip.h"

struct sh_node {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	pthread_t thread;
	struct ac_call *first, **last;
	uint32_t seen;
	bool hold, stop, answering;
};

static void answer(struct ac_call *call)
{
	call->out = (struct pr_answer){.call_id = call->in.call_id, .seq = 7};
	ac_call_payload(call, call->in.kind == TROUPE__KIND__KIND_STATUS
				      ? rt_bytes_str("{\"fake\":true}")
				      : call->in.payload);
	call->done(call);
}

static void *serve(void *arg)
{
	struct sh_node *node = arg;
	pthread_mutex_lock(&node->lock);
	while (!node->stop || node->first != NULL) {
		if (node->first == NULL || (node->hold && !node->stop)) {
			pthread_cond_wait(&node->changed, &node->lock);
			continue;
		}
		struct ac_call *call = node->first;
		node->first = NULL;
		node->last = &node->first;
		node->answering = true;
		pthread_cond_broadcast(&node->changed);
		pthread_mutex_unlock(&node->lock);
		while (call != NULL) {
			struct ac_call *next = call->next; /* the call is gone after done */
			answer(call);
			call = next;
		}
		pthread_mutex_lock(&node->lock);
		node->answering = false;
		pthread_cond_broadcast(&node->changed);
	}
	pthread_mutex_unlock(&node->lock);
	return NULL;
}

struct sh_node *fake_node_new(void)
{
	struct sh_node *node = calloc(1, sizeof(*node));
	RT_ASSERT(node != NULL);
	pthread_mutex_init(&node->lock, NULL);
	pthread_cond_init(&node->changed, NULL);
	node->last = &node->first;
	RT_ASSERT(pthread_create(&node->thread, NULL, serve, node) == 0);
	return node;
}

void fake_node_free(struct sh_node *node)
{
	pthread_mutex_lock(&node->lock);
	node->stop = true;
	pthread_cond_broadcast(&node->changed);
	pthread_mutex_unlock(&node->lock);
	pthread_join(node->thread, NULL);
	pthread_cond_destroy(&node->changed);
	pthread_mutex_destroy(&node->lock);
	free(node);
}

void fake_node_hold(struct sh_node *node, bool hold)
{
	pthread_mutex_lock(&node->lock);
	node->hold = hold;
	pthread_cond_broadcast(&node->changed);
	while (!hold && node->first != NULL) {
		pthread_cond_wait(&node->changed, &node->lock);
	}
	pthread_mutex_unlock(&node->lock);
}

void fake_node_wait_idle(struct sh_node *node)
{
	pthread_mutex_lock(&node->lock);
	while (node->answering || (node->first != NULL && !node->hold)) {
		pthread_cond_wait(&node->changed, &node->lock);
	}
	pthread_mutex_unlock(&node->lock);
}

void fake_node_wait_seen(struct sh_node *node, uint32_t calls)
{
	pthread_mutex_lock(&node->lock);
	while (node->seen < calls) {
		pthread_cond_wait(&node->changed, &node->lock);
	}
	pthread_mutex_unlock(&node->lock);
}

/* Workers are tested with a real node: tests/integration/workers.py. */
void sh_node_work(struct sh_node *node, struct ac_call *call, struct sh_work_connection *connection)
{
	(void)connection;
	sh_node_submit(node, call);
}

void sh_node_hung_up(struct sh_node *node, const struct sh_work_connection *connection)
{
	(void)node, (void)connection;
}

void sh_node_submit(struct sh_node *node, struct ac_call *chain)
{
	pthread_mutex_lock(&node->lock);
	*node->last = chain;
	for (struct ac_call *call = chain; call != NULL; call = call->next) {
		node->last = &call->next;
		node->seen++;
	}
	pthread_cond_broadcast(&node->changed);
	pthread_mutex_unlock(&node->lock);
}

bool sh_node_unavailable(struct sh_node *node, char *why, size_t room)
{
	(void)node;
	(void)why;
	(void)room;
	return false;
}

bool sh_node_started(const struct sh_node *node)
{
	(void)node;
	return true;
}

/* Metrics and troubles are tested with real nodes. These keep the linker from taking one. */
void sh_node_status_brief(struct sh_node *node, struct pr_buffer *out)
{
	(void)node;
	*out = (struct pr_buffer){0};
}

void sh_health_post(struct sh_node *node, struct rt_bytes text, uint32_t round, uint32_t rounds)
{
	(void)node, (void)text, (void)round, (void)rounds;
}

uint64_t sh_health_time_read(struct sh_node *node)
{
	(void)node;
	return 0;
}

void sh_health_note_slow_reads(struct sh_node *node)
{
	(void)node;
}

uint32_t sh_health_take(struct sh_node *node, struct sh_health *out, uint32_t room)
{
	(void)node, (void)out, (void)room;
	return 0;
}
