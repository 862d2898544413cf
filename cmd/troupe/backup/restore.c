/* restore.c - troupe restore and troupe standby promote: turn a cut of a backup (cut.h) into the data of a new cluster's
 * first node. The store is built in a temporary directory, and renamed into place when complete. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/path.h"
#include "cmd/troupe/backup/copy_entity.h"
#include "cmd/troupe/backup/list.h"
#include "cmd/troupe/backup/restore_store.h"
#include "cmd/troupe/backup/standby_dir.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "persistence/backup/retention.h"
#include "persistence/files.h"
#include "persistence/repair/scrub.h"
#include "persistence/sweep/sweep.h"
#include "runtime/base/file.h"
#include "runtime/base/instant.h"
#include "sharding/node/node.h"

#define BESIDE "restoring"

/* The standby that a restore starts from, whose store is locked. */
struct restore_source {
	const char *data; /* NULL if there is none */
	int locks;
	bool promotes, has_sealed;
	struct tr_standby_state state;
};

static rt_err restore_clone(
	const struct restore_source *source, const char *beside, struct rt_errinfo *info)
{
	char *dir = ps_path(source->data, PS_STANDBY_DIR);
	const rt_err err = ps_standby_clone(dir, beside, info);
	free(dir);
	if (!source->promotes) {
		tr_standby_leave_store(source->locks);
	}
	return err == RT_E_IO ? RT_E_CORRUPT : err; /* The backup may still serve. */
}

/* Nothing has read the standby's older files, and they become the new cluster's only copy. */
static rt_err restore_scrub(struct ps_store *store, struct rt_errinfo *info)
{
	size_t count;
	struct ps_scrub_file *files = ps_scrub_list(store, &count);
	rt_err err = RT_OK;
	for (size_t i = 0; err == RT_OK && i < count; i++) {
		err = ps_scrub_read(store, &files[i], NULL, info);
	}
	free(files);
	return err;
}

static rt_err restore_make(struct tr_restoring *restoring, const char *dir, const char *beside,
	struct rt_errinfo *info)
{
	struct ps_store *store;
	RT_TRY(tr_restoring_fill(restoring, beside, info));
	RT_TRY(ps_store_open(&(struct ps_store_options){.dir = beside}, &store, info));
	const rt_err scrubbed = restoring->known != NULL ? restore_scrub(store, info) : RT_OK;
	if (scrubbed != RT_OK) {
		ps_store_close(store);
		return scrubbed;
	}
	/* Apply the restored sweeps to the files now. Otherwise a node would serve the deleted or
	 * erased records in its feed until it had applied the sweeps itself. */
	struct rt_errinfo why = {0};
	if (ps_sweeps_finish(store, &why) != RT_OK) {
		tr_terminal_error("data that was removed before the backup is back until the node "
				  "has swept it again: %s",
			why.text);
	}
	/* Without a standby, the records are patched as they are copied. */
	for (uint32_t i = 0; restoring->known != NULL && i < ps_store_shard_count(store); i++) {
		const struct ps_sweep_status sweep = ps_sweep_status_of(store, i);
		if (sweep.patched > sweep.applied) {
			tr_terminal_error(
				"the old cluster had not yet swept some erased values from "
				"its files; run troupe sweep --now on the new one");
			break;
		}
	}
	ps_store_close(store);
	char *from = ps_path(beside, "db");
	char *to = ps_path(dir, "db");
	const rt_err err = ps_dir_rename(dir, from, to, info);
	free(from);
	free(to);
	return err;
}

static rt_err restore_clear(const char *beside, struct rt_errinfo *info)
{
	return rt_tree_remove(beside) == 0 || errno == ENOENT
		       ? RT_OK
		       : ps_file_failed(info, "remove", beside, -errno);
}

