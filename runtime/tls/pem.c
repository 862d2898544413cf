/*
 * pem.c - a lenient reader of PEM and DER files.
 *
 * This code finds the PEM blocks however the file was saved or pasted, and OpenSSL parses their
 * content. OpenSSL's own reader rejects indented lines, silently skips damaged blocks and asks the
 * terminal for passwords.
 */
#include <openssl/err.h>
#include <openssl/pkcs12.h>

#include "runtime/base/text.h"
#include "runtime/tls/tls_core.h"

#define BEGIN "-----BEGIN "
#define END   "-----END "
#define MARK  "-----"

struct pem {
	char *text; /* the file's content as UTF-8 */
	uint8_t *der;
	size_t capacity; /* size in bytes of each of `text` and `der` */
	const char *at;
	/* The label, body and line number of the PEM block that was found last. */
	char label[48];
	struct rt_bytes body;
	unsigned line;
};

static void pem_done(struct pem *pem)
{
	OPENSSL_clear_free(pem->text, pem->capacity);
	OPENSSL_clear_free(pem->der, pem->capacity);
	ERR_clear_error();
}

static rt_err pem_init(struct pem *pem, struct rt_bytes file, struct rt_errinfo *info)
{
	*pem = (struct pem){.line = 1};
	if (file.size > RT_TLS_PEM_BYTES) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the file has %zu bytes, and the limit is %u", file.size, RT_TLS_PEM_BYTES);
	}
	if (file.size == 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "the file is empty");
	}
	pem->capacity = 2 * file.size + 8;
	pem->at = pem->text = OPENSSL_zalloc(pem->capacity);
	pem->der = OPENSSL_malloc(pem->capacity);
	if (pem->text == NULL || pem->der == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
	const enum rt_text_encoding order = rt_text_encoding(file);
	if (order == RT_TEXT_NOT_UTF16) {
		memcpy(pem->text, file.data, file.size);
	} else {
		(void)rt_text_utf16_decode(&file, order, pem->text);
	}
	return RT_OK;
}

/* Returns the next occurrence of `what` in the text, or NULL. It uses memmem, because under some
 * sanitizers each strstr scans the whole remaining text. */
static const char *pem_find(const struct pem *pem, const char *from, const char *what)
{
	return memmem(from, pem->capacity - (size_t)(from - pem->text), what, strlen(what));
}

/* Advances to the next PEM block. Returns RT_E_NOTFOUND if there is none. */
static rt_err pem_next(struct pem *pem, struct rt_errinfo *info)
{
	const char *begin = pem_find(pem, pem->at, BEGIN);
	if (begin == NULL) {
		return RT_E_NOTFOUND;
	}
	for (; pem->at < begin; pem->at++) {
		pem->line += *pem->at == '\n';
	}
	pem->at += strlen(BEGIN);
	size_t size = 0;
	for (; size < sizeof pem->label - 1 && pem->at[size] >= ' ' && pem->at[size] <= 'Z' &&
		pem->at[size] != '-';
		size++) {
		pem->label[size] = pem->at[size];
	}
	pem->label[size] = '\0';
	const char *body = pem->at + size;
	const char *end = NULL;
	if (strncmp(body, MARK, strlen(MARK)) == 0) {
		body += strlen(MARK);
		end = pem_find(pem, body, MARK);
	}
	if (end == NULL || strncmp(end, END, strlen(END)) != 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the %s that begins in line %u is cut off: its -----END line is missing",
			pem->label, pem->line);
	}
	pem->body = rt_bytes_of(body, (size_t)(end - body));
	return RT_OK;
}

static bool pem_is(const struct pem *pem, const char *ending)
{
	return rt_bytes_has_suffix(rt_bytes_str(pem->label), ending);
}

/* Decodes the current block into pem->der. Returns the number of bytes, or 0 if the block is not
 * base64. Line ends may be escaped as \n, as in JSON. */
static long pem_decode(struct pem *pem)
{
	uint8_t *digits = pem->der + pem->capacity - pem->body.size;
	size_t count = 0;
	long size = 0;
	for (size_t i = 0; i < pem->body.size;) {
		const struct rt_bytes rest = rt_bytes_of(pem->body.data + i, pem->body.size - i);
		const bool escape = rest.size > 1 && rest.data[0] == '\\' &&
				    (rest.data[1] == 'n' || rest.data[1] == 'r');
		const size_t blank = escape ? 2 : rt_text_space_size(rest);
		if (blank == 0) {
			digits[count++] = rest.data[0];
		}
		i += blank > 0 ? blank : 1;
	}
	for (size_t i = 0; i < count; i += 4) {
		uint8_t three[3];
		if (count - i < 4 || EVP_DecodeBlock(three, digits + i, 4) != 3) {
			return 0;
		}
		memcpy(pem->der + size, three, 3);
		size += 3;
	}
	return size;
}

