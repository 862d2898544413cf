/*
 * search.h - the lookup tables for names and legs that are used while a plan is built.
 *
 * The input files are untrusted. To withstand hash flooding, names are kept in a tree and the hash
 * of legs has a random seed.
 */
#ifndef CMD_EXAMPLES_FLIGHT_LOADER_SEARCH_H
#define CMD_EXAMPLES_FLIGHT_LOADER_SEARCH_H

#include <stdint.h>

#include "cmd/examples/flight/series.h"

/* ---- a map from names to numbers ---- */
struct ld_names {
	void *root;
};
/* Returns the number of the name. A name that is new is added with the number `next`. */
uint32_t ld_names_put(struct ld_names *names, const char *text, uint32_t next);
void ld_names_done(struct ld_names *names);

/* ---- an index of legs; each can be taken once, and equal legs are taken in file order ---- */
struct ld_index {
	const struct flight_dated_leg *legs; /* borrowed */
	/* Hash chains, as indexes of `legs`: each bucket's first leg, and each leg's successor. */
	uint32_t *heads, *next;
	uint32_t mask;
	uint64_t seed;
};
/* Builds the index. Returns false if memory is exhausted. */
bool ld_index_init(struct ld_index *index, const struct flight_dated_leg *legs, uint32_t count);
/* Removes from the index a leg whose first FLIGHT_LEG_KEY_BYTES equal those of `asked`, and returns
 * its position in `legs`. Returns LD_NONE if no such leg is left. */
uint32_t ld_index_take(struct ld_index *index, const struct flight_dated_leg *asked);
void ld_index_done(struct ld_index *index);

#endif
