/*
 * standby_status.h - serves a standby's health probes and metrics, from its description on disk.
 *
 * Threads: one of its own, so that it responds during a long download.
 */
#ifndef CMD_TROUPE_BACKUP_STANDBY_STATUS_H
#define CMD_TROUPE_BACKUP_STANDBY_STATUS_H

#include "runtime/base/err.h"

struct tr_standby_server;

/* Borrows `data`. Close the server after a failure too. */
rt_err tr_standby_server_open(const char *address, const char *data, struct tr_standby_server **out,
	struct rt_errinfo *info);
void tr_standby_server_close(struct tr_standby_server *server); /* may be NULL */

#endif
