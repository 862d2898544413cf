/*
 * peer_rules.h - the other nodes of the cluster: what they say of their own troubles, which of them
 * are down, and whose clock is off.
 *
 * A bulletin is {"troubles":[...],"down":[node,...],"ahead":{"node":ms,...},"leaving":bool}.
 *
 * Threads: one. Time is counted in looks, as in sustained_rules.h.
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
	uint32_t unlinked, unheard, off, falling; /* looks in a row */
	unsigned long long lag;
	json_t *gossip;   /* its last bulletin; NULL: none yet */
	int64_t ahead_ms; /* of that one */
};

/* All zero: none are known yet. */
struct td_peer_rules {
	uint64_t self;
	uint32_t count, off;
	struct td_peer_health all[TD_PEER_RULES_MAX];
};

/* A look begins here. Takes all that sh_health_take gave, which stays the caller's,
 * and says in the subject, whose `node` is set, who this node is among the others. */
void td_peer_rules_update(struct td_peer_rules *peers, const struct sh_health *bulletins,
	uint32_t count, struct td_alert_subject *subject);
/* What they say, which are down, and the clocks. */
void td_peer_rules_check(struct td_peer_rules *peers, const struct td_alert_subject *subject,
	struct td_alert_list *out);
/* Those whose replicas fall behind the groups that are led here. workers: of STATUS. */
void td_peer_rules_check_lag(
	struct td_peer_rules *peers, const json_t *threads, struct td_alert_list *out);

/* Appends this node's bulletin. */
void td_peer_rules_print_gossip(const struct td_peer_rules *peers, const struct td_alert_list *own,
	bool leaving, struct pr_buffer *out);
/* Appends "peers":[...] and a comma; nothing for a node alone. */
void td_peer_rules_print(const struct td_peer_rules *peers, struct pr_buffer *out);
void td_peer_rules_done(struct td_peer_rules *peers);

#endif
