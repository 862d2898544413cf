/* removals.c - records what a sweep removes. The entries become rows of the shard's log of removals
 * (actors/system/removal_log.h), and rows of tables in the meta group. */
#include "actors/sweep/removals.h"

#include <inttypes.h>
#include <stdio.h>

#include "actors/call/call.h"
#include "actors/call/copy_command.h"
#include "actors/call/owners.h"
#include "actors/sweep/plan.h"
#include "persistence/sweep/patch.h"
#include "proto/buffer_fields.h"

/* at this size, an entry of the log of removals is closed and the next begins */
#define ENTRY_BYTES   (256u << 10)
/* Once a sweep's entries for the log of removals exceed this size, it leaves the remaining patch
 * records in the shard's log, for the next sweep. */
#define PATCHES_BYTES (16u << 20)
#define KEY_BYTES     (PS_PID_MAX + 40u)
/* Each shard may queue AC_OWNERS_MAX / (shards + ROW_SHARE) deleted entities whose data in other
 * entities must be erased. Adding ROW_SHARE keeps one shard's list small enough for one call, even
 * with few shards. */
#define ROW_SHARE     3u
#define HORIZON       1u /* field number in the message Horizons */

enum {
	ENTRY_TIME = 1,
	ENTRY_DELETED,
	ENTRY_OFFSETS
};

struct removals_horizon {
	/* the kind of removal (Troupe__Removals__Loss) as a digit, followed by the aggregate
	 * type */
	struct rt_bytes key;
	uint64_t offset, time_ms;
};

static struct removals_horizon *removals_horizon_of(
	struct ac_removals *removals, Troupe__Removals__Loss loss, struct rt_bytes type)
{
	char key[KEY_BYTES];
	snprintf(key, sizeof(key), "%c%.*s", '0' + (int)loss, RT_BYTES_ARG(type));
	return ps_pid_table_put(&removals->horizons, rt_bytes_str(key));
}

rt_err ac_removals_load(struct ac_plan *plan)
{
	struct ac_removals *removals = &plan->removals;
	Troupe__Removals__Horizons *stored;
	removals->horizons.entry_size = sizeof(struct removals_horizon);
	removals->notes.entry_size = sizeof(struct ac_removal_note);
	RT_TRY(ac_horizons_read(plan->store, plan->shard, &stored, &plan->info));
	for (size_t i = 0; i < stored->n_horizons; i++) {
		const Troupe__Removals__Horizon *old = stored->horizons[i];
		struct removals_horizon *horizon =
			removals_horizon_of(removals, old->loss, rt_bytes_str(old->type));
		horizon->offset = old->offset;
		horizon->time_ms = old->time_ms;
	}
	troupe__removals__horizons__free_unpacked(stored, NULL);
	return RT_OK;
}

void ac_removals_done(struct ac_removals *removals)
{
	struct ac_removal_note *note;
	for (size_t cursor = 0; (note = ps_pid_table_next(&removals->notes, &cursor)) != NULL;) {
		pr_buffer_clear(&note->value);
	}
	ps_pid_table_clear(&removals->notes);
	ps_pid_table_clear(&removals->horizons);
	pr_buffer_clear(&removals->entry);
	pr_buffer_clear(&removals->deleted);
	pr_buffer_clear(&removals->offsets);
	rt_byte_list_done(&removals->rows);
	*removals = (struct ac_removals){0};
}

/* ---- for the meta group ---- */

void ac_removals_note_type(struct ac_plan *plan, struct rt_bytes pid, bool changed)
{
	struct rt_bytes type, id;
	char key[KEY_BYTES];
	ac_pid_split(pid, &type, &id);
	snprintf(key, sizeof(key), "%c%.*s", changed ? AC_REMOVAL_CHANGED : AC_REMOVAL_DELETED,
		RT_BYTES_ARG(type));
	struct ac_removal_note *note = ps_pid_table_put(&plan->removals.notes, rt_bytes_str(key));
	note->table = AC_REMOVALS_ID;
}

/* Queues a deleted entity, so that the personal fields that other entities hold about it are
 * erased. The queue's row is one Subjects message per type. Protobuf merges concatenated messages,
 * so each entity appends a message with its own hashed id, and only the first message has
 * `kind`. */
