/* recover_together.c - lists the transactions that a recovery keeps only in part: a record has
 * survived, but the transaction's preceding record lies past the end of another shard's log. */
#include "sharding/recover/recover_together.h"

#include <stdio.h>

#include "actors/call/call.h"

struct torn_search {
	const uint64_t *last;
	uint32_t shard_count;
	struct sh_torn *out;
};

bool sh_torn_is(const struct ps_record *record, const uint64_t *last, uint32_t shard_count,
	struct ps_together *out)
{
	return ps_together_unpack(record->together, out) && out->code == 0 &&
	       out->cause_shard < shard_count && out->cause_offset > last[out->cause_shard];
}

static bool torn_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	const struct torn_search *search = arg;
	struct pr_buffer *text = &search->out->listed;
	struct ps_together together;
	struct ps_record record;
	struct rt_bytes type, id;
	char hex[2 * PR_TOGETHER_ID], entity[PS_PID_MAX + 1];
	(void)offset;
	if (ps_record_begin(bytes, &record) != RT_OK ||
		!sh_torn_is(&record, search->last, search->shard_count, &together) ||
		search->out->count++ >= SH_TORN_LISTED) {
		return true;
	}
	ac_pid_split(record.pid, &type, &id);
	snprintf(entity, sizeof(entity), "%.*s/%.*s", RT_BYTES_ARG(type), RT_BYTES_ARG(id));
	rt_put_hex(hex, rt_bytes_of(together.id, PR_TOGETHER_ID));
	pr_buffer_str(text, text->size > 0 ? ",{" : "{");
	pr_json_bytes(text, "together", rt_bytes_of(hex, sizeof(hex)));
	pr_json_text(text, "entity", entity);
	pr_json_uint(text, "seq", record.first_seq);
	pr_json_uint(text, "lostInShard", together.cause_shard);
	pr_buffer_str(text, "}");
	return true;
}

rt_err sh_torn_find(
	struct ps_store *store, const uint64_t *last, struct sh_torn *out, struct rt_errinfo *info)
{
	struct torn_search search = {last, ps_store_shard_count(store), out};
	for (uint32_t shard = 0; shard < search.shard_count; shard++) {
		const uint64_t first = ps_store_first_offset(store, shard);
		const rt_err err = last[shard] < first
					   ? RT_OK
					   : ps_store_read(store, shard, first, last[shard],
						     torn_visit, &search, info);
		/* Damage in old records does not prevent a recovery. */
		RT_TRY(err == RT_E_CORRUPT ? RT_OK : err);
	}
	return RT_OK;
}
