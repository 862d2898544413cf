/*
 * reports.h - the coordinator's view of the nodes' reports: which nodes are alive, and each group's
 * leader and members.
 *
 * A report holds what its sender knew. If two reports name different leaders of a group, the higher
 * term wins, unless no report has repeated it for SH_REACH_MS. Times are milliseconds of the
 * caller's clock.
 *
 * Threads: one.
 * Memory:  one fixed-size struct per node and per group.
 */
#ifndef SHARDING_CLUSTER_REPORTS_H
#define SHARDING_CLUSTER_REPORTS_H

#include "runtime/base/arena.h"
#include "sharding/cluster/cluster.h"
#include "sharding/cluster/version.h"

#define SH_REACH_MS       2000u /* a node that has not reported for this long is unreachable */
/* The coordinator resends its table to every node at this interval, because a change of leaders
 * does not change the table's version. */
#define SH_TABLE_EVERY_MS 10000u

struct sh_seen_node {
	uint64_t node, instance;
	uint64_t at_ms; /* when the node's last report arrived */
	uint64_t version;
	bool space_low, is_sick, relays;
	char rpc[SH_CLUSTER_URL_MAX + 1], peer[SH_CLUSTER_URL_MAX + 1];
	char zone[SH_CLUSTER_ZONE_MAX + 1];
	struct {
		char version[SH_BUILD_TEXT_MAX + 1], commit[SH_BUILD_TEXT_MAX + 1];
		uint32_t store_format, feature_level;
	} build; /* the build that the node runs; all zero if it reports none */
};

struct sh_seen_group {
	uint64_t leader, term; /* the newest leader that was reported, and its term; 0 if none */
	uint64_t leader_at_ms; /* when a report last named that leader */
	/* The remaining fields come only from the leader's own reports. */
	uint64_t led_by; /* the node that reported itself as leader; 0 if it no longer leads */
	/* When the leader last reported; initially, when the coordinator started. */
	uint64_t led_at_ms;
	uint64_t led_version; /* version of the leader's cluster table at that report */
	uint64_t commit, last;
	struct sh_members actual; /* the group's members; empty if no leader has reported */
	uint64_t match[SH_MEMBERS_MAX];
	uint64_t silent_ms[SH_MEMBERS_MAX]; /* how long each member had been silent at led_at_ms */
};

struct sh_reports {
	struct sh_seen_group *groups;
	uint32_t group_count, node_count;
	/* Array of SH_CLUSTER_KNOWN_MAX entries, of which node_count are used. */
	struct sh_seen_node *nodes;
	uint64_t routes; /* incremented whenever a group's leader changes */
	uint64_t dropped;
	struct rt_arena arena;
};

rt_err sh_reports_init(struct sh_reports *reports, uint32_t group_count, uint64_t now_ms);
void sh_reports_done(struct sh_reports *reports); /* frees the memory; safe on a zeroed struct */

/* Records a packed NodeReport from the node `from`. Returns RT_E_PROTO, with nothing changed, if
 * the report is invalid or the node is unknown. Returns RT_E_CLOSED if the node has left; its table
 * version is still recorded, but not its replicas. May also return RT_E_NOMEM. */
rt_err sh_reports_take(struct sh_reports *reports, const Troupe__Cluster__ClusterState *state,
	uint64_t now_ms, uint64_t from, struct rt_bytes bytes);

/* Returns the node to which the node `self` should send its report for the coordinator, or 0 to
 * send it to all nodes. `leader` is the meta group's leader as known to `self`, or 0. `named` is
 * the coordinator according to the newest table of members and placements that `self` has. */
uint64_t sh_reports_recipient(uint64_t self, uint64_t named, uint64_t leader);

/* Returns what the node last reported, or NULL if it has never reported. */
struct sh_seen_node *sh_reports_node(const struct sh_reports *reports, uint64_t node);
/* Returns the build that the node reported. The strings are borrowed from `seen`. */
Troupe__Cluster__Build sh_reports_build(const struct sh_seen_node *seen);
bool sh_reports_reachable(const struct sh_reports *reports, uint64_t node, uint64_t now_ms);
/* Returns the group's leader as named by any node within the last SH_REACH_MS, or 0 if there is
 * none. */
uint64_t sh_reports_leader(const struct sh_reports *reports, uint32_t group, uint64_t now_ms);
/* Returns the node that reported itself as the group's leader within the last SH_REACH_MS, or 0 if
 * there is none. */
uint64_t sh_reports_led(const struct sh_reports *reports, uint32_t group, uint64_t now_ms);

#endif
