/* tokens.c - the aggregate that holds a cluster's tokens and invitations. It stores only hashes:
 * the caller who adds a token has generated the secret. */

#include "actors/access/access.h"
#include "actors/access/access.pb-c.h"
#include "actors/access/permissions.h"
#include "proto/pack.h"
#include "proto/token.h"
#include "runtime/base/hash.h"
#include "runtime/base/search.h"
#include "runtime/base/text.h"

#define KEY_MAX      128u
#define LASTS_MAX_MS (UINT64_C(100) * 366 * 24 * 3600 * 1000)
/* bytes added to each token's size for the timestamps that are set after its creation, and for its
 * entry in the table of tokens */
#define LATER_BYTES  32u

/* most tokens in one event of the carry command, which restates all tokens */
#define CARRIED_TOKENS 8u

enum {
	ADD,
	REVOKE,
	REDEEM,
	USE,
	CARRY
};
enum {
	ADDED,
	REVOKED,
	REDEEMED,
	USED,
	CLEARED,
	CARRIED
};
enum {
	LIST,
	TABLE
};

struct tokens {
	Troupe__Access__Token **all; /* the oldest first */
	size_t count;
	uint64_t version;
};

/* ---- the table ---- */

static void *tokens_alloc(void *arg, size_t size)
{
	(void)arg;
	return troupe_alloc(size);
}

static void tokens_free(void *arg, void *block)
{
	(void)arg;
	troupe_free(block);
}

static ProtobufCAllocator allocator = {tokens_alloc, tokens_free, NULL};

static void tokens_append(struct tokens *tokens, const Troupe__Access__Token *token)
{
	tokens->all = troupe_realloc(tokens->all, (tokens->count + 1) * sizeof(void *));
	tokens->all[tokens->count++] = pr_copy(&token->base, &allocator);
}

static void tokens_done(void *state)
{
	struct tokens *tokens = state;
	for (size_t i = 0; i < tokens->count; i++) {
		troupe__access__token__free_unpacked(tokens->all[i], &allocator);
	}
	troupe_free(tokens->all);
}

static bool token_has_ended(const Troupe__Access__Token *token, uint64_t now_ms)
{
	return token->revoked_ms != 0 || (token->expires_ms != 0 && token->expires_ms <= now_ms);
}

/* Returns the newest token with this name, or NULL. */
static Troupe__Access__Token *tokens_find(const struct tokens *tokens, const char *name)
{
	for (size_t i = tokens->count; i-- > 0;) {
		if (strcmp(tokens->all[i]->name, name) == 0) {
			return tokens->all[i];
		}
	}
	return NULL;
}

/* Returns an upper bound on the bytes that the token can ever occupy in the list of tokens, whose
 * size is limited to AC_TOKENS_BYTES. */
static size_t token_weight(const Troupe__Access__Token *token)
{
	size_t bytes = strlen(token->name) + token->hash.len + 64 + token->nodes * (KEY_MAX + 3);
	for (size_t i = 0; i < token->n_rights; i++) {
		bytes += strlen(token->rights[i]) + 3;
	}
	return bytes + LATER_BYTES;
}

/* Evicts expired and revoked tokens, oldest first, while the table is over its limits. */
static void tokens_evict_ended(struct tokens *tokens, uint64_t now_ms)
{
	size_t bytes = 0;
	size_t count = tokens->count;
	size_t kept = 0;
	for (size_t i = 0; i < tokens->count; i++) {
		bytes += token_weight(tokens->all[i]);
	}
	for (size_t i = 0; i < tokens->count; i++) {
		Troupe__Access__Token *token = tokens->all[i];
		if ((count > AC_TOKENS_MAX || bytes > AC_TOKENS_BYTES) &&
			token_has_ended(token, now_ms)) {
			count--;
			bytes -= token_weight(token);
			troupe__access__token__free_unpacked(token, &allocator);
		} else {
			tokens->all[kept++] = token;
		}
	}
	tokens->count = kept;
}

/* ---- commands ---- */

/* Returns the part of a caller's text that a refusal quotes. */
static struct rt_bytes tokens_shown(const char *text)
{
	return rt_text_truncate(rt_bytes_str(text), 80);
}

