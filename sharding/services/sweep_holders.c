/* sweep_holders.c - collects what keeps a sweep from removing records, to be sent to the shards'
 * leaders: the schedules, and the inlets and consumers with their positions. A position only
 * advances, so a stale position does no harm. */
#include <stdio.h>

#include "actors/call/inlet_calls.h"
#include "actors/call/owners.h"
#include "actors/call/timer_calls.h"
#include "actors/system/progress.h"
#include "actors/system/run_rows.h"
#include "proto/consumers.pb-c.h"
#include "proto/inlets.pb-c.h"
#include "proto/position.h"
#include "proto/timers.pb-c.h"
#include "runtime/base/array.h"
#include "runtime/base/clock.h"
#include "runtime/base/clock_skip.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"
#include "sharding/services/sweep_job.h"

#define UNNAMED        "-"      /* database name for a projection whose SDK reports none */
#define CLOCKS_MS      3600000u /* how far the nodes' clocks may differ */
#define INLET_RETRIES  100u
#define SCHEDULES_PAGE 1000u
/* The most entities with a schedule to list in a sweep's request, so that they fit into one call
 * together with the people to erase. */
#define SCHEDULED_MAX  4000u

static Troupe__Sweeps__Process *sweep_job_add_process(struct sh_sweep_job *job, const char *name,
	char *const *types, size_t type_count, const char *tag)
{
	Troupe__Sweeps__Process *process = sh_sweep_job_alloc(job, sizeof(*process));
	troupe__sweeps__process__init(process);
	process->name = (char *)(uintptr_t)name;
	process->types = (char **)(uintptr_t)types;
	process->n_types = type_count;
	process->tag = tag != NULL ? (char *)(uintptr_t)tag : process->tag;
	/* NOLINTNEXTLINE(bugprone-sizeof-expression): an array of pointers */
	RT_ARRAY_GROW(job->start.processes, job->process_cap, job->start.n_processes + 1);
	job->start.processes[job->start.n_processes++] = process;
	return process;
}

static void sweep_job_expect_answered(struct sh_sweep_job *job, Troupe__Sweeps__Process *process)
{
	process->n_answered = job->sweeps->node->shard_count;
	process->answered = sh_sweep_job_alloc(job, process->n_answered * sizeof(uint64_t));
}

static void sweep_job_add_own_processes(struct sh_sweep_job *job)
{
	const struct ac_registry *registry = job->sweeps->node->registry;
	const struct troupe_process *own;
	for (uint32_t i = 0; (own = ac_process_at(registry, i)) != NULL; i++) {
		size_t count = 0;
		while (own->types[count] != NULL) {
			count++;
		}
		Troupe__Sweeps__Process *process = sweep_job_add_process(
			job, own->name, (char *const *)(uintptr_t)own->types, count, own->tag);
		if (ac_process_has_runs(registry, own)) {
			sweep_job_expect_answered(job, process);
		}
	}
}

static void sweep_job_read_checkpoint(struct sh_sweep_job *job);

static void sweep_job_take_checkpoint(void *owner, const struct ac_call *call)
{
	struct sh_sweep_job *job = owner;
	const Troupe__Process__Progress *progress =
		sh_sweep_job_state(job, call, &troupe__process__progress__descriptor);
	if (progress != NULL) {
		Troupe__Sweeps__Process *process = job->start.processes[job->checkpoints++];
		process->offsets = progress->offsets;
		process->n_offsets = progress->n_offsets;
		sweep_job_read_checkpoint(job);
	}
}

static void sweep_job_read_checkpoint(struct sh_sweep_job *job)
{
	while (job->checkpoints < job->start.n_processes &&
		job->start.processes[job->checkpoints]->outlet) {
		job->checkpoints++;
	}
	if (job->checkpoints == job->start.n_processes) {
		sh_sweep_job_read_answered(job);
	} else {
		ac_request_progress(&job->sweeps->port, &job->request,
			job->start.processes[job->checkpoints]->name, NULL,
			sweep_job_take_checkpoint, job);
	}
}

