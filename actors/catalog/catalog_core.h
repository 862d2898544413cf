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
	/* The declared type. NULL if a C aggregate in the node has the same name, or if the entry
	 * is malformed. */
	const struct ac_type *type;
	char *by;       /* malloc'd name of the token whose quota the entry uses, or NULL */
	uint64_t bytes; /* the size that counts toward the catalog's size limits */
	/* Index of the type's name in the registry (ac_registry_published_index), or UINT32_MAX if
	 * it has none. */
	uint32_t name_index;
	/* Clients see this release of the type, until a later entry for the same type name has this
	 * flag. */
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
	/* a copy of `count`, for threads that read it without holding `mutex` */
	_Atomic uint64_t published;
	/* Each call of ac_catalog_need that finds this node's copy of the catalog too short gets a
	 * serial number. `issued` is the last such number, and `served` the last that a read of the
	 * catalog has satisfied. */
	_Atomic uint64_t issued, served;
	/* Number of entries that ac_catalog_save has handed to its callback for storing, including
	 * the empty entry that marks the end. */
	size_t saved;
	struct ac_releases *releases;
	/* Cached usage totals, malloc'd; NULL after the entries have changed. */
	struct ac_catalog_sums *sums;
};

/* ---- catalog.c ---- */
struct ac_catalog *ac_catalog_lock(const struct ac_registry *registry);
/* Appends a copy of the entry. The caller holds the lock. If a later entry drops this declaration
 * for good, `stub` is that entry's sequence number, and the type is built with only its events'
 * names and versions. Otherwise `stub` is 0. */
void ac_catalog_append(const struct ac_registry *registry, struct rt_bytes packed, uint64_t stub);
/* Returns the name of the token that first added the release to the catalog, or NULL. The caller
 * holds the lock. When the coordinator adds a release again, it does so without a token, and that
 * entry is attributed to the first token. */
const char *ac_catalog_first_token(const struct ac_catalog *catalog, const struct ac_type *type);

/* ---- catalog_load.c ---- */
/* Like ac_registry_declare, but builds only a stub: a placeholder with the names and versions of
 * the events, for a dropped declaration. `number` makes the stub unique. */
rt_err ac_catalog_declare_stub(const struct ac_registry *registry,
	const Troupe__Work__Type *declared, uint64_t number, const struct ac_type **out,
	struct rt_errinfo *info);
/* Returns the full declaration if `type` is a stub (the placeholder of a dropped declaration), and
 * `type` otherwise. Returns NULL if the local copy no longer has it. May take the lock. */
const struct ac_type *ac_catalog_resolve_stub(
	const struct ac_registry *registry, const struct ac_type *type);

/* ---- catalog_limits.c ---- */
/* Sets the entry's `bytes`, its memory cost, and `name_index`, the index of its type's name among
 * the published types. `repeat` says that the entry's release was already in the catalog, so its
 * declaration is not counted again. */
void ac_catalog_measure_entry(
	const struct ac_registry *registry, struct ac_catalog_entry *entry, bool repeat);

#endif
