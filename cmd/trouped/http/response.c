/* response.c - serializes a response: its status line, its headers, and its body, whole or in
 * chunks. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/sse.h"
#include "proto/troupe.pb-c.h"

static void response_add(struct pr_buffer *head_text, const char *name, const char *value)
{
	pr_buffer_str(head_text, name);
	pr_buffer_add(head_text, ": ", 2);
	pr_buffer_str(head_text, value);
	pr_buffer_add(head_text, "\r\n", 2);
}

static const char *response_date(struct td_http_loop *loop)
{
	time_t now = time(NULL);
	struct tm parts;
	if ((uint64_t)now != loop->date_s && gmtime_r(&now, &parts) != NULL) {
		loop->date_s = (uint64_t)now;
		(void)strftime(loop->date, sizeof(loop->date), "%a, %d %b %Y %H:%M:%S GMT", &parts);
	}
	return loop->date;
}

/* Adds Idempotent-Replayed for a retry, and the entity's sequence number as the ETag that If-Match
 * takes. */
static void response_add_validators(struct td_request *request, struct pr_buffer *head_text)
{
	const struct td_preconditions *preconditions = &request->preconditions;
	const struct troupe_http_answer *answer = &request->in.answer;
	bool good = request->http.status < 300;
	if (preconditions->repeated > 0) {
		response_add(head_text, "Idempotent-Replayed", "true");
	}
	if (!preconditions->writes && good && answer->found && request->in.step == 1 &&
		request->call.in.kind == TROUPE__KIND__KIND_QUERY) {
		char tag[24];
		snprintf(tag, sizeof(tag), "\"%" PRIu64 "\"", answer->seq);
		response_add(head_text, "ETag", tag);
	}
}

/* Adds the handler's headers, except those that delimit the response. */
static void response_add_given(struct td_request *request, struct pr_buffer *head_text)
{
	const struct ac_exchange_header *header = request->http.headers;
	bool dated = false, is_private = request->identity.by_cookie;
	if (is_private) {
		/* Caches treat Authorization as private, but not cookies. Also forbid embedding by
		 * other origins. */
		response_add(head_text, "Cross-Origin-Resource-Policy", "same-origin");
		pr_buffer_str(
			head_text, request->stream == NULL ? "Cache-Control: no-store\r\n" : "");
	}
	for (; header != NULL; header = header->next) {
		const char *name = header->name;
		if (strcasecmp(name, "Connection") == 0) {
			request->conn->close_after |= strcasestr(header->value, "close") != NULL;
		} else if ((is_private && strcasecmp(name, "Cache-Control") == 0) ||
			   (request->cors.allowed != NULL &&
				   strcasecmp(name, "Access-Control-Allow-Origin") == 0)) {
			continue;
		} else if (name[0] != '\0' && strpbrk(name, " \t:") == NULL &&
			   header->value[0] != '\0' && strcasecmp(name, "Content-Length") != 0 &&
			   strcasecmp(name, "Transfer-Encoding") != 0) {
			dated = dated || strcasecmp(name, "Date") == 0;
			response_add(head_text, name, header->value);
		}
	}
	if (!dated) {
		response_add(head_text, "Date", response_date(td_http_loop_of(request->conn)));
	}
}

