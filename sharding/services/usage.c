/*
 * usage.c - serves the CLUSTER call "usage", which reports what uses this node's disk space.
 *
 * Each call counts one more slice of the records (persistence/index/usage.h), and returns the
 * counts so far. So a call is short however large the store is, and counting stops when nobody
 * asks. Calls that wait at the same time share a slice.
 *
 * Threads: shard thread 0. While a slice runs, only its reader thread uses `counts`, `begins`,
 *          `err`, `info`, `complete` and `text`.
 */
#include "persistence/index/usage.h"

#include <stdlib.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "sharding/node/node_core.h"

#define SLICE_BYTES  (16u << 20)
/* While the node serves commands, the pause after counting one slice of records is this many times
 * as long as the counting took. */
#define PAUSE_FACTOR 4u
#define PAUSE_MAX_MS 1000u
/* after this long without a call, the next call starts a new pass of counting the logs */
#define ABANDONED_MS 2000u

struct sh_usage {
	struct ps_job job; /* must be first: cast to the struct */
	struct rt_timer timer;
	struct sh_node *node;
	/* the waiting calls; nonempty exactly while `timer` or `job` runs */
	struct ac_calls calls;
	/* when the last call's slice of records began and finished being counted */
	uint64_t began_ms, ended_ms;
	bool reading, stopped;

	struct ps_usage *counts;
	bool begins, complete;
	rt_err err;
	struct rt_errinfo info;
	struct pr_buffer text;
};

/* ---- on a reader thread ---- */

static int usage_compare_bytes(const void *left, const void *right)
{
	const struct ps_type_usage *a = left, *b = right;
	return a->bytes == b->bytes  ? rt_bytes_compare(a->type, b->type)
	       : a->bytes > b->bytes ? -1
				     : 1;
}

static void usage_json_types(struct ps_type_usages *types, struct pr_buffer *text)
{
	if (types->count > 0) {
		qsort(types->at, types->count, sizeof(*types->at), usage_compare_bytes);
	}
	pr_json_raw(text, "types", "[");
	for (size_t i = 0; i < types->count; i++) {
		const struct ps_type_usage *type = &types->at[i];
		pr_buffer_str(text, i > 0 ? ",{" : "{");
		pr_json_bytes(text, "type", type->type);
		pr_json_uint(text, "entities", type->entities);
		pr_json_uint(text, "events", type->events);
		pr_json_uint(text, "records", type->records);
		pr_json_uint(text, "bytes", type->bytes);
		pr_buffer_str(text, "}");
	}
	pr_buffer_str(text, "]");
}

static void usage_json_store(struct ps_store *store, struct pr_buffer *text)
{
	struct ps_store_stats stats;
	ps_store_stats(store, &stats);
	pr_json_uint(text, "storeBytes", stats.disk_bytes);
	pr_json_uint(text, "freeBytes", stats.free_space_bytes);
	pr_json_uint(text, "reserveBytes", stats.reserve_bytes);
	pr_json_raw(text, "parts", "{");
	for (size_t i = 0; i < PS_STORE_PARTS; i++) {
		pr_json_uint(text, stats.parts[i].name, stats.parts[i].bytes);
	}
	pr_buffer_str(text, "}");
}

static void usage_work(struct ps_job *job, struct ps_store *store)
{
	struct sh_usage *usage = (struct sh_usage *)job;
	const struct sh_node_hooks *hooks = &usage->node->options.hooks;
	struct pr_buffer *text = &usage->text;
	struct ps_usage_sum sum;
	if (usage->begins) {
		ps_usage_begin(usage->counts);
	}
	usage->err = ps_usage_count(usage->counts, SLICE_BYTES, &usage->info);
	ps_usage_sum(usage->counts, &sum);
	usage->complete = sum.counted == sum.records;
	pr_buffer_str(text, "{");
	pr_json_bool(text, "complete", usage->complete);
	pr_json_uint(text, "counted", sum.counted);
	pr_json_uint(text, "records", sum.records);
	pr_json_uint(text, "node", usage->node->self.node);
	pr_json_uint(text, "shards", sum.shards);
	pr_json_uint(text, "shardCount", ps_store_shard_count(store));
	usage_json_store(store, text);
	usage_json_types(&sum.types, text);
	if (hooks->usage != NULL) {
		hooks->usage(hooks->arg, text);
	}
	pr_buffer_str(text, "}");
	ps_type_usages_done(&sum.types);
}

