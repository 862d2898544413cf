/* Leadership of a group goes to another node, and callers notice only a pause: calls are held
 * from the moment a hand-over is wanted; when nothing of the shard is under way any more the
 * replica is asked to pass it on; held calls then follow the leader. */
#include "sharding/region/region_core.h"

#define HANDS_FEW     2u
#define HANDS_SHARE   64u
#define QUIET_MS      5000u /* after one that failed */
#define SETTLE_MS     3000u /* after one that brought leadership here */
#define NEAR_ENTRIES  1000u
#define READY_ENTRIES 64u

static bool hand_over_is_near(const struct sh_raft *raft, uint64_t node)
{
	int at = sh_members_find(&sh_raft_members(raft)->members, node);
	return at >= 0 && node != raft->settings.node &&
	       sh_members_votes(&sh_raft_members(raft)->members, node) &&
	       raft->lead.peers[at].match + NEAR_ENTRIES >= raft->last &&
	       raft->now - raft->lead.peers[at].heard_at <= raft->settings.election_ms;
}

/* Calls would not wait for this node: it has what is committed, took it over, and answers without
 * delay. */
static bool hand_over_is_ready(const struct sh_raft *raft, uint64_t node)
{
	int at = sh_members_find(&sh_raft_members(raft)->members, node);
	return hand_over_is_near(raft, node) && !raft->lead.peers[at].behind &&
	       raft->lead.peers[at].match + READY_ENTRIES >= raft->commit &&
	       raft->now - raft->lead.peers[at].heard_at <= 2 * raft->settings.heartbeat_ms;
}

/* The voter that has most of the log, of those that could serve at once or of all; 0: none. */
static uint64_t hand_over_best(const struct sh_raft *raft, bool behind_too)
{
	const struct sh_members *members = &sh_raft_members(raft)->members;
	uint64_t best = 0;
	uint64_t most = 0;
	for (int i = 0; i < members->count; i++) {
		if (hand_over_is_near(raft, members->node[i]) &&
			raft->lead.peers[i].match >= most &&
			(behind_too || !raft->lead.peers[i].behind)) {
			most = raft->lead.peers[i].match;
			best = members->node[i];
		}
	}
	return best;
}

/* The node that should lead, or any if this one is to go; 0: none is ready. */
static uint64_t hand_over_ready(
	const struct sh_raft *raft, const Troupe__Cluster__Placement *target, bool stays)
{
	const struct sh_members *members = &sh_raft_members(raft)->members;
	if (hand_over_is_ready(raft, target->preferred)) {
		return target->preferred;
	}
	for (int i = 0; !stays && i < members->count; i++) {
		if (hand_over_is_ready(raft, members->node[i])) {
			return members->node[i];
		}
	}
	return 0;
}

uint32_t sh_hand_overs_most(uint32_t groups)
{
	return HANDS_FEW + groups / HANDS_SHARE;
}

static bool hand_over_may_begin(const struct sh_region *region)
{
	return region->hand_overs.count < sh_hand_overs_most(region->count);
}

bool sh_hand_over_is_possible(const struct sh_group *group)
{
	return hand_over_best(sh_replica_raft(group->replica), false) != 0;
}

static void hand_over_begin(struct sh_group *group, uint64_t node, uint64_t now_ms)
{
	struct sh_hand_over *hand_over = &group->hand_over;
	if (hand_over->to == 0) {
		group->region->hand_overs.count++;
	}
	sh_upkeep_soon(group->region);
	hand_over->to = node;
	hand_over->asked = false;
	hand_over->until_ms = now_ms + sh_replica_raft(group->replica)->settings.election_ms;
}

static void hand_over_forget(struct sh_group *group)
{
	if (group->hand_over.to != 0) {
		group->region->hand_overs.count--;
		group->hand_over.to = 0;
		group->hand_over.asked = false;
	}
}

void sh_hand_over_end(struct sh_group *group)
{
	group->region->counts.hand_overs +=
		group->hand_over.asked && !sh_raft_leads(sh_replica_raft(group->replica));
	hand_over_forget(group);
}

/* heir: 0: no node is ready, and it is tried again soon. */
static void hand_over_try(struct sh_group *group, uint64_t heir, bool at_once, uint64_t now_ms)
{
	bool calm = at_once || now_ms >= group->hand_over.quiet_until_ms;
	sh_upkeep_soon(group->region);
	if (heir != 0 && calm && hand_over_may_begin(group->region)) {
		hand_over_begin(group, heir, now_ms);
	}
}

