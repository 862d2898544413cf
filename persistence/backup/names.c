/* names.c - the names of a backup's files and keys, and the list of a directory's files. */
#include "persistence/backup/names.h"

#include <inttypes.h>
#include <stdio.h>

#include "persistence/backup/layout.h"
#include "runtime/base/array.h"
#include "runtime/base/text.h"

#define KEY_NAME   "%016" PRIx64 "-%06u.key"
#define NAME_CHARS 40u

static const char *names_format(const struct ps_listed *file, char out[NAME_CHARS])
{
	if (file->from < file->number) {
		snprintf(out, NAME_CHARS, "%06u-%06u" PS_PART_ENDING, file->from, file->number);
	} else {
		snprintf(out, NAME_CHARS, "%06u%s" PS_PART_ENDING, file->number,
			file->is_full_copy ? "-full" : "");
	}
	return out;
}

char *ps_names_part_path(const char *dir, const struct ps_listed *file)
{
	char name[NAME_CHARS];
	return rt_text_format("%s/%s", dir, names_format(file, name));
}

char *ps_names_key_path(const char *keys, uint64_t set, uint32_t generation)
{
	return rt_text_format("%s/" KEY_NAME, keys, set, generation);
}

uint32_t ps_names_key_number(const char *name, uint64_t set)
{
	char written[NAME_CHARS];
	const char *dash = strchr(name, '-');
	const uint32_t number = dash != NULL ? (uint32_t)strtoull(dash + 1, NULL, 10) : 0;
	snprintf(written, sizeof(written), KEY_NAME, set, number);
	return strcmp(name, written) == 0 ? number : 0;
}

/* Returns false unless the name is exactly one that names_format writes. */
static bool names_parse(const char *name, struct ps_listed *out)
{
	char written[NAME_CHARS], *end = NULL;
	out->from = (uint32_t)strtoull(name, &end, 10);
	out->is_full_copy = strncmp(end, "-f", 2) == 0;
	out->number = *end == '-' && !out->is_full_copy ? (uint32_t)strtoull(end + 1, NULL, 10)
							: out->from;
	return out->from > 0 && out->number < UINT32_MAX &&
	       strcmp(name, names_format(out, written)) == 0;
}

uint32_t ps_backup_number_of(const char *name)
{
	struct ps_listed file;
	return names_parse(name, &file) ? file.number : 0;
}

void ps_listing_add(void *arg, const char *name, uint64_t bytes)
{
	struct ps_listing *listing = arg;
	struct ps_listed file = {.bytes = bytes};
	if (names_parse(name, &file)) {
		RT_ARRAY_GROW(listing->files, listing->cap, listing->count + 1);
		listing->files[listing->count++] = file;
	}
}

static int names_compare(const void *left, const void *right)
{
	const struct ps_listed *a = left, *b = right;
	return a->from != b->from       ? (a->from < b->from ? -1 : 1)
	       : a->number != b->number ? (a->number > b->number ? -1 : 1)
					: (int)a->is_full_copy - (int)b->is_full_copy;
}

void ps_listing_finish(struct ps_listing *listing)
{
	const struct ps_listed *merged = NULL;
	listing->highest = 0;
	if (listing->count > 0) {
		qsort(listing->files, listing->count, sizeof(*listing->files), names_compare);
	}
	for (uint32_t i = 0; i < listing->count; i++) {
		struct ps_listed *file = &listing->files[i];
		/* A file must not cover itself, even if a directory's scan has returned it twice. */
		file->covered = merged != NULL && file->number <= merged->number &&
				names_compare(file, merged) != 0;
		merged = !file->covered && file->from < file->number ? file : merged;
		listing->highest =
			file->number > listing->highest ? file->number : listing->highest;
	}
}

const struct ps_listed *ps_listing_find(
	const struct ps_listing *listing, uint32_t number, bool full)
{
	const struct ps_listed *found = NULL;
	uint32_t end = 0;
	for (uint32_t high = listing->count; end < high;) {
		const uint32_t middle = end + (high - end) / 2;
		if (listing->files[middle].from <= number) {
			end = middle + 1;
		} else {
			high = middle;
		}
	}
	while (end > 0 &&
		(listing->files[end - 1].covered || listing->files[end - 1].number >= number)) {
		const struct ps_listed *file = &listing->files[--end];
		if (!file->covered && (found == NULL || file->is_full_copy == full)) {
			found = file;
		}
	}
	return found;
}

bool ps_backup_has_files(const struct ps_backup *backup, uint32_t first, uint32_t last)
{
	const struct ps_listing *listing = &backup->files->listing;
	bool found = false;
	for (uint32_t i = 0; !found && i < listing->count; i++) {
		found = listing->files[i].number >= first && listing->files[i].from <= last;
	}
	return found;
}
