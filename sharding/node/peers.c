/* peers.c - connects the transport to the node: keeps the table of known members, authorises their
 * connections, and passes their frames on to the inboxes (inboxes.h). */
#include "sharding/node/peers.h"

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
#include "sharding/node/inboxes.h"
#include "sharding/transport/handshake.h"
#include "sharding/transport/outgoing.h"
#include "sharding/transport/relay.h"
#include "sharding/transport/transport.h"

#define REFUSED_FOR_MS 10000u /* report it when all peers have refused this node this long */
#define CLONE_FOR_MS   1000u  /* report a clone when this node's id stays in use this long */
#define TEXT_MAX       256u
#define LEFT_WORDS     "has left the cluster"

/* A known member. A node's own claim of its address is newer than the cluster table, which only
 * changes after the nodes have found each other. So the table's address is used only when it
 * differs from that of the previous table. */
struct known {
	uint64_t node;
	char key[SH_ID_CHARS + 1];
	char identity[RT_IDENTITY_CHARS + 1]; /* TLS identity; empty if none is recorded */
	char url[TEXT_MAX];                   /* the URL that this node dials */
	char told[TEXT_MAX];                  /* the URL in the newest cluster table */
	char version[SH_BUILD_TEXT_MAX + 1];  /* from the newest table; may be empty */
	uint32_t feature_level;               /* from the last handshake, if `greeted` */
	bool greeted, hung_up, left, up;
	struct sh_health health; /* health.text is owned by this struct */
};

struct sh_peers {
	struct sh_peers_options options;
	struct sh_inboxes *inboxes;
	struct sh_transport *transport;
	uv_poll_t intake; /* used if there is only one shard thread; closed with its loop */
	bool lent;
	struct sh_relay *relay;
	uint64_t instance;
	char url[TEXT_MAX];
	_Atomic bool closed, is_muted;

	uv_mutex_t lock;
	struct known *known;
	uint32_t known_count, known_cap;
	uint32_t up_count;         /* number of connected nodes */
	uint64_t refused_since_ms; /* when refusals began; 0 if none, or a peer has connected */
	uint64_t clone_since_ms;   /* when a peer first said that this node is already running */
	bool refused_said, was_connected;
	uint32_t feature_level; /* the cluster's feature level; it never decreases */
	char needed_version[SH_BUILD_TEXT_MAX + 1];
};

static struct known *peers_find(const struct sh_peers *peers, uint64_t node)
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

/* Lets a sole shard thread read the peers' sockets itself. With several threads none does: most
 * frames would have to change threads anyway, and would wait whenever the reading thread is
 * busy. */
static void peers_borrow(struct sh_peers *peers)
{
	if (rt_system_thread_count(peers->options.system) > 1) {
		return;
	}
	uv_loop_t *loop = rt_thread_loop(rt_system_thread(peers->options.system, 0));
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
		sh_copies_note(peers->options.copies, frame->from,
			rt_bytes_of(frame->bytes.data + 1, frame->bytes.size - 1));
	} else if (frame->lane == SH_LANE_CALL && frame->bytes.data[0] == SH_FRAME_HEALTH) {
		uv_mutex_lock(&peers->lock);
		struct known *known = peers_find(peers, frame->from);
		if (known != NULL) {
			sh_health_keep(&known->health, frame->bytes);
		}
		uv_mutex_unlock(&peers->lock);
	} else if (frame->lane == SH_LANE_CALL && frame->bytes.data[0] == SH_FRAME_SCRUB &&
		   peers->options.scrub != NULL) {
		peers->options.scrub(peers->options.arg, frame->from, frame->bytes);
	} else if (frame->lane == SH_LANE_CALL && frame->bytes.data[0] == SH_FRAME_REPAIR) {
		peers->options.repair(peers->options.arg, frame->from, frame->bytes);
	} else if (!peers->is_muted && !sh_copies_is_cut_off(peers->options.copies)) {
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
	struct known *known = peers_find(peers, node);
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

/* ---- authenticating and dialling peers ---- */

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
	char url[TEXT_MAX];
};

static void peers_dial(struct rt_thread *thread, struct rt_post *post)
{
	struct dial *dial = (struct dial *)post;
	(void)thread;
	/* Dialling a node that has left would undo its disconnection. */
	uv_mutex_lock(&dial->peers->lock);
	bool left = peers_find(dial->peers, dial->node)->left;
	uv_mutex_unlock(&dial->peers->lock);
	if (!left && !atomic_load_explicit(&dial->peers->closed, memory_order_acquire)) {
		peers_connect(dial->peers, dial->node, dial->url);
	}
	free(dial);
}

