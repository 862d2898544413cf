#include "cmd/troupe/backup/call_group.h"

#include <stdlib.h>

#include "runtime/base/assert.h"

struct call_group_call {
	struct tr_call_group *call_group;
	uint32_t index;
};

void tr_call_group_begin(struct tr_call_group *call_group,
	void (*take)(void *arg, uint32_t index, const struct troupe_answer *answer), void *arg)
{
	*call_group = (struct tr_call_group){.take = take, .arg = arg};
	RT_ASSERT(uv_mutex_init(&call_group->mutex) == 0 &&
		  uv_sem_init(&call_group->answered, 0) == 0);
}

static void call_group_answered(void *arg, const struct troupe_answer *answer)
{
	struct call_group_call *sent = arg;
	struct tr_call_group *call_group = sent->call_group;
	uv_mutex_lock(&call_group->mutex);
	call_group->take(call_group->arg, sent->index, answer);
	uv_mutex_unlock(&call_group->mutex);
	free(sent);
	uv_sem_post(&call_group->answered);
}

void tr_call_group_send(struct tr_call_group *call_group, struct troupe_client *client,
	const struct troupe_call *call, uint32_t index)
{
	struct call_group_call *sent = RT_MUST(malloc(sizeof(*sent)));
	*sent = (struct call_group_call){call_group, index};
	if (troupe_client_submit(client, call, call_group_answered, sent) == 0) {
		call_group->open++;
	} else {
		free(sent);
	}
}

void tr_call_group_end(struct tr_call_group *call_group)
{
	for (; call_group->open > 0; call_group->open--) {
		uv_sem_wait(&call_group->answered);
	}
	uv_sem_destroy(&call_group->answered);
	uv_mutex_destroy(&call_group->mutex);
}
