/* date.c - parses and formats dates and times for people. */
#include "cmd/troupe/access/date.h"

#include <stdio.h>

#include "runtime/base/text.h"

bool tr_date_parse(const char *text, uint64_t *out_ms)
{
	const struct rt_bytes bare = rt_text_trim(rt_bytes_str(text));
	char time[64];
	int size = snprintf(time, sizeof(time), "%.*s%s", RT_BYTES_ARG(bare),
		bare.size == strlen("2027-01-31") ? "T00:00:00Z" : "");
	return size < (int)sizeof(time) && rt_instant_parse(time, out_ms);
}

const char *tr_date_format(uint64_t ms, char out[RT_INSTANT_CHARS])
{
	const size_t seconds = strlen("2027-01-31T12:00:00");
	rt_instant_print(ms, out);
	snprintf(
		out + (ms != 0 ? seconds : 0), RT_INSTANT_CHARS - seconds, ms != 0 ? "Z" : "never");
	return out;
}
