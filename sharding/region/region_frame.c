/* region_frame.c - dispatches the frames from other nodes, and finds the shard threads that each
 * frame is for. */
#include "proto/field.h"
#include "runtime/base/log.h"
#include "sharding/region/region_core.h"

#define SHARD_FIELD 3u    /* protobuf field number of the shard in a peer message */
#define REFUSED_MS  5000u /* minimum interval between log lines about invalid messages */

void sh_region_bad_message(struct sh_region *region)
{
	uint64_t now = sh_region_now_ms(region);
	region->frames.refused++;
	if (now - region->frames.said_ms >= REFUSED_MS) {
		region->frames.said_ms = now;
		rt_log(RT_LOG_WARN, "region",
			"dropped an invalid Raft message from another node (%llu so far)",
			(unsigned long long)region->frames.refused);
	}
}

static void frame_messages(struct sh_region *region, uint64_t from, struct rt_bytes frame)
{
	struct sh_message message;
	while (frame.size > 0 && !sh_region_is_dropped(region)) {
		if (sh_message_decode(&frame, &message, region->frames.records) != RT_OK ||
			message.head.from != from) {
			sh_region_bad_message(region);
			return;
		}
		if (message.head.type == SH_MSG_VOTE_RESULT) {
			sh_time_read_vote(region, &message);
		}
		if (sh_region_owns(region, message.shard)) {
			struct sh_group *group = sh_region_group(region, message.shard);
			sh_reset_heard(group);
			/* While feeds read at this node, ask the leader to announce each commit at
			 * once, or they would wait for the next heartbeat. */
			sh_replica_set_listens(
				group->replica, sh_tails_wanted(region->options.tails));
			sh_region_check(group, sh_replica_recv(group->replica,
						       sh_region_now_ms(region), &message));
		}
	}
}

static void frame_forwarder_lost(const struct sh_region *region, uint64_t node)
{
	if (region->options.work_lost != NULL) {
		region->options.work_lost(region->options.arg, node);
	}
}

void sh_region_frame(
	struct sh_region *region, uint64_t from, enum sh_lane lane, struct rt_bytes frame)
{
	if (sh_region_is_dropped(region) || frame.size == 0) {
		return;
	}
	if (lane != SH_LANE_CALL) {
		frame_messages(region, from, frame);
		return;
	}
	struct rt_bytes body = rt_bytes_of(frame.data + 1, frame.size - 1);
	switch (frame.data[0]) {
	case SH_FRAME_CALLS:
		sh_remote_frame(region, from, body);
		return;
	case SH_FRAME_ANSWERS:
		sh_forwards_answers(region, from, body);
		return;
	case SH_FRAME_TABLE:
		sh_report_table(region, body);
		return;
	case SH_FRAME_REPORT:
		sh_report_relay(region, from, body);
		sh_coord_report(region, from, body);
		return;
	case SH_FRAME_MEMBERS:
		sh_gossip_frame(region, body);
		return;
	case SH_FRAME_SNAPSHOTS:
		sh_snapshots_frame(region, body);
		return;
	case SH_FRAME_CLOCK:
		sh_time_frame(region, from, body);
		return;
	case SH_FRAME_STOPPING:
		frame_forwarder_lost(region, from);
		return;
	case SH_FRAME_FEED:
	case SH_FRAME_PAGES:
		if (region->options.feed != NULL) {
			region->options.feed(region->options.arg, from, frame);
		}
		return;
	/* Ignore an unknown kind of frame. The newer node that sent it also sends a form that this
	 * version knows. */
	default:
		return;
	}
}

/* Consumes the frame's first message, and sets *out to its shard. Returns false if it is
 * malformed. */
static bool frame_next_shard(struct rt_bytes *frame, uint32_t *out)
{
	uint64_t size;
	const uint8_t *end = frame->data + frame->size;
	const uint8_t *at = pr_varint_get(frame->data, end, &size);
	if (at == NULL || size > (uint64_t)(end - at)) {
		return false;
	}
	struct rt_bytes body = rt_bytes_of(at, (size_t)size);
	at += size;
	*frame = rt_bytes_of(at, (size_t)(end - at));
	struct pr_field field;
	*out = 0;
	while (pr_field_next(&body, &field) > 0 && field.number <= SHARD_FIELD) {
		if (field.number == SHARD_FIELD) {
			*out = (uint32_t)field.value;
		}
	}
	return true;
}

static uint64_t frame_call_threads(
	struct rt_bytes body, uint32_t shard_count, uint32_t thread_count)
{
	struct ac_call call = {0};
	uint64_t threads = 0;
	while (pr_batch_next(&body, &call.in) == 1) {
		if (sh_calls_has_address(&call.in)) {
			sh_region_address(&call, shard_count);
			threads |= UINT64_C(1) << call.shard % thread_count;
		}
	}
	return threads;
}

static uint64_t frame_answer_threads(struct rt_bytes body)
{
	struct pr_answer got;
	uint64_t threads = 0;
	while (pr_answers_next(&body, &got) == 1) {
		threads |= UINT64_C(1) << (got.call_id & 63);
	}
	return threads;
}

static uint64_t frame_threads(enum sh_lane lane, struct rt_bytes frame, uint32_t shard_count,
	uint32_t thread_count, uint64_t all)
{
	uint64_t threads = 0;
	uint32_t shard;
	if (lane != SH_LANE_CALL) {
		while (frame.size > 0 && frame_next_shard(&frame, &shard)) {
			threads |= UINT64_C(1) << shard % thread_count;
		}
		return threads;
	}
	struct rt_bytes body = rt_bytes_of(frame.data + 1, frame.size - 1);
	switch (frame.data[0]) {
	case SH_FRAME_CALLS:
		return frame_call_threads(body, shard_count, thread_count);
	case SH_FRAME_ANSWERS:
		return frame_answer_threads(body) & all;
	case SH_FRAME_REPORT:
		return UINT64_C(1) << shard_count % thread_count;
	case SH_FRAME_FEED:
	case SH_FRAME_PAGES:
	case SH_FRAME_MEMBERS:
		return 1;
	default:
		return all;
	}
}

/* Unreadable frames go to thread 0, and so do responses for an earlier process of this node that
 * had more threads. */
uint64_t sh_region_frame_threads(
	enum sh_lane lane, struct rt_bytes frame, uint32_t shard_count, uint32_t thread_count)
{
	uint64_t all = thread_count == 64 ? UINT64_MAX : (UINT64_C(1) << thread_count) - 1;
	if (thread_count == 1 || frame.size == 0) {
		return all;
	}
	uint64_t threads = frame_threads(lane, frame, shard_count, thread_count, all);
	return threads == 0 ? 1 : threads;
}

void sh_region_link(struct sh_region *region, uint64_t node, bool up)
{
	if (region->life != SH_STOPPED) {
		sh_report_link(region, node, up);
		sh_calls_link(region, node, up);
		if (!up && region->options.feed != NULL) {
			region->options.feed(region->options.arg, node, (struct rt_bytes){0});
		}
		if (up) {
			sh_time_link(region, node);
			sh_outgoing_mark_due(&region->outgoing);
		} else {
			frame_forwarder_lost(region, node);
		}
	}
}

void sh_region_lost(void *arg, uint64_t node, enum sh_outgoing_kind kind)
{
	if (kind == SH_OUTGOING_CALLS) {
		sh_forwards_lost(arg, node);
	}
}
