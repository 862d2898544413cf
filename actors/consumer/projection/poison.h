/*
 * poison.h - tracks poison records: the records whose events failed in a projection, and which of
 * those events were given up and are to be parked.
 *
 * One record is retried at a time. If another record fails meanwhile, the first is remembered with
 * its given-up events until it is applied again.
 *
 * Threads: one at a time.
 */
#ifndef ACTORS_CONSUMER_PROJECTION_POISON_H
#define ACTORS_CONSUMER_PROJECTION_POISON_H

#include <stddef.h>
#include <stdint.h>

/* Used instead of an event's index if the failure concerns the whole record. */
#define AC_PROJECTION_WHOLE_RECORD UINT32_MAX

struct ac_projection_given_up {
	uint32_t index, attempts;
	char error[256];
};

struct ac_projection_poison {
	bool set;
	/* The record's shard, and the index of its event that failed last. */
	uint32_t shard, index;
	uint64_t offset;
	uint32_t attempts;
	char error[256];
	struct ac_projection_given_up *given_up;
	size_t given_up_count, given_up_cap;
};

/* The failed records of one projection. A zeroed struct means that no record has failed. */
struct ac_projection_poisons {
	struct ac_projection_poison now;
	/* Records that failed before the one in `now`. Each has events that are no longer retried,
	 * and that will be parked when the record is applied again. */
	struct ac_projection_poison *earlier;
	size_t earlier_count, earlier_cap;
};

/* Returns true if this is the record that failed last. */
static inline bool ac_projection_poisons_is(
	const struct ac_projection_poisons *poisons, uint32_t shard, uint64_t offset)
{
	return poisons->now.set && poisons->now.shard == shard && poisons->now.offset == offset;
}
/* Counts one failure to apply the event number `index` of the record at `shard` and `offset`.
 * Returns how many times in a row that event has failed. */
uint32_t ac_projection_poisons_failed(struct ac_projection_poisons *poisons, uint32_t shard,
	uint64_t offset, uint32_t index, const char *error);
/* Gives up the event that failed last, so that it is parked when its record is applied again. */
void ac_projection_poisons_give_up(struct ac_projection_poisons *poisons);
/* Returns the attempts and the error of an event that is no longer retried, and is to be parked.
 * Returns NULL for any other event, or if its record is not the one being retried. */
const struct ac_projection_given_up *ac_projection_poisons_find(
	const struct ac_projection_poisons *poisons, uint32_t shard, uint64_t offset,
	uint32_t index);
/* If this record failed earlier, makes it the record that is being retried again, with the events
 * of it that were given up. Call it before applying any record. */
void ac_projection_poisons_recall(
	struct ac_projection_poisons *poisons, uint32_t shard, uint64_t offset);
/* Forgets the failures of the record that was being retried. Call it once that record is committed
 * to the view. */
void ac_projection_poisons_solved(struct ac_projection_poisons *poisons);
void ac_projection_poisons_clear(struct ac_projection_poisons *poisons);

#endif
