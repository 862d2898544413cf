/* alert_list.c - collects alerts without duplicates, converts them to and from JSON, and quotes
 * shell arguments for their commands. */
#include "cmd/trouped/alerts/alert_list.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "proto/status_fields.h"
#include "runtime/base/array.h"
#include "runtime/base/text.h"

const char *const td_alert_kinds[TD_ALERT_KINDS] = {"histories_diverged", "majority_lost",
	"disk_full", "data_damaged", "node_down", "redundancy_low", "node_slow", "overloaded",
	"process_stopped", "worker_missing", "calls_unserved", "workers_saturated",
	"projection_stuck", "outlet_stuck", "inlet_stuck", "quarantined", "states_differ",
	"entities_locked", "timers_stuck", "effects_unsent", "effects_parked", "sweep_stuck",
	"scrub_overdue", "certificate_ending", "token_expiring", "clock_off", "versions_differ",
	"catalog_filling", "backup_stalled", "issuer_unreachable"};

/* only this many alerts are checked for duplicates, to keep the cost linear */
#define ALIKE_WITHIN 256u

void td_alert_list_add(struct td_alert_list *list, enum td_alert_kind kind, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	char *text = rt_text_vformat(format, args);
	va_end(args);
	/* These two kinds give an example in parentheses, which differs between nodes, so only the
	 * text before it is compared. */
	size_t compared = kind == TD_CALLS_UNSERVED || kind == TD_STATES_DIFFER ? strcspn(text, "(")
										: strlen(text) + 1;
	for (uint32_t i = 0; i < list->count && i < ALIKE_WITHIN; i++) {
		if (strncmp(list->items[i].text, text, compared) == 0) {
			free(text);
			return;
		}
	}
	RT_ARRAY_GROW(list->items, list->cap, list->count + 1);
	list->items[list->count++] = (struct td_alert){kind, text};
}

void td_alert_list_add_all(struct td_alert_list *list, const struct td_alert_list *more)
{
	for (uint32_t i = 0; i < more->count; i++) {
		td_alert_list_add(list, more->items[i].kind, "%s", more->items[i].text);
	}
}

void td_alert_list_print(
	const struct td_alert_list *list, bool bare, uint32_t most, struct pr_buffer *out)
{
	const char *comma = "";
	pr_buffer_str(out, "[");
	for (uint32_t kind = 0; kind < TD_ALERT_KINDS; kind++) {
		for (uint32_t i = 0, left = most; i < list->count && left > 0; i++) {
			if (list->items[i].kind != kind) {
				continue;
			}
			pr_buffer_str(out, comma);
			if (bare) {
				pr_buffer_json_string(out, rt_bytes_str(list->items[i].text));
			} else {
				pr_buffer_str(out, "{");
				pr_json_text(out, PR_FIELD(kind), td_alert_kinds[kind]);
				pr_json_text(out, PR_FIELD(text), list->items[i].text);
				pr_buffer_str(out, "}");
			}
			comma = ",";
			left--;
		}
	}
	pr_buffer_str(out, "]");
}

void td_alert_list_read(struct td_alert_list *list, const json_t *items)
{
	for (size_t i = 0; i < json_array_size(items); i++) {
		const json_t *item = json_array_get(items, i);
		const char *text = cmd_text_of(item, PR_FIELD(text));
		for (uint32_t kind = 0; kind < TD_ALERT_KINDS && text[0] != '\0'; kind++) {
			if (strcmp(cmd_text_of(item, PR_FIELD(kind)), td_alert_kinds[kind]) == 0) {
				td_alert_list_add(list, (enum td_alert_kind)kind, "%s", text);
			}
		}
	}
}

void td_alert_list_clear(struct td_alert_list *list)
{
	for (uint32_t i = 0; i < list->count; i++) {
		free(list->items[i].text);
	}
	free(list->items);
	*list = (struct td_alert_list){0};
}
