/*
 * context.h - saved connections ("contexts"): the URLs of a cluster, with a CA and a token.
 *
 * A context is the settings file troupe/contexts/NAME.conf in $XDG_CONFIG_HOME or $HOME/.config,
 * with the keys url, ca and token. The file `selected` beside it has the key name.
 *
 * Failure: no message repeats a line of these files, because the line may hold a token.
 */
#ifndef CMD_TROUPE_ACCESS_CONTEXT_H
#define CMD_TROUPE_ACCESS_CONTEXT_H

#include <limits.h>

#include "cmd/troupe/options.h"
#include "proto/client/credentials.h"

/* A field that the context does not have is "". */
struct tr_context {
	char name[PATH_MAX], url[PATH_MAX], ca[PATH_MAX], token[PR_SHOWN_TOKEN_MAX];
};

/* Reads the context that applies to a command line: that of --context, else TROUPE_CONTEXT, else
 * the selected one. All of *out is empty if there is none, or if --url, --data or TROUPE_URL names
 * the node, so that a saved token and CA are used only with the URLs that they were saved with. */
rt_err tr_context_current(
	const struct tr_options *options, struct tr_context *out, struct rt_errinfo *info);

#endif
