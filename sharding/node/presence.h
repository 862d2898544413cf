/*
 * presence.h - asks nodes who they are.
 *
 * Each answers for itself, even a node that has no data yet, or no majority. They are asked at the
 * URLs for clients, since these are what people know.
 *
 * Threads:  one.
 * Blocking: only close, up to 250 ms.
 */
#ifndef SHARDING_NODE_PRESENCE_H
#define SHARDING_NODE_PRESENCE_H

#include "runtime/base/err.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/node/self.h"

#define SH_PRESENCE_URLS 16u /* as many as a client takes */
#define SH_PRESENCE_URL  256u

enum sh_presence_kind {
	SH_PRESENCE_NONE,   /* no answer: why */
	SH_PRESENCE_NEW,    /* has no data: key, founder */
	SH_PRESENCE_JOINED, /* of a cluster: cluster, node, peer */
	SH_PRESENCE_OLD     /* of a cluster, and of a release that does not know the question */
};

struct sh_presence {
	enum sh_presence_kind kind;
	char why[128];
	char cluster[SH_ID_CHARS + 1], key[SH_ID_CHARS + 1], founder[SH_ID_CHARS + 1];
	uint64_t node;
	char peer[SH_PRESENCE_URL];
};

struct sh_presences;
/* urls: with commas between. ca: as clients say it. RT_E_INVAL: one of them is no URL. */
RT_NODISCARD rt_err sh_presences_open(
	const char *urls, const char *ca, struct sh_presences **out, struct rt_errinfo *info);
void sh_presences_close(struct sh_presences *presences); /* NULL is a no-op */
/* Asks all nodes that have answered the last question. */
void sh_presences_ask(struct sh_presences *presences);
uint32_t sh_presences_count(const struct sh_presences *presences);
/* The node's last answer; returns its URL. */
const char *sh_presences_get(
	struct sh_presences *presences, uint32_t index, struct sh_presence *out);

#endif
