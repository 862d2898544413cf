/*
 * sqlite.c - generations in SQLite. Each is a file, and CURRENT names the live one. If the process
 * is killed at any step, the next ps_view_open or ps_view_build continues from the files that are
 * left.
 */
#include "persistence/view/sqlite.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/view/handle.h"
#include "runtime/base/clock.h"

static void sqlite_release(int *lock)
{
	if (*lock >= 0) {
		close(*lock);
	}
	*lock = -1;
}

static rt_err sqlite_open_file(const char *dir, uint64_t generation, enum ps_sqlite_mode mode,
	struct ps_sql **out, struct rt_errinfo *info)
{
	char *path = ps_view_file(dir, mode == PS_SQLITE_BUILD ? "build" : "view", generation);
	rt_err err = ps_sqlite_open(path, mode, out, info);
	free(path);
	return err;
}

static rt_err sqlite_connect(
	struct ps_view *view, enum ps_sqlite_mode mode, struct rt_errinfo *info)
{
	struct rt_errinfo why = {0};
	rt_err err = sqlite_open_file(view->dir, view->generation, mode, &view->sql, &why);
	if (err == RT_OK) {
		view->sql->damage = &view->damage;
		return RT_OK;
	}
	if (view->phase == PS_PHASE_LIVE && (err == RT_E_CORRUPT || err == RT_E_NOTFOUND)) {
		(void)rt_errinfo_set(&view->damage, RT_E_CORRUPT, "%s", why.text);
	}
	return rt_errinfo_set(info, err, "%s", why.text);
}

/* Adds triggers that make an older Troupe, which writes without checksums, reveal itself. Such a
 * program is detected only when it writes the file's first page (page_checksums.h), as every schema
 * change does. The triggers fire on the rows that an older Troupe changes first, and allocate
 * pages, which changes the page count in the first page. */
static rt_err sqlite_add_triggers(struct ps_sql *sql, struct rt_errinfo *info)
{
	static const char *const changes[] = {"INSERT ON troupe_view", "UPDATE ON troupe_view",
		"DELETE ON troupe_view", "INSERT ON troupe_settings", "UPDATE ON troupe_settings",
		"DELETE ON troupe_settings", "UPDATE OF owner ON troupe_offsets"};
	RT_TRY(ps_sql_script(sql, "CREATE TABLE troupe_touch (filler BLOB)", info));
	for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
		RT_TRY(ps_sql_printf(sql, info,
			"CREATE TRIGGER troupe_touch_%zu AFTER %s BEGIN INSERT INTO troupe_touch "
			"VALUES (zeroblob(4096)); DELETE FROM troupe_touch; END",
			i, changes[i]));
	}
	return RT_OK;
}

/* Creates build-<generation>.db with empty tables. */
static rt_err make_file(struct ps_view *view, struct rt_errinfo *info)
{
	RT_TRY(ps_view_file_remove(view->dir, "build", view->generation, info));
	RT_TRY(ps_view_file_remove(view->dir, "view", view->generation, info));
	RT_TRY(sqlite_connect(view, PS_SQLITE_BUILD, info));
	RT_TRY(ps_sql_script(view->sql, view->sql->ops->begin, info));
	rt_err err = ps_meta_create(view, info);
	return ps_sql_end(
		view->sql, err == RT_OK ? sqlite_add_triggers(view->sql, info) : err, info);
}

/* Turns the build's file into a crash-safe file that other connections can read. */
static rt_err seal_file(struct ps_view *view, struct rt_errinfo *info)
{
	rt_err err = ps_sql_script(view->sql, "PRAGMA journal_mode=DELETE", info);
	ps_sql_close(&view->sql);
	RT_TRY(err);
	RT_TRY(ps_view_file_seal(view->dir, view->generation, info));
	return sqlite_connect(view, PS_SQLITE_WRITE, info);
}

