/*
 * flags.h - the table of troupe's options: which commands have each option, where its value is
 * stored, and its help text.
 */
#ifndef CMD_TROUPE_FLAGS_H
#define CMD_TROUPE_FLAGS_H

#include <stddef.h>

#include "cmd/troupe/options.h"

#define TR_FLAGS_MAX 256u

enum tr_flag_kind {
	TR_TEXT,
	TR_TEXTS,
	TR_NEW_PATH, /* a path at which a file or directory is created, unless it exists */
	TR_NUMBER,
	/* The next three kinds are durations. A number without a unit means seconds. */
	TR_SECONDS,       /* 1ms to 10m, stored in milliseconds */
	TR_DURATION,      /* 1ms to 1y, stored in milliseconds */
	TR_WHOLE_SECONDS, /* stored in seconds; at most 2^32 milliseconds */
	TR_EXPECT,
	TR_POSITION,    /* SHARD:OFFSET or OFFSET */
	TR_SEQ_OR_TIME, /* a sequence number or a time */
	TR_PART,        /* K/N: part K of N */
	TR_SHARDS,      /* shard numbers, separated by commas */
	TR_PORT,
	TR_SETTING, /* stored as text in struct tr_settings, for the command to parse */
	TR_SWITCH
};

struct tr_flag {
	const char *name;
	enum tr_flag_kind kind;
	size_t at;
	uint64_t of; /* TR_FLAG_ bits of the commands that have the option; 0 for all */
	const char *value, *help;
};

extern const struct tr_flag tr_flags[];
extern const size_t tr_flag_count;

bool tr_flag_belongs(const struct tr_flag *flag, const struct tr_command *command);
/* Returns the first option with this name that the command has, or NULL. */
const struct tr_flag *tr_flag_find(const char *name, size_t size, const struct tr_command *command);
/* Parses the option's value and stores it in `options`. Returns RT_E_INVAL if it is invalid; info
 * then says what was expected and what was found. */
rt_err tr_flag_set(struct tr_options *options, const struct tr_flag *flag, const char *value,
	struct rt_errinfo *info);

#endif
