/* effect.c - packs the HTTP request of an effect as an aggregate's author gives it, and validates
 * it before the node stores it. */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "actors/module/plans.h"
#include "proto/pack.h"
#include "proto/validate.h"
#include "proto/work.pb-c.h"
#include "runtime/base/assert.h"

#define URL_MAX        2048u
#define HOST_MAX       (PS_QUEUE_MAX - 6u) /* leaves space for ":65535" */
#define METHOD_MAX     16u
#define HEADERS_MAX    64u
#define WITHIN_MS      TROUPE_DAYS(1)
#define WITHIN_MAX_MS  TROUPE_DAYS(30)
#define TIMEOUT_MS     15000u
#define TIMEOUT_MAX_MS 300000u

#define CAPITALS   "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS     "0123456789"
#define ALPHANUMS  CAPITALS "abcdefghijklmnopqrstuvwxyz" DIGITS
#define TOKEN      ALPHANUMS "!#$%&'*+-.^_`|~" /* RFC 9110, 5.6.2 */
#define JSON_TYPE  "Content-Type: application/json"
#define TYPE_CHARS 13u /* length of "Content-Type:" */

/* Casts away const, which is safe because protobuf-c only reads what it packs. NULL becomes "". */
static char *effect_text(const char *text)
{
	return (char *)(uintptr_t)(text != NULL ? text : "");
}

/* Returns a malloc'd array of the effect's headers. Adds a Content-Type if a JSON body lacks
 * one. */
static char **effect_headers(const struct troupe_effect *effect, size_t *out_count)
{
	size_t count = 0;
	bool typed = effect->json == NULL;
	while (effect->headers != NULL && effect->headers[count] != NULL) {
		typed |= strncasecmp(effect->headers[count++], JSON_TYPE, TYPE_CHARS) == 0;
	}
	char **headers = RT_MUST(calloc(count + 1, sizeof(*headers)));
	for (size_t i = 0; i < count; i++) {
		headers[i] = effect_text(effect->headers[i]);
	}
	headers[count] = effect_text(JSON_TYPE);
	*out_count = count + !typed;
	return headers;
}

struct rt_bytes ac_effect_pack(const struct troupe_effect *effect, const uint32_t *handled)
{
	Troupe__Work__Effect all = TROUPE__WORK__EFFECT__INIT;
	struct pr_buffer json = {0};
	all.method = effect_text(effect->method);
	all.url = effect_text(effect->url);
	all.headers = effect_headers(effect, &all.n_headers);
	all.body = (ProtobufCBinaryData){
		effect->body != NULL ? effect->body_size : 0, (uint8_t *)(uintptr_t)effect->body};
	if (effect->json != NULL) {
		json.limit = SIZE_MAX;
		pr_json_print_message(effect->json, &json);
		all.body = (ProtobufCBinaryData){json.size, (uint8_t *)json.data};
	}
	all.done = (uint32_t *)(uintptr_t)effect->done;
	while (all.done != NULL && all.done[all.n_done] != 0) {
		all.n_done++;
	}
	all.handled = (uint32_t *)(uintptr_t)handled;
	while (handled != NULL && handled[all.n_handled] != 0) {
		all.n_handled++;
	}
	all.tries = effect->tries;
	all.within_ms = effect->within_ms;
	all.timeout_ms = effect->timeout_ms;
	all.command = effect_text(effect->command);
	if (effect->message != NULL) {
		struct rt_bytes payload = pr_pack(effect->message);
		all.payload =
			(ProtobufCBinaryData){payload.size, (uint8_t *)(uintptr_t)payload.data};
	}
	struct rt_bytes packed = pr_pack(&all.base);
	free(all.payload.data);
	free(all.headers);
	pr_buffer_clear(&json);
	return packed;
}

/* ---- checks; they never quote a URL or a header's value, which may contain a secret ---- */
static rt_err effect_check_url(const char *url, struct rt_errinfo *info)
{
	size_t size = strlen(url);
	if (size > URL_MAX) {
		return rt_errinfo_set(
			info, RT_E_TOOLARGE, "url: %zu bytes, at most %u", size, URL_MAX);
	}
	for (size_t i = 0; i < size; i++) {
		uint8_t byte = (uint8_t)url[i];
		if (byte <= ' ' || byte >= 0x7f || byte == '\\') {
			return rt_errinfo_set(info, RT_E_INVAL,
				"url: byte %zu must be percent-encoded as %%%02X", i + 1, byte);
		}
	}
	return strncasecmp(url, "http://", 7) == 0 || strncasecmp(url, "https://", 8) == 0
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "url: expected http:// or https:// at the start");
}

/* Returns the length of the leading host name or bracketed IPv6 address, or 0 if there is none. */
static size_t effect_host_size(const char *host)
{
	if (host[0] != '[') {
		return strspn(host, ALPHANUMS "-._");
	}
	size_t size = strspn(host + 1, DIGITS "abcdefABCDEF:.");
	return size > 0 && host[size + 1] == ']' ? size + 2 : 0;
}

rt_err ac_effect_destination(const char *url, char out[PS_QUEUE_MAX + 1], struct rt_errinfo *info)
{
	RT_TRY(effect_check_url(url, info));
	bool secure = url[4] != ':';
	const char *host = url + 7 + secure, *end = host + strcspn(host, "/?#");
	if (memchr(host, '@', (size_t)(end - host)) != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"url: has a user or password, which belong in the file of "
			"--effects-secrets");
	}
	size_t size = effect_host_size(host);
	const char *at = host + size;
	unsigned long port = secure ? 443 : 80;
	if (*at == ':') {
		size_t digits = strspn(++at, DIGITS);
		port = digits > 0 && digits <= 5 ? strtoul(at, NULL, 10) : 0;
		at += digits;
	}
	if (size == 0 || size > HOST_MAX || at != end || port == 0 || port > UINT16_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"url: expected a host of up to %u characters, and optionally a port from 1 "
			"to 65535",
			HOST_MAX);
	}
	for (size_t i = 0; i < size; i++) {
		out[i] = (char)tolower((uint8_t)host[i]);
	}
	snprintf(out + size, PS_QUEUE_MAX + 1 - size, ":%u", (uint16_t)port);
	return RT_OK;
}

