/*
 * process_runs.h - lists the runs of process managers, for the subcommands of `troupe process`.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_PROCESS_RUNS_H
#define CMD_TROUPE_PROCESS_RUNS_H

#include "cmd/troupe/client.h"

/* Lists the runs of the process manager `name` that halted because their replay differs from their
 * stored operations. Returns an object keyed by SHARD:OFFSET, which the caller owns. Returns NULL,
 * and prints no error, if the cluster cannot list all runs, as without the feature `runs`. */
json_t *tr_runs_that_differ(const struct tr_options *options, const char *name);
/* Sends the command Skip for the runs that the arguments NAME SHARD:OFFSET select, if their process
 * manager has been removed: such runs still keep their events from being removed or erased. Does
 * the same for a C module's runs if they have ended. Returns false, and does nothing, if there are
 * no such runs. */
bool tr_runs_skip_removed(const struct tr_options *options, enum tr_exit *out_code);
/* Returns true if the cluster says that NAME has no run at SHARD:OFFSET. With `unfinished`, runs
 * that have ended do not count. */
bool tr_runs_have_none_at(const struct tr_options *options, bool unfinished);
/* Warns if the process manager that has just been removed has unfinished runs. */
void tr_runs_say_left(const struct tr_options *options);

#endif
