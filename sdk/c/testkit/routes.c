/* routes.c - runs an application's HTTP routes in a test, with the node's router but without a
 * network. */
#include <inttypes.h>
#include <strings.h>

#include "cmd/trouped/http/router.h"
#include "proto/metadata.h"
#include "proto/troupe.pb-c.h"
#include "sdk/c/testkit/test.h"

/* most steps of a route's handler: the HTTP server puts the step's number into one byte of the
 * command id */
#define STEPS_MAX 256u

struct tk_routes {
	struct td_router *router;
	struct td_route_match routed;
	struct troupe_http http;
	struct ac_exchange_header *next_headers, *headers, *parameters;
	uint64_t requests;
	size_t streamed; /* how many events of the log a streaming response has examined */
};

static struct tk_routes *request_routes(struct troupe_test *test)
{
	struct rt_errinfo info = {0};
	if (test->routes != NULL) {
		return test->routes;
	}
	test->routes = tk_alloc(test, sizeof(*test->routes));
	test->routes->router = td_router_new();
	for (const struct troupe_route *at = test->application.routes;
		at != NULL && at->method != NULL; at++) {
		const struct td_route route = {.application = test->application.name, .route = at};
		tk_must(td_router_add(test->routes->router, &route, &info), &info);
	}
	return test->routes;
}

void tk_routes_free(struct tk_routes *routes)
{
	if (routes != NULL) {
		ac_exchange_done(&routes->http);
		td_router_free(routes->router);
	}
}

/* ---- headers and parameters ---- */
static void request_add_pair(struct troupe_test *test, struct ac_exchange_header **list,
	const char *name, const char *value)
{
	struct ac_exchange_header *pair = tk_alloc(test, sizeof(*pair));
	*pair = (struct ac_exchange_header){
		tk_copy(test, rt_bytes_str(name)), tk_copy(test, rt_bytes_str(value)), *list};
	*list = pair;
}

static const char *request_find(const struct ac_exchange_header *list, const char *name,
	int (*compare)(const char *, const char *))
{
	while (list != NULL && compare(list->name, name) != 0) {
		list = list->next;
	}
	return list == NULL ? NULL : list->value;
}

static const char *request_header(void *routes, const char *name)
{
	return request_find(((struct tk_routes *)routes)->headers, name, strcasecmp);
}

static const char *request_parameter(void *routes, const char *name)
{
	return request_find(((struct tk_routes *)routes)->parameters, name, strcmp);
}

void troupe_given_header(struct troupe_test *test, const char *name, const char *value)
{
	request_add_pair(test, &request_routes(test)->next_headers, name, value);
}

/* Returns the text as a string. Fails the test if a node would reject it. */
static const char *request_check_metadata(struct troupe_test *test, struct rt_bytes text)
{
	struct pr_metadata metadata;
	struct rt_errinfo info = {0};
	if (pr_metadata_parse(text, &metadata, &info) != RT_OK) {
		tk_fail(PR_METADATA_ERROR "%s", info.text);
	}
	return metadata.count > 0 ? tk_copy(test, text) : "";
}

void troupe_given_metadata(struct troupe_test *test, const char *const *metadata)
{
	uint8_t room[PR_METADATA_BYTES];
	test->metadata = request_check_metadata(test, pr_metadata_encode(metadata, room));
}

void troupe_given_caller(struct troupe_test *test, const char *name)
{
	test->caller = name == NULL ? NULL : tk_copy(test, rt_bytes_str(name));
}

/* Parses the query string. `at` points to the "?", or to the end of the target if there is none. */
static void request_read_parameters(struct troupe_test *test, const char *at)
{
	struct tk_routes *routes = test->routes;
	while (*at++ != '\0') {
		size_t size = strcspn(at, "&"), name_size = strcspn(at, "=&");
		size_t skipped = name_size + (name_size < size);
		const char *name = td_decode(&test->arena, at, name_size, true);
		const char *value = td_decode(&test->arena, at + skipped, size - skipped, true);
		if (name == NULL || value == NULL || request_parameter(routes, name) != NULL) {
			tk_fail("the parameter %.*s is malformed, or is given twice", (int)size,
				at);
		}
		if (size > 0 && ac_exchange_declares(&routes->http, name)) {
			request_add_pair(test, &routes->parameters, name, value);
		}
		at += size;
	}
}

