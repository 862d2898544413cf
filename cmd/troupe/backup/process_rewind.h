/*
 * process_rewind.h - orders of process managers that a restore leaves out, though it has their events.
 *
 * They have to be given again. So what the cluster's own log says of how far a process manager is
 * (actors/contract/progress.proto) is set back to before the first such event of each shard, and to
 * the end of the cut.
 */
#ifndef CMD_TROUPE_BACKUP_PROCESS_REWIND_H
#define CMD_TROUPE_BACKUP_PROCESS_REWIND_H

#include "actors/process/processes.h"
#include "cmd/troupe/backup/restore_point.h"
#include "runtime/base/arena.h"

struct tr_order {
	struct ac_process_step event; /* that it was given for, and by whom */
	uint32_t number;              /* among those for the event */
	uint32_t shard, part;         /* where its record stands */
	uint64_t offset, time_ms;
};

struct tr_orders {
	const uint64_t *ends; /* of the cut; borrowed */
	uint32_t shard_count;
	struct tr_order *at;
	size_t count, cap;
};

bool tr_order_of(const struct tr_stored *stored, struct tr_order *out); /* false: it is none */
void tr_orders_add(struct tr_orders *orders, const struct tr_order *order);
void tr_orders_sort(struct tr_orders *orders); /* before any of the following */
void tr_orders_done(struct tr_orders *orders);

/* The earlier ones for the event of `order`: from first on, while each precedes it. */
const struct tr_order *tr_orders_first(
	const struct tr_orders *orders, const struct tr_order *order);
bool tr_orders_precedes(
	const struct tr_orders *orders, const struct tr_order *other, const struct tr_order *order);

/* A record of the cluster's own log as it is to be restored: itself, or one in the arena. orders NULL:
 * nothing is known of what it rests on, so it may not bring a process manager on at all. */
struct rt_bytes tr_orders_rewind_progress(
	const struct tr_orders *orders, const struct tr_stored *stored, struct rt_arena *arena);

#endif
