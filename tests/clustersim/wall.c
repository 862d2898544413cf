/*
 * The true time, and what is done to the wall clocks of nodes.
 *
 * Nodes keep the last reading of one that is silent. So for only one to be wrong in the view of
 * each, it is always the same node whose clock goes wrong. In some worlds any clocks do, and then
 * no time is promised; all the rest still is.
 */
#include "tests/clustersim/clustersim.h"

#define HOUR_MS     3600000
#define LITTLE_MS   3000
#define MILLION     1000000u
#define ROUNDED_MS  2u
#define BELIEVED_MS 500u /* docs/timers.md, "Which clock" */

uint64_t cs_true_ms(const struct cs *cs)
{
	return cs->wall.begin_ms + cs->wall.leapt_ms + cs->now / 1000;
}

/* A reading has drifted so far that it can outvote a clock that is right. */
static bool wall_has_drifted(const struct cs *cs)
{
	return cs->wall.drifted_ms + ROUNDED_MS > BELIEVED_MS;
}

uint64_t cs_wall_slack_ms(const struct cs *cs)
{
	if (wall_has_drifted(cs)) {
		return cs->wall.drifted_ms + ROUNDED_MS;
	}
	return cs->wall.victim != 0 ? BELIEVED_MS : ROUNDED_MS;
}

uint64_t cs_wall_late_ms(const struct cs *cs)
{
	return cs_wall_slack_ms(cs) + (cs->wall.victim != 0 ? LITTLE_MS : 0) +
	       (wall_has_drifted(cs) ? BELIEVED_MS : 0);
}

/* docs/timers.md: the last reading of a silent node counts for ten minutes. It advances with the
 * monotonic clock of the node that holds it, which here may gain 5 % on the true time: half a second
 * in ten seconds of silence. No more is excused than that clock can have gained. */
void cs_wall_note_drift(struct cs_node *node)
{
	struct cs *cs = node->cs;
	if (node->clock_ppm <= MILLION) {
		return;
	}
	int64_t gained_ms = (int64_t)(cs->now / 1000 * (node->clock_ppm - MILLION) / MILLION);
	int64_t right_ms = (int64_t)cs_true_ms(cs) - (int64_t)(cs_node_clock_ns(node) / MILLION);
	for (uint32_t worker = 0; worker < node->thread_count; worker++) {
		const struct ac_clocks *clocks = &sh_region_host(node->regions[worker])->clocks;
		for (uint32_t i = 0; i < clocks->count; i++) {
			const struct ac_reading *reading = &clocks->readings[i];
			int64_t lead_ms = reading->lead_ms > reading->before_ms
						  ? reading->lead_ms
						  : reading->before_ms;
			int64_t ahead_ms =
				lead_ms - right_ms < gained_ms ? lead_ms - right_ms : gained_ms;
			if (reading->node != cs->wall.victim &&
				ahead_ms > (int64_t)cs->wall.drifted_ms) {
				cs->wall.drifted_ms = (uint64_t)ahead_ms;
			}
		}
	}
}

static uint32_t wall_members(const struct cs *cs)
{
	uint32_t count = 0;
	for (uint32_t id = 1; id <= CS_NODES; id++) {
		count += cs->nodes[id].exists && !cs->nodes[id].gone && !cs->nodes[id].drained;
	}
	return count;
}

void cs_wall_jump(struct cs *cs, struct cs_node *node)
{
	if (cs->healed || (!cs->shape.any_clocks && wall_members(cs) < 2)) {
		return;
	}
	cs->wall.victim = cs->wall.victim == 0 ? node->id : cs->wall.victim;
	if (cs->shape.any_clocks) {
		cs->wall.doubted = true;
		node->wall_offset_ms += (int64_t)cs_below(cs, 2 * HOUR_MS) - HOUR_MS;
	} else {
		static const int64_t offsets_ms[] = {
			HOUR_MS, -HOUR_MS, HOUR_MS, -HOUR_MS, LITTLE_MS, -LITTLE_MS, 0, 0};
		node = &cs->nodes[cs->wall.victim];
		node->wall_offset_ms = offsets_ms[cs_below(cs, 8)];
	}
	cs->stats->jumps++;
	CS_TRACE(cs, "n%u its wall clock is %+" PRId64 " ms", node->id, node->wall_offset_ms);
}

/* docs/timers.md: a node that hears no other believes its clock; after a start it waits a moment
 * before it fires by it. Only a replica that needs no other's vote gets so far. */
void cs_wall_leads_alone(struct cs_node *node, uint32_t group)
{
	struct cs *cs = node->cs;
	const struct ac_host *host = sh_region_host(node->regions[group % node->thread_count]);
	bool waits = node->wall_offset_ms > 0 && cs->now < node->waits_until;
	cs->wall.doubted |= node->wall_offset_ms != 0 && host->clocks.count == 0 && !waits;
}

void cs_wall_heal(struct cs *cs)
{
	for (uint32_t id = 1; id <= CS_NODES; id++) {
		cs->nodes[id].wall_offset_ms = 0;
	}
}

void cs_wall_leap(struct cs *cs, uint64_t ms)
{
	CS_TRACE(cs, "%" PRIu64 " ms pass at once", ms);
	cs->wall.leapt_ms += ms;
	cs->wall.last_leap_ms = ms;
	cs->wall.leaps++;
	cs->stats->leaps++;
}
