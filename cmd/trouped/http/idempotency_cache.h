/*
 * idempotency_cache.h - with which content the newest Idempotency-Keys came to this node.
 *
 * An entity refuses a command id that it knows with other content, but another content may be for
 * another entity (the account that a transfer is from), or be a file. So the node that took a write
 * remembers what each token sent with its key. A newer key may take the place of an older one.
 *
 * Threads: one.
 * Memory:  1 MiB from the first key on.
 * Limits:  TD_KEYS_MAX keys, until a restart.
 */
#ifndef CMD_TROUPED_HTTP_IDEMPOTENCY_CACHE_H
#define CMD_TROUPED_HTTP_IDEMPOTENCY_CACHE_H

#include <stdbool.h>
#include <stdint.h>

#define TD_KEYS_MAX 65536u

struct td_keys; /* NULL: none yet; free() releases it */

/* Combines a token's name (NULL: none) with the 16 bytes that follow from method, path and key. */
uint64_t td_keys_id(const char *token, const uint8_t *command_id);
/* content: a hash. */
void td_keys_note(struct td_keys **keys, uint64_t id, uint64_t content);
enum td_key {
	TD_KEY_UNKNOWN,
	TD_KEY_SAME,
	TD_KEY_DIFFERS
};
enum td_key td_keys_look(const struct td_keys *keys, uint64_t id, uint64_t content);

#endif
