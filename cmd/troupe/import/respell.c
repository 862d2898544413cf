/* respell.c - walks an event's JSON beside its declaration. */
#include "cmd/troupe/import/respell.h"

#include <ctype.h>
#include <stdio.h>

#include "actors/catalog/schema_core.h"
#include "cmd/troupe/import/values.h"
#include "proto/json_spans.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

struct respelling {
	const struct rt_zone *zone;
	struct tr_diagnostics *report;
	struct rt_arena *arena;
	uint64_t line;
	struct rt_bytes key; /* of the member that is being read */
	struct pr_buffer out;
	bool has_changed;
};

static void respell_notice(struct respelling *all, enum tr_notice kind, const char *what)
{
	if (tr_diagnostics_is_first(all->report, kind)) {
		tr_diagnostics_notice(all->report, all->line, "data: field %.*s: %s" TR_NAMED_ONCE,
			RT_BYTES_ARG(all->key), what);
	}
}

static const char *respell_text(struct respelling *all, struct rt_bytes value)
{
	const struct rt_bytes plain = pr_json_plain(value, all->arena);
	return RT_MUST(rt_arena_copy(all->arena, plain.data, plain.size));
}

/* Writes the number's digits without leading and trailing zeros. */
static void respell_digits(const char *number, char out[64])
{
	size_t count = 0;
	for (; *number != '\0' && (*number | 0x20) != 'e' && count < 63; number++) {
		out[count] = *number;
		count += isdigit((unsigned char)*number) && (count > 0 || *number != '0');
	}
	while (count > 0 && out[count - 1] == '0') {
		count--;
	}
	out[count] = '\0';
}

/* Returns true if the nearest double, printed with as many digits, is another number. */
static bool respell_is_rounded(const char *number)
{
	char given[64], held[64], printed[96];
	respell_digits(number, given);
	snprintf(printed, sizeof(printed), "%.*e", (int)strlen(given) - 1, strtod(number, NULL));
	respell_digits(printed, held);
	return strcmp(given, held) != 0;
}

static void respell_scalar(struct respelling *all, struct ac_form form, struct rt_bytes value)
{
	const char *format =
		form.field != NULL && form.kind == AC_FORM_SCALAR ? form.field->format : "";
	const bool is_number = value.data[0] == '-' || isdigit(value.data[0]);
	const size_t from = all->out.size;
	if (is_number && strcmp(format, "decimal") == 0) {
		pr_buffer_json_string(&all->out, value);
	} else if (value.data[0] == '"' && strcmp(format, "date-time") == 0 &&
		   tr_value_respell_time(
			   rt_bytes_str(respell_text(all, value)), all->zone, &all->out)) {
		if (tr_value_is_below_ms(value)) {
			respell_notice(all, TR_NOTICE_DATA_TIME,
				"all its digits are stored, but JavaScript reads a time to the "
				"millisecond, and Python and Java to the microsecond");
		}
	} else {
		pr_buffer_append(&all->out, value);
		const bool is_float = form.field != NULL && form.kind == AC_FORM_SCALAR
					      ? form.index == PROTOBUF_C_TYPE_DOUBLE
					      : memchr(value.data, '.', value.size) != NULL;
		if (is_number && is_float && value.size > 15 &&
			respell_is_rounded(respell_text(all, value))) {
			respell_notice(all, TR_NOTICE_FLOAT,
				"all its digits are stored, but a float rounds them; a decimal "
				"would not");
		}
	}
	all->has_changed |=
		!rt_bytes_equal(value, rt_bytes_of(all->out.data + from, all->out.size - from));
}

/* `shape` is that of the event itself, and otherwise NULL. */
static void respell_value(struct respelling *all, struct ac_form form,
	const Troupe__Work__Shape *shape, struct rt_bytes value)
{
	const struct ac_form unknown = {0};
	struct pr_json_parts parts = pr_json_parts_of(value);
	const bool has_items =
		form.field != NULL && form.kind == (parts.has_keys ? AC_FORM_MAP : AC_FORM_LIST);
	if (parts.rest.size == 0) {
		respell_scalar(all, form, value);
		return;
	}
	if (form.field != NULL && form.kind == AC_FORM_SHAPE && parts.has_keys) {
		shape = form.type->messages[form.index];
	}
	pr_buffer_str(&all->out, parts.has_keys ? "{" : "[");
	for (size_t i = 0; pr_json_parts_next(&parts); i++) {
		const struct ac_form inner =
			shape != NULL ? ac_form_of(form.type,
						ac_shape_field(shape, respell_text(all, parts.key)))
			: !has_items  ? unknown
			: i < form.field->n_tuple ? ac_form_of(form.type, form.field->tuple[i])
						  : ac_form_item(form);
		all->key = shape != NULL ? parts.key : all->key;
		if (shape != NULL && inner.field == NULL && rt_bytes_is(parts.value, "null")) {
			respell_notice(all, TR_NOTICE_NULL,
				"is left out, because it is null and not declared");
			all->has_changed = true;
			continue;
		}
		pr_json_begin_part(&all->out, parts.key);
		respell_value(all, inner, NULL, parts.value);
	}
	pr_buffer_str(&all->out, parts.has_keys ? "}" : "]");
}

struct rt_bytes tr_respell(const struct ac_type *type, const struct pr_event *event,
	const struct rt_zone *zone, struct tr_diagnostics *report, struct rt_arena *arena)
{
	const struct ac_form form = {.type = ac_type_declaration(type)};
	const struct rt_bytes data = rt_text_trim(event->payload);
	struct respelling all = {
		.zone = zone, .report = report, .arena = arena, .line = event->offset};
	if (pr_json_begins(data, '{')) {
		respell_value(&all, form,
			ac_schema_shape(form.type, AC_MESSAGE_EVENT,
				ac_type_event(type, event->manifest), event->version),
			data);
	}
	const struct rt_bytes result =
		all.has_changed ? pr_buffer_move(&all.out, arena) : event->payload;
	pr_buffer_clear(&all.out);
	return result;
}
