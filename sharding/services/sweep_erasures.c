/* sweep_erasures.c - prepares an erasure or a redaction. It reads the catalog, so that the leaders
 * know the newest markers of personal fields, and logs the erasure before anything changes. */
#include "actors/call/owners.h"
#include "actors/catalog/module_declaration.h"
#include "actors/catalog/personal.h"
#include "actors/catalog/releases.h"
#include "actors/entity/reply.h"
#include "actors/sweep/requests.h"
#include "actors/system/removal_log.h"
#include "sharding/services/sweep_job.h"

/* ---- the log of erasures ---- */

/* Sends a command to the built-in entity that logs erasures. The command id contains the sweep's
 * id, so a retried erasure is logged only once. */
static void erasure_send(struct sh_sweep_job *job, const ProtobufCMessage *message, uint64_t id,
	ac_request_done *done)
{
	const char *name = message->descriptor->short_name;
	uint8_t command_id[9] = {(uint8_t)name[0]};
	rt_put_le(command_id + 1, id, 8);
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
		.type = rt_bytes_str(AC_ERASURES_TYPE),
		.id = rt_bytes_str(AC_ERASURES_ID),
		.name = rt_bytes_str(name),
		.command_id = rt_bytes_of(command_id, sizeof(command_id)),
		.by = job->call->in.by,
		.payload = pr_pack(message)};
	ac_request_send(&job->sweeps->port, &job->request, &in, done, job);
	rt_bytes_free(in.payload);
}

/* Handles the response to the command that logs the erasure. BAD_REQUEST means that the caller has
 * reused the id of an earlier erasure. The job still continues, because the shards' leaders also
 * ignore a repeated id. */
static void erasure_logged(void *job, const struct ac_call *call)
{
	if (call->out.code == TROUPE__CODE__CODE_OK ||
		call->out.code == TROUPE__CODE__CODE_BAD_REQUEST) {
		sh_sweep_job_read_holders(job);
	} else {
		sh_sweep_job_fail(job, call);
	}
}

static void erasure_add_subject(struct sh_sweep_job *job, Troupe__Sweeps__Erasure *erasure,
	struct rt_bytes kind, struct rt_bytes id)
{
	size_t at = 0;
	while (at < erasure->n_subjects && !rt_bytes_is(kind, erasure->subjects[at]->kind)) {
		at++;
	}
	if (at == erasure->n_subjects) {
		Troupe__Sweeps__Subjects *added = sh_sweep_job_alloc(job, sizeof(*added));
		troupe__sweeps__subjects__init(added);
		added->kind = sh_sweep_job_copy(job, kind);
		added->ids =
			sh_sweep_job_alloc(job, (job->start.n_subjects + 1) * sizeof(uint64_t));
		erasure->subjects[erasure->n_subjects++] = added;
	}
	erasure->subjects[at]->ids[erasure->subjects[at]->n_ids++] = ac_id_hash(id);
}

static void erasure_log(struct sh_sweep_job *job)
{
	Troupe__Sweeps__Erasure erasure = TROUPE__SWEEPS__ERASURE__INIT;
	const Troupe__Sweeps__Redaction *redaction = job->start.redaction;
	erasure.id = job->start.id;
	erasure.why = job->start.why;
	erasure.redacts = redaction != NULL;
	erasure.subjects = sh_sweep_job_alloc(job, (job->start.n_subjects + 1) * sizeof(void *));
	for (size_t i = 0; i < job->start.n_subjects; i++) {
		struct rt_bytes kind, id;
		(void)ac_subject_split(job->start.subjects[i], &kind, &id);
		erasure_add_subject(job, &erasure, kind, id);
	}
	if (redaction != NULL) {
		erasure_add_subject(
			job, &erasure, rt_bytes_str(redaction->type), rt_bytes_str(redaction->id));
	}
	erasure_send(job, &erasure.base, erasure.id, erasure_logged);
}

static void erasure_concluded(void *job, const struct ac_call *call)
{
	const Troupe__Sweeps__Report nothing = TROUPE__SWEEPS__REPORT__INIT;
	if (call->out.code == TROUPE__CODE__CODE_OK) {
		sh_sweep_job_reply(job, &nothing.base);
	} else {
		sh_sweep_job_fail(job, call);
	}
}

bool sh_sweep_job_conclude(struct sh_sweep_job *job)
{
	Troupe__Sweeps__Outcome *outcome =
		ac_payload_unpack(job->call, &troupe__sweeps__outcome__descriptor);
	const bool good = outcome != NULL && sh_sweep_job_logs(job);
	if (good) {
		erasure_send(job, &outcome->base, outcome->id, erasure_concluded);
	} else if (outcome != NULL) {
		ac_call_fail(job->call, TROUPE__CODE__CODE_BAD_REQUEST,
			"a receipt " AC_REMOVALS_ARE_OFF);
	}
	troupe__sweeps__outcome__free_unpacked(outcome, NULL);
	return good;
}