/* ---- steps ---- */
/* Responds that the request is invalid. `text` is "field NAME: reason", or only the reason. */
static void request_invalid(struct troupe_test *test, const char *text)
{
	const char *field = "";
	if (strncmp(text, "field ", 6) == 0) {
		field = tk_copy(test, rt_bytes_of(text + 6, strcspn(text + 6, ":")));
		text += 6 + strlen(field);
		text += strspn(text, ": ");
	}
	ac_exchange_begin(&test->routes->http);
	ac_exchange_invalid(&test->routes->http, field, text);
}

static rt_err request_ask_view(struct troupe_test *test, const struct tk_call *call,
	struct troupe_http_answer *out, struct rt_errinfo *info)
{
	const char *json = "";
	rt_err err = tk_view_ask(test, call, &json, info);
	if (err == RT_E_NOTFOUND) {
		*out = (struct troupe_http_answer){
			.error = tk_copy(test, rt_bytes_str(info->text)), .json = ""};
		return RT_OK;
	}
	if (ac_registry_projection(test->registry, call->type) != NULL) {
		json = tk_format(test, "{\"rows\":%s,\"position\":\"\"}", json);
	}
	*out = (struct troupe_http_answer){
		.found = true, .error = "", .json = json, .json_size = strlen(json)};
	return err;
}

static void request_show_events(struct troupe_test *test, struct troupe_http *http)
{
	struct tk_entity *entity = tk_entity_of(test, http->type, http->id);
	const Troupe__ReadEvents *read =
		(const void *)tk_unpack(test, &troupe__read_events__descriptor, http->payload);
	uint32_t count = 0;
	ac_exchange_begin(http);
	troupe_http_respond_text(http, 200, NULL, "[", 1);
	for (size_t i = entity->first; i < entity->end && (read->limit == 0 || count < read->limit);
		i++) {
		const struct ac_projection_event *event = &test->log[i].stored;
		if (test->log[i].entity == entity && event->seq >= read->from_seq) {
			pr_buffer_printf(&http->text,
				"%s{\"seq\":%" PRIu64 ",\"event\":\"%s\",\"data\":",
				count++ > 0 ? "," : "", event->seq, event->manifest);
			pr_json_print_message(tk_event_read(entity, event).message, &http->text);
			pr_buffer_str(&http->text, "}");
		}
	}
	pr_buffer_str(&http->text, "]");
}

static void request_step(struct troupe_test *test, struct troupe_http_request *request)
{
	struct troupe_http *http = &test->routes->http;
	struct rt_errinfo info = {0};
	struct tk_together result = {0};
	rt_err err = RT_OK;
	ac_exchange_step(http, request);
	const struct tk_call call = {.type = http->type,
		.id = http->id,
		.name = http->name,
		.payload = http->payload,
		.is_query = http->want == AC_EXCHANGE_QUERY,
		.wants_defaults = true};
	if (http->want == AC_EXCHANGE_COMMAND || http->want == AC_EXCHANGE_QUERY) {
		const char *given = test->metadata;
		if (http->metadata.data != NULL) {
			test->metadata = request_check_metadata(test, http->metadata);
		}
		err = http->has_parts ? tk_together_call(test, &call, &result, &info)
				      : tk_entity_call(test, &call, &result.answer, &info);
		request->answer = result.answer;
		test->metadata = given;
	} else if (http->want == AC_EXCHANGE_VIEW) {
		err = request_ask_view(test, &call, &request->answer, &info);
	} else if (http->want == AC_EXCHANGE_EVENTS) {
		request_show_events(test, http);
	}
	request->parts = result.parts;
	request->refused_part = result.refused_part;
	if (err != RT_OK) {
		request_invalid(test, info.text);
	}
}

