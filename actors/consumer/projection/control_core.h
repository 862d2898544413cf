/* control_core.h - declarations shared by the implementations of the operator's verbs. control.c
 * has the table and most verbs, redrive.c those about parked events. All run on the runner's
 * thread. */
#ifndef ACTORS_CONSUMER_PROJECTION_CONTROL_CORE_H
#define ACTORS_CONSUMER_PROJECTION_CONTROL_CORE_H

#include "actors/consumer/projection/control.h"

/* Returns RT_OK if the runner's view is open, RT_E_AGAIN if it is still being opened, or
 * RT_E_UNAVAILABLE, with the reason in `info`, if it cannot be opened. */
RT_NODISCARD rt_err ac_projection_need_view(
	struct ac_projection_runner *runner, struct rt_errinfo *info);

RT_NODISCARD rt_err ac_projection_verb_parked(
	struct ac_projection_runner *runner, struct ac_projection_task *task);
RT_NODISCARD rt_err ac_projection_verb_drop(
	struct ac_projection_runner *runner, struct ac_projection_task *task);
RT_NODISCARD rt_err ac_projection_verb_redrive(
	struct ac_projection_runner *runner, struct ac_projection_task *task);

#endif
