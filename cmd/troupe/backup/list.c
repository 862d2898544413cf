/* list.c - troupe backup list and troupe backup verify. */
#include "cmd/troupe/backup/list.h"

#include <inttypes.h>

#include "cmd/path.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "proto/position.h"
#include "runtime/base/assert.h"
#include "runtime/base/instant.h"

enum tr_exit tr_backup_end(rt_err err, const struct rt_errinfo *info)
{
	if (err == RT_OK) {
		return TR_DONE;
	}
	tr_terminal_error("%s", rt_errinfo_text(info, err));
	return err == RT_E_EXISTS ? TR_USAGE : tr_exit_of_store(err);
}

const char *tr_backup_path(const char *word, char out[PATH_MAX])
{
	struct rt_errinfo info = {0};
	if (cmd_path_check(word,
		    "a backup is a local directory; copy it there and back with rclone copy "
		    "--immutable or rsync (see backup.md)",
		    &info) != RT_OK) {
		return TR_FAIL(NULL, "%s", info.text);
	}
	return cmd_path_absolute(word, out);
}

void tr_backup_warn_of_parents(const char *path)
{
	struct rt_errinfo warning = {0};
	if (cmd_path_lacks_parent(path, &warning)) {
		tr_terminal_error("%s", warning.text);
	}
}

void tr_backup_add_position(struct pr_buffer *text, const uint64_t *offsets, uint32_t shard_count)
{
	char *position = RT_MUST(malloc(PR_POSITION_MAX(shard_count)));
	pr_position_print(offsets, shard_count, position);
	pr_json_text(text, "position", position);
	free(position);
}

static void list_add_json(
	struct pr_buffer *line, const struct ps_backup *backup, const struct ps_backup_part *part)
{
	uint32_t shards = backup->log_count - 1;
	uint64_t *offsets = RT_MUST(calloc(shards, sizeof(*offsets)));
	for (uint32_t i = 0; i < shards; i++) {
		offsets[i] = part->ends[i].first_asked;
	}
	pr_buffer_printf(line,
		"{\"backup\":%u,\"timeMs\":%" PRIu64 ",\"records\":%" PRIu64 ",\"bytes\":%" PRIu64
		",\"cluster\":\"%s\",\"shards\":%u",
		part->number, part->time_ms, part->records, part->bytes, backup->cluster, shards);
	pr_json_text(line, "file", part->path);
	tr_backup_add_position(line, offsets, shards);
	pr_buffer_str(line, "}");
	free(offsets);
}

void tr_backup_print(
	const struct tr_options *options, const struct ps_backup *backup, uint32_t index)
{
	const struct ps_backup_part *part = &backup->parts[index];
	struct pr_buffer line = {0};
	char time[RT_INSTANT_CHARS];
	rt_instant_print(part->time_ms, time);
	if (options->json) {
		list_add_json(&line, backup, part);
	} else {
		pr_buffer_printf(&line, "backup %u  %s  %" PRIu64 " new records  %.1f MB  %s",
			part->number, time, part->records, (double)part->bytes / 1e6, part->path);
	}
	(void)tr_print_line(&line);
}

static void list_say_unfinished(const struct ps_backup *backup)
{
	if (backup->unfinished) {
		tr_terminal_error(
			"backup %u is not finished, and is ignored", backup->part_count + 1);
	}
}

enum tr_exit tr_backup_list(const struct tr_options *options)
{
	struct ps_backup *backup = NULL;
	struct rt_errinfo info = {0};
	char buffer[PATH_MAX];
	const char *path = tr_backup_path(options->words[0], buffer);
	if (path == NULL) {
		return TR_USAGE;
	}
	rt_err err = ps_backup_open(path, UINT32_MAX, &backup, &info);
	if (err == RT_OK) {
		for (uint32_t i = 0; i < backup->part_count; i++) {
			tr_backup_print(options, backup, i);
		}
		list_say_unfinished(backup);
	}
	ps_backup_close(backup);
	return tr_backup_end(err, &info);
}

enum tr_exit tr_backup_verify(const struct tr_options *options)
{
	struct ps_backup *backup = NULL;
	struct rt_errinfo info = {0};
	uint64_t records = 0;
	uint32_t sound = 0;
	char buffer[PATH_MAX];
	const char *path = tr_backup_path(options->words[0], buffer);
	if (path == NULL) {
		return TR_USAGE;
	}
	rt_err err = ps_backup_open(path, UINT32_MAX, &backup, &info);
	while (err == RT_OK && sound < backup->part_count &&
		(err = ps_backup_verify(backup, sound, &info)) == RT_OK) {
		records += backup->parts[sound++].records;
	}
	if (options->json && (err == RT_OK || err == RT_E_CORRUPT)) {
		printf("{\"ok\":%s,\"backups\":%u,\"records\":%" PRIu64 "}\n",
			err == RT_OK ? "true" : "false", sound, records);
	} else if (err == RT_OK) {
		printf("sound: %u backup%s, %" PRIu64 " records\n", sound, sound == 1 ? "" : "s",
			records);
	}
	if (err == RT_OK) {
		list_say_unfinished(backup);
	}
	ps_backup_close(backup);
	enum tr_exit code = tr_backup_end(err, &info);
	if (err == RT_E_CORRUPT && sound > 0) {
		tr_terminal_error(
			"the earlier backups are intact; to use them, restore with --backup %u",
			sound);
	}
	return code;
}