static rt_err pem_damaged(const struct pem *pem, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_INVAL,
		"the %s that begins in line %u is damaged: characters are missing or changed",
		pem->label, pem->line);
}

static rt_err pem_lacks(
	const struct pem *pem, struct rt_bytes file, const char *what, struct rt_errinfo *info)
{
	if (pem->label[0] != '\0') {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the file contains no %s; the block in line %u is a %s", what, pem->line,
			pem->label);
	}
	PKCS12 *bundle = d2i_PKCS12(NULL, &file.data, (long)file.size);
	if (bundle != NULL) {
		PKCS12_free(bundle);
		return rt_errinfo_set(info, RT_E_INVAL,
			"the file is PKCS#12; convert it to PEM with `openssl pkcs12 -in FILE "
			"-noenc -out NEW`");
	}
	return rt_errinfo_set(info, RT_E_INVAL,
		"the file contains no %s: none of its %zu bytes begins a line -----BEGIN %s-----",
		what, file.size, what);
}

static bool pem_add(STACK_OF(X509) * all, const uint8_t *der, long size)
{
	X509 *one = d2i_X509(NULL, &der, size);
	if (one == NULL || sk_X509_push(all, one) <= 0) {
		X509_free(one);
		return false;
	}
	return true;
}

static rt_err pem_gather(
	struct pem *pem, struct rt_bytes file, STACK_OF(X509) * all, struct rt_errinfo *info)
{
	rt_err err;
	while ((err = pem_next(pem, info)) == RT_OK) {
		if (pem_is(pem, "CERTIFICATE") && !pem_add(all, pem->der, pem_decode(pem))) {
			return pem_damaged(pem, info);
		}
	}
	if (err != RT_E_NOTFOUND) {
		return err;
	}
	if (sk_X509_num(all) > 0 || pem_add(all, file.data, (long)file.size)) {
		return RT_OK;
	}
	return pem_lacks(pem, file, "CERTIFICATE", info);
}

void rt_pem_free(STACK_OF(X509) * certificates)
{
	sk_X509_pop_free(certificates, X509_free);
}

rt_err rt_pem_certificates(struct rt_bytes file, STACK_OF(X509) * *out, struct rt_errinfo *info)
{
	struct pem pem;
	STACK_OF(X509) *all = sk_X509_new_null();
	rt_err err = pem_init(&pem, file, info);
	if (err == RT_OK) {
		err = all != NULL ? pem_gather(&pem, file, all, info)
				  : rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
	pem_done(&pem);
	if (err != RT_OK) {
		rt_pem_free(all);
		return err;
	}
	*out = all;
	return RT_OK;
}

static rt_err pem_read_key(struct pem *pem, EVP_PKEY **out, struct rt_errinfo *info)
{
	if (pem_is(pem, "ENCRYPTED PRIVATE KEY") ||
		memmem(pem->body.data, pem->body.size, "Proc-Type:", 10) != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the private key is locked with a password; decrypt it with `openssl pkey "
			"-in FILE -out NEW`");
	}
	if (pem_is(pem, "OPENSSH PRIVATE KEY")) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "the file is an OpenSSH key, not a TLS private key");
	}
	const uint8_t *der = pem->der;
	*out = d2i_AutoPrivateKey(NULL, &der, pem_decode(pem));
	return *out != NULL ? RT_OK : pem_damaged(pem, info);
}

static rt_err pem_find_key(
	struct pem *pem, struct rt_bytes file, EVP_PKEY **out, struct rt_errinfo *info)
{
	rt_err err;
	while ((err = pem_next(pem, info)) == RT_OK) {
		if (pem_is(pem, "PRIVATE KEY")) {
			return pem_read_key(pem, out, info);
		}
	}
	if (err != RT_E_NOTFOUND) {
		return err;
	}
	const uint8_t *der = file.data;
	*out = d2i_AutoPrivateKey(NULL, &der, (long)file.size);
	return *out != NULL ? RT_OK : pem_lacks(pem, file, "PRIVATE KEY", info);
}

rt_err rt_pem_key(struct rt_bytes file, EVP_PKEY **out, struct rt_errinfo *info)
{
	struct pem pem;
	EVP_PKEY *key = NULL;
	rt_err err = pem_init(&pem, file, info);
	if (err == RT_OK) {
		err = pem_find_key(&pem, file, &key, info);
	}
	pem_done(&pem);
	if (err == RT_OK) {
		*out = key;
	}
	return err;
}
