/*
 * values.h - what people write for one setting, as the daemon keeps it. Texts have no blanks around
 * them.
 *
 * Failure: RT_E_INVAL says what was expected and what was found; the field stays as it was.
 */
#ifndef CMD_SETTINGS_VALUES_H
#define CMD_SETTINGS_VALUES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/base/err.h"
#include "runtime/base/log.h"

#define CMD_LIST_MAX 16u

struct cmd_list {
	char *items[CMD_LIST_MAX];
	size_t count;
};

struct cmd_value_range {
	bool bytes; /* K, M or G may stand behind the number */
	uint64_t min, max;
};

/* A copy; what the field had is freed. */
void cmd_value_text(char **field, const char *value);
RT_NODISCARD rt_err cmd_value_number(const struct cmd_value_range *range, uint64_t *field,
	const char *value, struct rt_errinfo *info);
RT_NODISCARD rt_err cmd_value_yes_no(bool *field, const char *value, struct rt_errinfo *info);
RT_NODISCARD rt_err cmd_value_level(
	enum rt_log_level *field, const char *value, struct rt_errinfo *info);

/* A path, maybe behind sqlite:, with the home folder for a ~ at its beginning as a shell would have
 * it. What begins with a variable is refused unless such a file is there. */
RT_NODISCARD rt_err cmd_value_path(
	const char *value, char *out, size_t capacity, struct rt_errinfo *info);
/* Whether a path, maybe behind sqlite:, names something. */
bool cmd_value_exists(const char *value);
/* Refuses a value whose raw text, with its blanks, quotes or comment, names a file too. */
RT_NODISCARD rt_err cmd_value_check_ambiguous(
	const char *raw, const char *value, struct rt_errinfo *info);
/* The node creates these directories, so a word that means another place (cmd/path.h) is refused.
 * One that exists is accepted whatever its name, since it may hold the only copy of the events. */
RT_NODISCARD rt_err cmd_value_check_data(const char *path, struct rt_errinfo *info);
RT_NODISCARD rt_err cmd_value_check_view(const char *url, struct rt_errinfo *info);
/* Returns the offset behind the last password in a PostgreSQL URL, or 0 if it has none. */
size_t cmd_value_password_end(const char *url);
/* Of a node; NULL is none, and passes. */
RT_NODISCARD rt_err cmd_value_check_name(const char *name, struct rt_errinfo *info);
/* Where views are kept, for people and logs: what stands in front of an @ but the user's name, and
 * all parameters but the harmless ones, may be secret. */
void cmd_value_redact_view_url(const char *url, char *out, size_t capacity);

RT_NODISCARD rt_err cmd_list_add(struct cmd_list *list, const char *value, struct rt_errinfo *info);
/* All items between commas; _words: in lower case. */
RT_NODISCARD rt_err cmd_list_add_all(
	struct cmd_list *list, const char *value, struct rt_errinfo *info);
RT_NODISCARD rt_err cmd_list_add_words(
	struct cmd_list *list, const char *value, struct rt_errinfo *info);
void cmd_list_clear(struct cmd_list *list);

#endif
