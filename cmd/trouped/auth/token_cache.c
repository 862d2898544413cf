/* token_cache.c - the cache of the cluster's tokens. A principal is freed only with the whole
 * module, so connections and calls point to it without reference counting. The cache grows by one
 * principal for each token that is added while the node runs. */
#include <inttypes.h>

#include "cmd/trouped/auth/auth_core.h"
#include "proto/pack.h"
#include "proto/status_fields.h"
#include "runtime/base/array.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"

#define TELL_EVERY_MS 60000u
#define NOTICE_MIN_MS UINT64_C(3600000)
#define NOTICE_MAX_MS (UINT64_C(14) * 86400000)
#define NOTICES_MAX   4u

static struct rt_bytes principal_print_rights(const struct td_principal *principal, uint32_t verbs)
{
	struct pr_buffer text = {0};
	for (uint32_t i = 0; i < principal->right_count; i++) {
		char right[AC_PERMISSION_TEXT];
		if (td_principal_has(verbs, principal->rights[i].verb)) {
			ac_permission_print(&principal->rights[i], right);
			pr_buffer_printf(&text, "%s\n", right);
		}
	}
	RT_ASSERT(!text.failed);
	return rt_bytes_of(text.data, text.size);
}

/* Hashes the expanded permissions, so the preset `read` and its four permissions have the same
 * hash. Stored records contain the hash, so it must not change between releases. It therefore
 * leaves out `erase` and `inlet`, which the presets have not always included. */
static uint32_t principal_hash_permissions(const struct td_principal *principal)
{
	uint64_t sum = 0;
	for (uint32_t i = 0; i < principal->right_count; i++) {
		char right[AC_PERMISSION_TEXT];
		ac_permission_print(&principal->rights[i], right);
		const enum ac_verb verb = principal->rights[i].verb;
		sum += verb != AC_MAY_ERASE && verb != AC_MAY_INLET ? rt_hash(right, strlen(right))
								    : 0;
	}
	return (uint32_t)sum | 1;
}

struct td_principal *td_principal_new(
	struct td_auth *auth, const Troupe__Access__Token *token, struct td_principal **list)
{
	struct td_principal *principal = RT_MUST(aligned_alloc(RT_CACHELINE, sizeof(*principal)));
	uint32_t cap = 0;
	memset(principal, 0, sizeof(*principal));
	principal->token = pr_copy(&token->base, NULL);
	principal->auth = auth;
	principal->name = rt_bytes_of(principal->token->name, strnlen(token->name, PR_BY_MAX));
	for (size_t i = 0; i < token->n_rights; i++) {
		struct ac_permission read[AC_VERBS];
		uint32_t count = ac_permission_expand(principal->token->rights[i], read);
		for (const struct ac_permission *right = read; right < read + count; right++) {
			bool all = ac_pattern_is_all(&right->parts[0]) &&
				   ac_pattern_is_all(&right->parts[1]) &&
				   ac_pattern_is_all(&right->parts[2]);
			principal->some |= 1u << right->verb;
			principal->all |= (uint32_t)all << right->verb;
			RT_ARRAY_GROW(principal->rights, cap, principal->right_count + 1);
			principal->rights[principal->right_count++] = *right;
		}
	}
	principal->permissions = principal_hash_permissions(principal);
	if (!td_principal_has(principal->all, AC_MAY_FEED)) {
		principal->feed_rights = principal_print_rights(principal, 1u << AC_MAY_FEED);
	}
	principal->entity_rights =
		principal_print_rights(principal, 1u << AC_MAY_COMMAND | 1u << AC_MAY_EVENTS);
	if (token->limits != NULL) {
		principal->rate = token->limits->rate;
		principal->calls_max = token->limits->calls;
		principal->readers_max = token->limits->readers;
	}
	principal->account = principal;
	principal->older = *list;
	*list = principal;
	return principal;
}

void td_principal_free(struct td_principal *principal)
{
	troupe__access__token__free_unpacked(principal->token, NULL);
	rt_bytes_free(principal->feed_rights);
	rt_bytes_free(principal->entity_rights);
	if (principal->jwt != NULL) {
		rt_bytes_free(principal->jwt->metadata);
	}
	free(principal->jwt);
	free(principal->rights);
	free(principal);
}

static void principals_free_list(struct td_principal *principal)
{
	for (struct td_principal *older; principal != NULL; principal = older) {
		older = principal->older;
		td_principal_free(principal);
	}
}

void td_principals_free(struct td_auth *auth)
{
	principals_free_list(auth->tokens.newest);
	principals_free_list(auth->jwts.newest);
	free(auth->tokens.by_hash);
	ps_pid_table_clear(&auth->jwts.by_key);
}

/* ---- lookup ---- */

/* The comparison need not take constant time: timing reveals only the hash, not the token. */
static int principals_compare_hash(const void *hash, const void *item)
{
	return memcmp(
		hash, (*(struct td_principal *const *)item)->token->hash.data, PR_TOKEN_HASH_BYTES);
}

