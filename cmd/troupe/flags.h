/*
 * flags.h - the table of troupe's options: which commands have each, where its value goes, its help.
 */
#ifndef CMD_TROUPE_FLAGS_H
#define CMD_TROUPE_FLAGS_H

#include <stddef.h>

#include "cmd/troupe/options.h"

#define TR_FLAGS_MAX 128u

enum tr_flag_kind {
	TR_TEXT,
	TR_TEXTS,
	TR_NEW_PATH, /* where a file or directory is created, unless it exists */
	TR_NUMBER,
	/* Durations. A bare number is seconds. */
	TR_SECONDS,       /* 1ms to 10m, kept in milliseconds */
	TR_DURATION,      /* 1ms to 1y, kept in milliseconds */
	TR_WHOLE_SECONDS, /* kept in seconds, whose milliseconds fit 32 bits */
	TR_EXPECT,
	TR_POSITION,    /* SHARD:OFFSET or OFFSET */
	TR_SEQ_OR_TIME, /* a sequence number or a time */
	TR_PART,        /* K/N */
	TR_SHARDS,      /* numbers with commas */
	TR_PORT,
	TR_SETTING, /* for the command to read */
	TR_SWITCH
};

struct tr_flag {
	const char *name;
	enum tr_flag_kind kind;
	size_t at;
	uint64_t of; /* TR_FLAG_ bit of the commands that have it; 0: all */
	const char *value, *help;
};

extern const struct tr_flag tr_flags[];
extern const size_t tr_flag_count;

bool tr_flag_belongs(const struct tr_flag *flag, const struct tr_command *command);
/* The first of that name that belongs; NULL: none. */
const struct tr_flag *tr_flag_find(const char *name, size_t size, const struct tr_command *command);
/* RT_E_INVAL: what was expected, and what was found. */
RT_NODISCARD rt_err tr_flag_set(struct tr_options *options, const struct tr_flag *flag,
	const char *value, struct rt_errinfo *info);

#endif
