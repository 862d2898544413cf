/*
 * sorter.h - an external merge sort of keys and values, in the byte order of the keys.
 *
 * Entries collect in a buffer. Whenever the buffer is full, they are sorted and appended to a
 * temporary file as one run. The file has no name, so it disappears however the process ends.
 *
 * Memory:  run_bytes while entries are added. While they are read, about as much, or one entry for
 *          each run if that is more.
 * Threads: one.
 */
#ifndef CMD_TROUPE_IMPORT_SORTER_H
#define CMD_TROUPE_IMPORT_SORTER_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

struct tr_sorter;

/* `directory` is where the temporary file goes, and must outlive the sorter. */
struct tr_sorter *tr_sorter_new(const char *directory, size_t run_bytes);
void tr_sorter_free(struct tr_sorter *sorter);

/* Copies an entry. Returns RT_E_IO if the temporary file cannot be written. */
rt_err tr_sorter_add(struct tr_sorter *sorter, struct rt_bytes key, struct rt_bytes value,
	struct rt_errinfo *info);
/* Starts reading at the first entry. May be called again, but no entry may be added afterwards. */
rt_err tr_sorter_rewind(struct tr_sorter *sorter, struct rt_errinfo *info);
/* Reads the next entry, which is valid until the next call. Returns RT_E_NOTFOUND at the end. */
rt_err tr_sorter_next(struct tr_sorter *sorter, struct rt_bytes *out_key,
	struct rt_bytes *out_value, struct rt_errinfo *info);

#endif
