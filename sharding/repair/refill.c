/* refill.c - writes and reads the files of a refill, and ends it when all replicas are complete. */
#include "sharding/repair/refill.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>

#include "persistence/files.h"
#include "proto/status_fields.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/background.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "sharding/node/node_core.h"
#include "sharding/replica/restart_mark.h"

/* The contents of two files. SH_REFILLING holds a letter for the sh_refill_kind, the store's key,
 * and the reason for the refill. MEMBER holds the incarnation (how often a node has opened this
 * data directory), the number of replaced stores and the day of the last replacement, the store's
 * key, and a Joined message as JSON. */
#define MEMBER       "members.last"
/* A file that exists while a replica's committed log contradicts its leader's (divergence.h). It
 * lets the node know of that divergence even when the store cannot be opened. */
#define DIVERGED     "diverged"
#define MEMBER_BYTES (256u * 1024u)
#define REASON_BYTES 400u
#define KIND_LETTERS "od"
/* The letter that replaces the sh_refill_kind's letter in the file SH_REFILLING when the refill has
 * begun, that is, once the replicas are barred from voting until they have caught up (amnesia). */
#define HAS_BEGUN    'b'
/* A refill needs at least this many replicas and nodes, so that the others form a majority without
 * this node. */
#define REPLICAS_MIN 3u
#define STORES_A_DAY 10u
#define DAY_MS       86400000u
#define LOOK_NS      (200u * RT_NS_PER_MS)
#define WATCH_NS     (1000u * RT_NS_PER_MS)
#define RETRY_NS     (5000u * RT_NS_PER_MS)

struct refill_tally {
	uint64_t count, day;
};

struct sh_refill {
	struct sh_node *node;
	/* read from the file "refilling" when the node starts */
	char key[SH_ID_CHARS + 1], reason[REASON_BYTES];
	bool has_begun; /* SH_REFILLING had HAS_BEGUN */
	struct refill_tally replaced;
	_Atomic bool is_running, has_set_aside, has_peers;

	/* the marker file named DIVERGED exists; used by the refill thread */
	bool is_marked;
	uv_mutex_t asking;           /* held during sh_refill_request, and while the refill ends */
	bool is_asked[2];            /* a restart was requested; indexed by sh_refill_kind */
	struct rt_background thread; /* its lock guards the fields below */
	bool is_changed;
	char *member; /* JSON for MEMBER; empty to remove the file; NULL if not known yet */
};

struct sh_refill *sh_refill_new(struct sh_node *node)
{
	struct sh_refill *refill = RT_MUST(calloc(1, sizeof(*refill)));
	const int failed = uv_mutex_init(&refill->asking);
	RT_ASSERT(failed == 0);
	rt_background_init(&refill->thread);
	refill->node = node;
	return refill;
}

void sh_refill_free(struct sh_refill *refill)
{
	uv_mutex_destroy(&refill->asking);
	rt_background_done(&refill->thread);
	free(refill->member);
	free(refill);
}

/* ---- the file MEMBER ---- */

struct member_file {
	/* the node's identity; only its fields `key` and `incarnation` are set */
	struct sh_self self;
	struct refill_tally replaced;
	Troupe__Cluster__Joined *joined; /* NULL if the file MEMBER is missing or damaged */
};

static struct member_file member_read(const struct sh_node *node)
{
	struct member_file file = {0};
	struct rt_errinfo info = {0};
	struct rt_bytes packed = {0};
	char *text = RT_MUST(calloc(1, MEMBER_BYTES)), *at = text;
	(void)ps_file_read_text(node->options.dir, MEMBER, text, MEMBER_BYTES);
	file.self.incarnation = strtoull(at, &at, 10);
	file.replaced.count = strtoull(at, &at, 10);
	file.replaced.day = strtoull(at, &at, 10);
	if (strlen(at) > 1 + SH_ID_CHARS &&
		pr_json_parse(&troupe__cluster__joined__descriptor,
			rt_bytes_str(at + 1 + SH_ID_CHARS), &packed, &info) == RT_OK) {
		memcpy(file.self.key, at + 1, SH_ID_CHARS);
		file.joined =
			pr_validate_unpack(&troupe__cluster__joined__descriptor, NULL, packed);
	}
	if (file.joined != NULL && (file.joined->node == 0 || file.joined->shard_count == 0 ||
					   strlen(file.joined->cluster) != SH_ID_CHARS)) {
		troupe__cluster__joined__free_unpacked(file.joined, NULL);
		file.joined = NULL;
	}
	rt_bytes_free(packed);
	free(text);
	return file;
}

