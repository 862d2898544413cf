/* derived.c - reads the rows that are derived from the log: entity index, command ids and tags. */
#include <stdlib.h>

#include "persistence/db.h"
#include "persistence/index/id_list.h"
#include "proto/wire.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"

#define READAHEAD_BYTES (1024u * 1024u)

static uint64_t derived_mum(uint64_t a, uint64_t b)
{
	__extension__ typedef unsigned __int128 wide;
	wide product = (wide)a * b;
	return (uint64_t)product ^ (uint64_t)(product >> 64);
}

uint64_t ps_dedupe_hash(uint64_t entity, struct rt_bytes id)
{
	/* The multiply-and-fold hash of wyhash; part of the format on disk. */
	const uint64_t k0 = UINT64_C(0xa0761d6478bd642f);
	const uint64_t k1 = UINT64_C(0xe7037ed1a0b428db);
	uint64_t hash = derived_mum(id.size ^ k0, k1) ^ entity;
	for (size_t at = 0; at < id.size; at += 8) {
		uint8_t word[8] = {0};
		memcpy(word, id.data + at, id.size - at < 8 ? id.size - at : 8);
		hash = derived_mum(hash ^ ps_get_u64(word) ^ k0, k1);
	}
	return derived_mum(hash ^ k1, k0) >> 16 | (entity == 0 ? PS_DEDUPE_PLAIN : 0);
}

static bool derived_push(struct ps_offsets *list, uint64_t offset)
{
	if (!RT_ARRAY_RESERVE(list->at, list->cap, list->count + 1)) {
		return false;
	}
	list->at[list->count++] = offset;
	return true;
}

/* Moves the list to *out, or frees it after an error. Returns err. */
static rt_err derived_give(struct ps_offsets list, rt_err err, struct ps_offsets *out)
{
	if (err == RT_OK) {
		*out = list;
	} else {
		free(list.at);
	}
	return err;
}

static bool seek_back(struct ps_iter *iter, const uint8_t *key, size_t size)
{
	ps_iter_seek_back(iter, rt_bytes_of(key, size));
	return ps_iter_valid(iter);
}

/* ---- index ---- */

struct index_walk {
	uint64_t from_seq, watermark, next_seq; /* the next index row must begin at next_seq */
	struct ps_offsets list;
	/* A sweep that is removing records may have left gaps between the rows. The caller then
	 * checks for gaps. */
	bool sweeping;
};

/* Decodes the next record of an index row: its offset, stored as a delta from the previous one, and
 * its number of events. Returns false if the row is damaged. */
static bool next_record(const uint8_t **at, const uint8_t *end, uint64_t *offset, uint64_t *events)
{
	uint64_t delta = 0;
	*at = pr_varint_get(*at, end, &delta);
	*at = *at == NULL ? NULL : pr_varint_get(*at, end, events);
	*offset += delta;
	return *at != NULL && delta != 0 && *events <= PS_EVENTS_MAX;
}

/* Adds the offsets of the row's records that hold events from from_seq on to walk->list. */
static rt_err walk_row(struct index_walk *walk, uint64_t seq, struct rt_bytes value)
{
	const uint8_t *at = value.data;
	const uint8_t *end = at + value.size;
	uint64_t offset = 0;
	if (pr_varint_get(at, end, &offset) != NULL && offset > walk->watermark) {
		/* Stop at a row above the index watermark: the indexer is still writing it, or a
		 * crash interrupted that write. */
		return RT_E_FULL;
	}
	if (walk->next_seq != 0 && seq != walk->next_seq && !walk->sweeping) {
		return RT_E_CORRUPT; /* rows must follow each other without gap or overlap */
	}
	offset = 0;
	while (at < end) {
		uint64_t events;
		if (!next_record(&at, end, &offset, &events)) {
			return RT_E_CORRUPT;
		}
		seq += events;
		if (offset > walk->watermark || walk->list.count == walk->list.max) {
			return RT_E_FULL;
		}
		if (seq > walk->from_seq && events > 0 && !derived_push(&walk->list, offset)) {
			return RT_E_NOMEM;
		}
	}
	walk->next_seq = seq;
	return RT_OK;
}

/* Closes the iterator, and returns its error or else `err`, the result of decoding the rows.
 * RT_E_FULL only ends a walk, and becomes RT_OK. */
