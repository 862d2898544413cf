/* url.c - validates and classifies the URLs to listen on: loopback or not, TLS or not, served by
 * nng or by this server. */
#include <nng/nng.h>
#include <string.h>
#include <strings.h>

#include "cmd/trouped/rpc/rpc_core.h"
#include "runtime/base/search.h"

/* Returns true for 127.0.0.0/8 in plain dotted form. Any other form counts as remotely
 * reachable. */
static bool ipv4_loopback(const char *host)
{
	if (strncmp(host, "127.", 4) != 0) {
		return false;
	}
	unsigned dots = 0;
	for (const char *c = host; *c != '\0'; c++) {
		if (*c == '.') {
			dots++;
		} else if (*c < '0' || *c > '9') {
			return false;
		}
	}
	return dots == 3;
}

static bool host_loopback(const char *host)
{
	return host != NULL && (strcmp(host, "localhost") == 0 || strcmp(host, "::1") == 0 ||
				       strcmp(host, "[::1]") == 0 || ipv4_loopback(host));
}

rt_err td_url_check(const char *url, bool *out_loopback, struct rt_errinfo *info)
{
	static const char *const local[] = {"ipc", "unix", "abstract", "inproc", NULL};
	static const char *const net[] = {
		"tcp", "tcp4", "tcp6", "tls+tcp", "tls+tcp4", "tls+tcp6", "ws", NULL};
	nng_url *parsed = NULL;
	if (strstr(url, "://") == NULL || nng_url_parse(&parsed, url) != 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"\"%s\" is not a URL such as tcp://127.0.0.1:7470 or "
			"ipc:///run/troupe.sock",
			url);
	}
	rt_err err = RT_OK;
	if (rt_search_list(local, parsed->u_scheme)) {
		*out_loopback = true;
	} else if (rt_search_list(net, parsed->u_scheme)) {
		*out_loopback = host_loopback(parsed->u_hostname);
	} else {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"\"%s\": transport %s is not supported; use %s", url, parsed->u_scheme,
			strncmp(parsed->u_scheme, "wss", 3) == 0 ||
					strstr(parsed->u_scheme, "tls") != NULL
				? "tls+tcp for encryption"
				: "tcp, tls+tcp, ws or ipc");
	}
	nng_url_free(parsed);
	return err;
}

bool td_url_is_tls(const char *url)
{
	return strncasecmp(url, "tls+tcp", strlen("tls+tcp")) == 0;
}

bool td_url_is_nngs(const char *url)
{
	static const char *const ours[] = {"tls+tcp://", "tls+tcp4://", "tls+tcp6://", "tcp://",
		"tcp4://", "tcp6://", "ipc://", "unix://", "abstract://"};
	for (size_t i = 0; i < sizeof(ours) / sizeof(ours[0]); i++) {
		if (strncasecmp(url, ours[i], strlen(ours[i])) == 0) {
			return false;
		}
	}
	return true;
}
