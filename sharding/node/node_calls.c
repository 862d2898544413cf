/* node_calls.c - validates and admits submitted calls. An invalid call fails at once. The others go
 * to the threads of their shards, in one list per thread. */
#include <stdio.h>
#include <string.h>

#include "actors/call/operations.h"
#include "actors/consumer/tables/tables.h"
#include "actors/module/crash_blame.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/container.h"
#include "runtime/base/random.h"
#include "sharding/node/node_core.h"
#include "sharding/repair/scrub.h"
#include "sharding/services/entities.h"

#define CALLS_MAX 65536u /* maximum calls in flight on the node */

void sh_node_return(struct ac_call *call)
{
	call->out.call_id = call->in.call_id;
	call->done(call);
}

void *sh_node_unpack_reply(const struct ac_call *call, const ProtobufCMessageDescriptor *descriptor)
{
	bool ok = call->out.code == TROUPE__CODE__CODE_OK;
	return ok ? pr_validate_unpack(descriptor, NULL, call->out.payload) : NULL;
}

void sh_node_answer_json(struct sh_node *node, struct ac_call *call, const struct pr_buffer *json)
{
	call->out.code = TROUPE__CODE__CODE_OK;
	ac_call_payload_take(call, (uint8_t *)json->data, json->size);
	sh_node_answered(node, call);
}

static void fanout_part_answered(struct ac_call *call)
{
	struct sh_fanout *fanout = ((struct sh_fanout_part *)call)->fanout;
	/* Only the thread with the last response continues, and it sees all other responses. */
	if (atomic_fetch_sub_explicit(&fanout->left, 1, memory_order_acq_rel) == 1) {
		fanout->done(fanout);
	}
}

void sh_fanout_send(
	struct sh_fanout *fanout, struct sh_node *node, struct pr_call in, uint64_t deadline_ms)
{
	fanout->parts = RT_MUST(aligned_alloc(
		_Alignof(struct sh_fanout_part), fanout->count * sizeof(*fanout->parts)));
	fanout->left = fanout->count;
	for (uint32_t i = 0; i < fanout->count; i++) {
		struct sh_fanout_part *part = &fanout->parts[i];
		*part = (struct sh_fanout_part){.fanout = fanout,
			.call = {.next = i + 1 < fanout->count ? &part[1].call : NULL,
				.in = in,
				.deadline_ms = deadline_ms,
				.done = fanout_part_answered}};
		(void)snprintf(part->id, sizeof(part->id), "%u", fanout->first + i);
		part->call.in.id = rt_bytes_str(part->id);
	}
	fanout->payload = in.payload;
	sh_node_submit(node, &fanout->parts[0].call);
}

void sh_fanout_done(struct sh_fanout *fanout)
{
	for (uint32_t i = 0; i < fanout->count; i++) {
		protobuf_c_message_free_unpacked(fanout->parts[i].reply, NULL);
		ac_call_clear(&fanout->parts[i].call);
	}
	free(fanout->parts);
	rt_bytes_free(fanout->payload);
}

struct rt_bytes sh_node_route(const struct sh_node *node, const struct ac_call *call)
{
	if (call->out.node != 0) {
		bool forwarded =
			call->out.node != node->self.node && call->shard < node->shard_count;
		return forwarded ? sh_routes_find(&node->routes, call->out.node)
				 : (struct rt_bytes){0};
	}
	/* A ping may ask for this node's address, but its id is certain only with a cluster
	 * table. */
	bool asks = call->in.kind == TROUPE__KIND__KIND_PING &&
		    call->out.code == TROUPE__CODE__CODE_OK &&
		    rt_bytes_is(call->in.name, PR_PING_ROUTE) &&
		    atomic_load(&node->routes.newest) != NULL;
	return asks ? sh_routes_find(&node->routes, node->self.node) : (struct rt_bytes){0};
}

/* Assigns a random command id to a command that has none. */
static void make_command_id(struct ac_call *call)
{
	static _Thread_local struct rt_random random;
	static _Thread_local bool seeded;
	if (!seeded) {
		rt_random_seed(&random, sh_node_random());
		seeded = true;
	}
	uint64_t words[2] = {rt_random_next(&random), rt_random_next(&random)};
	memcpy(call->made_id, words, sizeof(words));
	call->in.command_id = rt_bytes_of(call->made_id, sizeof(call->made_id));
	call->out.command_id = call->in.command_id;
	call->in.made = true;
}

/* Validates the call, and sets its shard. Returns false, with an error in call->out, if the call is
 * rejected. */
