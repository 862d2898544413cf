/* query_parameters.c - decodes and validates the query parameters of a request. There are at most
 * TD_PARAMETERS_MAX. */
#include <string.h>
#include <strings.h>

#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/metrics.h"
#include "runtime/base/hash.h"

const struct td_field *td_parameters_field(struct td_request *request, const char *name)
{
	for (const struct td_field *each = request->head.parameters; each != NULL;
		each = each->next) {
		const char *read =
			strpbrk(each->name, "%+") == NULL
				? each->name
				: td_decode(&request->arena, each->name, strlen(each->name), true);
		if (read != NULL && strcasecmp(read, name) == 0) {
			return each;
		}
	}
	return NULL;
}

const char *td_parameters_find(void *arg, const char *name)
{
	struct td_request *request = arg;
	const struct td_field *field = td_parameters_field(request, name);
	return field == NULL || field->value == NULL
		       ? NULL
		       : td_decode(&request->arena, field->value, strlen(field->value), true);
}

/* Returns false, and responds with 400, if the parameter is malformed or not declared. */
static bool check_parameter(struct td_request *request, const char *name, const char *value)
{
	const char *read = td_decode(&request->arena, name, strlen(name), true);
	if (read == NULL ||
		(value != NULL && td_decode(&request->arena, value, strlen(value), true) == NULL)) {
		ac_exchange_invalid(&request->http, read == NULL ? "" : read,
			"expected UTF-8, with reserved characters percent-encoded as %XX");
		return false;
	}
	/* Hash the parameter into the request's fingerprint, so that a request with other
	 * parameters does not count as a retry. */
	request->content = rt_hash_mix(request->content ^ rt_hash(read, strlen(read)) ^
				       (value == NULL ? 0 : rt_hash(value, strlen(value)) << 1));
	return read[0] == '\0' || ac_exchange_declares(&request->http, read);
}

/* Percent-decodes a query parameter's name or value. Returns malformed text unchanged; the error is
 * reported where the parameter is read. */
static const char *parameters_decode(struct td_request *request, const char *text)
{
	const char *decoded = td_decode(&request->arena, text, strlen(text), true);
	return decoded != NULL ? decoded : text;
}

static void parameters_check_repeats(struct td_request *request)
{
	const char *names[TD_PARAMETERS_MAX], *values[TD_PARAMETERS_MAX];
	size_t count = 0;
	for (const struct td_field *at = request->head.parameters; at != NULL; at = at->next) {
		names[count] = parameters_decode(request, at->name);
		values[count] = parameters_decode(request, at->value != NULL ? at->value : "");
		size_t first = 0;
		while (strcmp(names[first], names[count]) != 0) {
			first++;
		}
		if (strcmp(values[first], values[count]) != 0) {
			ac_exchange_invalid(&request->http, names[count],
				"is given twice, with different values");
			return;
		}
		count += first == count;
	}
}

void td_parameters_check(struct td_request *request)
{
	const struct td_builtin_route *builtin = request->match.route->builtin;
	const struct td_field *first = request->head.parameters;
	if (first == NULL || (builtin != NULL && (builtin->handle == td_http_metrics_serve ||
							 builtin->handle == td_openapi_show))) {
		/* /metrics and /openapi.json read no parameters, and scrapers add their own. */
		return;
	}
	for (const struct td_field *at = first;
		at != NULL && (builtin == NULL || !builtin->any_parameters); at = at->next) {
		if (!check_parameter(request, at->name, at->value)) {
			return;
		}
	}
	if (first->next != NULL) {
		parameters_check_repeats(request);
	}
}
