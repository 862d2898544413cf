/* preconditions.c - derives a request's command id from its Idempotency-Key, and its expected
 * sequence number from If-Match and If-None-Match. Detects a key that is reused. */
#include "cmd/trouped/http/preconditions.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/trouped/http/http_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

/* No entity reaches this sequence number, so a command that expects it gets a conflict that reports
 * the actual number. */
#define NEVER    (UINT64_C(1) << 62)
/* The most Idempotency-Keys that are remembered. Their table takes 1 MiB, of which only the memory
 * pages in use become resident. */
#define KEYS_MAX 65536u

/* ---- the command id ---- */

/* Hashes the method, path and key, which together identify a request, to 128 bits. The second word
 * is the hash of the first word followed by the same text. */
static void preconditions_hash_key(struct td_request *request, const char *method, const char *path,
	const char *key, uint64_t words[2])
{
	size_t size = sizeof(*words) + strlen(method) + strlen(path) + strlen(key) + 3;
	char *text = RT_MUST(rt_arena_alloc(&request->arena, size));
	memset(text, 0, sizeof(*words));
	char *at = stpcpy(text + sizeof(*words), method);
	*at++ = ' ';
	at = stpcpy(at, path);
	*at++ = ' ';
	(void)stpcpy(at, key);
	words[0] = rt_hash(text, size);
	memcpy(text, words, sizeof(*words));
	words[1] = rt_hash(text, size);
}

/* An unset variable in a client yields an empty key, which would make all requests look like
 * retries. */
static bool idempotency_key_has_text(const char *key)
{
	return key[strspn(key, " \t\"")] != '\0';
}

static void preconditions_identify(struct td_request *request, const char *method, const char *path)
{
	const char *key = request->head.known[TD_HEADER_IDEMPOTENCY_KEY];
	struct rt_random *random = &td_http_loop_of(request->conn)->random;
	uint64_t words[2] = {rt_random_next(random), rt_random_next(random)};
	uint8_t version = 0x40; /* UUID version 4: random */
	if (key != NULL && request->preconditions.writes && !idempotency_key_has_text(key)) {
		ac_exchange_invalid(&request->http, "Idempotency-Key",
			"is empty: give each request a unique key, and reuse it only for retries");
	} else if (key != NULL) {
		preconditions_hash_key(request, method, path, key, words);
		version = 0x80; /* UUID version 8: custom */
		request->preconditions.keyed = request->preconditions.writes;
	}
	uint8_t *id = request->command_id;
	memcpy(id, words, sizeof(words));
	id[6] = (uint8_t)((id[6] & 0x0f) | version);
	id[8] = (uint8_t)((id[8] & 0x3f) | 0x80);
	char *at = request->uuid;
	for (unsigned i = 0; i < 16; i++) {
		if (i == 4 || i == 6 || i == 8 || i == 10) {
			*at++ = '-';
		}
		at = rt_put_hex(at, rt_bytes_of(id + i, 1));
	}
	*at = '\0';
}

/* ---- If-Match and If-None-Match ---- */

/* Parses a sequence number from an ETag, quoted or not. Proxies that compress a response add W/. */
static bool take_version(const char **text, uint64_t *out)
{
	const char *at = *text;
	at += strncmp(at, "W/", 2) == 0 ? 2 : 0;
	bool quoted = *at == '"';
	at += quoted ? 1 : 0;
	size_t size = strspn(at, "0123456789");
	if (size == 0 || size > 18 || (quoted && at[size] != '"')) {
		return false;
	}
	*out = strtoull(at, NULL, 10);
	*text = at + size + (quoted ? 1 : 0);
	return true;
}

/* Parses a list of ETags, such as "1", "3". */
static bool read_versions(struct td_preconditions *preconditions, const char *text)
{
	while (preconditions->count < TD_VERSIONS_MAX &&
		take_version(&text, &preconditions->versions[preconditions->count])) {
		preconditions->count++;
		text += strspn(text, " \t");
		if (*text == '\0') {
			return true;
		}
		if (*text != ',') {
			return false;
		}
		text++;
		text += strspn(text, " \t");
	}
	return false;
}

