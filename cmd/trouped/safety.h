/*
 * safety.h - what follows from the settings about encryption and tokens.
 */
#ifndef CMD_TROUPED_SAFETY_H
#define CMD_TROUPED_SAFETY_H

#include "cmd/trouped/config.h"
#include "runtime/tls/tls.h"

/* RT_E_INVAL: they contradict each other. */
RT_NODISCARD rt_err td_safety_derive(struct td_config *config, struct rt_errinfo *info);
/* What the doors show. *out stays NULL if nothing is encrypted; it is the caller's in any case. */
RT_NODISCARD rt_err td_safety_open(
	const struct td_config *config, struct rt_tls **out, struct rt_errinfo *info);

#endif
