/* schema_advice.c - describes a schema incompatibility, and suggests a fix: as Python, TypeScript
 * or C code, or in words for any other language. */
#include <stdio.h>

#include "actors/catalog/schema_core.h"
#include "proto/wire.h"

static const char *const kinds[AC_MESSAGE_KINDS] = {"command", "query", "event"};

void ac_schema_describe(
	const struct ac_message *message, const struct ac_misread *why, struct pr_buffer *out)
{
	static const char *const verbs[] = {[AC_MISREAD_UNKNOWN] = "lacks",
		[AC_MISREAD_MISSING] = "requires",
		[AC_MISREAD_TYPE] = "has another type for",
		[AC_MISREAD_VALUE] = "lacks a value of",
		[AC_MISREAD_DEFAULT] = "has another default for"};
	if (why->cause == AC_MISREAD_NAME) {
		pr_buffer_str(out, "has no ");
	} else if (why->cause == AC_MISREAD_VERSION) {
		pr_buffer_printf(out, "does not read version %u of ", message->version);
	} else if (why->cause == AC_MISREAD_UPCASTER) {
		pr_buffer_str(out, "has changed its fields, but has an unchanged upcaster, for ");
	} else if (why->path[0] == '\0' || strchr(why->path, '?') != NULL) {
		pr_buffer_str(out, "has other fields for ");
	} else if (why->value != NULL) {
		pr_buffer_printf(
			out, "lacks the value %.64s of field %s of ", why->value, why->path);
	} else {
		pr_buffer_printf(out, "%s field %s of ", verbs[why->cause], why->path);
	}
	pr_buffer_printf(out, "%s %.*s", kinds[message->kind], RT_BYTES_ARG(message->name));
	if (why->cause == AC_MISREAD_UNKNOWN && why->renamed != NULL) {
		pr_buffer_printf(out, " (renamed to %s?)", why->renamed);
	}
}

/* The values from which the suggested line of code is built. */
struct advice {
	const struct ac_misread *why;
	char event[PR_NAME_MAX + 1];
	char field[AC_MISREAD_PATH]; /* the first component of the path */
	const char *renamed;         /* the field's new name, or NULL */
	bool removed;
	uint32_t from, to; /* versions of the new upcaster */
	bool more;         /* true if the event has other upcasters */
	/* The reader's shape of the event, and the stored event. Either is NULL if it is unknown. */
	const Troupe__Work__Shape *shape;
	json_t *stored;
};

/* Appends each further field to which the upcaster must give a value, between two texts. The
 * comparison stops at the first mismatch, so `why` names none of these fields. A new field with a
 * default counts only beside a likely rename, where the old field may have been split. */
static void advice_add_new_fields(
	const struct advice *advice, const char *before, const char *after, struct pr_buffer *out)
{
	for (size_t i = 0; advice->stored != NULL && i < advice->shape->n_fields; i++) {
		const Troupe__Work__Field *field = advice->shape->fields[i];
		const char *named = advice->renamed != NULL ? advice->renamed : advice->field;
		if (json_object_get(advice->stored, field->name) == NULL &&
			strcmp(field->name, named) != 0 &&
			(!field->optional ||
				(advice->renamed != NULL && ac_shape_field(advice->why->writer,
								    field->name) == NULL))) {
			pr_buffer_printf(out, "%s%s%s", before, field->name, after);
		}
	}
}

