#include "cmd/trouped/http/tracing.h"

#include <string.h>
#include <strings.h>

#include "cmd/trouped/http/http_core.h"

/* Two of them are not valid, like a list in one. */
static const char *span_header(const struct td_field *each)
{
	const char *found = NULL;
	for (; each != NULL; each = each->next) {
		if ((each->name[0] | 0x20) == 't' && strcasecmp(each->name, "traceparent") == 0) {
			if (found != NULL) {
				return NULL;
			}
			found = each->value;
		}
	}
	return found;
}

/* Probes and scrapers would fill a collector with traces that nobody reads. */
static bool span_is_routine(const char *path)
{
	return strncmp(path, "/health", 7) == 0 || strcmp(path, "/metrics") == 0;
}

void td_span_begin(struct td_request *request)
{
	struct td_traced *traced = &request->traced;
	struct td_traces *traces = request->gateway->options.traces;
	bool readable = request->front.wrong == NULL;
	const char *header = readable ? span_header(request->front.headers) : NULL;
	traced->trace = (struct pr_trace){.maker = PR_TRACE_REQUEST};
	if (header != NULL) {
		(void)pr_trace_read(rt_bytes_str(header), &traced->trace);
	}
	traced->tls = request->client->tls != NULL;
	traced->spans = traces != NULL && readable &&
			(traced->trace.given || !span_is_routine(request->path)) &&
			td_traces_begin(traces, &traced->trace, &traced->span);
}

void td_span_end(struct td_request *request)
{
	if (!request->traced.spans) {
		return;
	}
	const struct td_route *route = request->routed.route;
	const struct td_http_span served = {.method = request->front.method,
		.scheme = request->traced.tls ? "https" : "http",
		.path = request->path,
		.route = route != NULL ? route->route->path : NULL,
		.status = !request->headed          ? 0
			  : request->stream != NULL ? 200
						    : request->http.status};
	td_traces_served(request->gateway->options.traces, &request->traced.span, &served);
}
