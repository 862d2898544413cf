/* draft.c - finds the owner of each personal value, chooses its stand-in, and builds the Patch. */
#include "actors/sweep/draft.h"

#include <inttypes.h>
#include <stdio.h>

#include "actors/call/call.h"
#include "actors/call/copy_command.h"
#include "actors/call/owners.h"
#include "actors/sweep/splices.h"
#include "proto/buffer_fields.h"
#include "proto/metadata.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"

#define PATCH_BYTES (512u << 10) /* limit for a patch's records and sequence numbers */
#define NAMES_BYTES (256u << 10) /* limit for a patch's subjects and field names */
#define SEQ_BYTES   20u
#define SWEEP_SPACE 64   /* bytes by which sweeps may make a patched record longer */
#define KEYS_BYTES  200u /* limit for the metadata keys that a report lists */
#define TEXT_BASES  1000000u
#define ERASED      "erased-"

enum {
	PATCH_RECORD = 1,
	PATCH_SUBJECT,
	PATCH_NOTICE,
	PATCH_FOLLOWS_DELETION
};

struct draft_text {
	struct rt_bytes key; /* a hash of the text */
	uint64_t numbers[2]; /* the two numbers in its stand-in, "erased-N-M" */
};

struct draft_name {
	struct rt_bytes key;
	const struct ac_subject *subject; /* NULL for the name of a field */
	bool is_shown;
};

struct ac_draft {
	struct ac_plan *plan;
	const struct ac_type *type;
	struct ac_personal personal;
	struct rt_bytes pid;
	/* hashes of the entity's id and, for a copy, of the original's */
	uint64_t id_hash, original_hash;
	uint64_t number, seq;
	uint64_t first_offset;       /* offset of the entity's first record with events */
	bool has_expired;            /* the events before that record were removed */
	struct pr_metadata metadata; /* metadata of the current record */
	/* For each personal field: the first and the last owner that the entity's events name. */
	struct draft_owner {
		const struct ac_subject *first, *last;
		bool known, missed; /* `missed`: a value came before any owner was named */
	} * owners;
	struct ps_pid_table texts, names;
	struct ac_splices splices;
	struct pr_buffer old, insert;
	struct draft_record {
		struct rt_bytes packed;
		struct pr_buffer seqs; /* sequence numbers of the changed events, as ",1,2" */
		uint32_t events;
	} * records;
	size_t first, count, cap, bytes; /* the patch omits the records before `first` */
	bool redacted;
};

/* A visit to the values of one personal or redacted field in one event. */
struct draft_visit {
	struct ac_draft *draft;
	const struct ps_event *event;
	const char *field, *json; /* `json` is empty if a text gets a numbered stand-in */
	const Troupe__Work__Personal *mark;
	size_t mark_index;
	bool found;
	rt_err err;
	struct rt_errinfo *info;
};

struct ac_draft *ac_draft_new(struct ac_plan *plan, struct rt_bytes pid, uint64_t offset)
{
	struct ac_draft *draft = RT_MUST(calloc(1, sizeof(*draft)));
	struct rt_bytes type, id;
	ac_pid_split(pid, &type, &id);
	const struct ac_marked_type marked = ac_marks_of(&plan->subjects.marks, type);
	draft->pid = pid;
	draft->id_hash = ac_id_hash(id);
	draft->plan = plan;
	draft->number = offset * plan->shard_count + plan->shard; /* unique in the cluster */
	draft->type = marked.type;
	if (plan->request->redaction == NULL) {
		draft->personal = marked.personal;
	}
	draft->owners = RT_MUST(calloc(draft->personal.count + 1, sizeof(*draft->owners)));
	draft->texts.entry_size = sizeof(struct draft_text);
	draft->names.entry_size = sizeof(struct draft_name);
	return draft;
}

static void draft_drop_oldest(struct ac_draft *draft)
{
	struct draft_record *oldest = &draft->records[draft->first++];
	draft->bytes -= oldest->packed.size + (size_t)oldest->events * SEQ_BYTES;
	rt_bytes_free(oldest->packed);
	pr_buffer_clear(&oldest->seqs);
}

static void draft_forget_records(struct ac_draft *draft)
{
	while (draft->first < draft->count) {
		draft_drop_oldest(draft);
	}
	draft->first = draft->count = 0;
	ac_splices_done(&draft->splices);
}

