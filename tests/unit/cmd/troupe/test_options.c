#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/troupe/access/endpoint.h"
#include "cmd/troupe/flags.h"
#include "cmd/troupe/options.h"
#include "tests/support/test.h"

static struct tr_options options;
static struct rt_errinfo info;

static rt_err read_args(const char *const *words)
{
	static const char *argv[16] = {"troupe"}; /* The options point into it. */
	int argc = 1;
	for (; words[argc - 1] != NULL; argc++) {
		argv[argc] = words[argc - 1];
	}
	argv[argc] = NULL;
	memset(&info, 0, sizeof(info));
	return tr_options_read(argc, argv, &options, &info);
}
#define READ(...) read_args((const char *const[]){__VA_ARGS__, NULL})

static void assert_says(const char *text)
{
	assert_string_equal(info.text, text);
}

static void mixes_words_and_flags(void **state)
{
	(void)state;
	assert_err(READ("send", "--expect", "7", "account/a", "--timeout=0.5", "Deposit",
			   "--command-id", "x y", "--depends-on", "3:17", "{\"amount\":-1}"),
		RT_OK);
	assert_string_equal(options.command->name, "send");
	assert_int_equal(options.word_count, 3);
	assert_string_equal(options.words[2], "{\"amount\":-1}");
	assert_int_equal(options.expect, 7);
	assert_int_equal(options.timeout_ms, 500);
	assert_string_equal(options.command_id, "x y");
	assert_string_equal(options.depends_on, "3:17");
	assert_err(READ("send", "account/a", "Deposit", "-"), RT_OK);
	assert_string_equal(options.words[2], "-");
	assert_int_equal(options.expect, -1);
	assert_err(READ("events", "--", "--odd/--id"), RT_OK);
	assert_string_equal(options.words[0], "--odd/--id");
}

static void reads_the_filters_of_a_feed(void **state)
{
	(void)state;
	assert_err(READ("feed", "--type", "t", "--id", "x", "--shard", "3,0,63", "--part", "2/5"),
		RT_OK);
	assert_string_equal(options.id, "x");
	assert_int_equal(options.only.count, 3);
	assert_int_equal(options.only.at[2], 63);
	assert_int_equal(options.part.index, 2);
	assert_int_equal(options.part.of, 5);
	static const char *const parts[] = {"", "1", "/", "1/", "/2", "2/2", "0/0", "-1/2", "1/2x"};
	for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
		assert_err(READ("feed", "--part", parts[i]), RT_E_INVAL);
		assert_non_null(strstr(info.text, "--part: expected K/N with K less than N"));
	}
	static const char *const lists[] = {"", ",", "1,", ",1", "1,,2", "x", "1024", "-1", "1 2"};
	for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
		assert_err(READ("feed", "--shard", lists[i]), RT_E_INVAL);
		assert_non_null(strstr(info.text, "--shard: expected shard numbers"));
	}
}

static void takes_the_url_from_flag_environment_or_default(void **state)
{
	char empty[] = "/tmp/troupe-test-XXXXXX"; /* with no node's folder in it */
	(void)state;
	assert_int_equal(chdir(mkdtemp(empty)), 0);
	unsetenv("TROUPE_URL");
	assert_err(READ("events", "a/b"), RT_OK);
	assert_int_equal(tr_endpoint_resolve(&options), TR_DONE);
	assert_string_equal(options.url, "tcp://127.0.0.1:7470");
	setenv("TROUPE_URL", "ipc:///x", 1);
	assert_err(READ("events", "a/b"), RT_OK);
	assert_int_equal(tr_endpoint_resolve(&options), TR_DONE);
	assert_string_equal(options.url, "ipc:///x");
	assert_err(READ("events", "a/b", "--url", "tcp://127.0.0.1:1"), RT_OK);
	assert_int_equal(tr_endpoint_resolve(&options), TR_DONE);
	assert_string_equal(options.url, "tcp://127.0.0.1:1");
	unsetenv("TROUPE_URL");
	assert_int_equal(rmdir(empty), 0);
}

