/* listen_addresses.c - computes the default RPC, cluster and HTTP addresses, and rejects addresses
 * that are malformed, insecure or unreachable for others. */
#include "cmd/trouped/config/listen_addresses.h"

#include <ifaddrs.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/settings/values.h"
#include "cmd/text.h"
#include "cmd/trouped/rpc/rpc_server.h"
#include "proto/client/url.h"
#include "runtime/base/text.h"
#include "runtime/tls/ca.h"

#define HOST_BYTES 64u
/* buffer size for an IP address as text, without the brackets of IPv6 */
#define DIGITS     (HOST_BYTES - 2u)

/* ---- the addresses of this machine ---- */

/* Prints an IP address. Returns false for other families, and for link-local addresses (%zone). */
static bool host_print_address(const struct sockaddr *address, char out[DIGITS])
{
	return address != NULL &&
	       (address->sa_family == AF_INET || address->sa_family == AF_INET6) &&
	       getnameinfo(address,
		       address->sa_family == AF_INET ? sizeof(struct sockaddr_in)
						     : sizeof(struct sockaddr_in6),
		       out, DIGITS, NULL, 0, NI_NUMERICHOST) == 0 &&
	       strchr(out, '%') == NULL;
}

/* Adds this machine's host name and the addresses of its interfaces to *out, as many as fit. */
static void host_names(struct rt_hostnames *out)
{
	char name[RT_HOSTNAME_CHARS + 1] = "";
	struct ifaddrs *all = NULL;
	if (gethostname(name, sizeof(name) - 1) == 0) {
		(void)rt_hostnames_add(out, rt_bytes_str(name));
		(void)rt_hostnames_add(out, rt_bytes_of(name, strcspn(name, ".")));
	}
	if (getifaddrs(&all) != 0) {
		return;
	}
	for (const struct ifaddrs *at = all; at != NULL; at = at->ifa_next) {
		if (host_print_address(at->ifa_addr, name)) {
			(void)rt_hostnames_add(out, rt_bytes_str(name));
		}
	}
	freeifaddrs(all);
}

/* Finds the source address for `to`. Connecting a UDP socket picks a route and sends nothing. */
static bool host_route_source(const struct addrinfo *to, char out[DIGITS])
{
	struct sockaddr_storage own = {0};
	socklen_t size = sizeof(own);
	int fd = socket(to->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0) {
		return false;
	}
	bool found = connect(fd, to->ai_addr, to->ai_addrlen) == 0 &&
		     getsockname(fd, (struct sockaddr *)&own, &size) == 0 &&
		     host_print_address((const struct sockaddr *)&own, out);
	(void)close(fd);
	return found;
}

/* Writes the local IP address from which this machine would connect to `host`, formatted for a URL.
 * Writes an empty string if there is no route. Resolves the name, but sends nothing to the host. */
static void host_source_address(struct rt_bytes host, char out[HOST_BYTES])
{
	const struct addrinfo hints = {.ai_socktype = SOCK_DGRAM, .ai_flags = AI_NUMERICSERV};
	struct rt_hostnames clean = {0};
	struct addrinfo *all = NULL;
	char digits[DIGITS];
	out[0] = '\0';
	if (!rt_hostnames_add(&clean, host) ||
		getaddrinfo(clean.at[0], "7470", &hints, &all) != 0) {
		return;
	}
	for (const struct addrinfo *at = all; at != NULL && out[0] == '\0'; at = at->ai_next) {
		if (host_route_source(at, digits)) {
			snprintf(
				out, HOST_BYTES, at->ai_family == AF_INET6 ? "[%s]" : "%s", digits);
		}
	}
	freeaddrinfo(all);
}

/* ---- URLs ---- */

/* The parts of a tcp or http URL; they point into the URL. An IPv6 host keeps its brackets. */
struct address {
	const char *scheme, *host, *port;
	size_t scheme_size, host_size;
};

static bool address_of(const char *url, struct address *out)
{
	const char *host = strstr(url, "://");
	if (host == NULL || (strncmp(url, "tcp", 3) != 0 && strncmp(url, "tls+tcp", 7) != 0 &&
				    strncmp(url, "http", 4) != 0)) {
		return false;
	}
	host += 3;
	const char *port = strrchr(host, ':');
	const char *bracket = strrchr(host, ']');
	if (port == NULL || (bracket != NULL && port < bracket)) {
		return false;
	}
	*out = (struct address){.scheme = url,
		.scheme_size = (size_t)(host - url),
		.host = host,
		.host_size = (size_t)(port - host),
		.port = port + 1};
	return true;
}

/* Returns true if the URL's host is a wildcard such as 0.0.0.0, which a node can listen on but
 * nobody can connect to. */