static void removals_add_owner(struct ac_plan *plan, struct rt_bytes type, struct rt_bytes id)
{
	Troupe__Sweeps__Subjects added = TROUPE__SWEEPS__SUBJECTS__INIT;
	char key[KEY_BYTES];
	const int head = snprintf(
		key, sizeof(key), "%" PRIu32 ":%" PRIu64 ":", plan->shard, plan->committed);
	snprintf(key + head, sizeof(key) - (size_t)head, "%.*s", RT_BYTES_ARG(type));
	struct ac_removal_note *note = ps_pid_table_put(&plan->removals.notes, rt_bytes_str(key));
	uint64_t id_hash = ac_id_hash(id);
	note->table = AC_OWNERS_ID;
	added.ids = &id_hash;
	added.n_ids = 1;
	if (note->value.size == 0) {
		added.kind = key + head;
		added.until_ms = plan->now_ms;
	}
	const struct rt_bytes packed = pr_pack(&added.base);
	pr_buffer_add(&note->value, rt_bytes_chars(packed), packed.size);
	rt_bytes_free(packed);
}

bool ac_removals_note_owner(struct ac_plan *plan, uint64_t offset, struct rt_bytes pid)
{
	struct ac_removals *removals = &plan->removals;
	struct rt_bytes type, id;
	ac_pid_split(pid, &type, &id);
	if (!plan->logs || !ac_marks_follow_deletion(&plan->subjects.marks, type)) {
		return false;
	}
	struct removals_horizon *noted =
		removals_horizon_of(removals, TROUPE__REMOVALS__LOSS__LOSS_OWNERS, type);
	if (noted->time_ms == plan->request->cluster && offset <= noted->offset) {
		return plan->request->has_owners;
	}
	if (ac_sweep_rewrites(plan->request)) {
		return true;
	}
	if (removals->owner_count++ < AC_OWNERS_MAX / (plan->shard_count + ROW_SHARE)) {
		removals_add_owner(plan, type, id);
		noted->offset = offset;
		noted->time_ms = plan->request->cluster;
		removals->has_moved = true;
	} else {
		plan->is_partial = true;
	}
	return true;
}

/* ---- for the shard ---- */

static void removals_add_row(struct ac_removals *removals, const char *name, struct pr_buffer *what)
{
	const struct ps_timer row = {.name = rt_bytes_str(name),
		.queue = rt_bytes_str(AC_REMOVAL_LOG_QUEUE),
		.due_ms = 1,
		.what = rt_bytes_of(what->data, what->size)};
	const size_t size = ps_timer_size(&row);
	uint8_t *packed = RT_MUST(malloc(size));
	RT_ASSERT(!what->failed);
	(void)ps_timer_put(packed, &row);
	rt_byte_list_add(&removals->rows, rt_bytes_of(packed, size));
	pr_buffer_clear(what);
}

static size_t removals_entry_size(const struct ac_removals *removals)
{
	return removals->entry.size + removals->deleted.size + removals->offsets.size;
}

static void removals_move_items(struct pr_buffer *entry, unsigned field, struct pr_buffer *items)
{
	RT_ASSERT(!items->failed);
	pr_buffer_bytes(entry, field, rt_bytes_of(items->data, items->size));
	pr_buffer_clear(items);
}

/* If the entry being built for the log of removals has at least `least` bytes, completes it and
 * adds it as a row. Otherwise does nothing. */
static void removals_end_entry(struct ac_plan *plan, size_t least)
{
	struct ac_removals *removals = &plan->removals;
	char name[40];
	if (removals_entry_size(removals) < least) {
		return;
	}
	removals->bytes += removals_entry_size(removals);
	snprintf(name, sizeof(name), "%016" PRIx64 "-%04x", plan->committed,
		(unsigned)removals->rows.count);
	pr_buffer_varint(&removals->entry, ENTRY_TIME, plan->now_ms);
	removals_move_items(&removals->entry, ENTRY_DELETED, &removals->deleted);
	removals_move_items(&removals->entry, ENTRY_OFFSETS, &removals->offsets);
	removals_add_row(removals, name, &removals->entry);
}

/* Appends the fields of `part` to the entry that is being built for the log of removals. This works
 * because protobuf merges concatenated messages. */
static void removals_extend_entry(struct ac_plan *plan, const Troupe__Removals__Entry *part)
{
	const struct rt_bytes packed = pr_pack(&part->base);
	pr_buffer_add(&plan->removals.entry, rt_bytes_chars(packed), packed.size);
	rt_bytes_free(packed);
	removals_end_entry(plan, ENTRY_BYTES);
}

/* Adds a deleted entity's hash and offset to the entry that is being built for the log of removals.
 * That log keeps them forever, so they go into packed protobuf fields, which need only one tag and
 * length. */
static void removals_add_deleted(struct ac_plan *plan, uint64_t hash, uint64_t offset)
{
	uint8_t item[10];
	rt_put_le(item, hash, sizeof(hash));
	pr_buffer_add(&plan->removals.deleted, (const char *)item, sizeof(hash));
	pr_buffer_add(&plan->removals.offsets, (const char *)item,
		(size_t)(pr_varint_put(item, offset) - item));
	removals_end_entry(plan, ENTRY_BYTES);
}

