/*
 * finisher.h - brings every change of a note to its end that a crash left in the middle.
 *
 * A route that changes a note takes the steps reserve, write, release itself, to answer at
 * once. This takes them too, for each event of a subject or a note: what was done already is
 * refused or changes nothing.
 */
#ifndef ACTORS_APPS_NOTES_FINISHER_H
#define ACTORS_APPS_NOTES_FINISHER_H

#include <troupe/process.h>

extern const struct troupe_process notes_finisher;

#endif
