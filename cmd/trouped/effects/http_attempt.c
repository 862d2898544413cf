/* http_attempt.c - sends one effect's HTTP request with libcurl, checks each address and redirect
 * against the allowlist, and classifies the response. */
#include "cmd/trouped/effects/http_attempt.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "actors/module/plans.h"
#include "cmd/trouped/effects/charset.h"
#include "cmd/trouped/effects/request_headers.h"
#include "proto/json.h"
#include "proto/utf8.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "runtime/base/descriptors.h"

#define REDIRECTS_MAX   5u
#define BODY_KEPT       16384u
/* Bytes kept before conversion to UTF-8, which can halve the size of UTF-16. */
#define BODY_UNDECODED  ((size_t)2 * BODY_KEPT + 2)
/* beyond this, closing the connection is cheaper than reading on */
#define BODY_READ       (1u << 20)
#define HEAD_READ       (128u << 10)
#define RETRY_AFTER_MAX (INT64_C(30) * 86400)

#define CONNECTIONS_MAX    2048u
#define KEPT_MAX           256u
#define LOOKUPS_MAX        256u
#define LOOKUP_DESCRIPTORS 3 /* libcurl's socket pair, and the resolver's socket */
#define NEVER_MS           (24L * 3600 * 1000)

#define DONE    TROUPE__TIMERS__VERDICT__VERDICT_DONE
#define AGAIN   TROUPE__TIMERS__VERDICT__VERDICT_AGAIN
#define FAILED  TROUPE__TIMERS__VERDICT__VERDICT_FAILED
#define UNTRIED TROUPE__TIMERS__VERDICT__VERDICT_UNTRIED

/* One HTTP request of an attempt; each redirect is a further hop. */
struct hop {
	CURLU *url; /* passed to libcurl as parsed, so it uses exactly what was checked */
	struct td_target target;
	bool tls;
	struct curl_slist *headers;
	bool dialled, connected;
	bool repeated; /* libcurl tried to send the request a second time */
	bool starved;  /* the node had no file descriptor or DNS thread for the request */
	curl_off_t retry_after_s;
	bool barred; /* an address was not allowed; barred_ip is the first such address */
	struct td_ip barred_ip;
	bool exposed; /* secret headers would have gone to a public address without TLS */
	size_t head_bytes, body_bytes;
	struct pr_buffer body;
	char why[CURL_ERROR_SIZE];
};

struct td_attempt {
	struct td_transfer transfer;
	struct td_attempts *tries;
	const Troupe__Timers__Task *task;
	struct td_secrets *secrets; /* the secrets of the task's destination */
	struct td_attempt_result *result;
	/* NULL if the attempt has ended and only its DNS lookup still runs. */
	void (*done)(void *arg);
	void *arg;
	uv_timer_t timeout;
	LIST_ENTRY(td_attempt) lookup;
	bool looks_up, preferred;
	uint32_t redirects;
	bool elsewhere, bodiless; /* a redirect has changed the destination, or removed the body */
	struct hop hop;
};

void td_attempt_result_set(
	struct td_attempt_result *result, Troupe__Timers__Verdict verdict, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	vsnprintf(result->error, sizeof(result->error), format, args);
	va_end(args);
	pr_utf8_sanitize(result->error, strlen(result->error));
	result->verdict = verdict;
}

/* ---- URLs ---- */

static bool attempt_parse_url(struct hop *hop, const char *text)
{
	hop->url = RT_MUST(curl_url());
	return td_url_read(text, hop->url, &hop->target, &hop->tls);
}

static void attempt_hop_done(struct hop *hop)
{
	curl_url_cleanup(hop->url);
	curl_slist_free_all(hop->headers);
	pr_buffer_clear(&hop->body);
}

bool td_attempt_is_allowed(const struct td_allowlist *allow, const Troupe__Timers__Task *task,
	struct td_attempt_result *out)
{
	struct hop hop = {0};
	struct td_target said;
	const char *wrong = NULL;
	for (size_t i = 0; wrong == NULL && i < task->effect->n_headers; i++) {
		wrong = ac_effect_check_header(task->effect->headers[i]);
	}
	if (!attempt_parse_url(&hop, task->effect->url) ||
		td_target_read(rt_bytes_str(task->destination), &said) != NULL ||
		!td_target_equal(&hop.target, &said)) {
		td_attempt_result_set(out, UNTRIED,
			"the URL is malformed, or its host and port are not %s", task->destination);
	} else if (!td_allowlist_has(allow, &hop.target)) {
		td_attempt_result_set(
			out, UNTRIED, "%s is not in --effects-allow", task->destination);
	} else if (wrong != NULL) {
		td_attempt_result_set(out, UNTRIED, "%s", wrong);
	}
	attempt_hop_done(&hop);
	return out->verdict != UNTRIED;
}