static rt_err member_write(
	const struct sh_refill *refill, const char *json, struct rt_errinfo *info)
{
	const struct sh_node *node = refill->node;
	struct pr_buffer text = {0};
	if (json[0] == '\0') {
		return sh_node_has_file(node->options.dir, MEMBER)
			       ? ps_file_remove(node->options.dir, MEMBER, info)
			       : RT_OK;
	}
	pr_buffer_printf(&text, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %s\n", node->self.incarnation,
		refill->replaced.count, refill->replaced.day, node->self.key);
	pr_buffer_add(&text, json, strlen(json) + 1);
	const rt_err err = text.failed ? rt_errinfo_set(info, RT_E_NOMEM, "out of memory")
				       : ps_file_write(node->options.dir, MEMBER, text.data, info);
	pr_buffer_clear(&text);
	return err;
}

static void member_print(const struct sh_node *node, const Troupe__Cluster__ClusterState *state,
	struct pr_buffer *json)
{
	Troupe__Cluster__Member *members[SH_CLUSTER_NODES_MAX];
	Troupe__Cluster__Joined joined = TROUPE__CLUSTER__JOINED__INIT;
	for (size_t i = 0; i < state->n_members && joined.n_members < SH_CLUSTER_NODES_MAX; i++) {
		if (state->members[i]->state != SH_NODE_LEFT) {
			members[joined.n_members++] = state->members[i];
		}
	}
	joined.members = members;
	joined.cluster = state->cluster;
	joined.node = node->self.node;
	joined.shard_count = state->shard_count;
	joined.feature_level = state->feature_level;
	joined.needed_version = state->needed_version;
	pr_json_print_message(&joined.base, json);
}

void sh_refill_note_state(struct sh_node *node, const Troupe__Cluster__ClusterState *state)
{
	struct sh_refill *refill = node->refill;
	struct pr_buffer json = {0};
	const bool has_peers =
		state->replication >= REPLICAS_MIN && sh_cluster_size(state) >= REPLICAS_MIN;
	refill->has_peers = has_peers;
	if (has_peers) {
		member_print(node, state, &json);
	}
	pr_buffer_add(&json, "", 1);
	uv_mutex_lock(&refill->thread.lock);
	if (!json.failed && (refill->member == NULL || strcmp(refill->member, json.data) != 0)) {
		free(refill->member);
		refill->member = RT_MUST(strdup(json.data));
		refill->is_changed = true;
		uv_cond_signal(&refill->thread.wake);
	}
	uv_mutex_unlock(&refill->thread.lock);
	pr_buffer_clear(&json);
}

/* ---- diverged replicas ---- */

bool sh_refill_has_diverged(const struct sh_node *node)
{
	if (node->copies == NULL) {
		return sh_node_has_file(node->options.dir, DIVERGED);
	}
	const struct sh_divergence *divergences = sh_copies_divergences(node->copies);
	for (uint32_t i = 0; i < ps_store_log_count(node->store); i++) {
		if (divergences[i].rival != 0) {
			return true;
		}
	}
	return false;
}

static rt_err refill_mark_divergence(struct sh_refill *refill, struct rt_errinfo *info)
{
	const char *dir = refill->node->options.dir;
	const bool has_diverged = sh_refill_has_diverged(refill->node);
	if (has_diverged != refill->is_marked) {
		RT_TRY(has_diverged ? ps_file_write(dir, DIVERGED, "\n", info)
				    : ps_file_remove(dir, DIVERGED, info));
		refill->is_marked = has_diverged;
	}
	return RT_OK;
}

/* ---- asking for a refill ---- */

