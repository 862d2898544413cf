/*
 * table.h - formats a cluster's status as text for people. Lines have at most 120 columns unless
 * names are too long.
 */
#ifndef CMD_TROUPE_CLUSTER_TABLE_H
#define CMD_TROUPE_CLUSTER_TABLE_H

#include "cmd/troupe/cluster/topology.h"
#include "proto/json.h"

/* Appends the whole status. If `groups` is true, adds a line for each Raft group. */
void tr_table_add(const struct tr_topology *topology, bool groups, struct pr_buffer *out);

/* Writes a member's name, such as "n1", or "node 1" if it has no name. */
void tr_table_member(const struct tr_member *member, char *out, size_t capacity);

#endif
