/* keep.c - reads the options for the retention of backup sets, reports which files are removed, and
 * implements troupe backup expired. */
#include "cmd/troupe/backup/keep.h"

#include <libgen.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/path.h"
#include "cmd/troupe/backup/list.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "persistence/bucket/bucket.h"
#include "persistence/files.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/duration.h"
#include "runtime/base/shell.h"
#include "runtime/base/text.h"

#define DAY_MS UINT64_C(86400000)

/* ---- options ---- */

/* Parses --keep. The period needs a unit and must be at least a day, so that 35 or 3m, meant as
 * days or months, removes nothing. For the same reason a period of zero is written "latest": other
 * tools read 0 as "no limit". */
static rt_err keep_read_period(const char *text, uint64_t *out_ms, struct rt_errinfo *info)
{
	const struct rt_bytes typed = rt_text_trim(rt_bytes_str(text));
	struct rt_duration_limits limits = rt_duration_long_ms;
	limits.min = DAY_MS;
	*out_ms = 0;
	if (typed.size == strlen("latest") && rt_text_begins(typed, "latest")) {
		return RT_OK;
	}
	return rt_duration_parse(typed, &limits, out_ms, info) == RT_OK
		       ? RT_OK
		       : rt_errinfo_wrap(info, RT_E_INVAL, "--keep");
}

/* Returns an absolute path without links, "." and "..", malloc'd. The path need not exist. */
static char *keep_resolve(const char *path)
{
	char buffer[PATH_MAX];
	char *resolved = RT_MUST(strdup("/"));
	for (const char *at = cmd_path_absolute(path, buffer); *(at += strspn(at, "/")) != '\0';) {
		const size_t size = strcspn(at, "/");
		char *joined = rt_text_format(
			"%s/%.*s", resolved[1] != '\0' ? resolved : "", (int)size, at);
		char *real = realpath(joined, NULL);
		if (real == NULL && size == 2 && strncmp(at, "..", 2) == 0) {
			real = RT_MUST(strdup(dirname(resolved)));
		} else if (real == NULL) {
			real = RT_MUST(strdup(size == 1 && at[0] == '.' ? resolved : joined));
		}
		free(joined);
		free(resolved);
		resolved = real;
		at += size;
	}
	return resolved;
}

static bool keep_is_inside(const char *key, const char *path)
{
	char *inner = keep_resolve(key), *outer = keep_resolve(path);
	const size_t size = strlen(outer);
	const bool inside =
		strncmp(inner, outer, size) == 0 && (inner[size] == '/' || inner[size] == '\0');
	free(inner);
	free(outer);
	return inside;
}

static rt_err keep_check_keys_path(const char *keys, const char *path, struct rt_errinfo *info)
{
	struct stat file;
	if (keys[0] == '\0' || (stat(keys, &file) == 0 && !S_ISDIR(file.st_mode))) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--keys: \"%s\" is not a directory; each set gets a key file of its "
			"own",
			keys);
	}
	return keep_is_inside(keys, path)
		       ? rt_errinfo_set(info, RT_E_INVAL,
				 "--keys: %s is inside the backup, so a copy of the backup would "
				 "include its keys; name a directory elsewhere",
				 keys)
		       : RT_OK;
}

rt_err tr_keep_read(const struct tr_options *options, const char *path, struct ps_retention *out,
	struct rt_errinfo *info)
{
	*out = (struct ps_retention){.keep_ms = PS_RETENTION_FOREVER,
		.full = options->backup.full,
		.keys = options->backup.keys};
	if (options->backup.keep != NULL) {
		RT_TRY(keep_read_period(options->backup.keep, &out->keep_ms, info));
	}
	if (options->backup.master_key != NULL &&
		keep_is_inside(options->backup.master_key, path)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--master-key: the file is inside the backup, so a copy of the backup "
			"would include it; keep it elsewhere");
	}
	if (options->backup.moved && ps_bucket_is_url(path)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--moved is for a local directory; a bucket keeps all its files");
	}
	if ((options->backup.keep != NULL || out->full) && !ps_backup_is_dir(path)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s needs a directory, because a single file has only one set: %s",
			out->full ? "--full" : "--keep", path);
	}
	return out->keys != NULL ? keep_check_keys_path(out->keys, path, info) : RT_OK;
}

/* Checks that the encryption key of the current backup set can be found, even if a new set is due.
 * Otherwise the new set's key would silently be written to a mistyped or unmounted key
 * directory. */
rt_err tr_keep_check_keys(
	struct ps_backup *backup, const struct ps_retention *retention, struct rt_errinfo *info)
{
	const struct ps_backup_part *last = ps_backup_last(backup);
	const bool encrypts = retention->keys != NULL || retention->masters != NULL;
	if (last == NULL || (retention->full && encrypts)) {
		return RT_OK;
	}
	if (!backup->is_dir && ps_retention_changes_key(retention, last)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s %s, and a single file cannot change that: back up to a "
			"new file or directory",
			backup->path, last->key.set == 0 ? "is not encrypted" : "has another key");
	}
	if (retention->masters != NULL && !last->traits.has_master) {
		return RT_OK;
	}
	rt_err err = ps_backup_unlock(backup, retention->keys, retention->masters, info);
	if ((err == RT_E_NOTFOUND || (err != RT_OK && retention->masters != NULL)) &&
		backup->is_dir) {
		const struct rt_errinfo missing = *info;
		return rt_errinfo_set(
			info, err, "%s. If it is lost, begin a new set with --full", missing.text);
	}
	return err;
}

/* ---- removing ---- */

