/*
 * owners.h - hashes ids, and accesses the field `owners` of a record (persistence/record.proto).
 *
 * An erasure finds the person that an event belongs to from the entity's id or its earlier events.
 * After retention has removed those events, or a copy has changed the id, that no longer works. So
 * the first record of such a history stores a hash of the last id that each field held. The field
 * name "" stands for the id of the original entity.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_CALL_OWNERS_H
#define ACTORS_CALL_OWNERS_H

#include "runtime/base/bytes.h"

/* Returns the first eight bytes of the id's SHA-256. Stored data refers to a person or a removed
 * entity by this hash. The empty id has the hash 0. */
uint64_t ac_id_hash(struct rt_bytes id);

/* Looks up the id hash of a field. Returns false if `owners` has no item for the field. */
bool ac_owners_get(struct rt_bytes owners, const char *field, uint64_t *out_id_hash);
/* Sets the id hash of a field. *owners must be empty or malloc'd, and may be reallocated. */
void ac_owners_set(struct rt_bytes *owners, const char *field, uint64_t id_hash);
/* Returns true if `owners` has each item of `wanted`. */
bool ac_owners_include(struct rt_bytes owners, struct rt_bytes wanted);

#endif
