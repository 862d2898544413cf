/* log_calls.c - serves the queries End and Read, with which backups copy a shard's log. */
#include "sharding/region/log_calls.h"

#include <inttypes.h>
#include <sys/resource.h>

#include "proto/buffer_fields.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/cores.h"
#include "sharding/region/log.pb-c.h"
#include "sharding/region/region_core.h"

#define PAGE_BYTES   (384u * 1024u) /* small enough that malloc rarely needs a new mmap */
#define PAGE_RECORDS 1u             /* protobuf field numbers of a Page */
#define PAGE_BUSY    2u
#define PAGE_PAGES   3u
#define PAGE_SWEEP   4u

struct log_read {
	struct ps_job job; /* must be the first member */
	struct sh_region *region;
	struct ac_call *call;
	struct ps_span span;
	struct pr_buffer page;
	rt_err err;
	struct rt_errinfo info;
};

uint32_t sh_log_of(struct rt_bytes id, uint32_t shard_count)
{
	uint32_t number = 0;
	if (rt_bytes_is(id, SH_LOG_META)) {
		return shard_count;
	}
	for (size_t i = 0; i < id.size && number < shard_count; i++) {
		bool digit = id.data[i] >= '0' && id.data[i] <= '9';
		number = digit ? number * 10 + (uint32_t)(id.data[i] - '0') : shard_count;
	}
	return number < shard_count ? number : shard_count + 1;
}

static uint64_t log_committed(const struct sh_group *group)
{
	return atomic_load_explicit(
		&group->region->options.committed[group->shard.index], memory_order_relaxed);
}

static void log_answer_end(struct sh_group *group, struct ac_call *call)
{
	struct sh_region *region = group->region;
	const struct sh_coordinator_options *coordinator = region->options.coordinator;
	Troupe__Log__End end = TROUPE__LOG__END__INIT;
	end.cluster = (char *)(uintptr_t)(coordinator != NULL ? coordinator->cluster : "");
	end.shards = region->options.shard_count;
	end.offset = group->shard.committed;
	end.time_ms = ac_host_wall_ms(&region->host);
	ac_call_reply(call, &end.base);
	ac_shard_answer(&group->shard, call);
}

/* ---- pages ---- */

static bool log_add_record(void *arg, uint64_t offset, struct rt_bytes record)
{
	struct pr_buffer *page = arg;
	(void)offset;
	pr_buffer_bytes(page, PAGE_RECORDS, record);
	return page->size < PAGE_BYTES && !page->failed;
}

static uint64_t log_cpu_us(int who)
{
	struct rusage used = {0};
	(void)getrusage(who, &used);
	return (uint64_t)((used.ru_utime.tv_sec + used.ru_stime.tv_sec) * 1000000 +
			  used.ru_utime.tv_usec + used.ru_stime.tv_usec);
}

static void log_read_page(struct ps_job *job, struct ps_store *store)
{
	static _Atomic uint64_t pages_us; /* CPU time that all calls of this function have used */
	static _Thread_local uint32_t cores;
	struct log_read *read = (struct log_read *)job;
	uint64_t began_us = log_cpu_us(RUSAGE_THREAD);
	read->err =
		ps_store_read_span(store, &read->span, log_add_record, &read->page, &read->info);
	if (read->err == RT_OK && read->page.size == 0) {
		read->err = RT_E_NOTFOUND; /* The replica was removed meanwhile. */
	}
	uint64_t took_us = log_cpu_us(RUSAGE_THREAD) - began_us;
	uint64_t own_us = atomic_fetch_add(&pages_us, took_us) + took_us;
	cores = cores != 0 ? cores : rt_cores();
	pr_buffer_varint(&read->page, PAGE_BUSY, log_cpu_us(RUSAGE_SELF) / cores);
	pr_buffer_varint(&read->page, PAGE_PAGES, own_us / cores);
	pr_buffer_varint(
		&read->page, PAGE_SWEEP, ps_sweep_status_of(store, read->span.shard).newest);
	read->err = read->page.failed ? RT_E_NOMEM : read->err;
}