/* Normalizes a token name. Refuses the command and returns false if the name is invalid. The
 * refusal does not quote text that may be a secret token. */
static bool tokens_name(
	const char *typed, char out[AC_TOKEN_NAME_MAX + 1], struct troupe_out *answer)
{
	struct rt_bytes name = rt_text_trim(rt_bytes_str(typed));
	if (pr_token_is_meant(name)) {
		return troupe_refuse(answer, "field name: that is a token or begins like one; give "
					     "the token's name instead");
	}
	bool good = name.size > 0 && name.size <= AC_TOKEN_NAME_MAX;
	for (size_t i = 0; good && i < name.size; i++) {
		char sign = (char)(name.data[i] >= 'A' && name.data[i] <= 'Z' ? name.data[i] | 0x20
									      : name.data[i]);
		good = (sign >= 'a' && sign <= 'z') || (sign >= '0' && sign <= '9') ||
		       (i > 0 && strchr("._@-", sign) != NULL);
		out[i] = sign;
		out[i + 1] = '\0';
	}
	return good || troupe_refuse(answer,
			       "field name: must have 1 to %u letters, digits and . _ @ -, and "
			       "begin with a letter or digit; found \"%.*s\"",
			       AC_TOKEN_NAME_MAX, RT_BYTES_ARG(tokens_shown(typed)));
}

struct permission_list {
	char texts[AC_TOKEN_PERMISSIONS_MAX][AC_PERMISSION_TEXT];
	char *list[AC_TOKEN_PERMISSIONS_MAX];
	size_t count;
};

static bool tokens_read_permissions(
	const Troupe__Access__Add *add, struct permission_list *rights, struct troupe_out *out)
{
	if (add->nodes > 0) {
		rights->list[rights->count++] =
			strcpy(rights->texts[0], ac_verb_name(AC_MAY_JOIN)); /* NOLINT: short */
		return (add->n_rights == 0 && add->nodes <= AC_INVITATION_NODES) ||
		       troupe_refuse(out,
			       "an invitation must have no permissions, and may admit at most %u "
			       "nodes",
			       AC_INVITATION_NODES);
	}
	if (add->n_rights == 0 || add->n_rights > AC_TOKEN_PERMISSIONS_MAX) {
		return troupe_refuse(out,
			"a token must have 1 to %u presets and permissions, but has %zu",
			AC_TOKEN_PERMISSIONS_MAX, add->n_rights);
	}
	for (size_t i = 0; i < add->n_rights; i++) {
		struct rt_errinfo info = {0};
		char *text = rights->texts[rights->count];
		if (ac_permission_normalize(add->rights[i], text, &info) != RT_OK) {
			return troupe_refuse(out, "permission %zu, \"%.*s\": %s", i + 1,
				RT_BYTES_ARG(tokens_shown(add->rights[i])), info.text);
		}
		if (!rt_search_strings(rights->list, rights->count, rt_bytes_str(text))) {
			rights->list[rights->count++] = text;
		}
	}
	return true;
}

static bool tokens_check_capacity(
	const struct tokens *tokens, const Troupe__Access__Token *token, struct troupe_out *out)
{
	size_t count = 1;
	size_t bytes = token_weight(token);
	for (size_t i = 0; i < tokens->count; i++) {
		const Troupe__Access__Token *other = tokens->all[i];
		if (memcmp(other->hash.data, token->hash.data, PR_TOKEN_HASH_BYTES) == 0) {
			return troupe_refuse(out,
				"field hash: that is the hash of %s; make a new token",
				other->name);
		}
		if (token_has_ended(other, token->added_ms)) {
			continue;
		}
		if (strcmp(other->name, token->name) == 0) {
			return troupe_refuse(out,
				"there is a token called %s; revoke it first, or choose another "
				"name",
				token->name);
		}
		count++;
		bytes += token_weight(other);
	}
	return (count <= AC_TOKENS_MAX && bytes <= AC_TOKENS_BYTES) ||
	       troupe_refuse(out,
		       "a cluster may have at most %u tokens in %u KiB, but would have %zu in %zu "
		       "KiB; revoke some",
		       AC_TOKENS_MAX, AC_TOKENS_BYTES / 1024, count, (bytes + 1023) / 1024);
}

