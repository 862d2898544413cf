/*
 * store_generate.c - generates accounts in bulk. Table files are written in sorted order and moved
 * into the store, so that a hundred million events take minutes. The accounts of a shard are
 * interleaved, as if all had been used at the same time: the first event of each account, then the
 * second event of each, and so on.
 *
 * Account n is "account|acc-n". It has AccountOpened and then deposits of 100 cents, so its
 * balance after M events is (M - 1) * 100 cents. Records carry no command id.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/store.h"
#include "cmd/examples/account/account.h"
#include "cmd/examples/account/account.pb-c.h"
#include "persistence/cache/state_log.h"
#include "persistence/db.h"
#include "persistence/index/snapshots.h"
#include "persistence/table.h"
#include "proto/wire.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"
#include "sharding/replica/restart_mark.h"

#define DEPOSIT_CENTS 100u
#define FILE_RECORDS  1000000u /* of the log in one table file */
#define BLOCK_STATES  256u
#define STATE_BYTES   (64 + 4 * ACCOUNT_LEDGER_KEPT)

struct shard {
	uint32_t *accounts; /* their numbers, in the order of their names */
	uint64_t count;
};

/* Returns the number whose decimal text sorts next, among the numbers from 0 to count - 1. */
static uint64_t next_by_name(uint64_t number, uint64_t count)
{
	if (number > 0 && number * 10 < count) {
		return number * 10;
	}
	while (number % 10 == 9 || (number > 0 && number + 1 >= count)) {
		number /= 10;
	}
	return number + 1;
}

static void place(const struct options *options, struct shard *shards)
{
	struct bench_record record;
	for (int pass = 0; pass < 2; pass++) {
		uint64_t account = 0;
		for (uint64_t i = 0; i < options->entities; i++) {
			bench_pid(&record, account);
			struct shard *shard = &shards[record.shard];
			if (pass == 1) {
				shard->accounts[shard->count] = (uint32_t)account;
			}
			shard->count++;
			account = next_by_name(account, options->entities);
		}
		for (uint32_t i = 0; pass == 0 && i < BENCH_SHARDS; i++) {
			shards[i].accounts = calloc(shards[i].count + 1, sizeof(uint32_t));
			if (shards[i].accounts == NULL) {
				bench_fail("generate", "out of memory");
			}
			shards[i].count = 0;
		}
	}
}

static void make(struct bench_record *record, uint64_t account, uint64_t seq)
{
	bench_pid(record, account);
	uint8_t payload[32];
	uint8_t *at = payload;
	struct ps_event_out event = {.manifest = rt_bytes_str("AccountOpened"), .version = 1};
	if (seq > 1) {
		event.manifest = rt_bytes_str("MoneyDeposited");
		*at++ = 1 << 3; /* amount */
		at = pr_varint_put(at, DEPOSIT_CENTS);
		*at++ = 2 << 3; /* balance */
		at = pr_varint_put(at, (seq - 1) * DEPOSIT_CENTS);
	}
	event.payload = rt_bytes_of(payload, (size_t)(at - payload));
	struct ps_record head = {.term = 1,
		.kind = PS_KIND_COMMAND,
		.time_ms = UINT64_C(1790000000000) + seq * 1000,
		.pid = record->pid,
		.first_seq = seq,
		.event_count = 1};
	record->size = ps_record_size(&head, &event);
	ps_record_encode(record->bytes, &head, &event);
}

static void ingest(struct ps_table *table)
{
	struct rt_errinfo info = {0};
	bench_check("ingest", ps_table_ingest(table, &info), &info);
	ps_table_init(table, table->store, table->family, SIZE_MAX);
}

static void write_log(struct ps_store *store, uint32_t number, const struct shard *shard,
	const struct options *options)
{
	struct ps_table table;
	struct bench_record record;
	uint64_t offset = 0;
	ps_table_init(&table, store, PS_LOG, SIZE_MAX);
	for (uint64_t seq = 1; seq <= options->events; seq++) {
		for (uint64_t i = 0; i < shard->count; i++) {
			uint8_t key[PS_KEY_LOG];
			make(&record, shard->accounts[i], seq);
			ps_key_log(key, number, ++offset);
			ps_table_put(&table, rt_bytes_of(key, sizeof(key)),
				rt_bytes_of(record.bytes, record.size));
			if (offset % FILE_RECORDS == 0) {
				ingest(&table);
			}
		}
	}
	ingest(&table);
}

