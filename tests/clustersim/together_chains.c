/* together_chains.c - follows each transaction's locks and verdicts in the truth, and checks that every
 * cut of the logs that a restore may choose can be completed to all parts or none. */
#include "persistence/timer.h"
#include "proto/shard_offsets.h"
#include "runtime/base/array.h"
#include "tests/clustersim/together.h"

#define CUTS 24u

struct chain {
	struct rt_bytes id; /* in hex, as in the names of its rows */
	uint32_t parts;
	/* The offsets of a part's records; 0 if it has no such record. */
	struct chain_link {
		uint32_t shard, code;
		uint64_t locked, ended, forgotten;
		bool has_row;
	} links[PR_PARTS_MAX];
};

struct cause {
	uint32_t shard, of_shard;
	uint64_t offset, of_offset;
};

void cs_chains_start(struct cs *cs)
{
	cs->together->chains = (struct ps_pid_table){.entry_size = sizeof(struct chain)};
}

/* ---- the truth ---- */

static void chains_take_row(struct cs *cs, uint32_t shard, const struct ps_timer *row)
{
	struct chain *chain = ps_pid_table_put(
		&cs->together->chains, rt_bytes_of(row->name.data, row->name.size - 2));
	struct chain_link *link = &chain->links[row->name.data[row->name.size - 1] - '0'];
	const bool is_set = row->due_ms != 0;
	CS_TRACE(cs, "g%u %s %.*s", shard,
		!is_set                 ? "clears"
		: row->payload.size > 0 ? "locks"
					: "has the verdict of",
		RT_BYTES_ARG(row->name));
	cs->together->rows += (uint32_t)is_set - link->has_row;
	link->has_row = is_set;
	link->forgotten = is_set ? 0 : cs->truth[shard].count;
}

static void chains_take_part(struct cs *cs, uint32_t shard, const struct ps_record *record,
	const struct ps_together *together)
{
	char id[2 * PR_TOGETHER_ID];
	struct ps_record prepared;
	rt_put_hex(id, rt_bytes_of(together->id, PR_TOGETHER_ID));
	struct chain *chain = ps_pid_table_put(&cs->together->chains, rt_bytes_of(id, sizeof(id)));
	struct chain_link *link = &chain->links[together->position];
	const bool locks = ps_together_prepared(record, &prepared);
	CS_CHECK(cs, link->ended == 0 && (!locks || link->locked == 0),
		"part %u of transaction %.32s IS DECIDED TWICE", together->position, id);
	chain->parts = together->parts;
	link->shard = shard;
	link->code = together->code;
	*(locks ? &link->locked : &link->ended) = cs->truth[shard].count;
	cs->stats->discarded += link->locked != 0 && together->code != 0;
	cs->stats->inherited += link->locked != 0 &&
				cs->truth[shard].records[link->locked - 1].term != record->term;
}

void cs_chains_record(struct cs *cs, uint32_t shard, const struct ps_record *record)
{
	struct rt_bytes rows = record->timers, packed;
	struct ps_together together;
	struct ps_timer row;
	if (ps_together_unpack(record->together, &together)) {
		chains_take_part(cs, shard, record, &together);
	}
	while (ps_timers_next(&rows, &packed, &row)) {
		if (rt_bytes_is(row.pid, PS_TOGETHER_PID)) {
			chains_take_row(cs, shard, &row);
		}
	}
}

/* ---- cuts: for each shard, the last offset that is kept ---- */

static bool chains_has(const uint64_t *cut, const struct chain_link *link, uint64_t offset)
{
	return offset != 0 && offset <= cut[link->shard];
}

/* A lock in the cut is sent on again. It must then get the verdict that is in the cut, if there is one. */
static void chains_check_cut(struct cs *cs, const struct chain *chain, const uint64_t *cut)
{
	bool has_effect = false, has_all = true;
	for (uint32_t i = 0; i < chain->parts; i++) {
		const struct chain_link *link = &chain->links[i];
		const bool is_ended = chains_has(cut, link, link->ended);
		const bool is_locked = !is_ended && chains_has(cut, link, link->locked);
		has_effect |= is_ended && link->code == 0;
		has_all &= is_ended ? link->code == 0 : is_locked && i + 1 < chain->parts;
		CS_CHECK(cs, !is_locked || !chains_has(cut, link + 1, link[1].forgotten),
			"A CUT HAS LOCK %u of transaction %.*s, and has forgotten its verdict", i,
			RT_BYTES_ARG(chain->id));
		cs->stats->cut_locks += is_locked;
	}
	CS_CHECK(cs, !has_effect || has_all, "A CUT HAS A HALF of transaction %.*s",
		RT_BYTES_ARG(chain->id));
}

static struct pr_shard_offsets chains_find_causes(
	const struct cs *cs, const struct ps_record *record)
{
	struct pr_shard_offsets causes = {0};
	struct ps_together together;
	if (ps_together_unpack(record->together, &together)) {
		causes.at[causes.count++] =
			(struct pr_shard_offset){together.cause_shard, together.cause_offset};
	} else if (rt_bytes_is(record->pid, PS_TOGETHER_PID) && record->depends_on.size > 0) {
		const char *wrong =
			pr_shard_offsets_parse(record->depends_on, cs->shape.shards, &causes);
		RT_ASSERT(wrong == NULL);
	}
	return causes;
}

/* Shortens the logs until each record that is kept has its cause. */
static void chains_close_cut(const struct cause *causes, size_t count, uint64_t *cut)
{
	for (bool is_closed = false; !is_closed;) {
		is_closed = true;
		for (const struct cause *cause = causes; cause < causes + count; cause++) {
			if (cause->offset <= cut[cause->shard] &&
				cause->of_offset > cut[cause->of_shard]) {
				cut[cause->shard] = cause->offset - 1;
				is_closed = false;
			}
		}
	}
}

/* The first cut has all records. In the others, some shards end at a random offset. */
void cs_chains_check(struct cs *cs)
{
	struct cause *causes = NULL;
	size_t count = 0, cap = 0;
	for (uint32_t shard = 0; shard < cs->shape.shards; shard++) {
		for (uint64_t offset = 1; offset <= cs->truth[shard].count; offset++) {
			const struct ps_record record = cs_truth_record(cs, shard, offset);
			const struct pr_shard_offsets found = chains_find_causes(cs, &record);
			for (uint32_t i = 0; i < found.count; i++) {
				RT_ARRAY_GROW(causes, cap, count + 1);
				causes[count++] = (struct cause){
					shard, found.at[i].shard, offset, found.at[i].offset};
			}
		}
	}
	for (uint32_t i = 0; i < CUTS; i++) {
		uint64_t cut[CS_SHARDS];
		const struct chain *chain;
		for (uint32_t shard = 0; shard < cs->shape.shards; shard++) {
			const uint64_t last = cs->truth[shard].count;
			cut[shard] = i > 0 && cs_chance(cs, 50) ? cs_below(cs, last + 1) : last;
		}
		chains_close_cut(causes, count, cut);
		for (size_t cursor = 0;
			(chain = ps_pid_table_next(&cs->together->chains, &cursor)) != NULL;) {
			chains_check_cut(cs, chain, cut);
		}
	}
	free(causes);
}
