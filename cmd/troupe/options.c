/* options.c - parses the command line, and suggests corrections for unknown commands and
 * options. */
#include "cmd/troupe/options.h"

#include <stddef.h>
#include <string.h>

#include "cmd/suggest.h"
#include "cmd/troupe/flags.h"
#include "proto/token.h"

#define DEFAULT_TIMEOUT_MS 10000u
#define NAMES_MAX          48u
#define NAME_ROOM          32u

const struct tr_command *tr_command_find(const char *name)
{
	for (const struct tr_command *c = tr_commands; c->name != NULL; c++) {
		if (strcmp(c->name, name) == 0) {
			return c;
		}
	}
	return NULL;
}

bool tr_command_is_of(const struct tr_command *command, const char *group)
{
	size_t size = strlen(group);
	return strncmp(command->name, group, size) == 0 && command->name[size] == ' ';
}

bool tr_command_is_group(const char *word)
{
	for (const struct tr_command *c = tr_commands; c->name != NULL; c++) {
		if (tr_command_is_of(c, word)) {
			return true;
		}
	}
	return false;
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
		cmd_suggest_hint(name, names, "--").text);
}

/* Lists the words that may follow `group`, or the first words of all commands if it is NULL,
 * without duplicates. */
static void list_words(const char *group, char (*words)[NAME_ROOM], const char **names)
{
	size_t count = 0;
	for (const struct tr_command *c = tr_commands; c->name != NULL && count < NAMES_MAX; c++) {
		if (group != NULL && !tr_command_is_of(c, group)) {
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
	char prefix[NAME_ROOM] = "";
	if (group != NULL) {
		snprintf(prefix, sizeof(prefix), "%s ", group);
	}
	return rt_errinfo_set(info, RT_E_INVAL, "unknown command \"%s%.60s\"%s", prefix, word,
		cmd_suggest_hint(word, names, prefix).text);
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

/* Parses the first or the second word of the command's name. */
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

/* Selects the command that has the group's name, such as "backup". Returns false if none has. */
static bool options_fall_back(struct tr_options *options)
{
	options->command = options->group != NULL ? tr_command_find(options->group) : NULL;
	options->group = options->command != NULL ? NULL : options->group;
	return options->command != NULL;
}

/* Reads "backup expired" without a directory as a backup to the path "expired", which it was before
 * 0.12.0. The subcommand has no flag but --help, so any other flag also means a backup. */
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
		rt_err err = take_command(options, word, info);
		if (err == RT_OK || !options_fall_back(options)) {
			return err;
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

static rt_err options_check(const struct tr_options *options, struct rt_errinfo *info)
{
	const struct tr_command *command = options->command;
	if (options->help || (command == NULL && options->group == NULL)) {
		return RT_OK;
	}
	if (command == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s needs a subcommand", options->group);
	}
	if (options->word_count < command->words_min) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "%s needs %s", command->name, command->words);
	}
	if (options->url != NULL && options->endpoint.data != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--url and --data both name a node; give only one of them");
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
		(out->command->flags & (TR_FLAG_UP | TR_FLAG_REHEARSE | TR_FLAG_DEV)) == 0) {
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
		} else {
			RT_TRY(take_word(out, argv[at++], info));
		}
	}
	if (out->command == NULL) {
		(void)options_fall_back(out);
	}
	options_take_expired_as_path(out);
	return options_check(out, info);
}