/* One row per account, behind the shard's watermark row, which sorts first. */
static void write_index(struct ps_store *store, uint32_t number, const struct shard *shard,
	const struct options *options)
{
	struct ps_table table;
	struct bench_record record;
	uint8_t watermark[8];
	uint8_t key[PS_KEY_NAMED];
	uint8_t *value = malloc(options->events * 12);
	if (value == NULL) {
		bench_fail("generate", "out of memory");
	}
	ps_table_init(&table, store, PS_INDEX, SIZE_MAX);
	ps_put_u16(key, number);
	key[2] = 0;
	ps_put_u64(watermark, shard->count * options->events);
	ps_table_put(&table, rt_bytes_of(key, 3), rt_bytes_of(watermark, sizeof(watermark)));
	for (uint64_t i = 0; i < shard->count; i++) {
		uint8_t *at = value;
		bench_pid(&record, shard->accounts[i]);
		for (uint64_t seq = 1; seq <= options->events; seq++) {
			at = pr_varint_put(at, seq == 1 ? i + 1 : shard->count);
			at = pr_varint_put(at, 1);
		}
		size_t size = ps_key_named(key, number, record.pid, 1);
		ps_table_put(
			&table, rt_bytes_of(key, size), rt_bytes_of(value, (size_t)(at - value)));
	}
	ingest(&table);
	free(value);
}

/* Returns the state of the shard's account number i after the event `seq`. */
static struct ps_snapshot state_at(
	const struct shard *shard, uint64_t i, uint64_t seq, uint8_t out[STATE_BYTES])
{
	Account__Kind kinds[ACCOUNT_LEDGER_KEPT];
	int64_t deltas[ACCOUNT_LEDGER_KEPT];
	Account__State state = ACCOUNT__STATE__INIT;
	state.open = true;
	state.last_seq = seq;
	state.deposits = seq - 1;
	state.balance = (int64_t)(state.deposits * DEPOSIT_CENTS);
	state.n_kept_kinds = state.n_kept_deltas =
		state.deposits < ACCOUNT_LEDGER_KEPT ? state.deposits : ACCOUNT_LEDGER_KEPT;
	for (size_t k = 0; k < state.n_kept_kinds; k++) {
		kinds[k] = ACCOUNT__KIND__DEPOSIT;
		deltas[k] = DEPOSIT_CENTS;
	}
	state.kept_kinds = kinds;
	state.kept_deltas = deltas;
	return (struct ps_snapshot){seq, state.deposits * shard->count + i + 1,
		account_aggregate.snapshot_version,
		rt_bytes_of(out, account__state__pack(&state, out))};
}

/* While memory is short, passivation writes a snapshot at every tenth event. So under a steady load
 * the snapshots are 0 to 9 events behind. */
static uint32_t snapshot_lag(const struct options *options, uint64_t i)
{
	return (uint32_t)(i % 10 % options->events);
}

static void write_snapshots(struct ps_store *store, uint32_t number, const struct shard *shard,
	const struct options *options)
{
	struct ps_table table;
	ps_table_init(&table, store, PS_SNAPSHOTS, SIZE_MAX);
	for (uint64_t i = 0; i < shard->count; i++) {
		struct bench_record record;
		uint8_t key[PS_KEY_NAMED], value[PS_SNAPSHOT_HEAD + STATE_BYTES];
		const struct ps_snapshot snapshot = state_at(shard, i,
			options->events - snapshot_lag(options, i), value + PS_SNAPSHOT_HEAD);
		bench_pid(&record, shard->accounts[i]);
		const size_t key_size = ps_snapshots_row(
			key, value, &(struct ps_id){.shard = number, .pid = record.pid}, &snapshot);
		ps_table_put(&table, rt_bytes_of(key, key_size),
			rt_bytes_of(value, PS_SNAPSHOT_HEAD + snapshot.state.size));
	}
	ingest(&table);
}

/* Writes the cache of states. Under a steady load, the shards' files are at all stages between two
 * compactions, so a share of the states that grows with the shard's number is written twice. */