static rt_err refill_write(const struct sh_node *node, char letter, const char *key,
	const char *why, struct rt_errinfo *info)
{
	char text[2 + SH_ID_CHARS + REASON_BYTES];
	snprintf(text, sizeof(text), "%c%s %s", letter, key, why);
	return ps_file_write(node->options.dir, SH_REFILLING, text, info);
}

static const char *refill_find_obstacle(
	const struct sh_node *node, enum sh_refill_kind kind, const struct member_file *file)
{
	if (node->options.restart == NULL || node->options.cluster.listen == NULL ||
		(file->joined == NULL &&
			!(kind == SH_REFILL_OLD_COPY && node->refill->has_peers))) {
		return "this node knows of no two other replicas";
	}
	if (kind == SH_REFILL_DAMAGED && sh_refill_has_diverged(node)) {
		return "this node has committed records that the other nodes lack";
	}
	if (kind == SH_REFILL_DAMAGED && sh_node_has_file(node->options.dir, SH_SET_ASIDE)) {
		return "an earlier damaged store is still in " SH_SET_ASIDE;
	}
	if (kind == SH_REFILL_DAMAGED && file->replaced.count >= STORES_A_DAY &&
		file->replaced.day == rt_clock_wall_ms() / DAY_MS) {
		return "this node's store has been damaged too often today";
	}
	return NULL;
}

/* Reads the file MEMBER, which records the node's cluster membership outside the store. If that
 * file is damaged too, a running node first rewrites it from memory. */
static struct member_file member_renew(struct sh_refill *refill)
{
	struct rt_errinfo info = {0};
	const struct member_file file = member_read(refill->node);
	uv_mutex_lock(&refill->thread.lock);
	char *member = file.joined == NULL && refill->member != NULL
			       ? RT_MUST(strdup(refill->member))
			       : NULL;
	uv_mutex_unlock(&refill->thread.lock);
	const bool is_renewed = member != NULL && member_write(refill, member, &info) == RT_OK;
	free(member);
	return is_renewed ? member_read(refill->node) : file;
}

const char *sh_refill_request(struct sh_node *node, enum sh_refill_kind kind, const char *why)
{
	struct sh_refill *refill = node->refill;
	struct rt_errinfo info = {0};
	uv_mutex_lock(&refill->asking);
	const struct member_file file = member_renew(refill);
	const char *obstacle = refill_find_obstacle(node, kind, &file);
	const char *key = kind == SH_REFILL_DAMAGED ? file.self.key : node->self.key;
	if (obstacle == NULL && !refill->is_asked[kind] && !refill->is_asked[SH_REFILL_DAMAGED]) {
		if (refill_write(node, KIND_LETTERS[kind], key, why, &info) == RT_OK) {
			refill->is_asked[kind] = sh_node_restart(node, why);
		} else {
			rt_log(RT_LOG_ERROR, "node", "%s", info.text);
			obstacle = "the file " SH_REFILLING " cannot be written";
		}
	}
	uv_mutex_unlock(&refill->asking);
	troupe__cluster__joined__free_unpacked(file.joined, NULL);
	return obstacle;
}

rt_err sh_refill_on_damaged_start(struct sh_node *node, struct rt_errinfo *info)
{
	const char *obstacle =
		sh_refill_request(node, SH_REFILL_DAMAGED, rt_errinfo_text(info, RT_E_CORRUPT));
	if (obstacle == NULL) {
		return RT_E_CLOSED;
	}
	if (sh_node_has_file(node->options.dir, MEMBER) || node->options.cluster.join != NULL) {
		rt_log(RT_LOG_ERROR, "node",
			"the other nodes cannot refill this one, because %s. Keep %s, and start "
			"the "
			"node with --join and an empty directory on a sound disk",
			obstacle, node->options.dir);
	} else {
		rt_log(RT_LOG_ERROR, "node",
			"keep %s. If other nodes have the data, start this one with --join and an "
			"empty directory; otherwise restore a backup",
			node->options.dir);
	}
	return RT_E_CORRUPT;
}

