/* erase_again.c - reads the erasures that the cluster has logged, finds the entities that they
 * concern in a backup, and computes the patches that repeat them. */
#include "cmd/troupe/backup/erase_again.h"

#include "actors/call/call.h"
#include "actors/catalog/catalog.h"
#include "actors/sweep/draft.h"
#include "actors/system/consumer_table.h"
#include "actors/system/removal_log.h"
#include "cmd/troupe/terminal.h"
#include "proto/pack.h"
#include "proto/validate.h"
#include "runtime/base/clock.h"

struct again_module {
	struct rt_bytes type, declaration;
};

struct again_erasure {
	struct rt_bytes id;
	Troupe__Sweeps__Erasure *erasure;
	uint64_t time_ms;
	bool has_changed_all;
};

void tr_erase_again_init(struct tr_erase_again *again, uint64_t after_ms, uint32_t shard_count)
{
	*again = (struct tr_erase_again){.after_ms = after_ms,
		.registry = ac_registry_new(),
		.modules.entry_size = sizeof(struct again_module),
		.erasures.entry_size = sizeof(struct again_erasure),
		.request = TROUPE__SWEEPS__START__INIT};
	again->plan = (struct ac_plan){.registry = again->registry,
		.shard_count = shard_count,
		.request = &again->request,
		.touched.entry_size = sizeof(struct ac_plan_touched),
		.now_ms = rt_clock_wall_ms(),
		.logs = true};
}

void tr_erase_again_done(struct tr_erase_again *again)
{
	const struct again_module *module;
	const struct again_erasure *logged;
	for (size_t cursor = 0; (module = ps_pid_table_next(&again->modules, &cursor)) != NULL;) {
		rt_bytes_free(module->declaration);
	}
	for (size_t cursor = 0; (logged = ps_pid_table_next(&again->erasures, &cursor)) != NULL;) {
		troupe__sweeps__erasure__free_unpacked(logged->erasure, NULL);
	}
	ps_pid_table_clear(&again->modules);
	ps_pid_table_clear(&again->erasures);
	ac_plan_done(&again->plan);
	pr_buffer_clear(&again->plan.kept_keys);
	free(again->request.marks);
	ac_registry_free(again->registry);
}

/* ---- the meta group's log ---- */

static void again_take_module(struct tr_erase_again *again, struct rt_bytes payload)
{
	Troupe__Consumer__Row *row =
		pr_validate_unpack_large(&troupe__consumer__row__descriptor, NULL, payload);
	if (row != NULL && row->value.len > 0) {
		struct again_module *module =
			ps_pid_table_put(&again->modules, rt_bytes_str(row->key));
		rt_bytes_free(module->declaration);
		module->declaration = rt_bytes_dup(rt_bytes_of(row->value.data, row->value.len));
	}
	troupe__consumer__row__free_unpacked(row, NULL);
}

static void again_take_erasure(
	struct tr_erase_again *again, struct rt_bytes payload, uint64_t time_ms)
{
	Troupe__Sweeps__Erasure *erasure =
		pr_validate_unpack_large(&troupe__sweeps__erasure__descriptor, NULL, payload);
	const bool counts = erasure != NULL && time_ms > again->after_ms;
	again->has_redactions = again->has_redactions || (counts && erasure->redacts);
	if (counts && !erasure->redacts) {
		again->newest_ms = time_ms > again->newest_ms ? time_ms : again->newest_ms;
		struct again_erasure *logged = ps_pid_table_put(
			&again->erasures, rt_bytes_of(&erasure->id, sizeof(erasure->id)));
		Troupe__Sweeps__Erasure *old = logged->erasure;
		logged->erasure = erasure;
		logged->time_ms = time_ms;
		erasure = old;
	}
	troupe__sweeps__erasure__free_unpacked(erasure, NULL);
}

static void again_take_outcome(struct tr_erase_again *again, struct rt_bytes payload)
{
	Troupe__Sweeps__Outcome *outcome =
		pr_validate_unpack(&troupe__sweeps__outcome__descriptor, NULL, payload);
	struct again_erasure *logged =
		outcome == NULL ? NULL
				: ps_pid_table_find(&again->erasures,
					  rt_bytes_of(&outcome->id, sizeof(outcome->id)));
	if (logged != NULL) {
		logged->has_changed_all = true;
		for (size_t i = 0; i < outcome->n_left; i++) {
			logged->has_changed_all = logged->has_changed_all &&
						  strcmp(outcome->left[i], AC_LEFT_ENTITIES) != 0;
		}
	}
	troupe__sweeps__outcome__free_unpacked(outcome, NULL);
}

