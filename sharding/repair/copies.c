/* copies.c - detects a node that runs on an old copy of its data. Nodes send, store and compare
 * stamps, which record the progress of a node's store (timelines.h). The key of each stored row
 * contains the cluster's id, so that a store recovered into a new cluster starts without these
 * rows. */
#include "sharding/repair/copies.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/journal/progress.h"
#include "persistence/journal/writer.h"
#include "proto/status_fields.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"
#include "runtime/base/log.h"
#include "runtime/base/printable.h"
#include "sharding/node/node_core.h"
#include "sharding/repair/timelines.h"
#include "sharding/transport/outgoing.h"

#define ROW_TIMELINES "timelines"
/* one row per peer, with the store progress that the peer last reported */
#define ROW_STAMP     "stamp"
/* For each Raft group, as u64: the leader that has contradicted this node's committed log, or 0
 * (sh_divergence.rival). */
#define ROW_DIVERGED  "diverged"
/* file with a copy of how far each peer's store has come (stamps); it survives if this node's store
 * is replaced */
#define STAMPS        "members.stamps"
#define STAMPS_BYTES  (256u * 1024u)
#define KEY_BYTES     64u
#define TELL_MS       100u
/* interval for resending this store's stamp (its progress, see copies.h) to the peers while it is
 * unchanged */
#define REPEAT_MS     1000u
#define TELL_ROUNDS   20u /* every peer gets at least one stamp in so many (fanout.h) */

struct sh_copies {
	struct sh_node *node;
	uint32_t group_count;
	struct sh_divergence *divergences;
	/* random id of the timeline, the period of the store's history, that this start of the node
	 * begins (timelines.h) */
	uint64_t timeline;
	/* This start of the node begins a refill: it fetches lost data from peers. That voids the
	 * stamps, the peers' records of how far this store had come (timelines.h). */
	bool is_refilled;
	/* hash of the peers' stamps (copies.h) as last written to the file STAMPS; only
	 * sh_copies_export uses it */
	uint64_t exported;

	/* Only shard thread 0 uses these fields. */
	struct rt_timer timer;
	uint64_t told_ms;
	/* the store's progress counter (timelines.h) as last sent to the peers */
	uint64_t told;
	uint32_t round; /* stamps sent so far */
	bool is_stopping;
	/* the stored value of ROW_DIVERGED: for each group, the leader that has contradicted this
	 * node's committed log */
	uint8_t *saved_rivals;
	bool is_writing;
	/* True if the store has the flag SH_SELF_REFILLING, so that older releases refuse to open
	 * it. */
	bool bars_rollback;

	uv_mutex_t lock; /* guards `timelines` and `peers` */
	struct sh_timelines timelines;
	struct copies_peer {
		uint64_t node;
		char stamp[SH_STAMP_MAX + 1];
		bool is_unsaved;
	} *peers;
	uint32_t peer_count, peer_cap;

	_Atomic bool is_cut_off;
	/* why this node must not talk to its peers; written by the thread that set is_cut_off */
	char why[256];
	uv_thread_t asker;
	bool has_asker;
};

static struct rt_bytes copies_key(
	const struct sh_copies *copies, const char *name, uint64_t node, char out[KEY_BYTES])
{
	const int size = snprintf(
		out, KEY_BYTES, "%s%c%s%" PRIu64, name, '\0', copies->node->self.cluster, node);
	return rt_bytes_of(out, size < (int)KEY_BYTES ? (size_t)size : KEY_BYTES - 1);
}

/* ---- the stamps of peers ---- */

/* Finds or adds a peer's entry. A new entry gets the peer's last stamp (copies.h) from a metadata
 * row, which the store keeps in memory. The caller holds the lock. */
static struct copies_peer *copies_peer(struct sh_copies *copies, uint64_t node)
{
	char key[KEY_BYTES];
	struct rt_bytes row = {0};
	for (uint32_t i = 0; i < copies->peer_count; i++) {
		if (copies->peers[i].node == node) {
			return &copies->peers[i];
		}
	}
	RT_ARRAY_GROW(copies->peers, copies->peer_cap, copies->peer_count + 1);
	struct copies_peer *peer = &copies->peers[copies->peer_count++];
	*peer = (struct copies_peer){.node = node};
	if (ps_store_meta_get(copies->node->store, copies_key(copies, ROW_STAMP, node, key), &row,
		    NULL) == RT_OK &&
		row.size <= SH_STAMP_MAX) {
		rt_bytes_put(peer->stamp, row);
	}
	rt_bytes_free(row);
	return peer;
}

