/*
 * instant_rules.h - the alerts that follow from a single status of a node, such as a full disk.
 */
#ifndef CMD_TROUPED_ALERTS_INSTANT_RULES_H
#define CMD_TROUPED_ALERTS_INSTANT_RULES_H

#include "cmd/trouped/alerts/alert_list.h"

/* Adds an alert to `out` for each problem that `status` shows. A section that the status lacks
 * raises no alert. */
void td_instant_rules_check(
	const json_t *status, const struct td_alert_subject *subject, struct td_alert_list *out);

#endif
