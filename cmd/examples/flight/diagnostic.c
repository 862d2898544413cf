/*
 * diagnostic.c - looks up the name, message and severity of a diagnostic code, and builds
 * diagnostics.
 */
#include "cmd/examples/flight/diagnostic.h"

#define CUT_AT 8u /* most bytes of an input record that a diagnostic quotes */

static const struct {
	const char *name, *text;
	enum flight_severity severity;
} codes[] = {
#define CODE_ROW(code, severity, text) {#code, text, severity},
	FLIGHT_CODES(CODE_ROW)
#undef CODE_ROW
};

const char *flight_code_name(enum flight_code code)
{
	return codes[code].name;
}

const char *flight_code_text(enum flight_code code)
{
	return codes[code].text;
}

enum flight_severity flight_code_severity(enum flight_code code)
{
	return codes[code].severity;
}

struct flight_diagnostic flight_diagnose(
	enum flight_code code, const char *record, uint32_t column, size_t size)
{
	struct flight_diagnostic diagnostic = {.code = code, .column = column};
	for (size_t i = 0; column > 0 && i < size && i < CUT_AT; i++) {
		char c = record[column - 1 + i];
		diagnostic.found[i] = (char)(c < ' ' || c > '~' ? '?' : c);
	}
	return diagnostic;
}