static bool is_wildcard(const char *url)
{
	static const char *const all[] = {"", "*", "0.0.0.0", "[::]", "[::0]"};
	struct address address;
	if (!address_of(url, &address)) {
		return false;
	}
	for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
		if (rt_bytes_is(rt_bytes_of(address.host, address.host_size), all[i])) {
			return true;
		}
	}
	return false;
}

void td_address_local(const char *url, char *out, size_t capacity)
{
	struct address address;
	if (is_wildcard(url) && address_of(url, &address)) {
		bool six = memchr(address.host, '[', address.host_size) != NULL;
		snprintf(out, capacity, "%.*s%s:%s", (int)address.scheme_size, address.scheme,
			six ? "[::1]" : pr_url_loopback(), address.port);
	} else {
		snprintf(out, capacity, "%s", url);
	}
}

static bool address_is_plain(const char *url)
{
	return strncmp(url, "tcp", 3) == 0;
}

static bool address_is_tls(const char *url)
{
	return strncmp(url, "tls+tcp", 7) == 0;
}

void td_address_advertised(
	const struct td_config *config, const char *bound, char *out, size_t capacity)
{
	const char *url = config->advertise_rpc != NULL ? config->advertise_rpc : bound;
	bool lenient = config->security.lenient;
	snprintf(out, capacity, "%s%s",
		!lenient && address_is_tls(bound) && address_is_plain(url) ? "tls+" : "",
		url + (lenient && address_is_tls(url) ? 4 : 0));
}

/* Adds the URL's host to `names`. For a wildcard host, adds nothing and returns true. */
static bool names_add_url(struct rt_hostnames *names, const char *url)
{
	struct address address;
	if (url == NULL || !address_of(url, &address) || is_wildcard(url)) {
		return url != NULL && is_wildcard(url);
	}
	(void)rt_hostnames_add(names, rt_bytes_of(address.host, address.host_size));
	return false;
}

void td_address_names(const struct td_config *config, struct rt_hostnames *out)
{
	static const char *const always[] = {"localhost", "127.0.0.1", "::1"};
	char http[300];
	snprintf(http, sizeof(http), "tcp://%s", config->http);
	bool all = names_add_url(out, config->advertise_rpc);
	for (size_t i = 0; i < config->rpc.count; i++) {
		all |= names_add_url(out, config->rpc.items[i]);
	}
	all |= names_add_url(out, http);
	(void)names_add_url(out, config->advertise_cluster);
	(void)names_add_url(out, config->writes ? config->cluster : NULL);
	for (size_t i = 0; i < config->security.names.count; i++) {
		(void)rt_hostnames_add(out, rt_bytes_str(config->security.names.items[i]));
	}
	for (size_t i = 0; i < sizeof(always) / sizeof(always[0]); i++) {
		(void)rt_hostnames_add(out, rt_bytes_str(always[i]));
	}
	if (all) {
		host_names(out);
	}
}

static bool first_address(const struct td_config *config, struct address *out, const char **out_url)
{
	for (size_t i = 0; i < config->rpc.count; i++) {
		if (address_of(config->rpc.items[i], out)) {
			*out_url = config->rpc.items[i];
			return true;
		}
	}
	return false;
}

/* Derives the default of --cluster. If the rpc host is a wildcard and no cluster address is
 * configured, uses loopback, to avoid opening a second port to everybody. derive_http does the
 * same. */
static rt_err derive_cluster(struct td_config *config, struct rt_errinfo *info)
{
	struct address rpc;
	const char *url = NULL;
	char text[300];
	if (config->cluster != NULL) {
		return RT_OK;
	}
	if (!first_address(config, &rpc, &url)) {
		snprintf(text, sizeof(text), "tcp://%s:0", pr_url_loopback());
		cmd_value_text(&config->cluster, text);
		return RT_OK;
	}
	char *end = NULL;
	unsigned long port = strtoul(rpc.port, &end, 10);
	if (rpc.port[0] < '0' || rpc.port[0] > '9' || *end != '\0' || port >= 65535) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"cluster: cannot derive a port for other nodes from the RPC URL %s; set "
			"--cluster",
			url);
	}
	port += port > 0 ? 1 : 0;
	bool loopback = is_wildcard(url) && config->advertise_cluster == NULL;
	size_t tls = address_is_tls(url) ? 4 : 0;
	int size = loopback ? snprintf(text, sizeof(text), "tcp://%s:%lu", pr_url_loopback(), port)
			    : snprintf(text, sizeof(text), "%.*s%.*s:%lu",
				      (int)(rpc.scheme_size - tls), rpc.scheme + tls,
				      (int)rpc.host_size, rpc.host, port);
	if (size >= (int)sizeof(text)) {
		return rt_errinfo_set(info, RT_E_INVAL, "rpc: %s is too long", url);
	}
	cmd_value_text(&config->cluster, text);
	return RT_OK;
}