static void suggests_what_was_meant(void **state)
{
	(void)state;
	assert_err(READ("sned", "a/b", "C"), RT_E_INVAL);
	assert_says("unknown command \"sned\"; did you mean send?");
	assert_err(READ("verfy"), RT_E_INVAL);
	assert_says("unknown command \"verfy\"; did you mean verify?");
	assert_err(READ("frobnicate"), RT_E_INVAL);
	assert_says("unknown command \"frobnicate\"");
	assert_err(READ("events", "a/b", "--folow"), RT_E_INVAL);
	assert_says("events has no option --folow; did you mean --follow?");
	assert_err(READ("verify", "d", "--url", "x"), RT_E_INVAL);
	assert_says("verify has no option --url");
}

static void refuses_too_few_and_too_many_words(void **state)
{
	(void)state;
	assert_err(READ("send", "a/b"), RT_E_INVAL);
	assert_says("send needs TYPE/ID COMMAND [JSON] [+ ...]");
	assert_err(READ("query", "a/b", "C", "{}", "more"), RT_E_INVAL);
	assert_says("query: unexpected argument \"more\"");
	assert_err(READ("send", "--help"), RT_OK);
	assert_true(options.help);
}

static void refuses_values_that_make_no_sense(void **state)
{
	(void)state;
	assert_err(READ("send", "a/b", "C", "--expect", "-1"), RT_E_INVAL);
	assert_says("--expect: expected a number, found \"-1\"");
	assert_err(READ("send", "a/b", "C", "--timeout", "0"), RT_E_INVAL);
	assert_err(READ("send", "a/b", "C", "--timeout", "nan"), RT_E_INVAL);
	assert_err(READ("send", "a/b", "C", "--timeout"), RT_E_INVAL);
	assert_says("--timeout: a value is missing (DURATION)");
	assert_err(READ("send", "a/b", "C", "--command-id", ""), RT_E_INVAL);
	assert_err(READ("send", "a/b", "C", "--command-id",
			   "12345678901234567890123456789012345678901234567890123456789012345"),
		RT_E_INVAL);
	assert_says("--command-id must have 1 to 64 bytes");
	assert_err(READ("events", "a/b", "--follow=yes"), RT_E_INVAL);
	assert_err(READ("events", "a/b", "--limit", "99999999999999999999"), RT_E_INVAL);
}

static void a_state_is_of_a_number_or_a_time(void **state)
{
	(void)state;
	assert_err(READ("state", "a/b"), RT_OK);
	assert_int_equal(options.at.seq + options.at.time_ms, 0);
	assert_err(READ("state", "a/b", "--at", "99999999999"), RT_OK);
	assert_int_equal(options.at.seq, 99999999999);
	assert_int_equal(options.at.time_ms, 0);
	assert_err(READ("state", "a/b", "--at", "100000000000"), RT_OK);
	assert_int_equal(options.at.seq, 0);
	assert_int_equal(options.at.time_ms, 100000000000);
	assert_err(READ("state", "a/b", "--at", "2026-11-29T13:00:00.25+01:00"), RT_OK);
	assert_int_equal(options.at.seq, 0);
	assert_int_equal(options.at.time_ms, 1795953600250);
	assert_err(READ("state", "a/b", "--at", "soon"), RT_E_INVAL);
	assert_says("--at: expected a sequence number from 1, a time like 2026-11-29T12:00:00Z, or "
		    "Unix milliseconds, found \"soon\"");
	assert_err(READ("state", "a/b", "--at", "0"), RT_E_INVAL);
	assert_err(READ("state", "a/b", "--at", "1970-01-01T00:00:00Z"), RT_E_INVAL);
}

