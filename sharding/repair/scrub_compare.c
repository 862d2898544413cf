/*
 * scrub_compare.c - compares a committed log with its other replicas, range by range.
 *
 * A range that differs is halved down to one record, so that replicas which are damaged in
 * different places still have a majority for each record. A node reports only its own replica as
 * damaged. Nodes of older releases ignore these frames.
 */
#include <inttypes.h>
#include <stdio.h>

#include "persistence/journal/progress.h"
#include "persistence/repair/health.h"
#include "runtime/base/array.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "sharding/repair/scrub_core.h"
#include "sharding/transport/outgoing.h"

#define FRAME_WORDS 7u /* little-endian u64s of sh_scrub_message after the frame's kind */
#define FRAME_BYTES (1u + 8u * FRAME_WORDS)
#define PATIENCE_MS 30000u
#define RESEND_MS   200u
#define WIDTH_MAX   (UINT64_C(1) << 20) /* maximum number of offsets in a range */

enum compare_verdict {
	COMPARE_SAME,     /* more replicas have this node's hash than any other hash */
	COMPARE_OUTVOTED, /* most replicas agree on another hash */
	COMPARE_TIED,
	COMPARE_ENDED, /* there is nothing to compare, or no peer to compare with */
	COMPARE_STOPPED
};

/* ---- messages ---- */

static bool compare_send(struct sh_scrub *scrub, const struct sh_scrub_message *message)
{
	const struct sh_wire *wire = sh_peers_wire(scrub->node->membership.peers);
	const uint64_t words[FRAME_WORDS] = {message->kind, message->id, message->shard,
		message->from, message->last, message->sweep, message->hash};
	uint8_t frame[FRAME_BYTES] = {SH_FRAME_SCRUB};
	for (size_t i = 0; i < FRAME_WORDS; i++) {
		(void)rt_put_le(frame + 1 + 8 * i, words[i], 8);
	}
	return wire->send(wire->arg, message->node, SH_LANE_CALL,
		       rt_bytes_of(frame, sizeof(frame))) == RT_OK;
}

/* Returns `count` if the node has no message in the list. */
static uint32_t compare_find(const struct sh_scrub_message *list, uint32_t count, uint64_t node)
{
	uint32_t i = 0;
	while (i < count && list[i].node != node) {
		i++;
	}
	return i;
}

void sh_scrub_take_frame(struct sh_scrub *scrub, uint64_t from, struct rt_bytes frame)
{
	uint64_t words[FRAME_WORDS];
	if (frame.size < FRAME_BYTES) {
		return;
	}
	for (size_t i = 0; i < FRAME_WORDS; i++) {
		words[i] = rt_get_le(frame.data + 1 + 8 * i, 8);
	}
	const struct sh_scrub_message message = {
		from, words[0], words[1], words[2], words[3], words[4], words[5], words[6]};
	const bool is_request = message.kind == SH_SCRUB_REQUEST;
	uv_mutex_lock(&scrub->thread.lock);
	struct sh_scrub_message *list = is_request ? scrub->requests : scrub->responses;
	uint32_t *count = is_request ? &scrub->request_count : &scrub->response_count;
	const uint32_t i = compare_find(list, *count, from);
	if (i < SH_CLUSTER_NODES_MAX && (is_request || message.id == scrub->id)) {
		list[i] = message;
		*count += i == *count;
		scrub->has_news = true;
		uv_cond_signal(&scrub->thread.wake);
	}
	uv_mutex_unlock(&scrub->thread.lock);
}

/* Hashes the requested range, and turns the request into its response. Refuses while a file is
 * damaged, because RocksDB must not read a truncated file. */
static void compare_hash(struct sh_scrub *scrub, struct sh_scrub_message *message)
{
	struct ps_store *store = scrub->node->store;
	struct ps_log_hash got = {0};
	rt_err err = RT_E_NOTFOUND;
	if (message->shard <= scrub->node->shard_count && message->from > 0) {
		err = ps_health_damage(store)[0] != '\0' || !sh_scrub_is_whole(scrub)
			      ? RT_E_AGAIN
			      : ps_scrub_hash(store, (uint32_t)message->shard, message->from,
					message->last, &got);
	}
	message->kind = err == RT_OK           ? SH_SCRUB_HASHED
			: err == RT_E_NOTFOUND ? SH_SCRUB_NOT_STORED
					       : SH_SCRUB_NOT_NOW;
	message->last = got.last;
	message->sweep = got.sweep;
	message->hash = got.hash;
}