/* ---- libcurl's callbacks ---- */

static void attempt_end_lookup(struct td_attempt *attempt)
{
	if (attempt->looks_up) {
		LIST_REMOVE(attempt, lookup);
		attempt->tries->lookup_count--;
		attempt->looks_up = false;
	}
}

/* When a reused connection closes without a response, libcurl resends the request by itself, up to
 * five times. Each callback that precedes a request calls this function to prevent that. */
static bool attempt_is_repeat(struct hop *hop)
{
	hop->repeated = hop->connected;
	return hop->repeated;
}

static bool attempt_may_look_up(const struct td_attempt *attempt)
{
	const struct td_attempts *tries = attempt->tries;
	const struct td_attempt *other;
	LIST_FOREACH (other, &tries->lookups, lookup) {
		/* Wait if another attempt is looking up the same host, which fills libcurl's DNS
		 * cache. An attempt that is following a redirect cannot wait. */
		if (attempt->redirects == 0 &&
			td_target_equal(&other->hop.target, &attempt->hop.target)) {
			return false;
		}
	}
	return tries->lookup_count <
		       tries->lookups_max - (attempt->preferred ? 0 : tries->lookups_max / 4) &&
	       rt_descriptors_available(LOOKUP_DESCRIPTORS);
}

/* libcurl calls this before it resolves a host that is not in its DNS cache, even an IP address.
 * Returns 0 to let the lookup proceed. */
static int attempt_begin_lookup(void *resolver, void *reserved, void *arg)
{
	struct td_attempt *attempt = arg;
	struct hop *hop = &attempt->hop;
	(void)resolver;
	(void)reserved;
	if (attempt_is_repeat(hop)) {
		return 1;
	}
	if (hop->target.name[0] == '\0' || attempt->looks_up) {
		return 0;
	}
	hop->starved = !attempt_may_look_up(attempt);
	if (!hop->starved) {
		LIST_INSERT_HEAD(&attempt->tries->lookups, attempt, lookup);
		attempt->tries->lookup_count++;
		attempt->looks_up = true;
	}
	return hop->starved;
}

static curl_socket_t attempt_open_socket(
	void *arg, curlsocktype purpose, struct curl_sockaddr *address)
{
	struct td_attempt *attempt = arg;
	struct hop *hop = &attempt->hop;
	struct td_ip ip = {0};
	(void)purpose;
	attempt_end_lookup(attempt);
	if (attempt->done == NULL || attempt_is_repeat(hop)) {
		return CURL_SOCKET_BAD;
	}
	if (!td_ip_of_socket(&address->addr, &ip) ||
		!td_allowlist_has_address(&attempt->tries->allow, &hop->target, &ip)) {
		hop->barred_ip = hop->barred ? hop->barred_ip : ip;
		hop->barred = true;
		return CURL_SOCKET_BAD;
	}
	hop->dialled = true;
	int fd = rt_descriptors_socket(address->family, address->socktype, address->protocol);
	hop->starved = hop->starved || (fd < 0 && (errno == EMFILE || errno == ENFILE));
	/* libcurl gives each IP address of a host name half of its own timeout, which is nearly
	 * infinite (NEVER_MS). So limit the connect to half of the attempt's remaining time. */
	if (fd >= 0 && hop->target.name[0] != '\0') {
		td_transfer_limit_connect(fd, uv_timer_get_due_in(&attempt->timeout) / 2);
	}
	return fd;
}

static bool attempt_has_secret_headers(const struct td_attempt *attempt)
{
	const struct td_secrets *secrets = attempt->elsewhere ? NULL : attempt->secrets;
	for (uint32_t i = 0; secrets != NULL && i < secrets->count; i++) {
		if (secrets->items[i].key_size == 0) {
			return true;
		}
	}
	return false;
}

