/* ca.c - generates keys and a CA, and issues certificates, with OpenSSL. */
#include "runtime/tls/ca.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <stdio.h>

#include "runtime/base/assert.h"
#include "runtime/tls/tls_core.h"

#define CA_LIFETIME_MS (UINT64_C(20) * 365 * 86400000)
#define SERIAL_BITS    127

/* Asserts the success of an OpenSSL call that can fail only for lack of memory. */
static void ca_must(int result)
{
	RT_ASSERT(result > 0);
}

/* ---- names ---- */

/* Parses an IP address. Returns its size in bytes, or 0 if `host` is not an address. */
static int names_address(const char *host, uint8_t out[16])
{
	if (inet_pton(AF_INET, host, out) == 1) {
		return 4;
	}
	return inet_pton(AF_INET6, host, out) == 1 ? 16 : 0;
}

static bool names_is_name(const char *host)
{
	return host[strspn(host, "abcdefghijklmnopqrstuvwxyz0123456789-_.")] == '\0' &&
	       host[0] != '.' && strstr(host, "..") == NULL;
}

static bool names_has(const struct rt_hostnames *names, struct rt_bytes host)
{
	for (uint32_t i = 0; i < names->count; i++) {
		if (rt_bytes_equal(rt_bytes_str(names->at[i]), host)) {
			return true;
		}
	}
	return false;
}

bool rt_hostnames_add(struct rt_hostnames *names, struct rt_bytes host)
{
	char text[RT_HOSTNAME_CHARS + 1] = "";
	uint8_t address[16];
	if (host.size > 2 && host.data[0] == '[' && host.data[host.size - 1] == ']') {
		host = rt_bytes_of(host.data + 1, host.size - 2);
	} else if (host.size > 1 && host.data[host.size - 1] == '.') {
		host.size--;
	}
	if (host.size == 0 || host.size > RT_HOSTNAME_CHARS || memchr(host.data, 0, host.size)) {
		return false;
	}
	for (size_t i = 0; i < host.size; i++) {
		text[i] = (char)tolower(host.data[i]);
	}
	if (names_has(names, rt_bytes_str(text))) {
		return true;
	}
	if (names->count == RT_HOSTNAMES_MAX ||
		(names_address(text, address) == 0 && !names_is_name(text))) {
		return false;
	}
	memcpy(names->at[names->count++], text, sizeof(text));
	return true;
}

/* ---- PEM text ---- */

void rt_secret_free(char *pem)
{
	if (pem != NULL) {
		OPENSSL_cleanse(pem, strlen(pem));
		free(pem);
	}
}

char *rt_secret_concat(const char *first, const char *second)
{
	size_t size = strlen(first);
	size_t capacity = size + strlen(second) + 2;
	char *both = RT_MUST(malloc(capacity));
	bool ends = size == 0 || first[size - 1] == '\n';
	(void)snprintf(both, capacity, "%s%s%s", first, ends ? "" : "\n", second);
	return both;
}

/* Returns the writer's content as a malloc'd string, and frees the writer. */
static char *pem_written(BIO *writer)
{
	char *data = NULL;
	long size = BIO_get_mem_data(writer, &data);
	char *text = RT_MUST(strndup(size > 0 ? data : "", (size_t)size));
	BIO_free(writer);
	return text;
}

/* Frees the reader and clears the thread's OpenSSL errors, which a TLS stream would otherwise take
 * for its own. */
static void pem_read_done(BIO *reader)
{
	BIO_free(reader);
	ERR_clear_error();
}

/* The empty password keeps OpenSSL from prompting on the terminal if the key is encrypted. */
EVP_PKEY *rt_key_parse(const char *pem, bool public)
{
	char none[] = "";
	BIO *reader = RT_MUST(BIO_new_mem_buf(pem, -1));
	EVP_PKEY *key = public ? PEM_read_bio_PUBKEY(reader, NULL, NULL, none)
			       : PEM_read_bio_PrivateKey(reader, NULL, NULL, none);
	pem_read_done(reader);
	return key;
}

static X509 *pem_first(const char *pem)
{
	char none[] = "";
	BIO *reader = RT_MUST(BIO_new_mem_buf(pem, -1));
	X509 *first = PEM_read_bio_X509(reader, NULL, NULL, none);
	pem_read_done(reader);
	return first;
}

char *rt_key_public(const char *pem)
{
	EVP_PKEY *key = rt_key_parse(pem, false);
	if (key == NULL) {
		return NULL;
	}
	BIO *writer = RT_MUST(BIO_new(BIO_s_secmem()));
	ca_must(PEM_write_bio_PUBKEY(writer, key));
	EVP_PKEY_free(key);
	return pem_written(writer);
}

