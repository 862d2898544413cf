/* bucket.c - finds a bucket's address, and lists, reads and removes its objects. */
#include <inttypes.h>
#include <stdio.h>

#include "persistence/bucket/bucket_core.h"
#include "runtime/base/text.h"

#define SCHEME       "s3://"
#define HOST_CHARS   "abcdefghijklmnopqrstuvwxyz0123456789-"
#define NAME_CHARS   HOST_CHARS "ABCDEFGHIJKLMNOPQRSTUVWXYZ._"
#define PREFIX_MAX   900u /* S3 allows keys of 1,024 bytes */
#define ATTEMPTS_MAX 1000u

bool ps_bucket_is_url(const char *text)
{
	return rt_text_begins(rt_bytes_str(text), SCHEME);
}

/* Rejects what servers interpret differently, and what the user probably did not mean as a name:
 * a variable that no shell has expanded, options after a question mark, or a line end. */
static rt_err bucket_check_prefix(const char *prefix, struct rt_errinfo *info)
{
	if (strlen(prefix) > PREFIX_MAX) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "the prefix is longer than %u bytes", PREFIX_MAX);
	}
	for (const char *at = prefix; *at != '\0'; at += strcspn(at, "/") + 1) {
		const struct rt_bytes name = rt_bytes_of(at, strcspn(at, "/"));
		bool good = strspn(at, ".") < name.size && rt_text_trim(name).size == name.size;
		for (size_t i = 0; i < name.size; i++) {
			good = good && name.data[i] >= ' ' && strchr("$?*\\", at[i]) == NULL;
		}
		if (!good) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"\"%.*s\" is not a name for a prefix: it is empty or only dots, "
				"has "
				"one of $?*\\ or a control character, or has a space at an end",
				(int)strcspn(at, "/?") + (at[strcspn(at, "/?")] == '?'), at);
		}
	}
	return RT_OK;
}

/* Sets *out to the endpoint that the user has configured for a service, or to NULL. */
static rt_err bucket_find_endpoint(
	const char *variable, const struct ps_profile *profile, char **out, struct rt_errinfo *info)
{
	char *url = ps_profile_setting(
		variable, "AWS_ENDPOINT_URL", profile->values[PS_PROFILE_ENDPOINT]);
	*out = url;
	if (url == NULL) {
		return RT_OK;
	}
	for (size_t size = strlen(url); size > 0 && url[size - 1] == '/'; size--) {
		url[size - 1] = '\0';
	}
	const struct rt_bytes text = rt_bytes_str(url);
	return (rt_text_begins(text, "https://") || rt_text_begins(text, "http://")) &&
			       strpbrk(url, "@?# ") == NULL
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "%s, AWS_ENDPOINT_URL or the profile's endpoint_url: expected "
				 "https://HOST[:PORT] or http://HOST[:PORT]",
				 variable);
}

/* AWS prefers the bucket's name in the host, but its certificates cover no name with a dot. Other
 * servers get the name in the path, which needs no DNS record. */
static rt_err bucket_find_address(struct ps_bucket *bucket, const char *name,
	const struct ps_profile *profile, struct rt_errinfo *info)
{
	const char *region = bucket->region;
	const char *domain = strncmp(region, "cn-", 3) == 0 ? "amazonaws.com.cn" : "amazonaws.com";
	RT_TRY(bucket_find_endpoint("AWS_ENDPOINT_URL_S3", profile, &bucket->base, info));
	RT_TRY(bucket_find_endpoint("AWS_ENDPOINT_URL_STS", profile, &bucket->sts_url, info));
	char *endpoint = bucket->base;
	if (profile->values[PS_PROFILE_SERVICES] != NULL &&
		rt_text_getenv("AWS_ENDPOINT_URL_S3")[0] == '\0') {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the profile \"%s\" has `services`, which troupe does not read; set "
			"AWS_ENDPOINT_URL_S3",
			profile->name);
	}
	bucket->base = endpoint != NULL ? rt_text_format("%s/%s", endpoint, name)
		       : name[strspn(name, HOST_CHARS)] == '\0'
			       ? rt_text_format("https://%s.s3.%s.%s", name, region, domain)
			       : rt_text_format("https://s3.%s.%s/%s", region, domain, name);
	free(endpoint);
	if (bucket->sts_url == NULL) {
		bucket->sts_url = rt_text_format("https://sts.%s.%s", region, domain);
	}
	return RT_OK;
}