static rt_err restore_run(struct tr_restoring *restoring, const struct restore_source *source,
	const char *dir, struct rt_errinfo *info)
{
	tr_backup_warn_of_parents(dir);
	RT_TRY(ps_dir_make(dir, info));
	int lock = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (lock < 0) {
		return ps_file_failed(info, "open", dir, -errno);
	}
	char *beside = ps_path(dir, BESIDE);
	rt_err err = RT_OK;
	if (flock(lock, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
		err = rt_errinfo_set(
			info, RT_E_FENCED, "another restore is already writing to %s", dir);
	} else if (!sh_node_is_blank(dir)) {
		err = rt_errinfo_set(info, RT_E_EXISTS,
			"%s already has the data of a node, which a restore never replaces: move "
			"it aside, or name a new directory",
			dir);
	} else if (!source->promotes && tr_standby_exists(dir)) {
		err = rt_errinfo_set(info, RT_E_EXISTS,
			"%s is a standby: run troupe standby promote, or name a new directory",
			dir);
	} else if ((err = restore_clear(beside, info)) == RT_OK) {
		err = restoring->cut.point->has_standby ? restore_clone(source, beside, info)
							: RT_OK;
		err = err == RT_OK ? restore_make(restoring, dir, beside, info) : err;
		err = err == RT_OK && source->promotes ? tr_standby_remove(dir, info) : err;
		rt_err cleared = restore_clear(beside, err == RT_OK ? info : NULL);
		err = err == RT_OK ? cleared : err;
	}
	free(beside);
	(void)close(lock);
	return err;
}

static void restore_print(
	const struct tr_options *options, const struct tr_restoring *restoring, const char *dir)
{
	const struct tr_cut *cut = &restoring->cut;
	struct pr_buffer line = {0};
	char time[RT_INSTANT_CHARS];
	rt_instant_print(cut->point->time_ms, time);
	if (options->json) {
		pr_buffer_printf(&line,
			"{\"ok\":true,\"cluster\":\"%s\",\"shards\":%u,\"backup\":%u,\"records\":"
			"%" PRIu64 ",\"causes\":%" PRIu64,
			restoring->recovered.cluster, cut->backup->log_count - 1,
			cut->backup->parts[cut->part].number, restoring->records, cut->causes);
		tr_backup_add_position(&line, cut->ends, cut->backup->log_count - 1);
		tr_erasures_report(restoring->erasures, cut->ends, true, &line);
		if (cut->known != NULL) {
			pr_json_bool(&line, "fromStandby", true);
		}
		pr_json_uint(&line, "heldRuns", restoring->recovered.runs.held);
		pr_json_uint(&line, "heldTimers", restoring->held.count);
		pr_json_uint(&line, "heldInlets", restoring->recovered.paused_inlets);
		tr_lost_parts_report(
			&restoring->parts, tr_restoring_has_loss(restoring), true, &line);
		pr_buffer_str(&line, "}");
	} else {
		pr_buffer_printf(&line, "%s has %" PRIu64 " records, as they were at %s", dir,
			restoring->records, cut->point->time_ms != 0 ? time : "that position");
		if (cut->causes > 0) {
			pr_buffer_printf(&line,
				"\n%" PRIu64 " of them are newer, and are included because other "
				"records depend on them",
				cut->causes);
		}
		tr_erasures_report(restoring->erasures, cut->ends, false, &line);
		if (restoring->recovered.runs.held > 0) {
			pr_buffer_printf(&line,
				"\n%" PRIu64
				" runs are halted, because their operations may hold the erased "
				"values; `troupe process runs NAME --state halted` lists them.",
				restoring->recovered.runs.held);
		}
		if (restoring->recovered.paused_inlets > 0) {
			pr_buffer_str(&line,
				"\nThe inlets from Kafka are paused, because their topics "
				"may have the erased values. Resume them, and erase again "
				"once they have caught up; see `troupe inlet list`.");
		}
		if (restoring->held.count > 0) {
			pr_buffer_printf(&line,
				"\n%" PRIu64
				" timers, effects and schedules are held, because they may have "
				"the erased values; see `troupe timers --failing`, `troupe effects "
				"list --parked` and `troupe schedule list`.",
				restoring->held.count);
		}
		tr_lost_parts_report(
			&restoring->parts, tr_restoring_has_loss(restoring), false, &line);
		pr_buffer_printf(&line,
			"\nIt is node 1 of the new cluster %s. Start trouped with this --data; "
			"further nodes join with empty directories.",
			restoring->recovered.cluster);
	}
	(void)tr_print_line(&line);
}

/* Warns if root owns the data, as after sudo. The owner is not changed here, because root would
 * then act in a directory that another user can modify. */
static void restore_check_owner(const char *dir)
{
	char *parent = ps_path(dir, "..");
	const char *const dirs[] = {dir, parent};
	struct stat status;
	for (size_t i = 0; i < 2 && geteuid() == 0; i++) {
		if (stat(dirs[i], &status) == 0 && status.st_uid != 0) {
			tr_terminal_error(
				"the restored data belongs to root. If the node runs as the owner "
				"of the enclosing directory, run: chown -R %u:%u '%s'",
				(unsigned)status.st_uid, (unsigned)status.st_gid, dir);
			break;
		}
	}
	free(parent);
}

/* Clears point->has_standby if the restore has to be repeated without the standby's store. */
static enum tr_exit restore_data(const struct tr_options *options,
	const struct restore_source *source, struct ps_backup *backup, struct tr_point *point,
	struct tr_erasures *erasures)
{
	struct rt_errinfo info = {0};
	char buffer[PATH_MAX];
	const char *dir = cmd_path_absolute(options->endpoint.data, buffer);
	struct tr_restoring restoring;
	tr_restoring_init(
		&restoring, options, (struct tr_cut){.backup = backup, .point = point}, erasures);
	const rt_err err = restore_run(&restoring, source, dir, &info);
	if (err == RT_OK) {
		restore_print(options, &restoring, dir);
		restore_check_owner(dir);
	} else if (point->has_standby && (restoring.unfit != NULL || err == RT_E_CORRUPT)) {
		const struct rt_errinfo why = info;
		(void)rt_errinfo_set(&info, err, "%s, so the whole backup is restored",
			restoring.unfit != NULL ? restoring.unfit : why.text);
		point->has_standby = false;
	}
	tr_restoring_done(&restoring);
	return tr_backup_end(err, &info);
}

static rt_err restore_open(const struct tr_options *options, const char *path,
	struct ps_backup **out_backup, struct tr_point *out_point, struct rt_errinfo *info)
{
	uint64_t number = options->backup.number;
	bool whole = options->backup.only == NULL;
	if (whole && (options->endpoint.data == NULL || options->endpoint.data[0] == '\0' ||
			     options->backup.as != NULL)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"restore needs --data DIR for a node, or --only TYPE/ID (and --as) for one "
			"entity");
	}
	if (whole && cmd_path_check(options->endpoint.data, "restore on the machine of the node",
			     info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "--data");
	}
	struct ps_backup_masters masters;
	RT_TRY(ps_backup_read_masters(options->backup.master_key, &masters, info));
	RT_TRY(ps_backup_open(path,
		number > 0 && number < UINT32_MAX ? (uint32_t)number : UINT32_MAX, out_backup,
		info));
	RT_TRY(ps_backup_pin(*out_backup, info));
	const struct ps_backup_part *last = ps_backup_last(*out_backup);
	if (number != 0 && number < last->number && last->traits.merged_from != 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--backup: %" PRIu64
			" has been merged into %s; choose %u or %u, or a time with --at",
			number, last->path, last->traits.merged_from - 1, last->number);
	}
	if (number != 0 && number != last->number) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--backup: %s has the backups %u to %u, found %" PRIu64, path,
			(*out_backup)->is_dir ? ps_retention_oldest_kept(last)
					      : last->generation.first,
			last->number, number);
	}
	RT_TRY(ps_backup_unlock(*out_backup, options->backup.keys, &masters, info));
	RT_TRY(tr_point_read(*out_backup, options->backup.at, out_point, info));
	if (whole && out_point->seq != 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--at: %" PRIu64 " is a sequence number, which needs --only; write a time "
			"as 2026-11-29T12:00:00Z, or in Unix milliseconds",
			out_point->seq);
	}
	return RT_OK;
}

