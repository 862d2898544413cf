/* region_host.c - the callbacks from entities to their region: a call is complete, a call must be
 * routed again, or a read needs confirmation that this node still leads. */
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "sharding/region/region_core.h"

/* Discards a response that must not be sent, and routes the call again. */
static void host_withdraw(struct ac_host *host, struct ac_call *call)
{
	ac_call_rewind(call);
	host->moved(host, call);
}

void sh_region_readable(void *arg, void *ticket, rt_err err, uint64_t index)
{
	struct sh_group *group = arg;
	struct ac_host *host = &group->region->host;
	(void)index;
	group->region->readable = ticket;
	if (err == RT_OK) {
		ac_answer(host, ticket);
	} else {
		host_withdraw(host, ticket);
	}
}

/* Routes a call again after this node has stopped serving its shard. The call has had no effect
 * here. */
static void host_moved(struct ac_host *host, struct ac_call *call)
{
	/* `out` must be empty, or an old error could show in the response when another node accepts
	 * the command. */
	RT_ASSERT(call->out.code == 0 && call->out.error.size == 0 && call->out.payload.size == 0);
	if (call->firing != NULL) {
		/* Do not reroute a command that a timer sent: the next leader will fire the timer
		 * again. */
		call->out.code = TROUPE__CODE__CODE_UNAVAILABLE;
		call->done(call);
		return;
	}
	if (call->part != NULL) {
		call->part->is_handed_back = true;
		call->done(call);
		return;
	}
	sh_calls_again((struct sh_region *)(void *)host, call);
}

static void host_answered(struct ac_host *host, struct ac_call *call)
{
	struct sh_region *region = (struct sh_region *)(void *)host;
	if (call->firing != NULL || call->part != NULL) {
		call->done(call);
		return;
	}
	if (region->report.several && call->out.node == 0) {
		call->out.node = region->options.node;
	}
	sh_coord_answered(region, call);
	region->options.host.answered(host, call);
}

/* Returns true if a response made from local state may be sent at once, because no other node can
 * have been leader: this node is the only member, or holds the leader lease. Otherwise starts a
 * Raft read-index check. Reads the clock afresh, because the process may have been suspended since
 * the response was made. */
static bool host_confirm(struct ac_host *host, struct ac_shard *shard, struct ac_call *call)
{
	struct sh_region *region = (struct sh_region *)(void *)host;
	struct sh_group *group = RT_CONTAINER(shard, struct sh_group, shard);
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	if (sh_raft_members(raft)->members.count == 1) {
		return true;
	}
	uint64_t now_ms = rt_thread_clock_ms(host->thread);
	if (sh_raft_has_lease(raft, now_ms)) {
		return true;
	}
	region->readable = NULL;
	rt_err err = sh_replica_read_index(group->replica, now_ms, call);
	sh_timeouts_changed(group);
	if (err != RT_OK && region->readable != call) {
		host_withdraw(host, call);
	}
	return false;
}

void sh_region_host_init(struct sh_region *region)
{
	const struct sh_region_options *options = &region->options;
	region->host = options->host;
	region->host.answered = host_answered;
	region->host.planned = ac_timers_note;
	region->host.moved = host_moved;
	region->host.confirm = host_confirm;
	region->host.snapshot = options->wire == NULL ? NULL : sh_snapshots_send;
	region->host.known = options->wire == NULL ? NULL : sh_snapshots_known;
}
