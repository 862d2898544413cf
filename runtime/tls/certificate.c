/*
 * certificate.c - inspects certificates: fingerprint, names, validity and issuers.
 *
 * An untrusted peer may have written a certificate, so its texts are reduced to printable ASCII.
 */
#include <arpa/inet.h>
#include <openssl/err.h>
#include <stdio.h>
#include <time.h>

#include "runtime/base/instant.h"
#include "runtime/tls/tls_core.h"

void rt_certificate_fingerprint(const X509 *certificate, char out[RT_TLS_FINGERPRINT])
{
	uint8_t digest[EVP_MAX_MD_SIZE];
	unsigned size = 0;
	memcpy(out, RT_TLS_DIGEST, sizeof RT_TLS_DIGEST);
	if (X509_digest(certificate, EVP_sha256(), digest, &size) == 1) {
		*rt_put_hex(out + strlen(RT_TLS_DIGEST), rt_bytes_of(digest, size)) = '\0';
	}
}

static void certificate_append(char *out, size_t capacity, struct rt_bytes text)
{
	size_t at = strlen(out);
	for (size_t i = 0; i < text.size; i++) {
		if (at == capacity - 1) {
			memcpy(out + capacity - 4, "...", 3);
			break;
		}
		out[at++] = (char)(text.data[i] >= ' ' && text.data[i] <= '~' ? text.data[i] : '?');
	}
	out[at] = '\0';
}

static void certificate_name(const X509_NAME *name, char *out, size_t capacity)
{
	const int common = X509_NAME_get_index_by_NID(name, NID_commonName, -1);
	const X509_NAME_ENTRY *entry =
		X509_NAME_get_entry(name, common >= 0 ? common : X509_NAME_entry_count(name) - 1);
	uint8_t *text = NULL;
	const int size = entry ? ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(entry)) : 0;
	certificate_append(out, capacity, rt_bytes_of(text, size > 0 ? (size_t)size : 0));
	OPENSSL_free(text);
}

/* Returns true if the list, which is separated by ", ", has the host. */
static bool certificate_lists_host(const char *list, struct rt_bytes host)
{
	while (*list != '\0') {
		const size_t size = strcspn(list, ",");
		if (rt_bytes_equal(rt_bytes_of(list, size), host)) {
			return true;
		}
		list += size + strspn(list + size, ", ");
	}
	return false;
}

/* Lists each host once. The cluster's CA writes an IP address both as such and as a DNS name. */
static void certificate_hosts(const X509 *certificate, char *out, size_t capacity)
{
	GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
	for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
		int type = 0;
		const ASN1_STRING *value =
			GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, i), &type);
		if (type != GEN_DNS && type != GEN_IPADD) {
			continue;
		}
		struct rt_bytes text = rt_bytes_of(
			ASN1_STRING_get0_data(value), (size_t)ASN1_STRING_length(value));
		char address[INET6_ADDRSTRLEN] = "?";
		if (type == GEN_IPADD) {
			if (text.size == 4 || text.size == 16) {
				(void)inet_ntop(text.size == 4 ? AF_INET : AF_INET6, text.data,
					address, sizeof address);
			}
			text = rt_bytes_str(address);
		}
		if (!certificate_lists_host(out, text)) {
			certificate_append(out, capacity, rt_bytes_str(out[0] != '\0' ? ", " : ""));
			certificate_append(out, capacity, text);
		}
	}
	GENERAL_NAMES_free(names);
}

static uint64_t certificate_ms(const ASN1_TIME *time)
{
	struct tm parts = {0};
	const time_t seconds = ASN1_TIME_to_tm(time, &parts) == 1 ? timegm(&parts) : 0;
	return seconds > 0 ? (uint64_t)seconds * 1000 : 0;
}