/* Goes back to the set that was current at the restore point, if the standby has not left that set
 * yet. A later set knows no earlier ends of the logs, and lacks what was swept in between. */
static void restore_choose_set(struct tr_options *options, const struct tr_standby_state *state,
	struct ps_backup **backup, struct tr_point *point)
{
	for (bool opens = true; opens && point->time_ms < (*backup)->parts[0].time_ms &&
				(*backup)->parts[0].number > state->number;) {
		struct tr_options earlier = *options;
		struct ps_backup *set = NULL;
		struct tr_point at = {0};
		earlier.backup.number = (*backup)->parts[0].number - 1;
		opens = restore_open(&earlier, state->backup, &set, &at, &(struct rt_errinfo){0}) ==
			RT_OK;
		tr_point_done(opens ? point : &at);
		ps_backup_close(opens ? *backup : set);
		if (opens) {
			*options = earlier;
			*backup = set;
			*point = at;
		}
	}
}

/* Seals the backup once the options are known to be good, and reads it again if it has grown. */
static rt_err restore_seal(const struct tr_options *options, struct restore_source *source,
	struct ps_backup **backup, struct tr_point *point, struct rt_errinfo *info)
{
	RT_TRY(tr_standby_identify(source->data, &source->state.id, info));
	RT_TRY(ps_backup_seal(*backup, source->state.id, info));
	source->has_sealed = true;
	if (!ps_backup_has_files(*backup, ps_backup_last(*backup)->number + 1, UINT32_MAX)) {
		return RT_OK;
	}
	tr_point_done(point);
	ps_backup_close(*backup);
	*backup = NULL;
	return restore_open(options, source->state.backup, backup, point, info);
}

/* *has_standby says whether to start from the standby's store, and is cleared if that has failed
 * where a restore without it may succeed. */
