/*
 * node_sweeps.c - serves the calls to "$sweeps/all" (proto/sweeps.proto), and starts the daily sweep.
 *
 * A Start reads the retention rules, the registered process managers and their checkpoints, and then
 * goes to the leader of each shard. A checkpoint only advances, so an old one does no harm. A Rewrite
 * reads the catalog instead of the rules, so that the leaders know the newest personal fields.
 *
 * Threads: the meta group's thread.
 */
#include <inttypes.h>
#include <stdio.h>

#include "actors/contract/catalog.h"
#include "actors/contract/consumer_table.h"
#include "actors/contract/consumer_table.pb-c.h"
#include "actors/contract/declared.h"
#include "actors/contract/features.h"
#include "actors/contract/progress.h"
#include "actors/contract/run_rows.h"
#include "actors/contract/sweep_calls.h"
#include "actors/entity/reply.h"
#include "actors/process/request.h"
#include "actors/sweep/requests.h"
#include "proto/consumers.pb-c.h"
#include "proto/pack.h"
#include "proto/position.h"
#include "proto/sweeps.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"
#include "sharding/node/node_core.h"
#include "sharding/node/sweep_answers.h"

#define CALL_MS  6000u
#define TICK_MS  1000u
#define FIRST_MS (60u * 60u * 1000u) /* from a node's start to its first daily sweep */
#define RETRY_MS 10000u

struct sweep_part {
	struct sweep_job *job;
	struct ac_request *request;
	Troupe__Sweeps__Shard *report; /* NULL if the leader did not respond */
	Troupe__Sweeps__Shard missed;
};

struct sweep_job {
	struct sh_sweeps *sweeps;
	struct ac_call *call; /* NULL for the daily sweep */
	struct ac_request *request;
	struct rt_arena arena;
	Troupe__Sweeps__Start *given; /* the caller's; NULL unless this is a Start */
	Troupe__Sweeps__Start start;  /* for the leaders */
	struct ac_catalog_read catalog;
	size_t process_cap, checkpoints;
	struct sh_sweep_answers *answers;
	struct sweep_part *parts;
	uint32_t part_count, parts_left;
};

struct sh_sweeps {
	struct sh_node *node;
	struct ac_request_port port;
	struct rt_timer timer;
	struct sweep_job *daily;
	uint64_t started_ms; /* wall-clock time of the node's start */
	uint64_t swept_day, retry_at_ms;
};

static void sweep_job_free(struct sweep_job *job)
{
	ac_request_cancel(&job->request);
	sh_sweep_answers_free(job->answers);
	for (uint32_t i = 0; i < job->part_count; i++) {
		ac_request_cancel(&job->parts[i].request);
		troupe__sweeps__shard__free_unpacked(job->parts[i].report, NULL);
	}
	if (job->call != NULL) {
		sh_node_answered(job->sweeps->node, job->call);
	} else {
		job->sweeps->daily = NULL;
	}
	troupe__sweeps__start__free_unpacked(job->given, NULL);
	free(job->start.processes);
	rt_arena_done(&job->arena);
	free(job);
}

/* Ends the job with the error of one of its own calls. */
static void sweep_job_fail(struct sweep_job *job, const struct ac_call *failed)
{
	if (job->call != NULL) {
		ac_call_fail_retry(job->call,
			failed->out.code != TROUPE__CODE__CODE_OK ? failed->out.code
								  : TROUPE__CODE__CODE_INTERNAL,
			failed->out.retry_after_ms, "cannot call %.*s/%.*s: %.*s",
			RT_BYTES_ARG(failed->in.type), RT_BYTES_ARG(failed->in.id),
			(int)failed->out.error.size, rt_bytes_chars(failed->out.error));
	}
	sweep_job_free(job);
}

static void *sweep_job_alloc(struct sweep_job *job, size_t size)
{
	return memset(RT_MUST(rt_arena_alloc(&job->arena, size + 1)), 0, size);
}

