/* leader_transfer.c - transfers a group's leadership to another node, so that callers notice only a
 * pause. New calls are held from the start of the transfer. Once the shard has nothing in flight,
 * the replica starts Raft's leadership transfer. The held calls then go to the new leader.
 *
 * A sick disk may never finish the writes in flight, so such a node waits only briefly. The
 * transfer needs no write, and the node's commands in flight end with UNKNOWN. */
#include "sharding/region/region_core.h"

#define TRANSFERS_MIN       2u
#define GROUPS_PER_TRANSFER 64u
#define QUIET_MS            5000u /* backoff after a failed transfer */
#define HOLD_OFF_MS         3000u /* wait after this node begins to serve, before it transfers */
#define NEAR_ENTRIES        1000u
#define READY_ENTRIES       64u
#define SICK_WAIT_MS        100u
/* A peer learns of a commit by the first heartbeat, and reports its effect after the second. */
#define RECHECK_HEARTBEATS  3u

static bool transfer_is_near(const struct sh_raft *raft, uint64_t node)
{
	int at = sh_members_find(&sh_raft_members(raft)->members, node);
	return at >= 0 && node != raft->settings.node &&
	       sh_members_votes(&sh_raft_members(raft)->members, node) &&
	       raft->lead.peers[at].match + NEAR_ENTRIES >= raft->last &&
	       raft->now - raft->lead.peers[at].heard_at <= raft->settings.election_ms;
}

/* Returns true if the node could serve without delaying calls: it has nearly all committed records,
 * does not report itself as behind, and responds promptly. */
static bool transfer_is_ready(const struct sh_raft *raft, uint64_t node)
{
	int at = sh_members_find(&sh_raft_members(raft)->members, node);
	return transfer_is_near(raft, node) && !raft->lead.peers[at].behind &&
	       raft->lead.peers[at].match + READY_ENTRIES >= raft->commit &&
	       raft->now - raft->lead.peers[at].heard_at <= 2 * raft->settings.heartbeat_ms;
}

/* Returns the nearly caught-up voter with the longest matching log, or 0. Voters that report
 * themselves as behind count only if behind_too is set. */
static uint64_t transfer_best(const struct sh_raft *raft, bool behind_too)
{
	const struct sh_members *members = &sh_raft_members(raft)->members;
	uint64_t best = 0;
	uint64_t most = 0;
	for (int i = 0; i < members->count; i++) {
		if (transfer_is_near(raft, members->node[i]) && raft->lead.peers[i].match >= most &&
			(behind_too || !raft->lead.peers[i].behind)) {
			most = raft->lead.peers[i].match;
			best = members->node[i];
		}
	}
	return best;
}

/* Returns the preferred leader if it could serve at once. Otherwise, if this node is leaving the
 * group (`stays` is false), returns any voter that could. Returns 0 if there is no such node. */
static uint64_t transfer_ready(
	const struct sh_raft *raft, const Troupe__Cluster__Placement *target, bool stays)
{
	const struct sh_members *members = &sh_raft_members(raft)->members;
	if (transfer_is_ready(raft, target->preferred)) {
		return target->preferred;
	}
	for (int i = 0; !stays && i < members->count; i++) {
		if (transfer_is_ready(raft, members->node[i])) {
			return members->node[i];
		}
	}
	return 0;
}

uint32_t sh_transfers_max(uint32_t groups)
{
	return TRANSFERS_MIN + groups / GROUPS_PER_TRANSFER;
}

static bool transfer_may_begin(const struct sh_region *region)
{
	return region->disk.gives_up || region->transfers.count < sh_transfers_max(region->count);
}

bool sh_transfer_is_possible(const struct sh_group *group)
{
	return transfer_best(sh_replica_raft(group->replica), false) != 0;
}

static void transfer_begin(struct sh_group *group, uint64_t node, uint64_t now_ms)
{
	struct sh_transfer *transfer = &group->transfer;
	if (transfer->to == 0) {
		group->region->transfers.count++;
		if (group->consumers != NULL) {
			ac_consumers_save_positions(group->consumers);
		}
	}
	sh_upkeep_soon(group->region);
	transfer->to = node;
	transfer->asked = false;
	transfer->until_ms = now_ms + sh_replica_raft(group->replica)->settings.election_ms;
}

static void transfer_forget(struct sh_group *group)
{
	if (group->transfer.to != 0) {
		group->region->transfers.count--;
		group->transfer.to = 0;
		group->transfer.asked = false;
	}
}

void sh_transfer_end(struct sh_group *group)
{
	group->region->counts.transfers +=
		group->transfer.asked && !sh_raft_leads(sh_replica_raft(group->replica));
	transfer_forget(group);
}

/* Starts a leadership transfer to the node transfer_target, if one is allowed now. 0 means that no
 * node is ready; the region's periodic work (upkeep.c) then retries soon. */
static void transfer_try(
	struct sh_group *group, uint64_t transfer_target, bool at_once, uint64_t now_ms)
{
	bool calm = at_once || now_ms >= group->transfer.quiet_until_ms;
	const bool is_sure =
		group->region->disk.gives_up || now_ms >= group->transfer.unsure_until_ms;
	sh_upkeep_soon(group->region);
	if (transfer_target != 0 && calm && is_sure && transfer_may_begin(group->region)) {
		transfer_begin(group, transfer_target, now_ms);
	}
}