static void read_match(struct td_request *request)
{
	struct td_preconditions *preconditions = &request->preconditions;
	const char *match = request->head.known[TD_HEADER_IF_MATCH];
	const char *none = request->head.known[TD_HEADER_IF_NONE_MATCH];
	preconditions->exists = match != NULL && strcmp(match, "*") == 0;
	preconditions->is_new = preconditions->writes && none != NULL && strcmp(none, "*") == 0;
	if (match != NULL && !preconditions->exists && !read_versions(preconditions, match)) {
		ac_exchange_invalid(&request->http, "If-Match",
			"expected a sequence number like \"3\", up to 16 of them, or *");
	}
	if (preconditions->writes && none != NULL && !preconditions->is_new) {
		ac_exchange_invalid(&request->http, "If-None-Match",
			"must be * in a write, which means that the entity must not exist yet");
	} else if (preconditions->is_new && match != NULL) {
		ac_exchange_invalid(&request->http, "If-None-Match", "contradicts If-Match");
	}
}

bool td_preconditions_reject_unsupported(struct td_request *request)
{
	const struct td_preconditions *preconditions = &request->preconditions;
	const struct td_route *route = request->match.route;
	bool commands =
		route->upload == NULL && (route->builtin == NULL || route->builtin->takes_fields);
	if (commands || !preconditions->writes || td_preconditions_expected(preconditions) == 0) {
		return false;
	}
	ac_exchange_invalid(&request->http, preconditions->is_new ? "If-None-Match" : "If-Match",
		route->builtin != NULL && route->builtin->takes_parts
			? "is not supported here: give each command the field \"expected\""
			: "is not supported here: this path does not write to an entity, so there "
			  "is no sequence number");
	return true;
}

uint64_t td_preconditions_expected(const struct td_preconditions *preconditions)
{
	return preconditions->is_new      ? 1
	       : preconditions->exists    ? NEVER
	       : preconditions->count > 0 ? preconditions->versions[0] + 1
					  : 0;
}

bool td_preconditions_allow(
	const struct td_preconditions *preconditions, uint64_t seq, uint64_t *expected)
{
	if (preconditions->exists) {
		/* The request only requires that the entity exists. Once it does, it never stops
		 * existing, so no expected sequence number is needed. */
		*expected = 0;
		return seq > 0;
	}
	*expected = seq + 1;
	for (uint32_t i = 1; i < preconditions->count; i++) {
		if (preconditions->versions[i] == seq) {
			return true;
		}
	}
	return false;
}

void td_preconditions_read(struct td_request *request, const char *method, const char *path)
{
	request->preconditions = (struct td_preconditions){
		.writes = strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0};
	preconditions_identify(request, method, path);
	read_match(request);
}

/* ---- reused Idempotency-Keys ---- */

/* A direct-mapped hash table: a newer key may evict an older one. */
struct td_idempotency_cache {
	pthread_mutex_t mutex;
	struct idempotency_entry {
		uint64_t id, content;
	} at[KEYS_MAX];
};

struct td_idempotency_cache *td_idempotency_new(void)
{
	struct td_idempotency_cache *keys = RT_MUST(calloc(1, sizeof(*keys)));
	pthread_mutex_init(&keys->mutex, NULL);
	return keys;
}

void td_idempotency_free(struct td_idempotency_cache *keys)
{
	pthread_mutex_destroy(&keys->mutex);
	free(keys);
}

/* Hashes the name of the request's token with the command id that its Idempotency-Key gave. */
static uint64_t idempotency_id(const struct td_request *request)
{
	const char *token = td_caller_name(&request->identity.caller);
	const uint64_t key[2] = {
		rt_hash_word(request->command_id), rt_hash_word(request->command_id + 8)};
	return rt_hash_keyed(key, token, token != NULL ? strlen(token) : 0);
}

void td_idempotency_put(const struct td_request *request)
{
	struct td_idempotency_cache *keys = request->server->idempotency;
	const uint64_t id = idempotency_id(request);
	pthread_mutex_lock(&keys->mutex);
	keys->at[id % KEYS_MAX] = (struct idempotency_entry){id, request->content};
	pthread_mutex_unlock(&keys->mutex);
}

bool td_idempotency_differs(const struct td_request *request)
{
	struct td_idempotency_cache *keys = request->server->idempotency;
	const uint64_t id = idempotency_id(request);
	pthread_mutex_lock(&keys->mutex);
	struct idempotency_entry entry = keys->at[id % KEYS_MAX];
	pthread_mutex_unlock(&keys->mutex);
	return entry.id == id && entry.content != request->content;
}
