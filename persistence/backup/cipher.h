/*
 * cipher.h - encrypts and authenticates a backup's blocks with AES-256-GCM, using OpenSSL.
 *
 * An encrypted block is the ciphertext, a random nonce of 12 bytes, and a tag of 16 bytes. Random
 * nonces are safe for 2^32 blocks under one key, and each backup set has a key of its own.
 *
 * Threads: one thread for each cipher.
 */
#ifndef PERSISTENCE_BACKUP_CIPHER_H
#define PERSISTENCE_BACKUP_CIPHER_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define PS_CIPHER_KEY_BYTES 32u
#define PS_CIPHER_OVERHEAD  28u /* the bytes that encryption adds to a block */

struct ps_cipher;

struct ps_cipher *ps_cipher_new(const uint8_t key[PS_CIPHER_KEY_BYTES]);
/* Wipes the key from memory. Does nothing if cipher is NULL. */
void ps_cipher_free(struct ps_cipher *cipher);

/* Encrypts *size bytes in place, and adds PS_CIPHER_OVERHEAD to *size; `block` needs that capacity.
 * `place` is authenticated, but not stored. Returns RT_E_IO if OpenSSL fails. */
rt_err ps_cipher_encrypt(struct ps_cipher *cipher, struct rt_bytes place, uint8_t *block,
	size_t *size, struct rt_errinfo *info);
/* Reverses ps_cipher_encrypt. Returns false if the key, the place or any byte differs; the block's
 * content must then not be used. */
[[nodiscard]] bool ps_cipher_decrypt(
	struct ps_cipher *cipher, struct rt_bytes place, uint8_t *block, size_t *size);

/* Returns the first eight bytes of the SHA-256 of `bytes`, as a little-endian number. */
uint64_t ps_cipher_digest(struct rt_bytes bytes);
/* Fills `out` with cryptographically secure random bytes. Returns RT_E_IO if OpenSSL fails. */
rt_err ps_cipher_random(uint8_t *out, size_t size, struct rt_errinfo *info);

#endif
