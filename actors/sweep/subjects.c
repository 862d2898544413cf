/* subjects.c - looks up the ids in events among the subjects of an erasure. */
#include "actors/sweep/subjects.h"

#include "actors/call/call.h"
#include "actors/call/copy_command.h"
#include "actors/call/owners.h"
#include "proto/metadata.h"

/* Builds a key of the table subjects->by_key from a subject's kind and the hash of its id. That
 * table also has an entry under the kind alone, to show that some subject of this kind is
 * listed. */
static struct rt_bytes subjects_key(struct ac_subjects *subjects, struct rt_bytes kind, uint64_t id)
{
	struct pr_buffer *key = &subjects->key;
	key->size = 0;
	pr_buffer_add(key, rt_bytes_chars(kind), kind.size);
	pr_buffer_add(key, (const char *)&id, sizeof(id));
	return rt_bytes_of(key->data, key->size);
}

static struct ac_subject *subjects_put(
	struct ac_subjects *subjects, struct rt_bytes kind, uint64_t id_hash, uint64_t until_ms)
{
	(void)ps_pid_table_put(&subjects->by_key, kind);
	struct ac_subject *subject =
		ps_pid_table_put(&subjects->by_key, subjects_key(subjects, kind, id_hash));
	subject->until_ms = until_ms > subject->until_ms ? until_ms : subject->until_ms;
	return subject;
}

void ac_subjects_add(struct ac_subjects *subjects, const Troupe__Sweeps__Subjects *hashed)
{
	for (size_t i = 0; hashed->kind[0] != '\0' && i < hashed->n_ids; i++) {
		(void)subjects_put(subjects, rt_bytes_str(hashed->kind), hashed->ids[i],
			hashed->until_ms != 0 ? hashed->until_ms : UINT64_MAX);
	}
}

void ac_subjects_init(struct ac_subjects *subjects, const struct ac_registry *registry,
	const Troupe__Sweeps__Start *request)
{
	*subjects = (struct ac_subjects){.by_key.entry_size = sizeof(struct ac_subject),
		.hashes.entry_size = sizeof(struct ac_subject)};
	ac_marks_init(&subjects->marks, registry, request);
	for (size_t i = 0; i < request->n_subjects && i < AC_SUBJECTS_MAX; i++) {
		struct rt_bytes kind, id;
		if (!ac_subject_split(request->subjects[i], &kind, &id)) {
			continue;
		}
		struct ac_subject *subject =
			subjects_put(subjects, kind, ac_id_hash(id), UINT64_MAX);
		subject->name = rt_bytes_str(request->subjects[i]);
		pr_sha256(subject->name, subject->hash);
		struct ac_subject *hashed = ps_pid_table_put(
			&subjects->hashes, rt_bytes_of(subject->hash, sizeof(subject->hash)));
		hashed->name = subject->name;
		subject->index = hashed->index = i;
	}
	for (size_t i = 0; i < request->n_owners; i++) {
		ac_subjects_add(subjects, request->owners[i]);
	}
}

void ac_subjects_done(struct ac_subjects *subjects)
{
	ac_marks_done(&subjects->marks);
	ps_pid_table_clear(&subjects->by_key);
	ps_pid_table_clear(&subjects->hashes);
	pr_buffer_clear(&subjects->key);
	pr_buffer_clear(&subjects->id);
}

static const struct ac_subject *subjects_note(
	struct ac_subjects *subjects, const struct ac_subject *found)
{
	if (found != NULL && found->name.size > 0) {
		subjects->named[found->index / 8] |= (uint8_t)(1u << found->index % 8);
	}
	return found;
}

bool ac_subjects_have_hash(struct ac_subjects *subjects, struct rt_bytes hash)
{
	return hash.size > 0 &&
	       subjects_note(subjects, ps_pid_table_find(&subjects->hashes, hash)) != NULL;
}

bool ac_subjects_have_kind(struct ac_subjects *subjects, const Troupe__Work__Personal *mark)
{
	return mark->subject[0] != '\0' &&
	       ps_pid_table_find(&subjects->by_key, rt_bytes_str(mark->subject)) != NULL;
}

static const struct ac_subject *subjects_find_id(
	struct ac_subjects *subjects, struct rt_bytes kind, uint64_t id_hash)
{
	const struct ac_subject *found =
		ps_pid_table_find(&subjects->by_key, subjects_key(subjects, kind, id_hash));
	return found != NULL && subjects->record_ms <= found->until_ms
		       ? subjects_note(subjects, found)
		       : NULL;
}

const struct ac_subject *ac_subjects_find(
	struct ac_subjects *subjects, const Troupe__Work__Personal *mark, uint64_t id_hash)
{
	return subjects_find_id(subjects, rt_bytes_str(mark->subject), id_hash);
}

