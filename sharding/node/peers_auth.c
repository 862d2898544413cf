/* peers_auth.c - decides which nodes may connect, and reports when the others refuse this node. */
#include <stdio.h>
#include <string.h>

#include "actors/catalog/features.h"
#include "runtime/base/clock.h"
#include "sharding/node/peers_core.h"
#include "sharding/transport/handshake.h"

#define REFUSED_FOR_MS 10000u /* report it when all peers have refused this node this long */
/* report a duplicate of this node once peers have said for this long that its id is already
 * running */
#define CLONE_FOR_MS   1000u
#define LEFT_WORDS     "has left the cluster"

/* Returns true if the TLS identity that a peer proved matches the one recorded for that member. If
 * either identity is missing, the peer passes only if this node has no TLS or is lenient (also
 * accepts plaintext). A peer with a different identity never passes. */
static bool peers_is_it(
	const struct sh_peers *peers, const struct sh_known_peer *known, const char *identity)
{
	const struct sh_node_keys *keys = &peers->node->options.keys;
	bool strict = keys->tls != NULL && !keys->lenient;
	return identity[0] == '\0' || known->identity[0] == '\0'
		       ? !strict
		       : strcmp(known->identity, identity) == 0;
}

bool sh_peers_on_believed(void *arg, uint64_t node, const char *identity)
{
	struct sh_peers *peers = arg;
	uv_mutex_lock(&peers->lock);
	const struct sh_known_peer *known = sh_peers_find(peers, node);
	bool believed = known != NULL && peers_is_it(peers, known, identity);
	uv_mutex_unlock(&peers->lock);
	return believed;
}

static bool peers_admit_level(
	const struct sh_peers *peers, struct sh_known_peer *known, uint32_t level)
{
	known->greeted = true;
	known->feature_level = level;
	return level >= peers->feature_level;
}

bool sh_peers_on_known(void *arg, const struct sh_identity *who, char *why, size_t capacity)
{
	struct sh_peers *peers = arg;
	bool good = false;
	bool moved = false;
	uv_mutex_lock(&peers->lock);
	struct sh_known_peer *known = sh_peers_find(peers, who->node);
	if (known == NULL) {
		snprintf(why, capacity, "node %llu is not known as a member here (yet)",
			(unsigned long long)who->node);
		/* The caller may be unknown because this node runs on an old copy of its directory,
		 * made before the caller joined. Check for that, although there is no recorded TLS
		 * identity to verify the caller against. */
		if (peers_is_it(peers, &(struct sh_known_peer){0}, who->identity)) {
			(void)sh_copies_check(peers->node->copies, who, peers->url);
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
	} else if (!sh_copies_check(peers->node->copies, who, peers->url)) {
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
		sh_peers_dial_later(peers, who->node, who->peer);
	}
	return good;
}

void sh_peers_on_refused(void *arg, uint64_t node, const char *why)
{
	struct sh_peers *peers = arg;
	if (rt_bytes_has_prefix(rt_bytes_str(why), SH_REFUSAL_OTHER) ||
		rt_bytes_has_prefix(rt_bytes_str(why), SH_REFUSAL_NODE) ||
		rt_bytes_has_prefix(rt_bytes_str(why), SH_REFUSAL_NEW)) {
		return; /* A different node is at the member's address; the member may come back. */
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
	/* The cluster table that removes this node may never arrive, so also believe a peer that
	 * refuses this node because it has left. */
	if (strstr(why, LEFT_WORDS) != NULL) {
		sh_node_left(peers->node);
	} else if (is_clone) {
		char text[SH_REFUSAL_MAX + SH_PEERS_TEXT_MAX];
		snprintf(text, sizeof(text), "it is a clone. " SH_CLONE_REMEDY ". A peer says: %s",
			why);
		sh_node_refused(peers->node, text);
	} else if (say) {
		sh_node_refused(peers->node, why);
	}
}

/* Returns true if relayed frames from `node` are accepted. The relaying member has already done the
 * handshake with that node. */
bool sh_peers_on_relayed(void *arg, uint64_t node, uint64_t instance)
{
	struct sh_peers *peers = arg;
	uv_mutex_lock(&peers->lock);
	const struct sh_known_peer *known = sh_peers_find(peers, node);
	bool good = known != NULL && !known->hung_up && peers_is_it(peers, known, known->identity);
	uv_mutex_unlock(&peers->lock);
	return good && !sh_transport_rejects(peers->transport, node, instance);
}
