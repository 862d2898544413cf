/* follow.h - troupe backup --follow: a continuous backup. */
#ifndef CMD_TROUPE_BACKUP_FOLLOW_H
#define CMD_TROUPE_BACKUP_FOLLOW_H

#include "cmd/troupe/backup/job.h"

/* Returns RT_E_INVAL if --follow or --interval does not suit the other options. */
rt_err tr_backup_follow_check(const struct tr_options *options, const char *path,
	const struct ps_retention *retention, struct rt_errinfo *info);
/* Adds parts until SIGINT or SIGTERM, or until a failure that waiting cannot cure. The job's backup
 * is locked and checked. */
enum tr_exit tr_backup_follow(struct tr_backup_job *job);

#endif
