/* peers.c - connects the transport to the node: keeps the table of known members, dials them,
 * and passes their frames on to the inboxes (inboxes.h). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/catalog/features.h"
#include "proto/status_fields.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "runtime/base/version.h"
#include "sharding/cluster/version.h"
#include "sharding/node/crash_log.h"
#include "sharding/node/fanout.h"
#include "sharding/node/inboxes.h"
#include "sharding/node/peers_core.h"
#include "sharding/repair/repair.h"
#include "sharding/repair/scrub.h"
#include "sharding/transport/outgoing.h"
#include "sharding/transport/relay.h"
#include "sharding/transport/transport.h"

#define NEIGHBOUR_MS 5000u /* the regions renew this every second */

struct sh_known_peer *sh_peers_find(const struct sh_peers *peers, uint64_t node)
{
	for (uint32_t i = 0; i < peers->known_count; i++) {
		if (peers->known[i].node == node) {
			return &peers->known[i];
		}
	}
	return NULL;
}

/* ---- delivery to the shard threads ---- */

static void on_intake(uv_poll_t *poll, int status, int events)
{
	const struct sh_peers *peers = poll->data;
	(void)status;
	(void)events;
	sh_transport_take(peers->transport);
}

/* If the node has only one shard thread, lets that thread read the peers' sockets itself. With
 * several shard threads, reading is left to the transport: most frames would have to be passed to
 * another thread anyway, and would wait whenever the reading shard thread is busy. */
static void peers_borrow(struct sh_peers *peers)
{
	if (rt_system_thread_count(peers->node->system) > 1) {
		return;
	}
	uv_loop_t *loop = rt_thread_loop(rt_system_thread(peers->node->system, 0));
	peers->intake.data = peers;
	peers->lent =
		uv_poll_init(loop, &peers->intake, sh_transport_lend(peers->transport)) == 0 &&
		uv_poll_start(&peers->intake, UV_READABLE, on_intake) == 0;
	if (!peers->lent) {
		sh_transport_recall(peers->transport);
	}
}

void sh_peers_recall(struct sh_peers *peers)
{
	if (peers != NULL) {
		sh_transport_recall(peers->transport);
	}
}

void sh_peers_mute(struct sh_peers *peers)
{
	peers->is_muted = true;
	sh_transport_recall(peers->transport);
}

void sh_peers_drain(struct sh_peers *peers, struct rt_thread *thread)
{
	if (peers->lent) {
		sh_transport_take(peers->transport);
	}
	sh_inboxes_drain(peers->inboxes, thread);
}

static void on_receive(void *arg, struct sh_frame *frame)
{
	struct sh_peers *peers = arg;
	if (!sh_relay_receive(peers->relay, frame->lane, &frame->from, &frame->bytes)) {
		/* The relay has consumed the frame: it was a probe, or for another node. */
	} else if (frame->lane == SH_LANE_CALL && frame->bytes.data[0] == SH_FRAME_CRASHES) {
		sh_crash_log_heard(rt_bytes_of(frame->bytes.data + 1, frame->bytes.size - 1));
	} else if (frame->lane == SH_LANE_CALL && frame->bytes.data[0] == SH_FRAME_STAMP) {
		sh_copies_note(peers->node->copies, frame->from,
			rt_bytes_of(frame->bytes.data + 1, frame->bytes.size - 1));
	} else if (frame->lane == SH_LANE_CALL && frame->bytes.data[0] == SH_FRAME_HEALTH) {
		uv_mutex_lock(&peers->lock);
		struct sh_known_peer *known = sh_peers_find(peers, frame->from);
		if (known != NULL) {
			sh_health_keep(&known->health, frame->bytes);
		}
		uv_mutex_unlock(&peers->lock);
	} else if (frame->lane == SH_LANE_CALL && frame->bytes.data[0] == SH_FRAME_SCRUB) {
		sh_scrub_take_frame(peers->node->scrub, frame->from, frame->bytes);
	} else if (frame->lane == SH_LANE_CALL && frame->bytes.data[0] == SH_FRAME_REPAIR) {
		sh_repair_on_frame(peers->node->repair, frame->from, frame->bytes);
	} else if (!peers->is_muted && !sh_copies_is_cut_off(peers->node->copies)) {
		sh_inboxes_put_frame(peers->inboxes, frame);
	}
	sh_frame_release(frame);
}

