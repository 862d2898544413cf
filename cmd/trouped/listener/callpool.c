#include "cmd/trouped/listener/callpool.h"

#include <pthread.h>
#include <stdlib.h>

#include "runtime/base/assert.h"

struct td_callpool {
	pthread_mutex_t lock;
	struct td_block *idle;
	uint32_t max, out;
};

struct td_callpool *td_callpool_new(uint32_t calls)
{
	struct td_callpool *pool = RT_MUST(calloc(1, sizeof(*pool)));
	pthread_mutex_init(&pool->lock, NULL);
	pool->max = (calls + TD_BLOCK_CALLS - 1) / TD_BLOCK_CALLS;
	return pool;
}

void td_callpool_free(struct td_callpool *pool)
{
	RT_ASSERT(pool->out == 0);
	while (pool->idle != NULL) {
		struct td_block *block = pool->idle;
		pool->idle = block->next;
		free(block);
	}
	pthread_mutex_destroy(&pool->lock);
	free(pool);
}

struct td_block *td_callpool_take(struct td_callpool *pool, bool anyway)
{
	pthread_mutex_lock(&pool->lock);
	bool room = anyway || pool->out < pool->max;
	struct td_block *block = room ? pool->idle : NULL;
	pool->out += room;
	if (block != NULL) {
		pool->idle = block->next;
		block->next = NULL;
	}
	pthread_mutex_unlock(&pool->lock);
	return room && block == NULL ? RT_MUST(calloc(1, sizeof(*block))) : block;
}

void td_callpool_give(struct td_callpool *pool, struct td_block *chain)
{
	if (chain == NULL) {
		return;
	}
	uint32_t count = 1;
	struct td_block *last = chain;
	for (; last->next != NULL; last = last->next) {
		count++;
	}
	pthread_mutex_lock(&pool->lock);
	last->next = pool->idle;
	pool->idle = chain;
	RT_ASSERT(pool->out >= count);
	pool->out -= count;
	pthread_mutex_unlock(&pool->lock);
}
