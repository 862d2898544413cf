/*
 * idempotency_key_reuse.h - remembers a hash of the content that was sent with each recent
 * Idempotency-Key.
 *
 * An entity rejects a known command id that comes with different content. But different content may
 * address a different entity (such as the source account of a transfer), or be a file. So the node
 * that accepted a write remembers what each token sent with each key. A newer key may evict an
 * older one.
 *
 * Threads: any. A mutex is held while one entry is read or written.
 * Memory:  1 MiB, of which only the pages with entries are touched.
 * Limits:  TD_IDEMPOTENCY_KEYS_MAX keys, which are lost on a restart.
 */
#ifndef CMD_TROUPED_HTTP_IDEMPOTENCY_KEY_REUSE_H
#define CMD_TROUPED_HTTP_IDEMPOTENCY_KEY_REUSE_H

#include <stdbool.h>
#include <stdint.h>

#define TD_IDEMPOTENCY_KEYS_MAX 65536u

struct td_idempotency_cache;

struct td_idempotency_cache *td_idempotency_new(void);
void td_idempotency_free(struct td_idempotency_cache *keys);

/* Returns the cache key for a token's name (NULL if there is no token) and the 16-byte command id
 * that was derived from the method, the path and the Idempotency-Key. */
uint64_t td_idempotency_id(const char *token, const uint8_t *command_id);
/* Stores the hash `content` under `id`. */
void td_idempotency_put(struct td_idempotency_cache *keys, uint64_t id, uint64_t content);
/* Returns true if `id` is stored with another hash than `content`. */
bool td_idempotency_differs(struct td_idempotency_cache *keys, uint64_t id, uint64_t content);

#endif
