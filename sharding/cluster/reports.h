/*
 * reports.h - what the coordinator heard: which nodes live, who leads each group, and which members
 * the group has.
 *
 * A report says what its sender knew. If two name different leaders of a group, the one with the
 * higher term counts, unless nobody repeated it for SH_REACH_MS. Times are milliseconds of the
 * caller's clock.
 *
 * Threads: one.
 * Memory:  a fixed struct per node and group.
 */
#ifndef SHARDING_CLUSTER_REPORTS_H
#define SHARDING_CLUSTER_REPORTS_H

#include "runtime/base/arena.h"
#include "sharding/cluster/cluster.h"
#include "sharding/cluster/version.h"

#define SH_REACH_MS       2000u /* a node that is silent for so long is not reachable */
/* The coordinator sends every node its table this often: changed leaders do not change the version. */
#define SH_TABLE_EVERY_MS 10000u

struct sh_seen_node {
	uint64_t node, instance;
	uint64_t at_ms; /* of its last report */
	uint64_t version;
	bool space_low;
	char rpc[SH_CLUSTER_URL_MAX + 1], peer[SH_CLUSTER_URL_MAX + 1];
	struct {
		char version[SH_BUILD_TEXT_MAX + 1], commit[SH_BUILD_TEXT_MAX + 1];
		uint32_t store_format, feature_level;
	} build; /* zeroes: it reports none */
};

struct sh_seen_group {
	uint64_t leader, term; /* newest heard of; 0: none */
	uint64_t leader_at_ms; /* when somebody said so last */
	/* From the leader itself: */
	uint64_t led_by;      /* 0: it leads no longer, as far as is known */
	uint64_t led_at_ms;   /* its last report; at first, when listening began */
	uint64_t led_version; /* of the table that it acted on then */
	uint64_t commit, last;
	struct sh_members actual; /* none: no leader was heard */
	uint64_t match[SH_MEMBERS_MAX];
	uint64_t silent_ms[SH_MEMBERS_MAX]; /* how long each had not answered, at led_at_ms */
};

struct sh_reports {
	struct sh_seen_group *groups;
	uint32_t group_count, node_count;
	struct sh_seen_node *nodes; /* SH_CLUSTER_KNOWN_MAX, of which node_count were heard */
	uint64_t routes;            /* grows with every change of a leader */
	uint64_t dropped;
	struct rt_arena arena;
};

RT_NODISCARD rt_err sh_reports_init(
	struct sh_reports *reports, uint32_t group_count, uint64_t now_ms);
void sh_reports_done(struct sh_reports *reports); /* zeroes are fine */

/* A packed NodeReport. RT_E_PROTO: it makes no sense, or `from` is no node of the cluster, and
 * nothing changed. RT_E_CLOSED: `from` has left; only its version was taken. RT_E_NOMEM. */
RT_NODISCARD rt_err sh_reports_take(struct sh_reports *reports,
	const Troupe__Cluster__ClusterState *state, uint64_t now_ms, uint64_t from,
	struct rt_bytes bytes);

/* To which node `self` reports; 0: to all. leader: of the meta group, as far as `self` knows, else
 * 0. named: the coordinator in its newest table. */
uint64_t sh_reports_recipient(uint64_t self, uint64_t named, uint64_t leader);

/* NULL: never heard. */
struct sh_seen_node *sh_reports_node(const struct sh_reports *reports, uint64_t node);
/* Returns what the node runs; the strings are borrowed from `seen`. */
Troupe__Cluster__Build sh_reports_build(const struct sh_seen_node *seen);
bool sh_reports_reachable(const struct sh_reports *reports, uint64_t node, uint64_t now_ms);
/* The leader that a node named within SH_REACH_MS; 0: none. */
uint64_t sh_reports_leader(const struct sh_reports *reports, uint32_t group, uint64_t now_ms);
/* The node that said within SH_REACH_MS that it leads; 0: none. */
uint64_t sh_reports_led(const struct sh_reports *reports, uint32_t group, uint64_t now_ms);

#endif
