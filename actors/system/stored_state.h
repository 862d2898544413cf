/*
 * stored_state.h - a table of every kind of data that a node stores, and of how recoveries, sweeps
 * and erasures treat it. docs/storage.md has the same table with the reasons.
 *
 * The table decides which calls go to the meta group, what a recovery or restore copies, and what
 * the daily sweep compacts. `troupe verify --kinds` fails for data that has no row.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_SYSTEM_STORED_STATE_H
#define ACTORS_SYSTEM_STORED_STATE_H

#include "runtime/base/bytes.h"

enum ac_place {
	AC_PLACE_RECORD, /* a log record other than a command's, identified by its kind */
	/* a command's record in a shard's log; identified by its persistence id */
	AC_PLACE_SHARD,
	/* a timer or another row in a command's record, identified by its queue */
	AC_PLACE_ROW,
	AC_PLACE_META_GROUP, /* an entity of the meta group, identified by its "type|id" */
	AC_PLACE_FAMILY,     /* a column family of RocksDB */
	/* a row of the column family `meta`, identified by its key up to the first NUL */
	AC_PLACE_NODE,
	AC_PLACE_FILE /* an entry of the data directory */
};

/* What a restore or a recovery does with the data. */
enum ac_recovery_fate {
	/* kept: a shard's data up to the restore point, and all of the meta group's */
	AC_RECOVERY_KEEPS,
	AC_RECOVERY_ROWS, /* of a key-value table, the last row of each key is kept */
	/* code written for this kind of data makes it agree with the surviving logs */
	AC_RECOVERY_ADJUSTS,
	AC_RECOVERY_DROPS /* dropped, because it is rebuilt or describes the old cluster */
};

enum ac_sweep_fate {
	AC_SWEEP_KEEPS,
	AC_SWEEP_BY_RULE, /* removed with its entity, or by a retention rule */
	/* a sweep removes the item once it has ended, or a newer one has replaced it */
	AC_SWEEP_WHEN_ENDED,
	AC_SWEEP_COMPACTS, /* the entity gets the command "Carry", and older events are removed */
	/* the data is derived from the logs, so it changes when they are swept */
	AC_SWEEP_FOLLOWS
};

enum ac_erasure_fate {
	AC_ERASURE_NOTHING, /* the data holds no user values, so an erasure leaves it alone */
	AC_ERASURE_CHANGES,
	/* An erasure only reports this data, and is incomplete while the data may hold the erased
	 * values. */
	AC_ERASURE_NAMES
};

struct ac_stored_kind {
	enum ac_place place;
	const char *name; /* a trailing "*" matches any text */
	enum ac_recovery_fate recovery;
	enum ac_sweep_fate sweep;
	enum ac_erasure_fate erasure;
};

/* The table ends with a row whose name is NULL. */
extern const struct ac_stored_kind ac_stored_kinds[];

/* Returns the first entry of ac_stored_kinds that matches `place` and `name`, or NULL. */
const struct ac_stored_kind *ac_stored_kind_of(enum ac_place place, struct rt_bytes name);
/* Returns the aggregate type in kind->name. The kind's place must be AC_PLACE_META_GROUP. */
struct rt_bytes ac_stored_type_of(const struct ac_stored_kind *kind);
/* Returns true if the entities of this aggregate type live in the meta group. */
bool ac_stored_in_meta_group(struct rt_bytes type);

#endif
