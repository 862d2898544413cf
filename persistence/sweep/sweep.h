/*
 * sweep.h - how far a replica has come with the sweeps in its log (docs/storage.md).
 *
 * A sweep is a series of records that says which earlier records go. It is numbered by the offset of
 * its last record. Each replica applies it in the background, from the newest records to the oldest.
 * A removed record keeps its offset and term, and is read as a placeholder of the kind
 * PS_KIND_REMOVED.
 *
 * A log that was copied while its source swept has some records from before the sweep, and some
 * placeholders. Such a log is consistent only once it has applied the sweep itself, so placeholders
 * and changed records name that sweep in ps_record.needs_sweep.
 *
 * Threads: any thread.
 */
#ifndef PERSISTENCE_SWEEP_SWEEP_H
#define PERSISTENCE_SWEEP_SWEEP_H

#include "persistence/record.h"
#include "persistence/store.h"

/* The index lists a shard's sweep records and its patches under these tags. They are not UTF-8, so no
 * event has them. */
#define PS_SWEEP_TAG       "\xff"
#define PS_PATCH_TAG       "\xfe"
#define PS_SWEEP_TAGS_MAX  3u
#define PS_PATCH_TAG_BYTES 18u

/* Returns the tag of one entity's patches, in `out`. `hash` is that of its persistence id. */
struct rt_bytes ps_patch_tag(char out[PS_PATCH_TAG_BYTES], uint64_t hash);
/* The tags of a record that is not a command's. */
struct ps_sweep_tags {
	struct rt_bytes at[PS_SWEEP_TAGS_MAX];
	uint32_t count;
	char own[PS_PATCH_TAG_BYTES];
};
void ps_sweep_tags_of(const struct ps_record *record, struct ps_sweep_tags *out);

struct ps_sweep_status {
	uint64_t newest;  /* the newest sweep that is committed here; 0 if there is none */
	uint64_t applied; /* all sweeps up to this one have been applied */
	uint64_t needed;  /* the log is inconsistent until this sweep has been applied */
	uint64_t
		patched; /* the newest patch that is committed here; above `applied` it is pending */
	bool has_residue; /* files may still hold what the applied sweeps have removed */
	uint64_t reach;   /* no record above this offset has been removed */
	bool is_current;
};
struct ps_sweep_status ps_sweep_status_of(const struct ps_store *store, uint32_t shard);

/* Says whether the committed log has all that its leader had. A placeholder whose sweep lies beyond such a
 * log is from before a restore or a recovery, and that sweep will never come. */
void ps_sweep_set_current(struct ps_store *store, uint32_t shard, bool is_current);

/* Applies the sweeps of a store that has no writer and is fully indexed, and purges its files. It blocks.
 * After a failure the store is as usable as before. */
RT_NODISCARD rt_err ps_sweeps_finish(struct ps_store *store, struct rt_errinfo *info);

/* Returns true if a leader, whose committed records have all been staged, must wait for a sweep
 * before it serves. A sweep that the log does not have was lost in a recovery, and does not count. */
static inline bool ps_sweep_blocks_leader(struct ps_sweep_status status)
{
	return status.applied < status.needed && status.applied < status.newest;
}

static inline bool ps_record_is_sweep(const struct ps_record *record)
{
	return record->kind == PS_KIND_SWEEP_RANGE || record->kind == PS_KIND_SWEEP_END;
}

#endif
