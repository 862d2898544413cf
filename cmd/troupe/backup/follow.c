/*
 * follow.c - adds a part to a backup every few seconds.
 *
 * Nothing is buffered: the cluster's logs hold what has not arrived, so an outage takes no memory.
 * All that may take long runs in a maintenance thread with handles of its own: removing expired
 * sets, merging, and the full copy that begins a set.
 */
#include "cmd/troupe/backup/follow.h"

#include <signal.h>
#include <uv.h>

#include "cmd/troupe/backup/list.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/terminal.h"
#include "persistence/backup/merge.h"
#include "runtime/base/backoff.h"
#include "runtime/base/clock.h"
#include "runtime/base/duration.h"
#include "runtime/base/instant.h"

#define INTERVAL_MS     2000u
#define INTERVAL_MIN_MS 10u
#define REPORT_MIN_MS   1000u
#define REPORT_MAX_MS   60000u /* also the longest interval */
#define REPORTS_MISSED  3u     /* the cluster alerts after so many periods without a report */
#define RETRY_MAX_MS    10000u
#define WAKE_MS         50u

static atomic_bool stopping;

/* The main thread sets the inputs before the thread starts, and reads the results once `ended`. */
struct maintenance {
	const struct tr_options *options;
	const char *path;
	struct ps_retention retention;
	struct ps_backup_generation newest; /* the number and the time of a confirmed part */
	uint32_t set;
	bool may_copy, wants_copy;
	/* The set in which a merge has found damage, or 0. It is not reported as a backup any more,
	 * and a full copy replaces it. The main thread reads this at any time. */
	_Atomic uint32_t damaged_set;
	bool failed, has_copied;
	atomic_bool ended;
	uv_thread_t thread;
};

struct following {
	struct tr_backup_job *job;
	struct maintenance maintenance;
	bool maintains; /* the thread has not been joined */
	bool maintenance_fails;
	/* True if another writer has added a part since the thread began. That writer may have
	 * merged across the end of the full copy, which must then not be adopted. */
	bool overtaken;
	/* The current set, and the first part that this process has seen to name it. A full copy
	 * must end later, so that each set has a part that names it. */
	uint32_t set, set_named_by;
	uint32_t printed;
	uint64_t report_ms, report_due_ms;
};

rt_err tr_backup_follow_check(const struct tr_options *options, const char *path,
	const struct ps_retention *retention, struct rt_errinfo *info)
{
	const uint64_t interval_ms = options->backup.interval_ms;
	char found[RT_DURATION_CHARS];
	if (!options->follow) {
		return interval_ms == 0
			       ? RT_OK
			       : rt_errinfo_set(info, RT_E_INVAL, "--interval needs --follow");
	}
	if (interval_ms != 0 && (interval_ms < INTERVAL_MIN_MS || interval_ms > REPORT_MAX_MS)) {
		return rt_errinfo_set(info, RT_E_INVAL, "--interval: expected 10ms to 1m, found %s",
			rt_duration_format(interval_ms, RT_UNIT_MS, found));
	}
	const char *conflict =
		!ps_backup_is_dir(path) ? "a single file; name a directory or a bucket"
		: retention->keys != NULL
			? "--keys, whose new keys nobody would copy in time; use --master-key"
		: retention->keep_ms == 0 ? "--keep latest; give a period, such as 1d"
		: options->backup.moved   ? "--moved, because it merges earlier files"
		: options->dry_run        ? "--dry-run"
					  : NULL;
	return conflict == NULL ? RT_OK
				: rt_errinfo_set(info, RT_E_INVAL, "--follow does not work with %s",
					  conflict);
}

/* ---- the maintenance thread ---- */

static rt_err maintenance_open(
	const struct maintenance *work, struct ps_backup **out, struct rt_errinfo *info)
{
	RT_TRY(ps_backup_open_part(work->path, work->newest.first, out, info));
	const struct ps_backup_part *part = ps_backup_last(*out);
	if (part->number != work->newest.first || part->time_ms != work->newest.time_ms) {
		return rt_errinfo_set(info, RT_E_FENCED,
			"%s: another troupe backup is writing there", work->path);
	}
	return ps_backup_unlock(*out, NULL, work->retention.masters, info);
}

static void maintenance_note(
	struct maintenance *work, const char *step, rt_err err, const struct rt_errinfo *info)
{
	if (err != RT_OK && !stopping) {
		tr_terminal_error("cannot %s: %s", step, rt_errinfo_text(info, err));
		work->failed = true;
	}
}

