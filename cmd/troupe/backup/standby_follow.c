/* standby_follow.c - troupe restore --follow: creates a standby, and keeps it current. It closes the
 * store whenever another command asks for it. */
#include <signal.h>
#include <unistd.h>
#include <uv.h>

#include "cmd/path.h"
#include "cmd/troupe/backup/list.h"
#include "cmd/troupe/backup/standby_apply.h"
#include "cmd/troupe/backup/standby_status.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "persistence/files.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "sharding/node/node.h"

#define INTERVAL_MS     2000u
#define INTERVAL_MIN_MS 10u
#define INTERVAL_MAX_MS 60000u
#define WAKE_MS         10u

static atomic_bool standby_stops;
static int standby_locks = -1;
static uint64_t standby_behind_ms; /* the start, or the last failure */

static void standby_signalled(int number)
{
	(void)number;
	standby_stops = true;
}

static bool standby_must_yield(void)
{
	return standby_stops || tr_standby_is_locked(standby_locks, TR_STANDBY_QUEUE);
}

static rt_err standby_check_options(const struct tr_options *options, struct rt_errinfo *info)
{
	const uint64_t interval_ms = options->backup.interval_ms;
	if (options->endpoint.data == NULL || options->endpoint.data[0] == '\0') {
		return rt_errinfo_set(
			info, RT_E_INVAL, "--follow needs --data DIR for the standby");
	}
	if (options->backup.at != NULL || options->backup.number != 0 ||
		options->backup.only != NULL || options->backup.as != NULL ||
		options->backup.undo_erasures || options->cluster.accept_loss) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--follow does not work with --at, --backup, --only, --as, --undo-erasures "
			"or --accept-loss; troupe standby promote chooses the point");
	}
	if (interval_ms != 0 && (interval_ms < INTERVAL_MIN_MS || interval_ms > INTERVAL_MAX_MS)) {
		return rt_errinfo_set(info, RT_E_INVAL, "--interval: expected 10ms to 1m");
	}
	return cmd_path_check(options->endpoint.data, "run the standby on that machine", info);
}

/* Checks the backup and its key, so that a wrong setting is noticed at once. */
static rt_err standby_check_backup(const struct tr_options *options, const char *path,
	struct ps_backup **out, struct rt_errinfo *info)
{
	struct ps_backup_masters masters;
	RT_TRY(ps_backup_read_masters(options->backup.master_key, &masters, info));
	RT_TRY(ps_backup_open_newest(path, out, info));
	return (*out)->is_dir ? ps_backup_unlock(*out, options->backup.keys, &masters, info)
			      : rt_errinfo_set(info, RT_E_INVAL,
					"--follow does not work with a single file; name a "
					"directory or a bucket");
}

/* Does not resolve symbolic links, which Kubernetes replaces when a secret changes. */
static void standby_keep_path(const char *given, char out[PATH_MAX])
{
	const size_t size =
		given != NULL && given[0] != '/' && getcwd(out, PATH_MAX) != NULL ? strlen(out) : 0;
	snprintf(out + size, PATH_MAX - size, "%s%s", size > 0 ? "/" : "",
		given != NULL ? given : "");
}

static rt_err standby_set_up(
	const struct tr_options *options, struct tr_applying *applying, struct rt_errinfo *info)
{
	struct tr_standby_state *state = &applying->state;
	const char *data = applying->data;
	if (!sh_node_is_blank(data)) {
		return rt_errinfo_set(info, RT_E_EXISTS,
			"%s has the data of a node, perhaps since its promotion; a standby needs a "
			"new directory",
			data);
	}
	tr_backup_warn_of_parents(data);
	char *dir = ps_path(data, PS_STANDBY_DIR);
	const rt_err err = ps_dir_make(dir, info);
	free(dir);
	RT_TRY(err);
	RT_TRY(tr_standby_open_locks(data, &standby_locks, info));
	if (!tr_standby_try_lock(standby_locks, TR_STANDBY_FOLLOWER)) {
		return rt_errinfo_set(info, RT_E_FENCED,
			"another troupe restore --follow is writing to %s", data);
	}
	RT_TRY(tr_standby_take_store(standby_locks, info));
	if (tr_standby_exists(data) || ps_file_size(data, "/" PS_STANDBY_DIR "/db/CURRENT") > 0) {
		RT_TRY(tr_standby_read(data, state, info));
		RT_TRY(tr_standby_check(state, applying->backup, info));
	}
	memcpy(state->cluster, applying->backup->cluster, sizeof(state->cluster));
	snprintf(state->backup, sizeof(state->backup), "%s", applying->backup->path);
	standby_keep_path(options->backup.keys, state->keys);
	standby_keep_path(options->backup.master_key, state->master_key);
	state->delay_ms = options->backup.delay_ms;
	state->caught_up_ms = 0;
	return tr_standby_write(data, state, info);
}