static char *sweep_job_copy(struct sweep_job *job, struct rt_bytes text)
{
	return RT_MUST(rt_arena_copy(&job->arena, text.data, text.size));
}

static void *sweep_job_allocate(void *job, size_t size)
{
	return sweep_job_alloc(job, size);
}

static void sweep_job_deallocate(void *job, void *memory)
{
	(void)job;
	(void)memory;
}

/* Unpacks a message that lives as long as the job. Returns NULL if it is malformed. */
static void *sweep_job_unpack(
	struct sweep_job *job, const ProtobufCMessageDescriptor *descriptor, struct rt_bytes packed)
{
	ProtobufCAllocator allocator = {sweep_job_allocate, sweep_job_deallocate, job};
	return pr_validate_unpack_large(descriptor, &allocator, packed);
}

/* Returns the state that a query has read, or NULL after it has ended the job. */
static void *sweep_job_state(struct sweep_job *job, const struct ac_call *call,
	const ProtobufCMessageDescriptor *descriptor)
{
	const bool known = call->out.code == TROUPE__CODE__CODE_OK ||
			   call->out.code == TROUPE__CODE__CODE_NOT_FOUND;
	void *state = known ? sweep_job_unpack(job, descriptor, call->out.payload) : NULL;
	if (state == NULL) {
		sweep_job_fail(job, call);
	}
	return state;
}

static void sweep_job_reply(struct sweep_job *job, const ProtobufCMessage *message)
{
	struct ac_call *call = job->call;
	struct pr_buffer text = {0};
	struct rt_errinfo info = {0};
	ac_call_reply(call, message);
	if (!call->in.json) {
		/* It is complete. */
	} else if (pr_json_print(message->descriptor, call->out.payload, &text, &info) == RT_OK) {
		ac_call_payload_take(call, (uint8_t *)text.data, text.size);
	} else {
		pr_buffer_clear(&text);
		ac_call_fail(call, TROUPE__CODE__CODE_INTERNAL, "%s", info.text);
	}
	sweep_job_free(job);
}

/* ---- the shards ---- */

static void sweep_job_end(struct sweep_job *job)
{
	Troupe__Sweeps__Report report = TROUPE__SWEEPS__REPORT__INIT;
	bool ended = true;
	report.shards = sweep_job_alloc(job, job->part_count * sizeof(Troupe__Sweeps__Shard *));
	for (struct sweep_part *part = job->parts; part < job->parts + job->part_count; part++) {
		Troupe__Sweeps__Shard *shard = part->report != NULL ? part->report : &part->missed;
		report.shards[report.n_shards++] = shard;
		ended = ended && ac_sweep_has_ended(shard, job->start.id);
	}
	if (job->call != NULL) {
		sweep_job_reply(job, &report.base);
	} else {
		job->sweeps->swept_day = ended ? job->start.id : job->sweeps->swept_day;
		sweep_job_free(job);
	}
}

static void sweep_part_answered(void *owner, const struct ac_call *call)
{
	static char unavailable[] = "unavailable";
	struct sweep_part *part = owner;
	part->report = sh_node_unpack_reply(call, &troupe__sweeps__shard__descriptor);
	part->missed.state = unavailable;
	part->missed.error = sweep_job_copy(part->job, call->out.error);
	if (--part->job->parts_left == 0) {
		sweep_job_end(part->job);
	}
}

static void sweep_job_ask_shards(struct sweep_job *job)
{
	const bool starts = job->start.id != 0;
	struct pr_call in = {.kind = starts ? TROUPE__KIND__KIND_COMMAND : TROUPE__KIND__KIND_QUERY,
		.type = rt_bytes_str(AC_SWEEPS_TYPE),
		.name = rt_bytes_str(starts ? "Start" : "Status"),
		.payload = pr_pack(&job->start.base),
		.trace.maker = PR_TRACE_NODE};
	job->part_count = job->parts_left = job->start.n_shards > 0
						    ? (uint32_t)job->start.n_shards
						    : job->sweeps->node->shard_count;
	job->parts = sweep_job_alloc(job, job->part_count * sizeof(*job->parts));
	for (uint32_t i = 0; i < job->part_count; i++) {
		struct sweep_part *part = &job->parts[i];
		char id[12];
		part->job = job;
		troupe__sweeps__shard__init(&part->missed);
		part->missed.shard = job->start.n_shards > 0 ? job->start.shards[i] : i;
		snprintf(id, sizeof(id), "%u", part->missed.shard);
		in.id = rt_bytes_str(id);
		ac_request_send(&job->sweeps->port, &part->request, &in, sweep_part_answered, part);
	}
	rt_bytes_free(in.payload);
}

