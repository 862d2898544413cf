/* options.c - parses the command line, and suggests corrections for unknown commands and
 * options. */
#include "cmd/troupe/options.h"

#include <stddef.h>
#include <string.h>

#include "cmd/troupe/flags.h"
#include "proto/token.h"
#include "runtime/base/suggest.h"

#define DEFAULT_TIMEOUT_MS 10000u
#define NAMES_MAX          64u
#define NAME_ROOM          32u

/* Writes the singular of the first word of `text`. */
static const char *options_singular(const char *text, char out[NAME_ROOM])
{
	static const char *const endings[][2] = {
		{"ies", "y"}, {"sses", "ss"}, {"ss", "ss"}, {"s", ""}, {"", ""}};
	const size_t size = strcspn(text, " ");
	for (size_t i = 0;; i++) {
		const size_t cut = strlen(endings[i][0]);
		if (size >= cut && memcmp(text + size - cut, endings[i][0], cut) == 0) {
			snprintf(out, NAME_ROOM, "%.*s%s", (int)(size - cut), text, endings[i][1]);
			return out;
		}
	}
}

const char *tr_name_verb(const char *name, const char *noun)
{
	char ours[NAME_ROOM], theirs[NAME_ROOM];
	const char *blank = strchr(name, ' ');
	const bool same = strcmp(options_singular(name, ours), options_singular(noun, theirs)) == 0;
	return same && blank != NULL && strchr(noun, ' ') == NULL ? blank + 1 : NULL;
}

/* Returns the verb number `index` among those of the noun, or NULL, and sets *out_name to the name
 * of its command. Commands come before aliases. */
static const char *options_verb_at(const char *noun, size_t index, const char **out_name)
{
	for (const struct tr_command *c = tr_commands; c->name != NULL; c++) {
		if (tr_name_verb(c->name, noun) != NULL && index-- == 0) {
			*out_name = c->name;
			return tr_name_verb(c->name, noun);
		}
	}
	for (const struct tr_alias *a = tr_aliases; a->name != NULL; a++) {
		if (tr_name_verb(a->name, noun) != NULL && index-- == 0) {
			*out_name = a->command;
			return tr_name_verb(a->name, noun);
		}
	}
	return NULL;
}

static const struct tr_command *options_find_exactly(const char *name)
{
	const struct tr_command *c = tr_commands;
	while (c->name != NULL && strcmp(c->name, name) != 0) {
		c++;
	}
	return c->name != NULL ? c : NULL;
}

static const struct tr_command *options_find_verb(const char *noun, const char *verb)
{
	const char *known, *name;
	for (size_t i = 0; (known = options_verb_at(noun, i, &name)) != NULL; i++) {
		if (strcmp(known, verb) == 0) {
			return options_find_exactly(name);
		}
	}
	return NULL;
}

const struct tr_command *tr_command_find(const char *name)
{
	char noun[NAME_ROOM];
	const char *blank = strchr(name, ' ');
	return blank != NULL ? options_find_verb(options_singular(name, noun), blank + 1)
			     : options_find_exactly(name);
}

bool tr_command_is_group(const char *word)
{
	const char *name;
	return options_verb_at(word, 0, &name) != NULL;
}

bool tr_is_beginning(const char *word)
{
	return word != NULL && (strcmp(word, "beginning") == 0 || strcmp(word, "begin") == 0);
}

bool tr_is_end(const char *word)
{
	return word != NULL && (strcmp(word, "end") == 0 || strcmp(word, "now") == 0);
}

static rt_err unknown_flag(
	const char *word, size_t size, const struct tr_command *command, struct rt_errinfo *info)
{
	const char *names[TR_FLAGS_MAX + 1];
	size_t count = 0;
	for (size_t i = 0; i < tr_flag_count; i++) {
		if (tr_flag_belongs(&tr_flags[i], command)) {
			names[count++] = tr_flags[i].name;
		}
	}
	names[count] = NULL;
	char name[72];
	snprintf(name, sizeof(name), "%.*s", (int)size, word + 2);
	const char *of = command != NULL ? command->name : "troupe";
	return rt_errinfo_set(info, RT_E_INVAL, "%s has no option --%s%s", of, name,
		rt_suggest_hint(name, names, "--").text);
}

