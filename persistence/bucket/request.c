/* request.c - sends one request with libcurl, classifies the response, and retries. */
#include <stdio.h>
#include <uv.h>

#include "persistence/bucket/bucket_core.h"
#include "runtime/base/backoff.h"
#include "runtime/base/clock.h"
#include "runtime/base/text.h"
#include "runtime/tls/system_ca.h"

#define CONNECT_SECONDS  10L
#define STALL_SECONDS    30L
/* Completing a large upload can take minutes, in which the server sends next to nothing. */
#define COMPLETE_SECONDS 900L
#define FIRST_PAUSE_MS   100u
#define LAST_PAUSE_MS    5000u

char *ps_request_encode(const char *text, const char *kept)
{
	static const char unreserved[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~";
	char *encoded = RT_MUST(malloc(3 * strlen(text) + 1)), *at = encoded;
	for (; *text != '\0'; text++) {
		if (strchr(unreserved, *text) != NULL || strchr(kept, *text) != NULL) {
			*at++ = *text;
		} else {
			at += snprintf(at, 4, "%%%02X", (unsigned)(uint8_t)*text);
		}
	}
	*at = '\0';
	return encoded;
}

const char *ps_request_header(const struct ps_bucket *bucket, const char *name)
{
	struct curl_header *header = NULL;
	return curl_easy_header(bucket->easy, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK
		       ? header->value
		       : NULL;
}

static size_t request_receive(const char *data, size_t size, size_t count, void *arg)
{
	struct pr_buffer *body = arg;
	pr_buffer_add(body, data, size * count);
	return body->failed ? 0 : size * count;
}

static bool request_is(const struct ps_request *request, const char *method)
{
	return strcmp(request->method, method) == 0;
}

static void request_prepare(
	struct ps_bucket *bucket, const char *url, const struct ps_request *request)
{
	CURL *easy = bucket->easy;
	char *built_in = NULL;
	const bool completes = request_is(request, "POST") && request->header != NULL;
	curl_easy_reset(easy);
	curl_easy_setopt(easy, CURLOPT_URL, url);
	curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
	curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(easy, CURLOPT_USERAGENT, "troupe");
	curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT, CONNECT_SECONDS);
	curl_easy_setopt(easy, CURLOPT_TCP_KEEPALIVE, 1L);
	curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, 1L);
	curl_easy_setopt(
		easy, CURLOPT_LOW_SPEED_TIME, completes ? COMPLETE_SECONDS : STALL_SECONDS);
	curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, request_receive);
	curl_easy_setopt(easy, CURLOPT_WRITEDATA, &bucket->body);
	curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, request->method);
	if (request_is(request, "PUT") || request_is(request, "POST")) {
		curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)request->body.size);
		curl_easy_setopt(easy, CURLOPT_POSTFIELDS, rt_bytes_chars(request->body));
	}
	if (bucket->ca_file != NULL) {
		curl_easy_setopt(easy, CURLOPT_CAINFO, bucket->ca_file);
		curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
	} else if (curl_easy_getinfo(easy, CURLINFO_CAINFO, &built_in) == CURLE_OK) {
		curl_easy_setopt(easy, CURLOPT_CAINFO, rt_system_ca_file(built_in));
	}
}

/* Returns RT_E_TIMEOUT for every failure that a retry may cure. */
static rt_err request_classify(long status, const char *code)
{
	static const struct {
		const char *code;
		rt_err err;
	} codes[] = {{"NoSuchBucket", RT_E_INVAL}, {"NoSuchKey", RT_E_NOTFOUND},
		{"PreconditionFailed", RT_E_EXISTS}, {"ExpiredToken", RT_E_AGAIN},
		{"InvalidAccessKeyId", RT_E_AGAIN}, {"RequestTimeout", RT_E_TIMEOUT},
		{"IncompleteBody", RT_E_TIMEOUT}, {"BadDigest", RT_E_TIMEOUT},
		{"XAmzContentSHA256Mismatch", RT_E_TIMEOUT}, {"Throttling", RT_E_TIMEOUT},
		{"IDPCommunicationError", RT_E_TIMEOUT}};
	for (size_t i = 0; code != NULL && i < sizeof(codes) / sizeof(codes[0]); i++) {
		if (strcmp(code, codes[i].code) == 0) {
			return codes[i].err;
		}
	}
	const bool passes = status == 200 || status == 408 || status == 409 || status == 429 ||
			    (status >= 500 && status != 501);
	return passes          ? RT_E_TIMEOUT
	       : status == 412 ? RT_E_EXISTS
	       : status == 416 ? RT_E_CORRUPT
			       : RT_E_UNAVAILABLE;
}

