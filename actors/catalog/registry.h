/*
 * registry.h - the registry: the aggregates, projections and applications that a node knows, either
 * compiled in or loaded from modules at startup.
 *
 * Threads: the registry is filled before the shard threads start. After that any thread may read
 *          it.
 */
#ifndef ACTORS_CATALOG_REGISTRY_H
#define ACTORS_CATALOG_REGISTRY_H

#include <troupe/application.h>

#include "proto/json.h"
#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define AC_TYPES_MAX        256u
#define AC_PROJECTIONS_MAX  64u
#define AC_APPLICATIONS_MAX 64u

struct ac_registry;
struct ac_call;

struct ac_registry *ac_registry_new(void);
void ac_registry_free(struct ac_registry *registry); /* also unloads the modules */

/* Validates an aggregate (names, versions, upcaster chains, required functions) and adds it.
 * Returns RT_E_INVAL, with the reason in `info`, if it is invalid, and RT_E_EXISTS if its type name
 * is already taken. */
rt_err ac_registry_add(struct ac_registry *registry, const struct troupe_aggregate *aggregate,
	struct rt_errinfo *info);
/* Adds each aggregate of a NULL-terminated list. `from` names their application or module, for use
 * in messages. */
rt_err ac_registry_add_all(struct ac_registry *registry, const char *from,
	const struct troupe_aggregate *const *aggregates, struct rt_errinfo *info);
/* Validates a projection with ps_view_check and adds it. Returns RT_E_EXISTS if its name is
 * taken. */
rt_err ac_registry_add_projection(struct ac_registry *registry,
	const struct troupe_projection *projection, struct rt_errinfo *info);
/* Validates and adds an application with its aggregates and projections. Its read models, process
 * managers and routes can then be found through ac_registry_application_at. */
rt_err ac_registry_add_application(struct ac_registry *registry,
	const struct troupe_application *application, struct rt_errinfo *info);
/* Loads a shared object and adds what it exports: aggregates (troupe_module), projections
 * (troupe_projections) or an application (troupe_application). Refuses a world-writable file, a
 * file name that does not match [A-Za-z0-9._-]{1,64}, and a module built for another ABI version.
 * Inside the module, its own symbols take precedence over those of the program. */
rt_err ac_registry_load(struct ac_registry *registry, const char *file, struct rt_errinfo *info);

/* Returns the path of the module that contains the address `object`, or NULL if the address belongs
 * to the program itself. */
const char *ac_registry_module_of(const void *object);

/* Returns true if `name` is a valid aggregate type name: [a-z][a-z0-9_-]{0,31}. */
bool ac_type_name_is_good(struct rt_bytes name);

struct ac_type; /* an aggregate type with its lookup tables; opaque */
const struct ac_type *ac_registry_find(const struct ac_registry *registry, struct rt_bytes name);
/* Notes that the store may hold events of a type for which this node has no aggregate. Call it
 * before the shard threads start. */
void ac_registry_note_stored(const struct ac_registry *registry, struct rt_bytes type);
/* Returns true if events of this type can exist: the type is known, or the store may hold its
 * events. False means that the name is misspelt or new. */
bool ac_registry_has_events(const struct ac_registry *registry, struct rt_bytes type);
uint32_t ac_registry_count(const struct ac_registry *registry);
const struct ac_type *ac_registry_at(const struct ac_registry *registry, uint32_t index);
const struct troupe_aggregate *ac_type_aggregate(const struct ac_type *type);
/* Returns the name of the application or module that added the type, or NULL if the type is built
 * into Troupe. */
const char *ac_type_application(const struct ac_type *type);

/* Return the index of the named command, query or event in the aggregate's table, or -1. */
int ac_type_command(const struct ac_type *type, struct rt_bytes name);
int ac_type_query(const struct ac_type *type, struct rt_bytes name);
int ac_type_event(const struct ac_type *type, struct rt_bytes manifest);

/* Returns the projection with this name, or NULL if there is none. */
const struct troupe_projection *ac_registry_projection(
	const struct ac_registry *registry, const char *name);
uint32_t ac_registry_projection_count(const struct ac_registry *registry);
const struct troupe_projection *ac_registry_projection_at(
	const struct ac_registry *registry, uint32_t index);

uint32_t ac_registry_application_count(const struct ac_registry *registry);
const struct troupe_application *ac_registry_application_at(
	const struct ac_registry *registry, uint32_t index);

/* Returns the upcaster that reads this version of the event, or NULL if there is none. */
const struct troupe_upcast *ac_event_upcaster(
	const struct troupe_event_type *event, uint32_t version);
/* Checks whether the type can read a stored event, and sets *out_index to the event's index in its
 * table. Returns RT_E_VERSION, with the reason in `info`, if the event is unknown, its version is
 * too new, or no upcaster leads from its version to the current one. */
rt_err ac_type_reads(const struct ac_type *type, struct rt_bytes manifest, uint32_t version,
	int *out_index, struct rt_errinfo *info);

/* ac_call_no_type fails a call whose aggregate type this node does not know. If `sure` is set, the
 * cluster does not know the type either, and the code is NOT_FOUND. Otherwise the cluster could not
 * be asked, and the code is UNAVAILABLE. In every Troupe version that NOT_FOUND message begins with
 * AC_NO_TYPE. */
#define AC_NO_TYPE "no aggregate type"
void ac_call_no_type(struct ac_call *call, bool sure);
/* Sets the response to a call of kind TYPES, which describes aggregate types. The caller completes
 * the call. */
void ac_registry_describe(const struct ac_registry *registry, struct ac_call *call);

#endif
