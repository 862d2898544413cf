/*
 * event_versions.h - which versions of which event types the logs of a node have held.
 *
 * A row of the meta family for each aggregate type, event type and version, written in the batch of
 * the first such event that a worker writes after a start, so that it is durable no later than the
 * event. A start looks at these few rows instead of at the log, and is refused when the aggregates
 * of this node cannot read what may be there. Rows stay when the events go (a log that was cut, or
 * moved to other nodes): refused rather than wrong.
 *
 * Threads: one of them per worker; check before the workers run.
 */
#ifndef ACTORS_ENTITY_EVENT_VERSIONS_H
#define ACTORS_ENTITY_EVENT_VERSIONS_H

#include "actors/contract/registry.h"
#include "persistence/record.h"
#include "persistence/store.h"
#include "persistence/writer.h"

struct ac_version;

/* What a worker has written since the start. All zero is empty. */
struct ac_versions {
	struct ac_version *table; /* by hash, open addressing */
	uint32_t mask, count;
};
void ac_versions_done(struct ac_versions *versions);

/* An event of this node's own joins the round, or is about to: its row too, if it is the first.
 * RT_E_NOMEM. */
RT_NODISCARD rt_err ac_versions_add(struct ac_versions *versions, struct ps_round *round,
	struct rt_bytes pid, struct rt_bytes manifest, uint32_t version);
/* The same for each event of a record that another node wrote. RT_E_VERSION: done, but one of them
 * is not readable with the registry; info says which. Of a type that the registry does not have
 * every event is fine: nothing here reads it. */
RT_NODISCARD rt_err ac_versions_record(struct ac_versions *versions, struct ps_round *round,
	const struct ac_registry *registry, struct rt_bytes record, struct rt_errinfo *info);

/* Returns the key of an event type's row, in `key`. The row's value is one zero byte. */
#define AC_VERSIONS_KEY_BYTES (sizeof("event") + PS_PID_MAX + 1u + PS_MANIFEST_MAX + 1u + 4u)
struct rt_bytes ac_versions_key(uint8_t key[AC_VERSIONS_KEY_BYTES], struct rt_bytes type,
	struct rt_bytes manifest, uint32_t version);

/* Like ac_versions_add, for a store without a writer, which is being filled. */
RT_NODISCARD rt_err ac_versions_store(struct ac_versions *versions, struct ps_store *store,
	const struct ps_record *record, struct rt_errinfo *info);

/* RT_E_VERSION: the store may hold events that an aggregate of the registry does not know or cannot
 * read; info names the first. Types without an aggregate are told in the log. */
RT_NODISCARD rt_err ac_versions_check(
	struct ps_store *store, const struct ac_registry *registry, struct rt_errinfo *info);

#endif
