/*
 * note.h - the aggregate "note", with one entity for each note. A note that takes a subject must
 * be written together with its reservation (subject.h), or after it.
 */
#ifndef CMD_EXAMPLES_NOTES_NOTE_H
#define CMD_EXAMPLES_NOTES_NOTE_H

#include <troupe/aggregate.h>

/* The refusal of a write that is based on an outdated sequence number of the note. */
#define NOTES_CHANGED "the note has changed meanwhile"

extern const struct troupe_aggregate notes_note_aggregate;

#endif
