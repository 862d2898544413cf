#include "tests/support/certificates.h"

#include <openssl/x509v3.h>
#include <time.h>

#include "runtime/base/assert.h"

static void papers_extend(X509 *certificate, X509 *issuer, int nid, const char *value)
{
	X509V3_CTX context;
	X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
	X509_EXTENSION *extension = RT_MUST(X509V3_EXT_conf_nid(NULL, &context, nid, value));
	RT_ASSERT(X509_add_ext(certificate, extension, -1) == 1);
	X509_EXTENSION_free(extension);
}

static char *papers_text(BIO *memory)
{
	char *data = NULL;
	const long size = BIO_get_mem_data(memory, &data);
	char *text = RT_MUST(strndup(data, (size_t)size));
	(void)BIO_reset(memory);
	return text;
}

static void papers_fill(X509 *certificate, X509 *issuer, const struct wanted *wanted)
{
	const time_t now = time(NULL);
	X509_set_version(certificate, X509_VERSION_3);
	ASN1_INTEGER_set(X509_get_serialNumber(certificate), 1);
	ASN1_TIME_set(
		X509_getm_notBefore(certificate), wanted->from_s ? wanted->from_s : now - 3600);
	ASN1_TIME_set(
		X509_getm_notAfter(certificate), wanted->until_s ? wanted->until_s : now + 3600);
	X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_UTF8,
		(const uint8_t *)wanted->name, -1, -1, 0);
	X509_set_issuer_name(certificate, X509_get_subject_name(issuer));
	papers_extend(certificate, issuer, NID_basic_constraints,
		wanted->authority ? "CA:TRUE" : "CA:FALSE");
	if (!wanted->authority) {
		papers_extend(certificate, issuer, NID_subject_alt_name,
			wanted->hosts ? wanted->hosts : "DNS:localhost,IP:127.0.0.1,IP:::1");
	}
	if (wanted->usage != NULL) {
		papers_extend(certificate, issuer, NID_ext_key_usage, wanted->usage);
	}
	if (wanted->padding > 0) {
		char *comment = RT_MUST(calloc(1, wanted->padding + 1));
		papers_extend(certificate, issuer, NID_netscape_comment,
			memset(comment, 'x', wanted->padding));
		free(comment);
	}
}

struct papers papers_make(struct wanted wanted)
{
	struct papers made = {.certificate = RT_MUST(X509_new())};
	const char *kind = wanted.kind != NULL ? wanted.kind : "P-256";
	made.key = RT_MUST(kind[0] == 'P' ? EVP_EC_gen(kind)
					  : EVP_PKEY_Q_keygen(NULL, NULL, kind, wanted.bits));
	const struct papers *issuer = wanted.issuer != NULL ? wanted.issuer : &made;
	X509_set_pubkey(made.certificate, made.key);
	papers_fill(made.certificate, issuer->certificate, &wanted);
	RT_ASSERT(X509_sign(made.certificate, issuer->key, NULL) > 0);
	BIO *memory = RT_MUST(BIO_new(BIO_s_mem()));
	PEM_write_bio_X509(memory, made.certificate);
	made.pem = papers_text(memory);
	PEM_write_bio_PrivateKey(memory, made.key, NULL, NULL, 0, NULL, NULL);
	made.key_pem = papers_text(memory);
	BIO_free(memory);
	uint8_t digest[32];
	RT_ASSERT(X509_digest(made.certificate, EVP_sha256(), digest, NULL) == 1);
	strcpy(made.fingerprint, "sha256:");
	for (size_t i = 0; i < sizeof(digest); i++) {
		snprintf(made.fingerprint + 7 + 2 * i, 3, "%02x", digest[i]);
	}
	return made;
}

void papers_done(struct papers *papers)
{
	X509_free(papers->certificate);
	EVP_PKEY_free(papers->key);
	free(papers->pem);
	free(papers->key_pem);
}

struct rt_tls *papers_tls(
	const struct papers *own, const struct papers *trusted, const char *fingerprint)
{
	struct rt_tls *tls = RT_MUST(rt_tls_new());
	const struct rt_tls_settings settings = {.chain = rt_bytes_str(own ? own->pem : ""),
		.key = rt_bytes_str(own ? own->key_pem : ""),
		.trust = rt_bytes_str(trusted ? trusted->pem : ""),
		.fingerprint = fingerprint};
	RT_ASSERT(rt_tls_set(tls, &settings, NULL) == RT_OK);
	return tls;
}
