/*
 * options.h - parses a troupe command line into the subcommand, its positional arguments ("words")
 * and its options ("flags").
 *
 * Memory:  the result borrows argv.
 * Threads: one.
 */
#ifndef CMD_TROUPE_OPTIONS_H
#define CMD_TROUPE_OPTIONS_H

#include <stdint.h>
#include <stdio.h>

#include "runtime/base/err.h"

#define TR_WORDS_MAX 40u

/* The exit codes of the process. */
enum tr_exit {
	TR_DONE = 0,
	TR_REFUSED = 1, /* refused by the aggregate, a conflict, or a damaged store */
	TR_USAGE = 2,
	TR_UNAVAILABLE = 3,
	/* The token is missing, invalid or lacks the permission, or the node is not trusted. */
	TR_DENIED = 4
};

struct tr_command;

/* The value of --after: a log position that a read must include. */
struct tr_after {
	uint64_t offset; /* 0 if --after was not given */
	int64_t shard;   /* -1 if only an offset was given, meaning the entity's shard */
};

/* In --at, a number from here on is a time in Unix milliseconds; a smaller one is a sequence
 * number. The boundary is a time in 1973, and no entity has that many events. */
#define TR_TIMES_FROM_MS UINT64_C(100000000000)
/* The value of --at: the sequence number or the time of the wanted state. At most one is set. */
struct tr_at {
	uint64_t seq, time_ms; /* 0 if not given */
};

/* The value of --part: selects the entities whose hash modulo `of` equals `index`. */
struct tr_part {
	uint32_t index, of; /* `of` is 0 if --part was not given */
};

/* The value of --shard: a list of shard numbers. */
#define TR_SHARDS_MAX 1024u
struct tr_shards {
	uint32_t at[TR_SHARDS_MAX], count; /* `count` is 0 if --shard was not given */
};

/* The values of an option that may be repeated. */
#define TR_TEXTS_MAX 64u
struct tr_texts {
	const char *at[TR_TEXTS_MAX];
	uint32_t count;
};

/* Unparsed options in command-line order, for a command that parses their values itself. An option
 * without a value has the value "yes". */
#define TR_SETTINGS_MAX 160u
struct tr_settings {
	struct {
		const char *name, *value;
	} at[TR_SETTINGS_MAX];
	uint32_t count;
};

struct tr_options {
	const struct tr_command *command; /* NULL if no subcommand was given */
	const char *group;                /* the first word of a two-word subcommand, else NULL */
	const char *words[TR_WORDS_MAX];
	uint64_t word_count;
	bool help;

	const char *url; /* NULL if --url was not given, until tr_endpoint_resolve sets it */
	struct {
		const char *data, *ca, *token_file, *context;
	} endpoint;
	uint64_t timeout_ms;
	const char *command_id;   /* NULL to generate a random id */
	int64_t expect;           /* the expected sequence number; -1 for any */
	const char *depends_on;   /* NULL if not given */
	struct tr_texts metadata; /* each as KEY=VALUE */
	const char *from, *type, *tag, *id, *to;
	uint64_t limit; /* 0 if not given */
	struct tr_at at;
	struct tr_part part;
	struct tr_shards only; /* the shards that a feed is limited to */
	bool follow, deletions, backwards;
	bool stale;
	struct tr_after after;
	bool watch, json, wait, all, force, dry_run;

