/*
 * startup_banner.h - prints the summary that a node shows at startup, and then the line "ready URL"
 * that scripts wait for.
 */
#ifndef CMD_TROUPED_STARTUP_BANNER_H
#define CMD_TROUPED_STARTUP_BANNER_H

#include <stdio.h>

#include "cmd/trouped/daemon.h"

void td_banner_print(const struct td_daemon *server, FILE *to);
/* Prints, instead of the banner, why the node refuses to start on an insecure address, and the
 * commands that secure it. argv must be NULL-terminated, with its secrets already masked. */
void td_banner_print_insecure(
	const struct td_config *config, const char *const *argv, const char *why, FILE *to);

#endif
