/* sweeps.c - receives the calls to "$sweeps/all" (sweep_job.h), and stores the retention rules. */
#include "actors/call/operations.h"
#include "actors/entity/reply.h"
#include "actors/sweep/requests.h"
#include "runtime/base/container.h"
#include "sharding/services/sweep_job.h"

#define CALL_MS 6000u

/* ---- rules ---- */

static void sweep_job_take_rules(struct sh_sweep_job *job)
{
	Troupe__Sweeps__Rules rules = TROUPE__SWEEPS__RULES__INIT;
	const Troupe__Consumer__Table *table = job->table;
	rules.rules = sh_sweep_job_alloc(job, table->n_rows * sizeof(Troupe__Sweeps__Rule *));
	for (size_t i = 0; i < table->n_rows; i++) {
		const ProtobufCBinaryData *value = &table->rows[i]->value;
		rules.rules[rules.n_rules] = sh_sweep_job_unpack(job,
			&troupe__sweeps__rule__descriptor, rt_bytes_of(value->data, value->len));
		rules.n_rules += rules.rules[rules.n_rules] != NULL;
	}
	if (job->start.id == 0) {
		sh_sweep_job_reply(job, &rules.base);
		return;
	}
	if (job->start.n_rules == 0 && !ac_sweep_is_for_sagas(&job->start)) {
		job->start.rules = rules.rules;
		job->start.n_rules = rules.n_rules;
	}
	sh_sweep_job_read_holders(job);
}

void sh_sweep_job_read_rules(struct sh_sweep_job *job)
{
	sh_sweep_job_call_table(job, AC_RULES_ID, NULL, sweep_job_take_rules);
}

static bool sweep_job_keep(struct sh_sweep_job *job)
{
	Troupe__Sweeps__Rule *rule =
		ac_payload_unpack(job->call, &troupe__sweeps__rule__descriptor);
	const bool good =
		rule != NULL && ac_rule_check(job->sweeps->node->registry, rule, job->call);
	if (good) {
		const struct rt_bytes packed = pr_pack(&rule->base);
		Troupe__Consumer__Row row = TROUPE__CONSUMER__ROW__INIT;
		row.key = rule->type;
		row.value = (ProtobufCBinaryData){
			rule->keep_ms != 0 || rule->idle_ms != 0 ? packed.size : 0,
			(uint8_t *)(uintptr_t)packed.data};
		sh_sweep_job_call_table(job, AC_RULES_ID, &row, sh_sweep_job_read_rules);
		rt_bytes_free(packed);
	}
	troupe__sweeps__rule__free_unpacked(rule, NULL);
	return good;
}

/* ---- the query Removals ---- */

static void sweep_job_take_removals(struct sh_sweep_job *job)
{
	Troupe__Sweeps__Removals all = TROUPE__SWEEPS__REMOVALS__INIT;
	const Troupe__Consumer__Table *table = job->table;
	all.owners = job->owner_count;
	all.removals = sh_sweep_job_alloc(job, table->n_rows * sizeof(Troupe__Sweeps__Removal *));
	for (size_t i = 0; i < table->n_rows; i++) {
		const Troupe__Consumer__Row *row = table->rows[i];
		if (row->key[0] != '\0' && row->value.len >= 8) {
			Troupe__Sweeps__Removal *removal =
				sh_sweep_job_alloc(job, sizeof(*removal));
			troupe__sweeps__removal__init(removal);
			removal->type = row->key + 1;
			removal->changed = row->key[0] == AC_REMOVAL_CHANGED;
			removal->time_ms = rt_get_le(row->value.data, 8);
			all.removals[all.n_removals++] = removal;
		}
	}
	sh_sweep_job_reply(job, &all.base);
}