rt_err sh_refill_cancel(const char *dir, struct rt_errinfo *info)
{
	RT_TRY(ps_file_remove(dir, DIVERGED, info));
	RT_TRY(ps_file_remove(dir, MEMBER, info));
	return ps_file_remove(dir, SH_REFILLING, info);
}

/* ---- the start ---- */

rt_err sh_refill_set_aside(
	struct sh_node *node, Troupe__Cluster__Joined **out, struct rt_errinfo *info)
{
	struct sh_refill *refill = node->refill;
	const char *dir = node->options.dir;
	char text[2 + SH_ID_CHARS + REASON_BYTES] = "";
	const struct member_file file = member_read(node);
	refill->replaced = file.replaced;
	refill->has_peers = file.joined != NULL;
	refill->is_running = sh_node_has_file(node->options.dir, SH_REFILLING);
	(void)ps_file_read_text(dir, SH_REFILLING, text, sizeof(text));
	if (strlen(text) > 2 + SH_ID_CHARS) {
		memcpy(refill->key, text + 1, SH_ID_CHARS);
	}
	snprintf(refill->reason, sizeof(refill->reason), "%s",
		refill->key[0] != '\0' ? text + 2 + SH_ID_CHARS : "the cause is not known");
	const bool has_store = sh_node_has_file(node->options.dir, "db");
	const bool is_damaged = text[0] == KIND_LETTERS[SH_REFILL_DAMAGED] &&
				!sh_node_has_file(node->options.dir, SH_SET_ASIDE);
	refill->has_begun = text[0] == HAS_BEGUN && has_store;
	*out = NULL;
	if (file.joined == NULL || strcmp(refill->key, file.self.key) != 0 ||
		(has_store && !is_damaged)) {
		troupe__cluster__joined__free_unpacked(file.joined, NULL);
		return RT_OK;
	}
	const uint64_t today = rt_clock_wall_ms() / DAY_MS;
	refill->replaced = (struct refill_tally){
		file.replaced.day == today ? file.replaced.count + 1 : 1, today};
	node->self = file.self;
	char *from = ps_path(dir, "db"), *to = ps_path(dir, SH_SET_ASIDE);
	const rt_err err = has_store ? ps_dir_rename(dir, from, to, info) : RT_OK;
	free(from);
	free(to);
	*out = err == RT_OK ? file.joined : NULL;
	troupe__cluster__joined__free_unpacked(err == RT_OK ? NULL : file.joined, NULL);
	return err;
}

rt_err sh_refill_open(struct sh_node *node, struct rt_errinfo *info)
{
	struct sh_refill *refill = node->refill;
	Troupe__Cluster__ClusterTable *table = sh_region_stored_table(node->store);
	/* A new store's first cluster table has only members, and no shard count; skip it. */
	if (table != NULL && table->state->shard_count != 0) {
		sh_refill_note_state(node, table->state);
	}
	troupe__cluster__cluster_table__free_unpacked(table, NULL);
	refill->has_set_aside = sh_node_has_file(node->options.dir, SH_SET_ASIDE);
	if (!refill->is_running) {
		return RT_OK;
	}
	/* The store's random key is not the one saved with the refill, so this is not the store
	 * that lost data. Abandon the refill. */
	if (refill->key[0] != '\0' && strcmp(refill->key, node->self.key) != 0) {
		refill->is_running = false;
		RT_TRY(ps_file_remove(node->options.dir, MEMBER, info));
		return ps_file_remove(node->options.dir, SH_REFILLING, info);
	}
	rt_log(RT_LOG_WARN, "node",
		"this node has lost data, and does not vote until the other nodes have refilled "
		"it: %s",
		refill->reason);
	if (refill->has_begun) {
		return RT_OK;
	}
	RT_TRY(sh_mark_store_amnesia(node->store, info));
	return refill_write(node, HAS_BEGUN, node->self.key, refill->reason, info);
}

/* ---- while the node runs ---- */

static uint32_t refill_count_unfilled(const struct sh_node *node)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < node->thread_count; i++) {
		count += sh_region_unfilled(node->regions[i]);
	}
	return count;
}

