/*
 * values.h - parses the cells of an import as databases and spreadsheets write them.
 *
 * Each function takes a NUL-terminated cell, and returns RT_E_INVAL if it is invalid or ambiguous.
 * `info` then says what was expected and found, but does not name the column.
 *
 * Threads: any.
 */
#ifndef CMD_TROUPE_IMPORT_VALUES_H
#define CMD_TROUPE_IMPORT_VALUES_H

#include "proto/json.h"
#include "runtime/calendar/zone.h"

/* Parses a whole number below 10^18: 17, 0017 or 17.0. */
rt_err tr_value_number(struct rt_bytes cell, uint64_t *out, struct rt_errinfo *info);
/* Parses Unix milliseconds, or a date and time. `zone` is the default time zone, or NULL. */
rt_err tr_value_time(struct rt_bytes cell, const struct rt_zone *zone, uint64_t *out_ms,
	struct rt_errinfo *info);
/* Appends a date and time as a JSON string in RFC 3339, with its own offset and all its digits.
 * Returns false, and appends nothing, if the text is none. */
bool tr_value_respell_time(struct rt_bytes text, const struct rt_zone *zone, struct pr_buffer *out);
/* Returns true if a date and time has digits other than 0 below the millisecond. */
bool tr_value_is_below_ms(struct rt_bytes text);
/* Returns true if a number could be a date and time without separators, such as 202003041200. */
bool tr_value_is_packed_time(struct rt_bytes cell);
/* Parses a JSON list, a PostgreSQL array, or comma-separated words. Replaces the content of `out`
 * with the tags, encoded as in struct pr_event. */
rt_err tr_value_tags(struct rt_bytes cell, struct pr_buffer *out, struct rt_errinfo *info);
/* Parses a JSON object, and replaces the content of `out` with it as valid metadata. Values that
 * are not strings become their JSON text, and nulls are dropped. */
rt_err tr_value_metadata(struct rt_bytes cell, struct pr_buffer *out, struct rt_errinfo *info);
/* Returns true if an import before 0.22.0, which rounded numbers, has made `stored` of `given`. */
bool tr_value_is_older_metadata(struct rt_bytes given, struct rt_bytes stored);

#endif