static int principals_compare(const void *one, const void *other)
{
	return principals_compare_hash(
		(*(struct td_principal *const *)one)->token->hash.data, other);
}

static struct td_principal *principals_search(
	struct td_principal **all, size_t count, const uint8_t *hash)
{
	struct td_principal **found =
		count == 0 ? NULL
			   : bsearch(hash, all, count, sizeof(void *), principals_compare_hash);
	return found != NULL ? *found : NULL;
}

struct td_principal *td_principals_find(const struct td_auth *auth, const uint8_t *hash)
{
	return principals_search(auth->tokens.by_hash, auth->tokens.count, hash);
}

struct td_principal *td_principals_named(const struct td_auth *auth, struct rt_bytes name)
{
	struct td_principal *found = NULL;
	for (size_t i = 0; i < auth->tokens.count; i++) {
		struct td_principal *principal = auth->tokens.by_hash[i];
		if (rt_bytes_equal(principal->name, name) &&
			(found == NULL || principal->validity == TD_VALID)) {
			found = principal;
		}
	}
	return found;
}

/* ---- expiry and updates ---- */

void td_principal_expire(struct td_principal *principal, uint64_t wall_ms)
{
	uint64_t expires_ms = principal->token->expires_ms;
	if (expires_ms != 0 && expires_ms <= wall_ms && principal->validity == TD_VALID) {
		principal->validity = TD_EXPIRED;
	}
}

void td_principals_set(struct td_auth *auth, const Troupe__Access__Tokens *tokens)
{
	if (tokens->version == auth->tokens.version) {
		return;
	}
	struct td_principal **all = RT_MUST(calloc(tokens->n_tokens + 1, sizeof(void *)));
	size_t count = 0;
	for (size_t i = 0; i < tokens->n_tokens; i++) {
		const Troupe__Access__Token *token = tokens->tokens[i];
		if (token->hash.len != PR_TOKEN_HASH_BYTES) {
			continue;
		}
		struct td_principal *principal = td_principals_find(auth, token->hash.data);
		if (principal == NULL || principal->token->added_ms != token->added_ms) {
			principal = td_principal_new(auth, token, &auth->tokens.newest);
		}
		if (token->revoked_ms != 0) {
			principal->validity = TD_REVOKED;
		}
		all[count++] = principal;
	}
	qsort(all, count, sizeof(void *), principals_compare);
	for (size_t i = 0; i < auth->tokens.count; i++) {
		struct td_principal *principal = auth->tokens.by_hash[i];
		if (principals_search(all, count, principal->token->hash.data) != principal &&
			principal->validity == TD_VALID) {
			principal->validity = TD_REVOKED;
		}
	}
	free(auth->tokens.by_hash);
	auth->tokens.by_hash = all;
	auth->tokens.count = count;
	auth->tokens.version = tokens->version;
	auth->version++;
}

/* ---- reporting which tokens were used ---- */

static bool principal_is_untold(
	const struct td_principal *principal, uint64_t now_ms, uint64_t since_ms)
{
	return atomic_load_explicit(&principal->used, memory_order_relaxed) &&
	       (principal->use_reported_ms == 0 ||
		       now_ms >= principal->use_reported_ms + since_ms ||
		       principal->validity != TD_VALID || principal->auth->thread.stopping);
}

/* Builds the command that tells the cluster which tokens were used. It also includes used tokens
 * that are not yet due to be reported but soon will be, so that all busy tokens together cost one
 * event a minute. The command identifies tokens by name, so it omits an expired or revoked token if
 * a valid token has the same name. */
static void principals_gather_uses(struct td_auth *auth, uint64_t now_ms)
{
	Troupe__Access__Use use = TROUPE__ACCESS__USE__INIT;
	use.names = RT_MUST(calloc(auth->tokens.count, sizeof(*use.names)));
	for (size_t i = 0; i < auth->tokens.count; i++) {
		struct td_principal *principal = auth->tokens.by_hash[i];
		if (principal_is_untold(principal, now_ms, TELL_EVERY_MS / 2)) {
			atomic_store_explicit(&principal->used, false, memory_order_relaxed);
			principal->use_reported_ms = now_ms;
			if (principal->validity == TD_VALID ||
				td_principals_named(auth, principal->name)->validity != TD_VALID) {
				use.names[use.n_names++] = principal->token->name;
			}
		}
	}
	td_internal_call_load(&auth->use_report, &use.base);
	free(use.names);
}

void td_principals_tick(struct td_auth *auth, uint64_t now_ms)
{
	uint64_t wall_ms = rt_clock_wall_ms();
	bool untold = false;
	for (size_t i = 0; i < auth->tokens.count; i++) {
		td_principal_expire(auth->tokens.by_hash[i], wall_ms);
		untold = untold ||
			 principal_is_untold(auth->tokens.by_hash[i], now_ms, TELL_EVERY_MS);
	}
	if (!td_internal_call_is_due(&auth->use_report, now_ms) && untold &&
		auth->use_report.payload.data == NULL) {
		principals_gather_uses(auth, now_ms);
	}
	if (td_internal_call_is_due(&auth->use_report, now_ms)) {
		td_internal_call_send(&auth->use_report, TROUPE__KIND__KIND_COMMAND, AC_TOKENS_TYPE,
			AC_TOKENS_ID, "Use");
	}
}

