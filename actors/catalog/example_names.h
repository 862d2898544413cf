/*
 * example_names.h - lets a worker take the type name of a built-in example, if that type has no
 * events.
 *
 * The example's first command may race with the worker's declaration. A takeover has three steps:
 *
 *   1. A catalog entry *reserves* the name. A node that knows this serves no call of the type.
 *   2. Each shard's leader appends a *fence*: a record which says that readers of the log must know
 *      the catalog up to that entry (catalog_mark.h). A leader that has stored an event of the type
 *      refuses. A node that has a fence but not yet the entry serves no example either, so no later
 *      leader can write such an event.
 *   3. The worker's declaration is added to the catalog with the state TAKEN, unless the catalog
 *      has changed since step 2 began.
 *
 * From then on the name is an ordinary worker's type, and the example's routes are gone. If a
 * leader refuses, or the takeover is abandoned, another entry frees the name again. A recovery that
 * cannot tell which name was taken adds an entry without a name, which takes all examples' names.
 *
 * A node may not have heard of the takeover yet, and calls may be in flight. So the examples flag
 * their calls (AC_EXAMPLE_ONLY), and a shard's leader passes no such call to the worker. A flagged
 * feed read fails if its page may have a worker's events.
 *
 * If the worker's node dies during a takeover, the example has the type back within a minute.
 *
 * Threads: any thread, once the registry has been filled.
 */
#ifndef ACTORS_CATALOG_EXAMPLE_NAMES_H
#define ACTORS_CATALOG_EXAMPLE_NAMES_H

#include "actors/catalog/catalog.h"

/* The command that writes a fence: a record after which the built-in example can store no event in
 * the shard, so that a worker can take the example's type name. The command is addressed to any
 * entity of that type in the shard, and its `by` is AC_CATALOG_TYPE. Its payload, a big-endian u64,
 * is a number of catalog entries that includes the entry which reserves the name. */
#define AC_EXAMPLE_FENCE "$Fence"
/* Values that mark a call as coming from a built-in example, so that it is rejected once a worker
 * has taken over the type's name. Commands and the feed reads of event streams set `after` to
 * AC_EXAMPLE_ONLY, and queries set `content` to AC_EXAMPLE_QUERY. These fields have no other
 * meaning in such calls, so older nodes ignore them. */
#define AC_EXAMPLE_ONLY  UINT64_MAX
#define AC_EXAMPLE_QUERY UINT32_MAX

/* The values are stored in CatalogEntry.example (work.proto). */
enum ac_example_state {
	AC_EXAMPLE_NONE = 0, /* no built-in example has a type of this name */
	/* the built-in example serves the type, and no worker has reserved its name */
	AC_EXAMPLE_FREE = 1,
	/* Like FREE, but a worker may have reserved the name in a catalog entry that this node has
	 * not read yet. This value is never stored. */
	AC_EXAMPLE_UNSURE = 2,
	AC_EXAMPLE_RESERVED = 3,
	AC_EXAMPLE_TAKEN = 4 /* final */
};

/* Like ac_registry_add_application, but marks the application as a built-in example, whose type
 * names a worker may take over. */
rt_err ac_registry_add_example(struct ac_registry *registry,
	const struct troupe_application *application, struct rt_errinfo *info);

enum ac_example_state ac_example_state(const struct ac_registry *registry, struct rt_bytes type);
bool ac_example_is_taken(const struct ac_registry *registry, const char *type);
enum ac_example_state ac_example_state_of_type(
	const struct ac_registry *registry, const struct ac_type *type);
/* Returns how far a worker has got in taking over the named application's type names: the highest
 * ac_example_state among its types. `name` may be NULL. */
enum ac_example_state ac_example_state_of_application(
	const struct ac_registry *registry, const char *name);
/* Returns true if a worker may be in the middle of taking over the type name of a built-in example
 * (state UNSURE or RESERVED). Events of that type may then come from the worker, and not from the
 * example. */
bool ac_example_is_changing(const struct ac_registry *registry);
/* Notes a stored "$Fence" record, which a shard's leader writes when a worker takes over an
 * example's type name. Until the local catalog has the entries in `need`, it may lack the
 * reservation of that name, so examples in the state AC_EXAMPLE_FREE count as AC_EXAMPLE_UNSURE. */
void ac_example_note_fence(const struct ac_registry *registry, struct ac_catalog_need need);
/* Returns the number of the last catalog entry that gave an example's name to a worker, or 0. */
uint64_t ac_example_taken_at(const struct ac_registry *registry);

/* Notes that events of this type may be stored. Does nothing unless the type belongs to a built-in
 * example application. */
void ac_example_note_events(const struct ac_registry *registry, struct rt_bytes type);
bool ac_example_has_events(const struct ac_registry *registry, struct rt_bytes type);
/* Returns RT_E_EXISTS, with advice in `info`, if a worker cannot declare `type` because a built-in
 * example has that name and cannot give it up. */
rt_err ac_example_check(
	const struct ac_registry *registry, const char *type, struct rt_errinfo *info);
/* Returns an example's type name that is reserved for a worker but should be freed again, because
 * the example has stored events or the worker's takeover has stalled. Returns NULL if there is
 * none. */
const char *ac_example_to_free(const struct ac_registry *registry, uint64_t now_ms);
/* Applies a new catalog entry that reserves, takes or frees a built-in example's type name for
 * workers. The caller holds the catalog's lock. A `type` of NULL stands for all examples. */
void ac_example_enter(
	const struct ac_registry *registry, const char *type, enum ac_example_state state);

#endif
