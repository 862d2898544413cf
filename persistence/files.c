/* files.c - synchronous helpers for directories and small files. */
#include "persistence/files.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "runtime/base/assert.h"

rt_err ps_file_failed(struct rt_errinfo *info, const char *what, const char *path, int code)
{
	char text[64];
	uv_strerror_r(code, text, sizeof(text));
	return rt_errinfo_set(
		info, code == UV_ENOSPC ? RT_E_NOSPACE : RT_E_IO, "%s %s: %s", what, path, text);
}

char *ps_path(const char *dir, const char *name)
{
	size_t size = strlen(dir) + strlen(name) + 2;
	char *path = RT_MUST(malloc(size));
	snprintf(path, size, "%s/%s", dir, name);
	return path;
}

char *ps_concat(const char *text, const char *ending)
{
	char *joined = NULL;
	int size = asprintf(&joined, "%s%s", text, ending);
	RT_ASSERT(size >= 0);
	return joined;
}

bool ps_exists(const char *path)
{
	uv_fs_t req;
	int code = uv_fs_stat(NULL, &req, path, NULL);
	uv_fs_req_cleanup(&req);
	return code == 0;
}

static int sync_dir(const char *dir)
{
	uv_fs_t req;
	int file = uv_fs_open(NULL, &req, dir, UV_FS_O_RDONLY | UV_FS_O_DIRECTORY, 0, NULL);
	uv_fs_req_cleanup(&req);
	if (file < 0) {
		return file;
	}
	int code = uv_fs_fsync(NULL, &req, file, NULL);
	uv_fs_req_cleanup(&req);
	uv_fs_close(NULL, &req, file, NULL);
	uv_fs_req_cleanup(&req);
	return code;
}

/* Makes one directory and syncs its parent, which holds its name. */
static int make_one(char *dir)
{
	uv_fs_t req;
	int code = uv_fs_mkdir(NULL, &req, dir, 0750, NULL);
	uv_fs_req_cleanup(&req);
	if (code != 0) {
		return code == UV_EEXIST ? 0 : code;
	}
	char *slash = strrchr(dir, '/');
	if (slash == NULL) {
		return sync_dir(".");
	}
	*slash = '\0';
	code = sync_dir(slash == dir ? "/" : dir);
	*slash = '/';
	return code;
}

rt_err ps_dir_make(const char *dir, struct rt_errinfo *info)
{
	char *path = ps_path(dir, "");
	int code = 0;
	for (char *at = path + 1; code == 0 && (at = strchr(at, '/')) != NULL; at++) {
		*at = '\0';
		code = make_one(path);
		*at = '/';
	}
	free(path);
	return code == 0 ? RT_OK : ps_file_failed(info, "make directory", dir, code);
}

static int files_remove(const char *dir, uv_fs_t *list)
{
	uv_dirent_t entry;
	int code = 0;
	while (code == 0 && uv_fs_scandir_next(list, &entry) == 0) {
		uv_fs_t req;
		char *path = ps_path(dir, entry.name);
		code = uv_fs_unlink(NULL, &req, path, NULL);
		uv_fs_req_cleanup(&req);
		free(path);
	}
	return code;
}

rt_err ps_dir_remove(const char *dir, struct rt_errinfo *info)
{
	uv_fs_t list;
	int code = uv_fs_scandir(NULL, &list, dir, 0, NULL);
	if (code == UV_ENOENT) {
		uv_fs_req_cleanup(&list);
		return RT_OK;
	}
	if (code >= 0) {
		code = files_remove(dir, &list);
	}
	uv_fs_req_cleanup(&list);
	if (code == 0) {
		uv_fs_t req;
		code = uv_fs_rmdir(NULL, &req, dir, NULL);
		uv_fs_req_cleanup(&req);
	}
	return code == 0 ? RT_OK : ps_file_failed(info, "remove", dir, code);
}

rt_err ps_dir_rename(const char *dir, const char *from, const char *to, struct rt_errinfo *info)
{
	uv_fs_t req;
	int code = uv_fs_rename(NULL, &req, from, to, NULL);
	uv_fs_req_cleanup(&req);
	return code == 0 ? ps_dir_sync(dir, info) : ps_file_failed(info, "rename to", to, code);
}