/* Derives the default of --http: the rpc port + 10, or any free port if the rpc port is 0 or too
 * high. A node without a tcp URL serves no HTTP. */
static void derive_http(struct td_config *config)
{
	struct address rpc = {0};
	const char *url = NULL;
	if (config->http != NULL) {
		return;
	}
	config->http_any_port = true;
	if (!first_address(config, &rpc, &url)) {
		cmd_value_text(&config->http, "none");
		return;
	}
	unsigned long port = strtoul(rpc.port, NULL, 10);
	port = port == 0 || port > 65525 ? 0 : port + 10;
	bool loopback = is_wildcard(url);
	const char *host = loopback ? pr_url_loopback() : rpc.host;
	config->http = rt_text_format(
		"%.*s:%lu", (int)(loopback ? strlen(host) : rpc.host_size), host, port);
}

/* ---- normalizing URLs ---- */

static rt_err address_clean(const char *name, char **url, struct rt_errinfo *info)
{
	char read[PR_URL_MAX], why[PR_URL_MAX];
	if (*url == NULL) {
		return RT_OK;
	}
	if (!pr_url_read(rt_bytes_str(*url), read, why, sizeof(why))) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s: %s", name, why);
	}
	cmd_value_text(url, read);
	return RT_OK;
}

static rt_err clean_list(const char *name, struct cmd_list *list, struct rt_errinfo *info)
{
	for (size_t i = 0; i < list->count; i++) {
		RT_TRY(address_clean(name, &list->items[i], info));
	}
	return RT_OK;
}

/* Derives the default of --rpc: loopback, or for an invited node, which the other nodes must reach,
 * the local address that has a route to the --join nodes. */
static rt_err derive_rpc(struct td_config *config, struct rt_errinfo *info)
{
	char host[HOST_BYTES] = "";
	char url[HOST_BYTES + 32];
	if (config->security.token[0] == '\0') {
		snprintf(host, sizeof(host), "%s", pr_url_loopback());
	}
	for (size_t i = 0; host[0] == '\0' && i < config->join.count; i++) {
		struct address other;
		if (address_of(config->join.items[i], &other)) {
			host_source_address(rt_bytes_of(other.host, other.host_size), host);
		}
	}
	if (host[0] == '\0') {
		return rt_errinfo_set(info, RT_E_INVAL,
			"join: this machine has no route to %s, so it cannot choose an address to "
			"listen on; set --rpc",
			config->join.items[0]);
	}
	snprintf(
		url, sizeof(url), "%stcp://%s:7470", config->security.encrypts ? "tls+" : "", host);
	return cmd_list_add(&config->rpc, url, info);
}

static void address_add_tls(struct cmd_list *list)
{
	for (size_t i = 0; i < list->count; i++) {
		char url[PR_URL_MAX + 4];
		if (address_is_plain(list->items[i])) {
			snprintf(url, sizeof(url), "tls+%s", list->items[i]);
			cmd_value_text(&list->items[i], url);
		}
	}
}

/* Strips "tls+" from a cluster URL: the TLS settings, not the URL, decide if nodes use TLS. */
static rt_err address_drop_tls(
	const struct td_config *config, const char *name, char *url, struct rt_errinfo *info)
{
	if (url == NULL || !address_is_tls(url)) {
		return RT_OK;
	}
	if (!config->security.encrypts) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "%s: %s needs --tls auto, or --tls-cert", name, url);
	}
	memmove(url, url + 4, strlen(url + 4) + 1);
	return RT_OK;
}

/* Adds or drops "tls+", so that a plaintext cluster's command lines still work once TLS is on. */
static rt_err derive_schemes(struct td_config *config, struct rt_errinfo *info)
{
	const struct td_config_security *security = &config->security;
	if (security->lenient) {
		address_add_tls(&config->rpc);
	}
	if (security->token[0] != '\0' || (security->encrypts && !security->lenient)) {
		address_add_tls(&config->join);
	}
	RT_TRY(address_drop_tls(config, "cluster", config->cluster, info));
	RT_TRY(address_drop_tls(config, "advertise-cluster", config->advertise_cluster, info));
	return config->rpc.count == 0 ? derive_rpc(config, info) : RT_OK;
}

rt_err td_address_derive(struct td_config *config, struct rt_errinfo *info)
{
	RT_TRY(clean_list("rpc", &config->rpc, info));
	RT_TRY(clean_list("join", &config->join, info));
	RT_TRY(clean_list("feed", &config->feed, info));
	RT_TRY(address_clean("cluster", &config->cluster, info));
	RT_TRY(address_clean("advertise-rpc", &config->advertise_rpc, info));
	RT_TRY(address_clean("advertise-cluster", &config->advertise_cluster, info));
	RT_TRY(derive_schemes(config, info));
	RT_TRY(derive_cluster(config, info));
	derive_http(config);
	return RT_OK;
}