/* Runs before the first byte of each request is sent, also on a reused connection. */
/* NOLINTNEXTLINE(readability-non-const-parameter): libcurl's shape */
static int attempt_connected(void *arg, char *address, char *own_address, int port, int own_port)
{
	struct td_attempt *attempt = arg;
	struct hop *hop = &attempt->hop;
	struct td_ip ip;
	(void)own_address;
	(void)port;
	(void)own_port;
	if (attempt_is_repeat(hop)) {
		return CURL_PREREQFUNC_ABORT;
	}
	hop->connected = true;
	hop->exposed = !hop->tls && attempt_has_secret_headers(attempt) &&
		       (!td_ip_read(address, &ip) || td_ip_is_public(&ip));
	return hop->exposed ? CURL_PREREQFUNC_ABORT : CURL_PREREQFUNC_OK;
}

/* NOLINTNEXTLINE(readability-non-const-parameter): libcurl's shape */
static size_t attempt_take_head(char *data, size_t one, size_t size, void *arg)
{
	struct td_attempt *attempt = arg;
	struct hop *hop = &attempt->hop;
	curl_off_t after_s = 0;
	if (td_header_is_false_coding(rt_bytes_of(data, size))) {
		curl_easy_setopt(attempt->transfer.easy, CURLOPT_HTTP_CONTENT_DECODING, 0L);
	}
	/* libcurl keeps only the last Retry-After header, but the longest delay should count. */
	curl_easy_getinfo(attempt->transfer.easy, CURLINFO_RETRY_AFTER, &after_s);
	hop->retry_after_s = after_s > hop->retry_after_s ? after_s : hop->retry_after_s;
	hop->head_bytes += one * size;
	return hop->head_bytes <= HEAD_READ ? size : 0;
}

static size_t attempt_take_body(char *data, size_t one, size_t size, void *arg)
{
	struct hop *hop = arg;
	size_t space = BODY_UNDECODED - hop->body.size;
	pr_buffer_add(&hop->body, data, size < space ? size : space);
	hop->body_bytes += one * size;
	return hop->body_bytes <= BODY_READ ? size : 0;
}

/* ---- sending ---- */

static void attempt_set_bounds(struct td_attempt *attempt)
{
	CURL *easy = attempt->transfer.easy;
	const Troupe__Timers__Task *task = attempt->task;
	curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
	curl_easy_setopt(easy, CURLOPT_PROXY, ""); /* ignore proxy environment variables */
	curl_easy_setopt(easy, CURLOPT_RESOLVER_START_FUNCTION, attempt_begin_lookup);
	curl_easy_setopt(easy, CURLOPT_RESOLVER_START_DATA, attempt);
	curl_easy_setopt(easy, CURLOPT_OPENSOCKETFUNCTION, attempt_open_socket);
	curl_easy_setopt(easy, CURLOPT_OPENSOCKETDATA, attempt);
	curl_easy_setopt(easy, CURLOPT_PREREQFUNCTION, attempt_connected);
	curl_easy_setopt(easy, CURLOPT_PREREQDATA, attempt);
	curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, attempt_take_head);
	curl_easy_setopt(easy, CURLOPT_HEADERDATA, attempt);
	curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, attempt_take_body);
	curl_easy_setopt(easy, CURLOPT_WRITEDATA, &attempt->hop);
	curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, attempt->hop.why);
	/* Ask for an uncompressed response. Setting this option to any value also makes libcurl
	 * decompress a response that is compressed anyway. */
	curl_easy_setopt(easy, CURLOPT_ACCEPT_ENCODING, "identity");
	/* An effect's last attempt uses a new connection: no retry is left if the receiver closes
	 * an idle one just as it is reused. */
	curl_easy_setopt(
		easy, CURLOPT_FRESH_CONNECT, (long)(task->tries + 1 == task->effect->tries));
	/* The attempt has its own timer, because libcurl's timeout abandons a DNS lookup without
	 * reporting when the lookup ends. */
	curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, NEVER_MS);
	curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
	/* Without this, a pending DNS lookup would block the whole loop when the node stops. */
	curl_easy_setopt(easy, CURLOPT_QUICK_EXIT, 1L);
	/* HTTP/1.1 gives each request its own connection, so a hanging request blocks no other. */
	curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
	curl_easy_setopt(easy, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
	/* If a CA directory is set besides the file, libcurl reloads all CAs for each
	 * connection. */
	if (attempt->tries->authorities != NULL) {
		curl_easy_setopt(easy, CURLOPT_CAINFO, attempt->tries->authorities);
		curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
	}
}

