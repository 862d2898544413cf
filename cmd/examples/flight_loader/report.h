/*
 * report.h - formats the state of a load as JSON, in the same way for the command line and for
 * HTTP.
 */
#ifndef CMD_EXAMPLES_FLIGHT_LOADER_REPORT_H
#define CMD_EXAMPLES_FLIGHT_LOADER_REPORT_H

#include "cmd/examples/flight_loader/load.h"
#include "proto/json.h"

/* Appends the plan's stored diagnostics, except unmatched rows, as an array:
 * [{"code":"E_DATE","line":12,...},...]. */
void ld_report_diagnostics(struct pr_buffer *out, const struct ld_plan *plan);
/* Appends the whole report: {"state":STATE,"type3Records":...}. `why` is the error that ended the
 * load, or NULL. */
void ld_report(struct pr_buffer *out, const char *state, const struct ld_plan *plan,
	const struct ld_counters *counters, const char *why);

#endif