void ac_draft_free(struct ac_draft *draft)
{
	if (draft == NULL) {
		return;
	}
	draft_forget_records(draft);
	ps_pid_table_clear(&draft->texts);
	ps_pid_table_clear(&draft->names);
	pr_buffer_clear(&draft->old);
	pr_buffer_clear(&draft->insert);
	free(draft->records);
	free(draft->owners);
	free(draft);
}

/* ---- values ---- */

static bool draft_is_stand_in(struct rt_bytes text)
{
	size_t at = strlen(ERASED), dashes = 0;
	if (!rt_bytes_has_prefix(text, ERASED)) {
		return false;
	}
	for (; at < text.size &&
		(text.data[at] == '-' || (text.data[at] >= '0' && text.data[at] <= '9'));
		at++) {
		dashes += text.data[at] == '-';
	}
	return at == text.size && dashes == 1;
}

static uint64_t *draft_numbers_of(struct ac_draft *draft, uint64_t hash)
{
	struct draft_text *known =
		ps_pid_table_put(&draft->texts, rt_bytes_of(&hash, sizeof(hash)));
	return known->numbers;
}

/* Equal texts get the same stand-in, so that a text which is a key in the state still replays. The
 * second number is based on the clock, because a restored cluster reuses offsets. */
static void draft_put_stand_in(
	struct ac_draft *draft, const struct ac_value *value, struct rt_bytes text)
{
	const uint64_t hash = rt_hash(text.data, text.size);
	uint64_t *numbers = draft_numbers_of(draft, hash);
	char stand_in[64];
	if (numbers[1] == 0) {
		numbers[0] = draft->number;
		numbers[1] = draft->plan->now_ms % TEXT_BASES + draft->texts.count;
	}
	snprintf(stand_in, sizeof(stand_in), ERASED "%" PRIu64 "-%" PRIu64, numbers[0], numbers[1]);
	ac_value_put_text(value, stand_in, &draft->insert);
}

/* Replaces the record's metadata value at `index` by a stand-in. Returns true if it changes. */
static bool draft_replace_metadata(struct ac_draft *draft, uint32_t index)
{
	const struct rt_bytes text = draft->metadata.values[index];
	const struct ac_value value = {.encoded = rt_bytes_of(text.data - 1, text.size + 2)};
	if (text.size == 0 || draft_is_stand_in(text)) {
		return false;
	}
	draft->insert.size = 0;
	draft_put_stand_in(draft, &value, text);
	ac_splices_add(&draft->splices, value.encoded,
		rt_bytes_of(draft->insert.data, draft->insert.size));
	draft->metadata.values[index].size = 0;
	return true;
}

/* Replaces a value in an event. Returns true if the value changes. */
static bool draft_replace(struct draft_visit *visit, const struct ac_value *value)
{
	struct ac_draft *draft = visit->draft;
	const enum ac_value_kind kind = ac_value_read(value, &draft->old);
	const struct rt_bytes text =
		rt_bytes_of(draft->old.data, kind == AC_VALUE_TEXT ? draft->old.size : 0);
	draft->insert.size = 0;
	if (visit->err != RT_OK || (visit->mark != NULL && kind == AC_VALUE_NULL)) {
		return false;
	}
	if (visit->json[0] != '\0') {
		visit->err = ac_value_put_json(value, visit->json, &draft->insert, visit->info);
	} else if (kind != AC_VALUE_TEXT) {
		visit->err = rt_errinfo_set(
			visit->info, RT_E_INVAL, "it is not text, and has no stand-in");
	} else if (text.size > 0 && !draft_is_stand_in(text)) {
		draft_put_stand_in(draft, value, text);
	} else {
		return false;
	}
	const struct rt_bytes insert = rt_bytes_of(draft->insert.data, draft->insert.size);
	if (visit->err != RT_OK || rt_bytes_equal(insert, value->encoded)) {
		return false;
	}
	ac_splices_add(&draft->splices, value->encoded, insert);
	ac_splices_drop_tags(&draft->splices, visit->event, text);
	for (uint32_t i = 0; i < draft->metadata.count; i++) {
		if (ac_text_has_word(draft->metadata.values[i], text)) {
			(void)draft_replace_metadata(draft, i);
		}
	}
	draft->insert.size = 0;
	pr_buffer_printf(
		&draft->insert, "%.*s.%s", RT_BYTES_ARG(visit->event->manifest), visit->field);
	(void)ps_pid_table_put(&draft->names, rt_bytes_of(draft->insert.data, draft->insert.size));
	return true;
}

