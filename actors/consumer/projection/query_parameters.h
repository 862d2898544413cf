/*
 * query_parameters.h - converts the JSON parameters of a view's query to the values that are bound
 * to its SQL.
 *
 * Threads: any.
 * Memory:  the values point into the JSON arguments `given` and `fallbacks` of
 *          ac_projection_parameters, which must outlive them.
 */
#ifndef ACTORS_CONSUMER_PROJECTION_QUERY_PARAMETERS_H
#define ACTORS_CONSUMER_PROJECTION_QUERY_PARAMETERS_H

#include <jansson.h>
#include <troupe/projection.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define AC_PROJECTION_PARAMETERS 32u

/* Parses a query's parameters into a new JSON object; empty text means none. Returns RT_E_INVAL if
 * the text is not a JSON object. */
rt_err ac_projection_parameters_parse(struct rt_bytes text, json_t **out, struct rt_errinfo *info);
/* Fills `values`, which has space for AC_PROJECTION_PARAMETERS entries, from the JSON object
 * `given`, in the order in which the query declares its parameters. Default values that are used
 * are appended to the JSON array `fallbacks`, which keeps them alive. Returns RT_E_INVAL if a
 * parameter is unknown, missing or of the wrong type; `info` names it. */
rt_err ac_projection_parameters(const struct troupe_view_query *query, json_t *given,
	json_t *fallbacks, struct troupe_value *values, size_t *out_count, struct rt_errinfo *info);

#endif
