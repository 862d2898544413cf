/*
 * sqlite.h - the SQLite implementation of sql.h, and the files that hold generations. Private to
 * this directory.
 *
 * Exactly one connection writes and checkpoints a file, and readers never do. SQLite before 3.51.3
 * can lose committed pages if two connections write or checkpoint one WAL at the same time.
 */
#ifndef PERSISTENCE_VIEW_SQLITE_H
#define PERSISTENCE_VIEW_SQLITE_H

#include "persistence/view/sql.h"

enum ps_sqlite_mode {
	PS_SQLITE_BUILD, /* creates the file; exclusive and fast, but not crash-safe */
	PS_SQLITE_WRITE, /* the only writer of a file in WAL mode */
	PS_SQLITE_READ   /* a reader of a file in WAL mode */
};

/* Opens a database file. Returns RT_E_CORRUPT if it is damaged or not a view, and RT_E_NOTFOUND if
 * it is missing and the mode is not PS_SQLITE_BUILD. */
rt_err ps_sqlite_open(
	const char *path, enum ps_sqlite_mode mode, struct ps_sql **out, struct rt_errinfo *info);
/* Allows only read-only statements from now on, and interrupts them when rt_clock_now_ns passes the
 * deadline. A deadline of 0 lifts both restrictions. */
void ps_sqlite_restrict(struct ps_sql *sql, uint64_t deadline_ns);
/* Reads all used pages of a file. Returns RT_E_CORRUPT if it is damaged or missing. *out_checked
 * says whether its pages have checksums. */
rt_err ps_sqlite_verify(const char *path, bool *out_checked, struct rt_errinfo *info);
/* Implements ps_view_scrub for the file's writer. */
bool ps_sqlite_scrub(struct ps_sql *sql, uint32_t pages);

/* ---- the files in DIR/NAME ----
 * view-<n>.db is a sealed generation, and build-<n>.db a generation that only its builder can use.
 * The file CURRENT names the live and the kept generation, and is replaced by a rename. */
struct ps_current {
	uint64_t live, kept; /* 0 if there is no such generation */
};
/* Return malloc'd paths. `kind` is "view" or "build". */
char *ps_view_dir(const char *url, const char *name);
char *ps_view_file(const char *dir, const char *kind, uint64_t generation);
/* Reads CURRENT. out->live is 0 if the file does not exist. */
rt_err ps_current_read(const char *dir, struct ps_current *out, struct rt_errinfo *info);
rt_err ps_current_write(const char *dir, const struct ps_current *current, struct rt_errinfo *info);
/* Returns a number that changes whenever CURRENT is replaced, or 0 if the file does not exist. */
uint64_t ps_current_stamp(const char *dir);
struct ps_view_files {
	uint64_t highest; /* the highest generation that has a file */
	/* The highest generation whose interrupted build can be resumed, or 0. Such a generation is
	 * sealed, so its file is crash-safe. It is neither the live generation nor the previous
	 * one, and was not abandoned by swapping back to an earlier generation. */
	uint64_t unfinished;
};
rt_err ps_view_scan(const char *dir, const struct ps_current *current, struct ps_view_files *out,
	struct rt_errinfo *info);
/* Removes the files of all generations but the live one, the previous one and `generation`. */
rt_err ps_view_clean(const char *dir, const struct ps_current *current, uint64_t generation,
	struct rt_errinfo *info);
rt_err ps_view_file_remove(
	const char *dir, const char *kind, uint64_t generation, struct rt_errinfo *info);
/* Prepares to swap back to the previous generation; `next` is what CURRENT will then say. Flags the
 * abandoned generation (next->kept) as rejected, and clears that flag of next->live. A rejected
 * generation is not chosen as the live generation if CURRENT is lost. */
rt_err ps_view_file_reject(const char *dir, const struct ps_current *next, struct rt_errinfo *info);
/* Syncs build-<n>.db, which must be closed, and durably renames it to view-<n>.db. */
rt_err ps_view_file_seal(const char *dir, uint64_t generation, struct rt_errinfo *info);
/* Takes a generation's write lock, or returns RT_E_AGAIN if another handle holds it. With a
 * `generation` of 0, waits for the lock that guards CURRENT and the set of generations. Closing
 * *out_file releases the lock, as does the end of the process. */
rt_err ps_view_lock(const char *dir, uint64_t generation, int *out_file, struct rt_errinfo *info);
/* Returns true if a handle of any process holds the generation's write lock. */
bool ps_view_is_locked(const char *dir, uint64_t generation);
/* Adds the sizes of all generations, including their WAL files, to *sizes. A missing directory adds
 * nothing. */
void ps_view_measure(
	const char *dir, const struct ps_current *current, struct ps_view_sizes *sizes);

#endif
