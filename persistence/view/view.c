/*
 * view.c - the parts of view.h that both databases share: opening, transactions, and the dispatch
 * to a backend.
 */
#include "persistence/view/view.h"

#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include "persistence/view/handle.h"
#include "runtime/base/assert.h"

/* A URL may contain a password, so the error quotes only its scheme. */
const struct ps_view_backend *ps_backend_of(const char *url, struct rt_errinfo *info)
{
	if (strncmp(url, "sqlite:", 7) == 0 && url[7] != '\0') {
		return &ps_backend_sqlite;
	}
	if (strncmp(url, "postgresql://", 13) == 0 || strncmp(url, "postgres://", 11) == 0) {
		return &ps_backend_postgres;
	}
	(void)rt_errinfo_set(info, RT_E_INVAL,
		"\"%.*s...\" is not a valid view URL; expected sqlite:DIRECTORY or "
		"postgresql://USER@HOST/DATABASE",
		(int)(strcspn(url, ":") < 20 ? strcspn(url, ":") : 20), url);
	return NULL;
}

bool ps_view_is_on_disk(const char *url)
{
	return ps_backend_of(url, NULL) == &ps_backend_sqlite;
}

uint64_t ps_view_free_bytes(const char *url)
{
	struct statvfs disk;
	return ps_view_is_on_disk(url) && statvfs(strchr(url, ':') + 1, &disk) == 0
		       ? (uint64_t)disk.f_bavail * disk.f_frsize
		       : UINT64_MAX;
}

/* ---- opening ---- */
static struct ps_view *view_make(
	const struct ps_view_options *options, const struct ps_view_backend *backend)
{
	struct ps_view *view = RT_MUST(calloc(1, sizeof(*view)));
	view->backend = backend;
	view->projection = options->projection;
	view->shard_count = options->shard_count;
	view->instead_of = options->instead_of;
	view->repairs = options->repairs;
	view->lock = -1;
	ps_view_slot_name(view->name, options->projection->name, options->slot);
	view->url = RT_MUST(strdup(options->url));
	view->instance = RT_MUST(strdup(options->instance));
	view->advanced = RT_MUST(calloc(options->shard_count, sizeof(*view->advanced)));
	view->marks = RT_MUST(calloc(options->shard_count, sizeof(*view->marks)));
	view->moved = RT_MUST(calloc(options->shard_count, sizeof(*view->moved)));
	ps_schema_init(&view->schema, backend->dialect, options->projection);
	view->tx.view = view;
	ps_write_set_init(&view->tx.write_set, &view->schema);
	return view;
}

static rt_err check_options(const struct ps_view_options *options, struct rt_errinfo *info)
{
	if (options->shard_count == 0 || options->instance == NULL ||
		options->instance[0] == '\0') {
		return rt_errinfo_set(info, RT_E_INVAL,
			"cannot open a view without a shard count and an instance name");
	}
	return ps_view_check(options->projection, info);
}

static rt_err open_any(const struct ps_view_options *options, bool build, struct ps_view **out,
	struct rt_errinfo *info)
{
	RT_TRY(check_options(options, info));
	const struct ps_view_backend *backend = ps_backend_of(options->url, info);
	if (backend == NULL) {
		return RT_E_INVAL;
	}
	struct ps_view *view = view_make(options, backend);
	rt_err err = build ? backend->build(view, info) : backend->open(view, info);
	if (err == RT_OK && !build) {
		err = ps_meta_adopt(view, info);
	}
	if (err == RT_OK && view->state == PS_VIEW_READY) {
		err = ps_committed_check(view, info);
	}
	if (err != RT_OK) {
		view->spoiled = true;
		ps_view_close(view);
		return err;
	}
	*out = view;
	return RT_OK;
}

rt_err ps_view_open(const struct ps_view_options *options, struct ps_view **out,
	enum ps_view_state *out_state, struct rt_errinfo *info)
{
	RT_TRY(open_any(options, false, out, info));
	if (out_state != NULL) {
		*out_state = (*out)->state;
	}
	return RT_OK;
}