/* Recreates the file CURRENT, which names the live generation, if it is missing. It then names the
 * newest generation that was fully built and not swapped back from, or else a new, empty one. */
static rt_err make_current(
	struct ps_view *view, struct ps_current *current, struct rt_errinfo *info)
{
	struct ps_view_files found;
	RT_TRY(ps_view_scan(view->dir, current, &found, info));
	view->generation = found.unfinished;
	if (found.unfinished == 0) {
		view->generation = found.highest + 1;
		rt_err err = make_file(view, info);
		if (err == RT_OK) {
			err = seal_file(view, info);
		}
		ps_sql_close(&view->sql);
		RT_TRY(err);
	}
	current->live = view->generation;
	return ps_current_write(view->dir, current, info);
}

static rt_err open_live(struct ps_view *view, struct ps_current *current, struct rt_errinfo *info)
{
	RT_TRY(ps_current_read(view->dir, current, info));
	if (current->live == 0) {
		RT_TRY(make_current(view, current, info));
	}
	view->generation = current->live;
	RT_TRY(ps_view_lock(view->dir, view->generation, &view->lock, info));
	rt_err err = sqlite_connect(view, PS_SQLITE_WRITE, info);
	return err == RT_E_NOTFOUND
		       ? rt_errinfo_wrap(info, RT_E_CORRUPT,
				 "cannot open the database that the view's file CURRENT names")
		       : err;
}

/* Runs `step` under the lock that guards the view's file CURRENT. `step` reads that file into
 * `current`. */
static rt_err in_directory(struct ps_view *view,
	rt_err (*step)(struct ps_view *view, struct ps_current *current, struct rt_errinfo *info),
	struct rt_errinfo *info)
{
	struct ps_current current;
	int lock = -1;
	RT_TRY(ps_view_lock(view->dir, 0, &lock, info));
	rt_err err = step(view, &current, info);
	sqlite_release(&lock);
	return err;
}

static rt_err sqlite_open_view(struct ps_view *view, struct rt_errinfo *info)
{
	view->dir = ps_view_dir(view->url, view->name);
	view->phase = PS_PHASE_LIVE;
	RT_TRY(ps_dir_make(view->dir, info));
	return in_directory(view, open_live, info);
}

/* ---- building ---- */
static rt_err sqlite_drop_kept(const char *dir, struct ps_current *current, struct rt_errinfo *info)
{
	int lock = -1;
	if (current->kept == 0) {
		return RT_OK;
	}
	RT_TRY(ps_view_lock(dir, current->kept, &lock, info));
	rt_err err = ps_view_file_remove(dir, "view", current->kept, info);
	if (err == RT_OK) {
		current->kept = 0;
		err = ps_current_write(dir, current, info);
	}
	sqlite_release(&lock);
	return err;
}

/* Resumes a generation that was made crash-safe (sealed) but is not live yet. If it is unreadable
 * or its tables were declared differently, deletes it and sets *out_resumed to false. */
static rt_err sqlite_resume(struct ps_view *view, bool *out_resumed, struct rt_errinfo *info)
{
	rt_err err = sqlite_connect(view, PS_SQLITE_WRITE, info);
	*out_resumed = false;
	if (err == RT_OK) {
		err = ps_meta_same(view, out_resumed, info);
	}
	if (err == RT_OK && *out_resumed) {
		view->phase = PS_PHASE_SEALED;
		return ps_meta_own(view, info);
	}
	ps_sql_close(&view->sql);
	view->damage = (struct rt_errinfo){0};
	bool useless = err == RT_OK || err == RT_E_CORRUPT || err == RT_E_VERSION;
	return useless ? ps_view_file_remove(view->dir, "view", view->generation, info) : err;
}

static rt_err build_next(
	struct ps_view *view, const struct ps_view_files *found, struct rt_errinfo *info)
{
	bool resumed = false;
	RT_TRY(ps_view_lock(view->dir, view->generation, &view->lock, info));
	if (found->unfinished != 0) {
		RT_TRY(sqlite_resume(view, &resumed, info));
	}
	return resumed ? RT_OK : make_file(view, info);
}

