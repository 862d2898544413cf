/* sweep_upkeep.c - the jobs that the coordinator starts by itself: the daily sweep, erasing the
 * personal fields that belong to a deleted entity from other entities, and storing which fields the
 * C modules on its node mark as personal. */
#include "actors/catalog/declared.h"
#include "actors/catalog/personal.h"
#include "runtime/base/backoff.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"
#include "sharding/services/sweep_job.h"

#define TICK_MS      1000u
#define HOUR_MS      (60u * 60u * 1000u)
#define FIRST_MS     HOUR_MS /* delay from a node's start to its first daily sweep */
#define RETRY_MS     10000u
#define OWNERS_BYTES (200u * 1024u) /* maximum size of a sweep's list of deleted entities */

static struct sh_sweep_job *upkeep_begin(struct sh_sweeps *sweeps, struct sh_sweep_job **slot,
	void (*reported)(struct sh_sweep_job *job, bool has_ended))
{
	*slot = sh_sweep_job_new(sweeps, NULL);
	(*slot)->slot = slot;
	(*slot)->reported = reported;
	return *slot;
}

/* ---- the daily sweep ---- */

static void daily_reported(struct sh_sweep_job *job, bool has_ended)
{
	job->sweeps->swept_day = has_ended ? job->start.id : job->sweeps->swept_day;
	sh_sweep_job_free(job);
}

/* Starts the daily sweep when it is due. The sweep's id is the number of the day, so a shard runs
 * it once, however many coordinators ask. */
static void daily_tick(struct sh_sweeps *sweeps, uint64_t now_ms, uint64_t wall_ms)
{
	const uint64_t day = wall_ms / AC_DAY_MS;
	if (sweeps->daily == NULL && wall_ms >= sweeps->started_ms + FIRST_MS &&
		day != sweeps->swept_day &&
		(day != sweeps->tried_day || now_ms >= sweeps->retry_at_ms)) {
		struct sh_sweep_job *job = upkeep_begin(sweeps, &sweeps->daily, daily_reported);
		sweeps->retry_at_ms = now_ms + RETRY_MS;
		job->start.id = sweeps->tried_day = day;
		job->progress = &sweeps->daily_progress;
		job->has_meta_group = sh_sweep_job_logs(job);
		sh_sweep_job_read_rules(job);
	}
}

/* ---- deleted owners ---- */

/* The table AC_OWNERS_ID lists deleted entities whose personal fields in other entities are still
 * to be erased. Removes the rows that this sweep has dealt with, one per call and last row first.
 * `call` is the completed removal of the previous row, or NULL at the start. */
static void owners_remove_row(void *owner, const struct ac_call *call)
{
	struct sh_sweep_job *job = owner;
	Troupe__Consumer__Row row = TROUPE__CONSUMER__ROW__INIT;
	if (job->next == 0 || (call != NULL && call->out.code != TROUPE__CODE__CODE_OK)) {
		sh_sweep_job_free(job);
		return;
	}
	row.key = job->owners->rows[--job->next]->key;
	ac_request_table(
		&job->sweeps->port, &job->request, AC_OWNERS_ID, &row.base, owners_remove_row, job);
}

/* Handles the shard leaders' reports on a sweep that erases deleted entities' personal fields in
 * other entities. An incomplete sweep is retried with backoff, because each attempt reads the whole
 * store. An alert names what was not erased. */
static void owners_reported(struct sh_sweep_job *job, bool has_ended)
{
	struct sh_sweeps *sweeps = job->sweeps;
	if (has_ended) {
		job->progress->id = 0;
	}
	if (has_ended && !job->progress->is_incomplete) {
		sweeps->owners_failures = 0;
		owners_remove_row(job, NULL);
		return;
	}
	if (has_ended) {
		sweeps->owners_at_ms = rt_thread_now_ms(sweeps->port.thread) +
				       rt_backoff_ms(sweeps->owners_failures++, TICK_MS, HOUR_MS);
	}
	sh_sweep_job_free(job);
}

/* Receives the table of deleted entities ("owners"), and starts a sweep that erases their personal
 * fields in other entities. The sweep's id is a hash of the rows' keys, so the next tick finds the
 * same sweep again. */