static void maintenance_copy(struct maintenance *work)
{
	struct tr_backup_job job;
	struct rt_errinfo info = {0};
	enum tr_exit code = tr_backup_job_init(&job, work->options, work->path, &work->retention);
	job.stop = &stopping;
	code = code == TR_DONE ? tr_backup_end(maintenance_open(work, &job.backup, &info), &info)
			       : code;
	code = code == TR_DONE ? tr_backup_job_check(&job) : code;
	work->has_copied = code == TR_DONE && tr_backup_job_copy_all(&job) == TR_DONE;
	work->failed = work->failed || (!work->has_copied && !stopping);
	tr_backup_job_done(&job);
}

/* No step depends on another: a bucket that forbids removals still gets its new sets. */
static void maintenance_run(void *arg)
{
	struct maintenance *work = arg;
	struct ps_backup *backup = NULL;
	struct rt_errinfo info = {0};
	rt_err err = maintenance_open(work, &backup, &info);
	if (err == RT_OK && work->retention.keep_ms != PS_RETENTION_FOREVER) {
		const struct ps_backup_plan plan = {
			.oldest_kept = ps_retention_oldest_kept(ps_backup_last(backup))};
		struct ps_retention_removed removed;
		maintenance_note(work, "remove expired sets",
			ps_retention_remove(backup, &plan, false, &removed, &info), &info);
	}
	err = err == RT_OK ? ps_backup_merge(backup, &stopping, &info) : err;
	maintenance_note(work,
		err == RT_E_CORRUPT ? "rely on this set, so a new one begins" : "merge small files",
		err, &info);
	work->damaged_set = err == RT_E_CORRUPT ? work->set : work->damaged_set;
	ps_backup_close(backup);
	if (work->may_copy && (work->wants_copy || work->damaged_set == work->set) && !stopping) {
		maintenance_copy(work);
	}
	work->ended = true;
}

/* ---- the main thread ---- */

static void following_start_maintenance(struct following *following)
{
	const struct tr_backup_job *job = following->job;
	const struct ps_backup_part *last = ps_backup_last(job->backup);
	following->maintenance = (struct maintenance){.options = job->options,
		.path = job->path,
		.retention = job->retention,
		.newest = {last->number, last->time_ms},
		.set = following->set,
		.damaged_set = following->maintenance.damaged_set,
		.may_copy = last->number > following->set_named_by,
		.wants_copy =
			ps_retention_plan(&job->retention, last, last->time_ms, rt_clock_wall_ms())
				.full};
	following->overtaken = false;
	following->maintains = uv_thread_create(&following->maintenance.thread, maintenance_run,
				       &following->maintenance) == 0;
	following->maintenance_fails = following->maintenance_fails || !following->maintains;
}

static void following_join_maintenance(struct following *following)
{
	struct maintenance *work = &following->maintenance;
	(void)uv_thread_join(&work->thread);
	following->maintains = false;
	following->maintenance_fails = work->failed;
	if (work->has_copied && !following->overtaken) {
		following->job->adopts = work->newest;
	} else if (work->has_copied) {
		tr_terminal_error("cannot begin a set, because another troupe backup has written "
				  "to %s during the full backup; let only --follow write there",
			work->path);
		following->maintenance_fails = true;
	}
}

/* Prints the first part of each set and the final part, or with --json all of them. */
static void following_note_part(struct following *following, bool final)
{
	const struct tr_backup_job *job = following->job;
	const struct ps_backup_part *last = ps_backup_last(job->backup);
	const bool begins_set = last->generation.first != following->set;
	following->set = last->generation.first;
	following->set_named_by = begins_set ? last->number : following->set_named_by;
	if (last->number != following->printed && (begins_set || final || job->options->json)) {
		struct pr_buffer line = {0};
		tr_backup_add_part(job->options, &line, job->backup, last);
		pr_buffer_str(&line, job->options->json ? "}" : "");
		(void)tr_print_line(&line);
		(void)fflush(stdout);
		following->printed = last->number;
	}
}

/* Adds a part. Now and then it also confirms that the whole set is there, and only then reports to
 * the cluster. */
