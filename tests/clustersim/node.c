/* A node: what sharding/node/node.c does for a region, on simulated workers and a disk in memory. */
#include <stdlib.h>
#include <string.h>

#include "actors/consumer/process/positional.h"
#include "actors/consumer/runs/runs.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "tests/clustersim/clustersim.h"

#define SETTLE_MAX 100000u
#define BURST_MAX  40u /* slices in a row before the world goes on */
#define LEAVE_MS   1500u
#define CLOCKS_US  CS_MS(1800) /* 2 s by a clock that drifts */

/* ---- clocks ---- */
uint64_t cs_node_clock_ns(const struct cs_node *node)
{
	return node->clock_offset_ns + node->cs->now * node->clock_ppm / 1000;
}

static uint64_t now_ns(void *arg)
{
	return cs_node_clock_ns(arg);
}

/* When the node's clock shows that. */
static uint64_t when(const struct cs_node *node, uint64_t clock_ms)
{
	uint64_t ns = clock_ms * 1000000;
	if (clock_ms >= UINT64_MAX / 1000000) {
		return CS_NEVER;
	}
	if (ns <= cs_node_clock_ns(node)) {
		return node->cs->now;
	}
	return ((ns - node->clock_offset_ns) * 1000 + node->clock_ppm - 1) / node->clock_ppm;
}

/* ---- posts ---- */
/* Lives in one allocation with what it brings. */
struct box {
	struct rt_post post; /* first */
	struct cs_node *node;
	void (*run)(struct box *box, struct sh_region *region);
	uint64_t from;
	enum sh_lane lane;
	bool up;
	struct ac_call *call;
	size_t size;
	uint8_t bytes[];
};

static void open_box(struct rt_thread *worker, struct rt_post *post)
{
	struct box *box = (struct box *)post;
	box->run(box, rt_thread_data(worker));
	free(box);
}

static struct box *box_new(
	struct cs_node *node, void (*run)(struct box *, struct sh_region *), struct rt_bytes bytes)
{
	struct box *box = calloc(1, sizeof(*box) + bytes.size);
	RT_ASSERT(box != NULL);
	box->post.run = open_box;
	box->node = node;
	box->run = run;
	box->size = bytes.size;
	if (bytes.size > 0) {
		memcpy(box->bytes, bytes.data, bytes.size);
	}
	return box;
}

static void post(struct box *box, uint32_t worker)
{
	struct cs_node *node = box->node;
	rt_thread_post(rt_system_thread(rt_sim_system(node->sim), worker), &box->post);
	if (node->cs->now < node->wake_at) {
		node->wake_at = node->cs->now;
	}
	if (node->wake_at < node->paused_until) {
		node->wake_at = node->paused_until;
	}
}

static void give_frame(struct box *box, struct sh_region *region)
{
	sh_region_frame(region, box->from, box->lane, rt_bytes_of(box->bytes, box->size));
}

void cs_node_frame(struct cs_node *node, const struct cs_frame *frame)
{
	struct rt_bytes bytes = rt_bytes_of(frame->bytes, frame->size);
	uint64_t workers = sh_region_frame_threads(
		frame->lane, bytes, node->cs->shape.shards, node->thread_count);
	CS_CHECK(
		node->cs, workers != 0, "n%u: a frame of n%u is for nobody", node->id, frame->from);
	for (uint32_t i = 0; i < node->thread_count; i++) {
		if ((workers >> i & 1) != 0) {
			struct box *box = box_new(node, give_frame, bytes);
			box->from = frame->from;
			box->lane = frame->lane;
			post(box, i);
		}
	}
}

static void give_link(struct box *box, struct sh_region *region)
{
	sh_region_link(region, box->from, box->up);
}

void cs_node_link(struct cs_node *node, uint32_t to, bool up)
{
	for (uint32_t i = 0; node->up && i < node->thread_count; i++) {
		struct box *box = box_new(node, give_link, (struct rt_bytes){0});
		box->from = to;
		box->up = up;
		post(box, i);
	}
}

