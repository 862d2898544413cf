/*
 * transfer.h - sends the events of an import to the cluster, unless the cluster has them already.
 *
 * The cluster itself is the checkpoint. Events are appended with an expected sequence number. If
 * the entity already has more events, those are read and compared with the input's, and only the
 * rest is appended. So an import can stop anywhere, and any number of imports may run at once.
 *
 * Threads:  one.
 * Blocking: the functions wait for the cluster.
 */
#ifndef CMD_TROUPE_IMPORT_TRANSFER_H
#define CMD_TROUPE_IMPORT_TRANSFER_H

#include "cmd/troupe/import/replace.h"
#include "cmd/troupe/import/types.h"

struct tr_transfer_counts {
	uint64_t entities;
	/* Counts of events by outcome. In a dry run, `written` counts what would be written. */
	uint64_t written, present, refused;
	uint64_t removed; /* events that were skipped as deleted or expired */
};

struct tr_transfer;

enum tr_transfer_mode {
	TR_TRANSFER_RELEASES, /* ends the holds of --replace */
	TR_TRANSFER_TRIES, /* has the aggregates replay the events (actors/entity/import_trial.h) */
	TR_TRANSFER_COMPARES,
	TR_TRANSFER_WRITES,
	/* Writes one piece at a time, each with the earlier ones as its causes. It stops at the first
	 * entity that is refused, whose later events it would not recognize. */
	TR_TRANSFER_CHAINS
};

/* What the members point to must outlive the transfer. */
struct tr_transfer_options {
	enum tr_transfer_mode mode;
	const struct tr_options *options;
	struct troupe_client *client;
	const struct tr_types *types;
	struct tr_diagnostics *report;
	struct tr_transfer_counts *counts;
	/* If set, collects the entities that are refused or deleted, and whole in the input. */
	struct tr_replacement *replacement;
};

struct tr_transfer *tr_transfer_new(const struct tr_transfer_options *given);
void tr_transfer_free(struct tr_transfer *transfer);

/* Buffers the next event from tr_history_next. An entity that cannot be imported is reported as a
 * problem. If the cluster fails, these functions print the reason and return the exit code. */
enum tr_exit tr_transfer_add(struct tr_transfer *transfer, const struct pr_event *event);
/* Sends the events that are still buffered. */
enum tr_exit tr_transfer_flush(struct tr_transfer *transfer);

#endif