static void dial_later(struct sh_peers *peers, uint64_t node, const char *url)
{
	struct dial *later = RT_MUST(malloc(sizeof(*later)));
	*later = (struct dial){.post.run = peers_dial, .peers = peers, .node = node};
	snprintf(later->url, sizeof(later->url), "%s", url);
	rt_thread_post(rt_system_thread(peers->options.system, 0), &later->post);
}

/* Returns true if the TLS identity that a peer proved matches the member's. A lenient node accepts
 * a peer without an identity, but never a peer with a different identity. */
static bool peers_is_it(
	const struct sh_peers *peers, const struct known *known, const char *identity)
{
	const struct sh_security *security = &peers->options.security;
	bool strict = security->tls != NULL && !security->lenient;
	return identity[0] == '\0' || known->identity[0] == '\0'
		       ? !strict
		       : strcmp(known->identity, identity) == 0;
}

static bool on_believed(void *arg, uint64_t node, const char *identity)
{
	struct sh_peers *peers = arg;
	uv_mutex_lock(&peers->lock);
	const struct known *known = peers_find(peers, node);
	bool believed = known != NULL && peers_is_it(peers, known, identity);
	uv_mutex_unlock(&peers->lock);
	return believed;
}

static bool peers_admit_level(const struct sh_peers *peers, struct known *known, uint32_t level)
{
	known->greeted = true;
	known->feature_level = level;
	return level >= peers->feature_level;
}

/* Returns the member's version. The handshake takes precedence over the cluster table, because an
 * old coordinator records no versions there, or stale ones. */
static const char *peers_version_of(const struct known *known)
{
	if (known->greeted && known->feature_level == 0) {
		return sh_build_version(NULL);
	}
	return known->version;
}

static bool on_known(void *arg, const struct sh_identity *who, char *why, size_t capacity)
{
	struct sh_peers *peers = arg;
	bool good = false;
	bool moved = false;
	uv_mutex_lock(&peers->lock);
	struct known *known = peers_find(peers, who->node);
	if (known == NULL) {
		snprintf(why, capacity, "node %llu is not known as a member here (yet)",
			(unsigned long long)who->node);
		/* This node may run on an old copy of its directory, made before the caller joined.
		 * Check for that, although no identity is recorded for the caller. */
		if (peers_is_it(peers, &(struct known){0}, who->identity)) {
			(void)sh_copies_check(peers->options.copies, who, peers->url);
		}
	} else if (known->left) {
		snprintf(why, capacity, "node %llu " LEFT_WORDS, (unsigned long long)who->node);
	} else if (strcmp(known->key, who->key) != 0) {
		snprintf(why, capacity,
			"node %llu does not have the data directory of the member with that id: "
			"its key differs",
			(unsigned long long)who->node);
	} else if (!peers_is_it(peers, known, who->identity)) {
		snprintf(why, capacity, "node %llu %s", (unsigned long long)who->node,
			known->identity[0] != '\0'
				? "has another identity (TLS key) than the member with that id"
				: "has no identity in the cluster's table; identities are recorded "
				  "while nodes run with TLS and --insecure-listen-anywhere");
	} else if (!peers_admit_level(peers, known, who->feature_level)) {
		char text[SH_MISMATCH_BYTES];
		const char *last = ac_features_first_version(who->feature_level);
		sh_version_explain(
			peers->needed_version, last != NULL ? last : sh_build_version(NULL), text);
		snprintf(why, capacity, "%s", text);
	} else if (!sh_copies_check(peers->options.copies, who, peers->url)) {
		snprintf(
			why, capacity, SH_REFUSAL_NEW " as new as the peer has seen: it is a copy");
	} else {
		good = true;
		/* A connected node's address is not changed, since the claim may come from a
		 * clone. */
		moved = !known->up && who->peer != NULL && who->peer[0] != '\0' &&
			(known->hung_up || strcmp(known->url, who->peer) != 0);
		if (moved) {
			known->hung_up = false;
			snprintf(known->url, sizeof(known->url), "%s", who->peer);
		}
	}
	uv_mutex_unlock(&peers->lock);
	if (moved) {
		dial_later(peers, who->node, who->peer);
	}
	return good;
}

