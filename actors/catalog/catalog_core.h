/*
 * catalog_core.h - private declarations of the files that implement catalog.h.
 *
 *   catalog.c         the local copy of the entries, and lookups in it
 *   catalog_load.c    loads the copy at startup, with small stubs for dropped declarations
 *   catalog_limits.c  the quotas of types and tokens
 */
#ifndef ACTORS_CATALOG_CATALOG_CORE_H
#define ACTORS_CATALOG_CATALOG_CORE_H

#include <pthread.h>
#include <stdatomic.h>

#include "actors/catalog/catalog.h"
#include "actors/catalog/declared_core.h"

struct ac_catalog_entry {
	struct rt_bytes packed; /* the entry as it is stored; malloc'd */
	/* NULL if an aggregate in the node has the same name, or the entry is malformed. */
	const struct ac_type *type;
	char *by;            /* malloc'd name of the token whose quota the entry uses, or NULL */
	uint64_t bytes;      /* size that counts toward the limits */
	uint32_t name_index; /* index among the published names; UINT32_MAX if there is none */
	/* clients see this declaration, until a later entry of its name has this flag */
	bool shown;
	bool dropped;
	bool stub; /* true if `type` has only the names and versions of the events */
	/* If `stub` is set: the full declaration, built when a stored event first needs it. */
	const struct ac_type *whole;
};

struct ac_catalog {
	pthread_mutex_t mutex;
	struct ac_catalog_entry *entries;
	size_t count, cap;
	_Atomic uint64_t published; /* `count`, for readers without the lock */
	/* Serial numbers of the calls of ac_catalog_need: the last that was issued, and the last
	 * that a read of the catalog has satisfied. */
	_Atomic uint64_t issued, served;
	/* Number of entries that ac_catalog_save has passed on, counting the empty end marker. */
	size_t saved;
	struct ac_releases *releases;
	/* Cached usage totals, malloc'd; NULL after the entries have changed. */
	struct ac_catalog_sums *sums;
};

/* ---- catalog.c ---- */
struct ac_catalog *ac_catalog_lock(const struct ac_registry *registry);
/* Appends a copy of the entry. The caller holds the lock. `stub` is 0, or the sequence number of
 * the entry that finally drops this declaration; then only its events' names and versions are
 * built. */
void ac_catalog_append(const struct ac_registry *registry, struct rt_bytes packed, uint64_t stub);
/* Returns the name of the token that first entered the release, or NULL. The caller holds the lock.
 * The coordinator re-enters a release without a token, and such an entry counts toward the first
 * token. */
const char *ac_catalog_first_token(const struct ac_catalog *catalog, const struct ac_type *type);

/* ---- catalog_load.c ---- */
/* Like ac_registry_declare, but builds only a stub: a placeholder with the names and versions of
 * the events, for a dropped declaration. `number` makes the stub unique. */
RT_NODISCARD rt_err ac_catalog_declare_stub(const struct ac_registry *registry,
	const Troupe__Work__Type *declared, uint64_t number, const struct ac_type **out,
	struct rt_errinfo *info);
/* Returns the full declaration if `type` is a stub (the placeholder of a dropped declaration), and
 * `type` otherwise. Returns NULL if the local copy no longer has it. May take the lock. */
const struct ac_type *ac_catalog_resolve_stub(
	const struct ac_registry *registry, const struct ac_type *type);

/* ---- catalog_limits.c ---- */
/* Sets the entry's `bytes` and `name_index`. `repeat` says that its release was already in the
 * catalog. */
void ac_catalog_measure_entry(
	const struct ac_registry *registry, struct ac_catalog_entry *entry, bool repeat);

#endif
