/* tuning.c - derives the cache's size and the compactions' pace from RocksDB's properties. */
#include "persistence/tuning.h"

#include <stdlib.h>
#include <string.h>

#include "persistence/background.h"
#include "runtime/base/budget.h"

/* The cache keeps at most half of its capacity for filters and block indexes. */
#define METADATA_FACTOR 2u
#define LOG_SHARE       256u /* the log's block indexes take about 1/256 of its files' size */

/* Returns a property that RocksDB reports only as text, or NULL. Free it with rocksdb_free. */
static char *tuning_text(const struct ps_store *store, enum ps_family family, const char *name)
{
	return rocksdb_property_value_cf(store->rocks.db, store->rocks.family[family], name);
}

void ps_tuning_pace_compactions(struct ps_store *store)
{
	char *files = tuning_text(store, PS_DEDUPE, "rocksdb.num-files-at-level0");
	atomic_store_explicit(&store->rest_percent,
		files == NULL ? 0 : ps_background_rest_percent(strtoull(files, NULL, 10)),
		memory_order_relaxed);
	rocksdb_free(files);
}

/* Adds the value of a property like "index block size (...)=123; " to *sum. Returns false if the
 * text lacks the property. */
static bool tuning_add_field(const char *text, const char *name, uint64_t *sum)
{
	const char *field = text == NULL ? NULL : strstr(text, name);
	const char *equals = field == NULL ? NULL : strchr(field, '=');
	*sum += equals == NULL ? 0 : strtoull(equals + 1, NULL, 10);
	return equals != NULL;
}

static bool tuning_add_metadata(const struct ps_store *store, enum ps_family family, uint64_t *sum)
{
	char *text = tuning_text(store, family, "rocksdb.aggregated-table-properties");
	const bool known = tuning_add_field(text, "index block size", sum) &&
			   tuning_add_field(text, "filter block size", sum);
	rocksdb_free(text);
	return known;
}

static uint64_t tuning_file_bytes(const struct ps_store *store, enum ps_family family)
{
	return ps_db_property(store, (int)family, "rocksdb.live-sst-files-size");
}

static void tuning_shrink_cache(struct ps_store *store, uint64_t *fitted_bytes)
{
	/* Add 1, so that an empty store differs from the initial *fitted_bytes of 0. */
	const uint64_t file_bytes =
		1 + tuning_file_bytes(store, PS_INDEX) + tuning_file_bytes(store, PS_SNAPSHOTS);
	if (file_bytes == *fitted_bytes) {
		return;
	}
	*fitted_bytes = file_bytes;
	uint64_t metadata = 0;
	const bool known = tuning_add_metadata(store, PS_INDEX, &metadata) &&
			   tuning_add_metadata(store, PS_SNAPSHOTS, &metadata);
	const uint64_t wanted = PS_CACHE_BASE_BYTES + METADATA_FACTOR * metadata +
				tuning_file_bytes(store, PS_LOG) / LOG_SHARE;
	const uint64_t budget = rt_budget(RT_BUDGET_BLOCKS);
	rocksdb_cache_set_capacity(store->rocks.cache, known && wanted < budget ? wanted : budget);
}

void ps_tuning_fit_cache(struct ps_store *store, struct ps_tuning *tuning)
{
	const uint64_t loads = atomic_load_explicit(&store->counts.loads, memory_order_relaxed);
	const bool busy = loads - tuning->loads >= PS_CACHE_BUSY_LOADS;
	tuning->loads = loads;
	if (busy) {
		*tuning = (struct ps_tuning){.loads = loads};
		rocksdb_cache_set_capacity(store->rocks.cache, rt_budget(RT_BUDGET_BLOCKS));
	} else if (tuning->calm_calls < PS_CACHE_CALM_CALLS) {
		tuning->calm_calls++;
	} else {
		tuning_shrink_cache(store, &tuning->file_bytes);
	}
}