/* Adds a registered consumer to the list of consumers that the sweep must take into account. A
 * rollback may bring back an older release, so a process manager counts as following every event
 * that any of its releases follows. */
static void sweep_job_add_registered(
	struct sh_sweep_job *job, const Troupe__Consumer__Registration *entry)
{
	const Troupe__Consumer__Release *first = entry->releases[0];
	/* Ignore the tag filter of a projection or a subscription. The log of removals has no tags,
	 * so such a consumer would stop even for the removal of an event that its filter
	 * excludes. */
	const bool has_tag =
		!entry->projection || ac_registration_is_outlet(entry) || !sh_sweep_job_logs(job);
	bool same = true;
	for (size_t i = 1; i < entry->n_releases; i++) {
		const Troupe__Consumer__Release *other = entry->releases[i];
		same = same && other->n_types == first->n_types &&
		       strcmp(other->tag, first->tag) == 0;
		for (size_t k = 0; same && k < first->n_types; k++) {
			same = strcmp(other->types[k], first->types[k]) == 0;
		}
	}
	Troupe__Sweeps__Process *process = sweep_job_add_process(job, entry->name, first->types,
		same ? first->n_types : 0, same && has_tag ? first->tag : NULL);
	if (entry->projection) {
		const uint32_t count = job->sweeps->node->shard_count;
		process->outlet = true;
		process->subscription = ac_registration_is_outlet(entry) ? 0 : entry->generation;
		process->offsets = sh_sweep_job_alloc(job, count * sizeof(*process->offsets));
		if (entry->subscription == NULL) {
			process->database = sh_sweep_job_copy(job,
				rt_bytes_str(
					entry->database[0] != '\0' ? entry->database : UNNAMED));
			process->passed_over = true;
		} else if (pr_position_parse(
				   entry->subscription->position, process->offsets, count)) {
			process->n_offsets = count;
		}
	} else if (ac_feature_is_on(job->sweeps->node->registry, AC_FEATURE_RUNS)) {
		sweep_job_expect_answered(job, process);
	}
}

/* Returns the feed position of `listed`, an entry in the list of consumers, if it is the same
 * consumer as `process`, and otherwise "". For a subscription this is the current position, not the
 * saved one: the events that it has received stay delivered, even if a crash resets its
 * position. */
static const char *sweep_position_in(
	const Troupe__Sweeps__Process *process, const Troupe__Consumers__Consumer *listed)
{
	if (!process->outlet || strcmp(listed->name, process->name) != 0) {
		return "";
	}
	if (process->database[0] != '\0') {
		return strcmp(listed->kind, "projection") == 0 &&
				       listed->generation == process->subscription &&
				       strcmp(listed->database[0] != '\0' ? listed->database
									  : UNNAMED,
					       process->database) == 0
			       ? listed->position
			       : "";
	}
	if (process->subscription == 0) {
		return strcmp(listed->kind, "outlet") == 0 ? listed->saved_position : "";
	}
	return strcmp(listed->database, AC_SUBSCRIPTION_DATABASE) == 0 &&
			       listed->generation == process->subscription
		       ? listed->position
		       : "";
}

/* Returns true if the sweep need not wait for this consumer to read the records that it removes. A
 * projection can be rebuilt, so a sweep waits for it only while it is running, and so catching
 * up. */
static bool sweep_passes_over(
	const struct sh_sweep_job *job, const Troupe__Sweeps__Process *process, const char *state)
{
	const bool hurries = job->start.now && !job->start.retracted;
	if (process->database[0] != '\0') {
		return hurries || strcmp(state, "running") != 0;
	}
	return hurries && process->subscription != 0 && strcmp(state, "no worker") == 0;
}

/* Updates the consumers' positions from the response to a List call. If the shard that stores a
 * consumer's position has not responded, the older position from the consumer's registry entry
 * stays. */
