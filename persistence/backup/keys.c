/*
 * keys.c - creates and reads the key files of encrypted backup sets.
 *
 * A key file holds 64 hexadecimal digits. It is never overwritten, because a copy of the backup may
 * depend on it.
 */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "persistence/backup/layout.h"
#include "persistence/backup/names.h"
#include "persistence/files.h"
#include "runtime/base/file.h"
#include "runtime/base/text.h"

#define KEY_DIGITS     ((size_t)2 * PS_CIPHER_KEY_BYTES)
#define FILE_MAX_BYTES 512u

/* All buffers that hold a key while its file is read or written, so that one call wipes them. */
struct key_buffers {
	uint8_t file[FILE_MAX_BYTES];
	char utf8[2 * FILE_MAX_BYTES];
	uint8_t key[PS_CIPHER_KEY_BYTES];
};

/* Accepts a key as it comes back from a password manager or an editor: in either letter case, with
 * quotes, whitespace or a byte order mark, and as UTF-16. */
static bool keys_parse(struct rt_bytes text, struct key_buffers *buffers)
{
	const enum rt_text_encoding encoding = rt_text_encoding(text);
	if (encoding != RT_TEXT_NOT_UTF16) {
		text = rt_bytes_of(
			buffers->utf8, rt_text_utf16_decode(&text, encoding, buffers->utf8));
	}
	text = rt_text_unquote(rt_text_strip_bom(text));
	for (size_t i = 0; text.size == KEY_DIGITS && i < KEY_DIGITS; i++) {
		const int digit = rt_hex_digit(tolower(text.data[i]));
		if (digit < 0) {
			return false;
		}
		buffers->key[i / 2] = (uint8_t)(buffers->key[i / 2] << 4 | digit);
	}
	return text.size == KEY_DIGITS;
}

/* Returns RT_E_NOTFOUND, without a message, if the file does not exist. */
static rt_err keys_read(const char *path, struct key_buffers *buffers, struct rt_errinfo *info)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0) {
		return errno == ENOENT ? RT_E_NOTFOUND : ps_file_failed(info, "open", path, -errno);
	}
	const ssize_t size = TEMP_FAILURE_RETRY(read(fd, buffers->file, sizeof(buffers->file)));
	rt_err err = size < 0 ? ps_file_failed(info, "read", path, -errno) : RT_OK;
	(void)close(fd);
	if (err == RT_OK && !keys_parse(rt_bytes_of(buffers->file, (size_t)size), buffers)) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"%s is not a key: expected %zu hexadecimal digits", path, KEY_DIGITS);
	}
	return err;
}

static rt_err keys_write(
	const char *keys, const char *path, struct key_buffers *buffers, struct rt_errinfo *info)
{
	RT_TRY(ps_dir_make(keys, info));
	RT_TRY(ps_cipher_random(buffers->key, sizeof(buffers->key), info));
	*rt_put_hex(buffers->file, rt_bytes_of(buffers->key, sizeof(buffers->key))) = '\n';
	char *temporary = ps_concat(path, ".new");
	rt_err err = rt_file_write_synced(
			     temporary, rt_bytes_of(buffers->file, KEY_DIGITS + 1), 0600) == 0
			     ? ps_dir_rename(keys, temporary, path, info)
			     : ps_file_failed(info, "write", temporary, -errno);
	free(temporary);
	return err;
}

static uint64_t keys_fingerprint(const struct key_buffers *buffers)
{
	return ps_cipher_digest(rt_bytes_of(buffers->key, sizeof(buffers->key)));
}

rt_err ps_keys_create(const char *keys, struct ps_backup_part *part, struct ps_cipher **out,
	struct rt_errinfo *info)
{
	while (part->key.set == 0) {
		uint8_t set[8];
		RT_TRY(ps_cipher_random(set, sizeof(set), info));
		part->key.set = rt_get_le(set, sizeof(set));
	}
	struct key_buffers buffers = {0};
	char *path = ps_names_key_path(keys, part->key.set, part->generation.first);
	rt_err err = keys_read(path, &buffers, info);
	err = err == RT_E_NOTFOUND ? keys_write(keys, path, &buffers, info) : err;
	if (err == RT_OK) {
		part->key.fingerprint = keys_fingerprint(&buffers);
		*out = ps_cipher_new(buffers.key);
	}
	explicit_bzero(&buffers, sizeof(buffers));
	free(path);
	return err;
}

rt_err ps_backup_unlock(struct ps_backup *backup, const char *keys, struct rt_errinfo *info)
{
	const struct ps_backup_part *part = ps_backup_last(backup);
	if (part == NULL || part->key.set == 0 || backup->files->cipher != NULL) {
		return RT_OK;
	}
	if (keys == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s is encrypted: pass the directory of its keys with --keys",
			backup->path);
	}
	struct key_buffers buffers = {0};
	char *path = ps_names_key_path(keys, part->key.set, part->generation.first);
	rt_err err = keys_read(path, &buffers, info);
	if (err == RT_E_NOTFOUND) {
		(void)rt_errinfo_set(info, err, "%s is missing, which is the key of set %u", path,
			part->generation.first);
	} else if (err == RT_OK && keys_fingerprint(&buffers) != part->key.fingerprint) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"%s is not the key that set %u was encrypted with", path,
			part->generation.first);
	} else if (err == RT_OK) {
		backup->files->cipher = ps_cipher_new(buffers.key);
	}
	explicit_bzero(&buffers, sizeof(buffers));
	free(path);
	return err;
}