rt_err ps_view_still_wanted(const struct ps_view *view, uint64_t live, struct rt_errinfo *info)
{
	return view->instead_of == 0 || live == view->instead_of
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_FENCED,
				 "the view's generation %llu has already been replaced by another "
				 "instance",
				 (unsigned long long)view->instead_of);
}

rt_err ps_view_build(
	const struct ps_view_options *options, struct ps_view **out, struct rt_errinfo *info)
{
	return open_any(options, true, out, info);
}

void ps_view_close(struct ps_view *view)
{
	if (view == NULL) {
		return;
	}
	ps_view_rollback(view);
	ps_committed_forget(view);
	view->backend->close(view);
	ps_write_set_done(&view->tx.write_set);
	ps_schema_done(&view->schema);
	free(view->advanced);
	free(view->marks);
	free(view->moved);
	free(view->instance);
	free(view->url);
	free(view);
}

uint64_t ps_view_created_ms(const struct ps_view *view)
{
	return view->created_ms;
}

uint64_t ps_view_generation(const struct ps_view *view)
{
	return view->generation;
}

const struct rt_errinfo *ps_view_damage(const struct ps_view *view)
{
	return &view->damage;
}

/* ---- writing ---- */
rt_err ps_view_connect(struct ps_view *view, struct rt_errinfo *info)
{
	ps_sql_close_if_lost(&view->sql);
	return view->sql != NULL ? RT_OK : view->backend->reopen(view, info);
}

static rt_err view_usable(struct ps_view *view, struct rt_errinfo *info)
{
	if (view->state != PS_VIEW_READY) {
		return rt_errinfo_set(info, RT_E_VERSION,
			"view of %s: the stored version differs from the projection's version; "
			"rebuild the view",
			view->projection->name);
	}
	if (view->spoiled) {
		return rt_errinfo_set(
			info, RT_E_IO, "the view's rebuild has failed and must be restarted");
	}
	return ps_view_connect(view, info);
}

rt_err ps_view_begin(struct ps_view *view, struct rt_errinfo *info)
{
	RT_ASSERT(!view->begun);
	RT_TRY(view_usable(view, info));
	ps_write_set_reset(&view->tx.write_set);
	ps_view_mark(view);
	view->begun = true;
	return RT_OK;
}

struct troupe_tx *ps_view_tx(struct ps_view *view)
{
	return &view->tx;
}

const char *ps_view_failure(const struct ps_view *view)
{
	return view->tx.failure[0] == '\0' ? NULL : view->tx.failure;
}

bool ps_view_unavailable(const struct ps_view *view)
{
	return view->tx.unavailable;
}

void ps_view_mark(struct ps_view *view)
{
	ps_write_set_mark(&view->tx.write_set);
	view->tx.failed = view->tx.unavailable = false;
	view->tx.failure[0] = '\0';
}

void ps_view_undo(struct ps_view *view)
{
	ps_write_set_undo(&view->tx.write_set);
	view->tx.failed = false; /* the error text in tx.failure is kept, for ps_view_failure */
}

void ps_view_advance(struct ps_view *view, uint32_t shard, uint64_t offset, uint32_t mark)
{
	RT_ASSERT(view->begun && shard < view->shard_count && offset != 0);
	if (view->advanced[shard] == 0) {
		view->moved[view->moved_count++] = shard;
	}
	view->advanced[shard] = offset;
	view->marks[shard] = ps_meta_mark(offset, mark);
}

rt_err ps_view_enter(struct ps_view *view, struct rt_errinfo *info)
{
	RT_ASSERT(view->begun);
	if (view->in_db) {
		return RT_OK;
	}
	RT_TRY(ps_sql_script(view->sql, view->sql->ops->begin, info));
	const rt_err err = ps_committed_check(view, info);
	view->in_db = err == RT_OK;
	return view->in_db ? RT_OK : ps_sql_end(view->sql, err, info);
}

/* Adds the table's name to a write error. An "out of range" error is reported as the overflow of a
 * sum, because the written values themselves have been validated. */
