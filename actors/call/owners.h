/*
 * owners.h - hashes of ids, and the field `owners` of a record (persistence/record.proto).
 *
 * An erasure learns whose an event is from the entity's id or from its earlier events. A history that
 * begins with a carry lacks those events, and a copy has another id. So their first record keeps a hash
 * of the id that each field last had. The field "" stands for the id of the original entity.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_CALL_OWNERS_H
#define ACTORS_CALL_OWNERS_H

#include "runtime/base/bytes.h"

/* Returns the first eight bytes of the SHA-256, by which stored data refers to a person or a removed
 * entity. The empty id has the hash 0. */
uint64_t ac_id_hash(struct rt_bytes id);

/* Returns false if `owners` says nothing about the field. */
bool ac_owners_get(struct rt_bytes owners, const char *field, uint64_t *out_id_hash);
/* Changes a malloc'd list, which may be empty. */
void ac_owners_set(struct rt_bytes *owners, const char *field, uint64_t id_hash);
/* Returns true if `owners` has each item of `wanted`. */
bool ac_owners_include(struct rt_bytes owners, struct rt_bytes wanted);

#endif