void sh_transfer_away(struct sh_group *group, uint64_t now_ms)
{
	uint64_t transfer_target = transfer_best(sh_replica_raft(group->replica), false);
	transfer_try(group, transfer_target, false, now_ms);
}

void sh_transfer_prefer(struct sh_group *group, const Troupe__Cluster__Placement *target,
	bool stays, uint64_t now_ms)
{
	uint64_t transfer_target = transfer_ready(sh_replica_raft(group->replica), target, stays);
	transfer_try(group, transfer_target, !stays, now_ms);
}

void sh_transfer_hold_off(struct sh_group *group)
{
	/* The previous leader may still be up and preferred, so do not transfer straight back. */
	group->transfer.quiet_until_ms = sh_region_now_ms(group->region) + HOLD_OFF_MS;
}

void sh_transfer_recheck_peers(struct sh_group *group)
{
	const uint64_t heartbeat_ms = sh_replica_raft(group->replica)->settings.heartbeat_ms;
	group->transfer.unsure_until_ms =
		sh_region_now_ms(group->region) + RECHECK_HEARTBEATS * heartbeat_ms;
	/* A node that stops, or has a sick disk, begins its transfer again without waiting. */
	if (group->transfer.to != 0 && !group->transfer.asked) {
		transfer_forget(group);
		sh_calls_wake(group);
	}
}

/* ---- transfers in progress ---- */
static void transfer_give_up(struct sh_group *group, uint64_t now_ms)
{
	const uint32_t election_ms = sh_replica_raft(group->replica)->settings.election_ms;
	group->transfer.quiet_until_ms =
		now_ms + (group->region->disk.gives_up ? election_ms : QUIET_MS);
	group->region->counts.transfers_failed++;
	transfer_forget(group);
	sh_calls_wake(group);
}

bool sh_transfer_awaits_callers(const struct sh_group *group)
{
	const struct sh_transfer *transfer = &group->transfer;
	const uint64_t half_ms = sh_replica_raft(group->replica)->settings.election_ms / 2;
	return !transfer->asked && sh_region_now_ms(group->region) + half_ms < transfer->until_ms &&
	       ac_together_has_callers(group->region->together, &group->shard);
}

static void transfer_advance(struct sh_group *group, uint64_t now_ms)
{
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	struct sh_transfer *transfer = &group->transfer;
	bool quiet = group->shard.pending_count == 0 && group->shard.entry_count == 0 &&
		     raft->commit == raft->last && !sh_transfer_awaits_callers(group);
	const bool is_overdue =
		group->region->disk.gives_up &&
		now_ms + raft->settings.election_ms >= transfer->until_ms + SICK_WAIT_MS;
	if (!transfer->asked && (quiet || is_overdue)) {
		transfer->asked = true;
		if (quiet) {
			ac_shard_snapshot_hot(&group->shard);
		}
		rt_err err = sh_replica_transfer(group->replica, now_ms, transfer->to);
		sh_region_check(group, err);
		if (err != RT_OK) {
			transfer_give_up(group, now_ms);
		}
	} else if (now_ms >= transfer->until_ms ||
		   (transfer->asked && raft->lead.transferee == 0)) {
		transfer_give_up(group, now_ms);
	}
}

static bool transfer_is_due(const struct sh_group *group)
{
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	return sh_raft_leads(raft) && transfer_best(raft, true) != 0;
}

/* Transfers the leadership of all groups to other nodes. Each call continues after the group whose
 * transfer was started last, so that a transfer which keeps failing does not block the others. */
static void transfers_leave(struct sh_region *region, uint64_t now_ms)
{
	struct sh_transfers *all = &region->transfers;
	bool some = false;
	uint32_t from = all->next;
	for (uint32_t i = 0; i < region->count && now_ms < all->until_ms; i++) {
		uint32_t at = (from + i) % region->count;
		struct sh_group *group = &region->groups[at];
		if (!transfer_is_due(group)) {
			continue;
		}
		some = true;
		bool idle =
			group->serve.state == SH_SERVING || group->serve.unreadable_why[0] != '\0';
		if (idle && group->transfer.to == 0 && transfer_may_begin(region)) {
			const struct sh_raft *raft = sh_replica_raft(group->replica);
			uint64_t transfer_target = transfer_best(raft, false);
			transfer_begin(group,
				transfer_target != 0 ? transfer_target : transfer_best(raft, true),
				now_ms);
			all->next = at + 1;
		}
	}
	if (!some) {
		void (*done)(void *arg) = all->done;
		all->done = NULL;
		done(all->arg);
	}
}

void sh_transfers_turn(struct sh_region *region, uint64_t now_ms)
{
	if (region->transfers.done != NULL) {
		transfers_leave(region, now_ms);
	}
	for (uint32_t i = 0; region->transfers.count > 0 && i < region->count; i++) {
		if (region->groups[i].transfer.to != 0) {
			transfer_advance(&region->groups[i], now_ms);
		}
	}
}

void sh_region_transfer(
	struct sh_region *region, uint32_t timeout_ms, void (*done)(void *arg), void *arg)
{
	struct sh_transfers *all = &region->transfers;
	all->done = done;
	all->arg = arg;
	all->until_ms = sh_region_now_ms(region) + timeout_ms;
	sh_upkeep_soon(region);
	if (sh_region_is_dropped(region) || region->options.wire == NULL) {
		all->done = NULL;
		done(arg);
	}
}