static void keep_add_removed(const struct tr_options *options, struct pr_buffer *line,
	const struct ps_backup_plan *plan, const struct ps_retention_removed *removed)
{
	if (options->json) {
		pr_json_uint(line, "oldestKept", plan->oldest_kept);
		pr_json_uint(line, "removedFiles", removed->parts);
		pr_json_uint(line, "removedBytes", removed->bytes);
		pr_json_uint(line, "removedKeys", removed->keys);
	} else if (removed->parts + removed->keys > 0) {
		pr_buffer_printf(line,
			"\n%s %u file%s (%.1f MB) and %u key%s; the oldest kept is backup %u",
			options->dry_run ? "would remove" : "removed", removed->parts,
			removed->parts == 1 ? "" : "s", (double)removed->bytes / 1e6, removed->keys,
			removed->keys == 1 ? "" : "s", plan->oldest_kept);
	} else if (options->dry_run) {
		pr_buffer_str(line, "\nwould remove nothing");
	}
}

enum tr_exit tr_keep_finish(const struct tr_options *options, const struct ps_backup *backup,
	const struct ps_backup_plan *plan)
{
	struct ps_retention_removed removed = {0};
	struct rt_errinfo info = {0};
	struct pr_buffer line = {0};
	rt_err err = RT_OK;
	tr_backup_add_part(options, &line, backup, ps_backup_last(backup));
	if (options->backup.keep != NULL) {
		err = ps_retention_remove(backup, plan, false, &removed, &info);
		keep_add_removed(options, &line, plan, &removed);
	}
	pr_buffer_str(&line, options->json ? "}" : "");
	(void)tr_print_line(&line);
	if (err != RT_OK) {
		(void)rt_errinfo_wrap(
			&info, err, "the backup is complete, but expired files remain");
	}
	return tr_backup_end(err, &info);
}

static rt_err keep_open_for_dry_run(const struct tr_options *options, const char *path,
	struct ps_backup **out, struct rt_errinfo *info)
{
	if (options->backup.moved) {
		return ps_backup_open_newest(path, out, info);
	}
	rt_err err = options->backup.full ? ps_backup_open_newest(path, out, info)
					  : ps_backup_open(path, UINT32_MAX, out, info);
	return err == RT_E_NOTFOUND && (ps_backup_is_dir(path) || !ps_exists(path)) ? RT_OK : err;
}

enum tr_exit tr_keep_dry_run(
	const struct tr_options *options, const char *path, const struct ps_retention *retention)
{
	struct ps_backup *backup = NULL;
	struct ps_retention_removed removed = {0};
	struct rt_errinfo info = {0};
	const uint64_t now_ms = rt_clock_wall_ms();
	rt_err err = keep_open_for_dry_run(options, path, &backup, &info);
	const struct ps_backup_part *last = backup != NULL ? ps_backup_last(backup) : NULL;
	const struct ps_backup_plan plan = ps_retention_plan(retention, last, now_ms, now_ms);
	err = last != NULL ? tr_keep_check_keys(backup, retention, &info) : err;
	if (err == RT_OK && last != NULL && options->backup.keep != NULL) {
		err = ps_retention_remove(backup, &plan, true, &removed, &info);
	}
	if (err == RT_OK) {
		struct pr_buffer line = {0};
		const uint32_t number = last != NULL ? last->number + 1 : 1;
		if (options->json) {
			pr_buffer_printf(&line, "{\"dryRun\":true,\"backup\":%u", number);
			pr_json_uint(&line, "generation",
				plan.full || last == NULL ? number : last->generation.first);
		} else {
			pr_buffer_printf(&line, "would take backup %u, %s", number,
				plan.full ? "a full one that begins a generation"
					  : "an incremental one");
		}
		keep_add_removed(options, &line, &plan, &removed);
		pr_buffer_str(&line, options->json ? "}" : "");
		(void)tr_print_line(&line);
	}
	ps_backup_close(backup);
	return tr_backup_end(err, &info);
}

/* ---- troupe backup expired ---- */

/* Prints the names on standard input that are expired backup files. Only bare names match, because
 * a path may belong to another backup further down in the same bucket. */
static void keep_filter_names(uint32_t oldest_kept)
{
	char *line = NULL;
	size_t capacity = 0;
	for (ssize_t size; (size = getline(&line, &capacity, stdin)) >= 0;) {
		const struct rt_bytes name = rt_text_trim(rt_bytes_of(line, (size_t)size));
		char *text = line + (name.data - (const uint8_t *)line);
		text[name.size] = '\0';
		const uint32_t number = ps_backup_number_of(text);
		if (number != 0 && number < oldest_kept) {
			puts(text);
		}
	}
	free(line);
}

enum tr_exit tr_backup_expired(const struct tr_options *options)
{
	struct ps_backup *backup = NULL;
	struct rt_errinfo info = {0};
	char buffer[PATH_MAX];
	const char *path = tr_backup_path(options->words[0], buffer);
	if (path == NULL) {
		return TR_USAGE;
	}
	if (isatty(STDIN_FILENO)) {
		return TR_FAIL(TR_USAGE,
			"backup expired filters the file names on standard input, as in: "
			"rclone lsf remote:bucket/shop | troupe backup expired %s",
			RT_SHELL_QUOTE(options->words[0]));
	}
	rt_err err = ps_backup_open_newest(path, &backup, &info);
	if (err == RT_OK) {
		keep_filter_names(ps_retention_oldest_kept(ps_backup_last(backup)));
	}
	ps_backup_close(backup);
	return tr_backup_end(err, &info);
}
