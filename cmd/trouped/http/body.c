/* body.c - buffers and decompresses request bodies within their size and memory limits, and parses
 * JSON bodies. */
#include "cmd/trouped/http/body.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <zlib.h>

#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/upload.h"
#include "proto/json_errors.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

#define GZIP_WINDOW  (15 + 16)
#define UNPACK_BYTES 16384u
#define INVALID_MAX  16u /* the most invalid fields that a response names */

uint64_t td_body_limit(const struct td_request *request)
{
	const struct td_route *route = request->match.route;
	bool files = route != NULL && route->upload != NULL && route->upload->bytes_max > 0;
	return files ? route->upload->bytes_max : TD_BODY_MAX;
}

void td_body_too_large(struct td_request *request, uint64_t sent, uint64_t limit)
{
	if (request->http.want != AC_EXCHANGE_NOTHING) {
		return;
	}
	if (sent > 0) {
		troupe_http_fail(&request->http, 413,
			"the body is too large: it has %" PRIu64 " bytes, this path takes %" PRIu64,
			sent, limit);
	} else {
		troupe_http_fail(&request->http, 413,
			"the body is too large: this path takes %" PRIu64 " bytes%s", limit,
			request->body.gzip != NULL ? ", unpacked" : "");
	}
}

static void begin_gzip(struct td_request *request)
{
	request->body.gzip = RT_MUST(calloc(1, sizeof(*request->body.gzip)));
	if (inflateInit2(request->body.gzip, GZIP_WINDOW) != Z_OK) {
		free(request->body.gzip);
		request->body.gzip = NULL;
		td_request_fail(request, 503, "the node has no memory to decompress the body");
	}
}

static bool is_gzip(const char *coding)
{
	return strcasecmp(coding, "gzip") == 0 || strcasecmp(coding, "x-gzip") == 0;
}

/* Returns false if the request has a response already or its route reads no body. */
static bool body_is_wanted(const struct td_request *request)
{
	const struct td_route *route = request->match.route;
	if (request->http.want != AC_EXCHANGE_NOTHING) {
		return false;
	}
	return route->builtin != NULL
		       ? route->builtin->takes_fields || route->builtin->takes != NULL
	       : route->upload != NULL ? route->upload->bytes_max > 0
				       : route->route->body != NULL;
}

void td_body_begin(struct td_request *request)
{
	const char *coding = request->head.known[TD_HEADER_CONTENT_ENCODING];
	const struct td_route *route = request->match.route;
	bool coded = coding != NULL && strcasecmp(coding, "identity") != 0;
	if (!body_is_wanted(request)) {
		return;
	}
	request->body.owner = td_share_owner(&request->identity.caller);
	if (route->upload != NULL && !coded) {
		td_files_begin(request);
	} else if (coded && is_gzip(coding) && route->upload == NULL) {
		begin_gzip(request);
	} else if (coded) {
		td_request_fail(
			request, 415, "this path does not support the request's Content-Encoding");
	}
}

bool td_body_reserve(struct td_request *request, size_t size)
{
	if (request->server->body_bytes + size > TD_HELD_MAX) {
		troupe_http_header(&request->http, "Retry-After", "1");
		troupe_http_fail(&request->http, 503,
			"too many request bodies are in flight: this node buffers at most %" PRIu64
			" MiB; retry later",
			(uint64_t)TD_HELD_MAX >> 20);
	} else if (!td_share_take(request->body.owner, TD_SHARE_BODY_BYTES, size, TD_HELD_MAX)) {
		td_limits_reject_share(request, "memory for bodies");
	} else {
		request->server->body_bytes += size;
		request->body.held += size;
		return true;
	}
	return false;
}

static void body_keep(struct td_request *request, const char *data, size_t size)
{
	if (request->body.text.size + size > TD_BODY_MAX) {
		td_body_too_large(request, 0, TD_BODY_MAX);
	} else if (td_body_reserve(request, size)) {
		pr_buffer_add(&request->body.text, data, size);
	}
}

