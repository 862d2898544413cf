/* collector_client.c - posts encoded spans to the OpenTelemetry collector with libcurl, configured
 * by --otlp and the OTEL_* environment variables. */
#include "cmd/trouped/traces/collector_client.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "cmd/trouped/traces/otlp_encode.h"
#include "persistence/store.h"
#include "proto/field.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/descriptors.h"
#include "runtime/base/printable.h"
#include "runtime/base/text.h"
#include "runtime/base/version.h"
#include "runtime/tls/system_ca.h"

#define PATH              "/v1/traces"
#define POST_MS           10000L /* the timeout of a POST, as in OpenTelemetry's exporters */
#define POLL_MS           100
#define RETRY_AFTER_MAX_S 3600
#define RESPONSE_BYTES    65536u
#define GRPC_PORT         "4317"
#define GRPC_HINT         "Troupe sends OTLP over HTTP, which collectors accept on port 4318"
#define TOKEN "!#$%&'*+-./^_`|~0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

/* ---- the URL ---- */

/* Returns one part of the URL, or NULL if the URL lacks it. Free the result with curl_free. */
static char *collector_part(CURLU *url, CURLUPart which)
{
	char *part = NULL;
	return curl_url_get(url, which, &part, 0) == CURLUE_OK ? part : NULL;
}

static void collector_add_path(CURLU *url)
{
	char *path = RT_MUST(collector_part(url, CURLUPART_PATH));
	size_t size = strlen(path);
	while (size > 0 && path[size - 1] == '/') {
		path[--size] = '\0';
	}
	bool has = rt_bytes_has_suffix(rt_bytes_str(path), PATH);
	char *whole = rt_text_format("%s%s", path, has ? "" : PATH);
	(void)curl_url_set(url, CURLUPART_PATH, whole, 0);
	free(whole);
	curl_free(path);
}

static rt_err collector_read_url(CURLU *url, const char *text, struct rt_errinfo *info)
{
	CURLUcode code = curl_url_set(url, CURLUPART_URL, text, 0);
	char *scheme = collector_part(url, CURLUPART_SCHEME);
	char *user = collector_part(url, CURLUPART_USER);
	rt_err err = RT_OK;
	if (user != NULL || (code != CURLUE_OK && strchr(text, '@') != NULL)) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"otlp: the URL contains a user name or password, which other users could "
			"read; put Authorization into OTEL_EXPORTER_OTLP_HEADERS");
	} else if (code != CURLUE_OK || scheme == NULL ||
		   (strcmp(scheme, "http") != 0 && strcmp(scheme, "https") != 0)) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"otlp: expected http://HOST:4318 or https://..., found \"%.*s\"",
			(int)strnlen(text, strcspn(text, "?") < 200 ? strcspn(text, "?") : 200),
			text);
	} else {
		collector_add_path(url);
	}
	curl_free(scheme);
	curl_free(user);
	return err;
}

rt_err td_traces_check(const char *url, struct rt_errinfo *info)
{
	CURLU *parts = RT_MUST(curl_url());
	rt_err err = collector_read_url(parts, url, info);
	curl_url_cleanup(parts);
	return err;
}

static rt_err collector_set_url(
	struct td_collector *collector, const char *text, struct rt_errinfo *info)
{
	CURLU *url = RT_MUST(curl_url());
	rt_err err = collector_read_url(url, text, info);
	if (err == RT_OK) {
		char *port = collector_part(url, CURLUPART_PORT);
		collector->grpc_port = port != NULL && strcmp(port, GRPC_PORT) == 0;
		curl_free(port);
		collector->shown = RT_MUST(collector_part(url, CURLUPART_URL));
		curl_easy_setopt(collector->easy, CURLOPT_URL, collector->shown);
		collector->shown[strcspn(collector->shown, "?")] = '\0';
	}
	curl_url_cleanup(url);
	return err;
}

/* ---- the environment ---- */

static char *collector_trimmed(const char *text, size_t size)
{
	struct rt_bytes rest = rt_text_trim(rt_bytes_of(text, size));
	return RT_MUST(strndup(rt_bytes_chars(rest), rest.size));
}

/* Returns a malloc'd, trimmed copy of an environment variable, or of "" if it is unset. */
static char *collector_variable(const char *name)
{
	const char *text = rt_text_getenv(name);
	return collector_trimmed(text, strlen(text));
}

