/*
 * disk_reserve.h - budgets for the records that may still be written while disk space is low.
 *
 * Application commands are refused while space is low. The cluster's own records may use the disk's
 * reserve, so that operators can still add a node, revoke a token or stop a schedule. Each purpose
 * has its own budget: callers can cause audit records, and workers can register consumers, but
 * neither can use up what operators need. The budgets are reset once there is enough space again.
 *
 * Threads: the shard thread that owns the host.
 */
#ifndef ACTORS_ENTITY_DISK_RESERVE_H
#define ACTORS_ENTITY_DISK_RESERVE_H

#include <stdint.h>

struct pr_call;

enum ac_reserve_use {
	/* Changes of members, shard placement and tokens; dropping of releases. */
	AC_RESERVE_OPERATOR,
	AC_RESERVE_AUDIT,
	AC_RESERVE_BACKUPS,   /* the record that stores the time of the last backup */
	AC_RESERVE_CONSUMERS, /* the registry of consumers, and their checkpoints */
	AC_RESERVE_TIMERS,    /* operators' commands that stop timers, schedules or effects */
	AC_RESERVE_ABORTS,    /* the records that abort transactions, and so end their locks */
	AC_RESERVE_NONE
};

/* The budgets and their use. A zeroed struct admits no record. */
struct ac_reserve {
	uint64_t budget_bytes; /* the budget that each purpose has */
	uint64_t spent_bytes[AC_RESERVE_NONE];
};

/* Sets how many bytes each purpose may write while disk space is low. That depends on
 * reserve_bytes, the disk space kept for the cluster's own records, and on the space that is free
 * now. */
void ac_reserve_fit(struct ac_reserve *reserve, uint64_t reserve_bytes, uint64_t free_bytes);
void ac_reserve_reset(struct ac_reserve *reserve);
/* Returns which budget of the disk's reserve this command to an entity may use while disk space is
 * low, or AC_RESERVE_NONE if it may use none. */
enum ac_reserve_use ac_reserve_use_of(const struct pr_call *in);
/* Charges a record with a payload of this size to a budget. Returns false if the record does not
 * fit, and so must not be written. */
bool ac_reserve_take(struct ac_reserve *reserve, enum ac_reserve_use use, uint64_t payload_bytes);

#endif
