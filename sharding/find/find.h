/*
 * find.h - searches one shard for entities: by the beginning of their ids, or by what their events
 * say. sharding/node/node_find.h puts the shards together.
 *
 * A search is a query to the type SH_FIND_TYPE, whose id is the number of a shard or SH_FIND_ALL.
 * Payloads are a Search and a Found of find.proto, whatever the call says of JSON. Troupe's own
 * entities are never found.
 *
 * Threads: a worker; the store is read by one patient job of a reader thread.
 * Limits:  a step by text reads SH_FIND_LOOKS records or SH_FIND_BYTES of a shard. One by id reads
 *          the records that the index has not got yet, and `limit` rows of each type.
 */
#ifndef SHARDING_FIND_FIND_H
#define SHARDING_FIND_FIND_H

#include "actors/entity/shard.h"
#include "proto/troupe.pb-c.h"
#include "sharding/find/find.pb-c.h"

#define SH_FIND_TYPE  "$find"
#define SH_FIND_ALL   "all"
#define SH_FIND_HITS  100u
#define SH_FIND_LOOKS 16384u
#define SH_FIND_BYTES (4u * 1024u * 1024u)

static inline bool sh_find_is_call(const struct pr_call *in)
{
	return in->kind == TROUPE__KIND__KIND_QUERY &&
	       rt_bytes_equal(in->type, rt_bytes_of(SH_FIND_TYPE, sizeof(SH_FIND_TYPE) - 1));
}

/* The call's Search with its limit filled in, for troupe__find__search__free_unpacked. NULL: the call
 * has failed. */
Troupe__Find__Search *sh_find_read(struct ac_call *call);
void sh_find_answer(struct ac_call *call, const Troupe__Find__Found *found);
/* The order of entities that are listed: an id stands before those that begin with it. */
int sh_find_compare(const Troupe__Find__Hit *a, const Troupe__Find__Hit *b);

/* Searches call->shard up to the committed offset. `done` runs once, maybe from inside. */
void sh_find_shard(struct ac_host *host, uint64_t committed, struct ac_call *call,
	void (*done)(struct ac_host *host, struct ac_call *call));

#endif