/* Starts to build a new generation. If an earlier build is not live yet, its generation number is
 * reused, so that competing builders contend for the same lock. */
static rt_err build_live(struct ps_view *view, struct ps_current *current, struct rt_errinfo *info)
{
	struct ps_view_files found;
	rt_err err = ps_current_read(view->dir, current, info);
	if (err == RT_E_CORRUPT && view->repairs) {
		/* Delete the damaged file CURRENT, which names the live generation. The build then
		 * resumes the newest crash-safe generation that no swap-back (rollback) has
		 * rejected. */
		*current = (struct ps_current){0};
		err = ps_file_remove(view->dir, "CURRENT", info);
	}
	RT_TRY(err);
	RT_TRY(ps_view_still_wanted(view, current->live, info));
	RT_TRY(ps_view_scan(view->dir, current, &found, info));
	uint64_t top = current->live > current->kept ? current->live : current->kept;
	view->generation = found.unfinished != 0 ? found.unfinished
			   : found.highest > top ? found.highest
						 : top + 1;
	RT_TRY(build_next(view, &found, info));
	RT_TRY(sqlite_drop_kept(view->dir, current, info));
	return ps_view_clean(view->dir, current, view->generation, info);
}

static rt_err sqlite_build_view(struct ps_view *view, struct rt_errinfo *info)
{
	view->dir = ps_view_dir(view->url, view->name);
	view->phase = PS_PHASE_BUILDING;
	RT_TRY(ps_dir_make(view->dir, info));
	return in_directory(view, build_live, info);
}

static rt_err sqlite_seal(struct ps_view *view, struct rt_errinfo *info)
{
	rt_err err = ps_sql_script(view->sql, view->schema.indexes, info);
	if (err == RT_OK) {
		err = seal_file(view, info);
	}
	view->spoiled = err != RT_OK;
	return err;
}

/* ---- swapping ---- */
static rt_err sqlite_compare_with(struct ps_view *view, uint64_t live, struct rt_errinfo *info)
{
	struct ps_sql *sql = NULL;
	RT_TRY(sqlite_open_file(view->dir, live, PS_SQLITE_READ, &sql, info));
	rt_err err = ps_meta_compare(view, sql, PS_SELECT_OFFSETS, info);
	ps_sql_close(&sql);
	return err;
}

static rt_err sqlite_carry_settings(
	const char *dir, uint64_t from, struct ps_sql *to, struct rt_errinfo *info)
{
	struct ps_settings_place source = {.schema = ""};
	RT_TRY(sqlite_open_file(dir, from, PS_SQLITE_READ, &source.sql, info));
	rt_err err = ps_meta_carry(&source, &(struct ps_settings_place){to, ""}, info);
	ps_sql_close(&source.sql);
	return err;
}

static rt_err sqlite_swap_in(
	struct ps_view *view, struct ps_current *current, struct rt_errinfo *info)
{
	RT_TRY(ps_current_read(view->dir, current, info));
	if (current->live != 0 && !view->apart) {
		RT_TRY(sqlite_compare_with(view, current->live, info));
	}
	if (current->live != 0) {
		rt_err err = sqlite_carry_settings(view->dir, current->live, view->sql, info);
		const bool is_unreadable = err == RT_E_CORRUPT || err == RT_E_NOTFOUND;
		RT_TRY(is_unreadable && view->apart && view->damage.code == RT_OK ? RT_OK : err);
	}
	*current = (struct ps_current){.live = view->generation, .kept = current->live};
	return ps_current_write(view->dir, current, info);
}

static rt_err sqlite_swap(struct ps_view *view, struct rt_errinfo *info)
{
	return in_directory(view, sqlite_swap_in, info);
}