static void two_words_name_a_command_of_the_cluster(void **state)
{
	(void)state;
	assert_err(READ("cluster", "drain", "n3", "--wait", "--url", "tcp://a:1,tcp://b:2"), RT_OK);
	assert_string_equal(options.command->name, "cluster drain");
	assert_string_equal(options.words[0], "n3");
	assert_true(options.wait);
	assert_false(options.cluster.cancel);
	assert_string_equal(options.url, "tcp://a:1,tcp://b:2");
	assert_err(READ("cluster", "status", "--watch", "--shards", "--json"), RT_OK);
	assert_true(options.watch && options.cluster.shards && options.json);
	assert_err(READ("cluster", "--help"), RT_OK);
	assert_null(options.command);
	assert_string_equal(options.group, "cluster");
	assert_err(READ("cluster"), RT_E_INVAL);
	assert_says("cluster needs a subcommand");
	assert_err(READ("cluster", "stauts"), RT_E_INVAL);
	assert_says("unknown command \"cluster stauts\"; did you mean cluster status?");
	assert_err(READ("cluster", "bananas"), RT_E_INVAL);
	assert_says("unknown command \"cluster bananas\"");
	assert_err(READ("clustre"), RT_E_INVAL);
	assert_says("unknown command \"clustre\"; did you mean cluster?");
	assert_err(READ("drain"), RT_E_INVAL);
	assert_err(READ("cluster", "drain"), RT_E_INVAL);
	assert_says("cluster drain needs NODE");
	assert_err(READ("cluster", "drain", "1", "--watch"), RT_E_INVAL);
	assert_says("cluster drain has no option --watch");
	assert_err(READ("cluster", "configure", "--replication", "5", "--moves-max", "2",
			   "--dead-after", "30"),
		RT_OK);
	assert_int_equal(options.cluster.replication, 5);
	assert_int_equal(options.cluster.moves_max, 2);
	assert_int_equal(options.cluster.dead_after_s, 30);
	assert_false(tr_command_is_group("cluster "));
	assert_false(tr_command_is_group("send"));
}

static void what_stands_behind_two_dashes_is_for_the_nodes(void **state)
{
	(void)state;
	assert_err(READ("cluster", "up", "3", "--dir", "d", "--base-port", "9000", "--trouped",
			   "/t", "--", "--shards", "8"),
		RT_OK);
	assert_string_equal(options.words[0], "3");
	assert_string_equal(options.up.dir, "d");
	assert_string_equal(options.up.trouped, "/t");
	assert_int_equal(options.up.base_port, 9000);
	assert_int_equal(options.up.rest_count, 2);
	assert_string_equal(options.up.rest[0], "--shards");
	assert_string_equal(options.up.rest[1], "8");
	assert_err(READ("cluster", "up", "3", "--"), RT_OK);
	assert_int_equal(options.up.rest_count, 0);
	assert_err(READ("cluster", "up", "--", "3"), RT_E_INVAL);
	assert_says("cluster up needs N");
	assert_err(READ("cluster", "up", "3", "--base-port", "65536"), RT_E_INVAL);
	assert_says("--base-port: expected a port from 1 to 65535, found \"65536\"");
	assert_err(READ("cluster", "up", "3", "--base-port", "0"), RT_E_INVAL);
}

static void a_read_can_name_the_position_it_must_include(void **state)
{
	(void)state;
	assert_err(READ("query", "a/b", "Q"), RT_OK);
	assert_int_equal(options.after.offset, 0);
	assert_int_equal(options.after.shard, -1);
	assert_err(READ("query", "a/b", "Q", "--stale", "--after", "12"), RT_OK);
	assert_true(options.stale);
	assert_int_equal(options.after.offset, 12);
	assert_int_equal(options.after.shard, -1);
	assert_err(READ("query", "a/b", "Q", "--after=63:18446744073709551615"), RT_OK);
	assert_int_equal(options.after.offset, UINT64_MAX);
	assert_int_equal(options.after.shard, 63);
	assert_err(READ("query", "a/b", "Q", "--after", "0:7"), RT_OK);
	assert_int_equal(options.after.shard, 0);
	static const char *const wrong[] = {"", ":", "1:", ":1", "x", "1:x", "-1", "1:0", "0",
		"1:2:3", "4294967296:1", "1000000000000000000000000000000:1"};
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		assert_err(READ("query", "a/b", "Q", "--after", wrong[i]), RT_E_INVAL);
		assert_non_null(strstr(info.text, "--after: expected SHARD:OFFSET or OFFSET"));
	}
	assert_err(READ("send", "a/b", "C", "--stale"), RT_E_INVAL);
}

