/*
 * find.h - searches one shard for entities, by a prefix of their ids or by text in their events.
 * sharding/services/find.c merges the results of all shards.
 *
 * A search is a query to the type SH_FIND_TYPE, whose id is a shard number or SH_FIND_ALL. The
 * payloads are always the protobuf messages Search and Found (find.proto), even if the call asks
 * for JSON. Troupe's internal entities are never found.
 *
 * A search is told what its caller may read. If the hits were filtered afterwards, cursors and page
 * sizes would reveal hidden entities.
 *
 * Threads: a shard thread. One low-priority job on a reader thread reads the store.
 * Limits:  one step of a text search reads at most SH_FIND_LOOKS records or SH_FIND_BYTES of a
 *          shard. A search by id reads the records that are not indexed yet, and `limit` rows of
 *          each type.
 */
#ifndef SHARDING_FIND_FIND_H
#define SHARDING_FIND_FIND_H

#include "actors/call/operations.h"
#include "actors/entity/shard.h"
#include "proto/troupe.pb-c.h"
#include "sharding/find/find.pb-c.h"

#define SH_FIND_TYPE  "$find"
#define SH_FIND_ALL   "all"
#define SH_FIND_HITS  100u
#define SH_FIND_LOOKS 16384u
#define SH_FIND_BYTES (4u * 1024u * 1024u)

/* The query name of a one-shard search that serves a list of entities (services/entities.h). It may
 * ask for more hits, each hit has the entity's sequence number, and the read is linearizable. */
#define SH_FIND_LIST      "List"
#define SH_FIND_LIST_HITS 1000u

static inline bool sh_find_is_list(const struct ac_call *call)
{
	return call->operation == AC_OP_FIND_LIST && !ac_call_is_to_all(call);
}

/* Parses and validates the call's Search, and fills in the default limit. Free the result with
 * troupe__find__search__free_unpacked. Returns NULL, with the error set as the call's response, if
 * the search is invalid. */
Troupe__Find__Search *sh_find_read(struct ac_call *call);
/* Compares two hits like strcmp, by id and then by type. So an id sorts before the ids that it is a
 * prefix of. */
int sh_find_compare(const Troupe__Find__Hit *a, const Troupe__Find__Hit *b);

/* Searches call->shard up to the offset `committed`. `done` runs once, possibly before the function
 * returns. */
void sh_find_shard(struct ac_host *host, uint64_t committed, struct ac_call *call,
	void (*done)(struct ac_host *host, struct ac_call *call));

#endif
