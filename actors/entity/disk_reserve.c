/* disk_reserve.c - computes how many bytes may still be written while disk space is low, and
 * decides which of those budgets a command is charged to. */
#include "actors/entity/disk_reserve.h"

#include <string.h>

#include "actors/access/access.h"
#include "actors/catalog/catalog.h"
#include "actors/system/consumer_table.h"
#include "actors/system/progress.h"
#include "proto/validate.h"
#include "proto/wire.h"
#include "proto/work.pb-c.h"

#define CLUSTER_TYPE "cluster" /* the aggregate of sharding/cluster/ */
#define RECORD_BYTES 256u      /* overhead besides the payload: names, ids and index rows */
/* each purpose (enum ac_reserve_use) may write 1/SHARE of the disk reserve; the rest is left for
 * RocksDB */
#define SHARE        32u
/* The smallest budget for writes while disk space is low. The journal's preallocated files have
 * room for this much, even if the disk is completely full. */
#define LEAST_BYTES  (64u << 10)

void ac_reserve_fit(struct ac_reserve *reserve, uint64_t reserve_bytes, uint64_t free_bytes)
{
	uint64_t bytes = (free_bytes < reserve_bytes ? free_bytes : reserve_bytes) / SHARE;
	reserve->budget_bytes = bytes > LEAST_BYTES ? bytes : LEAST_BYTES;
}

void ac_reserve_reset(struct ac_reserve *reserve)
{
	memset(reserve->spent_bytes, 0, sizeof(reserve->spent_bytes));
}

/* Looks into the payload, because one catalog command both declares and drops releases. */
static bool reserve_drops_release(struct rt_bytes payload)
{
	Troupe__Work__Type *type =
		pr_validate_unpack(&troupe__work__type__descriptor, NULL, payload);
	if (type == NULL) {
		return false;
	}
	bool drops = type->catalog != NULL && type->catalog->dropped;
	troupe__work__type__free_unpacked(type, NULL);
	return drops;
}

enum ac_reserve_use ac_reserve_use_of(const struct pr_call *in)
{
	if (rt_bytes_is(in->type, AC_TOKENS_TYPE)) {
		/* The command "Use" records when a token was last used. Any caller can cause it, so
		 * it may not spend the reserved disk space. */
		return rt_bytes_is(in->name, "Use") ? AC_RESERVE_NONE : AC_RESERVE_OPERATOR;
	}
	if (rt_bytes_is(in->type, AC_CATALOG_TYPE)) {
		return reserve_drops_release(in->payload) ? AC_RESERVE_OPERATOR : AC_RESERVE_NONE;
	}
	if (rt_bytes_is(in->type, AC_CONSUMER_TABLE_TYPE) ||
		rt_bytes_is(in->type, AC_PROGRESS_TYPE)) {
		return AC_RESERVE_CONSUMERS;
	}
	if (rt_bytes_is(in->type, AC_BACKUPS_TYPE)) {
		return AC_RESERVE_BACKUPS;
	}
	return rt_bytes_is(in->type, CLUSTER_TYPE)        ? AC_RESERVE_OPERATOR
	       : rt_bytes_is(in->type, AC_AUDIT_LOG_TYPE) ? AC_RESERVE_AUDIT
							  : AC_RESERVE_NONE;
}

bool ac_reserve_take(struct ac_reserve *reserve, enum ac_reserve_use use, uint64_t payload_bytes)
{
	uint64_t bytes = payload_bytes + RECORD_BYTES;
	if (use == AC_RESERVE_NONE || reserve->spent_bytes[use] + bytes > reserve->budget_bytes) {
		return false;
	}
	reserve->spent_bytes[use] += bytes;
	return true;
}
