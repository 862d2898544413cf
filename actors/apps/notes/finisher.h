/*
 * finisher.h - the process manager that completes a change to a sharded note if a crash interrupted
 * the change.
 *
 * The HTTP handler runs the steps of a change itself (reserve the subject, write the note, release
 * the old subject), so that it can respond at once. The process manager runs the same steps for
 * every event of a subject or a note. That is safe because a step that was already done is refused
 * or has no effect.
 */
#ifndef ACTORS_APPS_NOTES_FINISHER_H
#define ACTORS_APPS_NOTES_FINISHER_H

#include <troupe/process.h>

extern const struct troupe_process notes_finisher;

#endif