static void on_changed(void *arg, uint64_t node, bool up)
{
	struct sh_peers *peers = arg;
	rt_log(RT_LOG_INFO, "peers", "node %llu %s", (unsigned long long)node,
		up ? "is connected" : "cannot be reached");
	uv_mutex_lock(&peers->lock);
	struct sh_known_peer *known = sh_peers_find(peers, node);
	if (known != NULL) {
		known->up = up;
	}
	peers->was_connected = peers->was_connected || up;
	peers->up_count += up ? 1u : 0u;
	peers->up_count -= up || peers->up_count == 0 ? 0u : 1u;
	peers->refused_since_ms = up ? 0 : peers->refused_since_ms;
	uv_mutex_unlock(&peers->lock);
	sh_relay_changed(peers->relay, node, up);
}

static void on_reachable(void *arg, uint64_t node, bool up)
{
	const struct sh_peers *peers = arg;
	if (up) {
		sh_crash_log_connected();
	}
	sh_inboxes_put_link(peers->inboxes, node, up);
}

/* ---- dialling peers ---- */

/* Dials the node at the URL, or disconnects it if the URL is empty. */
static void peers_connect(struct sh_peers *peers, uint64_t node, const char *url)
{
	rt_err err = sh_transport_peer(peers->transport, node, url[0] == '\0' ? NULL : url);
	if (err != RT_OK) {
		rt_log(RT_LOG_WARN, "peers", "cannot dial node %llu at %s: %s",
			(unsigned long long)node, url, rt_err_text(err));
	}
}

/* A request to dial, posted to a shard thread because the transport must not be called from its own
 * callback. */
struct dial {
	struct rt_post post; /* must be the first member */
	struct sh_peers *peers;
	uint64_t node;
	char url[SH_PEERS_TEXT_MAX];
};

static void peers_dial(struct rt_thread *thread, struct rt_post *post)
{
	struct dial *dial = (struct dial *)post;
	(void)thread;
	/* Dialling a node that has left would undo its disconnection. */
	uv_mutex_lock(&dial->peers->lock);
	bool left = sh_peers_find(dial->peers, dial->node)->left;
	uv_mutex_unlock(&dial->peers->lock);
	if (!left && !atomic_load_explicit(&dial->peers->closed, memory_order_acquire)) {
		peers_connect(dial->peers, dial->node, dial->url);
	}
	free(dial);
}

void sh_peers_dial_later(struct sh_peers *peers, uint64_t node, const char *url)
{
	struct dial *later = RT_MUST(malloc(sizeof(*later)));
	*later = (struct dial){.post.run = peers_dial, .peers = peers, .node = node};
	snprintf(later->url, sizeof(later->url), "%s", url);
	rt_thread_post(rt_system_thread(peers->node->system, 0), &later->post);
}

/* Returns the member's software version. What its handshake showed takes precedence over the
 * cluster table, in which a coordinator of an old release records no versions, or stale ones. */
static const char *peers_version_of(const struct sh_known_peer *known)
{
	if (known->greeted && known->feature_level == 0) {
		return sh_build_version(NULL);
	}
	return known->version;
}

static void on_foreign(void *arg, const struct sh_identity *who, uint64_t target)
{
	struct sh_peers *peers = arg;
	if (!sh_peers_has_others(peers)) {
		sh_node_on_foreign(peers->node, who, target);
	}
}

static void on_recall(void *arg, uint64_t node, char out[SH_STAMP_MAX + 1])
{
	sh_copies_recall(((struct sh_peers *)arg)->node->copies, node, out);
}

/* ---- broken links ---- */

static void on_tick(void *arg)
{
	struct sh_peers *peers = arg;
	uint64_t members[SH_CLUSTER_KNOWN_MAX];
	uint32_t count = 0;
	uv_mutex_lock(&peers->lock);
	for (uint32_t i = 0; i < peers->known_count && count < SH_CLUSTER_KNOWN_MAX; i++) {
		if (!peers->known[i].hung_up && peers->known[i].node != peers->node->self.node) {
			members[count++] = peers->known[i].node;
		}
	}
	uv_mutex_unlock(&peers->lock);
	sh_relay_tick(peers->relay, members, count);
}

static const struct sh_transport_port port = {
	.tick = on_tick,
	.receive = on_receive,
	.changed = on_changed,
	.known = sh_peers_on_known,
	.refused = sh_peers_on_refused,
	.believed = sh_peers_on_believed,
	.foreign = on_foreign,
	.recall = on_recall,
};