/* Sets the request's method and body, and returns the body. */
static struct rt_bytes attempt_set_method(const struct td_attempt *attempt)
{
	CURL *easy = attempt->transfer.easy;
	const Troupe__Work__Effect *effect = attempt->task->effect;
	const char *method = effect->method;
	if (strcmp(method, "HEAD") == 0 || attempt->bodiless) {
		curl_easy_setopt(easy, CURLOPT_NOBODY, (long)(strcmp(method, "HEAD") == 0));
		return rt_bytes_str("");
	}
	struct rt_bytes body = effect->body.len > 0
				       ? rt_bytes_of(effect->body.data, effect->body.len)
				       : rt_bytes_str("");
	if (body.size > 0 || strcmp(method, "POST") == 0 || strcmp(method, "PUT") == 0 ||
		strcmp(method, "PATCH") == 0) {
		curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE, (long)body.size);
		curl_easy_setopt(easy, CURLOPT_POSTFIELDS, body.data);
	}
	curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, method);
	return body;
}

static void attempt_send(struct td_attempt *attempt)
{
	CURL *easy = attempt->transfer.easy = RT_MUST(curl_easy_init());
	attempt_set_bounds(attempt);
	attempt->hop.headers = td_headers_new(&(struct td_headers){.task = attempt->task,
		.secrets = attempt->elsewhere ? NULL : attempt->secrets,
		.body = attempt_set_method(attempt),
		.now_s = rt_clock_wall_ms() / 1000,
		.elsewhere = attempt->elsewhere,
		.bodiless = attempt->bodiless});
	curl_easy_setopt(easy, CURLOPT_CURLU, attempt->hop.url);
	curl_easy_setopt(easy, CURLOPT_HTTPHEADER, attempt->hop.headers);
	curl_easy_setopt(easy, CURLOPT_USERAGENT, "troupe");
	td_transfer_start(&attempt->tries->transfers, &attempt->transfer);
}

/* ---- verdicts ---- */

static void attempt_judge_no_response(struct td_attempt *attempt, CURLcode code)
{
	const struct hop *hop = &attempt->hop;
	struct td_attempt_result *result = attempt->result;
	bool first = attempt->redirects == 0;
	const char *after = first ? "" : "after a redirect: ";
	char target[TD_TARGET_TEXT], ip[TD_IP_TEXT];
	td_target_print(&hop->target, target);
	td_ip_print(&hop->barred_ip, ip);
	if (hop->exposed) {
		td_attempt_result_set(result, first ? UNTRIED : FAILED,
			"%s%s has a public address, so its headers from --effects-secrets are sent "
			"only by https",
			after, target);
	} else if (hop->barred && !hop->dialled) {
		td_attempt_result_set(result, first ? UNTRIED : FAILED,
			"%s%s has an address that is not public, and %s:%u is not in "
			"--effects-allow",
			after, target, ip, hop->target.port);
	} else if (hop->starved && !hop->connected && code != CURLE_OPERATION_TIMEDOUT) {
		result->deferred = first;
		td_attempt_result_set(result, AGAIN,
			"%sthe node has no free file descriptor or DNS thread to call %s", after,
			target);
	} else {
		result->not_sent = first && !hop->connected;
		result->outcome =
			first && !hop->connected ? TD_OUTCOME_UNREACHABLE : TD_OUTCOME_UNHEALTHY;
		td_attempt_result_set(result, AGAIN, "%sno answer from %s: %s", after, target,
			hop->head_bytes > HEAD_READ ? "its headers are over 128 KiB"
			: hop->repeated             ? "it closed the connection"
			: hop->why[0] != '\0'       ? hop->why
						    : curl_easy_strerror(code));
	}
}

static bool attempt_is_done(const Troupe__Work__Effect *effect, uint32_t status)
{
	for (size_t i = 0; i < effect->n_done; i++) {
		if (effect->done[i] == status) {
			return true;
		}
	}
	return effect->n_done == 0 && status / 100 == 2;
}

static void attempt_judge_status(struct td_attempt *attempt, uint32_t status)
{
	struct td_attempt_result *result = attempt->result;
	curl_off_t after_s = attempt->hop.retry_after_s;
	bool again = status == 408 || status == 425 || status == 429 || status / 100 == 5;
	if (status == 429 || (status >= 502 && status <= 504)) {
		result->outcome = TD_OUTCOME_UNHEALTHY;
	}
	/* Keep Retry-After for a 409 too: the shard's leader, which knows the earlier attempts,
	 * decides whether to retry it. */
	if ((again || status == 409) && after_s > 0) {
		result->retry_after_ms =
			(uint64_t)(after_s < RETRY_AFTER_MAX ? after_s : RETRY_AFTER_MAX) * 1000;
	}
	td_attempt_result_set(
		result, again ? AGAIN : FAILED, "the answer has the status %u", status);
}

