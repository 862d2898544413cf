/*
 * fingerprint.c - parses certificate fingerprints as users type them.
 *
 * This file is separate from certificate.c because clients link it without OpenSSL.
 */
#include <ctype.h>

#include "runtime/base/text.h"
#include "runtime/tls/tls.h"

#define DIGITS 64u
#define RULE   "a fingerprint must be sha256: and 64 hexadecimal digits"

rt_err rt_tls_fingerprint_parse(
	const char *typed, char out[RT_TLS_FINGERPRINT], struct rt_errinfo *info)
{
	static const char *const heads[] = {"sha256", "sha-256", "fingerprint", "="};
	struct rt_bytes text = rt_text_trim(rt_bytes_str(typed));
	for (size_t i = 0; i < sizeof heads / sizeof *heads; i++) {
		const size_t size = rt_text_begins(text, heads[i]) ? strlen(heads[i]) : 0;
		text = rt_text_trim(rt_bytes_of(text.data + size, text.size - size));
	}
	char clean[RT_TLS_FINGERPRINT] = RT_TLS_DIGEST;
	size_t count = 0;
	for (size_t i = 0, blank = 0; i < text.size; i += blank != 0 ? blank : 1) {
		const uint8_t c = text.data[i];
		blank = c == ':' ? 1
				 : rt_text_space_size(rt_bytes_of(text.data + i, text.size - i));
		if (blank == 0 && !isxdigit(c)) {
			return rt_errinfo_set(info, RT_E_INVAL, RULE "; character %zu is '%c'",
				(size_t)((const char *)text.data - typed) + i + 1,
				c >= ' ' && c <= '~' ? c : '?');
		}
		if (blank == 0 && count++ < DIGITS) {
			clean[strlen(RT_TLS_DIGEST) + count - 1] = (char)tolower(c);
		}
	}
	if (count != DIGITS) {
		return rt_errinfo_set(info, RT_E_INVAL, RULE "; this has %zu%s", count,
			count == 40 ? ", like one of SHA-1" : "");
	}
	memcpy(out, clean, sizeof clean);
	return RT_OK;
}