/* Records the member. Returns true if it must be dialled at `url`, or disconnected if `url` is
 * empty. */
static bool peers_take_node(
	struct sh_peers *peers, const Troupe__Cluster__Member *member, char url[SH_PEERS_TEXT_MAX])
{
	struct sh_known_peer *known = sh_peers_find(peers, member->node);
	if (known == NULL) {
		RT_ARRAY_GROW(peers->known, peers->known_cap, peers->known_count + 1);
		known = &peers->known[peers->known_count++];
		*known = (struct sh_known_peer){.node = member->node, .health.node = member->node};
	}
	snprintf(known->key, sizeof(known->key), "%s", member->key);
	snprintf(known->health.name, sizeof(known->health.name), "%s", member->name);
	known->health.dead = member->state == TROUPE__CLUSTER__NODE_STATE__NODE_DEAD;
	snprintf(known->version, sizeof(known->version), "%s",
		member->build != NULL ? member->build->version : "");
	/* A member's identity and `left` flag stay once set, even if an older cluster table
	 * arrives. */
	if (known->identity[0] == '\0') {
		snprintf(known->identity, sizeof(known->identity), "%s", member->identity);
	}
	known->left |= member->state == TROUPE__CLUSTER__NODE_STATE__NODE_LEFT;
	if (member->peer[0] != '\0' && strcmp(known->told, member->peer) != 0) {
		snprintf(known->told, sizeof(known->told), "%s", member->peer);
		snprintf(known->url, sizeof(known->url), "%s", member->peer);
	}
	/* A node that was downgraded just before the cluster's upgrade may still be connected, so
	 * disconnect it. It is redialled when the next cluster table arrives, or once it connects
	 * with a newer version. */
	bool hang_up = known->left || (known->up && known->feature_level < peers->feature_level);
	known->hung_up = hang_up;
	snprintf(url, SH_PEERS_TEXT_MAX, "%s", hang_up ? "" : known->url);
	return member->node != peers->node->self.node && (hang_up || url[0] != '\0');
}

void sh_peers_note_neighbours(struct sh_peers *peers, const uint64_t *nodes, size_t count)
{
	if (peers == NULL || !rt_array_has_u64(nodes, count, peers->node->self.node)) {
		return;
	}
	const uint64_t until_ms = rt_clock_now_ms() + NEIGHBOUR_MS;
	uv_mutex_lock(&peers->lock);
	for (size_t i = 0; i < count; i++) {
		struct sh_known_peer *known = sh_peers_find(peers, nodes[i]);
		if (known != NULL) {
			known->neighbour_until_ms = until_ms;
		}
	}
	uv_mutex_unlock(&peers->lock);
}

void sh_peers_nodes(struct sh_peers *peers, const Troupe__Cluster__ClusterState *state)
{
	Troupe__Cluster__Member *const *members = state->members;
	uv_mutex_lock(&peers->lock);
	if (state->feature_level > peers->feature_level) {
		peers->feature_level = state->feature_level;
		snprintf(peers->needed_version, sizeof(peers->needed_version), "%s",
			state->needed_version);
	}
	uv_mutex_unlock(&peers->lock);
	for (size_t i = 0; i < state->n_members; i++) {
		char url[SH_PEERS_TEXT_MAX];
		uv_mutex_lock(&peers->lock);
		bool connect = peers_take_node(peers, members[i], url);
		uv_mutex_unlock(&peers->lock);
		if (connect) {
			peers_connect(peers, members[i]->node, url);
		}
	}
	for (size_t i = 0; i < state->n_placements; i++) {
		const Troupe__Cluster__Placement *planned = state->placements[i];
		sh_peers_note_neighbours(peers, planned->replicas, planned->n_replicas);
	}
}

bool sh_peers_has_others(struct sh_peers *peers)
{
	if (peers == NULL) {
		return false;
	}
	uv_mutex_lock(&peers->lock);
	const bool has_others = peers->known_count > 1; /* The count includes this node. */
	uv_mutex_unlock(&peers->lock);
	return has_others;
}

void sh_peers_add_damaged_frames(const struct sh_peers *peers, struct pr_buffer *text)
{
	const struct sh_damaged_frames damaged =
		peers != NULL && peers->transport != NULL
			? sh_transport_damaged_frames(peers->transport)
			: (struct sh_damaged_frames){0};
	pr_json_uint(text, PR_FIELD(damagedFrames), damaged.count);
	if (damaged.count > 0) {
		pr_json_uint(text, PR_FIELD(lastDamagedFrom), damaged.from);
		pr_json_uint(text, PR_FIELD(lastDamagedAgoMs), rt_clock_now_ms() - damaged.at_ms);
	}
}

