/*
 * damage.c - damages blocks of logs and of derived families, lets reads fail or hang, and stands in
 * for the scrub and for sharding/repair/repair.c.
 *
 * The limit is that some member of the group has a good copy of each record. If another fault takes
 * the last one, or a node that could not know of the damage does, the damage is taken back.
 */
#include "tests/clustersim/clustersim.h"

#define TICK_MAX    CS_MS(200)
#define BLOCK_MAX   20u /* records */
#define TROUBLE_MAX CS_S(4)
#define SICK_FROM   CS_S(5)
#define SICK_SEEN   CS_S(6)
#define SICK_UNTIL  CS_MS(13900)

static bool is_readable(struct cs_node *node, uint32_t group, uint64_t offset)
{
	if (!node->exists || node->gone || !cs_check_disk_holds(node, group, offset)) {
		return false;
	}
	const struct mem_damages *damages = mem_disk_damages(node->disk);
	for (uint32_t i = 0; i < damages->count; i++) {
		if (mem_damage_covers(&damages->items[i], group, offset)) {
			return false;
		}
	}
	return true;
}

/* Returns true if the other nodes in `among` have all records of the block, and the node's sweeps. */
static bool has_good_copy(
	const struct cs_node *node, const struct mem_damage *damage, const struct sh_members *among)
{
	bool has = true;
	for (uint64_t offset = damage->from; has && offset <= damage->upto; offset++) {
		has = false;
		for (int i = 0; i < among->count; i++) {
			struct cs_node *other = &node->cs->nodes[among->node[i]];
			has = has || (other != node && is_readable(other, damage->shard, offset) &&
					     mem_disk_swept(other->disk, damage->shard) >=
						     mem_disk_swept(node->disk, damage->shard));
		}
	}
	return has;
}

static bool is_within_limit(const struct cs_node *node, const struct mem_damage *damage)
{
	if (damage->family != PS_LOG) {
		return true;
	}
	const struct sh_members members = cs_check_members(&node->cs->truth[damage->shard]);
	return has_good_copy(node, damage, &members);
}

/* ---- faults ---- */
static void damage_block(struct cs_node *node, struct mem_damage damage)
{
	struct cs *cs = node->cs;
	struct mem_damages *damages = mem_disk_damages(node->disk);
	const bool is_in_a_table = damage.upto <= node->seen[damage.shard].commit &&
				   damage.upto <= mem_disk_committed(node->disk, damage.shard) &&
				   !node->seen[damage.shard].installing;
	if (damage.upto > 0 && is_in_a_table && damages->count < MEM_DAMAGES &&
		is_within_limit(node, &damage)) {
		CS_TRACE(cs, "n%u g%u is DAMAGED in family %d, %" PRIu64 " to %" PRIu64, node->id,
			damage.shard, (int)damage.family, damage.from, damage.upto);
		damage.file = ++damages->files;
		damages->items[damages->count++] = damage;
		cs->stats->damages++;
	}
}

static void damage_some(struct cs *cs, struct cs_node *node)
{
	static const enum ps_family derived[] = {
		PS_INDEX, PS_DEDUPE, PS_TAGS, PS_TIMERS, PS_SNAPSHOTS};
	struct mem_damage damage = {.family = cs_chance(cs, 80) ? PS_LOG : derived[cs_below(cs, 5)],
		.shard = cs_chance(cs, 50) ? cs->entity_shard[cs_below(cs, cs->shape.entities)]
					   : cs_below(cs, cs_groups(cs))};
	const uint64_t top = mem_disk_committed(node->disk, damage.shard);
	damage.upto = top - cs_below(cs, 1 + (cs_chance(cs, 50) ? top : top / 16));
	damage.from =
		damage.upto -
		cs_below(cs, damage.upto > BLOCK_MAX ? BLOCK_MAX : damage.upto + !damage.upto);
	damage_block(node, damage);
	if (damage.family == PS_LOG && cs_chance(cs, 30)) { /* on all replicas but the last */
		for (uint32_t id = 1; id <= CS_NODES; id++) {
			if (cs->nodes[id].up && id != node->id) {
				damage_block(&cs->nodes[id], damage);
			}
		}
	}
}