static void body_unpack(struct td_request *request, const char *data, size_t size)
{
	struct z_stream_s *gzip = request->body.gzip;
	char out[UNPACK_BYTES];
	int got = Z_OK;
	gzip->next_in = (Bytef *)(uintptr_t)data;
	gzip->avail_in = (uInt)size;
	do {
		if (request->body.unpacked) { /* another gzip member follows */
			(void)inflateReset(gzip);
		}
		gzip->next_out = (Bytef *)out;
		gzip->avail_out = sizeof(out);
		got = inflate(gzip, Z_NO_FLUSH);
		body_keep(request, out, sizeof(out) - gzip->avail_out);
		request->body.unpacked = got == Z_STREAM_END;
	} while (((got == Z_OK && gzip->avail_out == 0) ||
			 (got == Z_STREAM_END && gzip->avail_in > 0)) &&
		 request->http.want == AC_EXCHANGE_NOTHING);
	if (got != Z_OK && got != Z_BUF_ERROR && !request->body.unpacked) {
		td_request_fail(request, 400, "the body is not valid gzip data");
	}
}

bool td_body_feed(struct td_request *request, const char *data, size_t size)
{
	uint64_t limit = td_body_limit(request);
	request->body.size += size;
	request->conn->body_bytes += size;
	request->body.too_large = request->body.size > limit;
	if (request->body.too_large && request->head.chunked) {
		td_body_too_large(request, 0, limit);
		return false;
	}
	if (!body_is_wanted(request) || request->body.too_large) {
		/* A body with a Content-Length is bounded, so it is read and discarded. */
		return true;
	}
	if (request->body.files != NULL) {
		td_files_feed(request, data, size);
	} else if (request->body.gzip != NULL) {
		body_unpack(request, data, size);
	} else {
		body_keep(request, data, size);
	}
	return true;
}

void td_body_end(struct td_request *request)
{
	if (request->body.too_large) {
		td_body_too_large(request, request->body.size, td_body_limit(request));
	} else if (request->body.gzip != NULL && !request->body.unpacked) {
		td_request_fail(request, 400, "the body's gzip data is truncated");
	} else if (request->body.files != NULL) {
		td_files_end(request);
	}
}

void td_body_free(struct td_request *request)
{
	if (request->body.gzip != NULL) {
		inflateEnd(request->body.gzip);
		free(request->body.gzip);
		request->body.gzip = NULL;
	}
	request->body.unpacked = false;
	if (request->body.held > 0) {
		request->server->body_bytes -= request->body.held;
	}
	td_share_release(request->body.owner, TD_SHARE_BODY_BYTES, request->body.held);
	request->body.held = 0;
	td_files_free(request);
}

/* ---- JSON ---- */

static bool json_body_report(void *arg, const char *text)
{
	struct td_request *request = arg;
	td_answer_invalid(request, text);
	return request->http.invalid < INVALID_MAX;
}

bool td_json_body_read(struct td_request *request)
{
	const ProtobufCMessageDescriptor *descriptor = request->match.route->route->body;
	struct rt_bytes text = rt_bytes_of(request->body.text.data, request->body.text.size);
	struct rt_bytes packed = {0};
	if (pr_json_parse_reporting(descriptor, text, &packed, json_body_report, request) !=
		RT_OK) {
		return false;
	}
	request->content ^= rt_hash(packed.data, packed.size);
	request->in.body = td_request_unpack(request, descriptor, packed);
	rt_bytes_free(packed);
	if (request->in.body == NULL) {
		troupe_http_fail(&request->http, 500,
			"internal error: cannot decode the message that was built from the valid "
			"JSON body");
	}
	return request->in.body != NULL;
}

bool td_content_type_is_json(const char *type)
{
	size_t size = type == NULL ? 0 : strcspn(type, "; \t");
	return type == NULL || (size == 16 && strncasecmp(type, "application/json", size) == 0) ||
	       (size > 5 && strncasecmp(type + size - 5, "+json", 5) == 0);
}
