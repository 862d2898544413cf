/* stored_state.c - lists each kind of state that the node stores for itself, and what a recovery, a
 * sweep and an erasure do to it. */
#include "actors/system/stored_state.h"

#include "actors/access/access.h"
#include "actors/call/copy_command.h"
#include "actors/call/inlet_calls.h"
#include "actors/call/sweep_calls.h"
#include "actors/call/timer_calls.h"
#include "actors/catalog/catalog.h"
#include "actors/system/consumer_table.h"
#include "actors/system/journal_type.h"
#include "actors/system/progress.h"
#include "actors/system/removal_log.h"
#include "actors/system/run_rows.h"
#include "persistence/together.h"

#define KIND(place, name, recovery, sweep, erasure) \
	{AC_PLACE_##place, name, AC_RECOVERY_##recovery, AC_SWEEP_##sweep, AC_ERASURE_##erasure}
#define TABLE(id) AC_CONSUMER_TABLE_TYPE "|" id

/* The META_GROUP entries come first, because every call is checked against them to decide whether
 * it goes to the meta group. */
const struct ac_stored_kind ac_stored_kinds[] = {
	KIND(META_GROUP, "cluster|cluster", ADJUSTS, COMPACTS, NOTHING),
	KIND(META_GROUP, AC_CATALOG_TYPE "|" AC_CATALOG_ID, ADJUSTS, KEEPS, NOTHING),
	KIND(META_GROUP, AC_TOKENS_TYPE "|" AC_TOKENS_ID, KEEPS, COMPACTS, NOTHING),
	KIND(META_GROUP, AC_AUDIT_LOG_TYPE "|" AC_AUDIT_LOG_ID, KEEPS, BY_RULE, NOTHING),
	KIND(META_GROUP, AC_BACKUPS_TYPE "|" AC_BACKUPS_ID, DROPS, COMPACTS, NOTHING),
	KIND(META_GROUP, AC_ERASURES_TYPE "|" AC_ERASURES_ID, KEEPS, KEEPS, NOTHING),
	KIND(META_GROUP, AC_PROGRESS_TYPE "|*", ADJUSTS, COMPACTS, NOTHING),
	KIND(META_GROUP, TABLE("finished-*"), ADJUSTS, COMPACTS, NOTHING),
	KIND(META_GROUP, TABLE(AC_CONSUMER_REGISTRY_ID), ROWS, COMPACTS, NOTHING),
	KIND(META_GROUP, TABLE(AC_RULES_ID), ROWS, COMPACTS, NOTHING),
	KIND(META_GROUP, TABLE(AC_REMOVALS_ID), ROWS, COMPACTS, NOTHING),
	KIND(META_GROUP, TABLE(AC_MARKS_ID), ROWS, COMPACTS, NOTHING),
	KIND(META_GROUP, TABLE(AC_OWNERS_ID), DROPS, COMPACTS, NOTHING),

	KIND(RECORD, "leader", KEEPS, KEEPS, NOTHING),
	KIND(RECORD, "members", KEEPS, KEEPS, NOTHING),
	KIND(RECORD, "placeholder", KEEPS, KEEPS, NOTHING),
	KIND(RECORD, "sweep", KEEPS, WHEN_ENDED, NOTHING),
	KIND(RECORD, "patch", ADJUSTS, WHEN_ENDED, NOTHING),

	KIND(SHARD, AC_JOURNAL_TYPE "|" AC_INLET_ARRIVALS "*", KEEPS, KEEPS, NOTHING),
	KIND(SHARD, AC_JOURNAL_TYPE "|*", KEEPS, WHEN_ENDED, CHANGES),
	KIND(SHARD, "$timers|all", KEEPS, WHEN_ENDED, NAMES),
	KIND(SHARD, AC_RUNS_PID, ADJUSTS, WHEN_ENDED, NAMES),
	KIND(SHARD, PS_TOGETHER_PID, KEEPS, WHEN_ENDED, NAMES),
	KIND(SHARD, AC_CONSUMERS_TYPE "|*", KEEPS, WHEN_ENDED, NOTHING),
	KIND(SHARD, AC_INLETS_TYPE "|*", KEEPS, WHEN_ENDED, NAMES),
	KIND(SHARD, AC_REMOVAL_LOG_PID, KEEPS, WHEN_ENDED, NOTHING),
	KIND(SHARD, AC_REPLACING_PID, KEEPS, WHEN_ENDED, NAMES),
	KIND(SHARD, "*", KEEPS, BY_RULE, CHANGES),

	KIND(ROW, "", ADJUSTS, WHEN_ENDED, NAMES),
	KIND(ROW, AC_QUEUE_PARKED, KEEPS, WHEN_ENDED, NAMES),
	KIND(ROW, AC_QUEUE_SCHEDULES, ADJUSTS, WHEN_ENDED, NAMES),
	KIND(ROW, AC_QUEUE_PAUSED, KEEPS, WHEN_ENDED, NAMES),
	KIND(ROW, PS_TOGETHER_QUEUE, KEEPS, WHEN_ENDED, NAMES),
	KIND(ROW, AC_RUNS_TYPE "*", ADJUSTS, WHEN_ENDED, NAMES),
	KIND(ROW, "$positions", KEEPS, WHEN_ENDED, NOTHING),
	KIND(ROW, AC_INLETS_TYPE, KEEPS, WHEN_ENDED, NAMES),
	KIND(ROW, AC_REMOVAL_LOG_QUEUE, KEEPS, KEEPS, NOTHING),
	KIND(ROW, AC_REPLACING_QUEUE, KEEPS, WHEN_ENDED, NAMES),
	KIND(ROW, "*", ADJUSTS, WHEN_ENDED, NAMES),

	KIND(FAMILY, "log", KEEPS, FOLLOWS, CHANGES),
	KIND(FAMILY, "index", DROPS, FOLLOWS, NOTHING),
	KIND(FAMILY, "dedupe", DROPS, FOLLOWS, NOTHING),
	KIND(FAMILY, "tags", DROPS, FOLLOWS, CHANGES),
	KIND(FAMILY, "default", DROPS, FOLLOWS, NAMES),
	KIND(FAMILY, "snapshots", DROPS, FOLLOWS, CHANGES),
	KIND(FAMILY, "meta", ADJUSTS, KEEPS, NOTHING),

	KIND(NODE, "store", ADJUSTS, KEEPS, NOTHING),
	KIND(NODE, "journal", ADJUSTS, KEEPS, NOTHING),
	KIND(NODE, "floor*", ADJUSTS, KEEPS, NOTHING), KIND(NODE, "wipe*", DROPS, KEEPS, NOTHING),
	KIND(NODE, "hard*", ADJUSTS, KEEPS, NOTHING), KIND(NODE, "raft*", ADJUSTS, KEEPS, NOTHING),
	KIND(NODE, "event", ADJUSTS, KEEPS, NOTHING),
	KIND(NODE, "catalog", ADJUSTS, KEEPS, NOTHING),
	KIND(NODE, "catalog-mark", ADJUSTS, KEEPS, NOTHING),
	KIND(NODE, "self", ADJUSTS, KEEPS, NOTHING), KIND(NODE, "table", DROPS, KEEPS, NOTHING),
	KIND(NODE, "settings", ADJUSTS, KEEPS, NOTHING),
	KIND(NODE, "timelines", DROPS, KEEPS, NOTHING), KIND(NODE, "stamp", DROPS, KEEPS, NOTHING),
	KIND(NODE, "diverged", DROPS, KEEPS, NOTHING),

	KIND(FILE, "db*", ADJUSTS, FOLLOWS, CHANGES), KIND(FILE, "views", DROPS, FOLLOWS, NAMES),
	KIND(FILE, "tls", DROPS, KEEPS, NOTHING), KIND(FILE, "members*", DROPS, KEEPS, NOTHING),
	KIND(FILE, "joining*", DROPS, KEEPS, NOTHING),
	KIND(FILE, "refilling*", DROPS, KEEPS, NOTHING),
	KIND(FILE, "diverged*", DROPS, KEEPS, NOTHING),
	KIND(FILE, "stranded*", DROPS, KEEPS, NOTHING),
	KIND(FILE, "started*", DROPS, KEEPS, NOTHING), KIND(FILE, "crashes", DROPS, KEEPS, NOTHING),
	KIND(FILE, "local.sock", DROPS, KEEPS, NOTHING), KIND(FILE, "tmp", DROPS, FOLLOWS, CHANGES),
	KIND(FILE, "outvoted*", DROPS, KEEPS, NOTHING), KIND(FILE, "scrub*", DROPS, KEEPS, NOTHING),
	KIND(FILE, "loads", DROPS, KEEPS, NOTHING), {0}};

/* A lone "*" does not match internal names, which begin with "$", so that one that is missing from
 * ac_stored_kinds is noticed. */
static bool stored_matches(const char *pattern, struct rt_bytes name)
{
	const size_t size = strlen(pattern);
	if (size == 0 || pattern[size - 1] != '*') {
		return rt_bytes_is(name, pattern);
	}
	return size == 1 ? !rt_bytes_has_prefix(name, "$")
			 : name.size >= size - 1 && memcmp(name.data, pattern, size - 1) == 0;
}

const struct ac_stored_kind *ac_stored_kind_of(enum ac_place place, struct rt_bytes name)
{
	for (const struct ac_stored_kind *kind = ac_stored_kinds; kind->name != NULL; kind++) {
		if (kind->place == place && stored_matches(kind->name, name)) {
			return kind;
		}
	}
	return NULL;
}

struct rt_bytes ac_stored_type_of(const struct ac_stored_kind *kind)
{
	return rt_bytes_of(kind->name, strcspn(kind->name, "|"));
}

bool ac_stored_in_meta_group(struct rt_bytes type)
{
	for (const struct ac_stored_kind *kind = ac_stored_kinds;
		type.size > 0 && kind->place == AC_PLACE_META_GROUP; kind++) {
		if (kind->name[0] == (char)type.data[0] &&
			rt_bytes_equal(ac_stored_type_of(kind), type)) {
			return true;
		}
	}
	return false;
}
