/*
 * copy_entity.h - troupe restore --only: copies the history of one entity from a backup into a
 * running cluster.
 */
#ifndef CMD_TROUPE_BACKUP_COPY_ENTITY_H
#define CMD_TROUPE_BACKUP_COPY_ENTITY_H

#include "cmd/troupe/backup/erasures.h"
#include "cmd/troupe/options.h"

enum tr_exit tr_copy_entity(const struct tr_options *options, struct ps_backup *backup,
	struct tr_point *point, struct tr_erasures *erasures);

#endif
