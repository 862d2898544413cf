/*
 * owners.h - hashes ids, and accesses the field `owners` of a record (persistence/record.proto).
 *
 * An erasure finds the person that an event belongs to from the entity's id, or from a field of its
 * earlier events that holds the person's id. That fails after retention has removed those events,
 * or the entity was copied to another id. So the first record of such a history stores, for each
 * such field, a hash of the last id that the field held. The field name "" stands for the id of the
 * entity that was copied.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_CALL_OWNERS_H
#define ACTORS_CALL_OWNERS_H

#include "runtime/base/bytes.h"

/* Returns the first eight bytes of the id's SHA-256. Stored data refers to a person or a removed
 * entity by this hash. The empty id has the hash 0. */
uint64_t ac_id_hash(struct rt_bytes id);

/* Looks up the hash (ac_id_hash) of the last id that `field` held in the entity's events. Returns
 * false if the list `owners` has no item for the field. */
bool ac_owners_get(struct rt_bytes owners, const char *field, uint64_t *out_id_hash);
/* Stores in *owners the hash (ac_id_hash) of the id that `field` holds. *owners must be empty or
 * malloc'd, and may be reallocated. */
void ac_owners_set(struct rt_bytes *owners, const char *field, uint64_t id_hash);
/* Returns true if every field in `wanted` is also in `owners`, with the same id hash. */
bool ac_owners_include(struct rt_bytes owners, struct rt_bytes wanted);

#endif
