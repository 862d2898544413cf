/* assignment.c - parses the CSV rows that assign a leg to a rotation and, optionally, to an
 * airplane, and formats a row's leg for people. */
#include "cmd/examples/flight_loader/assignment.h"

#include <stdio.h>
#include <string.h>

#include "cmd/cells.h"
#include "cmd/examples/flight/flight.h"
#include "runtime/base/date.h"

enum {
	ROTATION,
	AIRPLANE,
	CARRIER,
	FLIGHT,
	SUFFIX,
	DEPARTURE,
	DAY,
	ARRIVAL,
	STD,
	COLUMNS
};
const char *const ld_row_columns[] = {
	"rotation", "airplane", "carrier", "flight", "suffix", "dep", "day", "arr", "std", NULL};

static const char *const expected[COLUMNS] = {
	[ROTATION] = "a name of 1 to 100 bytes",
	[AIRPLANE] = "a registration without whitespace or |, or an empty cell",
	[CARRIER] = "2 or 3 letters or digits",
	[FLIGHT] = "a number from 1 to 9999",
	[SUFFIX] = "a letter, or an empty cell",
	[DEPARTURE] = "3 letters",
	[DAY] = "a date like 2026-06-01",
	[ARRIVAL] = "3 letters",
	[STD] = "a time like 0700",
};

static bool is_letters(const char *code)
{
	return strpbrk(code, "0123456789") == NULL;
}

static bool row_read_airport(const char *cell, char out[4])
{
	return cmd_cell_code(cell, 3, 3, out) && is_letters(out);
}

bool ld_row_read(
	const char *const *cells, struct ld_assignment *out, struct flight_diagnostic *out_fault)
{
	uint32_t number = 0;
	*out = (struct ld_assignment){.rotation = cells[ROTATION], .airplane = cells[AIRPLANE]};
	struct flight_dated_leg *leg = &out->leg;
	size_t label = strlen(cells[ROTATION]);
	const bool good[COLUMNS] = {
		[ROTATION] = label > 0 && label <= FLIGHT_LABEL_MAX,
		[AIRPLANE] =
			cells[AIRPLANE][0] == '\0' || flight_registration_valid(cells[AIRPLANE]),
		[CARRIER] = cmd_cell_code(cells[CARRIER], 2, 3, leg->carrier),
		[FLIGHT] = cmd_cell_whole(cells[FLIGHT], &number) && number >= 1 && number <= 9999,
		[SUFFIX] =
			cmd_cell_code(cells[SUFFIX], 0, 1, leg->suffix) && is_letters(leg->suffix),
		[DEPARTURE] = row_read_airport(cells[DEPARTURE], leg->departure_airport),
		[DAY] = cmd_cell_day(cells[DAY], &leg->day),
		[ARRIVAL] = row_read_airport(cells[ARRIVAL], leg->arrival_airport),
		[STD] = cmd_cell_time(cells[STD], &leg->std),
	};
	leg->number = (uint16_t)number;
	for (uint32_t i = 0; i < COLUMNS; i++) {
		if (!good[i]) {
			ld_fault_set(out_fault, ld_row_columns[i], expected[i], cells[i]);
			return false;
		}
	}
	return true;
}

void ld_row_print(const struct flight_dated_leg *leg, char out[LD_ROW_CHARS])
{
	char day[RT_DATE_CHARS];
	rt_date_print(leg->day, day);
	snprintf(out, LD_ROW_CHARS, "%s%u%s %s-%s %s %02u%02u", leg->carrier, leg->number,
		leg->suffix, leg->departure_airport, leg->arrival_airport, day, leg->std / 60u,
		leg->std % 60u);
}