static rt_err bucket_configure(
	struct ps_bucket *bucket, const struct ps_profile *profile, struct rt_errinfo *info)
{
	const char *region = profile->values[PS_PROFILE_REGION];
	bucket->region = ps_profile_setting(
		"AWS_REGION", "AWS_DEFAULT_REGION", region != NULL ? region : "us-east-1");
	bucket->ca_file = ps_profile_setting("AWS_CA_BUNDLE", NULL, profile->values[PS_PROFILE_CA]);
	char *attempts = ps_profile_setting("AWS_MAX_ATTEMPTS", NULL, "10"), *end = NULL;
	const unsigned long count = strtoul(attempts, &end, 10);
	rt_err err = RT_OK;
	if (*end != '\0' || count < 1 || count > ATTEMPTS_MAX) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"AWS_MAX_ATTEMPTS: expected 1 to %u, found \"%s\"", ATTEMPTS_MAX, attempts);
	} else if (bucket->region[strspn(bucket->region, NAME_CHARS)] != '\0') {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"expected a region such as eu-west-1, found \"%s\"", bucket->region);
	}
	bucket->attempts = (uint32_t)count;
	free(attempts);
	return err;
}

rt_err ps_bucket_open(const char *url, struct ps_bucket **out, struct rt_errinfo *info)
{
	const char *start = url + strlen(SCHEME), *path = start + strspn(start, NAME_CHARS);
	if (start + strspn(start, ".") == path || (*path != '/' && *path != '\0')) {
		/* The URL is not repeated, because it may have a password. */
		return rt_errinfo_set(info, RT_E_INVAL,
			"expected s3://BUCKET/PREFIX, where BUCKET has only letters, digits, dots "
			"and hyphens. The server belongs in AWS_ENDPOINT_URL, and the credentials "
			"in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
	}
	if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
		return rt_errinfo_set(info, RT_E_UNAVAILABLE, "cannot initialize libcurl");
	}
	struct ps_bucket *bucket = RT_MUST(calloc(1, sizeof(*bucket)));
	struct ps_profile profile;
	char *name = RT_MUST(strndup(start, (size_t)(path - start)));
	bucket->easy = RT_MUST(curl_easy_init());
	bucket->url = RT_MUST(strdup(url));
	bucket->prefix = *path == '\0' ? RT_MUST(strdup("")) : rt_text_format("%s/", path + 1);
	rt_err err = ps_profile_read(&profile, info);
	err = err == RT_OK ? bucket_check_prefix(bucket->prefix, info) : err;
	err = err == RT_OK ? bucket_configure(bucket, &profile, info) : err;
	err = err == RT_OK ? bucket_find_address(bucket, name, &profile, info) : err;
	ps_profile_done(&profile);
	free(name);
	if (err != RT_OK) {
		ps_bucket_close(bucket);
		return rt_errinfo_wrap(info, err, "%.*s", (int)strcspn(url, "?"), url);
	}
	*out = bucket;
	return RT_OK;
}

void ps_bucket_close(struct ps_bucket *bucket)
{
	if (bucket == NULL) {
		return;
	}
	curl_easy_cleanup(bucket->easy);
	curl_global_cleanup();
	pr_buffer_clear(&bucket->body);
	free(bucket->url);
	free(bucket->prefix);
	free(bucket->base);
	free(bucket->region);
	free(bucket->ca_file);
	free(bucket->sts_url);
	free(bucket);
}

rt_err ps_bucket_call(
	struct ps_bucket *bucket, const struct ps_request *request, struct rt_errinfo *info)
{
	const char *name = request->name != NULL ? request->name : "";
	char *key = rt_text_format("%s%s", request->name != NULL ? bucket->prefix : "", name);
	char *path = ps_request_encode(key, "/");
	char *url = rt_text_format("%s/%s%s%s", bucket->base, path,
		request->query != NULL ? "?" : "", request->query != NULL ? request->query : "");
	rt_err err = RT_E_AGAIN;
	for (uint32_t i = 0; err == RT_E_AGAIN && i < 2; i++) {
		struct ps_credentials credentials = {0};
		err = ps_credentials_get(bucket, i > 0, &credentials, info);
		err = err == RT_OK ? ps_request_send(bucket, url, request, &credentials, info)
				   : err;
		ps_credentials_done(&credentials);
	}
	free(url);
	free(path);
	free(key);
	return err == RT_OK ? RT_OK
			    : rt_errinfo_wrap(info, err == RT_E_AGAIN ? RT_E_UNAVAILABLE : err,
				      "%s %s/%s", request->name != NULL ? request->method : "list",
				      bucket->url, name);
}

