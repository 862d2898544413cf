/* compare.c - finds a difference between two JSON states. */
#include "cmd/troupe/rehearse/compare.h"

#include <stdio.h>

#include "proto/json.h"
#include "runtime/base/array.h"
#include "runtime/base/text.h"

#define LOAD_FLAGS (JSON_DECODE_ANY | JSON_ALLOW_NUL)
#define EXACT_MAX  9007199254740992.0 /* 2^53 */
/* If both releases compute byte-identical states, the state is parsed only to note which fields
 * both releases have, and only if it is no larger than this. */
#define WALKED_MAX (64u << 10)

/* One step of a path into both states. The path is formatted as text only when needed. */
struct step {
	const struct step *parent; /* NULL at the top level */
	const char *key;           /* NULL for an item of a list */
	size_t index;
	bool is_field;
};

struct walk {
	struct tr_comparer *comparer;
	const char *id;
	struct pr_buffer text;
	struct tr_difference *out;
	bool differs;
};

void tr_comparer_init(struct tr_comparer *comparer, const Troupe__Work__Type *declaration,
	const struct tr_texts *ignored)
{
	*comparer = (struct tr_comparer){
		.declaration = declaration, .ignored = ignored, .index = RT_MUST(json_object())};
}

void tr_comparer_done(struct tr_comparer *comparer)
{
	json_decref(comparer->index);
	free(comparer->fields);
	*comparer = (struct tr_comparer){0};
}

/* ---- paths ---- */

/* NOLINTNEXTLINE(misc-no-recursion): as deep as jansson parses */
static void step_print(const struct step *step, bool exact, struct pr_buffer *out)
{
	if (step == NULL) {
		return;
	}
	step_print(step->parent, exact, out);
	if (step->key != NULL) {
		pr_buffer_str(out, step->parent != NULL ? "." : "");
		pr_buffer_str(out, exact || step->is_field ? step->key : "*");
	} else if (exact) {
		pr_buffer_printf(out, "[%zu]", step->index);
	} else {
		pr_buffer_str(out, "[]");
	}
}

/* Returns the path to `step` as text, such as lines[2].note, valid until the next call. Unless
 * `exact` is set, list indexes are left out, and keys that are not fields become "*". */
static const char *walk_path(struct walk *walk, const struct step *step, bool exact)
{
	walk->text.size = 0;
	step_print(step, exact, &walk->text);
	pr_buffer_add(&walk->text, "", 1);
	return walk->text.failed ? "" : walk->text.data;
}

/* A pattern names the last keys of a path: "note" and "lines.note" both match lines[2].note. */
static bool step_matches(const struct step *step, const char *pattern)
{
	size_t left = strlen(pattern);
	for (; step != NULL; step = step->parent) {
		const size_t size = step->key != NULL ? strlen(step->key) : 0;
		if (step->key == NULL) {
			continue;
		}
		if (size > left || memcmp(pattern + left - size, step->key, size) != 0) {
			return false;
		}
		if (size == left) {
			return true;
		}
		left -= size + 1;
		if (pattern[left] != '.') {
			return false;
		}
	}
	return false;
}

static bool walk_ignores(const struct walk *walk, const struct step *step)
{
	const struct tr_texts *ignored = walk->comparer->ignored;
	for (uint32_t i = 0; i < ignored->count; i++) {
		if (step_matches(step, ignored->at[i])) {
			return true;
		}
	}
	return false;
}

/* ---- fields ---- */
static bool shape_describes(const Troupe__Work__Shape *shape, const json_t *object)
{
	size_t present = 0;
	for (size_t i = 0; i < shape->n_fields; i++) {
		if (json_object_get(object, shape->fields[i]->name) != NULL) {
			present++;
		} else if (!shape->fields[i]->optional) {
			return false;
		}
	}
	return present > 0 && present == json_object_size(object);
}

static bool walk_has_fields(const struct walk *walk, const struct step *step, const json_t *object)
{
	const Troupe__Work__Type *declaration = walk->comparer->declaration;
	bool known = step == NULL || step->key == NULL || declaration->protobuf;
	for (size_t i = 0; !known && i < declaration->n_messages; i++) {
		known = shape_describes(declaration->messages[i], object);
	}
	return known;
}

/* Finds or adds the entry in comparer->fields for the state's field at `step`. Returns NULL if that
 * array is full. */
static struct tr_state_field *walk_find_field(struct walk *walk, const struct step *step)
{
	struct tr_comparer *comparer = walk->comparer;
	const char *pattern = walk_path(walk, step, false);
	const json_t *place = json_object_get(comparer->index, pattern);
	if (place != NULL) {
		return &comparer->fields[json_integer_value(place)];
	}
	if (comparer->field_count == TR_STATE_FIELDS_MAX) {
		return NULL;
	}
	RT_ARRAY_GROW(comparer->fields, comparer->field_cap, comparer->field_count + 1);
	(void)json_object_set_new(comparer->index, pattern, json_integer(comparer->field_count));
	struct tr_state_field *field = &comparer->fields[comparer->field_count++];
	*field = (struct tr_state_field){0};
	snprintf(field->pattern, sizeof(field->pattern), "%s", pattern);
	return field;
}