const struct ac_subject *ac_subjects_find_sender(
	struct ac_subjects *subjects, struct rt_bytes metadata, uint32_t *out_index)
{
	struct pr_metadata all;
	/* The deletion of an entity erases only the fields that are marked for that. */
	if (metadata.size == 0 || subjects->by_key.count == 0 || subjects->marks.only_with_entity ||
		pr_metadata_parse(metadata, &all, NULL) != RT_OK) {
		return NULL;
	}
	for (uint32_t i = 0; i < all.count; i++) {
		char text[PR_METADATA_BYTES];
		struct rt_bytes kind, id;
		if (rt_bytes_is(all.keys[i], PR_METADATA_SUBJECT) &&
			ac_subject_split(pr_metadata_string(all.values[i], text), &kind, &id)) {
			if (out_index != NULL) {
				*out_index = i;
			}
			return subjects_find_id(subjects, kind, ac_id_hash(id));
		}
	}
	return NULL;
}

/* ---- ids in events ---- */

struct owner_search {
	struct ac_subjects *subjects;
	const Troupe__Work__Personal *mark;
	const struct ac_subject *owner;
	uint64_t id_hash;
	bool found;
};

static void subjects_visit_id(void *arg, const struct ac_value *value)
{
	struct owner_search *search = arg;
	struct pr_buffer *id = &search->subjects->id;
	search->found = true;
	(void)ac_value_read(value, id);
	if (search->owner == NULL && id->size > 0) {
		search->id_hash = ac_id_hash(rt_bytes_of(id->data, id->size));
		search->owner = ac_subjects_find(search->subjects, search->mark, search->id_hash);
	}
}

static struct owner_search subjects_search_owner(
	struct ac_subjects *subjects, const Troupe__Work__Personal *mark, struct ac_fields message)
{
	struct owner_search search = {.subjects = subjects, .mark = mark};
	const char *by = ac_mark_by(mark).name;
	ac_fields_find(message, rt_bytes_str(by),
		&(struct ac_fields_search){false, subjects_visit_id, &search});
	search.found = search.found || ac_fields_declare(message, by);
	return search;
}

bool ac_subjects_read_owner(struct ac_subjects *subjects, const Troupe__Work__Personal *mark,
	struct ac_fields message, const struct ac_subject **out)
{
	const struct owner_search search = subjects_search_owner(subjects, mark, message);
	*out = search.owner;
	return search.found;
}

struct ac_nearby_owner ac_subjects_find_nearby(struct ac_subjects *subjects,
	const Troupe__Work__Personal *mark, const struct ac_value *value)
{
	const struct ac_by by = ac_mark_by(mark);
	struct ac_nearby_owner found = {.kind = AC_NEARBY_KEY};
	if (by.place == AC_BY_NEAREST && value->is_in_map &&
		ac_subjects_read_owner(subjects, mark, value->parent, &found.owner)) {
		return found;
	}
	for (const struct ac_value *at = value; at != NULL && by.place != AC_BY_TOP;
		at = at->outer) {
		if (at->is_in_map) {
			continue;
		}
		const bool is_certain =
			by.place == AC_BY_LEVEL ? by.level == found.level : at == value;
		const bool is_between = by.place == AC_BY_NEAREST && !is_certain &&
					at->outer != NULL && ac_fields_have_id(at->parent, by.name);
		if ((is_certain || is_between) &&
			ac_subjects_read_owner(subjects, mark, at->parent, &found.owner)) {
			found.kind = is_certain ? AC_NEARBY_CERTAIN : AC_NEARBY_BETWEEN;
			return found;
		}
		found.level++;
	}
	found.kind = by.place == AC_BY_LEVEL ? AC_NEARBY_CERTAIN : AC_NEARBY_NONE;
	return found;
}

static void subjects_visit_field(void *arg, const struct ac_value *value)
{
	struct owner_search *search = arg;
	if (search->owner == NULL) {
		search->owner =
			ac_subjects_find_nearby(search->subjects, search->mark, value).owner;
	}
}

/* Returns true unless the marker at `index` names the same person as the previous marker, that is,
 * has the same `by` and `subject`. */
static bool subjects_is_new_owner(struct ac_personal personal, size_t index)
{
	const Troupe__Work__Personal *mark = personal.marks[index];
	return index == 0 || strcmp(mark->by, personal.marks[index - 1]->by) != 0 ||
	       strcmp(mark->subject, personal.marks[index - 1]->subject) != 0;
}