/* Returns NULL if the redirect may be followed, or else the reason. May overwrite `location`. */
static const char *attempt_check_redirect(
	const struct td_attempt *attempt, uint32_t status, char *location, const struct hop *next)
{
	const char *method = attempt->task->effect->method;
	bool reads = attempt->bodiless || strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0;
	if (!td_allowlist_has(&attempt->tries->allow, &next->target)) {
		return "its target is not in --effects-allow";
	}
	if (attempt->hop.tls && !next->tls) {
		return "it leads from https to http";
	}
	if (!td_target_equal(&attempt->hop.target, &next->target) &&
		td_secrets_mask(attempt->secrets, location, strlen(location), false)) {
		return "its URL has a secret in it";
	}
	if (status < 303 && !reads) {
		return "only 307 and 308 preserve the method and body";
	}
	return attempt->redirects == REDIRECTS_MAX ? "the limit of 5 redirects is reached" : NULL;
}

/* Follows a redirect. Returns false, and sets the verdict, if it may not be followed. */
static bool attempt_redirect(struct td_attempt *attempt, uint32_t status, const char *location)
{
	struct hop next = {0};
	char target[TD_TARGET_TEXT] = "a URL";
	char *copy = RT_MUST(strdup(location));
	const char *wrong = "its target is not a valid http or https URL";
	if (attempt_parse_url(&next, location)) {
		td_target_print(&next.target, target);
		wrong = attempt_check_redirect(attempt, status, copy, &next);
	}
	free(copy);
	if (wrong != NULL) {
		td_attempt_result_set(attempt->result, FAILED,
			"a redirect (%u) to %s is not followed: %s", status, target, wrong);
		attempt_hop_done(&next);
		return false;
	}
	attempt->redirects++;
	attempt->elsewhere =
		attempt->elsewhere || !td_target_equal(&attempt->hop.target, &next.target);
	attempt->bodiless = attempt->bodiless || status == 303;
	curl_easy_cleanup(attempt->transfer.easy);
	attempt_hop_done(&attempt->hop);
	attempt->hop = next;
	attempt_send(attempt);
	return true;
}

/* Sets the verdict for a response. Returns false if the attempt continues with a redirect. */
static bool attempt_judge_answer(struct td_attempt *attempt)
{
	long number = 0;
	const char *location = NULL;
	curl_easy_getinfo(attempt->transfer.easy, CURLINFO_RESPONSE_CODE, &number);
	curl_easy_getinfo(attempt->transfer.easy, CURLINFO_REDIRECT_URL, &location);
	uint32_t status = attempt->result->status = (uint32_t)number;
	attempt->result->outcome = TD_OUTCOME_HEALTHY;
	if (attempt_is_done(attempt->task->effect, status)) {
		attempt->result->verdict = DONE;
	} else if (location != NULL &&
		   ((status >= 301 && status <= 303) || status == 307 || status == 308)) {
		return !attempt_redirect(attempt, status, location);
	} else {
		attempt_judge_status(attempt, status);
	}
	return true;
}

static void attempt_keep_body(struct td_attempt *attempt)
{
	const struct pr_buffer *body = &attempt->hop.body;
	const char *type = NULL;
	bool cut = attempt->hop.body_bytes > body->size;
	char text[BODY_KEPT];
	if (body->size == 0) {
		return;
	}
	curl_easy_getinfo(attempt->transfer.easy, CURLINFO_CONTENT_TYPE, &type);
	size_t size = td_charset_to_utf8(
		type, rt_bytes_of(body->data, body->size), text, sizeof(text), &cut);
	(void)td_secrets_mask(attempt->secrets, text, size, cut);
	pr_utf8_sanitize(text, size);
	attempt->result->body = RT_MUST(strndup(text, size));
}

/* ---- life cycle ---- */

static void attempt_free(struct td_attempt *attempt)
{
	td_transfer_stop(&attempt->tries->transfers, &attempt->transfer);
	attempt_end_lookup(attempt);
	curl_easy_cleanup(attempt->transfer.easy);
	attempt_hop_done(&attempt->hop);
	td_secrets_release(attempt->secrets);
	td_handle_close_and_free(&attempt->timeout);
}