static void advice_python(const struct advice *advice, struct pr_buffer *out)
{
	const char *field = advice->field;
	if (advice->why->cause == AC_MISREAD_NAME) {
		pr_buffer_printf(out,
			"@event(name=\"%s\") above the class, if it was renamed; else keep the "
			"class and name it in the hint of evolve",
			advice->event);
		return;
	}
	pr_buffer_printf(out, "@event(version=%u, upcast={%s%u: lambda old: ", advice->to,
		advice->more ? "..., " : "", advice->from);
	advice_add_new_fields(advice, "{\"", "\": THE_NEW_VALUE} | ", out);
	if (advice->renamed != NULL) {
		pr_buffer_printf(out, "{\"%s\" if k == \"%s\" else k: v for k, v in old.items()}",
			advice->renamed, field);
	} else if (advice->removed) {
		pr_buffer_printf(out, "{k: v for k, v in old.items() if k != \"%s\"}", field);
	} else if (advice->why->cause == AC_MISREAD_DEFAULT &&
		   strchr(advice->why->path, '.') == NULL) {
		pr_buffer_printf(out, "{\"%s\": THE_OLD_DEFAULT, **old}", field);
	} else if (field[0] != '\0') {
		pr_buffer_printf(out, "{**old, \"%s\": THE_NEW_VALUE}", field);
	} else {
		pr_buffer_str(out, "THE_NEW_FIELDS");
	}
	pr_buffer_printf(out, "}) above class %s", advice->event);
}

static void advice_typescript(const struct advice *advice, struct pr_buffer *out)
{
	const char *field = advice->field;
	if (advice->why->cause == AC_MISREAD_NAME) {
		pr_buffer_printf(out, "%s: { THE_OLD_FIELDS } in `events`, and keep it in `evolve`",
			advice->event);
		return;
	}
	pr_buffer_printf(out, "%s: versions({ THE_OLD_FIELDS })%s.next({ THE_NEW_FIELDS }, ",
		advice->event, advice->more ? ".next(...)" : "");
	if (advice->removed) {
		pr_buffer_printf(out, "({ %s, ...rest }) => ({ ", field);
	} else {
		pr_buffer_str(out, "(old) => ({ ");
	}
	advice_add_new_fields(advice, "", ": THE_NEW_VALUE, ", out);
	pr_buffer_str(out, advice->removed ? "...rest" : "...old");
	if (advice->renamed != NULL) {
		pr_buffer_printf(out, ", %s: %s", advice->renamed, field);
	} else if (!advice->removed && field[0] != '\0' &&
		   advice->why->cause != AC_MISREAD_DEFAULT) {
		pr_buffer_printf(out, ", %s: THE_NEW_VALUE", field);
	}
	pr_buffer_str(out, " }))");
}

static void advice_c(const struct advice *advice, struct pr_buffer *out)
{
	if (advice->why->cause == AC_MISREAD_NAME) {
		pr_buffer_printf(out, "{\"%s\", %u, &ITS_DESCRIPTOR, NULL} in the table of events",
			advice->event, advice->from);
		return;
	}
	pr_buffer_printf(out,
		"{\"%s\", %u, &NEW_DESCRIPTOR, upcasts} in the table of events, and keep the old "
		"message for {%u, &OLD_DESCRIPTOR, STEP} in upcasts",
		advice->event, advice->to, advice->from);
}

static void advice_words(const struct advice *advice, struct pr_buffer *out)
{
	const char *path = advice->why->path;
	if (advice->why->cause == AC_MISREAD_NAME) {
		pr_buffer_printf(out,
			"\"%s\" as the event's stored name, if it was renamed; else keep the event "
			"and the code that applies it",
			advice->event);
		return;
	}
	pr_buffer_printf(out, "version %u of event %s, with an upcaster from version %u",
		advice->to, advice->event, advice->from);
	if (advice->renamed != NULL) {
		pr_buffer_printf(out, " that renames %s to %s", advice->field, advice->renamed);
	} else if (advice->removed) {
		pr_buffer_printf(out, " that removes %s", advice->field);
	} else if (advice->why->cause == AC_MISREAD_DEFAULT) {
		pr_buffer_printf(out, " that gives a missing %s the old default", path);
	} else if (advice->field[0] != '\0') {
		pr_buffer_printf(out, " that gives %s its new value", advice->field);
	}
	advice_add_new_fields(advice, " and gives ", " a value", out);
	pr_buffer_str(out, advice->more ? ", and keep the other upcasters" : "");
}

