/* What troupe says of itself and of its commands. */
#include <string.h>

#include "cmd/option_help.h"
#include "cmd/troupe/flags.h"

static void options_print_summary(const struct tr_command *command, FILE *to)
{
	char left[64];
	snprintf(left, sizeof(left), "%s %s", command->name, command->words);
	if (strlen(left) > 36) {
		fprintf(to, "  %s\n", left);
		left[0] = '\0';
	}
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
		    "--timeout DURATION.\n"
		    "Answers are JSON lines on standard output; messages go to standard error.\n"
		    "Ends with 0 done, 1 refused by the aggregate, 2 wrong usage or input, 3 "
		    "unavailable,\n4 not let in, or not trusted: see TROUPE_TOKEN and TROUPE_CA in "
		    "troupe help whoami.\n");
}

void tr_group_help(const char *group, FILE *to)
{
	fprintf(to, "Usage: troupe %s COMMAND [WORD]... [OPTION]...\n\n", group);
	for (const struct tr_command *c = tr_commands; c->name != NULL; c++) {
		if (tr_command_is_of(c, group)) {
			options_print_summary(c, to);
		}
	}
	fprintf(to, "\ntroupe %s COMMAND --help says more.\n", group);
}

void tr_command_help(const struct tr_command *command, FILE *to)
{
	fprintf(to, "Usage: troupe %s %s [OPTION]...\n%s.\n\n%s\n", command->name, command->words,
		command->summary, command->about);
	bool durations = false;
	for (size_t i = 0; i < tr_flag_count; i++) {
		if (tr_flag_find(tr_flags[i].name, strlen(tr_flags[i].name), command) ==
			&tr_flags[i]) {
			const char *value = tr_flags[i].value;
			cmd_option_help(to, 25, tr_flags[i].name, value, tr_flags[i].help);
			durations = durations || (value != NULL && strcmp(value, "DURATION") == 0);
		}
	}
	fputs(durations ? "\n" CMD_DURATION_HELP : "", to);
}
