/* node.c - creates, starts, drains and closes a node, and wires its regions to the store, feed and
 * peers. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "runtime/base/budget.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "sharding/node/crash_log.h"
#include "sharding/node/node_core.h"
#include "sharding/repair/repair.h"
#include "sharding/repair/scrub.h"
#include "sharding/shard.h"

#define MIB              (1024u * 1024u)
#define CLOSE_WAIT_NS    (2000u * RT_NS_PER_MS)
#define TRANSFER_MS      1000u
#define READERS_MIN      2u
#define MEMORY_DEFAULT   (256u * MIB)
#define IDLE_DEFAULT     120000u
#define SNAPSHOT_DEFAULT 50u

/* ---- steps that run on every shard thread ---- */

struct step {
	struct rt_post post; /* must be the first member */
	struct sh_node *node;
	void (*run)(struct sh_node *node, struct sh_region *region);
};

void sh_node_step_done(void *arg)
{
	struct sh_node *node = arg;
	uv_mutex_lock(&node->mutex);
	node->regions_busy--;
	uv_cond_broadcast(&node->changed);
	uv_mutex_unlock(&node->mutex);
}

static void run_step(struct rt_thread *thread, struct rt_post *post)
{
	struct step *step = (struct step *)post;
	step->run(step->node, rt_thread_data(thread));
}

void sh_node_on_threads(
	struct sh_node *node, void (*run)(struct sh_node *node, struct sh_region *region))
{
	struct step steps[SH_THREADS_MAX];
	node->regions_busy = node->thread_count;
	for (uint32_t i = 0; i < node->thread_count; i++) {
		steps[i] = (struct step){.post = {.run = run_step}, .node = node, .run = run};
		rt_thread_post(rt_system_thread(node->system, i), &steps[i].post);
	}
	uv_mutex_lock(&node->mutex);
	while (node->regions_busy > 0) {
		uv_cond_wait(&node->changed, &node->mutex);
	}
	uv_mutex_unlock(&node->mutex);
}

/* ---- callbacks from the regions ---- */

void sh_node_answered(struct sh_node *node, struct ac_call *call)
{
	if (call->in.settled) {
		ac_positional_review(node->positional, call);
	}
	call->out.call_id = call->in.call_id;
	call->done(call);
	/* The call belongs to its submitter again. The last call wakes the thread that closes the
	 * node. */
	if (atomic_fetch_sub_explicit(&node->calls, 1, memory_order_acq_rel) == 1 &&
		atomic_load_explicit(&node->closing, memory_order_acquire)) {
		uv_mutex_lock(&node->mutex);
		uv_cond_broadcast(&node->changed);
		uv_mutex_unlock(&node->mutex);
	}
}

static void node_answered(struct ac_host *host, struct ac_call *call)
{
	sh_node_answered(host->owner, call);
}

static void drop_region(struct rt_thread *thread, struct rt_post *post)
{
	sh_region_drop(rt_thread_data(thread),
		"a write to the store failed; its outcome is unknown until restart");
	free(post);
}

bool sh_node_restart(struct sh_node *node, const char *why)
{
	if (node->options.restart != NULL) {
		node->options.restart(node->options.arg, why);
	}
	return node->options.restart != NULL;
}

static void store_failed(void *arg, rt_err err)
{
	struct sh_node *node = arg;
	if (atomic_exchange(&node->failed, true)) {
		return;
	}
	struct ps_store_stats stats;
	ps_store_stats(node->store, &stats);
	if (stats.failure[0] == '\0') {
		snprintf(stats.failure, sizeof(stats.failure), "a replica cannot go on: %s",
			rt_err_text(err));
	}
	rt_log(RT_LOG_ERROR, "node", "the store failed (%s): %s", rt_err_text(err), stats.failure);
	sh_repair_on_failure(node, &stats);
	for (uint32_t i = 0; i < node->thread_count; i++) {
		struct rt_post *post = RT_MUST(calloc(1, sizeof(*post)));
		*post = (struct rt_post){.run = drop_region};
		rt_thread_post(rt_system_thread(node->system, i), post);
	}
	if (node->options.failed != NULL) {
		node->options.failed(node->options.arg, stats.failure);
	}
}

void sh_node_submit_for(void *node, struct ac_call *chain)
{
	sh_node_submit(node, chain);
}

static void node_progressed(void *arg)
{
	sh_feed_progressed(((struct sh_node *)arg)->feed);
}