static void log_page_is_read(struct ps_job *job)
{
	struct log_read *read = (struct log_read *)job;
	struct ac_call *call = read->call;
	if (read->err == RT_OK) {
		call->out.code = TROUPE__CODE__CODE_OK;
		ac_call_payload_take(call, (uint8_t *)read->page.data, read->page.size);
	} else {
		pr_buffer_clear(&read->page);
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, SH_BUSY_MS,
			"node %" PRIu64 " cannot read shard %u: %s", read->region->options.node,
			read->span.shard, rt_errinfo_text(&read->info, read->err));
	}
	sh_calls_answer(read->region, call);
	free(read);
}

static void log_read_span(
	struct sh_region *region, struct ac_call *call, const struct ps_span *span)
{
	struct log_read *read = RT_MUST(malloc(sizeof(*read)));
	*read = (struct log_read){
		.job = {.work = log_read_page, .done = log_page_is_read, .low_priority = true},
		.region = region,
		.call = call,
		.span = *span};
	ac_host_read_or_fail(&region->host, &read->job, &read->err);
}

/* ---- calls ---- */

static bool log_span_of(const struct ac_call *call, struct ps_span *out, bool *out_sweeps)
{
	Troupe__Log__Read *read =
		pr_validate_unpack(&troupe__log__read__descriptor, NULL, call->in.payload);
	bool good = read != NULL && read->from > 0 && read->from <= read->upto;
	if (good) {
		*out = (struct ps_span){
			call->shard, read->from, read->upto, PAGE_BYTES, PS_GAPS_EVERY};
		*out_sweeps = read->sweeps;
	}
	troupe__log__read__free_unpacked(read, NULL);
	return good;
}

bool sh_log_take(struct sh_group *group, struct ac_call *call)
{
	struct sh_region *region = group->region;
	struct ps_span span = {0};
	const struct ps_sweep_status sweeps = ps_sweep_status_of(region->host.store, call->shard);
	bool knows_sweeps = false;
	bool serves = group->serve.state == SH_SERVING && group->transfer.to == 0;
	bool ends = call->operation == AC_OP_LOG_END;
	bool reads = call->operation == AC_OP_LOG_READ;
	call->out.shard = call->shard;
	if (call->in.json || call->in.stale ||
		sh_log_of(call->in.id, region->options.shard_count) != call->shard ||
		!(ends || (reads && log_span_of(call, &span, &knows_sweeps)))) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			SH_LOG_TYPE ": the id must be a shard from 0 to %u, or " SH_LOG_META
				    ", and the call must be the query " SH_LOG_END
				    " or " SH_LOG_READ " in protobuf",
			region->options.shard_count - 1);
		sh_calls_answer(region, call);
	} else if (reads && !knows_sweeps && (sweeps.newest > 0 || sweeps.needed > 0) &&
		   !sh_region_is_meta(region, call->shard)) {
		/* A `troupe backup` older than 0.12.0 cannot read a shard after a sweep. It may
		 * still read the meta group, because a restore needs only that group's newest
		 * state. */
		region->has_old_backup = true;
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"this version of `troupe backup` cannot back up a cluster that has been "
			"swept; "
			"use version 0.12.0 or later");
		sh_calls_answer(region, call);
	} else if (reads && sh_group_is_member(group) && span.upto <= log_committed(group)) {
		region->has_old_backup = !knows_sweeps;
		log_read_span(region, call, &span);
	} else if (!serves) {
		return false;
	} else if (ends) {
		log_answer_end(group, call);
	} else {
		/* The error is retryable, because this node may have lost leadership unnoticed. */
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, SH_BUSY_MS,
			"cannot read the log: shard %u ends at offset %" PRIu64
			" on this node, before the requested offset %" PRIu64,
			call->shard, log_committed(group), span.upto);
		sh_calls_answer(region, call);
	}
	return true;
}