static bool tokens_add(
	const struct tokens *tokens, const struct troupe_command *command, struct troupe_out *out)
{
	const Troupe__Access__Add *add = (const void *)command->message;
	char name[AC_TOKEN_NAME_MAX + 1] = "";
	struct permission_list rights = {.count = 0};
	if (!tokens_name(add->name, name, out) || !tokens_read_permissions(add, &rights, out)) {
		return false;
	}
	if (strcmp(name, AC_TOKEN_LOCAL) == 0) {
		return troupe_refuse(out, "field name: " AC_TOKEN_LOCAL
					  " is reserved for callers on a node's own socket");
	}
	if (add->hash.len != PR_TOKEN_HASH_BYTES) {
		return troupe_refuse(out,
			"field hash: must be a SHA-256 hash of %u bytes, but has %zu",
			PR_TOKEN_HASH_BYTES, add->hash.len);
	}
	if (add->lasts_ms > LASTS_MAX_MS) {
		return troupe_refuse(
			out, "field lasts_ms: must be at most a hundred years, or 0 for no expiry");
	}
	uint64_t lasts_ms = add->lasts_ms == 0 && add->nodes > 0 ? AC_INVITATION_MS : add->lasts_ms;
	Troupe__Access__Limits limits = TROUPE__ACCESS__LIMITS__INIT;
	Troupe__Access__Token token = TROUPE__ACCESS__TOKEN__INIT;
	if (add->limits != NULL) {
		/* Copy only known protobuf fields: unknown ones would escape the size limit
		 * (token_weight). */
		limits.rate = add->limits->rate;
		limits.calls = add->limits->calls;
		limits.readers = add->limits->readers;
	}
	token.name = name;
	token.hash = add->hash;
	token.rights = rights.list;
	token.n_rights = rights.count;
	token.limits = &limits;
	token.added_ms = command->time_ms;
	token.expires_ms = lasts_ms == 0 ? 0 : command->time_ms + lasts_ms;
	token.nodes = add->nodes;
	if (!tokens_check_capacity(tokens, &token, out)) {
		return false;
	}
	troupe_emit(out, &token.base);
	token.hash.len = 0;
	troupe_reply(out, &token.base);
	return true;
}

static bool tokens_revoke(
	const struct tokens *tokens, const struct troupe_command *command, struct troupe_out *out)
{
	char name[AC_TOKEN_NAME_MAX + 1] = "";
	if (!tokens_name(((const Troupe__Access__Revoke *)(const void *)command->message)->name,
		    name, out)) {
		return false;
	}
	const Troupe__Access__Token *token = tokens_find(tokens, name);
	if (token == NULL) {
		return troupe_refuse(out, "there is no token called %s", name);
	}
	Troupe__Access__Revoke revoked = TROUPE__ACCESS__REVOKE__INIT;
	revoked.name = name;
	if (token->revoked_ms == 0) {
		troupe_emit(out, &revoked.base);
	}
	return true;
}

static bool tokens_redeem(
	const struct tokens *tokens, const struct troupe_command *command, struct troupe_out *out)
{
	const Troupe__Access__Redeem *redeem = (const void *)command->message;
	const Troupe__Access__Token *token = tokens_find(tokens, redeem->name);
	if (redeem->key[0] == '\0' || strlen(redeem->key) > KEY_MAX) {
		return troupe_refuse(out, "field key: must have 1 to %u bytes", KEY_MAX);
	}
	if (token == NULL || token->nodes == 0) {
		return troupe_refuse(out, "there is no invitation with that name");
	}
	if (token_has_ended(token, command->time_ms)) {
		return troupe_refuse(out, "the invitation %s; ask for another",
			token->revoked_ms != 0 ? "was revoked" : "has expired");
	}
	if (rt_search_strings(token->keys, token->n_keys, rt_bytes_str(redeem->key))) {
		return true;
	}
	if (token->n_keys >= token->nodes) {
		return troupe_refuse(out, "the invitation was used already; ask for another");
	}
	troupe_emit(out, command->message);
	return true;
}