static bool subjects_event_names(struct ac_subjects *subjects, const struct ac_marked_type *marked,
	const struct ps_event *event)
{
	struct owner_search search = {.subjects = subjects};
	struct ac_fields message;
	if (!ac_fields_of(subjects->marks.registry, marked->type, event, &message)) {
		return true;
	}
	for (size_t i = 0; search.owner == NULL && i < marked->personal.count; i++) {
		const Troupe__Work__Personal *mark = search.mark = marked->personal.marks[i];
		if (mark->by[0] != '\0' && subjects_is_new_owner(marked->personal, i)) {
			(void)ac_subjects_read_owner(subjects, mark, message, &search.owner);
		}
		if (mark->by[0] != '\0' && strchr(mark->field, '.') != NULL &&
			ac_mark_is_of(mark, event)) {
			ac_fields_find_marked(message, mark,
				&(struct ac_fields_search){true, subjects_visit_field, &search});
		}
	}
	return search.owner != NULL;
}

/* Returns true if the record's entity id, its metadata or its field `owners` names one of the
 * people to erase (`subjects`). Ignores the events. */
static bool subjects_record_names(struct ac_subjects *subjects, const Troupe__Work__Personal *mark,
	const struct ps_record *record)
{
	const struct ac_subject *owner = NULL;
	struct rt_bytes type, id;
	uint64_t id_hash;
	ac_pid_split(record->pid, &type, &id);
	if (mark->by[0] == '\0') {
		owner = ac_subjects_find(subjects, mark, ac_id_hash(id));
	} else if (ac_mark_is_of_metadata(mark)) {
		(void)ac_subjects_read_owner(
			subjects, mark, (struct ac_fields){.bytes = record->metadata}, &owner);
	}
	return owner != NULL || (ac_owners_get(record->owners, ac_mark_by(mark).name, &id_hash) &&
					ac_subjects_find(subjects, mark, id_hash) != NULL);
}

bool ac_subjects_are_named(struct ac_subjects *subjects, const struct ps_record *record)
{
	struct rt_bytes name, id, rest = record->events;
	ac_pid_split(record->pid, &name, &id);
	const struct ac_marked_type marked = ac_marks_of(&subjects->marks, name);
	subjects->record_ms = ac_copy_written_ms(record);
	bool named = ac_subjects_find_sender(subjects, record->metadata, NULL) != NULL,
	     reads = false;
	for (size_t i = 0; !named && i < marked.personal.count; i++) {
		const Troupe__Work__Personal *mark = marked.personal.marks[i];
		if ((subjects_is_new_owner(marked.personal, i) || ac_mark_is_of_metadata(mark)) &&
			ac_subjects_have_kind(subjects, mark)) {
			reads = reads || mark->by[0] != '\0';
			named = subjects_record_names(subjects, mark, record);
		}
	}
	for (struct ps_event event; reads && !named && ps_record_next_event(&rest, &event);) {
		named = subjects_event_names(subjects, &marked, &event);
	}
	return named;
}

static bool subjects_have_id(struct ac_subjects *subjects, struct rt_bytes kind, uint64_t id_hash)
{
	return ps_pid_table_find(&subjects->by_key, subjects_key(subjects, kind, id_hash)) != NULL;
}

struct rt_bytes ac_subjects_find_original(
	struct ac_subjects *subjects, const struct ps_record *record)
{
	struct rt_bytes type, id;
	uint64_t original;
	if (!ac_owners_get(record->owners, "", &original)) {
		return (struct rt_bytes){0};
	}
	ac_pid_split(record->pid, &type, &id);
	const struct ac_personal personal = ac_marks_of(&subjects->marks, type).personal;
	/* The last iteration uses the type itself, which is the kind of the owners of unique
	 * values. */
	for (size_t i = 0; i <= personal.count; i++) {
		const Troupe__Work__Personal *mark = i < personal.count ? personal.marks[i] : NULL;
		const struct rt_bytes kind = mark != NULL ? rt_bytes_str(mark->subject) : type;
		const char *by = mark != NULL ? mark->by : "";
		if (by[0] == '\0' && subjects_have_id(subjects, kind, original) &&
			!subjects_have_id(subjects, kind, ac_id_hash(id))) {
			return kind;
		}
	}
	return (struct rt_bytes){0};
}

void ac_subjects_note_owners(
	struct ac_subjects *subjects, const struct ps_record *record, struct rt_bytes *owners)
{
	struct rt_bytes name, id;
	ac_pid_split(record->pid, &name, &id);
	const struct ac_marked_type marked = ac_marks_of(&subjects->marks, name);
	for (size_t i = 0; i < marked.personal.count; i++) {
		const Troupe__Work__Personal *mark = marked.personal.marks[i];
		struct rt_bytes rest = record->events;
		struct ac_fields message;
		struct ps_event event;
		while (mark->by[0] != '\0' && subjects_is_new_owner(marked.personal, i) &&
			ps_record_next_event(&rest, &event)) {
			const struct owner_search search =
				ac_fields_of(
					subjects->marks.registry, marked.type, &event, &message)
					? subjects_search_owner(subjects, mark, message)
					: (struct owner_search){0};
			if (search.found) {
				ac_owners_set(owners, ac_mark_by(mark).name, search.id_hash);
			}
		}
	}
}