static rt_err carry_to_kept(
	const char *dir, const struct ps_current *current, struct rt_errinfo *info)
{
	int lock = -1;
	struct ps_sql *kept = NULL;
	RT_TRY(ps_view_lock(dir, current->kept, &lock, info));
	rt_err err = sqlite_open_file(dir, current->kept, PS_SQLITE_WRITE, &kept, info);
	if (err == RT_OK) {
		err = sqlite_carry_settings(dir, current->live, kept, info);
		ps_sql_close(&kept);
	}
	sqlite_release(&lock);
	return err;
}

/* Runs `step` on a view's directory, under the lock that guards its file CURRENT. */
static rt_err sqlite_with_lock(const char *dir,
	rt_err (*step)(const char *dir, struct rt_errinfo *info), struct rt_errinfo *info)
{
	int lock = -1;
	RT_TRY(ps_view_lock(dir, 0, &lock, info));
	rt_err err = step(dir, info);
	sqlite_release(&lock);
	return err;
}

static rt_err sqlite_exchange(const char *dir, struct rt_errinfo *info)
{
	struct ps_current current;
	RT_TRY(ps_current_read(dir, &current, info));
	char *path = ps_view_file(dir, "view", current.kept);
	bool kept = current.kept != 0 && ps_exists(path);
	free(path);
	if (!kept) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"%s: cannot swap back: no previous generation of the view is kept", dir);
	}
	RT_TRY(carry_to_kept(dir, &current, info));
	current = (struct ps_current){.live = current.kept, .kept = current.live};
	RT_TRY(ps_view_file_reject(dir, &current, info));
	return ps_current_write(dir, &current, info);
}

static rt_err sqlite_swap_back(const char *url, const char *name, struct rt_errinfo *info)
{
	char *dir = ps_view_dir(url, name);
	rt_err err = ps_dir_make(dir, info);
	if (err == RT_OK) {
		err = sqlite_with_lock(dir, sqlite_exchange, info);
	}
	free(dir);
	return err;
}

/* ---- sizes, and dropping old generations ---- */
static rt_err sqlite_sizes(struct ps_view *view, struct ps_view_sizes *out, struct rt_errinfo *info)
{
	struct ps_current current;
	RT_TRY(ps_current_read(view->dir, &current, info));
	ps_view_measure(view->dir, &current, out);
	for (uint32_t slot = 0; slot < PS_VIEW_SLOTS; slot++) {
		char name[PS_SLOT_NAME_MAX];
		struct ps_view_sizes other = {0};
		ps_view_slot_name(name, view->projection->name, slot);
		if (strcmp(name, view->name) != 0) {
			char *dir = ps_view_dir(view->url, name);
			ps_view_measure(dir, &(struct ps_current){0}, &other);
			out->others += other.building;
			free(dir);
		}
	}
	return RT_OK;
}

/* Drops all generations but the live one, unless a rebuild is running. A running rebuild is
 * recognized by its lock: on the unfinished generation that it has resumed, or else on the highest
 * generation. */
static rt_err sqlite_drop_unused(
	struct ps_view *view, struct ps_current *current, struct rt_errinfo *info)
{
	struct ps_view_files found;
	RT_TRY(ps_current_read(view->dir, current, info));
	RT_TRY(ps_view_scan(view->dir, current, &found, info));
	uint64_t begun = found.unfinished != 0 ? found.unfinished : found.highest;
	if (current->live == 0 || (begun != current->live && ps_view_is_locked(view->dir, begun))) {
		return rt_errinfo_set(info, RT_E_AGAIN,
			"another instance is rebuilding the view of %s", view->name);
	}
	RT_TRY(sqlite_drop_kept(view->dir, current, info));
	return ps_view_clean(view->dir, current, current->live, info);
}

static rt_err sqlite_drop_old(struct ps_view *view, struct rt_errinfo *info)
{
	return in_directory(view, sqlite_drop_unused, info);
}

