/* standby.c - a bulk load with the store's background threads, and the cloning of its files. */
#include "persistence/standby.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/index/chunk.h"
#include "persistence/index/reindex.h"
#include "persistence/log/checkpoint.h"
#include "persistence/sweep/sweep.h"
#include "persistence/tuning.h"
#include "runtime/base/assert.h"

#define SAVE_RECORDS (1u << 20) /* at most so many are indexed again after a crash */
#define WAIT_MS      5u

rt_err ps_standby_open(
	struct ps_standby *standby, const char *dir, uint32_t shard_count, struct rt_errinfo *info)
{
	const struct ps_store_options options = {
		.dir = dir, .create = true, .shard_count = shard_count, .leave_tail = true};
	*standby = (struct ps_standby){0};
	RT_TRY(ps_store_open(&options, &standby->store, info));
	standby->load = ps_bulk_load_new(standby->store, false);
	standby->threads = ps_checkpointer_start(standby->store);
	return standby->threads != NULL ? ps_standby_commit(standby, info)
					: rt_errinfo_set(info, RT_E_NOMEM, "cannot start a thread");
}

void ps_standby_close(struct ps_standby *standby)
{
	ps_checkpointer_stop(standby->threads);
	ps_bulk_load_free(standby->load);
	ps_store_close(standby->store);
	*standby = (struct ps_standby){0};
}

rt_err ps_standby_add(
	struct ps_standby *standby, uint32_t shard, struct rt_bytes record, struct rt_errinfo *info)
{
	struct ps_store *store = standby->store;
	while (ps_checkpoint_is_behind(store)) {
		RT_TRY(ps_db_writable(store, info));
		uv_sleep(WAIT_MS);
	}
	if (ps_store_space_low(store) || store->checkpoint.waits) {
		return rt_errinfo_set(info, RT_E_NOSPACE,
			"%s has too little disk space, or a damaged file", store->dir);
	}
	return ps_bulk_load_add(standby->load, shard, record, info);
}

rt_err ps_standby_commit(struct ps_standby *standby, struct rt_errinfo *info)
{
	struct ps_store *store = standby->store;
	RT_TRY(ps_bulk_load_flush(standby->load, info));
	RT_TRY(ps_reindex(store, info));
	ps_tuning_pace_compactions(store);
	ps_store_update_space(store);
	if (store->counts.appended_records < standby->saved_records + SAVE_RECORDS) {
		return RT_OK;
	}
	standby->saved_records = store->counts.appended_records;
	return ps_chunk_save(store, false, info);
}

bool ps_standby_is_sweeping(const struct ps_standby *standby)
{
	bool is = false;
	for (uint32_t i = 0; !is && i < standby->store->shard_count; i++) {
		const struct ps_sweep_status sweep = ps_sweep_status_of(standby->store, i);
		is = sweep.applied < sweep.newest || sweep.applied < sweep.patched ||
		     sweep.has_residue;
	}
	return is;
}

static rt_err standby_clone_file(const char *from, const char *to, struct rt_errinfo *info)
{
	uv_fs_t request;
	if (rt_bytes_has_suffix(rt_bytes_str(from), ".sst") && link(from, to) == 0) {
		return RT_OK;
	}
	const int code = uv_fs_copyfile(NULL, &request, from, to, UV_FS_COPYFILE_FICLONE, NULL);
	uv_fs_req_cleanup(&request);
	const int fd = code == 0 ? open(to, O_RDONLY | O_CLOEXEC) : -1;
	if (fd < 0) {
		return ps_file_failed(info, "copy to", to, code != 0 ? code : -errno);
	}
	const rt_err err = ps_file_sync(fd, to, info);
	(void)close(fd);
	return err;
}

rt_err ps_standby_clone(const char *dir, const char *to, struct rt_errinfo *info)
{
	char *roots[] = {ps_path(dir, "db"), NULL};
	FTS *tree = RT_MUST(fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, NULL));
	rt_err err = RT_OK;
	for (const FTSENT *entry; err == RT_OK && (entry = fts_read(tree)) != NULL;) {
		char *path = ps_concat(to, entry->fts_path + strlen(dir));
		err = entry->fts_info == FTS_D    ? ps_dir_make(path, info)
		      : entry->fts_info == FTS_DP ? ps_dir_sync(path, info)
						  : standby_clone_file(entry->fts_path, path, info);
		free(path);
	}
	(void)fts_close(tree);
	free(roots[0]);
	return err;
}