void tr_erase_again_take_meta(struct tr_erase_again *again, const struct ps_record *record)
{
	struct rt_bytes rest = record->events;
	struct ps_event event;
	for (uint64_t seq = record->first_seq; ps_record_next_event(&rest, &event); seq++) {
		if (rt_bytes_is(record->pid, AC_CATALOG_TYPE "|" AC_CATALOG_ID)) {
			(void)ac_catalog_take(again->registry, seq, event.payload);
		} else if (rt_bytes_is(record->pid, AC_CONSUMER_TABLE_TYPE "|" AC_MARKS_ID)) {
			again_take_module(again, event.payload);
		} else if (!rt_bytes_is(record->pid, AC_ERASURES_TYPE "|" AC_ERASURES_ID)) {
			return;
		} else if (rt_bytes_is(event.manifest, AC_ERASURE_BEGAN)) {
			again_take_erasure(again, event.payload, record->time_ms);
		} else {
			again_take_outcome(again, event.payload);
		}
	}
}

/* Adds a C module's type to the catalog, like a worker's type, but without its markers of personal
 * fields. The markers go into request.marks instead, because those from earlier builds may not
 * match the declaration. */
static void again_declare(struct tr_erase_again *again, struct rt_bytes declaration)
{
	Troupe__Work__Type *type =
		pr_validate_unpack_large(&troupe__work__type__descriptor, NULL, declaration);
	if (type != NULL) {
		Troupe__Work__Type bare = *type;
		bare.n_personal = 0;
		const struct rt_bytes entry = pr_pack(&bare.base);
		(void)ac_catalog_take(
			again->registry, ac_catalog_count(again->registry) + 1, entry);
		rt_bytes_free(entry);
		again->request.marks[again->request.n_marks++] = (ProtobufCBinaryData){
			declaration.size, (uint8_t *)(uintptr_t)declaration.data};
	}
	troupe__work__type__free_unpacked(type, NULL);
}

/* Returns true if this incomplete erasure need not be repeated: for every person that it names, a
 * later erasure has changed all entities. */
static bool again_is_made_up_for(struct tr_erase_again *again, const struct again_erasure *logged)
{
	bool is = true;
	again->plan.subjects.record_ms = logged->time_ms;
	for (size_t i = 0; i < logged->erasure->n_subjects; i++) {
		const Troupe__Sweeps__Subjects *subjects = logged->erasure->subjects[i];
		const Troupe__Work__Personal mark = {.subject = subjects->kind};
		for (size_t k = 0; is && k < subjects->n_ids; k++) {
			is = ac_subjects_find(&again->plan.subjects, &mark, subjects->ids[k]) !=
			     NULL;
		}
	}
	return is;
}

void tr_erase_again_prepare(struct tr_erase_again *again)
{
	const struct again_module *module;
	const struct again_erasure *logged;
	again->request.marks =
		RT_MUST(calloc(again->modules.count + 1, sizeof(*again->request.marks)));
	for (size_t cursor = 0; (module = ps_pid_table_next(&again->modules, &cursor)) != NULL;) {
		again_declare(again, module->declaration);
	}
	ac_subjects_init(&again->plan.subjects, again->registry, &again->request);
	for (size_t cursor = 0; (logged = ps_pid_table_next(&again->erasures, &cursor)) != NULL;) {
		for (size_t i = 0; logged->has_changed_all && i < logged->erasure->n_subjects;
			i++) {
			logged->erasure->subjects[i]->until_ms = logged->time_ms;
			ac_subjects_add(&again->plan.subjects, logged->erasure->subjects[i]);
		}
	}
	for (size_t cursor = 0; (logged = ps_pid_table_next(&again->erasures, &cursor)) != NULL;) {
		again->unfinished +=
			!logged->has_changed_all && !again_is_made_up_for(again, logged);
	}
}

/* ---- one shard ---- */

struct again_entity {
	struct rt_bytes pid;
	/* the patch being built; NULL if the entity needs no further pass over the backup */
	struct ac_draft *draft;
	uint64_t last; /* offset of the last record that was passed to `draft` */
	/* the patch (`draft`) must be built again from the entity's first event */
	bool restarts;
	/* An id may be reused after a deletion, and each entity that had it gets its own patch. The
	 * patch being built covers the records from this offset on. */
	uint64_t from;
	bool has_ended;
};

/* The people whose personal data a deleted entity held (its owners), for an entity whose tombstone
 * does not list them. They then come from the log of removals (removal_log.h). */
struct again_owned {
	struct rt_bytes offset, owners;
};

struct again_pass {
	struct tr_erase_again *again;
	const struct tr_erase_again_shard *shard;
	struct ps_pid_table entities, owned;
	bool drafts; /* true while building patches; false while finding the entities */
};

