/* cipher.c - AES-256-GCM, SHA-256 and random bytes for backups. */
#include "persistence/backup/cipher.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>

#include "runtime/base/assert.h"

#define NONCE_BYTES 12 /* OpenSSL's default for GCM */
#define TAG_BYTES   16

struct ps_cipher {
	uint8_t key[PS_CIPHER_KEY_BYTES];
	EVP_CIPHER_CTX *context;
};

struct ps_cipher *ps_cipher_new(const uint8_t key[PS_CIPHER_KEY_BYTES])
{
	struct ps_cipher *cipher = RT_MUST(malloc(sizeof(*cipher)));
	memcpy(cipher->key, key, sizeof(cipher->key));
	cipher->context = RT_MUST(EVP_CIPHER_CTX_new());
	return cipher;
}

void ps_cipher_free(struct ps_cipher *cipher)
{
	if (cipher != NULL) {
		EVP_CIPHER_CTX_free(cipher->context);
		OPENSSL_cleanse(cipher->key, sizeof(cipher->key));
		free(cipher);
	}
}

/* Encrypts or decrypts `size` bytes in place, with the nonce that follows them. */
static bool cipher_transform(
	struct ps_cipher *cipher, bool encrypt, struct rt_bytes place, uint8_t *block, size_t size)
{
	EVP_CIPHER_CTX *context = cipher->context;
	const uint8_t *nonce = block + size;
	int written = 0;
	return EVP_CipherInit_ex(context, EVP_aes_256_gcm(), NULL, cipher->key, nonce, encrypt) ==
		       1 &&
	       EVP_CipherUpdate(context, NULL, &written, place.data, (int)place.size) == 1 &&
	       EVP_CipherUpdate(context, block, &written, block, (int)size) == 1;
}

rt_err ps_cipher_encrypt(struct ps_cipher *cipher, struct rt_bytes place, uint8_t *block,
	size_t *size, struct rt_errinfo *info)
{
	uint8_t *nonce = block + *size, *tag = nonce + NONCE_BYTES;
	int written = 0; /* required by OpenSSL; GCM's final step writes no bytes */
	RT_TRY(ps_cipher_random(nonce, NONCE_BYTES, info));
	if (!cipher_transform(cipher, true, place, block, *size) ||
		EVP_CipherFinal_ex(cipher->context, tag, &written) != 1 ||
		EVP_CIPHER_CTX_ctrl(cipher->context, EVP_CTRL_AEAD_GET_TAG, TAG_BYTES, tag) != 1) {
		return rt_errinfo_set(info, RT_E_IO, "OpenSSL cannot encrypt with AES-256-GCM");
	}
	*size += PS_CIPHER_OVERHEAD;
	return RT_OK;
}

bool ps_cipher_decrypt(
	struct ps_cipher *cipher, struct rt_bytes place, uint8_t *block, size_t *size)
{
	if (*size < PS_CIPHER_OVERHEAD) {
		return false;
	}
	*size -= PS_CIPHER_OVERHEAD;
	uint8_t *tag = block + *size + NONCE_BYTES;
	int written = 0;
	return cipher_transform(cipher, false, place, block, *size) &&
	       EVP_CIPHER_CTX_ctrl(cipher->context, EVP_CTRL_AEAD_SET_TAG, TAG_BYTES, tag) == 1 &&
	       EVP_CipherFinal_ex(cipher->context, tag, &written) == 1;
}

uint64_t ps_cipher_digest(struct rt_bytes bytes)
{
	uint8_t digest[EVP_MAX_MD_SIZE];
	const int done = EVP_Digest(bytes.data, bytes.size, digest, NULL, EVP_sha256(), NULL);
	RT_ASSERT(done == 1);
	return rt_get_le(digest, 8);
}

rt_err ps_cipher_random(uint8_t *out, size_t size, struct rt_errinfo *info)
{
	return RAND_bytes(out, (int)size) == 1
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_IO, "OpenSSL cannot generate random bytes");
}