void sh_copies_note(struct sh_copies *copies, uint64_t node, struct rt_bytes stamp)
{
	uv_mutex_lock(&copies->lock);
	struct copies_peer *peer = copies_peer(copies, node);
	if (stamp.size <= SH_STAMP_MAX && rt_is_printable_ascii(stamp) &&
		!rt_bytes_is(stamp, peer->stamp)) {
		*rt_bytes_put(peer->stamp, stamp) = '\0';
		peer->is_unsaved = true;
	}
	uv_mutex_unlock(&copies->lock);
}

void sh_copies_recall(struct sh_copies *copies, uint64_t node, char out[SH_STAMP_MAX + 1])
{
	uv_mutex_lock(&copies->lock);
	memcpy(out, copies_peer(copies, node)->stamp, SH_STAMP_MAX + 1);
	uv_mutex_unlock(&copies->lock);
}

/* ---- STAMPS: a line with a hash, then the cluster's id, and a line for each peer ---- */

void sh_copies_export(struct sh_copies *copies)
{
	struct pr_buffer text = {0};
	pr_buffer_printf(&text, "%s\n", copies->node->self.cluster);
	uv_mutex_lock(&copies->lock);
	for (uint32_t i = 0; i < copies->peer_count; i++) {
		pr_buffer_printf(
			&text, "%" PRIu64 " %s\n", copies->peers[i].node, copies->peers[i].stamp);
	}
	uv_mutex_unlock(&copies->lock);
	const uint64_t hash = text.failed ? copies->exported : rt_hash(text.data, text.size);
	char *path = ps_path(copies->node->options.dir, STAMPS);
	/* The file is overwritten in place without a sync. The hash in its first line detects a
	 * torn write, and losing the file does no harm as long as nothing else is lost. */
	const int fd =
		hash != copies->exported ? open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600) : -1;
	if (fd >= 0) {
		if (dprintf(fd, "%016" PRIx64 "\n%.*s%c", hash, (int)text.size, text.data, '\0') >
			0) {
			copies->exported = hash;
		}
		close(fd);
	}
	free(path);
	pr_buffer_clear(&text);
}

static void copies_import(struct sh_copies *copies)
{
	char *text = RT_MUST(calloc(1, STAMPS_BYTES)), *at = text;
	(void)ps_file_read_text(copies->node->options.dir, STAMPS, text, STAMPS_BYTES);
	const uint64_t hash = strtoull(at, &at, 16);
	if (*at++ == '\n' && hash == rt_hash(at, strlen(at)) &&
		strncmp(at, copies->node->self.cluster, SH_ID_CHARS) == 0) {
		while ((at = strchr(at, '\n')) != NULL && at[1] != '\0') {
			const uint64_t node = strtoull(at + 1, &at, 10);
			at += *at == ' ';
			if (copies_peer(copies, node)->stamp[0] == '\0') {
				sh_copies_note(copies, node, rt_bytes_of(at, strcspn(at, "\n")));
			}
		}
	}
	free(text);
}

/* ---- what peers remember of this node ---- */

/* Parses a stamp (timelines.h), which says how far a node's data directory has progressed, from the
 * text "era,timeline,progress,URL" into *out. Returns the URL, or NULL for any other text. */
static const char *copies_parse(const char *text, struct sh_stamp *out)
{
	uint64_t *const numbers[] = {&out->era, &out->timeline, &out->progress};
	for (size_t i = 0; text != NULL && i < 3; i++) {
		char *end;
		*numbers[i] = strtoull(text, &end, 16);
		text = *end == ',' ? end + 1 : NULL;
	}
	return text;
}

static void copies_ask_refill(void *arg)
{
	const struct sh_copies *copies = arg;
	char text[1024];
	const char *obstacle = sh_refill_request(copies->node, SH_REFILL_OLD_COPY, copies->why);
	if (obstacle != NULL) {
		snprintf(text, sizeof(text),
			"%s, and it cannot be refilled because %s. Start the node with its newest "
			"directory. If that is lost, run troupe cluster recover on the node with "
			"the "
			"newest data",
			copies->why, obstacle);
		sh_node_refused(copies->node, text);
	}
}