static void feed_frame(void *arg, uint64_t node, struct rt_bytes frame)
{
	struct sh_feed *feed = ((struct sh_node *)arg)->feed;
	if (frame.size > 0) {
		sh_feed_frame(feed, node, frame);
	} else {
		sh_feed_lost(feed, node);
	}
}

static void node_locate(struct rt_thread *thread, struct sh_location *asked)
{
	sh_region_locate(rt_thread_data(thread), asked);
}

/* ---- the cluster ---- */

static void node_addresses(void *arg, const char **rpc, const char **peer)
{
	struct sh_node *node = arg;
	const char *url = atomic_load_explicit(&node->rpc, memory_order_acquire);
	*rpc = url == NULL ? "" : url;
	*peer = sh_peers_url(node->membership.peers);
}

void sh_node_identity(
	const struct sh_node *node, const char **cluster, uint64_t *number, const char **peer)
{
	*cluster = node->self.cluster;
	*number = node->self.node;
	*peer = sh_peers_url(node->membership.peers);
}

void sh_node_advertise(struct sh_node *node, const char *rpc)
{
	RT_ASSERT(atomic_load(&node->rpc) == NULL);
	char *copy = RT_MUST(strdup(rpc));
	atomic_store_explicit(&node->rpc, copy, memory_order_release);
}

/* A frame for another shard thread of this node. */
struct inner {
	struct rt_post post; /* must be the first member */
	uint64_t node;
	size_t size;
	uint8_t bytes[];
};

static void run_inner(struct rt_thread *thread, struct rt_post *post)
{
	struct inner *inner = (struct inner *)post;
	sh_region_frame(rt_thread_data(thread), inner->node, SH_LANE_CALL,
		rt_bytes_of(inner->bytes, inner->size));
	free(inner);
}

static void to_thread(void *arg, uint32_t thread, struct rt_bytes frame)
{
	struct sh_node *node = arg;
	struct inner *inner = malloc(sizeof(*inner) + frame.size);
	if (inner == NULL) {
		/* Dropping the frame is safe: cluster tables and node reports are sent again. */
		return;
	}
	*inner = (struct inner){.post.run = run_inner, .node = node->self.node, .size = frame.size};
	memcpy(inner->bytes, frame.data, frame.size);
	rt_thread_post(rt_system_thread(node->system, thread), &inner->post);
}

static void drain_peers(void *arg, struct rt_thread *thread)
{
	struct sh_node *node = arg;
	sh_peers_drain(node->membership.peers, thread);
}

static void note_neighbours(void *arg, const uint64_t *nodes, size_t count)
{
	sh_peers_note_neighbours(((struct sh_node *)arg)->membership.peers, nodes, count);
}

/* ---- open and close ---- */

static void open_feed(struct sh_node *node)
{
	const struct sh_feed_options options = {.host = sh_region_host(node->regions[0]),
		.shard_count = node->shard_count,
		.readers = ps_reader_threads(node->reader),
		.committed = node->committed,
		.since = node->since,
		.freshness = node->freshness,
		.tails = node->tails,
		.wire = sh_peers_wire(node->membership.peers),
		.instance = sh_peers_instance(node->membership.peers),
		.place = node_locate,
		.calls = &node->calls};
	node->feed = sh_feed_open(&options);
}

uint64_t sh_node_random(void)
{
	uint64_t seed = rt_clock_now_ns();
	(void)uv_random(NULL, NULL, &seed, sizeof(seed), 0, NULL);
	return seed;
}

const struct ac_registry *sh_node_registry(const struct sh_node *node)
{
	return node->registry;
}

uint32_t sh_node_shard_count(const struct sh_node *node)
{
	return node->shard_count;
}

uint64_t sh_node_id_bytes(uint32_t shard_count)
{
	return (uint64_t)ac_filter_bytes(shard_count) * 2 * shard_count;
}

uint64_t sh_node_replica_bytes(uint32_t shard_count)
{
	uint64_t usual = (uint64_t)shard_count * MIB;
	return usual < rt_budget(RT_BUDGET_REPLICAS) ? usual : rt_budget(RT_BUDGET_REPLICAS);
}

static struct ac_consumers_options node_consumers_options(struct sh_node *node)
{
	return (struct ac_consumers_options){.registry = node->registry,
		.shard_count = node->shard_count,
		.cluster = node->self.cluster,
		.copied_ms = node->copied_ms,
		.seed = sh_node_random(),
		.load = &node->consumers_load,
		.submit = sh_node_submit_for,
		.arg = node};
}

