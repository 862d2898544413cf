#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/settings/values.h"
#include "cmd/trouped/config/config.h"
#include "runtime/base/memory.h"
#include "tests/support/test.h"

#define ARGS_MAX 32

static struct td_config config;
static struct rt_errinfo info;
static char path[64];

static rt_err read_args(const char *const *words)
{
	const char *argv[ARGS_MAX] = {"trouped"};
	int argc = 1;
	for (; words[argc - 1] != NULL; argc++) {
		argv[argc] = words[argc - 1];
	}
	td_config_done(&config);
	memset(&info, 0, sizeof(info));
	return td_config_read(argc, argv, &config, &info);
}
#define READ(...) read_args((const char *const[]){__VA_ARGS__, NULL})

static void write_bytes(const char *text, size_t size)
{
	FILE *file = fopen(path, "w");
	assert_non_null(file);
	assert_int_equal(fwrite(text, 1, size, file), size);
	fclose(file);
}

static void write_file(const char *text)
{
	write_bytes(text, strlen(text));
}

static int make_file(void **state)
{
	(void)state;
	strcpy(path, "/tmp/troupe-config-XXXXXX");
	int fd = mkstemp(path);
	return fd < 0 ? -1 : close(fd);
}

static int remove_file(void **state)
{
	(void)state;
	td_config_done(&config);
	return unlink(path);
}

static void assert_says(const char *part)
{
	if (strstr(info.text, part) == NULL) {
		print_error("\"%s\" lacks \"%s\"\n", info.text, part);
	}
	assert_non_null(strstr(info.text, part));
}

static void has_defaults_for_everything(void **state)
{
	(void)state;
	assert_err(READ("--create=yes"), RT_OK);
	assert_string_equal(config.data, "./troupe-data");
	assert_int_equal(config.rpc.count, 1);
	assert_string_equal(config.rpc.items[0], "tcp://127.0.0.1:7470");
	assert_int_equal(config.node.memory_bytes, rt_memory_limit() / 512 * 64);
	assert_int_equal(config.node.passivate_s, 120);
	assert_int_equal(config.node.snapshot_every, 50);
	assert_true(config.create);
	assert_false(config.listen_anywhere);
	assert_int_equal(config.log_level, RT_LOG_INFO);
}

static void only_a_throw_away_node_checks_no_states_unless_told(void **state)
{
	(void)state;
	assert_err(READ("--create=yes"), RT_OK);
	assert_true(config.check_states);
	assert_err(READ("--ephemeral"), RT_OK);
	assert_false(config.check_states);
	assert_err(READ("--check-states", "yes", "--ephemeral"), RT_OK);
	assert_true(config.check_states);
}

static void a_flag_wins_over_the_file_and_the_file_over_the_default(void **state)
{
	(void)state;
	write_file("# a comment\n\n  data = /from/file  \r\nworkers=3\nmemory = 2G\n"
		   "rpc = tcp://127.0.0.1:1\nrpc = ipc:///tmp/a b\nmodule = x.so\ncreate = no");
	assert_err(READ("--workers", "5", "--config", path, "--module", "y.so", "--module=z.so"),
		RT_OK);
	assert_string_equal(config.data, "/from/file");
	assert_int_equal(config.node.threads, 5);
	assert_int_equal(config.node.memory_bytes, 2ull << 30);
	assert_int_equal(config.rpc.count, 2);
	assert_string_equal(config.rpc.items[1], "ipc:///tmp/a b");
	assert_int_equal(config.modules.count, 2);
	assert_string_equal(config.modules.items[0], "y.so");
	assert_string_equal(config.modules.items[1], "z.so");
	assert_false(config.create);
}

