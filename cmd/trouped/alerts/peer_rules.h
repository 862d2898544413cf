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
#include "sharding/node/bulletins.h"

#define TD_NEIGHBOURS_MAX 64u

struct td_neighbour {
	uint64_t node;
	char name[SH_CLUSTER_NAME_MAX + 1];
	char word[TD_NODE_WORD];
	bool linked, dead, down;
	uint32_t unlinked, unheard, off, falling; /* looks in a row */
	unsigned long long lag;
	json_t *said;     /* its last bulletin; NULL: none yet */
	int64_t ahead_ms; /* of that one */
};

/* All zero: none are known yet. */
struct td_neighbours {
	uint64_t self;
	uint32_t count, off;
	struct td_neighbour all[TD_NEIGHBOURS_MAX];
};

/* A look begins here. Takes all that sh_bulletins_take gave, which stays the caller's,
 * and says in the subject, whose `node` is set, who this node is among the others. */
void td_neighbours_hear(struct td_neighbours *neighbours, const struct sh_bulletin *bulletins,
	uint32_t count, struct td_subject *subject);
/* What they say, which are down, and the clocks. */
void td_neighbours_judge(struct td_neighbours *neighbours, const struct td_subject *subject,
	struct td_findings *out);
/* Those whose replicas fall behind the groups that are led here. workers: of STATUS. */
void td_neighbours_lagging(
	struct td_neighbours *neighbours, const json_t *workers, struct td_findings *out);

/* Appends this node's bulletin. */
void td_neighbours_bulletin(const struct td_neighbours *neighbours, const struct td_findings *own,
	bool leaving, struct pr_text *out);
/* Appends "peers":[...] and a comma; nothing for a node alone. */
void td_neighbours_print(const struct td_neighbours *neighbours, struct pr_text *out);
void td_neighbours_done(struct td_neighbours *neighbours);

#endif
