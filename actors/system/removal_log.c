/* removal_log.c - reads the rows of the log of removals. */
#include "actors/system/removal_log.h"

#include "persistence/index/timer_rows.h"
#include "proto/sweeps.pb-c.h"
#include "proto/validate.h"

static bool horizons_visit(void *arg, const struct ps_timer_row *row)
{
	if (rt_bytes_is(row->timer.name, AC_HORIZONS_ROW)) {
		*(struct rt_bytes *)arg = rt_bytes_dup(row->timer.what);
	}
	return false;
}

rt_err ac_horizons_read(struct ps_store *store, uint32_t shard, Troupe__Removals__Horizons **out,
	struct rt_errinfo *info)
{
	struct rt_bytes packed = {0};
	const struct ps_timer_walk walk = {store, shard, horizons_visit, &packed, info};
	const rt_err err = ps_timers_named(
		&walk, rt_bytes_str(AC_REMOVAL_LOG_PID), rt_bytes_str(AC_HORIZONS_ROW));
	*out = err != RT_OK ? NULL
			    : pr_validate_unpack_large(&troupe__removals__horizons__descriptor,
				      NULL, packed.size > 0 ? packed : rt_bytes_str(""));
	rt_bytes_free(packed);
	return err != RT_OK || *out != NULL
		       ? err
		       : rt_errinfo_set(info, RT_E_CORRUPT,
				 "shard %u: the log of removals is malformed", shard);
}

Troupe__Removals__Entry *ac_removal_entry_of(const struct ps_timer *row)
{
	Troupe__Removals__Entry *entry =
		rt_bytes_is(row->queue, AC_REMOVAL_LOG_QUEUE) &&
				!rt_bytes_is(row->name, AC_HORIZONS_ROW)
			? pr_validate_unpack_large(
				  &troupe__removals__entry__descriptor, NULL, row->what)
			: NULL;
	if (entry != NULL && entry->n_deleted != entry->n_offsets) {
		troupe__removals__entry__free_unpacked(entry, NULL);
		return NULL;
	}
	return entry;
}
