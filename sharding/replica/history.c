/* history.c - caches history marks, and finds the first record of a term by binary search in the
 * log. */
#include "sharding/replica/history.h"

#include <stdlib.h>
#include <string.h>

#include "persistence/record.h"
#include "proto/position.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

struct known {
	uint64_t first, upto; /* upto is 0 in an unused entry */
	uint32_t mark;
};

struct sh_history {
	struct sh_history_options options;
	struct known known[][SH_HISTORY_KNOWN]; /* by shard, newest entry first */
};

struct sh_history *sh_history_new(const struct sh_history_options *options)
{
	struct sh_history *history = RT_MUST(
		calloc(1, sizeof(*history) + options->shard_count * sizeof(*history->known)));
	history->options = *options;
	return history;
}

/* Returns the offset under which the history mark of `offset` (a hash of its term's first record)
 * is cached, or 0 if `offset` is not committed on this node. All offsets of the newest term have
 * the same mark, so they all map to that term's first known offset. */
static uint64_t history_representative(
	const struct sh_history_options *options, uint32_t shard, uint64_t offset)
{
	uint64_t since, upto, again;
	do { /* Reread until both values are consistent: an install may replace the log. */
		since = atomic_load_explicit(&options->since[shard], memory_order_acquire);
		upto = atomic_load_explicit(&options->committed[shard], memory_order_acquire);
		again = atomic_load_explicit(&options->since[shard], memory_order_acquire);
	} while (again != since);
	if (offset > upto) {
		return 0;
	}
	return offset < since ? offset : since;
}

enum sh_history_answer sh_history_mark(
	struct sh_history *history, uint32_t shard, uint64_t offset, uint32_t *out_mark)
{
	*out_mark = 0;
	RT_ASSERT(shard < history->options.shard_count);
	if (offset == 0) {
		return SH_HISTORY_KNOWN_MARK;
	}
	uint64_t at = history_representative(&history->options, shard, offset);
	if (at == 0) {
		return SH_HISTORY_AHEAD;
	}
	const struct known *known = history->known[shard];
	for (uint32_t i = 0; i < SH_HISTORY_KNOWN; i++) {
		if (known[i].first <= at && at <= known[i].upto) {
			*out_mark = known[i].mark;
			return SH_HISTORY_KNOWN_MARK;
		}
	}
	return SH_HISTORY_UNREAD;
}

uint32_t sh_history_mark_of(struct rt_bytes record)
{
	uint32_t mark = (uint32_t)(rt_hash_mix(rt_hash(record.data, record.size)) & PR_MARK_MAX);
	return mark + (mark == 0);
}

/* ---- reading ---- */
static rt_err term_at(struct ps_store *store, uint32_t shard, uint64_t offset, uint64_t *out_term,
	uint32_t *out_mark, struct rt_errinfo *info)
{
	struct rt_bytes bytes;
	struct ps_record record;
	RT_TRY(ps_store_get(store, shard, offset, &bytes, info));
	rt_err err = ps_record_peek(bytes, &record);
	*out_term = record.term;
	*out_mark = sh_history_mark_of(bytes);
	rt_bytes_free(bytes);
	return err == RT_OK ? RT_OK
			    : rt_errinfo_set(info, err,
				      "shard %u: offset %llu: the log record is damaged", shard,
				      (unsigned long long)offset);
}

/* Terms never fall, so a binary search finds the first offset of the term at place->upto. */
static rt_err history_find(
	struct ps_store *store, struct sh_history_place *place, struct rt_errinfo *info)
{
	uint64_t low = 1;
	uint64_t high = place->upto, wanted, term;
	uint32_t mark;
	RT_TRY(term_at(store, place->shard, high, &wanted, &place->mark, info));
	/* Probe high - 1 first, because the term nearly always begins at `high`. */
	for (uint64_t look = high - 1; low < high; look = low + (high - low) / 2) {
		RT_TRY(term_at(store, place->shard, look, &term, &mark, info));
		if (term == wanted) {
			high = look;
			place->mark = mark;
		} else {
			low = look + 1;
		}
	}
	place->first = high;
	return RT_OK;
}

rt_err sh_history_first_record(struct ps_store *store, uint32_t shard, uint64_t offset,
	struct rt_bytes *out, struct rt_errinfo *info)
{
	struct sh_history_place place = {.shard = shard, .upto = offset};
	RT_TRY(history_find(store, &place, info));
	return ps_store_get(store, shard, place.first, out, info);
}

static void history_work(struct ps_job *job, struct ps_store *store)
{
	struct sh_history_read *read = (struct sh_history_read *)job;
	for (uint32_t i = 0; read->err == RT_OK && i < read->count; i++) {
		read->err = history_find(store, &read->places[i], &read->info);
	}
}

void sh_history_want(
	struct sh_history *history, struct sh_history_read *read, uint32_t shard, uint64_t offset)
{
	uint64_t at = history_representative(&history->options, shard, offset);
	RT_ARRAY_GROW(read->places, read->cap, read->count + 1);
	read->job.work = history_work;
	read->places[read->count++] =
		(struct sh_history_place){.shard = shard, .upto = at == 0 ? offset : at};
}

void sh_history_learn(struct sh_history *history, struct sh_history_read *read)
{
	for (uint32_t i = 0; read->err == RT_OK && i < read->count; i++) {
		const struct sh_history_place *place = &read->places[i];
		struct known *known = history->known[place->shard];
		uint32_t at = 0;
		while (at < SH_HISTORY_KNOWN - 1 && known[at].first != place->first) {
			at++;
		}
		uint64_t upto = known[at].first == place->first && known[at].upto > place->upto
					? known[at].upto
					: place->upto;
		memmove(known + 1, known, at * sizeof(*known));
		known[0] = (struct known){place->first, upto, place->mark};
	}
	free(read->places);
	read->places = NULL;
	read->count = read->cap = 0;
}
