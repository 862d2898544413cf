/*
 * replace.h - removes the entities that `troupe import --replace` writes again.
 *
 * Each gets a tombstone, which the consumers see as a deletion, and a sweep then frees its id. A
 * later run recognizes that tombstone, and so goes on where an interrupted one has stopped.
 *
 * Memory:   about 100 bytes for each entity.
 * Blocking: the functions wait for the cluster, and print its failures.
 */
#ifndef CMD_TROUPE_IMPORT_REPLACE_H
#define CMD_TROUPE_IMPORT_REPLACE_H

#include "cmd/troupe/client.h"
#include "cmd/troupe/import/diagnostics.h"
#include "persistence/pid_table.h"

/* The owner sets the first three members, and clears `entities` at the end. */
struct tr_replacement {
	const struct tr_options *options;
	struct troupe_client *client;
	struct tr_diagnostics *report;
	struct ps_pid_table entities;
	uint64_t count; /* how many of them are replaced */
};

/* Notes that the cluster has another history for the event's entity. */
void tr_replacement_offer(struct tr_replacement *all, const struct pr_event *event);
/* Counts an event of the input, after all offers. */
void tr_replacement_count(struct tr_replacement *all, const struct pr_event *event);
/* Finds the offered entities that may be replaced, and holds them except in a dry run. */
enum tr_exit tr_replacement_plan(struct tr_replacement *all);
/* Releases the holds that the plan has taken. Those of an interrupted import stay. */
void tr_replacement_cancel(struct tr_replacement *all);
/* Removes the entities of the plan. */
enum tr_exit tr_replacement_run(struct tr_replacement *all);
/* Returns true if the event's entity is yet to be removed. */
bool tr_replacement_has(const struct tr_replacement *all, const struct pr_event *event);

#endif