/* ---- process managers ---- */

static Troupe__Sweeps__Process *sweep_job_add_process(struct sweep_job *job, const char *name,
	char *const *types, size_t type_count, const char *tag)
{
	Troupe__Sweeps__Process *process = sweep_job_alloc(job, sizeof(*process));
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

static void sweep_job_expect_answered(struct sweep_job *job, Troupe__Sweeps__Process *process)
{
	process->n_answered = job->sweeps->node->shard_count;
	process->answered = sweep_job_alloc(job, process->n_answered * sizeof(uint64_t));
}

static void sweep_job_add_own_processes(struct sweep_job *job)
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

static void sweep_job_take_answered(void *job)
{
	sweep_job_ask_shards(job);
}

static void sweep_job_read_answered(struct sweep_job *job)
{
	job->answers = sh_sweep_answers_read(&job->sweeps->port, &job->start,
		job->sweeps->node->shard_count, sweep_job_take_answered, job);
	if (job->answers == NULL) {
		sweep_job_ask_shards(job);
	}
}

static void sweep_job_read_checkpoint(struct sweep_job *job);

static void sweep_job_take_checkpoint(void *owner, const struct ac_call *call)
{
	struct sweep_job *job = owner;
	const Troupe__Process__Progress *progress =
		sweep_job_state(job, call, &troupe__process__progress__descriptor);
	if (progress != NULL) {
		Troupe__Sweeps__Process *process = job->start.processes[job->checkpoints++];
		process->offsets = progress->offsets;
		process->n_offsets = progress->n_offsets;
		sweep_job_read_checkpoint(job);
	}
}

static void sweep_job_read_checkpoint(struct sweep_job *job)
{
	while (job->checkpoints < job->start.n_processes &&
		job->start.processes[job->checkpoints]->outlet) {
		job->checkpoints++;
	}
	if (job->checkpoints == job->start.n_processes) {
		sweep_job_read_answered(job);
	} else {
		ac_request_progress(&job->sweeps->port, &job->request,
			job->start.processes[job->checkpoints]->name, NULL,
			sweep_job_take_checkpoint, job);
	}
}

/* A rollback may bring back an older release, so a process manager follows what any of its releases
 * follows. */
static void sweep_job_add_registered(
	struct sweep_job *job, const Troupe__Consumer__Registration *entry)
{
	const Troupe__Consumer__Release *first = entry->releases[0];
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
		same ? first->n_types : 0, same ? first->tag : NULL);
	if (entry->projection) {
		const uint32_t count = job->sweeps->node->shard_count;
		process->outlet = true;
		process->subscription = ac_registration_is_outlet(entry) ? 0 : entry->generation;
		process->offsets = sweep_job_alloc(job, count * sizeof(*process->offsets));
		process->n_offsets =
			pr_position_parse(entry->subscription->position, process->offsets, count)
				? count
				: 0;
	} else if (ac_feature_is_on(job->sweeps->node->registry, AC_FEATURE_RUNS) &&
		   ac_run_process_is_good(rt_bytes_str(entry->name))) {
		sweep_job_expect_answered(job, process);
	}
}

/* Returns the position of the outlet or subscription if the listed consumer is that one, and otherwise "".
 * A subscription has what it was given, even if a crash takes its position back. */