rt_err ps_dir_sync(const char *dir, struct rt_errinfo *info)
{
	int code = sync_dir(dir);
	return code == 0 ? RT_OK : ps_file_failed(info, "sync", dir, code);
}

static int write_synced(const char *path, const char *text)
{
	uv_fs_t req;
	int flags = UV_FS_O_WRONLY | UV_FS_O_CREAT | UV_FS_O_TRUNC;
	int file = uv_fs_open(NULL, &req, path, flags, 0640, NULL);
	uv_fs_req_cleanup(&req);
	if (file < 0) {
		return file;
	}
	size_t size = strlen(text);
	uv_buf_t bytes = uv_buf_init((char *)(uintptr_t)text, (unsigned)size);
	int code = uv_fs_write(NULL, &req, file, &bytes, 1, 0, NULL);
	uv_fs_req_cleanup(&req);
	if (code >= 0) {
		/* A write that is cut short gives no reason: it is a full disk. */
		code = (size_t)code < size ? UV_ENOSPC : uv_fs_fsync(NULL, &req, file, NULL);
		uv_fs_req_cleanup(&req);
	}
	uv_fs_close(NULL, &req, file, NULL);
	uv_fs_req_cleanup(&req);
	return code;
}

rt_err ps_file_write(const char *dir, const char *name, const char *text, struct rt_errinfo *info)
{
	char *path = ps_path(dir, name);
	char *fresh = ps_concat(path, ".new");
	int code = write_synced(fresh, text);
	rt_err err = code < 0 ? ps_file_failed(info, "write", fresh, code)
			      : ps_dir_rename(dir, fresh, path, info);
	free(fresh);
	free(path);
	return err;
}

rt_err ps_file_remove(const char *dir, const char *name, struct rt_errinfo *info)
{
	uv_fs_t req;
	char *path = ps_path(dir, name);
	int code = uv_fs_unlink(NULL, &req, path, NULL);
	uv_fs_req_cleanup(&req);
	rt_err err = RT_OK;
	if (code == 0) {
		err = ps_dir_sync(dir, info);
	} else if (code != UV_ENOENT) {
		err = ps_file_failed(info, "remove", path, code);
	}
	free(path);
	return err;
}

void ps_file_names(const char *dir, const char *part, char *out, size_t size)
{
	uv_fs_t list;
	uv_dirent_t entry;
	size_t used = 0;
	out[0] = '\0';
	if (uv_fs_scandir(NULL, &list, dir, 0, NULL) >= 0) {
		while (uv_fs_scandir_next(&list, &entry) == 0 && used < size) {
			if (strstr(entry.name, part) != NULL) {
				int n = snprintf(out + used, size - used, "%s%s",
					used == 0 ? "" : " ", entry.name);
				used += n > 0 ? (size_t)n : 0;
			}
		}
	}
	uv_fs_req_cleanup(&list);
	if (used == 0) {
		snprintf(out, size, "none left");
	}
}

rt_err ps_file_read_at(
	int fd, const char *path, uint64_t at, void *to, size_t size, struct rt_errinfo *info)
{
	for (size_t done = 0; done < size;) {
		ssize_t got = pread(fd, (uint8_t *)to + done, size - done, (off_t)(at + done));
		if (got == 0) {
			return rt_errinfo_set(info, RT_E_CORRUPT, "%s: ends before byte %llu", path,
				(unsigned long long)(at + size));
		}
		if (got < 0 && errno != EINTR) {
			return ps_file_failed(info, "read", path, -errno);
		}
		done += got > 0 ? (size_t)got : 0;
	}
	return RT_OK;
}

rt_err ps_file_write_at(
	int fd, const char *path, uint64_t at, struct rt_bytes bytes, struct rt_errinfo *info)
{
	for (size_t done = 0; done < bytes.size;) {
		ssize_t put = pwrite(fd, bytes.data + done, bytes.size - done, (off_t)(at + done));
		if (put < 0 && errno != EINTR) {
			return ps_file_failed(info, "write", path, -errno);
		}
		done += put > 0 ? (size_t)put : 0;
	}
	return RT_OK;
}

rt_err ps_file_sync(int fd, const char *path, struct rt_errinfo *info)
{
	return fdatasync(fd) == 0 ? RT_OK : ps_file_failed(info, "sync", path, -errno);
}