static void copies_cut_off(struct sh_copies *copies, uint64_t witness, const char *original)
{
	char text[1024];
	const char *dir = copies->node->options.dir;
	if (atomic_exchange(&copies->is_cut_off, true)) {
		return;
	}
	if (original != NULL) {
		snprintf(text, sizeof(text),
			"it is a clone of the node at %s, which has stored more since the copy was "
			"made. " SH_CLONE_REMEDY
			". Only if the original is gone for good, let this "
			"copy take its place: touch %s/" SH_REFILLING,
			original, dir);
		sh_node_refused(copies->node, text);
		return;
	}
	snprintf(copies->why, sizeof(copies->why),
		"its directory is an old copy, which lacks writes that node %" PRIu64
		" has seen it make%s",
		witness,
		ps_progress_logged(copies->node->store) == 0
			? ""
			: "; it has taken part since, so acknowledged commands may be lost");
	const int failed = uv_thread_create(&copies->asker, copies_ask_refill, copies);
	copies->has_asker = failed == 0;
	if (failed != 0) {
		sh_node_refused(copies->node, copies->why);
	}
}

bool sh_copies_check(struct sh_copies *copies, const struct sh_identity *peer, const char *own_url)
{
	struct sh_stamp stamp = {0};
	const char *url = copies_parse(peer->stamp, &stamp);
	uv_mutex_lock(&copies->lock);
	/* The stamp is what the peer remembers of this node's data. Its era is the wall-clock time
	 * of the last refill (timelines.h), and the clock may have been set back since. So a node
	 * that is being refilled also accepts an era later than its own. */
	const bool is_whole = url == NULL || sh_timelines_include(&copies->timelines, &stamp) ||
			      (copies->is_refilled && stamp.era > copies->timelines.era);
	uv_mutex_unlock(&copies->lock);
	if (is_whole) {
		return !sh_copies_is_cut_off(copies);
	}
	/* If the peer knows this node at another address and has dialled in, the peer may itself
	 * belong to a cloned cluster. So with another address, only a peer that this node has
	 * dialled can make this node exit. */
	if (strcmp(url, own_url) == 0) {
		copies_cut_off(copies, peer->node, NULL);
	} else if (peer->was_dialled) {
		copies_cut_off(copies, peer->node, url);
	}
	return false;
}

bool sh_copies_is_cut_off(const struct sh_copies *copies)
{
	return atomic_load_explicit(&copies->is_cut_off, memory_order_relaxed);
}

/* ---- shard thread 0 ---- */

static void copies_on_saved(struct ps_round *round, rt_err err)
{
	struct sh_copies *copies = round->arg;
	/* After a failed write, the record of this start of the node (its timeline, timelines.h)
	 * may not be durable. is_writing then stays set, so that the peers are not told that the
	 * store has advanced. */
	copies->is_writing = copies->is_writing && err != RT_OK;
	ps_round_release(round);
}

static void copies_on_noted(struct ps_round *round, rt_err err)
{
	(void)err; /* Ignore a failed write: the regions fail too, and report it. */
	ps_round_release(round);
}

static void copies_write(struct sh_copies *copies, struct rt_bytes key, struct rt_bytes value,
	struct ps_round **round)
{
	struct sh_node *node = copies->node;
	if (*round == NULL) {
		*round = ps_round_acquire(node->writer, rt_system_thread(node->system, 0));
		(*round)->done = copies_on_noted;
		(*round)->arg = copies;
	}
	const rt_err err = ps_round_add_meta(*round, key, value);
	RT_ASSERT(err == RT_OK);
}

/* Records how far the store's logs have been written in the timeline of this start of the node
 * (timelines.h). Writes of metadata rows do not count as progress, or idle nodes would keep storing
 * each other's progress reports. The caller holds the lock. */
static void copies_advance(struct sh_copies *copies, struct ps_round **round)
{
	char key[KEY_BYTES];
	uint8_t row[SH_TIMELINES_BYTES];
	const uint64_t progress = ps_progress_logged(copies->node->store);
	const bool was_open = copies->timelines.is_open;
	if (progress != 0) {
		sh_timelines_advance(&copies->timelines, copies->timeline, progress);
	}
	if (progress != 0 && !was_open) {
		copies_write(copies, copies_key(copies, ROW_TIMELINES, 0, key),
			sh_timelines_encode(&copies->timelines, row), round);
		(*round)->done = copies_on_saved;
		copies->is_writing = true;
	}
}