static void removals_raise(
	struct ac_plan *plan, Troupe__Removals__Loss loss, struct rt_bytes pid, uint64_t offset)
{
	struct rt_bytes type, id;
	ac_pid_split(pid, &type, &id);
	struct removals_horizon *horizon = removals_horizon_of(&plan->removals, loss, type);
	horizon->offset = offset > horizon->offset ? offset : horizon->offset;
	horizon->time_ms = plan->request->time_ms != 0 ? plan->request->time_ms : plan->now_ms;
	plan->removals.has_moved = true;
}

void ac_removals_add_events(
	struct ac_plan *plan, uint64_t offset, const struct ps_record *record, bool is_history)
{
	const bool is_tombstone = record->boundary == PS_BOUNDARY_ENDS;
	if (!plan->logs) {
		return;
	}
	if (!is_tombstone || record->event_count > 1) {
		removals_raise(plan,
			is_history && !is_tombstone ? TROUPE__REMOVALS__LOSS__LOSS_HISTORY
						    : TROUPE__REMOVALS__LOSS__LOSS_EVENTS,
			record->pid, offset);
	}
	if (is_tombstone) {
		removals_raise(plan, TROUPE__REMOVALS__LOSS__LOSS_TOMBSTONE, record->pid, offset);
	}
	if (is_tombstone && !rt_bytes_is(record->by, AC_RETRACT_BY)) {
		removals_add_deleted(plan, ac_id_hash(record->pid), offset);
	}
}

void ac_removals_add_owners(struct ac_plan *plan, uint64_t offset, struct rt_bytes owners)
{
	Troupe__Removals__Entry part = TROUPE__REMOVALS__ENTRY__INIT;
	Troupe__Removals__Owned owned = TROUPE__REMOVALS__OWNED__INIT, *list = &owned;
	owned.offset = offset;
	owned.owners = (ProtobufCBinaryData){owners.size, (uint8_t *)(uintptr_t)owners.data};
	part.owned = &list;
	part.n_owned = 1;
	removals_extend_entry(plan, &part);
}

bool ac_removals_add_patch(struct ac_plan *plan, uint64_t offset, const struct ps_record *record)
{
	Troupe__Removals__Entry part = TROUPE__REMOVALS__ENTRY__INIT;
	Troupe__Removals__Patched patched = TROUPE__REMOVALS__PATCHED__INIT, *list = &patched;
	Troupe__Patch bare = TROUPE__PATCH__INIT;
	if (!plan->logs || plan->removals.bytes > PATCHES_BYTES) {
		return !plan->logs;
	}
	Troupe__Patch *patch = ps_patch_unpack(record);
	removals_raise(plan, TROUPE__REMOVALS__LOSS__LOSS_PATCH, record->pid, offset);
	/* Add even a patch that changes no record to the log of removals: a restore needs the patch
	 * to suspend the timers of its entity. */
	if (patch != NULL && !patch->follows_deletion) {
		bare.records = patch->records;
		bare.n_records = patch->n_records;
		const struct rt_bytes packed = pr_pack(&bare.base);
		patched.entity = ac_id_hash(record->pid);
		patched.offset = offset;
		patched.patch =
			(ProtobufCBinaryData){packed.size, (uint8_t *)(uintptr_t)packed.data};
		part.patched = &list;
		part.n_patched = 1;
		removals_extend_entry(plan, &part);
		rt_bytes_free(packed);
	}
	troupe__patch__free_unpacked(patch, NULL);
	return true;
}

void ac_removals_conclude(struct ac_plan *plan)
{
	struct ac_removals *removals = &plan->removals;
	const struct removals_horizon *known;
	struct pr_buffer all = {0};
	removals_end_entry(plan, 1);
	if (!removals->has_moved) {
		return;
	}
	for (size_t cursor = 0;
		(known = ps_pid_table_next(&removals->horizons, &cursor)) != NULL;) {
		Troupe__Removals__Horizon horizon = TROUPE__REMOVALS__HORIZON__INIT;
		char key[KEY_BYTES];
		*rt_bytes_put(key, known->key) = '\0';
		horizon.loss = (Troupe__Removals__Loss)(key[0] - '0');
		horizon.type = key + 1;
		horizon.offset = known->offset;
		horizon.time_ms = known->time_ms;
		pr_buffer_message(&all, HORIZON, &horizon.base);
	}
	removals_add_row(removals, AC_HORIZONS_ROW, &all);
}
