/*
 * ground_times.h - sets minimal ground times from a CSV file: of airports, by code, or of airplanes, by
 * registration.
 *
 * Those of airplanes are kept with the registration (flight.h): airplanes that a later load creates
 * have them, and those that are there are told. A registration has no letter case: what is written
 * in small letters is kept in capitals too, where a load looks as well.
 */
#ifndef CMD_FLIGHT_GROUND_TIMES_H
#define CMD_FLIGHT_GROUND_TIMES_H

#include "cmd/flight/lanes.h"
#include "cmd/flight/plan.h"
#include "runtime/base/err.h"

enum ld_minima_of {
	LD_AIRPORTS, /* columns code, min_ground_minutes */
	LD_AIRPLANES /* columns airplane, min_ground_minutes */
};

struct ld_minima; /* what a file says */

/* RT_E_INVAL: info says what is wrong in which lines. RT_E_IO, RT_E_CORRUPT, RT_E_TOOLARGE,
 * RT_E_NOMEM. */
RT_NODISCARD rt_err ld_minima_read(
	enum ld_minima_of of, const char *path, struct ld_minima **out, struct rt_errinfo *info);
uint32_t ld_minima_count(const struct ld_minima *minima); /* names */
/* Is there an airport or airplane of the plan among them? If not, one of the files is another's. */
bool ld_minima_fit(const struct ld_minima *minima, const struct ld_plan *plan);
/* As ld_lanes_run; TROUPE_REFUSED: one was refused, the others are set. */
int ld_minima_set(const struct ld_minima *minima, struct troupe_client *client,
	const atomic_bool *stop, char error[LD_TEXT_BYTES]);
void ld_minima_free(struct ld_minima *minima);

#endif