static rt_err check_listen(
	struct td_config *config, const char *name, const char *url, struct rt_errinfo *info)
{
	bool loopback = false;
	rt_err err = td_url_check(url, &loopback, info);
	if (err != RT_OK) {
		return rt_errinfo_wrap(info, err, "%s", name);
	}
	struct td_config_security *security = &config->security;
	bool encrypted = security->encrypts && (strcmp(name, "rpc") != 0 || address_is_tls(url));
	if (!loopback && !config->listen_anywhere && !(encrypted && security->required)) {
		security->exposed = true;
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s: other machines can reach %s, %s; if that is intended, add "
			"--insecure-listen-anywhere",
			name, url,
			encrypted ? "and would need no token"
				  : "and the traffic would not be encrypted");
	}
	if (address_is_tls(url) && !security->encrypts) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "%s: %s needs --tls auto, or --tls-cert", name, url);
	}
	return RT_OK;
}

static rt_err check_http(struct td_config *config, struct rt_errinfo *info)
{
	char url[300];
	uint64_t port = 0;
	struct address address;
	if (strcasecmp(config->http, "none") == 0) {
		cmd_value_text(&config->http, "none");
		return RT_OK;
	}
	bool https = config->security.encrypts && strncasecmp(config->http, "https://", 8) == 0;
	const char *host =
		config->http + (https ? 8
				       : strncasecmp(config->http, "http://", 7) == 0 ? 7
										      : 0);
	int size = snprintf(url, sizeof(url), "tcp://%.*s", (int)strcspn(host, "/"), host);
	if (size >= (int)sizeof(url) || !address_of(url, &address) ||
		!cmd_text_number(address.port, &port) || port > 65535) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"http: expected HOST:PORT or none, found \"%.100s\"", config->http);
	}
	if (memchr(address.host, ':', address.host_size) != NULL && address.host[0] != '[') {
		return rt_errinfo_set(info, RT_E_INVAL,
			"http: an IPv6 address must be in brackets: [%.*s]:%s",
			(int)address.host_size, address.host, address.port);
	}
	RT_TRY(check_listen(config, "http", url, info));
	cmd_value_text(&config->http, url + 6);
	return RT_OK;
}

/* Checks that an advertised address is a URL that others can connect to. */
static rt_err check_advertised(const char *name, const char *url, struct rt_errinfo *info)
{
	bool loopback = false;
	struct address address;
	if (url == NULL) {
		return RT_OK;
	}
	rt_err err = td_url_check(url, &loopback, info);
	if (err == RT_OK && is_wildcard(url)) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"%s is a wildcard address, which nobody can connect to", url);
	}
	if (err == RT_OK && (address_is_plain(url) || address_is_tls(url)) &&
		(!address_of(url, &address) || strtoul(address.port, NULL, 10) == 0)) {
		err = rt_errinfo_set(info, RT_E_INVAL, "%s has no port", url);
	}
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, "%s", name);
}

/* A cluster member must advertise addresses that others can connect to, not wildcards. */
static rt_err check_reachable(const struct td_config *config, struct rt_errinfo *info)
{
	bool loopback = true;
	RT_TRY(td_url_check(config->cluster, &loopback, info));
	if (loopback && config->join.count == 0) {
		return RT_OK;
	}
	if (config->advertise_cluster == NULL && is_wildcard(config->cluster)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"cluster: other nodes cannot connect to the wildcard address %s; give this "
			"node's address with --advertise-cluster",
			config->cluster);
	}
	if (config->advertise_rpc == NULL && is_wildcard(config->rpc.items[0])) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"rpc: clients cannot connect to the wildcard address %s; give this node's "
			"address with --advertise-rpc",
			config->rpc.items[0]);
	}
	return RT_OK;
}

rt_err td_address_check(struct td_config *config, struct rt_errinfo *info)
{
	bool loopback = false;
	for (size_t i = 0; i < config->rpc.count; i++) {
		RT_TRY(check_listen(config, "rpc", config->rpc.items[i], info));
	}
	RT_TRY(check_listen(config, "cluster", config->cluster, info));
	RT_TRY(check_http(config, info));
	if (strncmp(config->cluster, "ws", 2) == 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"cluster: \"%s\": nodes talk over tcp or ipc, not ws", config->cluster);
	}
	for (size_t i = 0; i < config->join.count; i++) {
		rt_err err = td_url_check(config->join.items[i], &loopback, info);
		if (err != RT_OK) {
			return rt_errinfo_wrap(info, err, "join");
		}
	}
	RT_TRY(check_advertised("advertise-rpc", config->advertise_rpc, info));
	RT_TRY(check_advertised("advertise-cluster", config->advertise_cluster, info));
	return check_reachable(config, info);
}
