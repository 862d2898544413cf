/* map_option.c - reads and validates the JSON of --map. */
#include "cmd/troupe/map_option.h"

#include <jansson.h>

#include "cmd/text_file.h"
#include "proto/json_value.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define MAP_BYTES (64u * 1024u)

static rt_err map_option_read_file(
	const char *path, char *out, size_t *out_size, struct rt_errinfo *info)
{
	struct cmd_text_file *file;
	RT_TRY(cmd_text_file_open(path, false, &file, info));
	*out_size = cmd_text_file_read(file, out, MAP_BYTES + 8);
	const rt_err err = cmd_text_file_check(file, info);
	cmd_text_file_close(file);
	return err;
}

rt_err tr_map_option_read(
	const char *value, struct rt_arena *arena, struct rt_bytes *out, struct rt_errinfo *info)
{
	const char first = value[strspn(value, " \t\r\n")];
	const bool is_file = first != '{' && first != '[';
	size_t size = strlen(value);
	char *text = RT_MUST(
		is_file ? rt_arena_alloc(arena, MAP_BYTES + 8) : rt_arena_copy(arena, value, size));
	if (is_file && map_option_read_file(value, text, &size, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_IO, "%s", value);
	}
	if (size > MAP_BYTES) {
		return rt_errinfo_set(info, RT_E_INVAL, "is longer than 64 KiB");
	}
	json_error_t why;
	json_t *parsed =
		json_loadb(text, size, JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, &why);
	if (parsed == NULL) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "line %d, column %d: %s", why.line, why.column, why.text);
	}
	json_decref(parsed);
	*out = rt_text_trim(rt_bytes_of(text, size));
	return pr_json_make_line(out, info);
}