void sh_scrub_serve(struct sh_scrub *scrub)
{
	struct sh_scrub_message requests[SH_CLUSTER_NODES_MAX];
	uv_mutex_lock(&scrub->thread.lock);
	const uint32_t count = scrub->request_count;
	memcpy(requests, scrub->requests, count * sizeof(*requests));
	scrub->request_count = 0;
	uv_mutex_unlock(&scrub->thread.lock);
	for (uint32_t i = 0; i < count && sh_scrub_pace(scrub); i++) {
		compare_hash(scrub, &requests[i]);
		(void)compare_send(scrub, &requests[i]);
	}
}

/* Sends the request to the peers, and writes their responses to `out` in the order of `peers`. The
 * entry of a peer that does not respond has `kind` 0. Returns false if this scrub pass is to be
 * abandoned. */
static bool compare_ask(struct sh_scrub *scrub, const struct sh_scrub_peers *peers,
	struct sh_scrub_message request, struct sh_scrub_message *out)
{
	const uint64_t until_ms = rt_clock_now_ms() + PATIENCE_MS;
	bool is_sent[SH_CLUSTER_NODES_MAX] = {false};
	uv_mutex_lock(&scrub->thread.lock);
	request.id = ++scrub->id;
	scrub->response_count = 0;
	uv_mutex_unlock(&scrub->thread.lock);
	for (;;) {
		uint32_t missing = 0;
		for (uint32_t i = 0; i < peers->count; i++) {
			request.node = peers->nodes[i];
			is_sent[i] = is_sent[i] || compare_send(scrub, &request);
			uv_mutex_lock(&scrub->thread.lock);
			const uint32_t k =
				compare_find(scrub->responses, scrub->response_count, request.node);
			out[i] = k < scrub->response_count
					 ? scrub->responses[k]
					 : (struct sh_scrub_message){.node = request.node};
			uv_mutex_unlock(&scrub->thread.lock);
			missing += out[i].kind == 0;
		}
		if (missing == 0 || rt_clock_now_ms() >= until_ms) {
			return true;
		}
		if (!sh_scrub_yield(scrub, RESEND_MS)) {
			return false;
		}
	}
}

/* ---- one range ---- */

static void compare_skip(struct sh_scrub *scrub, uint64_t shard, uint64_t node, const char *why)
{
	rt_log(RT_LOG_INFO, "scrub", "shard %" PRIu64 " was skipped on node %" PRIu64 ", which %s",
		shard, node, why);
	scrub->progress.of[SH_SCRUB_SKIPPED]++;
}

/* Removes from `peers` and `responses` the peers whose hashes cannot be compared with `own`.
 * Returns the last offset that `own` and all remaining hashes cover. */
static uint64_t compare_sift(struct sh_scrub *scrub, struct sh_scrub_peers *peers,
	const struct sh_scrub_message *own, struct sh_scrub_message *responses)
{
	const uint32_t count = peers->count;
	uint64_t last = own->last;
	peers->count = 0;
	for (uint32_t i = 0; i < count; i++) {
		const struct sh_scrub_message got = responses[i];
		if (got.kind == SH_SCRUB_HASHED && got.sweep == own->sweep &&
			got.last >= own->from) {
			last = got.last < last ? got.last : last;
			responses[peers->count] = got;
			peers->nodes[peers->count++] = got.node;
		} else if (got.kind == 0 && scrub->silent.count < SH_CLUSTER_NODES_MAX) {
			scrub->silent.nodes[scrub->silent.count++] = got.node;
			compare_skip(scrub, own->shard, got.node, "does not respond");
		} else if (got.kind != SH_SCRUB_NOT_STORED) {
			compare_skip(scrub, own->shard, got.node, "sweeps or is damaged");
		}
	}
	return last;
}

static enum compare_verdict compare_count_votes(
	uint64_t own, const struct sh_scrub_message *responses, uint32_t count)
{
	uint32_t same = 1, most_other = 0;
	for (uint32_t i = 0; i < count; i++) {
		uint32_t votes = 0;
		for (uint32_t k = 0; k < count; k++) {
			votes += responses[k].hash == responses[i].hash;
		}
		same += responses[i].hash == own;
		most_other = responses[i].hash != own && votes > most_other ? votes : most_other;
	}
	return count == 0                   ? COMPARE_ENDED
	       : same > most_other          ? COMPARE_SAME
	       : 2 * most_other > count + 1 ? COMPARE_OUTVOTED
					    : COMPARE_TIED;
}

