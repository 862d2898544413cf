/* catalog_mark.c - writes, stores and checks a shard's catalog mark. */
#include "actors/entity/catalog_mark.h"

#include "actors/catalog/example_names.h"
#include "persistence/key.h"
#include "proto/troupe.pb-c.h"

/* A row's key is this prefix with its NUL, then the shard as a u16. Its value is a u64. */
static const char prefix[] = "catalog-mark";
#define KEY_BYTES (sizeof(prefix) + 2u)

static struct rt_bytes catalog_mark_key(const struct ac_shard *shard, uint8_t key[KEY_BYTES])
{
	memcpy(key, prefix, sizeof(prefix));
	ps_put_u16(key + sizeof(prefix), (uint16_t)shard->index);
	return rt_bytes_of(key, KEY_BYTES);
}

rt_err ac_catalog_mark_load(struct ac_shard *shard, struct rt_errinfo *info)
{
	uint8_t key[KEY_BYTES];
	struct rt_bytes value;
	rt_err err =
		ps_store_meta_get(shard->host->store, catalog_mark_key(shard, key), &value, info);
	if (err != RT_OK) {
		return err == RT_E_NOTFOUND ? RT_OK : err;
	}
	if (value.size == sizeof(uint64_t)) {
		shard->catalog_need =
			ac_catalog_need(shard->host->codec.registry, ps_get_u64(value.data));
	} else {
		err = rt_errinfo_set(info, RT_E_CORRUPT,
			"the catalog marker of shard %u is corrupt", shard->index);
	}
	rt_bytes_free(value);
	return err;
}

uint64_t ac_catalog_mark_next(const struct ac_shard *shard)
{
	uint64_t count = ac_catalog_count(shard->host->codec.registry);
	bool is_new = shard->catalog_term != shard->term || count != shard->catalog_need.entries;
	/* A copy that is behind must not lower the mark. */
	return is_new && ac_catalog_mark_is_reached(shard) ? count : 0;
}

rt_err ac_catalog_mark_note(
	struct ac_shard *shard, struct ps_round *round, const struct ps_record *record)
{
	uint8_t key[KEY_BYTES], value[sizeof(uint64_t)];
	if (record->catalog_mark == 0) {
		return RT_OK;
	}
	ps_put_u64(value, record->catalog_mark);
	RT_TRY(ps_round_add_meta(
		round, catalog_mark_key(shard, key), rt_bytes_of(value, sizeof(value))));
	shard->catalog_need = ac_catalog_need(shard->host->codec.registry, record->catalog_mark);
	shard->catalog_term = record->term;
	return RT_OK;
}

bool ac_catalog_mark_is_reached(const struct ac_shard *shard)
{
	return ac_catalog_meets(shard->host->codec.registry, shard->catalog_need);
}

void ac_catalog_mark_fence(struct ac_shard *shard, struct ac_call *call)
{
	const struct ps_record fence = {.term = shard->term,
		.kind = PS_KIND_NOOP,
		.time_ms = ac_host_wall_ms(shard->host),
		.catalog_mark = call->in.payload.size == 8 ? ps_get_u64(call->in.payload.data) : 0};
	if (ac_example_has_events(shard->host->codec.registry, call->in.type)) {
		ac_call_fail(call, TROUPE__CODE__CODE_CONFLICT, "the type has events");
		ac_answer(shard->host, call);
	} else if (ac_shard_append(shard, &fence, NULL) == 0) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, 100, "no memory for the record");
		ac_answer(shard->host, call);
	} else {
		call->out.code = TROUPE__CODE__CODE_OK;
		ac_shard_hold(shard, AC_PENDING_RECORD, shard->tail, NULL, call);
	}
}
