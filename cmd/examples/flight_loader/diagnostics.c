/* diagnostics.c - groups the errors and warnings of an input file by kind, and formats them. */
#include "cmd/examples/flight_loader/diagnostics.h"

#include <string.h>

static bool same_text(const char *a, const char *b)
{
	return a == b || (a != NULL && b != NULL && strcmp(a, b) == 0);
}

static bool is_kind(const struct ld_kind *kind, const struct flight_diagnostic *diagnostic)
{
	const struct flight_diagnostic *first = &kind->first;
	return first->code == diagnostic->code && first->column == diagnostic->column &&
	       same_text(first->name, diagnostic->name) &&
	       same_text(first->expected, diagnostic->expected);
}

void ld_kinds_add(struct ld_kinds *kinds, const struct flight_diagnostic *diagnostic)
{
	uint32_t at = 0;
	while (at < kinds->count && !is_kind(&kinds->list[at], diagnostic)) {
		at++;
	}
	if (at == LD_KINDS_MAX) {
		kinds->others++;
		return;
	}
	struct ld_kind *kind = &kinds->list[at];
	if (at == kinds->count) {
		*kind = (struct ld_kind){.first = *diagnostic};
		kinds->count++;
	} else if (kind->count <= LD_LINES_MAX) {
		kind->lines[kind->count - 1] = diagnostic->line;
	}
	kind->count++;
}

bool ld_kind_found(const struct flight_diagnostic *diagnostic)
{
	return diagnostic->found[0] != '\0' || diagnostic->column > 0 ||
	       (diagnostic->code == FLIGHT_E_ASSIGNMENT_ROW && diagnostic->name != NULL);
}

void ld_kind_message(struct pr_buffer *out, const struct flight_diagnostic *diagnostic)
{
	if (diagnostic->name != NULL) {
		pr_buffer_printf(out, "column %s: ", diagnostic->name);
	}
	if (diagnostic->expected != NULL) {
		pr_buffer_printf(out, "expected %s", diagnostic->expected);
	} else {
		pr_buffer_str(out, flight_code_text(diagnostic->code));
	}
}

void ld_kind_print(struct pr_buffer *out, const struct ld_kind *kind)
{
	ld_kind_message(out, &kind->first);
	if (ld_kind_found(&kind->first)) {
		pr_buffer_printf(out, kind->first.expected != NULL ? ", found \"%s\"" : ": \"%s\"",
			kind->first.found);
	}
	uint32_t again = kind->count - 1;
	uint32_t named = again < LD_LINES_MAX ? again : LD_LINES_MAX;
	for (uint32_t i = 0; i < named; i++) {
		pr_buffer_printf(out, "%s%u",
			i == 0 ? (again == 1 ? " (also in line " : " (also in lines ")
			: i + 1 == named && named == again ? " and "
							   : ", ",
			kind->lines[i]);
	}
	if (again > named) {
		pr_buffer_printf(out, " and %u more", again - named);
	}
	pr_buffer_str(out, again > 0 ? ")" : "");
}
