/* signature.c - AWS Signature Version 4. libcurl can sign too, but 8.14, which Debian 13 has, gets
 * it wrong for the escaped characters that the ids of uploads and of pages contain. */
#include <ctype.h>
#include <openssl/evp.h>
#include <stdio.h>

#include "persistence/bucket/bucket_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/instant.h"
#include "runtime/base/text.h"

#define HASH_BYTES 32u
#define HASH_CHARS (2 * HASH_BYTES + 1)

struct signing {
	struct curl_slist *headers;
	struct pr_buffer canonical, names; /* each name follows a semicolon */
};

/* Takes a malloc'd line "Name: value". The headers must come in alphabetical order. */
static void signing_add(struct signing *signing, char *line)
{
	const int size = (int)strcspn(line, ":");
	signing->headers = RT_MUST(curl_slist_append(signing->headers, line));
	for (int i = 0; i < size; i++) {
		line[i] = (char)tolower((unsigned char)line[i]);
	}
	pr_buffer_printf(&signing->canonical, "%.*s:%s\n", size, line, line + size + 2);
	pr_buffer_printf(&signing->names, ";%.*s", size, line);
	free(line);
}

static void signing_hash(struct rt_bytes data, char out[HASH_CHARS])
{
	uint8_t hash[HASH_BYTES];
	RT_ASSERT(EVP_Digest(rt_bytes_chars(data), data.size, hash, NULL, EVP_sha256(), NULL) == 1);
	*rt_put_hex(out, rt_bytes_of(hash, sizeof(hash))) = '\0';
}

/* A bucket with Object Lock demands the MD5, which OpenSSL does not offer in FIPS mode. */
static void signing_add_content(struct signing *signing, const struct ps_request *request)
{
	const bool puts = strcmp(request->method, "PUT") == 0;
	uint8_t hash[HASH_BYTES], text[HASH_CHARS];
	unsigned size = 0;
	if (puts && EVP_Digest(rt_bytes_chars(request->body), request->body.size, hash, &size,
			    EVP_md5(), NULL) == 1) {
		(void)EVP_EncodeBlock(text, hash, (int)size);
		signing_add(signing, rt_text_format("Content-MD5: %s", text));
	}
	if (puts || strcmp(request->method, "POST") == 0) {
		signing_add(signing, rt_text_format("Content-Type: application/octet-stream"));
	}
}

static void signing_authorize(struct signing *signing, const char *now, const char *region,
	const struct ps_credentials *credentials)
{
	char hash[HASH_CHARS];
	uint8_t macs[5][HASH_BYTES];
	signing_hash(rt_bytes_of(signing->canonical.data, signing->canonical.size), hash);
	char *secret = rt_text_format("AWS4%s", credentials->secret);
	char *scope = rt_text_format("%.8s/%s/s3/aws4_request", now, region);
	char *text = rt_text_format("AWS4-HMAC-SHA256\n%s\n%s\n%s", now, scope, hash);
	const struct rt_bytes steps[] = {rt_bytes_of(now, 8), rt_bytes_str(region),
		rt_bytes_str("s3"), rt_bytes_str("aws4_request"), rt_bytes_str(text)};
	struct rt_bytes key = rt_bytes_str(secret);
	for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
		RT_ASSERT(EVP_Q_mac(NULL, "HMAC", NULL, "SHA256", NULL, key.data, key.size,
				  steps[i].data, steps[i].size, macs[i], HASH_BYTES, NULL) != NULL);
		key = rt_bytes_of(macs[i], HASH_BYTES);
	}
	*rt_put_hex(hash, key) = '\0';
	signing_add(signing, rt_text_format("Authorization: AWS4-HMAC-SHA256 Credential=%s/%s, "
					    "SignedHeaders=%.*s, Signature=%s",
				     credentials->id, scope, (int)signing->names.size - 1,
				     signing->names.data + 1, hash));
	explicit_bzero(secret, strlen(secret));
	free(secret);
	free(scope);
	free(text);
}

struct curl_slist *ps_signature_headers(const char *url, const char *region,
	const struct ps_request *request, const struct ps_credentials *credentials)
{
	struct signing signing = {0};
	char iso[RT_INSTANT_CHARS], now[sizeof("20270102T120000Z")], body[HASH_CHARS];
	const char *host = url + strcspn(url, ":") + strlen("://"),
		   *path = host + strcspn(host, "/?");
	rt_instant_print(rt_clock_wall_ms(), iso);
	snprintf(now, sizeof(now), "%.4s%.2s%.5s%.2s%.2sZ", iso, iso + 5, iso + 8, iso + 14,
		iso + 17);
	signing_hash(request->body, body);
	pr_buffer_printf(&signing.canonical, "%s\n%s%.*s\n%s\n", request->method,
		path[0] == '/' ? "" : "/", (int)strcspn(path, "?"), path,
		request->query != NULL ? request->query : "");
	signing_add_content(&signing, request);
	signing_add(&signing, rt_text_format("Host: %.*s", (int)(path - host), host));
	if (request->header != NULL) {
		signing_add(&signing, rt_text_format("%s", request->header));
	}
	signing_add(&signing, rt_text_format("x-amz-content-sha256: %s", body));
	signing_add(&signing, rt_text_format("x-amz-date: %s", now));
	if (credentials->token != NULL) {
		signing_add(
			&signing, rt_text_format("x-amz-security-token: %s", credentials->token));
	}
	RT_ASSERT(!signing.names.failed);
	pr_buffer_printf(&signing.canonical, "\n%.*s\n%s", (int)signing.names.size - 1,
		signing.names.data + 1, body);
	signing_authorize(&signing, now, region, credentials);
	pr_buffer_clear(&signing.canonical);
	pr_buffer_clear(&signing.names);
	return signing.headers;
}
