/* The cache of states against a model, with evictions, compactions and reloads in any order. */
#include <stdio.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/hash.h"
#include "runtime/base/random.h"
#include "tests/support/shardbed.h"
#include "tests/support/test.h"

#define ENTITIES 3000u

static struct bed bed;
static struct model {
	struct rt_random random;
	uint64_t seqs[ENTITIES]; /* of the last state put, or 0 once it is forgotten */
	uint64_t last_seq, hits, wrong, file_bytes, compactions;
	bool is_quiet;
} model;

static void check(struct ac_shard *shard, struct rt_bytes pid, uint64_t seq)
{
	struct ps_state got;
	struct ac_state_place place;
	const bool at_once =
		ac_state_cache_get(shard, pid, rt_hash(pid.data, pid.size), &got, &place);
	if (at_once || ac_state_place_read(&place, pid, &got)) {
		model.hits++;
		model.wrong += got.snapshot.seq != seq || got.snapshot.state.size != seq % 900;
		rt_bytes_free(at_once ? (struct rt_bytes){0} : got.snapshot.state);
	} else {
		model.wrong += ac_state_cache_has(shard, rt_hash(pid.data, pid.size));
	}
}

static void step(struct bed *of, void *arg)
{
	static const uint8_t bytes[900];
	struct ac_shard *shard = &of->shard;
	(void)arg;
	for (int i = 0; i < 50; i++) {
		char name[32];
		const uint32_t entity = (uint32_t)(rt_random_next(&model.random) % ENTITIES);
		snprintf(name, sizeof(name), "account|%u", entity);
		const struct rt_bytes pid = rt_bytes_str(name);
		check(shard, pid, model.seqs[entity]);
		ac_state_cache_forget(shard, rt_hash(pid.data, pid.size));
		const uint64_t seq = model.seqs[entity] = i % 4 == 0 ? 0 : ++model.last_seq;
		if (seq != 0) {
			ac_state_cache_put(shard, pid, rt_hash(pid.data, pid.size),
				&(struct ps_state){{seq, 1, 1, rt_bytes_of(bytes, seq % 900)}, 0});
		}
	}
	model.compactions += shard->states.end.at < model.file_bytes;
	model.file_bytes = shard->states.end.at;
}

static void flush(struct bed *of, void *arg)
{
	(void)arg;
	ac_state_caches_flush(&of->host, false);
	model.is_quiet = of->shard.states.job == NULL;
}

static void reopen(struct bed *of, void *memory)
{
	of->host.memory_max = *(uint64_t *)memory;
	ac_state_cache_close(&of->shard);
	ac_state_cache_open(&of->shard, of->shard.committed);
}

static void settle(void)
{
	do {
		bed_do(&bed, flush, NULL);
	} while (!model.is_quiet);
}

static void run(uint64_t memory, uint32_t most_states, uint64_t most_bytes)
{
	model = (struct model){0};
	rt_random_seed(&model.random, memory);
	bed_open(&bed);
	bed_lead(&bed, 1);
	assert_int_equal(bed_ask(&bed, TROUPE__KIND__KIND_COMMAND, "a", "Open", "", NULL), 0);
	for (int round = 0; round < 40; round++) {
		const uint32_t count = bed.shard.states.index.count;
		assert_in_range(count, round > 0, most_states);
		assert_in_range(bed.shard.states.index.entry_bytes, 0, most_bytes);
		bed_do(&bed, reopen, &memory);
		settle();
		assert_int_equal(bed.shard.states.index.count, count);
		for (int i = 0; i < 30; i++) {
			bed_do(&bed, step, NULL);
		}
		settle();
	}
	bed_close(&bed);
	assert_int_equal(model.wrong, 0);
	assert_true(model.hits > 1000 && model.compactions > 2);
}

static void a_state_is_the_last_one_put(void **state)
{
	(void)state;
	run(64u << 20, ENTITIES, UINT64_MAX);
}

static void a_full_cache_evicts(void **state)
{
	(void)state;
	run(1, 768, 257 * 1024);     /* by the size of the states: 256 KiB, and the last one put */
	run(36000, 768, UINT64_MAX); /* by the size of the index */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_state_is_the_last_one_put),
		cmocka_unit_test(a_full_cache_evicts),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
