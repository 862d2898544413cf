/* call_group.c - sends calls concurrently and waits for all responses. */
#include "cmd/troupe/backup/call_group.h"

#include <stdlib.h>

#include "proto/client/relay.h"
#include "runtime/base/assert.h"

struct call_group_call {
	struct tr_call_group *group;
	uint32_t index;
};

void tr_call_group_begin(struct tr_call_group *group,
	void (*take)(void *arg, uint32_t index, const struct troupe_answer *answer), void *arg)
{
	*group = (struct tr_call_group){.take = take, .arg = arg};
	RT_ASSERT(uv_mutex_init(&group->mutex) == 0 && uv_sem_init(&group->answered, 0) == 0);
}

static void call_group_answered(void *arg, const struct troupe_answer *answer)
{
	struct call_group_call *sent = arg;
	struct tr_call_group *group = sent->group;
	uv_mutex_lock(&group->mutex);
	group->take(group->arg, sent->index, answer);
	uv_mutex_unlock(&group->mutex);
	free(sent);
	uv_sem_post(&group->answered);
}

void tr_call_group_send(struct tr_call_group *group, struct troupe_client *client,
	const struct troupe_call *call, uint32_t index)
{
	struct call_group_call *sent = RT_MUST(malloc(sizeof(*sent)));
	*sent = (struct call_group_call){group, index};
	if (troupe_client_submit(client, call, call_group_answered, sent) == 0) {
		group->open++;
	} else {
		free(sent);
	}
}

void tr_call_group_send_read(struct tr_call_group *group, struct troupe_client *client,
	const struct troupe_call *call, uint32_t index)
{
	const struct pr_call read = {.kind = TROUPE_EVENTS,
		.type = rt_bytes_str(call->type),
		.id = rt_bytes_str(call->id),
		.payload = rt_bytes_of(call->payload, call->payload_size)};
	struct call_group_call *sent = RT_MUST(malloc(sizeof(*sent)));
	*sent = (struct call_group_call){group, index};
	group->open++;
	pr_client_relay_batched(client, &read, call_group_answered, sent);
}

void tr_call_group_end(struct tr_call_group *group)
{
	for (; group->open > 0; group->open--) {
		uv_sem_wait(&group->answered);
	}
	uv_sem_destroy(&group->answered);
	uv_mutex_destroy(&group->mutex);
}
