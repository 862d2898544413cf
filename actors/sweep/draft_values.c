/* draft_values.c - finds the owner of each personal value, and replaces the value by a stand-in. */
#include <inttypes.h>
#include <stdio.h>

#include "actors/call/owners.h"
#include "actors/sweep/draft_core.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"

/* size limit of the reported list of metadata keys whose values an erasure leaves unchanged */
#define KEYS_BYTES 200u
#define TEXT_BASES 1000000u
#define ERASED     "erased-"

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

/* Writes the pseudonym "erased-N-M" for an erased text. Equal texts get the same pseudonym, so that
 * a history still replays if the state uses the text as a map key. N comes from the log's offset. M
 * is based on the clock, which keeps pseudonyms distinct when a restored cluster reuses offsets. */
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
	const struct ac_fields_search search = {visit->json[0] != '\0', each, visit};
	if (visit->mark != NULL) {
		ac_fields_find_marked(message, visit->mark, &search);
	} else {
		ac_fields_find(message, rt_bytes_str(visit->field), &search);
	}
	return visit->err == RT_OK || strncmp(visit->info->text, "field ", 6) == 0
		       ? visit->err
		       : rt_errinfo_wrap(visit->info, RT_E_INVAL, "field %.80s", visit->field);
}

/* ---- an erasure ---- */

/* Returns true if the field with the owner's id (mark->by) is itself personal data. The notice that
 * tells projections of the erasure must then omit the id. */
static bool draft_hides_id(const struct ac_draft *draft, const Troupe__Work__Personal *mark)
{
	for (size_t i = 0; mark->by[0] != '\0' && i < draft->personal.count; i++) {
		const char *field = draft->personal.marks[i]->field, *dot = strrchr(field, '.');
		if (strcmp(dot != NULL ? dot + 1 : field, ac_mark_by(mark).name) == 0) {
			return true;
		}
	}
	return false;
}

/* Returns the subject whom the entity as a whole names for this personal field, by its id or at the
 * top of its events. Returns NULL if that person is not being erased. */
static const struct ac_subject *draft_find_entity_owner(struct ac_draft *draft, size_t mark_index)
{
	struct ac_subjects *subjects = &draft->plan->subjects;
	const Troupe__Work__Personal *mark = draft->personal.marks[mark_index];
	struct draft_owner *named = &draft->owners[mark_index];
	if (mark->by[0] == '\0') {
		const struct ac_subject *owner = ac_subjects_find(subjects, mark, draft->id_hash);
		return owner != NULL ? owner
				     : ac_subjects_find(subjects, mark, draft->original_hash);
	}
	named->missed = named->missed || !named->known;
	return named->last != NULL && subjects->record_ms <= named->last->until_ms ? named->last
										   : NULL;
}

static void draft_warn_of_ambiguity(
	struct ac_draft *draft, const Troupe__Work__Personal *mark, struct ac_nearby_owner nearby)
{
	const bool is_key = nearby.kind == AC_NEARBY_KEY;
	struct pr_buffer nearer = {0};
	if (is_key) {
		pr_buffer_str(&nearer, "a path without \"*\"");
	} else {
		pr_buffer_str(&nearer, nearby.level == 0 ? "by \"./" : "by \"");
		for (uint32_t i = 0; i < nearby.level; i++) {
			pr_buffer_str(&nearer, "../");
		}
		pr_buffer_printf(&nearer, "%.64s\"", mark->by);
	}
	ac_plan_warn(draft->plan,
		"%s: the marker of %.64s.%.80s is ambiguous: \"%.64s\" names one person in an "
		"object "
		"around the field, and another at the top of an event. An erasure takes the %s; "
		"deploy the marker with %.*s for the first, or by \"$.%.64s\" for the second",
		ac_type_aggregate(draft->type)->name, mark->event, mark->field, mark->by,
		is_key ? "first" : "second", (int)nearer.size, nearer.data, mark->by);
	pr_buffer_clear(&nearer);
}

/* Returns the value's owner, or NULL if that person is not being erased. A marker with two readings
 * keeps the one that programs before 0.23.0 were written for. */
static const struct ac_subject *draft_find_owner(
	struct ac_draft *draft, size_t mark_index, const struct ac_value *value)
{
	const Troupe__Work__Personal *mark = draft->personal.marks[mark_index];
	struct draft_owner *named = &draft->owners[mark_index];
	const struct ac_nearby_owner nearby =
		mark->by[0] != '\0' ? ac_subjects_find_nearby(&draft->plan->subjects, mark, value)
				    : (struct ac_nearby_owner){0};
	if (nearby.kind == AC_NEARBY_CERTAIN) {
		return nearby.owner;
	}
	const struct ac_subject *of_entity = draft_find_entity_owner(draft, mark_index);
	if (nearby.kind == AC_NEARBY_NONE) {
		return of_entity;
	}
	named->is_unconfirmed = named->is_unconfirmed || !named->known;
	if (named->known && (nearby.owner == NULL) != (of_entity == NULL)) {
		draft_warn_of_ambiguity(draft, mark, nearby);
	}
	return named->known && nearby.kind == AC_NEARBY_BETWEEN ? of_entity : nearby.owner;
}