static rt_err draft_search(struct draft_visit *visit, struct ac_fields message,
	void (*each)(void *arg, const struct ac_value *value))
{
	ac_fields_find(message, rt_bytes_str(visit->field),
		&(struct ac_fields_search){visit->json[0] != '\0', each, visit});
	return visit->err == RT_OK || strncmp(visit->info->text, "field ", 6) == 0
		       ? visit->err
		       : rt_errinfo_wrap(visit->info, RT_E_INVAL, "field %.80s", visit->field);
}

/* ---- an erasure ---- */

/* Returns true if the field mark->by is itself personal, so that a notice must omit it. */
static bool draft_hides_id(const struct ac_draft *draft, const Troupe__Work__Personal *mark)
{
	for (size_t i = 0; mark->by[0] != '\0' && i < draft->personal.count; i++) {
		const char *field = draft->personal.marks[i]->field, *dot = strrchr(field, '.');
		if (strcmp(dot != NULL ? dot + 1 : field, mark->by) == 0) {
			return true;
		}
	}
	return false;
}

/* Returns the subject who owns a value of this personal field, or NULL if the owner is not being
 * erased. `beside` holds the value's sibling fields. */
static const struct ac_subject *draft_find_owner(
	struct ac_draft *draft, size_t mark_index, struct ac_fields beside)
{
	struct ac_subjects *subjects = &draft->plan->subjects;
	const Troupe__Work__Personal *mark = draft->personal.marks[mark_index];
	struct draft_owner *named = &draft->owners[mark_index];
	const struct ac_subject *owner;
	if (mark->by[0] == '\0') {
		owner = ac_subjects_find(subjects, mark, draft->id_hash);
		return owner != NULL ? owner
				     : ac_subjects_find(subjects, mark, draft->original_hash);
	}
	if (ac_subjects_read_owner(subjects, mark, beside, &owner)) {
		return owner;
	}
	named->missed = named->missed || !named->known;
	return named->last != NULL && subjects->record_ms <= named->last->until_ms ? named->last
										   : NULL;
}

static void draft_note_subject(
	struct ac_draft *draft, const Troupe__Work__Personal *mark, const struct ac_subject *owner)
{
	if (owner->name.size > 0) {
		struct draft_name *name = ps_pid_table_put(&draft->names, owner->name);
		name->is_shown =
			name->subject != NULL ? name->is_shown : !draft_hides_id(draft, mark);
		name->subject = owner;
	}
}

static void draft_note_field(struct ac_draft *draft, const Troupe__Work__Personal *mark)
{
	draft->insert.size = 0;
	pr_buffer_printf(&draft->insert, "%s.%s", mark->event, mark->field);
	(void)ps_pid_table_put(&draft->names, rt_bytes_of(draft->insert.data, draft->insert.size));
}

static void draft_erase_value(void *arg, const struct ac_value *value)
{
	struct draft_visit *visit = arg;
	const struct ac_subject *owner =
		draft_find_owner(visit->draft, visit->mark_index, value->parent);
	if (owner != NULL && draft_replace(visit, value)) {
		draft_note_subject(visit->draft, visit->mark, owner);
	}
}

static void draft_erase_metadata(struct ac_draft *draft, const struct ps_record *record)
{
	for (size_t i = 0; i < draft->personal.count; i++) {
		const Troupe__Work__Personal *mark = draft->personal.marks[i];
		for (uint32_t k = 0; k < draft->metadata.count && ac_mark_is_of_metadata(mark);
			k++) {
			const struct ac_subject *owner =
				rt_bytes_is(draft->metadata.keys[k], mark->field)
					? draft_find_owner(draft, i,
						  (struct ac_fields){.bytes = record->metadata})
					: NULL;
			if (owner != NULL && draft_replace_metadata(draft, k)) {
				draft_note_subject(draft, mark, owner);
				draft_note_field(draft, mark);
			}
		}
	}
}

