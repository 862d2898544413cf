/* help.c - prints the help: the list of commands grouped by task, and the page of one command. */
#include <ctype.h>
#include <string.h>

#include "cmd/option_help.h"
#include "cmd/troupe/flags.h"

#define OPTION_COLUMN 27

/* The sections of `troupe help`. A word stands for the command of that name and for all commands
 * that begin with it. A command whose first word is missing here is not listed. */
static const struct help_section {
	const char *title;
	const char *words[10]; /* ends with NULL */
} help_sections[] = {
	{"Development", {"init", "dev", "generate", "proto"}},
	{"Entities", {"send", "query", "events", "state", "entities", "types", "describe"}},
	{"Event feeds and their consumers", {"feed", "queue", "consumer", "outlet", "inlet"}},
	{"Projections and their views", {"view", "projection"}},
	{"Process managers (sagas)", {"process"}},
	{"Timers, schedules and effects (outbox)", {"timers", "schedule", "effects"}},
	{"Workers and releases", {"work", "rehearse", "release"}},
	{"Nodes and clusters", {"status", "usage", "cluster", "verify"}},
	{"Backup, restore and import", {"backup", "restore", "standby", "import"}},
	{"Removing data", {"delete", "erase", "redact", "keep", "sweep"}},
	{"Connections and access control",
		{"context", "login", "logout", "token", "whoami", "audit"}},
	{"Other commands", {"bench", "load", "completion", "version", "help"}},
};

static void help_print_summary(const char *name, const struct tr_command *command, FILE *to)
{
	char left[64];
	snprintf(left, sizeof(left), "%s %s", name, command->words);
	if (strlen(left) > 36) {
		fprintf(to, "  %s\n", left);
		left[0] = '\0';
	}
	fprintf(to, "  %-36s %s\n", left, command->summary);
}

static void help_print_commands(const char *first_word, FILE *to)
{
	for (const struct tr_command *c = tr_commands; c->name != NULL; c++) {
		if (strcmp(c->name, first_word) == 0 || tr_name_verb(c->name, first_word) != NULL) {
			help_print_summary(c->name, c, to);
		}
	}
}

void tr_help(FILE *to)
{
	fputs("Usage: troupe COMMAND [ARGUMENT]... [OPTION]...\n"
	      "Calls and operates a Troupe node or cluster.\n",
		to);
	for (size_t i = 0; i < sizeof(help_sections) / sizeof(help_sections[0]); i++) {
		fprintf(to, "\n%s:\n", help_sections[i].title);
		for (const char *const *word = help_sections[i].words; *word != NULL; word++) {
			help_print_commands(*word, to);
		}
	}
	fputs("\n"
	      "Run troupe COMMAND --help for a command's options and examples.\n"
	      "A noun, singular or plural, has some of the verbs list, status, add, remove, pause "
	      "and resume:\n"
	      "troupe timer list, troupe nodes list. Run troupe NOUN --help for the verbs of a "
	      "noun.\n"
	      "Commands that call a node take --url URL or --context NAME, and --timeout "
	      "DURATION.\n"
	      "Results go to standard output, most as JSON lines; messages go to standard error.\n"
	      "\n"
	      "Exit codes:\n"
	      "  0  success\n"
	      "  1  refused by the aggregate, or a check failed\n"
	      "  2  wrong usage or input\n"
	      "  3  unavailable, timed out, or the outcome is unknown\n"
	      "  4  access denied, or the node is not trusted: see troupe help whoami\n",
		to);
}

void tr_group_help(const char *group, FILE *to)
{
	fprintf(to, "Usage: troupe %s COMMAND [ARGUMENT]... [OPTION]...\n\n", group);
	help_print_commands(group, to);
	for (const struct tr_alias *a = tr_aliases; a->name != NULL; a++) {
		if (tr_name_verb(a->name, group) != NULL) {
			help_print_summary(a->name, tr_command_find(a->command), to);
		}
	}
	fprintf(to, "\nRun troupe %s COMMAND --help for a command's options and examples.\n",
		group);
}

void tr_command_help(const struct tr_command *command, FILE *to)
{
	fprintf(to, "Usage: troupe %s %s%s[OPTION]...\n", command->name, command->words,
		command->words[0] != '\0' ? " " : "");
	for (const struct tr_alias *a = tr_aliases; a->name != NULL; a++) {
		if (strcmp(a->command, command->name) == 0) {
			fprintf(to, "Alias: troupe %s\n", a->name);
		}
	}
	fprintf(to, "%c%s.\n\n", toupper((unsigned char)command->summary[0]), command->summary + 1);
	fprintf(to, "%s%sExamples:\n", command->about, command->about[0] != '\0' ? "\n" : "");
	for (const char *line = command->examples; *line != '\0'; line = strchr(line, '\n') + 1) {
		fprintf(to, "  %.*s\n", (int)strcspn(line, "\n"), line);
	}
	fputs("\nOptions:\n", to);
	bool durations = false;
	for (size_t i = 0; i < tr_flag_count; i++) {
		if (tr_flag_find(tr_flags[i].name, strlen(tr_flags[i].name), command) ==
			&tr_flags[i]) {
			const char *value = tr_flags[i].value;
			cmd_option_help(
				to, OPTION_COLUMN, tr_flags[i].name, value, tr_flags[i].help);
			durations = durations || (value != NULL && strcmp(value, "DURATION") == 0);
		}
	}
	fputs(durations ? "\n" CMD_DURATION_HELP : "", to);
}
