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
	PS_SQLITE_BUILD, /* fast, alone, not crash-safe; makes the file */
	PS_SQLITE_WRITE, /* WAL, alone among writers */
	PS_SQLITE_READ   /* of a WAL file */
};

/* RT_E_CORRUPT: not a database, or not one of ours. RT_E_NOTFOUND: no such file (not BUILD). */
rt_err ps_sqlite_open(
	const char *path, enum ps_sqlite_mode mode, struct ps_sql **out, struct rt_errinfo *info);
/* Only single statements that read are let through, and not beyond the deadline (rt_clock_now_ns);
 * 0: everything again. */
void ps_sqlite_restrict(struct ps_sql *sql, uint64_t deadline_ns);

/* ---- DIR/NAME ---- */
/* view-<n>.db is complete; build-<n>.db is one that nobody can use but its builder. CURRENT names
 * the live one and the kept one; it is replaced by rename. */
struct ps_current {
	uint64_t live, kept; /* 0: none */
};
char *ps_view_dir(const char *url, const char *name);
char *ps_view_file(const char *dir, const char *kind, uint64_t generation); /* "view", "build" */
/* live 0: there is no CURRENT. */
rt_err ps_current_read(const char *dir, struct ps_current *out, struct rt_errinfo *info);
rt_err ps_current_write(const char *dir, const struct ps_current *current, struct rt_errinfo *info);
/* A number that changes with CURRENT; 0: there is none. */
uint64_t ps_current_stamp(const char *dir);
struct ps_view_files {
	uint64_t highest;    /* number of any file */
	uint64_t unfinished; /* the highest complete one that is neither live nor kept; 0: none */
};
rt_err ps_view_scan(const char *dir, const struct ps_current *current, struct ps_view_files *out,
	struct rt_errinfo *info);
/* Removes the files of all generations but the live one, the kept one and this one. */
rt_err ps_view_clean(const char *dir, const struct ps_current *current, uint64_t generation,
	struct rt_errinfo *info);
rt_err ps_view_file_remove(
	const char *dir, const char *kind, uint64_t generation, struct rt_errinfo *info);
/* build-<n>.db, closed, becomes view-<n>.db, durably. */
rt_err ps_view_file_seal(const char *dir, uint64_t generation, struct rt_errinfo *info);
/* The right to write a generation, or (0) to change CURRENT and what generations there are; given
 * back by close(), also when the process is killed. The latter waits, for a generation RT_E_AGAIN
 * is the answer when another has it. */
rt_err ps_view_lock(const char *dir, uint64_t generation, int *out_file, struct rt_errinfo *info);
/* Does a handle, of this process or another, have the right to write that generation? */
bool ps_view_is_locked(const char *dir, uint64_t generation);
/* Adds the bytes of all generations, with their logs. A missing directory has none. */
void ps_view_measure(
	const char *dir, const struct ps_current *current, struct ps_view_sizes *sizes);

#endif
