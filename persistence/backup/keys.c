/*
 * keys.c - creates and reads the key files of encrypted backup sets.
 *
 * A key file holds 64 hexadecimal digits. It is never overwritten, because a copy of the backup may
 * depend on it. With a master key there are no key files: each part has a key of its own in its
 * header, so a part never arrives anywhere without its key.
 */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "persistence/backup/layout.h"
#include "persistence/backup/names.h"
#include "persistence/bucket/bucket.h"
#include "persistence/files.h"
#include "runtime/base/file.h"
#include "runtime/base/text.h"

#define KEY_DIGITS     ((size_t)2 * PS_CIPHER_KEY_BYTES)
#define FILE_MAX_BYTES 4096u

/* All buffers that hold a key while its file is read or written, so that one call wipes them. */
struct key_buffers {
	uint8_t file[FILE_MAX_BYTES];
	char utf8[2 * FILE_MAX_BYTES];
	uint8_t key[PS_CIPHER_KEY_BYTES];
};

/* Accepts a key as it comes back from a password manager or an editor: in either letter case, and
 * with quotes or whitespace. */
static bool keys_parse(struct rt_bytes text, struct key_buffers *buffers)
{
	text = rt_text_unquote(text);
	for (size_t i = 0; text.size == KEY_DIGITS && i < KEY_DIGITS; i++) {
		const int digit = rt_hex_digit(tolower(text.data[i]));
		if (digit < 0) {
			return false;
		}
		buffers->key[i / 2] = (uint8_t)(buffers->key[i / 2] << 4 | digit);
	}
	return text.size == KEY_DIGITS;
}

/* Reads a file or a pipe, which may have a byte order mark or be UTF-16. *out points into `buffers`. */
static rt_err keys_read_text(const char *path, struct key_buffers *buffers, struct rt_bytes *out,
	struct rt_errinfo *info)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0) {
		return errno == ENOENT
			       ? rt_errinfo_set(info, RT_E_NOTFOUND, "%s does not exist", path)
			       : ps_file_failed(info, "open", path, -errno);
	}
	struct rt_bytes text = rt_bytes_of(buffers->file, 0);
	ssize_t size;
	while ((size = TEMP_FAILURE_RETRY(
			read(fd, buffers->file + text.size, FILE_MAX_BYTES - text.size))) > 0) {
		text.size += (size_t)size;
	}
	const rt_err err =
		size < 0 ? ps_file_failed(info, "read", path, -errno)
		: text.size == FILE_MAX_BYTES
			? rt_errinfo_set(info, RT_E_INVAL, "%s is not a key: it is too long", path)
			: RT_OK;
	(void)close(fd);
	const enum rt_text_encoding encoding = rt_text_encoding(text);
	if (encoding != RT_TEXT_NOT_UTF16) {
		text = rt_bytes_of(
			buffers->utf8, rt_text_utf16_decode(&text, encoding, buffers->utf8));
	}
	*out = rt_text_strip_bom(text);
	return err;
}

static rt_err keys_read(const char *path, struct key_buffers *buffers, struct rt_errinfo *info)
{
	struct rt_bytes text = {0};
	RT_TRY(keys_read_text(path, buffers, &text, info));
	return keys_parse(text, buffers)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "%s is not a key: expected %zu hexadecimal digits", path,
				 KEY_DIGITS);
}