void sh_peers_moved(struct sh_peers *peers, uint64_t node, const char *url)
{
	uv_mutex_lock(&peers->lock);
	struct sh_known_peer *known = sh_peers_find(peers, node);
	bool moved = node != peers->node->self.node && known != NULL && !known->left &&
		     !known->up && strlen(url) < sizeof(known->url) && strcmp(known->url, url) != 0;
	if (moved) {
		snprintf(known->url, sizeof(known->url), "%s", url);
	}
	uv_mutex_unlock(&peers->lock);
	if (moved) {
		rt_log(RT_LOG_INFO, "peers", "node %llu is at %s now", (unsigned long long)node,
			url);
		sh_peers_dial_later(peers, node, url);
	}
}

void sh_peers_add_versions(struct sh_peers *peers, struct pr_buffer *text)
{
	const char *separator = "";
	pr_buffer_str(text, "[");
	if (peers != NULL) {
		uv_mutex_lock(&peers->lock);
		for (uint32_t i = 0; i < peers->known_count; i++) {
			const struct sh_known_peer *known = &peers->known[i];
			const char *version = peers_version_of(known);
			if (!known->left && known->node != peers->node->self.node &&
				version[0] != '\0' && strcmp(version, rt_version()) != 0) {
				pr_buffer_printf(text, "%s{", separator);
				pr_json_uint(text, PR_FIELD(node), known->node);
				pr_json_text(text, PR_FIELD(version), version);
				pr_buffer_str(text, "}");
				separator = ",";
			}
		}
		uv_mutex_unlock(&peers->lock);
	}
	pr_buffer_str(text, "]");
}

/* ---- wire ---- */

static rt_err wire_send(void *arg, uint64_t node, enum sh_lane lane, struct rt_bytes frame)
{
	const struct sh_peers *peers = arg;
	return sh_copies_is_cut_off(peers->node->copies)
		       ? RT_E_CLOSED
		       : sh_transport_send(peers->transport, node, lane, frame);
}

static rt_err wire_send_compressed(
	void *arg, uint64_t node, enum sh_lane lane, struct rt_bytes frame)
{
	const struct sh_peers *peers = arg;
	return sh_copies_is_cut_off(peers->node->copies)
		       ? RT_E_CLOSED
		       : sh_transport_send_compressed(peers->transport, node, lane, frame);
}

static bool wire_up(void *arg, uint64_t node)
{
	return sh_transport_up(((struct sh_peers *)arg)->transport, node);
}

uint32_t sh_peers_send_all(struct sh_peers *peers, struct rt_bytes frame)
{
	uint32_t count = 0;
	for (uint32_t i = 0; peers != NULL; i++) {
		/* Send outside the lock, because the transport's thread needs the lock. */
		uv_mutex_lock(&peers->lock);
		uint64_t node = i < peers->known_count ? peers->known[i].node : 0;
		uv_mutex_unlock(&peers->lock);
		if (node == 0) {
			break;
		}
		const struct sh_wire *wire = sh_peers_wire(peers);
		count += wire->send(wire->arg, node, SH_LANE_CALL, frame) == RT_OK;
	}
	return count;
}

void sh_peers_gossip(struct sh_peers *peers, struct rt_bytes frame, uint32_t round, uint32_t rounds)
{
	const struct sh_wire *wire = sh_peers_wire(peers);
	const uint64_t now_ms = rt_clock_now_ms();
	struct sh_fanout_peer all[SH_CLUSTER_KNOWN_MAX];
	uint32_t count = 0;
	uv_mutex_lock(&peers->lock);
	for (uint32_t i = 0; i < peers->known_count && count < SH_CLUSTER_KNOWN_MAX; i++) {
		const struct sh_known_peer *known = &peers->known[i];
		if (wire->up(wire->arg, known->node)) {
			all[count++] = (struct sh_fanout_peer){
				known->node, now_ms < known->neighbour_until_ms};
		}
	}
	uv_mutex_unlock(&peers->lock);
	count = sh_fanout_choose(all, count, round, rounds);
	for (uint32_t i = 0; i < count; i++) {
		(void)wire->send(wire->arg, all[i].node, SH_LANE_CALL, frame);
	}
}