static const char *sweep_position_in(
	const Troupe__Sweeps__Process *process, const Troupe__Consumers__Consumer *listed)
{
	if (!process->outlet || strcmp(listed->name, process->name) != 0) {
		return "";
	}
	if (process->subscription == 0) {
		return strcmp(listed->kind, "outlet") == 0 ? listed->saved_position : "";
	}
	return strcmp(listed->database, AC_SUBSCRIPTION_DATABASE) == 0 &&
			       listed->generation == process->subscription
		       ? listed->position
		       : "";
}

/* A consumer whose home has not responded keeps the older position that its entry has. */
static void sweep_job_take_outlets(void *owner, const struct ac_call *call)
{
	struct sweep_job *job = owner;
	const uint32_t count = job->sweeps->node->shard_count;
	const Troupe__Consumers__Listing *listing =
		sweep_job_state(job, call, &troupe__consumers__listing__descriptor);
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
				process->passed_over =
					job->start.now && process->subscription != 0 &&
					strcmp(listing->consumers[k]->state, "no worker") == 0;
			}
		}
	}
	sweep_job_read_checkpoint(job);
}

static void sweep_job_read_outlets(struct sweep_job *job)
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

static void sweep_job_take_registry(void *owner, const struct ac_call *call)
{
	struct sweep_job *job = owner;
	const Troupe__Consumer__Table *table =
		sweep_job_state(job, call, &troupe__consumer__table__descriptor);
	if (table == NULL) {
		return;
	}
	for (size_t i = 0; i < table->n_rows; i++) {
		const ProtobufCBinaryData *value = &table->rows[i]->value;
		const Troupe__Consumer__Registration *entry =
			sweep_job_unpack(job, &troupe__consumer__registration__descriptor,
				rt_bytes_of(value->data, value->len));
		if (entry != NULL && (!entry->projection || entry->subscription != NULL) &&
			entry->n_releases > 0) {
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

/* ---- rules ---- */

static void sweep_job_take_rules(void *owner, const struct ac_call *call)
{
	struct sweep_job *job = owner;
	Troupe__Sweeps__Rules rules = TROUPE__SWEEPS__RULES__INIT;
	const Troupe__Consumer__Table *table =
		sweep_job_state(job, call, &troupe__consumer__table__descriptor);
	if (table == NULL) {
		return;
	}
	rules.rules = sweep_job_alloc(job, table->n_rows * sizeof(Troupe__Sweeps__Rule *));
	for (size_t i = 0; i < table->n_rows; i++) {
		const ProtobufCBinaryData *value = &table->rows[i]->value;
		rules.rules[rules.n_rules] = sweep_job_unpack(job,
			&troupe__sweeps__rule__descriptor, rt_bytes_of(value->data, value->len));
		rules.n_rules += rules.rules[rules.n_rules] != NULL;
	}
	if (job->start.id == 0) {
		sweep_job_reply(job, &rules.base);
		return;
	}
	if (job->start.n_rules == 0 && !ac_sweep_is_for_journals(&job->start)) {
		job->start.rules = rules.rules;
		job->start.n_rules = rules.n_rules;
	}
	ac_request_table(&job->sweeps->port, &job->request, AC_CONSUMER_REGISTRY_ID, NULL,
		sweep_job_take_registry, job);
}

static void sweep_job_read_rules(struct sweep_job *job)
{
	ac_request_table(
		&job->sweeps->port, &job->request, AC_RULES_ID, NULL, sweep_job_take_rules, job);
}

static void sweep_job_rule_stored(void *owner, const struct ac_call *call)
{
	if (call->out.code == TROUPE__CODE__CODE_OK) {
		sweep_job_read_rules(owner);
	} else {
		sweep_job_fail(owner, call);
	}
}

static bool sweep_job_keep(struct sweep_job *job)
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
		ac_request_table(&job->sweeps->port, &job->request, AC_RULES_ID, &row.base,
			sweep_job_rule_stored, job);
		rt_bytes_free(packed);
	}
	troupe__sweeps__rule__free_unpacked(rule, NULL);
	return good;
}

/* ---- erasures and redactions ---- */

static void sweep_job_read_catalog(struct sweep_job *job);

static void sweep_job_take_catalog(void *owner, const struct ac_call *call)
{
	struct sweep_job *job = owner;
	struct sh_node *node = job->sweeps->node;
	const Troupe__Sweeps__Redaction *redaction = job->start.redaction;
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		sweep_job_fail(job, call);
	} else if (ac_catalog_read_end(node->registry, &job->catalog, call->out.payload, false)) {
		sweep_job_read_catalog(job);
	} else if (!ac_rewrite_check(node->registry, &job->start, job->call)) {
		sweep_job_free(job);
	} else {
		if (redaction != NULL) {
			struct ac_call entity = {.in = {.type = rt_bytes_str(redaction->type),
							 .id = rt_bytes_str(redaction->id)}};
			sh_region_address(&entity, node->shard_count);
			job->start.shards = sweep_job_alloc(job, sizeof(*job->start.shards));
			job->start.shards[0] = entity.shard;
			job->start.n_shards = 1;
		}
		job->start.catalog = ac_catalog_count(node->registry);
		ac_request_table(&job->sweeps->port, &job->request, AC_CONSUMER_REGISTRY_ID, NULL,
			sweep_job_take_registry, job);
	}
}

