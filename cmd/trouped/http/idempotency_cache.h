/*
 * idempotency_cache.h - remembers a hash of the content that was sent with each recent
 * Idempotency-Key.
 *
 * An entity rejects a known command id that comes with different content. But different content may
 * address a different entity (such as the source account of a transfer), or be a file. So the node
 * that accepted a write remembers what each token sent with each key. A newer key may evict an
 * older one.
 *
 * Threads: one.
 * Memory:  1 MiB, allocated for the first key.
 * Limits:  TD_IDEMPOTENCY_KEYS_MAX keys, which are lost on a restart.
 */
#ifndef CMD_TROUPED_HTTP_IDEMPOTENCY_CACHE_H
#define CMD_TROUPED_HTTP_IDEMPOTENCY_CACHE_H

#include <stdbool.h>
#include <stdint.h>

#define TD_IDEMPOTENCY_KEYS_MAX 65536u

/* The cache. A NULL pointer is an empty cache; release it with free(). */
struct td_idempotency_cache;

/* Returns the cache key for a token's name (NULL if there is no token) and the 16-byte command id
 * that was derived from the method, the path and the Idempotency-Key. */
uint64_t td_idempotency_id(const char *token, const uint8_t *command_id);
/* Stores the hash `content` under `id`, and allocates *keys if necessary. */
void td_idempotency_put(struct td_idempotency_cache **keys, uint64_t id, uint64_t content);
enum td_idempotency_match {
	TD_IDEMPOTENCY_UNKNOWN,
	TD_IDEMPOTENCY_SAME,
	TD_IDEMPOTENCY_DIFFERS
};
enum td_idempotency_match td_idempotency_check(
	const struct td_idempotency_cache *keys, uint64_t id, uint64_t content);

#endif