/* Emits the whole table again, so that older events can expire. The table may exceed the size limit
 * of one event, so it is split into several. */
static bool tokens_carry(const struct tokens *tokens, struct troupe_out *out)
{
	const Troupe__Access__Nothing cleared = TROUPE__ACCESS__NOTHING__INIT;
	Troupe__Access__Tokens part = TROUPE__ACCESS__TOKENS__INIT;
	troupe_emit(out, &cleared.base);
	part.version = tokens->version;
	for (size_t at = 0; at < tokens->count; at += part.n_tokens) {
		part.tokens = tokens->all + at;
		part.n_tokens =
			tokens->count - at < CARRIED_TOKENS ? tokens->count - at : CARRIED_TOKENS;
		troupe_emit(out, &part.base);
	}
	return true;
}

static bool tokens_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	if (strcmp(command->entity_id, AC_TOKENS_ID) != 0) {
		return troupe_refuse(out, "tokens are kept in " AC_TOKENS_TYPE "/" AC_TOKENS_ID);
	}
	switch (command->index) {
	case ADD:
		return tokens_add(state, command, out);
	case REVOKE:
		return tokens_revoke(state, command, out);
	case REDEEM:
		return tokens_redeem(state, command, out);
	case CARRY:
		return tokens_carry(state, out);
	default:
		if (((const Troupe__Access__Use *)(const void *)command->message)->n_names >
			AC_TOKENS_MAX) {
			return troupe_refuse(
				out, "field names: may have at most %u items", AC_TOKENS_MAX);
		}
		troupe_emit(out, command->message);
		return true;
	}
}

/* ---- events ---- */

static void tokens_changed(struct tokens *tokens, const Troupe__Access__Token *token)
{
	tokens->version =
		rt_hash_mix(tokens->version + rt_hash(token->hash.data, token->hash.len)) | 1;
}

static bool tokens_added(struct tokens *tokens, const struct troupe_event *event)
{
	const Troupe__Access__Token *token = (const void *)event->message;
	if (token->hash.len != PR_TOKEN_HASH_BYTES) {
		return false;
	}
	tokens_append(tokens, token);
	tokens_evict_ended(tokens, token->added_ms);
	tokens_changed(tokens, token);
	return true;
}

static bool tokens_revoked(struct tokens *tokens, const struct troupe_event *event)
{
	Troupe__Access__Token *token = tokens_find(
		tokens, ((const Troupe__Access__Revoke *)(const void *)event->message)->name);
	if (token != NULL) {
		token->revoked_ms = event->time_ms != 0 ? event->time_ms : 1;
		tokens_changed(tokens, token);
	}
	return token != NULL;
}

static bool tokens_redeemed(struct tokens *tokens, const struct troupe_event *event)
{
	const Troupe__Access__Redeem *redeem = (const void *)event->message;
	Troupe__Access__Token *token = tokens_find(tokens, redeem->name);
	if (token != NULL) {
		token->keys =
			troupe_realloc(token->keys, (token->n_keys + 1) * sizeof(*token->keys));
		token->keys[token->n_keys++] = troupe_strdup(redeem->key);
		token->used_ms = event->time_ms;
	}
	return token != NULL;
}

static bool tokens_used(struct tokens *tokens, const struct troupe_event *event)
{
	const Troupe__Access__Use *use = (const void *)event->message;
	for (size_t i = 0; i < use->n_names; i++) {
		Troupe__Access__Token *token = tokens_find(tokens, use->names[i]);
		if (token != NULL) {
			token->used_ms = event->time_ms;
		}
	}
	return true;
}

/* Adds to the state the tokens that a snapshot lists. Also used for the events that repeat the
 * whole token table. */
static bool tokens_restore(void *state, const ProtobufCMessage *snapshot)
{
	const Troupe__Access__Tokens *saved = (const void *)snapshot;
	struct tokens *tokens = state;
	for (size_t i = 0; i < saved->n_tokens; i++) {
		if (saved->tokens[i]->hash.len != PR_TOKEN_HASH_BYTES) {
			return false;
		}
		tokens_append(tokens, saved->tokens[i]);
	}
	tokens->version = saved->n_tokens > 0 ? saved->version : 0;
	return true;
}

