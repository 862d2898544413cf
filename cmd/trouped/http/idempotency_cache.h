/*
 * idempotency_cache.h - with which content the newest Idempotency-Keys came to this node.
 *
 * An entity refuses a command id that it knows with other content, but another content may be for
 * another entity (the account that a transfer is from), or be a file. So the node that took a write
 * remembers what each token sent with its key. A newer key may take the place of an older one.
 *
 * Threads: one.
 * Memory:  1 MiB from the first key on.
 * Limits:  TD_IDEMPOTENCY_KEYS_MAX keys, until a restart.
 */
#ifndef CMD_TROUPED_HTTP_IDEMPOTENCY_CACHE_H
#define CMD_TROUPED_HTTP_IDEMPOTENCY_CACHE_H

#include <stdbool.h>
#include <stdint.h>

#define TD_IDEMPOTENCY_KEYS_MAX 65536u

struct td_idempotency_cache; /* NULL: none yet; free() releases it */

/* Combines a token's name (NULL: none) with the 16 bytes that follow from method, path and key. */
uint64_t td_idempotency_id(const char *token, const uint8_t *command_id);
/* content: a hash. */
void td_idempotency_put(struct td_idempotency_cache **keys, uint64_t id, uint64_t content);
enum td_idempotency_match {
	TD_IDEMPOTENCY_UNKNOWN,
	TD_IDEMPOTENCY_SAME,
	TD_IDEMPOTENCY_DIFFERS
};
enum td_idempotency_match td_idempotency_check(
	const struct td_idempotency_cache *keys, uint64_t id, uint64_t content);

#endif