static rt_err index_end(struct ps_store *store, struct ps_iter *iter, const struct ps_id *entity,
	rt_err err, struct rt_errinfo *info)
{
	const rt_err ended = ps_iter_done(iter, info, "read index");
	if (ended != RT_OK || err == RT_OK || err == RT_E_FULL) {
		return ended;
	}
	return err == RT_E_CORRUPT
		       ? rt_errinfo_set(info, err, "%s: shard %u: damaged index row of %.*s",
				 store->db_dir, entity->shard, RT_BYTES_ARG(entity->pid))
		       : rt_errinfo_set(info, err, "out of memory");
}

rt_err ps_store_index(struct ps_store *store, const struct ps_id *entity, uint64_t from_seq,
	struct ps_offsets *out, struct rt_errinfo *info)
{
	struct index_walk walk = {.from_seq = from_seq,
		.watermark = ps_store_index_watermark(store, entity->shard),
		.list = {.max = out->max},
		.sweeping = store->shards[entity->shard].sweep.needed >
			    store->shards[entity->shard].sweep.applied};
	struct ps_iter iter;
	ps_iter_init_named(&iter, store, PS_INDEX, entity, 0, UINT64_MAX);
	uint8_t at[PS_KEY_NAMED];
	/* A load that starts at a snapshot usually needs only the entity's last index row. Reading
	 * that row alone avoids a change of the iterator's direction, which costs a second seek. */
	const size_t size = ps_key_named(at, entity->shard, entity->pid, UINT64_MAX - 1);
	if (from_seq > 1 && seek_back(&iter, at, size) && ps_iter_number(&iter) <= from_seq) {
		rt_err err = walk_row(&walk, ps_iter_number(&iter), ps_iter_value(&iter));
		return derived_give(walk.list, index_end(store, &iter, entity, err, info), out);
	}
	/* Find the row that contains from_seq, which begins at or before that number. */
	(void)ps_key_named(at, entity->shard, entity->pid, from_seq);
	if (from_seq <= 1 || !seek_back(&iter, at, size)) {
		ps_iter_rewind(&iter);
	}
	rt_err err = RT_OK;
	for (; ps_iter_valid(&iter); ps_iter_next(&iter)) {
		err = walk_row(&walk, ps_iter_number(&iter), ps_iter_value(&iter));
		if (err != RT_OK) {
			break;
		}
	}
	err = index_end(store, &iter, entity, err, info);
	return derived_give(walk.list, err, out);
}

/* Returns the offset of the first record in the iterator's current row, or 0 if the row is
 * damaged. */
static uint64_t row_offset(const struct ps_iter *iter)
{
	struct rt_bytes value = ps_iter_value(iter);
	uint64_t offset = 0;
	(void)pr_varint_get(value.data, value.data + value.size, &offset);
	return offset;
}

/* Seeks the entity's last index row whose first record is at or before the offset span->from, or
 * else its first row. The rows are keyed by sequence number, but their offsets ascend too, so a
 * binary search works. */
static void seek_offset(struct ps_iter *iter, const struct ps_entity_span *span)
{
	uint8_t key[PS_KEY_NAMED];
	size_t size = ps_key_named(key, span->shard, span->pid, UINT64_MAX);
	bool found = seek_back(iter, key, size);
	if (found && row_offset(iter) <= span->from) {
		return; /* The last row is the wanted one, as is usual near the log's end. */
	}
	uint64_t low = 0; /* bounds of the binary search, as sequence numbers */
	uint64_t high = found ? ps_iter_number(iter) - 1 : 0;
	while (low < high) {
		uint64_t middle = low + (high - low + 1) / 2;
		(void)ps_key_named(key, span->shard, span->pid, middle);
		if (!seek_back(iter, key, size) || row_offset(iter) <= span->from) {
			low = middle;
		} else {
			high = ps_iter_number(iter) - 1;
		}
	}
	(void)ps_key_named(key, span->shard, span->pid, low);
	if (!seek_back(iter, key, size)) {
		ps_iter_rewind(iter);
	}
}

/* Adds the offsets of the row's records that lie in the span. Returns RT_E_FULL if the span ends in
 * this row or the list is full. */