const char *ac_effect_check_header(const char *line)
{
	static const char *const own[] = {"host:", "content-length:", "transfer-encoding:",
		"connection:", "idempotency-key:", "webhook-"};
	size_t name = strspn(line, TOKEN);
	if (name == 0 || line[name] != ':') {
		return "expected Name: value, without whitespace in the name";
	}
	for (const char *at = line + name; *at != '\0'; at++) {
		if (((uint8_t)*at < ' ' && *at != '\t') || *at == 0x7f) {
			return "the header's value must not contain control characters";
		}
	}
	for (size_t i = 0; i < sizeof(own) / sizeof(own[0]); i++) {
		if (strncasecmp(line, own[i], strlen(own[i])) == 0) {
			return "only the node may set the headers Host, Content-Length, "
			       "Transfer-Encoding, Connection, Idempotency-Key and webhook-*";
		}
	}
	return NULL;
}

static rt_err effect_check_limit(
	const char *name, uint64_t found, uint64_t most, struct rt_errinfo *info)
{
	return found <= most ? RT_OK
			     : rt_errinfo_set(info, RT_E_TOOLARGE,
				       "%s: %" PRIu64 ", at most %" PRIu64, name, found, most);
}

static rt_err effect_check_statuses(
	const char *field, const uint32_t *statuses, size_t count, struct rt_errinfo *info)
{
	for (size_t i = 0; i < count; i++) {
		if (statuses[i] < 200 || statuses[i] > 599) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"%s: expected statuses from 200 to 599, found %u", field,
				statuses[i]);
		}
	}
	return RT_OK;
}

static rt_err effect_check(const Troupe__Work__Effect *effect, struct rt_errinfo *info)
{
	const char *method = effect->method;
	if (method[strspn(method, CAPITALS)] != '\0' || strlen(method) > METHOD_MAX ||
		strcmp(method, "CONNECT") == 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"method: expected capital letters like PUT, and not CONNECT; found \"%s\"",
			strlen(method) > METHOD_MAX ? "..." : method);
	}
	RT_TRY(effect_check_limit("headers", effect->n_headers, HEADERS_MAX, info));
	RT_TRY(effect_check_limit("within_ms", effect->within_ms, WITHIN_MAX_MS, info));
	RT_TRY(effect_check_limit("timeout_ms", effect->timeout_ms, TIMEOUT_MAX_MS, info));
	for (size_t i = 0; i < effect->n_headers; i++) {
		const char *wrong = ac_effect_check_header(effect->headers[i]);
		if (wrong != NULL) {
			return rt_errinfo_set(info, RT_E_INVAL, "header %zu: %s", i + 1, wrong);
		}
	}
	RT_TRY(effect_check_statuses("done", effect->done, effect->n_done, info));
	RT_TRY(effect_check_statuses("handled", effect->handled, effect->n_handled, info));
	if (effect->n_handled > 0 && effect->command[0] == '\0') {
		return rt_errinfo_set(info, RT_E_INVAL,
			"`handled` lists statuses, but there is no command for its outcome");
	}
	return effect->payload.len == 0 || effect->command[0] != '\0'
		       ? RT_OK
		       : rt_errinfo_set(
				 info, RT_E_INVAL, "a payload is set, but no command for it");
}

rt_err ac_effect_read(struct rt_bytes packed, struct rt_arena *arena, struct ps_timer *out,
	struct rt_errinfo *info)
{
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, arena};
	RT_TRY(effect_check_limit("bytes", packed.size, AC_EFFECT_BYTES, info));
	RT_TRY(pr_validate(&troupe__work__effect__descriptor, packed, info));
	Troupe__Work__Effect *effect =
		troupe__work__effect__unpack(&allocator, packed.size, packed.data);
	char *destination = rt_arena_alloc(arena, PS_QUEUE_MAX + 1);
	if (effect == NULL || destination == NULL) {
		return rt_errinfo_set(
			info, RT_E_TOOLARGE, "the effect is too large for a log record");
	}
	RT_TRY(ac_effect_destination(effect->url, destination, info));
	RT_TRY(effect_check(effect, info));
	out->queue = rt_bytes_str(destination);
	out->command = rt_bytes_str(effect->command);
	out->payload = rt_bytes_of(effect->payload.data, effect->payload.len);
	effect->command = effect_text(NULL);
	effect->payload.len = 0;
	effect->base.n_unknown_fields = 0;
	effect->method = effect->method[0] != '\0' ? effect->method : effect_text("POST");
	effect->within_ms = effect->within_ms != 0 ? effect->within_ms : WITHIN_MS;
	effect->timeout_ms = effect->timeout_ms != 0 ? effect->timeout_ms : TIMEOUT_MS;
	uint8_t *what = rt_arena_alloc(arena, troupe__work__effect__get_packed_size(effect));
	if (what == NULL) {
		return rt_errinfo_set(
			info, RT_E_TOOLARGE, "the effect is too large for a log record");
	}
	out->what = rt_bytes_of(what, troupe__work__effect__pack(effect, what));
	return RT_OK;
}
