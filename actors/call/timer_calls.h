/* timer_calls.h - the names used in calls about timers, schedules and effects
 * (proto/timers.proto). */
#ifndef ACTORS_CALL_TIMER_CALLS_H
#define ACTORS_CALL_TIMER_CALLS_H

#include "proto/wire.h"

/* Schedules are stored as timers of this persistence id. */
#define AC_SCHEDULES_PID    "$timers|schedules"
#define AC_QUEUE_SCHEDULES  "$schedule"
#define AC_QUEUE_PAUSED     "$paused"
#define AC_QUEUE_PARKED     "$parked"
#define AC_TIMERS_TYPE      "$timers"
#define AC_TIMERS_ALL       "all" /* the id in operators' calls; all other ids are shard numbers */
/* A built-in command of every entity, which adds an effect; its payload is an Effect
 * (work.proto). */
#define AC_EFFECT_COMMAND   "$Effect"
/* A value for Ask.state that means the same as no state filter. Nodes older than 0.8.0 reject it.
 * It is sent along with the filters that those nodes would silently ignore, so that they fail
 * instead. */
#define AC_TIMERS_ANY_STATE "any"

static inline bool ac_effect_is_command(struct rt_bytes name)
{
	return rt_bytes_is(name, AC_EFFECT_COMMAND);
}

/* Returns the path and query string of an effect's URL, in the form that Skip.path
 * (proto/timers.proto) is matched against. */
static inline struct rt_bytes ac_effect_path(struct rt_bytes url)
{
	size_t begin = 0, end = 0;
	while (end < url.size && url.data[end] != '#') {
		end++;
	}
	for (unsigned slashes = 0; begin < end && url.data[begin] != '?'; begin++) {
		if (url.data[begin] == '/' && ++slashes == 3) {
			break;
		}
	}
	return rt_bytes_of(url.data + begin, end - begin);
}

#endif