/* ---- listing ---- */

struct bucket_page {
	const struct ps_bucket *bucket;
	ps_bucket_visit_fn *visit;
	void *arg;
	char *key, *token;
	uint64_t bytes;
	bool is_list, truncated;
};

static void bucket_see_element(void *arg, const char *element, const char *text)
{
	struct bucket_page *page = arg;
	const char *prefix = page->bucket->prefix;
	if (strcmp(element, "Key") == 0) {
		free(page->key);
		page->key = RT_MUST(strdup(text));
	} else if (strcmp(element, "Size") == 0) {
		page->bytes = strtoull(text, NULL, 10);
	} else if (strcmp(element, "Contents") == 0 && page->key != NULL &&
		   strncmp(page->key, prefix, strlen(prefix)) == 0) {
		page->visit(page->arg, page->key + strlen(prefix), page->bytes);
	} else if (strcmp(element, "IsTruncated") == 0) {
		page->truncated = strcmp(text, "true") == 0;
	} else if (strcmp(element, "NextContinuationToken") == 0 && page->token == NULL) {
		char *encoded = ps_request_encode(text, "");
		page->token = rt_text_format("continuation-token=%s&", encoded);
		free(encoded);
	}
	page->is_list = strcmp(element, "ListBucketResult") == 0;
}

rt_err ps_bucket_list(
	struct ps_bucket *bucket, ps_bucket_visit_fn *visit, void *arg, struct rt_errinfo *info)
{
	char *prefix = ps_request_encode(bucket->prefix, ""), *token = RT_MUST(strdup(""));
	rt_err err = RT_OK;
	for (bool more = true; err == RT_OK && more && token != NULL;) {
		struct bucket_page page = {.bucket = bucket, .visit = visit, .arg = arg};
		char *query =
			rt_text_format("%sdelimiter=%%2F&list-type=2&prefix=%s", token, prefix);
		err = ps_bucket_call(
			bucket, &(struct ps_request){.method = "GET", .query = query}, info);
		if (err == RT_OK &&
			(!ps_xml_visit(&bucket->body, bucket_see_element, &page) || !page.is_list ||
				(page.truncated &&
					(page.token == NULL || strcmp(page.token, token) == 0)))) {
			err = rt_errinfo_set(info, RT_E_UNAVAILABLE,
				"list %s: the response of %s is not a list of S3 objects",
				bucket->url, bucket->base);
		}
		free(query);
		free(token);
		free(page.key);
		token = page.token;
		more = page.truncated;
	}
	free(token);
	free(prefix);
	return err;
}

/* ---- single objects ---- */

rt_err ps_bucket_read(struct ps_bucket *bucket, const char *name, uint64_t at, void *to,
	size_t size, struct rt_errinfo *info)
{
	char range[64];
	if (size == 0) {
		return RT_OK;
	}
	snprintf(range, sizeof(range), "Range: bytes=%" PRIu64 "-%" PRIu64, at, at + size - 1);
	RT_TRY(ps_bucket_call(bucket,
		&(struct ps_request){.method = "GET", .name = name, .header = range}, info));
	/* A server may ignore the range, and send the whole object (RFC 9110, 14.2). */
	const uint64_t skipped = bucket->status == 206 ? 0 : at;
	if (bucket->body.size < skipped + size) {
		return rt_errinfo_set(info, RT_E_CORRUPT, "%s/%s ends before byte %" PRIu64,
			bucket->url, name, at + size);
	}
	memcpy(to, bucket->body.data + skipped, size);
	return RT_OK;
}

rt_err ps_bucket_remove(struct ps_bucket *bucket, const char *name, struct rt_errinfo *info)
{
	const rt_err err = ps_bucket_call(
		bucket, &(struct ps_request){.method = "DELETE", .name = name}, info);
	return err == RT_E_NOTFOUND ? RT_OK : err;
}