static rt_err keys_write(
	const char *keys, const char *path, struct key_buffers *buffers, struct rt_errinfo *info)
{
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

static rt_err keys_choose_family(struct ps_backup_part *part, struct rt_errinfo *info)
{
	while (part->key.set == 0) {
		uint8_t set[8];
		RT_TRY(ps_cipher_random(set, sizeof(set), info));
		part->key.set = rt_get_le(set, sizeof(set));
	}
	return RT_OK;
}

static void keys_unlock_dir(int lock)
{
	if (lock >= 0) {
		(void)close(lock);
	}
}

rt_err ps_keys_create(const char *keys, struct ps_backup_part *part, struct ps_cipher **out,
	struct rt_errinfo *info)
{
	RT_TRY(keys_choose_family(part, info));
	RT_TRY(ps_dir_make(keys, info));
	/* A bucket has no lock, so two writers may begin the same set, and must get the same key. */
	const int lock = open(keys, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if ((lock < 0 || flock(lock, LOCK_EX) != 0) && ps_bucket_is_url(part->path)) {
		const rt_err failed = ps_file_failed(info, "lock", keys, -errno);
		keys_unlock_dir(lock);
		return failed;
	}
	struct key_buffers buffers = {0};
	char *path = ps_names_key_path(keys, part->key.set, part->generation.first);
	rt_err err = keys_read(path, &buffers, info);
	err = err == RT_E_NOTFOUND ? keys_write(keys, path, &buffers, info) : err;
	keys_unlock_dir(lock);
	if (err == RT_OK) {
		part->key.fingerprint = keys_fingerprint(&buffers);
		*out = ps_cipher_new(buffers.key);
	}
	explicit_bzero(&buffers, sizeof(buffers));
	free(path);
	return err;
}

/* ---- master keys ---- */

rt_err ps_backup_read_masters(
	const char *path, struct ps_backup_masters *out, struct rt_errinfo *info)
{
	struct key_buffers buffers = {0};
	struct rt_bytes text = {0};
	*out = (struct ps_backup_masters){0};
	rt_err err = path != NULL ? keys_read_text(path, &buffers, &text, info) : RT_OK;
	for (size_t at = 0, end = 0, number = 1; err == RT_OK && at < text.size; at = ++end) {
		while (end < text.size && text.data[end] != '\n' && text.data[end] != '\r') {
			end++;
		}
		const struct rt_bytes line = rt_text_trim(rt_bytes_of(text.data + at, end - at));
		const bool is_key = line.size > 0 && line.data[0] != '#';
		if (is_key &&
			(out->count == PS_BACKUP_MASTERS_MAX || !keys_parse(line, &buffers))) {
			err = rt_errinfo_set(info, RT_E_INVAL,
				"%s:%zu: expected up to %u lines of %zu hexadecimal digits, as "
				"from: openssl rand -hex 32",
				path, number, PS_BACKUP_MASTERS_MAX, KEY_DIGITS);
		} else if (is_key) {
			memcpy(out->keys[out->count], buffers.key, sizeof(buffers.key));
			out->fingerprints[out->count++] = keys_fingerprint(&buffers);
		}
		number += end < text.size && text.data[end] == '\n';
	}
	explicit_bzero(&buffers, sizeof(buffers));
	if (err == RT_E_NOTFOUND && strspn(path, "0123456789abcdefABCDEF") >= KEY_DIGITS / 2) {
		(void)rt_errinfo_set(info, err, "expected the name of a file, not the key itself");
	} else if (err == RT_OK && path != NULL && out->count == 0) {
		err = rt_errinfo_set(info, RT_E_INVAL, "%s has no key", path);
	}
	return err == RT_OK ? RT_OK : rt_errinfo_wrap(info, RT_E_INVAL, "--master-key");
}

static const uint8_t *keys_find_master(
	const struct ps_backup *backup, const struct ps_backup_part *part)
{
	for (uint32_t i = 0; i < backup->masters.count; i++) {
		if (backup->masters.fingerprints[i] == part->key.fingerprint) {
			return backup->masters.keys[i];
		}
	}
	return NULL;
}

rt_err ps_keys_wrap(const struct ps_backup *backup, struct ps_backup_part *part,
	struct ps_cipher **out, struct rt_errinfo *info)
{
	_Static_assert(
		PS_BACKUP_WRAPPED == PS_CIPHER_KEY_BYTES + PS_CIPHER_OVERHEAD, "a wrapped key");
	size_t size = PS_CIPHER_KEY_BYTES;
	RT_ASSERT(backup->masters.count > 0);
	RT_TRY(keys_choose_family(part, info));
	RT_TRY(ps_cipher_random(part->traits.wrapped, size, info));
	part->traits.has_master = true;
	part->key.fingerprint = backup->masters.fingerprints[0];
	*out = ps_cipher_new(part->traits.wrapped);
	struct ps_cipher *master = ps_cipher_new(backup->masters.keys[0]);
	const rt_err err = ps_cipher_encrypt(
		master, rt_bytes_str(backup->cluster), part->traits.wrapped, &size, info);
	ps_cipher_free(master);
	return err;
}

struct ps_cipher *ps_keys_unwrap(const struct ps_backup *backup, const struct ps_backup_part *part)
{
	const uint8_t *master_key = keys_find_master(backup, part);
	uint8_t key[PS_BACKUP_WRAPPED];
	size_t size = sizeof(key);
	RT_ASSERT(master_key != NULL);
	memcpy(key, part->traits.wrapped, size);
	struct ps_cipher *master = ps_cipher_new(master_key);
	struct ps_cipher *cipher =
		ps_cipher_decrypt(master, rt_bytes_str(backup->cluster), key, &size)
			? ps_cipher_new(key)
			: NULL;
	ps_cipher_free(master);
	explicit_bzero(key, sizeof(key));
	return cipher;
}

rt_err ps_backup_unlock(struct ps_backup *backup, const char *keys,
	const struct ps_backup_masters *masters, struct rt_errinfo *info)
{
	const struct ps_backup_part *part = ps_backup_last(backup);
	backup->masters = masters != NULL ? *masters : backup->masters;
	if (part != NULL && part->traits.has_master) {
		return keys_find_master(backup, part) != NULL ? RT_OK
		       : backup->masters.count == 0
			       ? rt_errinfo_set(info, RT_E_INVAL,
					 "%s is encrypted: pass the file of its key with "
					 "--master-key",
					 backup->path)
			       : rt_errinfo_set(info, RT_E_INVAL,
					 "--master-key: the file lacks the key that set %u of %s "
					 "was encrypted with",
					 part->generation.first, backup->path);
	}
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
