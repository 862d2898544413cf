/*
 * sweep.h - a replica's progress in applying the sweeps in its log (docs/storage.md).
 *
 * A sweep is a series of records that lists earlier records to remove. A sweep's number is the
 * offset of its last record. Each replica applies the sweep in the background, from the newest
 * records to the oldest. A removed record keeps its offset and term, and is read as a placeholder
 * of the kind PS_KIND_REMOVED.
 *
 * A log that was copied while its source was applying a sweep mixes unswept records and
 * placeholders. Such a log is consistent only once it has applied the sweep itself, so placeholders
 * and changed records name that sweep in ps_record.needs_sweep.
 *
 * Because the leader lists the records, replicas need neither its clock nor the user's code, and
 * cannot disagree.
 *
 * Threads: any thread.
 */
#ifndef PERSISTENCE_SWEEP_SWEEP_H
#define PERSISTENCE_SWEEP_SWEEP_H

#include "persistence/record.h"
#include "persistence/store.h"

/* The index lists a shard's sweep records and patches under these tags. The tags are not valid
 * UTF-8, so no event has them. */
#define PS_SWEEP_TAG       "\xff"
#define PS_PATCH_TAG       "\xfe"
#define PS_SWEEP_TAGS_MAX  3u
#define PS_PATCH_TAG_BYTES 18u

/* Formats the index tag of one entity's patches in `out`. `hash` is its persistence id's hash. */
struct rt_bytes ps_patch_tag(char out[PS_PATCH_TAG_BYTES], uint64_t hash);
/* The index tags of a sweep record or a patch record. */
struct ps_sweep_tags {
	struct rt_bytes at[PS_SWEEP_TAGS_MAX];
	uint32_t count;
	char own[PS_PATCH_TAG_BYTES];
};
void ps_sweep_tags_of(const struct ps_record *record, struct ps_sweep_tags *out);

struct ps_sweep_status {
	uint64_t newest;  /* the newest sweep that is committed here; 0 if there is none */
	uint64_t applied; /* all sweeps up to this one have been applied */
	/* If the log was copied from a replica that had applied only part of a sweep: that sweep.
	 * The log is inconsistent until the sweep has been applied here too. */
	uint64_t needed;
	/* Offset of the newest committed patch (an edit of stored events, see patch.h). If it is
	 * above `applied`, no sweep has written it to the files yet. */
	uint64_t patched;
	bool has_residue; /* files may still hold data that the applied sweeps have removed */
	uint64_t reach;   /* no record above this offset has been removed */
	bool is_current;
};
struct ps_sweep_status ps_sweep_status_of(const struct ps_store *store, uint32_t shard);

/* Records whether this replica has caught up with its leader's committed log. The placeholder of a
 * removed record names the sweep that removed it. If the replica has caught up, and that sweep
 * still lies beyond the log's end, then the placeholder dates from before a restore or a recovery,
 * and the sweep will never arrive. */
void ps_sweep_set_current(struct ps_store *store, uint32_t shard, bool is_current);

/* Applies all pending sweeps, and purges the removed data from the files. The store must have no
 * writer and be fully indexed. Blocks. After a failure the store is as usable as before. */
rt_err ps_sweeps_finish(struct ps_store *store, struct rt_errinfo *info);

/* Returns true if a new leader, whose store has all committed records, must first apply a sweep
 * before it serves the shard. That is the case if its log was copied from a replica that was part
 * way through the sweep. If the log lacks that sweep's records, they were lost in a recovery, and
 * the sweep is ignored. */
static inline bool ps_sweep_blocks_leader(struct ps_sweep_status status)
{
	return status.applied < status.needed && status.applied < status.newest;
}

static inline bool ps_record_is_sweep(const struct ps_record *record)
{
	return record->kind == PS_KIND_SWEEP_RANGE || record->kind == PS_KIND_SWEEP_END;
}

#endif
