/* key_set.c - fetches each issuer's metadata and keys: at the start, periodically, and when a JWT
 * has a signature that no known key fits (OpenID Connect Core, 10.1.1). The last keys stay in use
 * while the provider is down. */
#include <pthread.h>

#include "cmd/provider_request.h"
#include "cmd/text.h"
#include "cmd/trouped/oidc/issuers_core.h"
#include "proto/client/credentials.h"
#include "proto/status_fields.h"
#include "runtime/base/array.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"
#include "runtime/base/log.h"
#include "runtime/base/text.h"

#define REFRESH_MS   300000u
#define RETRY_MS     5000u
#define GAP_MS       1000u /* the shortest time between fetches, which anybody can ask for */
#define KEY_FILE_MAX (1u << 20)
#define RSA_BITS_MIN 2048u /* RFC 7518, 3.3 */

/* ---- fetching ---- */

void td_key_set_done(struct td_key_set *set)
{
	while (set->count > 0) {
		(void)cjose_jwk_release(set->keys[--set->count].jwk);
	}
	json_decref(set->discovery);
	json_decref(set->document);
}

/* Ignores a key that is not for signatures, or is not understood (RFC 7517, 5). */
static void key_set_add(struct td_key_set *set, json_t *fields)
{
	const bool is_rsa = cmd_text_is(fields, "kty", "RSA");
	const char *value = cmd_text_of(fields, is_rsa ? "n" : "x");
	if ((!is_rsa && !cmd_text_is(fields, "kty", "EC")) || value[0] == '\0' ||
		cmd_text_is(fields, is_rsa ? "e" : "y", "") ||
		(!cmd_text_is(fields, "use", "sig") && !cmd_text_is(fields, "use", ""))) {
		return;
	}
	cjose_jwk_t *jwk = cjose_jwk_import_json(fields, NULL);
	if (jwk != NULL && is_rsa && cjose_jwk_get_keysize(jwk, NULL) < RSA_BITS_MIN) {
		(void)cjose_jwk_release(jwk);
	} else if (jwk != NULL) {
		set->keys[set->count++] =
			(struct td_signing_key){fields, jwk, rt_hash(value, strlen(value))};
	}
}

static rt_err key_set_read(const char *path, json_t **out, struct rt_errinfo *info)
{
	struct rt_bytes file;
	json_error_t error;
	RT_TRY(pr_credentials_load(rt_bytes_str(path), "keys", KEY_FILE_MAX, &file, info));
	const struct rt_bytes text = rt_text_strip_bom(file);
	*out = json_loadb(rt_bytes_chars(text), text.size, 0, &error);
	rt_bytes_free(file);
	return *out != NULL ? RT_OK
			    : rt_errinfo_set(
				      info, RT_E_IO, "%.200s:%d: %s", path, error.line, error.text);
}

static rt_err key_set_get(
	const struct td_issuer *issuer, const char *url, json_t **out, struct rt_errinfo *info)
{
	char bearer[PR_SHOWN_TOKEN_MAX];
	struct cmd_provider_request request = {.url = url, .ca_file = issuer->ca};
	if (issuer->bearer_file != NULL) {
		struct rt_bytes file;
		RT_TRY(pr_credentials_load(rt_bytes_str(issuer->bearer_file), "bearer-file",
			sizeof(bearer) - 1, &file, info));
		*rt_bytes_put(bearer, pr_token_bare(rt_text_strip_bom(file))) = '\0';
		rt_bytes_free(file);
		if (strpbrk(bearer, "\r\n") != NULL) {
			return rt_errinfo_set(info, RT_E_INVAL, "bearer-file: expected one line");
		}
		request.bearer = bearer;
	}
	return cmd_provider_request(&request, out, info);
}

/* OpenID Connect Discovery, 4.1 and 4.3. */
static rt_err key_set_discover(
	const struct td_issuer *issuer, struct td_key_set *set, struct rt_errinfo *info)
{
	char *url = RT_MUST(rt_text_format("%s%s.well-known/openid-configuration", issuer->url,
		rt_bytes_has_suffix(rt_bytes_str(issuer->url), "/") ? "" : "/"));
	const rt_err err = key_set_get(issuer, url, &set->discovery, info);
	free(url);
	RT_TRY(err);
	if (!cmd_text_is(set->discovery, "issuer", issuer->url)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the provider calls itself \"%.200s\", and url must be exactly that",
			cmd_text_of(set->discovery, "issuer"));
	}
	return key_set_get(issuer, cmd_text_of(set->discovery, "jwks_uri"), &set->document, info);
}

