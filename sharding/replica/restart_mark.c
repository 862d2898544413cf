/* restart_mark.c - encodes and decodes a replica's metadata rows: the restart marker, and term and
 * vote. */
#include "sharding/replica/restart_mark.h"

#include <stdlib.h>

#include "persistence/store.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

#define VERSION    1u
#define HEAD_BYTES 46u /* size of the marker's fields before the first membership set */
#define HASH_BYTES 8u
#define RUN_BYTES  16u
#define COUNT_MAX  65535u

/* ---- keys and the hard state ---- */
static struct rt_bytes mark_key_of(const char name[4], uint32_t shard, uint8_t out[SH_KEY_BYTES])
{
	memcpy(out, name, 4);
	out[4] = (uint8_t)(shard >> 8);
	out[5] = (uint8_t)shard;
	return rt_bytes_of(out, SH_KEY_BYTES);
}

struct rt_bytes sh_mark_hard_key(uint32_t shard, uint8_t out[SH_KEY_BYTES])
{
	return mark_key_of("hard", shard, out);
}

struct rt_bytes sh_mark_key(uint32_t shard, uint8_t out[SH_KEY_BYTES])
{
	return mark_key_of("raft", shard, out);
}

void sh_mark_hard_encode(uint64_t term, uint64_t vote, uint8_t out[SH_HARD_BYTES])
{
	rt_put_le(rt_put_le(out, term, 8), vote, 8);
}

rt_err sh_mark_hard_decode(struct rt_bytes bytes, uint64_t *out_term, uint64_t *out_vote)
{
	if (bytes.size != SH_HARD_BYTES) {
		return RT_E_CORRUPT;
	}
	*out_term = rt_get_le(bytes.data, 8);
	*out_vote = rt_get_le(bytes.data + 8, 8);
	return RT_OK;
}

/* ---- encode ---- */
void sh_mark_of(const struct sh_raft *raft, uint64_t mark, struct sh_mark *out)
{
	RT_ASSERT(mark >= raft->floor && mark <= raft->last);
	*out = (struct sh_mark){.state = SH_MARK_NORMAL,
		.floor = raft->floor,
		.floor_term = sh_raft_term_at(raft, raft->floor),
		.mark = mark,
		.base = *sh_raft_members_at(raft, raft->floor)};
	uint32_t i = 0;
	while (i < raft->changes.set_count && raft->changes.sets[i].index <= raft->floor) {
		i++;
	}
	out->sets = raft->changes.sets + i;
	while (i < raft->changes.set_count && raft->changes.sets[i].index <= mark) {
		i++;
		out->set_count++;
	}
	i = 0;
	while (i < raft->changes.run_count && raft->changes.runs[i].first <= raft->floor) {
		i++;
	}
	out->runs = raft->changes.runs + i;
	while (i < raft->changes.run_count && raft->changes.runs[i].first <= mark) {
		i++;
		out->run_count++;
	}
}

static uint8_t *put_set(uint8_t *at, const struct sh_raft_set *set)
{
	at = rt_put_le(at, set->index, 8);
	return at + sh_members_encode(&set->members, at);
}

rt_err sh_mark_encode(const struct sh_mark *mark, struct rt_bytes *out)
{
	RT_ASSERT(mark->set_count <= COUNT_MAX && mark->run_count <= COUNT_MAX);
	size_t most = HEAD_BYTES + (1u + mark->set_count) * (8u + SH_MEMBERS_BYTES) +
		      (size_t)mark->run_count * RUN_BYTES + HASH_BYTES;
	uint8_t *bytes = malloc(most);
	if (bytes == NULL) {
		return RT_E_NOMEM;
	}
	uint8_t *at = bytes;
	*at++ = VERSION;
	*at++ = (uint8_t)mark->state;
	at = rt_put_le(at, mark->floor, 8);
	at = rt_put_le(at, mark->floor_term, 8);
	at = rt_put_le(at, mark->mark, 8);
	at = rt_put_le(at, mark->vote_floor.index, 8);
	at = rt_put_le(at, mark->vote_floor.term, 8);
	at = rt_put_le(at, mark->set_count, 2);
	at = rt_put_le(at, mark->run_count, 2);
	at = put_set(at, &mark->base);
	for (uint32_t i = 0; i < mark->set_count; i++) {
		at = put_set(at, &mark->sets[i]);
	}
	for (uint32_t i = 0; i < mark->run_count; i++) {
		at = rt_put_le(at, mark->runs[i].first, 8);
		at = rt_put_le(at, mark->runs[i].term, 8);
	}
	at = rt_put_le(at, rt_hash(bytes, (size_t)(at - bytes)), 8);
	*out = rt_bytes_of(bytes, (size_t)(at - bytes));
	return RT_OK;
}

