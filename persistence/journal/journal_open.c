/*
 * journal_open.c - finds the end of the journal, and distinguishes a write torn by a power cut from
 * damage.
 *
 * Groups are read until one is incomplete. That is the end of the journal, unless the file SYNCED
 * or a later group shows that the incomplete group had been synced.
 */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/journal/journal.h"
#include "runtime/base/array.h"
#include "runtime/base/log.h"

#define FIRST_BYTES  (256u * 1024u)
#define WINDOW_BYTES (1024u * 1024u)

/* The header of a group that lies beyond the last complete group. It was left by a torn write, or
 * shows that an earlier group is damaged. */
struct leftover {
	const struct ps_segment *segment;
	uint64_t at;
};

struct reading {
	const struct ps_journal_options *options;
	struct ps_journal *journal;
	struct rt_errinfo *info;
	/* The read buffer: `size` bytes of `segment`, starting at position `from`. */
	const struct ps_segment *segment;
	uint8_t *window;
	size_t size, cap;
	uint64_t from;
	/* The next fields hold what was found after the journal's last complete group, which tells
	 * a torn write from damage. */
	uint64_t synced; /* the newest group that is known to have been synced */
	struct leftover *leftovers;
	size_t leftover_count, leftover_cap;
	bool rewritten; /* true if groups of the current segment were rewritten and need a sync */
};

/* ---- files ---- */

/* Removes the segments numbered below `below`, and any half-created segment. Sets *last to the
 * highest remaining number, or to 0. */
static rt_err sweep_segments(
	const struct ps_journal_dir *home, uint64_t below, uint64_t *last, struct rt_errinfo *info)
{
	struct dirent **names;
	int count = scandir(home->dir, &names, NULL, NULL);
	if (count < 0) {
		return ps_file_failed(info, "list", home->dir, -errno);
	}
	rt_err err = ps_file_remove(home->dir, PS_SEGMENT_FRESH, info);
	*last = 0;
	for (int i = 0; i < count; i++) {
		char *ending;
		uint64_t number = strtoull(names[i]->d_name, &ending, 10);
		bool segment = number > 0 && strcmp(ending, PS_SEGMENT_ENDING) == 0;
		if (segment && number < below && err == RT_OK) {
			err = ps_file_remove(home->dir, names[i]->d_name, info);
		} else if (segment && number > *last) {
			*last = number;
		}
		free(names[i]);
	}
	free(names);
	return err;
}

rt_err ps_journal_create(const struct ps_journal_dir *home, struct rt_errinfo *info)
{
	uint64_t last;
	struct ps_synced synced;
	struct ps_segment *segment;
	RT_TRY(sweep_segments(home, UINT64_MAX, &last, info));
	rt_err err = ps_synced_open(&synced, home, true, info);
	ps_synced_close(&synced);
	RT_TRY(err);
	/* Creating the segment syncs the directory, which also makes the directory entry of the
	 * file SYNCED (synced.h) durable. */
	RT_TRY(ps_segment_make(home, 1, FIRST_BYTES, &segment, info));
	ps_segment_close(segment);
	return RT_OK;
}

static rt_err reading_open_files(struct reading *reading)
{
	struct ps_journal *journal = reading->journal;
	struct ps_start start = reading->options->start;
	uint64_t last;
	RT_TRY(ps_synced_open(&journal->synced, &journal->home, false, reading->info));
	RT_TRY(sweep_segments(&journal->home, start.segment, &last, reading->info));
	for (uint64_t number = start.segment; number == start.segment || number <= last; number++) {
		struct ps_segment *segment;
		rt_err err = ps_segment_open(&journal->home, number, &segment, reading->info);
		RT_TRY(err == RT_E_NOTFOUND && number > start.segment ? RT_E_CORRUPT : err);
		ps_journal_push(journal, segment);
	}
	journal->segments[0]->first_group = start.group;
	journal->number = start.group - 1;
	return RT_OK;
}

/* ---- groups ---- */

/* Sets *out to at least `size` bytes from position `at` on, or fewer at the end of the file. */
static rt_err reading_look(struct reading *reading, const struct ps_segment *segment, uint64_t at,
	uint64_t size, struct rt_bytes *out)
{
	uint64_t left = at < segment->size ? segment->size - at : 0;
	size = size < left ? size : left;
	if (segment != reading->segment || at < reading->from ||
		at + size > reading->from + reading->size) {
		size_t wanted = size > WINDOW_BYTES   ? size
				: left < WINDOW_BYTES ? left
						      : WINDOW_BYTES;
		if (!RT_ARRAY_RESERVE(reading->window, reading->cap, wanted + 1)) {
			return rt_errinfo_set(reading->info, RT_E_NOMEM, "out of memory");
		}
		reading->segment = segment;
		reading->from = at;
		reading->size = wanted;
		RT_TRY(ps_segment_read(segment, at, reading->window, wanted, reading->info));
	}
	size_t skip = at - reading->from;
	*out = rt_bytes_of(reading->window + skip, reading->size - skip);
	return RT_OK;
}

