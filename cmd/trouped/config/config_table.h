/*
 * config_table.h - the table of trouped's settings, from which they are parsed and printed.
 */
#ifndef CMD_TROUPED_CONFIG_CONFIG_TABLE_H
#define CMD_TROUPED_CONFIG_CONFIG_TABLE_H

#include <stddef.h>
#include <stdint.h>

#define TD_SETTINGS_MAX 80u

enum td_setting_kind {
	TD_TEXT,
	TD_LIST,
	TD_COMMAS, /* a list; each value holds one or more comma-separated items */
	TD_WORDS,  /* like TD_COMMAS, but the items are words in lower case */
	TD_NUMBER,
	TD_BYTES,
	TD_SECONDS, /* a duration; the field, its limits and a bare number are in seconds */
	TD_MILLIS,  /* like TD_SECONDS, but in milliseconds */
	TD_YES_NO,
	TD_LEVEL,
	TD_SWITCH /* takes yes or no in the file, and needs no value on the command line */
};

enum td_setting_usage {
	TD_ANYWHERE,  /* on the command line or in the file */
	TD_FLAG_ONLY, /* on the command line only */
	TD_HEADING,   /* no setting: `help` is the heading of the rows below it in --help */
	TD_OLD_NAME   /* another name for the setting in the row above */
};

struct td_setting {
	const char *name;
	enum td_setting_kind kind;
	enum td_setting_usage usage;
	size_t at; /* the offset of the field in struct td_config */
	uint64_t min, max;
	const char *value, *help;
};

/* All settings, in the order in which --help lists them. */
extern const struct td_setting td_settings[];
extern const size_t td_setting_count;

#endif
