/* path.c - recognizes arguments that look like local paths but mean something else. */
#include "cmd/path.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "runtime/base/text.h"

#define NAME_CHARS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"

/* Returns true if the path exists up to and including the component that `at` points into. */
static bool path_exists_through(const char *path, const char *at)
{
	char part[PATH_MAX];
	snprintf(part, sizeof(part), "%.*s", (int)((size_t)(at - path) + strcspn(at, "/")), path);
	return access(part, F_OK) == 0;
}

/* Returns true if the path names another machine. As in scp, rsync and rclone, a colon before the
 * first slash ends a host name, unless it is in a time of day: shop-2026-11-29T12:00:00. */
static bool path_is_remote(const char *path)
{
	const size_t size = strcspn(path, ":/");
	const char *colon = path + size;
	if (*colon != ':') {
		return strstr(path, "://") != NULL;
	}
	const bool time = size >= 2 && isdigit((uint8_t)colon[-2]) && isdigit((uint8_t)colon[-1]) &&
			  (size == 2 || strchr("T_- ", colon[-3]) != NULL) &&
			  strspn(colon + 1, "0123456789") == 2 && memchr(path, '@', size) == NULL;
	return !time;
}

static bool path_is_of_windows(const char *path)
{
	return (isalpha((uint8_t)path[0]) && path[1] == ':' &&
		       (path[2] == '\\' || path[2] == '/') && strncmp(path + 1, "://", 3) != 0) ||
	       path[0] == '\\' || strncmp(path, ".\\", 2) == 0 || strncmp(path, "..\\", 3) == 0;
}

/* Returns true if $NAME, ${NAME}, $(command), `command`, %NAME% or {{ name }} starts at `at`. A
 * date(1) format such as %Y%m does not count: it cannot be distinguished from URL escapes. */
static bool path_is_variable(const char *at)
{
	if (at[0] == '$') {
		return isalpha((uint8_t)at[1]) || (at[1] != '\0' && strchr("_{(", at[1]) != NULL);
	}
	if (at[0] == '%') {
		const size_t name = strspn(at + 1, NAME_CHARS);
		return name > 2 && isalpha((uint8_t)at[1]) && at[1 + name] == '%';
	}
	return at[0] == '`' || strncmp(at, "{{", 2) == 0;
}

/* Returns true if the path contains an unexpanded variable. After the start of the path, the name
 * of an existing directory does not count, even if it looks like a variable. */
static bool path_has_variable(const char *path)
{
	for (const char *at = path; *at != '\0'; at++) {
		if (path_is_variable(at) && (at == path || !path_exists_through(path, at))) {
			return true;
		}
	}
	return false;
}

static bool path_is_quoted(const char *path)
{
	static const char *const quotes[] = {
		"\"", "'", "\u201c", "\u201d", "\u201e", "\u2018", "\u2019", "\u00ab"};
	for (size_t i = 0; i < sizeof(quotes) / sizeof(quotes[0]); i++) {
		if (strncmp(path, quotes[i], strlen(quotes[i])) == 0) {
			return true;
		}
	}
	return false;
}

rt_err cmd_path_check(const char *path, const char *remote_advice, struct rt_errinfo *info)
{
	const char *what = NULL, *advice = "write the absolute path";
	if (path_is_quoted(path) || rt_text_space_size(rt_bytes_str(path)) > 0) {
		what = "begins with a quote or whitespace";
		advice = "remove that character";
	} else if (path_is_of_windows(path)) {
		what = "is a Windows path";
		advice = "write the path that it has on this system";
	} else if (strncasecmp(path, "file:/", 6) == 0) {
		what = "is a URL, not a path";
		advice = "leave out file://";
	} else if (path_has_variable(path)) {
		what = "contains a variable that the shell did not expand";
		advice = "write its value";
	} else if (path_is_remote(path)) {
		what = "names another machine or a service, not a local path";
		advice = remote_advice != NULL ? remote_advice : "name a path on this machine";
	} else if (path[0] == '~') {
		what = "begins with a ~ that the shell did not expand";
	} else if (path[0] == '-') {
		what = path[1] == '\0' ? "means standard input or output, which cannot be used here"
				       : "looks like an option";
	} else {
		return RT_OK;
	}
	return rt_errinfo_set(info, RT_E_INVAL,
		"\"%.200s\" %s: %s. If a local file really has that name, write its absolute path",
		path, what, advice);
}

const char *cmd_path_absolute(const char *path, char out[PATH_MAX])
{
	if (path[0] == '/' || path[0] == '\0' || getcwd(out, PATH_MAX) == NULL) {
		return path;
	}
	const char *rest = strcmp(path, ".") == 0 ? "" : path;
	while (strncmp(rest, "./", 2) == 0) {
		rest += 1 + strspn(rest + 1, "/");
	}
	const size_t used = strlen(out);
	const int size = snprintf(
		out + used, PATH_MAX - used, "%s%s", used > 1 && rest[0] != '\0' ? "/" : "", rest);
	return (size_t)size < PATH_MAX - used ? out : path;
}

bool cmd_path_lacks_parent(const char *path, struct rt_errinfo *out_warning)
{
	char buffer[PATH_MAX];
	path = cmd_path_absolute(path, buffer);
	for (const char *at = path + strspn(path, "/");;) {
		const char *end = at + strcspn(at, "/"), *next = end + strspn(end, "/");
		if (*next == '\0') {
			return false;
		}
		if (!path_exists_through(path, at) && errno == ENOENT) {
			(void)rt_errinfo_set(out_warning, RT_E_NOTFOUND,
				"%.*s does not exist, and is created for %s. If that is not "
				"intended, check the spelling and the mounts",
				(int)(end - path), path, path);
			return true;
		}
		at = next;
	}
}
