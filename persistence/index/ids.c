/* ids.c - iterates over the persistence ids in a shard's index. */
#include "persistence/index/ids.h"

#include <stdlib.h>

#include "persistence/db.h"

#define AROUND_PID (2u + 1u + 8u) /* bytes of an index key besides the pid; see key.h */

struct ps_ids {
	struct ps_iter iter;
	uint8_t key[PS_KEY_NAMED]; /* the shard, and the id that was returned last */
	size_t pid_size;
};

struct ps_ids *ps_ids_open(struct ps_store *store, uint32_t shard)
{
	struct ps_ids *ids = RT_MUST(calloc(1, sizeof(*ids)));
	uint8_t end[PS_KEY_NAMED + 1];
	/* A key is the shard number followed by a persistence id. Keys with a 0 byte after the
	 * shard number hold the shard's own state, not an entity, so start at the byte value 1. */
	*ps_put_u16(ids->key, shard) = 1;
	const struct ps_range range = {
		rt_bytes_of(ids->key, 3), ps_key_shard_end(end, shard), true, 0};
	ps_iter_init(&ids->iter, store, PS_INDEX, &range);
	return ids;
}

rt_err ps_ids_close(struct ps_ids *ids, struct rt_errinfo *info)
{
	const rt_err err = ps_iter_done(&ids->iter, info, "read index");
	free(ids);
	return err;
}

static struct rt_bytes ids_here(struct ps_ids *ids)
{
	ids->pid_size = 0;
	if (!ps_iter_valid(&ids->iter)) {
		return (struct rt_bytes){0};
	}
	struct rt_bytes key = ps_iter_key(&ids->iter);
	if (key.size > AROUND_PID && key.size <= PS_KEY_NAMED) {
		ids->pid_size = key.size - AROUND_PID;
		memcpy(ids->key + 2, key.data + 2, ids->pid_size);
	}
	return rt_bytes_of(ids->key + 2, ids->pid_size);
}

struct rt_bytes ps_ids_seek(struct ps_ids *ids, struct rt_bytes from)
{
	RT_ASSERT(from.size <= PS_PID_MAX);
	ids->key[2] = 1;
	if (from.size > 0) {
		memmove(ids->key + 2, from.data, from.size);
	}
	ps_iter_seek(&ids->iter, rt_bytes_of(ids->key, 2 + (from.size > 0 ? from.size : 1)));
	return ids_here(ids);
}

struct rt_bytes ps_ids_next(struct ps_ids *ids)
{
	size_t size = 2 + ids->pid_size;
	RT_ASSERT(ids->pid_size > 0);
	ps_iter_next(&ids->iter);
	if (ps_iter_valid(&ids->iter)) {
		struct rt_bytes key = ps_iter_key(&ids->iter);
		if (key.size == ids->pid_size + AROUND_PID &&
			memcmp(key.data, ids->key, size) == 0) {
			ids->key[size] = 1; /* skip the remaining rows of this entity */
			ps_iter_seek(&ids->iter, rt_bytes_of(ids->key, size + 1));
		}
	}
	return ids_here(ids);
}

uint64_t ps_ids_last_row(struct ps_ids *ids, struct rt_bytes pid)
{
	RT_ASSERT(pid.size <= PS_PID_MAX);
	uint8_t last[PS_KEY_NAMED];
	size_t size = ps_key_named(last, ps_get_u16(ids->key), pid, UINT64_MAX);
	ps_iter_seek_back(&ids->iter, rt_bytes_of(last, size));
	if (!rt_bytes_equal(ids_here(ids), pid)) {
		return 0;
	}
	return ps_get_u64(ps_iter_key(&ids->iter).data + size - 8);
}
