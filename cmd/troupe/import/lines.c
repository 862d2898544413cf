/* lines.c - splits decoded text into lines, and tells whether their file is still being written. */
#include "cmd/troupe/import/lines.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define RECENT_S 10

rt_err tr_lines_open(struct tr_lines *lines, int descriptor, struct rt_errinfo *info)
{
	memset(lines, 0, offsetof(struct tr_lines, piece));
	RT_TRY(cmd_text_file_open_stream(descriptor, &lines->file, info));
	lines->descriptor = descriptor;
	lines->text = RT_MUST(malloc(TR_LINES_TEXT_MAX + 1));
	return RT_OK;
}

void tr_lines_close(struct tr_lines *lines)
{
	cmd_text_file_close(lines->file);
	free(lines->text);
}

/* Refills the buffer if it is empty, and skips the LF of a CRLF. Returns false at end of input. */
static bool lines_fill(struct tr_lines *lines)
{
	for (;;) {
		if (lines->at == lines->end) {
			lines->at = 0;
			lines->end =
				cmd_text_file_read(lines->file, lines->piece, sizeof(lines->piece));
			if (lines->end == 0) {
				return false;
			}
		}
		const bool skips = lines->after_return && lines->piece[lines->at] == '\n';
		lines->after_return = false;
		if (!skips) {
			return true;
		}
		lines->at++;
	}
}

static void lines_put(struct tr_lines *lines, const char *from, size_t size)
{
	if (size > TR_LINES_TEXT_MAX - lines->size) {
		size = TR_LINES_TEXT_MAX - lines->size;
		lines->is_too_long = true;
	}
	memcpy(lines->text + lines->size, from, size);
	lines->size += size;
	lines->text[lines->size] = '\0';
}

static bool lines_begin_array(const struct tr_lines *lines)
{
	const struct rt_bytes text = rt_text_trim(rt_bytes_of(lines->piece, lines->end));
	if (!rt_bytes_has_prefix(text, "[")) {
		return false;
	}
	const struct rt_bytes rest = rt_text_trim(rt_bytes_of(text.data + 1, text.size - 1));
	return rt_bytes_has_prefix(rest, "{") || rt_bytes_has_prefix(rest, "]");
}

/* Follows the strings and brackets of arrays. Returns false if `c` stands between two items. */
static bool lines_is_in_item(struct tr_lines *lines, char c)
{
	if (lines->array.in_string) {
		lines->array.in_string = lines->array.is_escaped || c != '"';
		lines->array.is_escaped = !lines->array.is_escaped && c == '\\';
		return true;
	}
	const uint64_t depth = lines->array.depth;
	lines->array.in_string = c == '"';
	lines->array.depth += c == '[' || c == '{';
	lines->array.depth -= depth > 0 && (c == ']' || c == '}');
	return depth == 0 ? c != '[' : depth > 1 || (c != ',' && c != ']');
}

static bool lines_append_item(struct tr_lines *lines)
{
	lines->is_too_long = false;
	while (lines_fill(lines)) {
		const char c = lines->piece[lines->at++];
		const bool ends_line = c == '\n' || c == '\r';
		lines->after_return = c == '\r';
		lines->array.line_ends += ends_line;
		if (!lines_is_in_item(lines, c)) {
			if (lines->size > 0) {
				break;
			}
		} else if (lines->size > 0 || !(ends_line || c == ' ' || c == '\t')) {
			lines->number =
				lines->size > 0 ? lines->number : lines->array.line_ends + 1;
			lines_put(lines, ends_line && !lines->array.in_string ? " " : &c, 1);
		}
	}
	return lines->size > 0;
}

bool tr_lines_append(struct tr_lines *lines)
{
	if (!lines_fill(lines)) {
		return false;
	}
	lines->array.is_read |= lines->number == 0 && lines_begin_array(lines);
	if (lines->array.is_read) {
		return lines_append_item(lines);
	}
	lines->number++;
	lines->is_too_long = false;
	lines_put(lines, "\n", lines->size > 0);
	do {
		const char *from = lines->piece + lines->at;
		/* Limit the search. Otherwise, in a file with only CR line endings, each line would
		 * scan the whole buffer for a LF. */
		const size_t most = lines->end - lines->at < 512 ? lines->end - lines->at : 512;
		const char *feed = memchr(from, '\n', most);
		const char *back = memchr(from, '\r', feed != NULL ? (size_t)(feed - from) : most);
		const char *stop = back != NULL ? back : feed;
		const size_t size = stop != NULL ? (size_t)(stop - from) : most;
		lines_put(lines, from, size);
		lines->at += size + (stop != NULL);
		if (stop != NULL) {
			lines->after_return = back != NULL;
			return true;
		}
	} while (lines_fill(lines));
	lines->is_unended = true;
	return true;
}

rt_err tr_lines_check(const struct tr_lines *lines, struct rt_errinfo *info)
{
	RT_TRY(cmd_text_file_check(lines->file, info));
	return lines->array.depth == 0
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL, "ends inside its JSON array");
}

double tr_lines_share(const struct tr_lines *lines)
{
	struct stat status;
	return fstat(lines->descriptor, &status) == 0 && S_ISREG(status.st_mode) &&
			       status.st_size > 0
		       ? (double)lseek(lines->descriptor, 0, SEEK_CUR) / (double)status.st_size
		       : -1;
}

/* Linux refuses a read lease while any process has the file open for writing. Only the file's owner
 * may request a lease, and not on every file system, so the fallback is the modification time. */
bool tr_lines_may_grow(const struct tr_lines *lines)
{
	struct stat status;
	/* The kernel sends SIGIO if a writer opens the file while the read lease below is held. */
	signal(SIGIO, SIG_IGN);
	const int refusal = fcntl(lines->descriptor, F_SETLEASE, F_RDLCK) == 0 ? 0 : errno;
	(void)fcntl(lines->descriptor, F_SETLEASE, F_UNLCK);
	if (fstat(lines->descriptor, &status) != 0 || !S_ISREG(status.st_mode)) {
		return false;
	}
	return refusal == EAGAIN || status.st_size > lseek(lines->descriptor, 0, SEEK_CUR) ||
	       (refusal != 0 && status.st_mtime + RECENT_S > time(NULL));
}
