/* idempotency_cache.c - a direct-mapped hash table from Idempotency-Keys to hashes of their
 * requests' content. */
#include "cmd/trouped/http/idempotency_cache.h"

#include <stdlib.h>
#include <string.h>

#include "runtime/base/hash.h"

struct td_idempotency_cache {
	struct {
		uint64_t id, content;
	} at[TD_IDEMPOTENCY_KEYS_MAX];
};

uint64_t td_idempotency_id(const char *token, const uint8_t *command_id)
{
	const uint64_t key[2] = {rt_hash_word(command_id), rt_hash_word(command_id + 8)};
	return rt_hash_keyed(key, token, token != NULL ? strlen(token) : 0);
}

void td_idempotency_put(struct td_idempotency_cache **keys, uint64_t id, uint64_t content)
{
	*keys = *keys != NULL ? *keys : calloc(1, sizeof(**keys));
	if (*keys != NULL) {
		(*keys)->at[id % TD_IDEMPOTENCY_KEYS_MAX].id = id;
		(*keys)->at[id % TD_IDEMPOTENCY_KEYS_MAX].content = content;
	}
}

enum td_idempotency_match td_idempotency_check(
	const struct td_idempotency_cache *keys, uint64_t id, uint64_t content)
{
	if (keys == NULL || keys->at[id % TD_IDEMPOTENCY_KEYS_MAX].id != id) {
		return TD_IDEMPOTENCY_UNKNOWN;
	}
	return keys->at[id % TD_IDEMPOTENCY_KEYS_MAX].content == content ? TD_IDEMPOTENCY_SAME
									 : TD_IDEMPOTENCY_DIFFERS;
}
