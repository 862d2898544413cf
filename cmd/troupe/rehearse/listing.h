/*
 * listing.h - the ids of a type's entities, shard by shard, and samples of them.
 *
 * A sample has the entities with the lowest hashes, so that the next rehearsal gets the same ones.
 *
 * Threads: the main one.
 * Memory:  one page of ids.
 */
#ifndef CMD_TROUPE_REHEARSE_LISTING_H
#define CMD_TROUPE_REHEARSE_LISTING_H

#include "cmd/troupe/rehearse/source.h"
#include "sharding/find/find.pb-c.h"

#define TR_BUCKETS 65536u

struct tr_listing {
	struct tr_source *source;
	const char *type;
	uint32_t shard;
	struct tr_request request; /* a code other than OK: the listing has failed */
	Troupe__Find__Found *found;
	size_t taken;
	bool ended;
};

/* A listing that was used before must have no request pending. */
void tr_listing_begin(struct tr_listing *listing, struct tr_source *source, const char *type);
/* Borrowed until the next call. NULL: ended, or wait for the source and ask again. */
const char *tr_listing_next(struct tr_listing *listing);
void tr_listing_done(struct tr_listing *listing); /* after the source is closed */

/* All entities of the buckets below `bucket`, and `left` of that one. */
struct tr_sample {
	uint32_t bucket;
	uint64_t left;
};

uint32_t tr_sample_bucket(const char *id);
/* counts: of the entities in each bucket. */
struct tr_sample tr_sample_of(const uint32_t counts[TR_BUCKETS], uint64_t wanted);
bool tr_sample_takes(struct tr_sample *sample, const char *id);

#endif
