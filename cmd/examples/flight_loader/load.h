/*
 * load.h - executes a plan: creates its rotations and airplanes, and adds the legs.
 *
 * Order:   thousands of rotations and airplanes are loaded concurrently. The legs of one rotation
 *          are added in the order of their rows, even if commands are retried.
 * Failure: all ids derive from the load's id and the position in the plan. So an interrupted load
 *          can run again from the start, with the same id and files. Work that was already done is
 *          not repeated, and is counted as if it had been done now.
 */
#ifndef CMD_EXAMPLES_FLIGHT_LOADER_LOAD_H
#define CMD_EXAMPLES_FLIGHT_LOADER_LOAD_H

#include "cmd/examples/flight_loader/lanes.h"
#include "cmd/examples/flight_loader/plan.h"

#define LD_ID_BYTES 16u

struct ld_counters {
	/* Legs that were added, and legs that were rejected because they overlap others of their
	 * rotation. */
	uint32_t accepted, rejected;
	uint32_t commands; /* commands of any kind that got a response */
	double seconds;    /* elapsed since the first command */
	/* commands refused for a reason other than overlapping flight legs */
	uint32_t refused;
	char refusal[LD_TEXT_BYTES]; /* the reason of the first refusal that `refused` counts */
};

struct ld_run {
	struct troupe_client *client;
	const struct ld_plan *plan;
	uint8_t id[LD_ID_BYTES]; /* a UUID that is unique to this load */
	/* Called five times a second and at the end, like `progress` of struct ld_lanes. */
	void (*progress)(void *arg, const struct ld_counters *counters);
	void *arg;
	const atomic_bool *stop;
};

/* Executes the plan and blocks until it is done. The result and `error` are those of
 * ld_lanes_run. */
int ld_load_run(const struct ld_run *run, struct ld_counters *out, char error[LD_TEXT_BYTES]);

/* Returns the number of commands that executing the plan sends. */
uint32_t ld_load_commands(const struct ld_plan *plan);

/* Generates a random id for a load. */
void ld_id_make(uint8_t out[LD_ID_BYTES]);

#endif