static void upset_reads(struct cs *cs, struct cs_node *node)
{
	const uint64_t until = cs->now + cs_below(cs, TROUBLE_MAX);
	const bool fail = cs_chance(cs, 50);
	CS_TRACE(cs, "n%u its reads %s until %.6f", node->id, fail ? "FAIL" : "HANG",
		(double)until / 1e6);
	mem_disk_upset_reads(node->disk, fail ? until : 0, fail ? 0 : until);
	cs->stats->failing_reads += fail;
	cs->stats->hanging_reads += !fail;
}

/* ---- repairs ---- */
static bool can_fetch(const struct cs_node *node, const struct mem_damage *damage)
{
	const struct cs *cs = node->cs;
	struct sh_members sources = cs_check_members(&cs->truth[damage->shard]);
	for (int i = sources.count; i-- > 0;) {
		const struct cs_node *other = &cs->nodes[sources.node[i]];
		const bool is_cut = cs->cut[node->id][other->id] || cs->cut[other->id][node->id];
		if (!(other->up || other->is_repairing) || other->paused_until > cs->now ||
			(is_cut && !cs->healed)) { /* A link that stays cut is relayed. */
			sh_members_remove(&sources, other->id);
		}
	}
	return has_good_copy(node, damage, &sources);
}

static void repair(struct cs_node *node, struct mem_damage *damage)
{
	struct cs *cs = node->cs;
	if (damage->family != PS_LOG) {
		cs->stats->rebuilds += !damage->is_dropped;
		damage->is_dropped = true;
		if (node->up) {
			cs_node_leave(node);
		}
	} else if (can_fetch(node, damage)) {
		CS_TRACE(cs, "n%u g%u is repaired from %" PRIu64, node->id, damage->shard,
			damage->from);
		cs->stats->repairs++;
		mem_disk_repair(node->disk, damage);
	}
}

static bool awaits_repair(struct cs_node *node)
{
	const struct mem_damages *damages = mem_disk_damages(node->disk);
	for (uint32_t i = 0; i < damages->count; i++) {
		if (damages->items[i].is_noticed && !damages->items[i].is_dropped) {
			return true;
		}
	}
	return false;
}

static void look_after(struct cs_node *node)
{
	struct cs *cs = node->cs;
	struct mem_damages *damages = mem_disk_damages(node->disk);
	const bool runs = (node->up || node->is_repairing) && node->paused_until <= cs->now;
	for (uint32_t i = damages->count; i-- > 0;) {
		struct mem_damage *damage = &damages->items[i];
		if (!is_within_limit(node, damage)) {
			CS_TRACE(cs, "n%u g%u is spared the damage from %" PRIu64, node->id,
				damage->shard, damage->from);
			cs->stats->spared++;
			mem_disk_repair(node->disk, damage);
		} else if (runs && damage->is_noticed &&
			   cs_chance(cs, cs->healed ? 50 : cs->shape.repairs)) {
			repair(node, damage);
		} else if (runs && node->up && cs_chance(cs, cs->healed ? 50 : 1)) {
			(void)mem_disk_notice(node->disk, damage, NULL); /* the scrub */
		}
	}
	if (node->is_repairing && !awaits_repair(node)) {
		cs_node_start(node);
	}
}

static void tick(struct cs *cs, struct cs_event *event)
{
	struct cs_node *node = cs->faults && !cs->healed ? cs_victim(cs) : NULL;
	if (node != NULL && cs_chance(cs, cs->shape.damages)) {
		damage_some(cs, node);
	}
	if (node != NULL && cs_chance(cs, cs->shape.upset_reads)) {
		upset_reads(cs, node);
	}
	for (uint32_t id = 1; id <= CS_NODES; id++) {
		if (cs->nodes[id].exists && !cs->nodes[id].gone) {
			look_after(&cs->nodes[id]);
		}
	}
	cs_at(cs, cs->now + 1 + cs_below(cs, TICK_MAX), *event);
}

