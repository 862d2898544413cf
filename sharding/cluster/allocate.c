/* allocate.c - the shard allocator: replaces lost replicas, gathers each group in a copyset,
 * spreads it over the zones, and then balances replicas and leaders over the nodes. */
#include "sharding/cluster/allocate.h"

#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "sharding/cluster/copysets.h"

#define NOWHERE UINT32_MAX

/* The working state of one plan. The arrays are indexed like in->nodes. */
struct plan {
	const struct sh_allocation *in;
	struct sh_placement *next;
	uint32_t usable, wanted; /* number of usable nodes; replicas that a group should have */
	uint32_t budget;         /* groups that may still begin to move */
	uint32_t load[SH_CLUSTER_KNOWN_MAX], leads[SH_CLUSTER_KNOWN_MAX];
	bool in_copysets;
};

/* ---- placements ---- */

bool sh_placement_has(const struct sh_placement *placement, uint64_t node)
{
	return rt_array_has_u64(placement->node, placement->count, node);
}

static bool same_replicas(const struct sh_placement *a, const struct sh_placement *b)
{
	return a->count == b->count && memcmp(a->node, b->node, a->count * sizeof(*a->node)) == 0;
}

bool sh_placement_equal(const struct sh_placement *a, const struct sh_placement *b)
{
	return same_replicas(a, b) && a->preferred == b->preferred && a->pinned == b->pinned;
}

bool sh_alloc_converged(const struct sh_alloc_group *group)
{
	const struct sh_placement *target = &group->target;
	return group->actual.count == target->count &&
	       sh_members_voter_count(&group->actual) == target->count &&
	       memcmp(group->actual.node, target->node, target->count * sizeof(uint64_t)) == 0;
}

static void allocate_put(struct sh_placement *placement, uint64_t node)
{
	uint32_t at = placement->count++;
	RT_ASSERT(at < SH_CLUSTER_REPLICATION_MAX);
	for (; at > 0 && placement->node[at - 1] > node; at--) {
		placement->node[at] = placement->node[at - 1];
	}
	placement->node[at] = node;
}

static void allocate_take_out(struct sh_placement *placement, uint64_t node)
{
	uint32_t kept = 0;
	for (uint32_t i = 0; i < placement->count; i++) {
		if (placement->node[i] != node) {
			placement->node[kept++] = placement->node[i];
		}
	}
	RT_ASSERT(kept == placement->count - 1);
	placement->count = kept;
	placement->node[kept] = 0;
}

/* ---- nodes ---- */

static uint32_t allocate_slot(const struct sh_allocation *in, uint64_t node)
{
	uint32_t low = 0, high = in->node_count;
	while (low < high) {
		uint32_t middle = (low + high) / 2;
		if (in->nodes[middle].node < node) {
			low = middle + 1;
		} else {
			high = middle;
		}
	}
	return low < in->node_count && in->nodes[low].node == node ? low : NOWHERE;
}

/* Returns the node's index in in->nodes, or NOWHERE if the node is unknown or not usable. */
static uint32_t allocate_usable(const struct sh_allocation *in, uint64_t node)
{
	uint32_t at = allocate_slot(in, node);
	return at != NOWHERE && in->nodes[at].usable == SH_NODE_USABLE ? at : NOWHERE;
}

static bool is_away(const struct sh_allocation *in, uint64_t node)
{
	uint32_t at = allocate_slot(in, node);
	return at != NOWHERE && in->nodes[at].usable == SH_NODE_AWAY;
}

static bool may_take(const struct sh_allocation *in, uint32_t at)
{
	return in->nodes[at].usable == SH_NODE_USABLE && in->nodes[at].reachable;
}

/* Returns how many usable replicas are in the zone of the node at index `at`. The replica on the
 * node `without` is not counted; `without` may be that same node, or 0. */
static uint32_t zone_mates(const struct sh_allocation *in, const struct sh_placement *placement,
	uint32_t at, uint64_t without)
{
	uint32_t mates = 0;
	for (uint32_t i = 0; in->nodes[at].zone != 0 && i < placement->count; i++) {
		uint32_t other = allocate_usable(in, placement->node[i]);
		mates += other != NOWHERE && placement->node[i] != without &&
			 in->nodes[other].zone == in->nodes[at].zone;
	}
	return mates;
}

