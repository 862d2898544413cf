/*
 * report.h - what is known about a load, as JSON: the same from the command line and over HTTP.
 */
#ifndef CMD_FLIGHT_REPORT_H
#define CMD_FLIGHT_REPORT_H

#include "cmd/flight/load.h"
#include "proto/json.h"

/* [{"code":"E_DATE","line":12,...},...] of those that were kept. */
void ld_report_diagnostics(struct pr_buffer *out, const struct ld_plan *plan);
/* {"state":STATE,"type3Records":...}; why: NULL, or what went wrong. */
void ld_report(struct pr_buffer *out, const char *state, const struct ld_plan *plan,
	const struct ld_counters *counters, const char *why);

#endif