static rt_err open_regions(struct sh_node *node, struct rt_errinfo *info)
{
	const struct sh_node_options *o = &node->options;
	node->regions = RT_MUST(calloc(node->thread_count, sizeof(struct sh_region *)));
	node->committed = RT_MUST(calloc(node->shard_count + 1u, sizeof(*node->committed)));
	node->since = RT_MUST(calloc(node->shard_count + 1u, sizeof(*node->since)));
	node->freshness = RT_MUST(calloc(node->shard_count + 1u, sizeof(*node->freshness)));
	node->tails = sh_tails_new(node->shard_count);
	ac_filter_fit(node->shard_count);
	uint64_t cache_bytes = sh_node_replica_bytes(node->shard_count) / node->shard_count;
	bool coordinates = ac_registry_find(node->registry, rt_bytes_str("cluster")) != NULL;
	for (uint32_t i = 0; i < node->thread_count; i++) {
		struct sh_region_options region = {
			.host = {.thread = rt_system_thread(node->system, i),
				.codec = {.registry = node->registry},
				.proxies = {.sessions = node->sessions},
				.store = node->store,
				.writer = node->writer,
				.reader = node->reader,
				.stage = ps_indexer_stage(node->indexer, i),
				.memory_max = o->entity_memory_bytes / node->thread_count,
				.passivate_after_ms = o->passivate_after_ms,
				.snapshot_every = o->snapshot_every,
				.answered = node_answered,
				.owner = node},
			.shard_count = node->shard_count,
			.thread_count = node->thread_count,
			.committed = node->committed,
			.since = node->since,
			.freshness = node->freshness,
			.calls = &node->calls,
			.pace = &node->pace,
			.divergences = sh_copies_divergences(node->copies),
			.cache_bytes = (uint32_t)cache_bytes,
			.tails = node->tails,
			.processes = node->processes[i],
			.runs = node->runs[i],
			.consumers = node_consumers_options(node),
			.node = node->self.node,
			.founder = node->self.founder,
			.is_refilling = sh_refill_reason(node)[0] != '\0',
			.election_ms = o->cluster.election_ms,
			.heartbeat_ms = o->cluster.heartbeat_ms,
			.seed = sh_node_random(),
			.secret = {sh_node_random(), sh_node_random()},
			.instance = sh_peers_instance(node->membership.peers),
			.wire = sh_peers_wire(node->membership.peers),
			.coordinator = coordinates ? &node->membership.coordinator : NULL,
			.addresses = node_addresses,
			.failed = store_failed,
			.progressed = node_progressed,
			.to_thread = to_thread,
			.feed = i == 0 ? feed_frame : NULL,
			.work = sh_node_serve_work,
			.work_lost = i == 0 ? sh_node_forwarder_lost : NULL,
			.drain = node->membership.peers == NULL ? NULL : drain_peers,
			.table = sh_node_take_table,
			.members = sh_node_take_members,
			.neighbours = note_neighbours,
			.submit = sh_node_submit_for,
			.catalog = sh_catalog_refresh,
			.retire = o->skips_state_checks ? NULL : sh_catalog_retire,
			.arg = node};
		RT_TRY(sh_region_open(&region, &node->regions[i], info));
	}
	open_feed(node);
	return RT_OK;
}

static void open_processes(struct sh_node *node)
{
	node->positional = ac_positional_new(&(struct ac_positional_options){.system = node->system,
		.submit = sh_node_submit_for,
		.checked = sh_node_take_checked,
		.arg = node});
	node->processes = RT_MUST(calloc(node->thread_count, sizeof(struct ac_processes *)));
	node->runs = RT_MUST(calloc(node->thread_count, sizeof(struct ac_runs *)));
	for (uint32_t i = 0; i < node->thread_count; i++) {
		const struct ac_processes_options options = {.registry = node->registry,
			.thread = rt_system_thread(node->system, i),
			.shard_count = node->shard_count,
			.submit = sh_node_submit_for,
			.arg = node};
		node->processes[i] = ac_processes_open(&options);
		node->runs[i] = ac_runs_new(&(struct ac_runs_options){.registry = node->registry,
			.thread = options.thread,
			.shard_count = node->shard_count,
			.seed = sh_node_random(),
			.submit = sh_node_submit_for,
			.arg = node});
	}
}

