/* copysets.c - forms the copysets one by one, and then divides the groups among them. */
#include "sharding/cluster/copysets.h"

#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

#define NONE  UINT8_MAX
#define WHOLE 2520u /* represents 100 %; divisible by the size of any copyset */

/* The input in bit masks: a node is its index in in->nodes, and a set has one bit per node. */
struct survey {
	const struct sh_allocation *in;
	/* for each node, the set of all nodes in the same failure zone */
	uint64_t zone[SH_CLUSTER_NODES_MAX];
	uint64_t replicas[SH_CLUSTER_GROUPS_MAX]; /* the nodes that each group is placed on */
	uint16_t shared[SH_CLUSTER_NODES_MAX]
		       [SH_CLUSTER_NODES_MAX]; /* number of groups that both nodes hold */
	uint64_t *sets;                        /* the copysets */
};

static uint64_t bit(uint32_t at)
{
	return UINT64_C(1) << at;
}

static uint32_t set_size(uint64_t set)
{
	return (uint32_t)__builtin_popcountll(set);
}

static uint32_t set_first(uint64_t set)
{
	return (uint32_t)__builtin_ctzll(set);
}

static uint32_t least(uint32_t a, uint32_t b)
{
	return a < b ? a : b;
}

/* ---- converting the input ---- */

static bool survey_nodes(struct survey *survey)
{
	const struct sh_allocation *in = survey->in;
	bool one_zone = true;
	for (uint32_t i = 0; i < in->node_count; i++) {
		if (in->nodes[i].usable != SH_NODE_USABLE || !in->nodes[i].reachable) {
			return false;
		}
		one_zone = one_zone && in->nodes[i].zone == in->nodes[0].zone;
	}
	for (uint32_t i = 0; i < in->node_count; i++) {
		survey->zone[i] = bit(i);
		for (uint32_t k = 0; !one_zone && in->nodes[i].zone != 0 && k < in->node_count;
			k++) {
			survey->zone[i] |= in->nodes[k].zone == in->nodes[i].zone ? bit(k) : 0;
		}
	}
	return true;
}

static uint64_t survey_set_of(const struct survey *survey, const uint64_t *nodes, uint32_t count)
{
	uint64_t set = 0;
	for (uint32_t i = 0; i < survey->in->node_count; i++) {
		set |= rt_array_has_u64(nodes, count, survey->in->nodes[i].node) ? bit(i) : 0;
	}
	return set;
}

static bool survey_groups(struct survey *survey)
{
	const struct sh_allocation *in = survey->in;
	for (uint32_t g = 0; g < in->group_count; g++) {
		const struct sh_placement *target = &in->groups[g].target;
		const uint64_t set = survey_set_of(survey, target->node, target->count);
		if (target->count != in->replication || set_size(set) != in->replication) {
			return false;
		}
		survey->replicas[g] = set;
		for (uint64_t a = set; a != 0; a &= a - 1) {
			for (uint64_t b = set; b != 0; b &= b - 1) {
				survey->shared[set_first(a)][set_first(b)]++;
			}
		}
	}
	return true;
}

/* Sums, over the zones, the number of the zone's nodes in `set` times `each`, capped at `most`.
 * That is the total capacity of `set` if a node holds at most `each` items and a zone at most
 * `most`. */
static uint32_t zone_sum(const struct survey *survey, uint64_t set, uint32_t each, uint32_t most)
{
	uint32_t sum = 0;
	for (; set != 0; set &= ~survey->zone[set_first(set)]) {
		sum += least(set_size(set & survey->zone[set_first(set)]) * each, most);
	}
	return sum;
}

/* ---- forming the copysets ---- */

static uint32_t shared_with(const struct survey *survey, uint32_t node, uint64_t others)
{
	uint32_t sum = 0;
	for (; others != 0; others &= others - 1) {
		sum += survey->shared[node][set_first(others)];
	}
	return sum;
}

/* Returns true if the nodes in `set` can be extended to a full copyset, and the remaining unused
 * nodes still span enough zones to form `later` more copysets. A copyset takes at most one node
 * from each zone. So those later copysets can use at most `later` nodes of a zone, and any further
 * nodes of that zone are spare. */
