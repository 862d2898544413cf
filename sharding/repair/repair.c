/*
 * repair.c - the thread that repairs the store, and the frames that it exchanges with peers.
 *
 * A frame begins with the byte SH_FRAME_REPAIR, the letter REQUEST or RESPONSE, and the request's
 * id. Then follows a struct ps_piece_request, or a struct ps_piece. Numbers are u64, little endian.
 */
#include "sharding/repair/repair.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>

#include "persistence/repair/repair.h"
#include "proto/status_fields.h"
#include "runtime/base/assert.h"
#include "runtime/base/background.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "sharding/node/node_core.h"
#include "sharding/replica/restart_mark.h"
#include "sharding/transport/outgoing.h"

#define REQUEST        'q'
#define RESPONSE       'r'
#define HEAD_BYTES     10u
#define REQUEST_BYTES  (HEAD_BYTES + 48u)
/* size of a response without the log records that it carries */
#define RESPONSE_BYTES (HEAD_BYTES + 16u)
#define QUEUE_FRAMES   (2u * SH_CLUSTER_NODES_MAX)
#define LOOK_MS        250u
#define RESPONSE_MS    3000u
/* a repair is reported as stalled only after this long: peers may still be connecting */
#define STALL_MS       2000u
#define RETRY_MAX_MS   16000u
/* After this many consecutive requests without a response, the peers are assumed to run a version
 * without support for repairs. */
#define SILENT_ASKS    6u
/* Records to check for damage at the end of each log. A starting node reads about half as many. */
#define START_RECORDS  8192u

struct repair_frame {
	uint64_t from;
	struct rt_bytes bytes;
};

struct sh_repair {
	struct sh_node *node;
	_Atomic uint64_t repairs, fetched_bytes;
	_Atomic bool has_repaired;    /* a round of repairs has replaced a file and ended */
	_Atomic uint32_t silent_asks; /* consecutive requests without a response */

	/* Only the repair thread uses these two fields. */
	uint64_t request_id;
	bool is_restarting;

	uv_mutex_t rebuilding;       /* serializes the calls of ps_rebuild_request */
	struct rt_background thread; /* its lock guards the fields below */
	struct repair_frame queue[QUEUE_FRAMES];
	uint32_t queue_first, queue_count;
	char stall[RT_ERRINFO_TEXT];
};

struct sh_repair *sh_repair_new(struct sh_node *node)
{
	struct sh_repair *repair = RT_MUST(calloc(1, sizeof(*repair)));
	const int failed = uv_mutex_init(&repair->rebuilding);
	RT_ASSERT(failed == 0);
	rt_background_init(&repair->thread);
	repair->node = node;
	repair->request_id = sh_node_random();
	return repair;
}

void sh_repair_free(struct sh_repair *repair)
{
	for (uint32_t i = 0; i < repair->queue_count; i++) {
		rt_bytes_free(repair->queue[(repair->queue_first + i) % QUEUE_FRAMES].bytes);
	}
	uv_mutex_destroy(&repair->rebuilding);
	rt_background_done(&repair->thread);
	free(repair);
}

/* ---- frames ---- */

void sh_repair_on_frame(struct sh_repair *repair, uint64_t from, struct rt_bytes frame)
{
	uv_mutex_lock(&repair->thread.lock);
	if (repair->queue_count < QUEUE_FRAMES && frame.size >= RESPONSE_BYTES) {
		repair->queue[(repair->queue_first + repair->queue_count++) % QUEUE_FRAMES] =
			(struct repair_frame){from, rt_bytes_dup(frame)};
		uv_cond_signal(&repair->thread.wake);
	}
	uv_mutex_unlock(&repair->thread.lock);
}

static uint64_t repair_number_at(struct rt_bytes frame, size_t index)
{
	return rt_get_le(frame.data + 2 + 8 * index, 8);
}

static void repair_put_numbers(uint8_t *frame, char letter, const uint64_t *numbers, size_t count)
{
	frame[0] = SH_FRAME_REPAIR;
	frame[1] = (uint8_t)letter;
	for (size_t i = 0; i < count; i++) {
		rt_put_le(frame + 2 + 8 * i, numbers[i], 8);
	}
}

