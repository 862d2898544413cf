/* relay.c - when the link to a node is broken, probes for a third node that can forward frames to
 * it, and adds a header to those frames. Time is counted in ticks, so that a process which was
 * paused does not time out its routes. */
#include "sharding/transport/relay.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"

/* most routes to other nodes (struct way): one for each node that a transport can know */
#define WAYS_MAX       2048u
#define ANSWERED_TICKS 3u /* delay before relaying, so a starting node connects directly first */
#define SILENT_TICKS   8u

/* The header of a wrapped frame is MARK, the kind, then `from`, `to` and `instance` as u64, little
 * endian. No other frame begins with MARK, which is neither an sh_frame_kind nor the size of a Raft
 * message. */
#define MARK 0u
enum kind {
	DATA,
	PROBE,
	ANSWER
};

/* How this node relays frames through a third node to a member that it could not reach directly at
 * some time. */
struct way {
	uint64_t node;
	_Atomic uint64_t via; /* the node that frames go through; 0 if they are not relayed */
	/* the intermediate node through which `node` responds to probes, or 0 */
	uint64_t candidate;
	uint64_t instance; /* id of the trouped process that answers the probes sent to `node` */
	/* while `candidate` is 0: selects which other node relays the next probe */
	uint32_t turn;
	/* ticks in which a probe got a response, and ticks since the last response */
	uint32_t answered, silent;
};

struct sh_relay {
	struct sh_relay_options options;
	struct sh_wire wire;
	/* ticks for which this node still counts as relaying frames between other nodes */
	_Atomic uint32_t relays_for;
	_Atomic uint32_t count;
	struct way *ways[WAYS_MAX]; /* only appended to, so that senders need no lock */
};

static struct way *relay_find(const struct sh_relay *relay, uint64_t node)
{
	for (uint32_t i = 0, count = relay->count; i < count; i++) {
		if (relay->ways[i]->node == node) {
			return relay->ways[i];
		}
	}
	return NULL;
}

static bool relay_is_direct(const struct sh_relay *relay, uint64_t node)
{
	return relay->options.direct.up(relay->options.direct.arg, node);
}

static rt_err relay_wrap(const struct sh_relay *relay, enum kind kind, uint64_t via, uint64_t to,
	enum sh_lane lane, struct rt_bytes frame)
{
	const struct sh_relay_options *options = &relay->options;
	uint8_t *bytes = malloc(SH_RELAY_HEAD + frame.size);
	if (bytes == NULL) {
		return RT_E_NOMEM;
	}
	bytes[0] = MARK;
	bytes[1] = (uint8_t)kind;
	uint8_t *at = rt_put_le(rt_put_le(bytes + 2, options->node, 8), to, 8);
	rt_bytes_put(rt_put_le(at, options->instance, 8), frame);
	rt_err err = options->direct.send(
		options->direct.arg, via, lane, rt_bytes_of(bytes, SH_RELAY_HEAD + frame.size));
	free(bytes);
	return err;
}

/* ---- the wire ---- */

static uint64_t relay_via(void *arg, uint64_t node)
{
	const struct way *way = relay_find(arg, node);
	return way != NULL ? way->via : 0;
}

static rt_err relay_send(void *arg, uint64_t node, enum sh_lane lane, struct rt_bytes frame)
{
	const struct sh_relay *relay = arg;
	const uint64_t via = relay_via(arg, node);
	return via != 0 ? relay_wrap(relay, DATA, via, node, lane, frame)
			: relay->options.direct.send(relay->options.direct.arg, node, lane, frame);
}

static rt_err relay_send_compressed(
	void *arg, uint64_t node, enum sh_lane lane, struct rt_bytes frame)
{
	const struct sh_wire *direct = &((const struct sh_relay *)arg)->options.direct;
	return direct->send_compressed != NULL && relay_via(arg, node) == 0
		       ? direct->send_compressed(direct->arg, node, lane, frame)
		       : relay_send(arg, node, lane, frame);
}

static bool relay_up(void *arg, uint64_t node)
{
	return relay_is_direct(arg, node) || relay_via(arg, node) != 0;
}

static bool relay_relays(void *arg)
{
	return ((const struct sh_relay *)arg)->relays_for > 0;
}

/* ---- routes ---- */

static void relay_forget(const struct sh_relay *relay, struct way *way)
{
	const uint64_t via = atomic_exchange(&way->via, 0);
	way->candidate = way->answered = 0;
	if (via != 0) {
		rt_log(RT_LOG_INFO, "transport",
			"node %" PRIu64 ": no longer reached through node %" PRIu64, way->node,
			via);
		relay->options.changed(relay->options.arg, way->node, false);
	}
}

