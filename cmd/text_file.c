/* text_file.c - decompresses a text file and converts its encoding. */
#include "cmd/text_file.h"

#include <stdlib.h>
#include <string.h>
#include <zlib.h>

#include "proto/utf8.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define PIECE_BYTES 16384u
#define DOS_END     0x1a

struct cmd_text_file {
	gzFile file;
	bool letters, ended, limited;
	enum rt_text_encoding order;
	uint32_t held;        /* number of 0x1A bytes held back because they may end the file */
	struct rt_bytes rest; /* the unread part of `piece` */
	uint8_t piece[PIECE_BYTES];
};

static bool text_file_is_too_large(const struct cmd_text_file *source)
{
	return source->limited && gztell(source->file) > CMD_TEXT_FILE_MAX;
}

/* Refills the buffer, and keeps a character that is split between two reads. Returns false at the
 * end of the file. */
static bool text_file_fill(struct cmd_text_file *source)
{
	size_t left = source->rest.size;
	if (left < 4 && !source->ended) {
		memmove(source->piece, source->rest.data, left);
		int got =
			gzread(source->file, source->piece + left, (unsigned)(PIECE_BYTES - left));
		source->rest = rt_bytes_of(source->piece, left + (got > 0 ? (size_t)got : 0));
		source->ended = got <= 0 || text_file_is_too_large(source);
	}
	return source->rest.size > 0;
}

static void text_file_skip(struct cmd_text_file *source, size_t bytes)
{
	source->rest = rt_bytes_of(source->rest.data + bytes, source->rest.size - bytes);
}

/* Maps a UTF-8 character to one byte: its code if it is in Latin-1, and otherwise 0xff. */
static char one_byte(const char *letter, size_t size)
{
	unsigned first = (unsigned char)letter[0];
	return (char)(size == 1 ? first
		      : size == 2 && first <= 0xc3
			      ? (first & 3) << 6 | ((unsigned char)letter[1] & 0x3f)
			      : 0xff);
}

/* Copies the next character to `letter` as UTF-8, without consuming it. Returns its size in the
 * file, or 0 if only half of a character is left. */
static size_t text_file_take(const struct cmd_text_file *source, char letter[4], size_t *out_size)
{
	struct rt_bytes text = source->rest;
	if (source->order != RT_TEXT_NOT_UTF16) {
		*out_size = rt_text_utf16_next(&text, source->order, letter);
		return source->rest.size - text.size;
	}
	size_t size = source->letters ? pr_utf8_length(text) : 1;
	*out_size = size > 0 ? size : 1;
	memcpy(letter, text.data, *out_size);
	return *out_size;
}

/* Fast path: copies a run of plain ASCII, which is most of a file, and returns its length. */
static size_t copy_plain(struct cmd_text_file *source, char *out, size_t capacity)
{
	size_t most = source->rest.size < capacity ? source->rest.size : capacity;
	const uint8_t *from = source->rest.data;
	size_t size = 0;
	while (size < most && from[size] < 0x80 && from[size] != DOS_END) {
		out[size] = (char)from[size];
		size++;
	}
	text_file_skip(source, size);
	return size;
}

size_t cmd_text_file_read(struct cmd_text_file *source, char *out, size_t capacity)
{
	size_t size = 0;
	while (capacity - size >= 4 && text_file_fill(source)) {
		if (source->order == RT_TEXT_NOT_UTF16 && source->held == 0) {
			size += copy_plain(source, out + size, capacity - size);
			if (capacity - size < 4 || (source->rest.size < 4 && !source->ended) ||
				source->rest.size == 0) {
				continue;
			}
		}
		char letter[4];
		size_t bytes = 0;
		size_t taken = text_file_take(source, letter, &bytes);
		if (taken == 0) {
			break;
		}
		if (letter[0] == DOS_END) {
			source->held++;
		} else if (source->held > 0) {
			/* More text follows the withheld 0x1A bytes (DOS end of file), so output
			 * them. */
			out[size++] = DOS_END;
			source->held--;
			continue;
		} else if (source->letters) {
			out[size++] = one_byte(letter, bytes);
		} else {
			memcpy(out + size, letter, bytes);
			size += bytes;
		}
		text_file_skip(source, taken);
	}
	return size;
}

