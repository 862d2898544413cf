/*
 * compare.h - compares two sets of results of troupe bench.
 *
 * Each side is one result, or several runs of the same load, whose median is used. A change counts
 * as clear if each side has at least three runs and their ranges do not overlap.
 *
 * Limits:  a file has at most 64 MiB.
 * Threads: one.
 */
#ifndef CMD_TROUPE_BENCH_COMPARE_H
#define CMD_TROUPE_BENCH_COMPARE_H

#include <jansson.h>

#include "proto/json.h"

/* Parses the results in a text into a JSON array. The results may follow each other or be in
 * arrays, and lines that troupe wrote to standard error may be among them. Returns RT_E_INVAL, with
 * the line in info, for anything else. */
rt_err tr_compare_parse(struct rt_bytes text, json_t **out, struct rt_errinfo *info);
/* Reads a file and parses it as tr_compare_parse does. Returns RT_E_IO if the file cannot be
 * read. */
rt_err tr_compare_read(const char *path, json_t **out, struct rt_errinfo *info);

/* Compares two arrays of benchmark results. Returns a new JSON object:
 * {"runs":[A,B],"differs":[settings],"figures":[{"of","name","a","b","ratio","clear"}]}
 * A and B count the results. Each figure is the metric "name" of the operation "of", with its two
 * medians and their ratio b/a. "clear" is true if the ranges of the two sides do not overlap. */
json_t *tr_compare(const json_t *a, const json_t *b);
void tr_compare_table(const json_t *comparison, struct pr_buffer *out);

#endif
