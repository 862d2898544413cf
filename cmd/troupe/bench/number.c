/* number.c - parses numbers with digit groups, suffixes and exponents. */
#include "cmd/troupe/bench/number.h"

#include <ctype.h>

#define DIGITS_MAX 18u

rt_err tr_number_expect_end(struct rt_bytes text, struct rt_errinfo *info)
{
	return text.size == 0 ? RT_OK : rt_scan_expected("the end of the value", text, info);
}

static int number_at(struct rt_bytes text, size_t at)
{
	return at < text.size ? text.data[at] : 0;
}

static size_t number_digits(struct rt_bytes text, size_t from)
{
	size_t at = from;
	while (isdigit(number_at(text, at))) {
		at++;
	}
	return at - from;
}

/* Returns true if a thousands separator and three digits start at `at`. A comma does not count if
 * the digits begin the next item of a list, as in "1,100ms:5". */
static bool number_has_group(struct rt_bytes text, size_t at)
{
	int mark = number_at(text, at), next = number_at(text, at + 4);
	return mark != 0 && strchr("_,'", mark) != NULL && number_digits(text, at + 1) == 3 &&
	       (mark != ',' || (next != ':' && !isalpha(next)));
}

/* Parses digits with optional separators and fraction. Returns the bytes used, or 0 on failure. */
static size_t number_decimal(struct rt_bytes text, double *out)
{
	size_t at = number_digits(text, 0);
	const bool groups = at > 0 && at <= 3 && text.data[0] != '0';
	while (groups && number_has_group(text, at)) {
		at += 4;
	}
	size_t decimals = number_at(text, at) == '.' ? number_digits(text, at + 1) : 0;
	at += decimals > 0 ? decimals + 1 : 0;
	double number = 0, scale = 1;
	for (size_t i = 0; i < at; i++) {
		number = isdigit(text.data[i]) ? number * 10 + (text.data[i] - '0') : number;
		scale *= i < decimals ? 10 : 1;
	}
	*out = number / scale;
	return at <= DIGITS_MAX ? at : 0;
}

rt_err tr_number_parse(struct rt_bytes *text, double *out, struct rt_errinfo *info)
{
	const struct rt_bytes all = *text;
	size_t size = number_decimal(all, out), whole = number_digits(all, 0);
	if (size == 0) {
		return rt_scan_expected("a number", all, info);
	}
	int power = 0;
	*text = rt_scan_advance(all, size);
	if (tolower(number_at(all, size)) == 'e' && number_digits(all, size + 1) == 1) {
		power = all.data[size + 1] - '0';
		*text = rt_scan_advance(all, size + 2);
	} else if (rt_scan_word(text, "k")) {
		power = 3;
	} else if (number_at(*text, 0) == 'M' && rt_scan_word(text, "M")) {
		power = 6;
	} else if (whole > 0 && whole <= 3 && size == whole + 4 && all.data[whole] == '.' &&
		   all.data[0] != '0') {
		return rt_scan_expected(
			"an unambiguous number (write 2500 or 2.5, not 2.500)", all, info);
	}
	for (; power > 0; power--) {
		*out *= 10;
	}
	return RT_OK;
}