/* Takes the names of two environment variables. Returns the name `of_traces` if that variable is
 * set and not blank, and otherwise the name `of_all`. */
static const char *collector_either(const char *of_traces, const char *of_all)
{
	char *text = collector_variable(of_traces);
	bool set = text[0] != '\0';
	free(text);
	return set ? of_traces : of_all;
}

typedef void collector_take_fn(struct td_collector *collector, const char *key, const char *value);

/* Parses one name=value pair, and passes it to `take`. Returns NULL on success, or else an error
 * message that omits the value, which may be a secret. */
static const char *collector_pair(
	struct td_collector *collector, const char *pair, collector_take_fn *take)
{
	const char *equals = strchr(pair, '=');
	if (equals == NULL) {
		return "it has no =";
	}
	char *key = collector_trimmed(pair, (size_t)(equals - pair));
	char *escaped = collector_trimmed(equals + 1, strlen(equals + 1));
	int size = 0;
	char *value = RT_MUST(curl_easy_unescape(collector->easy, escaped, 0, &size));
	const char *wrong = key[0] == '\0' || key[strspn(key, TOKEN)] != '\0'
				    ? "its name is empty, or has whitespace, a quote or another "
				      "invalid character"
				    : NULL;
	if (rt_has_ascii_control(rt_bytes_of(value, (size_t)size))) {
		wrong = "its value has a control character";
	}
	if (wrong == NULL) {
		take(collector, key, value);
	}
	curl_free(value);
	free(escaped);
	free(key);
	return wrong;
}

static rt_err collector_pairs(struct td_collector *collector, const char *name,
	collector_take_fn *take, struct rt_errinfo *info)
{
	char *all = collector_variable(name);
	const char *wrong = NULL;
	unsigned number = 0;
	for (char *rest = all, *pair; wrong == NULL && (pair = strsep(&rest, ",")) != NULL;) {
		number++;
		if (rt_text_trim(rt_bytes_str(pair)).size > 0) {
			wrong = collector_pair(collector, pair, take);
		}
	}
	free(all);
	return wrong == NULL
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "%s: expected name=value,name=value, but item %u is invalid: %s",
				 name, number, wrong);
}

static void collector_header(struct td_collector *collector, const char *key, const char *value)
{
	char *line = rt_text_format("%s: %s", key, value);
	collector->headers = RT_MUST(curl_slist_append(collector->headers, line));
	free(line);
}

/* Adds a resource attribute, unless its key is already present: the first value wins. */
static void collector_resource(struct td_collector *collector, const char *key, const char *value)
{
	struct pr_buffer *resource = &collector->resource;
	char field[TD_OTLP_KEY + 4];
	int size = snprintf(field, sizeof(field), "\n%c%.*s\x12", (int)strnlen(key, TD_OTLP_KEY),
		(int)TD_OTLP_KEY, key);
	if (resource->size == 0 ||
		memmem(resource->data, resource->size, field, (size_t)size) == NULL) {
		td_otlp_resource_add(
			resource, &(struct td_attribute){.key = key, .text = rt_bytes_str(value)});
	}
}

static rt_err collector_describe(
	struct td_collector *collector, const char *instance, struct rt_errinfo *info)
{
	char *service = collector_variable("OTEL_SERVICE_NAME");
	collector_resource(collector, "service.name", service);
	free(service);
	RT_TRY(collector_pairs(collector, "OTEL_RESOURCE_ATTRIBUTES", collector_resource, info));
	collector_resource(collector, "service.name", "troupe");
	collector_resource(collector, "service.version", rt_version());
	collector_resource(collector, "troupe.commit", rt_version_commit());
	char value[16];
	snprintf(value, sizeof(value), "%u", PS_STORE_FORMAT);
	collector_resource(collector, "troupe.store_format", value);
	collector_resource(collector, "service.instance.id", instance);
	return RT_OK;
}

static rt_err collector_trust(struct td_collector *collector, struct rt_errinfo *info)
{
	const char *name = collector_either(
		"OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE", "OTEL_EXPORTER_OTLP_CERTIFICATE");
	char *file = collector_variable(name);
	rt_err err = RT_OK;
	if (file[0] != '\0' && access(file, R_OK) != 0) {
		err = rt_errinfo_set(info, RT_E_INVAL, "%s: cannot read \"%.200s\"", name, file);
	} else if (file[0] != '\0') {
		curl_easy_setopt(collector->easy, CURLOPT_CAINFO, file);
		curl_easy_setopt(collector->easy, CURLOPT_CAPATH, NULL);
	} else {
		curl_easy_setopt(collector->easy, CURLOPT_CAINFO,
			rt_system_ca_file(curl_version_info(CURLVERSION_NOW)->cainfo));
	}
	free(file);
	return err;
}