void sh_hand_over_away(struct sh_group *group, uint64_t now_ms)
{
	uint64_t heir = hand_over_best(sh_replica_raft(group->replica), false);
	hand_over_try(group, heir, false, now_ms);
}

void sh_hand_over_prefer(struct sh_group *group, const Troupe__Cluster__Placement *target,
	bool stays, uint64_t now_ms)
{
	uint64_t heir = hand_over_ready(sh_replica_raft(group->replica), target, stays);
	hand_over_try(group, heir, !stays, now_ms);
}

void sh_hand_over_settle(struct sh_group *group)
{
	/* The node that led before may still be there, and be the preferred one. */
	group->hand_over.quiet_until_ms = sh_region_now_ms(group->region) + SETTLE_MS;
}

/* ---- hand-overs under way ---- */
static void hand_over_give_up(struct sh_group *group, uint64_t now_ms)
{
	group->hand_over.quiet_until_ms = now_ms + QUIET_MS;
	group->region->counts.hand_overs_failed++;
	hand_over_forget(group);
	sh_calls_wake(group);
}

static void hand_over_advance(struct sh_group *group, uint64_t now_ms)
{
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	struct sh_hand_over *hand_over = &group->hand_over;
	bool quiet = group->shard.pending_count == 0 && group->shard.entry_count == 0 &&
		     raft->commit == raft->last;
	if (!hand_over->asked && quiet) {
		hand_over->asked = true;
		ac_shard_hand(&group->shard);
		rt_err err = sh_replica_transfer(group->replica, now_ms, hand_over->to);
		sh_region_took(group, err);
		if (err != RT_OK) {
			hand_over_give_up(group, now_ms);
		}
	} else if (now_ms >= hand_over->until_ms ||
		   (hand_over->asked && raft->lead.transferee == 0)) {
		hand_over_give_up(group, now_ms);
	}
}

static bool hand_over_is_due(const struct sh_group *group)
{
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	return sh_raft_leads(raft) && hand_over_best(raft, true) != 0;
}

/* Leadership of everything is to leave this node. Goes on behind the one that began last, so that
 * one which fails again and again does not keep the others here. */
static void hand_overs_leave(struct sh_region *region, uint64_t now_ms)
{
	struct sh_hand_overs *all = &region->hand_overs;
	bool some = false;
	uint32_t from = all->next;
	for (uint32_t i = 0; i < region->count && now_ms < all->until_ms; i++) {
		uint32_t at = (from + i) % region->count;
		struct sh_group *group = &region->groups[at];
		if (!hand_over_is_due(group)) {
			continue;
		}
		some = true;
		bool idle = group->serve.state == SH_SERVING || group->serve.unread[0] != '\0';
		if (idle && group->hand_over.to == 0 && hand_over_may_begin(region)) {
			const struct sh_raft *raft = sh_replica_raft(group->replica);
			uint64_t heir = hand_over_best(raft, false);
			hand_over_begin(
				group, heir != 0 ? heir : hand_over_best(raft, true), now_ms);
			all->next = at + 1;
		}
	}
	if (!some) {
		void (*done)(void *arg) = all->done;
		all->done = NULL;
		done(all->arg);
	}
}

void sh_hand_overs_turn(struct sh_region *region, uint64_t now_ms)
{
	if (region->hand_overs.done != NULL) {
		hand_overs_leave(region, now_ms);
	}
	for (uint32_t i = 0; region->hand_overs.count > 0 && i < region->count; i++) {
		if (region->groups[i].hand_over.to != 0) {
			hand_over_advance(&region->groups[i], now_ms);
		}
	}
}

void sh_region_hand_over(
	struct sh_region *region, uint32_t timeout_ms, void (*done)(void *arg), void *arg)
{
	struct sh_hand_overs *all = &region->hand_overs;
	all->done = done;
	all->arg = arg;
	all->until_ms = sh_region_now_ms(region) + timeout_ms;
	sh_upkeep_soon(region);
	if (sh_region_is_dropped(region) || region->options.wire == NULL) {
		all->done = NULL;
		done(arg);
	}
}