/* Adds to the write batch whatever has changed of the peers' stamps (the progress of their stores),
 * and of the list of leaders that contradict this node's logs. The caller holds the lock. */
static void copies_save(struct sh_copies *copies, struct ps_round **round)
{
	char key[KEY_BYTES];
	bool has_changed = false;
	for (struct copies_peer *peer = copies->peers;
		peer != NULL && peer < copies->peers + copies->peer_count; peer++) {
		if (peer->is_unsaved) {
			copies_write(copies, copies_key(copies, ROW_STAMP, peer->node, key),
				rt_bytes_str(peer->stamp), round);
		}
		peer->is_unsaved = false;
	}
	for (size_t i = 0; i < copies->group_count; i++) {
		const uint64_t rival = copies->divergences[i].rival;
		if (rival != 0 && rt_get_le(copies->saved_rivals + 8 * i, 8) == 0) {
			rt_log(RT_LOG_ERROR, "node",
				"shard %zu: node %" PRIu64
				" has other committed records than this node, which keeps its own",
				i, rival);
		}
		has_changed = has_changed || rival != rt_get_le(copies->saved_rivals + 8 * i, 8);
		(void)rt_put_le(copies->saved_rivals + 8 * i, rival, 8);
	}
	if (has_changed) {
		copies_write(copies, copies_key(copies, ROW_DIVERGED, 0, key),
			rt_bytes_of(copies->saved_rivals, (size_t)8 * copies->group_count), round);
	}
}

static void copies_tell(struct sh_copies *copies, const struct sh_stamp *stamp, uint64_t now_ms)
{
	struct sh_peers *peers = copies->node->membership.peers;
	char frame[1 + SH_STAMP_MAX + 1];
	if (!copies->is_writing && (copies->is_stopping || stamp->progress != copies->told ||
					   now_ms >= copies->told_ms + REPEAT_MS)) {
		snprintf(frame, sizeof(frame), "%c%" PRIx64 ",%" PRIx64 ",%" PRIx64 ",%s",
			SH_FRAME_STAMP, stamp->era, stamp->timeline, stamp->progress,
			sh_peers_url(peers));
		sh_peers_gossip(peers, rt_bytes_str(frame), copies->round++,
			copies->is_stopping ? 1 : TELL_ROUNDS);
		copies->told = stamp->progress;
		copies->told_ms = now_ms;
	}
}

static void copies_step(struct sh_copies *copies)
{
	struct ps_round *round = NULL;
	const uint64_t now_ms = rt_clock_now_ms();
	uv_mutex_lock(&copies->lock);
	copies_save(copies, &round);
	copies_advance(copies, &round);
	if (copies->bars_rollback && sh_refill_reason(copies->node)[0] == '\0') {
		uint8_t row[SH_SELF_BYTES];
		sh_self_encode(&copies->node->self, row);
		copies_write(copies, rt_bytes_str("self"), rt_bytes_of(row, sizeof(row)), &round);
		copies->bars_rollback = false;
	}
	const struct sh_stamp stamp = sh_timelines_newest(&copies->timelines);
	uv_mutex_unlock(&copies->lock);
	if (round != NULL) {
		ps_writer_submit(copies->node->writer, round);
	}
	copies_tell(copies, &stamp, now_ms);
}

static void copies_on_timer(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_copies *copies = RT_CONTAINER(timer, struct sh_copies, timer);
	const bool has_peers = sh_peers_has_others(copies->node->membership.peers);
	if (has_peers) {
		copies_step(copies);
	}
	rt_timer_start(thread, timer, has_peers ? TELL_MS : REPEAT_MS);
}

void sh_copies_start(struct sh_copies *copies)
{
	if (copies->node->membership.peers != NULL) {
		copies_on_timer(rt_thread_self(), &copies->timer);
	}
}

void sh_copies_stop(struct sh_copies *copies)
{
	rt_timer_stop(rt_thread_self(), &copies->timer);
	copies->is_stopping = true;
	if (sh_peers_has_others(copies->node->membership.peers)) {
		copies_step(copies);
	}
}