static void start_region(struct sh_node *node, struct sh_region *region)
{
	if (region == node->regions[0]) {
		sh_copies_start(node->copies);
	}
	sh_catalog_start(node, region);
	sh_sweeps_start(node->sweeps, region);
	sh_region_start(region, sh_node_step_done, node);
}

static rt_err open_threads(struct sh_node *node, struct rt_errinfo *info)
{
	const struct sh_node_options *o = &node->options;
	/* Shard threads do not busy-poll. They wait for clients and the disk, which take too long
	 * for spinning to pay off, and the writer and the connection threads need the cores. */
	struct rt_system_options system = {.threads = o->threads};
	RT_TRY(rt_system_new(&system, &node->system, info));
	node->thread_count = rt_system_thread_count(node->system);
	RT_ASSERT(node->thread_count <= SH_THREADS_MAX); /* rt_system_new allows no more */
	RT_TRY(ps_indexer_start(node->store, node->thread_count, &node->indexer, info));
	RT_TRY(ps_writer_start(node->store, node->system, &node->writer, info));
	/* Loading a cold entity costs more CPU than its command, so readers grow with the shard
	 * threads. */
	const uint32_t readers =
		node->thread_count > READERS_MIN ? node->thread_count : READERS_MIN;
	return ps_reader_start(node->store, readers, &node->reader, info);
}

static rt_err open_parts(struct sh_node *node, struct rt_errinfo *info)
{
	RT_TRY(sh_node_open_store(node, info));
	node->shard_count = ps_store_shard_count(node->store);
	RT_TRY(open_threads(node, info));
	if (node->options.crash_log) {
		sh_crash_log_open(node->options.dir, sh_node_random());
	}
	return sh_node_open_peers(node, info);
}

static void node_set_defaults(struct sh_node_options *o)
{
	o->entity_memory_bytes =
		o->entity_memory_bytes == 0 ? MEMORY_DEFAULT : o->entity_memory_bytes;
	o->passivate_after_ms = o->passivate_after_ms == 0 ? IDLE_DEFAULT : o->passivate_after_ms;
	o->snapshot_every = o->snapshot_every == 0 ? SNAPSHOT_DEFAULT : o->snapshot_every;
}

rt_err sh_node_new(const struct sh_node_options *options, const struct ac_registry *registry,
	struct sh_node **out, struct rt_errinfo *info)
{
	if (options->shard_count > SH_SHARDS_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"cannot create %u shards: a store can have at most %u",
			options->shard_count, SH_SHARDS_MAX);
	}
	struct sh_node *node = RT_MUST(calloc(1, sizeof(*node)));
	node->options = *options;
	node->registry = registry;
	node->opened_ns = rt_clock_now_ns();
	node->membership.socket = -1;
	atomic_store(&node->admission.state, SH_ADMISSION_QUEUE);
	node_set_defaults(&node->options);
	uv_mutex_init(&node->mutex);
	sh_check_queue_init(&node->catalog.checks);
	uv_cond_init(&node->changed);
	node->scrub = sh_scrub_new(node);
	node->refill = sh_refill_new(node);
	node->repair = sh_repair_new(node);
	rt_err err = sh_node_listen(node, info);
	if (err != RT_OK) {
		sh_node_close(node);
		return err;
	}
	*out = node;
	return RT_OK;
}

static rt_err node_start(struct sh_node *node, struct rt_errinfo *info)
{
	RT_TRY(open_parts(node, info));
	RT_TRY(sh_repair_start(node, info));
	node->sessions = ac_sessions_new(rt_system_thread(node->system, 0));
	RT_TRY(sh_crash_log_start(node->membership.peers, info));
	node->usage = sh_usage_new(node);
	node->sweeps = sh_sweeps_new(node);
	open_processes(node);
	RT_TRY(open_regions(node, info));
	RT_TRY(sh_refill_start(node, info));
	RT_TRY(rt_system_start(node->system, info));
	node->running = true;
	sh_node_on_threads(node, start_region);
	if (node->failed) {
		return rt_errinfo_set(info, RT_E_IO, "the first write to the store failed");
	}
	RT_TRY(sh_node_check_join(node, info));
	RT_TRY(sh_scrub_start(node->scrub, info));
	sh_admission_set(node, SH_ADMISSION_OPEN, "");
	return RT_OK;
}

rt_err sh_node_start(struct sh_node *node, struct rt_errinfo *info)
{
	const rt_err err = node_start(node, info);
	return err == RT_E_CORRUPT ? sh_repair_on_damaged_start(node, info) : err;
}