static void again_note_owned(struct again_pass *pass, const struct ps_record *record)
{
	struct rt_bytes rest = record->timers, packed;
	struct ps_timer row;
	while (ps_timers_next(&rest, &packed, &row)) {
		Troupe__Removals__Entry *entry = ac_removal_entry_of(&row);
		for (size_t i = 0; entry != NULL && i < entry->n_owned; i++) {
			const Troupe__Removals__Owned *one = entry->owned[i];
			struct again_owned *owned = ps_pid_table_put(
				&pass->owned, rt_bytes_of(&one->offset, sizeof(one->offset)));
			rt_bytes_free(owned->owners);
			owned->owners =
				rt_bytes_dup(rt_bytes_of(one->owners.data, one->owners.len));
		}
		troupe__removals__entry__free_unpacked(entry, NULL);
	}
}

void tr_erase_again_warn(struct rt_bytes pid, const struct rt_errinfo *why)
{
	struct rt_bytes type, id;
	ac_pid_split(pid, &type, &id);
	tr_terminal_error(
		"%.*s/%.*s may have erased values again: %s; run the erasure or redaction again",
		RT_BYTES_ARG(type), RT_BYTES_ARG(id), why->text);
}

static void again_give_up(struct again_entity *entity, const struct rt_errinfo *why)
{
	tr_erase_again_warn(entity->pid, why);
	ac_draft_free(entity->draft);
	entity->draft = NULL;
}

static void again_draft(struct again_pass *pass, struct again_entity *entity, uint64_t offset,
	struct rt_bytes bytes, bool is_tombstone)
{
	struct rt_errinfo why = {0};
	struct rt_bytes patched;
	rt_err err = ps_patches_apply(pass->shard->patches, offset, bytes, &patched, &why);
	err = err == RT_OK ? ac_draft_take(entity->draft, offset,
				     patched.size > 0 ? patched : bytes, &why)
			   : err;
	rt_bytes_free(patched);
	entity->last = offset;
	entity->restarts = err == RT_E_AGAIN;
	entity->has_ended = err == RT_OK && is_tombstone;
	if (err != RT_OK && err != RT_E_AGAIN) {
		again_give_up(entity, &why);
	}
}

static bool again_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct again_pass *pass = arg;
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		return true;
	}
	if (!pass->drafts && rt_bytes_is(record.pid, AC_REMOVAL_LOG_PID)) {
		again_note_owned(pass, &record);
	}
	if (record.event_count == 0) {
		return true;
	}
	const struct again_owned *owned =
		ps_pid_table_find(&pass->owned, rt_bytes_of(&offset, sizeof(offset)));
	record.owners = owned != NULL ? owned->owners : record.owners;
	struct again_entity *entity = ps_pid_table_find(&pass->entities, record.pid);
	if (!pass->drafts && entity == NULL &&
		ac_subjects_are_named(&pass->again->plan.subjects, &record)) {
		entity = ps_pid_table_put(&pass->entities, record.pid);
		entity->draft = ac_draft_new(&pass->again->plan, entity->pid, offset);
		pass->shard->found(pass->shard->arg, entity->pid, 0);
	} else if (pass->drafts && entity != NULL && entity->draft != NULL && !entity->restarts &&
		   !entity->has_ended && offset >= entity->from) {
		/* Tell the sweep plan which people's data the entity holds (its owners), but for
		 * this record only: a later entity that reuses this id has other owners. */
		struct ac_plan_touched *touched =
			ps_pid_table_put(&pass->again->plan.touched, record.pid);
		touched->owners = record.owners;
		/* A restore has no projections to notify, so act as if an earlier patch had already
		 * notified them. */
		touched->told = UINT64_MAX;
		again_draft(pass, entity, offset, bytes, record.boundary == PS_BOUNDARY_ENDS);
		touched->owners = (struct rt_bytes){0};
	}
	return true;
}

/* Finishes the patch being built for the entity, and adds it to the shard's patches. Returns true
 * if the entity needs another pass over the backup. */
static bool again_finish(struct again_pass *pass, struct again_entity *entity)
{
	struct ac_drafted drafted;
	struct rt_errinfo why = {0};
	if (entity->restarts) {
		entity->restarts = false;
		return true;
	}
	if (ac_draft_finish(entity->draft, &drafted, &why) != RT_OK) {
		again_give_up(entity, &why);
		return false;
	}
	if (drafted.patch.size > 0 &&
		ps_patches_add_patch(pass->shard->patches, entity->pid, drafted.patch)) {
		pass->shard->found(pass->shard->arg, entity->pid, entity->last);
	}
	rt_bytes_free(drafted.patch);
	ac_draft_free(entity->draft);
	const bool goes_on = drafted.partial || entity->has_ended;
	entity->from = entity->has_ended && !drafted.partial ? entity->last + 1 : entity->from;
	entity->has_ended = false;
	entity->draft =
		goes_on ? ac_draft_new(&pass->again->plan, entity->pid, entity->last) : NULL;
	/* The values that replace erased data are derived from now_ms. Advance it, so that the next
	 * patch uses different values. */
	pass->again->plan.now_ms += drafted.events;
	return goes_on;
}

