/*
 * ground_times.h - sets minimum ground times from a CSV file, for airports (by code) or for
 * airplanes (by registration).
 *
 * An airplane's time is stored with its registration (flight.h). Existing airplanes are updated,
 * and airplanes that a later load creates inherit it. Registrations are case-insensitive: one
 * written in lower case is also stored in upper case, where a load looks too.
 */
#ifndef CMD_EXAMPLES_FLIGHT_LOADER_GROUND_TIMES_H
#define CMD_EXAMPLES_FLIGHT_LOADER_GROUND_TIMES_H

#include "cmd/examples/flight_loader/lanes.h"
#include "cmd/examples/flight_loader/plan.h"
#include "runtime/base/err.h"

enum ld_minima_of {
	LD_AIRPORTS, /* the file has the columns code, min_ground_minutes */
	LD_AIRPLANES /* the file has the columns airplane, min_ground_minutes */
};

struct ld_minima; /* the parsed contents of one file */

/* Reads a file of ground times. Returns RT_E_INVAL, with the invalid lines described in info, or
 * RT_E_IO, RT_E_CORRUPT, RT_E_TOOLARGE or RT_E_NOMEM. */
rt_err ld_minima_read(
	enum ld_minima_of of, const char *path, struct ld_minima **out, struct rt_errinfo *info);
/* Returns the number of airports or airplanes in the file. */
uint32_t ld_minima_count(const struct ld_minima *minima);
/* Returns true if the file names at least one airport or airplane of the plan. If it names none,
 * the two files probably do not belong together. */
bool ld_minima_fit(const struct ld_minima *minima, const struct ld_plan *plan);
/* Sends the ground times to the cluster. Returns what ld_lanes_run returns, or TROUPE_REFUSED if
 * one entry was refused while the others were set. */
int ld_minima_set(const struct ld_minima *minima, struct troupe_client *client,
	const atomic_bool *stop, char error[LD_TEXT_BYTES]);
void ld_minima_free(struct ld_minima *minima);

#endif
