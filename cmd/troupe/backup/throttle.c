/* throttle.c - a backup's pauses grow with the square of the node's load from other work. */
#include "cmd/troupe/backup/throttle.h"

#include "runtime/base/clock.h"

#define LOOK_MS     100u /* shortest interval for measuring the node's CPU use */
#define REST_MOST   7.0  /* ratio of pause to work while the node is busy */
#define BUSY_SHARE  0.2  /* a node is busy if it uses at least this share of its cores */
#define SENT_COSTS  1.6  /* CPU cost of reading and sending a page, relative to only reading it */
#define REST_MAX_MS 1000u

struct tr_throttle tr_throttle_begin(void)
{
	return (struct tr_throttle){.rest = REST_MOST};
}

void tr_throttle_look(struct tr_throttle *throttle, const struct tr_load_sample *now)
{
	const struct tr_load_sample *last = &throttle->last;
	bool same = last->at_ns != 0 && now->node == last->node && now->busy_us >= last->busy_us;
	if (same && now->at_ns - last->at_ns < LOOK_MS * RT_NS_PER_MS) {
		return;
	}
	if (same) {
		double others_us = (double)(now->busy_us - last->busy_us) -
				   SENT_COSTS * ((double)now->pages_us - (double)last->pages_us);
		double share = others_us * 1e3 / (double)(now->at_ns - last->at_ns) / BUSY_SHARE;
		throttle->rest = REST_MOST * (share < 0 ? 0 : share < 1 ? share * share : 1);
	}
	throttle->last = *now;
}

unsigned tr_throttle_pause_ms(struct tr_throttle *throttle, uint64_t took_ns)
{
	const double owed_ms = throttle->owed_ms + throttle->rest * (double)took_ns / 1e6;
	throttle->owed_ms = owed_ms < 1 ? owed_ms : 0;
	return owed_ms < REST_MAX_MS ? (unsigned)owed_ms : REST_MAX_MS;
}