static void repair_respond(struct sh_node *node, const struct repair_frame *asked)
{
	const struct rt_bytes got = asked->bytes;
	const struct ps_piece_request request = {repair_number_at(got, 1), repair_number_at(got, 2),
		repair_number_at(got, 3), repair_number_at(got, 4), repair_number_at(got, 5),
		repair_number_at(got, 6)};
	struct pr_buffer rows = {0};
	const bool has_diverged = request.shard < ps_store_log_count(node->store) &&
				  sh_copies_divergences(node->copies)[request.shard].rival != 0;
	struct ps_piece piece = {0};
	if (!has_diverged) {
		piece = ps_piece_read(node->store, &request, &rows);
	}
	uint8_t *frame = RT_MUST(malloc(RESPONSE_BYTES + piece.rows.size));
	repair_put_numbers(
		frame, RESPONSE, (uint64_t[]){repair_number_at(got, 0), piece.upto, piece.hash}, 3);
	rt_bytes_put(frame + RESPONSE_BYTES, piece.rows);
	const struct sh_wire *wire = sh_peers_wire(node->membership.peers);
	(void)wire->send_compressed(wire->arg, asked->from, SH_LANE_CALL,
		rt_bytes_of(frame, RESPONSE_BYTES + piece.rows.size));
	free(frame);
	pr_buffer_clear(&rows);
}

/* Serves peers' requests until until_ms, or until this node's own request gets a response. Returns
 * that response, which the caller frees, or empty bytes. */
static struct rt_bytes repair_serve(struct sh_repair *repair, uint64_t until_ms)
{
	for (;;) {
		struct repair_frame frame = {0};
		uv_mutex_lock(&repair->thread.lock);
		for (uint64_t now_ms; repair->queue_count == 0 && !repair->thread.stopping &&
				      (now_ms = rt_clock_now_ms()) < until_ms;) {
			(void)uv_cond_timedwait(&repair->thread.wake, &repair->thread.lock,
				(until_ms - now_ms) * RT_NS_PER_MS);
		}
		if (repair->queue_count > 0 && !repair->thread.stopping) {
			frame = repair->queue[repair->queue_first];
			repair->queue_first = (repair->queue_first + 1) % QUEUE_FRAMES;
			repair->queue_count--;
		}
		uv_mutex_unlock(&repair->thread.lock);
		if (frame.bytes.size == 0 ||
			(frame.bytes.data[1] == RESPONSE &&
				repair_number_at(frame.bytes, 0) == repair->request_id)) {
			return frame.bytes;
		}
		if (frame.bytes.data[1] == REQUEST && frame.bytes.size >= REQUEST_BYTES) {
			repair_respond(repair->node, &frame);
		}
		rt_bytes_free(frame.bytes);
	}
}

static bool repair_ask(
	void *arg, const struct ps_piece_request *request, ps_take_piece_fn *take, void *job)
{
	struct sh_repair *repair = arg;
	uint8_t frame[REQUEST_BYTES];
	repair_put_numbers(frame, REQUEST,
		(uint64_t[]){repair->request_id, request->shard, request->from, request->upto,
			request->applied, request->reach, request->hash},
		7);
	uint32_t asked = sh_peers_send_all(
		repair->node->membership.peers, rt_bytes_of(frame, sizeof(frame)));
	const uint64_t until_ms = rt_clock_now_ms() + RESPONSE_MS;
	bool is_taken = false, is_silent = asked > 0;
	for (struct rt_bytes got;
		asked-- > 0 && !is_taken && (got = repair_serve(repair, until_ms)).size > 0;) {
		is_silent = false;
		is_taken = take(job,
			&(struct ps_piece){repair_number_at(got, 1), repair_number_at(got, 2),
				rt_bytes_of(got.data + RESPONSE_BYTES, got.size - RESPONSE_BYTES)});
		rt_bytes_free(got);
	}
	repair->silent_asks = is_silent ? repair->silent_asks + 1 : 0;
	repair->request_id++;
	return is_taken;
}

static bool repair_proceed(void *arg)
{
	struct sh_repair *repair = arg;
	rt_bytes_free(repair_serve(repair, 0));
	return !repair->thread.stopping;
}

/* ---- repairs ---- */

static rt_err repair_restart(struct sh_repair *repair, const char *why, struct rt_errinfo *info)
{
	return sh_node_restart(repair->node, why)
		       ? RT_E_CLOSED
		       : rt_errinfo_set(info, RT_E_AGAIN, "the node has to be restarted");
}

/* Requests a repair that needs a restart: a rebuild of derived data or, for any other remedy, a
 * refill from the peers. Returns RT_E_CLOSED if the node will restart. */
static rt_err repair_by_restart(
	struct sh_repair *repair, enum ps_remedy remedy, const char *why, struct rt_errinfo *info)
{
	if (remedy == PS_REMEDY_REBUILD || remedy == PS_REMEDY_DROP_SNAPSHOTS) {
		uv_mutex_lock(&repair->rebuilding);
		const rt_err err = ps_rebuild_request(repair->node->store, remedy, info);
		uv_mutex_unlock(&repair->rebuilding);
		return err == RT_OK ? repair_restart(repair, why, info) : err;
	}
	const char *obstacle = sh_refill_request(repair->node, SH_REFILL_DAMAGED, why);
	return obstacle == NULL ? RT_E_CLOSED : rt_errinfo_set(info, RT_E_CORRUPT, "%s", obstacle);
}

