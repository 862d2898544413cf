/* provider_request.c - calls an OpenID provider with libcurl. */
#include "cmd/provider_request.h"

#include <arpa/inet.h>
#include <curl/curl.h>
#include <strings.h>

#include "cmd/text.h"
#include "proto/json.h"
#include "runtime/base/assert.h"
#include "runtime/tls/system_ca.h"

#define TIMEOUT_MS     5000L
#define RESPONSE_BYTES (1u << 20)

bool cmd_provider_url_is_safe(const char *url)
{
	CURLU *parsed = RT_MUST(curl_url());
	char *host = NULL;
	uint8_t address[4];
	bool safe = curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK &&
		    curl_url_get(parsed, CURLUPART_HOST, &host, 0) == CURLUE_OK;
	if (safe && strncmp(url, "https://", 8) != 0) {
		safe = strncmp(url, "http://", 7) == 0 &&
		       (strcasecmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0 ||
			       (inet_pton(AF_INET, host, address) == 1 && address[0] == 127));
	}
	curl_free(host);
	curl_url_cleanup(parsed);
	return safe;
}

static size_t provider_receive(char *data, size_t size, size_t count, void *arg)
{
	struct pr_buffer *body = arg;
	pr_buffer_add(body, data, size * count);
	return body->size <= RESPONSE_BYTES && !body->failed ? size * count : 0;
}

static void provider_prepare(CURL *easy, const struct cmd_provider_request *request)
{
	curl_easy_setopt(easy, CURLOPT_URL, request->url);
	curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, TIMEOUT_MS);
	curl_easy_setopt(easy, CURLOPT_USERAGENT, "troupe");
	curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, provider_receive);
	if (strncmp(request->url, "http://", 7) == 0) {
		/* Through a proxy, the request would leave this machine unencrypted. */
		curl_easy_setopt(easy, CURLOPT_PROXY, "");
	}
	if (request->form != NULL) {
		curl_easy_setopt(easy, CURLOPT_POSTFIELDS, request->form);
	}
	if (request->bearer != NULL) {
		curl_easy_setopt(easy, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
		curl_easy_setopt(easy, CURLOPT_XOAUTH2_BEARER, request->bearer);
	}
	if (request->ca_file != NULL) {
		curl_easy_setopt(easy, CURLOPT_CAINFO, request->ca_file);
		curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
	} else {
		curl_easy_setopt(easy, CURLOPT_CAINFO,
			rt_system_ca_file(curl_version_info(CURLVERSION_NOW)->cainfo));
	}
}

rt_err cmd_provider_request(
	const struct cmd_provider_request *request, json_t **out, struct rt_errinfo *info)
{
	struct pr_buffer body = {0};
	long status = 0;
	*out = NULL;
	if (!cmd_provider_url_is_safe(request->url)) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "\"%.200s\" is not an https URL", request->url);
	}
	if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
		return rt_errinfo_set(info, RT_E_IO, "cannot initialize libcurl");
	}
	CURL *easy = RT_MUST(curl_easy_init());
	provider_prepare(easy, request);
	curl_easy_setopt(easy, CURLOPT_WRITEDATA, &body);
	const CURLcode code = curl_easy_perform(easy);
	curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
	curl_easy_cleanup(easy);
	curl_global_cleanup();
	*out = code == CURLE_OK ? json_loadb(body.data, body.size, 0, NULL) : NULL;
	pr_buffer_clear(&body);
	if (code != CURLE_OK) {
		return rt_errinfo_set(info, RT_E_IO, "%.200s: %s", request->url,
			code == CURLE_WRITE_ERROR ? "the response is larger than 1 MiB"
						  : curl_easy_strerror(code));
	}
	if (status != 200) {
		const char *why = cmd_text_of(*out, "error_description");
		why = why[0] != '\0' ? why : cmd_text_of(*out, "error");
		return rt_errinfo_set(info, RT_E_IO, "%.200s: status %ld%s%.200s", request->url,
			status, why[0] != '\0' ? ": " : "", why);
	}
	return json_is_object(*out)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_PROTO,
				 "%.200s: the response is not a JSON object", request->url);
}
