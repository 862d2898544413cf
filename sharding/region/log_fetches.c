/*
 * log_fetches.c - reads records from the log, on a reader thread, for peers that lag.
 *
 * While the node serves commands, the reads are rate-limited (pace.h) and run one at a time.
 * Catching up several shards at once would delay commands on the disks of all their replicas.
 */
#include <stdlib.h>
#include <string.h>

#include "persistence/read/reader.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "sharding/region/region_core.h"

struct sh_fetch {
	struct ps_job job; /* must be the first member */
	STAILQ_ENTRY(sh_fetch) next;
	struct sh_group *group;
	struct sh_replica_read read;
	uint64_t begun_ms;
	rt_err err;
	struct rt_bytes *records;
	uint32_t count, record_cap;
	/* how many pieces of SH_PIECE_RECORDS records the job may read; see pace.h */
	uint32_t pieces;
	/* the rate limit (pace.h) was charged in advance for a read of the maximum size */
	bool paid;
	uint8_t *block; /* the records, concatenated */
	size_t bytes, cap;
};

static bool fetch_one(void *arg, uint64_t offset, struct rt_bytes record)
{
	struct sh_fetch *fetch = arg;
	(void)offset;
	if (!RT_ARRAY_RESERVE(fetch->block, fetch->cap, fetch->bytes + record.size) ||
		!RT_ARRAY_RESERVE(fetch->records, fetch->record_cap, fetch->count + 1)) {
		fetch->err = RT_E_NOMEM;
		return false;
	}
	memcpy(fetch->block + fetch->bytes, record.data, record.size);
	fetch->records[fetch->count++].size = record.size;
	fetch->bytes += record.size;
	return fetch->count < fetch->read.max_count && fetch->bytes < fetch->read.max_bytes;
}

static void fetch_work(struct ps_job *job, struct ps_store *store)
{
	struct sh_fetch *fetch = (struct sh_fetch *)job;
	const struct sh_replica_read *read = &fetch->read;
	uint64_t upto = read->from + read->max_count - 1; /* This bounds the store's read-ahead. */
	rt_err err = ps_store_read(store, fetch->group->shard.index, read->from,
		upto < read->upto ? upto : read->upto, fetch_one, fetch, NULL);
	fetch->err = fetch->err == RT_OK ? err : fetch->err;
	size_t at = 0;
	/* Set the pointers only here, because the read may have reallocated `block`. */
	for (uint32_t i = 0; i < fetch->count; i++) {
		fetch->records[i].data = fetch->block + at;
		at += fetch->records[i].size;
	}
}

static void fetch_end(struct sh_fetch *fetch)
{
	struct sh_group *group = fetch->group;
	rt_err err = sh_replica_read_done(group->replica, sh_region_now_ms(group->region),
		fetch->read.ticket, fetch->err, fetch->records, fetch->count);
	free(fetch->records);
	free(fetch->block);
	free(fetch);
	if (err != RT_OK) {
		sh_region_fail(group->region, err);
	}
}

/* Returns how many records the peer that waits for this read has not acknowledged yet. */
static uint64_t fetch_backlog(const struct sh_fetch *fetch)
{
	const struct sh_raft *raft = sh_replica_raft(fetch->group->replica);
	for (uint32_t i = 0; sh_raft_leads(raft) && i < sh_raft_members(raft)->members.count; i++) {
		const struct sh_raft_peer *peer = &raft->lead.peers[i];
		if (peer->held && peer->state == SH_PEER_PIPELINE &&
			peer->next == fetch->read.from) {
			return peer->next - 1 - peer->match;
		}
	}
	return 0;
}

static void fetches_begin(struct sh_region *region);

static void fetch_done(struct ps_job *job)
{
	struct sh_fetch *fetch = (struct sh_fetch *)job;
	struct sh_region *region = fetch->group->region;
	struct sh_pace *pace = region->options.pace;
	const struct sh_replica_read *read = &fetch->read;
	uint64_t now_ns = sh_region_now_ns(region);
	region->fetches.busy--;
	if (fetch->paid) {
		size_t paid = read->max_bytes;
		sh_pace_charge(pace, now_ns, 0, fetch->bytes > paid ? fetch->bytes - paid : 0);
		sh_pace_refund(pace, now_ns, read->max_count - fetch->count,
			fetch->bytes < paid ? paid - fetch->bytes : 0);
	}
	sh_pace_observe(
		pace, (rt_thread_clock_ms(region->host.thread) - fetch->begun_ms) / fetch->pieces);
	sh_pace_observe_peer(pace, fetch_backlog(fetch));
	region->fetches.pieces = sh_pace_pieces(pace, now_ns, region->fetches.pieces);
	fetch_end(fetch);
	fetches_begin(region);
}

