/*
 * alert_list.h - a list of troubles, and what their sentences are made of.
 *
 * A sentence says what is wrong and what it costs, and ends with a colon and the command that helps.
 */
#ifndef CMD_TROUPED_ALERTS_ALERT_LIST_H
#define CMD_TROUPED_ALERTS_ALERT_LIST_H

#include <jansson.h>

#include "cmd/trouped/alerts/alerts.h"

#define TD_RESTART "systemctl restart trouped"
#define TD_DRAIN \
	"or let the node leave the cluster, best after another has joined: troupe cluster drain "

struct td_alert {
	enum td_alert_kind kind;
	char *text;
};

/* All zero is empty. */
struct td_alert_list {
	struct td_alert *items;
	uint32_t count, cap;
};

/* A sentence that is there already is not added again. */
void td_alert_list_add(struct td_alert_list *list, enum td_alert_kind kind, const char *format, ...)
	RT_PRINTF(3, 4);
void td_alert_list_add_all(struct td_alert_list *list, const struct td_alert_list *more);
/* Appends [{"kind":,"text":},...], the gravest first, and at most `most` of a kind; bare: only the
 * sentences. */
void td_alert_list_print(
	const struct td_alert_list *list, bool bare, uint32_t most, struct pr_buffer *out);
/* Of such a list. Kinds of a later release are left out. */
void td_alert_list_read(struct td_alert_list *list, const json_t *items);
void td_alert_list_clear(struct td_alert_list *list);

#define TD_NODE_ARG_BYTES 72u

/* How the sentences about a node speak of it. */
struct td_alert_subject {
	char on[160];              /* in front of them: "On n2: "; "" for a node alone */
	char name[128];            /* "n2" */
	struct td_shell_word data; /* its folder */
	char url[600];     /* behind a command that only this node can carry out: " --url U" */
	char cut_off[400]; /* names of the nodes that it cannot reach, with commas */
	char word[TD_NODE_ARG_BYTES]; /* that commands name it by */
	uint64_t node;
	uint32_t nodes; /* of its cluster that have not left, with itself */
};

/* A member of a JSON object; 0: it is missing, or no such number. */
static inline unsigned long long td_count_of(const json_t *object, const char *name)
{
	json_int_t value = json_integer_value(json_object_get(object, name));
	return value > 0 ? (unsigned long long)value : 0;
}

static inline bool td_flag_of(const json_t *object, const char *name)
{
	return json_is_true(json_object_get(object, name));
}

#endif