/* As editors of all systems save it, and as people write it. */
static void reads_a_file_however_it_was_saved(void **state)
{
	static const char *const files[] = {
		"data = ./store   # the big disk\nworkers = 3 # of 4\n",
		"\357\273\277data = ./store\r\nworkers = 3\r\n\x1a",
		"data = ./store\rworkers = 3\r",
		" DATA\t=\"./store\" # big\nWorkers='3'",
		"data = \xc2\xa0./store\xc2\xa0\nworkers = 3\xc2\xa0# three",
		"data = ./store\ndata = ./store\nworkers = 3\n",
	};
	(void)state;
	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
		write_file(files[i]);
		assert_err(READ("--config", path), RT_OK);
		assert_string_equal(config.data, "./store");
		assert_int_equal(config.node.threads, 3);
	}
	write_bytes("\xff\xfe"
		    "d\0a\0t\0a\0=\0\xe9\0",
		14);
	assert_err(READ("--config", path), RT_OK);
	assert_string_equal(config.data, "\xc3\xa9");
	write_file("data = a#b\ncreate = No\nlog-level = WARN\nroles = Write, view\nhttp = None\n");
	assert_err(READ("--config", path), RT_OK);
	assert_string_equal(config.data, "a#b");
	assert_false(config.create);
	assert_int_equal(config.log_level, RT_LOG_WARN);
	assert_true(config.writes && config.views);
	assert_string_equal(config.http, "none");
}

static void refuses_a_line_that_could_mean_two_things(void **state)
{
	(void)state;
	write_file("data = a\n\ndata = b\n");
	assert_err(READ("--config", path), RT_E_INVAL);
	assert_says(":3: data: line 1 already sets this key to \"a\"");
	write_file("data = \"a\n");
	assert_err(READ("--config", path), RT_E_INVAL);
	assert_says(":1: the closing \" is missing");
	write_file("data = 'a' b\n");
	assert_err(READ("--config", path), RT_E_INVAL);
	assert_says("after the closing ', found \"b\"");
	write_file("data = # where?\n");
	assert_err(READ("--config", path), RT_E_INVAL);
	assert_says("a value is missing");
	write_file("data = a\x07"
		   "b\n");
	assert_err(READ("--config", path), RT_E_INVAL);
	assert_says("control character 0x07 at position 2");
}

/* Shells replace these; files and --data=... reach us as they are. */
static void a_path_may_begin_in_the_home_folder(void **state)
{
	(void)state;
	assert_int_equal(setenv("HOME", "/home/ann", 1), 0);
	write_file("data = ~/store\nview = sqlite:~/views\nmodule = ~x.so\n");
	assert_err(READ("--config", path), RT_OK);
	assert_string_equal(config.data, "/home/ann/store");
	assert_string_equal(config.view, "sqlite:/home/ann/views");
	assert_string_equal(config.modules.items[0], "~x.so");
	assert_err(READ("--data=~"), RT_OK);
	assert_string_equal(config.data, "/home/ann");
	write_file("data = $HOME/store\n");
	assert_err(READ("--config", path), RT_E_INVAL);
	assert_says(":1: data: \"$HOME/store\": variables are not expanded");
}

/* Who had such a file found the data in a folder that was called like the whole line. */
static void does_not_leave_a_folder_that_has_the_comment_in_its_name(void **state)
{
	char text[200], folder[100];
	(void)state;
	snprintf(folder, sizeof(folder), "%s.d # the big disk", path);
	assert_int_equal(mkdir(folder, 0755), 0);
	snprintf(text, sizeof(text), "data = %s\n", folder);
	write_file(text);
	rt_err refused = READ("--config", path);
	snprintf(text, sizeof(text), "data = '%s' # this one\n", folder);
	write_file(text);
	rt_err read = READ("--config", path);
	assert_int_equal(rmdir(folder), 0);
	assert_err(refused, RT_E_INVAL);
	assert_err(read, RT_OK);
	assert_string_equal(config.data, folder);
}

static void refuses_an_unknown_key_with_its_line_and_the_nearest(void **state)
{
	(void)state;
	write_file("data = x\n\nmemroy = 5M\n");
	assert_err(READ("--config", path), RT_E_INVAL);
	assert_says(path);
	assert_says(":3: unknown key \"memroy\"; did you mean memory?");
	write_file("config = x\n");
	assert_err(READ("--config", path), RT_E_INVAL);
	assert_says(":1: unknown key \"config\"");
	write_file("data x\n");
	assert_err(READ("--config", path), RT_E_INVAL);
	assert_says(":1: expected key = value");
	write_file("a = 1\n");
	assert_err(READ("--dta", "x"), RT_E_INVAL);
	assert_says("unknown option --dta; did you mean --data?");
	assert_err(READ("data"), RT_E_INVAL);
	assert_says("unexpected argument \"data\"");
}

