/*
 * options.h - the words of a troupe command line: which subcommand, its words and its flags.
 *
 * Memory: borrows argv. Threads: one.
 */
#ifndef CMD_TROUPE_OPTIONS_H
#define CMD_TROUPE_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "runtime/base/err.h"

#define TR_WORDS_MAX 20u

/* What the process ends with. */
enum tr_exit {
	TR_DONE = 0,
	TR_REFUSED = 1, /* by the aggregate, a conflict, or a store that verify finds damaged */
	TR_USAGE = 2,
	TR_UNAVAILABLE = 3,
	TR_DENIED =
		4 /* no token, a bad one, or one without the right; a node that is not trusted */
};

struct tr_command;

/* A position that a read must include. */
struct tr_after {
	uint64_t offset; /* 0: none */
	int64_t shard;   /* -1: the entity's, whichever that is */
};

#define TR_TIMES_FROM_MS UINT64_C(100000000000) /* smaller numbers count events */
/* When a state is wanted of; at most one of them. */
struct tr_at {
	uint64_t seq, time_ms; /* 0: not given */
};

/* Entities whose hash modulo of is index. */
struct tr_part {
	uint32_t index, of; /* of 0: not given */
};

/* Numbers of shards. */
#define TR_SHARDS_MAX 1024u
struct tr_shards {
	uint32_t at[TR_SHARDS_MAX], count; /* count 0: not given */
};

/* The values of a flag that may be repeated. */
#define TR_TEXTS_MAX 64u
struct tr_texts {
	const char *at[TR_TEXTS_MAX];
	uint32_t count;
};

/* Flags in their order, of a command that reads their values itself. A switch is "yes". */
#define TR_SETTINGS_MAX 160u
struct tr_settings {
	struct {
		const char *name, *value;
	} at[TR_SETTINGS_MAX];
	uint32_t count;
};

struct tr_options {
	const struct tr_command *command; /* NULL: none was given */
	const char *group;                /* its first word when it has two, else NULL */
	const char *words[TR_WORDS_MAX];
	uint64_t word_count;
	bool help;

	const char *url; /* NULL until tr_endpoint_resolve, if none was given */
	struct {
		const char *data, *ca, *token_file;
	} endpoint;
	uint64_t timeout_ms;
	const char *command_id; /* NULL: one is made */
	int64_t expect;         /* -1: any */
	const char *depends_on; /* NULL: nothing */
	const char *from, *type, *tag, *id, *to;
	uint64_t limit; /* 0: not given */
	struct tr_at at;
	struct tr_part part;
	struct tr_shards only; /* shards of a feed */
	bool follow;
	bool stale;
	struct tr_after after;
	bool watch, json, wait, all, force;

	/* Of some commands alone. What was not given is NULL or 0. */
	struct {
		struct tr_settings settings;
		bool table;
	} bench;
	struct {
		const char *push, *listen, *name, *state;
		uint64_t heads_ms;
		bool insecure;
	} queue;
	struct {
		bool shards, cancel, accept_loss;
		uint64_t replication, moves_max, wait_ms, dead_after_s;
	} cluster;
	struct {
		const char *dir, *trouped;
		uint64_t base_port;
		const char *const *rest; /* behind "--" */
		uint64_t rest_count;
	} up;
	struct {
		const char *position;
		const char *database;
		bool clear, keep;
	} projection;
	struct {
		const char *due, *clear, *name, *missed;
		bool parked, failing, clear_all;
	} timers;
	struct {
		const char *assign, *airports, *airplanes, *horizon, *resume;
		bool lenient, dry_run;
	} load;
	struct {
		struct tr_texts modules;
		const char *memory, *name;
		uint64_t turn_timeout_ms;
	} work;
	struct {
		struct tr_texts permissions, roles;
		const char *expires, *rate, *calls, *readers, *nodes;
		bool loopback;
	} token;
	struct {
		const char *at, *only, *as;
		uint64_t number;
		bool no_throttle, moved;
	} backup;
	struct {
		const char *backup, *against, *sample;
		struct tr_texts types, ignored;
		bool verbose;
	} rehearse;
};