/* Records the outcome of a step, and says when that changes. */
static void standby_report(struct tr_applying *applying, rt_err err, struct rt_errinfo *info)
{
	struct tr_standby_state *state = &applying->state;
	const bool was_failing = state->error.text[0] != '\0';
	/* If files arrive faster than a round trip, the standby never sees the backup's end. */
	const bool has_caught_up =
		err == RT_E_AGAIN ||
		(err == RT_OK && state->time_ms + state->delay_ms > standby_behind_ms);
	if (has_caught_up && (was_failing || state->caught_up_ms == 0)) {
		tr_terminal_error("the standby has caught up with %s", state->backup);
	}
	if (has_caught_up) {
		state->caught_up_ms =
			err == RT_OK ? state->time_ms + state->delay_ms : rt_clock_wall_ms();
		state->error.text[0] = '\0';
	} else if (err != RT_OK && err != RT_E_CLOSED) {
		standby_behind_ms = rt_clock_wall_ms();
		if (err != RT_E_EXISTS &&
			strcmp(state->error.text, rt_errinfo_text(info, err)) != 0) {
			tr_terminal_error("%s; retrying", rt_errinfo_text(info, err));
		}
		(void)rt_errinfo_set(&state->error, err, "%s", rt_errinfo_text(info, err));
	}
	if (tr_standby_write(applying->data, state, info) != RT_OK) {
		tr_terminal_error("%s", info->text);
	}
}

static rt_err standby_run(
	struct tr_applying *applying, uint64_t interval_ms, struct rt_errinfo *info)
{
	/* A second signal ends the process at once. */
	const struct sigaction action = {
		.sa_handler = standby_signalled, .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};
	(void)sigaction(SIGINT, &action, NULL);
	(void)sigaction(SIGTERM, &action, NULL);
	(void)signal(SIGPIPE, SIG_IGN);
	standby_behind_ms = rt_clock_wall_ms();
	for (uint64_t due_ms = 0; !standby_stops;) {
		if (standby_must_yield()) {
			tr_applying_close(applying);
			tr_standby_leave_store(standby_locks);
			RT_TRY(tr_standby_take_store(standby_locks, info));
			if (sh_node_has_data(applying->data)) {
				tr_terminal_error("the standby has been promoted");
				return RT_OK;
			}
			RT_TRY(tr_standby_read(applying->data, &applying->state, info));
		} else if (rt_clock_now_ms() < due_ms) {
			uv_sleep(WAKE_MS);
		} else {
			*info = (struct rt_errinfo){0};
			const rt_err err = tr_applying_step(applying, info);
			standby_report(applying, err, info);
			RT_TRY(err == RT_E_EXISTS ? err : RT_OK);
			due_ms = err == RT_OK || err == RT_E_CLOSED
					 ? 0
					 : rt_clock_now_ms() + interval_ms;
		}
	}
	return RT_OK;
}

enum tr_exit tr_standby_follow(const struct tr_options *options, const char *path)
{
	struct tr_standby_server *server = NULL;
	struct rt_errinfo info = {0};
	char buffer[PATH_MAX];
	if (standby_check_options(options, &info) != RT_OK) {
		return tr_backup_end(RT_E_INVAL, &info);
	}
	struct tr_applying applying = {.data = cmd_path_absolute(options->endpoint.data, buffer),
		.must_yield = standby_must_yield};
	rt_err err = standby_check_backup(options, path, &applying.backup, &info);
	if (err == RT_OK && options->work.health != NULL) {
		err = tr_standby_server_open(options->work.health, applying.data, &server, &info);
	}
	err = err == RT_OK ? standby_set_up(options, &applying, &info) : err;
	if (err == RT_OK) {
		err = standby_run(&applying,
			options->backup.interval_ms != 0 ? options->backup.interval_ms
							 : INTERVAL_MS,
			&info);
	}
	tr_applying_close(&applying);
	tr_standby_server_close(server);
	return tr_backup_end(err, &info);
}
