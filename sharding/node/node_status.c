/* node_status.c - builds the node's status. One JSON object is passed from shard thread to shard
 * thread, so that each adds the data that only it may read. */
#include <inttypes.h>
#include <stdlib.h>

#include "actors/catalog/features.h"
#include "actors/module/crashes.h"
#include "persistence/repair/health.h"
#include "persistence/sweep/sweep.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "sharding/cluster/version.h"
#include "sharding/node/node_core.h"
#include "sharding/repair/repair.h"
#include "sharding/repair/scrub.h"

/* If a shard thread is stalled for this long, the status omits the threads instead of waiting. */
#define STUCK_MS 4000u

struct status_walk {
	struct rt_post post; /* must be the first member */
	struct sh_node *node;
	struct ac_call *call; /* the call to respond to; NULL if sh_node_status is waiting */
	uv_sem_t made;
	struct pr_buffer text;
	struct pr_buffer attention; /* alerts for the operator; they come first in the JSON */
	size_t threads_at;          /* where the list of threads begins in `text` */
	uint32_t next;              /* index of the next shard thread to visit */
};

/* Returns the number of this node's replicas that have not applied their newest sweep, or whose
 * files still hold data that a sweep has removed. */
static uint32_t status_count_sweeping(const struct sh_node *node)
{
	uint32_t count = 0;
	for (uint32_t shard = 0; shard < node->shard_count; shard++) {
		const struct ps_sweep_status sweeps = ps_sweep_status_of(node->store, shard);
		count += sweeps.applied < sweeps.newest || sweeps.has_residue;
	}
	return count;
}

static void add_store(struct pr_buffer *text, const struct sh_node *node)
{
	struct ps_store_stats stats;
	ps_store_stats(node->store, &stats);
	pr_json_raw(text, PR_FIELD(store), "{");
	pr_json_text(text, PR_FIELD(id), ps_store_id(node->store));
	pr_json_uint(text, PR_FIELD(diskBytes), stats.disk_bytes);
	pr_json_uint(text, PR_FIELD(freeBytes), stats.free_space_bytes);
	pr_json_uint(text, PR_FIELD(lowBytes), stats.reserve_bytes);
	pr_json_uint(text, PR_FIELD(memtableBytes), stats.memtable_bytes);
	pr_json_uint(text, PR_FIELD(blockCacheBytes), stats.block_cache_bytes);
	pr_json_uint(text, PR_FIELD(syncs), stats.syncs);
	pr_json_uint(text, PR_FIELD(syncNs), stats.sync_times.sum_ns);
	pr_json_raw(text, PR_FIELD(syncSteps), "[");
	for (uint32_t i = 0; i < RT_LATENCY_BUCKETS; i++) {
		pr_buffer_str(text, i == 0 ? "" : ",");
		pr_buffer_number(text, stats.sync_times.steps[i]);
	}
	pr_buffer_str(text, "]");
	pr_json_uint(text, PR_FIELD(syncingMs), stats.syncing_ms);
	pr_json_uint(text, PR_FIELD(stalledMs), stats.stall_ns / RT_NS_PER_MS);
	pr_json_uint(text, PR_FIELD(records), stats.appended_records);
	pr_json_uint(text, PR_FIELD(recordBytes), stats.appended_bytes);
	pr_json_uint(text, PR_FIELD(indexBacklog), ps_indexer_backlog(node->indexer));
	pr_json_uint(text, PR_FIELD(sweeping), status_count_sweeping(node));
	pr_json_text(text, PR_FIELD(sweepStall), stats.sweep_stall);
	pr_json_bool(text, PR_FIELD(spaceLow), stats.space_low);
	const enum ps_ailment ailment = ps_health_ailment(node->store, rt_clock_now_ms());
	pr_json_bool(text, PR_FIELD(sick), ailment != PS_WELL);
	pr_json_text(text, PR_FIELD(ailment), ps_ailment_text(ailment));
	pr_json_text(text, PR_FIELD(damage), ps_health_damage(node->store));
	pr_json_uint(text, PR_FIELD(failedReads), ps_health_failed_reads(node->store));
	sh_repair_add_status(node, text);
	sh_refill_add_status(node, text);
	sh_copies_add_status(node->copies, text);
	pr_json_bool(text, PR_FIELD(failed), stats.failed);
	pr_json_text(text, PR_FIELD(failure), stats.failure);
	pr_buffer_str(text, "}");
}

