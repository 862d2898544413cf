/* scratch.c - makes and removes the temporary copy of a store that is on a read-only disk. */
#include "persistence/repair/scratch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "persistence/files.h"
#include "runtime/base/file.h"
#include "runtime/base/text.h"

bool ps_scratch_needed(const char *dir)
{
	char *db = ps_path(dir, "db");
	bool needed = access(db, W_OK) != 0 && errno == EROFS;
	free(db);
	return needed;
}

/* Links a table file, and copies any other file. A copy gets write permission, which the original
 * may lack. Returns 0 or a negative errno. */
static int scratch_bring(const char *from, const char *to)
{
	const struct rt_bytes name = rt_bytes_str(from);
	if (rt_bytes_has_suffix(name, ".sst") || rt_bytes_has_suffix(name, ".blob")) {
		return symlink(from, to) == 0 ? 0 : -errno;
	}
	uv_fs_t req;
	int code = uv_fs_copyfile(NULL, &req, from, to, 0, NULL);
	uv_fs_req_cleanup(&req);
	return code == 0 && chmod(to, 0600) != 0 ? -errno : code;
}

static int bring_all(const char *from_dir, const char *to_dir)
{
	uv_fs_t list;
	uv_dirent_t entry;
	int code = uv_fs_scandir(NULL, &list, from_dir, 0, NULL);
	while (code >= 0 && uv_fs_scandir_next(&list, &entry) == 0) {
		char *from = ps_path(from_dir, entry.name);
		char *to = ps_path(to_dir, entry.name);
		code = scratch_bring(from, to);
		free(from);
		free(to);
	}
	uv_fs_req_cleanup(&list);
	return code;
}

rt_err ps_scratch_make(const char *dir, char **out, struct rt_errinfo *info)
{
	const char *base = rt_text_getenv("TMPDIR");
	char *scratch = ps_path(base[0] != '\0' ? base : "/tmp", "troupe-XXXXXX");
	char *absolute = realpath(dir, NULL);
	*out = NULL;
	if (absolute == NULL || mkdtemp(scratch) == NULL) {
		rt_err err = rt_errinfo_set(info, RT_E_IO,
			"%s is on a read-only disk, and the temporary directory %s for a readable "
			"copy cannot be created",
			dir, scratch);
		free(absolute);
		free(scratch);
		return err;
	}
	char *from = ps_path(absolute, "db");
	char *to = ps_path(scratch, "db");
	rt_err err = ps_dir_make(to, info);
	int code = err == RT_OK ? bring_all(from, to) : 0;
	if (code < 0) {
		err = rt_errinfo_set(info, code == UV_ENOSPC ? RT_E_NOSPACE : RT_E_IO,
			"copy %s to %s: %s", from, to, uv_strerror(code));
	}
	free(absolute);
	free(from);
	free(to);
	if (err != RT_OK) {
		ps_scratch_remove(scratch);
		return err;
	}
	*out = scratch;
	return RT_OK;
}

void ps_scratch_remove(char *scratch)
{
	if (scratch != NULL) {
		/* A failure is ignored: it only leaves files in the temporary directory. */
		(void)rt_tree_remove(scratch);
	}
	free(scratch);
}
