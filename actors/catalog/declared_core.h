/*
 * declared_core.h - private declarations that the registry shares with the files that implement
 * declared.h and catalog.h.
 *
 *   declared.c           keeps each declaration once, and publishes types
 *   declared_check.c     validates a declaration
 *   declared_protobuf.c  builds descriptors for protobuf-c
 *   releases.c           the releases of each type name
 */
#ifndef ACTORS_CATALOG_DECLARED_CORE_H
#define ACTORS_CATALOG_DECLARED_CORE_H

#include "actors/catalog/declared.h"
#include "actors/catalog/example_names.h"
#include "persistence/pid_table.h"
#include "proto/json.h"
#include "runtime/base/arena.h"

#define AC_SHAPE_FIELDS_MAX 512u

struct ac_release;
struct ac_shapes;

struct ac_type {
	const struct troupe_aggregate *aggregate;
	/* same as `aggregate` if that was built from a struct troupe_rules (ac_rules_adapt);
	 * owned */
	struct troupe_aggregate *adapted;
	const char *from; /* name of the application or module that added the type, for messages */
	size_t name_size;
	uint64_t code;                         /* digest of the module's code; see module_code.h */
	const Troupe__Work__Type *declaration; /* NULL if the aggregate runs in the node */
	/* the declared structure of the JSON payloads; NULL unless a worker declares the type with
	 * JSON payloads */
	const struct ac_shapes *shapes;
	/* Points to the type's release; NULL if the aggregate runs in the node. */
	_Atomic(const struct ac_release *) *release;
	/* The personal fields (personal.h): the declaration's list, or else an owned one. */
	Troupe__Work__Personal **personal;
	size_t personal_count;
	/* the C module's table from which `personal` was built */
	const struct troupe_personal *personal_from;
	/* The names of the commands that may only be sent in a transaction (never_alone.h). */
	char **never_alone;
	size_t never_alone_count, never_alone_cap;
	/* For a built-in example's type: whether a worker has reserved or taken its name
	 * (example_names.c), and when a catalog entry last set that state. */
	_Atomic enum ac_example_state example;
	_Atomic uint64_t entered_ms;
	_Atomic bool has_events;
};

struct ac_registry {
	_Atomic uint32_t feature_level; /* see features.h */
	/* The names of stored types that have no aggregate here. The set changes only before the
	 * shard threads start. */
	struct ps_pid_table stored;
	struct ac_declared *declared;
	struct ac_catalog *catalog;
	/* The memory budget for the releases in the catalog. The reference-counted declarations
	 * that ac_registry_hold creates have a separate budget of the same size. */
	uint64_t budget_bytes;
	struct ac_type types[AC_TYPES_MAX];
	uint32_t count;
	/* all types of the built-in examples are in types[0..examples_end) */
	uint32_t examples_end;
	/* State for workers that take over an example's type name (example_names.h). fence_ticket
	 * is the ac_catalog_need.ticket of the newest "$Fence" record: no example is served until
	 * the local catalog meets that need. taken_at is the last catalog entry that took a name.
	 * has_reserved says whether any name is reserved. */
	_Atomic uint64_t fence_ticket, taken_at;
	_Atomic bool has_reserved;
	const struct troupe_projection *projections[AC_PROJECTIONS_MAX];
	uint32_t projection_count;
	const struct troupe_application *applications[AC_APPLICATIONS_MAX];
	uint32_t application_count;
	void *modules[AC_TYPES_MAX]; /* handles from dlopen */
	uint32_t module_count;
	const char *const *sender_kinds; /* see personal.h */
	bool expects_worker;             /* see first_worker.h */
	_Atomic bool worker_wait_ended;
};

/* ---- registry.c ---- */
bool ac_message_name_is_good(const char *name);

/* ---- catalog.c ---- */
extern const struct troupe_aggregate ac_catalog_aggregate;
struct ac_catalog *ac_catalog_new(void);
void ac_catalog_free(struct ac_catalog *catalog);

/* ---- releases.c: under the catalog's lock ---- */
struct ac_releases *ac_releases_new(void);
void ac_releases_free(struct ac_releases *releases);
void ac_releases_forget(struct ac_releases *releases);
/* Records a catalog entry in the list of releases. If the caller also publishes the type
 * (ac_registry_publish), it must do that first. `entry` is NULL if a node added the declaration to
 * the catalog without a compatibility check. */
void ac_releases_enter(const struct ac_registry *registry, const struct ac_type *type,
	const Troupe__Work__CatalogEntry *entry, uint64_t seq);

/* ---- declared.c ---- */
struct ac_declared *ac_declared_new(void);
void ac_declared_free(struct ac_declared *declared);
uint64_t ac_declared_bytes(const struct ac_type *type);
/* Allocates a zeroed array of count + 1 items. The extra item terminates a table. */
void *ac_declared_table(struct rt_arena *arena, size_t count, size_t size);

/* ---- declared_check.c ---- */
/* Validates a declaration. Also sorts its messages and enums by name, and fills in event versions
 * that were left at 0. */
rt_err ac_declared_check(Troupe__Work__Type *type, struct rt_arena *arena, struct rt_errinfo *info);

/* ---- shapes.c ---- */
/* Prepares the checks of shapes.h for a valid declaration. Returns NULL if it uses protobuf. */
const struct ac_shapes *ac_shapes_prepare(struct rt_arena *arena, const struct ac_type *declared);

/* ---- declared_protobuf.c ---- */
/* Returns an array with a descriptor for each of type->messages. The descriptors borrow the names
 * from `type`. */
const ProtobufCMessageDescriptor *ac_declared_descriptors(
	struct rt_arena *arena, const Troupe__Work__Type *type);

#endif