/* ---- generating keys and certificates ---- */

char *rt_key_take_pem(EVP_PKEY *key)
{
	BIO *writer = RT_MUST(BIO_new(BIO_s_secmem()));
	ca_must(PEM_write_bio_PrivateKey(writer, key, NULL, NULL, 0, NULL, NULL));
	EVP_PKEY_free(key);
	return pem_written(writer);
}

char *rt_key_generate(void)
{
	return rt_key_take_pem(RT_MUST(EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256")));
}

/* Creates an unsigned certificate. The subject ends in random digits, so that one trust store can
 * hold the CAs of several clusters. */
static X509 *certificate_new(EVP_PKEY *key, const char *what, uint64_t now_ms, uint64_t lifetime_ms)
{
	X509 *certificate = RT_MUST(X509_new());
	BIGNUM *serial = RT_MUST(BN_new());
	uint32_t suffix = 0;
	char name[64];
	ca_must(BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY));
	ca_must(BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) != NULL);
	BN_free(serial);
	ca_must(RAND_bytes((unsigned char *)&suffix, sizeof(suffix)));
	(void)snprintf(name, sizeof(name), "Troupe %s %08x", what, suffix);
	ca_must(X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_ASC,
		(const unsigned char *)name, -1, -1, 0));
	time_t from = (time_t)(now_ms / 1000) - RT_BACKDATE_MS / 1000;
	time_t until = (time_t)((now_ms + lifetime_ms) / 1000);
	ca_must(ASN1_TIME_set(X509_getm_notBefore(certificate), from) != NULL);
	ca_must(ASN1_TIME_set(X509_getm_notAfter(certificate), until) != NULL);
	ca_must(X509_set_version(certificate, X509_VERSION_3));
	ca_must(X509_set_pubkey(certificate, key));
	return certificate;
}

static void certificate_extend(X509 *certificate, X509 *issuer, int nid, const char *value)
{
	X509V3_CTX context;
	X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
	X509_EXTENSION *extension = RT_MUST(X509V3_EXT_nconf_nid(NULL, &context, nid, value));
	ca_must(X509_add_ext(certificate, extension, -1));
	X509_EXTENSION_free(extension);
}

char *rt_ca_generate(uint64_t now_ms)
{
	char *text = rt_key_generate();
	EVP_PKEY *key = RT_MUST(rt_key_parse(text, false));
	X509 *certificate = certificate_new(key, "authority", now_ms, CA_LIFETIME_MS);
	ca_must(X509_set_issuer_name(certificate, X509_get_subject_name(certificate)));
	certificate_extend(
		certificate, certificate, NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
	certificate_extend(certificate, certificate, NID_key_usage, "critical,keyCertSign,cRLSign");
	certificate_extend(certificate, certificate, NID_subject_key_identifier, "hash");
	ca_must(X509_sign(certificate, key, EVP_sha256()));
	BIO *writer = RT_MUST(BIO_new(BIO_s_secmem()));
	ca_must(BIO_puts(writer, text));
	ca_must(PEM_write_bio_X509(writer, certificate));
	X509_free(certificate);
	EVP_PKEY_free(key);
	rt_secret_free(text);
	return pem_written(writer);
}

struct signer {
	EVP_PKEY *key;
	X509 *certificate;
};

static void signer_done(struct signer *signer)
{
	EVP_PKEY_free(signer->key);
	X509_free(signer->certificate);
	ERR_clear_error();
}

/* Parses a CA's key and certificate. The caller must call signer_done even after a failure. */
static rt_err signer_init(struct signer *signer, const char *pem, struct rt_errinfo *info)
{
	*signer = (struct signer){rt_key_parse(pem, false), pem_first(pem)};
	if (signer->key == NULL || signer->certificate == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "the CA's PEM text has no %s",
			signer->key == NULL ? "readable private key" : "certificate");
	}
	if (X509_check_private_key(signer->certificate, signer->key) != 1 ||
		X509_check_ca(signer->certificate) != 1 ||
		X509_get0_subject_key_id(signer->certificate) == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the certificate is not a CA certificate, or does not match the private "
			"key");
	}
	return RT_OK;
}

rt_err rt_ca_check(const char *ca, struct rt_errinfo *info)
{
	struct signer signer;
	rt_err err = signer_init(&signer, ca, info);
	signer_done(&signer);
	return err;
}

