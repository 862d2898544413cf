/*
 * patch.h - changes the events of stored records, as described by records of the kind PS_KIND_PATCH
 * (sweep.proto, docs/storage.md).
 *
 * A patch takes effect when it is committed. Readers of an entity apply the patch to the records
 * they read, until the next sweep has applied it to the files. Each record counts the patches
 * applied to it, so applying a patch twice is harmless.
 *
 * Threads: a struct belongs to one thread at a time.
 */
#ifndef PERSISTENCE_SWEEP_PATCH_H
#define PERSISTENCE_SWEEP_PATCH_H

#include "persistence/sweep/sweep.h"
#include "persistence/sweep/sweep.pb-c.h"

/* A set of patches for any entities of one shard. A zeroed struct is an empty set. */
struct ps_patches {
	Troupe__Patch **list;
	size_t count, cap;
	struct ps_patch_target {
		uint64_t offset;
		/* hash of the persistence id that the record must have; 0 skips that check */
		uint64_t entity;
		const Troupe__RecordPatch *patch;
	} *targets;
	size_t target_count, target_cap;
	bool unsorted;
};
void ps_patches_done(struct ps_patches *patches);

/* Returns the content of a patch record, which the caller frees, or NULL if it is malformed. */
Troupe__Patch *ps_patch_unpack(const struct ps_record *record);
/* Returns the payload of the event PS_CHANGED_EVENT, by which projections learn of a patch. */
struct rt_bytes ps_patch_notice(const struct ps_record *record);

/* Adds the patch in an encoded record, if it has one. Returns false if the record is malformed. */
bool ps_patches_add(struct ps_patches *patches, struct rt_bytes bytes);
/* Adds a serialized Patch. If `pid` is empty, the entity of the patched records is not checked. */
bool ps_patches_add_patch(struct ps_patches *patches, struct rt_bytes pid, struct rt_bytes packed);
/* Reads the records at `offsets`, and adds those that are patches. Blocks on the disk. */
rt_err ps_patches_read(struct ps_patches *patches, struct ps_store *store, uint32_t shard,
	const struct ps_offsets *offsets, struct rt_errinfo *info);

/* Returns the highest offset below `below` that a patch changes, or 0. */
uint64_t ps_patches_last_below(struct ps_patches *patches, uint64_t below);
/* Returns the lowest offset above `above` that a patch changes, or UINT64_MAX. */
uint64_t ps_patches_first_above(struct ps_patches *patches, uint64_t above);
/* Applies the patches for `offset` to the record `bytes`. Sets *out to the malloc'd result, or to
 * empty if no patch changes the record. Returns RT_E_CORRUPT if a patch does not fit the record. */
rt_err ps_patches_apply(struct ps_patches *patches, uint64_t offset, struct rt_bytes bytes,
	struct rt_bytes *out, struct rt_errinfo *info);

#endif