static rt_err key_set_fetch(
	const struct td_issuer *issuer, struct td_key_set *set, struct rt_errinfo *info)
{
	if (issuer->keys == NULL) {
		RT_TRY(key_set_discover(issuer, set, info));
	} else if (strstr(issuer->keys, "://") != NULL) {
		RT_TRY(key_set_get(issuer, issuer->keys, &set->document, info));
	} else {
		RT_TRY(key_set_read(issuer->keys, &set->document, info));
	}
	const json_t *keys = json_object_get(set->document, "keys");
	if (!json_is_array(keys) || json_array_size(keys) > TD_KEYS_MAX) {
		return rt_errinfo_set(info, RT_E_PROTO,
			"expected a JWK set, with a list of at most %u \"keys\"", TD_KEYS_MAX);
	}
	for (size_t i = 0; i < json_array_size(keys); i++) {
		key_set_add(set, json_array_get(keys, i));
	}
	return RT_OK;
}

/* Returns the milliseconds until the next refresh. */
static uint64_t key_set_refresh(struct td_issuer *issuer)
{
	struct td_key_set set = {0};
	struct rt_errinfo error = {0};
	const bool fetched = key_set_fetch(issuer, &set, &error) == RT_OK;
	if (fetched && set.count == 0) {
		(void)rt_errinfo_set(&error, RT_E_INVAL,
			"the provider has no signing key of the type EC, or RSA with 2048 bits");
	}
	if (error.text[0] != '\0' && strcmp(error.text, issuer->error.text) != 0) {
		rt_log(RT_LOG_WARN, "auth", "cannot get the keys of the issuer %s: %s",
			issuer->name, error.text);
	}
	uv_rwlock_wrlock(&issuer->lock);
	td_key_set_done(fetched ? &issuer->set : &set);
	if (fetched) {
		issuer->set = set;
		issuer->fetched_ms = rt_clock_wall_ms();
	}
	issuer->error = error;
	uv_rwlock_wrunlock(&issuer->lock);
	return error.text[0] == '\0' ? REFRESH_MS : RETRY_MS;
}

/* ---- the thread ---- */

static void key_set_run(void *arg)
{
	struct td_issuer *issuer = arg;
	struct rt_background *thread = &issuer->thread;
	uint64_t wait_ms = 0;
	pthread_setname_np(pthread_self(), "issuer");
	for (bool stopping = false; !stopping;) {
		uv_mutex_lock(&thread->lock);
		if (issuer->waiter_count == 0 && !thread->stopping) {
			(void)uv_cond_timedwait(
				&thread->wake, &thread->lock, wait_ms * RT_NS_PER_MS);
		}
		struct ac_call **waiters = issuer->waiters;
		const size_t count = issuer->waiter_count;
		issuer->waiters = NULL;
		issuer->waiter_count = issuer->waiter_cap = 0;
		stopping = thread->stopping;
		uv_mutex_unlock(&thread->lock);
		wait_ms = stopping ? 0 : key_set_refresh(issuer);
		for (size_t i = 0; i < count; i++) {
			waiters[i]->done(waiters[i]);
		}
		free(waiters);
		(void)rt_background_sleep(thread, (int64_t)(GAP_MS * RT_NS_PER_MS));
	}
}

void td_issuer_await(struct td_issuer *issuer, struct ac_call *call)
{
	uv_mutex_lock(&issuer->thread.lock);
	const bool waits = !issuer->thread.stopping;
	if (waits) {
		RT_ARRAY_GROW(issuer->waiters, issuer->waiter_cap, issuer->waiter_count + 1);
		issuer->waiters[issuer->waiter_count++] = call;
		uv_cond_signal(&issuer->thread.wake);
	}
	uv_mutex_unlock(&issuer->thread.lock);
	if (!waits) {
		call->done(call);
	}
}

