/*
 * security_config.h - derives the TLS and token mode from the settings, and keeps secrets out of
 * the process list and core dumps.
 *
 * Threads:  one, before other threads start.
 */
#ifndef CMD_TROUPED_CONFIG_SECURITY_CONFIG_H
#define CMD_TROUPED_CONFIG_SECURITY_CONFIG_H

#include "cmd/trouped/config/config.h"

/* Parses the invitation and sets the derived flags of config->security. Returns RT_E_INVAL if a
 * security setting is invalid or contradicts another. */
rt_err td_security_derive(struct td_config *config, struct rt_errinfo *info);
/* Validates and normalizes --allowed-hosts and --allowed-origins, after td_security_derive. */
rt_err td_security_check_origins(struct td_config *config, struct rt_errinfo *info);
/* Overwrites every access token in `text` with asterisks. */
void td_security_mask_tokens(char *text);
/* Masks invitations and passwords in the command line and the environment, where other users could
 * read them. If the process holds secrets, also disables core dumps and lets only root inspect the
 * process. */
void td_security_hide_secrets(const struct td_config *config, int argc, char **argv);

#endif