/* Reports a word that is no verb of `group`, or no first word of a command if `group` is NULL. */
static rt_err unknown_command(const char *group, const char *word, struct rt_errinfo *info)
{
	char words[NAMES_MAX][NAME_ROOM], prefix[NAME_ROOM] = "";
	const char *names[NAMES_MAX + 1] = {0}, *name;
	size_t count = 0;
	if (group == NULL && strcmp(options_singular(word, words[0]), "subscription") == 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"unknown command \"%.60s\"; a subscription is a consumer: see troupe "
			"consumer list",
			word);
	}
	if (group != NULL) {
		snprintf(prefix, sizeof(prefix), "%s ", group);
		for (; count < NAMES_MAX; count++) {
			names[count] = options_verb_at(group, count, &name);
		}
	}
	for (const struct tr_command *c = tr_commands; c->name != NULL && count < NAMES_MAX; c++) {
		snprintf(words[count], NAME_ROOM, "%.*s", (int)strcspn(c->name, " "), c->name);
		if (count == 0 || strcmp(words[count], words[count - 1]) != 0) {
			names[count] = words[count];
			count++;
		}
	}
	return rt_errinfo_set(info, RT_E_INVAL, "unknown command \"%s%.60s\"%s", prefix, word,
		rt_suggest_hint(word, names, prefix).text);
}

/* Reads the flag at argv[*at] and moves past it and its value. */
static rt_err take_flag(int argc, const char *const *argv, int *at, struct tr_options *options,
	struct rt_errinfo *info)
{
	const char *word = argv[(*at)++];
	size_t size = strcspn(word + 2, "=");
	/* A word such as "backup" is both a group and a command. Try the command's flags first. */
	const struct tr_command *likely = options->command == NULL && options->group != NULL
						  ? tr_command_find(options->group)
						  : options->command;
	const struct tr_flag *flag = tr_flag_find(word + 2, size, likely);
	flag = flag != NULL ? flag : tr_flag_find(word + 2, size, options->command);
	if (flag == NULL) {
		return unknown_flag(word, size, options->command, info);
	}
	const char *value = "yes"; /* for a flag without a value */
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
	rt_err err = tr_flag_set(options, flag, value, info);
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, "--%s", flag->name);
}

/* Parses the first word of the command's name, with the second if that follows at once. Returns
 * the number of words that it has used, or 0 for an unknown word. */
static int take_noun(struct tr_options *options, int count, const char *const *words)
{
	const struct tr_command *alone = options_find_exactly(words[0]);
	const struct tr_command *both = count > 1 ? options_find_verb(words[0], words[1]) : NULL;
	const char *first = NULL;
	const bool is_noun = options_verb_at(words[0], 0, &first) != NULL;
	/* If the first word is a command that needs an argument, a lone second word is that
	 * argument, even if the two form an alias: `entities list` lists the type "list", and
	 * `backup add` writes to ./add. */
	const bool is_argument = alone != NULL && alone->words_min > 0 &&
				 (count < 3 || strncmp(words[2], "--", 2) == 0);
	if (both != NULL && !is_argument) {
		options->group = words[0];
		options->command = both;
		return 2;
	}
	/* Options are checked only once the command is known, so decide early. If the first word is
	 * a command by itself, wait for a second word only if other commands begin with exactly
	 * that word: "backup" waits, because of "backup list", but "timers" does not, despite
	 * "timer remove". */
	const size_t size = strlen(words[0]);
	if (is_noun &&
		(alone == NULL || (strncmp(first, words[0], size) == 0 && first[size] == ' '))) {
		options->group = words[0];
	} else {
		options->command = alone;
	}
	return is_noun || alone != NULL;
}

/* Selects the command that has the group's name, such as "backup". Returns false if none has. */
static bool options_fall_back(struct tr_options *options)
{
	options->command = options->group != NULL ? tr_command_find(options->group) : NULL;
	options->group = options->command != NULL ? NULL : options->group;
	return options->command != NULL;
}

/* For compatibility with versions before 0.12.0, treats `troupe backup expired` without a further
 * argument as a backup to the path "expired". The subcommand `expired` has no flag but --help, so
 * any other flag also means a backup. */
static void options_take_expired_as_path(struct tr_options *options)
{
	if (options->command != NULL && strcmp(options->command->name, "backup expired") == 0 &&
		options->word_count == 0 && !options->help && options_fall_back(options)) {
		options->words[options->word_count++] = "expired";
	}
}

static rt_err take_word(struct tr_options *options, const char *word, struct rt_errinfo *info)
{
	if (options->command == NULL) {
		const struct tr_command *both = options_find_verb(options->group, word);
		if (both != NULL && both != options_find_exactly(options->group)) {
			options->command = both;
			return RT_OK;
		}
		if (!options_fall_back(options)) {
			return unknown_command(options->group, word, info);
		}
	}
	if (options->word_count == TR_WORDS_MAX && strcmp(options->command->name, "erase") == 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"erase: takes up to %u arguments; pass \"-\", and a longer list on "
			"standard input",
			TR_WORDS_MAX);
	}
	if (options->word_count == options->command->words_max) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s: unexpected argument \"%.60s\"",
			options->command->name, word);
	}
	options->words[options->word_count++] = word;
	return RT_OK;
}

