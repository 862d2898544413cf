/*
 * recover_together.h - finds *torn* transactions, of which a recovery keeps only some parts.
 *
 * The replicas of one node may lag by different amounts. A record of a transaction can therefore
 * survive while its cause, the preceding record in another shard, is lost.
 */
#ifndef SHARDING_RECOVER_RECOVER_TOGETHER_H
#define SHARDING_RECOVER_RECOVER_TOGETHER_H

#include "persistence/store.h"
#include "persistence/together.h"
#include "proto/json.h"

#define SH_TORN_LISTED 1000u

struct sh_torn {
	uint64_t count;
	/* the first SH_TORN_LISTED partly lost transactions, as the items of a JSON array */
	struct pr_buffer listed;
};

/* Returns true if the record is a part or a lock of a transaction, and the transaction's preceding
 * record, in another shard, is lost. */
bool sh_torn_is(const struct ps_record *record, const uint64_t *last, uint32_t shard_count,
	struct ps_together *out);
/* Searches all shards' logs for torn transactions: those that have a record in one shard, but have
 * lost the preceding record in another. last[shard] is the end of each log. */
rt_err sh_torn_find(
	struct ps_store *store, const uint64_t *last, struct sh_torn *out, struct rt_errinfo *info);

#endif