/* Detects the encoding, and skips a byte order mark. Rejects well-known binary formats. */
static rt_err text_file_begin(struct cmd_text_file *source, struct rt_errinfo *info)
{
	static const char mark[] = "\xef\xbb\xbf";
	static const char archive[] = "PK\x03\x04";
	static const char workbook[] = "\xd0\xcf\x11\xe0";
	(void)text_file_fill(source);
	struct rt_bytes rest = source->rest;
	if (rt_bytes_has_prefix(rest, archive) || rt_bytes_has_prefix(rest, workbook)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the file is a workbook or a zip archive, not text: save the sheet as CSV, "
			"or unpack the file");
	}
	static const char *const others[][2] = {
		{"\x28\xb5\x2f\xfd", "compressed with zstd: unpack it with zstd -d"},
		{"\3757zXZ", "compressed with xz: unpack it with xz -d"},
		{"BZh91AY", "compressed with bzip2: unpack it with bzip2 -d"},
		{"\x04\x22\x4d\x18", "compressed with LZ4: unpack it with lz4 -d"},
		{"PAR1\x15", "Parquet: export it as text"}, {"Obj\x01", "Avro: export it as text"},
		{"SQLite format 3", "an SQLite database: export it as text"},
		{"PGDMP\x01", "a dump of PostgreSQL: restore it, and export it as text"}};
	for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
		if (rt_bytes_has_prefix(rest, others[i][0])) {
			return rt_errinfo_set(info, RT_E_INVAL, "the file is %s", others[i][1]);
		}
	}
	source->order = rt_text_encoding(rest);
	text_file_skip(source, source->order != RT_TEXT_NOT_UTF16 ? 2
			       : rt_bytes_has_prefix(rest, mark)  ? 3
								  : 0);
	return RT_OK;
}

/* `file` is NULL if it could not be opened, and errno then says why. */
static rt_err text_file_new(
	gzFile file, bool letters, struct cmd_text_file **out, struct rt_errinfo *info)
{
	if (file == NULL) {
		return rt_errinfo_set(info, RT_E_IO, "%m");
	}
	struct cmd_text_file *source = RT_MUST(calloc(1, sizeof(*source)));
	source->letters = letters;
	source->rest = rt_bytes_of(source->piece, 0);
	source->file = file;
	rt_err err = text_file_begin(source, info);
	if (err != RT_OK) {
		cmd_text_file_close(source);
		return err;
	}
	*out = source;
	return RT_OK;
}

rt_err cmd_text_file_open(
	const char *path, bool letters, struct cmd_text_file **out, struct rt_errinfo *info)
{
	RT_TRY(text_file_new(gzopen(path, "rb"), letters, out, info));
	(*out)->limited = true;
	return RT_OK;
}

rt_err cmd_text_file_open_stream(
	int descriptor, struct cmd_text_file **out, struct rt_errinfo *info)
{
	return text_file_new(RT_MUST(gzdopen(descriptor, "rb")), false, out, info);
}

rt_err cmd_text_file_check(const struct cmd_text_file *source, struct rt_errinfo *info)
{
	int code = Z_OK;
	const char *text = gzerror(source->file, &code);
	const char *cause = strncmp(text, "<fd:", 4) == 0 ? strchr(text, ' ') : NULL;
	/* Drop zlib's "<fd:N>" prefix, which tells the user nothing. */
	text = cause != NULL ? cause + 1 : text;
	if (text_file_is_too_large(source)) {
		return rt_errinfo_set(info, RT_E_TOOLARGE, "the file is larger than 1 GiB");
	}
	return code == Z_OK || code == Z_STREAM_END
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_CORRUPT, "%s", text);
}

void cmd_text_file_close(struct cmd_text_file *source)
{
	if (source != NULL) {
		gzclose(source->file);
	}
	free(source);
}
