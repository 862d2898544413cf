/*
 * catalog_core.h - what the sources of catalog.h share.
 *
 *   catalog.c         the copy of the entries, and what follows from them
 *   catalog_load.c    loads the copy at the start, without the bulk of dropped declarations
 *   catalog_limits.c  the shares of types and tokens
 */
#ifndef ACTORS_CONTRACT_CATALOG_CORE_H
#define ACTORS_CONTRACT_CATALOG_CORE_H

#include <pthread.h>

#include "actors/contract/catalog.h"
#include "actors/contract/declared_core.h"

struct ac_catalog_entry {
	struct rt_bytes packed;     /* malloc'd */
	const struct ac_type *type; /* NULL: an aggregate here has its name, or it cannot be read */
	char *by;                   /* the token that it counts toward; malloc'd; NULL: none */
	uint64_t bytes;             /* that it counts toward the limits */
	uint32_t name_index;        /* among the published names; UINT32_MAX: it has none */
	bool shown;                 /* from here to the next such entry of its name */
	bool dropped;
	bool stub;                   /* `type` has only the names and versions of the events */
	const struct ac_type *whole; /* of a stub, once a stored event has needed it */
};

struct ac_catalog {
	pthread_mutex_t mutex;
	struct ac_catalog_entry *entries;
	size_t count, cap;
	size_t saved; /* entries, with the empty one behind them */
	struct ac_releases *releases;
	struct ac_catalog_sums *sums; /* malloc'd; NULL: the entries have changed since */
};

/* ---- catalog.c ---- */
struct ac_catalog *ac_catalog_lock(const struct ac_registry *registry);
/* Under the lock; copies the entry. stub: 0, or the sequence number of the entry that drops this
 * declaration for good. */
void ac_catalog_append(const struct ac_registry *registry, struct rt_bytes packed, uint64_t stub);
/* Under the lock. Returns the token that entered the release first, or NULL. The coordinator enters
 * a release again without a token, and such an entry counts toward the first token. */
const char *ac_catalog_first_token(const struct ac_catalog *catalog, const struct ac_type *type);

/* ---- catalog_load.c ---- */
/* Like ac_registry_declare, for a stub of `said`. The number tells stubs apart. */
RT_NODISCARD rt_err ac_catalog_declare_stub(const struct ac_registry *registry,
	const Troupe__Work__Type *declared, uint64_t number, const struct ac_type **out,
	struct rt_errinfo *info);
/* Returns the whole declaration if `type` is a stub, else `type`. NULL: the copy no longer has it.
 * May take the lock. */
const struct ac_type *ac_catalog_resolve_stub(
	const struct ac_registry *registry, const struct ac_type *type);

/* ---- catalog_limits.c ---- */
/* Sets `bytes` and `name_index`. repeat: the entry's release was there already. */
void ac_catalog_measure_entry(
	const struct ac_registry *registry, struct ac_catalog_entry *entry, bool repeat);

#endif
