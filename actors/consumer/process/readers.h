/*
 * readers.h - withholds an event from a release of a consumer that would misread it, for example
 * because the release lacks one of the event's fields.
 *
 * Another team's program may ignore new fields on purpose, and must keep running. So an event is
 * withheld only if some release of the consumer is known to read it correctly. That is the case if
 * the worker also runs the aggregate, because both are then released together, or if the consumer
 * was rolled back from other declarations. Otherwise the worker gets the event, and a warning.
 *
 * Threads: the thread of the worker's session.
 */
#ifndef ACTORS_CONSUMER_PROCESS_READERS_H
#define ACTORS_CONSUMER_PROCESS_READERS_H

#include "actors/call/call.h"
#include "actors/catalog/releases.h"
#include "actors/system/consumer_table.pb-c.h"
#include "proto/consumers.pb-c.h"
#include "proto/event_page.h"

#define AC_EVENT_LABEL 320u

/* The event schemas that one worker has declared, by which it decodes the events that it gets. */
struct ac_readers {
	const struct ac_registry *registry;
	const Troupe__Consumers__Join *join;
	struct ac_event_reader
		*all; /* one for each of join->reads; an entry without a type checks no events */
	uint64_t hash;
	char **warning; /* a warning for the worker's next poll; malloc'd, or NULL */
	/* whether an event that the worker misreads has been reported: one that is delivered anyway
	 * (`warned`), and one that is withheld (`held_back`) */
	bool warned, held_back;
};

/* Describes an event for messages, such as "order/17 event 3 (Placed)". Returns `out`. */
char *ac_event_label(const struct pr_event *event, char out[AC_EVENT_LABEL]);
/* Returns the release with the highest version (on a tie, the last to join), or NULL if none. */
const Troupe__Consumer__Release *ac_newest_release(const Troupe__Consumer__Registration *entry);
/* Sorts the aggregate types in a worker's Join request, and drops duplicates. */
void ac_join_sort_types(Troupe__Consumers__Join *join);

/* Fails the call and returns false if the Join has too many declarations, or a malformed one. */
bool ac_readers_check(const Troupe__Consumers__Join *join, struct ac_call *call);
/* Fills in release->reads and release->ignored from the worker's Join: a hash of its event
 * declarations, and the events for which it has no handler. The caller frees release->ignored. */
void ac_readers_describe(const Troupe__Consumers__Join *join, Troupe__Consumer__Release *release);
/* The Join must have passed ac_readers_check, and must outlive the readers. */
void ac_readers_init(struct ac_readers *readers, const struct ac_registry *registry,
	const Troupe__Consumers__Join *join, struct rt_bytes by, char **warning);
void ac_readers_done(struct ac_readers *readers);
/* Returns false if the worker must not get the event, because its declaration lacks the event or
 * would misread it. The reason then replaces *error, which is malloc'd or NULL. */
bool ac_readers_admit(struct ac_readers *readers, const Troupe__Consumer__Registration *entry,
	const struct pr_event *event, char **error);
/* Returns true if the worker has declared that it has no handler for the event. */
bool ac_readers_have_no_handler(const struct ac_readers *readers, const struct pr_event *event);
/* Returns true if the release has declared that it has no handler for the event `name` of
 * `type`. */
bool ac_release_ignores(
	const Troupe__Consumer__Release *release, const char *type, struct rt_bytes name);
/* Returns the name of a type whose events the worker may misread after a rollback, or NULL. */
const char *ac_readers_outdated_type(
	struct ac_readers *readers, const Troupe__Consumer__Registration *entry);

#endif
