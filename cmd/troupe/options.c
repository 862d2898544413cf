#include "cmd/troupe/options.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/nearest.h"
#include "cmd/text.h"
#include "proto/client/url.h"
#include "runtime/base/instant.h"

#define DEFAULT_PORT       ":7470"
#define DEFAULT_TIMEOUT_MS 10000u
#define NAMES_MAX          32u
#define NAME_ROOM          32u
/* A number from here on is a time: of 1973, while no entity comes to so many events. */
#define TIMES_FROM_MS      UINT64_C(100000000000)

enum kind {
	TEXT,
	TEXTS,
	NUMBER,
	SECONDS, /* with fractions, kept in milliseconds */
	EXPECT,
	POSITION, /* SHARD:OFFSET or OFFSET */
	MOMENT,   /* a sequence number or a time */
	PART,     /* K/N */
	SHARDS,   /* numbers with commas */
	PORT,
	SETTING, /* for the command to read */
	SWITCH
};

struct flag {
	const char *name;
	enum kind kind;
	size_t at;
	uint32_t of; /* TR_FLAG_ bit of the commands that have it; 0: all */
	const char *value, *help;
};

#define AT(field) offsetof(struct tr_options, field)
static const struct flag flags[] = {
	{"url", TEXT, AT(url), TR_FLAG_CLIENT | TR_FLAG_WORK, "URL,...",
		"the node, or some of a cluster ($TROUPE_URL, or tcp://127.0.0.1" DEFAULT_PORT ")"},
	{"timeout", SECONDS, AT(timeout_ms), TR_FLAG_CLIENT, "SECONDS", "give up after (10)"},
	{"command-id", TEXT, AT(command_id), TR_FLAG_SEND, "ID",
		"any text of 1 to 64 bytes; a repeat with the same id gets the first answer"},
	{"expect", EXPECT, AT(expect), TR_FLAG_SEND, "SEQ",
		"sequence number the entity must be at, else conflict"},
	{"depends-on", TEXT, AT(depends_on), TR_FLAG_SEND, "POSITION",
		"kept with the events: SHARD:OFFSET,... as send printed them, or a feed's "
		"position"},
	{"from", TEXT, AT(from), TR_FLAG_FROM, "FROM",
		"events: sequence number; feed, queue: position, or \"end\" for new events only"},
	{"limit", NUMBER, AT(limit), TR_FLAG_LIMIT, "N", "stop after N events"},
	{"follow", SWITCH, AT(follow), TR_FLAG_FOLLOW, NULL,
		"go on with new events until interrupted"},
	{"stale", SWITCH, AT(stale), TR_FLAG_READ, NULL,
		"from the node that is asked, which may be behind"},
	{"after", POSITION, AT(after), TR_FLAG_READ, "[SHARD:]OFFSET",
		"include what stands there, as send printed it; wait for it if need be"},
	{"at", MOMENT, AT(at), TR_FLAG_AT, "SEQ|TIME",
		"as it was after event SEQ, or at a time: 2026-11-29T12:00:00Z or Unix "
		"milliseconds"},
	{"type", TEXT, AT(type), TR_FLAG_FILTER, "T", "only events of this aggregate type"},
	{"tag", TEXT, AT(tag), TR_FLAG_FILTER, "T", "only events with this tag"},
	{"push", TEXT, AT(queue.push), TR_FLAG_QUEUE, "URL,...", "receivers to connect to"},
	{"listen", TEXT, AT(queue.listen), TR_FLAG_QUEUE, "URL,...", "where receivers connect to"},
	{"name", TEXT, AT(queue.name), TR_FLAG_QUEUE, "NAME", "of this sender (troupe)"},
	{"state", TEXT, AT(queue.state), TR_FLAG_QUEUE, "FILE",
		"remembers the position: a restart goes on there"},
	{"heads", SECONDS, AT(queue.heads_ms), TR_FLAG_QUEUE, "SECONDS",
		"after an entity's last event until it is announced (0.2)"},
	{"id", TEXT, AT(id), TR_FLAG_NARROW, "ID", "only this entity, of --type"},
	{"shard", SHARDS, AT(only), TR_FLAG_NARROW, "N,...", "only these shards"},
	{"part", PART, AT(part), TR_FLAG_NARROW, "K/N",
		"only part K, from 0, of all entities divided into N"},
	{"callers", SETTING, AT(bench.settings), TR_FLAG_BENCH, "N",
		"calls under way at a time; with a rate, at most (256)"},
	{"entities", SETTING, AT(bench.settings), TR_FLAG_BENCH, "N",
		"how many are called (10000)"},
	{"seconds", SETTING, AT(bench.settings), TR_FLAG_BENCH, "TIME",
		"how long: 30, 500ms, 1m30s (5)"},
	{"payload", SETTING, AT(bench.settings), TR_FLAG_BENCH, "BYTES",
		"of a built-in deposit, 8 to 1000 (128)"},
	{"rate", SETTING, AT(bench.settings), TR_FLAG_BENCH, "N",
		"calls a second, however they are answered: the open model"},
	{"arrivals", SETTING, AT(bench.settings), TR_FLAG_BENCH, "KIND",
		"at a rate: constant or poisson (constant)"},
	{"stages", SETTING, AT(bench.settings), TR_FLAG_BENCH, "TIME:N,...",
		"ramps to so many callers, or to N/s; 0s:N jumps"},
	{"warm-up", SETTING, AT(bench.settings), TR_FLAG_BENCH, "TIME",
		"load before, which does not count (0)"},
	{"type", SETTING, AT(bench.settings), TR_FLAG_BENCH, "T", "of the entities (account)"},
	{"prefix", SETTING, AT(bench.settings), TR_FLAG_BENCH, "TEXT",
		"of their ids, before the number (bench-)"},
	{"setup", SETTING, AT(bench.settings), TR_FLAG_BENCH, "CALL",
		"NAME [JSON] to each entity first; repeat for more"},
	{"command", SETTING, AT(bench.settings), TR_FLAG_BENCH, "CALL",
		"[WEIGHT] [TYPE/]NAME [JSON]; repeat for a mix"},
	{"query", SETTING, AT(bench.settings), TR_FLAG_BENCH, "CALL", "likewise"},
	{"keys", SETTING, AT(bench.settings), TR_FLAG_BENCH, "KIND",
		"uniform, sequential, zipf[:0.99] or hot[:10%:90%] (uniform)"},
	{"seed", SETTING, AT(bench.settings), TR_FLAG_BENCH, "N",
		"the same seed gives the same calls (any)"},
	{"connections", SETTING, AT(bench.settings), TR_FLAG_BENCH, "N",
		"clients that share the calls (1)"},
	{"keep-going", SETTING, AT(bench.settings), TR_FLAG_BENCH, NULL,
		"count failures instead of stopping at the first"},
	{"progress", SETTING, AT(bench.settings), TR_FLAG_BENCH, "TIME",
		"a line on standard error so often"},
	{"plan", SETTING, AT(bench.settings), TR_FLAG_BENCH, "FILE",
		"these options as lines of name = value"},
	{"table", SWITCH, AT(bench.table), TR_FLAG_BENCH, NULL, "a table instead of JSON"},
	{"watch", SWITCH, AT(watch), TR_FLAG_WATCH, NULL, "again every second until interrupted"},
	{"shards", SWITCH, AT(cluster.shards), TR_FLAG_STATUS, NULL,
		"a line for each shard as well"},
	{"json", SWITCH, AT(json), TR_FLAG_JSON, NULL, "as JSON, for programs"},
	{"cancel", SWITCH, AT(cluster.cancel), TR_FLAG_DRAIN, NULL, "let it stay"},
	{"wait", SWITCH, AT(wait), TR_FLAG_WAIT, NULL, "say how far it is until it is done"},
	{"to", TEXT, AT(projection.to), TR_FLAG_RESET, "WHERE",
		"beginning, end, a position, or a time such as 2026-11-29T12:00:00Z"},
	{"clear", SWITCH, AT(projection.clear), TR_FLAG_RESET, NULL,
		"empty the tables first (the default for beginning)"},
	{"keep", SWITCH, AT(projection.keep), TR_FLAG_RESET, NULL,
		"keep the rows (the default otherwise)"},
	{"all", SWITCH, AT(projection.all), TR_FLAG_ALL, NULL, "every event that is parked"},
	{"position", TEXT, AT(projection.position), TR_FLAG_POSITION, "POSITION",
		"wait until the view is there: SHARD:OFFSET as send printed it, or a token"},
	{"assign", TEXT, AT(load.assign), TR_FLAG_LOAD, "FILE",
		"which legs make up which rotation: rotation,airplane,carrier,flight,suffix,"
		"dep,day,arr,std"},
	{"airports", TEXT, AT(load.airports), TR_FLAG_LOAD, "FILE",
		"minimal ground times first: code,min_ground_minutes"},
	{"airplanes", TEXT, AT(load.airplanes), TR_FLAG_LOAD, "FILE",
		"likewise: airplane,min_ground_minutes"},
	{"lenient", SWITCH, AT(load.lenient), TR_FLAG_LOAD, NULL,
		"do without records that are wrong"},
	{"horizon", TEXT, AT(load.horizon), TR_FLAG_LOAD, "DATE",
		"last day of periods that the file leaves open"},
	{"resume", TEXT, AT(load.resume), TR_FLAG_LOAD, "ID",
		"go on with a load that was cut off, from the same files"},
	{"dry-run", SWITCH, AT(load.dry_run), TR_FLAG_LOAD, NULL, "read and check, load nothing"},
	{"replication", NUMBER, AT(cluster.replication), TR_FLAG_CONFIGURE, "N",
		"nodes that hold each shard, 1 to 5"},
	{"moves-max", NUMBER, AT(cluster.moves_max), TR_FLAG_CONFIGURE, "N",
		"shards that change nodes at the same time"},
	{"dead-after", NUMBER, AT(cluster.dead_after_s), TR_FLAG_CONFIGURE, "SECONDS",
		"a node unheard so long is replaced"},
	{"accept-loss", SWITCH, AT(cluster.accept_loss), TR_FLAG_RECOVER, NULL,
		"also when shards are missing: what is not there is gone"},
	{"dir", TEXT, AT(up.dir), TR_FLAG_UP, "DIR", "data and logs of all nodes (./cluster)"},
	{"base-port", PORT, AT(up.base_port), TR_FLAG_UP, "PORT",
		"the first of two ports for each node (free ones from 7470)"},
	{"trouped", TEXT, AT(up.trouped), TR_FLAG_UP, "PATH", "the daemon (the one beside troupe)"},
	{"module", TEXTS, AT(work.modules), TR_FLAG_WORK, "FILE.so",
		"a module to run; repeat for more"},
	{"memory", TEXT, AT(work.memory), TR_FLAG_WORK, "BYTES",
		"budget of all states in memory, with K, M or G (256M)"},
	{"patience", SECONDS, AT(work.patience_ms), TR_FLAG_WORK, "SECONDS",
		"a node gives turns to another worker after (3)"},
	{"name", TEXT, AT(work.name), TR_FLAG_WORK, "NAME", "of this worker (MODULE@HOST:PID)"},
	{"help", SWITCH, AT(help), 0, NULL, "print this, and end"},
};
#undef AT
#define FLAG_COUNT (sizeof(flags) / sizeof(flags[0]))