rt_err tr_erase_again_run(struct tr_erase_again *again, const struct tr_erase_again_shard *shard,
	struct rt_errinfo *info)
{
	struct again_pass pass = {.again = again,
		.shard = shard,
		.entities.entry_size = sizeof(struct again_entity),
		.owned.entry_size = sizeof(struct again_owned)};
	const struct again_owned *owned;
	struct again_entity *entity;
	rt_err err = RT_OK;
	again->plan.shard = shard->shard;
	for (bool more = again->plan.subjects.by_key.count > 0; err == RT_OK && more;
		pass.drafts = true) {
		err = ps_backup_read(shard->backup, shard->shard, 1, again_visit, &pass, info);
		if (err == RT_OK && !pass.drafts && pass.owned.count > 0) {
			/* Scan again: the log of removals says whose data a deleted entity held,
			 * but the first scan reaches that entry only after the entity's
			 * tombstone. */
			err = ps_backup_read(
				shard->backup, shard->shard, 1, again_visit, &pass, info);
		}
		more = !pass.drafts && pass.entities.count > 0;
		for (size_t cursor = 0; pass.drafts && (entity = ps_pid_table_next(&pass.entities,
								&cursor)) != NULL;) {
			more = (entity->draft != NULL && again_finish(&pass, entity)) || more;
		}
	}
	for (size_t cursor = 0; (entity = ps_pid_table_next(&pass.entities, &cursor)) != NULL;) {
		ac_draft_free(entity->draft);
	}
	for (size_t cursor = 0; (owned = ps_pid_table_next(&pass.owned, &cursor)) != NULL;) {
		rt_bytes_free(owned->owners);
	}
	ps_pid_table_clear(&pass.entities);
	ps_pid_table_clear(&pass.owned);
	return err;
}

/* ---- a record that is not in the log ---- */

struct again_history {
	struct ac_plan *plan;
	struct ps_patches *patches;
	const struct tr_stored *next;
	struct ac_draft *draft;
	rt_err err;
	struct rt_errinfo *info;
};

/* Starts building a new patch if none is being built, or if the record has event 1, which means
 * that a new entity has reused the id. */
static void again_begin_history(struct again_history *history, const struct ps_record *record)
{
	if (history->draft == NULL || record->first_seq == 1) {
		ac_draft_free(history->draft);
		history->draft = ac_draft_new(
			history->plan, history->next->record.pid, history->next->offset);
	}
}

static bool again_visit_history(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct again_history *history = arg;
	struct ps_record before, after;
	struct rt_bytes patched;
	if (offset >= history->next->offset || ps_record_decode(bytes, &before) != RT_OK ||
		before.event_count == 0 || !rt_bytes_equal(before.pid, history->next->record.pid)) {
		return offset < history->next->offset;
	}
	history->err = ps_patches_apply(history->patches, offset, bytes, &patched, history->info);
	if (history->err == RT_OK &&
		ps_record_decode(patched.size > 0 ? patched : bytes, &after) == RT_OK) {
		again_begin_history(history, &before);
		ac_draft_learn(history->draft, offset, &before, &after);
	}
	rt_bytes_free(patched);
	return history->err == RT_OK;
}

rt_err tr_erase_again_next(struct tr_erase_again *again, const struct tr_erase_again_shard *shard,
	const struct tr_stored *next, struct rt_bytes *out, struct rt_errinfo *info)
{
	struct again_history history = {
		.plan = &again->plan, .patches = shard->patches, .next = next, .info = info};
	struct ac_drafted drafted = {0};
	struct ps_patches own = {0};
	*out = (struct rt_bytes){0};
	if (again->plan.subjects.by_key.count == 0 || next->record.event_count == 0) {
		return RT_OK;
	}
	again->plan.shard = shard->shard;
	rt_err err =
		ps_backup_read(shard->backup, shard->shard, 1, again_visit_history, &history, info);
	err = err == RT_OK ? history.err : err;
	again_begin_history(&history, &next->record);
	for (bool takes = err == RT_OK; takes; takes = err == RT_E_AGAIN) {
		err = ac_draft_take(history.draft, next->offset, next->bytes, info);
	}
	err = err == RT_OK ? ac_draft_finish(history.draft, &drafted, info) : err;
	if (drafted.patch.size > 0 && ps_patches_add_patch(&own, next->record.pid, drafted.patch)) {
		err = ps_patches_apply(&own, next->offset, next->bytes, out, info);
	}
	ps_patches_done(&own);
	rt_bytes_free(drafted.patch);
	ac_draft_free(history.draft);
	return err;
}