/* ---- on shard thread 0 ---- */

static void usage_respond(struct sh_usage *usage, struct ac_call *call)
{
	if (usage->err != RT_OK) {
		call->out.lasting = usage->err == RT_E_CORRUPT;
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "cannot count the records: %s",
			rt_errinfo_text(&usage->info, usage->err));
	} else {
		call->out.code = TROUPE__CODE__CODE_OK;
		ac_call_payload(call, rt_bytes_of(usage->text.data, usage->text.size));
	}
	sh_node_answered(usage->node, call);
}

static void usage_done(struct ps_job *job)
{
	struct sh_usage *usage = (struct sh_usage *)job;
	usage->reading = false;
	usage->ended_ms = rt_thread_now_ms(rt_system_thread(usage->node->system, 0));
	for (struct ac_call *call; (call = ac_calls_take(&usage->calls)) != NULL;) {
		usage_respond(usage, call);
	}
	pr_buffer_clear(&usage->text);
	usage->info = (struct rt_errinfo){0};
}

static void usage_read(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_usage *usage = RT_CONTAINER(timer, struct sh_usage, timer);
	usage->began_ms = rt_thread_now_ms(thread);
	usage->reading = true;
	ac_host_read_or_fail(sh_region_host(usage->node->regions[0]), &usage->job, &usage->err);
}

static uint64_t usage_pause_ms(struct sh_usage *usage, uint64_t now_ms)
{
	if (usage->stopped || sh_pace_is_idle(&usage->node->pace, now_ms * RT_NS_PER_MS)) {
		return 0;
	}
	const uint64_t pause_ms = (usage->ended_ms - usage->began_ms) * PAUSE_FACTOR;
	const uint64_t until_ms =
		usage->ended_ms + (pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS);
	return until_ms > now_ms ? until_ms - now_ms : 0;
}

static void usage_take(struct rt_thread *thread, struct rt_post *post)
{
	struct sh_node *node = sh_region_host(rt_thread_data(thread))->owner;
	struct sh_usage *usage = node->usage;
	const uint64_t now_ms = rt_thread_now_ms(thread);
	ac_calls_add(&usage->calls, RT_CONTAINER(post, struct ac_call, post));
	if (usage->calls.count == 1) {
		usage->begins = usage->complete || now_ms - usage->ended_ms > ABANDONED_MS;
		rt_timer_start(thread, &usage->timer, usage_pause_ms(usage, now_ms));
	}
}

void sh_node_answer_usage(struct sh_node *node, struct ac_call *call)
{
	call->post = (struct rt_post){.run = usage_take};
	rt_thread_post(rt_system_thread(node->system, 0), &call->post);
}

void sh_usage_stop(struct sh_usage *usage)
{
	usage->stopped = true;
	if (usage->calls.count > 0 && !usage->reading) {
		rt_timer_start(rt_system_thread(usage->node->system, 0), &usage->timer, 0);
	}
}

struct sh_usage *sh_usage_new(struct sh_node *node)
{
	struct sh_usage *usage = RT_MUST(calloc(1, sizeof(*usage)));
	usage->job = (struct ps_job){.work = usage_work, .done = usage_done, .low_priority = true};
	rt_timer_init(&usage->timer, usage_read);
	usage->node = node;
	usage->counts = ps_usage_new(node->store);
	/* so that the first call starts a new pass that counts the logs' records */
	usage->complete = true;
	return usage;
}

void sh_usage_free(struct sh_usage *usage)
{
	if (usage != NULL) {
		ps_usage_free(usage->counts);
		free(usage);
	}
}