/* ---- one sick node in a calm world ---- */
static void sick_check(struct cs *cs, struct cs_event *event)
{
	const struct cs_node *node = &cs->nodes[event->node];
	if (!node->up || node->boot != event->boot) {
		return;
	}
	/* Damage goes with a replica that moves away. */
	const bool is_cured =
		ps_health_failed_reads(node->store) > ps_health_io_errors(node->store) &&
		mem_disk_damages(node->disk)->count == 0;
	for (uint32_t group = 0; !is_cured && group < cs_groups(cs); group++) {
		CS_CHECK(cs, !sh_raft_leads(sh_replica_raft(cs_node_replica(node, group))),
			"n%u g%u: a SICK NODE still leads", node->id, group);
	}
}

/* A disk that nobody uses shows nothing. */
static void sick_look(struct cs *cs, struct cs_event *event)
{
	const struct cs_node *node = &cs->nodes[event->node];
	if (node->up && (mem_disk_hangs(node->disk) || ps_health_failed_reads(node->store) > 0)) {
		event->run = sick_check;
		cs_at(cs, SICK_UNTIL - 1, *event);
	}
}

static void sick_begin(struct cs *cs, struct cs_event *event)
{
	struct cs_node *node = cs_victim(cs);
	for (uint32_t group = 0; group < cs_groups(cs); group++) {
		const struct sh_members members = cs_check_members(&cs->truth[group]);
		if (sh_members_voter_count(&members) < 3) {
			return;
		}
	}
	const uint32_t how = cs_below(cs, 4);
	CS_TRACE(cs, "n%u falls SICK (%u)", node->id, how);
	mem_disk_stall(node->disk, how == 0 ? SICK_UNTIL : 0);
	mem_disk_upset_reads(node->disk, how == 1 ? SICK_UNTIL : 0, how == 2 ? SICK_UNTIL : 0);
	if (how == 3) {
		damage_block(node, (struct mem_damage){.family = PS_LOG, .from = 1, .upto = 1});
	}
	if (mem_disk_damages(node->disk)->count > 0) {
		(void)mem_disk_notice(node->disk, mem_disk_damages(node->disk)->items, NULL);
	}
	*event = (struct cs_event){.node = node->id, .boot = node->boot, .run = sick_look};
	cs_at(cs, SICK_SEEN, *event);
}

/* ---- life ---- */
void cs_damage_start(struct cs *cs)
{
	if (!cs_may_have_sick_disks(cs) || cs->seed / 6 % 2 != 0) {
		return;
	}
	if (!cs->shape.calm) {
		cs->shape.damages = 2u << cs_below(cs, 4);
		cs->shape.upset_reads = cs_below(cs, 3);
		cs->shape.repairs = cs_chance(cs, 50) ? 5 : 30;
		cs_at(cs, 0, (struct cs_event){.run = tick});
	} else if (!cs->swept && !cs->transacts && !cs->has_runs) {
		cs->shape.calm = false;
		cs->shape.every[CS_EV_MOVE] = 0;
		cs_at(cs, SICK_FROM, (struct cs_event){.run = sick_begin});
		cs_at(cs, SICK_UNTIL, (struct cs_event){.run = tick});
	}
}

void cs_damage_after_open(struct cs_node *node)
{
	mem_disk_damages(node->disk)->is_lenient = false;
	node->is_repairing = awaits_repair(node);
	if (node->is_repairing) {
		CS_TRACE(node->cs, "n%u has read damage at its start, and only repairs", node->id);
		cs_node_crash(node);
	}
}

/* ---- checks ---- */
void cs_damage_check_change(struct cs_node *leader, uint32_t group, const struct sh_raft *raft)
{
	const struct sh_raft_set *next = sh_raft_members(raft),
				 *old = sh_raft_members_at(raft, next->index - 1);
	const struct mem_damages *damages = mem_disk_damages(leader->disk);
	for (const struct mem_damage *one = damages->items; one < damages->items + damages->count;
		one++) {
		const bool is_known = one->is_noticed && one->noticed_us < leader->cs->now;
		CS_CHECK(leader->cs,
			!is_known || one->family != PS_LOG || one->shard != group ||
				!has_good_copy(leader, one, &old->members) ||
				has_good_copy(leader, one, &next->members),
			"n%u g%u removes the LAST GOOD COPY of %" PRIu64, leader->id, group,
			one->from);
	}
}
