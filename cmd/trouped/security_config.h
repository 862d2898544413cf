/*
 * security_config.h - what follows from the settings about encryption and tokens, and how the process keeps
 * its secrets.
 *
 * Threads: one, before there are others.
 */
#ifndef CMD_TROUPED_SECURITY_CONFIG_H
#define CMD_TROUPED_SECURITY_CONFIG_H

#include "cmd/trouped/config.h"

/* RT_E_INVAL: they contradict each other. */
RT_NODISCARD rt_err td_security_derive(struct td_config *config, struct rt_errinfo *info);
/* Writes stars over the tokens in a text. */
void td_security_mask_tokens(char *text);
/* Takes invitations and passwords out of what others see of the process. If it has secrets, it leaves
 * no core file from now on, and only root can look into it. */
void td_security_hide_secrets(const struct td_config *config, int argc, char **argv);

#endif
