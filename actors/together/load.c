/*
 * load.c - reads a shard's locks and verdicts, and the holds of imports, before it serves under a new
 * leader.
 *
 * The rows in the store reflect the log up to the index watermark. The later records are read as
 * well, so that a change of leader does not wait for the indexer.
 */
#include "actors/entity/import_hold.h"
#include "actors/together/together_core.h"
#include "persistence/index/timer_rows.h"
#include "persistence/pid_table.h"
#include "runtime/base/log.h"

#define RETRY_MS 250u
#define WARN_MS  60000u

struct load_row {
	struct rt_bytes name;
	struct rt_bytes packed; /* owned; empty if the row has been cleared */
	uint64_t offset;
};

struct ac_load {
	struct ps_job job; /* must be first */
	struct ac_together *home;
	struct ac_shard *shard;
	uint32_t index, resets;
	uint64_t upto;
	uint64_t timers_upto; /* no record after this offset has timer rows */
	bool is_running, is_dropped;
	uint64_t retry_ms, warned_ms;
	/* The reader thread owns these fields while the job runs. */
	struct ps_pid_table rows;
	rt_err err;
	struct rt_errinfo info;
};

/* ---- on a reader thread ---- */

static void load_clear(struct ac_load *load)
{
	struct load_row *row;
	for (size_t cursor = 0; (row = ps_pid_table_next(&load->rows, &cursor)) != NULL;) {
		rt_bytes_free(row->packed);
	}
	ps_pid_table_clear(&load->rows);
	load->rows = (struct ps_pid_table){.entry_size = sizeof(*row)};
}

static bool load_visit_row(void *arg, const struct ps_timer_row *stored)
{
	struct ac_load *load = arg;
	struct load_row *row = ps_pid_table_put(&load->rows, stored->timer.name);
	rt_bytes_free(row->packed);
	row->packed =
		stored->timer.due_ms != 0 ? rt_bytes_dup(stored->packed) : (struct rt_bytes){0};
	row->offset = ps_ticket_offset(stored->ticket);
	return true;
}

static bool load_visit_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct ac_load *load = arg;
	struct ps_timer_row row = {.ticket = ps_ticket(offset, 0)};
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		load->err = rt_errinfo_set(&load->info, RT_E_CORRUPT,
			"the record at offset %llu cannot be decoded", (unsigned long long)offset);
		return false;
	}
	while (ps_timers_next(&record.timers, &row.packed, &row.timer)) {
		if (rt_bytes_is(row.timer.pid, PS_TOGETHER_PID) ||
			rt_bytes_is(row.timer.pid, AC_REPLACING_PID)) {
			(void)load_visit_row(load, &row);
		}
	}
	return true;
}

/* Reads the shard's transaction locks and verdicts: first from the index, and then from the records
 * that are not indexed yet. Starts over if the index advances meanwhile, because a sweep may
 * rewrite records once they are indexed. */
static void load_work(struct ps_job *job, struct ps_store *store)
{
	struct ac_load *load = (struct ac_load *)job;
	const struct ps_timer_walk walk = {store, load->index, load_visit_row, load, &load->info};
	uint64_t indexed;
	do {
		indexed = ps_store_index_watermark(store, load->index);
		load_clear(load);
		load->err = RT_OK;
		rt_err err =
			ps_timers_named(&walk, rt_bytes_str(PS_TOGETHER_PID), (struct rt_bytes){0});
		if (err == RT_OK) {
			err = ps_timers_named(
				&walk, rt_bytes_str(AC_REPLACING_PID), (struct rt_bytes){0});
		}
		if (err == RT_OK && indexed < load->timers_upto) {
			err = ps_store_read(store, load->index, indexed + 1, load->timers_upto,
				load_visit_record, load, &load->info);
		}
		load->err = err != RT_OK ? err : load->err;
	} while (indexed < load->timers_upto &&
		 indexed != ps_store_index_watermark(store, load->index));
}

/* ---- on the shard's thread ---- */

static void load_free(struct ac_load *load)
{
	load_clear(load);
	free(load);
}

void ac_load_drop(struct ac_shard_txns *txns)
{
	struct ac_load *load = txns->load;
	txns->load = NULL;
	if (load != NULL && load->is_running) {
		load->is_dropped = true;
	} else if (load != NULL) {
		load_free(load);
	}
}

