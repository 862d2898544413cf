/* request_headers.c - assembles and signs the headers of an effect's request. */
#include "cmd/trouped/effects/request_headers.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/json.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"
#include "runtime/tls/hmac.h"

bool td_header_is(const char *line, const char *name)
{
	size_t size = strcspn(name, ":");
	return strncasecmp(line, name, size) == 0 && line[size] == ':';
}

static bool headers_name(const char *line, const char *const *names)
{
	while (*names != NULL && !td_header_is(line, *names)) {
		names++;
	}
	return *names != NULL;
}

bool td_header_is_false_coding(struct rt_bytes line)
{
	static const char *const codings[] = {
		"gzip", "deflate", "br", "zstd", "compress", "identity", NULL};
	char text[128] = "";
	snprintf(text, sizeof(text), "%.*s", RT_BYTES_ARG(line));
	bool found = td_header_is(text, "Content-Encoding") &&
		     text[17 + strspn(text + 17, " \t\r\n")] != '\0';
	for (const char *const *coding = codings; found && *coding != NULL; coding++) {
		found = strcasestr(text, *coding) == NULL;
	}
	return found;
}

static RT_PRINTF(2, 3) void headers_add(struct curl_slist **list, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	char *line = rt_text_vformat(format, args);
	va_end(args);
	*list = RT_MUST(curl_slist_append(*list, line));
	free(line);
}

static bool headers_have(const struct curl_slist *list, const char *name)
{
	while (list != NULL && !td_header_is(list->data, name)) {
		list = list->next;
	}
	return list != NULL;
}

static bool headers_leave_out(const struct td_headers *headers, const char *line)
{
	static const char *const credentials[] = {
		"Authorization", "Proxy-Authorization", "Cookie", NULL};
	const struct td_secrets *secrets = headers->secrets;
	for (uint32_t i = 0; secrets != NULL && i < secrets->count; i++) {
		if (td_header_is(secrets->items[i].text, line)) {
			return true;
		}
	}
	return (headers->elsewhere && headers_name(line, credentials)) ||
	       (headers->bodiless && strncasecmp(line, "Content-", 8) == 0);
}

static void headers_add_own(const struct td_headers *headers, struct curl_slist **list)
{
	const Troupe__Work__Effect *effect = headers->task->effect;
	for (size_t i = 0; i < effect->n_headers; i++) {
		const char *line = effect->headers[i], *value = line + strcspn(line, ":") + 1;
		if (headers_leave_out(headers, line)) {
			continue;
		}
		if (value[strspn(value, " \t")] == '\0') {
			/* libcurl sends "Name;" as an empty header */
			headers_add(list, "%.*s;", (int)(value - line - 1), line);
		} else {
			headers_add(list, "%s", line);
		}
	}
}

static void headers_sign(
	const struct td_headers *headers, const struct td_secret *secret, struct pr_buffer *out)
{
	char between[24];
	uint8_t mac[RT_HMAC_BYTES];
	struct pr_buffer quoted = {0};
	snprintf(between, sizeof(between), ".%" PRIu64 ".", headers->now_s);
	const struct rt_bytes parts[] = {
		rt_bytes_str(headers->task->key), rt_bytes_str(between), headers->body};
	rt_hmac(rt_bytes_of(secret->key, secret->key_size), parts, 3, mac);
	pr_buffer_json_base64(&quoted, rt_bytes_of(mac, sizeof(mac)));
	RT_ASSERT(!quoted.failed);
	pr_buffer_printf(out, " v1,%.*s", (int)quoted.size - 2, quoted.data + 1);
	pr_buffer_clear(&quoted);
}

static void headers_add_secrets(const struct td_headers *headers, struct curl_slist **list)
{
	const struct td_secrets *secrets = headers->secrets;
	struct pr_buffer signatures = {0};
	for (uint32_t i = 0; secrets != NULL && i < secrets->count; i++) {
		if (secrets->items[i].key_size > 0) {
			headers_sign(headers, &secrets->items[i], &signatures);
		} else {
			headers_add(list, "%s", secrets->items[i].text);
		}
	}
	if (signatures.size > 0) {
		headers_add(list, "webhook-signature:%.*s", (int)signatures.size, signatures.data);
	}
	pr_buffer_clear(&signatures);
}

struct curl_slist *td_headers_new(const struct td_headers *headers)
{
	const Troupe__Timers__Task *task = headers->task;
	struct curl_slist *list = NULL;
	headers_add_own(headers, &list);
	headers_add_secrets(headers, &list);
	headers_add(&list, "Idempotency-Key: %s", task->key);
	headers_add(&list, "webhook-id: %s", task->key);
	headers_add(&list, "webhook-timestamp: %" PRIu64, headers->now_s);
	if (task->traceparent[0] != '\0' && !headers_have(list, "traceparent")) {
		headers_add(&list, "traceparent: %s", task->traceparent);
	}
	/* Otherwise libcurl labels each body as a form, and waits for 100 Continue. */
	if (!headers_have(list, "Content-Type")) {
		headers_add(&list, "Content-Type:");
	}
	if (!headers_have(list, "Expect")) {
		headers_add(&list, "Expect:");
	}
	return list;
}