static rt_err tell_table(const struct ps_view_table *table, rt_err err, struct rt_errinfo *info)
{
	bool sum = info != NULL && (strstr(info->text, "out of range") != NULL ||
					   strstr(info->text, "cannot store REAL") != NULL);
	return rt_errinfo_wrap(info, err, "table %s%s", table->declared->name,
		sum ? ": a sum overflows 64 bits" : "");
}

static rt_err write_table(struct ps_view *view, uint32_t index, struct rt_errinfo *info)
{
	const struct ps_view_table *table = &view->schema.tables[index];
	rt_err err = RT_OK;
	for (uint32_t how = 0; how < PS_WRITES && err == RT_OK; how++) {
		size_t count;
		struct ps_write_set_row **rows =
			ps_write_set_rows(&view->tx.write_set, index, how, &count);
		if (count == SIZE_MAX) {
			return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
		}
		if (count > 0) {
			err = ps_view_enter(view, info);
		}
		if (count > 0 && err == RT_OK) {
			err = view->sql->ops->write(view->sql, table, how, rows, count, info);
		}
		free(rows);
	}
	return err == RT_OK ? RT_OK : tell_table(table, err, info);
}

rt_err ps_view_classify_error(const struct ps_view *view, rt_err err)
{
	return err == RT_E_INVAL && view->sql->blameless ? RT_E_UNAVAILABLE : err;
}

/* Writes the offsets first, so that a fenced instance fails before it waits for rows that another
 * instance has locked. */
static rt_err view_write_all(struct ps_view *view, struct rt_errinfo *info)
{
	if (view->tx.failed) {
		return rt_errinfo_set(info, RT_E_INVAL, "the projection failed on an event: %s",
			view->tx.failure);
	}
	if (view->moved_count > 0) {
		RT_TRY(ps_view_enter(view, info));
		RT_TRY(view->backend->advance(view, info));
	}
	for (uint32_t i = 0; i < view->schema.table_count; i++) {
		RT_TRY(write_table(view, i, info));
	}
	return RT_OK;
}

static void view_end(struct ps_view *view)
{
	for (uint32_t i = 0; i < view->moved_count; i++) {
		view->advanced[view->moved[i]] = 0;
	}
	view->moved_count = 0;
	view->in_db = view->begun = false;
	ps_sql_close_if_lost(&view->sql);
}

rt_err ps_view_commit(struct ps_view *view, struct rt_errinfo *info)
{
	RT_ASSERT(view->begun);
	bool failed = view->tx.failed;
	view->sql->blameless = false; /* ps_view_begin has connected */
	rt_err err = view_write_all(view, info);
	if (view->in_db) {
		err = ps_committed_end(view, err, info);
	}
	if (err == RT_OK && view->forgets && view->sql->ops->purge != NULL) {
		const rt_err purged = ps_sql_script(view->sql, view->sql->ops->purge, NULL);
		/* If truncating the WAL fails, the next commit retries. */
		view->forgets = purged != RT_OK;
	}
	err = failed ? err : ps_view_classify_error(view, err);
	view_end(view);
	return err == RT_OK ? RT_OK
			    : rt_errinfo_wrap(info, err, "view of %s", view->projection->name);
}

void ps_view_rollback(struct ps_view *view)
{
	if (view->in_db && view->sql != NULL) {
		view->sql->ops->rollback(view->sql);
	}
	view_end(view);
}