static void give_call(struct box *box, struct sh_region *region)
{
	sh_region_call(region, box->call);
}

void cs_node_call(struct cs_node *node, struct ac_call *call)
{
	sh_region_address(call, node->cs->shape.shards);
	node->calls++;
	struct box *box = box_new(node, give_call, (struct rt_bytes){0});
	box->call = call;
	post(box, call->shard % node->thread_count);
}

static void give_feed(struct box *box, struct sh_region *region)
{
	(void)region;
	sh_feed_call(box->node->feed, box->call);
}

void cs_node_feed(struct cs_node *node, struct ac_call *call)
{
	node->calls++;
	struct box *box = box_new(node, give_feed, (struct rt_bytes){0});
	box->call = call;
	call->feed_reads = 1;
	post(box, 0);
}

/* ---- what regions report ---- */
static void answered(struct ac_host *host, struct ac_call *call)
{
	struct cs_node *node = host->owner;
	call->out.call_id = call->in.call_id;
	node->calls--;
	call->done(call);
}

static void failed(void *arg, rt_err err)
{
	struct cs_node *node = arg;
	CS_TRACE(node->cs, "n%u its store failed: %s", node->id, rt_err_name(err));
	if (node->muted) {
		return;
	}
	const bool cannot_index = err == RT_E_IO && ps_health_io_errors(node->store) > 0;
	CS_CHECK(node->cs, cannot_index || mem_disk_failed(node->disk),
		"n%u gives up with %s, its disk is well", node->id, rt_err_name(err));
	node->failing = node->cs->stores_failed = true;
	cs_at(node->cs, node->cs->now + cs_below(node->cs, CS_MS(50)),
		(struct cs_event){.kind = CS_EV_KILL, .node = node->id, .boot = node->boot});
}

/* What feeds would be shown is what the log has. */
static void progressed(void *arg)
{
	struct cs_node *node = arg;
	struct sh_tail_view view;
	sh_feed_progressed(node->feed);
	uint32_t shard = node->looked++ % node->cs->shape.shards;
	uint64_t upto = node->committed[shard];
	uint64_t from = upto > 3 ? upto - 3 : 1;
	if (!sh_tails_acquire(node->tails, shard, from, upto, SIZE_MAX, &view)) {
		return;
	}
	for (uint32_t i = 0; i < view.count; i++) {
		const struct rt_bytes stored = mem_disk_written(node->disk, shard, from + i);
		CS_CHECK(node->cs, rt_bytes_equal(stored, view.records[i].bytes),
			"n%u: feeds are shown another record at %u/%llu", node->id, shard,
			(unsigned long long)(from + i));
	}
	sh_tails_release(&view);
}

static void feed_frame(void *arg, uint64_t from, struct rt_bytes frame)
{
	const struct cs_node *node = arg;
	if (frame.size > 0) {
		sh_feed_frame(node->feed, from, frame);
	} else {
		sh_feed_lost(node->feed, from);
	}
}

static void to_thread(void *arg, uint32_t worker, struct rt_bytes frame)
{
	struct cs_node *node = arg;
	struct box *box = box_new(node, give_frame, frame);
	box->from = node->id;
	box->lane = SH_LANE_CALL;
	post(box, worker);
}

static void dial_members(void *arg, const Troupe__Cluster__ClusterState *state)
{
	struct cs_node *node = arg;
	for (size_t i = 0; i < state->n_members; i++) {
		if (state->members[i]->state != TROUPE__CLUSTER__NODE_STATE__NODE_LEFT) {
			cs_net_want(node, (uint32_t)state->members[i]->node);
		} else {
			node->cs->nodes[state->members[i]->node].left = true;
		}
	}
}

