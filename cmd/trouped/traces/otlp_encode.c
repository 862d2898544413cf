/* otlp_encode.c - writes spans and export requests in OTLP's protobuf encoding, without generated
 * code. */
#include "cmd/trouped/traces/otlp_encode.h"

#include <string.h>

#include "proto/buffer_fields.h"
#include "proto/token.h"
#include "proto/utf8.h"
#include "runtime/base/clock.h"

#define HEAD_BYTES   11u /* space that is reserved for a field's tag and length */
#define STATUS_ERROR 2u

/* Field numbers of opentelemetry/proto/{trace,common,resource}/v1. */
enum {
	REQUEST_RESOURCE_SPANS = 1,
	RESOURCE_SPANS_RESOURCE = 1,
	RESOURCE_SPANS_SCOPE_SPANS = 2,
	RESOURCE_ATTRIBUTE = 1,
	SCOPE_SPANS_SCOPE = 1,
	SCOPE_SPANS_SPAN = 2,
	SCOPE_NAME = 1,
	PAIR_KEY = 1,
	PAIR_VALUE = 2,
	VALUE_STRING = 1,
	VALUE_INT = 3,
	STATUS_MESSAGE = 2,
	STATUS_CODE = 3,
};
enum {
	SPAN_TRACE = 1,
	SPAN_ID = 2,
	SPAN_PARENT = 4,
	SPAN_NAME,
	SPAN_KIND,
	SPAN_START,
	SPAN_END,
	SPAN_ATTRIBUTE,
	SPAN_STATUS = 15,
};

static uint8_t *otlp_text(uint8_t *at, unsigned number, struct rt_bytes text, size_t most)
{
	const size_t prefix = sizeof(PR_TOKEN_PREFIX) - 1, whole = text.size;
	text.size = text.size < most ? text.size : most;
	uint8_t *end = pr_bytes_put(at, number, text);
	/* Masks auth tokens, which a caller may have put into a path or an id. */
	for (size_t i = 0; i + prefix < text.size; i++) {
		const size_t size = (text.data[i] | 0x20) == PR_TOKEN_PREFIX[0]
					    ? pr_token_length(rt_bytes_of(text.data + i, whole - i))
					    : 0;
		for (size_t k = i + prefix; k < i + size && k < text.size; k++) {
			(end - text.size)[k] = '*';
		}
	}
	if (!pr_utf8_valid(text)) {
		for (uint8_t *each = end - text.size; each < end; each++) {
			*each = *each >= 0x80 || *each == 0 ? '?' : *each;
		}
	}
	return end;
}

/* Turns the bytes from at + HEAD_BYTES to `end` into a length-delimited field that starts at `at`.
 * Returns the end of that field. */
static uint8_t *otlp_close(uint8_t *at, unsigned number, const uint8_t *end)
{
	size_t size = (size_t)(end - at) - HEAD_BYTES;
	uint8_t *body = pr_item_begin(at, number, size);
	memmove(body, at + HEAD_BYTES, size);
	return body + size;
}

static uint8_t *otlp_attribute(uint8_t *at, unsigned number, const struct td_attribute *attribute)
{
	if (attribute->text.size == 0 && attribute->number == 0 && !attribute->always) {
		return at;
	}
	uint8_t *value =
		otlp_text(at + HEAD_BYTES, PAIR_KEY, rt_bytes_str(attribute->key), TD_OTLP_KEY);
	uint8_t *end = value + HEAD_BYTES;
	if (attribute->text.size > 0) {
		end = otlp_text(end, VALUE_STRING, attribute->text, TD_OTLP_TEXT);
	} else {
		*end = VALUE_INT << 3 | PR_WIRE_VARINT;
		end = pr_varint_put(end + 1, attribute->number);
	}
	return otlp_close(at, number, otlp_close(value, PAIR_VALUE, end));
}

