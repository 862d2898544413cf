/* instant_rules.h - the troubles that one STATUS of a node shows. */
#ifndef CMD_TROUPED_ALERTS_INSTANT_RULES_H
#define CMD_TROUPED_ALERTS_INSTANT_RULES_H

#include "cmd/trouped/alerts/alert_list.h"

/* What the status lacks counts as well. */
void td_instant_rules_check(
	const json_t *status, const struct td_alert_subject *subject, struct td_alert_list *out);

#endif