/* ---- life cycle ---- */

/* NOLINTNEXTLINE(readability-non-const-parameter): libcurl's shape */
static size_t collector_keep_response(char *data, size_t size, size_t count, void *arg)
{
	struct pr_buffer *response = arg;
	if (response->size < RESPONSE_BYTES) {
		pr_buffer_add(response, data, size * count);
	}
	return size * count;
}

/* This callback and the next keep libcurl's socket and DNS lookup from using the file descriptors
 * that are reserved for the store. */
static curl_socket_t collector_open_socket(
	void *arg, curlsocktype purpose, struct curl_sockaddr *address)
{
	(void)arg;
	(void)purpose;
	return rt_descriptors_socket(address->family, address->socktype, address->protocol);
}

static int collector_begin_lookup(void *resolver, void *reserved, void *arg)
{
	struct td_collector *collector = arg;
	(void)resolver;
	(void)reserved;
	if (rt_descriptors_available(3)) {
		return 0;
	}
	collector->starved = true;
	return 1;
}

rt_err td_collector_init(struct td_collector *collector, const struct td_traces_options *options,
	struct rt_errinfo *info)
{
	CURLcode code = curl_global_init(CURL_GLOBAL_DEFAULT);
	if (code != CURLE_OK) {
		return rt_errinfo_set(info, RT_E_IO, "otlp: %s", curl_easy_strerror(code));
	}
	CURL *easy = collector->easy = RT_MUST(curl_easy_init());
	collector->multi = RT_MUST(curl_multi_init());
	collector_header(collector, "Content-Type", "application/x-protobuf");
	collector->headers = RT_MUST(curl_slist_append(collector->headers, "Expect:"));
	RT_TRY(collector_set_url(collector, options->url, info));
	RT_TRY(collector_pairs(collector,
		collector_either("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "OTEL_EXPORTER_OTLP_HEADERS"),
		collector_header, info));
	RT_TRY(collector_describe(collector, options->instance, info));
	curl_easy_setopt(easy, CURLOPT_HTTPHEADER, collector->headers);
	curl_easy_setopt(easy, CURLOPT_USERAGENT, "troupe");
	curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, collector_keep_response);
	curl_easy_setopt(easy, CURLOPT_WRITEDATA, &collector->response);
	curl_easy_setopt(easy, CURLOPT_OPENSOCKETFUNCTION, collector_open_socket);
	curl_easy_setopt(easy, CURLOPT_RESOLVER_START_FUNCTION, collector_begin_lookup);
	curl_easy_setopt(easy, CURLOPT_RESOLVER_START_DATA, collector);
	curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, collector->why);
	curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, POST_MS);
	curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(easy, CURLOPT_QUICK_EXIT, 1L); /* Do not wait for a pending DNS lookup. */
	return collector_trust(collector, info);
}

void td_collector_done(struct td_collector *collector)
{
	if (collector->easy != NULL) {
		curl_easy_cleanup(collector->easy);
		curl_multi_cleanup(collector->multi);
		curl_slist_free_all(collector->headers);
		curl_free(collector->shown);
		curl_global_cleanup();
	}
	pr_buffer_clear(&collector->resource);
	pr_buffer_clear(&collector->request);
	pr_buffer_clear(&collector->response);
}

/* ---- sending ---- */

static CURLcode collector_transfer(struct td_collector *collector)
{
	int running = 1;
	int left = 0;
	curl_multi_add_handle(collector->multi, collector->easy);
	while (curl_multi_perform(collector->multi, &running) == CURLM_OK && running > 0) {
		uint64_t give_up_ms = atomic_load(&collector->give_up_ms);
		if (give_up_ms != 0 && rt_clock_now_ms() >= give_up_ms) {
			break;
		}
		td_collector_wait(collector, POLL_MS);
	}
	const CURLMsg *message = curl_multi_info_read(collector->multi, &left);
	CURLcode code = message != NULL ? message->data.result : CURLE_OPERATION_TIMEDOUT;
	curl_multi_remove_handle(collector->multi, collector->easy);
	return code;
}

