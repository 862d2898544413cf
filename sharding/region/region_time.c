/* region_time.c - exchanges wall clock readings between nodes (actors/entity/clocks.h), and
 * connects each shard to its timers (actors/timers/timers.h). */

#include "proto/status_fields.h"
#include "runtime/base/clock.h"
#include "sharding/region/region_core.h"
#include "sharding/shard.h"

#define TIME_BYTES 6u /* Unix milliseconds, little endian, after the frame's kind byte */

static const struct sh_group *time_group_of(const struct ac_shard *shard)
{
	return (const struct sh_group *)(const void *)shard; /* `shard` is the first member. */
}

static bool time_is_open(const struct ac_shard *shard)
{
	return time_group_of(shard)->transfer.to == 0;
}

static void time_submit(const struct ac_shard *shard, struct ac_call *call)
{
	const struct sh_region_options *options = &time_group_of(shard)->region->options;
	options->submit(options->arg, call);
}

const struct ac_timers_port sh_time_port = {.is_open = time_is_open, .submit = time_submit};
const struct ac_runs_port sh_runs_port = {.is_open = time_is_open, .shard_of = sh_shard_of_hash};

/* Sends this node's wall clock. Every shard thread of the receiver gets the frame, so only thread 0
 * sends it. */
static void time_tell(const struct sh_region *region, uint64_t node)
{
	const struct sh_wire *wire = region->options.wire;
	uint8_t frame[1 + TIME_BYTES] = {SH_FRAME_CLOCK};
	if (wire != NULL && rt_thread_index(region->host.thread) == 0) {
		rt_put_le(frame + 1, rt_clock_wall_ms(), TIME_BYTES);
		/* A send error is ignored, because the next tick sends the clock again. */
		(void)wire->send(wire->arg, node, SH_LANE_CALL, rt_bytes_of(frame, sizeof(frame)));
	}
}

/* If the node had peers before it started, notes that their clock readings are still to come
 * (ac_clocks_expect). Otherwise a shard with a single replica, which leads at once, would trust
 * this node's clock before it has been compared with any peer's. */
void sh_time_start(struct sh_region *region)
{
	if (region->had_peers) {
		ac_clocks_expect(&region->host.clocks, sh_region_now_ms(region));
		region->host.time.wall_ms = 0;
	}
}

void sh_time_link(struct sh_region *region, uint64_t node)
{
	ac_clocks_expect(&region->host.clocks, sh_region_now_ms(region));
	region->host.time.wall_ms = 0;
	time_tell(region, node);
}

static void time_heard(struct sh_region *region, uint64_t from, uint64_t wall_ms)
{
	ac_clocks_heard(
		&region->host.clocks, from, wall_ms, rt_thread_clock_ms(region->host.thread));
	region->host.time.wall_ms = 0;
}

void sh_time_frame(struct sh_region *region, uint64_t from, struct rt_bytes body)
{
	if (body.size >= TIME_BYTES) {
		time_heard(region, from, rt_get_le(body.data, TIME_BYTES));
	}
}

/* Clock frames travel on another connection than votes, and may arrive later or never. So a vote
 * carries the voter's clock too: no node is elected by others without a second clock to check its
 * own against. Raft does not use `hint` in a vote, and older releases leave it 0. */
struct sh_message sh_time_stamp_vote(const struct sh_message *vote)
{
	struct sh_message stamped = *vote;
	stamped.head.hint = rt_clock_wall_ms();
	return stamped;
}

void sh_time_read_vote(struct sh_region *region, const struct sh_message *vote)
{
	if (vote->head.hint != 0 && vote->head.hint >> (8 * TIME_BYTES) == 0) {
		time_heard(region, vote->head.from, vote->head.hint);
	}
}

void sh_time_tick(struct sh_region *region)
{
	ac_clocks_forget(&region->host.clocks, sh_region_now_ms(region));
	for (uint32_t i = 0; i < region->report.up_count; i++) {
		time_tell(region, region->report.up[i]);
	}
	for (uint32_t i = 0; i < region->count; i++) {
		if (region->groups[i].shard.timers != NULL) {
			ac_timers_tick(region->groups[i].shard.timers);
		}
	}
}

void sh_region_timers(const struct sh_region *region, struct pr_buffer *out)
{
	struct ac_timers_status sum = {0};
	for (uint32_t i = 0; i < region->count; i++) {
		if (region->groups[i].shard.timers != NULL) {
			ac_timers_status(region->groups[i].shard.timers, &sum);
		}
	}
	pr_buffer_str(out, "{");
	pr_json_uint(out, PR_FIELD(fired), sum.fired);
	pr_json_uint(out, PR_FIELD(failing), sum.failing);
	pr_json_uint(out, PR_FIELD(lateMs), sum.late_ms);
	pr_json_uint(out, PR_FIELD(inMemory), sum.in_memory);
	pr_json_uint(out, PR_FIELD(parked), sum.parked);
	pr_json_uint(out, PR_FIELD(unsent), sum.unsent);
	pr_json_text(out, PR_FIELD(error), sum.error != NULL ? sum.error : "");
	pr_buffer_str(out, "}");
}