static rt_err refill_end(struct sh_refill *refill, struct rt_errinfo *info)
{
	const char *dir = refill->node->options.dir;
	char *set_aside = ps_path(dir, SH_SET_ASIDE);
	uv_mutex_lock(&refill->asking);
	const bool may_end = !refill->is_asked[0] && !refill->is_asked[1] && !refill->node->failed;
	rt_err err = may_end ? ps_dir_remove(set_aside, info) : RT_OK;
	err = may_end && err == RT_OK ? ps_file_remove(dir, SH_REFILLING, info) : err;
	uv_mutex_unlock(&refill->asking);
	free(set_aside);
	if (may_end && err == RT_OK) {
		refill->has_set_aside = refill->is_running = false;
		rt_log(RT_LOG_INFO, "node", "the other nodes have refilled this node");
	}
	return err;
}

/* Rewrites the file MEMBER if it has changed, ends a completed refill, and saves what the node
 * knows of diverged replicas and of its peers' stores. The caller holds the lock, which is released
 * during the I/O. */
static rt_err refill_step(struct sh_refill *refill, struct rt_errinfo *info)
{
	char *member = refill->is_changed ? RT_MUST(strdup(refill->member)) : NULL;
	refill->is_changed = false;
	uv_mutex_unlock(&refill->thread.lock);
	rt_err err = member != NULL ? member_write(refill, member, info) : RT_OK;
	const bool is_unwritten = err != RT_OK;
	if (refill->is_running && refill_count_unfilled(refill->node) == 0) {
		err = refill_end(refill, info);
	}
	err = err == RT_OK ? refill_mark_divergence(refill, info) : err;
	if (refill->has_peers) {
		sh_copies_export(refill->node->copies);
	}
	free(member);
	uv_mutex_lock(&refill->thread.lock);
	refill->is_changed = refill->is_changed || is_unwritten;
	return err;
}

static void refill_run(void *arg)
{
	struct sh_refill *refill = arg;
	prctl(PR_SET_NAME, "sh-refill");
	uv_mutex_lock(&refill->thread.lock);
	while (!refill->thread.stopping) {
		struct rt_errinfo info = {0};
		const rt_err err = refill_step(refill, &info);
		if (err != RT_OK) {
			rt_log(RT_LOG_WARN, "node", "%s", info.text);
		}
		if (refill->thread.stopping || (err == RT_OK && refill->is_changed)) {
			continue;
		}
		if (err != RT_OK || refill->is_running) {
			(void)uv_cond_timedwait(&refill->thread.wake, &refill->thread.lock,
				err != RT_OK ? RETRY_NS : LOOK_NS);
		} else if (refill->has_peers) {
			(void)uv_cond_timedwait(
				&refill->thread.wake, &refill->thread.lock, WATCH_NS);
		} else {
			uv_cond_wait(&refill->thread.wake, &refill->thread.lock);
		}
	}
	uv_mutex_unlock(&refill->thread.lock);
}

rt_err sh_refill_start(struct sh_node *node, struct rt_errinfo *info)
{
	struct sh_refill *refill = node->refill;
	if (node->membership.peers == NULL) {
		return RT_OK;
	}
	refill->is_marked = sh_node_has_file(node->options.dir, DIVERGED);
	return rt_background_start(&refill->thread, refill_run, refill)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_NOMEM, "cannot start a thread");
}

void sh_refill_stop(struct sh_node *node)
{
	rt_background_stop(&node->refill->thread);
}

const char *sh_refill_reason(const struct sh_node *node)
{
	return node->refill->is_running ? node->refill->reason : "";
}

bool sh_refill_is_due(const struct sh_node *node)
{
	return node->refill->is_running && !node->refill->has_begun;
}

bool sh_refill_has_set_aside(const struct sh_node *node)
{
	return node->refill->has_set_aside && sh_node_has_file(node->options.dir, SH_SET_ASIDE);
}

void sh_refill_add_status(const struct sh_node *node, struct pr_buffer *text)
{
	pr_json_text(text, PR_FIELD(refilling), sh_refill_reason(node));
	pr_json_uint(text, PR_FIELD(unfilled), refill_count_unfilled(node));
}