/* Reads the group head at `at`. Sets head->number to 0 if there is no valid head. */
static rt_err reading_head(struct reading *reading, const struct ps_segment *segment, uint64_t at,
	struct ps_group_head *head)
{
	struct rt_bytes bytes;
	RT_TRY(reading_look(reading, segment, at, PS_GROUP_HEAD, &bytes));
	if (bytes.size < PS_GROUP_HEAD || !ps_group_get_head(bytes.data, segment->salt, at, head)) {
		*head = (struct ps_group_head){0};
	}
	return RT_OK;
}

/* Reads the next group, including its head, at `at`. *out is empty if the group is missing or
 * incomplete. */
static rt_err reading_group(struct reading *reading, const struct ps_segment *segment, uint64_t at,
	struct rt_bytes *out)
{
	struct ps_group_head head;
	struct rt_bytes bytes;
	*out = (struct rt_bytes){0};
	RT_TRY(reading_head(reading, segment, at, &head));
	if (head.number != reading->journal->number + 1) {
		return RT_OK;
	}
	uint64_t size = (uint64_t)PS_GROUP_HEAD + head.size;
	RT_TRY(reading_look(reading, segment, at, size, &bytes));
	if (bytes.size >= size &&
		ps_group_is_whole(rt_bytes_of(bytes.data + PS_GROUP_HEAD, head.size), head.sum,
			reading->options->log_count)) {
		*out = rt_bytes_of(bytes.data, size);
	}
	return RT_OK;
}

/* Replays a group. If it is not known to be synced, writes it again first: after a failed sync, the
 * page cache may still hold pages that the kernel has given up writing. */
static rt_err reading_take(struct reading *reading, struct rt_bytes group)
{
	struct ps_journal *journal = reading->journal;
	const struct ps_segment *segment = journal->segments[journal->current];
	struct rt_bytes entries =
		rt_bytes_of(group.data + PS_GROUP_HEAD, group.size - PS_GROUP_HEAD);
	if (++journal->number > journal->synced.number) {
		reading->rewritten = true;
		RT_TRY(ps_segment_write(segment, journal->at, group, reading->info));
	}
	uint64_t place = ps_place_of(segment, journal->at + PS_GROUP_HEAD, 0);
	rt_err err =
		reading->options->replay(reading->options->arg, journal->number, entries, place);
	if (err != RT_OK) {
		return rt_errinfo_wrap(reading->info, err, "%s: byte %llu", segment->path,
			(unsigned long long)journal->at);
	}
	journal->at += ps_group_bytes(entries.size);
	return RT_OK;
}

/* Called after the current segment's last group. If the next segment begins with the next group,
 * makes that segment current and sets *out to the group. Otherwise *out stays empty. */
static rt_err reading_turn(struct reading *reading, struct rt_bytes *out)
{
	struct ps_journal *journal = reading->journal;
	struct ps_segment **current = &journal->segments[journal->current];
	if (reading->rewritten) {
		reading->rewritten = false;
		RT_TRY(ps_segment_sync(*current, reading->info));
	}
	if (journal->spares > 0) {
		RT_TRY(reading_group(reading, current[1], PS_SEGMENT_HEAD, out));
	}
	if (out->size > 0) {
		ps_journal_advance(journal);
	}
	return RT_OK;
}

static rt_err reading_groups(struct reading *reading)
{
	struct ps_journal *journal = reading->journal;
	for (;;) {
		struct rt_bytes group;
		RT_TRY(reading_group(
			reading, journal->segments[journal->current], journal->at, &group));
		if (group.size == 0) {
			RT_TRY(reading_turn(reading, &group));
		}
		if (group.size == 0) {
			return RT_OK;
		}
		RT_TRY(reading_take(reading, group));
	}
}

/* ---- after the journal's end ---- */

/* Searches [from, upto), which lies beyond the last complete group, for group headers, and collects
 * them in reading->leftovers to be zeroed later. Raises reading->synced to the newest group that
 * they record as synced, which tells damage from a torn write. */