static void sweep_job_take_outlets(void *owner, const struct ac_call *call)
{
	struct sh_sweep_job *job = owner;
	const uint32_t count = job->sweeps->node->shard_count;
	const Troupe__Consumers__Listing *listing =
		sh_sweep_job_state(job, call, &troupe__consumers__listing__descriptor);
	if (listing == NULL) {
		return;
	}
	for (size_t i = 0; i < job->start.n_processes; i++) {
		Troupe__Sweeps__Process *process = job->start.processes[i];
		for (size_t k = 0; k < listing->n_consumers; k++) {
			const char *position = sweep_position_in(process, listing->consumers[k]);
			if (position[0] != '\0') {
				const bool valid =
					pr_position_parse(position, process->offsets, count);
				process->n_offsets = valid ? count : 0;
				process->passed_over = sweep_passes_over(
					job, process, listing->consumers[k]->state);
			}
		}
	}
	sweep_job_read_checkpoint(job);
}

static void sweep_job_read_outlets(struct sh_sweep_job *job)
{
	char current[] = AC_CONSUMERS_CURRENT;
	Troupe__Consumers__Ask ask = TROUPE__CONSUMERS__ASK__INIT;
	ask.verb = current;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.type = rt_bytes_str(AC_CONSUMERS_TYPE),
		.id = rt_bytes_str("all"),
		.name = rt_bytes_str("List"),
		.payload = pr_pack(&ask.base)};
	ac_request_send(&job->sweeps->port, &job->request, &in, sweep_job_take_outlets, job);
	rt_bytes_free(in.payload);
}

static void sweep_job_take_registry(struct sh_sweep_job *job)
{
	const Troupe__Consumer__Table *table = job->table;
	for (size_t i = 0; i < table->n_rows; i++) {
		const ProtobufCBinaryData *value = &table->rows[i]->value;
		const Troupe__Consumer__Registration *entry =
			sh_sweep_job_unpack(job, &troupe__consumer__registration__descriptor,
				rt_bytes_of(value->data, value->len));
		if (entry != NULL && entry->n_releases > 0 &&
			(!entry->projection || entry->subscription != NULL ||
				sh_sweep_job_logs(job))) {
			sweep_job_add_registered(job, entry);
		}
	}
	sweep_job_add_own_processes(job);
	bool has_positions = false;
	for (size_t i = 0; i < job->start.n_processes; i++) {
		has_positions = has_positions || job->start.processes[i]->outlet;
	}
	if (has_positions) {
		sweep_job_read_outlets(job);
	} else {
		sweep_job_read_checkpoint(job);
	}
}

/* ---- inlets ---- */

static void sweep_job_add_inlet(struct sh_sweep_job *job, const char *name, uint64_t since_ms)
{
	Troupe__Sweeps__LateInlet *late = sh_sweep_job_alloc(job, sizeof(*late));
	troupe__sweeps__late_inlet__init(late);
	late->name = (char *)(uintptr_t)name;
	late->since_ms = since_ms;
	job->start.late_inlets[job->start.n_late_inlets++] = late;
}

static void sweep_job_read_inlets(struct sh_sweep_job *job);

static void sweep_job_retry_inlets(struct rt_thread *thread, struct rt_timer *timer)
{
	(void)thread;
	sweep_job_read_inlets(RT_CONTAINER(timer, struct sh_sweep_job, retry));
}

/* Lists the inlets that are over a day behind. Sweeps keep all newer commands of inlets anyway. */
static void sweep_job_take_inlets(void *owner, const struct ac_call *call)
{
	struct sh_sweep_job *job = owner;
	if (rt_bytes_is(call->out.error, AC_INLETS_LOADING) && job->retries++ < INLET_RETRIES) {
		rt_timer_init(&job->retry, sweep_job_retry_inlets);
		rt_timer_start(job->sweeps->port.thread, &job->retry, job->retries);
		return;
	}
	const Troupe__Inlets__Listing *listing =
		sh_sweep_job_unpack_reply(job, call, &troupe__inlets__listing__descriptor);
	job->start.late_inlets = sh_sweep_job_alloc(job, AC_INLETS_MAX * sizeof(void *));
	if (listing == NULL) {
		sweep_job_add_inlet(job, "", 0);
		job->start.keeps_tombstones = true;
	}
	for (size_t i = 0; listing != NULL && i < listing->n_inlets && i < AC_INLETS_MAX; i++) {
		const Troupe__Inlets__Status *inlet = listing->inlets[i];
		if (inlet->settled_ms > CLOCKS_MS &&
			inlet->settled_ms + AC_DAY_MS < job->start.time_ms) {
			const uint64_t since_ms = inlet->settled_ms - CLOCKS_MS;
			sweep_job_add_inlet(job, inlet->name, since_ms);
			job->start.keeps_tombstones |=
				since_ms + AC_TOMBSTONE_MS < job->start.time_ms;
		}
	}
	sh_sweep_job_call_table(job, AC_CONSUMER_REGISTRY_ID, NULL, sweep_job_take_registry);
}