static rt_err derived_take_row(
	const struct ps_entity_span *span, struct rt_bytes value, struct ps_offsets *list)
{
	const uint8_t *at = value.data;
	const uint8_t *end = at + value.size;
	uint64_t offset = 0;
	while (at < end) {
		uint64_t events;
		if (!next_record(&at, end, &offset, &events)) {
			return RT_E_CORRUPT;
		}
		if (offset > span->upto || list->count == list->max) {
			return RT_E_FULL;
		}
		if (offset >= span->from && events > 0 && !derived_push(list, offset)) {
			return RT_E_NOMEM;
		}
	}
	return RT_OK;
}

rt_err ps_store_index_span(struct ps_store *store, const struct ps_entity_span *span,
	struct ps_offsets *out, struct rt_errinfo *info)
{
	const struct ps_id entity = {.shard = span->shard, .pid = span->pid};
	struct ps_entity_span want = *span;
	uint64_t watermark = ps_store_index_watermark(store, span->shard);
	want.upto = want.upto < watermark ? want.upto : watermark;
	struct ps_offsets list = {.max = out->max};
	struct ps_iter iter;
	ps_iter_init_named(&iter, store, PS_INDEX, &entity, 0, UINT64_MAX);
	seek_offset(&iter, &want);
	rt_err err = RT_OK;
	for (; err == RT_OK && ps_iter_valid(&iter); ps_iter_next(&iter)) {
		err = derived_take_row(&want, ps_iter_value(&iter), &list);
	}
	err = index_end(store, &iter, &entity, err, info);
	return derived_give(list, err, out);
}

/* ---- dedupe ---- */

static bool in_window(
	const struct ps_store *store, const struct ps_id *id, uint64_t offset, uint64_t watermark)
{
	uint64_t first = ps_store_first_offset(store, id->shard);
	return offset >= first && offset <= watermark &&
	       (offset + PS_DEDUPE_WINDOW > watermark || ps_id_is_lasting(id->bytes));
}

rt_err ps_store_dedupe_scan(struct ps_store *store, uint32_t shard, uint64_t after,
	ps_visit_id_fn *visit, void *arg, struct rt_errinfo *info)
{
	const uint64_t watermark = ps_store_index_watermark(store, shard);
	const uint64_t expired = watermark > PS_DEDUPE_WINDOW ? watermark - PS_DEDUPE_WINDOW : 0;
	const uint64_t trimmed = ps_store_first_offset(store, shard) - 1;
	struct ps_id_scan scan = {
		shard, expired > trimmed ? expired : trimmed, watermark, visit, arg};
	scan.after = after > scan.after ? after : scan.after;
	RT_TRY(ps_id_list_scan(store, &scan, info));
	if (scan.after >= watermark) {
		return RT_OK;
	}
	uint8_t low[PS_KEY_DEDUPE];
	uint8_t high[PS_KEY_DEDUPE];
	struct ps_range range = {ps_key_dedupe(low, shard, 0, 0),
		ps_key_dedupe(high, shard, UINT64_MAX >> 16, UINT64_MAX), true, READAHEAD_BYTES};
	struct ps_iter iter;
	ps_iter_init(&iter, store, PS_DEDUPE, &range);
	ps_iter_rewind(&iter);
	bool go = true;
	for (; go && ps_iter_valid(&iter); ps_iter_next(&iter)) {
		const uint8_t *key = ps_iter_key(&iter).data;
		uint64_t offset = ps_get_u64(key + 8);
		if (offset > scan.after && offset <= watermark) {
			uint64_t plain = ps_iter_value(&iter).size == 0 ? PS_DEDUPE_PLAIN : 0;
			go = visit(arg, ps_key_dedupe_hash(key) | plain, offset);
		}
	}
	return ps_iter_done(&iter, info, "scan command ids");
}

/* Reads the record that a dedupe row points to. Returns RT_E_NOTFOUND if the record belongs to
 * another command, or was trimmed meanwhile. */