static void collector_explain_failure(struct td_collector *collector, CURLcode code)
{
	char cause[CURL_ERROR_SIZE];
	snprintf(cause, sizeof(cause), "%s",
		collector->starved          ? "the node has no free file descriptor (ulimit -n)"
		: collector->why[0] != '\0' ? collector->why
					    : curl_easy_strerror(code));
	/* A gRPC server starts with an HTTP/2 frame, which libcurl mistakes for HTTP/0.9. */
	const char *hint = code == CURLE_UNSUPPORTED_PROTOCOL || code == CURLE_WEIRD_SERVER_REPLY
				   ? "; this looks like a gRPC port. " GRPC_HINT
			   : collector->grpc_port ? "; port " GRPC_PORT " is for gRPC. " GRPC_HINT
						  : "";
	snprintf(collector->why, sizeof(collector->why), "%.150s%s", cause, hint);
}

/* Reads partial_success, field 1 of ExportTraceServiceResponse: the number of rejected spans, and
 * the reason. */
static void collector_take_partial_success(struct td_collector *collector)
{
	struct rt_bytes rest = rt_bytes_of(collector->response.data, collector->response.size);
	struct rt_bytes partial = {0}, why = {0};
	struct pr_field field;
	if (pr_item_next(&rest, 1, &partial) != 1) {
		return;
	}
	while (pr_field_next(&partial, &field) == 1) {
		collector->rejected = field.number == 1 ? field.value : collector->rejected;
		why = field.number == 2 ? field.bytes : why;
	}
	snprintf(collector->why, sizeof(collector->why), "%.*s",
		RT_BYTES_ARG(rt_text_truncate(why, sizeof(collector->why) - 1)));
}

static rt_err collector_judge_response(struct td_collector *collector)
{
	long status = 0;
	const char *type = NULL;
	curl_off_t after_s = 0;
	curl_easy_getinfo(collector->easy, CURLINFO_RESPONSE_CODE, &status);
	curl_easy_getinfo(collector->easy, CURLINFO_CONTENT_TYPE, &type);
	curl_easy_getinfo(collector->easy, CURLINFO_RETRY_AFTER, &after_s);
	/* Over TLS libcurl speaks HTTP/2, and gRPC reports even errors with the status 200. */
	bool grpc = type != NULL && strncasecmp(type, "application/grpc", 16) == 0;
	snprintf(collector->why, sizeof(collector->why),
		"the collector responds with HTTP status %ld%s", status,
		grpc                   ? "; this is a gRPC port. " GRPC_HINT
		: collector->grpc_port ? "; port " GRPC_PORT " is for gRPC. " GRPC_HINT
				       : "");
	if (status >= 200 && status < 300 && !grpc) {
		collector_take_partial_success(collector);
		return RT_OK;
	}
	/* OTLP allows a retry only after 429, 502, 503 and 504. */
	if (status != 429 && (status < 502 || status > 504)) {
		return status == 413 ? RT_E_TOOLARGE : RT_E_PROTO;
	}
	if (after_s > 0) {
		collector->retry_after_ms =
			(uint32_t)(after_s < RETRY_AFTER_MAX_S ? after_s : RETRY_AFTER_MAX_S) *
			1000;
	}
	return RT_E_AGAIN;
}

rt_err td_collector_post(struct td_collector *collector, struct rt_bytes spans)
{
	struct pr_buffer *request = &collector->request;
	collector->retry_after_ms = 0;
	collector->starved = false;
	collector->rejected = 0;
	pr_buffer_clear(&collector->response);
	request->size = 0;
	request->failed = false;
	collector->why[0] = '\0';
	td_otlp_request(
		request, rt_bytes_of(collector->resource.data, collector->resource.size), spans);
	curl_easy_setopt(collector->easy, CURLOPT_POSTFIELDSIZE, (long)request->size);
	curl_easy_setopt(collector->easy, CURLOPT_POSTFIELDS, request->data);
	CURLcode code = request->failed ? CURLE_OUT_OF_MEMORY : collector_transfer(collector);
	if (code != CURLE_OK) {
		collector_explain_failure(collector, code);
		return RT_E_AGAIN;
	}
	return collector_judge_response(collector);
}

void td_collector_wait(struct td_collector *collector, uint32_t ms)
{
	curl_multi_poll(collector->multi, NULL, 0, (int)ms, NULL);
}

void td_collector_wake(struct td_collector *collector)
{
	curl_multi_wakeup(collector->multi);
}