static rt_err options_check(struct tr_options *options, struct rt_errinfo *info)
{
	const struct tr_command *command = options->command;
	if (options->help || (command == NULL && options->group == NULL)) {
		return RT_OK;
	}
	if (command == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s needs a subcommand", options->group);
	}
	/* The parser does not check that the command takes the options given before its name. Check
	 * --dry-run here, since ignoring it would let the command make real changes. */
	if (options->dry_run && tr_flag_find("dry-run", strlen("dry-run"), command) == NULL) {
		return unknown_flag("--dry-run", strlen("dry-run"), command, info);
	}
	if (options->word_count < command->words_min) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "%s needs %s", command->name, command->words);
	}
	if (options->url != NULL && options->endpoint.data != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--url and --data both name a node; give only one of them");
	}
	if (options->endpoint.context != NULL &&
		(options->url != NULL || options->endpoint.data != NULL)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--context and %s both name a node; give only one of them",
			options->url != NULL ? "--url" : "--data");
	}
	if ((command->flags & TR_FLAG_READ) != 0 && options->projection.position != NULL &&
		tr_flag_set(options, tr_flag_find("after", strlen("after"), command),
			options->projection.position, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "--position");
	}
	if (options->command_id != NULL &&
		(options->command_id[0] == '\0' || strlen(options->command_id) > 64)) {
		return rt_errinfo_set(info, RT_E_INVAL, "--command-id must have 1 to 64 bytes");
	}
	for (uint32_t i = 0; i < options->metadata.count; i++) {
		if (strchr(options->metadata.at[i], '=') == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"--metadata needs KEY=VALUE such as user=ann, found \"%s\"",
				options->metadata.at[i]);
		}
	}
	return RT_OK;
}

/* Stores the arguments after "--" for a command that passes them to another program. Returns false
 * for other commands. */
static bool take_rest(int argc, const char *const *argv, int at, struct tr_options *out)
{
	if (out->command == NULL ||
		(out->command->flags &
			(TR_FLAG_UP | TR_FLAG_REHEARSE | TR_FLAG_DEV | TR_FLAG_WORK)) == 0) {
		return false;
	}
	out->up.rest = argv + at;
	out->up.rest_count = (uint64_t)(argc - at);
	return true;
}

/* Rejects a token on the command line, before an error message can repeat it or a call can send it
 * as a name. */
static rt_err options_refuse_tokens(int argc, const char *const *argv, struct rt_errinfo *info)
{
	char token[PR_TOKEN_CHARS + 1];
	for (int at = 1; at < argc; at++) {
		const char *value = strncmp(argv[at], "--", 2) == 0 ? strchr(argv[at], '=') : NULL;
		if (pr_token_read(rt_bytes_str(value != NULL ? value + 1 : argv[at]), token) ==
			NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"argument %d is a token, which other users can read on a command "
				"line: put it in TROUPE_TOKEN, or in a file for --token-file. To "
				"revoke a token, give its name",
				at);
		}
	}
	return RT_OK;
}

/* The subcommand comes first; flags and words may mix after it. "--" ends the flags. */
rt_err tr_options_read(
	int argc, const char *const *argv, struct tr_options *out, struct rt_errinfo *info)
{
	*out = (struct tr_options){
		.timeout_ms = DEFAULT_TIMEOUT_MS, .expect = -1, .after = {.shard = -1}};
	bool only_words = false;
	RT_TRY(options_refuse_tokens(argc, argv, info));
	for (int at = 1; at < argc;) {
		if (!only_words && strcmp(argv[at], "--") == 0) {
			only_words = true;
			at = take_rest(argc, argv, at + 1, out) ? argc : at + 1;
		} else if (!only_words && strncmp(argv[at], "--", 2) == 0) {
			if (strcmp(argv[at], "--help") != 0) {
				options_take_expired_as_path(out);
			}
			RT_TRY(take_flag(argc, argv, &at, out, info));
		} else if (out->command == NULL && out->group == NULL) {
			const int used = take_noun(out, argc - at, argv + at);
			RT_TRY(used > 0 ? RT_OK : unknown_command(NULL, argv[at], info));
			at += used;
		} else {
			RT_TRY(take_word(out, argv[at++], info));
		}
	}
	char noun[NAME_ROOM];
	if (out->command == NULL && !options_fall_back(out) && out->group != NULL && !out->help &&
		strcmp(options_singular(out->group, noun), out->group) != 0) {
		/* A plural noun without a verb means `NOUN list`. */
		out->command = options_find_verb(noun, "list");
	}
	options_take_expired_as_path(out);
	return options_check(out, info);
}
