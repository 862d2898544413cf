/* attach.c - makes an nng socket listen on, or dial, each URL of a list. */
#include "proto/client/attach.h"

#include <string.h>

#include "proto/client/url.h"

static int attach_one(nng_socket socket, const char *url, bool listen)
{
	return listen ? nng_listen(socket, url, NULL, 0)
		      : nng_dial(socket, url, NULL, NNG_FLAG_NONBLOCK);
}

/* Attaches to every address of the URL's host. Succeeds if at least one address works. */
static int attach_all(nng_socket socket, const char *url, bool listen)
{
	char all[PR_ADDRESSES_MAX][PR_URL_MAX];
	uint32_t count = pr_url_addresses(url, all), done = 0;
	int failed = count == 0 ? attach_one(socket, url, listen) : 0;
	for (uint32_t i = 0; i < count; i++) {
		int result = attach_one(socket, all[i], listen);
		done += result == 0;
		failed = result != 0 ? result : failed;
	}
	return done > 0 ? 0 : failed;
}

rt_err pr_attach(nng_socket socket, const char *urls, bool listen, struct rt_errinfo *info)
{
	while (urls != NULL && *urls != '\0') {
		char url[PR_URL_MAX];
		size_t size = strcspn(urls, ",");
		if (!pr_url_read(rt_bytes_of(urls, size), url, info->text, sizeof(info->text))) {
			return RT_E_INVAL;
		}
		if (pr_url_is_tls(url)) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"%s: a queue does not support TLS between sender and receiver",
				url);
		}
		int result = attach_all(socket, url, listen);
		if (result != 0) {
			return rt_errinfo_set(
				info, RT_E_INVAL, "%s: %s", url, nng_strerror(result));
		}
		urls += size + (urls[size] == ',');
	}
	return RT_OK;
}
