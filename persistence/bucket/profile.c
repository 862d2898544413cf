/* profile.c - reads AWS's environment variables, and one profile of its configuration files. */
#include <errno.h>
#include <stdio.h>

#include "persistence/bucket/bucket_core.h"
#include "persistence/files.h"
#include "runtime/base/text.h"

#define FILE_MAX_BYTES ((size_t)4 << 20)

static const char *const profile_keys[PS_PROFILE_KEYS] = {"aws_access_key_id",
	"aws_secret_access_key", "aws_session_token", "region", "endpoint_url", "ca_bundle",
	"role_arn", "web_identity_token_file", "services"};

/* Returns the value without whitespace and quotes around it, or NULL if nothing is left. */
static char *profile_copy(struct rt_bytes text)
{
	text = rt_text_unquote(text);
	return text.size > 0 ? RT_MUST(strndup(rt_bytes_chars(text), text.size)) : NULL;
}

char *ps_profile_setting(const char *first, const char *second, const char *fallback)
{
	char *value = profile_copy(rt_bytes_str(rt_text_getenv(first)));
	if (value == NULL && second != NULL) {
		value = profile_copy(rt_bytes_str(rt_text_getenv(second)));
	}
	return value == NULL && fallback != NULL ? RT_MUST(strdup(fallback)) : value;
}

rt_err ps_profile_read_text(const char *path, char **out, struct rt_errinfo *info)
{
	FILE *file = fopen(path, "re");
	if (file == NULL) {
		const int code = errno;
		(void)ps_file_failed(info, "open", path, -code);
		return code == ENOENT || code == ENOTDIR ? RT_E_NOTFOUND : RT_E_INVAL;
	}
	char *bytes = RT_MUST(malloc(3 * FILE_MAX_BYTES)), *utf8 = bytes + FILE_MAX_BYTES;
	struct rt_bytes text = rt_bytes_of(bytes, fread(bytes, 1, FILE_MAX_BYTES, file));
	const bool whole = feof(file) != 0;
	(void)fclose(file);
	const enum rt_text_encoding encoding = rt_text_encoding(text);
	if (encoding != RT_TEXT_NOT_UTF16) {
		text = rt_bytes_of(utf8, rt_text_utf16_decode(&text, encoding, utf8));
	}
	text = rt_text_trim(rt_text_strip_bom(text));
	const bool good = whole && memchr(rt_bytes_chars(text), '\0', text.size) == NULL;
	if (good) {
		*out = RT_MUST(strndup(rt_bytes_chars(text), text.size));
	}
	free(bytes);
	return good ? RT_OK
		    : rt_errinfo_set(
			      info, RT_E_INVAL, "%s is not a text file of under 4 MiB", path);
}

/* Returns a line without its comment, which begins at a # or ; that starts a word. */
static struct rt_bytes profile_strip_comment(const char *line)
{
	size_t size = 0;
	while (line[size] != '\0' &&
		!(strchr("#;", line[size]) != NULL &&
			(size == 0 || strchr(" \t]", line[size - 1]) != NULL))) {
		size++;
	}
	return rt_text_trim(rt_bytes_of(line, size));
}

static bool profile_is_section(struct rt_bytes line, const char *name)
{
	static const char word[] = "profile ";
	struct rt_bytes title = rt_text_trim(rt_bytes_of(line.data + 1, line.size - 2));
	if (rt_bytes_has_prefix(title, word)) {
		title = rt_bytes_of(title.data + strlen(word), title.size - strlen(word));
	}
	return rt_bytes_is(rt_text_unquote(title), name);
}

/* Stores the value of a line "key = value". Returns false if the line has another form. */
static bool profile_assign(struct ps_profile *profile, struct rt_bytes line)
{
	const size_t at = strcspn(rt_bytes_chars(line), "=:");
	if (at >= line.size) {
		return false;
	}
	const struct rt_bytes key = rt_text_trim(rt_bytes_of(line.data, at));
	for (size_t i = 0; i < PS_PROFILE_KEYS; i++) {
		if (key.size == strlen(profile_keys[i]) && rt_text_begins(key, profile_keys[i])) {
			free(profile->values[i]);
			profile->values[i] =
				profile_copy(rt_bytes_of(line.data + at + 1, line.size - at - 1));
		}
	}
	return true;
}

static rt_err profile_parse(
	struct ps_profile *profile, const char *path, char *text, struct rt_errinfo *info)
{
	const char *line_end = strchr(text, '\n') != NULL ? "\n" : "\r";
	bool inside = false;
	for (uint32_t number = 1; text != NULL; number++) {
		const struct rt_bytes line = profile_strip_comment(strsep(&text, line_end));
		if (rt_bytes_has_prefix(line, "[") && rt_bytes_has_suffix(line, "]")) {
			inside = profile_is_section(line, profile->name);
			profile->found = profile->found || inside;
		} else if (inside && line.size > 0 && !profile_assign(profile, line)) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"%s:%u: expected [SECTION] or NAME = VALUE", path, number);
		}
	}
	return RT_OK;
}

static rt_err profile_read_file(struct ps_profile *profile, const char *variable, const char *usual,
	struct rt_errinfo *info)
{
	char *typed = ps_profile_setting(variable, NULL, usual), *text = NULL;
	const bool in_home = strncmp(typed, "~/", 2) == 0;
	char *path = ps_concat(in_home ? rt_text_getenv("HOME") : "", typed + in_home);
	rt_err err = RT_OK;
	/* A service's user may be unable to enter the home directory that it has inherited. */
	if (ps_exists(path)) {
		err = ps_profile_read_text(path, &text, info);
	}
	if (text != NULL) {
		err = profile_parse(profile, path, text, info);
	}
	free(text);
	free(path);
	free(typed);
	return err == RT_OK ? RT_OK : RT_E_INVAL;
}

rt_err ps_profile_read(struct ps_profile *out, struct rt_errinfo *info)
{
	*out = (struct ps_profile){
		.name = ps_profile_setting("AWS_PROFILE", "AWS_DEFAULT_PROFILE", "default")};
	RT_TRY(profile_read_file(out, "AWS_CONFIG_FILE", "~/.aws/config", info));
	RT_TRY(profile_read_file(out, "AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials", info));
	return out->found || strcmp(out->name, "default") == 0
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "AWS_PROFILE: neither AWS's config file nor its credentials file "
				 "has the profile \"%s\"",
				 out->name);
}

void ps_profile_done(struct ps_profile *profile)
{
	for (size_t i = 0; i < PS_PROFILE_KEYS; i++) {
		free(profile->values[i]);
	}
	free(profile->name);
}