/* ---- decode ---- */
static bool mark_take_set(struct rt_bytes *rest, struct sh_raft_set *out)
{
	if (rest->size < 10) {
		return false;
	}
	size_t size = 10u + 8u * rest->data[8];
	if (rest->size < size ||
		sh_members_decode(rt_bytes_of(rest->data + 8, size - 8), &out->members) != RT_OK) {
		return false;
	}
	out->index = rt_get_le(rest->data, 8);
	*rest = rt_bytes_of(rest->data + size, rest->size - size);
	return true;
}

static bool take_sets(struct rt_bytes *rest, struct sh_mark *mark, struct sh_raft_set *sets)
{
	if (!mark_take_set(rest, &mark->base) || mark->base.index > mark->floor) {
		return false;
	}
	uint64_t last = mark->floor;
	for (uint32_t i = 0; i < mark->set_count; i++) {
		if (!mark_take_set(rest, &sets[i]) || sets[i].index <= last ||
			sets[i].index > mark->mark || sets[i].members.count == 0) {
			return false;
		}
		last = sets[i].index;
	}
	return true;
}

static bool take_runs(struct rt_bytes *rest, const struct sh_mark *mark, struct sh_raft_run *runs)
{
	if (rest->size != (size_t)mark->run_count * RUN_BYTES) {
		return false;
	}
	struct sh_raft_run last = {mark->floor, mark->floor_term};
	for (uint32_t i = 0; i < mark->run_count; i++) {
		runs[i].first = rt_get_le(rest->data + i * RUN_BYTES, 8);
		runs[i].term = rt_get_le(rest->data + i * RUN_BYTES + 8, 8);
		if (runs[i].first <= last.first || runs[i].first > mark->mark ||
			runs[i].term <= last.term) {
			return false;
		}
		last = runs[i];
	}
	/* Every log entry has a term above 0. So if the restart marker covers the log from index 1,
	 * its first listed term must begin at index 1. */
	return mark->floor > 0 || mark->mark == 0 || (mark->run_count > 0 && runs[0].first == 1);
}

static bool head_ok(struct rt_bytes bytes, struct sh_mark *out)
{
	if (bytes.size < HEAD_BYTES + HASH_BYTES || bytes.data[0] != VERSION ||
		bytes.data[1] >= SH_MARK_STATES) {
		return false;
	}
	size_t size = bytes.size - HASH_BYTES;
	if (rt_get_le(bytes.data + size, 8) != rt_hash(bytes.data, size)) {
		return false;
	}
	*out = (struct sh_mark){.state = (enum sh_mark_state)bytes.data[1],
		.floor = rt_get_le(bytes.data + 2, 8),
		.floor_term = rt_get_le(bytes.data + 10, 8),
		.mark = rt_get_le(bytes.data + 18, 8),
		.vote_floor = {rt_get_le(bytes.data + 26, 8), rt_get_le(bytes.data + 34, 8)},
		.set_count = (uint32_t)rt_get_le(bytes.data + 42, 2),
		.run_count = (uint32_t)rt_get_le(bytes.data + 44, 2)};
	return out->floor <= out->mark && (out->floor == 0) == (out->floor_term == 0);
}

