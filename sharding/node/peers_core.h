/* peers_core.h - private declarations of the files that implement peers.h. */
#ifndef SHARDING_NODE_PEERS_CORE_H
#define SHARDING_NODE_PEERS_CORE_H

#include "sharding/cluster/version.h"
#include "sharding/node/node_core.h"

#define SH_PEERS_TEXT_MAX 256u

/* A known member. A node's own claim of its address is newer than the cluster table, which only
 * changes after the nodes have found each other. So the table's address is used only when it
 * differs from that of the previous table. */
struct sh_known_peer {
	uint64_t node;
	char key[SH_ID_CHARS + 1];
	char identity[RT_IDENTITY_CHARS + 1]; /* TLS identity; empty if none is recorded */
	char url[SH_PEERS_TEXT_MAX];          /* the URL that this node dials */
	/* the peer's URL according to the newest cluster table */
	char told[SH_PEERS_TEXT_MAX];
	/* the peer's version in the newest cluster table; may be empty */
	char version[SH_BUILD_TEXT_MAX + 1];
	uint32_t feature_level; /* from the last handshake, if `greeted` */
	bool greeted, hung_up, left, up;
	uint64_t neighbour_until_ms; /* see sh_peers_note_neighbours */
	struct sh_health health;     /* health.text is owned by this struct */
};

struct sh_peers {
	struct sh_node *node;
	struct sh_inboxes *inboxes;
	struct sh_transport *transport;
	/* Lets the shard thread read incoming frames itself, if there is only one shard thread.
	 * Closed with that thread's loop. */
	uv_poll_t intake;
	bool lent;
	struct sh_relay *relay;
	uint64_t instance;
	char url[SH_PEERS_TEXT_MAX];
	_Atomic bool closed, is_muted;

	uv_mutex_t lock;
	struct sh_known_peer *known;
	uint32_t known_count, known_cap;
	uint32_t up_count; /* number of connected nodes */
	/* when peers began to refuse this node's connections; 0 if none has, or a peer has
	 * connected since */
	uint64_t refused_since_ms;
	/* when a peer first reported that another process is running as this node */
	uint64_t clone_since_ms;
	bool refused_said, was_connected;
	uint32_t feature_level; /* the cluster's feature level; it never decreases */
	char needed_version[SH_BUILD_TEXT_MAX + 1];
};

/* Returns the member with this id, or NULL. The caller holds the lock. */
struct sh_known_peer *sh_peers_find(const struct sh_peers *peers, uint64_t node);
/* Has shard thread 0 dial the node at the URL. */
void sh_peers_dial_later(struct sh_peers *peers, uint64_t node, const char *url);

/* ---- peers_auth.c: callbacks of the transport and the relay; arg is the struct sh_peers ---- */
bool sh_peers_on_believed(void *arg, uint64_t node, const char *identity);
bool sh_peers_on_known(void *arg, const struct sh_identity *who, char *why, size_t capacity);
void sh_peers_on_refused(void *arg, uint64_t node, const char *why);
bool sh_peers_on_relayed(void *arg, uint64_t node, uint64_t instance);

#endif
