#include "cmd/trouped/http/idempotency_cache.h"

#include <stdlib.h>
#include <string.h>

#include "runtime/base/hash.h"

struct td_keys {
	struct {
		uint64_t id, content;
	} at[TD_KEYS_MAX];
};

uint64_t td_keys_id(const char *token, const uint8_t *command_id)
{
	const uint64_t key[2] = {rt_hash_word(command_id), rt_hash_word(command_id + 8)};
	return rt_hash_keyed(key, token, token != NULL ? strlen(token) : 0);
}

void td_keys_note(struct td_keys **keys, uint64_t id, uint64_t content)
{
	*keys = *keys != NULL ? *keys : calloc(1, sizeof(**keys));
	if (*keys != NULL) {
		(*keys)->at[id % TD_KEYS_MAX].id = id;
		(*keys)->at[id % TD_KEYS_MAX].content = content;
	}
}

enum td_key td_keys_look(const struct td_keys *keys, uint64_t id, uint64_t content)
{
	if (keys == NULL || keys->at[id % TD_KEYS_MAX].id != id) {
		return TD_KEY_UNKNOWN;
	}
	return keys->at[id % TD_KEYS_MAX].content == content ? TD_KEY_SAME : TD_KEY_DIFFERS;
}