static void advice_event(const struct ac_type *reader, const struct ac_message *message,
	const struct ac_misread *why, struct advice *advice)
{
	int index = ac_type_event(reader, message->name);
	const Troupe__Work__EventType *event =
		index < 0 ? NULL : ac_type_declaration(reader)->events[index];
	bool outermost = why->cause == AC_MISREAD_UNKNOWN && strchr(why->path, '.') == NULL;
	*advice = (struct advice){.why = why,
		.renamed = outermost ? why->renamed : NULL,
		.removed = outermost,
		.from = message->version,
		.to = message->version + 1};
	snprintf(advice->event, sizeof(advice->event), "%.*s", RT_BYTES_ARG(message->name));
	snprintf(advice->field, sizeof(advice->field), "%.*s", (int)strcspn(why->path, "."),
		why->path);
	if (event != NULL && why->cause == AC_MISREAD_VERSION) {
		advice->to = event->version > advice->from ? event->version : advice->to;
		advice->more = advice->to > advice->from + 1;
	} else if (event != NULL) {
		advice->from = event->version;
		advice->to = event->version + 1;
		advice->more = event->oldest < event->version;
	}
	if (event != NULL && advice->field[0] != '\0' && !ac_type_declaration(reader)->protobuf) {
		advice->shape = ac_schema_shape(
			ac_type_declaration(reader), AC_MESSAGE_EVENT, index, message->version);
	}
	if (advice->shape != NULL && message->payload.size > 0) {
		advice->stored = json_loadb((const char *)message->payload.data,
			message->payload.size, JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, NULL);
	}
}

static void advice_call(
	const struct ac_message *message, const struct ac_misread *why, struct pr_buffer *out)
{
	int size = (int)message->name.size;
	const char *name = (const char *)message->name.data;
	if (why->cause == AC_MISREAD_NAME) {
		pr_buffer_printf(out, "Keep the command %.*s", size, name);
	} else if (why->cause == AC_MISREAD_MISSING) {
		pr_buffer_printf(out, "Give %s a default", why->path);
	} else if (why->cause == AC_MISREAD_UNKNOWN) {
		pr_buffer_printf(
			out, "Keep %s as a field of %.*s, with a default,", why->path, size, name);
	} else {
		pr_buffer_printf(out, "Keep %.*s as it was, beside a new command,", size, name);
	}
}

void ac_schema_advise(const struct ac_type *reader, const struct ac_message *message,
	const struct ac_misread *why, const char *language, struct pr_buffer *out)
{
	struct advice advice;
	if (message->kind != AC_MESSAGE_EVENT) {
		advice_call(message, why, out);
		return;
	}
	int index = ac_type_event(reader, message->name);
	if (why->cause == AC_MISREAD_VERSION &&
		ac_type_aggregate(reader)->events[index].version < message->version) {
		pr_buffer_printf(
			out, "Keep version %u of the event and its upcasters", message->version);
		return;
	}
	advice_event(reader, message, why, &advice);
	pr_buffer_str(out, "Write ");
	if (ac_type_declaration(reader)->protobuf) {
		/* The first versions of `troupe work` name no language. */
		bool is_c = language[0] == '\0' || strcmp(language, "c") == 0;
		(is_c ? advice_c : advice_words)(&advice, out);
	} else if (strcmp(language, "python") == 0) {
		advice_python(&advice, out);
	} else if (strcmp(language, "typescript") == 0) {
		advice_typescript(&advice, out);
	} else {
		advice_words(&advice, out);
	}
	/* Declarations have no units, so euros to cents looks like a mere rename. */
	if (advice.renamed != NULL) {
		pr_buffer_printf(out,
			". If %s has another unit or meaning than %s, convert the value too",
			advice.renamed, advice.field);
	}
	json_decref(advice.stored);
}
