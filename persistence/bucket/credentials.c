/* credentials.c - takes credentials from the environment, a web identity or a profile, in that
 * order, and caches them for all threads. */
#include <pthread.h>

#include "persistence/bucket/bucket_core.h"
#include "runtime/base/clock.h"
#include "runtime/base/text.h"

/* Temporary credentials last for at least 15 minutes, and other programs replace those in files. */
#define RENEW_MS 600000u
#define RETRY_MS 60000u

static pthread_mutex_t cache_lock = PTHREAD_MUTEX_INITIALIZER;
static struct ps_credentials cache;
static uint64_t cache_until_ms;

void ps_credentials_done(struct ps_credentials *credentials)
{
	free(credentials->id);
	free(credentials->secret);
	free(credentials->token);
	*credentials = (struct ps_credentials){0};
}

static char *credentials_copy_text(const char *text)
{
	return text != NULL ? RT_MUST(strdup(text)) : NULL;
}

static struct ps_credentials credentials_of(const char *id, const char *secret, const char *token)
{
	return (struct ps_credentials){credentials_copy_text(id), credentials_copy_text(secret),
		credentials_copy_text(token)};
}

static void credentials_add_field(struct pr_buffer *form, const char *name, const char *value)
{
	char *encoded = ps_request_encode(value, "");
	pr_buffer_printf(form, "&%s=", name);
	pr_buffer_str(form, encoded);
	free(encoded);
}

/* Exchanges the token in a file for temporary credentials. This request to STS is not signed. */
static rt_err credentials_assume_role(struct ps_bucket *bucket, const char *role, const char *file,
	struct ps_credentials *out, struct rt_errinfo *info)
{
	char *token = NULL;
	if (ps_profile_read_text(file, &token, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "the web identity's token");
	}
	char *session = ps_profile_setting("AWS_ROLE_SESSION_NAME", NULL, "troupe-backup");
	struct pr_buffer form = {0};
	pr_buffer_str(&form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15");
	credentials_add_field(&form, "RoleArn", role);
	credentials_add_field(&form, "RoleSessionName", session);
	credentials_add_field(&form, "WebIdentityToken", token);
	const struct ps_request request = {
		.method = "POST", .body = rt_bytes_of(form.data, form.size)};
	const rt_err err = ps_request_send(bucket, bucket->sts_url, &request, NULL, info);
	pr_buffer_clear(&form);
	free(session);
	free(token);
	if (err != RT_OK) {
		return rt_errinfo_wrap(
			info, RT_E_UNAVAILABLE, "assume the role %s at %s", role, bucket->sts_url);
	}
	*out = (struct ps_credentials){ps_xml_find(&bucket->body, "AccessKeyId"),
		ps_xml_find(&bucket->body, "SecretAccessKey"),
		ps_xml_find(&bucket->body, "SessionToken")};
	return out->id != NULL && out->secret != NULL
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_UNAVAILABLE, "%s has sent no credentials",
				 bucket->sts_url);
}

static rt_err credentials_of_profile(struct ps_bucket *bucket, const struct ps_profile *profile,
	struct ps_credentials *out, struct rt_errinfo *info)
{
	char *const *values = profile->values;
	char *role = ps_profile_setting("AWS_ROLE_ARN", NULL, values[PS_PROFILE_ROLE]);
	char *file = ps_profile_setting(
		"AWS_WEB_IDENTITY_TOKEN_FILE", NULL, values[PS_PROFILE_IDENTITY_FILE]);
	rt_err err = RT_OK;
	if (role != NULL && file != NULL) {
		err = credentials_assume_role(bucket, role, file, out, info);
	} else if (values[PS_PROFILE_ROLE] == NULL && values[PS_PROFILE_ID] != NULL &&
		   values[PS_PROFILE_SECRET] != NULL) {
		*out = credentials_of(
			values[PS_PROFILE_ID], values[PS_PROFILE_SECRET], values[PS_PROFILE_TOKEN]);
	} else {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or "
			"AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE, or put either pair into the "
			"profile \"%s\". For other sources, use: aws configure export-credentials "
			"--format env",
			profile->name);
	}
	free(role);
	free(file);
	return err;
}

static rt_err credentials_find(
	struct ps_bucket *bucket, struct ps_credentials *out, struct rt_errinfo *info)
{
	out->id = ps_profile_setting("AWS_ACCESS_KEY_ID", NULL, NULL);
	out->secret = ps_profile_setting("AWS_SECRET_ACCESS_KEY", NULL, NULL);
	if (out->id != NULL && out->secret != NULL) {
		out->token = ps_profile_setting("AWS_SESSION_TOKEN", NULL, NULL);
		return RT_OK;
	}
	if (out->id != NULL || out->secret != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s is not set",
			out->id == NULL ? "AWS_ACCESS_KEY_ID" : "AWS_SECRET_ACCESS_KEY");
	}
	struct ps_profile profile;
	rt_err err = ps_profile_read(&profile, info);
	err = err == RT_OK ? credentials_of_profile(bucket, &profile, out, info) : err;
	ps_profile_done(&profile);
	return err;
}

static bool credentials_fit_header(const char *text)
{
	return text == NULL || strpbrk(text, "\r\n") == NULL;
}

rt_err ps_credentials_get(
	struct ps_bucket *bucket, bool renew, struct ps_credentials *out, struct rt_errinfo *info)
{
	pthread_mutex_lock(&cache_lock);
	const bool cached = !renew && rt_clock_now_ms() < cache_until_ms;
	if (cached) {
		*out = credentials_of(cache.id, cache.secret, cache.token);
	}
	pthread_mutex_unlock(&cache_lock);
	if (cached) {
		return RT_OK;
	}
	struct ps_credentials found = {0};
	rt_err err = credentials_find(bucket, &found, info);
	if (err == RT_OK &&
		!(credentials_fit_header(found.id) && credentials_fit_header(found.token))) {
		err = rt_errinfo_set(
			info, RT_E_INVAL, "the access key or the session token has a line break");
	}
	pthread_mutex_lock(&cache_lock);
	ps_credentials_done(err == RT_OK ? &cache : &found);
	cache = err == RT_OK ? found : cache;
	/* If a renewal fails, the old credentials serve until the server rejects them. */
	if (err == RT_OK || (!renew && cache.id != NULL)) {
		cache_until_ms = rt_clock_now_ms() + (err == RT_OK ? RENEW_MS : RETRY_MS);
		*out = credentials_of(cache.id, cache.secret, cache.token);
		err = RT_OK;
	}
	pthread_mutex_unlock(&cache_lock);
	return err != RT_OK && renew ? RT_E_UNAVAILABLE : err;
}
