/* cells.c - parses numbers, times, dates and codes in CSV cells. */
#include "cmd/cells.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "runtime/base/date.h"

static char cell_capital(char c)
{
	return (char)(c >= 'a' && c <= 'z' ? c - 'a' + 'A' : c);
}

/* Reads up to `most` digits, and advances *at. Returns -1 if there is no digit. */
static int read_digits(const char **at, size_t most, size_t *out_count)
{
	size_t count = 0;
	while (count < most && isdigit((unsigned char)(*at)[count])) {
		count++;
	}
	int number = count > 0 ? rt_date_digits(*at, count) : -1;
	*at += count;
	*out_count = count;
	return number;
}

/* Returns true if the rest of a number is "", ".0" or ".00". Rejects ".000", which means thousands
 * in some locales. */
static bool ends_whole(const char *at)
{
	return strcmp(at, "") == 0 || strcmp(at, ".0") == 0 || strcmp(at, ".00") == 0;
}

/* Parses scientific notation as spreadsheets and statistics programs write it: 1.01E+02. Requires
 * the "+", because 1E2 could mean something else. */
static bool read_exponent(const char *text, uint32_t *out)
{
	char *end = NULL;
	if (strspn(text, "0123456789.Ee+") != strlen(text) || strcasestr(text, "E+") == NULL) {
		return false;
	}
	double number = strtod(text, &end);
	*out = number <= 999999999 ? (uint32_t)number : 0;
	return *end == '\0' && (double)*out == number;
}

bool cmd_cell_whole(const char *text, uint32_t *out)
{
	if (read_exponent(text, out)) {
		return true;
	}
	size_t count = 0;
	int number = read_digits(&text, 9, &count);
	*out = (uint32_t)number;
	return number >= 0 && ends_whole(text);
}

bool cmd_cell_time(const char *text, uint16_t *out)
{
	size_t count = 0;
	int hours = read_digits(&text, 4, &count);
	int minutes = hours % 100;
	bool good = hours >= 0;
	if (good && *text == ':' && count <= 2) {
		text++;
		minutes = read_digits(&text, 2, &count);
		text += strncmp(text, ":00", 3) == 0 ? 3 : 0;
		good = count == 2 && *text == '\0';
	} else {
		good = good && ends_whole(text);
		hours /= 100;
	}
	*out = (uint16_t)(hours * 60 + minutes);
	return good && hours < 24 && minutes < 60;
}

/* ---- days ---------------------------------------------------------------------------------- */

/* Reads a three-letter English month name, and returns 1 to 12. Returns -1 if there is none. */
static int read_month(const char **at)
{
	static const char months[] = "JANFEBMARAPRMAYJUNJULAUGSEPOCTNOVDEC";
	int month = 0;
	while (month < 12 && strncasecmp(*at, months + (size_t)3 * (size_t)month, 3) != 0) {
		month++;
	}
	*at += month < 12 ? 3 : 0;
	return month < 12 ? month + 1 : -1;
}

/* Returns true if the date ends here, or with a time of midnight, as spreadsheets and databases
 * write dates. */
static bool ends_day(const char *at)
{
	return *at == '\0' ||
	       ((*at == ' ' || *at == 'T') && strspn(at + 1, "0:.Z") == strlen(at + 1));
}

/* Skips the date's separator `mark` ('\0' for none). Returns false if it is missing. */
static bool skip_mark(const char **at, char mark)
{
	bool there = mark != '\0' && **at == mark;
	*at += there;
	return there || mark == '\0';
}

bool cmd_cell_day(const char *text, int32_t *out)
{
	size_t first_digits = 0;
	size_t last_digits = 0;
	size_t digits = 0;
	int first = read_digits(&text, 4, &first_digits);
	char mark = (char)(*text != '\0' && strchr("-/. ", *text) != NULL ? *text : '\0');
	(void)skip_mark(&text, mark);
	int month = read_month(&text);
	bool named = month > 0;
	month = named ? month : read_digits(&text, 2, &digits);
	bool good = skip_mark(&text, mark) && (named || mark != '\0');
	int last = read_digits(&text, 4, &last_digits);
	struct rt_date date = {.year = last, .month = month, .day = first};
	if (first_digits == 4) {
		date = (struct rt_date){.year = first, .month = month, .day = last};
		good = good && !named && last_digits <= 2;
	} else if (named && last_digits == 2) {
		date.year += last < 70 ? 2000 : 1900;
	} else {
		good = good && last_digits == 4 && (named || mark == '.');
	}
	return good && ends_day(text) && rt_date_days(date, out);
}

/* ---- codes --------------------------------------------------------------------------------- */

bool cmd_cell_code(const char *text, size_t least, size_t most, char *out)
{
	size_t size = 0;
	for (; size < most && text[size] != '\0'; size++) {
		char c = cell_capital(text[size]);
		if (!isdigit((unsigned char)c) && !(c >= 'A' && c <= 'Z')) {
			return false;
		}
		out[size] = c;
	}
	return text[size] == '\0' && size >= least;
}