static void refuses_values_that_make_no_sense(void **state)
{
	(void)state;
	assert_err(READ("--workers", "many"), RT_E_INVAL);
	assert_says("--workers: expected a number, found \"many\"");
	assert_err(READ("--workers", "-1"), RT_E_INVAL);
	assert_err(READ("--workers", "1K"), RT_E_INVAL);
	assert_err(READ("--workers", "257"), RT_E_INVAL);
	assert_says("too large");
	assert_err(READ("--memory", "5X"), RT_E_INVAL);
	assert_says("bytes such as 256M");
	assert_err(READ("--memory", "99999999999999999999"), RT_E_INVAL);
	assert_err(READ("--memory", "18446744073709551615G"), RT_E_INVAL);
	assert_err(READ("--create", "maybe"), RT_E_INVAL);
	assert_says("expected yes or no");
	assert_err(READ("--log-level", "loud"), RT_E_INVAL);
	assert_err(READ("--data"), RT_E_INVAL);
	assert_says("--data: a value is missing (DIR)");
	assert_err(READ("--data="), RT_E_INVAL);
	assert_err(READ("--passivate", "0"), RT_E_INVAL);
	assert_says("--passivate: expected at least 1s, found \"0\"");
	assert_err(READ("--journal", "63K"), RT_E_INVAL);
	assert_says("--journal: 63K is too small; it must be at least 65536");
	assert_err(READ("--journal", "64K"), RT_OK);
	assert_err(READ("--snapshot-every", "0"), RT_E_INVAL);
	assert_err(READ("--memory", "0"), RT_E_INVAL);
	assert_err(READ("--config", "/nonexistent/file"), RT_E_IO);
	assert_says("/nonexistent/file: No such file");
}

static void refuses_to_listen_to_the_world_unless_told(void **state)
{
	(void)state;
	assert_err(READ("--rpc", "tcp://0.0.0.0:7470"), RT_E_INVAL);
	assert_says("--insecure-listen-anywhere");
	assert_err(READ("--rpc", "tcp://0.0.0.0:7470", "--insecure-listen-anywhere"), RT_OK);
	assert_err(READ("--rpc", "nonsense"), RT_E_INVAL);
	assert_says("rpc: \"nonsense\" is not a URL");
	write_file("insecure-listen-anywhere = yes\n");
	assert_err(READ("--rpc", "tcp://0.0.0.0:7470", "--config", path), RT_OK);
}

static void other_nodes_call_the_port_after_the_clients(void **state)
{
	(void)state;
	assert_err(READ("--create=yes"), RT_OK);
	assert_string_equal(config.cluster, "tcp://127.0.0.1:7471");
	assert_err(READ("--rpc", "tcp://127.0.0.1:0"), RT_OK);
	assert_string_equal(config.cluster, "tcp://127.0.0.1:0");
	assert_err(READ("--rpc", "ipc:///tmp/x", "--rpc", "tcp6://[::1]:81"), RT_OK);
	assert_string_equal(config.cluster, "tcp6://[::1]:82");
	assert_err(READ("--rpc", "ipc:///tmp/x"), RT_OK);
	assert_string_equal(config.cluster, "tcp://127.0.0.1:0");
	assert_err(READ("--rpc", "tcp://127.0.0.1:65535"), RT_E_INVAL);
	assert_says("--cluster");
	assert_err(READ("--rpc", "tcp://127.0.0.1:65535", "--cluster", "ipc:///tmp/c"), RT_OK);
	assert_string_equal(config.cluster, "ipc:///tmp/c");
	assert_err(READ("--cluster", "ws://127.0.0.1:5/x"), RT_E_INVAL);
	assert_says("nodes talk over tcp or ipc");
	assert_err(READ("--cluster", "x"), RT_E_INVAL);
	assert_says("cluster: \"x\" is not a URL");
}

