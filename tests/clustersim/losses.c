/* Nodes that start with an empty disk or an old copy of theirs, one at a time, as after
 * sharding/repair/refill.c has noticed the loss. */
#include "sharding/replica/restart_mark.h"
#include "tests/clustersim/clustersim.h"

void cs_losses_shape(struct cs *cs)
{
	cs->has_losses = cs_may_have_sick_disks(cs) && !cs->shape.calm && cs->seed % 3 == 0 &&
			 cs->shape.replication >= 3 && cs->shape.nodes >= 3;
	if (cs->has_losses) {
		cs->shape.every[CS_EV_LOSE] = 0;
	}
}

bool cs_losses_forbid_drain(const struct cs *cs)
{
	uint32_t staying = 0;
	for (uint32_t id = 1; id <= CS_NODES; id++) {
		staying += cs->nodes[id].exists && !cs->nodes[id].drained;
	}
	return cs->has_losses && staying <= 3;
}

static bool others_are_a_majority(const struct cs_node *node)
{
	const struct cs *cs = node->cs;
	bool are = true;
	for (uint32_t id = 1; id <= CS_NODES; id++) {
		are = are && (id == node->id || !cs->nodes[id].is_refilling) &&
		      !cs->nodes[id].is_shrinking;
	}
	for (uint32_t group = 0; group < cs_groups(cs); group++) {
		const struct sh_members members = cs_check_members(&cs->truth[group]);
		are = are && sh_members_voter_count(&members) >= 3;
		/* A refill can end too early if a leader's messages are held up for long. */
		for (int i = 0; i < members.count; i++) {
			are = are &&
			      (members.node[i] == node->id ||
				      (cs->nodes[members.node[i]].amnesia >> group & 1) == 0);
		}
	}
	return are;
}

/* Returns true if a drain has left a group with two voters, and one of them has lost its data. While
 * other nodes count as dead, that can happen after the loss. Only a recovery helps then. */
bool cs_losses_are_fatal(const struct cs *cs)
{
	bool are = false;
	for (uint32_t id = 1; cs->has_losses && id <= CS_NODES; id++) {
		for (uint32_t group = 0; cs->nodes[id].up && group < cs_groups(cs); group++) {
			const struct sh_members *members =
				&sh_raft_members(sh_replica_raft(cs->nodes[id].replicas[group]))
					 ->members;
			for (int i = 0; sh_members_voter_count(members) == 2 && i < members->count;
				i++) {
				are = are || (sh_members_votes(members, members->node[i]) &&
						     (cs->nodes[members->node[i]].amnesia >> group &
							     1) != 0);
			}
		}
	}
	return are;
}

static void give_amnesia(struct cs_node *node)
{
	const struct ps_store_options options = {.dir = node->name,
		.create = true,
		.shard_count = node->cs->shape.shards,
		.leave_tail = true};
	struct ps_store *store = NULL;
	struct rt_errinfo info = {0};
	RT_ASSERT(ps_store_open(&options, &store, &info) == RT_OK);
	RT_ASSERT(sh_mark_store_amnesia(store, &info) == RT_OK);
	ps_store_close(store);
}

void cs_losses_before_start(struct cs_node *node)
{
	struct cs *cs = node->cs;
	if (!cs->has_losses || cs->healed || node->drained || mem_disk_broken(node->disk)) {
		return;
	}
	if (node->copy == NULL) {
		node->copy = mem_disk_new(&(struct mem_disk_options){.name = "a copy"});
	}
	if (cs_chance(cs, 60) && others_are_a_majority(node)) {
		const bool is_empty = !mem_disk_exists(node->copy) || cs_chance(cs, 30);
		CS_TRACE(cs, "n%u LOSES its data%s", node->id, is_empty ? "" : " since its copy");
		cs->stats->losses++;
		mem_disk_erase(node->disk);
		if (!is_empty) {
			mem_disk_copy(node->disk, node->copy);
		}
		for (uint32_t id = 1; is_empty && id <= CS_NODES; id++) {
			node->joined_with |= (uint64_t)(cs->nodes[id].exists && !cs->nodes[id].left)
					     << id;
		}
		node->is_refilling = node->has_lost = true;
		give_amnesia(node);
	} else if (!cs->swept && cs_chance(cs, 50)) {
		mem_disk_erase(node->copy);
		mem_disk_copy(node->copy, node->disk);
	}
}

void cs_losses_after_turn(struct cs_node *node)
{
	uint32_t unfilled = 0;
	node->amnesia = 0;
	node->is_shrinking = false;
	for (uint32_t group = 0; node->cs->has_losses && group < cs_groups(node->cs); group++) {
		const struct sh_raft_set *set =
			sh_raft_members(sh_replica_raft(node->replicas[group]));
		node->is_shrinking |= set->index > node->cs->truth[group].count &&
				      sh_members_voter_count(&set->members) < 3;
	}
	for (uint32_t group = 0; node->has_lost && group < cs_groups(node->cs); group++) {
		node->amnesia |=
			(uint32_t)sh_raft_has_amnesia(sh_replica_raft(node->replicas[group]))
			<< group;
	}
	for (uint32_t i = 0; node->is_refilling && i < node->thread_count; i++) {
		unfilled += sh_region_unfilled(node->regions[i]);
	}
	if (node->is_refilling && unfilled == 0) {
		CS_TRACE(node->cs, "n%u is refilled", node->id);
		node->is_refilling = false;
	}
}
