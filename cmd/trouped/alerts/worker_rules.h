/*
 * worker_rules.h - alerts about the aggregate types and the consumers that run in workers (the
 * users' programs).
 *
 * These alerts name no node, because the fix is the same on every node.
 *
 * Threads:  one. Durations are counted in checks, which run once a second (sustained_rules.h).
 */
#ifndef CMD_TROUPED_ALERTS_WORKER_RULES_H
#define CMD_TROUPED_ALERTS_WORKER_RULES_H

#include "actors/catalog/declared.h"
#include "cmd/trouped/alerts/alert_list.h"

/* The state of the rules for each type that workers run. A zeroed struct is the initial state. */
struct td_worker_types {
	struct td_worker_type {
		uint64_t name_hash;
		/* Consecutive checks in which calls waited although workers were connected. */
		uint32_t waiting;
		uint32_t queued; /* consecutive checks in which a call had been queued for long */
		bool had_workers;
		/* The number of calls that no worker served while the type had no worker at all.
		 * They are not counted toward the alert about unserved calls. */
		unsigned long long excused;
	} all[AC_DECLARED_MAX];
};

/* Adds alerts for types that have no worker, or whose calls no connected worker can read. `list` is
 * the status field "workerTypes". */
void td_worker_rules_check_types(
	struct td_worker_types *types, const json_t *list, struct td_alert_list *out);
/* Adds alerts for the projections and process managers of workers. `list` is the status field
 * "consumers". Consumers that run in the node are covered by instant_rules.h and
 * sustained_rules.h. */
void td_worker_rules_check_consumers(const json_t *list, struct td_alert_list *out);

#endif
