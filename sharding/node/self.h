/*
 * self.h - which node this is: the row "self" of its store, which is written once.
 *
 * A store without the row is new, or older than clusters. It becomes node 1 of a cluster of its
 * own, whose id is the store's. When a node joins, its store is made with the row that the
 * coordinator's answer gives.
 *
 * Threads: before the writer of the store runs.
 */
#ifndef SHARDING_NODE_SELF_H
#define SHARDING_NODE_SELF_H

#include "persistence/store.h"

#define SH_ID_CHARS 32u
#define SH_JOINING  "joining" /* file with the key of a node that joins */

struct sh_self {
	char cluster[SH_ID_CHARS + 1]; /* hexadecimal, like the key */
	char key[SH_ID_CHARS + 1];     /* of this node's data; the cluster's table has it too */
	uint64_t node;
	uint64_t incarnation; /* how often a node has opened the store, this time included */
	bool founder;         /* groups without a log begin with this node as their only member */
};

#define SH_SELF_BYTES (2u + 16u + 2u * SH_ID_CHARS)
/* The row as it is stored. */
void sh_self_encode(const struct sh_self *self, uint8_t out[SH_SELF_BYTES]);
/* 32 random hexadecimal digits. */
void sh_self_random(char out[SH_ID_CHARS + 1]);
/* The text of a small file in the node's folder, cut to fit. False: it cannot be opened. */
bool sh_self_read_file(const char *dir, const char *name, char *out, size_t capacity);
/* The key to join with. Until the node's store is made it stands in a file of its folder, so that a
 * node that is killed meanwhile asks again as the member it may be already. */
RT_NODISCARD rt_err sh_self_join_key(
	const char *dir, char out[SH_ID_CHARS + 1], struct rt_errinfo *info);
/* The store is made, so the file with the key goes: if somebody deletes the store later, the node
 * must not come back as one that has forgotten what it acknowledged. */
RT_NODISCARD rt_err sh_self_joined(const char *dir, struct rt_errinfo *info);
/* Reads the row, or makes that of a founder, and counts the incarnation. RT_E_CORRUPT: it cannot be
 * read. */
RT_NODISCARD rt_err sh_self_open(
	struct ps_store *store, struct sh_self *out, struct rt_errinfo *info);
/* Reads the cluster's feature level from the newest table in the store. *out is SH_NO_TABLE if there
 * is none. RT_E_VERSION: the level is higher than this build supports; info names both versions. */
#define SH_NO_TABLE UINT32_MAX
RT_NODISCARD rt_err sh_self_feature_level(
	struct ps_store *store, uint32_t *out, struct rt_errinfo *info);

#endif