static void add_shards(struct pr_buffer *text, const struct sh_node *node)
{
	uint64_t sum = 0;
	pr_json_raw(text, PR_FIELD(shards), "[");
	for (uint32_t i = 0; i < node->shard_count; i++) {
		uint64_t offset = atomic_load_explicit(&node->committed[i], memory_order_relaxed);
		sum += offset;
		pr_buffer_printf(text, "%s%" PRIu64, i == 0 ? "" : ",", offset);
	}
	pr_buffer_str(text, "]");
	pr_json_uint(text, PR_FIELD(offsets), sum);
	pr_json_uint(text, PR_FIELD(metaOffset), atomic_load(&node->committed[node->shard_count]));
}

static void add_feeds(struct pr_buffer *text, const struct sh_feed *feed)
{
	struct sh_feed_stats stats;
	sh_feed_stats(feed, &stats);
	pr_json_raw(text, PR_FIELD(feeds), "{");
	pr_json_uint(text, PR_FIELD(waiting), stats.waiting);
	pr_json_uint(text, PR_FIELD(reads), stats.reads);
	pr_json_uint(text, PR_FIELD(spotPages), stats.spot);
	pr_json_uint(text, PR_FIELD(threadPages), stats.threads);
	pr_json_uint(text, PR_FIELD(woken), stats.woken);
	pr_buffer_str(text, "}");
}

static void add_thread(struct pr_buffer *text, struct sh_region *region,
	struct ac_processes *processes, const struct ac_runs *runs)
{
	struct ac_counters *c = &sh_region_host(region)->count;
	pr_buffer_str(text, "{");
	pr_json_uint(text, PR_FIELD(entities), c->entities);
	pr_json_uint(text, PR_FIELD(entityBytes), c->memory);
	pr_json_uint(text, PR_FIELD(commands), c->commands);
	pr_json_uint(text, PR_FIELD(queries), c->queries);
	pr_json_uint(text, PR_FIELD(refused), c->refused);
	pr_json_uint(text, PR_FIELD(repeated), c->repeated);
	pr_json_uint(text, PR_FIELD(events), c->events);
	pr_json_uint(text, PR_FIELD(recoveries), c->recoveries);
	pr_json_uint(text, PR_FIELD(takenOver), c->taken_over);
	pr_json_uint(text, PR_FIELD(cachedLoads), c->cached_loads);
	pr_json_uint(text, PR_FIELD(cachedStates), c->cached_states);
	pr_json_uint(text, PR_FIELD(stateCacheBytes), c->cache_bytes);
	pr_json_uint(text, PR_FIELD(passivated), c->passivated);
	pr_json_uint(text, PR_FIELD(snapshots), c->snapshots);
	pr_json_uint(text, PR_FIELD(idLookups), c->id_lookups);
	pr_json_uint(text, PR_FIELD(leaderless), sh_region_leaderless(region));
	pr_json_uint(text, PR_FIELD(sweepsMissed), sh_region_sweeps_missed(region));
	sh_region_status(region, text);
	pr_json_key(text, PR_FIELD(quarantined));
	sh_region_quarantined(region, text);
	pr_json_key(text, PR_FIELD(timers));
	sh_region_timers(region, text);
	pr_json_key(text, PR_FIELD(together));
	sh_region_together(region, text);
	pr_json_key(text, PR_FIELD(processes));
	pr_buffer_str(text, "[");
	ac_runs_add_modules(runs, ac_processes_status(processes, text), text);
	pr_buffer_str(text, "]}");
}

static void put_attention(struct status_walk *walk)
{
	if (walk->attention.size > 0) {
		struct pr_buffer all = {0};
		pr_buffer_str(&all, "{");
		pr_json_raw(&all, PR_FIELD(attention), "[");
		pr_buffer_add(&all, walk->attention.data, walk->attention.size);
		pr_buffer_str(&all, "],");
		pr_buffer_add(&all, walk->text.data + 1, walk->text.size - 1);
		pr_buffer_clear(&walk->text);
		walk->text = all;
	}
	pr_buffer_clear(&walk->attention);
}

/* Repeats the list of threads under its old name "workers". A STATUS call with the name "threads"
 * declares that its caller knows the new name, and gets the list only once, as does the caller of
 * sh_node_status. */
static void status_add_old_name(struct status_walk *walk)
{
	if (walk->call == NULL || rt_bytes_is(walk->call->in.name, PR_FIELD(threads))) {
		return;
	}
	/* Copy the list first, because appending to walk->text may reallocate that buffer. */
	struct pr_buffer list = {0};
	pr_buffer_add(
		&list, walk->text.data + walk->threads_at, walk->text.size - walk->threads_at);
	pr_json_key(&walk->text, PR_FIELD(workers));
	pr_buffer_add(&walk->text, list.data, list.size);
	pr_buffer_clear(&list);
}

