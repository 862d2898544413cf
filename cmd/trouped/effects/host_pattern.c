/* host_pattern.c - parses the host of a URL, and matches it against the patterns of --effects-allow
 * and of the secrets file. */
#include "cmd/trouped/effects/host_pattern.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DIGITS     "0123456789"
#define NAME_CHARS "abcdefghijklmnopqrstuvwxyz-_." DIGITS

static bool target_number(const char *text, uint32_t most, uint32_t *out)
{
	size_t size = strspn(text, DIGITS);
	if (size == 0 || size > 5 || text[size] != '\0') {
		return false;
	}
	*out = (uint32_t)strtoul(text, NULL, 10);
	return *out <= most;
}

/* Parses the port and cuts it off `text`. A colon inside an IPv6 address is not a port
 * separator. */
static const char *target_take_port(char *text, uint32_t *out)
{
	char *colon = strrchr(text, ':');
	const char *end = strrchr(text, ']') != NULL ? strrchr(text, ']') : strchr(text, '/');
	*out = TD_PORT_WEB;
	if (colon == NULL || (end != NULL ? colon < end : colon != strchr(text, ':'))) {
		return NULL;
	}
	*colon = '\0';
	*out = TD_PORT_ANY;
	return strcmp(colon + 1, "*") == 0 ||
			       (target_number(colon + 1, UINT16_MAX, out) && *out > 0)
		       ? NULL
		       : "the port must be a number from 1 to 65535, or *";
}

static bool target_take_brackets(char *text)
{
	char *end = strchr(text, ']');
	if (text[0] != '[' || end == NULL || (end[1] != '\0' && end[1] != '/')) {
		return false;
	}
	memmove(end, end + 1, strlen(end));
	memmove(text, text + 1, strlen(text));
	return true;
}

static const char *target_read_network(char *text, char *slash, struct td_target *out)
{
	*slash = '\0';
	uint32_t before = strchr(text, ':') == NULL ? TD_IP_V4_BITS : 0;
	if (!td_ip_read(text, &out->ip)) {
		return "a host must have no path, and a network must be ADDRESS/BITS";
	}
	if (!target_number(slash + 1, TD_IP_BITS - before, &out->bits)) {
		return "a network's prefix length must be 0 to 32, or up to 128 for IPv6";
	}
	out->bits += before;
	return td_ip_is_network(&out->ip, out->bits)
		       ? NULL
		       : "a network must be written with its first address, such as 10.0.0.0/8";
}

static const char *target_read_name(char *text, struct td_target *out)
{
	size_t size = strlen(text);
	if (size > 0 && text[size - 1] == '.') {
		text[--size] = '\0';
	}
	const char *name = strncmp(text, "*.", 2) == 0 ? text + 2 : text;
	const char *last = strrchr(name, '.') != NULL ? strrchr(name, '.') + 1 : name;
	if (strcmp(text, "*") != 0 &&
		(last[0] == '\0' || name[0] == '.' || strstr(name, "..") != NULL ||
			name[strspn(name, NAME_CHARS)] != '\0' || size >= sizeof(out->name))) {
		return "a host name must have only ASCII letters, digits, dashes and dots, and may "
		       "begin with *.";
	}
	/* Reject numeric names: resolvers read 127.1, 0177.0.0.1 and 0x7f000001 as addresses. */
	if (last[strspn(last, DIGITS)] == '\0' || strncmp(last, "0x", 2) == 0) {
		return "an IPv4 address must be four numbers from 0 to 255, without leading zeros";
	}
	memcpy(out->name, text, size + 1);
	return NULL;
}

const char *td_target_read(struct rt_bytes text, struct td_target *out)
{
	char copy[TD_TARGET_TEXT] = "";
	*out = (struct td_target){.bits = TD_IP_BITS};
	if (text.size == 0 || text.size >= sizeof(copy)) {
		return text.size == 0 ? "the host is empty"
				      : "a host name must have at most 255 characters";
	}
	for (size_t i = 0; i < text.size; i++) {
		copy[i] = (char)tolower(text.data[i]);
	}
	if (strstr(copy, "://") != NULL) {
		return "leave out the scheme and the path";
	}
	const char *wrong = target_take_port(copy, &out->port);
	bool brackets = target_take_brackets(copy);
	char *slash = strchr(copy, '/');
	if (wrong != NULL || slash != NULL) {
		return wrong != NULL ? wrong : target_read_network(copy, slash, out);
	}
	if (td_ip_read(copy, &out->ip)) {
		return NULL;
	}
	return brackets || strchr(copy, ':') != NULL
		       ? "not a valid IPv6 address; with a port, write [ADDRESS]:PORT"
		       : target_read_name(copy, out);
}

bool td_target_is_one_host(const struct td_target *pattern)
{
	return pattern->name[0] != '*' && pattern->bits == TD_IP_BITS;
}

static bool target_covers_name(const char *pattern, const char *name)
{
	size_t size = strlen(name), end = strlen(pattern) - 1;
	return pattern[0] == '*' ? size > end && strcmp(name + size - end, pattern + 1) == 0
				 : strcmp(name, pattern) == 0;
}

bool td_target_covers(const struct td_target *pattern, const struct td_target *target)
{
	bool port = pattern->port == TD_PORT_WEB
			    ? target->port == 80 || target->port == 443
			    : pattern->port == TD_PORT_ANY || pattern->port == target->port;
	if (!port || (pattern->name[0] == '\0') != (target->name[0] == '\0')) {
		return false;
	}
	return pattern->name[0] != '\0' ? target_covers_name(pattern->name, target->name)
					: td_ip_is_in(&target->ip, &pattern->ip, pattern->bits);
}

bool td_target_equal(const struct td_target *one, const struct td_target *other)
{
	return one->port == other->port && strcmp(one->name, other->name) == 0 &&
	       memcmp(&one->ip, &other->ip, sizeof(one->ip)) == 0;
}

void td_target_print(const struct td_target *target, char out[TD_TARGET_TEXT])
{
	char ip[TD_IP_TEXT];
	td_ip_print(&target->ip, ip);
	snprintf(out, TD_TARGET_TEXT, "%s:%u", target->name[0] != '\0' ? target->name : ip,
		target->port);
}

static bool url_has_part(CURLU *url, CURLUPart which)
{
	char *part = NULL;
	bool has = curl_url_get(url, which, &part, 0) == CURLUE_OK;
	curl_free(part);
	return has;
}

bool td_url_read(const char *text, CURLU *url, struct td_target *target, bool *tls)
{
	char *scheme = NULL, *host = NULL, *port = NULL, both[TD_TARGET_TEXT + 1];
	bool good = curl_url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK &&
		    curl_url_get(url, CURLUPART_SCHEME, &scheme, 0) == CURLUE_OK &&
		    curl_url_get(url, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
		    curl_url_get(url, CURLUPART_PORT, &port, CURLU_DEFAULT_PORT) == CURLUE_OK &&
		    !url_has_part(url, CURLUPART_USER) && !url_has_part(url, CURLUPART_PASSWORD) &&
		    !url_has_part(url, CURLUPART_ZONEID);
	if (good) {
		snprintf(both, sizeof(both), "%s:%s", host, port);
		*tls = strcmp(scheme, "https") == 0;
		good = (*tls || strcmp(scheme, "http") == 0) &&
		       td_target_read(rt_bytes_str(both), target) == NULL &&
		       td_target_is_one_host(target);
	}
	curl_free(scheme);
	curl_free(host);
	curl_free(port);
	return good;
}
