/* map_option.h - reads the value of --map: JSON, or the name of a file with JSON. */
#ifndef CMD_TROUPE_MAP_OPTION_H
#define CMD_TROUPE_MAP_OPTION_H

#include "runtime/base/arena.h"
#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* Sets *out to the JSON on one line, in the arena. Returns RT_E_IO or RT_E_INVAL with the cause. */
rt_err tr_map_option_read(
	const char *value, struct rt_arena *arena, struct rt_bytes *out, struct rt_errinfo *info);

#endif