/* Like a real node, it gives an id to a command without one. */
static void submit(void *arg, struct ac_call *call)
{
	struct cs_node *node = arg;
	if (call->in.kind == TROUPE__KIND__KIND_COMMAND && call->in.command_id.size == 0) {
		const uint64_t words[2] = {rt_random_next(&node->cs->random), node->id};
		memcpy(call->made_id, words, sizeof(words));
		call->in.command_id = rt_bytes_of(call->made_id, sizeof(call->made_id));
		call->in.made = true;
	}
	if (node->cs->transacts) {
		cs_together_echo(node->cs, &call->in);
	}
	cs_node_call(node, call);
}

static void addresses(void *arg, const char **rpc, const char **peer)
{
	struct cs_node *node = arg;
	*rpc = node->rpc;
	*peer = node->peer;
}

static void started(void *arg)
{
	struct cs_node *node = arg;
	node->starting--;
}

/* ---- open ---- */
static void give_start(struct box *box, struct sh_region *region)
{
	sh_region_start(region, started, box->node);
}

static void submit_checked(void *arg, struct ac_call *call)
{
	struct cs_node *node = arg;
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		call->done(call);
		return;
	}
	if (node->cs->runs != NULL) {
		cs_runs_submitted(node, &call->in);
	}
	submit(node, call);
}

/* As in a real node, the commands of adopted runs are checked against "$journal" first. */
static void submit_chain(void *arg, struct ac_call *chain)
{
	struct cs_node *node = arg;
	for (struct ac_call *call = chain, *next; call != NULL; call = next) {
		next = call->next;
		call->next = NULL;
		call->heap = NULL;
		call->out = (struct pr_answer){0};
		if (!call->in.settled || !ac_positional_take(node->positional, call)) {
			submit_checked(node, call);
		}
	}
}

static struct ac_runs *open_runs(struct cs_node *node, uint32_t i)
{
	struct cs *cs = node->cs;
	return ac_runs_new(&(struct ac_runs_options){.registry = cs->registry,
		.thread = rt_system_thread(rt_sim_system(node->sim), i),
		.shard_count = cs->shape.shards,
		.seed = rt_random_next(&cs->random),
		.submit = submit_chain,
		.arg = node});
}

static void open_region(struct cs_node *node, uint32_t i)
{
	struct cs *cs = node->cs;
	node->runs[i] = cs->has_runs ? open_runs(node, i) : NULL;
	struct sh_region_options options = {
		.host = {.thread = rt_system_thread(rt_sim_system(node->sim), i),
			.codec = {.registry = cs->registry},
			.store = node->store,
			.writer = node->writer,
			.reader = node->reader,
			.stage = ps_indexer_stage(node->indexer, i),
			.memory_max = UINT64_MAX,
			.passivate_after_ms = cs->shape.passivate_ms,
			.snapshot_every = cs->shape.snapshot_every,
			.answered = answered,
			.owner = node},
		.shard_count = cs->shape.shards,
		.thread_count = node->thread_count,
		.committed = node->committed,
		.since = node->since,
		.freshness = node->freshness,
		.calls = &node->calls,
		.tails = node->tails,
		.pace = &node->pace,
		.divergences = cs_is_large_seed(cs) ? node->divergences : NULL,
		.node = node->id,
		.founder = node->id == 1 && !node->has_lost,
		.is_refilling = node->is_refilling,
		.election_ms = cs->shape.election_ms,
		.heartbeat_ms = cs->shape.heartbeat_ms,
		.mark_every = cs->shape.mark_every,
		.cache_bytes = cs->shape.cache_bytes,
		.seed = rt_random_next(&cs->random),
		.instance = node->instance,
		.wire = &node->wire,
		.coordinator = &node->coordinator,
		.runs = node->runs[i],
		.addresses = addresses,
		.failed = failed,
		.progressed = progressed,
		.to_thread = to_thread,
		.feed = i == 0 ? feed_frame : NULL,
		.table = dial_members,
		.members = dial_members,
		.submit = submit,
		.arg = node};
	struct rt_errinfo info = {0};
	rt_err err = sh_region_open(&options, &node->regions[i], &info);
	CS_CHECK(cs, err == RT_OK, "n%u cannot open: %s", node->id, info.text);
}

