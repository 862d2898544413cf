/* doubts.c - compares the markers of a type's shown release with its other releases. */
#include "actors/sweep/doubts.h"

#include "actors/catalog/releases.h"

/* A release that is newer than the shown one was rolled back once, but may be running again. */
static void doubts_add_conflicts(
	struct ac_plan *plan, const struct ac_type *shown, const Troupe__Work__Personal *mark)
{
	const char *name = ac_type_aggregate(shown)->name;
	const struct ac_release *until = ac_release_of(shown);
	if (until == NULL || until->dropped) {
		return;
	}
	for (const struct ac_release *newer = ac_release_newest(plan->registry, rt_bytes_str(name));
		newer != NULL && newer != until; newer = newer->older) {
		const Troupe__Work__Personal *other =
			ac_personal_find_conflict(ac_type_personal(newer->type), mark);
		if (other != NULL && !newer->dropped &&
			(ac_subjects_have_kind(&plan->subjects, mark) ||
				ac_subjects_have_kind(&plan->subjects, other))) {
			ac_plan_warn(plan,
				"%s: releases %u and %u give the field %.80s of %.64s to different "
				"people. An erasure follows release %u, to which the type was "
				"rolled "
				"back; end the wrong one with `troupe release drop %s N`",
				name, until->number, newer->number, mark->field, mark->event,
				until->number, name);
		}
	}
}

void ac_doubts_add(struct ac_plan *plan)
{
	const struct ac_type *type;
	struct rt_errinfo info;
	for (uint32_t i = 0; (type = ac_registry_known_at(plan->registry, i)) != NULL; i++) {
		const struct ac_personal personal = ac_type_personal(type);
		for (size_t k = 0;
			k < personal.count && !ac_release_all_dropped(plan->registry, type); k++) {
			const Troupe__Work__Personal *mark = personal.marks[k];
			doubts_add_conflicts(plan, type, mark);
			if (ac_subjects_have_kind(&plan->subjects, mark) &&
				ac_personal_check_stored(plan->registry, type, mark, &info) !=
					RT_OK) {
				ac_plan_warn(plan, "%s", info.text);
			}
		}
	}
}
