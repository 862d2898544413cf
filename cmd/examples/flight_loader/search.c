/* search.c - the tree of names and the hash index of legs that plan.c uses. */
#include "cmd/examples/flight_loader/search.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "cmd/examples/flight_loader/plan.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

struct name {
	uint32_t number;
	char text[];
};

static int search_compare(const void *a, const void *b)
{
	return strcmp(((const struct name *)a)->text, ((const struct name *)b)->text);
}

uint32_t ld_names_put(struct ld_names *names, const char *text, uint32_t next)
{
	size_t size = strlen(text) + 1;
	struct name *name = RT_MUST(malloc(sizeof(*name) + size));
	name->number = next;
	memcpy(name->text, text, size);
	struct name **found = RT_MUST(tsearch(name, &names->root, search_compare));
	if (*found != name) {
		free(name);
	}
	return (*found)->number;
}

void ld_names_done(struct ld_names *names)
{
	tdestroy(names->root, free);
	names->root = NULL;
}

/* ---- legs ----------------------------------------------------------------------------------- */

_Static_assert(offsetof(struct flight_dated_leg, std) + sizeof(uint16_t) == FLIGHT_LEG_KEY_BYTES,
	"the key has no gap");

static uint32_t *search_slot_of(const struct ld_index *index, const struct flight_dated_leg *leg)
{
	uint8_t key[24] = {0};
	uint64_t hash = index->seed;
	memcpy(key, leg, FLIGHT_LEG_KEY_BYTES);
	for (size_t i = 0; i < sizeof(key); i += 8) {
		hash = rt_hash_mix(hash + rt_hash_word(key + i));
	}
	return &index->heads[hash & index->mask];
}

bool ld_index_init(struct ld_index *index, const struct flight_dated_leg *legs, uint32_t count)
{
	uint32_t slots = 1;
	while (slots < count) {
		slots *= 2;
	}
	*index = (struct ld_index){.legs = legs, .mask = slots - 1};
	index->heads = malloc(slots * sizeof(*index->heads));
	index->next = malloc((count + 1) * sizeof(*index->next));
	if (index->heads == NULL || index->next == NULL ||
		getentropy(&index->seed, sizeof(index->seed)) != 0) {
		ld_index_done(index);
		return false;
	}
	memset(index->heads, 0xff, slots * sizeof(*index->heads)); /* sets all to LD_NONE */
	for (uint32_t leg = count; leg-- > 0;) {
		uint32_t *head = search_slot_of(index, &legs[leg]);
		index->next[leg] = *head;
		*head = leg;
	}
	return true;
}

uint32_t ld_index_take(struct ld_index *index, const struct flight_dated_leg *asked)
{
	uint32_t *at = search_slot_of(index, asked);
	while (*at != LD_NONE && memcmp(&index->legs[*at], asked, FLIGHT_LEG_KEY_BYTES) != 0) {
		at = &index->next[*at];
	}
	uint32_t leg = *at;
	if (leg != LD_NONE) {
		*at = index->next[leg];
	}
	return leg;
}

void ld_index_done(struct ld_index *index)
{
	free(index->heads);
	free(index->next);
	index->heads = index->next = NULL;
}
