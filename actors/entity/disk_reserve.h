/*
 * disk_reserve.h - what may still be written while disk space is low.
 *
 * Commands of the business are refused then. The cluster's own records may use the disk's reserve, so
 * that operators can add a node, revoke a token or stop a schedule. Each purpose has a budget of its
 * own: callers can cause audit records and workers can claim consumers, but neither can use up what
 * operators need. The budgets begin anew when space has been back.
 *
 * Threads: the worker that owns the host.
 */
#ifndef ACTORS_ENTITY_DISK_RESERVE_H
#define ACTORS_ENTITY_DISK_RESERVE_H

#include <stdbool.h>
#include <stdint.h>

struct pr_call;

enum ac_reserve_use {
	AC_RESERVE_OPERATOR, /* members, placement, tokens, releases that are dropped */
	AC_RESERVE_AUDIT,
	AC_RESERVE_BACKUPS,   /* the time of the last one */
	AC_RESERVE_CONSUMERS, /* their table and their progress */
	AC_RESERVE_TIMERS,    /* timers, schedules and effects that are stopped */
	AC_RESERVE_NONE
};

/* All zero admits nothing. */
struct ac_reserve {
	uint64_t budget_bytes; /* of each use */
	uint64_t spent_bytes[AC_RESERVE_NONE];
};

/* Sets the budgets by the size of the reserve and by what is free now. */
void ac_reserve_fit(struct ac_reserve *reserve, uint64_t reserve_bytes, uint64_t free_bytes);
void ac_reserve_reset(struct ac_reserve *reserve);
/* Of a command to an entity. */
enum ac_reserve_use ac_reserve_use_of(const struct pr_call *in);
/* Counts a record with that payload. False: it must not be written. */
bool ac_reserve_take(struct ac_reserve *reserve, enum ac_reserve_use use, uint64_t payload_bytes);

#endif