/* Records whether the old and the new release have this field of the state. Returns true if so far
 * the field has been seen in only one of the two releases. */
static bool walk_note_field(struct walk *walk, const struct step *step, bool in_old, bool in_new)
{
	struct tr_state_field *field = walk_find_field(walk, step);
	if (field == NULL) {
		return false;
	}
	if (walk->id != NULL) {
		field->seen[TR_OLD] |= in_old;
		field->seen[TR_NEW] |= in_new;
	}
	if (in_old == in_new || field->seen[in_old ? TR_NEW : TR_OLD]) {
		return false;
	}
	if (walk->id != NULL && field->last_round != walk->comparer->round) {
		field->last_round = walk->comparer->round;
		field->lone++;
		snprintf(field->example, sizeof(field->example), "%s", walk->id);
	}
	return true;
}

/* ---- values ---- */
static void value_print(const json_t *value, char out[TR_VALUE_BYTES])
{
	char *text = value != NULL ? json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY) : NULL;
	if (json_is_real(value)) {
		/* Prefer 15 digits if they are exact: jansson prints 0.1 with 17. */
		snprintf(out, TR_VALUE_BYTES, "%.15g", json_real_value(value));
		if (strtod(out, NULL) == json_real_value(value)) {
			free(text);
			return;
		}
	}
	if (snprintf(out, TR_VALUE_BYTES, "%s", text != NULL ? text : "") >= (int)TR_VALUE_BYTES) {
		const size_t end =
			rt_text_truncate(rt_bytes_str(out), TR_VALUE_BYTES - sizeof("...")).size;
		memcpy(out + end, "...", sizeof("..."));
	}
	free(text);
}

static bool values_equal(const json_t *old, const json_t *new)
{
	if (json_is_number(old) && json_is_number(new) && json_typeof(old) != json_typeof(new)) {
		const double number = json_number_value(old);
		return number == json_number_value(new) && number < EXACT_MAX &&
		       number > -EXACT_MAX;
	}
	return json_equal(old, new) != 0;
}

static void walk_differ(
	struct walk *walk, const struct step *step, const json_t *old, const json_t *new)
{
	if (!walk->differs) {
		walk->differs = true;
		snprintf(walk->out->path, TR_PATH_BYTES, "%s", walk_path(walk, step, true));
		value_print(old, walk->out->values[TR_OLD]);
		value_print(new, walk->out->values[TR_NEW]);
	}
}

static void walk_values(struct walk *walk, const struct step *step, json_t *old, json_t *new);

/* NOLINTBEGIN(misc-no-recursion): as deep as jansson parses */
static void walk_member(struct walk *walk, const struct step *step, json_t *old, json_t *new)
{
	if (!walk_ignores(walk, step) &&
		!(step->is_field && walk_note_field(walk, step, old != NULL, new != NULL))) {
		walk_values(walk, step, old, new);
	}
}

static void walk_objects(struct walk *walk, const struct step *parent, json_t *old, json_t *new)
{
	struct step step = {.parent = parent, .is_field = walk_has_fields(walk, parent, new)};
	json_t *value;
	json_object_foreach(new, step.key, value)
	{
		walk_member(walk, &step, json_object_get(old, step.key), value);
	}
	json_object_foreach(old, step.key, value)
	{
		if (json_object_get(new, step.key) == NULL) {
			walk_member(walk, &step, value, NULL);
		}
	}
}

/* Compares two values; NULL means absent. Continues after a difference, to record all fields. */
static void walk_values(struct walk *walk, const struct step *step, json_t *old, json_t *new)
{
	if (json_is_object(old) && json_is_object(new)) {
		walk_objects(walk, step, old, new);
	} else if (json_is_array(old) && json_is_array(new)) {
		for (struct step item = {.parent = step};
			item.index < json_array_size(old) || item.index < json_array_size(new);
			item.index++) {
			walk_values(walk, &item, json_array_get(old, item.index),
				json_array_get(new, item.index));
		}
	} else if (!values_equal(old, new)) {
		walk_differ(walk, step, old, new);
	}
}
/* NOLINTEND(misc-no-recursion) */

static json_t *state_load(struct rt_bytes text)
{
	return json_loadb((const char *)text.data, text.size, LOAD_FLAGS, NULL);
}

enum tr_verdict tr_comparer_compare(struct tr_comparer *comparer, const char *id,
	const struct rt_bytes states[TR_SIDES], struct tr_difference *out)
{
	struct walk walk = {.comparer = comparer, .id = id, .out = out};
	const bool identical =
		states[TR_NEW].size > 0 && rt_bytes_equal(states[TR_OLD], states[TR_NEW]);
	if (identical && (id == NULL || states[TR_NEW].size > WALKED_MAX)) {
		return TR_SAME;
	}
	json_t *new = state_load(states[TR_NEW]);
	json_t *old = identical ? json_incref(new) : state_load(states[TR_OLD]);
	const bool loaded = old != NULL && new != NULL;
	comparer->round++;
	if (loaded) {
		walk_values(&walk, NULL, old, new);
	}
	json_decref(old);
	json_decref(new);
	pr_buffer_clear(&walk.text);
	return walk.differs ? TR_DIFFERENT : loaded || identical ? TR_SAME : TR_NO_JSON;
}