/* Collects the metadata keys that stay. The operator is told, because they might be personal. */
static void draft_note_kept_keys(struct ac_draft *draft)
{
	struct pr_buffer *keys = &draft->plan->kept_keys;
	for (uint32_t i = 0; i < draft->metadata.count && keys->size < KEYS_BYTES; i++) {
		const struct rt_bytes key = draft->metadata.keys[i],
				      value = draft->metadata.values[i];
		if (value.size > 0 && !draft_is_stand_in(value) &&
			!ac_text_has_word(rt_bytes_of(keys->data, keys->size), key)) {
			pr_buffer_printf(
				keys, "%s%.*s", keys->size > 0 ? "," : "", RT_BYTES_ARG(key));
		}
	}
}

/* Loads the owners that the entity's removed events had named. They are stored in its first
 * remaining record or, for a tombstone, in the log of removals. */
static void draft_take_owners(struct ac_draft *draft, const struct ps_record *first)
{
	const struct ac_plan_touched *entity = ps_pid_table_find(&draft->plan->touched, draft->pid);
	const struct rt_bytes owners =
		entity != NULL && entity->owners.size > 0 ? entity->owners : first->owners;
	uint64_t id_hash;
	/* The reply in a tombstone may repeat a value of the removed history. */
	draft->has_expired =
		first->first_seq > 1 &&
		(first->boundary == PS_BOUNDARY_BEGINS ||
			(first->boundary == PS_BOUNDARY_ENDS && first->answer.size > 0));
	(void)ac_owners_get(owners, "", &draft->original_hash);
	for (size_t i = 0; i < draft->personal.count; i++) {
		const Troupe__Work__Personal *mark = draft->personal.marks[i];
		if (mark->by[0] != '\0' && ac_owners_get(owners, mark->by, &id_hash)) {
			draft->owners[i].first = draft->owners[i].last =
				ac_subjects_find(&draft->plan->subjects, mark, id_hash);
			draft->owners[i].known = true;
		}
	}
}

/* Projections may still hold values of expired events. So they get a notice of the erasure although
 * no record changes, unless they have had one since the events expired. */
static void draft_note_expired(struct ac_draft *draft)
{
	const struct ac_plan_touched *entity = ps_pid_table_find(&draft->plan->touched, draft->pid);
	if (!draft->has_expired || !draft->plan->logs || entity == NULL ||
		entity->told > draft->first_offset) {
		return;
	}
	for (size_t i = 0; i < draft->personal.count; i++) {
		const Troupe__Work__Personal *mark = draft->personal.marks[i];
		const struct ac_subject *owner = draft->owners[i].first;
		owner = mark->by[0] == '\0' ? draft_find_owner(draft, i, (struct ac_fields){0})
					    : owner;
		if (mark->field[0] != '\0' && owner != NULL && owner->name.size > 0) {
			draft_note_subject(draft, mark, owner);
			draft_note_field(draft, mark);
		}
	}
}

/* Tracks the owners that an event names. Earlier values without an owner, as in an anonymous cart,
 * belong to the first owner. Returns RT_E_AGAIN, to start over, if that is a subject. */
static rt_err draft_note_owners(struct ac_draft *draft, struct ac_fields message)
{
	bool again = false;
	for (size_t i = 0; i < draft->personal.count; i++) {
		const Troupe__Work__Personal *mark = draft->personal.marks[i];
		struct draft_owner *owner = &draft->owners[i];
		const struct ac_subject *named;
		if (mark->by[0] == '\0' ||
			!ac_subjects_read_owner(&draft->plan->subjects, mark, message, &named)) {
			continue;
		}
		again = again || (!owner->known && owner->missed && named != NULL);
		owner->first = owner->known ? owner->first : named;
		owner->last = named;
		owner->known = true;
	}
	for (size_t i = 0; again && i < draft->personal.count; i++) {
		draft->owners[i].last = draft->owners[i].first;
	}
	if (again) {
		draft_forget_records(draft);
	}
	return again ? RT_E_AGAIN : RT_OK;
}

