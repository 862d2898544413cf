/* url.c - parses, normalizes and resolves the URLs of nodes. */
#include "proto/client/url.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include "proto/token.h"
#include "runtime/base/text.h"

#define LOOK_UP_S 1

/* ---- parsing ---- */

static RT_PRINTF(3, 4) bool url_refuse(char *why, size_t why_size, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	vsnprintf(why, why_size, format, args);
	va_end(args);
	return false;
}

static bool is_port(const char *text)
{
	size_t size = strlen(text);
	return size > 0 && size <= 5 && strspn(text, "0123456789") == size &&
	       strtoul(text, NULL, 10) <= 65535;
}

/* Checks the HOST:PORT after the scheme. */
static bool check_host(const char *url, const char *host, char *why, size_t why_size)
{
	const char *port = strrchr(host, ':');
	const char *bracket = strrchr(host, ']');
	if (strpbrk(host, ", ;") != NULL) {
		return url_refuse(
			why, why_size, "%s: expected one address, found several or a space", url);
	}
	if (port == NULL || port < bracket) {
		return url_refuse(
			why, why_size, "%s: the port is missing, as in tcp://127.0.0.1:7470", url);
	}
	if (bracket == NULL && strchr(host, ':') != port) {
		return url_refuse(why, why_size,
			"%s: an IPv6 address must be in brackets: tcp://[%.*s]%s", url,
			(int)(port - host), host, port);
	}
	return is_port(port + 1) ||
	       url_refuse(why, why_size, "%s: \"%s\" is not a valid port", url, port + 1);
}

/* Returns true if the text is HOST:PORT without a scheme. */
static bool is_address(const char *text)
{
	const char *port = strrchr(text, ':');
	return port != NULL && port > text && strchr(text, '/') == NULL && is_port(port + 1);
}

bool pr_url_read(struct rt_bytes text, char out[PR_URL_MAX], char *why, size_t why_size)
{
	char given[PR_URL_MAX - 8];
	text = rt_text_unquote(text);
	if (text.size == 0 || text.size >= sizeof(given)) {
		return url_refuse(
			why, why_size, text.size == 0 ? "a URL is empty" : "a URL is too long");
	}
	memcpy(given, text.data, text.size);
	given[text.size] = '\0';
	/* Reject a URL that contains a token, because URLs appear in messages and logs. */
	if (pr_token_find(given, PR_TOKEN_DIGITS) != NULL) {
		return url_refuse(why, why_size,
			"a URL has a token in it; remove the token, and pass it in TROUPE_TOKEN");
	}
	char *host = strstr(given, "://");
	if (host == NULL && !is_address(given)) {
		return url_refuse(why, why_size,
			"\"%s\" is not a URL such as tcp://127.0.0.1:7470 or "
			"ipc:///run/troupe.sock",
			given);
	}
	snprintf(out, PR_URL_MAX, "%s%s", host == NULL ? "tcp://" : "", given);
	host = strstr(out, "://") + 3;
	for (char *at = out; at < host; at++) {
		*at = (char)(*at >= 'A' && *at <= 'Z' ? *at + ('a' - 'A') : *at);
	}
	if (strncmp(out, "http", 4) == 0) {
		return url_refuse(why, why_size,
			"%s is for browsers and HTTP clients; use the RPC address that trouped "
			"prints as \"ready\", such as tcp://127.0.0.1:7470",
			given);
	}
	if (strncmp(out, "tls://", 6) == 0 || strncmp(out, "ssl://", 6) == 0 ||
		strncmp(out, "tcp+tls://", 10) == 0) {
		return url_refuse(why, why_size,
			"%s: the scheme for TLS is tls+tcp; write tls+tcp://%s", given, host);
	}
	if (strncmp(out, "tcp", 3) != 0 && !pr_url_is_tls(out)) {
		return true;
	}
	size_t size = strlen(host);
	while (size > 0 && host[size - 1] == '/') {
		host[--size] = '\0';
	}
	return check_host(out, host, why, why_size);
}

/* ---- inspecting and resolving ---- */

bool pr_url_is_tls(const char *url)
{
	return strncmp(url, "tls+tcp://", 10) == 0 || strncmp(url, "tls+tcp4://", 11) == 0 ||
	       strncmp(url, "tls+tcp6://", 11) == 0;
}

void pr_url_add_tls(char url[PR_URL_MAX])
{
	size_t size = strlen(url) + 1;
	if (strncmp(url, "tcp", 3) == 0) {
		size = size < PR_URL_MAX - 4 ? size : PR_URL_MAX - 4;
		memmove(url + 4, url, size);
		memcpy(url, "tls+", 4); /* NOLINT(bugprone-not-null-terminated-result) */
		url[PR_URL_MAX - 1] = '\0';
	}
}