static enum tr_exit restore_attempt(struct tr_options *options, const char *path,
	struct restore_source *source, bool *has_standby)
{
	struct ps_backup *backup = NULL;
	struct tr_point point = {0};
	struct rt_errinfo info = {0};
	rt_err err = restore_open(options, path, &backup, &point, &info);
	if (err == RT_OK && *has_standby && point.time_ms != 0) {
		restore_choose_set(options, &source->state, &backup, &point);
	}
	if (err == RT_OK && (*has_standby || source->promotes)) {
		err = tr_standby_check(&source->state, backup, &info);
	}
	if (err == RT_OK && source->promotes) {
		err = restore_seal(options, source, &backup, &point, &info);
	}
	enum tr_exit code = tr_backup_end(err, &info);
	if (code == TR_DONE && *has_standby && point.time_ms == 0) {
		/* Without a time, it is unknown which erasures follow the point. */
		tr_terminal_error("--at is a feed position, so the whole backup is restored");
		*has_standby = false;
	} else if (code == TR_DONE && backup != NULL) {
		struct tr_erasures erasures;
		point.has_standby = *has_standby;
		code = !tr_erasures_read(&erasures, options, backup, &point) ? TR_UNAVAILABLE
		       : options->backup.only != NULL
			       ? tr_copy_entity(options, backup, &point, &erasures)
			       : restore_data(options, source, backup, &point, &erasures);
		*has_standby = point.has_standby;
		tr_erasures_done(&erasures);
	}
	tr_point_done(&point);
	ps_backup_close(backup);
	return code;
}

static enum tr_exit restore_from_locked(struct tr_options options, struct restore_source *source)
{
	struct tr_standby_state *state = &source->state;
	if (options.backup.keys == NULL && options.backup.master_key == NULL) {
		options.backup.keys = state->keys[0] != '\0' ? state->keys : NULL;
		options.backup.master_key = state->master_key[0] != '\0' ? state->master_key : NULL;
	}
	if (options.backup.number != 0 && options.backup.number < state->number) {
		if (source->promotes && !options.cluster.accept_loss) {
			return TR_FAIL(TR_USAGE,
				"--backup: the standby has backup %" PRIu64
				" already, which this would "
				"discard; use troupe restore with another --data, or --accept-loss",
				state->number);
		}
		state->number = 0; /* The standby's store is of no use. */
	}
	bool has_standby = state->number != 0 && options.backup.only == NULL &&
			   !options.backup.undo_erasures && !options.cluster.accept_loss;
	const enum tr_exit code =
		has_standby ? restore_attempt(&options, state->backup, source, &has_standby)
			    : TR_DONE;
	if (has_standby) {
		return code;
	}
	if (!source->promotes) {
		tr_standby_leave_store(source->locks);
	}
	return restore_attempt(&options, state->backup, source, &has_standby);
}

static enum tr_exit restore_from_standby(
	const struct tr_options *options, const char *data, bool promotes)
{
	struct restore_source source = {.data = data, .promotes = promotes};
	struct rt_errinfo info = {0};
	rt_err err = tr_standby_read(data, &source.state, &info);
	if (err != RT_OK || (err = tr_standby_open_locks(data, &source.locks, &info)) != RT_OK) {
		return tr_backup_end(err, &info);
	}
	err = tr_standby_take_store(source.locks, &info);
	err = err == RT_OK ? tr_standby_read(data, &source.state, &info) : err;
	enum tr_exit code = tr_backup_end(err, &info);
	if (code == TR_DONE && sh_node_has_data(data)) {
		tr_terminal_error("%s was promoted already; start trouped with this --data", data);
		code = promotes ? tr_backup_end(tr_standby_remove(data, &info), &info) : TR_USAGE;
	} else if (code == TR_DONE) {
		code = restore_from_locked(*options, &source);
	}
	if (code != TR_DONE && source.has_sealed) {
		tr_terminal_error("%s" TR_STANDBY_SEALED, source.state.backup);
	}
	(void)close(source.locks);
	return code;
}

enum tr_exit tr_standby_promote(const struct tr_options *options)
{
	struct tr_options in_place = *options;
	in_place.endpoint.data = options->words[0];
	return restore_from_standby(&in_place, options->words[0], true);
}

enum tr_exit tr_restore(const struct tr_options *options)
{
	char buffer[PATH_MAX];
	const char *path = tr_backup_path(options->words[0], buffer);
	if (path == NULL) {
		return TR_USAGE;
	}
	if (options->follow) {
		return tr_standby_follow(options, path);
	}
	if (options->backup.delay_ms != 0 || options->backup.interval_ms != 0 ||
		options->work.health != NULL) {
		return TR_FAIL(TR_USAGE, "--delay, --interval and --health need --follow");
	}
	struct tr_options plain = *options;
	return tr_standby_exists(path)
		       ? restore_from_standby(options, path, false)
		       : restore_attempt(&plain, path, &(struct restore_source){0}, &(bool){false});
}
