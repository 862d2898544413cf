/*
 * process_runs.h - lists the runs of process managers, for the subcommands of `troupe process`.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_PROCESS_RUNS_H
#define CMD_TROUPE_PROCESS_RUNS_H

#include "cmd/troupe/client.h"

/* Returns an object whose keys are the SHARD:OFFSET of the halted runs of the process manager `name`
 * that differ from their journals. Returns NULL, without printing an error, if the cluster does not
 * list all of its runs, as without the feature `runs`. The caller owns the result. */
json_t *tr_runs_that_differ(const struct tr_options *options, const char *name);
/* Skips the runs at NAME SHARD:OFFSET of a process manager that has been removed, which still keep their
 * events from sweeps and erasures. Skips a module's runs too if they have ended. Returns false, and does
 * nothing, if there are none. */
bool tr_runs_skip_removed(const struct tr_options *options, enum tr_exit *out_code);
/* Returns true if the cluster says that NAME has no run at SHARD:OFFSET. With `unfinished`, runs that
 * have ended do not count. */
bool tr_runs_have_none_at(const struct tr_options *options, bool unfinished);
/* Warns if the process manager that has just been removed has unfinished runs. */
void tr_runs_say_left(const struct tr_options *options);

#endif