static void every_duration_means_the_same_with_a_unit_as_in_seconds(void **state)
{
	unsigned count = 0;
	(void)state;
	for (const struct tr_flag *flag = tr_flags; flag < tr_flags + tr_flag_count; flag++) {
		if (flag->kind != TR_SECONDS && flag->kind != TR_DURATION &&
			flag->kind != TR_WHOLE_SECONDS) {
			continue;
		}
		static const char *const texts[] = {"90", "90s", "1m30s", "1.5 min", "90000ms"};
		uint64_t *field = (uint64_t *)(void *)((char *)&options + flag->at);
		for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
			*field = 0;
			assert_err(tr_flag_set(&options, flag, texts[i], &info), RT_OK);
			assert_int_equal(*field, flag->kind == TR_WHOLE_SECONDS ? 90 : 90000);
		}
		assert_string_equal(flag->value, "DURATION");
		count++;
	}
	assert_true(count >= 4);
}

static void renamed_options_work_under_both_names(void **state)
{
	(void)state;
	static const char *const names[][3] = {
		{"--turn-timeout", "--no-throttle", "--allow"}, {"--patience", "--hurry", "--may"}};
	for (size_t i = 0; i < 2; i++) {
		assert_err(READ("work", names[i][0], "1m"), RT_OK);
		assert_int_equal(options.work.turn_timeout_ms, 60000);
		assert_err(READ("backup", "b", names[i][1]), RT_OK);
		assert_true(options.backup.no_throttle);
		assert_err(READ("rehearse", names[i][1]), RT_OK);
		assert_true(options.backup.no_throttle);
		assert_err(READ("token", "add", "t", names[i][2], "status"), RT_OK);
		assert_int_equal(options.token.permissions.count, 1);
	}
	assert_err(READ("token", "add", "t", "--may", "status", "--allow", "audit"), RT_OK);
	assert_int_equal(options.token.permissions.count, 2);
	assert_string_equal(options.token.permissions.at[0], "status");
	assert_string_equal(options.token.permissions.at[1], "audit");
}

static void backup_expired_without_a_directory_is_a_backup_to_that_path(void **state)
{
	(void)state;
	static const char *const lines[][5] = {{"backup", "expired"},
		{"backup", "expired", "--url", "tcp://a:1"}, {"backup", "--json", "expired"}};
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
		assert_err(read_args(lines[i]), RT_OK);
		assert_string_equal(options.command->name, "backup");
		assert_int_equal(options.word_count, 1);
		assert_string_equal(options.words[0], "expired");
	}
	assert_err(READ("backup", "expired", "dir"), RT_OK);
	assert_string_equal(options.command->name, "backup expired");
	assert_err(READ("backup", "expired", "--help"), RT_OK);
	assert_string_equal(options.command->name, "backup expired");
	assert_err(READ("backup", "expired", "--json", "dir"), RT_E_INVAL);
}

/* Returns the help of a command, or `troupe help` for NULL. The caller frees the text. */
static char *help_of(const struct tr_command *command)
{
	char *text = NULL;
	size_t size = 0;
	FILE *to = open_memstream(&text, &size);
	assert_non_null(to);
	if (command != NULL) {
		tr_command_help(command, to);
	} else {
		tr_help(to);
	}
	assert_int_equal(fclose(to), 0);
	return text;
}

static void assert_help_fits(const struct tr_command *command)
{
	char *text = help_of(command);
	for (const char *line = text; *line != '\0'; line += strspn(line, "\n")) {
		const size_t width = strcspn(line, "\n");
		if (width > 100) {
			fail_msg("%zu columns: %.*s", width, (int)width, line);
		}
		line += width;
	}
	free(text);
}

static void all_help_fits_100_columns(void **state)
{
	(void)state;
	assert_help_fits(NULL);
	for (const struct tr_command *c = tr_commands; c->name != NULL; c++) {
		assert_help_fits(c);
	}
}

static void the_help_lists_every_command_once_under_a_heading(void **state)
{
	(void)state;
	char *text = help_of(NULL);
	assert_non_null(strstr(text, "\nBackup, restore and import:\n  backup "));
	for (const struct tr_command *c = tr_commands; c->name != NULL; c++) {
		char start[80];
		snprintf(start, sizeof(start), "\n  %s %s", c->name,
			c->words[0] != '\0' ? c->words : " ");
		const char *first = strstr(text, start);
		if (first == NULL || strstr(first + 1, start) != NULL) {
			fail_msg("%s is not listed exactly once", c->name);
		}
	}
	free(text);
}