void pr_url_host(const char *url, char out[PR_HOST_MAX])
{
	const char *host = strstr(url, "://") + 3;
	bool six = host[0] == '[';
	snprintf(out, PR_HOST_MAX, "%.*s", (int)strcspn(host + six, six ? "]" : ":/"), host + six);
}

bool pr_url_is_local(const char *url)
{
	char host[PR_HOST_MAX];
	struct in_addr four;
	struct in6_addr six;
	if (strncmp(url, "ipc://", 6) == 0 || strncmp(url, "inproc://", 9) == 0 ||
		strncmp(url, "unix://", 7) == 0 || strncmp(url, "abstract://", 11) == 0) {
		return true;
	}
	if (strchr(url, '@') != NULL) {
		return false; /* nng reads the text before '@' as a user name, not as the host. */
	}
	pr_url_host(url, host);
	if (inet_pton(AF_INET, host, &four) == 1) {
		return ntohl(four.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
	}
	return inet_pton(AF_INET6, host, &six) == 1 ? IN6_IS_ADDR_LOOPBACK(&six)
						    : strcasecmp(host, "localhost") == 0;
}

const char *pr_url_loopback(void)
{
	struct sockaddr_in four = {
		.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	struct sockaddr_in6 six = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	bool there = fd >= 0 && bind(fd, (struct sockaddr *)&four, sizeof(four)) == 0;
	if (fd >= 0) {
		close(fd);
	}
	fd = there ? -1 : socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	bool other = fd >= 0 && bind(fd, (struct sockaddr *)&six, sizeof(six)) == 0;
	if (fd >= 0) {
		close(fd);
	}
	return other ? "[::1]" : "127.0.0.1";
}

static bool is_number(const char *host)
{
	return host[0] == '\0' || host[0] == '*' || strchr(host, ':') != NULL ||
	       strspn(host, "0123456789.") == strlen(host);
}

/* Resolves a host name on a thread of the C library. Returns NULL on failure or after LOOK_UP_S. A
 * lookup that cannot be cancelled is leaked. */
static struct addrinfo *url_look_up(const char *host, const char *port)
{
	struct question {
		struct gaicb call;
		struct addrinfo hints;
		char host[PR_URL_MAX], port[8];
	} *question = calloc(1, sizeof(*question));
	if (question == NULL) {
		return NULL;
	}
	snprintf(question->host, sizeof(question->host), "%s", host);
	snprintf(question->port, sizeof(question->port), "%s", port);
	question->hints = (struct addrinfo){
		.ai_flags = AI_NUMERICSERV, .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
	question->call = (struct gaicb){.ar_name = question->host,
		.ar_service = question->port,
		.ar_request = &question->hints};
	struct gaicb *calls[] = {&question->call};
	const struct timespec within = {.tv_sec = LOOK_UP_S};
	if (getaddrinfo_a(GAI_NOWAIT, calls, 1, NULL) == 0) {
		while (gai_suspend((const struct gaicb *const *)calls, 1, &within) == EAI_INTR) {
		}
		if (gai_error(&question->call) == EAI_INPROGRESS &&
			gai_cancel(&question->call) == EAI_NOTCANCELED) {
			return NULL;
		}
	}
	struct addrinfo *found = gai_error(&question->call) == 0 ? question->call.ar_result : NULL;
	free(question);
	return found;
}

uint32_t pr_url_addresses(const char *url, char out[PR_ADDRESSES_MAX][PR_URL_MAX])
{
	char host[PR_URL_MAX];
	const char *begin = strstr(url, "://");
	const char *port = strrchr(url, ':');
	if ((strncmp(url, "tcp://", 6) != 0 && strncmp(url, "tls+tcp://", 10) != 0) ||
		begin + 3 >= port) {
		return 0;
	}
	snprintf(host, sizeof(host), "%.*s", (int)(port - begin - 3), begin + 3);
	struct addrinfo *all = is_number(host) ? NULL : url_look_up(host, port + 1);
	uint32_t count = 0;
	for (struct addrinfo *at = all; at != NULL && count < PR_ADDRESSES_MAX; at = at->ai_next) {
		char number[64];
		if (getnameinfo(at->ai_addr, at->ai_addrlen, number, sizeof(number), NULL, 0,
			    NI_NUMERICHOST) == 0) {
			bool six = at->ai_family == AF_INET6;
			snprintf(out[count++], PR_URL_MAX, "%.*s://%s%s%s%s", (int)(begin - url),
				url, six ? "[" : "", number, six ? "]" : "", port);
		}
	}
	if (all != NULL) {
		freeaddrinfo(all);
	}
	return count > 1 ? count : 0;
}
