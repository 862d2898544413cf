/*
 * worker_rules.h - the troubles of users' programs: their consumers, and the types that they run.
 *
 * The sentences name no node, because what helps is the same at each.
 *
 * Threads: one. Time is counted in looks, as in sustained_rules.h.
 */
#ifndef CMD_TROUPED_ALERTS_WORKER_RULES_H
#define CMD_TROUPED_ALERTS_WORKER_RULES_H

#include "actors/contract/declared.h"
#include "cmd/trouped/alerts/alert_list.h"

/* All zero: nothing was seen yet. */
struct td_worker_types {
	struct td_worker_type {
		uint64_t name_hash;
		uint32_t waiting; /* looks in a row */
		bool had_workers;
		unsigned long long excused; /* unserved calls from when it had no worker at all */
	} all[AC_DECLARED_MAX];
};

/* list: "workerTypes" of STATUS. */
void td_worker_rules_check_types(
	struct td_worker_types *types, const json_t *list, struct td_alert_list *out);
/* list: "consumers" of STATUS. Those in the node have their sentences from instant_rules.h and sustained_rules.h. */
void td_worker_rules_check_consumers(const json_t *list, struct td_alert_list *out);

#endif
