/*
 * known_clusters.h - the file of the CAs that the user has accepted, like known_hosts of ssh.
 *
 * The file is troupe/known_clusters in $XDG_CONFIG_HOME or $HOME/.config. Each line has a HOST:PORT
 * and a fingerprint.
 */
#ifndef CMD_TROUPE_ACCESS_KNOWN_CLUSTERS_H
#define CMD_TROUPE_ACCESS_KNOWN_CLUSTERS_H

#include <limits.h>

#include "runtime/tls/tls.h"

struct tr_known {
	char path[PATH_MAX]; /* "" if the user has no home directory */
	uint32_t line;       /* line number of the entry that was found; 0 if none */
	char fingerprint[RT_TLS_FINGERPRINT];
};

/* Writes the path of a file in the user's directory of troupe, or "" if the user has no home. */
void tr_config_path(const char *file, char out[PATH_MAX]);
/* Creates the directories above such a path. Returns RT_E_IO if the path is "". */
rt_err tr_config_make_parents(char *path, struct rt_errinfo *info);

void tr_known_init(struct tr_known *known);
/* Looks up the address of a URL, which must be normalized by pr_url_read, and sets `line` and
 * `fingerprint` if it has an entry. Returns RT_E_INVAL if the file or that entry cannot be read. */
rt_err tr_known_find(struct tr_known *known, const char *url, struct rt_errinfo *info);
/* Appends an entry, and creates the file if necessary. Returns RT_E_IO on failure. */
rt_err tr_known_add(
	struct tr_known *known, const char *url, const char *fingerprint, struct rt_errinfo *info);

#endif
