/*
 * releases.h - the releases of the types that workers run, and which messages each release can
 * read.
 *
 * Each distinct declaration of a type name in the catalog (catalog.h) is a release of that type. A
 * release "misreads" a payload if it cannot read the payload without loss while another release
 * can. A payload that no release reads goes to the worker, which reports what is wrong with it.
 *
 * Older nodes admitted any declaration without a compatibility check. A program that removed a
 * field under such a node has been running without that field. So of the unchecked releases, only
 * the last one constrains later releases.
 *
 * Threads: any thread may read without a lock; the catalog writes under its own lock.
 * Memory:  a release lives until the registry is freed.
 */
#ifndef ACTORS_CATALOG_RELEASES_H
#define ACTORS_CATALOG_RELEASES_H

#include <stdatomic.h>

#include "actors/catalog/schema.h"

struct ac_release {
	const struct ac_type *type;
	/* Previous release of the same type name; NULL for the first. */
	const struct ac_release *older;
	uint32_t number; /* counts the releases of one type name, from 1 */
	/* Unix time of the release's compatibility check; 0 if it was added to the catalog without
	 * one. */
	uint64_t checked_ms;
	_Atomic bool dropped;
};

/* Returns the release of a declared type, or NULL if the catalog does not have this declaration. */
const struct ac_release *ac_release_of(const struct ac_type *type);
/* Returns the release number of a declared type, or 0 if the catalog does not have this
 * declaration. */
uint32_t ac_release_number(const struct ac_type *type);
/* Returns the newest release of a type name, even if it is dropped; follow `older` for the others.
 * Returns NULL if the name has no release. */
const struct ac_release *ac_release_newest(
	const struct ac_registry *registry, struct rt_bytes name);
/* Returns the newest release that has been verified to read the stored data, or NULL if there is
 * none. A new release must be able to read everything that this release reads. */
const struct ac_release *ac_release_current(
	const struct ac_registry *registry, struct rt_bytes name);
/* Returns true if this is a worker's type whose releases have all been dropped, or a built-in
 * example's type whose name a worker has taken over. Lists of types leave such a type out. */
bool ac_release_all_dropped(const struct ac_registry *registry, const struct ac_type *type);

/* The result of checking whether a release (the reader) can correctly decode a message. */
struct ac_fit {
	struct rt_bytes payload; /* the payload to pass to the reader, converted if necessary */
	/* A release that reads the message unchanged; NULL if none is known. */
	const struct ac_type *writer;
	struct ac_misread why; /* the reason, if the reader cannot read the message */
};
/* Returns false if the release `reader` lacks the message or would misread it. Pass NULL for
 * `arena` if out->payload is not needed. */
bool ac_release_reads(const struct ac_type *reader, const struct ac_message *message,
	struct rt_arena *arena, struct ac_fit *out);

/* Most commands, queries or events of a type; the same limit as in declared_check.c. */
#define AC_RELEASE_MESSAGES 256u

/* The declaration with which a consumer decodes the events of one type, and a cache of which events
 * it may misread. The declaration need not be a release. One thread owns the struct. */
struct ac_event_reader {
	const struct ac_type *type; /* the caller sets this field and zeroes the others */
	/* The newest release that `type` has been compared with. */
	const struct ac_release *compared;
	bool may_misread_any, may_misread[AC_RELEASE_MESSAGES];
};
/* Returns true if some release declares events, or fields or enum values of events, that the reader
 * lacks. */
bool ac_event_reader_may_misread(
	struct ac_event_reader *reader, const struct ac_registry *registry);
/* Returns false if the reader's declaration lacks the event or would misread it. out->writer is
 * then set to a release that can read the event. */
bool ac_event_reader_reads(struct ac_event_reader *reader, const struct ac_registry *registry,
	const struct ac_message *event, struct ac_fit *out);

/* Returns how often the type's snapshots were retired (invalidated, for all its releases) because a
 * state differed from a replay of its events. */
uint32_t ac_release_retirements(const struct ac_type *type);
/* Returns the version under which this release's snapshots are stored. */
uint32_t ac_release_snapshot_version(const struct ac_type *type);
/* Returns true if the release `reader` may use a snapshot stored under `version`: replaying the
 * events would give it the same state as the release that wrote the snapshot. */
bool ac_release_takes_snapshot(const struct ac_type *reader, uint32_t version);

#endif
