/*
 * presence.h - asks the nodes at a list of URLs who they are, with the CLUSTER call "presence".
 *
 * Each node responds by itself, even if it has no data yet or its cluster has no quorum. The URLs
 * are those for clients, because these are the URLs that operators know.
 *
 * Threads:  one.
 * Blocking: only sh_presences_close blocks, for up to 250 ms.
 */
#ifndef SHARDING_NODE_PRESENCE_H
#define SHARDING_NODE_PRESENCE_H

#include "runtime/base/err.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/region/self.h"

#define SH_PRESENCE_URLS 16u /* maximum number of URLs; the same limit as the client's */
#define SH_PRESENCE_URL  256u

enum sh_presence_kind {
	SH_PRESENCE_NONE, /* the node has not responded; `why` gives the reason */
	/* the node has no data yet; `key` is its random id, and `founder` that of the node that is
	 * to create the cluster */
	SH_PRESENCE_NEW,
	SH_PRESENCE_JOINED, /* the node is a cluster member; cluster, node and peer are set */
	SH_PRESENCE_OLD     /* the node is a cluster member, but its release predates this call */
};

struct sh_presence {
	enum sh_presence_kind kind;
	char why[128];
	char cluster[SH_ID_CHARS + 1], key[SH_ID_CHARS + 1], founder[SH_ID_CHARS + 1];
	uint64_t node;
	char peer[SH_PRESENCE_URL];
};

struct sh_presences;
/* Opens a client for each of the comma-separated URLs. `ca` names the CA to trust, in the form that
 * clients use. Returns RT_E_INVAL if a URL is invalid. */
rt_err sh_presences_open(
	const char *urls, const char *ca, struct sh_presences **out, struct rt_errinfo *info);
void sh_presences_close(struct sh_presences *presences); /* NULL is a no-op */
/* Sends the call "presence" to every node that has no earlier one in flight. Does not wait for the
 * responses. */
void sh_presences_ask(struct sh_presences *presences);
uint32_t sh_presences_count(const struct sh_presences *presences);
/* Copies to *out what the node at this index in the list of URLs last said about itself, and
 * returns that node's URL. */
const char *sh_presences_get(
	struct sh_presences *presences, uint32_t index, struct sh_presence *out);

#endif
