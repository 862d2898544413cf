/*
 * calls.c - routes calls. A call goes to its entity if this node serves the shard. Otherwise it is
 * forwarded once to the presumed leader, or held while no leader is known or leadership is being
 * transferred.
 *
 *   route --served here----------------> entity --response--> caller
 *     |  --another node leads----------> forwarded --response--> caller
 *     |                                      |--"moved": it did not run there; held
 *     |                                      |--disconnected: a command is UNKNOWN, a read retried
 *     |  --no leader, or in transfer---> held --leader known--> route
 *     |                                      |--too many: BUSY; too long: UNAVAILABLE
 *
 * A call from another node is served, held while this node is about to serve, or else gets the
 * response "moved".
 */
#include "actors/consumer/feed/request.h"
#include "actors/inlets/inlets.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/container.h"
#include "sharding/find/find.h"
#include "sharding/region/log_calls.h"
#include "sharding/region/region_core.h"

#define HELD_SHARD_MAX     1024u
#define HELD_REGION_MAX    16384u
#define HELD_MS            5000u /* longest time that a call is held without a leader */
#define SWEEP_MS           20u
#define DEFAULT_TIMEOUT_MS 10000u /* for a call without a deadline */
#define STUCK_MS           500u

/* Empties the list, and returns its calls as a chain. */
static struct ac_call *calls_take(struct ac_calls *list)
{
	struct ac_call *first = list->first;
	*list = (struct ac_calls){0};
	return first;
}

uint64_t sh_calls_deadline(const struct sh_region *region, const struct ac_call *call)
{
	return call->deadline_ms != 0 ? call->deadline_ms
				      : sh_region_now_ms(region) + DEFAULT_TIMEOUT_MS;
}

void sh_calls_sweep_soon(struct sh_region *region)
{
	if (!region->calls.sweeping) {
		region->calls.sweeping = true;
		rt_timer_start(region->host.thread, &region->calls.sweep, SWEEP_MS);
	}
}

/* ---- held calls ---- */
void sh_calls_hold(struct sh_group *group, struct ac_call *call)
{
	struct sh_region *region = group->region;
	if (group->held.count >= HELD_SHARD_MAX || region->calls.held_count >= HELD_REGION_MAX) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, SH_BUSY_MS,
			"shard %u has no leader yet, and too many calls are waiting for one; retry "
			"later",
			group->shard.index);
		sh_calls_answer(region, call);
		return;
	}
	if (call->held_until_ms == 0) {
		uint64_t limit = sh_region_now_ms(region) + HELD_MS;
		uint64_t deadline = sh_calls_deadline(region, call);
		call->held_until_ms = deadline < limit ? deadline : limit;
	}
	ac_calls_add(&group->held, call);
	region->calls.held_count++;
	sh_calls_sweep_soon(region);
}

static struct ac_call *calls_take_held(struct sh_group *group)
{
	group->region->calls.held_count -= group->held.count;
	return calls_take(&group->held);
}

/* The calls keep their order. Calls that still cannot be routed are held again. */
void sh_calls_wake(struct sh_group *group)
{
	for (struct ac_call *call = calls_take_held(group), *next; call != NULL; call = next) {
		next = call->next;
		sh_calls_again(group->region, call);
	}
}

void sh_calls_link(struct sh_region *region, uint64_t node, bool up)
{
	if (!up) {
		sh_forwards_broken(region, node);
	}
	for (uint32_t i = 0; i < region->count; i++) {
		struct sh_group *group = &region->groups[i];
		if (!up) {
			sh_leader_moved(group, node, 0, 0);
		} else {
			sh_calls_wake(group);
		}
	}
}

/* ---- routing ---- */
/* Sends the response to a list query only if this node is certain that it still leads the shard. */
static void calls_listed(struct ac_host *host, struct ac_call *call)
{
	struct sh_region *region = RT_CONTAINER(host, struct sh_region, host);
	struct sh_group *group = sh_region_group(region, call->shard);
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		ac_answer(host, call);
	} else if (group->serve.state == SH_SERVING && !sh_region_is_dropped(region)) {
		ac_shard_answer(&group->shard, call);
	} else {
		ac_call_rewind(call);
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "the leader has changed");
		ac_answer(host, call);
	}
}

static void calls_find(struct sh_group *group, struct ac_call *call)
{
	struct sh_region *region = group->region;
	if (call->shard < region->options.shard_count) {
		sh_find_shard(&region->host, group->serve.committed, call,
			call->operation == AC_OP_FIND_LIST ? calls_listed : ac_answer);
	} else {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			SH_FIND_TYPE ": the id must be a shard from 0 to %u, or " SH_FIND_ALL,
			region->options.shard_count - 1);
		sh_calls_answer(region, call);
	}
}

