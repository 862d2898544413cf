/* names.c - the names of a backup's files and keys, and scans of directories for them. */
#include "persistence/backup/names.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "persistence/backup/layout.h"
#include "persistence/files.h"
#include "runtime/base/text.h"

#define KEY_PREFIX "%016" PRIx64 "-"
#define KEY_ENDING ".key"

/* A name is the prefix, a number of at least six digits, and the ending. */
struct name_pattern {
	char prefix[24];
	const char *ending;
};

static const struct name_pattern part_pattern = {.ending = PS_PART_ENDING};

char *ps_names_part_path(const char *dir, uint32_t number)
{
	return rt_text_format("%s/%06u" PS_PART_ENDING, dir, number);
}

char *ps_names_key_path(const char *keys, uint64_t set, uint32_t generation)
{
	return rt_text_format("%s/" KEY_PREFIX "%06u" KEY_ENDING, keys, set, generation);
}

/* Returns the number in a file name, or 0 unless the name is exactly the pattern's prefix, the
 * number padded to six digits, and the pattern's ending. */
static uint32_t names_match(const struct name_pattern *pattern, const char *name)
{
	const size_t prefix_size = strlen(pattern->prefix);
	if (strncmp(name, pattern->prefix, prefix_size) != 0) {
		return 0;
	}
	const uint32_t number = (uint32_t)strtoull(name + prefix_size, NULL, 10);
	char written[32];
	snprintf(written, sizeof(written), "%06u%s", number, pattern->ending);
	return strcmp(name + prefix_size, written) == 0 ? number : 0;
}

uint32_t ps_backup_number_of(const char *name)
{
	return names_match(&part_pattern, name);
}

bool ps_backup_has_files(const struct ps_backup *backup, uint32_t first, uint32_t last)
{
	bool found = false;
	for (uint64_t number = first; !found && number <= last; number++) {
		char *path = ps_names_part_path(backup->path, (uint32_t)number);
		found = ps_exists(path);
		free(path);
	}
	return found;
}

static rt_err names_scan(const char *dir, const struct name_pattern *pattern, uint32_t below,
	bool remove, struct ps_names_scan *out, struct rt_errinfo *info)
{
	DIR *entries = opendir(dir);
	if (entries == NULL) {
		return ps_file_failed(info, "open", dir, -errno);
	}
	rt_err err = RT_OK;
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): nobody else has this DIR. */
	for (const struct dirent *entry; err == RT_OK && (entry = readdir(entries)) != NULL;) {
		const uint32_t number = names_match(pattern, entry->d_name);
		if (number == 0 || number >= below) {
			continue;
		}
		char *path = ps_path(dir, entry->d_name);
		out->files++;
		out->highest = number > out->highest ? number : out->highest;
		out->bytes += below < UINT32_MAX ? ps_file_size(path, "") : 0;
		if (remove && unlink(path) != 0 && errno != ENOENT) {
			err = ps_file_failed(info, "remove", path, -errno);
		}
		free(path);
	}
	(void)closedir(entries);
	return err == RT_OK && remove && out->files > 0 ? ps_dir_sync(dir, info) : err;
}

rt_err ps_names_scan_parts(const char *dir, uint32_t below, bool remove, struct ps_names_scan *out,
	struct rt_errinfo *info)
{
	return names_scan(dir, &part_pattern, below, remove, out, info);
}

rt_err ps_names_scan_keys(const char *keys, uint64_t set, uint32_t below, bool remove,
	struct ps_names_scan *out, struct rt_errinfo *info)
{
	struct name_pattern pattern = {.ending = KEY_ENDING};
	snprintf(pattern.prefix, sizeof(pattern.prefix), KEY_PREFIX, set);
	return names_scan(keys, &pattern, below, remove, out, info);
}
