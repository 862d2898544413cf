/* hmac.c - HMAC-SHA256 with OpenSSL. */
#include "runtime/tls/hmac.h"

#include <openssl/core_names.h>
#include <openssl/evp.h>

#include "runtime/base/assert.h"

void rt_hmac(
	struct rt_bytes key, const struct rt_bytes *parts, size_t count, uint8_t out[RT_HMAC_BYTES])
{
	char digest[] = "SHA256";
	const OSSL_PARAM settings[] = {
		OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, digest, 0),
		OSSL_PARAM_construct_end()};
	EVP_MAC *mac = RT_MUST(EVP_MAC_fetch(NULL, "HMAC", NULL));
	EVP_MAC_CTX *context = RT_MUST(EVP_MAC_CTX_new(mac));
	size_t size = 0;
	bool good = EVP_MAC_init(context, key.data, key.size, settings) == 1;
	for (size_t i = 0; good && i < count; i++) {
		good = EVP_MAC_update(context, parts[i].data, parts[i].size) == 1;
	}
	good = good && EVP_MAC_final(context, out, &size, RT_HMAC_BYTES) == 1;
	RT_ASSERT(good && size == RT_HMAC_BYTES);
	EVP_MAC_CTX_free(context);
	EVP_MAC_free(mac);
}