	/* The remaining options belong to particular commands. An option that was not given is NULL
	 * or 0. */
	struct {
		const char *prefix, *after;
	} entities;
	struct {
		const char *out, *package;
		bool check, bigint;
	} generate;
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
		struct tr_texts types, events;
		const char *start, *mapper, *outcomes;
		uint64_t batch;
		bool cloudevents, single, skip_imported, without_personal, check;
	} outlet; /* also for inlets */
	struct {
		bool shards, cancel, accept_loss;
		uint64_t replication, moves_max, wait_ms, dead_after_s;
	} cluster;
	struct {
		const char *dir, *trouped;
		uint64_t base_port;
		const char *const *rest; /* the arguments after "--" */
		uint64_t rest_count;
	} up;
	struct {
		const char *position;
		const char *database;
		bool clear, keep;
	} projection;
	struct {
		const char *state, *entity, *after;
	} runs;
	struct {
		const char *due, *clear, *release, *name, *missed;
		bool parked, failing, clear_all;
	} timers;
	struct {
		const char *assign, *airports, *airplanes, *horizon, *resume;
		bool lenient;
	} load;
	struct {
		struct tr_texts modules;
		const char *memory, *name, *workers, *health;
		uint64_t turn_timeout_ms, stuck_ms;
	} work;
	struct {
		struct tr_texts permissions, roles;
		const char *expires, *rate, *calls, *readers, *nodes;
		bool loopback;
	} token;
	struct {
		const char *at, *only, *as, *keep, *keys, *master_key;
		uint64_t number, interval_ms, delay_ms;
		bool no_throttle, moved, full, undo_erasures;
	} backup;
	struct {
		const char *backup, *against, *sample;
		struct tr_texts types, ignored;
		bool verbose;
	} rehearse;
	struct {
		const char *why, *carry, *idle, *freed;
		struct tr_texts set;
		bool now, find;
	} sweep;
	struct {
		const char *time_zone, *data_time_zone, *seq_from;
		bool react, renumber, revive, replace, in_time_order, fail_if_empty;
	} import;
	const char *map; /* JSON, or the name of a file */
	bool kinds;
};

struct tr_command {
	const char *name; /* one word, or two separated by a space */
	const char *words, *summary;
	const char *about; /* the description for --help: whole lines, or "" */
	/* At least one shell command, each with a newline. An indented line continues the command
	 * above it. tests/integration/grammar.py runs them. */
	const char *examples;
	uint64_t words_min, words_max;
	uint64_t flags; /* TR_FLAG_ bits: the options that the command accepts */
	enum tr_exit (*run)(const struct tr_options *options);
};

