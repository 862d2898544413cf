/*
 * completion.c - `troupe completion`, which prints the script for a shell, and `troupe __complete`,
 * which the scripts call with the words up to the cursor, beginning with the program's name.
 *
 * __complete prints a line for each word that may replace the last one: the word, a tab and a
 * description. It exits with EXIT_FILES if file names fit too. Installed scripts depend on this.
 */
#include <jansson.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "cmd/text.h"
#include "cmd/troupe/access/endpoint.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/flags.h"
#include "cmd/troupe/terminal.h"
#include "cmd/trouped/config/config_table.h"
#include "runtime/base/assert.h"

#define EXIT_FILES 10
#define WAIT_S     2u
#define NAMES_MAX  1000u
#define WORD_MAX   512u

static const char tr_completion_bash[] = {
#embed "troupe.bash" suffix(, 0)
};
static const char tr_completion_zsh[] = {
#embed "troupe.zsh" suffix(, 0)
};
static const char tr_completion_fish[] = {
#embed "troupe.fish" suffix(, 0)
};

enum tr_exit tr_completion(const struct tr_options *options)
{
	const char *shell = options->words[0];
	const char *script = strcmp(shell, "bash") == 0   ? tr_completion_bash
			     : strcmp(shell, "zsh") == 0  ? tr_completion_zsh
			     : strcmp(shell, "fish") == 0 ? tr_completion_fish
							  : NULL;
	if (script == NULL) {
		return TR_FAIL(
			TR_USAGE, "completion: expected bash, zsh or fish, found \"%s\"", shell);
	}
	/* main reports a failed write, unless the reader of a pipe has left. */
	(void)tr_terminal_control(stdout, rt_bytes_str(script));
	return TR_DONE;
}

/* How to complete each placeholder, such as TYPE, in tr_command.words and tr_flag.value; the first
 * row that fits applies. A placeholder without a row lists its own alternatives: words in lower
 * case, FILE or DIR. */
static const struct placeholder {
	const char *name,
		*of; /* the row applies to commands or --options whose name begins with `of` */
	/* The values are the member `key` of the JSON lines that `command` prints or, if a line has
	 * the member `array`, of its items. */
	const char *command, *array, *key;
	const char *words; /* instead of `command`: fixed values, separated by | */
} placeholders[] = {
	{"TYPE", "", "types", .key = "type"},
	{"TYPE/ID", "", "types", .key = "type"},
	{"/ID", "", "entities", .key = "id"},
	{"COMMAND", "--against", .words = "FILE"},
	{"COMMAND", "", "describe", "commands", .key = "name"},
	{"QUERY", "query", "describe", "queries", .key = "name"},
	{"PROJECTION", "", "projection list", "projections", .key = "name"},
	{"NAME", "projection", "projection list", "projections", .key = "name"},
	{"NAME", "process", "process list", "processes", .key = "name"},
	{"NAME", "outlet add", .words = ""},
	{"NAME", "outlet", "outlet list", .key = "name"},
	{"NAME", "inlet add", .words = ""},
	{"NAME", "inlet", "inlet list", .key = "name"},
	{"NAME", "consumer", "consumer list", .key = "name"},
	{"NAME", "schedule", "schedule list", .key = "name"},
	{"NAME", "token revoke", "token list", "tokens", .key = "name"},
	{"NAME", "context", "context list", .key = "name"},
	{"NAME", "--context", "context list", .key = "name"},
	{"NODE", "", "cluster status", "nodes", .key = "name"},
	{"BACKUP", "", .words = "FILE"},
	{"PATH", "", .words = "FILE"},
	{"LANGUAGE", "", .words = "python|typescript|java"},
	{"TEMPLATE", "", .words = "python|typescript|java|java-gradle"},
	{"FROM", "", .words = "beginning|end"},
	{"WHERE", "", .words = "beginning|end"},
	{"LEVEL", "--log-level", .words = "debug|info|warn|error|off"},
	{"PRESET", "", .words = "read|write|operate|admin|view-node|effects"},
	{"KIND", "--arrivals", .words = "constant|poisson"},
	{"KIND", "--keys", .words = "uniform|sequential|zipf|hot"},
	{"STATE", "",
		.words = "stuck|unfinished|all|queued|running|waiting|halted|done|failed|cancelled|"
			 "skipped"},
	{0},
};

struct completion {
	struct tr_options options; /* parsed from the words before the last */
	const char *word;          /* the last word */
	const char *part; /* the end of `word` that is completed: after --name=, a comma or TYPE/ */
	const char *option; /* the word that names the option, if `word` is a value */
	json_t *found;      /* the description of each candidate */
	bool files;
};

