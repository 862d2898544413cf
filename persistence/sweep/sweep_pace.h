/* sweep_pace.h - how long the reading and the rewriting of a sweep pause, so that commands go first. */
#ifndef PERSISTENCE_SWEEP_SWEEP_PACE_H
#define PERSISTENCE_SWEEP_SWEEP_PACE_H

#include <stdint.h>

#define PS_SWEEP_PAUSE_FACTOR  9u    /* times the duration of a step */
#define PS_SWEEP_BUSY_COMMANDS 1000u /* in a second */

/* Returns the pause after a step of took_ms, during which the node has served so many commands. */
static inline uint64_t ps_sweep_pause_ms(uint64_t took_ms, uint64_t commands)
{
	return commands * 1000 > PS_SWEEP_BUSY_COMMANDS * (took_ms + 1)
		       ? PS_SWEEP_PAUSE_FACTOR * took_ms
		       : 0;
}

#endif
