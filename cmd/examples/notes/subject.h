/*
 * subject.h - the aggregate "subject", which ensures that no two notes have the same subject line
 * when each note is its own entity. A note reserves its subject line here.
 *
 * One entity holds all subject lines that have the same hash, and compares them as text. A
 * reservation made outside a transaction stores the whole note, so that an interrupted change of
 * the note can be completed (finisher.c).
 */
#ifndef CMD_EXAMPLES_NOTES_SUBJECT_H
#define CMD_EXAMPLES_NOTES_SUBJECT_H

#include <troupe/rules.h>

#define NOTES_SUBJECT_ID_SIZE 17u

extern const struct troupe_rules notes_subject;

/* Writes the id of the entity that holds the subject's reservation: the subject's hash, as 16 hex
 * digits. */
void notes_subject_id(const char *subject, char out[NOTES_SUBJECT_ID_SIZE]);

#endif
