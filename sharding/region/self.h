/*
 * self.h - the store's metadata row "self", which records which node of which cluster the data
 * belongs to. That assignment never changes.
 *
 * A store without the row is new, or predates clusters. It becomes node 1 of a new cluster, whose
 * id is the store's id. When a node joins a cluster, its store is created with the row taken from
 * the coordinator's response.
 *
 * Threads: call these functions before the store's writer runs.
 */
#ifndef SHARDING_REGION_SELF_H
#define SHARDING_REGION_SELF_H

#include "persistence/store.h"

#define SH_ID_CHARS 32u
#define SH_JOINING  "joining" /* name of the file that holds a node's key while it joins */

struct sh_self {
	char cluster[SH_ID_CHARS + 1]; /* cluster id, in hexadecimal */
	/* Random hexadecimal id of this node's store. The cluster's table of members records it
	 * too. */
	char key[SH_ID_CHARS + 1];
	uint64_t node;
	uint64_t incarnation; /* how many times a node has opened the store, this time included */
	/* This node founded the cluster, so groups without a log start with it as their only
	 * member. */
	bool founder;
};

#define SH_SELF_BYTES     (2u + 16u + 2u * SH_ID_CHARS)
/* The first byte of the metadata row "self" while the node fetches lost data from its peers
 * (refill.h). This value makes older Troupe versions refuse the store, since they would never fetch
 * that data, and would overlook the damaged store that was moved aside. */
#define SH_SELF_REFILLING 2u
/* Encodes `self` as the row that is stored. */
void sh_self_encode(const struct sh_self *self, uint8_t out[SH_SELF_BYTES]);
/* Writes 32 random hexadecimal digits and a NUL to out. */
void sh_self_random(char out[SH_ID_CHARS + 1]);
/* Writes the key to join with to out, and creates the key if necessary. Until the store exists, the
 * key is kept in a file in dir. So a node that is killed while joining retries with the same key,
 * under which it may already be a member. */
rt_err sh_self_join_key(const char *dir, char out[SH_ID_CHARS + 1], struct rt_errinfo *info);
/* Deletes the file with the join key, once the store exists. Otherwise, if the store were deleted
 * later, the node could rejoin under its old id without the records that it had acknowledged. */
rt_err sh_self_joined(const char *dir, struct rt_errinfo *info);
/* Reads the metadata row "self", which says which node of which cluster this store belongs to. If
 * there is none, creates the row for node 1 of a new cluster. Increments the incarnation number in
 * the row and, with `is_refilling`, sets SH_SELF_REFILLING. Returns RT_E_CORRUPT if the row is
 * malformed. */
rt_err sh_self_open(
	struct ps_store *store, bool is_refilling, struct sh_self *out, struct rt_errinfo *info);
/* Reads the cluster's feature level from the newest stored table, or SH_NO_TABLE if there is none.
 * Returns RT_E_VERSION, with both versions in info, if this build does not support that level. */
#define SH_NO_TABLE UINT32_MAX
rt_err sh_self_feature_level(struct ps_store *store, uint32_t *out, struct rt_errinfo *info);

#endif
