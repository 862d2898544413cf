/* list.c - troupe backup list and troupe backup verify. */
#include "cmd/troupe/backup/list.h"

#include <inttypes.h>

#include "cmd/path.h"
#include "cmd/troupe/access/date.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/table.h"
#include "persistence/backup/retention.h"
#include "persistence/bucket/bucket.h"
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
	if (ps_bucket_is_url(word)) {
		return word;
	}
	if (cmd_path_check(word,
		    "a backup is a local path or s3://BUCKET/PREFIX; copy it elsewhere with rclone "
		    "copy "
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
	pr_json_uint(line, "generation", part->generation.first);
	pr_json_bool(line, "encrypted", part->key.set != 0);
	if (part->traits.merged_from != 0) {
		pr_json_uint(line, "mergedFrom", part->traits.merged_from);
	}
	free(offsets);
}

void tr_backup_add_part(const struct tr_options *options, struct pr_buffer *line,
	const struct ps_backup *backup, const struct ps_backup_part *part)
{
	char time[RT_INSTANT_CHARS];
	if (options->json) {
		list_add_json(line, backup, part);
		return;
	}
	const bool repeats_records = part->number > 1 && part->number == part->generation.first;
	rt_instant_print(part->time_ms, time);
	pr_buffer_printf(line, "backup %u  %s  %" PRIu64 " %srecords  %.1f MB  ", part->number,
		time, part->records, repeats_records ? "" : "new ", (double)part->bytes / 1e6);
	if (part->generation.first > 1 || part->key.set != 0) {
		pr_buffer_printf(line, "generation %u%s  ", part->generation.first,
			part->key.set != 0 ? ", encrypted" : "");
	}
	pr_buffer_str(line, part->path);
}

/* ---- all backup sets ---- */

/* One pass over all backup sets (a full backup with its increments), oldest first. */
struct generation_pass {
	const struct tr_options *options;
	rt_err (*visit)(struct generation_pass *pass, struct ps_backup *generation,
		struct rt_errinfo *info);
	/* the exit code for corruption if any was found, and otherwise that of the first failure */
	enum tr_exit code;
	uint32_t sound;      /* the number of backup parts that were verified */
	uint64_t records;    /* the number of records in the verified parts */
	uint32_t last_sound; /* the number of the last backup part that was verified */
	struct ps_backup_masters masters;
	struct tr_table table; /* the list, in a terminal */
};

static rt_err pass_visit_generation(struct generation_pass *pass, const struct ps_backup *newest,
	uint32_t first, uint32_t last, struct rt_errinfo *info)
{
	struct ps_backup *generation = NULL;
	if (newest->is_dir && !ps_backup_has_files(newest, first, last)) {
		tr_terminal_error("set %u (backups %u to %u) has not expired, but is not in %s",
			first, first, last, newest->path);
		return RT_OK;
	}
	RT_TRY(ps_backup_open(newest->path, last, &generation, info));
	/* A continuous backup may have moved its newest parts into a new set meanwhile. */
	const bool belongs = (generation->parts[0].number == first ||
				     generation->parts[0].traits.is_full_copy) &&
			     strcmp(generation->cluster, newest->cluster) == 0;
	rt_err err = belongs ? pass->visit(pass, generation, info)
			     : rt_errinfo_set(info, RT_E_CORRUPT, "%s belongs to another backup",
				       ps_backup_last(generation)->path);
	ps_backup_close(generation);
	return err;
}

/* Returns true if the set has expired since the pass began. */
static bool pass_has_expired(const char *path, uint32_t first)
{
	struct ps_backup *now = NULL;
	const bool has = ps_backup_open_newest(path, &now, NULL) == RT_OK &&
			 ps_retention_oldest_kept(ps_backup_last(now)) > first;
	ps_backup_close(now);
	return has;
}

static void pass_note(struct generation_pass *pass, rt_err err, const struct rt_errinfo *info)
{
	const enum tr_exit code = tr_backup_end(err, info);
	pass->code = pass->code == TR_DONE || err == RT_E_CORRUPT ? code : pass->code;
}

/* Visits each backup set, and continues after a failure, because the sets are independent of each
 * other. Returns the result for the newest set. */
static rt_err pass_run(struct generation_pass *pass)
{
	struct ps_backup *newest = NULL;
	struct rt_errinfo info = {0};
	char buffer[PATH_MAX];
	const char *path = tr_backup_path(pass->options->words[0], buffer);
	if (path == NULL) {
		pass->code = TR_USAGE;
		return RT_E_INVAL;
	}
	rt_err err =
		ps_backup_read_masters(pass->options->backup.master_key, &pass->masters, &info);
	err = err == RT_OK ? ps_backup_open_newest(path, &newest, &info) : err;
	if (err != RT_OK) {
		pass_note(pass, err, &info);
		return err;
	}
	const struct ps_backup_part *part = ps_backup_last(newest);
	const uint32_t earlier_count = newest->is_dir ? part->earlier_count : 0;
	for (uint32_t i = 0; i <= earlier_count; i++) {
		const uint32_t first =
			i < earlier_count ? part->earlier[i].first : part->generation.first;
		const uint32_t next = i + 1 < earlier_count ? part->earlier[i + 1].first
				      : i < earlier_count   ? part->generation.first
							    : part->number + 1;
		info = (struct rt_errinfo){0};
		err = pass_visit_generation(pass, newest, first, next - 1, &info);
		err = err != RT_OK && i < earlier_count && pass_has_expired(path, first) ? RT_OK
											 : err;
		pass_note(pass, err, &info);
		if (err == RT_E_INVAL && pass->options->backup.keys == NULL &&
			pass->masters.count == 0) {
			break; /* All later backup sets need a key too. */
		}
	}
	if (newest->unfinished) {
		tr_terminal_error("backup %u is not finished, and is ignored", part->number + 1);
	}
	ps_backup_close(newest);
	return err;
}

static void list_add_row(struct tr_table *table, const struct ps_backup_part *part)
{
	char time[RT_INSTANT_CHARS];
	const char *slash = strrchr(part->path, '/');
	tr_table_cell(table, "%u", part->number);
	tr_table_text(table, tr_date_format(part->time_ms, time));
	tr_table_cell(table, "%s%s",
		part->number == part->generation.first ? "full"
		: part->traits.merged_from != 0        ? "merged"
						       : "incremental",
		part->key.set != 0 ? ", encrypted" : "");
	tr_table_count(table, part->records);
	tr_table_text(table, tr_format_bytes(part->bytes).text);
	tr_table_text(table, slash != NULL ? slash + 1 : part->path);
}

static rt_err pass_list(
	struct generation_pass *pass, struct ps_backup *generation, struct rt_errinfo *info)
{
	(void)info;
	for (uint32_t i = 0; i < generation->part_count; i++) {
		if (tr_is_for_people(pass->options)) {
			list_add_row(&pass->table, &generation->parts[i]);
			continue;
		}
		struct pr_buffer line = {0};
		tr_backup_add_part(pass->options, &line, generation, &generation->parts[i]);
		pr_buffer_str(&line, pass->options->json ? "}" : "");
		(void)tr_print_line(&line);
	}
	return RT_OK;
}

enum tr_exit tr_backup_list(const struct tr_options *options)
{
	static const struct tr_column columns[] = {{"BACKUP", 0, TR_COLUMN_RIGHT}, {"TIME", 0, 0},
		{"KIND", 0, 0}, {"RECORDS", 0, TR_COLUMN_RIGHT}, {"SIZE", 0, TR_COLUMN_RIGHT},
		{"FILE", 0, TR_COLUMN_SPARE}, {0}};
	struct generation_pass pass = {.options = options,
		.visit = pass_list,
		.table = {.columns = columns, .noun = "backups"}};
	(void)pass_run(&pass);
	if (tr_is_for_people(options) && (pass.code == TR_DONE || pass.table.count > 0)) {
		tr_table_print(&pass.table);
	}
	return pass.code;
}

static rt_err pass_verify(
	struct generation_pass *pass, struct ps_backup *generation, struct rt_errinfo *info)
{
	RT_TRY(ps_backup_pin(generation, info));
	RT_TRY(ps_backup_unlock(generation, pass->options->backup.keys, &pass->masters, info));
	for (uint32_t i = 0; i < generation->part_count; i++) {
		RT_TRY(ps_backup_verify(generation, i, info));
		pass->sound++;
		pass->records += generation->parts[i].records;
		pass->last_sound = generation->parts[i].number;
	}
	return RT_OK;
}

enum tr_exit tr_backup_verify(const struct tr_options *options)
{
	struct generation_pass pass = {.options = options, .visit = pass_verify};
	const rt_err newest = pass_run(&pass);
	if (options->json && (pass.code == TR_DONE || pass.code == TR_REFUSED)) {
		printf("{\"ok\":%s,\"backups\":%u,\"records\":%" PRIu64 "}\n",
			pass.code == TR_DONE ? "true" : "false", pass.sound, pass.records);
	} else if (pass.code == TR_DONE) {
		printf("sound: %u backup%s, %" PRIu64 " records\n", pass.sound,
			pass.sound == 1 ? "" : "s", pass.records);
	}
	if (newest == RT_OK && pass.code != TR_DONE) {
		tr_terminal_error("the newest set is intact, and a restore needs no other");
	} else if (newest == RT_E_CORRUPT && pass.sound > 0) {
		tr_terminal_error(
			"backup %u is the last intact one; to use it, restore with --backup %u",
			pass.last_sound, pass.last_sound);
	}
	return pass.code;
}
