/*
 * shard_secret.c - finds a shard's secret, from which the `random` of its commands is derived.
 *
 * Every leader writes a secret into the first record of its term. The shard's secret is the oldest
 * of these, so it is the same on every replica, after a restart and after a restore. Terms led by
 * earlier Troupe versions have no secret, and a binary search finds where those terms end. The
 * offsets that it probes do not depend on the length of the log, so it always finds the same term,
 * even if old and new versions alternated as leader during an upgrade.
 *
 * A search in which a read has failed may have missed the oldest secret, so it is repeated. If
 * reads keep failing, the leader uses this node's own secret: a damaged record must not stop the
 * shard.
 */
#include "runtime/base/container.h"
#include "runtime/base/log.h"
#include "sharding/region/region_core.h"
#include "sharding/replica/control_record.h"
#include "sharding/replica/history.h"

#define OFFSETS_END (UINT64_C(1) << 48)
/* how long a new leader keeps retrying if it cannot read the shard's secret from the log */
#define PATIENCE_MS 2000u

/* One probe of the binary search for the oldest term whose first record holds the shard's secret.
 * Returns true, and stores the secret, if the term at this offset has one. Also returns true if the
 * read fails, and past the end of the log, because future terms will have a secret. */
static bool secret_probe(struct sh_secret *secret, struct ps_store *store, uint64_t offset)
{
	struct rt_bytes bytes;
	struct rt_errinfo info;
	if (offset > secret->upto) {
		return true;
	}
	rt_err err = sh_history_first_record(store, secret->shard, offset, &bytes, &info);
	if (err != RT_OK) {
		/* Do not count NOTFOUND as an error: a retry would not find the record either. */
		secret->err = err == RT_E_NOTFOUND ? secret->err : err;
		return true;
	}
	bool has = sh_control_secret(bytes, secret->words);
	if (has) {
		/* Earlier probes that failed were at higher offsets, and no longer matter. */
		secret->found = true;
		secret->err = RT_OK;
	}
	rt_bytes_free(bytes);
	return has;
}

static void secret_search(struct ps_job *job, struct ps_store *store)
{
	struct sh_secret *secret = RT_CONTAINER(job, struct sh_secret, job);
	uint64_t low = 1;
	uint64_t high = secret_probe(secret, store, low) ? low : OFFSETS_END;
	while (low + 1 < high) {
		uint64_t middle = low + (high - low) / 2;
		*(secret_probe(secret, store, middle) ? &high : &low) = middle;
	}
}

static void secret_searched(struct ps_job *job)
{
	struct sh_group *group = RT_CONTAINER(job, struct sh_group, secret.job);
	struct sh_secret *secret = &group->secret;
	secret->searching = false;
	if (secret->err != RT_OK) {
		const uint64_t now_ms = rt_thread_now_ms(group->region->host.thread);
		secret->found = false;
		secret->until_ms = secret->until_ms != 0 ? secret->until_ms : now_ms + PATIENCE_MS;
		secret->postponed = now_ms < secret->until_ms;
		if (secret->postponed) {
			sh_upkeep_soon(group->region);
			return;
		}
		rt_log(RT_LOG_WARN, "region",
			"shard %u: cannot read its secret from the log, so a command that runs "
			"again may get another random value: %s",
			secret->shard, rt_err_text(secret->err));
	} else if (secret->found) {
		memcpy(group->shard.secret, secret->words, sizeof(secret->words));
	}
	sh_serve_prepare(group);
}

bool sh_secret_is_ready(struct sh_group *group)
{
	struct sh_secret *secret = &group->secret;
	const bool same_term = secret->term == group->serve.term;
	if (secret->searching || secret->found || (same_term && !secret->postponed)) {
		return !secret->searching;
	}
	*secret = (struct sh_secret){.job = {.work = secret_search, .done = secret_searched},
		.shard = group->shard.index,
		.term = group->serve.term,
		.upto = group->serve.committed,
		.until_ms = same_term ? secret->until_ms : 0};
	rt_err err = ac_host_read(&group->region->host, &secret->job);
	secret->searching = err == RT_OK;
	secret->postponed = err == RT_E_FULL;
	if (secret->postponed) {
		sh_upkeep_soon(group->region);
	}
	return !secret->searching && !secret->postponed;
}

void sh_secret_tick(struct sh_region *region)
{
	for (uint32_t i = 0; i < region->count; i++) {
		if (region->groups[i].secret.postponed) {
			sh_serve_prepare(&region->groups[i]);
		}
	}
}