/* The response to a POST can have an error although its status is 200, because S3 sends the status
 * before it completes an upload. */
static rt_err request_judge(
	const struct ps_bucket *bucket, const struct ps_request *request, struct rt_errinfo *info)
{
	const bool accepted = bucket->status / 100 == 2;
	char *code = accepted && !request_is(request, "POST") ? NULL
							      : ps_xml_find(&bucket->body, "Code");
	if (accepted && code == NULL) {
		return RT_OK;
	}
	char *message = ps_xml_find(&bucket->body, "Message");
	const char *region = ps_request_header(bucket, "x-amz-bucket-region");
	const bool elsewhere = region != NULL && strcmp(region, bucket->region) != 0;
	const rt_err err = request_classify(bucket->status, code);
	(void)rt_errinfo_set(info, err, "HTTP %ld%s%.60s%s%.200s%s%.40s", bucket->status,
		code != NULL ? " " : "", code != NULL ? code : "", message != NULL ? ": " : "",
		message != NULL ? message : "", elsewhere ? "; set AWS_REGION=" : "",
		elsewhere ? region : "");
	free(message);
	free(code);
	return err;
}

static rt_err request_attempt(struct ps_bucket *bucket, const char *url,
	const struct ps_request *request, const struct ps_credentials *credentials,
	struct rt_errinfo *info)
{
	char reason[CURL_ERROR_SIZE] = "";
	bucket->status = 0;
	bucket->body.size = 0;
	bucket->body.failed = false;
	curl_easy_setopt(bucket->easy, CURLOPT_ERRORBUFFER, reason);
	struct curl_slist *headers = credentials != NULL ? ps_signature_headers(url, bucket->region,
								   request, credentials)
							 : NULL;
	curl_easy_setopt(bucket->easy, CURLOPT_HTTPHEADER, headers);
	const CURLcode code = curl_easy_perform(bucket->easy);
	curl_easy_setopt(bucket->easy, CURLOPT_HTTPHEADER, NULL);
	curl_slist_free_all(headers);
	curl_easy_setopt(bucket->easy, CURLOPT_ERRORBUFFER, NULL);
	if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE) {
		return rt_errinfo_set(info, RT_E_UNAVAILABLE,
			"%s; AWS_CA_BUNDLE names the file of a private CA", reason);
	}
	if (code != CURLE_OK) {
		return rt_errinfo_set(info, code == CURLE_URL_MALFORMAT ? RT_E_INVAL : RT_E_TIMEOUT,
			"%s", reason[0] != '\0' ? reason : curl_easy_strerror(code));
	}
	(void)curl_easy_getinfo(bucket->easy, CURLINFO_RESPONSE_CODE, &bucket->status);
	return request_judge(bucket, request, info);
}

rt_err ps_request_send(struct ps_bucket *bucket, const char *url, const struct ps_request *request,
	const struct ps_credentials *credentials, struct rt_errinfo *info)
{
	struct rt_errinfo why = {0};
	request_prepare(bucket, url, request);
	rt_err err = request_attempt(bucket, url, request, credentials, &why);
	const uint32_t attempts =
		request->once ? 1 : bucket->attempts * (request->patient ? 10 : 1);
	const uint64_t until_ms = rt_clock_now_ms() + (uint64_t)attempts * LAST_PAUSE_MS;
	for (uint32_t i = 1; err == RT_E_TIMEOUT && i < attempts && rt_clock_now_ms() < until_ms;
		i++) {
		/* The clock's low digits are the jitter. */
		const uint32_t half_ms = rt_backoff_ms(i - 1, FIRST_PAUSE_MS, LAST_PAUSE_MS) / 2;
		uv_sleep(half_ms + (uint32_t)(rt_clock_now_ns() % (half_ms + 1)));
		err = request_attempt(bucket, url, request, credentials, &why);
	}
	return err == RT_OK ? RT_OK
			    : rt_errinfo_set(info, err == RT_E_TIMEOUT ? RT_E_UNAVAILABLE : err,
				      "%s", why.text);
}