/* Returns how many fewer pairs of replicas share a zone once `to` has replaced `from`. */
static int zone_gain(const struct sh_allocation *in, const struct sh_placement *placement,
	uint32_t from, uint32_t to)
{
	const uint64_t old = in->nodes[from].node;
	return (int)zone_mates(in, placement, from, old) - (int)zone_mates(in, placement, to, old);
}

static void count_load(struct plan *plan, const struct sh_placement *placement, int by)
{
	for (uint32_t i = 0; i < placement->count; i++) {
		uint32_t at = allocate_usable(plan->in, placement->node[i]);
		if (at != NOWHERE) {
			plan->load[at] = (uint32_t)((int)plan->load[at] + by);
		}
	}
}

static void count_lead(struct plan *plan, const struct sh_placement *placement, int by)
{
	uint32_t at = allocate_usable(plan->in, placement->preferred);
	if (at != NOWHERE) {
		plan->leads[at] = (uint32_t)((int)plan->leads[at] + by);
	}
}

/* Returns the i-th group in order of priority: the meta group, and then the data shards. */
static uint32_t nth_group(const struct sh_allocation *in, uint32_t i)
{
	return i == 0 ? in->group_count - 1 : i - 1;
}

static bool is_converged(const struct sh_alloc_group *group)
{
	return group->leader != 0 && sh_alloc_converged(group);
}

/* ---- preferred leaders ---- */

/* If the group's preferred leader is not a usable replica, replaces it with the usable replica that
 * leads the fewest groups. */
static void fix_preferred(struct plan *plan, struct sh_placement *placement)
{
	uint32_t best = NOWHERE;
	if (sh_placement_has(placement, placement->preferred) &&
		allocate_usable(plan->in, placement->preferred) != NOWHERE) {
		return;
	}
	count_lead(plan, placement, -1);
	for (uint32_t i = 0; i < placement->count; i++) {
		uint32_t at = allocate_usable(plan->in, placement->node[i]);
		if (at != NOWHERE && (best == NOWHERE || plan->leads[at] < plan->leads[best])) {
			best = at;
		}
	}
	placement->pinned = false;
	if (best != NOWHERE) {
		placement->preferred = plan->in->nodes[best].node;
	} else if (!sh_placement_has(placement, placement->preferred)) {
		placement->preferred = placement->node[0];
	}
	count_lead(plan, placement, 1);
}

/* A breadth-first search for a chain of nodes, each of which passes the leadership of one group to
 * the next. The first node then leads one group fewer, and the last node one more. */
struct chain {
	uint32_t from[SH_CLUSTER_KNOWN_MAX]; /* each node's predecessor; NOWHERE if not reached */
	uint32_t group[SH_CLUSTER_KNOWN_MAX];
	uint32_t queue[SH_CLUSTER_KNOWN_MAX];
	uint32_t head, tail;
};

/* Runs one step of the breadth-first search: queues the nodes to which node `at` could pass the
 * leadership of a group. Returns the first newly reached node that leads at most `few` groups, or
 * NOWHERE. */
static uint32_t allocate_extend(
	const struct plan *plan, struct chain *chain, uint32_t at, uint32_t few)
{
	const struct sh_allocation *in = plan->in;
	for (uint32_t g = 0; g < in->group_count; g++) {
		const struct sh_placement *placement = &plan->next[g];
		if (placement->pinned || placement->preferred != in->nodes[at].node) {
			continue;
		}
		for (uint32_t i = 0; i < placement->count; i++) {
			uint32_t to = allocate_usable(in, placement->node[i]);
			if (to == NOWHERE || chain->from[to] != NOWHERE) {
				continue;
			}
			chain->from[to] = at;
			chain->group[to] = g;
			chain->queue[chain->tail++] = to;
			if (plan->leads[to] <= few) {
				return to;
			}
		}
	}
	return NOWHERE;
}

static uint32_t fewest_leads(const struct plan *plan)
{
	uint32_t fewest = UINT32_MAX;
	for (uint32_t i = 0; i < plan->in->node_count; i++) {
		if (plan->in->nodes[i].usable == SH_NODE_USABLE && plan->leads[i] < fewest) {
			fewest = plan->leads[i];
		}
	}
	return fewest;
}

/* Takes one leadership from the node `first` and gives one to a node that leads at least two fewer
 * groups, through the shortest chain of handovers. Returns false if there is no such chain. */