/* Sets the offsets. With clear_tables, also deletes all rows and parked events. */
static rt_err view_reset(
	struct ps_view *view, const uint64_t *offsets, bool clear_tables, struct rt_errinfo *info)
{
	RT_TRY(ps_committed_check(view, info));
	ps_committed_forget(view);
	for (uint32_t i = 0; i < view->shard_count; i++) {
		struct troupe_value values[] = {troupe_integer((int64_t)offsets[i]),
			troupe_integer(i), troupe_text(view->instance)};
		struct ps_sql_query query = {.text = "UPDATE troupe_offsets SET pos = $1, mark = 0 "
						     "WHERE shard = $2 AND owner = $3",
			.parameters = values,
			.count = 3};
		RT_TRY(ps_sql_run(view->sql, &query, info));
		if (query.changed != 1) {
			return rt_errinfo_set(info, RT_E_FENCED,
				"cannot reset offsets: shard %u is not assigned to instance %s", i,
				view->instance);
		}
	}
	for (uint32_t i = 0; clear_tables && i < view->schema.table_count; i++) {
		RT_TRY(ps_sql_printf(view->sql, info, "DELETE FROM \"%s\"",
			view->schema.tables[i].declared->name));
	}
	if (clear_tables) {
		RT_TRY(ps_meta_set(view->sql, PS_META_SKIPPED, "0", info));
		RT_TRY(ps_sql_script(view->sql, "DELETE FROM troupe_parked", info));
	}
	return RT_OK;
}

rt_err ps_view_reset(
	struct ps_view *view, const uint64_t *offsets, bool clear_tables, struct rt_errinfo *info)
{
	RT_ASSERT(!view->begun);
	rt_err err = view_usable(view, info);
	if (err == RT_OK) {
		err = view->backend->check(view, info);
	}
	if (err == RT_OK) {
		err = ps_sql_script(view->sql, view->sql->ops->begin, info);
	}
	if (err == RT_OK) {
		err = ps_committed_end(view, view_reset(view, offsets, clear_tables, info), info);
	}
	ps_sql_close_if_lost(&view->sql);
	return err;
}

/* ---- generations ---- */
rt_err ps_view_seal(struct ps_view *view, struct rt_errinfo *info)
{
	RT_ASSERT(!view->begun);
	if (view->phase != PS_PHASE_BUILDING) {
		return RT_OK;
	}
	RT_TRY(view_usable(view, info));
	RT_TRY(view->backend->seal(view, info));
	view->phase = PS_PHASE_SEALED;
	ps_write_set_unwatch(&view->tx.write_set);
	return RT_OK;
}

rt_err ps_view_swap(struct ps_view *view, struct rt_errinfo *info)
{
	RT_ASSERT(!view->begun);
	if (view->phase != PS_PHASE_SEALED) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"cannot make a generation live before its build is finished (sealed)");
	}
	RT_TRY(view_usable(view, info));
	RT_TRY(view->backend->swap(view, info));
	view->phase = PS_PHASE_LIVE;
	return RT_OK;
}

rt_err ps_view_replace(struct ps_view *view, struct rt_errinfo *info)
{
	view->apart = true;
	return ps_view_swap(view, info);
}

rt_err ps_view_swap_back(const struct ps_view_options *options, struct rt_errinfo *info)
{
	RT_TRY(check_options(options, info));
	const struct ps_view_backend *backend = ps_backend_of(options->url, info);
	char name[PS_SLOT_NAME_MAX];
	ps_view_slot_name(name, options->projection->name, options->slot);
	return backend == NULL ? RT_E_INVAL : backend->swap_back(options->url, name, info);
}

rt_err ps_view_sizes(struct ps_view *view, struct ps_view_sizes *out, struct rt_errinfo *info)
{
	RT_ASSERT(!view->begun);
	*out = (struct ps_view_sizes){0};
	RT_TRY(ps_view_connect(view, info));
	return view->backend->sizes(view, out, info);
}

rt_err ps_view_drop_old(struct ps_view *view, struct rt_errinfo *info)
{
	RT_ASSERT(!view->begun && view->phase == PS_PHASE_LIVE);
	RT_TRY(ps_view_connect(view, info));
	return view->backend->drop_old(view, info);
}

rt_err ps_view_drop_slot(struct ps_view *view, uint32_t slot, struct rt_errinfo *info)
{
	char name[PS_SLOT_NAME_MAX];
	ps_view_slot_name(name, view->projection->name, slot);
	RT_ASSERT(!view->begun && strcmp(name, view->name) != 0);
	RT_TRY(ps_view_connect(view, info));
	return view->backend->drop_slot(view, name, info);
}