static rt_err draft_erase(struct draft_visit visit, struct ac_fields message)
{
	struct ac_draft *draft = visit.draft;
	if (ac_marks_lack_version(draft->personal, visit.event)) {
		return rt_errinfo_set(visit.info, RT_E_VERSION,
			"no personal fields are declared for its version %u", visit.event->version);
	}
	RT_TRY(draft_note_owners(draft, message));
	for (size_t i = 0; i < draft->personal.count; i++) {
		visit.mark = draft->personal.marks[i];
		visit.mark_index = i;
		visit.field = visit.mark->field;
		visit.json = visit.mark->stand_in;
		if (visit.field[0] != '\0' && ac_mark_is_of(visit.mark, visit.event)) {
			RT_TRY(draft_search(&visit, message, draft_erase_value));
		}
	}
	return RT_OK;
}

/* ---- a redaction ---- */

static void draft_redact_value(void *arg, const struct ac_value *value)
{
	struct draft_visit *visit = arg;
	visit->found = true;
	(void)draft_replace(visit, value);
}

/* Protobuf omits empty values, so a repeated redaction may find no value. That is not an error. */
static rt_err draft_redact(struct draft_visit visit, struct ac_fields message)
{
	const Troupe__Sweeps__Redaction *redaction = visit.draft->plan->request->redaction;
	visit.draft->redacted = true;
	for (size_t i = 0; i < redaction->n_fields; i++) {
		visit.field = redaction->fields[i]->field;
		visit.json = redaction->fields[i]->value;
		visit.found = false;
		RT_TRY(draft_search(&visit, message, draft_redact_value));
		if (!visit.found && !ac_fields_declare(message, visit.field)) {
			return rt_errinfo_set(visit.info, RT_E_NOTFOUND,
				"it has no value at \"%.80s\", as it is stored in version %u",
				visit.field, visit.event->version);
		}
	}
	return RT_OK;
}

/* ---- records ---- */

static rt_err draft_take_event(
	struct ac_draft *draft, const struct ps_event *event, struct rt_errinfo *info)
{
	const Troupe__Sweeps__Redaction *redaction = draft->plan->request->redaction;
	const struct draft_visit visit = {.draft = draft, .event = event, .info = info};
	struct ac_fields message;
	if ((redaction != NULL && redaction->seq != draft->seq) ||
		ac_event_is_deleted(event->manifest)) {
		return RT_OK;
	}
	const rt_err err =
		draft->type == NULL ||
				!ac_fields_of(draft->plan->registry, draft->type, event, &message)
			? rt_errinfo_set(info, RT_E_VERSION, "the leader does not know its fields")
			: (redaction != NULL ? draft_redact : draft_erase)(visit, message);
	return err == RT_OK || err == RT_E_AGAIN
		       ? err
		       : rt_errinfo_wrap(info, err, "event %" PRIu64 " (%.*s)", draft->seq,
				 RT_BYTES_ARG(event->manifest));
}

/* Takes ownership of `changed`. Returns how much longer the record gets. */
static ptrdiff_t draft_add_record(struct ac_draft *draft, uint64_t offset,
	const struct ps_record *record, struct draft_record changed)
{
	ptrdiff_t growth;
	/* Until the feature is on, drop all metadata: older replicas cannot change single keys. */
	changed.packed = ac_splices_pack(&draft->splices, offset, record,
		draft->plan->request->redaction == NULL && !draft->plan->logs, &growth);
	draft_note_kept_keys(draft);
	RT_ARRAY_GROW(draft->records, draft->cap, draft->count + 1);
	draft->records[draft->count++] = changed;
	draft->bytes += changed.packed.size + (size_t)changed.events * SEQ_BYTES;
	while (draft->bytes > PATCH_BYTES && draft->first + 1 < draft->count) {
		draft_drop_oldest(draft);
	}
	return growth;
}

static void draft_begin_record(
	struct ac_draft *draft, uint64_t offset, const struct ps_record *record)
{
	draft->plan->subjects.record_ms = ac_copy_written_ms(record);
	if (record->event_count > 0 &&
		(draft->first_offset == 0 || draft->first_offset == offset)) {
		draft->first_offset = offset;
		draft_take_owners(draft, record);
	}
	if (!draft->plan->logs || draft->plan->request->redaction != NULL ||
		record->event_count == 0 ||
		pr_metadata_parse(record->metadata, &draft->metadata, NULL) != RT_OK) {
		draft->metadata.count = 0;
	}
}

