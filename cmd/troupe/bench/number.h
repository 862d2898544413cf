/*
 * number.h - numbers of a load, as people type them.
 *
 * Each reads what stands first in *text and leaves *text behind it and the blanks that follow.
 * RT_E_INVAL: info says what was expected and what was found.
 */
#ifndef CMD_TROUPE_BENCH_NUMBER_H
#define CMD_TROUPE_BENCH_NUMBER_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"
#include "runtime/base/scan.h"

#define TR_NS_PER_S UINT64_C(1000000000)

/* 2500, 2_500, 2,500, 2.5k, 1M, 1e6. "2.500" is refused: it means either to somebody. */
RT_NODISCARD rt_err tr_number_parse(struct rt_bytes *text, double *out, struct rt_errinfo *info);
/* Nothing may be left. */
RT_NODISCARD rt_err tr_number_expect_end(struct rt_bytes text, struct rt_errinfo *info);

#endif