static void sweep_job_read_catalog(struct sweep_job *job)
{
	job->catalog = ac_catalog_read_begin(job->sweeps->node->registry);
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_EVENTS,
		.type = rt_bytes_str(AC_CATALOG_TYPE),
		.id = rt_bytes_str(AC_CATALOG_ID),
		.payload = rt_bytes_of(job->catalog.payload, job->catalog.size)};
	ac_request_send(&job->sweeps->port, &job->request, &in, sweep_job_take_catalog, job);
}

static void sweep_job_take_removals(void *owner, const struct ac_call *call)
{
	struct sweep_job *job = owner;
	Troupe__Sweeps__Removals all = TROUPE__SWEEPS__REMOVALS__INIT;
	const Troupe__Consumer__Table *table =
		sweep_job_state(job, call, &troupe__consumer__table__descriptor);
	if (table == NULL) {
		return;
	}
	all.removals = sweep_job_alloc(job, table->n_rows * sizeof(Troupe__Sweeps__Removal *));
	for (size_t i = 0; i < table->n_rows; i++) {
		const Troupe__Consumer__Row *row = table->rows[i];
		if (row->key[0] != '\0' && row->value.len >= 8) {
			Troupe__Sweeps__Removal *removal = sweep_job_alloc(job, sizeof(*removal));
			troupe__sweeps__removal__init(removal);
			removal->type = row->key + 1;
			removal->changed = row->key[0] == AC_REMOVAL_CHANGED;
			removal->time_ms = rt_get_le(row->value.data, 8);
			all.removals[all.n_removals++] = removal;
		}
	}
	sweep_job_reply(job, &all.base);
}

/* ---- calls ---- */

static bool sweep_job_start(struct sweep_job *job)
{
	const struct sh_node *node = job->sweeps->node;
	job->given = ac_payload_unpack(job->call, &troupe__sweeps__start__descriptor);
	if (job->given == NULL ||
		!ac_start_check(node->registry, job->given, node->shard_count, job->call)) {
		return false;
	}
	job->start = *job->given;
	job->start.processes = NULL;
	(ac_sweep_rewrites(job->given) ? sweep_job_read_catalog : sweep_job_read_rules)(job);
	return true;
}

/* Returns false if there is no such query. */
static bool sweep_job_ask(struct sweep_job *job, struct rt_bytes name)
{
	if (rt_bytes_is(name, "Status")) {
		sweep_job_ask_shards(job);
	} else if (rt_bytes_is(name, "Rules")) {
		sweep_job_read_rules(job);
	} else if (rt_bytes_is(name, "Removals")) {
		ac_request_table(&job->sweeps->port, &job->request, AC_REMOVALS_ID, NULL,
			sweep_job_take_removals, job);
	} else {
		return false;
	}
	return true;
}