static rt_err draft_take_events(struct ac_draft *draft, const struct ps_record *record,
	struct draft_record *changed, struct rt_errinfo *info)
{
	struct rt_bytes rest = record->events;
	struct ps_event event;
	for (uint64_t seq = record->first_seq; ps_record_next_event(&rest, &event); seq++) {
		const size_t before = draft->splices.count;
		draft->seq = seq;
		RT_TRY(draft_take_event(draft, &event, info));
		if (rest.size == 0) {
			draft_erase_metadata(draft, record);
		}
		if (draft->splices.count > before) {
			pr_buffer_printf(&changed->seqs, ",%" PRIu64, seq);
			changed->events++;
		}
	}
	return RT_OK;
}

rt_err ac_draft_take(
	struct ac_draft *draft, uint64_t offset, struct rt_bytes bytes, struct rt_errinfo *info)
{
	struct draft_record changed = {0};
	struct ps_record record;
	RT_TRY(ps_record_decode(bytes, &record));
	draft_begin_record(draft, offset, &record);
	const rt_err err = draft_take_events(draft, &record, &changed, info);
	if (err != RT_OK || changed.events == 0) {
		pr_buffer_clear(&changed.seqs);
		return err;
	}
	const ptrdiff_t size =
		(ptrdiff_t)bytes.size + draft_add_record(draft, offset, &record, changed);
	const char *process = ac_plan_find_reader(draft->plan, offset, &record);
	if (process != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"process manager %s has not handled event %" PRIu64
			" yet; see `troupe process list`",
			process, record.first_seq);
	}
	const struct ac_plan_touched *entity = ps_pid_table_find(&draft->plan->touched, record.pid);
	if (entity != NULL && entity->pin != NULL && offset >= entity->pin->offset) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"process manager %s needs event %" PRIu64 " until its run %" PRIu32
			":%" PRIu64 " has ended",
			entity->pin->process, record.first_seq, entity->pin->shard,
			entity->pin->offset);
	}
	return size + SWEEP_SPACE <= PS_RECORD_MAX && draft->bytes <= PATCH_BYTES &&
			       draft->names.bytes <= NAMES_BYTES
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_TOOLARGE,
				 "the change of event %" PRIu64
				 " does not fit into a record of 1 MiB",
				 record.first_seq);
}

/* ---- records that are already patched ---- */

/* Pairs the original values of one personal field with the stand-ins that patches gave them. */
struct draft_lesson {
	struct ac_draft *draft;
	uint64_t *hashes;
	size_t count, cap, next;
};

static void draft_learn_text(void *arg, const struct ac_value *value)
{
	struct draft_lesson *lesson = arg;
	struct pr_buffer *text = &lesson->draft->old;
	const bool is_text = ac_value_read(value, text) == AC_VALUE_TEXT && text->size > 0;
	RT_ARRAY_GROW(lesson->hashes, lesson->cap, lesson->count + 1);
	lesson->hashes[lesson->count++] = is_text ? rt_hash(text->data, text->size) : 0;
}

static void draft_learn_stand_in(void *arg, const struct ac_value *value)
{
	struct draft_lesson *lesson = arg;
	struct pr_buffer *text = &lesson->draft->old;
	if (lesson->next++ < lesson->count && ac_value_read(value, text) == AC_VALUE_TEXT &&
		draft_is_stand_in(rt_bytes_of(text->data, text->size))) {
		uint64_t *numbers =
			draft_numbers_of(lesson->draft, lesson->hashes[lesson->next - 1]);
		char *dash;
		pr_buffer_add(text, "", 1);
		numbers[0] = strtoull(text->data + strlen(ERASED), &dash, 10);
		numbers[1] = strtoull(dash + (*dash != '\0'), NULL, 10);
	}
}

