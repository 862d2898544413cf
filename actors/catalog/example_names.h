/*
 * example_names.h - lets a worker take the type name of a built-in example, if that type has no
 * events.
 *
 * The example's first command may race with the worker's declaration. A takeover has three steps:
 *
 *   1. A catalog entry *reserves* the name. A node that knows this serves no call of the type.
 *   2. Each shard's leader appends a *fence*: a record whose catalog mark (catalog_mark.h) covers
 *      the reservation. A leader that has stored an event of the type refuses. A node whose catalog
 *      is behind a fence serves no example either, so no later leader can write such an event.
 *   3. The declaration is entered as TAKEN, unless the catalog has changed since the fences began.
 *
 * From then on the name is an ordinary worker's type, and the example's routes are gone. If a
 * leader refuses, or the takeover is abandoned, another entry frees the name again. A recovery that
 * cannot tell which name was taken adds an entry without a name, which takes all of them.
 *
 * A node may not have heard of the takeover yet, and calls may be in flight. So the examples mark
 * their calls (AC_EXAMPLE_ONLY), and a shard's leader passes no such call to the worker. A marked
 * feed read fails if its page may have a worker's events.
 *
 * Threads: any thread, once the registry has been filled.
 */
#ifndef ACTORS_CATALOG_EXAMPLE_NAMES_H
#define ACTORS_CATALOG_EXAMPLE_NAMES_H

#include "actors/catalog/catalog.h"

/* The command that writes a fence: a record after which the example can store no event in the
 * shard. It is addressed to any entity of the type there, its `by` is AC_CATALOG_TYPE, and its
 * payload is the catalog length that covers the name's reservation, as a big-endian u64. */
#define AC_EXAMPLE_FENCE "$Fence"
/* An example marks its commands and its streams' feed reads with this `after`, and its queries with
 * this `content`. Otherwise these fields mean nothing in such calls, so older nodes ignore them. */
#define AC_EXAMPLE_ONLY  UINT64_MAX
#define AC_EXAMPLE_QUERY UINT32_MAX

/* The values are stored in CatalogEntry.example (work.proto). */
enum ac_example_state {
	AC_EXAMPLE_NONE = 0, /* the name is not an example's */
	AC_EXAMPLE_FREE = 1, /* the example serves the type */
	/* FREE, but the local catalog may lack a reservation; never stored */
	AC_EXAMPLE_UNSURE = 2,
	AC_EXAMPLE_RESERVED = 3,
	AC_EXAMPLE_TAKEN = 4 /* final */
};

/* Adds an application like ac_registry_add_application, as an example. */
RT_NODISCARD rt_err ac_registry_add_example(struct ac_registry *registry,
	const struct troupe_application *application, struct rt_errinfo *info);

enum ac_example_state ac_example_state(const struct ac_registry *registry, struct rt_bytes type);
bool ac_example_is_taken(const struct ac_registry *registry, const char *type);
enum ac_example_state ac_example_state_of_type(
	const struct ac_registry *registry, const struct ac_type *type);
/* Returns the highest state among the types of the named application, which may be NULL. */
enum ac_example_state ac_example_state_of_application(
	const struct ac_registry *registry, const char *name);
/* Returns true if a worker may be taking some example's type name (UNSURE or RESERVED). Events of
 * that type may then be the worker's. */
bool ac_example_is_changing(const struct ac_registry *registry);
/* Notes a stored "$Fence" record. The FREE examples count as UNSURE until the local catalog meets
 * `need`, because one of their names may have been reserved. */
void ac_example_note_fence(const struct ac_registry *registry, struct ac_catalog_need need);
/* Returns the number of the last catalog entry that gave an example's name to a worker, or 0. */
uint64_t ac_example_taken_at(const struct ac_registry *registry);

/* Notes that the type may have events. Does nothing unless the type is an example's. */
void ac_example_note_events(const struct ac_registry *registry, struct rt_bytes type);
bool ac_example_has_events(const struct ac_registry *registry, struct rt_bytes type);
/* Returns RT_E_EXISTS, with the remedy in `info`, if an example keeps this name from workers. */
RT_NODISCARD rt_err ac_example_check(
	const struct ac_registry *registry, const char *type, struct rt_errinfo *info);
/* Returns a reserved name that should be freed, because its type has events or its takeover has
 * stalled. Returns NULL if there is none. */
const char *ac_example_to_free(const struct ac_registry *registry, uint64_t now_ms);
/* Applies the catalog's next entry, under its lock. A `type` of NULL stands for all types. */
void ac_example_enter(
	const struct ac_registry *registry, const char *type, enum ac_example_state state);

#endif
