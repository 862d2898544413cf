/* files.c - synchronous helpers for directories and small files. */
#include "persistence/files.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "runtime/base/file.h"
#include "runtime/base/text.h"

rt_err ps_file_failed(struct rt_errinfo *info, const char *what, const char *path, int code)
{
	char text[64];
	uv_strerror_r(code, text, sizeof(text));
	return rt_errinfo_set(
		info, code == UV_ENOSPC ? RT_E_NOSPACE : RT_E_IO, "%s %s: %s", what, path, text);
}

char *ps_path(const char *dir, const char *name)
{
	return rt_text_format("%s/%s", dir, name);
}

char *ps_concat(const char *text, const char *ending)
{
	return rt_text_format("%s%s", text, ending);
}

bool ps_exists(const char *path)
{
	struct stat file;
	return stat(path, &file) == 0;
}

uint64_t ps_file_size(const char *path, const char *ending)
{
	struct stat file;
	char *whole = ps_concat(path, ending);
	uint64_t size = stat(whole, &file) == 0 ? (uint64_t)file.st_size : 0;
	free(whole);
	return size;
}

/* Creates one directory, and syncs its parent, which holds its name. Returns 0 or a negative
 * errno. */
static int files_make_dir(char *dir)
{
	if (mkdir(dir, 0750) != 0) {
		return errno == EEXIST ? 0 : -errno;
	}
	char *slash = strrchr(dir, '/');
	if (slash == NULL) {
		return rt_dir_sync(".") == 0 ? 0 : -errno;
	}
	*slash = '\0';
	int code = rt_dir_sync(slash == dir ? "/" : dir) == 0 ? 0 : -errno;
	*slash = '/';
	return code;
}

rt_err ps_dir_make(const char *dir, struct rt_errinfo *info)
{
	char *path = ps_path(dir, "");
	int code = 0;
	for (char *at = path + 1; code == 0 && (at = strchr(at, '/')) != NULL; at++) {
		*at = '\0';
		code = files_make_dir(path);
		*at = '/';
	}
	free(path);
	return code == 0 ? RT_OK : ps_file_failed(info, "make directory", dir, code);
}

rt_err ps_dir_empty(const char *dir, const char *kept, struct rt_errinfo *info)
{
	uv_fs_t list;
	uv_dirent_t entry;
	int code = uv_fs_scandir(NULL, &list, dir, 0, NULL);
	bool missing = code == UV_ENOENT;
	while (code >= 0 && uv_fs_scandir_next(&list, &entry) == 0) {
		char *path = ps_path(dir, entry.name);
		const bool keeps = kept != NULL && strncmp(entry.name, kept, strlen(kept)) == 0;
		code = keeps || unlink(path) == 0 ? 0 : -errno;
		free(path);
	}
	uv_fs_req_cleanup(&list);
	return code >= 0 || missing ? RT_OK : ps_file_failed(info, "remove", dir, code);
}

rt_err ps_dir_remove(const char *dir, struct rt_errinfo *info)
{
	RT_TRY(ps_dir_empty(dir, NULL, info));
	return rmdir(dir) == 0 || errno == ENOENT ? RT_OK
						  : ps_file_failed(info, "remove", dir, -errno);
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
	return rt_dir_sync(dir) == 0 ? RT_OK : ps_file_failed(info, "sync", dir, -errno);
}

bool ps_file_read_text(const char *dir, const char *name, char *out, size_t capacity)
{
	char *path = ps_path(dir, name);
	FILE *file = fopen(path, "re");
	free(path);
	if (file == NULL) {
		return false;
	}
	out[fread(out, 1, capacity - 1, file)] = '\0';
	(void)fclose(file);
	return true;
}

rt_err ps_file_write(const char *dir, const char *name, const char *text, struct rt_errinfo *info)
{
	char *path = ps_path(dir, name);
	char *fresh = ps_concat(path, ".new");
	rt_err err = rt_file_write_synced(fresh, rt_bytes_str(text), 0640) != 0
			     ? ps_file_failed(info, "write", fresh, -errno)
			     : ps_dir_rename(dir, fresh, path, info);
	free(fresh);
	free(path);
	return err;
}

rt_err ps_file_remove(const char *dir, const char *name, struct rt_errinfo *info)
{
	char *path = ps_path(dir, name);
	rt_err err = RT_OK;
	if (unlink(path) == 0) {
		err = ps_dir_sync(dir, info);
	} else if (errno != ENOENT) {
		err = ps_file_failed(info, "remove", path, -errno);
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
			return rt_errinfo_set(info, RT_E_CORRUPT,
				"%s: the file is too short: it ends before byte %llu", path,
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
