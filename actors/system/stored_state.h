/*
 * stored_state.h - the table of everything that a node stores, and of what becomes of it.
 * docs/storage.md has the same table with the reasons.
 *
 * Calls are routed to the meta group by this table, a recovery or restore copies what it says, and the
 * daily sweep compacts what it says. `troupe verify --kinds` fails for data that has no row.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_SYSTEM_STORED_STATE_H
#define ACTORS_SYSTEM_STORED_STATE_H

#include "runtime/base/bytes.h"

enum ac_place {
	AC_PLACE_RECORD,     /* a record that is not a command's, by its kind */
	AC_PLACE_SHARD,      /* a command's record in a shard's log, by its persistence id */
	AC_PLACE_ROW,        /* a timer or another row in such a record, by its queue */
	AC_PLACE_META_GROUP, /* an entity of the meta group, by its persistence id */
	AC_PLACE_FAMILY,     /* a column family of RocksDB */
	AC_PLACE_NODE,       /* a row of the family `meta`, by its key up to the first NUL */
	AC_PLACE_FILE        /* an entry of the data directory */
};

/* What a restore or a recovery does. */
enum ac_recovery_fate {
	AC_RECOVERY_KEEPS,   /* in a shard up to the restore point, and in the meta group whole */
	AC_RECOVERY_ROWS,    /* the last row of each key of a table */
	AC_RECOVERY_ADJUSTS, /* it is compared with the logs, by code of its own */
	AC_RECOVERY_DROPS    /* it is built again, or describes the old cluster */
};

enum ac_sweep_fate {
	AC_SWEEP_KEEPS,
	AC_SWEEP_BY_RULE,    /* it goes with its entity, or by a retention rule */
	AC_SWEEP_WHEN_ENDED, /* it goes once it has ended or was replaced */
	AC_SWEEP_COMPACTS,   /* the entity gets the command "Carry", and its older events go */
	AC_SWEEP_FOLLOWS     /* it is derived from the logs */
};

enum ac_erasure_fate {
	AC_ERASURE_NOTHING, /* it has no values of users */
	AC_ERASURE_CHANGES,
	AC_ERASURE_NAMES /* the erasure is not complete while it may have the values */
};

struct ac_stored_kind {
	enum ac_place place;
	const char *name; /* a "*" at its end stands for any text */
	enum ac_recovery_fate recovery;
	enum ac_sweep_fate sweep;
	enum ac_erasure_fate erasure;
};

/* It ends with a row whose name is NULL. */
extern const struct ac_stored_kind ac_stored_kinds[];

/* Returns the first row that matches, or NULL. */
const struct ac_stored_kind *ac_stored_kind_of(enum ac_place place, struct rt_bytes name);
/* Returns the aggregate type of a row of AC_PLACE_META_GROUP. */
struct rt_bytes ac_stored_type_of(const struct ac_stored_kind *kind);
/* Returns true if the entities of this aggregate type live in the meta group. */
bool ac_stored_in_meta_group(struct rt_bytes type);

#endif