static void http_is_ten_ports_above_the_clients(void **state)
{
	(void)state;
	assert_err(READ("--create=yes"), RT_OK);
	assert_string_equal(config.http, "127.0.0.1:7480");
	assert_true(config.http_any_port);
	assert_err(READ("--rpc", "tcp://127.0.0.1:0"), RT_OK);
	assert_string_equal(config.http, "127.0.0.1:0");
	assert_err(READ("--rpc", "ipc:///tmp/x", "--rpc", "tcp6://[::1]:81"), RT_OK);
	assert_string_equal(config.http, "[::1]:91");
	assert_err(READ("--rpc", "ipc:///tmp/x"), RT_OK);
	assert_string_equal(config.http, "none");
	assert_err(READ("--rpc", "tcp://0.0.0.0:7470", "--insecure-listen-anywhere"), RT_OK);
	assert_string_equal(config.http, "127.0.0.1:7480");
	assert_err(READ("--http", "127.0.0.1:80"), RT_OK);
	assert_string_equal(config.http, "127.0.0.1:80");
	assert_false(config.http_any_port);
	assert_err(READ("--http", "none"), RT_OK);
	assert_err(READ("--http", "10.0.0.1:80"), RT_E_INVAL);
	assert_says("http: other machines can reach tcp://10.0.0.1:80");
	assert_err(READ("--http", "10.0.0.1:80", "--insecure-listen-anywhere"), RT_OK);
	const char *const wrong[] = {"80", "localhost", "localhost:x", "localhost:", "a:70000"};
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		assert_err(READ("--http", wrong[i]), RT_E_INVAL);
		assert_says("http: expected HOST:PORT or none");
	}
}

static void refuses_a_cluster_port_for_the_world_unless_told(void **state)
{
	(void)state;
	assert_err(READ("--cluster", "tcp://10.0.0.1:7471"), RT_E_INVAL);
	assert_says("cluster: other machines can reach tcp://10.0.0.1:7471");
	assert_says("--insecure-listen-anywhere");
	assert_err(READ("--cluster", "tcp://10.0.0.1:7471", "--insecure-listen-anywhere"), RT_OK);
	/* Clients from everywhere are no reason to let in nodes from everywhere. */
	assert_err(READ("--rpc", "tcp://0.0.0.0:7470", "--insecure-listen-anywhere"), RT_OK);
	assert_string_equal(config.cluster, "tcp://127.0.0.1:7471");
}

static void an_address_for_everybody_needs_one_that_can_be_called(void **state)
{
	(void)state;
	assert_err(READ("--rpc", "tcp://0.0.0.0:7470", "--insecure-listen-anywhere", "--join",
			   "tcp://10.0.0.1:7470"),
		RT_E_INVAL);
	assert_says("--advertise-rpc");
	assert_err(
		READ("--cluster", "tcp://0.0.0.0:7471", "--insecure-listen-anywhere"), RT_E_INVAL);
	assert_says("--advertise-cluster");
	assert_err(READ("--rpc", "tcp://0.0.0.0:7470", "--advertise-rpc", "tcp://n1:7470",
			   "--advertise-cluster", "tcp://n1:7471", "--insecure-listen-anywhere"),
		RT_OK);
	assert_string_equal(config.cluster, "tcp://0.0.0.0:7471");
	assert_string_equal(config.advertise_rpc, "tcp://n1:7470");
	assert_err(READ("--advertise-cluster", "tcp://0.0.0.0:7471"), RT_E_INVAL);
	assert_says("is a wildcard address");
	assert_err(READ("--advertise-rpc", "tcp://n1:0"), RT_E_INVAL);
	assert_says("advertise-rpc: tcp://n1:0 has no port");
	assert_err(READ("--advertise-rpc", "n1"), RT_E_INVAL);
	assert_says("advertise-rpc: \"n1\" is not a URL");
}

static void what_stands_around_a_value_is_no_part_of_it(void **state)
{
	(void)state;
	assert_err(READ("--data", "./store\r", "--join", " tcp://a:1, tcp://b:2\n", "--workers= 3"),
		RT_OK);
	assert_string_equal(config.data, "./store");
	assert_string_equal(config.join.items[0], "tcp://a:1");
	assert_string_equal(config.join.items[1], "tcp://b:2");
	assert_int_equal(config.node.threads, 3);
}

static void joins_any_of_several_members(void **state)
{
	(void)state;
	write_file("join = tcp://a:1,tcp://b:2\njoin = ipc:///c\n");
	assert_err(READ("--config", path), RT_OK);
	assert_int_equal(config.join.count, 3);
	assert_string_equal(config.join.items[1], "tcp://b:2");
	assert_err(READ("--config", path, "--join", "tcp://d:4"), RT_OK);
	assert_int_equal(config.join.count, 1);
	assert_string_equal(config.join.items[0], "tcp://d:4");
	assert_err(READ("--join", "tcp://a:1,,tcp://b:2"), RT_E_INVAL);
	assert_says("--join: \"tcp://a:1,,tcp://b:2\" has an empty item");
	assert_err(READ("--join", "tcp://a:1,b"), RT_E_INVAL);
	assert_says("join: \"b\" is not a URL");
}

