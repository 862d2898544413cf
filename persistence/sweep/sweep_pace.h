/* sweep_pace.h - throttles the reading and rewriting of a sweep, so that commands have priority. */
#ifndef PERSISTENCE_SWEEP_SWEEP_PACE_H
#define PERSISTENCE_SWEEP_SWEEP_PACE_H

#include <stdint.h>

#define PS_SWEEP_PAUSE_FACTOR  9u    /* a pause lasts this many times as long as its step */
#define PS_SWEEP_BUSY_COMMANDS 1000u /* commands per second above which a sweep pauses */

/* Returns how long a sweep should pause after a step that took took_ms, during which the node
 * served `commands` commands. */
static inline uint64_t ps_sweep_pause_ms(uint64_t took_ms, uint64_t commands)
{
	return commands * 1000 > PS_SWEEP_BUSY_COMMANDS * (took_ms + 1)
		       ? PS_SWEEP_PAUSE_FACTOR * took_ms
		       : 0;
}

#endif