static rt_err derived_take_record(struct ps_store *store, const struct ps_id *id, uint64_t offset,
	struct ps_found *out, struct rt_errinfo *info)
{
	struct ps_record record;
	RT_TRY(ps_store_get(store, id->shard, offset, &out->record, info));
	rt_err err = ps_record_decode(out->record, &record);
	if (err == RT_OK && rt_bytes_equal(record.command_id, id->bytes) &&
		rt_bytes_equal(record.pid, id->pid)) {
		out->offset = offset;
		return RT_OK;
	}
	rt_bytes_free(out->record);
	return err == RT_OK ? RT_E_NOTFOUND
			    : rt_errinfo_set(info, RT_E_CORRUPT,
				      "%s: shard %u offset %llu: the stored bytes are not a "
				      "record; the log is damaged",
				      store->db_dir, id->shard, (unsigned long long)offset);
}

/* Finds the command's newest record among the dedupe rows with this hash. The hash may be of the
 * current kind, or of the id alone (PS_DEDUPE_PLAIN) as earlier versions wrote it. */
static rt_err find_row(struct ps_store *store, const struct ps_id *id, uint64_t hash,
	struct ps_found *out, struct rt_errinfo *info)
{
	uint64_t watermark = ps_store_index_watermark(store, id->shard);
	uint8_t low[PS_KEY_DEDUPE];
	uint8_t high[PS_KEY_DEDUPE];
	struct ps_range range = {ps_key_dedupe(low, id->shard, hash, 0),
		ps_key_dedupe(high, id->shard, hash, UINT64_MAX), false, 0};
	struct ps_iter iter;
	ps_iter_init(&iter, store, PS_DEDUPE, &range);
	ps_iter_rewind(&iter);
	rt_err err = RT_E_NOTFOUND;
	for (; (err == RT_OK || err == RT_E_NOTFOUND) && ps_iter_valid(&iter);
		ps_iter_next(&iter)) {
		uint64_t offset = ps_get_u64(ps_iter_key(&iter).data + 8);
		bool plain = ps_iter_value(&iter).size == 0;
		if (plain != ((hash & PS_DEDUPE_PLAIN) != 0) ||
			(id->below != 0 && offset >= id->below) ||
			!in_window(store, id, offset, watermark)) {
			continue;
		}
		struct ps_found newer;
		rt_err taken = derived_take_record(store, id, offset, &newer, info);
		if (taken != RT_E_NOTFOUND) {
			if (err == RT_OK) {
				rt_bytes_free(out->record);
			}
			err = taken;
			*out = taken == RT_OK ? newer : (struct ps_found){0};
		}
	}
	rt_err ended = ps_iter_done(&iter, info, "look up command id");
	if (ended != RT_OK && err == RT_OK) {
		rt_bytes_free(out->record);
	}
	return ended != RT_OK ? ended : err;
}

rt_err ps_dedupe_find(struct ps_store *store, const struct ps_id *id, struct ps_found *out,
	struct rt_errinfo *info)
{
	uint64_t entity = rt_hash(id->pid.data, id->pid.size);
	rt_err err = find_row(store, id, ps_dedupe_hash(entity, id->bytes), out, info);
	return err != RT_E_NOTFOUND || id->skips_plain
		       ? err
		       : find_row(store, id, ps_dedupe_hash(0, id->bytes), out, info);
}

/* ---- tags ---- */

/* NOLINTNEXTLINE(readability-function-size): a range and where its rows go */
rt_err ps_store_tagged(struct ps_store *store, uint32_t shard, struct rt_bytes tag, uint64_t from,
	uint64_t upto, struct ps_offsets *out, struct rt_errinfo *info)
{
	RT_ASSERT(tag.size > 0 && tag.size <= PS_TAG_MAX);
	uint64_t watermark = ps_store_index_watermark(store, shard);
	upto = upto < watermark ? upto : watermark;
	if (from > upto) {
		*out = (struct ps_offsets){.max = out->max};
		return RT_OK;
	}
	struct ps_offsets list = {.max = out->max};
	struct ps_iter iter;
	rt_err err = RT_OK;
	ps_iter_init_named(&iter, store, PS_TAGS, &(struct ps_id){.shard = shard, .pid = tag}, from,
		upto == UINT64_MAX ? upto : upto + 1);
	ps_iter_rewind(&iter);
	for (; err == RT_OK && ps_iter_valid(&iter) && list.count < list.max; ps_iter_next(&iter)) {
		if (!derived_push(&list, ps_iter_number(&iter))) {
			err = rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
		}
	}
	rt_err ended = ps_iter_done(&iter, info, "read tags");
	return derived_give(list, ended != RT_OK ? ended : err, out);
}
