/* personal_fields.c - removes marked members from an event's data and metadata. */
#include "actors/consumer/subscription/personal_fields.h"

#include "actors/call/sweep_calls.h"
#include "actors/catalog/personal.h"
#include "actors/catalog/releases.h"
#include "proto/json_spans.h"
#include "proto/metadata.h"
#include "proto/validate.h"
#include "runtime/base/text.h"

bool ac_stored_marks_are_missing(
	const struct ac_stored_marks *marks, const struct ac_registry *registry)
{
	for (uint32_t i = 0; marks->types == NULL && i < ac_registry_count(registry); i++) {
		if (ac_registry_module_of(ac_type_aggregate(ac_registry_at(registry, i))->name) !=
			NULL) {
			return true;
		}
	}
	return false;
}

void ac_stored_marks_take(struct ac_stored_marks *marks, const Troupe__Consumer__Table *table)
{
	marks->types = RT_MUST(calloc(table->n_rows + 1, sizeof(Troupe__Work__Type *)));
	for (size_t i = 0; i < table->n_rows; i++) {
		const ProtobufCBinaryData value = table->rows[i]->value;
		marks->types[marks->count] = pr_validate_unpack_large(
			&troupe__work__type__descriptor, NULL, rt_bytes_of(value.data, value.len));
		marks->count += marks->types[marks->count] != NULL;
	}
}

void ac_stored_marks_clear(struct ac_stored_marks *marks)
{
	while (marks->count > 0) {
		troupe__work__type__free_unpacked(marks->types[--marks->count], NULL);
	}
	free(marks->types);
	marks->types = NULL;
}

bool ac_personal_fields_are_known(const struct ac_registry *registry, const struct pr_event *event)
{
	const struct ac_type *type = ac_registry_known(registry, event->type);
	const struct ac_message message = {.kind = AC_MESSAGE_EVENT,
		.name = event->manifest,
		.payload = event->payload,
		.version = event->version,
		.json = true};
	struct ac_misread why;
	bool are = ac_event_is_deleted(event->manifest) ||
		   (type != NULL && ac_type_declaration(type) == NULL);
	for (const struct ac_release *release = ac_release_newest(registry, event->type);
		!are && release != NULL; release = release->older) {
		struct rt_errinfo info;
		int index;
		/* The JSON of a protobuf event has only the fields that this node knows. */
		are = ac_type_declaration(release->type)->protobuf
			      ? ac_type_reads(release->type, event->manifest, event->version,
					&index, &info) == RT_OK
			      : ac_schema_fits(release->type, &message, &why);
	}
	return are;
}

static void personal_fields_drop(struct rt_bytes *object, const char *path, struct rt_arena *arena)
{
	struct pr_buffer text = {0};
	pr_json_rename(
		rt_text_trim(*object), rt_bytes_str(path), (struct rt_bytes){0}, &text, arena);
	*object = pr_buffer_move(&text, arena);
	pr_buffer_clear(&text);
}

static void personal_fields_drop_marked(
	struct ac_personal personal, struct pr_event *event, struct rt_arena *arena)
{
	for (size_t i = 0; i < personal.count; i++) {
		const Troupe__Work__Personal *mark = personal.marks[i];
		const bool is_metadata = ac_mark_is_of_metadata(mark);
		if (!ac_mark_is_ended(mark) &&
			(is_metadata || rt_bytes_is(event->manifest, mark->event))) {
			personal_fields_drop(is_metadata ? &event->metadata : &event->payload,
				mark->field, arena);
			event->tags = (struct rt_bytes){0}; /* They may repeat the value. */
		}
	}
}

uint8_t *ac_personal_fields_omit(const struct ac_registry *registry,
	const struct ac_stored_marks *stored, struct pr_event event, uint8_t *at)
{
	const struct ac_type *type = ac_registry_known(registry, event.type);
	struct rt_arena arena;
	rt_arena_init(&arena, 1024, 0);
	if (type != NULL) {
		struct ac_personal all = {0};
		ac_personal_merge(&all, ac_type_personal(type), true);
		for (size_t i = 0; i < stored->count; i++) {
			const Troupe__Work__Type *earlier = stored->types[i];
			if (rt_bytes_is(event.type, earlier->name)) {
				ac_personal_merge(&all,
					(struct ac_personal){
						earlier->personal, earlier->n_personal},
					true);
			}
		}
		personal_fields_drop_marked(all, &event, &arena);
		free(all.marks);
	}
	for (const struct ac_release *release = ac_release_newest(registry, event.type);
		release != NULL; release = release->older) {
		if (!release->dropped && release->type != type) {
			personal_fields_drop_marked(
				ac_type_personal(release->type), &event, &arena);
		}
	}
	personal_fields_drop(&event.metadata, PR_METADATA_SUBJECT, &arena);
	at = pr_event_put(at, &event, pr_event_body_size(&event));
	rt_arena_done(&arena);
	return at;
}
