/*
 * search.h - finds names and legs while a plan is made.
 *
 * Both files may come from anybody: names are in a tree, the hash of legs has a random seed.
 */
#ifndef CMD_FLIGHT_SEARCH_H
#define CMD_FLIGHT_SEARCH_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/apps/flight/series.h"

/* ---- names: each has the number that it was given first ---- */
struct ld_names {
	void *root;
};
/* The number of the name; a new one gets `next`. */
uint32_t ld_names_put(struct ld_names *names, const char *text, uint32_t next);
void ld_names_done(struct ld_names *names);

/* ---- legs: each can be taken once, the first in the file first ---- */
struct ld_index {
	const struct flight_dated_leg *legs; /* borrowed */
	uint32_t *heads, *next;              /* chains of legs with the same hash */
	uint32_t mask;
	uint64_t seed;
};
/* False: out of memory. */
bool ld_index_init(struct ld_index *index, const struct flight_dated_leg *legs, uint32_t count);
/* By the key of `asked`; LD_NONE: there is none, or none left. */
uint32_t ld_index_take(struct ld_index *index, const struct flight_dated_leg *asked);
void ld_index_done(struct ld_index *index);

#endif
