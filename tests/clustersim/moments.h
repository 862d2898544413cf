/*
 * moments.h - checks that a history over several entities is strictly serializable.
 *
 * Each operation must have one moment between its invocation and its response at which it reads and
 * writes all of its entities. The sequence numbers give the order on each entity, so this needs no
 * search: the earliest possible moments are propagated along that order.
 */
#ifndef TESTS_CLUSTERSIM_MOMENTS_H
#define TESTS_CLUSTERSIM_MOMENTS_H

#include <stddef.h>
#include <stdint.h>

struct cs_moment {
	uint64_t earliest, latest;
	uint32_t name; /* for the caller's messages */
};

struct cs_access {
	uint32_t moment, entity;
	uint64_t seq;    /* the entity's sequence number before the access */
	uint32_t events; /* 0 for a read */
};

struct cs_moments { /* starts zeroed */
	struct cs_moment *all;
	struct cs_access *accesses;
	size_t count, cap, access_count, access_cap;
};

/* Adds an operation, and returns its index. */
uint32_t cs_moments_add(struct cs_moments *moments, struct cs_moment moment);
void cs_moments_access(struct cs_moments *moments, struct cs_access access);
/* Returns an operation for which no moment exists, or NULL. Call it once, after all additions. */
const struct cs_moment *cs_moments_check(struct cs_moments *moments);
void cs_moments_done(struct cs_moments *moments);

#endif
