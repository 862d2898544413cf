/* tracing.c - reads the W3C traceparent header, and records a span for each traced request. */
#include <string.h>
#include <strings.h>

#include "cmd/trouped/http/http_core.h"

/* Returns the traceparent header, or NULL if it is missing. Two such headers are invalid, like a
 * list of values in one header, and also give NULL. */
static const char *tracing_header(const struct td_field *each)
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

/* Returns true for health probes and metric scrapes, whose traces would only fill the collector. */
static bool tracing_is_routine(const char *path)
{
	return strncmp(path, "/health", 7) == 0 || strcmp(path, "/metrics") == 0;
}

void td_tracing_begin(struct td_request *request)
{
	struct td_request_trace *tracing = &request->tracing;
	struct td_traces *traces = request->server->options.traces;
	bool readable = request->head.error == NULL;
	const char *header = readable ? tracing_header(request->head.headers) : NULL;
	tracing->trace = (struct pr_trace){.maker = PR_TRACE_REQUEST};
	if (header != NULL) {
		(void)pr_trace_read(rt_bytes_str(header), &tracing->trace);
	}
	tracing->tls = request->conn->base.stream.tls != NULL;
	tracing->spans = traces != NULL && readable &&
			 (tracing->trace.given || !tracing_is_routine(request->path)) &&
			 td_traces_begin(traces, &tracing->trace, &tracing->span);
}

void td_tracing_end(struct td_request *request)
{
	if (!request->tracing.spans) {
		return;
	}
	const struct td_route *route = request->match.route;
	const struct td_http_span served = {.method = request->head.method,
		.scheme = request->tracing.tls ? "https" : "http",
		.path = request->path,
		.route = route != NULL ? route->route->path : NULL,
		.status = !request->head_sent       ? 0
			  : request->stream != NULL ? 200
						    : request->http.status};
	td_traces_served(request->server->options.traces, &request->tracing.span, &served);
}