static void a_heartbeat_comes_twice_within_an_election_timeout(void **state)
{
	(void)state;
	assert_err(READ("--create=yes"), RT_OK);
	assert_int_equal(config.node.replication, 3);
	assert_int_equal(config.node.election_ms, 1000);
	assert_int_equal(config.node.heartbeat_ms, 200);
	assert_int_equal(config.node.dead_after_s, 60);
	assert_err(READ("--election-ms", "300"), RT_OK);
	assert_int_equal(config.node.heartbeat_ms, 60);
	assert_err(READ("--election-ms", "300", "--heartbeat-ms", "149"), RT_OK);
	assert_err(READ("--election-ms", "300", "--heartbeat-ms", "150"), RT_E_INVAL);
	assert_says("less than half");
	assert_err(READ("--heartbeat-ms", "500"), RT_E_INVAL);
	assert_err(READ("--replication", "0"), RT_E_INVAL);
	assert_says("--replication: 0 is too small; it must be at least 1");
	assert_err(READ("--replication", "6"), RT_E_INVAL);
	assert_says("at most 5");
}

static void a_name_is_no_number(void **state)
{
	(void)state;
	assert_err(READ("--name", "rack-2.n1_a"), RT_OK);
	assert_string_equal(config.name, "rack-2.n1_a");
	assert_err(READ("--name", "12"), RT_E_INVAL);
	assert_says("name: must not be a number, found \"12\"");
	assert_err(READ("--name", "a b"), RT_E_INVAL);
	assert_says("name: must have only letters, digits");
	assert_err(
		READ("--name", "12345678901234567890123456789012345678901234567890123456789012345"
			       "x"),
		RT_E_INVAL);
	assert_says("at most 64 bytes");
}

static void a_node_has_views_when_something_is_said_of_them(void **state)
{
	(void)state;
	assert_err(READ("--data", "/d"), RT_OK);
	assert_true(config.writes);
	assert_false(config.views);
	assert_err(READ("--projection", "a"), RT_OK);
	assert_true(config.writes && config.views);
	assert_err(READ("--feed", "tcp://a:1"), RT_OK);
	assert_true(config.writes && config.views);
	assert_err(READ("--view", "postgresql://db/x"), RT_OK);
	assert_true(config.writes && config.views);
	assert_err(READ("--data", "/d", "--roles", "write,view"), RT_OK);
	assert_true(config.writes);
	assert_true(config.views);
	assert_false(config.no_projections);
	assert_string_equal(config.view, "sqlite:/d/views");
	assert_err(READ("--roles", "write"), RT_OK);
	assert_true(config.writes);
	assert_false(config.views);
	assert_err(READ("--roles", "write,view", "--view", "postgresql://db/x"), RT_OK);
	assert_true(config.writes && config.views);
	assert_string_equal(config.view, "postgresql://db/x");
	assert_err(READ("--roles", "views"), RT_E_INVAL);
	assert_says("roles: expected write, view or effects, found \"views\"");
	assert_err(READ("--view", "mysql://x"), RT_E_INVAL);
	assert_says("view: expected sqlite:DIR or postgresql://");
	assert_err(READ("--view", "sqlite:"), RT_E_INVAL);
	assert_err(READ("--projection", "a", "--projection", "b,c"), RT_OK);
	assert_int_equal(config.projections.count, 3);
	assert_err(READ("--projection", "none"), RT_OK);
	assert_true(config.no_projections);
	assert_err(READ("--projection", "none", "--projection", "a"), RT_E_INVAL);
	assert_says("none cannot be combined");
	assert_err(READ("--roles", "write", "--projection", "a"), RT_E_INVAL);
	assert_says("lacks the view role");
}

static void a_view_node_is_told_where_events_come_from(void **state)
{
	(void)state;
	assert_err(READ("--roles", "view"), RT_E_INVAL);
	assert_says("name them with --feed");
	assert_err(READ("--roles", "view", "--feed", "tcp://a:1,tcp://b:2"), RT_OK);
	assert_false(config.writes);
	assert_int_equal(config.feed.count, 2);
	assert_err(READ("--roles", "view", "--feed", "a"), RT_E_INVAL);
	assert_says("feed: \"a\" is not a URL");
	assert_err(
		READ("--roles", "view", "--feed", "tcp://a:1", "--join", "tcp://a:1"), RT_E_INVAL);
	assert_says("join: cannot be used on a node with the view role only");
	assert_err(
		READ("--roles", "view", "--feed", "tcp://a:1", "--projection", "none"), RT_E_INVAL);
	assert_says("projection none: cannot be used");
}