static void place(struct rt_thread *worker, struct sh_location *asked)
{
	sh_region_locate(rt_thread_data(worker), asked);
}

static void open_feed(struct cs_node *node)
{
	const struct sh_feed_options options = {.host = sh_region_host(node->regions[0]),
		.shard_count = node->cs->shape.shards,
		.readers = 2,
		.committed = node->committed,
		.since = node->since,
		.freshness = node->freshness,
		.tails = node->tails,
		.wire = &node->wire,
		.instance = node->instance,
		.place = place,
		.calls = &node->calls};
	node->feed = sh_feed_open(&options);
}

static void open_parts(struct cs_node *node)
{
	struct cs *cs = node->cs;
	memset(node->committed, 0, sizeof(node->committed));
	memset(node->since, 0, sizeof(node->since));
	memset(node->freshness, 0, sizeof(node->freshness));
	struct rt_errinfo info = {0};
	/* Another process may have been given another number of them. */
	node->thread_count = 1 + (uint32_t)cs_below(cs, cs->shape.workers);
	atomic_store(&node->pace.paid_ns, 0);
	atomic_store(&node->pace.busy_ns, 0);
	RT_ASSERT(node->thread_count <= CS_WORKERS);
	/* Shards share their room: as one of 1,024 it is full within minutes of a day. */
	node->tails = sh_tails_new(cs->day.minutes > 0 ? 1024 : cs->shape.shards);
	struct rt_system_options system = {.threads = node->thread_count};
	struct ps_store_options store = {.dir = node->name,
		.create = true,
		.shard_count = cs->shape.shards,
		.leave_tail = true,
		.keeps_caches = true};
	node->world = (struct rt_sim_world){now_ns, node, &cs->random};
	node->sim = rt_sim_join(&system, &node->world);
	rt_err err = ps_store_open(&store, &node->store, &info);
	CS_CHECK(cs, err == RT_OK, "n%u cannot open its store: %s", node->id, info.text);
	for (uint32_t group = 0; group < cs_groups(cs); group++) {
		node->divergences[group] =
			(struct sh_divergence){.committed = mem_disk_committed(node->disk, group)};
	}
	err = ps_indexer_start(node->store, node->thread_count, &node->indexer, &info);
	RT_ASSERT(err == RT_OK);
	err = ps_writer_start(node->store, rt_sim_system(node->sim), &node->writer, &info);
	RT_ASSERT(err == RT_OK);
	err = ps_reader_start(node->store, 2, &node->reader, &info);
	RT_ASSERT(err == RT_OK);
}

/* From the table that was kept, so that a node which starts knows whom to look for. */
static void dial_known(struct cs_node *node)
{
	struct rt_bytes row = {0};
	if (ps_store_meta_get(node->store, rt_bytes_str("table"), &row, NULL) == RT_OK &&
		row.size > 0) {
		Troupe__Cluster__ClusterTable *table =
			troupe__cluster__cluster_table__unpack(NULL, row.size, row.data);
		CS_CHECK(node->cs, table != NULL, "n%u has kept a table that is none", node->id);
		dial_members(node, table->state);
		for (uint32_t id = 1; id <= CS_NODES; id++) {
			node->waits_until = node->out[id].wanted ? node->cs->now + CLOCKS_US
								 : node->waits_until;
		}
		troupe__cluster__cluster_table__free_unpacked(table, NULL);
	}
	rt_bytes_free(row);
	for (uint32_t id = 1; id <= CS_NODES; id++) {
		if ((node->joined_with >> id & 1) != 0) {
			cs_net_want(node, id);
		}
	}
}

