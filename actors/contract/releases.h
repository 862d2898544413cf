/*
 * releases.h - the releases of the types that workers run, and what each of them can read.
 *
 * Each different declaration of a name in the catalog (catalog.h) is a release of that type. A release
 * misreads a payload if it cannot read it without loss while another release can. A payload that no
 * release reads is left to the worker, which says what is wrong with it.
 *
 * Nodes used to admit any declaration. A program that removed a field at such a node has been running
 * without it, so of the unchecked releases only the last one counts against later ones.
 *
 * Threads: any, without a lock; the catalog writes under its own.
 * Memory:  a release stays until the registry is freed.
 */
#ifndef ACTORS_CONTRACT_RELEASES_H
#define ACTORS_CONTRACT_RELEASES_H

#include <stdatomic.h>

#include "actors/contract/schema.h"

struct ac_release {
	const struct ac_type *type;
	const struct ac_release *older; /* of the same name; NULL: it is the first */
	uint32_t number;                /* from 1, among those of its name */
	uint64_t checked_ms;            /* Unix; 0: a node entered it without a check */
	_Atomic bool dropped;
};

/* NULL: the catalog does not have this declaration. */
const struct ac_release *ac_release_of(const struct ac_type *type);
/* 0: likewise. */
uint32_t ac_release_number(const struct ac_type *type);
/* The head of the list, with dropped ones; NULL: the name has no release. */
const struct ac_release *ac_release_newest(
	const struct ac_registry *registry, struct rt_bytes name);
/* The newest release that was found to read what is stored. A new release has to
 * read what this one does. NULL: there is none. */
const struct ac_release *ac_release_current(
	const struct ac_registry *registry, struct rt_bytes name);
/* Is it a type of workers whose releases were all dropped? Lists of types leave it out. */
bool ac_release_all_dropped(const struct ac_registry *registry, const struct ac_type *type);

struct ac_fit {
	struct rt_bytes payload; /* what to give to the reader */
	const struct ac_type
		*writer;       /* a release that reads the message as it is; NULL: none is known */
	struct ac_misread why; /* if the reader does not */
};
/* False: the reader misreads the message, or lacks it. arena NULL: out->payload is not needed. */
bool ac_release_reads(const struct ac_type *reader, const struct ac_message *message,
	struct rt_arena *arena, struct ac_fit *out);

#define AC_RELEASE_MESSAGES 256u /* of one kind, as declared_check.c has it */

/* A declaration by which a consumer decodes events. It need not be a release. One thread owns it. */
struct ac_event_reader {
	const struct ac_type *type;        /* the caller sets it, and zeroes the rest */
	const struct ac_release *compared; /* the newest release at the last comparison */
	bool may_misread_any, may_misread[AC_RELEASE_MESSAGES];
};
/* Does a release declare events, or fields or values of them, that the reader lacks? */
bool ac_event_reader_may_misread(
	struct ac_event_reader *reader, const struct ac_registry *registry);
/* False: the reader misreads the event, or lacks it, and out->writer reads it. */
bool ac_event_reader_reads(struct ac_event_reader *reader, const struct ac_registry *registry,
	const struct ac_message *event, struct ac_fit *out);

/* What the snapshots of this release are stored under. */
uint32_t ac_release_snapshot_version(const struct ac_type *type);
/* Would the reader make the same state from the events as the writer of such a snapshot did? */
bool ac_release_takes_snapshot(const struct ac_type *reader, uint32_t version);

#endif
