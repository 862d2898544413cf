/* subjects.c - looks up the ids in events among the subjects of an erasure. */
#include "actors/sweep/subjects.h"

#include "actors/contract/call.h"

void ac_subjects_init(struct ac_subjects *subjects, const struct ac_registry *registry,
	const Troupe__Sweeps__Start *request)
{
	*subjects = (struct ac_subjects){.registry = registry,
		.by_name.entry_size = sizeof(struct ac_subject),
		.hashes.entry_size = sizeof(struct ac_subject)};
	for (size_t i = 0; i < request->n_subjects && i < AC_SUBJECTS_MAX; i++) {
		struct ac_subject *subject =
			ps_pid_table_put(&subjects->by_name, rt_bytes_str(request->subjects[i]));
		pr_sha256(subject->name, subject->hash);
		struct ac_subject *hashed = ps_pid_table_put(
			&subjects->hashes, rt_bytes_of(subject->hash, sizeof(subject->hash)));
		subject->index = hashed->index = i;
	}
}

void ac_subjects_done(struct ac_subjects *subjects)
{
	ps_pid_table_clear(&subjects->by_name);
	ps_pid_table_clear(&subjects->hashes);
	pr_buffer_clear(&subjects->name);
	pr_buffer_clear(&subjects->id);
}

static const struct ac_subject *subjects_note(
	struct ac_subjects *subjects, const struct ac_subject *found)
{
	if (found != NULL) {
		subjects->named[found->index / 8] |= (uint8_t)(1u << found->index % 8);
	}
	return found;
}

bool ac_subjects_have_hash(struct ac_subjects *subjects, struct rt_bytes hash)
{
	return hash.size > 0 &&
	       subjects_note(subjects, ps_pid_table_find(&subjects->hashes, hash)) != NULL;
}

const struct ac_subject *ac_subjects_find(
	struct ac_subjects *subjects, const Troupe__Work__Personal *mark, struct rt_bytes id)
{
	struct pr_buffer *name = &subjects->name;
	name->size = 0;
	pr_buffer_str(name, mark->subject);
	pr_buffer_str(name, "/");
	pr_buffer_add(name, (const char *)id.data, id.size);
	return subjects_note(subjects,
		ps_pid_table_find(&subjects->by_name, rt_bytes_of(name->data, name->size)));
}

struct owner_search {
	struct ac_subjects *subjects;
	const Troupe__Work__Personal *mark;
	const struct ac_subject *owner;
	bool found;
};

static void subjects_visit_id(void *arg, const struct ac_value *value)
{
	struct owner_search *search = arg;
	struct pr_buffer *id = &search->subjects->id;
	search->found = true;
	(void)ac_value_read(value, id);
	if (search->owner == NULL && id->size > 0) {
		search->owner = ac_subjects_find(
			search->subjects, search->mark, rt_bytes_of(id->data, id->size));
	}
}

bool ac_subjects_read_owner(struct ac_subjects *subjects, const Troupe__Work__Personal *mark,
	struct ac_fields message, const struct ac_subject **out)
{
	struct owner_search search = {subjects, mark, NULL, false};
	ac_fields_find(message, rt_bytes_str(mark->by),
		&(struct ac_fields_search){false, subjects_visit_id, &search});
	*out = search.owner;
	return search.found || ac_fields_declare(message, mark->by);
}

static void subjects_visit_field(void *arg, const struct ac_value *value)
{
	struct owner_search *search = arg;
	if (search->owner == NULL) {
		(void)ac_subjects_read_owner(
			search->subjects, search->mark, value->parent, &search->owner);
	}
}

bool ac_marks_lack_version(struct ac_personal personal, const struct ps_event *event)
{
	bool is_marked = false;
	for (size_t i = 0; i < personal.count; i++) {
		if (ac_mark_is_of(personal.marks[i], event)) {
			return false;
		}
		is_marked = is_marked || rt_bytes_is(event->manifest, personal.marks[i]->event);
	}
	return is_marked;
}

static bool subjects_share_owner(const Troupe__Work__Personal *a, const Troupe__Work__Personal *b)
{
	return strcmp(a->by, b->by) == 0 && strcmp(a->subject, b->subject) == 0;
}

static bool subjects_event_names(
	struct ac_subjects *subjects, const struct ac_type *type, const struct ps_event *event)
{
	const struct ac_personal personal = ac_type_personal(type);
	struct owner_search search = {.subjects = subjects};
	struct ac_fields message;
	if (!ac_fields_of(subjects->registry, type, event, &message)) {
		return true;
	}
	for (size_t i = 0; search.owner == NULL && i < personal.count; i++) {
		const Troupe__Work__Personal *mark = search.mark = personal.marks[i];
		if (mark->by[0] != '\0' &&
			(i == 0 || !subjects_share_owner(mark, personal.marks[i - 1]))) {
			(void)ac_subjects_read_owner(subjects, mark, message, &search.owner);
		}
		if (mark->by[0] != '\0' && strchr(mark->field, '.') != NULL &&
			ac_mark_is_of(mark, event)) {
			ac_fields_find(message, rt_bytes_str(mark->field),
				&(struct ac_fields_search){true, subjects_visit_field, &search});
		}
	}
	return search.owner != NULL;
}

bool ac_subjects_are_named(struct ac_subjects *subjects, const struct ps_record *record)
{
	struct rt_bytes name, id, rest = record->events;
	ac_pid_split(record->pid, &name, &id);
	const struct ac_type *type = ac_registry_known(subjects->registry, name);
	const struct ac_personal personal =
		type != NULL ? ac_type_personal(type) : (struct ac_personal){0};
	bool named = false, reads = false;
	for (size_t i = 0; !named && i < personal.count; i++) {
		const Troupe__Work__Personal *mark = personal.marks[i];
		reads = reads || mark->by[0] != '\0';
		named = mark->by[0] == '\0' && ac_subjects_find(subjects, mark, id) != NULL;
	}
	for (struct ps_event event; reads && !named && ps_record_next_event(&rest, &event);) {
		named = subjects_event_names(subjects, type, &event);
	}
	return named;
}
