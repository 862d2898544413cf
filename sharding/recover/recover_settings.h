/*
 * recover_settings.h - carries the cluster's settings over a recovery or a restore. They wait in a row of
 * the node's store until it founds the new cluster.
 */
#ifndef SHARDING_RECOVER_RECOVER_SETTINGS_H
#define SHARDING_RECOVER_RECOVER_SETTINGS_H

#include "persistence/store.h"
#include "sharding/cluster/coordinator.h"

#define SH_SETTINGS_KEY "settings"

/* Sets *out to the malloc'd value of that row, by the meta group's log or else the node's cluster table. */
RT_NODISCARD rt_err sh_settings_find(
	struct ps_store *store, struct rt_bytes *out, struct rt_errinfo *info);
/* Replaces the options that have their default by those of the row, if the store has one. */
void sh_settings_apply(struct ps_store *store, struct sh_coordinator_options *options);

#endif