static void status_end(struct status_walk *walk)
{
	if (walk->call == NULL) {
		uv_sem_post(&walk->made);
		return;
	}
	sh_node_answer_json(walk->node, walk->call, &walk->text);
	free(walk);
}

static void status_visit(struct rt_thread *thread, struct rt_post *post)
{
	struct status_walk *walk = (struct status_walk *)post;
	struct sh_node *node = walk->node;
	struct sh_region *region = node->regions[rt_thread_index(thread)];
	if (walk->next == 0) {
		sh_region_nodes(region, &walk->text);
		pr_json_key(&walk->text, PR_FIELD(threads));
		walk->threads_at = walk->text.size;
	}
	pr_buffer_str(&walk->text, walk->next == 0 ? "[" : ",");
	add_thread(&walk->text, region, node->processes[rt_thread_index(thread)],
		node->runs[rt_thread_index(thread)]);
	(void)ac_runs_add_alerts(
		node->runs[rt_thread_index(thread)], walk->attention.size == 0, &walk->attention);
	(void)ac_processes_add_alerts(node->processes[rt_thread_index(thread)],
		walk->attention.size == 0, &walk->attention);
	if (++walk->next < node->thread_count) {
		post->next = NULL;
		rt_thread_post(rt_system_thread(node->system, walk->next), post);
		return;
	}
	pr_buffer_str(&walk->text, "]");
	status_add_old_name(walk);
	pr_buffer_str(&walk->text, "}");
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

/* Adds the status fields that any thread may read. Leaves the JSON object unclosed. */
static void status_add_brief(struct status_walk *walk)
{
	struct sh_node *node = walk->node;
	struct pr_buffer *text = &walk->text;
	ac_crashes_add_alerts(&walk->attention);
	pr_buffer_str(text, "{");
	sh_version_add_json(text);
	pr_json_text(text, PR_FIELD(cluster), node->self.cluster);
	pr_json_uint(text, PR_FIELD(node), node->self.node);
	pr_json_raw(text, PR_FIELD(features), "{");
	ac_features_add_json(ac_features_level(node->registry), text);
	pr_buffer_str(text, "}");
	pr_json_key(text, PR_FIELD(otherVersions));
	sh_peers_add_versions(node->membership.peers, text);
	sh_peers_add_damaged_frames(node->membership.peers, text);
	pr_json_uint(text, PR_FIELD(uptimeMs), (rt_clock_now_ns() - node->opened_ns) / 1000000);
	pr_json_uint(text, PR_FIELD(callsUnderWay), atomic_load(&node->calls));
	pr_json_uint(text, PR_FIELD(silentMs), status_silent_ms(node));
	pr_json_bool(text, PR_FIELD(serving), !atomic_load(&node->failed));
	pr_buffer_str(text, ",");
	if (node->options.hooks.status != NULL) {
		node->options.hooks.status(node->options.hooks.arg, text, &walk->attention);
	}
	add_store(text, node);
	sh_scrub_add_status(node->scrub, text);
	add_shards(text, node);
	add_feeds(text, node->feed);
	pr_json_key(text, PR_FIELD(sessions));
	ac_sessions_status(node->sessions, text);
	pr_json_key(text, PR_FIELD(catalog));
	ac_catalog_status(node->registry, text);
	pr_json_key(text, PR_FIELD(workerTypes));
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

void sh_node_answer_swept(struct sh_node *node, struct ac_call *call)
{
	struct pr_buffer text = {0};
	struct ps_store_stats stats;
	ps_store_stats(node->store, &stats);
	pr_buffer_str(&text, "{");
	pr_json_uint(&text, "node", node->self.node);
	const bool has_old_files = sh_refill_has_set_aside(node);
	pr_json_text(&text, "stall",
		has_old_files ? "the directory " SH_SET_ASIDE " has not been deleted yet"
			      : stats.sweep_stall);
	pr_json_raw(&text, "shards", "[");
	for (uint32_t shard = 0; shard < node->shard_count; shard++) {
		const struct ps_sweep_status sweeps = ps_sweep_status_of(node->store, shard);
		pr_buffer_str(&text, shard > 0 ? ",{" : "{");
		pr_json_bool(&text, "stored",
			has_old_files || ps_store_last_offset(node->store, shard) > 0);
		pr_json_uint(&text, "newest", sweeps.newest);
		pr_json_uint(&text, "applied", sweeps.applied);
		pr_json_bool(&text, "purged", !sweeps.has_residue && !has_old_files);
		pr_buffer_str(&text, "}");
	}
	pr_buffer_str(&text, "]}");
	sh_node_answer_json(node, call, &text);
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
