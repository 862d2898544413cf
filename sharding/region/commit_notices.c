/* commit_notices.c - batches the messages that announce a new commit index to followers with feed
 * readers (sh_raft_set_listens). Sent in frames of their own, these notices would wake every
 * follower twice per batch of commands. So while commits come in quick succession, the notices are
 * piggybacked on the next append or acknowledgement for that node. */
#include "runtime/base/container.h"
#include "sharding/region/region_core.h"

#define WAIT_MS  2u  /* longest wait for a frame to piggyback on */
#define QUIET_MS 10u /* after this long without a commit, the next commit is announced at once */

static void notices_due(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_region *region = RT_CONTAINER(timer, struct sh_region, notices.timer);
	(void)thread;
	sh_outgoing_mark_due(&region->outgoing);
}

void sh_notices_open(struct sh_notices *notices)
{
	rt_timer_init(&notices->timer, notices_due);
}

uint8_t *sh_notices_alloc(struct sh_region *region, uint64_t node, size_t size)
{
	struct sh_notices *notices = &region->notices;
	uint64_t now_ms = sh_region_now_ms(region);
	if (now_ms >= notices->busy_until_ms) {
		notices->lone = true;
	}
	notices->busy_until_ms = now_ms + QUIET_MS;
	return notices->lone ? sh_outgoing_alloc(&region->outgoing, node, SH_OUTGOING_RAFT, size)
			     : sh_outgoing_piggyback(&region->outgoing, node, size, now_ms);
}

void sh_notices_turn(struct sh_region *region)
{
	struct sh_notices *notices = &region->notices;
	uint64_t since_ms = sh_outgoing_waits_since(&region->outgoing);
	notices->lone = false;
	if (since_ms == UINT64_MAX) {
		rt_timer_stop(region->host.thread, &notices->timer);
		return;
	}
	uint64_t now_ms = sh_region_now_ms(region);
	uint64_t due_ms = since_ms + WAIT_MS;
	rt_timer_start(region->host.thread, &notices->timer, due_ms > now_ms ? due_ms - now_ms : 0);
}