static void sweep_job_take_owners(struct sh_sweep_job *job)
{
	for (size_t i = 0; i < job->table->n_rows; i++) {
		const ProtobufCBinaryData *value = &job->table->rows[i]->value;
		const Troupe__Sweeps__Subjects *owners =
			sh_sweep_job_unpack(job, &troupe__sweeps__subjects__descriptor,
				rt_bytes_of(value->data, value->len));
		job->owner_count += owners != NULL ? owners->n_ids : 0;
	}
	sh_sweep_job_call_table(job, AC_REMOVALS_ID, NULL, sweep_job_take_removals);
}

/* ---- calls ---- */

static bool sweep_job_start(struct sh_sweep_job *job)
{
	const struct sh_node *node = job->sweeps->node;
	job->given = ac_payload_unpack(job->call, &troupe__sweeps__start__descriptor);
	if (job->given == NULL ||
		!ac_start_check(node->registry, job->given, node->shard_count, job->call)) {
		return false;
	}
	job->start = *job->given;
	job->start.processes = NULL;
	job->start.scheduled = NULL;
	(ac_sweep_rewrites(job->given) ? sh_sweep_job_read_catalog : sh_sweep_job_read_rules)(job);
	return true;
}

static void sweeps_take_call(struct rt_thread *thread, struct rt_post *post)
{
	struct sh_node *node = sh_region_host(rt_thread_data(thread))->owner;
	struct ac_call *call = RT_CONTAINER(post, struct ac_call, post);
	struct sh_sweep_job *job = sh_sweep_job_new(node->sweeps, call);
	bool goes_on = true;
	switch (call->operation) {
	case AC_OP_SWEEPS_START:
	case AC_OP_SWEEPS_REWRITE:
		goes_on = sweep_job_start(job);
		break;
	case AC_OP_SWEEPS_KEEP:
		goes_on = sweep_job_keep(job);
		break;
	case AC_OP_SWEEPS_CONCLUDE:
		goes_on = sh_sweep_job_conclude(job);
		break;
	case AC_OP_SWEEPS_STATUS:
		job->start.id = ac_status_id(call);
		sh_sweep_job_ask_shards(job);
		break;
	case AC_OP_SWEEPS_RULES:
		sh_sweep_job_read_rules(job);
		break;
	case AC_OP_SWEEPS_REMOVALS:
		sh_sweep_job_call_table(job, AC_OWNERS_ID, NULL, sweep_job_take_owners);
		break;
	default: /* an operation that must be addressed to a single shard */
		ac_reply_unknown_name(call, AC_SWEEPS_TYPE);
		goes_on = false;
	}
	if (!goes_on) {
		sh_sweep_job_free(job);
	}
}

void sh_node_answer_sweeps(struct sh_node *node, struct ac_call *call)
{
	call->post = (struct rt_post){.run = sweeps_take_call};
	rt_thread_post(node->sweeps->port.thread, &call->post);
}

struct sh_sweeps *sh_sweeps_new(struct sh_node *node)
{
	struct sh_sweeps *sweeps = RT_MUST(calloc(1, sizeof(*sweeps)));
	sweeps->node = node;
	sweeps->port = (struct ac_request_port){
		rt_system_thread(node->system, node->shard_count % node->thread_count),
		sh_node_submit_for, node, CALL_MS, false};
	rt_timer_init(&sweeps->timer, sh_sweeps_tick);
	return sweeps;
}

void sh_sweeps_start(struct sh_sweeps *sweeps, struct sh_region *region)
{
	if (sh_region_host(region)->thread == sweeps->port.thread) {
		rt_timer_start(sweeps->port.thread, &sweeps->timer, 0);
	}
}

void sh_sweeps_stop(struct sh_sweeps *sweeps, struct sh_region *region)
{
	if (sh_region_host(region)->thread == sweeps->port.thread) {
		rt_timer_stop(sweeps->port.thread, &sweeps->timer);
		struct sh_sweep_job *const jobs[] = {sweeps->daily, sweeps->owners, sweeps->marks};
		for (size_t i = 0; i < sizeof(jobs) / sizeof(jobs[0]); i++) {
			if (jobs[i] != NULL) {
				sh_sweep_job_free(jobs[i]);
			}
		}
	}
}