struct tr_command {
	const char *name; /* one word, or two with a blank between */
	const char *words, *summary;
	const char *about; /* the longer help */
	uint64_t words_min, words_max;
	uint64_t flags; /* TR_FLAG_ bits */
	enum tr_exit (*run)(const struct tr_options *options);
};

#define TR_FLAG_CLIENT    0x01u /* --url --data --ca --token-file --timeout */
#define TR_FLAG_SEND      0x02u /* --command-id --expect --depends-on */
#define TR_FLAG_FROM      0x04u
#define TR_FLAG_LIMIT     0x08u
#define TR_FLAG_FOLLOW    0x10u
#define TR_FLAG_AT        0x20u
#define TR_FLAG_FILTER    0x40u /* --type --tag */
#define TR_FLAG_BENCH     0x80u
#define TR_FLAG_READ      0x100u /* --stale --after */
#define TR_FLAG_STATUS    0x200u /* --shards */
#define TR_FLAG_JSON      0x400u
#define TR_FLAG_DRAIN     0x800u  /* --cancel */
#define TR_FLAG_CONFIGURE 0x1000u /* --replication --moves-max --dead-after */
#define TR_FLAG_UP        0x2000u /* --dir --base-port --trouped, and words behind "--" */
#define TR_FLAG_WATCH     0x4000u
#define TR_FLAG_WAIT      0x8000u
#define TR_FLAG_RESET     0x10000u /* --to --clear --keep */
#define TR_FLAG_ALL       0x20000u
#define TR_FLAG_POSITION  0x40000u
#define TR_FLAG_QUEUE     0x80000u             /* --push --listen --name --state --heads */
#define TR_FLAG_NARROW    0x100000u            /* --id --shard --part */
#define TR_FLAG_LOAD      0x200000u            /* files, --lenient --horizon --resume --dry-run */
#define TR_FLAG_RECOVER   0x400000u            /* --accept-loss */
#define TR_FLAG_WORK      0x800000u            /* --url --module --memory --patience --name */
#define TR_FLAG_TOKEN     0x1000000u           /* --may --role --expires --rate --calls --readers */
#define TR_FLAG_INVITE    0x2000000u           /* --nodes --expires --loopback */
#define TR_FLAG_AUDIT     0x4000000u           /* --from */
#define TR_FLAG_BACKUP    0x8000000u           /* --hurry --moved */
#define TR_FLAG_RESTORE   0x10000000u          /* --data --at --backup --only --as */
#define TR_FLAG_TIMERS    UINT64_C(0x20000000) /* --due --clear --limit */
#define TR_FLAG_SCHEDULE  UINT64_C(0x40000000) /* --missed */
#define TR_FLAG_TIMES     UINT64_C(0x80000000) /* --limit */
#define TR_FLAG_EFFECTS   UINT64_C(0x100000000) /* --parked --to --limit */
#define TR_FLAG_PARKED    UINT64_C(0x200000000) /* --to --all */
#define TR_FLAG_DATABASE  UINT64_C(0x8000000000)
#define TR_FLAG_REHEARSE  UINT64_C(0x10000000000) /* its own, and words behind "--" */
#define TR_FLAG_CAN_STOP  UINT64_C(0x1000000000)  /* --wait DURATION */
#define TR_FLAG_FORCE     UINT64_C(0x20000000000)

/* The subcommands, ended by one without a name. */
extern const struct tr_command tr_commands[];
const struct tr_command *tr_command_find(const char *name);
/* "cluster status" is of the group "cluster". */
bool tr_command_is_of(const struct tr_command *command, const char *group);
bool tr_command_is_group(const char *word); /* the first word of some with two */

/* RT_E_INVAL: info->text says what is wrong and what was probably meant. */
RT_NODISCARD rt_err tr_options_read(
	int argc, const char *const *argv, struct tr_options *out, struct rt_errinfo *info);

void tr_help(FILE *to);
void tr_group_help(const char *group, FILE *to); /* the commands with that first word */
void tr_command_help(const struct tr_command *command, FILE *to);

#endif
