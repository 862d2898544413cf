/* credentials.c - loads the token and the CA from arguments, the environment and files. */
#include "proto/client/credentials.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "proto/client/url.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

#define TOKEN_FILE_MAX 32768u
#define REREAD_MS      1000u
#define PEM_FILE_MAX   (4u * 1024u * 1024u)

static bool credentials_have(struct rt_bytes text, const char *part)
{
	return text.size > 0 && memmem(text.data, text.size, part, strlen(part)) != NULL;
}

/* ---- files ---- */

/* Converts a UTF-16 file, as PowerShell saves it, to UTF-8. Takes ownership of `file`, and the
 * caller frees the result. The result's data is NULL if memory runs out. */
static struct rt_bytes credentials_narrow(struct rt_bytes file)
{
	enum rt_text_encoding order = rt_text_encoding(file);
	if (order == RT_TEXT_NOT_UTF16) {
		return file;
	}
	char *text = malloc(2 * file.size + 4);
	struct rt_bytes rest = rt_bytes_of(file.data + 2, file.size - 2);
	size_t size = text != NULL ? rt_text_utf16_decode(&rest, order, text) : 0;
	rt_bytes_free(file);
	return rt_bytes_of(text, size);
}

rt_err pr_credentials_load(struct rt_bytes given, const char *source, size_t most,
	struct rt_bytes *out, struct rt_errinfo *info)
{
	char path[PR_PATH_MAX];
	snprintf(path, sizeof(path), "%.*s", RT_BYTES_ARG(given));
	FILE *file = fopen(path, "rbe");
	if (file == NULL && (pr_token_is_meant(given) ||
				    (pr_jwt_is_wellformed(given) && given.size > PR_TOKEN_CHARS))) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s: expected the name of a file, found a token; put the token itself in "
			"TROUPE_TOKEN",
			source);
	}
	uint8_t *data = file != NULL ? malloc(most + 1) : NULL;
	size_t size = data != NULL ? fread(data, 1, most + 1, file) : 0;
	int error = data == NULL || ferror(file) != 0 ? errno : 0;
	if (file != NULL) {
		(void)fclose(file);
	}
	if (data == NULL || error != 0 || size > most) {
		free(data);
		return size > most
			       ? rt_errinfo_set(info, RT_E_INVAL,
					 "%s: %.200s has more than %zu bytes", source, path, most)
			       : rt_errinfo_set(info, RT_E_INVAL, "%s: %.200s: %s", source, path,
					 strerrordesc_np(error));
	}
	*out = credentials_narrow(rt_bytes_of(data, size));
	return out->data != NULL ? RT_OK : rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
}

/* ---- tokens ---- */
static rt_err credentials_clean(struct rt_bytes text, const char *source,
	char out[PR_SHOWN_TOKEN_MAX], struct rt_errinfo *info)
{
	if (rt_text_begins(text, PR_TOKEN_AS) && text.size < PR_SHOWN_TOKEN_MAX) {
		snprintf(out, PR_SHOWN_TOKEN_MAX, "%.*s", RT_BYTES_ARG(text));
		return RT_OK;
	}
	const struct rt_bytes bare = pr_token_bare(text);
	if (pr_jwt_is_wellformed(bare)) {
		*rt_bytes_put(out, bare) = '\0';
		return RT_OK;
	}
	const char *wrong = pr_jwt_is_meant(bare) ? "a JWT has three parts in base64url, on one "
						    "line of at most 8,000 characters"
						  : pr_token_read(text, out);
	return wrong == NULL ? RT_OK : rt_errinfo_set(info, RT_E_INVAL, "%s: %s", source, wrong);
}

rt_err pr_credentials_token_file(
	const char *path, const char *source, char out[PR_SHOWN_TOKEN_MAX], struct rt_errinfo *info)
{
	struct rt_bytes file = {0};
	RT_TRY(pr_credentials_load(
		rt_text_unquote(rt_bytes_str(path)), source, TOKEN_FILE_MAX, &file, info));
	struct rt_bytes text = rt_text_trim(rt_text_strip_bom(file));
	rt_err err = text.size > 0 ? credentials_clean(text, source, out, info)
				   : rt_errinfo_set(
					     info, RT_E_INVAL, "%s: %.200s is empty", source, path);
	if (err != RT_OK && text.size > PR_TOKEN_CHARS + 2 &&
		credentials_have(text, PR_TOKEN_PREFIX)) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"%s: %.200s must hold the token alone, without a name, a comment, "
			"typographic quotes or a second token; a token has 55 characters, and this "
			"has more",
			source, path);
	}
	rt_bytes_free(file);
	return err;
}

rt_err pr_credentials_token(
	const char *given, char out[PR_SHOWN_TOKEN_MAX], struct rt_errinfo *info)
{
	const char *source = given != NULL ? "the token" : "TROUPE_TOKEN";
	const char *path = given != NULL ? "" : rt_text_getenv("TROUPE_TOKEN_FILE");
	struct rt_bytes text =
		rt_text_unquote(rt_bytes_str(given != NULL ? given : rt_text_getenv(source)));
	out[0] = '\0';
	if (text.size > 0) {
		return credentials_clean(text, source, out, info);
	}
	return path[0] != '\0' ? pr_credentials_token_file(path, "TROUPE_TOKEN_FILE", out, info)
			       : RT_OK;
}

