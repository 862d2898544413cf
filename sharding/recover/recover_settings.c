/* recover_settings.c - replays the entity cluster/cluster to find the cluster's settings. */
#include "sharding/recover/recover_settings.h"

#include "proto/pack.h"
#include "proto/validate.h"
#include "sharding/cluster/cluster.h"
#include "sharding/recover/meta_log.h"
#include "sharding/region/region.h"

/* Copies the settings from any of the three event types that have these fields. */
#define SETTINGS_TAKE(settings, from)                                                              \
	((settings)->replication = (from)->replication, (settings)->moves_max = (from)->moves_max, \
		(settings)->dead_after_ms = (from)->dead_after_ms)

static void settings_take_event(
	Troupe__Cluster__KeptSettings *settings, const struct ps_event *event)
{
	const ProtobufCMessageDescriptor *descriptor = NULL;
	for (const struct troupe_event_type *type = sh_cluster_aggregate.events; type->name != NULL;
		type++) {
		descriptor = rt_bytes_is(event->manifest, type->name) ? type->message : descriptor;
	}
	void *message = descriptor != NULL
				? pr_validate_unpack_large(descriptor, NULL, event->payload)
				: NULL;
	if (message == NULL) {
		return;
	}
	if (descriptor == &troupe__cluster__cluster_founded__descriptor) {
		SETTINGS_TAKE(settings, (const Troupe__Cluster__ClusterFounded *)message);
	} else if (descriptor == &troupe__cluster__cluster_configured__descriptor) {
		SETTINGS_TAKE(settings, (const Troupe__Cluster__ClusterConfigured *)message);
	} else if (descriptor == &troupe__cluster__cluster_state__descriptor) {
		SETTINGS_TAKE(settings, (const Troupe__Cluster__ClusterState *)message);
		settings->had_peers |=
			((const Troupe__Cluster__ClusterState *)message)->next_node > 2;
	}
	settings->had_peers |= descriptor == &troupe__cluster__node_joined__descriptor &&
			       ((const Troupe__Cluster__NodeJoined *)message)->member != NULL &&
			       ((const Troupe__Cluster__NodeJoined *)message)->member->node > 1;
	protobuf_c_message_free_unpacked(message, NULL);
}

static bool settings_take_record(void *settings, uint64_t offset, struct rt_bytes bytes)
{
	struct ps_record record;
	struct ps_event event;
	(void)offset;
	if (ps_record_decode(bytes, &record) == RT_OK &&
		rt_bytes_is(record.pid, SH_CLUSTER_TYPE "|" SH_CLUSTER_TYPE)) {
		while (ps_record_next_event(&record.events, &event)) {
			settings_take_event(settings, &event);
		}
	}
	return true;
}

rt_err sh_settings_find(struct ps_store *store, struct rt_bytes *out, struct rt_errinfo *info)
{
	Troupe__Cluster__KeptSettings settings = TROUPE__CLUSTER__KEPT_SETTINGS__INIT;
	Troupe__Cluster__ClusterTable *table = sh_region_stored_table(store);
	struct sh_coordinator_options earlier = {0};
	sh_settings_apply(store, &earlier);
	settings.had_peers = earlier.had_peers;
	if (table != NULL) {
		SETTINGS_TAKE(&settings, table->state);
		settings.had_peers |= table->state->next_node > 2;
	}
	troupe__cluster__cluster_table__free_unpacked(table, NULL);
	RT_TRY(sh_meta_log_read(store, settings_take_record, &settings, info));
	*out = pr_pack(&settings.base);
	return RT_OK;
}

void sh_settings_apply(struct ps_store *store, struct sh_coordinator_options *options)
{
	struct rt_bytes row;
	if (ps_store_meta_get(store, rt_bytes_str(SH_SETTINGS_KEY), &row, NULL) != RT_OK) {
		return;
	}
	Troupe__Cluster__KeptSettings *kept =
		pr_validate_unpack(&troupe__cluster__kept_settings__descriptor, NULL, row);
	if (kept != NULL) {
		options->moves_max = kept->moves_max;
		options->had_peers = kept->had_peers;
		if (options->replication == 0 || options->replication == SH_CLUSTER_REPLICATION) {
			options->replication = kept->replication;
		}
		if (options->dead_after_ms == 0 ||
			options->dead_after_ms == SH_CLUSTER_DEAD_AFTER) {
			options->dead_after_ms = kept->dead_after_ms;
		}
	}
	troupe__cluster__kept_settings__free_unpacked(kept, NULL);
	rt_bytes_free(row);
}
