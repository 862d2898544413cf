/*
 * segment.h - one file of the journal, such as "000012.journal". Private to this module.
 *
 * A segment is filled with zeros before its first use, or is recycled. Syncing a write into it
 * therefore changes no metadata, which is the cheapest kind of sync and needs no disk space.
 *
 * Format:  one page with magic, store id, number, salt and checksum, followed by groups (group.h).
 *          Each use of a file has a new random salt that the groups' checksums include. Leftovers
 *          of an earlier use, or bytes in a user's event, are thus never mistaken for a group.
 * Threads: any thread may call these functions, which block.
 * Failure: RT_E_IO or RT_E_NOSPACE, with the path in `info`.
 */
#ifndef PERSISTENCE_JOURNAL_SEGMENT_H
#define PERSISTENCE_JOURNAL_SEGMENT_H

#include <stdatomic.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define PS_PAGE           4096u
#define PS_SEGMENT_HEAD   PS_PAGE
#define PS_SEGMENT_ENDING ".journal"
#define PS_SEGMENT_FRESH  "journal.new" /* a segment's name while it is being created */

/* The directory of a journal, and the id of the store that owns it. */
struct ps_journal_dir {
	const char *dir;
	const char *id; /* 32 characters */
};

struct ps_segment {
	int fd;
	char *path;
	uint64_t number, salt;
	uint64_t size; /* size of the file in bytes */
	/* The segment's position in the journal, set by journal.c when its first group is
	 * written. */
	uint64_t base, first_group;
	_Atomic uint64_t span; /* how many journal bytes from `base` on are in this file */
};

/* Returns the malloc'd path of the segment with this number. */
char *ps_segment_path(const struct ps_journal_dir *home, uint64_t number);
/* Creates a segment file of `size` bytes, atomically and durably. */
rt_err ps_segment_make(const struct ps_journal_dir *home, uint64_t number, uint64_t size,
	struct ps_segment **out, struct rt_errinfo *info);
/* Turns a segment that is no longer needed into an empty segment with a new number. */
rt_err ps_segment_recycle(struct ps_segment *segment, const struct ps_journal_dir *home,
	uint64_t number, struct rt_errinfo *info);
/* Opens a segment. Returns RT_E_NOTFOUND if it is missing, and RT_E_CORRUPT if its header is
 * damaged or belongs to another file. */
rt_err ps_segment_open(const struct ps_journal_dir *home, uint64_t number, struct ps_segment **out,
	struct rt_errinfo *info);
void ps_segment_close(struct ps_segment *segment);

/* Reads exactly `size` bytes. Returns RT_E_CORRUPT if the file is too short. */
rt_err ps_segment_read(const struct ps_segment *segment, uint64_t at, uint8_t *to, size_t size,
	struct rt_errinfo *info);
rt_err ps_segment_write(const struct ps_segment *segment, uint64_t at, struct rt_bytes bytes,
	struct rt_errinfo *info);
rt_err ps_segment_sync(const struct ps_segment *segment, struct rt_errinfo *info);
/* Evicts the segment's pages from position `at` on from the page cache. Large reads and writes
 * leave pages of up to 2 MiB there, and each sync of a small group would have to scan a whole such
 * page. */
void ps_segment_forget(const struct ps_segment *segment, uint64_t at);

#endif