static void calls_timers(struct sh_group *group, struct ac_call *call)
{
	if (group->shard.timers != NULL) {
		ac_timers_call(group->shard.timers, call);
	} else {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			AC_TIMERS_TYPE ": the id must be a shard from 0 to %u, or " AC_TIMERS_ALL,
			group->region->options.shard_count - 1);
		sh_calls_answer(group->region, call);
	}
}

/* Returns true unless the call must wait for a leadership transfer. A worker's queries about runs
 * do not wait, because that would stall its session, which serves other shards too. */
static bool calls_pass_transfer(const struct sh_group *group, const struct ac_call *call)
{
	return group->transfer.to == 0 ||
	       (ac_call_server(call) == AC_BY_RUNS && sh_calls_is_read(call)) ||
	       ((call->operation == AC_OP_PART || call->operation == AC_OP_LOCKS) &&
		       sh_transfer_awaits_callers(group));
}

/* Passes a call to its entity or service on the shard's leader. A node of an older version forwards
 * calls without checking that the feature they need is on, so the leader checks that too. */
static void calls_serve(struct sh_group *group, struct ac_call *call)
{
	struct sh_region *region = group->region;
	struct ac_runs *runs = region->options.runs;
	const enum ac_server server = ac_call_server(call);
	if (server == AC_BY_ENTITY) {
		ac_shard_call(&group->shard, call);
		return;
	}
	if (region->host.proxies.closing && (server == AC_BY_SWEEPS || server == AC_BY_INLETS ||
						    call->operation == AC_OP_TOGETHER)) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "the node is shutting down");
		sh_calls_answer(region, call);
	} else if (!sh_calls_check_feature(
			   region->host.codec.registry, call, TROUPE__CODE__CODE_UNAVAILABLE)) {
		sh_calls_answer(region, call);
	} else if (server == AC_BY_COORDINATOR) {
		sh_coord_call(region, call);
	} else if (server == AC_BY_INLETS) {
		ac_inlets_call(&group->inlets, &group->shard, call);
	} else if (server == AC_BY_FIND) {
		calls_find(group, call);
	} else if (server == AC_BY_TIMERS) {
		calls_timers(group, call);
	} else if (server == AC_BY_RUNS && runs != NULL) {
		ac_runs_call(runs, &group->shard, call);
	} else if (server == AC_BY_SWEEPS) {
		if (!ac_call_has(call, AC_OP_IS_READ) && runs != NULL) {
			ac_runs_forget_errors(runs);
		}
		ac_sweeps_call(region->sweeps, &group->shard, call);
	} else if (server == AC_BY_TOGETHER || server == AC_BY_LOCKS) {
		ac_together_call(region->together, &group->shard, call);
	} else if (server == AC_BY_CONSUMERS && group->consumers != NULL) {
		ac_consumers_call(group->consumers, call);
	} else {
		/* No built-in service handles the call. Pass it to the shard, which rejects its
		 * type as unknown. */
		ac_shard_call(&group->shard, call);
	}
}

/* Returns true if this node leads the shard, cannot read events that a node with newer code wrote,
 * and has no node to transfer leadership to. */
static bool calls_are_stuck(const struct sh_group *group)
{
	return group->serve.state == SH_PREPARING && group->serve.unreadable_why[0] != '\0' &&
	       !sh_transfer_is_possible(group);
}

static void calls_stuck(struct sh_group *group, struct ac_call *call)
{
	ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, STUCK_MS,
		"shard %u is led by a node that cannot read all of its events (%s); nothing was "
		"written",
		group->shard.index, group->serve.unreadable_why);
	sh_calls_answer(group->region, call);
}

/* Returns true if a forwarded call should wait here: this node is about to serve the shard, or is
 * transferring its leadership and will soon learn the new leader. */
static bool calls_may_wait(const struct sh_group *group)
{
	return group->serve.state == SH_PREPARING || group->transfer.to != 0 ||
	       sh_raft_leads(sh_replica_raft(group->replica)) ||
	       (sh_leader_of(group) == 0 &&
		       sh_region_now_ms(group->region) < group->transfer.until_ms);
}

/* Handles a forwarded call for a shard that this node does not serve: holds or redirects it. */
static void calls_not_here(struct sh_group *group, struct ac_call *call)
{
	if (calls_may_wait(group)) {
		sh_calls_hold(group, call);
		return;
	}
	uint64_t leader = sh_leader_of(group);
	call->out.code = SH_CODE_MOVED;
	call->out.node = leader == group->region->options.node ? 0 : leader;
	call->out.seq = sh_leader_term(group);
	sh_calls_answer(group->region, call);
}

