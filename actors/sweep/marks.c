/* marks.c - merges the personal-field markers of a type's releases when a sweep first needs
 * them. */
#include "actors/sweep/marks.h"

#include "actors/catalog/declared.h"
#include "actors/catalog/releases.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"

struct marks_entry {
	struct ac_marked_type marked; /* must be first: it begins with the table's key */
	bool is_merged, is_looked_up, is_owner;
};

void ac_marks_init(struct ac_marks *marks, const struct ac_registry *registry,
	const Troupe__Sweeps__Start *request)
{
	*marks = (struct ac_marks){.registry = registry,
		.only_with_entity = request->n_owners > 0,
		.types.entry_size = sizeof(struct marks_entry),
		.earlier = RT_MUST(calloc(request->n_marks + 1, sizeof(Troupe__Work__Type *)))};
	for (size_t i = 0; i < request->n_marks; i++) {
		Troupe__Work__Type *earlier =
			pr_validate_unpack_large(&troupe__work__type__descriptor, NULL,
				rt_bytes_of(request->marks[i].data, request->marks[i].len));
		marks->earlier[marks->earlier_count] = earlier;
		marks->earlier_count += earlier != NULL;
	}
}

void ac_marks_done(struct ac_marks *marks)
{
	const struct marks_entry *entry;
	for (size_t cursor = 0; (entry = ps_pid_table_next(&marks->types, &cursor)) != NULL;) {
		free(entry->marked.personal.marks);
	}
	ps_pid_table_clear(&marks->types);
	while (marks->earlier_count > 0) {
		troupe__work__type__free_unpacked(marks->earlier[--marks->earlier_count], NULL);
	}
	free(marks->earlier);
	marks->earlier = NULL;
}

static void marks_merge(const struct ac_marks *marks, struct ac_marked_type *out)
{
	struct ac_personal *all = &out->personal;
	/* An older release of a worker may run again, so the fields that it declares as personal
	 * count as such until the release is dropped. */
	const bool is_module = ac_release_newest(marks->registry, out->name) == NULL;
	size_t kept = 0;
	ac_personal_merge(all, ac_type_personal(out->type), is_module);
	for (const struct ac_release *release = ac_release_newest(marks->registry, out->name);
		release != NULL; release = release->older) {
		if (!release->dropped) {
			ac_personal_merge(all, ac_type_personal(release->type), is_module);
		}
	}
	for (size_t i = 0; i < marks->earlier_count; i++) {
		const Troupe__Work__Type *earlier = marks->earlier[i];
		if (rt_bytes_is(out->name, earlier->name)) {
			ac_personal_merge(all,
				(struct ac_personal){earlier->personal, earlier->n_personal},
				is_module);
		}
	}
	for (size_t i = 0; i < all->count; i++) {
		Troupe__Work__Personal *mark = all->marks[i];
		if (!ac_mark_is_ended(mark) && (mark->with_entity || !marks->only_with_entity)) {
			all->marks[kept++] = mark;
		}
	}
	all->count = kept;
}

struct ac_marked_type ac_marks_of(struct ac_marks *marks, struct rt_bytes type)
{
	struct marks_entry *entry = ps_pid_table_put(&marks->types, type);
	if (!entry->is_merged) {
		entry->is_merged = true;
		entry->marked.type = ac_registry_known(marks->registry, type);
		if (entry->marked.type != NULL) {
			marks_merge(marks, &entry->marked);
		}
	}
	return entry->marked;
}

bool ac_marks_follow_deletion(struct ac_marks *marks, struct rt_bytes type)
{
	struct marks_entry *entry = ps_pid_table_put(&marks->types, type);
	const struct ac_type *other;
	bool is_owner = false;
	if (entry->is_looked_up) {
		return entry->is_owner;
	}
	for (uint32_t i = 0; (other = ac_registry_known_at(marks->registry, i)) != NULL; i++) {
		const struct ac_personal personal =
			ac_marks_of(marks, rt_bytes_str(ac_type_aggregate(other)->name)).personal;
		for (size_t k = 0; k < personal.count; k++) {
			is_owner =
				is_owner || (personal.marks[k]->with_entity &&
						    rt_bytes_is(type, personal.marks[k]->subject));
		}
	}
	/* Look the entry up again: the loop may have grown the table. */
	entry = ps_pid_table_put(&marks->types, type);
	entry->is_looked_up = true;
	entry->is_owner = is_owner;
	return is_owner;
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