static void no_password_is_shown(void **state)
{
	static const char *const views[][2] = {
		{"postgresql://u:SECRET@db:5432/x", "postgresql://u:***@db:5432/x"},
		{"postgresql://u:SEC@RET/a?b@db/x", "postgresql://u:***@db/x"},
		{"postgresql:///x?user=u&password=SECRET&host=/run",
			"postgresql:///x?user=u&host=/run"},
		{"postgres://db/x?passfile=SECRET&user=a@b&password=SECRET", "postgres://db:***@b"},
		{"postgresql://u@db/x?sslkey=SECRET", "postgresql://u@db/x"},
		{"sqlite:/a b/views", "sqlite:/a b/views"}, {"postgresql:u:SECRET@db", "***"}};
	char shown[200];
	(void)state;
	for (size_t i = 0; i < sizeof(views) / sizeof(views[0]); i++) {
		cmd_value_redact_view_url(views[i][0], shown, sizeof(shown));
		assert_string_equal(shown, views[i][1]);
	}
	write_file("view = postgresql://u:SECRET@db/x\nview = postgresql://u:SECRET2@db/x\n");
	assert_err(READ("--config", path), RT_E_INVAL);
	assert_null(strstr(info.text, "SECRET"));
	assert_err(READ("--view", "postgress://u:SECRET@db/x"), RT_E_INVAL);
	assert_says("found \"postgress://u:***@db/x\"");
}

static void a_password_keeps_what_looks_like_a_comment(void **state)
{
	static const char *const views[] = {"postgresql://u:a ;b@db/x",
		"postgresql://u:a; b# c@db/x", "postgresql://u:caf\xe9@db/x",
		"postgres://db/x?user=u&password=a;", "postgres://db/x?password=a b;c",
		"postgresql://db:5432/x"};
	char text[200];
	(void)state;
	for (size_t i = 0; i < 2 * sizeof(views) / sizeof(views[0]); i++) {
		snprintf(text, sizeof(text), "view = %s%s\n", views[i / 2],
			i % 2 == 0 ? "" : " ; ask ann@corp for password=");
		write_file(text);
		assert_err(READ("--config", path), RT_OK);
		assert_string_equal(config.view, views[i / 2]);
	}
	write_file("view = postgresql://u:a@db/x;\n");
	assert_err(READ("--config", path), RT_E_INVAL);
}

static void prints_what_reads_back_the_same(void **state)
{
	(void)state;
	assert_err(READ("--data", "/d", "--rpc", "ipc:///tmp/q", "--rpc", "tcp://127.0.0.1:9",
			   "--memory", "1G", "--create", "no", "--log-level", "warn", "--name",
			   "n1", "--join", "tcp://127.0.0.1:1,tcp://127.0.0.1:2", "--roles",
			   "view,write", "--projection", "a,b", "--feed", "tcp://127.0.0.1:1",
			   "--module", "a #1.so", "--examples", "no"),
		RT_OK);
	char *first = NULL, *second = NULL;
	size_t size = 0;
	FILE *to = open_memstream(&first, &size);
	td_config_print(&config, to);
	fclose(to);
	write_file(first);
	assert_err(READ("--config", path), RT_OK);
	to = open_memstream(&second, &size);
	td_config_print(&config, to);
	fclose(to);
	assert_string_equal(first, second);
	assert_non_null(strstr(first, "\nmemory = 1073741824\n"));
	assert_non_null(strstr(first, "\njoin = tcp://127.0.0.1:2\n"));
	assert_non_null(strstr(first, "\ncluster = tcp://127.0.0.1:10\n"));
	assert_non_null(strstr(first, "\n# advertise-rpc = URL\n"));
	assert_non_null(strstr(first, "\nview = sqlite:/d/views\n"));
	assert_non_null(strstr(first, "\nprojection = b\n"));
	free(first);
	free(second);
}