/* ---- open and free ---- */

static void copies_open_divergences(struct sh_copies *copies)
{
	struct ps_store *store = copies->node->store;
	char key[KEY_BYTES];
	struct rt_bytes row = {0};
	copies->group_count = ps_store_log_count(store);
	copies->divergences = RT_MUST(calloc(copies->group_count, sizeof(*copies->divergences)));
	copies->saved_rivals = RT_MUST(calloc(copies->group_count, 8));
	if (ps_store_meta_get(store, copies_key(copies, ROW_DIVERGED, 0, key), &row, NULL) ==
			RT_OK &&
		row.size == (size_t)8 * copies->group_count) {
		rt_bytes_put(copies->saved_rivals, row);
	}
	rt_bytes_free(row);
	for (uint32_t i = 0; i < copies->group_count; i++) {
		copies->divergences[i].committed = ps_progress_committed(store, i);
		copies->divergences[i].rival = rt_get_le(copies->saved_rivals + (size_t)8 * i, 8);
	}
}

static rt_err copies_open_timelines(
	struct sh_copies *copies, uint64_t progress, struct rt_errinfo *info)
{
	struct ps_store *store = copies->node->store;
	struct sh_timelines *timelines = &copies->timelines;
	char key[KEY_BYTES];
	uint8_t bytes[SH_TIMELINES_BYTES];
	struct ps_meta_row row = {.key = copies_key(copies, ROW_TIMELINES, 0, key)};
	const bool is_damaged = ps_store_meta_get(store, row.key, &row.value, NULL) == RT_OK &&
				!sh_timelines_decode(row.value, timelines);
	rt_bytes_free(row.value);
	if (is_damaged) {
		return rt_errinfo_set(
			info, RT_E_CORRUPT, "the store's list of timelines is damaged");
	}
	if (!timelines->is_open && !copies->is_refilled) {
		return RT_OK;
	}
	sh_timelines_end(timelines, progress);
	if (copies->is_refilled) {
		const uint64_t now_ms = rt_clock_wall_ms();
		timelines->era = now_ms > timelines->era ? now_ms : timelines->era + 1;
	}
	row.value = sh_timelines_encode(timelines, bytes);
	RT_TRY(ps_store_append(store, NULL, 0, &row, 1, info));
	return ps_store_sync(store, info);
}

rt_err sh_copies_open(struct sh_node *node, uint64_t progress, struct rt_errinfo *info)
{
	struct sh_copies *copies = RT_MUST(calloc(1, sizeof(*copies)));
	const int failed = uv_mutex_init(&copies->lock);
	RT_ASSERT(failed == 0);
	node->copies = copies;
	copies->node = node;
	copies->timeline = sh_node_random();
	copies->is_refilled = sh_refill_is_due(node);
	copies->bars_rollback = sh_refill_reason(node)[0] != '\0';
	rt_timer_init(&copies->timer, copies_on_timer);
	copies_open_divergences(copies);
	copies_import(copies);
	return copies_open_timelines(copies, progress, info);
}

void sh_copies_free(struct sh_copies *copies)
{
	if (copies == NULL) {
		return;
	}
	if (copies->has_asker) {
		uv_thread_join(&copies->asker);
	}
	uv_mutex_destroy(&copies->lock);
	free(copies->divergences);
	free(copies->saved_rivals);
	free(copies->peers);
	free(copies);
}

/* ---- diverged replicas ---- */

struct sh_divergence *sh_copies_divergences(struct sh_copies *copies)
{
	return copies->divergences;
}

void sh_copies_add_status(const struct sh_copies *copies, struct pr_buffer *text)
{
	uint32_t count = 0;
	pr_json_raw(text, PR_FIELD(divergences), "[");
	for (uint32_t i = 0; i < copies->group_count; i++) {
		const uint64_t rival = copies->divergences[i].rival;
		if (rival != 0) {
			pr_buffer_str(text, count++ == 0 ? "{" : ",{");
			pr_json_uint(text, PR_FIELD(shard), i);
			pr_json_uint(text, PR_FIELD(node), rival);
			pr_buffer_str(text, "}");
		}
	}
	pr_buffer_str(text, "]");
	pr_json_uint(text, PR_FIELD(diverged), count);
}