/* Returns true if the next log read for a peer may start now. While the node is busy with commands,
 * the read must wait for the read in flight, and for the rate limit; this function starts a timer
 * for the latter. */
static bool fetches_may_begin(struct sh_region *region)
{
	struct sh_fetches *fetches = &region->fetches;
	struct sh_pace *pace = region->options.pace;
	uint64_t now_ns = sh_region_now_ns(region);
	if (sh_pace_is_idle(pace, now_ns)) {
		return true;
	}
	uint64_t wait_ns = sh_pace_wait_ns(pace, now_ns);
	if (fetches->busy == 0 && wait_ns > 0) {
		rt_timer_start(region->host.thread, &fetches->timer, (wait_ns + 999999) / 1000000);
	}
	return fetches->busy == 0 && wait_ns == 0;
}

/* Charges the rate limit in advance with the read's maximum size. Commands that are written during
 * the read add credit (sh_pace_credit), which pays that charge off. */
static void fetch_pay(struct sh_region *region, struct sh_fetch *fetch)
{
	struct sh_replica_read *read = &fetch->read;
	uint64_t now_ns = sh_region_now_ns(region);
	fetch->paid = !sh_pace_is_idle(region->options.pace, now_ns);
	fetch->pieces = fetch->paid && read->several ? region->fetches.pieces : 1;
	read->max_count *= fetch->pieces;
	read->max_bytes *= fetch->pieces;
	sh_pace_charge(region->options.pace, now_ns, read->max_count, read->max_bytes);
}

static void fetches_begin(struct sh_region *region)
{
	struct sh_fetches *fetches = &region->fetches;
	while (!STAILQ_EMPTY(&fetches->waiting) && fetches_may_begin(region)) {
		struct sh_fetch *fetch = STAILQ_FIRST(&fetches->waiting);
		STAILQ_REMOVE_HEAD(&fetches->waiting, next);
		fetches->busy++;
		fetch_pay(region, fetch);
		fetch->begun_ms = rt_thread_clock_ms(region->host.thread);
		/* Once the job is accepted, fetch->err belongs to the reader thread. */
		rt_err err = ac_host_read(&region->host, &fetch->job);
		if (err != RT_OK) {
			fetch->err = err;
			fetches->busy--;
			fetch_end(fetch);
		}
	}
}

static void fetches_due(struct rt_thread *thread, struct rt_timer *timer)
{
	(void)thread;
	fetches_begin(RT_CONTAINER(timer, struct sh_region, fetches.timer));
}

rt_err sh_fetches_add(void *arg, const struct sh_replica_read *read)
{
	struct sh_group *group = arg;
	struct sh_region *region = group->region;
	if (region->life == SH_STOPPED) {
		return RT_E_FULL;
	}
	RT_ASSERT(read->max_count <= SH_PIECE_RECORDS);
	struct sh_fetch *fetch = RT_MUST(calloc(1, sizeof(*fetch)));
	fetch->job = (struct ps_job){.work = fetch_work, .done = fetch_done, .low_priority = true};
	fetch->group = group;
	fetch->read = *read;
	STAILQ_INSERT_TAIL(&region->fetches.waiting, fetch, next);
	rt_timer_start(region->host.thread, &region->fetches.timer, 0);
	return RT_OK;
}

void sh_fetches_open(struct sh_fetches *fetches)
{
	STAILQ_INIT(&fetches->waiting);
	fetches->pieces = 1;
	rt_timer_init(&fetches->timer, fetches_due);
}

void sh_fetches_stop(struct sh_region *region)
{
	struct sh_fetches *fetches = &region->fetches;
	rt_timer_stop(region->host.thread, &fetches->timer);
	while (!STAILQ_EMPTY(&fetches->waiting)) {
		struct sh_fetch *fetch = STAILQ_FIRST(&fetches->waiting);
		STAILQ_REMOVE_HEAD(&fetches->waiting, next);
		free(fetch);
	}
}
