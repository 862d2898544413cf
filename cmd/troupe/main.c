/* main.c - the entry point of troupe: parses the command line and runs the subcommand. */
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/troupe/access/endpoint.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "cmd/troupe/watch.h"
#include "runtime/base/log.h"
#include "sharding/cluster/version.h"

static enum tr_exit cli_explain(const char *name)
{
	const struct tr_command *command = tr_command_find(name);
	if (command != NULL) {
		tr_command_help(command, stdout);
		return TR_DONE;
	}
	if (tr_command_is_group(name)) {
		tr_group_help(name, stdout);
		return TR_DONE;
	}
	tr_help(stderr);
	return TR_FAIL(TR_USAGE, "unknown command \"%s\"", name);
}

/* Runs `troupe help [WORD [WORD]]`. */
static enum tr_exit cli_help(const struct tr_options *options)
{
	char name[64];
	if (options->word_count == 0) {
		tr_help(stdout);
		return TR_DONE;
	}
	if (strcmp(options->words[0], "all") == 0) {
		for (const struct tr_command *c = tr_commands; c->name != NULL; c++) {
			tr_command_help(c, stdout);
			putchar('\n');
		}
		return TR_DONE;
	}
	snprintf(name, sizeof(name), "%s%s%s", options->words[0],
		options->word_count > 1 ? " " : "",
		options->word_count > 1 ? options->words[1] : "");
	return cli_explain(name);
}

static enum tr_exit cli_run(struct tr_options *options)
{
	const struct tr_command *command = options->command;
	if (command == NULL && options->group != NULL) {
		return cli_explain(options->group);
	}
	if (command == NULL) {
		tr_help(options->help ? stdout : stderr);
		return options->help ? TR_DONE : TR_USAGE;
	}
	if (options->help) {
		return cli_explain(command->name);
	}
	if (strcmp(command->name, "backup") == 0 && strcmp(options->words[0], "expired") == 0) {
		tr_terminal_error("backing up to ./expired; to select expired files instead, write "
				  "`troupe backup expired DIR`");
	}
	if (command->run != NULL) {
		enum tr_exit code = tr_endpoint_resolve(options);
		if (code != TR_DONE) {
			return code;
		}
		/* A log grows at its end, which a redrawn screen would cut off. */
		if (options->watch && (command->flags & TR_FLAG_WATCH) != 0 &&
			(command->flags & TR_FLAG_FOLLOW) != 0 && tr_is_for_people(options) &&
			!options->backwards && options->limit == 0) {
			options->follow = true;
		}
		/* Repeat only a command that has --watch: the parser accepts any option before the
		 * command's name, even for a command that changes data. --follow already waits for
		 * changes. */
		const bool repeats =
			options->watch && (command->flags & TR_FLAG_WATCH) != 0 && !options->follow;
		return repeats ? tr_watch(options) : command->run(options);
	}
	if (strcmp(command->name, "version") == 0) {
		sh_version_print("troupe");
		return TR_DONE;
	}
	return cli_help(options);
}

/* Removes the carriage return that a script with Windows line ends leaves after its last word. */
static void cut_line_end(char *word)
{
	size_t size = strlen(word);
	if (size > 0 && word[size - 1] == '\r') {
		word[size - 1] = '\0';
	}
}

/* Returns true if a write to `raw`, the stream behind stdout, has failed on a file or a device. A
 * pipe or a socket does not count, because its reader may leave early, as head(1) does. */
static bool output_is_lost(FILE *raw)
{
	struct stat file;
	(void)fflush(stdout);
	return ferror(raw) != 0 && fstat(STDOUT_FILENO, &file) == 0 &&
	       (S_ISREG(file.st_mode) || S_ISCHR(file.st_mode));
}

int main(int argc, char **argv)
{
	for (int i = 1; i < argc; i++) {
		cut_line_end(argv[i]);
	}
	signal(SIGPIPE, SIG_IGN); /* Report a closed connection instead of dying. */
	rt_log_set_level(RT_LOG_WARN);
	if (argc == 2 && strcmp(argv[1], "--version") == 0) {
		sh_version_print("troupe");
		return TR_DONE;
	}
	if (argc > 1 && strcmp(argv[1], "__complete") == 0) {
		return tr_complete(argc - 2, (const char **)argv + 2);
	}
	FILE *raw = stdout;
	struct tr_options options;
	struct rt_errinfo info = {0};
	const rt_err err = tr_options_read(argc, (const char *const *)argv, &options, &info);
	/* Escape terminal control characters in all output, except in that of `troupe work`: its
	 * modules control what they print, and the worker itself only logs. */
	if (err != RT_OK || options.command == NULL ||
		(options.command->flags & TR_FLAG_WORK) == 0) {
		tr_terminal_filter();
	}
	if (err != RT_OK) {
		const char *name = options.command != NULL ? options.command->name : options.group;
		tr_terminal_error("%s", info.text);
		fprintf(stderr, "Try troupe %s%s--help.\n", name != NULL ? name : "",
			name != NULL ? " " : "");
		return TR_USAGE;
	}
	const enum tr_exit code = cli_run(&options);
	if (code == TR_DONE && stdout != raw && output_is_lost(raw)) {
		return TR_FAIL(TR_UNAVAILABLE, "the command ran, but its output could not be "
					       "written; check the disk's free space");
	}
	return (int)code;
}
