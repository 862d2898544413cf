/* poison.c - counts how often a projection has failed to apply a record, and remembers which events
 * it no longer retries. */
#include "actors/consumer/projection/poison.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/base/array.h"

void ac_projection_poisons_solved(struct ac_projection_poisons *poisons)
{
	free(poisons->now.given_up);
	poisons->now = (struct ac_projection_poison){0};
}

void ac_projection_poisons_clear(struct ac_projection_poisons *poisons)
{
	ac_projection_poisons_solved(poisons);
	for (size_t i = 0; i < poisons->earlier_count; i++) {
		free(poisons->earlier[i].given_up);
	}
	free(poisons->earlier);
	*poisons = (struct ac_projection_poisons){0};
}

/* Stops tracking the current failed record, but remembers which of its events are to be parked. */
static void poison_put_by(struct ac_projection_poisons *poisons)
{
	if (poisons->now.given_up_count > 0) {
		RT_ARRAY_GROW(poisons->earlier, poisons->earlier_cap, poisons->earlier_count + 1);
		poisons->earlier[poisons->earlier_count++] = poisons->now;
		poisons->now = (struct ac_projection_poison){0};
	}
	ac_projection_poisons_solved(poisons);
}

void ac_projection_poisons_recall(
	struct ac_projection_poisons *poisons, uint32_t shard, uint64_t offset)
{
	for (size_t i = 0; i < poisons->earlier_count; i++) {
		struct ac_projection_poison found = poisons->earlier[i];
		if (found.shard == shard && found.offset == offset) {
			poisons->earlier[i] = poisons->earlier[--poisons->earlier_count];
			poison_put_by(poisons);
			poisons->now = found;
			return;
		}
	}
}

uint32_t ac_projection_poisons_failed(struct ac_projection_poisons *poisons, uint32_t shard,
	uint64_t offset, uint32_t index, const char *error)
{
	struct ac_projection_poison *now = &poisons->now;
	if (!ac_projection_poisons_is(poisons, shard, offset)) {
		poison_put_by(poisons);
		now->set = true;
		now->shard = shard;
		now->offset = offset;
	} else if (now->index != index) {
		now->attempts = 0;
	}
	now->index = index;
	snprintf(now->error, sizeof(now->error), "%.250s", error);
	return ++now->attempts;
}

void ac_projection_poisons_give_up(struct ac_projection_poisons *poisons)
{
	struct ac_projection_poison *now = &poisons->now;
	RT_ARRAY_GROW(now->given_up, now->given_up_cap, now->given_up_count + 1);
	struct ac_projection_given_up *one = &now->given_up[now->given_up_count++];
	*one = (struct ac_projection_given_up){.index = now->index, .attempts = now->attempts};
	memcpy(one->error, now->error, sizeof(one->error));
	now->attempts = 0;
}

const struct ac_projection_given_up *ac_projection_poisons_find(
	const struct ac_projection_poisons *poisons, uint32_t shard, uint64_t offset,
	uint32_t index)
{
	const struct ac_projection_poison *now = &poisons->now;
	/* `now` may describe another record, as a reread page can have a different order. */
	for (size_t i = 0;
		ac_projection_poisons_is(poisons, shard, offset) && i < now->given_up_count; i++) {
		uint32_t given_up = now->given_up[i].index;
		if (given_up == index || given_up == AC_PROJECTION_WHOLE_RECORD) {
			return &now->given_up[i];
		}
	}
	return NULL;
}
