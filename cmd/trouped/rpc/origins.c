/* origins.c - matches Host and Origin headers against --allowed-hosts and --allowed-origins, and
 * validates these settings. */
#include "cmd/trouped/rpc/origins.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "runtime/tls/ca.h"

#define NAME_BYTES 256u
#define LETTERS    "abcdefghijklmnopqrstuvwxyz"
#define DIGITS     "0123456789"

enum host_kind {
	HOST_NAME,
	HOST_ADDRESS, /* an IP address, which DNS rebinding cannot affect */
	/* An address such as 0.0.0.0, by which browsers reach loopback without sending Sec-Fetch
	 * headers. By default it is accepted only from clients that are not browsers. */
	HOST_FOR_PROGRAMS
};

/* Copies the host of HOST[:PORT] in lower case, without a final dot. Sets *out_port to the colon,
 * or to the end of the text. Returns false if the text is anything else. */
static bool origins_split(const char *text, char out[NAME_BYTES], const char **out_port)
{
	size_t size = text[0] == '[' ? strcspn(text, "]") : strcspn(text, ":");
	size += text[size] == ']';
	const char *port = text + size;
	if (size >= NAME_BYTES ||
		(port[0] != '\0' &&
			(port[0] != ':' || port[1 + strspn(port + 1, DIGITS)] != '\0'))) {
		return false;
	}
	size -= size > 1 && text[size - 1] == '.';
	for (size_t i = 0; i < size; i++) {
		out[i] = (char)(text[i] >= 'A' && text[i] <= 'Z' ? text[i] | 0x20 : text[i]);
	}
	out[size] = '\0';
	*out_port = port;
	return true;
}

static enum host_kind origins_kind(const char *host)
{
	char inner[INET6_ADDRSTRLEN] = "";
	struct in_addr four;
	struct in6_addr six;
	if (inet_pton(AF_INET, host, &four) == 1) {
		return four.s_addr == INADDR_ANY ? HOST_FOR_PROGRAMS : HOST_ADDRESS;
	}
	size_t size = strlen(host);
	if (size > 2 && size - 2 < sizeof(inner) && host[0] == '[' && host[size - 1] == ']') {
		memcpy(inner, host + 1, size - 2);
	}
	if (inet_pton(AF_INET6, inner, &six) != 1) {
		return HOST_NAME;
	}
	return IN6_IS_ADDR_UNSPECIFIED(&six) || IN6_IS_ADDR_V4MAPPED(&six) ? HOST_FOR_PROGRAMS
									   : HOST_ADDRESS;
}

/* Returns true if `host` matches `pattern`, which is a host name, "*.DOMAIN" or "*". */
static bool origins_match(const char *pattern, const char *host)
{
	if (pattern[0] != '*') {
		return strcasecmp(pattern, host) == 0;
	}
	size_t tail = strlen(pattern + 1), size = strlen(host);
	return size > tail && strcmp(host + size - tail, pattern + 1) == 0;
}

static bool origins_know_name(const struct td_origins *settings, const char *host)
{
	bool known = strcmp(host, "localhost") == 0 || origins_match("*.localhost", host);
	for (size_t i = 0; !known && i < settings->host_count; i++) {
		known = origins_match(settings->hosts[i], host);
	}
	for (size_t i = 0; !known && settings->own != NULL && i < settings->own->count; i++) {
		known = origins_match(settings->own->at[i], host);
	}
	return known;
}

bool td_origins_allow_host(
	const struct td_origins *settings, const char *host, struct td_sender sender)
{
	char name[NAME_BYTES];
	const char *port;
	/* Without --allowed-hosts, accepts any name if tokens or TLS make DNS rebinding useless, or
	 * from a remote client that is not a browser: the node cannot know all the names that other
	 * machines use for it. */
	if (settings->host_count == 0 &&
		(sender.verified || (!sender.browser && !sender.loopback))) {
		return true;
	}
	if (!origins_split(host, name, &port)) {
		return false;
	}
	enum host_kind kind = origins_kind(name);
	/* A web site cannot own a name without a dot, so it cannot use one for DNS rebinding. Many
	 * clients other than browsers send such a name as Host. */
	bool for_programs = kind == HOST_FOR_PROGRAMS || strchr(host, '.') == NULL;
	return kind == HOST_ADDRESS || (for_programs && !sender.browser) ||
	       origins_know_name(settings, name);
}

const char *td_origins_find(const struct td_origins *settings, const char *origin)
{
	for (size_t i = 0; i < settings->origin_count; i++) {
		if (strcmp(settings->origins[i], "*") == 0) {
			return "*";
		}
		if (strcasecmp(settings->origins[i], origin) == 0) {
			return origin;
		}
	}
	return NULL;
}

bool td_origins_same(const char *origin, const char *host)
{
	const char *from = strstr(origin, "://");
	return from != NULL && host != NULL && strcasecmp(from + 3, host) == 0;
}

/* ---- settings ---- */

static bool origins_is_host(const char *host)
{
	return origins_kind(host) != HOST_NAME ||
	       (host[0] != '\0' && host[0] != '.' && strstr(host, "..") == NULL &&
		       host[strspn(host, LETTERS DIGITS ".-_")] == '\0');
}

rt_err td_origins_parse_host(char *entry, struct rt_errinfo *info)
{
	char name[NAME_BYTES];
	const char *port;
	if (strcmp(entry, "*") == 0) {
		return RT_OK;
	}
	if (!origins_split(entry, name, &port) || port[0] != '\0' ||
		!origins_is_host(name + (strncmp(name, "*.", 2) == 0 ? 2 : 0))) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"expected a host name in ASCII without scheme and port, such as "
			"shop.example.com or *.example.com, found \"%.100s\"",
			entry);
	}
	entry[strlen(name)] = '\0';
	return RT_OK;
}

/* Strips a final slash and the scheme's default port, because browsers send Origin without them. */
rt_err td_origins_parse_origin(char *entry, struct rt_errinfo *info)
{
	char name[NAME_BYTES];
	const char *port;
	if (strcmp(entry, "*") == 0) {
		return RT_OK;
	}
	size_t scheme = strspn(entry, LETTERS DIGITS "+-."), size = strlen(entry);
	if (size > scheme + 3 && entry[size - 1] == '/') {
		entry[size - 1] = '\0';
	}
	if (scheme == 0 || strncmp(entry + scheme, "://", 3) != 0 || strncmp(entry, "ws", 2) == 0 ||
		!origins_split(entry + scheme + 3, name, &port) || !origins_is_host(name) ||
		(port[0] != '\0' && (port[1] < '1' || strtoul(port + 1, NULL, 10) > 65535))) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"expected the origin of a page without path and wildcard, such as "
			"https://shop.example.com or http://localhost:5173, found \"%.100s\"",
			entry);
	}
	if ((strncmp(entry, "http:", 5) == 0 && strcmp(port, ":80") == 0) ||
		(strncmp(entry, "https:", 6) == 0 && strcmp(port, ":443") == 0)) {
		entry[port - entry] = '\0';
	}
	return RT_OK;
}