static bool form_can_finish(
	const struct survey *survey, uint64_t set, uint64_t unused, uint32_t later)
{
	const uint32_t size = survey->in->replication, missing = size - set_size(set);
	uint32_t wanted = 0, open = 0, spare = 0;
	for (; unused != 0; unused &= ~survey->zone[set_first(unused)]) {
		const uint64_t zone = unused & survey->zone[set_first(unused)];
		wanted += least(set_size(zone & ~set), later);
		open += (zone & set) == 0;
		spare += (zone & set) == 0 && set_size(zone) > later;
	}
	return open >= missing && wanted >= size * later + missing - least(spare, missing);
}

/* Forms a copyset, starting from the node `seed` and adding the unused nodes that share the most
 * Raft groups with it. `left` copysets remain to be formed, including this one. Returns 0 if no
 * copyset with `seed` leaves enough zones for the others. */
static uint64_t form_from(
	const struct survey *survey, uint32_t seed, uint64_t unused, uint32_t left)
{
	const uint32_t size = survey->in->replication;
	uint64_t set = 0;
	for (uint64_t allowed = bit(seed), barred = 0; set_size(set) < size;
		allowed = unused & ~barred) {
		uint32_t best = NONE, most = 0;
		for (; allowed != 0; allowed &= allowed - 1) {
			const uint32_t node = set_first(allowed),
				       shared = shared_with(survey, node, set);
			if ((best == NONE || shared > most) &&
				form_can_finish(survey, set | bit(node), unused, left - 1)) {
				best = node;
				most = shared;
			}
		}
		if (best == NONE) {
			return 0;
		}
		set |= bit(best);
		barred |= survey->zone[best];
	}
	return set;
}

/* Forms a candidate copyset from each node in `unused`, and returns as a bit mask the one whose
 * nodes share the fewest Raft groups with nodes outside it. Ties go to the candidate whose nodes
 * share the most groups with each other. */
static uint64_t form_best(const struct survey *survey, uint64_t unused, uint32_t left)
{
	const uint64_t all = UINT64_MAX >> (64 - survey->in->node_count);
	uint64_t best = 0;
	int64_t best_rank = INT64_MAX;
	for (uint64_t seeds = unused; seeds != 0; seeds &= seeds - 1) {
		const uint64_t set = form_from(survey, set_first(seeds), unused, left);
		int64_t rank = 0;
		for (uint64_t nodes = set; nodes != 0; nodes &= nodes - 1) {
			rank += ((int64_t)shared_with(survey, set_first(nodes), all & ~set) << 20) -
				shared_with(survey, set_first(nodes), set);
		}
		if (set != 0 && rank < best_rank) {
			best = set;
			best_rank = rank;
		}
	}
	return best;
}

/* Divides the nodes into `count` copysets, and stores them in survey->sets. Returns false, and
 * changes nothing, if the nodes' zones do not allow that many copysets. */
static bool form_all(struct survey *survey, uint32_t count)
{
	uint64_t unused = UINT64_MAX >> (64 - survey->in->node_count);
	if (zone_sum(survey, unused, 1, count) < survey->in->replication * count) {
		return false;
	}
	for (uint32_t c = 0; c < count; c++) {
		survey->sets[c] = c + 1 < count ? form_best(survey, unused, count - c) : unused;
		unused &= ~survey->sets[c];
		RT_ASSERT(zone_sum(survey, survey->sets[c], 1, 1) >= survey->in->replication);
	}
	return true;
}

/* ---- dividing the groups ---- */

/* Returns the fraction of a copyset's groups (WHOLE is 100 %) of which its most loaded node must
 * hold a replica. It is below 100 % only if the copyset has more nodes than a group has
 * replicas. */
static uint32_t divide_share(const struct survey *survey, uint64_t set)
{
	const uint32_t all = survey->in->replication * WHOLE;
	uint32_t share = all / set_size(set);
	while (zone_sum(survey, set, share, WHOLE) < all) {
		share++;
	}
	return share;
}

/* Computes how many groups each copyset gets. Each group in turn goes to the copyset with the
 * lowest load, in groups per node. On a tie, prefer a copyset in which no node would end up two
 * groups above that load. Then prefer a copyset that currently holds more groups than its quota so
 * far, which saves a move. */