static bool check_entity_call(struct sh_node *node, struct ac_call *call)
{
	if (!sh_calls_check(node->registry, node->shard_count, call)) {
		return false;
	}
	if (call->in.kind != TROUPE__KIND__KIND_EVENTS && call->owner != &node->catalog &&
		rt_bytes_is(call->in.type, AC_CATALOG_TYPE)) {
		ac_call_no_type(call, true);
		return false;
	}
	if (call->in.kind == TROUPE__KIND__KIND_COMMAND && call->in.command_id.size == 0) {
		make_command_id(call);
	}
	if (call->operation >= AC_OP_PROCESS_SKIP && call->operation <= AC_OP_PROCESS_READ) {
		ac_consumers_redirect_progress(node->registry, &call->in);
		ac_call_look_up(call);
	}
	if (ac_call_server(call) == AC_BY_COORDINATOR) {
		call->in.type = call->in.id = rt_bytes_str("cluster");
	} else if (ac_call_server(call) == AC_BY_CONSUMERS) {
		ac_consumers_address(node->registry, node->shard_count, call);
	}
	sh_region_place(call, node->shard_count);
	/* Refuse a call that has crashed nodes here too, not only at the leader: after two leaders
	 * have crashed on it, the shard may be unable to elect a third. */
	return !ac_blame_refuses(call);
}

/* Handles a call that needs no shard thread, such as a ping, on the submitting thread. Returns
 * false for any other call. */
static bool answer_at_once(struct sh_node *node, struct ac_call *call)
{
	if (call->in.kind == TROUPE__KIND__KIND_TYPES &&
		ac_registry_find(node->registry, call->in.type) != NULL) {
		ac_registry_describe(node->registry, call);
		return true;
	}
	if (call->operation == AC_OP_CLUSTER_PRESENCE) {
		sh_node_presence(node, call);
		return true;
	}
	const struct sh_node_hooks *hooks = &node->options.hooks;
	if (call->in.kind == TROUPE__KIND__KIND_CLUSTER && hooks->answer != NULL) {
		return hooks->answer(hooks->arg, call);
	}
	return call->in.kind == TROUPE__KIND__KIND_PING;
}

static void take_chain(struct rt_thread *thread, struct rt_post *post)
{
	struct sh_region *region = rt_thread_data(thread);
	struct ac_call *call = RT_CONTAINER(post, struct ac_call, post);
	ac_host_prefetch(sh_region_host(region), call);
	while (call != NULL) {
		struct ac_call *next = call->next;
		call->next = NULL;
		sh_region_call(region, call);
		call = next;
	}
}

void sh_node_take_checked(void *node, struct ac_call *call)
{
	struct sh_node *self = node;
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		sh_node_answered(self, call);
		return;
	}
	call->post = (struct rt_post){.run = take_chain};
	rt_thread_post(
		rt_system_thread(self->system, call->shard % self->thread_count), &call->post);
}

static void take_feed(struct rt_thread *thread, struct rt_post *post)
{
	struct sh_node *node = sh_region_host(rt_thread_data(thread))->owner;
	sh_feed_call(node->feed, RT_CONTAINER(post, struct ac_call, post));
}

/* Counts the call as in flight. Fails the call and returns false if the node is stopping, or has
 * too many calls. */
static bool node_calls_admit(struct sh_node *node, struct ac_call *call)
{
	if (atomic_load_explicit(&node->closing, memory_order_acquire) ||
		atomic_load_explicit(&node->failed, memory_order_relaxed)) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "the node is %s",
			node->closing ? "shutting down" : "stopped after a failed write");
		return false;
	}
	if (atomic_fetch_add_explicit(&node->calls, 1, memory_order_relaxed) >= CALLS_MAX) {
		atomic_fetch_sub_explicit(&node->calls, 1, memory_order_relaxed);
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, 20,
			"the node is at its limit of %u calls in flight; retry later", CALLS_MAX);
		return false;
	}
	return true;
}

/* Passes a call that spans all shards (a search, or timers, sweeps or runs) to its service. */
static void node_calls_take_all(struct sh_node *node, struct ac_call *call)
{
	const enum ac_server server = ac_call_server(call);
	if (!sh_calls_check_feature(node->registry, call,
		    server == AC_BY_RUNS ? TROUPE__CODE__CODE_NOT_FOUND
					 : TROUPE__CODE__CODE_BAD_REQUEST)) {
		sh_node_answered(node, call);
	} else if (server == AC_BY_FIND) {
		sh_node_answer_find(node, call);
	} else if (server == AC_BY_TIMERS) {
		sh_node_answer_timers(node, call);
	} else if (server == AC_BY_SWEEPS) {
		sh_node_answer_sweeps(node, call);
	} else {
		sh_node_answer_runs(node, call);
	}
}

