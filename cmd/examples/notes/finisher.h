/*
 * finisher.h - the process manager that completes a change of a sharded note that was begun with a
 * single command: by a program that sends only Reserve, Write or Delete, or by a route that a crash
 * interrupted.
 *
 * It runs the remaining steps even if the sender runs them too. That is safe because repeating a
 * step has no effect.
 */
#ifndef CMD_EXAMPLES_NOTES_FINISHER_H
#define CMD_EXAMPLES_NOTES_FINISHER_H

#include <troupe/process.h>

extern const struct troupe_process notes_finisher;

#endif