static bool shift_leaders(struct plan *plan, uint32_t first)
{
	struct chain chain = {.head = 0, .tail = 1};
	uint32_t last = NOWHERE;
	if (plan->leads[first] < fewest_leads(plan) + 2) {
		return false;
	}
	for (uint32_t i = 0; i < plan->in->node_count; i++) {
		chain.from[i] = NOWHERE;
	}
	chain.queue[0] = first;
	chain.from[first] = first;
	while (last == NOWHERE && chain.head < chain.tail) {
		last = allocate_extend(
			plan, &chain, chain.queue[chain.head++], plan->leads[first] - 2);
	}
	if (last == NOWHERE) {
		return false;
	}
	plan->leads[first]--;
	plan->leads[last]++;
	for (uint32_t at = last; at != first; at = chain.from[at]) {
		plan->next[chain.group[at]].preferred = plan->in->nodes[at].node;
	}
	return true;
}

static void spread_leaders(struct plan *plan)
{
	bool again = plan->usable > 1;
	/* The loop ends, because each shift lowers the sum of squares of the nodes' leader
	 * counts. */
	while (again) {
		again = false;
		for (uint32_t i = 0; i < plan->in->node_count; i++) {
			again = shift_leaders(plan, i) || again;
		}
	}
}

/* ---- groups with missing, surplus or unusable replicas ---- */

/* Returns the index of the best node to add, or NOWHERE. Prefers the zone with the fewest replicas,
 * then a member of the group (which has the data), then the least loaded node. */
static uint32_t best_to_add(const struct plan *plan, const struct sh_placement *placement,
	const struct sh_members *actual)
{
	uint32_t best = NOWHERE;
	uint64_t best_rank = UINT64_MAX;
	for (uint32_t i = 0; i < plan->in->node_count; i++) {
		uint64_t node = plan->in->nodes[i].node;
		if (!may_take(plan->in, i) || sh_placement_has(placement, node)) {
			continue;
		}
		uint64_t rank = (uint64_t)zone_mates(plan->in, placement, i, 0) << 41 |
				(uint64_t)(sh_members_find(actual, node) < 0) << 40 | plan->load[i];
		if (rank < best_rank) {
			best = i;
			best_rank = rank;
		}
	}
	return best;
}

/* Returns the node whose surplus replica to drop. Prefers the zone with the most replicas, then a
 * replica that was not copied yet, then the most loaded node, then a node that does not lead. */
static uint64_t best_to_drop(const struct plan *plan, const struct sh_alloc_group *group,
	const struct sh_placement *placement)
{
	uint64_t best = 0, best_rank = 0;
	for (uint32_t i = 0; i < placement->count; i++) {
		uint64_t node = placement->node[i];
		if (placement->pinned && placement->preferred == node) {
			continue;
		}
		uint32_t at = allocate_usable(plan->in, node);
		uint64_t load = plan->load[at];
		uint64_t rank =
			((uint64_t)zone_mates(plan->in, placement, at, node) << 41) +
			(sh_members_find(&group->actual, node) < 0 ? UINT64_C(1) << 40 : 0) +
			load * 4 + (group->leader != node ? 2 : 0) +
			(placement->preferred != node ? 1 : 0);
		if (best == 0 || rank >= best_rank) {
			best = node;
			best_rank = rank;
		}
	}
	return best;
}

/* Copies the dead or draining nodes of the current placement into `out`, where no replacement was
 * found for them. */
static void keep_others(
	const struct plan *plan, const struct sh_placement *target, struct sh_placement *out)
{
	bool away_kept = false;
	uint32_t living = out->count;
	for (int away = 0; away <= 1; away++) {
		for (uint32_t i = 0; i < target->count && out->count < plan->wanted; i++) {
			uint32_t at = allocate_slot(plan->in, target->node[i]);
			if (at != NOWHERE && !sh_placement_has(out, target->node[i]) &&
				is_away(plan->in, target->node[i]) == (away == 1)) {
				allocate_put(out, target->node[i]);
				away_kept = away_kept || away == 1;
			}
		}
	}
	/* Keep one dead replica if the live ones are even in number. The quorum is the same without
	 * it, and the node need not copy the shard when it returns. */
	for (uint32_t i = 0; i < target->count && !away_kept && living % 2 == 0 &&
			     out->count == living && out->count < plan->in->replication;
		i++) {
		if (is_away(plan->in, target->node[i])) {
			allocate_put(out, target->node[i]);
			away_kept = true;
		}
	}
}

