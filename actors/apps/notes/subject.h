/*
 * subject.h - the aggregate "subject", which keeps subjects unique when each note is its own
 * entity.
 *
 * A subject is reserved before a note takes it, and released after the note has given it up. The
 * reservation's event contains the whole note, so that the process manager (finisher.h) can
 * complete an interrupted change. One entity holds all subjects that have the same hash, and
 * compares them as text.
 */
#ifndef ACTORS_APPS_NOTES_SUBJECT_H
#define ACTORS_APPS_NOTES_SUBJECT_H

#include <troupe/aggregate.h>

#define NOTES_SUBJECT_ID_SIZE 17u

extern const struct troupe_aggregate notes_subject_aggregate;

/* Writes the id of the entity that holds the subject's reservation: the subject's hash, as 16 hex
 * digits. */
void notes_subject_id(const char *subject, char out[NOTES_SUBJECT_ID_SIZE]);

#endif