static void write_states(struct ps_store *store, uint32_t number, const struct shard *shard,
	const struct options *options)
{
	struct ps_block_cursor end = {.name = ps_cache_name_of(store, number, PS_CACHE_STATES),
		.upto = shard->count * options->events};
	struct ps_block block = {0};
	end.file = ps_cache_open(&end.name, true);
	for (uint64_t left = shard->count + shard->count * number / BENCH_SHARDS; left-- > 0;) {
		const uint64_t i = left % shard->count;
		struct bench_record record;
		uint8_t bytes[STATE_BYTES];
		bench_pid(&record, shard->accounts[i]);
		(void)ps_state_log_put(&block, record.pid,
			&(struct ps_state){state_at(shard, i, options->events, bytes),
				snapshot_lag(options, i)});
		if (left % BLOCK_STATES == 0) {
			if (!ps_block_write(&end, &block)) {
				bench_fail("generate", "cannot write the cache of states");
			}
			block.size = 0;
		}
	}
	ps_block_clear(&block);
	ps_cache_release(end.file);
}

/* Writes the term of the records, this node's vote for itself, and the restart mark, without which
 * a node reads the whole log at its start. */
static void write_raft_rows(struct ps_store *store, uint32_t number, uint64_t last)
{
	struct rt_errinfo info = {0};
	uint8_t hard_key[SH_KEY_BYTES], mark_key[SH_KEY_BYTES], hard[SH_HARD_BYTES];
	const struct sh_mark mark = {.mark = last,
		.base.members = {.node = {1}, .count = 1, .voters = 1},
		.runs = &(struct sh_raft_run){.first = 1, .term = 1},
		.run_count = last > 0};
	struct ps_meta_row rows[] = {
		{sh_mark_hard_key(number, hard_key), rt_bytes_of(hard, sizeof(hard))},
		{sh_mark_key(number, mark_key), {0}}};
	sh_mark_hard_encode(1, 1, hard);
	bench_check("restart mark", sh_mark_encode(&mark, &rows[1].value), &info);
	bench_check("Raft rows", ps_store_append(store, NULL, 0, rows, 2, &info), &info);
	bench_check("Raft rows", ps_store_sync(store, &info), &info);
	rt_bytes_free(rows[1].value);
}

static struct ps_store *open_store(const char *dir, bool create)
{
	struct rt_errinfo info = {0};
	struct ps_store *store = NULL;
	struct ps_store_options options = {
		.dir = dir, .create = create, .shard_count = BENCH_SHARDS};
	bench_check("open", ps_store_open(&options, &store, &info), &info);
	return store;
}

void bench_generate(const struct options *options)
{
	if (options->entities > 100000000) {
		bench_fail("generate", "at most 100,000,000 entities");
	}
	uint64_t start = rt_clock_now_ns();
	struct shard *shards = calloc(BENCH_SHARDS, sizeof(*shards));
	struct ps_store *store = open_store(options->dir, true);
	if (shards == NULL || ps_store_last_offset(store, 0) != 0) {
		bench_fail(options->dir, "holds records already");
	}
	place(options, shards);
	for (uint32_t i = 0; i < BENCH_SHARDS; i++) {
		if (shards[i].count > 0) {
			write_log(store, i, &shards[i], options);
			write_index(store, i, &shards[i], options);
		}
		if (shards[i].count > 0 && options->snapshots) {
			write_snapshots(store, i, &shards[i], options);
		}
		write_raft_rows(store, i, shards[i].count * options->events);
	}
	/* Opening it again takes the positions from the rows. */
	ps_store_close(store);
	store = open_store(options->dir, false);
	uint64_t total = 0;
	for (uint32_t i = 0; i < BENCH_SHARDS; i++) {
		total += ps_store_last_offset(store, i);
		if (options->snapshots) {
			write_states(store, i, &shards[i], options);
		}
		free(shards[i].accounts);
	}
	ps_store_close(store);
	free(shards);
	if (total != options->entities * options->events) {
		bench_fail("generate", "the store holds another number of records");
	}
	double seconds = (double)(rt_clock_now_ns() - start) / 1e9;
	bench_print("generated", (double)total / seconds, "events/s", NULL);
	bench_print("generated_balance", (double)((options->events - 1) * DEPOSIT_CENTS), "cents",
		NULL);
}