static void repair_load_tally(struct sh_repair *repair)
{
	const struct ps_repair_tally tally = ps_repair_read_tally(repair->node->store);
	repair->repairs = tally.repairs;
	repair->fetched_bytes = tally.fetched_bytes;
}

static rt_err repair_damage(
	struct sh_repair *repair, const struct ps_damage *damage, struct rt_errinfo *info)
{
	struct ps_store *store = repair->node->store;
	const enum ps_remedy remedy = ps_repair_find_remedy(store, damage->file);
	if (remedy != PS_REMEDY_FETCH) {
		return remedy == PS_REMEDY_NONE
			       ? RT_OK
			       : repair_by_restart(repair, remedy, damage->text, info);
	}
	if (sh_refill_has_diverged(repair->node)) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"this node has committed records that the other nodes lack");
	}
	const struct ps_repair_port port = {
		repair_ask, repair_proceed, repair, sh_mark_contradicts};
	const uint64_t began_ms = rt_clock_now_ms(), before = repair->fetched_bytes;
	bool reopens = false;
	RT_TRY(ps_repair_log(store, damage, &port, &reopens, info));
	repair_load_tally(repair);
	rt_log(RT_LOG_WARN, "node", "repaired %s in %llu ms, with %llu bytes from other nodes: %s",
		damage->file, (unsigned long long)(rt_clock_now_ms() - began_ms),
		(unsigned long long)(repair->fetched_bytes - before), damage->text);
	return reopens ? repair_restart(repair, "the index has to follow the repaired log", info)
		       : RT_OK;
}

static void repair_report(struct sh_repair *repair, const char *stall)
{
	uv_mutex_lock(&repair->thread.lock);
	const bool is_new = stall[0] != '\0' && strcmp(repair->stall, stall) != 0;
	snprintf(repair->stall, sizeof(repair->stall), "%s", stall);
	uv_mutex_unlock(&repair->thread.lock);
	if (is_new) {
		rt_log(RT_LOG_ERROR, "node", "a repair is stalled, and will be retried: %s", stall);
	}
}

/* Makes one attempt to repair each recorded damage, including damage that is found meanwhile.
 * Returns true if any repair succeeded. */
static bool repair_try_all(struct sh_repair *repair, bool has_waited)
{
	struct ps_store *store = repair->node->store;
	struct rt_errinfo stall = {0};
	struct ps_damage damage;
	bool has_progress = false;
	for (uint32_t i = 0; !repair->is_restarting && ps_health_get_damage(store, i, &damage);) {
		struct rt_errinfo info = {0};
		const rt_err err = repair_damage(repair, &damage, &info);
		if (err == RT_OK) {
			ps_health_forget_damage(store, i);
			has_progress = true;
			continue;
		}
		repair->is_restarting = err == RT_E_CLOSED;
		stall = stall.code == RT_OK || stall.code == RT_E_AGAIN ? info : stall;
		i++;
	}
	repair_report(
		repair, has_progress || repair->is_restarting || !has_waited ? "" : stall.text);
	return has_progress;
}

static void repair_thread_run(void *arg)
{
	struct sh_repair *repair = arg;
	prctl(PR_SET_NAME, "sh-repair");
	uint64_t retry_ms = 0, due_ms = 0;
	bool has_progress = false;
	for (uint32_t left = 0; !repair->thread.stopping;) {
		const uint32_t count = ps_health_count_damage(repair->node->store);
		if (count > left || (count > 0 && rt_clock_now_ms() >= due_ms)) {
			if (repair_try_all(repair, 2 * retry_ms >= STALL_MS)) {
				has_progress = true;
				retry_ms = due_ms = 0;
				continue;
			}
			retry_ms = retry_ms == 0 ? LOOK_MS : retry_ms << (retry_ms < RETRY_MAX_MS);
			due_ms = rt_clock_now_ms() + retry_ms;
		}
		left = ps_health_count_damage(repair->node->store);
		repair->has_repaired = has_progress;
		rt_bytes_free(repair_serve(repair, rt_clock_now_ms() + LOOK_MS));
	}
}