static void node_calls_scrub(struct sh_node *node, struct ac_call *call)
{
	sh_scrub_answer(node->scrub, call);
}

static void node_calls_tables(struct sh_node *node, struct ac_call *call)
{
	struct rt_errinfo info = {0};
	char *response = NULL;
	const rt_err err =
		ac_tables_respond(call->in.payload, node->self.cluster, &response, &info);
	if (err == RT_OK) {
		ac_call_payload_take(call, (uint8_t *)response, strlen(response));
	} else {
		ac_call_fail(call,
			err == RT_E_AGAIN      ? TROUPE__CODE__CODE_CONFLICT
			: err == RT_E_TOOLARGE ? TROUPE__CODE__CODE_TOO_LARGE
					       : TROUPE__CODE__CODE_BAD_REQUEST,
			"%s", info.text);
	}
	sh_node_answered(node, call);
}

/* The handlers of the operations that the node itself serves (AC_BY_NODE), except those that
 * answer_at_once completes on the submitting thread. */
static void (*const handlers[AC_OPERATIONS])(struct sh_node *node, struct ac_call *call) = {
	[AC_OP_STATUS] = sh_node_answer_status,
	[AC_OP_TYPES] = sh_node_answer_catalog,
	[AC_OP_CATALOG_RELEASES] = sh_node_answer_catalog,
	[AC_OP_CATALOG_DROP] = sh_node_answer_catalog,
	[AC_OP_ENTITIES] = sh_node_answer_entities,
	[AC_OP_CLUSTER_HASH] = sh_node_answer_hash,
	[AC_OP_CLUSTER_SCRUB] = node_calls_scrub,
	[AC_OP_CLUSTER_USAGE] = sh_node_answer_usage,
	[AC_OP_CLUSTER_SWEEPS] = sh_node_answer_swept,
	[AC_OP_CLUSTER_TABLES] = node_calls_tables,
	[AC_OP_CLUSTER_ENTER] = sh_node_answer_enter,
};

static uint32_t count_feeds(const struct ac_call *chain)
{
	uint32_t count = 0;
	for (; chain != NULL; chain = chain->next) {
		count += chain->in.kind == TROUPE__KIND__KIND_FEED;
	}
	return count;
}

void sh_node_submit(struct sh_node *node, struct ac_call *chain)
{
	/* Acquire order: a thread that finds admission open sees the fully started node. */
	if (atomic_load_explicit(&node->admission.state, memory_order_acquire) !=
		SH_ADMISSION_OPEN) {
		sh_admission_take(node, chain);
		return;
	}
	const struct sh_node_hooks *hooks = &node->options.hooks;
	uint32_t feeds = count_feeds(chain);
	struct ac_call *first[SH_THREADS_MAX] = {0}, *last[SH_THREADS_MAX];
	for (struct ac_call *call = chain, *next; call != NULL; call = next) {
		next = call->next;
		call->next = NULL;
		call->heap = NULL;
		call->out = (struct pr_answer){0};
		ac_call_look_up(call);
		if (hooks->follow != NULL) {
			hooks->follow(hooks->arg, call);
		}
		if (answer_at_once(node, call) || !node_calls_admit(node, call)) {
			sh_node_return(call);
			continue;
		}
		if (ac_call_server(call) == AC_BY_FEED) {
			call->feed_reads = feeds;
			call->post = (struct rt_post){.run = take_feed};
			rt_thread_post(rt_system_thread(node->system, 0), &call->post);
			continue;
		}
		if (ac_call_server(call) == AC_BY_NODE && handlers[call->operation] != NULL) {
			handlers[call->operation](node, call);
			continue;
		}
		if (ac_call_is_to_all(call)) {
			node_calls_take_all(node, call);
			continue;
		}
		if (!check_entity_call(node, call)) {
			sh_node_answered(node, call);
			continue;
		}
		if (call->in.settled && ac_positional_take(node->positional, call)) {
			continue;
		}
		uint32_t thread = call->shard % node->thread_count;
		if (first[thread] == NULL) {
			first[thread] = call;
		} else {
			last[thread]->next = call;
		}
		last[thread] = call;
	}
	for (uint32_t i = 0; i < node->thread_count; i++) {
		if (first[i] != NULL) {
			first[i]->post = (struct rt_post){.run = take_chain};
			rt_thread_post(rt_system_thread(node->system, i), &first[i]->post);
		}
	}
}
