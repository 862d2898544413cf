/*
 * query_parameters.h - the parameters of a question to a view, as values that the database takes.
 *
 * Threads: any.
 * Memory:  what the values point to lives in `given` and `fallbacks`.
 */
#ifndef ACTORS_PROJECTION_QUERY_PARAMETERS_H
#define ACTORS_PROJECTION_QUERY_PARAMETERS_H

#include <jansson.h>
#include <troupe/projection.h>

#include "runtime/base/err.h"

#define AC_PROJECTION_PARAMETERS 32u

/* values[AC_PROJECTION_PARAMETERS]. fallbacks: an array. RT_E_INVAL: info names the parameter and
 * what was expected. */
RT_NODISCARD rt_err ac_projection_parameters(const struct troupe_view_query *query, json_t *given,
	json_t *fallbacks, struct troupe_value *values, size_t *out_count, struct rt_errinfo *info);

#endif
