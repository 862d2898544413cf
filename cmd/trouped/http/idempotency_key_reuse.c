/* idempotency_key_reuse.c - a direct-mapped hash table from Idempotency-Keys to hashes of their
 * requests' content. */
#include "cmd/trouped/http/idempotency_key_reuse.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

struct td_idempotency_cache {
	pthread_mutex_t mutex;
	struct idempotency_entry {
		uint64_t id, content;
	} at[TD_IDEMPOTENCY_KEYS_MAX];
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

uint64_t td_idempotency_id(const char *token, const uint8_t *command_id)
{
	const uint64_t key[2] = {rt_hash_word(command_id), rt_hash_word(command_id + 8)};
	return rt_hash_keyed(key, token, token != NULL ? strlen(token) : 0);
}

void td_idempotency_put(struct td_idempotency_cache *keys, uint64_t id, uint64_t content)
{
	pthread_mutex_lock(&keys->mutex);
	keys->at[id % TD_IDEMPOTENCY_KEYS_MAX] = (struct idempotency_entry){id, content};
	pthread_mutex_unlock(&keys->mutex);
}

bool td_idempotency_differs(struct td_idempotency_cache *keys, uint64_t id, uint64_t content)
{
	pthread_mutex_lock(&keys->mutex);
	struct idempotency_entry entry = keys->at[id % TD_IDEMPOTENCY_KEYS_MAX];
	pthread_mutex_unlock(&keys->mutex);
	return entry.id == id && entry.content != content;
}