static void draft_learn_event(struct ac_draft *draft, const struct ps_event *event,
	struct ac_fields before, struct ac_fields after)
{
	for (size_t i = 0; i < draft->personal.count; i++) {
		const Troupe__Work__Personal *mark = draft->personal.marks[i];
		struct draft_lesson lesson = {.draft = draft};
		const struct ac_subject *named;
		/* Use the patched id, which a redaction may have corrected, unless the id is itself
		 * personal and so was erased. */
		if (mark->by[0] != '\0' &&
			ac_subjects_read_owner(&draft->plan->subjects, mark,
				draft_hides_id(draft, mark) ? before : after, &named)) {
			draft->owners[i].first = draft->owners[i].last = named;
			draft->owners[i].known = true;
		}
		if (mark->field[0] != '\0' && ac_mark_is_of(mark, event)) {
			ac_fields_find(before, rt_bytes_str(mark->field),
				&(struct ac_fields_search){false, draft_learn_text, &lesson});
			ac_fields_find(after, rt_bytes_str(mark->field),
				&(struct ac_fields_search){false, draft_learn_stand_in, &lesson});
		}
		free(lesson.hashes);
	}
}

void ac_draft_learn(struct ac_draft *draft, uint64_t offset, const struct ps_record *before,
	const struct ps_record *after)
{
	const struct ac_registry *registry = draft->plan->registry;
	struct rt_bytes rest[2] = {before->events, after->events};
	struct ps_event events[2];
	struct ac_fields fields[2];
	draft_begin_record(draft, offset, after);
	while (draft->type != NULL && ps_record_next_event(&rest[0], &events[0]) &&
		ps_record_next_event(&rest[1], &events[1])) {
		if (!ac_event_is_deleted(events[0].manifest) &&
			ac_fields_of(registry, draft->type, &events[0], &fields[0]) &&
			ac_fields_of(registry, draft->type, &events[1], &fields[1])) {
			draft_learn_event(draft, &events[0], fields[0], fields[1]);
		}
	}
}

/* ---- the patch ---- */

static void draft_put_names(const struct ac_draft *draft, bool subjects, struct pr_buffer *notice)
{
	const struct draft_name *name;
	pr_json_raw(notice, subjects ? "subjects" : "fields", "[");
	for (size_t cursor = 0; (name = ps_pid_table_next(&draft->names, &cursor)) != NULL;) {
		if (subjects ? name->is_shown : name->subject == NULL) {
			pr_json_item(notice, name->key);
		}
	}
	pr_buffer_str(notice, "]");
}

rt_err ac_draft_finish(struct ac_draft *draft, struct ac_drafted *out, struct rt_errinfo *info)
{
	const Troupe__Sweeps__Redaction *redaction = draft->plan->request->redaction;
	struct pr_buffer patch = {0}, notice = {0};
	const struct draft_name *name;
	*out = (struct ac_drafted){.seq = draft->seq, .partial = draft->first > 0};
	if (redaction != NULL && !draft->redacted) {
		return rt_errinfo_set(
			info, RT_E_NOTFOUND, "it has no event %" PRIu64, redaction->seq);
	}
	draft_note_expired(draft);
	if (draft->count == 0 && draft->names.count == 0) {
		return RT_OK;
	}
	pr_buffer_str(&notice, "{\"seqs\":[");
	for (size_t i = draft->first; i < draft->count; i++) {
		const struct draft_record *record = &draft->records[i];
		const size_t comma = i == draft->first;
		pr_buffer_bytes(&patch, PATCH_RECORD, record->packed);
		pr_buffer_add(&notice, record->seqs.data + comma, record->seqs.size - comma);
		out->events += record->events;
	}
	pr_buffer_str(&notice, "]");
	draft_put_names(draft, false, &notice);
	draft_put_names(draft, true, &notice);
	pr_buffer_str(&notice, "}");
	for (size_t cursor = 0; (name = ps_pid_table_next(&draft->names, &cursor)) != NULL;) {
		if (name->subject != NULL) {
			pr_buffer_bytes(&patch, PATCH_SUBJECT,
				rt_bytes_of(name->subject->hash, sizeof(name->subject->hash)));
		}
	}
	pr_buffer_bytes(&patch, PATCH_NOTICE, rt_bytes_of(notice.data, notice.size));
	if (draft->plan->request->n_owners > 0) {
		pr_buffer_varint(&patch, PATCH_FOLLOWS_DELETION, 1);
	}
	RT_ASSERT(!patch.failed && !notice.failed);
	pr_buffer_clear(&notice);
	out->patch = rt_bytes_of(patch.data, patch.size);
	return RT_OK;
}