static bool completion_begins(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Adds the first `size` bytes of `name` and then `suffix` as a candidate, if they continue the
 * word. A name that could control the terminal, or break the line, is left out. */
static void completion_offer(
	struct completion *c, const char *name, size_t size, const char *suffix, const char *about)
{
	char word[WORD_MAX];
	struct pr_buffer escaped = {0};
	const int length = snprintf(word, sizeof(word), "%.*s%.*s%s", (int)(c->part - c->word),
		c->word, (int)size, name, suffix);
	tr_escape_add(&escaped, rt_bytes_str(word));
	if (size > 0 && escaped.size == (size_t)length && completion_begins(word, c->word) &&
		json_object_get(c->found, word) == NULL) {
		json_object_set_new(c->found, word, json_string(about));
	}
	pr_buffer_clear(&escaped);
}

/* Offers the first word of a command's name or, if `noun` is given, its second word. */
static void completion_offer_name(
	struct completion *c, const char *name, const char *noun, const char *summary)
{
	name = noun != NULL ? tr_name_verb(name, noun) : name;
	if (name != NULL) {
		completion_offer(c, name, strcspn(name, " "), "", strchr(name, ' ') ? "" : summary);
	}
}

/* Offers the first words of the commands, or the verbs of `noun`. Aliases are offered as first
 * words only if no command fits, since most differ from a command in only one letter. */
static void completion_offer_commands(struct completion *c, const char *noun, bool aliases)
{
	for (const struct tr_command *at = tr_commands; at->name != NULL; at++) {
		completion_offer_name(c, at->name, noun, at->summary);
	}
	aliases = aliases && (noun != NULL || json_object_size(c->found) == 0);
	for (const struct tr_alias *at = tr_aliases; aliases && at->name != NULL; at++) {
		completion_offer_name(c, at->name, noun, tr_command_find(at->command)->summary);
	}
}

/* Runs the listing command of the placeholder `row`, such as `troupe types`, against the node that
 * the typed options select, and offers the printed names as completions. Offers nothing if there
 * are NAMES_MAX or more, because the shell would insert the common prefix of an incomplete list. */
static void completion_offer_listed(
	struct completion *c, const struct placeholder *row, const char *type)
{
	char word[WORD_MAX], *text = NULL;
	snprintf(word, sizeof(word), "%.*s", (int)strcspn(type, "/"), type);
	struct tr_options options = {.command = tr_command_find(row->command),
		.url = c->options.url,
		.endpoint = c->options.endpoint,
		.timeout_ms = WAIT_S * 1000,
		.entities.prefix = c->part,
		.limit = NAMES_MAX,
		.json = true};
	options.word_count = options.command->words_min;
	options.words[0] = options.word_count > 0 ? word : NULL;
	size_t size = 0;
	FILE *shell = stdout;
	stdout = RT_MUST(open_memstream(&text, &size));
	if (tr_endpoint_resolve(&options) == TR_DONE) {
		(void)options.command->run(&options);
	}
	(void)fclose(stdout);
	stdout = shell;
	json_t *items = json_array();
	for (char *rest = text, *line; (line = strsep(&rest, "\n")) != NULL;) {
		json_t *value = cmd_json_parse(line, strlen(line));
		if (json_array_extend(items, json_object_get(value, row->array)) != 0) {
			json_array_append(items, value);
		}
		json_decref(value);
	}
	for (size_t i = 0; i < json_array_size(items) && json_array_size(items) < NAMES_MAX; i++) {
		const char *name = cmd_text_of(json_array_get(items, i), row->key);
		completion_offer(
			c, name, strlen(name), strcmp(row->name, "TYPE/ID") == 0 ? "/" : "", "");
	}
	json_decref(items);
	free(text);
}

/* Offers the values of the first placeholder in `text`, such as [TYPE]... or once|skip. `of` is the
 * name of its command or option, and `type` is the argument that may name a type, or NULL. */
static void completion_offer_value(
	struct completion *c, const char *text, const char *of, const char *type)
{
	char name[WORD_MAX];
	text += text[0] == '[';
	snprintf(name, sizeof(name), "%.*s", (int)strcspn(text, " ],"), text);
	if (strstr(text, ",...") != NULL && strchr(c->part, ',') != NULL) {
		c->part = strrchr(c->part, ',') + 1;
	} else if (strcmp(name, "TYPE/ID") == 0 && strchr(c->part, '/') != NULL) {
		type = c->part;
		c->part = strchr(c->part, '/') + 1;
		snprintf(name, sizeof(name), "/ID");
	}
	const struct placeholder *row = placeholders;
	while (row->name != NULL &&
		(strcmp(row->name, name) != 0 || !completion_begins(of, row->of))) {
		row++;
	}
	for (const char *at = row->words != NULL ? row->words : name; *at != '\0';) {
		const size_t size = strcspn(at, "|");
		completion_offer(c, at, *at >= 'a' && *at <= 'z' ? size : 0, "", "");
		c->files |= strncmp(at, "FILE", 4) == 0 || strncmp(at, "DIR", 3) == 0;
		at += size + (at[size] == '|');
	}
	if (row->name != NULL && row->command != NULL) {
		completion_offer_listed(c, row, type != NULL ? type : "");
	}
}

/* Offers the name of an option of troupe or trouped, unless the name is empty or its help marks it
 * as old. If the word is the option's value, offers the values instead and returns true. */
static bool completion_offer_option(
	struct completion *c, const char *name, const char *value, const char *help)
{
	char option[WORD_MAX];
	const size_t size = (size_t)snprintf(option, sizeof(option), "--%s", name);
	const bool is_value =
		value != NULL && completion_begins(c->option, option) &&
		(c->option[size] == '\0' || (c->option[size] == '=' && c->option == c->word));
	if (is_value && c->part[0] != '-') {
		completion_offer_value(c, value, option, c->options.words[0]);
	} else if (c->word[0] == '-' && name[0] != '\0' && !completion_begins(help, "old")) {
		completion_offer(c, option, size, "", help);
	}
	return is_value;
}

static void completion_offer_argument(struct completion *c)
{
	const struct tr_command *command = c->options.command;
	const char *text = command->words, *previous = NULL;
	for (uint64_t i = 0; i < c->options.word_count; i++) {
		previous = c->options.words[i];
		if (strcmp(previous, "+") == 0) {
			/* in `troupe send`, "+" begins a transaction's next command */
			text = command->words;
		} else if (strchr(text, ' ') != NULL) {
			text = strchr(text, ' ') + 1;
		}
	}
	if (previous == NULL) { /* A command such as `backup` may also have subcommands. */
		completion_offer_commands(c, command->name, command->words_min == 0);
	}
	if (strcmp(command->name, "help") == 0) {
		completion_offer_commands(c, previous, true);
	} else if (c->options.word_count < command->words_max) {
		completion_offer_value(c, text, command->name, previous);
	}
}

/* Completes argv[last], which it overwrites. */
static void completion_for_troupe(struct completion *c, const char **argv, int last)
{
	/* Replace the last word by --help, so that the parser accepts missing arguments. An option
	 * just before that word is dropped too, because it would take --help as its value. */
	last -= completion_begins(argv[last - 1], "--") && strchr(argv[last - 1], '=') == NULL &&
		argv[last - 1][2] != '\0';
	argv[last] = "--help";
	struct rt_errinfo info = {0};
	const bool valid = tr_options_read(last + 1, argv, &c->options, &info) == RT_OK;
	c->files = valid && c->options.up.rest != NULL;
	if (!valid || c->files) {
		return;
	}
	const struct tr_command *command = c->options.command;
	bool is_value = false;
	for (const struct tr_flag *flag = tr_flags; flag < tr_flags + tr_flag_count; flag++) {
		if (command != NULL &&
			tr_flag_find(flag->name, strlen(flag->name), command) == flag) {
			is_value |= completion_offer_option(c, flag->name, flag->value, flag->help);
		}
	}
	if (command == NULL) {
		completion_offer_commands(c, c->options.group, true);
	} else if (!is_value && c->word[0] != '-') {
		completion_offer_argument(c);
	}
}

int tr_complete(int argc, const char **argv)
{
	/* Redirecting stderr also keeps troupe from asking whether to trust a CA, which needs a
	 * terminal. The alarm ends waits that the client's timeout does not cover, such as a DNS
	 * lookup. */
	if (argc < 2 || freopen("/dev/null", "w", stderr) == NULL) {
		return TR_USAGE;
	}
	signal(SIGALRM, _exit);
	alarm(WAIT_S);
	const char *word = argv[argc - 1];
	const char *equals = completion_begins(word, "--") ? strchr(word, '=') : NULL;
	struct completion c = {.word = word,
		.part = equals != NULL ? equals + 1 : word,
		.option = equals != NULL ? word : argv[argc - 2],
		.found = json_object()};
	if (strcmp(basename(argv[0]), "trouped") != 0) {
		completion_for_troupe(&c, argv, argc - 1);
	} else {
		for (const struct td_setting *s = td_settings; s < td_settings + td_setting_count;
			s++) {
			(void)completion_offer_option(&c, s->name, s->value, s->help);
		}
	}
	json_t *about;
	json_object_foreach(c.found, word, about)
	{
		printf("%s\t%s\n", word, json_string_value(about));
	}
	json_decref(c.found);
	return c.files ? EXIT_FILES : TR_DONE;
}
