/* renames.c - checks and applies the mapping of an import. */
#include "cmd/troupe/import/renames.h"

#include "cmd/text.h"
#include "cmd/troupe/map_option.h"
#include "proto/json_value.h"
#include "runtime/base/text.h"

/* Entries apply in turn. Returns true if a later one would take what this one has renamed. */
static bool renames_is_chained(json_t *entries, const char *old, const char *name)
{
	const char *dot = strrchr(old, '.');
	const size_t size = dot != NULL ? (size_t)(dot + 1 - old) : 0;
	bool is = false;
	for (void *later = json_object_key_to_iter(old);
		(later = json_object_iter_next(entries, later)) != NULL;) {
		const char *path = json_object_iter_key(later);
		is |= strncmp(path, old, size) == 0 && strcmp(path + size, name) == 0;
		if (cmd_text_is(entries, path, old + size)) {
			break; /* Two fields are swapped by way of a third name. */
		}
	}
	return is;
}

static rt_err renames_check(
	const char *section, json_t *entries, bool may_drop, struct rt_errinfo *info)
{
	const char *old;
	json_t *name;
	if (!json_is_object(entries)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s: expected an object such as {\"old\": \"new\"}", section);
	}
	json_object_foreach(entries, old, name)
	{
		if (json_string_length(name) == 0 && !(may_drop && json_is_null(name))) {
			return rt_errinfo_set(info, RT_E_INVAL, "%s: %s: expected the new name%s",
				section, old, may_drop ? ", or null to drop it" : "");
		}
		if (may_drop && json_is_string(name) && strcmp(section, "metadata") != 0 &&
			strchr(json_string_value(name), '.') != NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"%s: %s: a field stays in its object, so give only its new name",
				section, old);
		}
		if (may_drop && json_is_string(name) &&
			renames_is_chained(entries, old, json_string_value(name))) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"%s: entries apply in turn, so put that of %s before that of %s; a "
				"swap needs a third name",
				section, json_string_value(name), old);
		}
	}
	return RT_OK;
}

static rt_err renames_check_section(const char *section, json_t *entries, struct rt_errinfo *info)
{
	const bool is_metadata = strcmp(section, "metadata") == 0;
	const char *event;
	json_t *fields;
	if (is_metadata || strcmp(section, "types") == 0 || strcmp(section, "events") == 0) {
		return renames_check(section, entries, is_metadata, info);
	}
	if (strcmp(section, "fields") != 0 || !json_is_object(entries)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"expected the objects types, events, fields and metadata, found \"%s\"",
			section);
	}
	json_object_foreach(entries, event, fields)
	{
		RT_TRY(renames_check(event, fields, true, info));
	}
	return RT_OK;
}

rt_err tr_renames_init(struct tr_renames *renames, const char *option, struct rt_errinfo *info)
{
	struct rt_bytes text;
	const char *section;
	json_t *entries;
	rt_arena_init(&renames->arena, 0, 0);
	if (option == NULL) {
		return RT_OK;
	}
	RT_TRY(tr_map_option_read(option, &renames->arena, &text, info));
	renames->map = cmd_json_parse(text.data, text.size);
	renames->unused = json_deep_copy(renames->map);
	json_object_foreach(renames->map, section, entries)
	{
		RT_TRY(renames_check_section(section, entries, info));
	}
	return json_is_object(renames->map)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL, "expected a JSON object");
}

void tr_renames_done(struct tr_renames *renames)
{
	json_decref(renames->map);
	json_decref(renames->unused);
	rt_arena_done(&renames->arena);
	pr_buffer_clear(&renames->text);
}

static void renames_name(struct tr_renames *renames, const char *section, struct rt_bytes *name)
{
	const char *old = rt_bytes_chars(*name);
	const char *given = cmd_text_of(json_object_get(renames->map, section), old);
	if (given[0] != '\0') {
		(void)json_object_del(json_object_get(renames->unused, section), old);
		*name = rt_bytes_str(given);
	}
}

/* Text that is not JSON stays as it is, for the later checks to report. */
static void renames_members(
	struct tr_renames *renames, json_t *entries, json_t *unused, struct rt_bytes *object)
{
	struct rt_arena *arena = &renames->arena;
	struct pr_buffer *text = &renames->text;
	struct rt_errinfo info;
	const char *path;
	json_t *name;
	uint64_t hash;
	if (entries == NULL || object->size == 0 ||
		pr_json_take_object(arena, object, &hash, &info) != RT_OK) {
		return;
	}
	*object = rt_text_trim(*object);
	json_object_foreach(entries, path, name)
	{
		if (json_object_get(unused, path) != NULL) {
			/* JSON has no NUL, so this key shows whether the path matches. */
			pr_json_rename(
				*object, rt_bytes_str(path), rt_bytes_of("", 1), text, arena);
			if (memchr(text->data, 0, text->size) != NULL) {
				(void)json_object_del(unused, path);
			}
			text->size = 0;
		}
		if (json_is_string(name)) {
			pr_buffer_json_string(text, rt_bytes_str(json_string_value(name)));
		}
		const struct rt_bytes key = pr_buffer_move(text, arena);
		pr_json_rename(*object, rt_bytes_str(path), key, text, arena);
		*object = pr_buffer_move(text, arena);
	}
}

void tr_renames_apply(struct tr_renames *renames, struct pr_event *event)
{
	if (renames->map == NULL) {
		return;
	}
	rt_arena_reset(&renames->arena);
	renames_name(renames, "types", &event->type);
	renames_name(renames, "events", &event->manifest);
	const char *const events[] = {rt_bytes_chars(event->manifest), "*"};
	for (size_t i = 0; i < 2; i++) {
		renames_members(renames,
			json_object_get(json_object_get(renames->map, "fields"), events[i]),
			json_object_get(json_object_get(renames->unused, "fields"), events[i]),
			&event->payload);
	}
	renames_members(renames, json_object_get(renames->map, "metadata"),
		json_object_get(renames->unused, "metadata"), &event->metadata);
}

static void renames_name_entries(json_t *entries, const char *within, struct tr_diagnostics *report)
{
	const char *key;
	json_t *value;
	json_object_foreach(entries, key, value)
	{
		if (json_is_object(value)) {
			renames_name_entries(value, key, report);
		} else {
			tr_diagnostics_notice(report, 0,
				"--map: \"%s\" under \"%s\" applies to no event", key, within);
		}
	}
}

void tr_renames_name_unused(const struct tr_renames *renames, struct tr_diagnostics *report)
{
	renames_name_entries(renames->unused, "", report);
}
