/* Nodes that start with an empty disk or an old copy of theirs, and know it. */
#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "sharding/replica/restart_mark.h"
#include "tests/sim/sim.h"

static void copy_rows(struct sim_row *to, const struct sim_row *from)
{
	for (uint32_t i = 0; i < SIM_ROWS; i++) {
		free(to[i].bytes);
		to[i] = from[i];
		if (from[i].bytes != NULL) {
			to[i].bytes = RT_MUST(malloc(from[i].size + 1));
			memcpy(to[i].bytes, from[i].bytes, from[i].size);
		}
	}
}

static void take_copy(struct sim_replica *r)
{
	sim_log_copy(&r->copy.image, &r->image);
	copy_rows(r->copy.rows, r->rows);
	r->copy.hard_term = r->hard_term;
	r->copy.hard_vote = r->hard_vote;
	r->copy.image_lost = r->image_lost;
}

void sim_loss_forget_copy(struct sim_replica *r)
{
	sim_log_done(&r->copy.image);
	for (uint32_t i = 0; i < SIM_ROWS; i++) {
		free(r->copy.rows[i].bytes);
	}
	r->copy = (struct sim_copy){.image.first = 1};
}

static void give_amnesia(struct sim_replica *r)
{
	struct sim_row *row = r->rows;
	while (row->key_size != 0 && row->key[0] != 'r') {
		row++;
	}
	struct rt_bytes old = rt_bytes_of(row->bytes, row->size), mark;
	if (row->key_size == 0) { /* No log has the first members of these groups. */
		RT_ASSERT(sh_mark_encode(&(struct sh_mark){.base.members = r->sim->first}, &old) ==
			  RT_OK);
		row->key_size = (uint32_t)sh_mark_key(r->group + 1, row->key).size;
	}
	RT_ASSERT(sh_mark_with_amnesia(old, &mark) == RT_OK);
	rt_bytes_free(old);
	row->bytes = (uint8_t *)(uintptr_t)mark.data;
	row->size = (uint32_t)mark.size;
}

static void put_copy_back(struct sim_replica *r)
{
	sim_log_copy(&r->image, &r->copy.image);
	sim_log_copy(&r->view, &r->image);
	copy_rows(r->rows, r->copy.rows);
	r->hard_term = r->copy.hard_term;
	r->hard_vote = r->copy.hard_vote;
	r->image_lost = r->copy.image_lost;
	r->has_loss = true;
	give_amnesia(r);
}

/* In the committed set, or in one that may yet be committed. */
static bool may_be_member(const struct sim_replica *r)
{
	const struct sim_truth *truth = &r->sim->truth[r->group];
	const struct sh_raft_set *set =
		truth->set_count > 0 ? &truth->sets[truth->set_count - 1] : NULL;
	bool is = sh_members_find(set != NULL ? &set->members : &r->sim->first, r->node->id) >= 0;
	for (uint32_t id = 1; id <= r->sim->shape.nodes; id++) {
		uint64_t index = 0;
		const struct sim_record *last =
			sim_log_members(&sim_node(r->sim, id)->replicas[r->group].view, &index);
		is = is || (last != NULL && index > truth->count &&
				   sh_members_find(last->members, r->node->id) >= 0);
	}
	return is;
}

static bool is_impaired(const struct sim *sim, const struct sim_node *node)
{
	bool is = false;
	for (uint32_t g = 0; g < sim->shape.groups; g++) {
		is = is || (node->replicas[g].has_loss && may_be_member(&node->replicas[g]));
	}
	return is;
}

void sim_loss_before_start(struct sim *sim, struct sim_node *node)
{
	if (sim->healed || node->boot == 0 || !sim_chance(sim, sim->shape.loses)) {
		return;
	}
	uint32_t impaired = 1;
	for (uint32_t id = 1; id <= sim->shape.nodes; id++) {
		const struct sim_node *other = sim_node(sim, id);
		impaired += other != node && is_impaired(sim, other);
	}
	if (2 * impaired >= sim->shape.min_voters) {
		return;
	}
	const bool is_empty = sim_chance(sim, 40);
	SIM_TRACE(sim, "n%u LOSES its data%s", node->id, is_empty ? "" : " since its copy");
	sim->stats->losses++;
	for (uint32_t g = 0; g < sim->shape.groups; g++) {
		if (is_empty) {
			sim_loss_forget_copy(&node->replicas[g]);
		}
		put_copy_back(&node->replicas[g]);
	}
}

static void look_at_replica(struct sim_replica *r)
{
	const struct sh_raft *raft = sh_replica_raft(r->replica);
	if (sh_raft_is_whole(raft) && r->committed >= raft->vote_floor.index &&
		!sh_replica_removed(r->replica) && r->durable == sh_replica_written(r->replica)) {
		r->has_loss = false;
	}
	if (r->leading && sh_raft_needs_fence(raft)) {
		const struct sh_members same = sh_raft_members(raft)->members;
		uint64_t index = 0;
		const rt_err err = sh_replica_propose_members(r->replica, &same, &index);
		r->sim->stats->fences += err == RT_OK;
		sim_took(r, err == RT_E_AGAIN ? RT_OK : err, "fence");
	}
}

void sim_loss_upkeep(struct sim *sim)
{
	for (uint32_t id = 1; id <= sim->shape.nodes; id++) {
		struct sim_node *node = sim_node(sim, id);
		const bool copies = sim_chance(sim, 5);
		for (uint32_t g = 0; g < sim->shape.groups && node->up && !node->failing; g++) {
			look_at_replica(&node->replicas[g]);
			if (copies) {
				take_copy(&node->replicas[g]);
			}
		}
		if (node->up) {
			sim_turn_end(sim, node);
		}
	}
}
