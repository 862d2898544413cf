/* The copy of the cluster's tokens. A holder is never freed while the guard lives, so connections
 * and calls point to theirs without counting; there are as many as tokens were added meanwhile. */
#include <inttypes.h>

#include "cmd/trouped/auth/auth_core.h"
#include "runtime/base/array.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"

#define TELL_EVERY_MS 60000u
#define NOTICE_MIN_MS UINT64_C(3600000)
#define NOTICE_MAX_MS (UINT64_C(14) * 86400000)
#define NOTICES_MAX   4u

static void holder_print_feed_rights(struct td_holder *holder)
{
	struct pr_text text = {0};
	for (uint32_t i = 0; i < holder->right_count; i++) {
		char right[AC_RIGHT_TEXT];
		if (holder->rights[i].verb == AC_MAY_FEED) {
			ac_right_print(&holder->rights[i], right);
			pr_text_printf(&text, "%s\n", right);
		}
	}
	RT_ASSERT(!text.failed);
	holder->feed_rights = rt_bytes_of(text.data, text.size);
}

/* Roles are spelled out, so `read` and its four rights have the same hash. */
static uint32_t holder_hash_permissions(const struct td_holder *holder)
{
	uint64_t sum = 0;
	for (uint32_t i = 0; i < holder->right_count; i++) {
		char right[AC_RIGHT_TEXT];
		ac_right_print(&holder->rights[i], right);
		sum += rt_hash(right, strlen(right));
	}
	return (uint32_t)sum | 1;
}

struct td_holder *td_holder_new(struct td_guard *guard, const Troupe__Access__Token *token)
{
	struct td_holder *holder = RT_MUST(aligned_alloc(RT_CACHELINE, sizeof(*holder)));
	uint8_t *packed = RT_MUST(malloc(troupe__access__token__get_packed_size(token) + 1));
	uint32_t cap = 0;
	memset(holder, 0, sizeof(*holder));
	holder->token = RT_MUST(troupe__access__token__unpack(
		NULL, troupe__access__token__pack(token, packed), packed));
	free(packed);
	holder->guard = guard;
	holder->name = rt_bytes_of(holder->token->name, strnlen(token->name, PR_BY_MAX));
	for (size_t i = 0; i < token->n_rights; i++) {
		struct ac_right read[AC_VERBS];
		uint32_t count = ac_right_read(holder->token->rights[i], read);
		for (const struct ac_right *right = read; right < read + count; right++) {
			bool all = ac_pattern_is_all(&right->parts[0]) &&
				   ac_pattern_is_all(&right->parts[1]) &&
				   ac_pattern_is_all(&right->parts[2]);
			holder->some |= 1u << right->verb;
			holder->all |= (uint32_t)all << right->verb;
			RT_ARRAY_GROW(holder->rights, cap, holder->right_count + 1);
			holder->rights[holder->right_count++] = *right;
		}
	}
	holder->permissions = holder_hash_permissions(holder);
	if (!td_holder_has(holder->all, AC_MAY_FEED)) {
		holder_print_feed_rights(holder);
	}
	if (token->limits != NULL) {
		holder->rate = token->limits->rate;
		holder->calls_max = token->limits->calls;
		holder->readers_max = token->limits->readers;
	}
	holder->older = guard->tokens.newest;
	guard->tokens.newest = holder;
	return holder;
}

void td_holders_free(struct td_guard *guard)
{
	for (struct td_holder *holder = guard->tokens.newest, *older; holder != NULL;
		holder = older) {
		older = holder->older;
		troupe__access__token__free_unpacked(holder->token, NULL);
		rt_bytes_free(holder->feed_rights);
		free(holder->rights);
		free(holder);
	}
	free(guard->tokens.by_hash);
}

/* ---- finding one ---- */

/* Its time tells of a hash, and so nothing of a token. */
static int holders_compare_hash(const void *hash, const void *item)
{
	return memcmp(
		hash, (*(struct td_holder *const *)item)->token->hash.data, PR_TOKEN_HASH_BYTES);
}

static int holders_compare(const void *one, const void *other)
{
	return holders_compare_hash((*(struct td_holder *const *)one)->token->hash.data, other);
}

static struct td_holder *holders_search(struct td_holder **all, size_t count, const uint8_t *hash)
{
	struct td_holder **found =
		count == 0 ? NULL : bsearch(hash, all, count, sizeof(void *), holders_compare_hash);
	return found != NULL ? *found : NULL;
}