static rt_err reading_search(
	struct reading *reading, const struct ps_segment *segment, uint64_t from, uint64_t upto)
{
	for (uint64_t at = from; at < upto && at + PS_GROUP_HEAD <= segment->size;) {
		struct rt_bytes bytes;
		struct ps_group_head head;
		RT_TRY(reading_look(reading, segment, at, PS_GROUP_HEAD, &bytes));
		bytes.size -= bytes.size % PS_GROUP_ALIGN;
		size_t skip = ps_group_find_head(bytes, segment->salt);
		at += skip;
		if (skip == bytes.size) {
			continue;
		}
		RT_TRY(reading_head(reading, segment, at, &head));
		if (head.number != 0) {
			RT_ARRAY_GROW(reading->leftovers, reading->leftover_cap,
				reading->leftover_count + 1);
			reading->leftovers[reading->leftover_count++] =
				(struct leftover){segment, at};
			reading->synced =
				head.synced > reading->synced ? head.synced : reading->synced;
		}
		at += PS_GROUP_ALIGN;
	}
	ps_segment_forget(segment, from);
	return RT_OK;
}

/* Reports that the next group was synced, but cannot be read. It belongs at the end of the current
 * segment or at the start of the next one; its header shows which, if that has survived. */
static rt_err reading_damaged(struct reading *reading)
{
	const struct ps_journal *journal = reading->journal;
	const struct ps_segment *segment = journal->segments[journal->current];
	uint64_t at = journal->at;
	char *next = ps_segment_path(&journal->home, segment->number + 1);
	char other[80];
	snprintf(other, sizeof(other), " (or the first of %s)", strrchr(next, '/') + 1);
	free(next);
	if (reading->leftover_count > 0) {
		const struct leftover *found = &reading->leftovers[0];
		struct ps_group_head head;
		RT_TRY(reading_head(reading, found->segment, found->at, &head));
		if (head.number == journal->number + 1) {
			segment = found->segment;
			at = found->at;
			other[0] = '\0';
		}
	}
	return rt_errinfo_set(reading->info, RT_E_CORRUPT,
		"%s: write group %llu at byte %llu%s is damaged or missing, but groups up to %llu "
		"were synced",
		segment->path, (unsigned long long)journal->number + 1, (unsigned long long)at,
		other, (unsigned long long)reading->synced);
}

/* Zeroes the group headers that were found beyond the journal's end, so that none of these groups
 * can later appear to follow a new group. */
static rt_err reading_cut(struct reading *reading)
{
	static const uint8_t zeros[PS_GROUP_HEAD];
	for (size_t i = 0; i < reading->leftover_count; i++) {
		const struct leftover *found = &reading->leftovers[i];
		if (i == 0) {
			rt_log(RT_LOG_WARN, "store",
				"%s: dropping the data from byte %llu on, which was never synced "
				"and is half-written, as after a power cut",
				found->segment->path, (unsigned long long)found->at);
		}
		RT_TRY(ps_segment_write(found->segment, found->at,
			rt_bytes_of(zeros, sizeof(zeros)), reading->info));
		if (i + 1 == reading->leftover_count || found[1].segment != found->segment) {
			RT_TRY(ps_segment_sync(found->segment, reading->info));
		}
	}
	return RT_OK;
}

static rt_err reading_end(struct reading *reading)
{
	struct ps_journal *journal = reading->journal;
	uint64_t known = reading->options->synced;
	reading->synced = journal->synced.number > known ? journal->synced.number : known;
	for (size_t i = journal->current; i < journal->count; i++) {
		/* Unsynced writes can only be in the current segment and the next, so search those
		 * two to their ends. In later segments, look for a group only at the start. */
		RT_TRY(reading_search(reading, journal->segments[i],
			i == journal->current ? journal->at : PS_SEGMENT_HEAD,
			i <= journal->current + 1 ? UINT64_MAX : PS_SEGMENT_HEAD + 1));
	}
	if (reading->synced > journal->number) {
		return reading_damaged(reading);
	}
	RT_TRY(reading_cut(reading));
	return journal->synced.number == journal->number
		       ? RT_OK
		       : ps_synced_set(&journal->synced, journal->number, reading->info);
}

static rt_err reading_all(struct reading *reading)
{
	RT_TRY(reading_open_files(reading));
	RT_TRY(reading_groups(reading));
	return reading_end(reading);
}

rt_err ps_journal_open(
	const struct ps_journal_options *options, struct ps_journal **out, struct rt_errinfo *info)
{
	struct reading reading = {
		.options = options, .journal = ps_journal_new(&options->home), .info = info};
	rt_err err = reading_all(&reading);
	free(reading.window);
	free(reading.leftovers);
	if (err != RT_OK) {
		ps_journal_close(reading.journal);
		return err;
	}
	*out = reading.journal;
	return RT_OK;
}