static bool options_belongs(const struct flag *flag, const struct tr_command *command)
{
	return flag->of == 0 || command == NULL || (command->flags & flag->of) != 0;
}

static const struct flag *find_flag(const char *name, size_t size, const struct tr_command *command)
{
	for (size_t i = 0; i < FLAG_COUNT; i++) {
		if (strlen(flags[i].name) == size && memcmp(flags[i].name, name, size) == 0 &&
			options_belongs(&flags[i], command)) {
			return &flags[i];
		}
	}
	return NULL;
}

const struct tr_command *tr_command_find(const char *name)
{
	for (const struct tr_command *c = tr_commands; c->name != NULL; c++) {
		if (strcmp(c->name, name) == 0) {
			return c;
		}
	}
	return NULL;
}

/* "cluster status" is of the group "cluster". */
static bool is_of_group(const struct tr_command *command, const char *group)
{
	size_t size = strlen(group);
	return strncmp(command->name, group, size) == 0 && command->name[size] == ' ';
}

bool tr_command_is_group(const char *word)
{
	for (const struct tr_command *c = tr_commands; c->name != NULL; c++) {
		if (is_of_group(c, word)) {
			return true;
		}
	}
	return false;
}

static rt_err unknown_flag(
	const char *word, size_t size, const struct tr_command *command, struct rt_errinfo *info)
{
	const char *names[FLAG_COUNT + 1];
	size_t count = 0;
	for (size_t i = 0; i < FLAG_COUNT; i++) {
		if (options_belongs(&flags[i], command)) {
			names[count++] = flags[i].name;
		}
	}
	names[count] = NULL;
	char name[72];
	snprintf(name, sizeof(name), "%.*s", (int)size, word + 2);
	const char *near = cmd_nearest(name, names);
	const char *of = command != NULL ? command->name : "troupe";
	if (near == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s has no option --%s", of, name);
	}
	return rt_errinfo_set(
		info, RT_E_INVAL, "%s has no option --%s; did you mean --%s?", of, name, near);
}

