/* A response as bytes: its header, and its content whole or in chunks. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/sse.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/clock.h"

static void response_add(struct pr_text *said, const char *name, const char *value)
{
	pr_text_str(said, name);
	pr_text_add(said, ": ", 2);
	pr_text_str(said, value);
	pr_text_add(said, "\r\n", 2);
}

static const char *response_date(struct td_gateway *gateway)
{
	time_t now = time(NULL);
	struct tm parts;
	if ((uint64_t)now != gateway->date_s && gmtime_r(&now, &parts) != NULL) {
		gateway->date_s = (uint64_t)now;
		(void)strftime(
			gateway->date, sizeof(gateway->date), "%a, %d %b %Y %H:%M:%S GMT", &parts);
	}
	return gateway->date;
}

/* What a client can build on: that this happened before, and at which sequence number an entity was
 * seen, which If-Match takes. */
static void response_add_terms(struct td_request *request, struct pr_text *said)
{
	const struct td_terms *terms = &request->terms;
	const struct troupe_http_answer *answer = &request->in.answer;
	bool good = request->http.status < 300;
	if (terms->repeated > 0) {
		response_add(said, "Idempotent-Replayed", "true");
	}
	if (!terms->writes && good && answer->found && request->in.step == 1 &&
		request->call.in.kind == TROUPE__KIND__KIND_QUERY) {
		char tag[24];
		snprintf(tag, sizeof(tag), "\"%" PRIu64 "\"", answer->seq);
		response_add(said, "ETag", tag);
	}
}

/* Where the response ends is not for a route to say. */
static void response_add_given(struct td_request *request, struct pr_text *said)
{
	const struct ac_exchange_header *header = request->http.headers;
	bool dated = false, hushed = request->who.by_cookie;
	if (hushed) { /* caches know Authorization, not cookies; other pages may embed nothing */
		response_add(said, "Cross-Origin-Resource-Policy", "same-origin");
		pr_text_str(said, request->stream == NULL ? "Cache-Control: no-store\r\n" : "");
	}
	for (; header != NULL; header = header->next) {
		const char *name = header->name;
		if (strcasecmp(name, "Connection") == 0) {
			request->client->ends |= strcasestr(header->value, "close") != NULL;
		} else if ((hushed && strcasecmp(name, "Cache-Control") == 0) ||
			   (request->cors.allowed != NULL &&
				   strcasecmp(name, "Access-Control-Allow-Origin") == 0)) {
			continue;
		} else if (name[0] != '\0' && strpbrk(name, " \t:") == NULL &&
			   header->value[0] != '\0' && strcasecmp(name, "Content-Length") != 0 &&
			   strcasecmp(name, "Transfer-Encoding") != 0) {
			dated = dated || strcasecmp(name, "Date") == 0;
			response_add(said, name, header->value);
		}
	}
	if (!dated) {
		response_add(said, "Date", response_date(request->gateway));
	}
}

/* False: no content may follow. */
static bool response_head(struct td_request *request, struct pr_text *said)
{
	const struct troupe_http *http = &request->http;
	struct td_client *client = request->client;
	const struct td_front *front = &request->front;
	int status = request->stream != NULL                      ? 200
		     : http->status >= 200 && http->status < 1000 ? http->status
								  : 500;
	bool empty = status == 204 || status == 304;
	td_figures_responded(request, status);
	pr_text_str(said, "HTTP/1.1 ");
	pr_text_number(said, (uint64_t)status);
	pr_text_str(said, " ");
	pr_text_str(said, http_status_str((enum http_status)status));
	pr_text_str(said, "\r\n");
	response_add_given(request, said);
	td_cors_add_headers(request, said);
	if (request->stream != NULL) {
		pr_text_str(said, "Content-Type: text/event-stream\r\nCache-Control: no-store\r\n"
				  "X-Accel-Buffering: no\r\n"); /* for nginx */
		pr_text_str(said, front->old ? "" : "Transfer-Encoding: chunked\r\n");
	} else if (http->content_type != NULL && strpbrk(http->content_type, "\r\n") == NULL) {
		response_add(said, "Content-Type", http->content_type);
	}
	if (request->stream == NULL && !empty) {
		pr_text_str(said, "Content-Length: ");
		pr_text_number(said, http->text.size);
		pr_text_str(said, "\r\n");
	}
	if (request->written.size > 0) {
		pr_text_str(said, "X-Position: ");
		pr_text_add(said, request->written.data, request->written.size);
		pr_text_str(said, "\r\n");
	}
	if (request->parked > 0) {
		pr_text_printf(said, "X-Parked: %" PRIu64 "\r\n", request->parked);
	}
	response_add_terms(request, said);
	client->ends = client->ends || front->closes || request->gateway->refusing ||
		       (front->old && request->stream != NULL);
	client->lingers = client->ends && (!front->closes || !front->whole || front->wrong != NULL);
	pr_text_str(said, client->ends ? "Connection: close\r\n\r\n"
			  : front->old ? "Connection: Keep-Alive\r\n\r\n"
				       : "\r\n");
	return !empty && !request->heads;
}

/* Whether its client hears of it or not: the key is used. */
static void response_note_key(struct td_request *request)
{
	const struct td_terms *terms = &request->terms;
	if (terms->keyed && (terms->done > 0 || (request->http.status < 300 &&
							request->routed.route->upload != NULL))) {
		td_keys_note(&request->gateway->keys,
			td_keys_id(td_caller_name(&request->who.caller), request->command_id),
			request->content);
	}
}

void td_response_send(struct td_request *request)
{
	struct td_client *client = request->client;
	struct pr_text *said = &request->gateway->said;
	struct pr_text *text = &request->http.text;
	request->state = TD_ANSWERED;
	response_note_key(request);
	if (client == NULL) {
		td_figures_responded(request, TD_STATUS_CLIENT_CLOSED);
		td_request_end(request);
		return;
	}
	if (request->limited && td_client_rests(client)) {
		return;
	}
	said->size = 0;
	said->failed = false;
	size_t size = request->headed || response_head(request, said) ? text->size : 0;
	bool chunks = request->stream != NULL && !request->front.old;
	bool last = request->stream == NULL || td_stream_ends(request);
	static char tail[] = "\r\n0\r\n\r\n";
	struct iovec parts[3] = {{0}, {text->data, size}, {tail + (size > 0 ? 0 : 2), 0}};
	if (chunks && size > 0) {
		pr_text_printf(said, "%zx\r\n", size);
		parts[2].iov_len = 2;
	}
	parts[2].iov_len += chunks && last ? 5 : 0;
	bool joined = !chunks && size <= TD_TEXT_KEPT; /* a copy costs less than a second part */
	pr_text_add(said, text->data, joined ? size : 0);
	parts[0] = (struct iovec){said->data, said->size};
	request->headed = true;
	if (said->failed) {
		td_client_close(client);
	}
	td_client_send(client, parts, chunks ? 3 : joined ? 1 : 2);
	if (last) {
		td_request_end(request);
	} else if (text->cap > TD_TEXT_KEPT) {
		pr_text_clear(text);
	}
	td_client_sent(client);
}

void td_response_go_on(struct td_request *request)
{
	if (td_stream_ends(request)) {
		request->http.text.size = 0;
		td_response_send(request);
	} else {
		td_stream_fetch(request);
	}
}