static void owners_take_table(void *owner, const struct ac_call *call)
{
	struct sh_sweep_job *job = owner;
	struct sh_sweeps *sweeps = job->sweeps;
	const Troupe__Consumer__Table *table =
		sh_sweep_job_state(job, call, &troupe__consumer__table__descriptor);
	if (table == NULL) {
		sweeps->owners_offset = sweeps->owners_day = 0;
		return;
	}
	job->owners = table;
	job->progress = &sweeps->owners_progress;
	job->start.id = sweeps->owners_failures;
	job->start.owners = sh_sweep_job_alloc(job, table->n_rows * sizeof(void *));
	for (size_t bytes = 0; job->next < table->n_rows; job->next++) {
		const Troupe__Consumer__Row *row = table->rows[job->next];
		bytes += row->value.len;
		if (bytes > OWNERS_BYTES && job->next > 0) {
			break;
		}
		Troupe__Sweeps__Subjects *owners =
			sh_sweep_job_unpack(job, &troupe__sweeps__subjects__descriptor,
				rt_bytes_of(row->value.data, row->value.len));
		job->start.owners[job->start.n_owners] = owners;
		job->start.n_owners += owners != NULL;
		job->start.id =
			rt_hash_mix(job->start.id + rt_hash(row->key, strlen(row->key))) | 1;
	}
	if (job->start.n_owners == 0) {
		owners_remove_row(job, NULL);
		return;
	}
	sweeps->owners_offset = sweeps->owners_day = 0;
	job->start.catalog = ac_catalog_count(sweeps->node->registry);
	sh_sweep_job_read_holders(job);
}

static bool owners_are_declared(const struct ac_registry *registry)
{
	const struct ac_type *type;
	bool are = false;
	for (uint32_t i = 0; !are && (type = ac_registry_known_at(registry, i)) != NULL; i++) {
		const struct ac_personal personal = ac_type_personal(type);
		for (size_t k = 0; k < personal.count; k++) {
			are = are || personal.marks[k]->with_entity;
		}
	}
	return are;
}

/* A personal field marked `with_entity` is erased when the entity that owns it is deleted. This
 * function reads the table of deleted owners that still await that erasure, whenever the table may
 * have changed. It also reads the table after each daily sweep, in case only an older release
 * declares such a field. */
static void owners_tick(struct sh_sweeps *sweeps, uint64_t now_ms)
{
	const struct sh_node *node = sweeps->node;
	const uint64_t offset = ps_store_last_offset(node->store, node->shard_count);
	if (sweeps->owners == NULL && now_ms >= sweeps->owners_at_ms &&
		(sweeps->owners_day != sweeps->swept_day ||
			(offset != sweeps->owners_offset && owners_are_declared(node->registry)))) {
		sweeps->owners_offset = offset;
		sweeps->owners_day = sweeps->swept_day;
		struct sh_sweep_job *job = upkeep_begin(sweeps, &sweeps->owners, owners_reported);
		ac_request_table(
			&sweeps->port, &job->request, AC_OWNERS_ID, NULL, owners_take_table, job);
	}
}

/* ---- the personal-field markers of C modules ---- */

static void marks_reported(struct sh_sweep_job *job, bool has_ended)
{
	(void)has_ended;
	job->sweeps->marks_at_ms = UINT64_MAX;
	sh_sweep_job_free(job);
}

/* Stores which event fields the C modules declare as personal, once after each start of the node. A
 * later build of a module may lack a declaration that its stored events still need. */
static void marks_tick(struct sh_sweeps *sweeps, uint64_t now_ms)
{
	const struct ac_registry *registry = sweeps->node->registry;
	bool has_marks = false;
	if (sweeps->marks != NULL || now_ms < sweeps->marks_at_ms) {
		return;
	}
	for (uint32_t i = 0; !has_marks && i < ac_registry_count(registry); i++) {
		const struct ac_type *type = ac_registry_at(registry, i);
		has_marks = ac_type_personal(type).count > 0 &&
			    ac_registry_module_of(ac_type_aggregate(type)->name) != NULL;
	}
	sweeps->marks_at_ms = has_marks ? now_ms + TICK_MS : UINT64_MAX;
	if (has_marks) {
		sh_sweep_job_store_marks(upkeep_begin(sweeps, &sweeps->marks, marks_reported));
	}
}

void sh_sweeps_tick(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_sweeps *sweeps = RT_CONTAINER(timer, struct sh_sweeps, timer);
	const struct ac_registry *registry = sweeps->node->registry;
	struct sh_region *region = rt_thread_data(thread);
	const uint64_t wall_ms = ac_host_wall_ms(sh_region_host(region));
	const bool coordinates = sh_region_serves(region, sweeps->node->shard_count);
	sweeps->started_ms = sweeps->started_ms != 0 ? sweeps->started_ms : wall_ms;
	if (coordinates && ac_feature_is_on(registry, AC_FEATURE_SWEEPS)) {
		daily_tick(sweeps, rt_thread_now_ms(thread), wall_ms);
	}
	if (coordinates && ac_feature_is_on(registry, AC_FEATURE_REMOVALS)) {
		owners_tick(sweeps, rt_thread_now_ms(thread));
		marks_tick(sweeps, rt_thread_now_ms(thread));
	}
	rt_timer_start(thread, timer, TICK_MS);
}
