/*
 * notebook.h - the aggregate "notebook", which keeps all notes in one entity so that it can enforce
 * unique subjects.
 */
#ifndef CMD_EXAMPLES_NOTES_NOTEBOOK_H
#define CMD_EXAMPLES_NOTES_NOTEBOOK_H

#include <troupe/aggregate.h>

/* Reasons for refusing a command. The reasons for an invalid subject or body come from
 * notes_text_check in text.h. */
#define NOTES_TAKEN   "subject taken"
#define NOTES_MISSING "no such note"

extern const struct troupe_aggregate notes_notebook_aggregate;

#endif