#define TR_FLAG_CLIENT    0x01u /* --url --context --data --ca --token-file --timeout */
#define TR_FLAG_SEND      0x02u /* --command-id --expect --depends-on --metadata */
#define TR_FLAG_FROM      0x04u
#define TR_FLAG_LIMIT     0x08u
#define TR_FLAG_FOLLOW    0x10u
#define TR_FLAG_AT        0x20u
#define TR_FLAG_FILTER    0x40u /* --type --tag */
#define TR_FLAG_BENCH     0x80u
#define TR_FLAG_READ      0x100u /* --stale --position --after */
#define TR_FLAG_STATUS    0x200u /* --shards */
#define TR_FLAG_JSON      0x400u
#define TR_FLAG_DRAIN     0x800u  /* --cancel */
#define TR_FLAG_CONFIGURE 0x1000u /* --replication --moves-max --dead-after */
#define TR_FLAG_UP        0x2000u /* --dir --base-port --trouped, arguments after "--" */
#define TR_FLAG_WATCH     0x4000u
#define TR_FLAG_WAIT      0x8000u
#define TR_FLAG_RESET     0x10000u /* --to --clear --keep */
#define TR_FLAG_ALL       0x20000u
#define TR_FLAG_POSITION  0x40000u
#define TR_FLAG_QUEUE     0x80000u /* --push --listen --name and others */
/* options that narrow a feed: --id --shard --part --deletions */
#define TR_FLAG_NARROW    0x100000u
#define TR_FLAG_LOAD      0x200000u   /* files, --lenient --horizon --resume --dry-run */
#define TR_FLAG_RECOVER   0x400000u   /* --accept-loss */
#define TR_FLAG_WORK      0x800000u   /* `work`: options, words after "--" */
#define TR_FLAG_TOKEN     0x1000000u  /* --allow --preset --expires --rate --calls --readers */
#define TR_FLAG_INVITE    0x2000000u  /* --nodes --expires --loopback */
#define TR_FLAG_AUDIT     0x4000000u  /* --from */
#define TR_FLAG_BACKUP    0x8000000u  /* --no-throttle --moved --keep --full --keys --dry-run */
#define TR_FLAG_RESTORE   0x10000000u /* --data --at --backup --only --as and others */
#define TR_FLAG_TIMERS    UINT64_C(0x20000000)   /* --due --clear and others */
#define TR_FLAG_SCHEDULE  UINT64_C(0x40000000)   /* --missed */
#define TR_FLAG_TIMES     UINT64_C(0x80000000)   /* --limit */
#define TR_FLAG_EFFECTS   UINT64_C(0x100000000)  /* --parked --to --limit */
#define TR_FLAG_PARKED    UINT64_C(0x200000000)  /* --to --all */
#define TR_FLAG_OUTLET    UINT64_C(0x400000000)  /* --to --type --event --tag and others */
#define TR_FLAG_RUNS      UINT64_C(0x800000000)  /* --state --entity --limit */
#define TR_FLAG_START     UINT64_C(0x2000000000) /* --after NAME */
#define TR_FLAG_BACKWARDS UINT64_C(0x4000000000)
#define TR_FLAG_DATABASE  UINT64_C(0x8000000000)
#define TR_FLAG_REHEARSE  UINT64_C(0x10000000000)      /* `rehearse`: options, words after "--" */
#define TR_FLAG_CAN_STOP  UINT64_C(0x1000000000)       /* --wait DURATION */
#define TR_FLAG_DEV       UINT64_C(0x10000000000000)   /* arguments after "--" */
#define TR_FLAG_ENTITIES  UINT64_C(0x1000000000000)    /* --prefix --after --limit */
#define TR_FLAG_GENERATE  UINT64_C(0x2000000000000)    /* --out --check --bigint --package */
#define TR_FLAG_IMPORT    UINT64_C(0x1000000000000000) /* --react --renumber and others */
#define TR_FLAG_DECRYPT   UINT64_C(0x40000000000)      /* --keys */
#define TR_FLAG_DELETE    UINT64_C(0x80000000000)      /* --why --now --dry-run */
#define TR_FLAG_KEEP      UINT64_C(0x100000000000)     /* --carry --idle --dry-run */
#define TR_FLAG_SWEEP     UINT64_C(0x200000000000)     /* --now --free --dry-run */
#define TR_FLAG_ERASE     UINT64_C(0x400000000000)     /* --why --dry-run */
#define TR_FLAG_REDACT    UINT64_C(0x800000000000)     /* --set */
#define TR_FLAG_FIND      UINT64_C(0x4000000000000)    /* --find */
#define TR_FLAG_KINDS     UINT64_C(0x8000000000000)    /* --kinds */
#define TR_FLAG_CONTEXT   UINT64_C(0x2000000000000000) /* --url --ca --token-file, to be saved */
#define TR_FLAG_PROMOTE   UINT64_C(0x20000000000000)   /* --at --accept-loss */
#define TR_FLAG_INLET     UINT64_C(0x40000000000000)   /* --from --map --mapper and others */
#define TR_FLAG_MESSAGES  UINT64_C(0x80000000000000)   /* --all */
#define TR_FLAG_FORCE     UINT64_C(0x20000000000)

/* The table of subcommands. The last entry has a NULL name. */
extern const struct tr_command tr_commands[];

/* A second name of a command, in the form NOUN VERB. The last entry has a NULL name. */
struct tr_alias {
	const char *name, *command;
};
extern const struct tr_alias tr_aliases[];

/* Returns the command with this name or alias, or NULL. The noun of a name of two words may be
 * singular or plural. */
const struct tr_command *tr_command_find(const char *name);
/* Returns the second word of a name if its first is `noun`, singular or plural, and else NULL. */
const char *tr_name_verb(const char *name, const char *noun);
/* Returns true if `word` is the first word of a two-word command or alias, such as "cluster" in
 * "cluster status". */
bool tr_command_is_group(const char *word);

/* Return true for the words that mean the first event, and only new events. Every argument and
 * option that says where to start accepts them. */
bool tr_is_beginning(const char *word);
bool tr_is_end(const char *word);

/* Parses the command line. Returns RT_E_INVAL if it is invalid; info->text then says what is wrong
 * and what was probably meant. */
rt_err tr_options_read(
	int argc, const char *const *argv, struct tr_options *out, struct rt_errinfo *info);

void tr_help(FILE *to);
/* Prints the list of the subcommands whose first word is `group`. */
void tr_group_help(const char *group, FILE *to);
void tr_command_help(const struct tr_command *command, FILE *to);

#endif
