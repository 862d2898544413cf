/*
 * timer_calls.h - the names of calls about timers, schedules and effects: proto/timers.proto.
 */
#ifndef ACTORS_CONTRACT_TIMER_CALLS_H
#define ACTORS_CONTRACT_TIMER_CALLS_H

#include "proto/wire.h"

#define AC_TIMERS_TYPE      "$timers"
#define AC_TIMERS_ALL       "all"     /* the id for operators; others are numbers of shards */
#define AC_EFFECT_COMMAND   "$Effect" /* of every entity; the payload is an Effect of work.proto */
/* In Ask.state, the same as none. Nodes older than 0.8.0 refuse it, so it goes with the filters that
 * they would ignore. */
#define AC_TIMERS_ANY_STATE "any"

static inline bool ac_timers_is_call(const struct pr_call *in)
{
	return rt_bytes_equal(in->type, rt_bytes_of(AC_TIMERS_TYPE, sizeof(AC_TIMERS_TYPE) - 1));
}

static inline bool ac_effect_is_command(struct rt_bytes name)
{
	return rt_bytes_equal(name, rt_bytes_of(AC_EFFECT_COMMAND, sizeof(AC_EFFECT_COMMAND) - 1));
}

/* Returns the path and query of an effect's URL, as Skip.path of proto/timers.proto means them. */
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
