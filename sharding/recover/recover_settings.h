/*
 * recover_settings.h - preserves the cluster's settings across a recovery or a restore. They are
 * kept in a metadata row of the node's store until the node founds the new cluster.
 */
#ifndef SHARDING_RECOVER_RECOVER_SETTINGS_H
#define SHARDING_RECOVER_RECOVER_SETTINGS_H

#include "persistence/store.h"
#include "sharding/cluster/coordinator.h"

#define SH_SETTINGS_KEY "settings"

/* Sets *out to the cluster's settings, encoded as a malloc'd metadata row. Takes them from the meta
 * group's log or else from the stored cluster table. */
rt_err sh_settings_find(struct ps_store *store, struct rt_bytes *out, struct rt_errinfo *info);
/* If a recovery or restore has left the old cluster's settings in the store, applies them to those
 * `options` that still have their default values. */
void sh_settings_apply(struct ps_store *store, struct sh_coordinator_options *options);

#endif