/* Compares the offsets from..*last with the peers, and lowers *last to the last one compared. */
static enum compare_verdict compare_range(
	struct sh_scrub *scrub, struct sh_scrub_peers *peers, uint64_t from, uint64_t *last)
{
	struct sh_scrub_message responses[SH_CLUSTER_NODES_MAX], own;
	struct sh_scrub_message request = {.kind = SH_SCRUB_REQUEST,
		.shard = scrub->progress.of[SH_SCRUB_SHARD],
		.from = from};
	do {
		if (!sh_scrub_yield(scrub, 0)) {
			return COMPARE_STOPPED;
		}
		own = request;
		own.last = *last;
		compare_hash(scrub, &own);
		if (own.kind == SH_SCRUB_NOT_NOW) {
			compare_skip(
				scrub, own.shard, scrub->node->self.node, "sweeps or is damaged");
		}
		if (own.kind != SH_SCRUB_HASHED) {
			return COMPARE_ENDED;
		}
		request.last = own.last;
		if (!compare_ask(scrub, peers, request, responses)) {
			return COMPARE_STOPPED;
		}
		*last = compare_sift(scrub, peers, &own, responses);
	} while (*last < own.last);
	return compare_count_votes(own.hash, responses, peers->count);
}

/* ---- one log ---- */

/* Reports a record that differs. This node's record counts as damaged only if the logs agree again
 * after it. Otherwise the histories may have diverged, and this node may have the only true
 * history. Returns false if the pass is to be abandoned. */
static bool compare_report(struct sh_scrub *scrub, struct sh_scrub_peers *peers, uint64_t offset,
	enum compare_verdict verdict)
{
	struct sh_scrub_progress *progress = &scrub->progress;
	const uint32_t shard = (uint32_t)progress->of[SH_SCRUB_SHARD];
	struct rt_errinfo info = {0};
	uint64_t next = offset + 1;
	verdict = verdict == COMPARE_OUTVOTED ? compare_range(scrub, peers, next, &next) : verdict;
	if (verdict == COMPARE_STOPPED) {
		return false;
	}
	if (verdict == COMPARE_SAME &&
		ps_scrub_report_record(scrub->node->store, shard, offset, &info)) {
		sh_scrub_note_finding(scrub, info.text);
		return true;
	}
	snprintf(progress->differs, sizeof(progress->differs),
		"the replicas of shard %u differ at offset %" PRIu64, shard, offset);
	progress->of[SH_SCRUB_HAS_DIFFERED] = true;
	sh_scrub_note_finding(scrub, progress->differs);
	return true;
}

/* Lists the nodes to compare a shard's log with: all living members, except those that have already
 * failed to respond during this pass of the scrub. Members without a replica of the shard say so in
 * their first response. */
static void compare_list_peers(const struct sh_scrub *scrub, struct sh_scrub_peers *out)
{
	const uint32_t count =
		sh_peers_living(scrub->node->membership.peers, out->nodes, SH_CLUSTER_NODES_MAX);
	out->count = 0;
	for (uint32_t i = 0; i < count; i++) {
		if (!rt_array_has_u64(scrub->silent.nodes, scrub->silent.count, out->nodes[i])) {
			out->nodes[out->count++] = out->nodes[i];
		}
	}
}

bool sh_scrub_compare(struct sh_scrub *scrub)
{
	uint64_t *of = scrub->progress.of, width = WIDTH_MAX;
	const uint64_t end =
		ps_progress_committed(scrub->node->store, (uint32_t)of[SH_SCRUB_SHARD]);
	struct sh_scrub_peers peers;
	compare_list_peers(scrub, &peers);
	while (peers.count > 0 && of[SH_SCRUB_OFFSET] < end) {
		const uint64_t from = of[SH_SCRUB_OFFSET] + 1;
		uint64_t last = end - from < width ? end : from + width - 1;
		const enum compare_verdict verdict = compare_range(scrub, &peers, from, &last);
		if (verdict == COMPARE_SAME) {
			of[SH_SCRUB_OFFSET] = last;
			width = width < WIDTH_MAX ? 2 * width : width;
		} else if (verdict == COMPARE_ENDED || verdict == COMPARE_STOPPED) {
			return verdict == COMPARE_ENDED;
		} else if (last > from) {
			width = (last - from + 1) / 2;
		} else {
			return compare_report(scrub, &peers, from, verdict);
		}
	}
	return true;
}
