/* identity.c - Ed25519 keys and signatures with OpenSSL. */
#include "runtime/tls/identity.h"

#include <openssl/err.h>

#include "runtime/base/assert.h"
#include "runtime/tls/tls_core.h"

struct rt_identity {
	EVP_PKEY *key;
	char public[RT_IDENTITY_CHARS + 1];
};

static const char digits[] = "0123456789abcdef";

static bool identity_scan(const char *text, uint8_t *out, size_t size)
{
	if (strlen(text) != 2 * size || strspn(text, digits) != 2 * size) {
		return false;
	}
	for (size_t i = 0; i < size; i++) {
		out[i] = (uint8_t)((strchr(digits, text[2 * i]) - digits) << 4 |
				   (strchr(digits, text[2 * i + 1]) - digits));
	}
	return true;
}

char *rt_identity_generate(void)
{
	return rt_key_take_pem(RT_MUST(EVP_PKEY_Q_keygen(NULL, NULL, "ED25519")));
}

struct rt_identity *rt_identity_new(const char *pem)
{
	uint8_t raw[RT_IDENTITY_CHARS / 2];
	size_t size = sizeof(raw);
	EVP_PKEY *key = rt_key_parse(pem, false);
	bool good = key != NULL && EVP_PKEY_is_a(key, "ED25519") == 1 &&
		    EVP_PKEY_get_raw_public_key(key, raw, &size) == 1;
	ERR_clear_error();
	if (!good) {
		EVP_PKEY_free(key);
		return NULL;
	}
	struct rt_identity *identity = RT_MUST(calloc(1, sizeof(*identity)));
	identity->key = key;
	rt_put_hex(identity->public, rt_bytes_of(raw, sizeof(raw)));
	return identity;
}

void rt_identity_free(struct rt_identity *identity)
{
	if (identity != NULL) {
		EVP_PKEY_free(identity->key);
		free(identity);
	}
}

const char *rt_identity_public(const struct rt_identity *identity)
{
	return identity->public;
}

/* Returns the malloc'd message to sign: `purpose`, a NUL, then `what`. The parts are copied because
 * Ed25519 needs its message in one piece. */
static struct rt_bytes identity_message(const char *purpose, struct rt_bytes what)
{
	size_t head = strlen(purpose) + 1;
	uint8_t *message = RT_MUST(malloc(head + what.size));
	memcpy(message, purpose, head);
	rt_bytes_put(message + head, what);
	return rt_bytes_of(message, head + what.size);
}

void rt_identity_sign(const struct rt_identity *identity, const char *purpose, struct rt_bytes what,
	char out[RT_SIGNATURE_CHARS + 1])
{
	uint8_t signature[RT_SIGNATURE_CHARS / 2] = {0};
	size_t size = sizeof(signature);
	struct rt_bytes message = identity_message(purpose, what);
	EVP_MD_CTX *context = RT_MUST(EVP_MD_CTX_new());
	bool done = EVP_DigestSignInit(context, NULL, NULL, NULL, identity->key) == 1 &&
		    EVP_DigestSign(context, signature, &size, message.data, message.size) == 1;
	RT_ASSERT(done && size == sizeof(signature));
	EVP_MD_CTX_free(context);
	rt_bytes_free(message);
	*rt_put_hex(out, rt_bytes_of(signature, sizeof(signature))) = '\0';
}

bool rt_identity_verify(
	const char *public, const char *purpose, struct rt_bytes what, const char *proof)
{
	uint8_t raw[RT_IDENTITY_CHARS / 2];
	uint8_t signature[RT_SIGNATURE_CHARS / 2];
	if (!identity_scan(public, raw, sizeof(raw)) ||
		!identity_scan(proof, signature, sizeof(signature))) {
		return false;
	}
	struct rt_bytes message = identity_message(purpose, what);
	EVP_PKEY *key = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, raw, sizeof(raw));
	EVP_MD_CTX *context = RT_MUST(EVP_MD_CTX_new());
	bool good = key != NULL && EVP_DigestVerifyInit(context, NULL, NULL, NULL, key) == 1 &&
		    EVP_DigestVerify(
			    context, signature, sizeof(signature), message.data, message.size) == 1;
	EVP_MD_CTX_free(context);
	EVP_PKEY_free(key);
	rt_bytes_free(message);
	ERR_clear_error();
	return good;
}
