/*
 * number.h - parses numbers as people type them in the options of a load test.
 *
 * On RT_E_INVAL, info says what was expected and what was found.
 */
#ifndef CMD_TROUPE_BENCH_NUMBER_H
#define CMD_TROUPE_BENCH_NUMBER_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"
#include "runtime/base/scan.h"

#define TR_NS_PER_S UINT64_C(1000000000)

/* Parses the number at the start of *text, and advances *text past it and any whitespace. Accepts
 * 2500, 2_500, 2,500, 2.5k, 1M and 1e6. Rejects "2.500", which means 2.5 or 2500 depending on the
 * country. */
rt_err tr_number_parse(struct rt_bytes *text, double *out, struct rt_errinfo *info);
/* Returns RT_E_INVAL if any text is left. */
rt_err tr_number_expect_end(struct rt_bytes text, struct rt_errinfo *info);

#endif
