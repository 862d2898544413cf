/* values.c - parsers and checks for the values of settings, shared by trouped and troupe. */
#include "cmd/settings/values.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "cmd/path.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

void cmd_value_text(char **field, const char *value)
{
	char *copy = RT_MUST(strdup(value));
	free(*field);
	*field = copy;
}

void cmd_list_clear(struct cmd_list *list)
{
	for (size_t i = 0; i < list->count; i++) {
		free(list->items[i]);
		list->items[i] = NULL;
	}
	list->count = 0;
}

rt_err cmd_list_add(struct cmd_list *list, const char *value, struct rt_errinfo *info)
{
	if (list->count == CMD_LIST_MAX) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "too many values; at most %u are allowed", CMD_LIST_MAX);
	}
	cmd_value_text(&list->items[list->count++], value);
	return RT_OK;
}

rt_err cmd_list_add_all(struct cmd_list *list, const char *value, struct rt_errinfo *info)
{
	rt_err err = RT_OK;
	const char *rest = value;
	for (struct rt_bytes text; err == RT_OK && rt_text_next_item(&rest, &text);) {
		text = rt_text_trim(text);
		char *copy = RT_MUST(strndup((const char *)text.data, text.size));
		err = text.size == 0
			      ? rt_errinfo_set(info, RT_E_INVAL, "\"%s\" has an empty item", value)
			      : cmd_list_add(list, copy, info);
		free(copy);
	}
	return err;
}

rt_err cmd_list_add_words(struct cmd_list *list, const char *value, struct rt_errinfo *info)
{
	size_t before = list->count;
	rt_err err = cmd_list_add_all(list, value, info);
	for (size_t i = before; i < list->count; i++) {
		for (char *at = list->items[i]; *at != '\0'; at++) {
			*at = (char)(*at >= 'A' && *at <= 'Z' ? *at + ('a' - 'A') : *at);
		}
	}
	return err;
}

rt_err cmd_value_number(const struct cmd_value_range *range, uint64_t *field, const char *value,
	struct rt_errinfo *info)
{
	char *end = NULL;
	errno = 0;
	uint64_t number = strtoull(value, &end, 10);
	unsigned shift = 0;
	if (range->bytes && *end != '\0') {
		shift = *end == 'K' || *end == 'k'   ? 10
			: *end == 'M' || *end == 'm' ? 20
			: *end == 'G' || *end == 'g' ? 30
						     : 0;
		end += shift > 0 ? 1 : 0;
	}
	if (value[0] < '0' || value[0] > '9' || *end != '\0' || errno != 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "expected %s, found \"%s\"",
			range->bytes ? "bytes such as 256M" : "a number", value);
	}
	if (number > range->max >> shift) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s is too large; it must be at most %llu",
			value, (unsigned long long)range->max);
	}
	if (number << shift < range->min) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s is too small; it must be at least %llu",
			value, (unsigned long long)range->min);
	}
	*field = number << shift;
	return RT_OK;
}

rt_err cmd_value_yes_no(bool *field, const char *value, struct rt_errinfo *info)
{
	bool yes = strcasecmp(value, "yes") == 0 || strcasecmp(value, "true") == 0;
	if (!yes && strcasecmp(value, "no") != 0 && strcasecmp(value, "false") != 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "expected yes or no, found \"%s\"", value);
	}
	*field = yes;
	return RT_OK;
}

rt_err cmd_value_level(enum rt_log_level *field, const char *value, struct rt_errinfo *info)
{
	char word[8] = "";
	for (size_t i = 0; i < sizeof(word) - 1 && value[i] != '\0'; i++) {
		word[i] = (char)tolower((unsigned char)value[i]);
	}
	if (strlen(value) >= sizeof(word) || !rt_log_level_parse(word, field)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"expected debug, info, warn, error or off, found \"%s\"", value);
	}
	return RT_OK;
}

rt_err cmd_value_path(const char *value, char *out, size_t capacity, struct rt_errinfo *info)
{
	size_t head = strncmp(value, "sqlite:", 7) == 0 ? 7 : 0;
	const char *path = value + head;
	const char *home = "";
	if (path[0] == '~' && (path[1] == '/' || path[1] == '\0')) {
		home = getenv("HOME"); /* NOLINT(concurrency-mt-unsafe): before threads */
		path++;
	}
	if (home == NULL || (path[0] == '$' && access(path, F_OK) != 0)) {
		return rt_errinfo_set(info, RT_E_INVAL, "\"%s\": %s; write the path itself", value,
			home == NULL ? "~ cannot be expanded, because HOME is not set"
				     : "variables are not expanded here");
	}
	int size = snprintf(out, capacity, "%.*s%s%s", (int)head, value, home, path);
	return size < (int)capacity ? RT_OK
				    : rt_errinfo_set(info, RT_E_INVAL, "the path is too long");
}

