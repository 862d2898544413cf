/* node_status.c - builds the node's status. One JSON object is passed from shard thread to shard
 * thread, so that each adds the data that only it may read. */
#include <inttypes.h>
#include <stdlib.h>

#include "actors/contract/crashes.h"
#include "actors/contract/features.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "sharding/cluster/version.h"
#include "sharding/node/node_core.h"

/* If a shard thread is stalled for this long, the status omits the threads instead of waiting. */
#define STUCK_MS 4000u

struct status_walk {
	struct rt_post post; /* first */
	struct sh_node *node;
	struct ac_call *call; /* to be answered; NULL: sh_node_status waits */
	uv_sem_t made;
	struct pr_buffer text;
	struct pr_buffer attention; /* what an operator has to see to; comes first in the text */
	uint32_t next;              /* index of the next shard thread to visit */
};

#define NUMBER(text, name, value) \
	pr_buffer_printf((text), "\"" name "\":%" PRIu64 ",", (uint64_t)(value))

static void add_store(struct pr_buffer *text, const struct sh_node *node)
{
	struct ps_store_stats stats;
	ps_store_stats(node->store, &stats);
	pr_buffer_str(text, "\"store\":{\"id\":");
	pr_buffer_json_string(text, rt_bytes_str(ps_store_id(node->store)));
	pr_buffer_str(text, ",");
	NUMBER(text, "diskBytes", stats.disk_bytes);
	NUMBER(text, "freeBytes", stats.free_space_bytes);
	NUMBER(text, "lowBytes", stats.reserve_bytes);
	NUMBER(text, "memtableBytes", stats.memtable_bytes);
	NUMBER(text, "blockCacheBytes", stats.block_cache_bytes);
	NUMBER(text, "syncs", stats.syncs);
	NUMBER(text, "syncNs", stats.sync_times.sum_ns);
	pr_buffer_str(text, "\"syncSteps\":[");
	for (uint32_t i = 0; i < RT_LATENCY_BUCKETS; i++) {
		pr_buffer_str(text, i == 0 ? "" : ",");
		pr_buffer_number(text, stats.sync_times.steps[i]);
	}
	pr_buffer_str(text, "],");
	NUMBER(text, "syncingMs", stats.syncing_ms);
	NUMBER(text, "records", stats.appended_records);
	NUMBER(text, "recordBytes", stats.appended_bytes);
	NUMBER(text, "indexBacklog", ps_indexer_backlog(node->indexer));
	pr_buffer_printf(text,
		"\"spaceLow\":%s,\"failed\":%s,\"failure\":", stats.space_low ? "true" : "false",
		stats.failed ? "true" : "false");
	pr_buffer_json_string(text, rt_bytes_str(stats.failure));
	pr_buffer_str(text, "}");
}

static void add_shards(struct pr_buffer *text, const struct sh_node *node)
{
	uint64_t sum = 0;
	pr_buffer_str(text, ",\"shards\":[");
	for (uint32_t i = 0; i < node->shard_count; i++) {
		uint64_t offset = atomic_load_explicit(&node->committed[i], memory_order_relaxed);
		sum += offset;
		pr_buffer_printf(text, "%s%" PRIu64, i == 0 ? "" : ",", offset);
	}
	pr_buffer_str(text, "],");
	NUMBER(text, "offsets", sum);
	NUMBER(text, "metaOffset", atomic_load(&node->committed[node->shard_count]));
}

static void add_feeds(struct pr_buffer *text, const struct sh_feed *feed)
{
	struct sh_feed_stats stats;
	sh_feed_stats(feed, &stats);
	pr_buffer_printf(text,
		"\"feeds\":{\"waiting\":%" PRIu64 ",\"reads\":%" PRIu64 ",\"spotPages\":%" PRIu64
		",\"threadPages\":%" PRIu64 ",\"woken\":%" PRIu64 "}",
		stats.waiting, stats.reads, stats.spot, stats.threads, stats.woken);
}

static void add_thread(
	struct pr_buffer *text, struct sh_region *region, struct ac_processes *processes)
{
	struct ac_counters *c = &sh_region_host(region)->count;
	const struct {
		const char *name;
		_Atomic uint64_t *value;
	} counters[] = {{"entities", &c->entities}, {"entityBytes", &c->memory},
		{"commands", &c->commands}, {"queries", &c->queries}, {"refused", &c->refused},
		{"repeated", &c->repeated}, {"events", &c->events}, {"recoveries", &c->recoveries},
		{"takenOver", &c->taken_over}, {"passivated", &c->passivated},
		{"snapshots", &c->snapshots}, {"idLookups", &c->id_lookups}};
	pr_buffer_str(text, "{");
	for (size_t i = 0; i < sizeof(counters) / sizeof(counters[0]); i++) {
		pr_buffer_printf(text, "\"%s\":%" PRIu64 ",", counters[i].name,
			atomic_load_explicit(counters[i].value, memory_order_relaxed));
	}
	NUMBER(text, "leaderless", sh_region_leaderless(region));
	sh_region_status(region, text);
	pr_buffer_str(text, ",\"quarantined\":");
	sh_region_quarantined(region, text);
	pr_buffer_str(text, ",\"timers\":");
	sh_region_timers(region, text);
	pr_buffer_str(text, ",\"processes\":");
	ac_processes_status(processes, text);
	pr_buffer_str(text, "}");
}