void cs_node_make(struct cs *cs, uint32_t id, const char *key)
{
	struct cs_node *node = &cs->nodes[id];
	RT_ASSERT(!node->exists);
	node->exists = true;
	snprintf(node->name, sizeof(node->name), "n%u", id);
	snprintf(node->key, sizeof(node->key), "%s", key);
	snprintf(node->rpc, sizeof(node->rpc), "tcp://10.0.0.%u:1", id);
	snprintf(node->peer, sizeof(node->peer), "tcp://10.0.0.%u:2", id);
	node->clock_ppm =
		1000000 - cs->shape.drift_ppm + cs_below(cs, 2 * (uint64_t)cs->shape.drift_ppm + 1);
	node->shape = cs->shape.disk;
	struct mem_disk_options options = {.name = node->name,
		.now_us = &cs->now,
		.random = &cs->random,
		.shape = &node->shape};
	node->disk = mem_disk_new(&options);
	node->coordinator = (struct sh_coordinator_options){.cluster = cs->cluster,
		.key = id == 1 ? node->key : NULL,
		.name = node->name,
		.rpc = node->rpc,
		.peer = node->peer,
		.replication = cs->shape.replication,
		.dead_after_ms = cs->shape.dead_after_ms};
}

void cs_node_start(struct cs_node *node)
{
	struct cs *cs = node->cs;
	node->boot++;
	node->up = true;
	node->muted = node->failing = node->leaving = false;
	node->clock_offset_ns = UINT64_C(1000000000) * (1 + cs_below(cs, 1000000));
	node->paused_until = 0;
	node->waits_until = 0;
	node->wake_at = cs->now;
	node->calls = 0;
	node->instance = rt_random_next(&cs->random);
	cs->stats->restarts += node->boot > 1;
	CS_TRACE(cs, "n%u starts, its clock is %" PRIu64, node->id, cs_node_clock_ns(node));
	cs_clock_node = node;
	mem_disk_damages(node->disk)->is_lenient = true;
	open_parts(node);
	cs_net_open(node);
	if (cs->has_runs) {
		node->positional = ac_positional_new(&(struct ac_positional_options){
			rt_sim_system(node->sim), submit_chain, submit_checked, node});
	}
	for (uint32_t i = 0; i < node->thread_count; i++) {
		open_region(node, i);
	}
	for (uint32_t group = 0; group < cs_groups(cs); group++) {
		node->region_of[group] = node->regions[group % node->thread_count];
		node->replicas[group] = sh_region_replica(node->region_of[group], group);
	}
	open_feed(node);
	cs_check_opened(node);
	node->starting = node->thread_count;
	for (uint32_t i = 0; i < node->thread_count; i++) {
		post(box_new(node, give_start, (struct rt_bytes){0}), i);
	}
	cs_net_started(node);
	dial_known(node);
	cs_clock_node = NULL;
	cs_damage_after_open(node);
}

/* ---- turns ---- */
static void plan(struct cs_node *node, bool settled)
{
	struct cs *cs = node->cs;
	uint64_t at = mem_disk_next_us(node->disk);
	uint64_t own =
		settled ? when(node, rt_sim_next_ms(node->sim)) : cs->now + 1 + cs_below(cs, 50);
	at = own < at ? own : at;
	at = at < node->paused_until ? node->paused_until : at;
	node->wake_at = at;
}

static void end_leave(struct cs_node *node);

void cs_node_run(struct cs_node *node)
{
	struct cs *cs = node->cs;
	if (node->paused_until > cs->now) {
		node->wake_at = node->paused_until;
		return;
	}
	cs_clock_node = node;
	cs_wall_note_drift(node);
	mem_disk_run(node->disk);
	bool settled = rt_sim_drain(node->sim, 1 + cs_below(cs, BURST_MAX));
	cs->stats->slices++;
	if (!node->failing) {
		cs_check_node(node);
		cs_losses_after_turn(node);
	} else {
		cs_check_commits(node);
	}
	plan(node, settled);
	cs_clock_node = NULL;
	if (node->leaving && node->handing == 0 && !mem_disk_busy(node->disk) && settled) {
		end_leave(node);
	}
}