void sh_relay_changed(struct sh_relay *relay, uint64_t node, bool up)
{
	for (uint32_t i = 0; i < relay->count; i++) {
		if (node == (up ? relay->ways[i]->node : relay->ways[i]->candidate)) {
			relay_forget(relay, relay->ways[i]);
		}
	}
	relay->options.changed(relay->options.arg, node, up);
}

static void relay_answered(
	const struct sh_relay *relay, uint64_t via, uint64_t node, uint64_t instance)
{
	struct way *way = relay_find(relay, node);
	if (way == NULL || relay_is_direct(relay, node) || !relay_is_direct(relay, via)) {
		return;
	}
	if (way->candidate == 0 || way->instance != instance) {
		relay_forget(relay, way);
		way->candidate = via;
		way->instance = instance;
	}
	if (way->candidate == via) {
		way->silent = 0;
	}
}

static void relay_probe(
	const struct sh_relay *relay, struct way *way, const uint64_t *members, uint32_t count)
{
	if (way->candidate != 0 && way->silent++ == 0 && way->via == 0 &&
		++way->answered == ANSWERED_TICKS) {
		way->via = way->candidate;
		rt_log(RT_LOG_WARN, "transport",
			"node %" PRIu64 ": the link is broken; reached through node %" PRIu64,
			way->node, way->candidate);
		relay->options.changed(relay->options.arg, way->node, true);
	} else if (way->silent > SILENT_TICKS) {
		relay_forget(relay, way);
	}
	uint64_t via = way->candidate;
	for (uint32_t i = 0; via == 0 && i < count; i++) {
		const uint64_t member = members[way->turn++ % count];
		via = relay_is_direct(relay, member) ? member : 0;
	}
	if (via != 0) {
		(void)relay_wrap(relay, PROBE, via, way->node, SH_LANE_CALL, (struct rt_bytes){0});
	}
}

void sh_relay_tick(struct sh_relay *relay, const uint64_t *members, uint32_t count)
{
	relay->relays_for -= relay->relays_for > 0;
	for (uint32_t i = 0; i < count && relay->count < WAYS_MAX; i++) {
		if (!relay_is_direct(relay, members[i]) && relay_find(relay, members[i]) == NULL) {
			struct way *way = RT_MUST(calloc(1, sizeof(*way)));
			way->node = members[i];
			relay->ways[relay->count] = way;
			relay->count++;
		}
	}
	for (uint32_t i = 0; i < relay->count; i++) {
		struct way *way = relay->ways[i];
		if (rt_array_has_u64(members, count, way->node) &&
			!relay_is_direct(relay, way->node)) {
			relay_probe(relay, way, members, count);
		} else {
			relay_forget(relay, way);
		}
	}
}

bool sh_relay_receive(
	struct sh_relay *relay, enum sh_lane lane, uint64_t *from, struct rt_bytes *frame)
{
	const struct sh_relay_options *options = &relay->options;
	if (frame->size < SH_RELAY_HEAD || frame->data[0] != MARK) {
		return true;
	}
	const uint8_t kind = frame->data[1];
	const uint64_t sender = *from, origin = rt_get_le(frame->data + 2, 8);
	const uint64_t to = rt_get_le(frame->data + 10, 8),
		       instance = rt_get_le(frame->data + 18, 8);
	if (to != options->node) {
		if (origin == sender && relay_is_direct(relay, to) &&
			options->direct.send(options->direct.arg, to, lane, *frame) == RT_OK &&
			kind == DATA) {
			relay->relays_for = SILENT_TICKS;
		}
		return false;
	}
	if (origin == options->node || !options->admits(options->arg, origin, instance)) {
		return false;
	}
	if (kind == PROBE) {
		(void)relay_wrap(relay, ANSWER, sender, origin, SH_LANE_CALL, (struct rt_bytes){0});
	} else if (kind == ANSWER) {
		relay_answered(relay, sender, origin, instance);
	}
	*from = origin;
	*frame = rt_bytes_of(frame->data + SH_RELAY_HEAD, frame->size - SH_RELAY_HEAD);
	return kind == DATA && frame->size > 0;
}

/* ---- new and free ---- */

struct sh_relay *sh_relay_new(const struct sh_relay_options *options)
{
	struct sh_relay *relay = RT_MUST(calloc(1, sizeof(*relay)));
	relay->options = *options;
	relay->wire = (struct sh_wire){.send = relay_send,
		.send_compressed = relay_send_compressed,
		.up = relay_up,
		.via = relay_via,
		.relays = relay_relays,
		.arg = relay};
	return relay;
}

const struct sh_wire *sh_relay_wire(const struct sh_relay *relay)
{
	return &relay->wire;
}

void sh_relay_free(struct sh_relay *relay)
{
	for (uint32_t i = 0; relay != NULL && i < relay->count; i++) {
		free(relay->ways[i]);
	}
	free(relay);
}