static void sweep_job_read_inlets(struct sh_sweep_job *job)
{
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.type = rt_bytes_str(AC_INLETS_TYPE),
		.id = rt_bytes_str("all"),
		.name = rt_bytes_str("List")};
	job->start.n_late_inlets = 0;
	if (ac_feature_is_on(job->sweeps->node->registry, AC_FEATURE_INLETS)) {
		ac_request_send(&job->sweeps->port, &job->request, &in, sweep_job_take_inlets, job);
	} else {
		sh_sweep_job_call_table(
			job, AC_CONSUMER_REGISTRY_ID, NULL, sweep_job_take_registry);
	}
}

/* ---- schedules ---- */

static void sweep_job_read_schedules(struct sh_sweep_job *job, char *after);

static void sweep_job_take_schedules(void *owner, const struct ac_call *call)
{
	struct sh_sweep_job *job = owner;
	Troupe__Sweeps__Start *start = &job->start;
	const Troupe__Timers__Listing *listing =
		sh_sweep_job_unpack_reply(job, call, &troupe__timers__listing__descriptor);
	start->keeps_tombstones = listing == NULL || listing->n_missed > 0 ||
				  start->n_scheduled + listing->n_items > SCHEDULED_MAX;
	for (size_t i = 0; listing != NULL && !start->keeps_tombstones && i < listing->n_items;
		i++) {
		char *entity = listing->items[i]->entity, *slash = strchr(entity, '/');
		if (slash != NULL) {
			*slash = '|';
			RT_ARRAY_GROW(start->scheduled, job->scheduled_cap, start->n_scheduled + 1);
			start->scheduled[start->n_scheduled++] = ac_id_hash(rt_bytes_str(entity));
		}
	}
	if (listing != NULL && !start->keeps_tombstones && listing->more) {
		sweep_job_read_schedules(job, listing->next);
		return;
	}
	if (start->n_scheduled > 0) {
		qsort(start->scheduled, start->n_scheduled, sizeof(uint64_t), rt_compare_u64);
	}
	start->time_ms = rt_clock_wall_ms() + rt_clock_skipped_ms();
	sweep_job_read_inlets(job);
}

static void sweep_job_read_schedules(struct sh_sweep_job *job, char *after)
{
	Troupe__Timers__Ask ask = TROUPE__TIMERS__ASK__INIT;
	ask.limit = SCHEDULES_PAGE;
	ask.after = after != NULL ? after : ask.after;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.type = rt_bytes_str(AC_TIMERS_TYPE),
		.id = rt_bytes_str(AC_TIMERS_ALL),
		.name = rt_bytes_str("Schedules"),
		.payload = pr_pack(&ask.base)};
	ac_request_send(&job->sweeps->port, &job->request, &in, sweep_job_take_schedules, job);
	rt_bytes_free(in.payload);
}

static void sweep_job_take_pending_owners(struct sh_sweep_job *job)
{
	job->start.has_owners = job->table->n_rows > 0;
	sweep_job_read_schedules(job, NULL);
}

void sh_sweep_job_read_holders(struct sh_sweep_job *job)
{
	const char *cluster = job->sweeps->node->self.cluster;
	job->start.cluster = rt_hash(cluster, strlen(cluster));
	sh_sweep_job_call_table(job, AC_OWNERS_ID, NULL, sweep_job_take_pending_owners);
}