/* ---- close ---- */
static void give_drop(struct box *box, struct sh_region *region)
{
	(void)box;
	sh_region_drop(region, "the node is shutting down");
}

static void give_stop(struct box *box, struct sh_region *region)
{
	(void)box;
	sh_region_stop(region);
}

static void give_all(struct cs_node *node, void (*run)(struct box *, struct sh_region *))
{
	for (uint32_t i = 0; i < node->thread_count; i++) {
		post(box_new(node, run, (struct rt_bytes){0}), i);
	}
	bool settled = rt_sim_drain(node->sim, SETTLE_MAX);
	RT_ASSERT(settled);
}

static void give_feed_stop(struct box *box, struct sh_region *region)
{
	if (rt_thread_index(sh_region_host(region)->thread) == 0) {
		sh_feed_stop(box->node->feed);
	}
}

static void take_apart(struct cs_node *node)
{
	cs_clock_node = node;
	give_all(node, give_feed_stop);
	give_all(node, give_drop);
	give_all(node, give_stop);
	ps_reader_stop(node->reader);
	ps_writer_stop(node->writer);
	ps_indexer_stop(node->indexer);
	for (uint32_t i = 0; i < node->thread_count; i++) {
		sh_region_free(node->regions[i]);
		node->regions[i] = NULL;
		ac_runs_free(node->runs[i]);
	}
	memset(node->region_of, 0, sizeof(node->region_of));
	memset(node->replicas, 0, sizeof(node->replicas));
	ac_positional_free(node->positional);
	sh_feed_free(node->feed);
	node->feed = NULL;
	rt_sim_free(node->sim);
	node->sim = NULL;
	sh_tails_free(node->tails);
	node->tails = NULL;
	ps_store_close(node->store);
	node->up = node->leaving = false;
	node->wake_at = CS_NEVER;
	memset(node->seen, 0, sizeof(node->seen));
	cs_clock_node = NULL;
	cs_net_down(node);
}

void cs_node_crash(struct cs_node *node)
{
	CS_TRACE(node->cs, "n%u CRASHES", node->id);
	node->cs->stats->crashes++;
	node->muted = true;
	mem_disk_crash(node->disk);
	take_apart(node);
}

static void handed(void *arg)
{
	struct cs_node *node = arg;
	node->handing--;
}

static void give_hand_over(struct box *box, struct sh_region *region)
{
	sh_region_end_polls(region);
	sh_region_transfer(region, LEAVE_MS, handed, box->node);
}

void cs_node_leave(struct cs_node *node)
{
	if (node->leaving || node->failing) {
		return;
	}
	CS_TRACE(node->cs, "n%u is asked to stop", node->id);
	node->cs->stats->leaves++;
	node->leaving = true;
	node->handing = node->thread_count;
	for (uint32_t i = 0; i < node->thread_count; i++) {
		post(box_new(node, give_hand_over, (struct rt_bytes){0}), i);
	}
}

/* What still waits is told so, like a node that stops does. */
static void end_leave(struct cs_node *node)
{
	struct cs *cs = node->cs;
	CS_TRACE(cs, "n%u stops", node->id);
	cs_clock_node = node;
	give_all(node, give_drop);
	node->muted = true;
	if (mem_disk_busy(node->disk)) {
		mem_disk_crash(node->disk); /* Somebody loses patience. */
	}
	take_apart(node);
	cs_at(cs, cs->now + 1 + cs_below(cs, cs->shape.down_max),
		(struct cs_event){.kind = CS_EV_START, .node = node->id, .boot = node->boot});
}

void cs_node_free(struct cs_node *node)
{
	if (node->up) {
		node->muted = true;
		mem_disk_crash(node->disk);
		take_apart(node);
	}
	mem_disk_free(node->disk);
	mem_disk_free(node->copy);
	node->disk = node->copy = NULL;
}
