/* url.c - extracts the scheme, host and port from an effect's URL. */
#include "cmd/trouped/effects/url.h"

#include <stdio.h>
#include <string.h>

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
