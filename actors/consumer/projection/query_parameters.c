/* query_parameters.c - checks the JSON parameters of a query against its declaration, and converts
 * them to SQL values. */
#include "actors/consumer/projection/query_parameters.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

rt_err ac_projection_parameters_parse(struct rt_bytes text, json_t **out, struct rt_errinfo *info)
{
	json_error_t wrong = {.text = ""};
	json_t *given = text.size == 0 ? json_object()
				       : json_loadb((const char *)text.data, text.size,
						 JSON_REJECT_DUPLICATES, &wrong);
	if (!json_is_object(given)) {
		json_decref(given);
		return rt_errinfo_set(info, RT_E_INVAL,
			"parameters: expected a JSON object%s%.200s",
			wrong.text[0] == '\0' ? "" : ": ", wrong.text);
	}
	*out = given;
	return RT_OK;
}

static rt_err value_of(const struct troupe_parameter *parameter, const json_t *json,
	struct troupe_value *out, struct rt_errinfo *info)
{
	const char *expected = "a number";
	if (json_is_null(json)) {
		*out = (struct troupe_value){.type = TROUPE_NULL};
		return RT_OK;
	}
	switch (parameter->type) {
	case TROUPE_INTEGER:
		expected = "a whole number";
		if (json_is_integer(json)) {
			*out = troupe_integer(json_integer_value(json));
			return RT_OK;
		}
		if (json_is_string(json)) { /* Integers beyond 2^53 are printed as strings. */
			char *end = NULL;
			errno = 0;
			long long value = strtoll(json_string_value(json), &end, 10);
			*out = troupe_integer(value);
			if (errno == ERANGE) {
				expected = "a whole number of 64 bits at most";
			} else if (end != json_string_value(json) && *end == '\0') {
				return RT_OK;
			}
		}
		break;
	case TROUPE_REAL:
		if (json_is_number(json)) {
			*out = troupe_real(json_number_value(json));
			return RT_OK;
		}
		if (json_is_string(json)) { /* A command line sends numbers as strings. */
			char *end = NULL;
			*out = troupe_real(strtod(json_string_value(json), &end));
			if (end != json_string_value(json) && *end == '\0' && isfinite(out->real)) {
				return RT_OK;
			}
		}
		break;
	case TROUPE_TEXT:
		expected = "text";
		if (json_is_string(json)) {
			*out = troupe_bytes(
				TROUPE_TEXT, json_string_value(json), json_string_length(json));
			return RT_OK;
		}
		break;
	case TROUPE_BLOB:
	case TROUPE_NULL:
		expected = "nothing: parameters of that type cannot be given";
		break;
	}
	return rt_errinfo_set(
		info, RT_E_INVAL, "parameter %s: expected %s", parameter->name, expected);
}

static rt_err check_names(
	const struct troupe_view_query *query, json_t *given, struct rt_errinfo *info)
{
	const char *name;
	json_t *value;
	json_object_foreach(given, name, value)
	{
		const struct troupe_parameter *at = query->parameters;
		while (at != NULL && at->name != NULL && strcmp(at->name, name) != 0) {
			at++;
		}
		if (at == NULL || at->name == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"query %s has no parameter \"%.60s\"", query->name, name);
		}
	}
	return RT_OK;
}

rt_err ac_projection_parameters(const struct troupe_view_query *query, json_t *given,
	json_t *fallbacks, struct troupe_value *values, size_t *out_count, struct rt_errinfo *info)
{
	RT_TRY(check_names(query, given, info));
	size_t count = 0;
	for (const struct troupe_parameter *at = query->parameters; at != NULL && at->name != NULL;
		at++) {
		json_t *json = json_object_get(given, at->name);
		if (json == NULL && at->fallback != NULL) {
			json = json_loads(at->fallback, JSON_DECODE_ANY, NULL);
			json_array_append_new(fallbacks, json);
		}
		if (json == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL, "query %s needs the parameter %s",
				query->name, at->name);
		}
		if (count == AC_PROJECTION_PARAMETERS) {
			return rt_errinfo_set(info, RT_E_TOOLARGE,
				"query %s has more than %u parameters", query->name,
				AC_PROJECTION_PARAMETERS);
		}
		RT_TRY(value_of(at, json, &values[count++], info));
	}
	*out_count = count;
	return RT_OK;
}
