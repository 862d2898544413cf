/*
 * url.h - parses a request's URL with libcurl, so that the host that is checked is the host that is
 * called.
 *
 * Threads:  any.
 */
#ifndef CMD_TROUPED_EFFECTS_URL_H
#define CMD_TROUPED_EFFECTS_URL_H

#include <curl/curl.h>

#include "cmd/trouped/effects/host_pattern.h"

/* Fills in the caller's `url`, *target and *tls. Returns false if the text is not an http or https
 * URL with one host, or if it has a user or password. */
bool td_url_read(const char *text, CURLU *url, struct td_target *target, bool *tls);

#endif