/* Deletes all generations in a view's directory. The lock files stay, so that an instance which
 * opens the view meanwhile waits until the deletion is complete. */
static rt_err sqlite_empty_slot(const char *dir, struct rt_errinfo *info)
{
	struct ps_current current;
	RT_TRY(ps_current_read(dir, &current, info));
	if (current.live != 0 && ps_view_is_locked(dir, current.live)) {
		return rt_errinfo_set(
			info, RT_E_AGAIN, "%s: another instance is writing this view", dir);
	}
	RT_TRY(ps_file_remove(dir, "CURRENT", info));
	return ps_view_clean(dir, &(struct ps_current){0}, 0, info);
}

static rt_err sqlite_drop_slot(struct ps_view *view, const char *name, struct rt_errinfo *info)
{
	char *dir = ps_view_dir(view->url, name);
	rt_err err = sqlite_with_lock(dir, sqlite_empty_slot, info);
	free(dir);
	return err;
}

/* ---- reopening, closing and fencing ---- */
static rt_err sqlite_reopen(struct ps_view *view, struct rt_errinfo *info)
{
	if (view->phase == PS_PHASE_BUILDING) {
		view->spoiled = true;
		return rt_errinfo_set(
			info, RT_E_IO, "the view's rebuild has failed and must be restarted");
	}
	return sqlite_connect(view, PS_SQLITE_WRITE, info);
}

/* Closes the view. If it is an undamaged, unfinished rebuild, its file is first made crash-safe, so
 * that the next rebuild can resume from it. */
static void sqlite_close_view(struct ps_view *view)
{
	const bool is_damaged = view->damage.code != RT_OK;
	if (view->sql != NULL && view->phase == PS_PHASE_BUILDING && !view->spoiled &&
		!is_damaged) {
		(void)sqlite_seal(view, NULL);
	}
	ps_sql_close(&view->sql);
	if (is_damaged && view->phase == PS_PHASE_SEALED) {
		(void)ps_view_file_remove(view->dir, "view", view->generation, NULL);
	}
	sqlite_release(&view->lock);
	free(view->dir);
	view->dir = NULL;
}

static rt_err sqlite_check(struct ps_view *view, struct rt_errinfo *info)
{
	struct ps_current current;
	if (view->phase != PS_PHASE_LIVE) {
		return RT_OK;
	}
	RT_TRY(ps_current_read(view->dir, &current, info));
	if (current.live != view->generation) {
		return rt_errinfo_set(info, RT_E_FENCED,
			"the view's generation %llu is no longer live",
			(unsigned long long)view->generation);
	}
	return RT_OK;
}

static rt_err sqlite_advance(struct ps_view *view, struct rt_errinfo *info)
{
	RT_TRY(sqlite_check(view, info));
	for (uint32_t i = 0; i < view->moved_count; i++) {
		uint32_t shard = view->moved[i];
		struct troupe_value values[] = {troupe_integer((int64_t)view->advanced[shard]),
			troupe_integer(shard), troupe_text(view->instance),
			troupe_integer(view->marks[shard])};
		struct ps_sql_query query = {
			.text = "UPDATE troupe_offsets SET pos = $1, mark = $4 "
				"WHERE shard = $2 AND owner = $3 AND pos <= $1",
			.parameters = values,
			.count = 4};
		RT_TRY(ps_sql_run(view->sql, &query, info));
		if (query.changed != 1) {
			return rt_errinfo_set(info, RT_E_FENCED,
				"cannot commit: shard %u is not assigned to instance %s, or its "
				"stored offset is already past %llu",
				shard, view->instance, (unsigned long long)view->advanced[shard]);
		}
	}
	return RT_OK;
}

/* ---- damage ---- */
bool ps_view_scrub(struct ps_view *view, uint32_t pages)
{
	return view->backend != &ps_backend_sqlite || view->sql == NULL ||
	       sqlite_check(view, NULL) != RT_OK ||
	       (ps_committed_check(view, NULL) != RT_E_CORRUPT &&
		       ps_sqlite_scrub(view->sql, pages));
}

