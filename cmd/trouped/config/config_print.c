/* config_print.c - prints --print-config and --help from the table of settings. */
#include <string.h>

#include "cmd/option_help.h"
#include "cmd/trouped/config/config.h"
#include "cmd/trouped/config/config_table.h"

/* Prints a text setting, in quotes if it would otherwise be read back differently. */
static void config_print_text(const struct td_setting *setting, const char *text, FILE *to)
{
	bool plain =
		text == NULL || (strchr("\"'#", text[0]) == NULL && strpbrk(text, "#; ") == NULL);
	const char *quote = plain ? "" : strchr(text, '"') == NULL ? "\"" : "'";
	fprintf(to, "%s%s = %s%s%s\n", text == NULL ? "# " : "", setting->name, quote,
		text == NULL ? setting->value : text, quote);
}

static void config_print_value(const struct td_setting *setting, const void *field, FILE *to)
{
	static const char *const levels[] = {"debug", "info", "warn", "error", "off"};
	const struct cmd_list *list = field;
	switch (setting->kind) {
	case TD_TEXT:
		config_print_text(setting, *(char *const *)field, to);
		break;
	case TD_LIST:
	case TD_COMMAS:
	case TD_WORDS:
		for (size_t i = 0; i < list->count; i++) {
			config_print_text(setting, list->items[i], to);
		}
		if (list->count == 0) {
			config_print_text(setting, NULL, to);
		}
		break;
	case TD_NUMBER:
	case TD_BYTES:
	case TD_SECONDS: /* printed without a unit, so that every release can read it */
	case TD_MILLIS:
		/* A value below the minimum means "not set": the node then computes the value
		 * itself. */
		if (*(const uint64_t *)field < setting->min) {
			config_print_text(setting, NULL, to);
			break;
		}
		fprintf(to, "%s = %llu\n", setting->name,
			(unsigned long long)*(const uint64_t *)field);
		break;
	case TD_YES_NO:
	case TD_SWITCH:
		fprintf(to, "%s = %s\n", setting->name, *(const bool *)field ? "yes" : "no");
		break;
	case TD_LEVEL:
		fprintf(to, "%s = %s\n", setting->name, levels[*(const enum rt_log_level *)field]);
		break;
	}
}

/* A renamed setting is printed under its old name, which scripts and older releases know. */
void td_config_print(const struct td_config *config, FILE *to)
{
	for (size_t i = 0; i < td_setting_count; i++) {
		if (td_settings[i].usage == TD_ANYWHERE) {
			bool renamed =
				i + 1 < td_setting_count && td_settings[i + 1].usage == TD_OLD_NAME;
			const struct td_setting *shown = &td_settings[renamed ? i + 1 : i];
			fprintf(to, "# %s\n", td_settings[i].help);
			config_print_value(shown, (const char *)config + shown->at, to);
		}
	}
}

void td_config_help(FILE *to)
{
	fputs("Usage: trouped [OPTION]...\n"
	      "Runs one Troupe node, which stores event-sourced aggregates and serves their\n"
	      "commands, queries and views. It runs alone, or in a cluster with --join.\n",
		to);
	for (size_t i = 0; i < td_setting_count; i++) {
		const struct td_setting *row = &td_settings[i];
		if (row->usage == TD_HEADING) {
			fprintf(to, "\n%s:\n", row->help);
		} else {
			cmd_option_help(to, 30, row->name, row->value, row->help);
		}
	}
	fputs("\n" CMD_DURATION_HELP
	      "The file of --config has `name = value` lines with the names of these options.\n"
	      "If all nodes run on one machine, --election-ms 300ms gives faster failover.\n"
	      "Exit status: 0 after SIGTERM or SIGINT, 2 for an invalid setting, 70 if storage\n"
	      "failed, 1 if the node cannot start for another reason.\n",
		to);
}
