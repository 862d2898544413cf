/*
 * answers.h - the in-memory read model "schedule", and its queries. Parameters are shown in braces.
 *
 * continuity, ground-time {limit, after, rotation, format}
 *     Return {"count":4,"violations":[{"rotation","rotationId","previous","next"}],"next":cursor or
 *     null,"position"}. A ground-time violation also has "ground" and "required". With format
 *     "lines", the response is all violations as sorted lines of text.
 * designators {limit, after, rotation, format}
 *     Returns the same, but each violation has "designator" and
 *     "legs":[{"rotation","rotationId","legId"}].
 * rotation {id}, airplane {id}, stats
 *     Return one rotation, one airplane, or the statistics of the schedule.
 * rotations {label, limit, after, details}
 *     Lists rotations. With details "true", each item is what the query `rotation` returns.
 *
 * Order: Violations are sorted by rotation (its label, or its id if it has no label) and then by
 *        departure. Duplicate designators are sorted by designator.
 * Cost:  A query takes time in proportion to its result. Format "lines" builds and sorts the whole
 *        result, and the model applies no events meanwhile.
 */
#ifndef CMD_EXAMPLES_FLIGHT_ANSWERS_H
#define CMD_EXAMPLES_FLIGHT_ANSWERS_H

#include <troupe/model.h>

extern const struct troupe_model flight_schedule_model;

#endif
