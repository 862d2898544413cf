#include "cmd/troupe/backup/call_group.h"

#include <stdlib.h>

#include "runtime/base/assert.h"

struct burst_call {
	struct tr_burst *burst;
	uint32_t index;
};

void tr_burst_begin(struct tr_burst *burst,
	void (*take)(void *arg, uint32_t index, const struct troupe_answer *answer), void *arg)
{
	*burst = (struct tr_burst){.take = take, .arg = arg};
	RT_ASSERT(uv_mutex_init(&burst->mutex) == 0 && uv_sem_init(&burst->answered, 0) == 0);
}

static void burst_answered(void *arg, const struct troupe_answer *answer)
{
	struct burst_call *sent = arg;
	struct tr_burst *burst = sent->burst;
	uv_mutex_lock(&burst->mutex);
	burst->take(burst->arg, sent->index, answer);
	uv_mutex_unlock(&burst->mutex);
	free(sent);
	uv_sem_post(&burst->answered);
}

void tr_burst_send(struct tr_burst *burst, struct troupe_client *client,
	const struct troupe_call *call, uint32_t index)
{
	struct burst_call *sent = RT_MUST(malloc(sizeof(*sent)));
	*sent = (struct burst_call){burst, index};
	if (troupe_client_submit(client, call, burst_answered, sent) == 0) {
		burst->open++;
	} else {
		free(sent);
	}
}

void tr_burst_end(struct tr_burst *burst)
{
	for (; burst->open > 0; burst->open--) {
		uv_sem_wait(&burst->answered);
	}
	uv_sem_destroy(&burst->answered);
	uv_mutex_destroy(&burst->mutex);
}
