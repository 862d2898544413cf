/*
 * credentials.h - the token that a client shows and the authority that it trusts, from its caller
 * or the environment, as people paste and save them.
 *
 * No text of an error shows a token, not even one that was put in the wrong place.
 *
 * Threads: any.
 */
#ifndef PROTO_CLIENT_CREDENTIALS_H
#define PROTO_CLIENT_CREDENTIALS_H

#include "proto/token.h"
#include "runtime/tls/tls.h"

/* In the error of TROUPE_E_CONNECT, behind the URL, when what answers there cannot be verified. */
#define PR_NOT_TRUSTED     " is not trusted"
#define PR_SHOWN_TOKEN_MAX 72u /* a token, or PR_TOKEN_AS and a name; and the NUL */

/* given NULL: TROUPE_TOKEN, else the file TROUPE_TOKEN_FILE. "" comes out for none. */
RT_NODISCARD rt_err pr_credentials_token(
	const char *given, char out[PR_SHOWN_TOKEN_MAX], struct rt_errinfo *info);
/* source: what to call the file in an error. */
RT_NODISCARD rt_err pr_credentials_token_file(const char *path, const char *source,
	char out[PR_SHOWN_TOKEN_MAX], struct rt_errinfo *info);

#define PR_PATH_MAX 4096u

/* The file that an authority was read from, which may be read again. */
struct pr_trust_file {
	char path[PR_PATH_MAX]; /* empty: it came from no file, or from a pipe */
	uint64_t hash;          /* of what was read */
};

/* With neither PEM nor fingerprint: the authorities of the system. */
struct pr_trust {
	struct rt_bytes pem; /* owned */
	char fingerprint[RT_TLS_FINGERPRINT];
	const char *source; /* where it is from, for errors */
	struct pr_trust_file file;
};

/* given NULL: TROUPE_CA. A fingerprint, PEM, the name of a file with either, or "none".
 * source: what to call `given` in an error. */
RT_NODISCARD rt_err pr_trust_init(
	struct pr_trust *trust, const char *given, const char *source, struct rt_errinfo *info);
void pr_trust_done(struct pr_trust *trust);

/* RT_E_INVAL with the cure when a token would go to another machine without TLS, and `ca`, as for
 * pr_trust_init, is not "none". */
RT_NODISCARD rt_err pr_credentials_check_url(
	const char *token, const char *ca, const char *url, struct rt_errinfo *info);

#endif
