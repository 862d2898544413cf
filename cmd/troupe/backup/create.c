/* create.c - troupe backup: opens the destination, and runs one backup or a continuous one. */
#include <libgen.h>

#include "cmd/troupe/backup/follow.h"
#include "cmd/troupe/backup/keep.h"
#include "cmd/troupe/backup/list.h"
#include "cmd/troupe/commands.h"
#include "persistence/bucket/bucket.h"
#include "persistence/files.h"

/* Returns true if the path names one file of another backup, which writing there would damage. A
 * single-file backup may have such a name too, but has no lock beside it. */
static bool create_names_a_part(const char *path)
{
	char *name = ps_concat(path, ""), *dir = ps_concat(path, "");
	char *lock = ps_path(dirname(dir), "lock");
	const bool names =
		ps_backup_number_of(basename(name)) != 0 &&
		(ps_bucket_is_url(path) || (ps_exists(lock) && ps_file_size(lock, "") == 0));
	free(lock);
	free(dir);
	free(name);
	return names;
}

/* Opens and locks the backup. A full backup needs no earlier one, so --full works even if earlier
 * files are lost. Where reading all tables would cost too much, the names of the files must do. */
static rt_err create_lock(struct tr_backup_job *job, struct rt_errinfo *info)
{
	const bool moved = job->options->backup.moved, remote = ps_bucket_is_url(job->path);
	const bool by_names = remote || job->options->follow;
	if (create_names_a_part(job->path)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s names one file of a backup; leave out the file's name", job->path);
	}
	if (moved && (!ps_backup_is_dir(job->path) || !ps_exists(job->path))) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"%s is not a directory with a backup. If it has a remote copy, fetch the "
			"newest file from there; only if it has none, run the first backup "
			"without --moved",
			job->path);
	}
	if (!moved && !remote) {
		tr_backup_warn_of_parents(job->path);
	}
	RT_TRY(ps_backup_lock(
		job->path, moved || by_names || job->retention.full, &job->backup, info));
	if (moved && job->backup->part_count == 0) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"%s has no backup file: copy the newest one back. Leave out --moved only "
			"to begin a new backup, whose remote copy needs a new place",
			job->path);
	}
	return by_names && !job->retention.full ? ps_backup_confirm(job->backup, true, info)
						: RT_OK;
}

static enum tr_exit create_once(struct tr_backup_job *job)
{
	struct rt_errinfo info = {0};
	enum tr_exit code = tr_backup_job_add(job);
	code = code == TR_DONE ? tr_backup_end(ps_backup_confirm(job->backup, false, &info), &info)
			       : code;
	if (code == TR_DONE) {
		code = tr_keep_finish(job->options, job->backup, &job->plan);
		tr_backup_job_record(job, (Troupe__Access__Backup)TROUPE__ACCESS__BACKUP__INIT);
	}
	return code;
}

enum tr_exit tr_backup(const struct tr_options *options)
{
	char buffer[PATH_MAX];
	const char *path = tr_backup_path(options->words[0], buffer);
	if (path == NULL) {
		return TR_USAGE;
	}
	struct ps_backup_masters masters;
	struct ps_retention retention;
	struct rt_errinfo info = {0};
	if (tr_keep_read(options, path, &retention, &info) != RT_OK ||
		tr_backup_follow_check(options, path, &retention, &info) != RT_OK ||
		ps_backup_read_masters(options->backup.master_key, &masters, &info) != RT_OK) {
		return tr_backup_end(RT_E_INVAL, &info);
	}
	retention.masters = masters.count > 0 ? &masters : NULL;
	if (options->dry_run) {
		return tr_keep_dry_run(options, path, &retention);
	}
	/* Call the node first, so that a wrong address leaves no empty directory. */
	struct tr_backup_job job;
	enum tr_exit code = tr_backup_job_init(&job, options, path, &retention);
	code = code == TR_DONE ? tr_backup_end(create_lock(&job, &info), &info) : code;
	code = code == TR_DONE ? tr_backup_job_check(&job) : code;
	if (code == TR_DONE) {
		code = options->follow ? tr_backup_follow(&job) : create_once(&job);
	}
	tr_backup_job_done(&job);
	return code;
}