static bool repair_can_fetch(struct sh_node *node, const char *why)
{
	char file[PS_FILE_NAME_BYTES];
	if (node->membership.peers == NULL || node->options.restart == NULL ||
		sh_refill_has_diverged(node) || !ps_health_find_file(why, file) ||
		ps_repair_find_remedy(node->store, file) == PS_REMEDY_REFILL) {
		return false;
	}
	Troupe__Cluster__ClusterTable *table = sh_region_stored_table(node->store);
	const bool has_peers =
		table != NULL && sh_cluster_size(table->state) > 1 && table->state->replication > 1;
	troupe__cluster__cluster_table__free_unpacked(table, NULL);
	return has_peers;
}

void sh_repair_on_failure(struct sh_node *node, const struct ps_store_stats *stats)
{
	struct rt_errinfo info = {0};
	char file[PS_FILE_NAME_BYTES];
	(void)ps_health_find_file(stats->failure, file);
	if (!stats->is_damaged) {
		return;
	}
	if (repair_can_fetch(node, stats->failure) &&
		ps_repair_request(node->store, stats->failure)) {
		(void)sh_node_restart(node, stats->failure);
	} else if (repair_by_restart(node->repair, ps_repair_find_remedy(node->store, file),
			   stats->failure, &info) != RT_E_CLOSED) {
		rt_log(RT_LOG_ERROR, "node", "the damage cannot be repaired: %s", info.text);
	}
}

/* ---- the start ---- */

rt_err sh_repair_start(struct sh_node *node, struct rt_errinfo *info)
{
	struct sh_repair *repair = node->repair;
	repair_load_tally(repair);
	if (ps_repair_is_exclusive(node->store)) {
		return rt_errinfo_set(info, RT_E_CORRUPT, "%s", ps_health_damage(node->store));
	}
	return rt_background_start(&repair->thread, repair_thread_run, repair)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_NOMEM, "cannot start a thread");
}

static bool repair_skip_record(void *arg, uint64_t offset, struct rt_bytes record)
{
	(void)arg, (void)offset, (void)record;
	return true;
}

/* Reads the last records of each log, as the next start will. A failed read makes the store record
 * the damage. */
static void repair_read_ends(struct ps_store *store)
{
	for (uint32_t shard = 0; shard < ps_store_log_count(store); shard++) {
		const uint64_t last = ps_store_last_offset(store, shard);
		const struct ps_span span = {shard, last > START_RECORDS ? last - START_RECORDS : 1,
			last, 0, PS_GAPS_NONE};
		struct rt_errinfo info = {0};
		const rt_err err =
			ps_store_read_span(store, &span, repair_skip_record, NULL, &info);
		RT_MAYBE(err != RT_OK);
	}
}

rt_err sh_repair_on_damaged_start(struct sh_node *node, struct rt_errinfo *info)
{
	struct sh_repair *repair = node->repair;
	char why[sizeof(node->admission.why)];
	if (!repair_can_fetch(node, info->text)) {
		return sh_refill_on_damaged_start(node, info);
	}
	snprintf(why, sizeof(why),
		"the node starts once the other nodes have sent it what is damaged (%s); keep its "
		"directory, and start the nodes that are down. If no node can read those records, "
		"restore a backup",
		info->text);
	rt_log(RT_LOG_WARN, "node", "%s", why);
	sh_admission_set(node, SH_ADMISSION_CLOSED, why);
	sh_peers_mute(node->membership.peers);
	/* Reset the count of unanswered requests: earlier responses may have gone unread. */
	repair->silent_asks = 0;
	repair_read_ends(node->store);
	const bool has_thread = rt_background_start(&repair->thread, repair_thread_run, repair);
	bool (*const stopped)(void *) = node->options.cluster.stopped;
	while (!repair->has_repaired && (stopped == NULL || !stopped(node->options.arg))) {
		if (!has_thread || repair->silent_asks >= SILENT_ASKS) {
			return sh_refill_on_damaged_start(node, info);
		}
		uv_sleep(LOOK_MS / 5);
	}
	if (repair->has_repaired) {
		(void)sh_node_restart(node, "the log has been repaired");
	}
	return RT_E_CLOSED;
}

void sh_repair_stop(struct sh_node *node)
{
	rt_background_stop(&node->repair->thread);
}

void sh_repair_add_status(const struct sh_node *node, struct pr_buffer *text)
{
	struct sh_repair *repair = node->repair;
	pr_json_uint(text, PR_FIELD(repairs), repair->repairs);
	pr_json_uint(text, PR_FIELD(repairBytes), repair->fetched_bytes);
	uv_mutex_lock(&repair->thread.lock);
	pr_json_text(text, PR_FIELD(repairStall), repair->stall);
	uv_mutex_unlock(&repair->thread.lock);
}
