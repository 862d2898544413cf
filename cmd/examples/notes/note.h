/*
 * note.h - the aggregate "note", with one entity for each note. Subjects are unique. So a note that
 * gets a new subject must be written after that subject has been reserved (subject.h), or in the
 * same transaction as the reservation.
 */
#ifndef CMD_EXAMPLES_NOTES_NOTE_H
#define CMD_EXAMPLES_NOTES_NOTE_H

#include <troupe/aggregate.h>

/* The refusal of a write that is based on an outdated sequence number of the note. */
#define NOTES_CHANGED "the note has changed meanwhile"

extern const struct troupe_aggregate notes_note_aggregate;

#endif
