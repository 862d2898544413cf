/* control_core.h - what the files of the verbs share: control.c has the table and most of them,
 * redrive.c those about parked events. All run on the runner's thread. */
#ifndef ACTORS_PROJECTION_CONTROL_CORE_H
#define ACTORS_PROJECTION_CONTROL_CORE_H

#include "actors/projection/control.h"

struct ac_projection_verb_task {
	struct ac_projection_task task; /* first */
	const struct ac_projection_action *action;
	uint64_t *offsets; /* reset */
	bool clear;        /* reset: the tables too */
};

/* RT_E_AGAIN: the view is not open yet. RT_E_UNAVAILABLE: it cannot be opened; info says why. */
RT_NODISCARD rt_err ac_projection_need_view(
	struct ac_projection_runner *runner, struct rt_errinfo *info);

RT_NODISCARD rt_err ac_projection_verb_parked(
	struct ac_projection_runner *runner, struct ac_projection_task *task);
RT_NODISCARD rt_err ac_projection_verb_drop(
	struct ac_projection_runner *runner, struct ac_projection_task *task);
RT_NODISCARD rt_err ac_projection_verb_redrive(
	struct ac_projection_runner *runner, struct ac_projection_task *task);

#endif