void td_attempt_cancel(struct td_attempt *attempt)
{
	(void)uv_timer_stop(&attempt->timeout);
	attempt->done = NULL;
	attempt->task = NULL;
	attempt->result = NULL;
	if (!attempt->looks_up) {
		attempt_free(attempt);
	}
}

static void attempt_finish(struct td_attempt *attempt)
{
	char *error = attempt->result->error;
	(void)td_secrets_mask(attempt->secrets, error, strlen(error),
		strlen(error) == TD_ATTEMPT_ERROR_BYTES - 1);
	pr_utf8_sanitize(error, strlen(error));
	void (*done)(void *arg) = attempt->done;
	void *arg = attempt->arg;
	td_attempt_cancel(attempt);
	done(arg);
}

static void attempt_on_timeout(uv_timer_t *timer)
{
	struct td_attempt *attempt = timer->data;
	struct hop *hop = &attempt->hop;
	snprintf(hop->why, sizeof(hop->why), "timed out after %u ms%s",
		attempt->task->effect->timeout_ms,
		attempt->looks_up ? " while the host name was looked up"
		: !hop->connected ? " while connecting"
				  : "");
	attempt_judge_no_response(attempt, CURLE_OPERATION_TIMEDOUT);
	attempt_finish(attempt);
}

static void attempt_transferred(struct td_transfer *transfer, CURLcode code)
{
	struct td_attempt *attempt = RT_CONTAINER(transfer, struct td_attempt, transfer);
	struct td_attempt_result *result = attempt->result;
	/* If the body cannot be decoded, the status still counts: a retry would not help. */
	bool garbled = code == CURLE_BAD_CONTENT_ENCODING;
	attempt_end_lookup(attempt);
	if (attempt->done == NULL) {
		attempt_free(attempt);
		return;
	}
	if (code != CURLE_OK && !garbled && attempt->hop.body_bytes <= BODY_READ) {
		attempt_judge_no_response(attempt, code);
	} else if (!attempt_judge_answer(attempt)) {
		return;
	} else if (garbled) {
		size_t size = strlen(result->error);
		snprintf(result->error + size, sizeof(result->error) - size,
			"%sthe response body is left out: it does not match its Content-Encoding",
			size > 0 ? "; " : "");
	} else {
		attempt_keep_body(attempt);
	}
	attempt_finish(attempt);
}

struct td_attempt *td_attempt_start(struct td_attempts *tries, const Troupe__Timers__Task *task,
	bool preferred, struct td_attempt_result *out, void (*done)(void *arg), void *arg)
{
	struct td_attempt *attempt = RT_MUST(malloc(sizeof(*attempt)));
	*attempt = (struct td_attempt){.transfer.done = attempt_transferred,
		.tries = tries,
		.task = task,
		.result = out,
		.done = done,
		.arg = arg,
		.preferred = preferred};
	(void)uv_timer_init(tries->transfers.timer.loop, &attempt->timeout);
	attempt->timeout.data = attempt;
	(void)uv_timer_start(&attempt->timeout, attempt_on_timeout, task->effect->timeout_ms, 0);
	bool aimed = attempt_parse_url(&attempt->hop, task->effect->url);
	RT_ASSERT(aimed);
	td_secrets_file_refresh(&tries->secrets);
	attempt->secrets = td_secrets_acquire(&tries->secrets, &attempt->hop.target);
	attempt_send(attempt);
	return attempt;
}

static uint32_t attempts_clamp(uint32_t count, uint32_t max)
{
	return count < 1 ? 1 : count < max ? count : max;
}

void td_attempts_open(struct td_attempts *tries, uv_loop_t *loop)
{
	uint32_t budget = (uint32_t)rt_descriptors_ceiling() / 2;
	tries->connections_max = attempts_clamp(budget - budget / 8, CONNECTIONS_MAX);
	tries->lookups_max = attempts_clamp(budget / 4 / LOOKUP_DESCRIPTORS, LOOKUPS_MAX);
	td_transfers_open(&tries->transfers, loop, attempts_clamp(budget / 8, KEPT_MAX));
}

void td_attempts_close(struct td_attempts *tries)
{
	while (!LIST_EMPTY(&tries->lookups)) {
		attempt_free(LIST_FIRST(&tries->lookups));
	}
	td_transfers_close(&tries->transfers);
}
