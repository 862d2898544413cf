/*
 * credentials.h - loads a client's access token and trusted CA, from the caller's arguments or the
 * environment. It tolerates the ways in which people paste and save them.
 *
 * No error text reveals a token, not even a token that was put into the wrong setting.
 *
 * Threads: any thread may call these functions.
 */
#ifndef PROTO_CLIENT_CREDENTIALS_H
#define PROTO_CLIENT_CREDENTIALS_H

#include "proto/token.h"
#include "runtime/tls/tls.h"

/* The phrase after the URL in the error text of TROUPE_E_CONNECT if the peer's certificate cannot
 * be verified. */
#define PR_NOT_TRUSTED     " is not trusted"
/* Buffer size for a token, a JWT, or PR_TOKEN_AS and a name, with the NUL. */
#define PR_SHOWN_TOKEN_MAX (PR_JWT_MAX + 1u)

/* Copies the token to use into `out`: `given` or, if that is NULL, the variable TROUPE_TOKEN or
 * else the content of the file TROUPE_TOKEN_FILE. `out` is "" if there is no token. */
rt_err pr_credentials_token(
	const char *given, char out[PR_SHOWN_TOKEN_MAX], struct rt_errinfo *info);
/* Reads a token from a file. `source` is the name by which error texts refer to the file. */
rt_err pr_credentials_token_file(const char *path, const char *source, char out[PR_SHOWN_TOKEN_MAX],
	struct rt_errinfo *info);

#define PR_PATH_MAX 4096u

/* Reads the file `given`, of at most `most` bytes, which may be in UTF-16. The caller frees *out. */
rt_err pr_credentials_load(struct rt_bytes given, const char *source, size_t most,
	struct rt_bytes *out, struct rt_errinfo *info);

/* A token that follows its file. Kubernetes and other platforms replace a JWT there before it
 * expires. One thread at a time may use it. */
struct pr_token_source {
	char text[PR_SHOWN_TOKEN_MAX];
	char path[PR_PATH_MAX]; /* empty unless the token is a JWT from a regular file */
	uint64_t due_ms;
};
/* Finds the token as pr_credentials_token does. */
rt_err pr_token_source_init(
	struct pr_token_source *source, const char *given, struct rt_errinfo *info);
/* Returns the token, and reads its file at most once a second. A file that is missing or half
 * written changes nothing. */
const char *pr_token_source_get(struct pr_token_source *source, uint64_t now_ms);
/* Returns true if a token from this file is to be read again. `path` may be NULL. */
bool pr_token_file_rotates(const char *path, const char *token);

/* The file that a CA was loaded from, kept so that it can be reloaded. */
struct pr_trust_file {
	char path[PR_PATH_MAX]; /* empty if the CA did not come from a file, or came from a pipe */
	uint64_t hash;          /* hash of the content that was loaded */
};

/* The CA that a client trusts. With neither PEM nor fingerprint, it trusts the system's CAs. */
struct pr_trust {
	struct rt_bytes pem; /* PEM text, which this struct owns */
	char fingerprint[RT_TLS_FINGERPRINT];
	const char *source; /* where the CA came from, for error texts */
	struct pr_trust_file file;
};

/* Loads the CA from `given` or, if that is NULL, from the variable TROUPE_CA. The value is a
 * fingerprint, PEM text, the name of a file with either, or "none". `source` is the name by which
 * error texts refer to `given`. */
rt_err pr_trust_init(
	struct pr_trust *trust, const char *given, const char *source, struct rt_errinfo *info);
void pr_trust_done(struct pr_trust *trust);

/* Checks that the token would not be sent to another machine without TLS. If it would, returns
 * RT_E_INVAL with advice, unless `ca` (interpreted as in pr_trust_init) is "none". */
rt_err pr_credentials_check_url(
	const char *token, const char *ca, const char *url, struct rt_errinfo *info);

#endif