/* Handles a call that a non-leader can serve too. Returns false if the call still needs routing. */
static bool calls_take_anywhere(struct sh_group *group, struct ac_call *call)
{
	if (call->operation == AC_OP_CONSUMERS_LIST) {
		return group->consumers != NULL && group->region->life < SH_CLOSING &&
		       ac_consumers_list_all(group->consumers, call);
	}
	return ac_call_server(call) == AC_BY_LOG && sh_log_take(group, call);
}

void sh_calls_route(struct sh_region *region, struct ac_call *call)
{
	struct sh_group *group = sh_region_group(region, call->shard);
	if (call->in.kind == TROUPE__KIND__KIND_WORK) {
		sh_forwards_send_work(group, call);
	} else if (sh_region_is_dropped(region)) {
		/* The region has stopped its shards, so the shard fails the call and says why. */
		ac_shard_call(&group->shard, call);
	} else if (ac_request_is_void(call)) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "the call was cancelled");
		sh_calls_answer(region, call);
	} else if (calls_take_anywhere(group, call)) {
		/* calls_take_anywhere has handled the call. */
	} else if (call->in.stale && sh_calls_is_read(call) && sh_group_is_member(group) &&
		   group->serve.unreadable_why[0] == '\0' && ac_call_server(call) == AC_BY_ENTITY &&
		   sh_serve_is_consistent(group)) {
		ac_shard_read(&group->shard, call);
	} else if (group->serve.state == SH_SERVING && calls_pass_transfer(group, call)) {
		calls_serve(group, call);
	} else if (calls_are_stuck(group)) {
		calls_stuck(group, call);
	} else if (call->forwarded) {
		calls_not_here(group, call);
	} else {
		uint64_t node = sh_leader_target(group);
		if (node != 0 && !ac_request_is_local(call)) {
			sh_forwards_send(group, call, node);
		} else {
			sh_calls_hold(group, call);
		}
	}
}

void sh_region_call(struct sh_region *region, struct ac_call *call)
{
	call->forwarded = false;
	call->firing = NULL;
	call->part = NULL;
	call->held_until_ms = 0;
	if (call->in.kind == TROUPE__KIND__KIND_WORK) {
		sh_calls_route(region, call);
	} else {
		sh_unknown_types_admit(region, call);
	}
}

void sh_calls_again(struct sh_region *region, struct ac_call *call)
{
	ac_calls_add(&region->calls.again, call);
	/* Starting a timer forces another iteration of the event loop, which routes the call. */
	sh_calls_sweep_soon(region);
}

void sh_calls_turn(struct sh_region *region)
{
	for (struct ac_call *call = calls_take(&region->calls.again), *next; call != NULL;
		call = next) {
		next = call->next;
		call->next = NULL;
		sh_calls_route(region, call);
	}
}

/* ---- time ---- */
/* Returns true if the node is stopping and all peers have disconnected, as they do from a node that
 * has left. A client then gets a response sooner at another node. */
static bool calls_are_cut_off(const struct sh_group *group)
{
	const struct sh_region *region = group->region;
	return region->life >= SH_CLOSING && region->report.up_count == 0 &&
	       group->serve.state == SH_NOT_LEADING;
}

static void calls_sweep_held(struct sh_group *group, uint64_t now)
{
	bool cut_off = calls_are_cut_off(group);
	for (struct ac_call *call = calls_take_held(group), *next; call != NULL; call = next) {
		next = call->next;
		if (call->held_until_ms > now && !cut_off) {
			call->next = NULL;
			sh_calls_route(group->region, call);
			continue;
		}
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, SH_BUSY_MS,
			"shard %u has no leader that can be reached; nothing was written",
			group->shard.index);
		sh_calls_answer(group->region, call);
	}
}

static void calls_sweep(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_region *region = RT_CONTAINER(timer, struct sh_region, calls.sweep);
	uint64_t now = rt_thread_now_ms(thread);
	region->calls.sweeping = false;
	for (uint32_t i = 0; region->calls.held_count > 0 && i < region->count; i++) {
		if (region->groups[i].held.count > 0) {
			calls_sweep_held(&region->groups[i], now);
		}
	}
	sh_forwards_sweep(region, now);
	if (region->calls.held_count > 0 || region->forwards.count > 0) {
		sh_calls_sweep_soon(region);
	}
}

void sh_calls_open(struct sh_calls *calls)
{
	rt_timer_init(&calls->sweep, calls_sweep);
}

void sh_calls_end(struct sh_region *region, const char *why)
{
	for (uint32_t i = 0; i < region->count; i++) {
		sh_calls_wake(&region->groups[i]);
	}
	sh_forwards_end(region, why);
	/* Dispatches the waiting calls; each fails, because host.failed is set. */
	sh_calls_turn(region);
}