/* The words that may stand there, a group's name once. */
static void list_words(const char *group, char (*words)[NAME_ROOM], const char **names)
{
	size_t count = 0;
	for (const struct tr_command *c = tr_commands; c->name != NULL && count < NAMES_MAX; c++) {
		if (group != NULL && !is_of_group(c, group)) {
			continue;
		}
		const char *word = group != NULL ? c->name + strlen(group) + 1 : c->name;
		snprintf(words[count], NAME_ROOM, "%.*s", (int)strcspn(word, " "), word);
		if (count == 0 || strcmp(words[count], words[count - 1]) != 0) {
			names[count] = words[count];
			count++;
		}
	}
	names[count] = NULL;
}

static rt_err unknown_command(const char *group, const char *word, struct rt_errinfo *info)
{
	char words[NAMES_MAX][NAME_ROOM];
	const char *names[NAMES_MAX + 1];
	list_words(group, words, names);
	const char *near = cmd_nearest(word, names);
	const char *before = group != NULL ? group : "", *blank = group != NULL ? " " : "";
	if (near == NULL) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "unknown command \"%s%s%.60s\"", before, blank, word);
	}
	return rt_errinfo_set(info, RT_E_INVAL,
		"unknown command \"%s%s%.60s\"; did you mean %s%s%s?", before, blank, word, before,
		blank, near);
}

