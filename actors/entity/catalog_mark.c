/* catalog_mark.c - records in a shard's log how many catalog entries a node must know before it
 * gives the shard's events to a worker (the "catalog mark"). */
#include "actors/entity/catalog_mark.h"

#include "actors/catalog/example_names.h"
#include "persistence/key.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

/* The key of the metadata row with a shard's catalog mark is this prefix with its NUL, then the
 * shard as a u16. Its value is a u64. A second row, with 'f' appended to the key, has the mark of
 * the shard's last fence: the record that stops a built-in example from writing
 * (example_names.h). */
static const char prefix[] = "catalog-mark";
#define KEY_BYTES (sizeof(prefix) + 3u)

static struct rt_bytes catalog_mark_key(
	const struct ac_shard *shard, bool is_fence, uint8_t key[KEY_BYTES])
{
	memcpy(key, prefix, sizeof(prefix));
	ps_put_u16(key + sizeof(prefix), (uint16_t)shard->index);
	key[KEY_BYTES - 1] = 'f';
	return rt_bytes_of(key, is_fence ? KEY_BYTES : KEY_BYTES - 1);
}

static void catalog_mark_take(struct ac_shard *shard, bool is_fence, uint64_t mark)
{
	shard->catalog_need = ac_catalog_need(shard->host->codec.registry, mark);
	if (is_fence) {
		ac_example_note_fence(shard->host->codec.registry, shard->catalog_need);
	}
}

static rt_err catalog_mark_load_row(struct ac_shard *shard, bool is_fence, struct rt_errinfo *info)
{
	uint8_t key[KEY_BYTES];
	struct rt_bytes value;
	rt_err err = ps_store_meta_get(
		shard->host->store, catalog_mark_key(shard, is_fence, key), &value, info);
	if (err != RT_OK) {
		return err == RT_E_NOTFOUND ? RT_OK : err;
	}
	if (value.size == sizeof(uint64_t)) {
		catalog_mark_take(shard, is_fence, ps_get_u64(value.data));
	} else {
		err = rt_errinfo_set(info, RT_E_CORRUPT,
			"the catalog marker of shard %u is corrupt", shard->index);
	}
	rt_bytes_free(value);
	return err;
}

rt_err ac_catalog_mark_load(struct ac_shard *shard, struct rt_errinfo *info)
{
	RT_TRY(catalog_mark_load_row(shard, true, info));
	return catalog_mark_load_row(shard, false, info);
}

uint64_t ac_catalog_mark_next(const struct ac_shard *shard)
{
	uint64_t count = ac_catalog_count(shard->host->codec.registry);
	bool is_new = shard->catalog_term != shard->term || count != shard->catalog_need.entries;
	/* The catalog mark is the number of catalog entries that the shard's leader knew. A leader
	 * whose copy of the catalog is shorter must not write a lower mark. */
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
	const struct rt_bytes mark = rt_bytes_of(value, sizeof(value));
	const bool is_fence = record->kind == PS_KIND_NOOP;
	RT_TRY(ps_round_add_meta(round, catalog_mark_key(shard, false, key), mark));
	if (is_fence) {
		RT_TRY(ps_round_add_meta(round, catalog_mark_key(shard, true, key), mark));
	}
	catalog_mark_take(shard, is_fence, record->catalog_mark);
	shard->catalog_term = record->term;
	return RT_OK;
}

bool ac_catalog_mark_is_reached(const struct ac_shard *shard)
{
	return ac_catalog_meets(shard->host->codec.registry, shard->catalog_need);
}

/* Appends a fence: a record that stops a built-in example from serving a type name that a worker is
 * taking over (example_names.h). `mark` is how many catalog entries a node must know from then on.
 * A late fence of one takeover must not lower the number that another takeover's fence has set. */
static bool catalog_mark_append_fence(struct ac_shard *shard, uint64_t mark)
{
	const uint64_t last = shard->catalog_need.entries;
	const struct ps_record fence = {.term = shard->term,
		.kind = PS_KIND_NOOP,
		.time_ms = ac_host_wall_ms(shard->host),
		.catalog_mark = mark > last ? mark : last};
	return ac_shard_append(shard, &fence, NULL) != 0;
}

void ac_catalog_mark_lead(struct ac_shard *shard)
{
	const uint64_t taken_at = ac_example_taken_at(shard->host->codec.registry);
	if (shard->catalog_need.entries < taken_at) {
		RT_ASSERT(catalog_mark_append_fence(shard, taken_at));
	}
}

void ac_catalog_mark_fence(struct ac_shard *shard, struct ac_call *call)
{
	const uint64_t mark = call->in.payload.size == 8 ? ps_get_u64(call->in.payload.data) : 0;
	if (ac_example_has_events(shard->host->codec.registry, call->in.type)) {
		ac_call_fail(call, TROUPE__CODE__CODE_CONFLICT, "the type has events");
		ac_answer(shard->host, call);
	} else if (!catalog_mark_append_fence(shard, mark)) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, 100, "no memory for the record");
		ac_answer(shard->host, call);
	} else {
		call->out.code = TROUPE__CODE__CODE_OK;
		ac_shard_hold(shard, AC_PENDING_RECORD, shard->tail, NULL, call);
	}
}