void rt_certificate_describe(X509 *certificate, struct rt_certificate_info *out)
{
	*out = (struct rt_certificate_info){
		.from_ms = certificate_ms(X509_get0_notBefore(certificate)),
		.until_ms = certificate_ms(X509_get0_notAfter(certificate)),
		.authority = X509_check_ca(certificate) != 0,
	};
	rt_certificate_fingerprint(certificate, out->fingerprint);
	certificate_name(X509_get_subject_name(certificate), out->subject, sizeof out->subject);
	certificate_name(X509_get_issuer_name(certificate), out->issuer, sizeof out->issuer);
	certificate_hosts(certificate, out->names, sizeof out->names);
}

bool rt_certificate_is_current(X509 *certificate, char *why, size_t size)
{
	const ASN1_TIME *from = X509_get0_notBefore(certificate);
	const ASN1_TIME *until = X509_get0_notAfter(certificate);
	const bool early = X509_cmp_current_time(from) > 0;
	if (!early && X509_cmp_current_time(until) > 0) {
		return true;
	}
	char when[RT_INSTANT_CHARS];
	rt_instant_print(certificate_ms(early ? from : until), when);
	(void)snprintf(why, size, "%s %.10s at %.8s UTC%s",
		early ? "becomes valid only on" : "expired on", when, when + 11,
		early ? " (are the clocks correct?)" : "");
	return false;
}

X509 *rt_certificate_issuer(X509 *certificate, STACK_OF(X509) * among)
{
	if (X509_check_issued(certificate, certificate) == X509_V_OK) {
		return NULL;
	}
	for (int i = 0; i < sk_X509_num(among); i++) {
		if (X509_check_issued(sk_X509_value(among, i), certificate) == X509_V_OK) {
			return sk_X509_value(among, i);
		}
	}
	return NULL;
}

X509 *rt_certificate_latest_issuer(X509 *certificate, STACK_OF(X509) * among)
{
	X509 *latest = NULL;
	for (int i = 0; i < sk_X509_num(among); i++) {
		X509 *one = sk_X509_value(among, i);
		if (X509_check_issued(one, certificate) == X509_V_OK &&
			X509_cmp_current_time(X509_get0_notBefore(one)) < 0 &&
			X509_verify(certificate, X509_get0_pubkey(one)) == 1 &&
			(latest == NULL || ASN1_TIME_compare(X509_get0_notAfter(one),
						   X509_get0_notAfter(latest)) > 0)) {
			latest = one;
		}
	}
	return latest;
}

/* Frees `memory`, and returns its content as a malloc'd string, or NULL if `whole` is false. */
static char *certificate_text(BIO *memory, bool whole)
{
	char *data = NULL;
	const long size = whole ? BIO_get_mem_data(memory, &data) : 0;
	char *text = size > 0 ? strndup(data, (size_t)size) : NULL;
	BIO_free(memory);
	ERR_clear_error();
	return text;
}

char *rt_certificate_pem(X509 *certificate)
{
	BIO *memory = certificate != NULL ? BIO_new(BIO_s_mem()) : NULL;
	return certificate_text(memory, memory && PEM_write_bio_X509(memory, certificate) == 1);
}

rt_err rt_tls_describe(
	struct rt_bytes pem, struct rt_certificate_info *out, struct rt_errinfo *info)
{
	STACK_OF(X509) *all = NULL;
	RT_TRY(rt_pem_certificates(pem, &all, info));
	rt_certificate_describe(sk_X509_value(all, 0), out);
	rt_pem_free(all);
	ERR_clear_error();
	return RT_OK;
}

rt_err rt_tls_clean(struct rt_bytes pem, char **out, struct rt_errinfo *info)
{
	STACK_OF(X509) *all = NULL;
	RT_TRY(rt_pem_certificates(pem, &all, info));
	BIO *memory = BIO_new(BIO_s_mem());
	bool whole = memory != NULL;
	for (int i = 0; whole && i < sk_X509_num(all); i++) {
		whole = PEM_write_bio_X509(memory, sk_X509_value(all, i)) == 1;
	}
	rt_pem_free(all);
	char *text = certificate_text(memory, whole);
	if (text == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
	*out = text;
	return RT_OK;
}
