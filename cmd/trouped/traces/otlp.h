/*
 * otlp.h - as much of OpenTelemetry's ExportTraceServiceRequest as is sent from here, in protobuf.
 *
 * Limits: a text is cut at TD_OTLP_TEXT bytes, and what is not UTF-8 in it becomes '?': for one such
 *         byte a collector would refuse the whole request.
 */
#ifndef CMD_TROUPED_TRACES_OTLP_H
#define CMD_TROUPED_TRACES_OTLP_H

#include "cmd/trouped/traces/traces.h"

#define TD_OTLP_TEXT       256u
#define TD_OTLP_KEY        64u
#define TD_OTLP_ATTRIBUTES 12u
#define TD_OTLP_SPAN       ((TD_OTLP_ATTRIBUTES + 3) * (TD_OTLP_TEXT + TD_OTLP_KEY + 16))

enum td_otlp_kind {
	TD_OTLP_INTERNAL = 1,
	TD_OTLP_SERVER = 2,
	TD_OTLP_CONSUMER = 5
};

/* One with an empty text and the number 0 is left out, unless it is `always` there. */
struct td_attribute {
	const char *key; /* NULL ends a list */
	struct rt_bytes text;
	uint64_t number;
	bool always;
};

struct td_otlp_span {
	const struct td_span *span;
	enum td_otlp_kind kind;
	struct rt_bytes name;
	bool failed;
	const char *why; /* NULL, or a constant: an error's text may quote users' data */
	struct td_attribute attributes[TD_OTLP_ATTRIBUTES + 1];
};

/* One that ends now, as a field of ScopeSpans; it lies in `room`. */
struct rt_bytes td_otlp_span(const struct td_otlp_span *span, uint8_t buffer[TD_OTLP_SPAN]);
/* Returns the first of these spans: as many as fit into max_bytes, but at least one. */
struct rt_bytes td_otlp_first_spans(struct rt_bytes spans, size_t max_bytes, uint32_t *out_count);
/* Appends a field of Resource. */
void td_otlp_resource_add(struct pr_buffer *resource, const struct td_attribute *attribute);
/* Appends a whole request. */
void td_otlp_request(struct pr_buffer *out, struct rt_bytes resource, struct rt_bytes spans);

#endif
