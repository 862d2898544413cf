/*
 * catalog.h - the catalog: every aggregate type that workers have declared in this cluster, in
 * order, and which declaration of each name is "shown" (published to clients).
 *
 * Each entry is an event of one entity in the meta group, and holds a Type message of work.proto.
 * Every process keeps a copy in its registry, and all publish (declared.h) by the same rule, so
 * that they agree. A new entry is shown unless it writes an older version of some event than the
 * shown declaration does. A declaration that is entered again is always shown. An entry marked
 * `dropped` withdraws the earlier entries with the same declaration. releases.h derives the
 * releases from the entries.
 *
 * Threads: any thread; the functions take the catalog's lock.
 */
#ifndef ACTORS_CATALOG_CATALOG_H
#define ACTORS_CATALOG_CATALOG_H

#include <troupe/client.h>

#include "actors/catalog/declared.h"

/* The type name of the catalog's entity. No module can use this name. ac_registry_find knows it,
 * but lists of types leave it out. */
#define AC_CATALOG_TYPE     "$catalog"
#define AC_CATALOG_ID       "types"
#define AC_CATALOG_COMMAND  "Declare"
#define AC_CATALOG_EVENT    "Declared"
/* The operators' query that lists releases, and their command that drops releases. The node that
 * receives either one handles it. */
#define AC_CATALOG_RELEASES "Releases"
#define AC_CATALOG_DROP     "Drop"

/* ---- keeping the local copy up to date ---- */
/* Appends `entry` to the local copy if `seq` is the next sequence number. Returns false if the copy
 * already has a different entry at `seq`. */
bool ac_catalog_take(const struct ac_registry *registry, uint64_t seq, struct rt_bytes entry);

/* Loads the catalog's first `count` entries at once, when a node starts. A release that one entry
 * declares and a later one drops then takes almost no memory. */
void ac_catalog_load(
	const struct ac_registry *registry, const struct rt_bytes *entries, size_t count);

/* The payload of a call of kind EVENTS that reads new catalog entries. The read starts at the last
 * entry of this node's copy, to verify that the cluster still has that entry: the cluster may have
 * been restored from a backup. */
struct ac_catalog_read {
	uint64_t had;
	uint64_t ticket; /* serial number of the last ac_catalog_need before this read */
	uint8_t payload[16];
	size_t size;
};
struct ac_catalog_read ac_catalog_read_begin(const struct ac_registry *registry);
/* Applies the response to a catalog read, and discards the local copy if it contradicts the
 * response. Set `stale` if the page came from a replica that may be behind. Returns true if the
 * caller must read again. */
bool ac_catalog_read_end(const struct ac_registry *registry, const struct ac_catalog_read *read,
	struct rt_bytes page, bool stale);
/* Updates the local copy through a client. Blocks for at most half a second for each page. Returns
 * false if the cluster did not respond. */
bool ac_catalog_fetch(const struct ac_registry *registry, struct troupe_client *client);

/* Returns the number of entries in the local copy. Takes no lock. */
uint64_t ac_catalog_count(const struct ac_registry *registry);

/* A caller's requirement that this node's copy of the catalog has at least `entries` entries. A
 * zeroed struct requires nothing. */
struct ac_catalog_need {
	uint64_t entries, ticket;
};
/* Notes that this node's copy of the catalog must have `entries` entries, and returns that
 * requirement, which ac_catalog_meets tests. If the copy is shorter, ac_catalog_is_behind returns
 * true until a read that begins after this call has fetched all entries from the coordinator. */
struct ac_catalog_need ac_catalog_need(const struct ac_registry *registry, uint64_t entries);
bool ac_catalog_is_behind(const struct ac_registry *registry);
/* Returns one requirement on this node's copy of the catalog that covers all calls of
 * ac_catalog_need so far. */
struct ac_catalog_need ac_catalog_needs_so_far(const struct ac_registry *registry);
/* Returns true if the local copy has the needed entries, or if the coordinator has turned out to
 * lack them too, as it may after a recovery. Takes no lock. */
bool ac_catalog_meets(const struct ac_registry *registry, struct ac_catalog_need need);

/* Calls `keep`, under the catalog's lock, for each entry added since the last save, and then with
 * an empty entry that marks the end. Pass NULL for `keep` if the entries are already stored. */
void ac_catalog_save(const struct ac_registry *registry,
	void (*keep)(void *arg, uint64_t seq, struct rt_bytes entry), void *arg);

/* ---- limits (docs/limits.md) ---- */
/* Checks that the catalog has capacity for those of `types` that it does not have yet. `by` is the
 * name of the worker's token, or empty. Returns RT_E_FULL otherwise; `info` then names the limit
 * and the remedy. */
rt_err ac_catalog_admit(const struct ac_registry *registry, const struct ac_type *const *types,
	size_t count, struct rt_bytes by, struct rt_errinfo *info);
/* Returns true if the catalog's limits allow one more entry for a release that it already has. Such
 * a repeated entry makes that release the one that clients see, as in a rollback. */
bool ac_catalog_may_repeat(const struct ac_registry *registry, const struct ac_type *type);
/* Returns true if the catalog has capacity for an entry that retires (invalidates) the type's
 * snapshots. Such entries may use only half of the type's share of the catalog, to leave space for
 * a release that fixes whatever made the snapshots wrong. */
bool ac_catalog_may_retire(const struct ac_registry *registry, const struct ac_type *type);
/* Appends a JSON object with the catalog's size, and with the limit that is closest to being
 * reached. */
void ac_catalog_status(const struct ac_registry *registry, struct pr_buffer *out);

/* ---- lookups ---- */
enum ac_catalog_state {
	AC_CATALOG_SHOWN,
	/* The declaration is in the catalog, but clients see another declaration of the same type
	 * name. */
	AC_CATALOG_ENTERED,
	/* The declaration is not in the catalog, which has only other declarations of the same type
	 * name. */
	AC_CATALOG_CHANGED,
	/* The declaration uses JSON while the type's shown release, which clients see, uses
	 * protobuf; or the reverse. */
	AC_CATALOG_RECODED,
	AC_CATALOG_FIRST /* clients see no declaration of this type name yet */
};
/* Returns how a declaration relates to this node's copy of the catalog. Sets *out_count to the
 * number of entries that the copy had at that moment. */
enum ac_catalog_state ac_catalog_state_of(
	const struct ac_registry *registry, const struct ac_type *type, uint64_t *out_count);
/* Iterates over `type` and then, newest first, over the other declarations with the same name and
 * encoding that are not dropped. Start with *cursor set to 0. Returns NULL at the end. */
const struct ac_type *ac_catalog_next(
	const struct ac_registry *registry, const struct ac_type *type, size_t *cursor);

/* ac_catalog_events lists every event that any declaration of the type has (except dropped ones),
 * each at its highest version, and returns their number. This is the most that it lists. */
#define AC_CATALOG_EVENTS 1024u
struct ac_catalog_event {
	const struct ac_type *type;
	uint32_t index; /* index into the event table of `type` */
};
size_t ac_catalog_events(const struct ac_registry *registry, const struct ac_type *type,
	struct ac_catalog_event out[AC_CATALOG_EVENTS]);
/* Returns the protobuf descriptor of a stored event of a worker's type that uses protobuf. Returns
 * NULL if no worker has declared that event and version. */
const ProtobufCMessageDescriptor *ac_catalog_message(const struct ac_registry *registry,
	struct rt_bytes type, struct rt_bytes manifest, uint32_t version);

#endif