static void names_push(GENERAL_NAMES *all, int kind, const void *data, int size)
{
	GENERAL_NAME *name = RT_MUST(GENERAL_NAME_new());
	ASN1_STRING *value = RT_MUST(
		ASN1_STRING_type_new(kind == GEN_DNS ? V_ASN1_IA5STRING : V_ASN1_OCTET_STRING));
	ca_must(ASN1_STRING_set(value, data, size));
	GENERAL_NAME_set0_value(name, kind, value);
	ca_must(sk_GENERAL_NAME_push(all, name));
}

/* Adds the subject alternative names. An IP address is also listed as a DNS name, since mbedTLS 2
 * compares only those. */
static void ca_add_alt_names(X509 *certificate, const struct rt_hostnames *names)
{
	GENERAL_NAMES *all = RT_MUST(GENERAL_NAMES_new());
	for (uint32_t i = 0; i < names->count; i++) {
		uint8_t address[16];
		int size = names_address(names->at[i], address);
		names_push(all, GEN_DNS, names->at[i], (int)strlen(names->at[i]));
		if (size > 0) {
			names_push(all, GEN_IPADD, address, size);
		}
	}
	ca_must(X509_add1_ext_i2d(certificate, NID_subject_alt_name, all, 0, X509V3_ADD_DEFAULT));
	GENERAL_NAMES_free(all);
}

static rt_err signer_sign(const struct signer *signer, EVP_PKEY *key,
	const struct rt_certificate_request *request, char **out, struct rt_errinfo *info)
{
	X509 *issuer = signer->certificate;
	X509 *certificate = certificate_new(key, "node", request->now_ms, request->lifetime_ms);
	ca_must(X509_set_issuer_name(certificate, X509_get_subject_name(issuer)));
	certificate_extend(certificate, issuer, NID_basic_constraints, "critical,CA:FALSE");
	certificate_extend(certificate, issuer, NID_key_usage, "critical,digitalSignature");
	certificate_extend(certificate, issuer, NID_ext_key_usage,
		request->client_auth ? "serverAuth,clientAuth" : "serverAuth");
	certificate_extend(certificate, issuer, NID_subject_key_identifier, "hash");
	certificate_extend(certificate, issuer, NID_authority_key_identifier, "keyid:always");
	ca_add_alt_names(certificate, request->names);
	bool done = X509_sign(certificate, signer->key, EVP_sha256()) > 0;
	if (done) {
		BIO *writer = RT_MUST(BIO_new(BIO_s_secmem()));
		ca_must(PEM_write_bio_X509(writer, certificate));
		ca_must(PEM_write_bio_X509(writer, issuer));
		*out = pem_written(writer);
	}
	X509_free(certificate);
	return done ? RT_OK
		    : rt_errinfo_set(info, RT_E_INVAL, "the CA's key cannot sign with SHA-256");
}

static bool ca_accepts_key(const EVP_PKEY *key)
{
	char group[32];
	return key != NULL && EVP_PKEY_get_group_name(key, group, sizeof(group), NULL) == 1 &&
	       strcmp(group, SN_X9_62_prime256v1) == 0;
}

rt_err rt_ca_sign(const char *ca, const struct rt_certificate_request *request, char **out,
	struct rt_errinfo *info)
{
	struct signer signer;
	EVP_PKEY *key = rt_key_parse(request->public_key, true);
	rt_err err = signer_init(&signer, ca, info);
	if (err == RT_OK && (!ca_accepts_key(key) || request->names->count == 0)) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"a certificate request needs a P-256 public key as PEM, and at least one "
			"host name");
	}
	if (err == RT_OK) {
		err = signer_sign(&signer, key, request, out, info);
	}
	EVP_PKEY_free(key);
	signer_done(&signer);
	return err;
}

static bool certificate_is_for(const X509 *one, const struct rt_hostnames *names)
{
	GENERAL_NAMES *all = X509_get_ext_d2i(one, NID_subject_alt_name, NULL, NULL);
	uint32_t count = 0;
	bool known = true;
	for (int i = 0; i < sk_GENERAL_NAME_num(all); i++) {
		int kind = 0;
		const ASN1_STRING *value =
			GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(all, i), &kind);
		if (kind == GEN_DNS) {
			size_t size = (size_t)ASN1_STRING_length(value);
			known &= names_has(names, rt_bytes_of(ASN1_STRING_get0_data(value), size));
			count++;
		}
	}
	GENERAL_NAMES_free(all);
	return known && count == names->count;
}

bool rt_ca_has_signed(const char *ca, const char *pem, const struct rt_hostnames *names)
{
	struct signer signer;
	X509 *first = pem_first(pem);
	bool good = signer_init(&signer, ca, NULL) == RT_OK && first != NULL &&
		    X509_verify(first, signer.key) == 1 && certificate_is_for(first, names);
	X509_free(first);
	signer_done(&signer);
	return good;
}
