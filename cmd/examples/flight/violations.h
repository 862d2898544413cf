/*
 * violations.h - lists the violations that the three checks of a flight schedule have found, either
 * as a page of JSON or completely as lines of text.
 */
#ifndef CMD_EXAMPLES_FLIGHT_VIOLATIONS_H
#define CMD_EXAMPLES_FLIGHT_VIOLATIONS_H

#include "cmd/examples/flight/answer_page.h"
#include "cmd/examples/flight/schedule.h"

enum flight_violations {
	FLIGHT_OF_CONTINUITY,
	FLIGHT_OF_GROUND_TIME,
	FLIGHT_OF_DESIGNATORS
};

/* Writes the violations of the check `of` to page->out. The query parameter "format" selects "json"
 * (the default) or "lines"; any other value returns TROUPE_MODEL_INVALID. */
enum troupe_model_answer flight_violations_answer(const struct flight_schedule *schedule,
	enum flight_violations of, const struct troupe_parameters *parameters,
	struct flight_page *page);

#endif
