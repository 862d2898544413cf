/*
 * load.h - carries out a plan: creates its rotations and airplanes and adds the legs.
 *
 * Order:   rotations and airplanes go side by side, thousands at once; the legs of a rotation come
 *          in the order of their rows, whatever is repeated on the way.
 * Failure: all ids follow from the load's and from the place in the plan. A load that was cut off
 *          is carried out again from the beginning, with the same id and the same files: what it
 *          had done is not done twice, and is counted as if it were done now.
 */
#ifndef CMD_FLIGHT_LOAD_H
#define CMD_FLIGHT_LOAD_H

#include "cmd/flight/lanes.h"
#include "cmd/flight/plan.h"

#define LD_ID_BYTES 16u

struct ld_counters {
	uint32_t accepted, rejected; /* legs; rejected: they overlap others of their rotation */
	uint32_t commands;           /* answered ones, of every kind */
	double seconds;              /* since the first */
	uint32_t refused;            /* any other refusal */
	char refusal[LD_TEXT_BYTES]; /* the first of them */
};

struct ld_run {
	struct troupe_client *client;
	const struct ld_plan *plan;
	uint8_t id[LD_ID_BYTES]; /* a UUID that no other load has */
	void (*progress)(void *arg, const struct ld_counters *counters); /* as of lanes */
	void *arg;
	const atomic_bool *stop;
};

/* As ld_lanes_run. */
int ld_load_run(const struct ld_run *run, struct ld_counters *out, char error[LD_TEXT_BYTES]);

/* How many commands the plan takes. */
uint32_t ld_load_commands(const struct ld_plan *plan);

/* Random. */
void ld_id_make(uint8_t out[LD_ID_BYTES]);

#endif
