/*
 * patch.h - changes the events of stored records, as records of the kind PS_KIND_PATCH describe
 * (sweep.proto, docs/storage.md).
 *
 * A patch counts from its commit. Readers of an entity apply it to what they read, until the next
 * sweep has applied it to the files. A record counts the patches that it has had, so applying one
 * twice does no harm.
 *
 * Threads: a struct belongs to one thread at a time.
 */
#ifndef PERSISTENCE_SWEEP_PATCH_H
#define PERSISTENCE_SWEEP_PATCH_H

#include "persistence/sweep/sweep.h"
#include "persistence/sweep/sweep.pb-c.h"

/* Patches, of any entities of one shard. Zeroed, it is empty. */
struct ps_patches {
	Troupe__Patch **list;
	size_t count, cap;
	struct ps_patch_target {
		uint64_t offset;
		uint64_t entity; /* hash of the persistence id, or 0 */
		const Troupe__RecordPatch *patch;
	} * targets;
	size_t target_count, target_cap;
	bool unsorted;
};
void ps_patches_done(struct ps_patches *patches);

/* Returns the content of a patch record, which the caller frees, or NULL if it is malformed. */
Troupe__Patch *ps_patch_unpack(const struct ps_record *record);
/* Returns the payload of the event PS_CHANGED_EVENT that tells projections of a patch record. */
struct rt_bytes ps_patch_notice(const struct ps_record *record);

/* Adds an encoded record, unless it is of another kind. Returns false if it is malformed. */
bool ps_patches_add(struct ps_patches *patches, struct rt_bytes bytes);
/* Adds a packed Patch. If `pid` is empty, it applies to whichever records have its offsets. */
bool ps_patches_add_patch(struct ps_patches *patches, struct rt_bytes pid, struct rt_bytes packed);
/* Adds the patches among these records. Blocks on the disk. */
RT_NODISCARD rt_err ps_patches_read(struct ps_patches *patches, struct ps_store *store,
	uint32_t shard, const struct ps_offsets *offsets, struct rt_errinfo *info);

/* Returns the highest offset below `below` that a patch changes, or 0. */
uint64_t ps_patches_last_below(struct ps_patches *patches, uint64_t below);
/* Returns the lowest offset above `above` that a patch changes, or UINT64_MAX. */
uint64_t ps_patches_first_above(struct ps_patches *patches, uint64_t above);
/* Sets *out to the malloc'd record at `offset` as the patches leave it, or to nothing if they do not
 * change it. Returns RT_E_CORRUPT if a patch does not fit the record. */
RT_NODISCARD rt_err ps_patches_apply(struct ps_patches *patches, uint64_t offset,
	struct rt_bytes bytes, struct rt_bytes *out, struct rt_errinfo *info);

#endif