static void divide_quotas(const struct survey *survey, uint32_t count, uint32_t *quota)
{
	uint32_t share[SH_CLUSTER_NODES_MAX], holds[SH_CLUSTER_NODES_MAX] = {0};
	for (uint32_t c = 0; c < count; c++) {
		share[c] = divide_share(survey, survey->sets[c]);
		for (uint32_t g = 0; g < survey->in->group_count; g++) {
			holds[c] += (survey->replicas[g] & ~survey->sets[c]) == 0;
		}
	}
	for (uint32_t g = 0; g < survey->in->group_count; g++) {
		uint32_t best = 0, best_rank = UINT32_MAX;
		for (uint32_t c = 0; c < count; c++) {
			const uint32_t lowest = quota[c] * share[c] / WHOLE;
			const bool jumps = (quota[c] + 1) * share[c] > (lowest + 1) * WHOLE;
			const uint32_t rank = lowest * 4 + jumps * 2u + (holds[c] <= quota[c]);
			best = rank < best_rank ? c : best;
			best_rank = least(rank, best_rank);
		}
		quota[best]++;
	}
}

/* If an operator has pinned the leader of Raft group `g` to a node, returns the copyset that
 * contains this node. Otherwise returns NONE. */
static uint8_t divide_pinned(const struct survey *survey, uint32_t g)
{
	const struct sh_placement *target = &survey->in->groups[g].target;
	if (!target->pinned) {
		return NONE;
	}
	uint8_t c = 0;
	while ((survey->sets[c] & survey_set_of(survey, &target->preferred, 1)) == 0) {
		c++;
	}
	return c;
}

/* Returns a copyset whose quota allows another Raft group, and which already holds exactly `there`
 * replicas of the group `g`; or NONE. */
static uint8_t divide_holder(
	const struct survey *survey, const uint32_t *quota, uint32_t g, uint32_t there)
{
	for (uint32_t c = 0; c < survey->in->node_count / survey->in->replication; c++) {
		if (quota[c] > 0 && set_size(survey->replicas[g] & survey->sets[c]) == there) {
			return (uint8_t)c;
		}
	}
	return NONE;
}

static void divide_groups(const struct survey *survey, uint32_t count, uint8_t *of_group)
{
	const struct sh_allocation *in = survey->in;
	uint32_t quota[SH_CLUSTER_NODES_MAX] = {0};
	divide_quotas(survey, count, quota);
	for (uint32_t g = 0; g < in->group_count; g++) {
		of_group[g] = divide_pinned(survey, g);
		if (of_group[g] != NONE && quota[of_group[g]] > 0) {
			quota[of_group[g]]--;
		}
	}
	/* Assign copysets to the Raft groups, starting with the groups that already have the most
	 * replicas within one copyset. In a tie the meta group, which has the last index, goes
	 * first. */
	for (uint32_t there = in->replication + 1; there-- > 0;) {
		for (uint32_t g = in->group_count; g-- > 0;) {
			const uint8_t c =
				of_group[g] == NONE ? divide_holder(survey, quota, g, there) : NONE;
			if (c != NONE) {
				of_group[g] = c;
				quota[c]--;
			}
		}
	}
}

static uint64_t copysets_hash_nodes(const struct sh_allocation *in)
{
	uint64_t words[3] = {in->replication};
	for (uint32_t i = 0; i < in->node_count; i++) {
		words[1] = in->nodes[i].node;
		words[2] = in->nodes[i].zone;
		words[0] = rt_hash(words, sizeof(words));
	}
	return words[0];
}

bool sh_copysets_plan(const struct sh_allocation *in)
{
	const uint32_t count = in->node_count / in->replication;
	if (in->replication < 2 || count < 2 || in->node_count > SH_CLUSTER_NODES_MAX) {
		return false;
	}
	struct survey survey = {.in = in, .sets = in->copysets->nodes};
	const uint64_t nodes = copysets_hash_nodes(in);
	if (!survey_nodes(&survey) || !survey_groups(&survey) ||
		(in->copysets->formed_for != nodes && !form_all(&survey, count))) {
		return false;
	}
	in->copysets->formed_for = nodes;
	divide_groups(&survey, count, in->copysets->of_group);
	return true;
}