/* Parses the first call of troupe in an example, splitting its words as a shell does. */
static rt_err read_example(const char *example)
{
	static char text[512];
	static const char *words[TR_WORDS_MAX];
	size_t count = 0;
	snprintf(text, sizeof(text), "%s", strstr(example, "troupe ") + strlen("troupe "));
	for (char *at = text; strchr("|>&", *(at += strspn(at, " \\\n"))) == NULL;) {
		const bool quoted = *at == '\'';
		words[count++] = at += quoted;
		at += strcspn(at, quoted ? "'" : " \n");
		*at++ = '\0';
	}
	words[count] = NULL;
	return read_args(words);
}

static void every_example_is_a_valid_call_of_its_command(void **state)
{
	(void)state;
	for (const struct tr_command *c = tr_commands; c->name != NULL; c++) {
		for (const char *at = c->examples; *at != '\0';) {
			const char *end = strchr(at, '\n') + 1;
			while (*end == ' ') {
				end = strchr(end, '\n') + 1;
			}
			char *example = strndup(at, (size_t)(end - at));
			const char *piped = strstr(example, "| troupe ");
			if (read_example(piped != NULL ? piped : example) != RT_OK ||
				options.command != c) {
				fail_msg("%s: %s", example, info.text);
			}
			free(example);
			at = end;
		}
	}
}

static void aliases_and_plurals_name_commands(void **state)
{
	(void)state;
	for (const struct tr_alias *a = tr_aliases; a->name != NULL; a++) {
		assert_non_null(tr_command_find(a->name));
		assert_string_equal(tr_command_find(a->name)->name, a->command);
	}
	static const char *const lines[][6] = {{"timers", "timers", "list"},
		{"timers", "timers", "a/b"}, {"process list", "processes"},
		{"effects drop", "effect", "remove", "k"},
		{"token revoke", "tokens", "--url", "u", "remove", NULL},
		{"entities", "entities", "status"}, {"state", "entities", "status", "a/b"},
		{"cluster status", "nodes"}};
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
		(void)read_args(lines[i] + 1);
		assert_string_equal(options.command->name, lines[i][0]);
	}
	assert_err(READ("process"), RT_E_INVAL);
	assert_err(READ("timers", "--dry-run", "--type", "t", "--clear-all"), RT_E_INVAL);
	assert_err(READ("consumer", "--dry-run", "remove", "orders"), RT_E_INVAL);
	assert_says("consumer remove has no option --dry-run");
	assert_err(READ("--dry-run", "sweep"), RT_OK);
	assert_err(READ("timer", "lsit"), RT_E_INVAL);
	assert_says("unknown command \"timer lsit\"; did you mean timer list?");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(mixes_words_and_flags),
		cmocka_unit_test(every_example_is_a_valid_call_of_its_command),
		cmocka_unit_test(aliases_and_plurals_name_commands),
		cmocka_unit_test(every_duration_means_the_same_with_a_unit_as_in_seconds),
		cmocka_unit_test(reads_the_filters_of_a_feed),
		cmocka_unit_test(takes_the_url_from_flag_environment_or_default),
		cmocka_unit_test(suggests_what_was_meant),
		cmocka_unit_test(refuses_too_few_and_too_many_words),
		cmocka_unit_test(refuses_values_that_make_no_sense),
		cmocka_unit_test(a_state_is_of_a_number_or_a_time),
		cmocka_unit_test(two_words_name_a_command_of_the_cluster),
		cmocka_unit_test(what_stands_behind_two_dashes_is_for_the_nodes),
		cmocka_unit_test(a_read_can_name_the_position_it_must_include),
		cmocka_unit_test(renamed_options_work_under_both_names),
		cmocka_unit_test(backup_expired_without_a_directory_is_a_backup_to_that_path),
		cmocka_unit_test(all_help_fits_100_columns),
		cmocka_unit_test(the_help_lists_every_command_once_under_a_heading),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
