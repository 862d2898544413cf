/* format.c - formats counts, sizes and latencies for people. */
#include "cmd/troupe/format.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>

struct tr_formatted tr_format_integer(uint64_t number)
{
	struct tr_formatted out = {{0}};
	char digits[21], *at = out.text;
	const int size = snprintf(digits, sizeof(digits), "%" PRIu64, number);
	for (int i = 0; i < size; i++) {
		if (i > 0 && (size - i) % 3 == 0) {
			*at++ = ',';
		}
		*at++ = digits[i];
	}
	return out;
}

struct tr_formatted tr_format_count(double count)
{
	struct tr_formatted out;
	if (count >= 0 && count < 1e19 && (count >= 100 || count == floor(count))) {
		return tr_format_integer((uint64_t)rint(count));
	}
	snprintf(out.text, sizeof(out.text), "%.3g", count);
	return out;
}

struct tr_formatted tr_format_bytes(uint64_t bytes)
{
	static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
	struct tr_formatted out;
	double value = (double)bytes;
	size_t unit = 0;
	for (; value >= 1023.95; unit++) { /* 1023.95 would print as 1024.0 */
		value /= 1024;
	}
	snprintf(out.text, sizeof(out.text), "%.*f %s", unit > 0, value, units[unit]);
	return out;
}

struct tr_formatted tr_format_time(double us)
{
	struct tr_formatted out;
	double value = us < 999.5 ? us : us < 999500 ? us / 1e3 : us / 1e6;
	int decimals = value >= 99.95 || value == floor(us) ? 0 : value >= 9.995 ? 1 : 2;
	snprintf(out.text, sizeof(out.text), "%.*f %s", decimals, value,
		us < 999.5    ? "us"
		: us < 999500 ? "ms"
			      : "s");
	return out;
}

struct tr_formatted tr_format_span(uint64_t ms)
{
	static const struct {
		const char *name;
		uint64_t ms;
	} units[] = {{"d", 86400000}, {"h", 3600000}, {"min", 60000}, {"s", 1000}, {"ms", 1}};
	struct tr_formatted out;
	size_t i = ms < 1000 ? 4 : 0;
	while (i < 3 && ms < 2 * units[i].ms - units[i + 1].ms / 2) {
		i++;
	}
	snprintf(out.text, sizeof(out.text), "%" PRIu64 " %s",
		ms / units[i].ms + (2 * (ms % units[i].ms) >= units[i].ms), units[i].name);
	return out;
}

struct tr_formatted tr_format_distance(uint64_t ms, uint64_t now_ms)
{
	struct tr_formatted out;
	const uint64_t apart_ms = ms > now_ms ? ms - now_ms : now_ms - ms;
	if (ms == 0 || apart_ms < 500) {
		snprintf(out.text, sizeof(out.text), "%s", ms == 0 ? "never" : "now");
	} else {
		snprintf(out.text, sizeof(out.text), ms > now_ms ? "in %.24s" : "%.24s ago",
			tr_format_span(apart_ms < 1000 ? 1000 : apart_ms).text);
	}
	return out;
}