static uint8_t *otlp_time(uint8_t *at, unsigned number, uint64_t unix_ns)
{
	*at = (uint8_t)(number << 3 | PR_WIRE_64);
	return rt_put_le(at + 1, unix_ns, 8);
}

struct rt_bytes td_otlp_span(const struct td_otlp_span *span, uint8_t buffer[TD_OTLP_SPAN])
{
	const struct td_span *own = span->span;
	const struct pr_trace *trace = &own->trace;
	uint8_t *at = buffer + HEAD_BYTES;
	at = pr_bytes_put(at, SPAN_TRACE, rt_bytes_of(trace->id, sizeof(trace->id)));
	at = pr_bytes_put(at, SPAN_ID, rt_bytes_of(own->id, sizeof(own->id)));
	if (rt_get_le(trace->parent, sizeof(trace->parent)) != 0) {
		at = pr_bytes_put(
			at, SPAN_PARENT, rt_bytes_of(trace->parent, sizeof(trace->parent)));
	}
	at = otlp_text(at, SPAN_NAME, span->name, TD_OTLP_TEXT);
	at = pr_number_put(at, SPAN_KIND, span->kind);
	at = otlp_time(at, SPAN_START, own->unix_ns);
	at = otlp_time(at, SPAN_END, own->unix_ns + (rt_clock_now_ns() - own->began_ns));
	for (const struct td_attribute *each = span->attributes; each->key != NULL; each++) {
		at = otlp_attribute(at, SPAN_ATTRIBUTE, each);
	}
	if (span->failed) {
		uint8_t *end = otlp_text(at + HEAD_BYTES, STATUS_MESSAGE,
			rt_bytes_str(span->why != NULL ? span->why : ""), TD_OTLP_TEXT);
		at = otlp_close(at, SPAN_STATUS, pr_number_put(end, STATUS_CODE, STATUS_ERROR));
	}
	return rt_bytes_of(buffer, (size_t)(otlp_close(buffer, SCOPE_SPANS_SPAN, at) - buffer));
}

struct rt_bytes td_otlp_first_spans(struct rt_bytes spans, size_t max_bytes, uint32_t *out_count)
{
	struct rt_bytes rest = spans;
	struct pr_field span;
	size_t size = 0;
	*out_count = 0;
	while (pr_field_next(&rest, &span) == 1 &&
		(size == 0 || spans.size - rest.size <= max_bytes)) {
		size = spans.size - rest.size;
		++*out_count;
	}
	return rt_bytes_of(spans.data, size);
}

void td_otlp_resource_add(struct pr_buffer *resource, const struct td_attribute *attribute)
{
	uint8_t buffer[TD_OTLP_KEY + TD_OTLP_TEXT + 4 * HEAD_BYTES];
	uint8_t *end = otlp_attribute(buffer, RESOURCE_ATTRIBUTE, attribute);
	pr_buffer_add(resource, (const char *)buffer, (size_t)(end - buffer));
}

void td_otlp_request(struct pr_buffer *out, struct rt_bytes resource, struct rt_bytes spans)
{
	uint8_t scope[32];
	uint8_t *end = pr_bytes_put(scope + HEAD_BYTES, SCOPE_NAME, rt_bytes_str("troupe"));
	size_t scope_size = (size_t)(otlp_close(scope, SCOPE_SPANS_SCOPE, end) - scope);
	size_t size = scope_size + spans.size;
	pr_buffer_item(out, REQUEST_RESOURCE_SPANS,
		pr_bytes_size(resource) + 1 + pr_varint_size(size) + size);
	pr_buffer_item(out, RESOURCE_SPANS_RESOURCE, resource.size);
	pr_buffer_add(out, (const char *)resource.data, resource.size);
	pr_buffer_item(out, RESOURCE_SPANS_SCOPE_SPANS, size);
	pr_buffer_add(out, (const char *)scope, scope_size);
	pr_buffer_add(out, (const char *)spans.data, spans.size);
}