static void drop_rest(struct sh_node *node, struct sh_region *region)
{
	if (region == node->regions[0]) {
		sh_copies_stop(node->copies);
	}
	ac_host_passivate_recent(sh_region_host(region));
	sh_region_drop(region, "the node is shutting down");
	sh_node_step_done(node);
}

static void node_transfer_leaders(struct sh_node *node, struct sh_region *region)
{
	sh_region_transfer(region, TRANSFER_MS, sh_node_step_done, node);
}

void sh_node_transfer_leaders(struct sh_node *node)
{
	if (node != NULL && node->running && !node->failed && !node->transferred) {
		node->transferred = true;
		sh_node_on_threads(node, node_transfer_leaders);
	}
}

static void stop_region(struct sh_node *node, struct sh_region *region)
{
	sh_region_stop(region);
	sh_node_step_done(node);
}

/* Ends long polls, so that they do not hold up the close. */
static void end_polls(struct sh_node *node, struct sh_region *region)
{
	if (region == node->regions[0]) {
		sh_feed_stop(node->feed);
		ac_sessions_stop(node->sessions);
		sh_node_stop_forwarding(node);
		sh_usage_stop(node->usage);
	}
	ac_processes_stop(node->processes[rt_thread_index(sh_region_host(region)->thread)]);
	sh_sweeps_stop(node->sweeps, region);
	sh_region_end_polls(region);
	sh_node_step_done(node);
}

bool sh_node_drain(struct sh_node *node)
{
	sh_node_transfer_leaders(node);
	if (node != NULL && atomic_load(&node->admission.state) != SH_ADMISSION_OPEN) {
		sh_admission_set(node, SH_ADMISSION_CLOSED, "the node is shutting down");
	}
	if (node == NULL || atomic_exchange(&node->closing, true) || !node->running) {
		return true;
	}
	sh_node_on_threads(node, end_polls);
	uint64_t end = rt_clock_now_ns() + CLOSE_WAIT_NS;
	uv_mutex_lock(&node->mutex);
	while (atomic_load(&node->calls) > 0 && rt_clock_now_ns() < end) {
		uv_cond_timedwait(&node->changed, &node->mutex, 50u * RT_NS_PER_MS);
	}
	uv_mutex_unlock(&node->mutex);
	if (atomic_load(&node->calls) > 0) {
		rt_log(RT_LOG_WARN, "node", "shutting down with %llu calls still in flight",
			(unsigned long long)atomic_load(&node->calls));
	}
	return atomic_load(&node->calls) == 0;
}

void sh_node_close(struct sh_node *node)
{
	if (node == NULL) {
		return;
	}
	(void)sh_node_drain(node);
	sh_scrub_stop(node->scrub);
	sh_repair_stop(node);
	/* Other nodes keep sending, so the regions must stop writing before the writer ends. */
	if (node->running) {
		sh_node_on_threads(node, drop_rest);
	}
	ps_writer_stop(node->writer);
	ps_reader_stop(node->reader);
	if (node->running) {
		sh_node_on_threads(node, stop_region);
	}
	ps_indexer_stop(node->indexer);
	if (node->running) {
		rt_system_stop(node->system);
	}
	sh_crash_log_stop();
	sh_refill_stop(node);
	sh_peers_close(node->membership.peers);
	for (uint32_t i = 0; node->regions != NULL && i < node->thread_count; i++) {
		sh_region_free(node->regions[i]);
	}
	sh_feed_free(node->feed);
	rt_system_free(node->system);
	for (uint32_t i = 0; node->processes != NULL && i < node->thread_count; i++) {
		ac_processes_free(node->processes[i]);
		ac_runs_free(node->runs[i]);
	}
	free(node->processes);
	free(node->runs);
	ac_positional_free(node->positional);
	ac_sessions_free(node->sessions);
	sh_peers_free(node->membership.peers);
	sh_tails_free(node->tails);
	sh_scrub_free(node->scrub);
	sh_usage_free(node->usage);
	free(node->sweeps);
	sh_copies_free(node->copies);
	sh_refill_free(node->refill);
	sh_repair_free(node->repair);
	ps_store_close(node->store);
	sh_node_unlisten(node);
	free(atomic_load(&node->rpc));
	sh_routes_done(&node->routes);
	free(node->regions);
	free(node->committed);
	free(node->since);
	free(node->freshness);
	uv_cond_destroy(&node->changed);
	sh_check_queue_done(&node->catalog.checks);
	uv_mutex_destroy(&node->mutex);
	free(node);
}