/* Writes the status line and the headers. Returns false if no body may follow. */
static bool response_head(struct td_request *request, struct pr_buffer *head_text)
{
	const struct troupe_http *http = &request->http;
	struct td_http_conn *conn = request->conn;
	const struct td_parser *head = &request->head;
	int status = request->stream != NULL                      ? 200
		     : http->status >= 200 && http->status < 1000 ? http->status
								  : 500;
	bool empty = status == 204 || status == 304;
	td_http_metrics_count_response(request, status);
	pr_buffer_str(head_text, "HTTP/1.1 ");
	pr_buffer_number(head_text, (uint64_t)status);
	pr_buffer_str(head_text, " ");
	pr_buffer_str(head_text, http_status_str((enum http_status)status));
	pr_buffer_str(head_text, "\r\n");
	response_add_given(request, head_text);
	td_cors_add_headers(request, head_text);
	if (request->stream != NULL) {
		pr_buffer_str(head_text,
			"Content-Type: text/event-stream\r\nCache-Control: no-store\r\n"
			"X-Accel-Buffering: no\r\n"); /* turns off nginx's buffering */
		pr_buffer_str(head_text, head->http10 ? "" : "Transfer-Encoding: chunked\r\n");
	} else if (http->content_type != NULL && strpbrk(http->content_type, "\r\n") == NULL) {
		response_add(head_text, "Content-Type", http->content_type);
	}
	if (request->stream == NULL && !empty) {
		pr_buffer_str(head_text, "Content-Length: ");
		pr_buffer_number(head_text, http->text.size);
		pr_buffer_str(head_text, "\r\n");
	}
	if (request->written.size > 0) {
		pr_buffer_str(head_text, "X-Position: ");
		pr_buffer_add(head_text, request->written.data, request->written.size);
		pr_buffer_str(head_text, "\r\n");
	}
	if (request->parked > 0) {
		pr_buffer_printf(head_text, "X-Parked: %" PRIu64 "\r\n", request->parked);
	}
	response_add_validators(request, head_text);
	conn->close_after = conn->close_after || head->closes || request->server->net.stopping ||
			    (head->http10 && request->stream != NULL);
	conn->lingers =
		conn->close_after && (!head->closes || !head->complete || head->error != NULL);
	pr_buffer_str(head_text, conn->close_after ? "Connection: close\r\n\r\n"
				 : head->http10    ? "Connection: Keep-Alive\r\n\r\n"
						   : "\r\n");
	return !empty && !request->is_head;
}

/* Remembers the Idempotency-Key of a completed write, even if its client has disconnected.
 * Built-in routes leave it to the entity to detect a reused key. */
static void response_note_key(struct td_request *request)
{
	const struct td_preconditions *preconditions = &request->preconditions;
	const struct td_route *route = request->match.route;
	if (preconditions->keyed && route != NULL && route->builtin == NULL &&
		(preconditions->done > 0 ||
			(request->http.status < 300 && route->upload != NULL))) {
		td_idempotency_put(request);
	}
}

void td_response_send(struct td_request *request)
{
	struct td_http_conn *conn = request->conn;
	struct pr_buffer *head_text = &td_http_loop_of(conn)->head_text;
	struct pr_buffer *text = &request->http.text;
	request->state = TD_ANSWERED;
	response_note_key(request);
	if (conn->state == TD_CONN_CLOSED) {
		td_http_metrics_count_response(request, TD_STATUS_CLIENT_CLOSED);
		td_request_end(request);
		return;
	}
	if (request->limited && td_http_conn_throttle(conn)) {
		return;
	}
	head_text->size = 0;
	head_text->failed = false;
	size_t size = request->head_sent || response_head(request, head_text) ? text->size : 0;
	bool chunks = request->stream != NULL && !request->head.http10;
	bool last = request->stream == NULL || td_sse_ends(request);
	if (chunks && size > 0) {
		pr_buffer_printf(head_text, "%zx\r\n", size);
	}
	const struct rt_bytes parts[] = {rt_bytes_of(head_text->data, head_text->size),
		rt_bytes_of(text->data, size), rt_bytes_str(chunks && size > 0 ? "\r\n" : ""),
		rt_bytes_str(chunks && last ? "0\r\n\r\n" : "")};
	request->head_sent = true;
	if (head_text->failed) {
		td_net_conn_close(&conn->base);
	}
	td_http_conn_send(conn, parts, sizeof(parts) / sizeof(parts[0]));
	if (last) {
		td_request_end(request);
	} else if (text->cap > TD_TEXT_KEPT) {
		pr_buffer_clear(text);
	}
	td_http_conn_sent(conn);
}

void td_response_continue(struct td_request *request)
{
	if (td_sse_ends(request)) {
		request->http.text.size = 0;
		td_response_send(request);
	} else {
		td_sse_fetch(request);
	}
}