rt_err ps_view_verify(const char *dir, bool *out_checked, struct rt_errinfo *info)
{
	struct ps_current current = {0};
	RT_TRY(ps_current_stamp(dir) != 0 ? ps_current_read(dir, &current, info) : RT_E_NOTFOUND);
	char *path = ps_view_file(dir, "view", current.live);
	rt_err err = ps_sqlite_verify(path, out_checked, info);
	free(path);
	return err;
}

/* ---- reading ---- */
/* Connects the reader to the live generation, which the file CURRENT names. The stamp that detects
 * a replaced file is taken before the file is read, so a change in between is noticed by the next
 * query. */
static rt_err sqlite_follow(struct ps_view_reader *reader, struct rt_errinfo *info)
{
	struct ps_current current;
	uint64_t stamp = ps_current_stamp(reader->dir);
	if (reader->sql != NULL && !reader->sql->lost && stamp != 0 && stamp == reader->stamp) {
		return RT_OK;
	}
	ps_sql_close(&reader->sql);
	RT_TRY(ps_current_read(reader->dir, &current, info));
	reader->empty = current.live == 0;
	if (reader->empty) {
		return rt_errinfo_set(
			info, RT_E_AGAIN, "%s: the view has not been created yet", reader->dir);
	}
	rt_err err =
		sqlite_open_file(reader->dir, current.live, PS_SQLITE_READ, &reader->sql, info);
	reader->generation = current.live;
	reader->stamp = stamp;
	/* A concurrent swap may have removed the file before or during the open. */
	bool swapped = err != RT_OK && ps_current_stamp(reader->dir) != stamp;
	reader->lacks_file = err == RT_E_NOTFOUND && !swapped;
	return err == RT_E_NOTFOUND || swapped ? RT_E_AGAIN : err;
}

static rt_err sqlite_snapshot(
	struct ps_view_reader *reader, uint32_t timeout_ms, struct rt_errinfo *info)
{
	if (reader->dir == NULL) {
		reader->dir = ps_view_dir(reader->url, reader->name);
	}
	reader->empty = reader->lacks_file = false;
	RT_TRY(sqlite_follow(reader, info));
	RT_TRY(ps_sql_script(reader->sql, "BEGIN", info));
	const rt_err err = ps_committed_check_reader(reader, info);
	if (err != RT_OK) {
		reader->backend->release(reader);
		return err;
	}
	ps_sqlite_restrict(reader->sql, rt_clock_now_ns() + (uint64_t)timeout_ms * 1000000u + 1);
	return RT_OK;
}

static rt_err sqlite_in_use(
	struct ps_view_reader *reader, uint32_t ttl_ms, bool *out, struct rt_errinfo *info)
{
	(void)ttl_ms, (void)info;
	*out = ps_view_is_locked(reader->dir, reader->generation);
	return RT_OK;
}

static void sqlite_release_reader(struct ps_view_reader *reader)
{
	if (reader->sql != NULL) {
		ps_sqlite_restrict(reader->sql, 0);
		reader->sql->ops->rollback(reader->sql);
		ps_sql_close_if_lost(&reader->sql);
	}
}

const struct ps_view_backend ps_backend_sqlite = {
	.dialect = PS_SQLITE,
	.open = sqlite_open_view,
	.build = sqlite_build_view,
	.reopen = sqlite_reopen,
	.close = sqlite_close_view,
	.advance = sqlite_advance,
	.check = sqlite_check,
	.seal = sqlite_seal,
	.swap = sqlite_swap,
	.swap_back = sqlite_swap_back,
	.sizes = sqlite_sizes,
	.drop_old = sqlite_drop_old,
	.drop_slot = sqlite_drop_slot,
	.in_use = sqlite_in_use,
	.snapshot = sqlite_snapshot,
	.release = sqlite_release_reader,
};