static bool tokens_evolve(void *state, const struct troupe_event *event)
{
	switch (event->index) {
	case ADDED:
		return tokens_added(state, event);
	case REVOKED:
		return tokens_revoked(state, event);
	case REDEEMED:
		return tokens_redeemed(state, event);
	case CLEARED:
		tokens_done(state);
		*(struct tokens *)state = (struct tokens){0};
		return true;
	case CARRIED:
		return tokens_restore(state, event->message);
	default:
		return tokens_used(state, event);
	}
}

/* ---- queries and snapshots ---- */

static void tokens_reply(const struct tokens *tokens, Troupe__Access__Token **all, size_t count,
	struct troupe_out *out)
{
	Troupe__Access__Tokens reply = TROUPE__ACCESS__TOKENS__INIT;
	reply.tokens = all;
	reply.n_tokens = count;
	reply.version = tokens->version | 1;
	troupe_reply(out, &reply.base);
}

static void tokens_save(const void *state, struct troupe_out *out)
{
	const struct tokens *tokens = state;
	tokens_reply(tokens, tokens->all, tokens->count, out);
}

static void tokens_list(const struct tokens *tokens, struct troupe_out *out)
{
	Troupe__Access__Token *shown = troupe_alloc((tokens->count + 1) * sizeof(*shown));
	Troupe__Access__Token **all = troupe_alloc((tokens->count + 1) * sizeof(void *));
	for (size_t i = 0; i < tokens->count; i++) {
		shown[i] = *tokens->all[i];
		shown[i].hash.len = 0;
		all[i] = &shown[i];
	}
	tokens_reply(tokens, all, tokens->count, out);
	troupe_free(all);
	troupe_free(shown);
}

static bool tokens_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	const struct tokens *tokens = state;
	if (query == LIST) {
		tokens_list(tokens, out);
		return true;
	}
	bool known = ((const Troupe__Access__Table *)(const void *)message)->version ==
		     (tokens->version | 1);
	tokens_reply(tokens, tokens->all, known ? 0 : tokens->count, out);
	return true;
}

static const struct troupe_command_type commands[] = {
	[ADD] = {"Add", &troupe__access__add__descriptor, &troupe__access__token__descriptor},
	[REVOKE] = {"Revoke", &troupe__access__revoke__descriptor, NULL},
	[REDEEM] = {"Redeem", &troupe__access__redeem__descriptor, NULL},
	[USE] = {"Use", &troupe__access__use__descriptor, NULL},
	[CARRY] = {"Carry", &troupe__access__nothing__descriptor, NULL},
	{0},
};
static const struct troupe_query_type queries[] = {
	[LIST] = {"List", &troupe__access__nothing__descriptor,
		&troupe__access__tokens__descriptor},
	[TABLE] = {"Table", &troupe__access__table__descriptor,
		&troupe__access__tokens__descriptor},
	{0},
};
static const struct troupe_event_type events[] = {
	[ADDED] = {"TokenAdded", 1, &troupe__access__token__descriptor, NULL},
	[REVOKED] = {"TokenRevoked", 1, &troupe__access__revoke__descriptor, NULL},
	[REDEEMED] = {"InvitationRedeemed", 1, &troupe__access__redeem__descriptor, NULL},
	[USED] = {"TokensUsed", 1, &troupe__access__use__descriptor, NULL},
	[CLEARED] = {"TokensCleared", 1, &troupe__access__nothing__descriptor, NULL},
	[CARRIED] = {"TokensCarried", 1, &troupe__access__tokens__descriptor, NULL},
	{0},
};

const struct troupe_aggregate ac_tokens_aggregate = {
	.name = AC_TOKENS_TYPE,
	.state_size = sizeof(struct tokens),
	.commands = commands,
	.queries = queries,
	.events = events,
	.done = tokens_done,
	.decide = tokens_decide,
	.evolve = tokens_evolve,
	.answer = tokens_answer,
	.snapshot = &troupe__access__tokens__descriptor,
	.snapshot_version = 1,
	.save = tokens_save,
	.restore = tokens_restore,
};
