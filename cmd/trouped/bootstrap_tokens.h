/*
 * bootstrap_tokens.h - the invitation and the tokens in the directory of --bootstrap (docs/tls.md).
 * certs/cluster_ca.c reads the CA from there.
 *
 * Threads: the main thread.
 */
#ifndef CMD_TROUPED_BOOTSTRAP_TOKENS_H
#define CMD_TROUPED_BOOTSTRAP_TOKENS_H

#include "cmd/trouped/daemon.h"

/* Checks the files, and sets security->token to the invitation. */
rt_err td_bootstrap_read(struct td_config_security *security, struct rt_errinfo *info);
/* Adds the tokens that the cluster lacks. Blocks until that is done or the node has to stop. */
void td_bootstrap_add_tokens(const struct td_daemon *server);

#endif
