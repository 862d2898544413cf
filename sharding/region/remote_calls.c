/* remote_calls.c - receives the calls that other nodes forward to this node, and returns their
 * responses. */
#include <stdlib.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "sharding/region/region_core.h"
#include "sharding/transport/transport.h"

#define REMOTE_MAX     65536u
#define PIECE_BYTES    ((size_t)512 * 1024)
#define PIECE_RETRY_MS 2u

struct remote {
	struct ac_call call; /* must be the first member */
	struct sh_region *region;
	uint64_t from;
	struct rt_timer retry; /* for a worker's call: resumes sending the response */
	uint8_t bytes[];
};

static void remote_call_free(struct ac_call *call)
{
	((struct remote *)call)->region->remote_count--;
	ac_call_clear(call);
	free(call);
}

static void remote_done(struct ac_call *call)
{
	struct remote *remote = (struct remote *)call;
	struct sh_region *region = remote->region;
	size_t size = pr_answer_size(&call->out);
	uint8_t *at = sh_outgoing_alloc(&region->outgoing, remote->from, SH_OUTGOING_ANSWERS, size);
	if (at != NULL) {
		pr_answer_put(at, &call->out);
	}
	remote_call_free(call);
}

/* ---- the calls of workers ---- */
static rt_err remote_send_piece(const struct remote *remote, const struct pr_answer *piece)
{
	const struct sh_wire *wire = remote->region->options.wire;
	const size_t size = 1 + pr_answer_size(piece);
	uint8_t *frame = RT_MUST(malloc(size));
	frame[0] = SH_FRAME_ANSWERS;
	pr_answer_put(frame + 1, piece);
	const rt_err err = wire->send(
		wire->arg, remote->from, SH_LANE_CALL | SH_LANE_YIELD, rt_bytes_of(frame, size));
	free(frame);
	return err;
}

/* Sends the response from out.offset on, and waits whenever the transport's queue is half full.
 * A lost response would look like a turn that hangs its worker. */
static void remote_send_pieces(struct rt_thread *thread, struct rt_timer *timer)
{
	struct remote *remote = RT_CONTAINER(timer, struct remote, retry);
	struct sh_region *region = remote->region;
	struct pr_answer *out = &remote->call.out;
	rt_err err = RT_OK;
	while (out->payload.size > PIECE_BYTES && err == RT_OK) {
		err = remote_send_piece(
			remote, &(struct pr_answer){.call_id = out->call_id,
					.code = SH_CODE_PIECE,
					.offset = out->offset,
					.payload = rt_bytes_of(out->payload.data, PIECE_BYTES)});
		if (err == RT_OK) {
			out->offset += PIECE_BYTES;
			out->payload = rt_bytes_of(
				out->payload.data + PIECE_BYTES, out->payload.size - PIECE_BYTES);
		}
	}
	err = err == RT_OK ? remote_send_piece(remote, out) : err;
	if (err == RT_E_FULL && region->life < SH_CLOSING &&
		sh_region_now_ms(region) < remote->call.deadline_ms) {
		rt_timer_start(thread, timer, PIECE_RETRY_MS);
	} else {
		remote->call.done = remote_call_free;
		sh_calls_answer(region, &remote->call);
	}
}

static void remote_work_is_back(struct rt_thread *thread, struct rt_post *post)
{
	struct remote *remote = RT_CONTAINER(post, struct remote, call.post);
	rt_timer_init(&remote->retry, remote_send_pieces);
	remote_send_pieces(thread, &remote->retry);
}

/* Runs on any thread. */
static void remote_work_done(struct ac_call *call)
{
	call->post = (struct rt_post){.run = remote_work_is_back};
	rt_thread_post(((struct remote *)call)->region->host.thread, &call->post);
}

/* ---- receiving calls ---- */
static struct ac_call *remote_new(struct sh_region *region, uint64_t from, const struct pr_call *in)
{
	size_t size = in->type.size + in->id.size + in->name.size + in->payload.size +
		      in->command_id.size + in->depends_on.size + in->by.size + in->position.size +
		      in->metadata.size;
	struct remote *remote = RT_MUST(malloc(sizeof(*remote) + size));
	*remote = (struct remote){.region = region, .from = from};
	uint8_t *at = remote->bytes;
	struct ac_call *call = &remote->call;
	call->in = *in;
	call->in.type = rt_bytes_append(&at, in->type);
	call->in.id = rt_bytes_append(&at, in->id);
	call->in.name = rt_bytes_append(&at, in->name);
	call->in.payload = rt_bytes_append(&at, in->payload);
	call->in.command_id = rt_bytes_append(&at, in->command_id);
	call->in.depends_on = rt_bytes_append(&at, in->depends_on);
	call->in.by = rt_bytes_append(&at, in->by);
	call->in.position = rt_bytes_append(&at, in->position);
	call->in.metadata = rt_bytes_append(&at, in->metadata);
	call->deadline_ms = sh_region_now_ms(region) + in->timeout_ms;
	call->done = remote_done;
	call->forwarded = true;
	call->out.call_id = in->call_id;
	region->remote_count++;
	atomic_fetch_add_explicit(region->options.calls, 1, memory_order_relaxed);
	return call;
}

/* Returns false, with the error set as the response, if the call is rejected. */
static bool remote_check(const struct sh_region *region, struct ac_call *call)
{
	if (region->remote_count > REMOTE_MAX) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, SH_BUSY_MS,
			"the shard's leader has too many calls from other nodes in flight; retry "
			"later");
		return false;
	}
	return sh_calls_check(region->host.codec.registry, region->options.shard_count, call);
}

void sh_remote_frame(struct sh_region *region, uint64_t from, struct rt_bytes batch)
{
	struct pr_call in;
	struct ac_calls calls = {0};
	while (pr_batch_next(&batch, &in) == 1) {
		struct ac_call probe = {.in = in};
		if (!sh_calls_has_address(&in)) {
			continue;
		}
		sh_region_address(&probe, region->options.shard_count);
		if (!sh_region_owns(region, probe.shard)) {
			continue;
		}
		struct ac_call *call = remote_new(region, from, &in);
		call->operation = probe.operation;
		call->hash = probe.hash;
		call->shard = probe.shard;
		if (in.kind == TROUPE__KIND__KIND_WORK && region->options.work != NULL) {
			/* This call may bring the results that all other calls wait for, so REMOTE_MAX
			 * does not apply. The sessions limit their own number and calls. */
			call->done = remote_work_done;
			region->options.work(region->options.arg, call, from);
		} else if (remote_check(region, call)) {
			ac_calls_add(&calls, call);
		} else {
			sh_calls_answer(region, call);
		}
	}
	ac_host_prefetch(&region->host, calls.first);
	for (struct ac_call *call; (call = ac_calls_take(&calls)) != NULL;) {
		sh_unknown_types_admit(region, call);
	}
}