void td_issuers_start(struct td_issuers *issuers)
{
	for (size_t i = 0; issuers != NULL && i < issuers->count; i++) {
		const bool started =
			rt_background_start(&issuers->at[i].thread, key_set_run, &issuers->at[i]);
		RT_ASSERT(started);
	}
}

void td_issuers_stop(struct td_issuers *issuers)
{
	for (size_t i = 0; issuers != NULL && i < issuers->count; i++) {
		rt_background_interrupt(&issuers->at[i].thread);
	}
	for (size_t i = 0; issuers != NULL && i < issuers->count; i++) {
		rt_background_stop(&issuers->at[i].thread);
	}
}

/* ---- what is known of the providers ---- */

bool td_issuer_has_key(struct td_issuer *issuer, uint64_t key)
{
	bool has = false;
	uv_rwlock_rdlock(&issuer->lock);
	for (size_t i = 0; !has && i < issuer->set.count; i++) {
		has = issuer->set.keys[i].hash == key;
	}
	uv_rwlock_rdunlock(&issuer->lock);
	return has;
}

/* Returns "" if the provider has no such endpoint, or has not been reached yet. */
static const char *key_set_endpoint(const struct td_issuer *issuer, const char *name)
{
	const char *url = cmd_text_of(issuer->set.discovery, name);
	return issuer->client != NULL && cmd_provider_url_is_safe(url) ? url : "";
}

void td_issuers_print_logins(struct td_issuers *issuers, struct pr_buffer *out)
{
	size_t printed = 0;
	pr_buffer_str(out, "[");
	for (size_t i = 0; issuers != NULL && i < issuers->count; i++) {
		struct td_issuer *issuer = &issuers->at[i];
		if (issuer->client == NULL) {
			continue;
		}
		pr_buffer_str(out, printed++ > 0 ? ",{" : "{");
		pr_json_text(out, "name", issuer->name);
		pr_json_text(out, "issuer", issuer->url);
		pr_json_text(out, "client", issuer->client);
		pr_json_text(out, "scope", issuer->scope != NULL ? issuer->scope : "openid");
		pr_json_text(
			out, "parameters", issuer->parameters != NULL ? issuer->parameters : "");
		/* The audience of an ID token is the client. */
		pr_json_text(out, "field",
			td_issuer_has_audience(issuer, issuer->client) ? "id_token"
								       : "access_token");
		uv_rwlock_rdlock(&issuer->lock);
		pr_json_text(
			out, "authorizeUrl", key_set_endpoint(issuer, "authorization_endpoint"));
		pr_json_text(out, "tokenUrl", key_set_endpoint(issuer, "token_endpoint"));
		pr_json_text(out, "deviceUrl",
			key_set_endpoint(issuer, "device_authorization_endpoint"));
		uv_rwlock_rdunlock(&issuer->lock);
		pr_buffer_str(out, "}");
	}
	pr_buffer_str(out, "]");
}

void td_issuers_print_origins(struct td_issuers *issuers, struct pr_buffer *out)
{
	for (size_t i = 0; issuers != NULL && i < issuers->count; i++) {
		uv_rwlock_rdlock(&issuers->at[i].lock);
		const char *url = key_set_endpoint(&issuers->at[i], "token_endpoint");
		if (url[0] != '\0') {
			const size_t host = strcspn(url, "/") + 2;
			pr_buffer_printf(
				out, " %.*s", (int)(host + strcspn(url + host, "/?#;,'* ")), url);
		}
		uv_rwlock_rdunlock(&issuers->at[i].lock);
	}
}

void td_issuers_status(struct td_issuers *issuers, struct pr_buffer *fields)
{
	if (issuers == NULL) {
		return;
	}
	pr_json_raw(fields, PR_FIELD(issuers), "[");
	for (size_t i = 0; i < issuers->count; i++) {
		struct td_issuer *issuer = &issuers->at[i];
		pr_buffer_str(fields, i > 0 ? ",{" : "{");
		pr_json_text(fields, PR_FIELD(name), issuer->name);
		uv_rwlock_rdlock(&issuer->lock);
		pr_json_uint(fields, PR_FIELD(lastMs), issuer->fetched_ms);
		pr_json_text(fields, PR_FIELD(error), issuer->error.text);
		uv_rwlock_rdunlock(&issuer->lock);
		pr_buffer_str(fields, "}");
	}
	pr_buffer_str(fields, "],");
}
