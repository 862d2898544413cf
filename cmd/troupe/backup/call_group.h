/*
 * call_group.h - sends many calls concurrently and waits for all their responses.
 *
 * Threads: call the functions from one thread. `take` runs on the client's threads, one call at a
 *          time.
 */
#ifndef CMD_TROUPE_BACKUP_CALL_GROUP_H
#define CMD_TROUPE_BACKUP_CALL_GROUP_H

#include <troupe/client.h>
#include <uv.h>

struct tr_call_group {
	/* Receives the response to the call that was sent with this index. */
	void (*take)(void *arg, uint32_t index, const struct troupe_answer *answer);
	void *arg;
	uv_mutex_t mutex;
	uv_sem_t answered;
	uint32_t open;
};

void tr_call_group_begin(struct tr_call_group *group,
	void (*take)(void *arg, uint32_t index, const struct troupe_answer *answer), void *arg);
/* Sends a call. If the client rejects it at once, `take` is not called for it. */
void tr_call_group_send(struct tr_call_group *group, struct troupe_client *client,
	const struct troupe_call *call, uint32_t index);
/* Sends a read of events that must not long-poll. Unlike other reads of events, it is batched into
 * one message with other calls, so the caller must bound the size of its response. */
void tr_call_group_send_read(struct tr_call_group *group, struct troupe_client *client,
	const struct troupe_call *call, uint32_t index);
/* Waits for all responses, then releases the group. */
void tr_call_group_end(struct tr_call_group *group);

#endif