/* Adds and removes as few nodes as possible in *out, the group's target placement, so that it has
 * plan->wanted replicas on usable nodes. Updates each node's count of replicas in plan->load. */
static void allocate_repair(
	struct plan *plan, const struct sh_alloc_group *group, struct sh_placement *out)
{
	const struct sh_placement target = *out;
	uint32_t at;
	out->count = 0;
	memset(out->node, 0, sizeof(out->node));
	for (uint32_t i = 0; i < target.count; i++) {
		if (allocate_usable(plan->in, target.node[i]) != NOWHERE) {
			allocate_put(out, target.node[i]);
		}
	}
	while (out->count > plan->wanted) {
		uint64_t node = best_to_drop(plan, group, out);
		allocate_take_out(out, node);
		plan->load[allocate_usable(plan->in, node)]--;
	}
	while (out->count < plan->wanted &&
		(at = best_to_add(plan, out, &group->actual)) != NOWHERE) {
		allocate_put(out, plan->in->nodes[at].node);
		plan->load[at]++;
	}
	keep_others(plan, &target, out);
	if (out->count == 0) { /* No node can take the group now, so keep its placement. */
		*out = target;
	}
}

static bool needs_copy(const struct sh_alloc_group *group, uint64_t node)
{
	return sh_members_find(&group->actual, node) < 0 && !sh_placement_has(&group->target, node);
}

/* Replaces one node of the placement with a less loaded node, if that does not increase the number
 * of nodes to which the shard must be copied. Returns false if there is no such replacement. */
static bool choose_better(
	struct plan *plan, const struct sh_alloc_group *group, struct sh_placement *placement)
{
	const struct sh_allocation *in = plan->in;
	for (uint32_t i = 0; i < placement->count; i++) {
		uint64_t old = placement->node[i];
		uint32_t from = allocate_usable(in, old);
		if (from == NOWHERE || (placement->pinned && placement->preferred == old)) {
			continue;
		}
		for (uint32_t to = 0; to < in->node_count; to++) {
			uint64_t node = in->nodes[to].node;
			if (may_take(in, to) && plan->load[from] >= plan->load[to] + 2 &&
				!sh_placement_has(placement, node) &&
				needs_copy(group, node) <= needs_copy(group, old) &&
				zone_gain(in, placement, from, to) >= 0) {
				allocate_take_out(placement, old);
				allocate_put(placement, node);
				plan->load[from]--;
				plan->load[to]++;
				return true;
			}
		}
	}
	return false;
}

/* Evens out the nodes' loads by choosing again for the groups whose replicas this plan changes.
 * Replicas were chosen one group at a time, which leaves a node underloaded if it could not be
 * chosen for the last groups because it already belonged to them. */
static void allocate_refine(struct plan *plan)
{
	const struct sh_allocation *in = plan->in;
	bool again = true;
	while (again) {
		again = false;
		for (uint32_t g = 0; g < in->group_count; g++) {
			if (!same_replicas(&plan->next[g], &in->groups[g].target)) {
				again = choose_better(plan, &in->groups[g], &plan->next[g]) ||
					again;
			}
		}
	}
}

/* Plans the replacement of lost replicas for all groups together, so that the first moves take the
 * later ones into account. Only a limited number of groups may move at once, so the moves beyond
 * that limit are then taken out of the plan. */
static void repair_all(struct plan *plan)
{
	const struct sh_allocation *in = plan->in;
	for (uint32_t g = 0; g < in->group_count; g++) {
		if (in->groups[g].leader != 0) {
			allocate_repair(plan, &in->groups[g], &plan->next[g]);
		}
	}
	allocate_refine(plan);
	for (uint32_t i = 0; i < in->group_count; i++) {
		uint32_t g = nth_group(in, i);
		const struct sh_placement *target = &in->groups[g].target;
		struct sh_placement *next = &plan->next[g];
		if (same_replicas(next, target)) {
			continue;
		}
		if (is_converged(&in->groups[g]) && plan->budget == 0) {
			count_load(plan, next, -1);
			memcpy(next->node, target->node, sizeof(next->node));
			next->count = target->count;
			count_load(plan, next, 1);
			continue;
		}
		plan->budget -= is_converged(&in->groups[g]) ? 1 : 0;
		fix_preferred(plan, next);
	}
}

