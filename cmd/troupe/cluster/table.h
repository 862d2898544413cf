/*
 * table.h - formats a cluster's status as text for people. In a pipe, lines have at most 120
 * columns unless names are too long.
 */
#ifndef CMD_TROUPE_CLUSTER_TABLE_H
#define CMD_TROUPE_CLUSTER_TABLE_H

#include "cmd/troupe/cluster/topology.h"
#include "proto/json.h"

/* Appends the whole status. If `groups` is true, adds a line for each Raft group. */
void tr_table_add(const struct tr_topology *topology, bool groups, struct pr_buffer *out);

struct tr_member_name {
	char text[80];
};
/* Returns a member's name, such as "n1", or "node 1" if it has no name. */
struct tr_member_name tr_table_member(const struct tr_member *member);

#endif