static void load_retry_later(struct ac_load *load)
{
	const uint64_t now_ms = ac_together_now_ms(load->home);
	const bool is_expected = load->err == RT_E_FULL || load->err == RT_E_CLOSED ||
				 load->resets != load->shard->resets;
	if (!is_expected && (load->warned_ms == 0 || now_ms >= load->warned_ms + WARN_MS)) {
		load->warned_ms = now_ms;
		rt_log(RT_LOG_ERROR, "together",
			"shard %u is not served, because its locks cannot be read: %s", load->index,
			load->info.text);
	}
	load->retry_ms = now_ms + RETRY_MS;
	ac_together_wake(load->home);
}

static void load_done(struct ps_job *job)
{
	struct ac_load *load = (struct ac_load *)job;
	load->is_running = false;
	if (load->is_dropped) {
		load_free(load);
	} else if (load->err != RT_OK) {
		load_retry_later(load);
	} else {
		load->home->options.loaded(load->shard);
	}
}

static void load_start(struct ac_load *load)
{
	struct ac_host *host = load->shard->host;
	load->job = (struct ps_job){.work = load_work, .done = load_done};
	load->retry_ms = 0;
	const rt_err err = ac_host_read(host, &load->job);
	load->is_running = err == RT_OK;
	if (err != RT_OK) {
		load->err = err;
		load_retry_later(load);
	}
}

bool ac_together_is_ready(struct ac_together *together, struct ac_shard *shard, uint64_t upto)
{
	struct ac_shard_txns *txns = &together->shards[shard->index];
	struct ac_load *load = txns->load;
	if (load != NULL && load->upto == upto && load->resets == shard->resets) {
		return !load->is_running && load->retry_ms == 0;
	}
	ac_load_drop(txns);
	load = txns->load = RT_MUST(malloc(sizeof(*load)));
	*load = (struct ac_load){.home = together,
		.shard = shard,
		.index = shard->index,
		.resets = shard->resets,
		.upto = upto,
		.timers_upto = shard->timers_offset < upto ? shard->timers_offset : upto,
		.rows.entry_size = sizeof(struct load_row)};
	load_start(load);
	return false;
}

bool ac_load_tick(struct ac_together *together, struct ac_shard_txns *txns)
{
	struct ac_load *load = txns->load;
	if (load != NULL && load->retry_ms != 0 && load->retry_ms <= ac_together_now_ms(together)) {
		load_start(load);
	}
	return load != NULL && load->retry_ms != 0;
}

/* Restores a transaction's lock or verdict from the timer row that stores it. The row should be
 * well formed: it was validated as part of its record, and its contents were written by a node and
 * are covered by a checksum. */
static void load_take_row(
	struct ac_together *together, struct ac_shard *shard, const struct load_row *row)
{
	struct ps_together verdict;
	struct ps_timer timer;
	bool good = ps_timer_decode(row->packed, &timer);
	if (good && rt_bytes_is(timer.queue, AC_REPLACING_QUEUE)) {
		ac_import_hold_adopt(shard, &timer);
	} else if (good && timer.payload.size == 0) {
		good = ps_together_unpack(timer.what, &verdict) &&
		       verdict.cause_shard < together->options.shard_count;
		if (good) {
			ac_verdict_keep(
				together, ac_verdict_new(together, shard, &verdict), row->offset);
		}
	} else if (good) {
		struct ac_txn *txn = ac_txn_new(together, shard, (struct rt_bytes){0});
		good = ac_chain_lock(
			txn, rt_bytes_dup(timer.what), rt_bytes_dup(timer.payload), NULL);
		if (good && !ac_txn_is_first(txn)) {
			txn->verdict = ac_verdict_new(together, shard, &txn->part.together);
			txn->verdict->txn = txn;
		}
		(good ? ac_chain_send : ac_txn_free)(txn);
	}
	if (!good) {
		rt_log(RT_LOG_ERROR, "together",
			"shard %u offset %llu: ignoring a malformed lock or verdict", shard->index,
			(unsigned long long)row->offset);
	}
}

void ac_load_apply(struct ac_together *together, struct ac_shard *shard)
{
	struct ac_shard_txns *txns = &together->shards[shard->index];
	const struct load_row *row;
	RT_ASSERT(txns->load != NULL && txns->load->upto == shard->committed);
	for (size_t cursor = 0; (row = ps_pid_table_next(&txns->load->rows, &cursor)) != NULL;) {
		if (row->packed.size > 0) {
			load_take_row(together, shard, row);
		}
	}
	ac_load_drop(txns);
}