/* ---- complete groups that are in too few zones or on overloaded nodes ---- */

static bool is_outside(const struct plan *plan, uint32_t g, uint32_t at)
{
	const struct sh_copysets *copysets = plan->in->copysets;
	return plan->in_copysets && (copysets->nodes[copysets->of_group[g]] >> at & 1) == 0;
}

static bool may_swap(const struct plan *plan, uint32_t g, uint32_t from, uint32_t to)
{
	const struct sh_allocation *in = plan->in;
	const struct sh_placement *placement = &plan->next[g];
	const uint64_t old = in->nodes[from].node;
	return is_converged(&in->groups[g]) && same_replicas(placement, &in->groups[g].target) &&
	       !is_outside(plan, g, to) && sh_placement_has(placement, old) &&
	       !sh_placement_has(placement, in->nodes[to].node) &&
	       !(placement->pinned && placement->preferred == old);
}

/* Returns a group whose replica can move from node `from` to node `to`, or NOWHERE. Prefers a group
 * that `from` does not lead. */
static uint32_t group_to_swap(const struct plan *plan, uint32_t from, uint32_t to)
{
	const struct sh_allocation *in = plan->in;
	uint64_t old = in->nodes[from].node;
	uint32_t second = NOWHERE;
	for (uint32_t i = 0; i < in->group_count; i++) {
		uint32_t g = nth_group(in, i);
		const struct sh_placement *placement = &plan->next[g];
		if (!may_swap(plan, g, from, to) || zone_gain(in, placement, from, to) < 0) {
			continue;
		}
		if (placement->preferred != old && in->groups[g].leader != old) {
			return g;
		}
		second = second == NOWHERE ? g : second;
	}
	return second;
}

static void allocate_swap(struct plan *plan, uint32_t g, uint32_t from, uint32_t to)
{
	struct sh_placement *placement = &plan->next[g];
	allocate_take_out(placement, plan->in->nodes[from].node);
	allocate_put(placement, plan->in->nodes[to].node);
	fix_preferred(plan, placement);
	plan->load[from]--;
	plan->load[to]++;
	plan->budget--;
}

/* Moves one replica of the group into a zone that has fewer of its replicas. Prefers a move from a
 * heavily loaded node to a lightly loaded node. */
static void spread_over_zones(struct plan *plan, uint32_t g)
{
	const struct sh_allocation *in = plan->in;
	const struct sh_placement *placement = &plan->next[g];
	int64_t best = INT64_MIN;
	uint32_t best_from = NOWHERE, best_to = NOWHERE;
	for (uint32_t i = 0; i < placement->count; i++) {
		const uint32_t from = allocate_usable(in, placement->node[i]);
		if (from == NOWHERE || zone_mates(in, placement, from, placement->node[i]) == 0) {
			continue;
		}
		for (uint32_t to = 0; to < in->node_count; to++) {
			const int64_t gain = zone_gain(in, placement, from, to);
			const int64_t rank = gain * INT32_MAX + plan->load[from] - plan->load[to];
			if (gain > 0 && rank > best && may_take(in, to) &&
				may_swap(plan, g, from, to)) {
				best = rank;
				best_from = from;
				best_to = to;
			}
		}
	}
	if (best_from != NOWHERE) {
		allocate_swap(plan, g, best_from, best_to);
	}
}

/* Adds a node of the group's copyset, to replace the replica on `from`. Prefers the zone with the
 * fewest replicas, then the least loaded node. */
static void move_into_copyset(struct plan *plan, uint32_t g, uint32_t from)
{
	struct sh_placement *placement = &plan->next[g];
	uint32_t best = NOWHERE;
	uint64_t best_rank = UINT64_MAX;
	for (uint32_t to = 0; to < plan->in->node_count; to++) {
		uint64_t rank =
			(uint64_t)zone_mates(plan->in, placement, to, 0) << 32 | plan->load[to];
		if (rank < best_rank && !is_outside(plan, g, to) &&
			!sh_placement_has(placement, plan->in->nodes[to].node)) {
			best = to;
			best_rank = rank;
		}
	}
	RT_ASSERT(best != NOWHERE);
	allocate_put(placement, plan->in->nodes[best].node);
	plan->load[from]--;
	plan->load[best]++;
}

