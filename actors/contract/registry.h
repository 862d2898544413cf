/*
 * registry.h - the aggregates, projections and applications that a node knows: compiled in, or from
 *              modules loaded at start.
 *
 * Threads: filled before workers start, read by all afterwards.
 */
#ifndef ACTORS_CONTRACT_REGISTRY_H
#define ACTORS_CONTRACT_REGISTRY_H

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
void ac_registry_free(struct ac_registry *registry); /* unloads modules */

/* Checks the tables (names, versions, upcaster chains, required functions). RT_E_INVAL says what is
 * wrong; RT_E_EXISTS: the type is known already. */
RT_NODISCARD rt_err ac_registry_add(struct ac_registry *registry,
	const struct troupe_aggregate *aggregate, struct rt_errinfo *info);
/* A list that ends with NULL; from: who brings them, for people. */
RT_NODISCARD rt_err ac_registry_add_all(struct ac_registry *registry, const char *from,
	const struct troupe_aggregate *const *aggregates, struct rt_errinfo *info);
/* Likewise, by ps_view_check. */
RT_NODISCARD rt_err ac_registry_add_projection(struct ac_registry *registry,
	const struct troupe_projection *projection, struct rt_errinfo *info);
/* Its aggregates and projections, checked as above; its models, processes and routes are found by
 * ac_registry_application_at. */
RT_NODISCARD rt_err ac_registry_add_application(struct ac_registry *registry,
	const struct troupe_application *application, struct rt_errinfo *info);
/* Loads a shared object and adds what it exports: aggregates (troupe_module), projections
 * (troupe_projections), an application (troupe_application). Refuses a file that everybody can
 * write, a name outside [A-Za-z0-9._-]{1,64}, and what was built for another interface. The
 * module's own names are found before those of the program. */
RT_NODISCARD rt_err ac_registry_load(
	struct ac_registry *registry, const char *file, struct rt_errinfo *info);

/* The file of the module that has this object; NULL: it is part of the program itself. */
const char *ac_registry_module_of(const void *object);

/* What dlopen gave, until the registry is freed. False: there are too many. */
RT_NODISCARD bool ac_registry_keep(struct ac_registry *registry, void *module);

/* [a-z][a-z0-9_-]{0,31} */
bool ac_type_name_is_good(struct rt_bytes name);

struct ac_type; /* an aggregate with its lookup tables */
const struct ac_type *ac_registry_find(const struct ac_registry *registry, struct rt_bytes name);
/* Before workers start: the store may hold events of a type that has no aggregate here. */
void ac_registry_note_stored(const struct ac_registry *registry, struct rt_bytes type);
/* Can there be events of this type? False: its name is misspelt, or new. */
bool ac_registry_has_events(const struct ac_registry *registry, struct rt_bytes type);
uint32_t ac_registry_count(const struct ac_registry *registry);
const struct ac_type *ac_registry_at(const struct ac_registry *registry, uint32_t index);
const struct troupe_aggregate *ac_type_aggregate(const struct ac_type *type);
/* The application or module that brought it; NULL: it belongs to Troupe itself. */
const char *ac_type_application(const struct ac_type *type);

/* Index in the aggregate's table, or -1. */
int ac_type_command(const struct ac_type *type, struct rt_bytes name);
int ac_type_query(const struct ac_type *type, struct rt_bytes name);
int ac_type_event(const struct ac_type *type, struct rt_bytes manifest);

/* NULL: not known. */
const struct troupe_projection *ac_registry_projection(
	const struct ac_registry *registry, const char *name);
uint32_t ac_registry_projection_count(const struct ac_registry *registry);
const struct troupe_projection *ac_registry_projection_at(
	const struct ac_registry *registry, uint32_t index);

uint32_t ac_registry_application_count(const struct ac_registry *registry);
const struct troupe_application *ac_registry_application_at(
	const struct ac_registry *registry, uint32_t index);

/* Whether a stored event can be read: RT_OK and its index, or RT_E_VERSION and why not: the type is
 * not known, the version is a newer one, or no upcaster leads from it to the one that is known. */
RT_NODISCARD rt_err ac_type_reads(const struct ac_type *type, struct rt_bytes manifest,
	uint32_t version, int *out_index, struct rt_errinfo *info);

/* Fails a call whose type is not known here. sure: nor is it to the cluster; else that could not be
 * asked. Every release begins its NOT_FOUND with AC_NO_TYPE. */
#define AC_NO_TYPE "no aggregate type"
void ac_call_no_type(struct ac_call *call, bool sure);
/* Answers a call of the kind TYPES; the caller says that it is done. */
void ac_registry_describe(const struct ac_registry *registry, struct ac_call *call);

#endif
