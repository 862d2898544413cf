/*
 * note.h - the aggregate "note", with one entity for each note. A note that takes a subject must
 * be written together with its reservation (subject.h), or after it.
 */
#ifndef ACTORS_APPS_NOTES_NOTE_H
#define ACTORS_APPS_NOTES_NOTE_H

#include <troupe/aggregate.h>

/* The refusal of a write that is based on an outdated sequence number of the note. */
#define NOTES_CHANGED "the note has changed meanwhile"

extern const struct troupe_aggregate notes_note_aggregate;

#endif
