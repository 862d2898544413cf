/*
 * listing.h - lists the ids of a type's entities, shard by shard, and takes samples of them.
 *
 * A sample consists of the entities with the lowest hashes, so that the next rehearsal gets the
 * same entities.
 *
 * Threads: the main thread.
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
	struct tr_request request; /* the listing has failed if this request's code is not OK */
	Troupe__Find__Found *found;
	size_t taken;
	bool ended;
};

/* Starts listing a type's entities. If the listing was used before, it must have no request
 * pending. */
void tr_listing_begin(struct tr_listing *listing, struct tr_source *source, const char *type);
/* Returns the next id, which is borrowed until the next call. Returns NULL if the listing has ended
 * (see `ended`) or awaits a response; in the latter case, poll the source and call again. */
const char *tr_listing_next(struct tr_listing *listing);
/* Frees the listing. Call it after the source is closed. */
void tr_listing_done(struct tr_listing *listing);

/* A sample of entities, which are sorted into buckets by a hash of their ids. It takes all entities
 * in the buckets below `bucket`, and `left` more entities from `bucket` itself. */
struct tr_sample {
	uint32_t bucket;
	uint64_t left;
};

uint32_t tr_sample_bucket(const char *id);
/* Returns the sample that has `wanted` entities. counts[i] is the number of entities in bucket
 * i. */
struct tr_sample tr_sample_of(const uint32_t counts[TR_BUCKETS], uint64_t wanted);
bool tr_sample_takes(struct tr_sample *sample, const char *id);

#endif
