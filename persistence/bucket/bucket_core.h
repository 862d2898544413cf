/* bucket_core.h - what the files of the S3 client share. Private to this directory. */
#ifndef PERSISTENCE_BUCKET_BUCKET_CORE_H
#define PERSISTENCE_BUCKET_BUCKET_CORE_H

#include <curl/curl.h>

#include "persistence/bucket/bucket.h"
#include "proto/json.h"

/* All strings in this file are malloc'd unless they are const. */
struct ps_bucket {
	char *url;    /* s3://BUCKET/PREFIX, for messages */
	char *prefix; /* empty, or with a final slash */
	char *base;   /* the HTTP URL of the bucket, without a final slash */
	char *region, *ca_file, *sts_url;
	uint32_t attempts;
	CURL *easy;
	long status;           /* of the last response; 0 if there was none */
	struct pr_buffer body; /* of the last response */
};

/* ---- profile.c ---- */
enum ps_profile_key {
	PS_PROFILE_ID,
	PS_PROFILE_SECRET,
	PS_PROFILE_TOKEN,
	PS_PROFILE_REGION,
	PS_PROFILE_ENDPOINT,
	PS_PROFILE_CA,
	PS_PROFILE_ROLE,
	PS_PROFILE_IDENTITY_FILE,
	PS_PROFILE_SERVICES,
	PS_PROFILE_KEYS
};

struct ps_profile {
	char *name;
	char *values[PS_PROFILE_KEYS]; /* NULL where the profile has none */
	bool found;
};

/* Reads the profile that AWS_PROFILE names. Call ps_profile_done after a failure too. */
rt_err ps_profile_read(struct ps_profile *out, struct rt_errinfo *info);
void ps_profile_done(struct ps_profile *profile);
/* Returns the first of two environment variables that is not blank, or else a copy of `fallback`.
 * `second` and `fallback` may be NULL. */
char *ps_profile_setting(const char *first, const char *second, const char *fallback);
/* Reads a small text file as trimmed UTF-8. Returns RT_E_NOTFOUND if it does not exist. */
rt_err ps_profile_read_text(const char *path, char **out, struct rt_errinfo *info);

/* ---- credentials.c ---- */
struct ps_credentials {
	char *id, *secret;
	char *token; /* NULL for a long-term key */
};

/* Copies the process's credentials, and renews them first if they are old or `renew` is set. */
rt_err ps_credentials_get(
	struct ps_bucket *bucket, bool renew, struct ps_credentials *out, struct rt_errinfo *info);
void ps_credentials_done(struct ps_credentials *credentials);

/* ---- request.c ---- */
struct ps_request {
	const char *method;
	const char *name;   /* of the object, relative to the prefix; NULL for the bucket */
	const char *query;  /* encoded and sorted, with "=" after each name; may be NULL */
	const char *header; /* If-None-Match or Range, as a whole line; may be NULL */
	struct rt_bytes body;
	bool once;    /* do not retry */
	bool patient; /* retry ten times as often, because a failure would waste a long upload */
};

#define PS_REQUEST_IF_ABSENT "If-None-Match: *"

/* Sends a request to `url`, signed unless `credentials` is NULL. The response is in `bucket`.
 * Returns RT_E_NOTFOUND for a missing object, RT_E_EXISTS for a failed precondition, RT_E_CORRUPT
 * for a range outside the object, and RT_E_AGAIN for credentials that may have been replaced. */
rt_err ps_request_send(struct ps_bucket *bucket, const char *url, const struct ps_request *request,
	const struct ps_credentials *credentials, struct rt_errinfo *info);
/* Returns a header of the last response, or NULL. It is valid until the next call. */
const char *ps_request_header(const struct ps_bucket *bucket, const char *name);
/* Percent-encodes all but the unreserved characters of RFC 3986 and those in `kept`. */
char *ps_request_encode(const char *text, const char *kept);

/* ---- signature.c ---- */
/* Returns the request's headers, signed for the present time. The URL must be in canonical form. */
struct curl_slist *ps_signature_headers(const char *url, const char *region,
	const struct ps_request *request, const struct ps_credentials *credentials);

/* ---- bucket.c ---- */
/* Sends a request to the bucket with the current credentials. */
rt_err ps_bucket_call(
	struct ps_bucket *bucket, const struct ps_request *request, struct rt_errinfo *info);

/* ---- xml.c ---- */
/* Visits each element at its end tag, with the text since the previous tag. Returns false if the
 * document is malformed or incomplete. */
typedef void ps_xml_visit_fn(void *arg, const char *element, const char *text);
bool ps_xml_visit(const struct pr_buffer *document, ps_xml_visit_fn *visit, void *arg);
/* Returns the text of the first such element, or NULL if there is none or the XML is malformed. */
char *ps_xml_find(const struct pr_buffer *document, const char *element);

#endif