struct td_holder *td_holders_find(const struct td_guard *guard, const uint8_t *hash)
{
	return holders_search(guard->tokens.by_hash, guard->tokens.count, hash);
}

struct td_holder *td_holders_named(const struct td_guard *guard, struct rt_bytes name)
{
	struct td_holder *found = NULL;
	for (size_t i = 0; i < guard->tokens.count; i++) {
		struct td_holder *holder = guard->tokens.by_hash[i];
		if (rt_bytes_equal(holder->name, name) &&
			(found == NULL || holder->standing == TD_VALID)) {
			found = holder;
		}
	}
	return found;
}

/* ---- changes ---- */

void td_holder_expire(struct td_holder *holder, uint64_t wall_ms)
{
	uint64_t expires_ms = holder->token->expires_ms;
	if (expires_ms != 0 && expires_ms <= wall_ms && holder->standing == TD_VALID) {
		holder->standing = TD_EXPIRED;
	}
}

void td_holders_set(struct td_guard *guard, const Troupe__Access__Tokens *tokens)
{
	if (tokens->version == guard->tokens.version) {
		return;
	}
	struct td_holder **all = RT_MUST(calloc(tokens->n_tokens + 1, sizeof(void *)));
	size_t count = 0;
	for (size_t i = 0; i < tokens->n_tokens; i++) {
		const Troupe__Access__Token *token = tokens->tokens[i];
		if (token->hash.len != PR_TOKEN_HASH_BYTES) {
			continue;
		}
		struct td_holder *holder = td_holders_find(guard, token->hash.data);
		if (holder == NULL || holder->token->added_ms != token->added_ms) {
			holder = td_holder_new(guard, token);
		}
		if (token->revoked_ms != 0) {
			holder->standing = TD_REVOKED;
		}
		all[count++] = holder;
	}
	qsort(all, count, sizeof(void *), holders_compare);
	for (size_t i = 0; i < guard->tokens.count; i++) {
		struct td_holder *holder = guard->tokens.by_hash[i];
		if (holders_search(all, count, holder->token->hash.data) != holder &&
			holder->standing == TD_VALID) {
			holder->standing = TD_REVOKED;
		}
	}
	free(guard->tokens.by_hash);
	guard->tokens.by_hash = all;
	guard->tokens.count = count;
	guard->tokens.version = tokens->version;
	guard->version++;
}

/* ---- uses ---- */

static bool holder_is_untold(const struct td_holder *holder, uint64_t now_ms, uint64_t since_ms)
{
	return atomic_load_explicit(&holder->used, memory_order_relaxed) &&
	       (holder->told_ms == 0 || now_ms >= holder->told_ms + since_ms ||
		       holder->standing != TD_VALID || holder->guard->stopping);
}

/* When one is due, those go along that soon would be: busy tokens cost one event a minute together.
 * Uses are told by name, so none of a token that has ended and whose name another one has. */
static void holders_gather_uses(struct td_guard *guard, uint64_t now_ms)
{
	Troupe__Access__Use use = TROUPE__ACCESS__USE__INIT;
	use.names = RT_MUST(calloc(guard->tokens.count, sizeof(*use.names)));
	for (size_t i = 0; i < guard->tokens.count; i++) {
		struct td_holder *holder = guard->tokens.by_hash[i];
		if (holder_is_untold(holder, now_ms, TELL_EVERY_MS / 2)) {
			atomic_store_explicit(&holder->used, false, memory_order_relaxed);
			holder->told_ms = now_ms;
			if (holder->standing == TD_VALID ||
				td_holders_named(guard, holder->name)->standing != TD_VALID) {
				use.names[use.n_names++] = holder->token->name;
			}
		}
	}
	td_errand_load(&guard->telling, &use.base);
	free(use.names);
}

void td_holders_tend(struct td_guard *guard, uint64_t now_ms)
{
	uint64_t wall_ms = rt_clock_wall_ms();
	bool untold = false;
	for (size_t i = 0; i < guard->tokens.count; i++) {
		td_holder_expire(guard->tokens.by_hash[i], wall_ms);
		untold =
			untold || holder_is_untold(guard->tokens.by_hash[i], now_ms, TELL_EVERY_MS);
	}
	if (!td_errand_is_due(&guard->telling, now_ms) && untold &&
		guard->telling.payload.data == NULL) {
		holders_gather_uses(guard, now_ms);
	}
	if (td_errand_is_due(&guard->telling, now_ms)) {
		td_errand_send(&guard->telling, TROUPE__KIND__KIND_COMMAND, AC_TOKENS_TYPE,
			AC_TOKENS_ID, "Use");
	}
}

