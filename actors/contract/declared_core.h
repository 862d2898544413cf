/*
 * declared_core.h - what the registry shares with the sources of declared.h and catalog.h.
 *
 *   declared.c           each declaration once, and which of them are published
 *   declared_check.c     what a declaration may say
 *   declared_protobuf.c  descriptors for protobuf-c
 *   releases.c           the releases of each name
 */
#ifndef ACTORS_CONTRACT_DECLARED_CORE_H
#define ACTORS_CONTRACT_DECLARED_CORE_H

#include "actors/contract/declared.h"
#include "runtime/base/arena.h"

struct ac_release;

struct ac_type {
	const struct troupe_aggregate *aggregate;
	const char *from; /* who brought it, for people */
	size_t name_size;
	uint64_t code;                               /* module_code.h */
	const Troupe__Work__Type *declaration;       /* NULL: it runs in the node */
	_Atomic(const struct ac_release *) *release; /* likewise */
};

/* ---- registry.c ---- */
struct ac_declared *ac_registry_declared(const struct ac_registry *registry);
struct ac_catalog *ac_registry_catalog(const struct ac_registry *registry);
_Atomic uint32_t *ac_registry_feature_level(const struct ac_registry *registry);
bool ac_message_name_is_good(const char *name);

/* ---- catalog.c ---- */
extern const struct ac_type ac_catalog_type;
struct ac_catalog *ac_catalog_new(void);
void ac_catalog_free(struct ac_catalog *catalog);
struct ac_releases *ac_catalog_releases(const struct ac_registry *registry);

/* ---- releases.c: under the catalog's lock ---- */
struct ac_releases *ac_releases_new(void);
void ac_releases_free(struct ac_releases *releases);
void ac_releases_forget(struct ac_releases *releases);
/* After the type was published, if it is to be. entry NULL: a node has entered it without a check. */
void ac_releases_enter(const struct ac_registry *registry, const struct ac_type *type,
	const Troupe__Work__CatalogEntry *entry, uint64_t seq);

/* ---- declared.c ---- */
struct ac_declared *ac_declared_new(void);
void ac_declared_free(struct ac_declared *declared);
/* Returns the bytes that the catalog's releases may take; types that are only held may take as many. */
uint64_t ac_declared_budget(const struct ac_registry *registry);
/* Replaces the budget that follows from the machine's memory; before other threads run. */
void ac_declared_set_budget(const struct ac_registry *registry, uint64_t bytes);
uint64_t ac_declared_bytes(const struct ac_type *type);
/* Zeroed, and one more than asked for: the end of a table. */
void *ac_declared_table(struct rt_arena *arena, size_t count, size_t size);

/* ---- declared_check.c ---- */
/* Sorts messages and enums by name, and writes out the versions that were left at 0. */
RT_NODISCARD rt_err ac_declared_check(Troupe__Work__Type *type, struct rt_errinfo *info);

/* ---- declared_protobuf.c ---- */
/* One for each of type->messages; they borrow its names. */
const ProtobufCMessageDescriptor *ac_declared_descriptors(
	struct rt_arena *arena, const Troupe__Work__Type *type);

#endif