static void put_attention(struct status_walk *walk)
{
	if (walk->attention.size > 0) {
		struct pr_buffer all = {0};
		pr_buffer_str(&all, "{\"attention\":[");
		pr_buffer_add(&all, walk->attention.data, walk->attention.size);
		pr_buffer_str(&all, "],");
		pr_buffer_add(&all, walk->text.data + 1, walk->text.size - 1);
		pr_buffer_clear(&walk->text);
		walk->text = all;
	}
	pr_buffer_clear(&walk->attention);
}

static void status_end(struct status_walk *walk)
{
	struct ac_call *call = walk->call;
	if (call == NULL) {
		uv_sem_post(&walk->made);
		return;
	}
	call->out.code = TROUPE__CODE__CODE_OK;
	ac_call_payload_take(call, (uint8_t *)walk->text.data, walk->text.size);
	sh_node_answered(walk->node, call);
	free(walk);
}

static void status_visit(struct rt_thread *thread, struct rt_post *post)
{
	struct status_walk *walk = (struct status_walk *)post;
	struct sh_node *node = walk->node;
	struct sh_region *region = node->regions[rt_thread_index(thread)];
	if (walk->next == 0) {
		pr_buffer_str(&walk->text, ",");
		sh_region_nodes(region, &walk->text);
	}
	pr_buffer_str(&walk->text, walk->next == 0 ? "\"workers\":[" : ",");
	add_thread(&walk->text, region, node->processes[rt_thread_index(thread)]);
	(void)ac_processes_add_alerts(node->processes[rt_thread_index(thread)],
		walk->attention.size == 0, &walk->attention);
	if (++walk->next < node->thread_count) {
		post->next = NULL;
		rt_thread_post(rt_system_thread(node->system, walk->next), post);
		return;
	}
	pr_buffer_str(&walk->text, "]}");
	(void)ac_positional_add_alerts(
		node->positional, walk->attention.size == 0, &walk->attention);
	put_attention(walk);
	status_end(walk);
}

static uint64_t status_silent_ms(const struct sh_node *node)
{
	uint64_t most = 0, now_ms = rt_clock_now_ms();
	for (uint32_t i = 0; i < node->thread_count; i++) {
		uint64_t ms = sh_region_stall_ms(node->regions[i], now_ms);
		most = ms > most ? ms : most;
	}
	return most;
}

/* All that any thread may look at. The object stays open. */
static void status_add_brief(struct status_walk *walk)
{
	struct sh_node *node = walk->node;
	struct pr_buffer *text = &walk->text;
	ac_crashes_add_alerts(&walk->attention);
	pr_buffer_str(text, "{");
	sh_version_add_json(text);
	pr_buffer_printf(text, "\"cluster\":\"%s\",", node->self.cluster);
	NUMBER(text, "node", node->self.node);
	pr_buffer_str(text, "\"features\":{");
	ac_features_add_json(ac_features_level(node->registry), text);
	pr_buffer_str(text, "},\"otherVersions\":");
	sh_peers_add_versions(node->membership.peers, text);
	pr_buffer_str(text, ",");
	NUMBER(text, "uptimeMs", (rt_clock_now_ns() - node->opened_ns) / 1000000);
	NUMBER(text, "callsUnderWay", atomic_load(&node->calls));
	NUMBER(text, "silentMs", status_silent_ms(node));
	pr_buffer_printf(text, "\"serving\":%s,", atomic_load(&node->failed) ? "false" : "true");
	if (node->options.hooks.status != NULL) {
		node->options.hooks.status(node->options.hooks.arg, text, &walk->attention);
	}
	add_store(text, node);
	add_shards(text, node);
	add_feeds(text, node->feed);
	pr_buffer_str(text, ",\"sessions\":");
	ac_sessions_status(node->sessions, text);
	pr_buffer_str(text, ",\"catalog\":");
	ac_catalog_status(node->registry, text);
	pr_buffer_str(text, ",\"workerTypes\":");
	ac_sessions_types(node->sessions, node->registry, false, text);
}

static void status_begin(struct status_walk *walk)
{
	status_add_brief(walk);
	walk->post.run = status_visit;
	rt_thread_post(rt_system_thread(walk->node->system, 0), &walk->post);
}

void sh_node_status_brief(struct sh_node *node, struct pr_buffer *out)
{
	struct status_walk walk = {.node = node};
	status_add_brief(&walk);
	pr_buffer_str(&walk.text, "}");
	put_attention(&walk);
	*out = walk.text;
}

void sh_node_answer_status(struct sh_node *node, struct ac_call *call)
{
	struct status_walk *walk = RT_MUST(calloc(1, sizeof(*walk)));
	walk->node = node;
	walk->call = call;
	if (status_silent_ms(node) < STUCK_MS) {
		status_begin(walk);
		return;
	}
	sh_node_status_brief(node, &walk->text);
	status_end(walk);
}

void sh_node_status(struct sh_node *node, struct pr_buffer *out)
{
	struct status_walk walk = {.node = node};
	uv_sem_init(&walk.made, 0);
	status_begin(&walk);
	uv_sem_wait(&walk.made);
	uv_sem_destroy(&walk.made);
	*out = walk.text;
}