/* ---- for people ---- */

struct pr_answer td_holder_refusal(const struct td_holder *holder)
{
	const char *why = holder == NULL ? "this node asks for a token, and none was shown"
			  : holder->standing == TD_EXPIRED ? "the token has expired"
							   : "the token was revoked";
	return (struct pr_answer){
		.code = TROUPE__CODE__CODE_UNAUTHENTICATED, .error = rt_bytes_str(why)};
}

/* The notice is the last quarter of a token's life, within bounds. It lasts as long again after the
 * expiry, so that the alert does not end just when callers are locked out. */
static bool holder_needs_notice(const struct td_holder *holder, uint64_t wall_ms)
{
	const Troupe__Access__Token *token = holder->token;
	uint64_t notice_ms =
		token->expires_ms > token->added_ms ? (token->expires_ms - token->added_ms) / 4 : 0;
	notice_ms = notice_ms < NOTICE_MIN_MS   ? NOTICE_MIN_MS
		    : notice_ms > NOTICE_MAX_MS ? NOTICE_MAX_MS
						: notice_ms;
	if (token->expires_ms > wall_ms) {
		return token->expires_ms - wall_ms <= notice_ms;
	}
	return wall_ms - token->expires_ms <= notice_ms &&
	       td_holders_named(holder->guard, holder->name)->standing != TD_VALID;
}

void td_guard_status(struct td_guard *guard, struct pr_text *fields)
{
	uint64_t wall_ms = rt_clock_wall_ms(), next_ms = 0;
	uint32_t notices = 0;
	if (guard == NULL) {
		return;
	}
	uv_mutex_lock(&guard->lock);
	if (!guard->tokens.loaded) {
		uv_mutex_unlock(&guard->lock);
		return;
	}
	pr_text_str(fields, "\"tokens\":{\"expiringSoon\":[");
	for (size_t i = 0; i < guard->tokens.count; i++) {
		const struct td_holder *holder = guard->tokens.by_hash[i];
		uint64_t expires_ms = holder->token->expires_ms;
		bool invitation = holder->token->nodes > 0;
		if (expires_ms == 0 || invitation || holder->standing == TD_REVOKED) {
			continue;
		}
		if (expires_ms > wall_ms && (next_ms == 0 || expires_ms < next_ms)) {
			next_ms = expires_ms;
		}
		if (notices < NOTICES_MAX && holder_needs_notice(holder, wall_ms)) {
			pr_text_str(fields, notices++ > 0 ? ",{\"name\":" : "{\"name\":");
			pr_text_json_string(fields, holder->name);
			pr_text_printf(fields, ",\"expiresMs\":%" PRIu64 ",\"expired\":%s}",
				expires_ms, expires_ms > wall_ms ? "false" : "true");
		}
	}
	uv_mutex_unlock(&guard->lock);
	pr_text_printf(fields, "],\"expiresMs\":%" PRIu64 "},", next_ms);
}

const char *td_caller_name(const struct td_caller *caller)
{
	return caller->holder != NULL ? caller->holder->token->name : NULL;
}

void td_guard_describe(struct td_guard *guard, const struct td_caller *caller, struct pr_text *out)
{
	const struct td_holder *holder = caller->holder;
	struct ac_right all[AC_VERBS];
	const struct ac_right *rights = holder != NULL ? holder->rights : all;
	uint32_t count = holder != NULL             ? holder->right_count
			 : td_guard_required(guard) ? 0
						    : ac_right_read("admin", all);
	pr_text_str(out, "{\"name\":");
	pr_text_json_string(out, holder != NULL ? holder->name : rt_bytes_str(""));
	pr_text_printf(
		out, ",\"required\":%s,\"rights\":[", td_guard_required(guard) ? "true" : "false");
	for (size_t i = 0; holder != NULL && i < holder->token->n_rights; i++) {
		pr_text_str(out, i > 0 ? "," : "");
		pr_text_json_string(out, rt_bytes_str(holder->token->rights[i]));
	}
	pr_text_str(out, "],\"may\":[");
	for (uint32_t i = 0; i < count; i++) {
		char text[AC_RIGHT_TEXT];
		ac_right_print(&rights[i], text);
		pr_text_str(out, i > 0 ? "," : "");
		pr_text_json_string(out, rt_bytes_str(text));
	}
	pr_text_printf(out, "],\"expiresMs\":%" PRIu64 "}",
		holder != NULL ? holder->token->expires_ms : 0);
}