static struct sweep_job *sweep_job_new(struct sh_sweeps *sweeps, struct ac_call *call)
{
	struct sweep_job *job = RT_MUST(malloc(sizeof(*job)));
	*job = (struct sweep_job){
		.sweeps = sweeps, .call = call, .start = TROUPE__SWEEPS__START__INIT};
	rt_arena_init(&job->arena, 0, 0);
	return job;
}

static void sweeps_take_call(struct rt_thread *thread, struct rt_post *post)
{
	struct sh_node *node = sh_region_host(rt_thread_data(thread))->owner;
	struct ac_call *call = RT_CONTAINER(post, struct ac_call, post);
	struct sweep_job *job = sweep_job_new(node->sweeps, call);
	const bool asks = call->in.kind == TROUPE__KIND__KIND_QUERY;
	const bool orders = call->in.kind == TROUPE__KIND__KIND_COMMAND;
	bool goes_on = false;
	if (!ac_feature_is_on(node->registry, AC_FEATURE_SWEEPS)) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, AC_SWEEPS_ARE_OFF);
	} else if (orders &&
		   (rt_bytes_is(call->in.name, "Start") || rt_bytes_is(call->in.name, "Rewrite"))) {
		goes_on = sweep_job_start(job);
	} else if (orders && rt_bytes_is(call->in.name, "Keep")) {
		goes_on = sweep_job_keep(job);
	} else if (asks && sweep_job_ask(job, call->in.name)) {
		goes_on = true;
	} else {
		ac_reply_unknown_name(call, AC_SWEEPS_TYPE);
	}
	if (!goes_on) {
		sweep_job_free(job);
	}
}

bool sh_node_is_sweeps(const struct ac_call *call)
{
	return ac_sweeps_is_call(&call->in) && rt_bytes_is(call->in.id, AC_SWEEPS_ALL);
}

void sh_node_answer_sweeps(struct sh_node *node, struct ac_call *call)
{
	call->post = (struct rt_post){.run = sweeps_take_call};
	rt_thread_post(node->sweeps->port.thread, &call->post);
}

/* ---- the daily sweep ---- */

/* Its id is the number of the day, so a shard runs it once however many coordinators ask. */
static void sweeps_tick(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_sweeps *sweeps = RT_CONTAINER(timer, struct sh_sweeps, timer);
	struct sh_region *region = rt_thread_data(thread);
	const uint64_t wall_ms = ac_host_wall_ms(sh_region_host(region));
	sweeps->started_ms = sweeps->started_ms != 0 ? sweeps->started_ms : wall_ms;
	if (sweeps->daily == NULL && wall_ms >= sweeps->started_ms + FIRST_MS &&
		wall_ms / AC_DAY_MS != sweeps->swept_day &&
		rt_thread_now_ms(thread) >= sweeps->retry_at_ms &&
		sh_region_serves(region, sweeps->node->shard_count) &&
		ac_feature_is_on(sweeps->node->registry, AC_FEATURE_SWEEPS)) {
		sweeps->retry_at_ms = rt_thread_now_ms(thread) + RETRY_MS;
		sweeps->daily = sweep_job_new(sweeps, NULL);
		sweeps->daily->start.id = wall_ms / AC_DAY_MS;
		sweep_job_read_rules(sweeps->daily);
	}
	rt_timer_start(thread, timer, TICK_MS);
}

static void sweeps_submit(void *node, struct ac_call *chain)
{
	sh_node_submit(node, chain);
}

struct sh_sweeps *sh_sweeps_new(struct sh_node *node)
{
	struct sh_sweeps *sweeps = RT_MUST(calloc(1, sizeof(*sweeps)));
	sweeps->node = node;
	sweeps->port = (struct ac_request_port){
		rt_system_thread(node->system, node->shard_count % node->thread_count),
		sweeps_submit, node, CALL_MS};
	rt_timer_init(&sweeps->timer, sweeps_tick);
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
		if (sweeps->daily != NULL) {
			sweep_job_free(sweeps->daily);
		}
	}
}
