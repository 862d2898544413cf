/*
 * doubts.h - warns of personal markers that may make an erasure miss values or take wrong ones.
 *
 * A correct marker can look the same, so these are warnings and never fail an erasure.
 *
 * Threads: the one that has the plan.
 */
#ifndef ACTORS_SWEEP_DOUBTS_H
#define ACTORS_SWEEP_DOUBTS_H

#include "actors/sweep/plan.h"

/* Adds to plan->warnings, for the kinds of people that the plan erases. Only each type's shown
 * release is judged, so a corrected deploy ends a warning although the wrong marker outlasts its
 * release. */
void ac_doubts_add(struct ac_plan *plan);

#endif
