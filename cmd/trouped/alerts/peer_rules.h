/*
 * peer_rules.h - alerts about the other nodes: those that they report themselves, and nodes that
 * are down, lag behind or have a wrong clock.
 *
 * Nodes exchange this health gossip:
 * {"troubles":[...],"down":[node,...],"ahead":{"node":ms,...},"leaving":bool,"readMs":ms}.
 *
 * Threads:  one. Time is counted in checks, as in sustained_rules.h.
 */
#ifndef CMD_TROUPED_ALERTS_PEER_RULES_H
#define CMD_TROUPED_ALERTS_PEER_RULES_H

#include "cmd/trouped/alerts/alert_list.h"
#include "sharding/node/health_gossip.h"

#define TD_PEER_RULES_MAX 64u

struct td_peer_health {
	uint64_t node;
	char name[SH_CLUSTER_NAME_MAX + 1];
	char word[TD_NODE_ARG_BYTES];
	bool linked, dead, down;
	uint64_t via; /* the node that relays this peer's traffic; 0 if none */
	/* One counter of consecutive checks for each condition, in this order: the peer was
	 * disconnected, was reached through another node, sent no gossip, sent no gossip although
	 * connected, had a wrong clock, fell further behind. */
	uint32_t unlinked, relayed, unheard, mute, off, falling;
	unsigned long long lag;
	json_t *gossip; /* the peer's last gossip message; NULL if none has arrived */
	/* The peer's clock was at least this far ahead, judging by that message. */
	int64_t ahead_ms;
};

/* The health of all other nodes. A zeroed struct knows no nodes yet. */
struct td_peer_rules {
	uint64_t self;
	uint64_t read_ms; /* how long a read from this node's disk takes */
	uint32_t count, off, slow;
	uint32_t calm; /* consecutive checks without news for the other nodes */
	struct td_peer_health all[TD_PEER_RULES_MAX];
};

/* Begins one evaluation of the alert rules: updates `peers` from `bulletins`, the latest health
 * reports of all members, which the caller still owns afterwards. Also fills in the names in
 * *subject, whose `node` must be set. */
void td_peer_rules_update(struct td_peer_rules *peers, const struct sh_health *bulletins,
	uint32_t count, struct td_alert_subject *subject);
/* Adds the alerts that peers have reported, and alerts for peers that are down and for wrong
 * clocks. */
void td_peer_rules_check(struct td_peer_rules *peers, const struct td_alert_subject *subject,
	struct td_alert_list *out);
/* Adds an alert for each peer that this node reaches only through another. */
void td_peer_rules_check_relayed(struct td_peer_rules *peers,
	const struct td_alert_subject *subject, struct td_alert_list *out);
/* Adds an alert for each peer whose replicas keep falling behind in the shards that this node
 * leads. `threads` is the status field "threads". */
void td_peer_rules_check_lag(
	struct td_peer_rules *peers, const json_t *threads, struct td_alert_list *out);
/* Returns true if this node's disk reads have been far slower than most peers' for several checks
 * in a row. */
bool td_peer_rules_reads_are_slow(struct td_peer_rules *peers, uint64_t read_ms);

/* Returns within how many checks this node's gossip must reach every peer: 1 while it has news.
 * Call it once for each check. */
uint32_t td_peer_rules_gossip_rounds(struct td_peer_rules *peers, const struct td_alert_list *own);
/* Appends this node's gossip message, with its own alerts. */
void td_peer_rules_print_gossip(const struct td_peer_rules *peers, const struct td_alert_list *own,
	bool leaving, struct pr_buffer *out);
/* Appends the status field "peers":[...], followed by a comma. Appends nothing in a cluster of
 * one. */
void td_peer_rules_print(const struct td_peer_rules *peers, struct pr_buffer *out);
void td_peer_rules_done(struct td_peer_rules *peers);

#endif
