/*
 * note.h - the aggregate "note", with one entity for each note. A subject must be reserved (see
 * subject.h) before a note is written with it.
 */
#ifndef ACTORS_APPS_NOTES_NOTE_H
#define ACTORS_APPS_NOTES_NOTE_H

#include <troupe/aggregate.h>

/* The refusal of a write that is based on an outdated sequence number of the note. */
#define NOTES_CHANGED "the note has changed meanwhile"

extern const struct troupe_aggregate notes_note_aggregate;

#endif