bool pr_token_file_rotates(const char *path, const char *token)
{
	struct stat status;
	return path != NULL && pr_jwt_is_meant(rt_bytes_str(token)) && stat(path, &status) == 0 &&
	       S_ISREG(status.st_mode);
}

rt_err pr_token_source_init(
	struct pr_token_source *source, const char *given, struct rt_errinfo *info)
{
	const struct rt_bytes path =
		rt_text_unquote(rt_bytes_str(rt_text_getenv("TROUPE_TOKEN_FILE")));
	RT_TRY(pr_credentials_token(given, source->text, info));
	snprintf(source->path, sizeof(source->path), "%.*s", RT_BYTES_ARG(path));
	if (given != NULL ||
		rt_text_unquote(rt_bytes_str(rt_text_getenv("TROUPE_TOKEN"))).size > 0 ||
		!pr_token_file_rotates(source->path, source->text)) {
		source->path[0] = '\0';
	}
	source->due_ms = 0;
	return RT_OK;
}

const char *pr_token_source_get(struct pr_token_source *source, uint64_t now_ms)
{
	if (source->path[0] != '\0' && now_ms >= source->due_ms) {
		char text[PR_SHOWN_TOKEN_MAX];
		source->due_ms = now_ms + REREAD_MS;
		if (pr_credentials_token_file(source->path, "", text, NULL) == RT_OK) {
			memcpy(source->text, text, strlen(text) + 1);
		}
	}
	return source->text;
}

/* ---- CAs ---- */

static struct rt_bytes trust_given(const char *given)
{
	return rt_text_unquote(rt_bytes_str(given != NULL ? given : rt_text_getenv("TROUPE_CA")));
}

static bool trust_is_none(struct rt_bytes text)
{
	return text.size == strlen("none") && rt_text_begins(text, "none");
}

/* Stores PEM text or a fingerprint in *trust. Returns RT_E_NOTFOUND if the text is neither. */
static rt_err trust_take(struct pr_trust *trust, struct rt_bytes text, struct rt_errinfo *info)
{
	if (credentials_have(text, "-----BEGIN")) {
		trust->pem = rt_bytes_of(strndup((const char *)text.data, text.size),
			strnlen((const char *)text.data, text.size));
		return trust->pem.data != NULL ? RT_OK
					       : rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
	char typed[4 * RT_TLS_FINGERPRINT];
	struct rt_errinfo why = {0};
	int size = snprintf(typed, sizeof(typed), "%.*s", RT_BYTES_ARG(text));
	if (size >= (int)sizeof(typed) || strlen(typed) != text.size) {
		return RT_E_NOTFOUND;
	}
	if (rt_tls_fingerprint_parse(typed, trust->fingerprint, &why) == RT_OK) {
		return RT_OK;
	}
	bool meant = rt_text_begins(text, RT_TLS_DIGEST) || rt_text_begins(text, "sha-256:") ||
		     rt_text_begins(text, "sha256 fingerprint=");
	return meant ? rt_errinfo_set(info, RT_E_INVAL, "%s: %s", trust->source, why.text)
		     : RT_E_NOTFOUND;
}

static void trust_note_file(
	struct pr_trust_file *out, struct rt_bytes path, struct rt_bytes content)
{
	struct stat status;
	snprintf(out->path, sizeof(out->path), "%.*s", RT_BYTES_ARG(path));
	out->hash = rt_hash(content.data, content.size);
	if (stat(out->path, &status) != 0 || !S_ISREG(status.st_mode)) {
		out->path[0] = '\0';
	}
}

rt_err pr_trust_init(
	struct pr_trust *trust, const char *given, const char *source, struct rt_errinfo *info)
{
	const struct rt_bytes text = trust_given(given);
	struct rt_bytes file = {0};
	*trust = (struct pr_trust){.source = given != NULL ? source : "TROUPE_CA"};
	rt_err err = text.size == 0 || trust_is_none(text) ? RT_OK : trust_take(trust, text, info);
	if (err != RT_E_NOTFOUND) {
		return err;
	}
	RT_TRY(pr_credentials_load(text, trust->source, PEM_FILE_MAX, &file, info));
	trust_note_file(&trust->file, text, file);
	err = trust_take(trust, rt_text_trim(rt_text_strip_bom(file)), info);
	rt_bytes_free(file);
	if (err == RT_E_NOTFOUND) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s: %.*s has no certificate in PEM (-----BEGIN CERTIFICATE-----)",
			trust->source, (int)(text.size < 200 ? text.size : 200),
			(const char *)text.data);
	}
	return err;
}

void pr_trust_done(struct pr_trust *trust)
{
	rt_bytes_free(trust->pem);
	trust->pem = (struct rt_bytes){0};
}

rt_err pr_credentials_check_url(
	const char *token, const char *ca, const char *url, struct rt_errinfo *info)
{
	if (token[0] == '\0' || pr_url_is_tls(url) || pr_url_is_local(url) ||
		trust_is_none(trust_given(ca))) {
		return RT_OK;
	}
	return rt_errinfo_set(info, RT_E_INVAL,
		"%.100s: the token would cross the network unencrypted; use tls+tcp://, or set "
		"TROUPE_CA=none to allow that",
		url);
}