uint32_t sh_peers_living(struct sh_peers *peers, uint64_t *out, uint32_t capacity)
{
	uint32_t count = 0;
	uv_mutex_lock(&peers->lock);
	for (uint32_t i = 0; i < peers->known_count && count < capacity; i++) {
		const struct sh_known_peer *known = &peers->known[i];
		if (!known->left && !known->health.dead && known->node != peers->node->self.node) {
			out[count++] = known->node;
		}
	}
	uv_mutex_unlock(&peers->lock);
	return count;
}

uint32_t sh_peers_health(struct sh_peers *peers, struct sh_health *out, uint32_t capacity)
{
	const struct sh_wire *wire = sh_peers_wire(peers);
	uint32_t count = 0;
	uv_mutex_lock(&peers->lock);
	for (uint32_t i = 0; i < peers->known_count && count < capacity; i++) {
		struct sh_known_peer *known = &peers->known[i];
		if (!known->left) {
			out[count] = known->health;
			out[count].via = wire->via(wire->arg, known->node);
			out[count].linked = known->up || out[count].via != 0;
			count++;
			known->health.text = (struct rt_bytes){0};
		}
	}
	uv_mutex_unlock(&peers->lock);
	return count;
}

const struct sh_wire *sh_peers_wire(const struct sh_peers *peers)
{
	return peers == NULL ? NULL : sh_relay_wire(peers->relay);
}

uint64_t sh_peers_instance(const struct sh_peers *peers)
{
	return peers == NULL ? 0 : peers->instance;
}

const char *sh_peers_url(const struct sh_peers *peers)
{
	return peers == NULL ? "" : peers->url;
}

/* ---- life cycle ---- */

rt_err sh_peers_open(struct sh_node *node, struct rt_errinfo *info)
{
	const struct sh_node_keys *keys = &node->options.keys;
	const char *advertise = node->options.cluster.advertise;
	struct sh_peers *peers = RT_MUST(calloc(1, sizeof(*peers)));
	peers->node = node;
	uv_mutex_init(&peers->lock);
	peers->inboxes = sh_inboxes_new(node->system, node->shard_count, &peers->closed);
	while (peers->instance == 0) {
		(void)uv_random(NULL, NULL, &peers->instance, sizeof(peers->instance), 0, NULL);
	}
	peers->relay = sh_relay_new(&(struct sh_relay_options){.node = node->self.node,
		.instance = peers->instance,
		.direct = {.send = wire_send,
			.send_compressed = wire_send_compressed,
			.up = wire_up,
			.arg = peers},
		.admits = sh_peers_on_relayed,
		.changed = on_reachable,
		.arg = peers});
	struct sh_transport_options transport = {.listen = node->membership.listens,
		.socket = &node->membership.socket,
		.security = {.tls = keys->tls,
			.identity = keys->identity,
			.lenient = keys->lenient},
		.port = &port,
		.arg = peers,
		.self = {.node = node->self.node,
			.instance = peers->instance,
			.incarnation = node->self.incarnation,
			.feature_level = AC_FEATURE_LEVEL,
			.rpc = atomic_load_explicit(&node->rpc, memory_order_acquire),
			.peer = advertise}};
	memcpy(transport.self.cluster, node->self.cluster, sizeof(transport.self.cluster));
	memcpy(transport.self.key, node->self.key, sizeof(transport.self.key));
	rt_err err = sh_transport_open(&transport, &peers->transport, info);
	if (err != RT_OK) {
		sh_peers_free(peers);
		return err;
	}
	snprintf(peers->url, sizeof(peers->url), "%s",
		advertise != NULL ? advertise : sh_transport_url(peers->transport));
	peers_borrow(peers);
	node->membership.peers = peers;
	return RT_OK;
}

void sh_peers_close(struct sh_peers *peers)
{
	if (peers != NULL) {
		atomic_store_explicit(&peers->closed, true, memory_order_release);
		if (peers->lent) {
			(void)uv_poll_stop(&peers->intake);
		}
		sh_transport_close(peers->transport);
		peers->transport = NULL;
	}
}

void sh_peers_free(struct sh_peers *peers)
{
	if (peers != NULL) {
		sh_inboxes_free(peers->inboxes);
		sh_relay_free(peers->relay);
		for (uint32_t i = 0; i < peers->known_count; i++) {
			rt_bytes_free(peers->known[i].health.text);
		}
		uv_mutex_destroy(&peers->lock);
		free(peers->known);
		free(peers);
	}
}