static void request_run(struct troupe_test *test, const char *body)
{
	struct tk_routes *routes = test->routes;
	const struct troupe_http *http = &routes->http;
	struct troupe_http_request request = {.path = routes->routed.path,
		.uuid = tk_format(test, "00000000-0000-4000-8000-%012" PRIu64, routes->requests),
		.time_ms = test->time_ms,
		.keep = tk_alloc(test, TROUPE_HTTP_KEEP)};
	if (http->route->body != NULL && http->want == AC_EXCHANGE_NOTHING) {
		struct rt_errinfo info = {0};
		struct rt_bytes packed = {0};
		if (pr_json_parse(http->route->body, rt_bytes_str(body), &packed, &info) != RT_OK) {
			request_invalid(test, info.text);
			return;
		}
		request.body = tk_unpack(test, http->route->body, packed);
		rt_bytes_free(packed);
	}
	for (; http->want != AC_EXCHANGE_RESPONSE && http->want != AC_EXCHANGE_STREAM;
		request.step++) {
		if (request.step == STEPS_MAX) {
			tk_fail("the route %s has not responded after %u calls of its handler",
				http->route->path, STEPS_MAX);
		}
		request_step(test, &request);
	}
	routes->streamed = test->log_count;
}

void troupe_when_request(
	struct troupe_test *test, const char *method, const char *target, const char *body)
{
	struct tk_routes *routes = request_routes(test);
	const char *path = tk_copy(test, rt_bytes_of(target, strcspn(target, "?")));
	td_router_find(routes->router, NULL, method, path, &test->arena, &routes->routed);
	if (routes->routed.route == NULL) {
		tk_fail("the test has no route for %s %s", method, path);
	}
	ac_exchange_done(&routes->http);
	routes->http = (struct troupe_http){.route = routes->routed.route->route,
		.arena = &test->arena,
		.parameter = request_parameter,
		.header = request_header,
		.arg = routes,
		.caller = test->caller,
		.together_is_on = true,
		.status = 200};
	routes->headers = routes->next_headers;
	routes->next_headers = routes->parameters = NULL;
	routes->requests++;
	tk_begin_when(test);
	request_read_parameters(test, target + strlen(path));
	request_run(test, body == NULL ? "" : body);
}

/* ---- the response ---- */
static const struct troupe_http *request_response(struct troupe_test *test)
{
	struct tk_routes *routes = request_routes(test);
	const struct troupe_http_feed *feed = &routes->http.feed;
	const char *const types[] = {feed->type, NULL};
	if (routes->requests == 0) {
		tk_fail("this step needs a request: call troupe_when_request first");
	}
	for (; feed->show != NULL && routes->streamed < test->log_count; routes->streamed++) {
		const struct ac_projection_event *event = &test->log[routes->streamed].stored;
		if (ac_projection_event_is(event, feed->type == NULL ? NULL : types, feed->tag) &&
			(feed->id == NULL || strcmp(feed->id, event->id) == 0)) {
			const struct troupe_view_event read = tk_view_event(test, event);
			feed->show(&routes->http, &read);
		}
	}
	return &routes->http;
}

void troupe_then_response(struct troupe_test *test, int status, const char *body)
{
	const struct troupe_http *http = request_response(test);
	const char *found = tk_copy(test, rt_bytes_of(http->text.data, http->text.size));
	if (http->status != status) {
		tk_expect("the HTTP status differs", tk_format(test, "%d", status),
			tk_format(test, "%d %s", http->status, found));
	}
	if (body != NULL) {
		tk_expect_json("the body differs", body, found);
	}
}

void troupe_then_header(struct troupe_test *test, const char *name, const char *value)
{
	const struct troupe_http *http = request_response(test);
	const char *found = strcasecmp(name, "Content-Type") == 0
				    ? http->content_type
				    : request_find(http->headers, name, strcasecmp);
	tk_expect(tk_format(test, "the header %s differs", name),
		value == NULL ? "no such header" : value, found == NULL ? "no such header" : found);
}