static void peers_on_refused(void *arg, uint64_t node, const char *why)
{
	struct sh_peers *peers = arg;
	if (rt_bytes_has_prefix(rt_bytes_str(why), SH_REFUSAL_OTHER) ||
		rt_bytes_has_prefix(rt_bytes_str(why), SH_REFUSAL_NODE) ||
		rt_bytes_has_prefix(rt_bytes_str(why), SH_REFUSAL_NEW)) {
		return; /* Another node has that address now; the member may return. */
	}
	uint64_t now_ms = rt_clock_now_ms();
	uv_mutex_lock(&peers->lock);
	if (peers->refused_since_ms == 0) {
		peers->refused_since_ms = now_ms;
	}
	bool say = peers->up_count == 0 && !peers->refused_said &&
		   now_ms - peers->refused_since_ms >= REFUSED_FOR_MS;
	/* A single "already running" refusal may be caused by the last frames of this node's
	 * previous process, so only repeated refusals indicate a clone. */
	const bool is_twin = strstr(why, SH_REFUSAL_RUNNING) != NULL && !peers->was_connected;
	if (is_twin && peers->clone_since_ms == 0) {
		peers->clone_since_ms = now_ms;
	}
	const bool is_clone = is_twin && now_ms - peers->clone_since_ms >= CLONE_FOR_MS;
	peers->refused_said = peers->refused_said || say;
	uv_mutex_unlock(&peers->lock);
	(void)node;
	/* The table that removes this node may never arrive, so a peer's refusal counts too. */
	if (strstr(why, LEFT_WORDS) != NULL) {
		peers->options.left(peers->options.arg);
	} else if (is_clone) {
		char text[SH_REFUSAL_MAX + TEXT_MAX];
		snprintf(text, sizeof(text), "it is a clone. " SH_CLONE_REMEDY ". A peer says: %s",
			why);
		peers->options.refused(peers->options.arg, text);
	} else if (say) {
		peers->options.refused(peers->options.arg, why);
	}
}

static void on_foreign(void *arg, const struct sh_identity *who, uint64_t target)
{
	struct sh_peers *peers = arg;
	const struct sh_foreign_node foreign = {
		.cluster = who->cluster, .rpc = who->rpc, .node = who->node, .wanted = target};
	if (!sh_peers_has_others(peers)) {
		peers->options.foreign(peers->options.arg, &foreign);
	}
}

static void on_recall(void *arg, uint64_t node, char out[SH_STAMP_MAX + 1])
{
	sh_copies_recall(((struct sh_peers *)arg)->options.copies, node, out);
}

/* ---- broken links ---- */

static void on_tick(void *arg)
{
	struct sh_peers *peers = arg;
	uint64_t members[SH_CLUSTER_KNOWN_MAX];
	uint32_t count = 0;
	uv_mutex_lock(&peers->lock);
	for (uint32_t i = 0; i < peers->known_count && count < SH_CLUSTER_KNOWN_MAX; i++) {
		if (!peers->known[i].hung_up && peers->known[i].node != peers->options.self.node) {
			members[count++] = peers->known[i].node;
		}
	}
	uv_mutex_unlock(&peers->lock);
	sh_relay_tick(peers->relay, members, count);
}

/* Returns true if relayed frames from `node` are accepted. The relaying member has already done the
 * handshake with that node. */
static bool on_relayed(void *arg, uint64_t node, uint64_t instance)
{
	struct sh_peers *peers = arg;
	uv_mutex_lock(&peers->lock);
	const struct known *known = peers_find(peers, node);
	bool good = known != NULL && !known->hung_up && peers_is_it(peers, known, known->identity);
	uv_mutex_unlock(&peers->lock);
	return good && !sh_transport_rejects(peers->transport, node, instance);
}

static const struct sh_transport_port port = {
	.tick = on_tick,
	.receive = on_receive,
	.changed = on_changed,
	.known = on_known,
	.refused = peers_on_refused,
	.believed = on_believed,
	.foreign = on_foreign,
	.recall = on_recall,
};

/* Records the member. Returns true if it must be dialled at `url`, or disconnected if `url` is
 * empty. */