static void erasure_check(struct sh_sweep_job *job)
{
	const struct sh_node *node = job->sweeps->node;
	const Troupe__Sweeps__Redaction *redaction = job->start.redaction;
	if (!ac_rewrite_check(node->registry, &job->start, job->call)) {
		sh_sweep_job_free(job);
		return;
	}
	if (redaction != NULL) {
		job->start.shards = sh_sweep_job_alloc(job, sizeof(*job->start.shards));
		job->start.shards[0] = sh_region_shard_of(rt_bytes_str(redaction->type),
			rt_bytes_str(redaction->id), node->shard_count);
		job->start.n_shards = 1;
	}
	job->has_exact_marks =
		redaction == NULL && ac_rewrite_has_exact_marks(node->registry, &job->start);
	job->start.catalog = ac_catalog_count(node->registry);
	(sh_sweep_job_logs(job) && !job->start.dry_run ? erasure_log : sh_sweep_job_read_holders)(
		job);
}

/* ---- the personal-field markers of C modules ---- */

static ProtobufCBinaryData marks_pack(struct sh_sweep_job *job, const Troupe__Work__Type *type)
{
	uint8_t *packed = sh_sweep_job_alloc(job, troupe__work__type__get_packed_size(type));
	return (ProtobufCBinaryData){troupe__work__type__pack(type, packed), packed};
}

/* Merges a C module's markers of personal fields for this type with those that earlier builds of
 * the module stored. If this build lacks some of them, puts the merged markers into the sweep's
 * request to the shard leaders. Returns the row to store, or an empty value. The row holds the
 * type's whole declaration, which a restore needs to read the events. */
static ProtobufCBinaryData marks_merge_stored(struct sh_sweep_job *job, const struct ac_type *type)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(type);
	struct ac_personal all = {0};
	struct rt_bytes stored = rt_bytes_str("");
	ProtobufCBinaryData value = {0};
	for (size_t i = 0; i < job->table->n_rows; i++) {
		const Troupe__Consumer__Row *row = job->table->rows[i];
		if (strcmp(row->key, aggregate->name) == 0) {
			stored = rt_bytes_of(row->value.data, row->value.len);
		}
	}
	const Troupe__Work__Type *old =
		sh_sweep_job_unpack(job, &troupe__work__type__descriptor, stored);
	ac_personal_merge(&all, ac_type_personal(type), true);
	if (old != NULL) {
		ac_personal_merge(&all, (struct ac_personal){old->personal, old->n_personal}, true);
	}
	if (all.count > 0) {
		Troupe__Work__Type *declared = ac_module_declaration(aggregate, &job->arena);
		Troupe__Work__Type bare = TROUPE__WORK__TYPE__INIT;
		bare.name = declared->name;
		bare.personal = declared->personal = all.marks;
		bare.n_personal = declared->n_personal = all.count;
		value = marks_pack(job, declared);
		if (all.count > ac_type_personal(type).count) {
			job->start.marks[job->start.n_marks++] = marks_pack(job, &bare);
		}
	}
	free(all.marks);
	value.len = rt_bytes_equal(rt_bytes_of(value.data, value.len), stored) ? 0 : value.len;
	return value;
}

static void marks_store_next(struct sh_sweep_job *job)
{
	const struct ac_registry *registry = job->sweeps->node->registry;
	while (job->next < ac_registry_count(registry)) {
		const struct ac_type *type = ac_registry_at(registry, (uint32_t)job->next++);
		Troupe__Consumer__Row row = TROUPE__CONSUMER__ROW__INIT;
		row.key = sh_sweep_job_copy(job, rt_bytes_str(ac_type_aggregate(type)->name));
		row.value = marks_merge_stored(job, type);
		if (row.value.len > 0 && !job->start.dry_run &&
			!ac_release_all_dropped(registry, type)) {
			sh_sweep_job_call_table(job, AC_MARKS_ID, &row, marks_store_next);
			return;
		}
	}
	if (job->call != NULL) {
		erasure_check(job);
	} else {
		job->reported(job, true);
	}
}

void sh_sweep_job_store_marks(struct sh_sweep_job *job)
{
	job->start.marks = sh_sweep_job_alloc(job, AC_TYPES_MAX * sizeof(*job->start.marks));
	sh_sweep_job_call_table(job, AC_MARKS_ID, NULL, marks_store_next);
}

/* ---- the catalog ---- */

static void erasure_take_catalog(void *owner, const struct ac_call *call)
{
	struct sh_sweep_job *job = owner;
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		sh_sweep_job_fail(job, call);
	} else if (ac_catalog_read_end(
			   job->sweeps->node->registry, &job->catalog, call->out.payload, false)) {
		sh_sweep_job_read_catalog(job);
	} else {
		(sh_sweep_job_logs(job) ? sh_sweep_job_store_marks : erasure_check)(job);
	}
}

void sh_sweep_job_read_catalog(struct sh_sweep_job *job)
{
	job->catalog = ac_catalog_read_begin(job->sweeps->node->registry);
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_EVENTS,
		.type = rt_bytes_str(AC_CATALOG_TYPE),
		.id = rt_bytes_str(AC_CATALOG_ID),
		.payload = rt_bytes_of(job->catalog.payload, job->catalog.size)};
	ac_request_send(&job->sweeps->port, &job->request, &in, erasure_take_catalog, job);
}
