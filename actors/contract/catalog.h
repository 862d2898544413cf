/*
 * catalog.h - all that workers have declared in this cluster, in order, and which of it is shown.
 *
 * The entries are the events of one entity in the meta group, a Type of work.proto each. Every
 * process keeps a copy in its registry and publishes (declared.h) by one rule, so all agree: an
 * entry is shown unless it writes an older version of an event than the one that is shown; a
 * declaration that is entered again is shown in any case. An entry that says `dropped` takes back the
 * earlier ones with its declaration. releases.h has what follows from the entries.
 *
 * Threads: any, under a lock.
 */
#ifndef ACTORS_CONTRACT_CATALOG_H
#define ACTORS_CONTRACT_CATALOG_H

#include <troupe/client.h>

#include "actors/contract/declared.h"

/* No module can have this name. ac_registry_find knows it; no list of types does. */
#define AC_CATALOG_TYPE     "$catalog"
#define AC_CATALOG_ID       "types"
#define AC_CATALOG_COMMAND  "Declare"
#define AC_CATALOG_EVENT    "Declared"
/* A query and a command for operators, which the node that is asked answers. */
#define AC_CATALOG_RELEASES "Releases"
#define AC_CATALOG_DROP     "Drop"

/* ---- to keep the copy ---- */
/* Copies the entry if it is the next one. False: the copy has another one there. */
bool ac_catalog_take(const struct ac_registry *registry, uint64_t seq, struct rt_bytes entry);

/* Takes the first `count` entries at once, at the start of a node. Declarations that they drop take
 * next to no memory. */
void ac_catalog_load(
	const struct ac_registry *registry, const struct rt_bytes *entries, size_t count);

/* A call of the kind EVENTS. It begins at the last entry of the copy, to see that this is still
 * the cluster's: a store may have been put back. */
struct ac_catalog_read {
	uint64_t had;
	uint8_t payload[16];
	size_t size;
};
struct ac_catalog_read ac_catalog_read_begin(const struct ac_registry *registry);
/* Takes its answer. stale: from a replica that may be behind. True: read again. */
bool ac_catalog_read_end(const struct ac_registry *registry, const struct ac_catalog_read *read,
	struct rt_bytes page, bool stale);
/* Reads through a client, blocking for half a second a page at most. False: no answer. */
bool ac_catalog_fetch(const struct ac_registry *registry, struct troupe_client *client);

/* Gives the entries that came since the last time and an empty one behind them, under the lock.
 * keep NULL: they are kept already. */
void ac_catalog_save(const struct ac_registry *registry,
	void (*keep)(void *arg, uint64_t seq, struct rt_bytes entry), void *arg);

/* ---- limits (docs/protocol.md) ---- */
/* Is there capacity for all of these types that are not entered yet? by: the worker's token, or
 * empty. RT_E_FULL says which limit is reached, and what to do. */
RT_NODISCARD rt_err ac_catalog_admit(const struct ac_registry *registry,
	const struct ac_type *const *types, size_t count, struct rt_bytes by,
	struct rt_errinfo *info);
/* Is there capacity to enter a release again, so that it is shown? */
bool ac_catalog_may_repeat(const struct ac_registry *registry, const struct ac_type *type);
/* Appends a JSON object with the catalog's size, and with the limit that is nearest. */
void ac_catalog_status(const struct ac_registry *registry, struct pr_buffer *out);

/* ---- what it says ---- */
enum ac_catalog_state {
	AC_CATALOG_SHOWN,
	AC_CATALOG_ENTERED, /* but another declaration of its name is shown */
	AC_CATALOG_CHANGED, /* only others of its name are there */
	AC_CATALOG_RECODED, /* it says JSON and the one that is shown protobuf, or the reverse */
	AC_CATALOG_FIRST    /* of its name */
};
/* *out_count: the entries that this rests on. */
enum ac_catalog_state ac_catalog_state_of(
	const struct ac_registry *registry, const struct ac_type *type, uint64_t *out_count);
/* Walks `type` and then the other declarations of its name and encoding that are not dropped, the
 * newest first. *cursor starts as 0. NULL: the end. */
const struct ac_type *ac_catalog_next(
	const struct ac_registry *registry, const struct ac_type *type, size_t *cursor);

/* Every event that the type ever had, at its highest version; AC_CATALOG_EVENTS at most. */
#define AC_CATALOG_EVENTS 1024u
struct ac_catalog_event {
	const struct ac_type *type;
	uint32_t index; /* in its table */
};
size_t ac_catalog_events(const struct ac_registry *registry, const struct ac_type *type,
	struct ac_catalog_event out[AC_CATALOG_EVENTS]);
/* Of a stored event of a declared type with protobuf; NULL: nobody declared it. */
const ProtobufCMessageDescriptor *ac_catalog_message(const struct ac_registry *registry,
	struct rt_bytes type, struct rt_bytes manifest, uint32_t version);

#endif