static bool peers_take_node(
	struct sh_peers *peers, const Troupe__Cluster__Member *member, char url[TEXT_MAX])
{
	struct known *known = peers_find(peers, member->node);
	if (known == NULL) {
		RT_ARRAY_GROW(peers->known, peers->known_cap, peers->known_count + 1);
		known = &peers->known[peers->known_count++];
		*known = (struct known){.node = member->node, .health.node = member->node};
	}
	snprintf(known->key, sizeof(known->key), "%s", member->key);
	snprintf(known->health.name, sizeof(known->health.name), "%s", member->name);
	known->health.dead = member->state == TROUPE__CLUSTER__NODE_STATE__NODE_DEAD;
	snprintf(known->version, sizeof(known->version), "%s",
		member->build != NULL ? member->build->version : "");
	/* The identity and `left` are permanent, even if an older table arrives later. */
	if (known->identity[0] == '\0') {
		snprintf(known->identity, sizeof(known->identity), "%s", member->identity);
	}
	known->left |= member->state == TROUPE__CLUSTER__NODE_STATE__NODE_LEFT;
	if (member->peer[0] != '\0' && strcmp(known->told, member->peer) != 0) {
		snprintf(known->told, sizeof(known->told), "%s", member->peer);
		snprintf(known->url, sizeof(known->url), "%s", member->peer);
	}
	/* A node that was downgraded just before the cluster's upgrade may still be connected, so
	 * disconnect it. It is redialled at the next table, or once it connects with a newer
	 * version. */
	bool hang_up = known->left || (known->up && known->feature_level < peers->feature_level);
	known->hung_up = hang_up;
	snprintf(url, TEXT_MAX, "%s", hang_up ? "" : known->url);
	return member->node != peers->options.self.node && (hang_up || url[0] != '\0');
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
		char url[TEXT_MAX];
		uv_mutex_lock(&peers->lock);
		bool connect = peers_take_node(peers, members[i], url);
		uv_mutex_unlock(&peers->lock);
		if (connect) {
			peers_connect(peers, members[i]->node, url);
		}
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
	struct known *known = peers_find(peers, node);
	bool moved = node != peers->options.self.node && known != NULL && !known->left &&
		     !known->up && strlen(url) < sizeof(known->url) && strcmp(known->url, url) != 0;
	if (moved) {
		snprintf(known->url, sizeof(known->url), "%s", url);
	}
	uv_mutex_unlock(&peers->lock);
	if (moved) {
		rt_log(RT_LOG_INFO, "peers", "node %llu is at %s now", (unsigned long long)node,
			url);
		dial_later(peers, node, url);
	}
}

void sh_peers_add_versions(struct sh_peers *peers, struct pr_buffer *text)
{
	const char *separator = "";
	pr_buffer_str(text, "[");
	if (peers != NULL) {
		uv_mutex_lock(&peers->lock);
		for (uint32_t i = 0; i < peers->known_count; i++) {
			const struct known *known = &peers->known[i];
			const char *version = peers_version_of(known);
			if (!known->left && known->node != peers->options.self.node &&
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
	return sh_copies_is_cut_off(peers->options.copies)
		       ? RT_E_CLOSED
		       : sh_transport_send(peers->transport, node, lane, frame);
}

static rt_err wire_send_compressed(
	void *arg, uint64_t node, enum sh_lane lane, struct rt_bytes frame)
{
	const struct sh_peers *peers = arg;
	return sh_copies_is_cut_off(peers->options.copies)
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

uint32_t sh_peers_living(struct sh_peers *peers, uint64_t *out, uint32_t capacity)
{
	uint32_t count = 0;
	uv_mutex_lock(&peers->lock);
	for (uint32_t i = 0; i < peers->known_count && count < capacity; i++) {
		const struct known *known = &peers->known[i];
		if (!known->left && !known->health.dead &&
			known->node != peers->options.self.node) {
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
		struct known *known = &peers->known[i];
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

rt_err sh_peers_open(
	const struct sh_peers_options *options, struct sh_peers **out, struct rt_errinfo *info)
{
	struct sh_peers *peers = RT_MUST(calloc(1, sizeof(*peers)));
	peers->options = *options;
	uv_mutex_init(&peers->lock);
	peers->inboxes = sh_inboxes_new(options->system, options->shard_count, &peers->closed);
	while (peers->instance == 0) {
		(void)uv_random(NULL, NULL, &peers->instance, sizeof(peers->instance), 0, NULL);
	}
	peers->relay = sh_relay_new(&(struct sh_relay_options){.node = options->self.node,
		.instance = peers->instance,
		.direct = {.send = wire_send,
			.send_compressed = wire_send_compressed,
			.up = wire_up,
			.arg = peers},
		.admits = on_relayed,
		.changed = on_reachable,
		.arg = peers});
	struct sh_transport_options transport = {.listen = options->listen,
		.socket = options->socket,
		.security = options->security,
		.port = &port,
		.arg = peers,
		.self = {.node = options->self.node,
			.instance = peers->instance,
			.incarnation = options->self.incarnation,
			.feature_level = AC_FEATURE_LEVEL,
			.rpc = options->rpc,
			.peer = options->advertise}};
	memcpy(transport.self.cluster, options->self.cluster, sizeof(transport.self.cluster));
	memcpy(transport.self.key, options->self.key, sizeof(transport.self.key));
	rt_err err = sh_transport_open(&transport, &peers->transport, info);
	if (err != RT_OK) {
		sh_peers_free(peers);
		return err;
	}
	snprintf(peers->url, sizeof(peers->url), "%s",
		options->advertise != NULL ? options->advertise
					   : sh_transport_url(peers->transport));
	peers_borrow(peers);
	*out = peers;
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
