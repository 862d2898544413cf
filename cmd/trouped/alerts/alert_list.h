/*
 * alert_list.h - a list of active alerts, and the parts from which their sentences are built.
 *
 * An alert's sentence says what is wrong and what the consequence is. It ends with a colon and a
 * command that helps.
 */
#ifndef CMD_TROUPED_ALERTS_ALERT_LIST_H
#define CMD_TROUPED_ALERTS_ALERT_LIST_H

#include "cmd/text.h"
#include "cmd/trouped/alerts/alerts.h"
#include "runtime/base/shell.h"

#define TD_RESTART "systemctl restart trouped"
#define TD_DRAIN                                                                               \
	"or take the node out of the cluster, ideally after a replacement has joined: troupe " \
	"cluster drain "

struct td_alert {
	enum td_alert_kind kind;
	char *text;
};

/* A list of alerts. A zeroed struct is an empty list. */
struct td_alert_list {
	struct td_alert *items;
	uint32_t count, cap;
};

/* Adds an alert with a printf-formatted sentence, unless the list already has that sentence. */
void td_alert_list_add(struct td_alert_list *list, enum td_alert_kind kind, const char *format, ...)
	RT_PRINTF(3, 4);
void td_alert_list_add_all(struct td_alert_list *list, const struct td_alert_list *more);
/* Appends the alerts as JSON, [{"kind":,"text":},...], most severe first and at most `most` of each
 * kind. With `bare`, appends an array of only the sentences. */
void td_alert_list_print(
	const struct td_alert_list *list, bool bare, uint32_t most, struct pr_buffer *out);
/* Adds the alerts of a JSON array that td_alert_list_print wrote. Skips kinds that only a newer
 * release knows. */
void td_alert_list_read(struct td_alert_list *list, const json_t *items);
void td_alert_list_clear(struct td_alert_list *list);

#define TD_NODE_ARG_BYTES 72u

/* The text fragments with which alerts refer to one node. */
struct td_alert_subject {
	char on[160];   /* the prefix of each sentence, such as "On n2: "; "" in a cluster of one */
	char name[128]; /* the node's name, such as "n2" */
	struct rt_shell_word data; /* the node's data directory */
	char url[600];     /* " --url U", appended to a command that must be sent to this node */
	char cut_off[400]; /* comma-separated names of the nodes that this node cannot reach */
	char word[TD_NODE_ARG_BYTES]; /* the name or number that identifies the node in a command */
	uint64_t node;
	uint32_t nodes; /* the number of current members of the cluster, including this node */
};

/* Like cmd_count_of, with the type that the alerts print as %llu. */
static inline unsigned long long td_count_of(const json_t *object, const char *name)
{
	return cmd_count_of(object, name);
}

#endif
