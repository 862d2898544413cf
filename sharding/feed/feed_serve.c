/* feed_serve.c - serves the reads of some shards (parts) that other nodes send for their feed
 * requests. A part is read like any other request, except that it is never forwarded to a third
 * node. */
#include <stdlib.h>
#include <string.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "sharding/feed/feed_parts.h"
#include "sharding/transport/outgoing.h"

struct served {
	struct ac_call call; /* must be the first member */
	struct sh_feed *feed;
	uint64_t from;
	uint8_t payload[];
};

static rt_err send_answer(struct sh_feed *feed, uint64_t to, const struct pr_answer *out)
{
	const struct sh_wire *wire = feed->options.wire;
	size_t size = pr_answer_size(out);
	uint8_t *frame = RT_MUST(malloc(size + 1));
	frame[0] = SH_FRAME_PAGES;
	pr_answer_put(frame + 1, out);
	rt_err err = wire->send(wire->arg, to, SH_LANE_CALL, rt_bytes_of(frame, size + 1));
	free(frame);
	return err;
}

/* Sends a response. If the transport cannot accept it now, it is lost, and the other node
 * retries. */
static void feed_serve_answer(struct sh_feed *feed, uint64_t to, const struct pr_answer *out)
{
	if (send_answer(feed, to, out) == RT_E_TOOLARGE) {
		/* A command's events are never split, and can be many times larger as JSON. */
		const struct pr_answer why = {.call_id = out->call_id,
			.code = TROUPE__CODE__CODE_TOO_LARGE,
			.error = rt_bytes_str(
				"the feed page is too large to be sent between nodes")};
		(void)send_answer(feed, to, &why);
	}
}

static void served_done(struct ac_call *call)
{
	struct served *served = (struct served *)call;
	const struct ac_registry *registry = served->feed->options.host->codec.registry;
	/* The requesting node does not see these shards' records, which say how long the catalog
	 * was when they were written (actors/entity/catalog_mark.h). So the response's `seq` tells
	 * that node how many catalog entries it needs for the page's events. */
	call->out.seq = ac_catalog_is_behind(registry) ? UINT64_MAX : ac_catalog_count(registry);
	feed_serve_answer(served->feed, served->from, &call->out);
	ac_call_clear(call);
	free(served);
}

void sh_feed_serve(struct sh_feed *feed, uint64_t from, struct rt_bytes batch)
{
	struct pr_call in;
	while (pr_batch_next(&batch, &in) == 1) {
		if (feed->stopped) {
			const struct pr_answer out = {.call_id = in.call_id,
				.code = TROUPE__CODE__CODE_UNAVAILABLE,
				.error = rt_bytes_str("the node is shutting down")};
			feed_serve_answer(feed, from, &out);
			continue;
		}
		struct served *served = RT_MUST(malloc(sizeof(*served) + in.payload.size));
		*served = (struct served){.feed = feed, .from = from};
		rt_bytes_put(served->payload, in.payload);
		struct ac_call *call = &served->call;
		call->in = (struct pr_call){.kind = TROUPE__KIND__KIND_FEED,
			.call_id = in.call_id,
			.json = in.json,
			.stale = in.stale,
			.payload = rt_bytes_of(served->payload, in.payload.size)};
		call->done = served_done;
		call->forwarded = true;
		/* Count the call as in flight, like a client's call. The response decrements
		 * this. */
		atomic_fetch_add_explicit(feed->options.calls, 1, memory_order_relaxed);
		sh_feed_call(feed, call);
	}
}