static rt_err not_a(const char *what, const char *value, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_INVAL, "expected %s, found \"%.60s\"", what, value);
}

static rt_err set_number(uint64_t *field, const char *value, struct rt_errinfo *info)
{
	return cmd_text_number(value, field) ? RT_OK : not_a("a number", value, info);
}

static rt_err set_seconds(uint64_t *field_ms, const char *value, struct rt_errinfo *info)
{
	char *end = NULL;
	double seconds = strtod(value, &end);
	if (value[0] < '0' || value[0] > '9' || *end != '\0' || !(seconds > 0) || seconds > 600) {
		return not_a("seconds, more than 0 and at most 600", value, info);
	}
	*field_ms = (uint64_t)(seconds * 1000 + 0.5);
	*field_ms += *field_ms == 0 ? 1 : 0;
	return RT_OK;
}

static rt_err set_position(struct tr_after *field, const char *value, struct rt_errinfo *info)
{
	const char *colon = strchr(value, ':');
	char shard[24] = "0";
	uint64_t number = 0;
	if (colon != NULL) {
		snprintf(shard, sizeof(shard), "%.*s", (int)(colon - value), value);
	}
	if (!cmd_text_number(shard, &number) || number > UINT32_MAX ||
		(colon != NULL && colon - value >= (ptrdiff_t)sizeof(shard)) ||
		!cmd_text_number(colon != NULL ? colon + 1 : value, &field->offset) ||
		field->offset == 0) {
		return not_a("SHARD:OFFSET or OFFSET", value, info);
	}
	field->shard = colon != NULL ? (int64_t)number : -1;
	return RT_OK;
}

static rt_err set_moment(struct tr_at *field, const char *value, struct rt_errinfo *info)
{
	uint64_t number = 0;
	*field = (struct tr_at){0};
	if (cmd_text_number(value, &number) && number > 0) {
		*(number < TIMES_FROM_MS ? &field->seq : &field->time_ms) = number;
	} else if (!rt_instant_parse(value, &field->time_ms) || field->time_ms == 0) {
		return not_a("a sequence number from 1, a time like 2026-11-29T12:00:00Z, or Unix "
			     "milliseconds",
			value, info);
	}
	return RT_OK;
}

static rt_err set_part(struct tr_part *field, const char *value, struct rt_errinfo *info)
{
	const char *slash = strchr(value, '/');
	char index[24] = "";
	uint64_t k = 0;
	uint64_t n = 0;
	if (slash != NULL && slash - value < (ptrdiff_t)sizeof(index)) {
		snprintf(index, sizeof(index), "%.*s", (int)(slash - value), value);
	}
	if (!cmd_text_number(index, &k) || !cmd_text_number(slash + 1, &n) || k >= n ||
		n > UINT32_MAX) {
		return not_a("K/N with K less than N", value, info);
	}
	*field = (struct tr_part){(uint32_t)k, (uint32_t)n};
	return RT_OK;
}