/* Moves all of a group's replicas into its copyset (the set of nodes chosen for it) at once. The
 * next coordinator derives the copysets from the placements, and a half-moved group would mislead
 * it. Returns false if the group has to wait. */
static bool gather(struct plan *plan, uint32_t g)
{
	struct sh_placement *placement = &plan->next[g];
	uint32_t outside[SH_CLUSTER_REPLICATION_MAX], count = 0;
	for (uint32_t i = 0; i < placement->count; i++) {
		outside[count] = allocate_slot(plan->in, placement->node[i]);
		count += is_outside(plan, g, outside[count]);
	}
	if (count == 0 || plan->budget == 0 || !is_converged(&plan->in->groups[g])) {
		return count == 0;
	}
	for (uint32_t i = 0; i < count; i++) {
		allocate_take_out(placement, plan->in->nodes[outside[i]].node);
	}
	for (uint32_t i = 0; i < count; i++) {
		move_into_copyset(plan, g, outside[i]);
	}
	fix_preferred(plan, placement);
	plan->budget--;
	return true;
}

/* Moves one replica between the two nodes that differ most in load and have a group that can move.
 * Returns false if no move improves the balance. */
static bool even_out_once(struct plan *plan)
{
	const struct sh_allocation *in = plan->in;
	uint32_t best = 1, best_group = 0, best_from = 0, best_to = 0;
	for (uint32_t from = 0; from < in->node_count; from++) {
		for (uint32_t to = 0; to < in->node_count; to++) {
			if (in->nodes[from].usable != SH_NODE_USABLE || !may_take(in, to) ||
				plan->load[from] <= plan->load[to] + best) {
				continue;
			}
			uint32_t g = group_to_swap(plan, from, to);
			if (g != NOWHERE) {
				best = plan->load[from] - plan->load[to];
				best_group = g;
				best_from = from;
				best_to = to;
			}
		}
	}
	if (best > 1) {
		allocate_swap(plan, best_group, best_from, best_to);
	}
	return best > 1;
}

static void allocate_plan(const struct sh_allocation *in, struct sh_placement *next)
{
	struct plan plan = {.in = in, .next = next, .budget = in->moves_max};
	for (uint32_t i = 0; i < in->node_count; i++) {
		plan.usable += in->nodes[i].usable == SH_NODE_USABLE;
	}
	if (plan.usable == 0) {
		return;
	}
	plan.wanted = plan.usable < in->replication ? plan.usable : in->replication;
	for (uint32_t g = 0; g < in->group_count; g++) {
		bool moving = !is_converged(&in->groups[g]) && !in->groups[g].lost;
		plan.budget -= moving && plan.budget > 0 ? 1 : 0;
		count_load(&plan, &next[g], 1);
		count_lead(&plan, &next[g], 1);
	}
	for (uint32_t g = 0; g < in->group_count; g++) {
		fix_preferred(&plan, &next[g]);
	}
	repair_all(&plan);
	plan.in_copysets = sh_copysets_plan(in);
	bool gathered = true;
	for (uint32_t i = 0; plan.in_copysets && i < in->group_count; i++) {
		gathered = gather(&plan, nth_group(in, i)) && gathered;
	}
	for (uint32_t i = 0; i < in->group_count && plan.budget > 0; i++) {
		spread_over_zones(&plan, nth_group(in, i));
	}
	while (gathered && plan.budget > 0 && even_out_once(&plan)) {
	}
	spread_leaders(&plan);
}

uint32_t sh_allocate(const struct sh_allocation *in, struct sh_placement *next)
{
	uint32_t changed = 0;
	RT_ASSERT(in->group_count > 0 && in->node_count <= SH_CLUSTER_KNOWN_MAX);
	RT_ASSERT(in->replication >= 1 && in->replication <= SH_CLUSTER_REPLICATION_MAX);
	for (uint32_t g = 0; g < in->group_count; g++) {
		next[g] = in->groups[g].target;
	}
	allocate_plan(in, next);
	for (uint32_t g = 0; g < in->group_count; g++) {
		RT_ASSERT(next[g].count > 0 && sh_placement_has(&next[g], next[g].preferred));
		changed += !sh_placement_equal(&next[g], &in->groups[g].target);
	}
	return changed;
}