static void threads_has_the_old_name_workers(void **state)
{
	(void)state;
	assert_err(READ("--threads", "2"), RT_OK);
	assert_int_equal(config.node.threads, 2);
	assert_err(READ("--workers", "3"), RT_OK);
	assert_int_equal(config.node.threads, 3);

	write_file("threads = 4\n");
	assert_err(READ("--config", path), RT_OK);
	assert_int_equal(config.node.threads, 4);
	assert_err(READ("--config", path, "--workers", "5"), RT_OK);
	assert_int_equal(config.node.threads, 5);
	write_file("workers = 4\n");
	assert_err(READ("--threads", "6", "--config", path), RT_OK);
	assert_int_equal(config.node.threads, 6);

	char *printed = NULL;
	size_t size = 0;
	FILE *to = open_memstream(&printed, &size);
	td_config_print(&config, to);
	fclose(to);
	assert_non_null(strstr(printed, "\nworkers = 6\n"));
	assert_null(strstr(printed, "threads ="));
	free(printed);

	write_file("threads = 4\nworkers = 5\n");
	assert_err(READ("--config", path), RT_E_INVAL);
	assert_says("workers: line 1 already sets this key to \"4\"");
}

static void the_help_is_grouped_and_fits_100_columns(void **state)
{
	(void)state;
	static const char *const in_order[] = {"\nApplications:\n", "\n  --module ", "\nStorage:\n",
		"\n  --data ", "\nResources:\n", "\n  --threads ", "\n  --workers ",
		"(default: 120s)", "\nNetwork:\n", "\n  --rpc ", "\nCluster:\n", "\n  --join ",
		"\nSecurity and TLS:\n", "\n  --tls ", "\nViews:\n", "\n  --view ", "\nEffects:\n",
		"\n  --effects-allow ", "\nObservability:\n", "\n  --log-level ", "\nGeneral:\n",
		"\n  --help "};
	char *help = NULL;
	size_t size = 0;
	FILE *to = open_memstream(&help, &size);
	td_config_help(to);
	fclose(to);
	for (const char *line = help; *line != '\0'; line += strcspn(line, "\n") + 1) {
		assert_in_range(strcspn(line, "\n"), 0, 100);
	}
	const char *rest = help;
	for (size_t i = 0; i < sizeof(in_order) / sizeof(in_order[0]); i++) {
		const char *found = strstr(rest, in_order[i]);
		assert_string_equal(found != NULL ? in_order[i] : "(missing)", in_order[i]);
		rest = found != NULL ? found : rest;
	}
	free(help);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(has_defaults_for_everything),
		cmocka_unit_test(only_a_throw_away_node_checks_no_states_unless_told),
		cmocka_unit_test(a_flag_wins_over_the_file_and_the_file_over_the_default),
		cmocka_unit_test(reads_a_file_however_it_was_saved),
		cmocka_unit_test(refuses_a_line_that_could_mean_two_things),
		cmocka_unit_test(a_path_may_begin_in_the_home_folder),
		cmocka_unit_test(does_not_leave_a_folder_that_has_the_comment_in_its_name),
		cmocka_unit_test(what_stands_around_a_value_is_no_part_of_it),
		cmocka_unit_test(refuses_an_unknown_key_with_its_line_and_the_nearest),
		cmocka_unit_test(refuses_values_that_make_no_sense),
		cmocka_unit_test(refuses_to_listen_to_the_world_unless_told),
		cmocka_unit_test(other_nodes_call_the_port_after_the_clients),
		cmocka_unit_test(http_is_ten_ports_above_the_clients),
		cmocka_unit_test(refuses_a_cluster_port_for_the_world_unless_told),
		cmocka_unit_test(an_address_for_everybody_needs_one_that_can_be_called),
		cmocka_unit_test(joins_any_of_several_members),
		cmocka_unit_test(a_heartbeat_comes_twice_within_an_election_timeout),
		cmocka_unit_test(a_name_is_no_number),
		cmocka_unit_test(a_node_has_views_when_something_is_said_of_them),
		cmocka_unit_test(a_view_node_is_told_where_events_come_from),
		cmocka_unit_test(no_password_is_shown),
		cmocka_unit_test(a_password_keeps_what_looks_like_a_comment),
		cmocka_unit_test(prints_what_reads_back_the_same),
		cmocka_unit_test(threads_has_the_old_name_workers),
		cmocka_unit_test(the_help_is_grouped_and_fits_100_columns),
	};
	return cmocka_run_group_tests(tests, make_file, remove_file);
}