static rt_err set_shards(struct tr_shards *field, const char *value, struct rt_errinfo *info)
{
	const char *at = value;
	for (field->count = 0; field->count < TR_SHARDS_MAX; at++) {
		char *end = NULL;
		uint64_t shard = strtoull(at, &end, 10);
		if (*at < '0' || *at > '9' || shard >= TR_SHARDS_MAX) {
			break;
		}
		field->at[field->count++] = (uint32_t)shard;
		at = end;
		if (*at == '\0') {
			return RT_OK;
		}
		if (*at != ',') {
			break;
		}
	}
	return not_a("numbers of shards with commas", value, info);
}

static rt_err set_port(uint64_t *field, const char *value, struct rt_errinfo *info)
{
	bool good = cmd_text_number(value, field) && *field > 0 && *field <= 65535;
	return good ? RT_OK : not_a("a port", value, info);
}

static rt_err options_add_text(struct tr_texts *field, const char *value, struct rt_errinfo *info)
{
	if (field->count == TR_TEXTS_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL, "at most %u of them", TR_TEXTS_MAX);
	}
	field->at[field->count++] = value;
	return RT_OK;
}

static rt_err options_add_setting(
	struct tr_settings *field, const char *name, const char *value, struct rt_errinfo *info)
{
	if (field->count == TR_SETTINGS_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL, "at most %u options", TR_SETTINGS_MAX);
	}
	field->at[field->count].name = name;
	field->at[field->count++].value = value;
	return RT_OK;
}

static rt_err set_flag(struct tr_options *options, const struct flag *flag, const char *value,
	struct rt_errinfo *info)
{
	void *field = (char *)options + flag->at;
	uint64_t number = 0;
	switch (flag->kind) {
	case TEXT:
		*(const char **)field = value;
		break;
	case TEXTS:
		return options_add_text(field, value, info);
	case NUMBER:
		return set_number(field, value, info);
	case SECONDS:
		return set_seconds(field, value, info);
	case EXPECT:
		RT_TRY(set_number(&number, value, info));
		if (number > INT64_MAX) {
			return not_a("a sequence number", value, info);
		}
		*(int64_t *)field = (int64_t)number;
		break;
	case POSITION:
		return set_position(field, value, info);
	case MOMENT:
		return set_moment(field, value, info);
	case PART:
		return set_part(field, value, info);
	case SHARDS:
		return set_shards(field, value, info);
	case PORT:
		return set_port(field, value, info);
	case SETTING:
		return options_add_setting(field, flag->name, value, info);
	case SWITCH:
		*(bool *)field = true;
		break;
	}
	return RT_OK;
}

/* Reads the flag at argv[*at] and moves past it and its value. */
static rt_err take_flag(int argc, const char *const *argv, int *at, struct tr_options *options,
	struct rt_errinfo *info)
{
	const char *word = argv[(*at)++];
	size_t size = strcspn(word + 2, "=");
	const struct flag *flag = find_flag(word + 2, size, options->command);
	if (flag == NULL) {
		return unknown_flag(word, size, options->command, info);
	}
	const char *value = "yes"; /* of a flag that takes none */
	if (word[2 + size] == '=') {
		value = word + 2 + size + 1;
		if (flag->value == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL, "--%s takes no value", flag->name);
		}
	} else if (flag->value != NULL) {
		if (*at == argc) {
			return rt_errinfo_set(info, RT_E_INVAL, "--%s: a value is missing (%s)",
				flag->name, flag->value);
		}
		value = argv[(*at)++];
	}
	rt_err err = set_flag(options, flag, value, info);
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, "--%s", flag->name);
}

/* The word, or two of them, that name the command. */
static rt_err take_command(struct tr_options *options, const char *word, struct rt_errinfo *info)
{
	char name[2 * NAME_ROOM];
	if (options->group == NULL && tr_command_is_group(word)) {
		options->group = word;
		return RT_OK;
	}
	int size =
		snprintf(name, sizeof(name), "%s%s%s", options->group != NULL ? options->group : "",
			options->group != NULL ? " " : "", word);
	options->command = size < (int)sizeof(name) ? tr_command_find(name) : NULL;
	return options->command != NULL ? RT_OK : unknown_command(options->group, word, info);
}

