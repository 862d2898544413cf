/*
 * lost_parts.h - finds the transactions that a restore with --accept-loss restores only in part.
 *
 * The record of a transaction's last part holds the total number of events in all parts, and so
 * does each record that releases a lock. The restore cannot tell which sweep has removed a missing
 * part, so it also lists parts that were already gone at the restore point.
 */
#ifndef CMD_TROUPE_BACKUP_LOST_PARTS_H
#define CMD_TROUPE_BACKUP_LOST_PARTS_H

#include "persistence/pid_table.h"
#include "persistence/record.h"
#include "proto/json.h"

struct tr_lost_parts { /* must start zeroed */
	struct ps_pid_table open;
};

/* If the record belongs to a transaction across entities, adds its events to the count for that
 * transaction. Call it for each restored record. */
void tr_lost_parts_take(struct tr_lost_parts *parts, const struct ps_record *record);
/* Appends the transactions of which only some parts were restored, as a line of text or as the JSON
 * member "torn". Lists none unless `has_loss` says that a sweep removed records that the restore
 * needs. */
void tr_lost_parts_report(
	const struct tr_lost_parts *parts, bool has_loss, bool json, struct pr_buffer *out);
void tr_lost_parts_done(struct tr_lost_parts *parts);

#endif