static const char *without_sqlite(const char *value)
{
	return value + (strncmp(value, "sqlite:", 7) == 0 ? 7 : 0);
}

bool cmd_value_exists(const char *value)
{
	return access(without_sqlite(value), F_OK) == 0;
}

rt_err cmd_value_check_ambiguous(const char *raw, const char *value, struct rt_errinfo *info)
{
	if (strcmp(raw, value) == 0 || !cmd_value_exists(raw)) {
		return RT_OK;
	}
	return rt_errinfo_set(info, RT_E_INVAL,
		"ambiguous value: it is read as \"%s\", but a file named \"%s\" exists too; rename "
		"that file, or put the intended name in quotes in a --config file",
		value, raw);
}

rt_err cmd_value_check_data(const char *path, struct rt_errinfo *info)
{
	return access(path, F_OK) == 0
		       ? RT_OK
		       : cmd_path_check(path, "name a directory on a disk of this machine", info);
}

rt_err cmd_value_check_view(const char *url, struct rt_errinfo *info)
{
	const char *path = without_sqlite(url);
	if (path == url || cmd_value_exists(url)) {
		return RT_OK;
	}
	if (strncmp(path, "//", 2) == 0 && path[2] != '/') {
		return rt_errinfo_set(info, RT_E_INVAL,
			"sqlite: takes no host; write sqlite:%.100s or sqlite:/%.100s", path + 2,
			path + 2);
	}
	return cmd_value_check_data(path, info);
}

/* As in libpq, the user name and password end at an @ that comes before any slash. */
size_t cmd_value_password_end(const char *url)
{
	const char *host = strstr(url, "://");
	if (host == NULL || strncmp(url, "postgres", 8) != 0) {
		return 0;
	}
	host += 3;
	const char *end = host + strcspn(host, "@/");
	const bool has_password = *end == '@' && host[strcspn(host, ":@ \t")] == ':';
	size_t offset = has_password ? (size_t)(end - url) : 0;
	const char *rest = has_password ? end : host;
	for (const char *at = rest; (at = strstr(at, "password=")) != NULL; at++) {
		if (at < rest + strcspn(rest, " \t")) {
			offset = (size_t)(at - url) + strcspn(at, "& \t");
		}
	}
	return offset;
}

#define NAME_MAX_BYTES 64u
#define DIGITS         "0123456789"
#define LETTERS        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

/* Commands accept a node's name or its number in the same place, so a name must not be a number. */
rt_err cmd_value_check_name(const char *name, struct rt_errinfo *info)
{
	const char *rule = NULL;
	if (name == NULL) {
		return RT_OK;
	}
	if (name[strspn(name, DIGITS LETTERS "._-")] != '\0') {
		rule = "must have only letters, digits, dots, dashes and underscores";
	} else if (name[strspn(name, DIGITS)] == '\0') {
		rule = "must not be a number";
	} else if (strlen(name) > NAME_MAX_BYTES) {
		rule = "must have at most 64 bytes";
	}
	return rule == NULL
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL, "name: %s, found \"%.80s\"", rule, name);
}

/* Appends only the URL's query parameters that are safe to log. */
static void show_parameters(const char *at, char *out, size_t capacity)
{
	static const char *const harmless[] = {"host=", "port=", "dbname=", "user="};
	char before = '?';
	while (*at != '\0') {
		at += strspn(at, "?&");
		size_t size = strcspn(at, "?&");
		for (size_t i = 0; i < sizeof(harmless) / sizeof(harmless[0]); i++) {
			size_t used = strlen(out);
			if (strncmp(at, harmless[i], strlen(harmless[i])) == 0) {
				snprintf(out + used, capacity - used, "%c%.*s", before, (int)size,
					at);
				before = '&';
			}
		}
		at += size;
	}
}

void cmd_value_redact_view_url(const char *url, char *out, size_t capacity)
{
	const char *host = strstr(url, "://");
	if (host == NULL || strncasecmp(url, "sqlite:", 7) == 0) {
		/* This is not a database server's URL, but may be a mistyped one with a
		 * password. */
		snprintf(out, capacity, "%s", strchr(url, '@') == NULL ? url : "***");
		return;
	}
	host += 3;
	/* A password may contain unescaped URL delimiters, so it extends to the last @. */
	const char *at = strrchr(host, '@');
	size_t user = at == NULL ? 0 : strcspn(host, ":@/?&");
	const char *place = at == NULL ? host : at + 1;
	snprintf(out, capacity, "%.*s%.*s%s%.*s", (int)(host - url), url, (int)user, host,
		at == NULL          ? ""
		: host[user] == '@' ? "@"
				    : ":***@",
		(int)strcspn(place, "?&"), place);
	show_parameters(place + strcspn(place, "?&"), out, capacity);
}
