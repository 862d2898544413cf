/*
 * call_group.h - many calls at once, and a wait for all their answers.
 *
 * Threads: the caller's; `take` runs on the client's, one at a time.
 */
#ifndef CMD_TROUPE_BACKUP_CALL_GROUP_H
#define CMD_TROUPE_BACKUP_CALL_GROUP_H

#include <troupe/client.h>
#include <uv.h>

struct tr_call_group {
	/* The answer to the call that was sent with this index. */
	void (*take)(void *arg, uint32_t index, const struct troupe_answer *answer);
	void *arg;
	uv_mutex_t mutex;
	uv_sem_t answered;
	uint32_t open;
};

void tr_call_group_begin(struct tr_call_group *group,
	void (*take)(void *arg, uint32_t index, const struct troupe_answer *answer), void *arg);
/* A call that the client does not take gets no answer. */
void tr_call_group_send(struct tr_call_group *group, struct troupe_client *client,
	const struct troupe_call *call, uint32_t index);
void tr_call_group_end(struct tr_call_group *group); /* waits */

#endif