static void draft_note_subject(
	struct ac_draft *draft, const Troupe__Work__Personal *mark, const struct ac_subject *owner)
{
	if (owner->name.size > 0) {
		struct draft_name *name = ps_pid_table_put(&draft->names, owner->name);
		name->is_shown = name->subject != NULL && !name->is_only_sender
					 ? name->is_shown
					 : !draft_hides_id(draft, mark);
		name->is_only_sender = false;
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
	const struct ac_subject *owner = draft_find_owner(visit->draft, visit->mark_index, value);
	if (owner != NULL && draft_replace(visit, value)) {
		draft_note_subject(visit->draft, visit->mark, owner);
	}
}

/* The sender's id is the erased value, so the notice for projections does not show it. */
static void draft_erase_sender(struct ac_draft *draft, const struct ps_record *record)
{
	uint32_t index = 0;
	const struct ac_subject *sender =
		draft->metadata.count > 0
			? ac_subjects_find_sender(&draft->plan->subjects, record->metadata, &index)
			: NULL;
	if (sender == NULL || !draft_replace_metadata(draft, index)) {
		return;
	}
	(void)ps_pid_table_put(
		&draft->names, rt_bytes_str(TROUPE_PERSONAL_METADATA "." PR_METADATA_SUBJECT));
	if (sender->name.size > 0) {
		struct draft_name *name = ps_pid_table_put(&draft->names, sender->name);
		name->is_only_sender = name->is_only_sender || name->subject == NULL;
		name->subject = sender;
	}
}

void ac_draft_erase_metadata(struct ac_draft *draft, const struct ps_record *record)
{
	const struct ac_value key = {.parent.bytes = record->metadata};
	for (size_t i = 0; i < draft->personal.count; i++) {
		const Troupe__Work__Personal *mark = draft->personal.marks[i];
		for (uint32_t k = 0; k < draft->metadata.count && ac_mark_is_of_metadata(mark);
			k++) {
			const struct ac_subject *owner =
				rt_bytes_is(draft->metadata.keys[k], mark->field)
					? draft_find_owner(draft, i, &key)
					: NULL;
			if (owner != NULL && draft_replace_metadata(draft, k)) {
				draft_note_subject(draft, mark, owner);
				draft_note_field(draft, mark);
			}
		}
	}
	draft_erase_sender(draft, record);
}

void ac_draft_note_kept_keys(struct ac_draft *draft)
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

void ac_draft_take_owners(struct ac_draft *draft, const struct ps_record *first)
{
	const struct ac_plan_touched *entity = ps_pid_table_find(&draft->plan->touched, draft->pid);
	const struct rt_bytes owners =
		entity != NULL && entity->owners.size > 0 ? entity->owners : first->owners;
	uint64_t id_hash;
	/* A history that begins with a tombstone counts as expired too if the tombstone has a
	 * reply, since the reply may repeat a value of the removed events. */
	draft->has_expired =
		first->first_seq > 1 &&
		(first->boundary == PS_BOUNDARY_BEGINS ||
			(first->boundary == PS_BOUNDARY_ENDS && first->answer.size > 0));
	(void)ac_owners_get(owners, "", &draft->original_hash);
	for (size_t i = 0; i < draft->personal.count; i++) {
		const Troupe__Work__Personal *mark = draft->personal.marks[i];
		if (mark->by[0] != '\0' && ac_owners_get(owners, ac_mark_by(mark).name, &id_hash)) {
			draft->owners[i].first = draft->owners[i].last =
				ac_subjects_find(&draft->plan->subjects, mark, id_hash);
			draft->owners[i].known = true;
		}
	}
}

void ac_draft_note_expired(struct ac_draft *draft)
{
	const struct ac_plan_touched *entity = ps_pid_table_find(&draft->plan->touched, draft->pid);
	if (!draft->has_expired || !draft->plan->logs || entity == NULL ||
		entity->told > draft->first_offset) {
		return;
	}
	for (size_t i = 0; i < draft->personal.count; i++) {
		const Troupe__Work__Personal *mark = draft->personal.marks[i];
		const struct ac_subject *owner = draft->owners[i].first;
		owner = mark->by[0] == '\0' ? draft_find_entity_owner(draft, i) : owner;
		if (mark->field[0] != '\0' && owner != NULL && owner->name.size > 0) {
			draft_note_subject(draft, mark, owner);
			draft_note_field(draft, mark);
		}
	}
}

/* Tracks whose personal data the entity holds, from the people's ids in an event. Personal values
 * in events before the first such id, as in an anonymous shopping cart, belong to the first person
 * named. Returns RT_E_AGAIN if that person is being erased: the history must then be read again
 * from its start, to erase those values too. The same holds for any first person if earlier values
 * had an id nearer to them, since the id at the top now counts instead. */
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
		again = again || (!owner->known && (owner->is_unconfirmed ||
							   (owner->missed && named != NULL)));
		owner->first = owner->known ? owner->first : named;
		owner->last = named;
		owner->known = true;
	}
	for (size_t i = 0; again && i < draft->personal.count; i++) {
		draft->owners[i].last = draft->owners[i].first;
	}
	if (again) {
		ac_draft_forget_records(draft);
	}
	return again ? RT_E_AGAIN : RT_OK;
}

rt_err ac_draft_erase(struct draft_visit visit, struct ac_fields message)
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
rt_err ac_draft_redact(struct draft_visit visit, struct ac_fields message)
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

/* ---- records that are already patched ---- */

/* Pairs the original values of one personal field with the values that patches replaced them by. */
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

void ac_draft_learn_event(struct ac_draft *draft, const struct ps_event *event,
	struct ac_fields before, struct ac_fields after)
{
	for (size_t i = 0; i < draft->personal.count; i++) {
		const Troupe__Work__Personal *mark = draft->personal.marks[i];
		struct draft_lesson lesson = {.draft = draft};
		const struct ac_subject *named;
		/* Read the id of the person who owns the field from the patched event (`after`),
		 * since a redaction may have corrected it. If the id is itself personal, it was
		 * erased there, so read `before`. */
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
