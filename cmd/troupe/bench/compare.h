/*
 * compare.h - results of troupe bench side by side.
 *
 * A side is one result or several of the same load. Of several the median counts, and a change is
 * clear when all of one side lie beyond all of the other, three or more each.
 *
 * Limits: files of 64 MiB. Threads: one.
 */
#ifndef CMD_TROUPE_BENCH_COMPARE_H
#define CMD_TROUPE_BENCH_COMPARE_H

#include <jansson.h>

#include "proto/json.h"

/* An array of the results in a text, which stand behind each other or in arrays, between lines that
 * troupe wrote to standard error or not. RT_E_INVAL: info names the line. */
RT_NODISCARD rt_err tr_compare_parse(struct rt_bytes text, json_t **out, struct rt_errinfo *info);
/* The same of a file. RT_E_IO too. */
RT_NODISCARD rt_err tr_compare_read(const char *path, json_t **out, struct rt_errinfo *info);

/* {"runs":[A,B],"differs":[settings],"figures":[{"of","name","a","b","ratio","clear"}]} */
json_t *tr_compare(const json_t *a, const json_t *b);
void tr_compare_table(const json_t *comparison, struct pr_buffer *out);

#endif