rt_err sh_mark_decode(struct rt_bytes bytes, struct sh_mark *out)
{
	struct sh_mark mark;
	if (!head_ok(bytes, &mark)) {
		return RT_E_CORRUPT;
	}
	struct sh_raft_set *sets =
		calloc(1, mark.set_count * sizeof(struct sh_raft_set) +
				  mark.run_count * sizeof(struct sh_raft_run) + 1u);
	if (sets == NULL) {
		return RT_E_NOMEM;
	}
	struct sh_raft_run *runs = (struct sh_raft_run *)(void *)(sets + mark.set_count);
	struct rt_bytes rest =
		rt_bytes_of(bytes.data + HEAD_BYTES, bytes.size - HEAD_BYTES - HASH_BYTES);
	if (!take_sets(&rest, &mark, sets) || !take_runs(&rest, &mark, runs)) {
		free(sets);
		return RT_E_CORRUPT;
	}
	mark.memory = sets;
	mark.sets = sets;
	mark.runs = runs;
	*out = mark;
	return RT_OK;
}

rt_err sh_mark_with_amnesia(struct rt_bytes row, struct rt_bytes *out)
{
	struct sh_mark mark = {0};
	RT_TRY(row.size > 0 ? sh_mark_decode(row, &mark) : RT_OK);
	mark.vote_floor = (struct sh_raft_entry_id){.term = SH_TERM_UNKNOWN};
	const rt_err err = sh_mark_encode(&mark, out);
	sh_mark_clear(&mark);
	return err;
}

rt_err sh_mark_store_amnesia(struct ps_store *store, struct rt_errinfo *info)
{
	for (uint32_t group = 0; group < ps_store_log_count(store); group++) {
		uint8_t key[SH_KEY_BYTES];
		struct ps_meta_row row = {.key = sh_mark_key(group, key)};
		struct rt_bytes old = {0};
		rt_err err = ps_store_meta_get(store, row.key, &old, NULL);
		err = err == RT_OK || err == RT_E_NOTFOUND ? sh_mark_with_amnesia(old, &row.value)
							   : err;
		rt_bytes_free(old);
		if (err != RT_OK) {
			return rt_errinfo_set(
				info, err, "shard %u: cannot read the restart marker", group);
		}
		err = ps_store_append(store, NULL, 0, &row, 1, info);
		rt_bytes_free(row.value);
		RT_TRY(err);
	}
	return ps_store_sync(store, info);
}

uint64_t sh_mark_term_at(const struct sh_mark *mark, uint64_t index)
{
	uint64_t term = mark->floor_term;
	for (uint32_t i = 0; i < mark->run_count && mark->runs[i].first <= index; i++) {
		term = mark->runs[i].term;
	}
	return term;
}

bool sh_mark_contradicts(struct ps_store *store, uint32_t shard, uint64_t index, uint64_t term)
{
	uint8_t key[SH_KEY_BYTES];
	struct rt_bytes row = {0}, hard = {0};
	struct sh_mark mark = {0};
	uint64_t newest = 0, vote;
	const bool is_known =
		ps_store_meta_get(store, sh_mark_key(shard, key), &row, NULL) == RT_OK &&
		ps_store_meta_get(store, sh_mark_hard_key(shard, key), &hard, NULL) == RT_OK &&
		sh_mark_decode(row, &mark) == RT_OK &&
		sh_mark_hard_decode(hard, &newest, &vote) == RT_OK && mark.state == SH_MARK_NORMAL;
	const uint64_t own = sh_mark_term_at(&mark, index);
	const bool differs = index < mark.floor   ? term > own
			     : index <= mark.mark ? term != own
						  : term < own || (term > own && term > newest);
	sh_mark_clear(&mark);
	rt_bytes_free(row);
	rt_bytes_free(hard);
	return is_known && differs;
}

void sh_mark_clear(struct sh_mark *mark)
{
	free(mark->memory);
	*mark = (struct sh_mark){0};
}