static rt_err take_word(struct tr_options *options, const char *word, struct rt_errinfo *info)
{
	if (options->command == NULL) {
		return take_command(options, word, info);
	}
	if (options->word_count == options->command->words_max) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s: unexpected word \"%.60s\"",
			options->command->name, word);
	}
	options->words[options->word_count++] = word;
	return RT_OK;
}

static rt_err options_check(const struct tr_options *options, struct rt_errinfo *info)
{
	const struct tr_command *command = options->command;
	if (options->help || (command == NULL && options->group == NULL)) {
		return RT_OK;
	}
	if (command == NULL) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "%s what? It takes one more word", options->group);
	}
	if (options->word_count < command->words_min) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "%s needs %s", command->name, command->words);
	}
	if (options->command_id != NULL &&
		(options->command_id[0] == '\0' || strlen(options->command_id) > 64)) {
		return rt_errinfo_set(info, RT_E_INVAL, "--command-id: 1 to 64 bytes");
	}
	return RT_OK;
}

/* Behind "--" all is words, or for a command that hands them on its rest. */
static bool take_rest(int argc, const char *const *argv, int at, struct tr_options *out)
{
	if (out->command == NULL || (out->command->flags & TR_FLAG_UP) == 0) {
		return false;
	}
	out->up.rest = argv + at;
	out->up.rest_count = (uint64_t)(argc - at);
	return true;
}

static const char *default_url(void)
{
	const char *url = getenv("TROUPE_URL"); /* NOLINT(concurrency-mt-unsafe): before threads */
	if (url != NULL && url[0] != '\0') {
		return url;
	}
	return strcmp(pr_url_loopback(), "[::1]") == 0 ? "tcp://[::1]" DEFAULT_PORT
						       : "tcp://127.0.0.1" DEFAULT_PORT;
}

/* The subcommand comes first; flags and words may mix after it. "--" ends the flags. */
rt_err tr_options_read(
	int argc, const char *const *argv, struct tr_options *out, struct rt_errinfo *info)
{
	*out = (struct tr_options){.url = default_url(),
		.timeout_ms = DEFAULT_TIMEOUT_MS,
		.expect = -1,
		.after = {.shard = -1}};
	bool only_words = false;
	for (int at = 1; at < argc;) {
		if (!only_words && strcmp(argv[at], "--") == 0) {
			only_words = true;
			at = take_rest(argc, argv, at + 1, out) ? argc : at + 1;
		} else if (!only_words && strncmp(argv[at], "--", 2) == 0) {
			RT_TRY(take_flag(argc, argv, &at, out, info));
		} else {
			RT_TRY(take_word(out, argv[at++], info));
		}
	}
	return options_check(out, info);
}

static void options_print_summary(const struct tr_command *command, FILE *to)
{
	char left[48];
	snprintf(left, sizeof(left), "%s %s", command->name, command->words);
	fprintf(to, "  %-36s %s\n", left, command->summary);
}

void tr_help(FILE *to)
{
	fprintf(to, "Usage: troupe COMMAND [WORD]... [OPTION]...\n"
		    "Talks to a Troupe node or cluster.\n\n");
	for (const struct tr_command *c = tr_commands; c->name != NULL; c++) {
		options_print_summary(c, to);
	}
	fprintf(to, "\n"
		    "troupe COMMAND --help says more. All that call a node take --url URL and "
		    "--timeout S.\n"
		    "Answers are JSON lines on standard output; messages go to standard error.\n"
		    "Ends with 0 done, 1 refused by the aggregate, 2 wrong usage or input, 3 "
		    "unavailable.\n");
}

void tr_group_help(const char *group, FILE *to)
{
	fprintf(to, "Usage: troupe %s COMMAND [WORD]... [OPTION]...\n\n", group);
	for (const struct tr_command *c = tr_commands; c->name != NULL; c++) {
		if (is_of_group(c, group)) {
			options_print_summary(c, to);
		}
	}
	fprintf(to, "\ntroupe %s COMMAND --help says more.\n", group);
}

void tr_command_help(const struct tr_command *command, FILE *to)
{
	fprintf(to, "Usage: troupe %s %s [OPTION]...\n%s.\n\n%s\n", command->name, command->words,
		command->summary, command->about);
	for (size_t i = 0; i < FLAG_COUNT; i++) {
		if (options_belongs(&flags[i], command)) {
			char left[40];
			snprintf(left, sizeof(left), "--%s %s", flags[i].name,
				flags[i].value != NULL ? flags[i].value : "");
			fprintf(to, "  %-22s %s\n", left, flags[i].help);
		}
	}
}
