/* health_gossip.c - sends this node's health report to its peers, and keeps the newest report of
 * each peer. */
#include "sharding/node/health_gossip.h"

#include <stdlib.h>
#include <string.h>

#include "persistence/repair/health.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "sharding/node/node_core.h"
#include "sharding/transport/outgoing.h"

#define TIME_BYTES 6u /* size of the wall clock time (ms, little endian) after the frame's kind */
#define HEAD_BYTES (1u + TIME_BYTES)

void sh_health_post(struct sh_node *node, struct rt_bytes text, uint32_t round, uint32_t rounds)
{
	if (text.size == 0 || text.size > SH_HEALTH_BYTES) {
		return;
	}
	uint8_t *frame = RT_MUST(malloc(HEAD_BYTES + text.size));
	frame[0] = SH_FRAME_HEALTH;
	memcpy(rt_put_le(frame + 1, rt_clock_wall_ms(), TIME_BYTES), text.data, text.size);
	sh_peers_gossip(
		node->membership.peers, rt_bytes_of(frame, HEAD_BYTES + text.size), round, rounds);
	free(frame);
}

uint32_t sh_health_take(struct sh_node *node, struct sh_health *out, uint32_t capacity)
{
	return node->membership.peers == NULL
		       ? 0
		       : sh_peers_health(node->membership.peers, out, capacity);
}

uint64_t sh_health_time_read(struct sh_node *node)
{
	return ps_reader_probe(node->reader);
}

void sh_health_note_slow_reads(struct sh_node *node)
{
	ps_health_note_symptom(node->store, PS_READS_SLOW, rt_clock_now_ms());
}

void sh_health_keep(struct sh_health *kept, struct rt_bytes frame)
{
	if (frame.size <= HEAD_BYTES || frame.size - HEAD_BYTES > SH_HEALTH_BYTES) {
		return;
	}
	rt_bytes_free(kept->text);
	kept->text = rt_bytes_dup(rt_bytes_of(frame.data + HEAD_BYTES, frame.size - HEAD_BYTES));
	kept->ahead_ms =
		(int64_t)rt_get_le(frame.data + 1, TIME_BYTES) - (int64_t)rt_clock_wall_ms();
}
