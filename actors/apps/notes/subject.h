/*
 * subject.h - which note has a subject: what keeps subjects apart when notes are an entity each.
 *
 * A subject is reserved before a note gets it and released after no note has it any more. The event
 * of a reservation holds the whole note, so that the process manager can finish what was begun
 * (finisher.h). An entity is all subjects of one hash; they are compared as text.
 */
#ifndef ACTORS_APPS_NOTES_SUBJECT_H
#define ACTORS_APPS_NOTES_SUBJECT_H

#include <troupe/aggregate.h>

#define NOTES_SUBJECT_ID_SIZE 17u

extern const struct troupe_aggregate notes_subject_aggregate;

/* The entity that a subject belongs to. */
void notes_subject_id(const char *subject, char out[NOTES_SUBJECT_ID_SIZE]);

#endif
