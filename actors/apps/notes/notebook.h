/* notebook.h - all notes in one aggregate, so that no two of them have the same subject. */
#ifndef ACTORS_APPS_NOTES_NOTEBOOK_H
#define ACTORS_APPS_NOTES_NOTEBOOK_H

#include <troupe/aggregate.h>

/* Why a command is refused; what is wrong with a subject or body is said by text.h. */
#define NOTES_TAKEN   "subject taken"
#define NOTES_MISSING "no such note"

extern const struct troupe_aggregate notes_notebook_aggregate;

#endif
