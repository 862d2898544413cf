/*
 * event_versions.h - records which versions of which event types a node's logs have ever held.
 *
 * The store's meta column family has a row for each aggregate type, event type and version. A shard
 * thread writes the row in the same batch as the first such event that it writes after startup, so
 * the row is durable no later than the event. At startup the node checks these few rows instead of
 * the whole log, and refuses to start if its aggregates cannot read what may be stored. Rows stay
 * when their events go (a log is truncated, or moves to other nodes), because a needless refusal is
 * better than a wrong result.
 *
 * Threads: each shard thread has its own struct ac_versions. Call ac_versions_check before the
 *          shard threads run.
 */
#ifndef ACTORS_ENTITY_EVENT_VERSIONS_H
#define ACTORS_ENTITY_EVENT_VERSIONS_H

#include "actors/catalog/registry.h"
#include "persistence/journal/writer.h"
#include "persistence/pid_table.h"
#include "persistence/record.h"
#include "persistence/store.h"

/* The event versions that one shard thread has written since startup. A zeroed struct is empty. */
struct ac_versions {
	struct ps_pid_table written; /* the set of those versions, keyed by ac_versions_key */
	/* The registry in which to note that a built-in example's type has events; may be NULL. */
	const struct ac_registry *registry;
};
void ac_versions_done(struct ac_versions *versions);

/* Notes an event that this node created. If the event is the first of its version, adds the
 * version's row to the write batch `round`. Returns RT_E_NOMEM if memory is short. */
rt_err ac_versions_add(struct ac_versions *versions, struct ps_round *round, struct rt_bytes pid,
	struct rt_bytes manifest, uint32_t version);
/* Like ac_versions_add, for each event of a record that another node wrote. If this node's
 * aggregates cannot read one of the events, it still adds the rows of all event versions, and then
 * returns RT_E_VERSION; `info` names the event. Events of a type that the registry lacks are always
 * accepted, because nothing on this node reads them. */
rt_err ac_versions_record(struct ac_versions *versions, struct ps_round *round,
	const struct ac_registry *registry, const struct ps_record *record,
	struct rt_errinfo *info);

/* ac_versions_key builds the key of an event version's row in a buffer of this size, and returns
 * it. The row's value is one zero byte. */
#define AC_VERSIONS_KEY_BYTES (sizeof("event") + PS_PID_MAX + 1u + PS_MANIFEST_MAX + 1u + 4u)
struct rt_bytes ac_versions_key(uint8_t key[AC_VERSIONS_KEY_BYTES], struct rt_bytes type,
	struct rt_bytes manifest, uint32_t version);

/* Like ac_versions_add, for each event of a record, but writes directly to a store that is being
 * filled and has no writer thread. */
rt_err ac_versions_store(struct ac_versions *versions, struct ps_store *store,
	const struct ps_record *record, struct rt_errinfo *info);

/* Checks at startup that the registry's aggregates can read all events that the store may hold.
 * Returns RT_E_VERSION if not; `info` names the first such event. A type without any aggregate only
 * causes a warning in the log. */
rt_err ac_versions_check(
	struct ps_store *store, const struct ac_registry *registry, struct rt_errinfo *info);

#endif
