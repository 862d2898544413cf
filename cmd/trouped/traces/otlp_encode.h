/*
 * otlp_encode.h - encodes the parts of OpenTelemetry's ExportTraceServiceRequest that Troupe sends,
 * as protobuf.
 *
 * Limits:   strings are truncated to TD_OTLP_TEXT bytes. Invalid UTF-8 is replaced by '?', because
 *           a collector would reject the whole request for one such byte. The digits of a token are
 *           replaced by '*'.
 */
#ifndef CMD_TROUPED_TRACES_OTLP_ENCODE_H
#define CMD_TROUPED_TRACES_OTLP_ENCODE_H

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

/* A span attribute with a string or an integer value. It is left out if `text` is empty and
 * `number` is 0, unless `always` is set. */
struct td_attribute {
	const char *key; /* NULL terminates a list of attributes */
	struct rt_bytes text;
	uint64_t number;
	bool always;
};

struct td_otlp_span {
	const struct td_span *span;
	enum td_otlp_kind kind;
	struct rt_bytes name;
	bool failed;
	/* The failure message: NULL or a constant, since an error's text may quote user data. */
	const char *why;
	struct td_attribute attributes[TD_OTLP_ATTRIBUTES + 1];
};

/* Encodes a span that ends now as a field of ScopeSpans. The result points into `buffer`. */
struct rt_bytes td_otlp_span(const struct td_otlp_span *span, uint8_t buffer[TD_OTLP_SPAN]);
/* Returns a prefix of the encoded spans: as many whole spans as fit into max_bytes, but at least
 * one. */
struct rt_bytes td_otlp_first_spans(struct rt_bytes spans, size_t max_bytes, uint32_t *out_count);
/* Appends one attribute to an encoded Resource message. */
void td_otlp_resource_add(struct pr_buffer *resource, const struct td_attribute *attribute);
/* Appends a complete ExportTraceServiceRequest with this resource and these spans. */
void td_otlp_request(struct pr_buffer *out, struct rt_bytes resource, struct rt_bytes spans);

#endif