static enum tr_exit following_add(struct following *following, bool final)
{
	struct tr_backup_job *job = following->job;
	struct rt_errinfo info = {0};
	const uint64_t began_ms = rt_clock_now_ms();
	const bool reports = final || began_ms >= following->report_due_ms;
	enum tr_exit code = tr_backup_job_add(job);
	if (code == TR_DONE && reports) {
		code = tr_backup_end(ps_backup_confirm(job->backup, true, &info), &info);
	}
	if (code != TR_DONE) {
		return code;
	}
	job->retention.full = false;
	following_note_part(following, final);
	if (reports) {
		Troupe__Access__Backup report = TROUPE__ACCESS__BACKUP__INIT;
		report.max_age_ms = REPORTS_MISSED * following->report_ms;
		report.maintenance_fails = following->maintenance_fails;
		if (following->maintenance.damaged_set != following->set) {
			tr_backup_job_record(job, report);
		}
		following->report_due_ms = began_ms + following->report_ms;
	}
	if (reports && !final && !following->maintains) {
		following_start_maintenance(following);
	}
	return TR_DONE;
}

/* Finds out where the backup ends after a failure, because an upload that failed may have arrived. */
static enum tr_exit following_resume(struct following *following)
{
	struct tr_backup_job *job = following->job;
	struct rt_errinfo info = {0};
	const rt_err err = ps_backup_refresh(job->backup, &info);
	if (err != RT_OK) {
		return tr_backup_end(err, &info);
	}
	const struct ps_backup_part *last = ps_backup_last(job->backup);
	const uint64_t writer = last != NULL ? last->traits.follower : 0;
	if (job->backup->sealed_by == 0 && writer != 0 && writer != job->follower) {
		return TR_FAIL(TR_REFUSED,
			"another troupe backup --follow has taken over %s, so this one ends",
			job->path);
	}
	if (writer == 0) {
		following->overtaken = true;
		job->adopts = (struct ps_backup_generation){0};
	}
	return tr_backup_job_check(job);
}

static void following_signalled(int number)
{
	(void)number;
	stopping = true;
}

static void following_wait(uint64_t until_ms)
{
	for (uint64_t now_ms; !stopping && (now_ms = rt_clock_now_ms()) < until_ms;) {
		uv_sleep(until_ms - now_ms < WAKE_MS ? (unsigned)(until_ms - now_ms) : WAKE_MS);
	}
}

/* A failure of the first part ends the command, so that a wrong setting is noticed at once. */
static enum tr_exit following_run(struct following *following, uint32_t interval_ms)
{
	uint64_t began_ms = rt_clock_now_ms();
	enum tr_exit code = following_add(following, false);
	uint32_t failures = 0;
	for (bool ends = code != TR_DONE; !ends;) {
		following_wait(began_ms + (failures == 0 ? interval_ms
							 : rt_backoff_ms(failures - 1, interval_ms,
								   RETRY_MAX_MS)));
		began_ms = rt_clock_now_ms();
		ends = stopping;
		if (following->maintains && following->maintenance.ended) {
			following_join_maintenance(following);
		}
		code = failures > 0 ? following_resume(following) : TR_DONE;
		code = code == TR_DONE ? following_add(following, ends) : code;
		if (code == TR_DONE && failures > 0) {
			tr_terminal_error("the backup goes on, and has caught up");
		}
		failures = code == TR_DONE ? 0 : failures + 1;
		ends = ends || (code != TR_DONE && code != TR_UNAVAILABLE);
		if (failures > 0 && !ends) {
			char time[RT_INSTANT_CHARS];
			rt_instant_print(following->job->complete_ms, time);
			tr_terminal_error(
				"the backup is stalled, and complete up to %s; retrying", time);
		}
	}
	return code;
}

enum tr_exit tr_backup_follow(struct tr_backup_job *job)
{
	const uint64_t given_ms = job->options->backup.interval_ms;
	const uint32_t interval_ms = given_ms != 0 ? (uint32_t)given_ms : INTERVAL_MS;
	const uint32_t window_ms = interval_ms * PS_MERGE_SMALL;
	struct following following = {.job = job,
		.report_ms = window_ms < REPORT_MIN_MS   ? REPORT_MIN_MS
			     : window_ms < REPORT_MAX_MS ? window_ms
							 : REPORT_MAX_MS};
	/* A second signal ends the process at once. */
	const struct sigaction action = {
		.sa_handler = following_signalled, .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};
	(void)sigaction(SIGINT, &action, NULL);
	(void)sigaction(SIGTERM, &action, NULL);
	job->stop = &stopping;
	while (job->follower == 0) {
		RT_ASSERT(
			uv_random(NULL, NULL, &job->follower, sizeof(job->follower), 0, NULL) == 0);
	}
	const enum tr_exit code = following_run(&following, interval_ms);
	stopping = true;
	if (following.maintains) {
		following_join_maintenance(&following);
	}
	return code;
}