/* ---- error messages and status ---- */

struct pr_answer td_principal_denial(const struct td_principal *principal)
{
	const char *why = principal == NULL ? "this node requires a token, but the call has none"
			  : principal->validity == TD_EXPIRED ? "the token has expired"
							      : "the token was revoked";
	return (struct pr_answer){
		.code = TROUPE__CODE__CODE_UNAUTHENTICATED, .error = rt_bytes_str(why)};
}

/* Returns true if the token's expiry needs an alert. The alert covers the last quarter of the
 * token's life, between 1 hour and 14 days. It lasts as long again after the expiry, so that it
 * does not end just when callers are locked out. */
static bool principal_needs_notice(const struct td_principal *principal, uint64_t wall_ms)
{
	const Troupe__Access__Token *token = principal->token;
	uint64_t notice_ms =
		token->expires_ms > token->added_ms ? (token->expires_ms - token->added_ms) / 4 : 0;
	notice_ms = notice_ms < NOTICE_MIN_MS   ? NOTICE_MIN_MS
		    : notice_ms > NOTICE_MAX_MS ? NOTICE_MAX_MS
						: notice_ms;
	if (token->expires_ms > wall_ms) {
		return token->expires_ms - wall_ms <= notice_ms;
	}
	return wall_ms - token->expires_ms <= notice_ms &&
	       td_principals_named(principal->auth, principal->name)->validity != TD_VALID;
}

void td_auth_status(struct td_auth *auth, struct pr_buffer *fields)
{
	uint64_t wall_ms = rt_clock_wall_ms(), next_ms = 0;
	uint32_t notices = 0;
	if (auth == NULL) {
		return;
	}
	td_issuers_status(auth->options.issuers, fields);
	uv_mutex_lock(&auth->thread.lock);
	if (!auth->tokens.loaded) {
		uv_mutex_unlock(&auth->thread.lock);
		return;
	}
	pr_json_raw(fields, PR_FIELD(tokens), "{");
	pr_json_raw(fields, PR_FIELD(expiringSoon), "[");
	for (size_t i = 0; i < auth->tokens.count; i++) {
		const struct td_principal *principal = auth->tokens.by_hash[i];
		uint64_t expires_ms = principal->token->expires_ms;
		bool invitation = principal->token->nodes > 0;
		if (expires_ms == 0 || invitation || principal->validity == TD_REVOKED) {
			continue;
		}
		if (expires_ms > wall_ms && (next_ms == 0 || expires_ms < next_ms)) {
			next_ms = expires_ms;
		}
		if (notices < NOTICES_MAX && principal_needs_notice(principal, wall_ms)) {
			pr_buffer_str(fields, notices++ > 0 ? ",{" : "{");
			pr_json_bytes(fields, PR_FIELD(name), principal->name);
			pr_json_uint(fields, PR_FIELD(expiresMs), expires_ms);
			pr_json_bool(fields, PR_FIELD(expired), expires_ms <= wall_ms);
			pr_buffer_str(fields, "}");
		}
	}
	uv_mutex_unlock(&auth->thread.lock);
	pr_buffer_str(fields, "]");
	pr_json_uint(fields, PR_FIELD(expiresMs), next_ms);
	pr_buffer_str(fields, "},");
}

const char *td_caller_name(const struct td_caller *caller)
{
	return caller->principal != NULL ? caller->principal->token->name : NULL;
}

void td_auth_describe(struct td_auth *auth, const struct td_caller *caller, struct pr_buffer *out)
{
	const struct td_principal *principal = caller->principal;
	struct ac_permission all[AC_VERBS];
	const struct ac_permission *rights = principal != NULL ? principal->rights : all;
	uint32_t count = principal != NULL        ? principal->right_count
			 : td_auth_required(auth) ? 0
						  : ac_permission_expand("admin", all);
	pr_buffer_str(out, "{");
	pr_json_bytes(out, "name", principal != NULL ? principal->name : rt_bytes_str(""));
	if (td_caller_subject(caller) != NULL) {
		pr_json_text(out, "subject", td_caller_subject(caller));
	}
	pr_json_bool(out, "required", td_auth_required(auth));
	pr_json_raw(out, "rights", "[");
	for (size_t i = 0; principal != NULL && i < principal->token->n_rights; i++) {
		pr_json_item(out, rt_bytes_str(principal->token->rights[i]));
	}
	pr_buffer_str(out, "],\"may\":[");
	for (uint32_t i = 0; i < count; i++) {
		char text[AC_PERMISSION_TEXT];
		ac_permission_print(&rights[i], text);
		pr_json_item(out, rt_bytes_str(text));
	}
	pr_buffer_printf(out, "],\"expiresMs\":%" PRIu64 "}",
		principal != NULL ? principal->token->expires_ms : 0);
}
