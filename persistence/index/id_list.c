/* id_list.c - encodes and scans the lists of command ids. */
#include "persistence/index/id_list.h"

#include <stdlib.h>

#include "proto/wire.h"

#define AHEAD      16u /* how many records ahead encoding prefetches */
#define HASH_BYTES 6u
#define VARINT_MAX 10u

struct rt_bytes ps_id_list_encode(
	uint64_t after, const struct ps_staged *const *records, size_t count)
{
	uint8_t *list = RT_MUST(malloc(8 + count * (VARINT_MAX + HASH_BYTES)));
	uint8_t *at = ps_put_u64(list, after);
	for (size_t i = 0; i < count; i++) {
		__builtin_prefetch(records[i + AHEAD < count ? i + AHEAD : i]);
		if (records[i]->has_id) {
			at = pr_varint_put(at, records[i]->offset - after);
			at = ps_put_u16(at, (uint16_t)(records[i]->hash >> 32));
			at = ps_put_u32(at, (uint32_t)records[i]->hash);
			after = records[i]->offset;
		}
	}
	return rt_bytes_of(list, (size_t)(at - list));
}

/* Visits the command id hashes in one stored list, which covers one chunk of indexed records.
 * `last` is that chunk's last offset. Returns false if the scan must stop. */
static bool id_list_visit(struct ps_id_scan *scan, uint64_t last, struct rt_bytes list)
{
	if (list.size < 8 || ps_get_u64(list.data) > scan->after) {
		return false;
	}
	uint64_t offset = ps_get_u64(list.data);
	const uint8_t *end = list.data + list.size;
	for (const uint8_t *at = list.data + 8; at < end; at += HASH_BYTES) {
		uint64_t distance = 0;
		at = pr_varint_get(at, end, &distance);
		if (at == NULL || (size_t)(end - at) < HASH_BYTES) {
			return false;
		}
		offset += distance;
		/* Lists overlap where records were indexed again after a crash. */
		if (offset <= scan->after || offset > scan->upto) {
			continue;
		}
		const uint64_t hash = (uint64_t)ps_get_u16(at) << 32 | ps_get_u32(at + 2);
		scan->after = scan->visit(scan->arg, hash, offset) ? offset : scan->upto;
	}
	scan->after = last > scan->after ? last : scan->after;
	return scan->after < scan->upto;
}

rt_err ps_id_list_scan(struct ps_store *store, struct ps_id_scan *scan, struct rt_errinfo *info)
{
	uint8_t low[PS_KEY_ID_LIST];
	uint8_t high[PS_KEY_ID_LIST];
	struct ps_iter iter;
	/* No fixed readahead: it would apply to each table file, of which the lists are a
	 * sliver. */
	ps_iter_init(&iter, store, PS_DEDUPE,
		&(struct ps_range){ps_key_id_list(low, scan->shard, scan->after + 1),
			ps_key_id_list(high, scan->shard, UINT64_MAX), true, 0});
	ps_iter_rewind(&iter);
	while (ps_iter_valid(&iter) && ps_iter_key(&iter).size == PS_KEY_ID_LIST &&
		id_list_visit(scan, ps_get_u64(ps_iter_key(&iter).data + PS_KEY_DEDUPE),
			ps_iter_value(&iter))) {
		ps_iter_next(&iter);
	}
	return ps_iter_done(&iter, info, "scan command ids");
}
