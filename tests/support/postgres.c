#include "tests/support/postgres.h"

#include <errno.h>
#include <libpq-fe.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#define WORDS_MAX 24u

static const char *const folders[] = {"/usr/lib/postgresql/15/bin", "/usr/lib/postgresql/16/bin",
	"/usr/lib/postgresql/17/bin", "/usr/lib/postgresql/18/bin", "/usr/local/bin", "/usr/bin"};
static const char *bin; /* folder of the server's programs */
static char dir[64];
static pid_t server;
static const char *user; /* who runs it: the server refuses to be root */

[[noreturn]] static void stop_with(const char *what)
{
	fprintf(stderr, "PostgreSQL for the test: %s\n", what);
	exit(1);
}

static void show_log(void)
{
	char path[96];
	char line[256];
	snprintf(path, sizeof(path), "%s/log", dir);
	FILE *log = fopen(path, "r");
	while (log != NULL && fgets(line, sizeof(line), log) != NULL) {
		fputs(line, stderr);
	}
	if (log != NULL) {
		(void)fclose(log);
	}
}

static bool find(void)
{
	for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
		char path[128];
		snprintf(path, sizeof(path), "%s/initdb", folders[i]);
		if (access(path, X_OK) == 0) {
			bin = folders[i];
			return true;
		}
	}
	return false;
}

/* In the child: the user that owns the server, when we are root. */
static void become_owner(void)
{
	const struct passwd *owner = geteuid() == 0 ? getpwnam("postgres") : NULL;
	if (owner != NULL &&
		(setgid(owner->pw_gid) != 0 || setuid(owner->pw_uid) != 0 || chdir(dir) != 0)) {
		_exit(126);
	}
}

/* Its programs find each other by the path in argv[0]. */
static pid_t spawn(const char *program, const char *const words[])
{
	char path[128];
	const char *argv[WORDS_MAX + 2] = {path};
	snprintf(path, sizeof(path), "%s/%s", bin, program);
	for (size_t i = 0; i < WORDS_MAX && words[i] != NULL; i++) {
		argv[i + 1] = words[i];
	}
	(void)fflush(NULL);
	pid_t pid = fork();
	if (pid == 0) {
		char log[96];
		become_owner();
		prctl(PR_SET_PDEATHSIG, SIGQUIT);
		snprintf(log, sizeof(log), "%s/log", dir);
		if (freopen(log, "ae", stdout) == NULL || dup2(fileno(stdout), 2) < 0) {
			_exit(125);
		}
		execv(path, (char *const *)(uintptr_t)argv);
		_exit(127);
	}
	return pid;
}

static bool ended_well(pid_t pid)
{
	int status = 0;
	while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
	}
	return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

static void url_of(char *out, size_t size, const char *database)
{
	snprintf(out, size, "postgresql:///%s?host=%s&port=5432&user=%s", database, dir, user);
}

static PGconn *connect_to(const char *database)
{
	char url[256];
	url_of(url, sizeof(url), database);
	return PQconnectdb(url);
}

/* Until it answers: there is nothing to wait for but that. */
static void await(void)
{
	for (int i = 0; i < 1500; i++) {
		PGconn *conn = connect_to("postgres");
		bool ok = PQstatus(conn) == CONNECTION_OK;
		PQfinish(conn);
		if (ok) {
			return;
		}
		if (waitpid(server, NULL, WNOHANG) == server) {
			break;
		}
		usleep(20000);
	}
	show_log();
	stop_with("it does not start");
}

static void launch(void)
{
	char data[96];
	snprintf(data, sizeof(data), "%s/data", dir);
	char socket_dir[128];
	snprintf(socket_dir, sizeof(socket_dir), "unix_socket_directories=%s", dir);
	const char *words[] = {"-D", data, "-c", socket_dir, "-c", "listen_addresses=", "-c",
		"fsync=off", "-c", "full_page_writes=off", "-c", "max_connections=40", "-c",
		"shared_buffers=256MB", "-c", "max_wal_size=4GB", "-c", "autovacuum=off", NULL};
	server = spawn("postgres", words);
	await();
}

bool postgres_start(void)
{
	char data[96];
	if (!find()) {
		return false;
	}
	snprintf(dir, sizeof(dir), "/tmp/troupe-pg-XXXXXX");
	if (mkdtemp(dir) == NULL) {
		stop_with("no temporary folder");
	}
	const struct passwd *owner = geteuid() == 0 ? getpwnam("postgres") : NULL;
	if (owner != NULL && chown(dir, owner->pw_uid, owner->pw_gid) != 0) {
		stop_with("the folder cannot be given to postgres");
	}
	user = "postgres";
	snprintf(data, sizeof(data), "%s/data", dir);
	const char *words[] = {"-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8",
		"--locale=C.UTF-8", "--no-sync", NULL};
	if (!ended_well(spawn("initdb", words))) {
		show_log();
		stop_with("initdb failed");
	}
	launch();
	return true;
}

void postgres_stop(void)
{
	char command[96];
	kill(server, SIGINT);
	(void)ended_well(server);
	snprintf(command, sizeof(command), "rm -rf %s", dir);
	if (system(command) != 0) {
		stop_with("its folder stays");
	}
}

static void run_in(const char *database, const char *sql)
{
	PGconn *conn = connect_to(database);
	PGresult *result = PQexec(conn, sql);
	ExecStatusType status = PQresultStatus(result);
	if (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK) {
		stop_with(PQerrorMessage(conn));
	}
	PQclear(result);
	PQfinish(conn);
}

void postgres_fresh(char *out_url, size_t size, uint32_t number)
{
	char name[32];
	char sql[96];
	snprintf(name, sizeof(name), "test%u", number);
	snprintf(sql, sizeof(sql), "CREATE DATABASE %s TEMPLATE template0", name);
	run_in("postgres", sql);
	url_of(out_url, size, name);
}

void postgres_sql(uint32_t number, const char *sql)
{
	char name[32];
	snprintf(name, sizeof(name), "test%u", number);
	run_in(name, sql);
}

/* SIGQUIT: every server process ends at once, and the next start recovers. */
void postgres_kill(void)
{
	kill(server, SIGQUIT);
	(void)ended_well(server);
}

void postgres_restart(void)
{
	launch();
}
