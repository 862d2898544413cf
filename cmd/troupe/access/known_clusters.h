/*
 * known_clusters.h - the authorities that a person has said yes to: lines of HOST:PORT and a fingerprint in
 * troupe/known_clusters, below $XDG_CONFIG_HOME or ~/.config.
 */
#ifndef CMD_TROUPE_ACCESS_KNOWN_CLUSTERS_H
#define CMD_TROUPE_ACCESS_KNOWN_CLUSTERS_H

#include <limits.h>

#include "runtime/tls/tls.h"

struct tr_known {
	char path[PATH_MAX]; /* "": this user has no home */
	uint32_t line;       /* of what was found; 0: nothing */
	char fingerprint[RT_TLS_FINGERPRINT];
};

void tr_known_init(struct tr_known *known);
/* url: as pr_url_read gives it. RT_E_INVAL: the file, or the line of that address, cannot be read. */
RT_NODISCARD rt_err tr_known_find(struct tr_known *known, const char *url, struct rt_errinfo *info);
RT_NODISCARD rt_err tr_known_add(
	struct tr_known *known, const char *url, const char *fingerprint, struct rt_errinfo *info);

#endif
